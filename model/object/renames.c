/* Each rename follows its path through the tree and redirects a key or a string value to a static
 * string. That needs no memory and works on both of yyjson's tree representations, so controllers
 * can convert the immutable trees that they read. The document's depth bounds the recursion. */
#include "model/object/renames.h"

#include "lib/json/stored.h"
#include "model/object/renames_table.h"
#include "model/patch/three_way.h"

enum {
    FIELD_PREFIX_SIZE = 2, /* "f:" */
    KEY_SIZE_MAX = 64,     /* of one path segment in the table */
    SCRATCH_CHUNK = 16 << 10,
    SCRATCH_MAX = 64 << 20,
};

/* A node is a yyjson_mut_val if is_mutable is set, and a yyjson_val otherwise. */
struct walk {
    enum tt_spelling to;
    bool is_mutable;
    bool is_field_set;          /* the tree is the fieldsV1 of a managedFields entry */
    bool has_changed;           /* something was converted */
    struct tt_issues *warnings; /* receives each conversion; may be NULL */
};

static void convert_object(struct walk *walk, void *object);
static void follow(struct walk *walk, const struct rename *rename, void *node, struct tt_str path);

/* ---- nodes ---- */

static struct tt_str string_of(const struct walk *walk, void *node)
{
    return walk->is_mutable ? tt_json_mut_str_of(node) : tt_json_str_of(node);
}

static void *key_of(const struct walk *walk, void *object, struct tt_str name)
{
    void *key;
    yyjson_mut_obj_iter mutable = yyjson_mut_obj_iter_with(walk->is_mutable ? object : NULL);
    yyjson_obj_iter parsed = yyjson_obj_iter_with(walk->is_mutable ? NULL : object);
    do {
        key = walk->is_mutable ? (void *)yyjson_mut_obj_iter_next(&mutable)
                               : (void *)yyjson_obj_iter_next(&parsed);
    } while (key != NULL && !unsafe_yyjson_equals_strn(key, name.ptr, name.len));
    return key;
}

static void *member_of(const struct walk *walk, void *object, struct tt_str name)
{
    return walk->is_mutable ? (void *)yyjson_mut_obj_getn(object, name.ptr, name.len)
                            : (void *)yyjson_obj_getn(object, name.ptr, name.len);
}

/* Follows the path in every item of a list. */
static void follow_items(struct walk *walk, const struct rename *rename, void *list,
                         struct tt_str path)
{
    yyjson_mut_arr_iter mutable = yyjson_mut_arr_iter_with(walk->is_mutable ? list : NULL);
    yyjson_arr_iter parsed = yyjson_arr_iter_with(walk->is_mutable ? NULL : list);
    for (void *item; (item = yyjson_mut_arr_iter_next(&mutable)) != NULL;) {
        follow(walk, rename, item, path);
    }
    for (void *item; (item = yyjson_arr_iter_next(&parsed)) != NULL;) {
        follow(walk, rename, item, path);
    }
}

/* ---- one rename ---- */

static struct tt_str name_in(const struct walk *walk, const struct rename *rename, bool is_target)
{
    bool is_current = (walk->to == TT_SPELLING_CURRENT) == is_target;
    const char *name = rename->names[is_current ? TT_SPELLING_CURRENT : TT_SPELLING_STORED];
    bool has_prefix = rename->type == RENAME_FIELD && !walk->is_field_set;
    return tt_str_c(has_prefix ? name + FIELD_PREFIX_SIZE : name);
}

static void warn(struct tt_issues *warnings, const struct rename *rename, struct tt_str from,
                 struct tt_str to)
{
    struct tt_str marker = tt_str_c(rename->names[TT_SPELLING_STORED]);
    for (size_t i = 0; i < warnings->count; i++) {
        if (tt_str_eq(warnings->items[i].field, marker)) {
            return; /* a Stack can repeat it thousands of times */
        }
    }
    tt_issues_add(warnings, TT_ISSUE_NOT_SUPPORTED, marker,
                  "%s: \"%.*s\" is deprecated; use \"%.*s\"", rename->path, TT_STR_ARG(from),
                  TT_STR_ARG(to));
}

static void replace(struct walk *walk, const struct rename *rename, void *string)
{
    struct tt_str to = name_in(walk, rename, true);
    if (walk->warnings != NULL && !walk->is_field_set) {
        warn(walk->warnings, rename, name_in(walk, rename, false), to);
    }
    unsafe_yyjson_set_strn(string, to.ptr, to.len);
    walk->has_changed = true;
}

static void rename_field(struct walk *walk, const struct rename *rename, void *object)
{
    struct tt_str from = name_in(walk, rename, false), to = name_in(walk, rename, true);
    void *key = key_of(walk, object, from);
    if (key == NULL) {
        return;
    }
    if (member_of(walk, object, to) == NULL) {
        replace(walk, rename, key);
        return;
    }
    if (!walk->is_mutable) {
        /* Only a request has both names, and this walk then only collects its warnings. */
        if (walk->warnings != NULL && !walk->is_field_set) {
            warn(walk->warnings, rename, from, to);
        }
        return;
    }
    struct tt_str former = walk->to == TT_SPELLING_CURRENT ? from : to;
    struct tt_str current = walk->to == TT_SPELLING_CURRENT ? to : from;
    bool former_wins = !yyjson_mut_is_null(member_of(walk, object, former));
    (void)tt_json_remove(object, former_wins ? current : former); /* both exist */
    rename_field(walk, rename, object);
}

static void follow(struct walk *walk, const struct rename *rename, void *node, struct tt_str path)
{
    struct tt_str segment;
    char key[FIELD_PREFIX_SIZE + KEY_SIZE_MAX] = "f:";
    while (node != NULL && path.len > 0 && tt_str_cut(&path, '.', &segment)) {
        if (tt_str_eq(segment, TT_STR("*"))) {
            follow_items(walk, rename, node, path);
            return;
        }
        if (walk->is_field_set) {
            TT_ASSERT(segment.len <= KEY_SIZE_MAX);
            memcpy(key + FIELD_PREFIX_SIZE, segment.ptr, segment.len);
            segment = tt_str(key, FIELD_PREFIX_SIZE + segment.len);
        }
        node = member_of(walk, node, segment);
    }
    if (node == NULL) {
        return;
    }
    if (rename->type == RENAME_FIELD) {
        rename_field(walk, rename, node);
    } else if (rename->type == RENAME_EMBEDDED) {
        convert_object(walk, node);
    } else if (tt_str_eq(string_of(walk, node), name_in(walk, rename, false))) {
        replace(walk, rename, node);
    }
}

/* ---- one object ---- */

/* Applies the renames whose path begins with `prefix`; `node` is the value at that prefix. Paths
 * use current names, so a parent is renamed first towards the current spelling and last otherwise.
 */
static void apply_set(struct walk *walk, const struct rename_set *set, void *node,
                      struct tt_str prefix)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct rename *rename =
            &set->list[walk->to == TT_SPELLING_CURRENT ? i : set->count - 1 - i];
        struct tt_str path = tt_str_c(rename->path);
        if (tt_str_starts(path, prefix)) {
            bool has_dot = prefix.len > 0 && path.len > prefix.len;
            follow(walk, rename, node, tt_str_skip(path, prefix.len + has_dot));
        }
    }
}

static void convert_as(struct walk *walk, const struct rename_set *set, void *object)
{
    if (set == NULL) {
        return;
    }
    void *group = member_of(walk, member_of(walk, object, TT_STR("spec")), TT_STR("group"));
    if (set->spec_group != NULL && !tt_str_eq_c(string_of(walk, group), set->spec_group)) {
        return;
    }
    apply_set(walk, set, object, TT_STR(""));
    void *managers =
        member_of(walk, member_of(walk, object, TT_STR("metadata")), TT_STR("managedFields"));
    yyjson_mut_arr_iter mutable = yyjson_mut_arr_iter_with(walk->is_mutable ? managers : NULL);
    yyjson_arr_iter parsed = yyjson_arr_iter_with(walk->is_mutable ? NULL : managers);
    bool was_field_set = walk->is_field_set;
    walk->is_field_set = true;
    for (void *item; (item = yyjson_mut_arr_iter_next(&mutable)) != NULL;) {
        apply_set(walk, set, member_of(walk, item, TT_STR("fieldsV1")), TT_STR(""));
    }
    for (void *item; (item = yyjson_arr_iter_next(&parsed)) != NULL;) {
        apply_set(walk, set, member_of(walk, item, TT_STR("fieldsV1")), TT_STR(""));
    }
    walk->is_field_set = was_field_set;
}

static void convert_object(struct walk *walk, void *object)
{
    struct tt_str api_version = string_of(walk, member_of(walk, object, TT_STR("apiVersion")));
    struct tt_str kind = string_of(walk, member_of(walk, object, TT_STR("kind")));
    convert_as(walk, rename_set_find(api_version, kind), object);
}

static const struct rename_set *set_of(const struct tt_kind *kind)
{
    return rename_set_find(kind->api_version, kind->kind);
}

void tt_renames_convert(yyjson_mut_val *object, enum tt_spelling to)
{
    struct walk walk = {.to = to, .is_mutable = true};
    convert_object(&walk, object);
}

void tt_renames_convert_parsed(yyjson_val *object, enum tt_spelling to)
{
    struct walk walk = {.to = to};
    convert_object(&walk, object);
}

void tt_renames_convert_spec(const char *api_version, const char *kind, yyjson_mut_val *spec,
                             enum tt_spelling to)
{
    struct walk walk = {.to = to, .is_mutable = true};
    const struct rename_set *set = rename_set_find(tt_str_c(api_version), tt_str_c(kind));
    TT_ASSERT(set != NULL);
    apply_set(&walk, set, spec, TT_STR("spec"));
}

void tt_renames_convert_as(const struct tt_kind *kind, yyjson_mut_val *object)
{
    struct walk walk = {.to = TT_SPELLING_CURRENT, .is_mutable = true};
    convert_as(&walk, set_of(kind), object);
}

/* When a manifest switches to the current name and keeps the value, kubectl apply sends only a null
 * for the former name. The manifest in the patch's annotation shows that the field is still set. */
void tt_renames_convert_patch(const struct tt_kind *kind, struct tt_arena *arena,
                              yyjson_mut_val *patch)
{
    const struct rename_set *set = set_of(kind);
    yyjson_mut_val *manifest = NULL;
    if (set == NULL) {
        return;
    }
    tt_renames_convert_as(kind, patch);
    tt_applied_get(arena, patch, &manifest);
    for (size_t i = 0; manifest != NULL && i < set->count; i++) {
        const struct rename *rename = &set->list[i];
        if (rename->type != RENAME_FIELD) {
            continue;
        }
        const char *name = rename->names[TT_SPELLING_CURRENT] + FIELD_PREFIX_SIZE;
        yyjson_mut_val *parent = tt_json_mut_get(patch, rename->path);
        yyjson_mut_val *kept = yyjson_mut_obj_get(tt_json_mut_get(manifest, rename->path), name);
        if (kept != NULL && !yyjson_mut_is_null(kept) &&
            yyjson_mut_is_null(yyjson_mut_obj_get(parent, name))) {
            (void)tt_json_remove(parent, tt_str_c(name)); /* it exists */
        }
    }
}

/* ---- stored text ---- */

int tt_renames_read(struct tt_arena *arena, struct tt_str stored, yyjson_doc **ret_doc,
                    struct tt_err *err)
{
    int r = tt_json_read_stored(arena, stored, ret_doc, err);
    if (r != TT_OK) {
        return r;
    }
    tt_renames_convert_parsed(yyjson_doc_get_root(*ret_doc), TT_SPELLING_CURRENT);
    return TT_OK;
}

/* Finds the renames of an encoded object without parsing it: tt_object_encode writes
 * {"kind":"…","apiVersion":"…" first. */
static const struct rename_set *set_of_text(struct tt_str text)
{
    enum { KIND = 3, API_VERSION = 7, PART_COUNT };
    struct tt_str parts[PART_COUNT], rest = text;
    for (size_t i = 0; i < PART_COUNT; i++) {
        if (!tt_str_cut(&rest, '"', &parts[i])) {
            return NULL;
        }
    }
    const struct rename_set *set = rename_set_find(parts[API_VERSION], parts[KIND]);
    bool is_other_group = set != NULL && set->spec_group != NULL &&
                          tt_str_find_str(text, tt_str_c(set->spec_group)) < 0;
    return is_other_group ? NULL : set;
}

static struct tt_arena *scratch_new(void)
{
    struct tt_arena *scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(scratch); /* a Stack or a Delivery can contain Secrets */
    return scratch;
}

void tt_renames_store(struct tt_buf *buf, size_t start)
{
    struct tt_str text = tt_str_skip(tt_buf_view(buf), start);
    const struct rename_set *set = tt_buf_ok(buf) ? set_of_text(text) : NULL;
    if (set == NULL) {
        return;
    }
    TT_AUTO(tt_arena) scratch = scratch_new();
    struct walk walk = {.to = TT_SPELLING_STORED};
    yyjson_doc *doc = NULL;
    if (tt_json_read(scratch, text, &doc, NULL) != TT_OK) {
        buf->failed = true;
        return;
    }
    convert_as(&walk, set, yyjson_doc_get_root(doc));
    if (walk.has_changed) {
        buf->len = start;
        tt_json_write(buf, yyjson_doc_get_root(doc));
    }
}

struct tt_str tt_renames_serve(struct tt_arena *arena, struct tt_str stored)
{
    const struct rename_set *set = set_of_text(stored);
    if (set == NULL || set->is_served_as_stored) {
        return stored;
    }
    TT_AUTO(tt_arena) scratch = scratch_new();
    struct walk walk = {.to = TT_SPELLING_CURRENT};
    yyjson_doc *doc = NULL;
    if (tt_json_read_stored(scratch, stored, &doc, NULL) != TT_OK) {
        return TT_STR("");
    }
    convert_as(&walk, set, yyjson_doc_get_root(doc));
    if (!walk.has_changed) {
        return stored;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_write(&text, yyjson_doc_get_root(doc));
    char *copy = tt_buf_ok(&text) ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* ---- requests and references ---- */

bool tt_renames_affect(const struct tt_kind *kind)
{
    return set_of(kind) != NULL;
}

struct tt_str tt_renames_field(const struct tt_kind *kind, struct tt_str parent, struct tt_str name,
                               enum tt_spelling to)
{
    const struct rename_set *set = set_of(kind);
    enum tt_spelling from = to == TT_SPELLING_CURRENT ? TT_SPELLING_STORED : TT_SPELLING_CURRENT;
    for (size_t i = 0; set != NULL && set->spec_group == NULL && i < set->count; i++) {
        const struct rename *rename = &set->list[i];
        if (rename->type == RENAME_FIELD &&
            tt_str_eq_c(name, rename->names[from] + FIELD_PREFIX_SIZE) &&
            tt_str_eq_c(parent, rename->path)) {
            return tt_str_c(rename->names[to] + FIELD_PREFIX_SIZE);
        }
    }
    return name;
}

void tt_renames_warn(const struct tt_kind *kind, struct tt_str body, struct tt_issues *warnings)
{
    const struct rename_set *set = set_of(kind);
    if (set == NULL || set->is_served_as_stored) {
        return;
    }
    TT_AUTO(tt_arena) scratch = scratch_new();
    struct walk walk = {.to = TT_SPELLING_CURRENT, .warnings = warnings};
    yyjson_doc *doc = NULL;
    if (tt_json_read(scratch, body, &doc, NULL) == TT_OK) {
        convert_as(&walk, set, yyjson_doc_get_root(doc));
    }
}
