/* The recursion follows both objects and is bounded by their depth. */
#include "model/stack/diff.h"

#include <openssl/sha.h>
#include <stdlib.h>

#include "lib/json/members.h"
#include "model/patch/three_way.h"
#include "model/stack/interpolate.h"
#include "model/stack/retention.h"

enum { MORE_MAX = 64 << 20, MORE_BUFFERED_MAX = 1 << 20 }; /* bytes of unlisted fields */

struct walk {
    yyjson_mut_doc *doc;            /* owns list */
    yyjson_mut_val *list;           /* the differences */
    struct tt_arena *arena;         /* owned; for paths */
    size_t count;                   /* differences, listed or not */
    bool is_secret;                 /* values are hidden */
    struct tt_json_members secrets; /* owned; indexes those of struct tt_diff */
    bool is_full;                   /* the document is full */
    uint64_t revision;              /* as in struct tt_diff */
    struct tt_buf *more;            /* borrowed; the unlisted fields, to be hashed */
    size_t hashed_size;             /* bytes that `more` has replaced with their hash */
};
/* A value before and after the change. */
struct both {
    yyjson_mut_val *before; /* NULL if absent */
    yyjson_mut_val *after;  /* NULL if absent */
};

static void compare(struct walk *walk, const struct tt_type *type, struct both vals,
                    const struct tt_field_path *path);

static bool put(struct walk *walk, yyjson_mut_val *item, const char *name, yyjson_mut_val *val)
{
    return val == NULL ||
           tt_json_put(walk->doc, item, tt_str_c(name), tt_json_copy(walk->doc, val));
}

/* Reports whether the path is that of the value or the definition of a hidden parameter or local.
 * The walk never descends into those. */
static bool is_secret_parameter(const struct walk *walk, const struct tt_field_path *path)
{
    const struct tt_field_path *list = path != NULL ? path->parent : NULL;
    return list != NULL && list->parent != NULL && list->parent->parent == NULL &&
           tt_str_eq_c(list->parent->name, "spec") &&
           (tt_str_eq_c(list->name, "parameters") || tt_str_eq_c(list->name, "locals") ||
            tt_str_eq_c(list->name, "parameterDefinitions")) &&
           tt_json_members_get(&walk->secrets, path->name) != NULL;
}

static bool is_hidden(const struct walk *walk, const struct tt_field_path *path)
{
    if (is_secret_parameter(walk, path)) {
        return true;
    }
    while (path != NULL && path->parent != NULL) {
        path = path->parent;
    }
    return walk->is_secret && path != NULL && !tt_str_eq_c(path->name, "metadata");
}

static bool add_values(struct walk *walk, yyjson_mut_val *item, struct both vals, bool is_secret)
{
    struct tt_str text = tt_json_mut_str_of(vals.after);
    ptrdiff_t at = tt_str_find_str(text, TT_STR(TT_UNKNOWN));
    if (is_secret) {
        return tt_json_put(walk->doc, item, TT_STR("isSecret"), yyjson_mut_true(walk->doc));
    }
    if (!put(walk, item, "before", vals.before)) {
        return false;
    }
    return at < 0 ? put(walk, item, "after", vals.after)
                  : tt_json_put_str(walk->doc, item, TT_STR("unknown"),
                                    tt_str_skip(text, (size_t)at + sizeof TT_UNKNOWN - 1));
}

/* Adds an unlisted field to the hash input. Secret values are left out, because the hash would
 * allow guessing them. */
static void add_more(struct walk *walk, struct both vals, const struct tt_field_path *path)
{
    yyjson_mut_val *const sides[] = {vals.before, vals.after};
    if (!tt_buf_ok(walk->more)) {
        return;
    }
    tt_buf_str(walk->more, tt_field_path_format(path, walk->arena));
    if (is_hidden(walk, path)) {
        tt_buf_printf(walk->more, "\n@%llu\n", (unsigned long long)walk->revision);
        return;
    }
    for (size_t i = 0; i < sizeof sides / sizeof sides[0]; i++) {
        tt_buf_char(walk->more, '\n');
        if (sides[i] != NULL) {
            tt_json_mut_write(walk->more, sides[i]);
        }
    }
    tt_buf_char(walk->more, '\n');
}

static bool hash_more(const struct tt_buf *more, char ret_text[TT_DIFF_HASH_TEXT_SIZE])
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    _Static_assert(TT_DIFF_HASH_TEXT_SIZE == 2 * SHA256_DIGEST_LENGTH + 1,
                   "two hex digits per byte");
    if (!tt_buf_ok(more) || SHA256((const uint8_t *)more->ptr, more->len, hash) == NULL) {
        return false;
    }
    (void)tt_hex_encode(hash, sizeof hash, ret_text); /* fixed size */
    return true;
}

/* Replaces a long text of unlisted fields with its hash. Fails the buffer beyond MORE_MAX. */
static void compact_more(struct walk *walk)
{
    char hash[TT_DIFF_HASH_TEXT_SIZE];
    if (walk->more->len > MORE_BUFFERED_MAX && hash_more(walk->more, hash)) {
        walk->hashed_size += walk->more->len;
        tt_buf_reset(walk->more);
        tt_buf_c(walk->more, hash);
        walk->more->failed = walk->hashed_size > MORE_MAX;
    }
}

static void add_difference(struct walk *walk, struct both vals, const struct tt_field_path *path)
{
    tt_arena_reset(walk->arena);
    if (walk->count++ >= TT_DIFF_FIELDS_MAX) {
        add_more(walk, vals, path);
        compact_more(walk);
        return;
    }
    yyjson_mut_val *item = yyjson_mut_obj(walk->doc);
    if (!tt_json_put_str(walk->doc, item, TT_STR("path"),
                         tt_field_path_format(path, walk->arena)) ||
        !add_values(walk, item, vals, is_hidden(walk, path)) ||
        !yyjson_mut_arr_append(walk->list, item)) {
        walk->is_full = true;
    }
}

/* ---- lists ---- */

/* A list item with its key, which is looked up only once, because an item that is not validated
 * yet can have any number of members. */
struct keyed_item {
    struct tt_str key;
    yyjson_mut_val *val;
    yyjson_mut_val *match; /* its counterpart in the other list, or NULL */
    size_t index;
};

static int by_index(const void *a, const void *b)
{
    const struct keyed_item *x = a, *y = b;
    return (x->index > y->index) - (x->index < y->index);
}

static int by_key(const void *a, const void *b)
{
    const struct keyed_item *x = a, *y = b;
    int order = tt_str_cmp(x->key, y->key);
    return order != 0 ? order : by_index(a, b);
}

/* Returns the items of `list`, sorted by their member `key`. The caller frees the result. */
static struct keyed_item *sort_items(yyjson_mut_val *list, struct tt_str key)
{
    struct keyed_item *items = tt_xcalloc(yyjson_mut_arr_size(list) + 1, sizeof *items);
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        items[i] = (struct keyed_item){
            .key = tt_json_mut_str_of(tt_json_member(item, key)), .val = item, .index = i};
    }
    qsort(items, n, sizeof *items, by_key);
    return items;
}

static bool all_have(yyjson_mut_val *list, struct tt_str key)
{
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        if (tt_json_mut_str_of(tt_json_member(item, key)).len == 0) {
            return false;
        }
    }
    return true;
}

/* Returns the member that identifies list items, or "". */
static struct tt_str key_of(const struct tt_field *field, struct both lists)
{
    struct tt_str key = field != NULL ? field->merge_key : TT_STR("");
    if (key.len == 0 && field != NULL && field->list_key_count == 1) {
        key = field->list_keys[0];
    }
    return key.len > 0 && all_have(lists.before, key) && all_have(lists.after, key) ? key
                                                                                    : TT_STR("");
}

/* Compares the items that have the same key. Items that repeat a key are matched in order. */
static void compare_keyed(struct walk *walk, const struct tt_type *type, struct both lists,
                          const struct tt_field_path *path, struct tt_str key)
{
    struct tt_field_path here = {.parent = path, .is_key = true};
    size_t before_count = yyjson_mut_arr_size(lists.before);
    size_t after_count = yyjson_mut_arr_size(lists.after);
    TT_AUTO_FREE struct keyed_item *before = sort_items(lists.before, key);
    TT_AUTO_FREE struct keyed_item *after = sort_items(lists.after, key);
    for (size_t i = 0, k = 0; i < before_count && k < after_count;) {
        int order = tt_str_cmp(before[i].key, after[k].key);
        if (order == 0) {
            before[i].match = after[k].val;
            after[k].match = before[i].val;
        }
        i += order <= 0;
        k += order >= 0;
    }
    qsort(before, before_count, sizeof *before, by_index);
    qsort(after, after_count, sizeof *after, by_index);
    for (size_t i = 0; i < before_count; i++) {
        here.name = before[i].key;
        compare(walk, type, (struct both){before[i].val, before[i].match}, &here);
    }
    for (size_t i = 0; i < after_count; i++) {
        here.name = after[i].key;
        if (after[i].match == NULL) {
            compare(walk, type, (struct both){NULL, after[i].val}, &here);
        }
    }
}

static void compare_lists(struct walk *walk, const struct tt_field *field, struct both lists,
                          const struct tt_field_path *path)
{
    const struct tt_type *type = field != NULL ? field->type->item : NULL;
    struct tt_str key = key_of(field, lists);
    struct tt_field_path here = {.parent = path};
    size_t count[2] = {yyjson_mut_arr_size(lists.before), yyjson_mut_arr_size(lists.after)};
    if (key.len > 0) {
        compare_keyed(walk, type, lists, path, key);
        return;
    }
    yyjson_mut_arr_iter iters[2] = {yyjson_mut_arr_iter_with(lists.before),
                                    yyjson_mut_arr_iter_with(lists.after)};
    for (size_t i = 0; i < count[0] || i < count[1]; i++) {
        here.index = i;
        compare(
            walk, type,
            (struct both){yyjson_mut_arr_iter_next(&iters[0]), yyjson_mut_arr_iter_next(&iters[1])},
            &here);
    }
}

/* ---- objects ---- */

/* Reports whether the field is managed by the system. */
static bool is_system_field(const struct tt_field_path *path)
{
    static const char *const roots[] = {"apiVersion", "kind", "status"};
    static const char *const metadata[] = {"name",       "namespace",         "uid",
                                           "generation", "creationTimestamp", "resourceVersion",
                                           "selfLink",   "managedFields",     "finalizers"};
    const struct tt_field_path *parent = path->parent;
    for (size_t i = 0; parent == NULL && i < sizeof roots / sizeof roots[0]; i++) {
        if (tt_str_eq_c(path->name, roots[i])) {
            return true;
        }
    }
    bool is_metadata =
        parent != NULL && parent->parent == NULL && tt_str_eq_c(parent->name, "metadata");
    for (size_t i = 0; is_metadata && i < sizeof metadata / sizeof metadata[0]; i++) {
        if (tt_str_eq_c(path->name, metadata[i])) {
            return true;
        }
    }
    static const char *const annotations[] = {TT_LAST_APPLIED, TT_STACK_ANNOTATION,
                                              TT_STACK_ROLLBACK, TT_STACK_RETAINED};
    for (size_t i = 0; i < sizeof annotations / sizeof annotations[0]; i++) {
        if (tt_str_eq_c(path->name, annotations[i])) {
            return true;
        }
    }
    return false;
}

static void compare_member(struct walk *walk, const struct tt_type *type, struct tt_str name,
                           struct both vals, const struct tt_field_path *path)
{
    bool is_map = type != NULL && type->kind == TT_TYPE_MAP;
    const struct tt_field *field =
        type != NULL && type->kind == TT_TYPE_OBJECT ? tt_type_field(type, name) : NULL;
    struct tt_field_path here = {.parent = path, .name = name, .is_key = is_map};
    bool is_list = (vals.before == NULL || yyjson_mut_is_arr(vals.before)) &&
                   (vals.after == NULL || yyjson_mut_is_arr(vals.after));
    if (is_system_field(&here)) {
        return;
    }
    if (is_secret_parameter(walk, &here)) { /* its keys are part of the hidden value */
        if (vals.before == NULL || vals.after == NULL || !tt_json_equal(vals.before, vals.after)) {
            add_difference(walk, vals, &here);
        }
    } else if (is_list) {
        compare_lists(walk, field, vals, &here);
    } else {
        compare(walk, is_map ? type->item : field != NULL ? field->type : NULL, vals, &here);
    }
}

static void compare_objects(struct walk *walk, const struct tt_type *type, struct both vals,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *key, *val;
    size_t i, n;
    struct tt_json_members before = tt_json_members_of(vals.before);
    struct tt_json_members after = tt_json_members_of(vals.after);
    yyjson_mut_obj_foreach(vals.before, i, n, key, val)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        compare_member(walk, type, name, (struct both){val, tt_json_members_get(&after, name)},
                       path);
    }
    yyjson_mut_obj_foreach(vals.after, i, n, key, val)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (tt_json_members_get(&before, name) == NULL) {
            compare_member(walk, type, name, (struct both){NULL, val}, path);
        }
    }
    tt_json_members_fini(&before);
    tt_json_members_fini(&after);
}

static void compare(struct walk *walk, const struct tt_type *type, struct both vals,
                    const struct tt_field_path *path)
{
    bool is_object = (vals.before == NULL || yyjson_mut_is_obj(vals.before)) &&
                     (vals.after == NULL || yyjson_mut_is_obj(vals.after));
    size_t members = yyjson_mut_obj_size(vals.before) + yyjson_mut_obj_size(vals.after);
    if (is_object && members > 0) {
        compare_objects(walk, type, vals, path);
    } else if (vals.before == NULL || vals.after == NULL ||
               !tt_json_equal(vals.before, vals.after)) {
        add_difference(walk, vals, path);
    }
}

int tt_diff(struct tt_diff *diff, yyjson_mut_doc *doc, yyjson_mut_val *list, struct tt_err *err)
{
    enum { PATHS_CHUNK = 16 << 10, PATHS_MAX = 1 << 20 };
    const struct tt_kind *kind = diff->kind;
    TT_ASSERT(kind != NULL);
    TT_AUTO(tt_arena) arena = tt_arena_new(PATHS_CHUNK, PATHS_MAX);
    TT_AUTO_BUF struct tt_buf more;
    tt_buf_init(&more, MORE_MAX);
    struct walk walk = {.doc = doc,
                        .list = list,
                        .arena = arena,
                        .is_secret = tt_kind_holds_secrets(kind),
                        .secrets = tt_json_members_of(diff->secrets),
                        .revision = diff->revision,
                        .more = &more};
    compare_objects(&walk, kind->type, (struct both){diff->before, diff->after}, NULL);
    tt_json_members_fini(&walk.secrets);
    diff->count = walk.count;
    diff->more_hash[0] = '\0';
    walk.is_full |= walk.count > TT_DIFF_FIELDS_MAX && !hash_more(&more, diff->more_hash);
    return walk.is_full ? TT_FAIL(err, TT_ETOOLARGE, "the plan is too large") : TT_OK;
}
