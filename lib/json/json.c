/* JSON parsing.
 * Happy path of tt_json_parse: a scan of the text bounds its depth (counting brackets suffices for
 * almost every body), and yyjson parses it into the arena. One recursive pass then converts the
 * flat result into a mutable tree that shares its strings, and detects duplicate members.
 * Failure modes: too large, too deep, malformed, duplicate member, NUL in a string, or arena
 * exhausted. Each is rejected before a document is returned. Depth is checked before yyjson runs,
 * because neither it nor later passes limit depth. */
#include "lib/json/json.h"

#include <stdlib.h>

#include "base/arena_realloc.h"
#include "lib/json/find.h"

enum { NAIVE_MEMBERS_MAX = 24 }; /* up to this size, pairwise comparison is fastest */

static void *alc_malloc(void *ctx, size_t size)
{
    return tt_arena_alloc(ctx, size);
}

static void *alc_realloc(void *ctx, void *ptr, size_t old_size, size_t size)
{
    return tt_arena_realloc(ctx, ptr, old_size, size);
}

static void alc_free(void *ctx, void *ptr)
{
    (void)ctx;
    (void)ptr; /* freed with the arena */
}

void tt_json_alc(struct tt_arena *arena, yyjson_alc *ret_alc)
{
    TT_ASSERT(arena != NULL);
    *ret_alc = (yyjson_alc){alc_malloc, alc_realloc, alc_free, arena};
}

yyjson_mut_doc *tt_json_new(struct tt_arena *arena)
{
    yyjson_alc alc;
    tt_json_alc(arena, &alc);
    return yyjson_mut_doc_new(&alc);
}

/* Reports whether any string contains a NUL. Only an escape can produce one, so text and strings
 * without escapes are skipped. */
static bool has_nul(struct tt_str text, yyjson_val *root)
{
    if (memchr(text.ptr, '\\', text.len) == NULL) {
        return false;
    }
    /* Values are stored contiguously after the root, so no recursion is needed. */
    yyjson_val *end = unsafe_yyjson_get_next(root);
    for (yyjson_val *val = root; val < end; val++) {
        if (unsafe_yyjson_get_tag(val) == YYJSON_TYPE_STR && /* without YYJSON_SUBTYPE_NOESC */
            memchr(unsafe_yyjson_get_str(val), 0, unsafe_yyjson_get_len(val)) != NULL) {
            return true;
        }
    }
    return false;
}

int tt_json_read(struct tt_arena *arena, struct tt_str text, yyjson_doc **ret_doc,
                 struct tt_err *err)
{
    return tt_json_read_large(arena, text, TT_JSON_SIZE_MAX, ret_doc, err);
}

int tt_json_read_large(struct tt_arena *arena, struct tt_str text, size_t size_max,
                       yyjson_doc **ret_doc, struct tt_err *err)
{
    if (text.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the body is empty");
    }
    if (text.len > size_max) {
        return TT_FAIL(err, TT_ETOOLARGE, "the JSON size of %zu bytes exceeds the limit of %zu",
                       text.len, size_max);
    }
    if (tt_json_exceeds_depth(text, TT_JSON_DEPTH_MAX)) {
        return TT_FAIL(err, TT_EBADREQUEST, "JSON is nested deeper than %d levels",
                       (int)TT_JSON_DEPTH_MAX);
    }
    yyjson_alc alc;
    tt_json_alc(arena, &alc);
    yyjson_read_err read_err;
    /* Without YYJSON_READ_INSITU, yyjson copies the text and does not modify it. */
    union {
        const char *in; /* the caller's text; never written */
        char *out;      /* non-const alias for yyjson */
    } bytes = {.in = text.ptr};
    yyjson_doc *doc =
        yyjson_read_opts(bytes.out, text.len, YYJSON_READ_NUMBER_AS_RAW, &alc, &read_err);
    if (doc == NULL) {
        if (read_err.code == YYJSON_READ_ERROR_MEMORY_ALLOCATION) {
            return TT_FAIL(err, TT_ETOOLARGE, "the JSON exceeds the per-request memory limit");
        }
        return TT_FAIL(err, TT_EBADREQUEST, "invalid JSON at byte %zu: %s", read_err.pos,
                       read_err.msg);
    }
    if (has_nul(text, yyjson_doc_get_root(doc))) {
        return TT_FAIL(err, TT_EBADREQUEST, "a JSON string contains a NUL character");
    }
    *ret_doc = doc;
    return TT_OK;
}

/* The state of one conversion from an immutable to a mutable document. */
struct thaw {
    struct tt_arena *arena; /* borrowed; holds all allocations */
    yyjson_mut_doc *doc;    /* receives the values */
    enum tt_json_duplicates duplicates;
    struct tt_issues *issues; /* NULL: reject duplicates */
    bool check;               /* whether to detect duplicates */
    struct tt_err *err;       /* borrowed; may be NULL */
};

static int thaw_value(struct thaw *t, yyjson_val *val, const struct tt_field_path *path,
                      yyjson_mut_val **ret);

static int thaw_full(struct thaw *t)
{
    return TT_FAIL(t->err, TT_ETOOLARGE, "the JSON exceeds the per-request memory limit");
}

static struct tt_str ikey(yyjson_val *key)
{
    return tt_str(key->uni.str, unsafe_yyjson_get_len(key));
}

static bool same_key(yyjson_val *a, yyjson_val *b)
{
    /* Do not compare tags: they also record whether the text had escapes. */
    return tt_str_eq(ikey(a), ikey(b));
}

static int thaw_duplicate(struct thaw *t, yyjson_val *key, const struct tt_field_path *parent)
{
    struct tt_field_path path = {.parent = parent, .name = ikey(key)};
    struct tt_str text = tt_field_path_format(&path, t->arena);
    if (t->duplicates == TT_JSON_DUPLICATES_REJECT || t->issues == NULL) {
        return TT_FAIL(t->err, TT_EBADREQUEST, "duplicate field \"%.*s\"", TT_STR_ARG(text));
    }
    tt_issues_add(t->issues, TT_ISSUE_DUPLICATE_FIELD, text, "duplicate field \"%.*s\"",
                  TT_STR_ARG(text));
    return TT_OK;
}

/* The members that a later member of the same name overrides, in document order. */
struct shadowed {
    yyjson_val *few[NAIVE_MEMBERS_MAX]; /* inline storage for small objects */
    yyjson_val **keys;                  /* points to `few` or into the arena */
    size_t count;                       /* 0: nothing to omit */
};

static size_t find_same(yyjson_val *const *keys, size_t count, yyjson_val *key)
{
    size_t i = 0;
    while (i < count && !same_key(keys[i], key)) {
        i++;
    }
    return i;
}

static int shadowed_small(struct thaw *t, yyjson_val *obj, const struct tt_field_path *path,
                          struct shadowed *out)
{
    yyjson_val *seen[NAIVE_MEMBERS_MAX];
    size_t count = 0;
    yyjson_obj_iter it = yyjson_obj_iter_with(obj);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&it)) != NULL;) {
        size_t same = find_same(seen, count, key);
        if (same < count) {
            int r = thaw_duplicate(t, key, path);
            if (r < 0) {
                return r;
            }
            out->keys[out->count++] = seen[same];
        }
        seen[same] = key;
        count += same == count;
    }
    return TT_OK;
}

static int cmp_name(const void *a, const void *b)
{
    yyjson_val *const *x = a, *const *y = b;
    int c = tt_str_cmp(ikey(*x), ikey(*y));
    return c != 0 ? c : (*x > *y) - (*x < *y);
}

static int cmp_position(const void *a, const void *b)
{
    yyjson_val *const *x = a, *const *y = b;
    return (*x > *y) - (*x < *y);
}

/* Finds duplicates in a large object by sorting the names, which avoids quadratic time. */
static int shadowed_large(struct thaw *t, yyjson_val *obj, const struct tt_field_path *path,
                          struct shadowed *out)
{
    size_t count = yyjson_obj_size(obj), n = 0;
    yyjson_val **keys = tt_arena_alloc(t->arena, count * sizeof(yyjson_val *));
    if (keys == NULL) {
        return thaw_full(t);
    }
    yyjson_obj_iter it = yyjson_obj_iter_with(obj);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&it)) != NULL;) {
        keys[n++] = key;
    }
    TT_ASSERT(n == count);
    qsort(keys, count, sizeof(yyjson_val *), cmp_name);
    out->keys = keys;
    for (size_t i = 0; i + 1 < count; i++) {
        if (same_key(keys[i], keys[i + 1])) {
            int r = thaw_duplicate(t, keys[i + 1], path);
            if (r < 0) {
                return r;
            }
            out->keys[out->count++] = keys[i]; /* never overtakes the read index */
        }
    }
    qsort(out->keys, out->count, sizeof(yyjson_val *), cmp_position);
    return TT_OK;
}

static int find_shadowed(struct thaw *t, yyjson_val *obj, const struct tt_field_path *path,
                         struct shadowed *out)
{
    out->keys = out->few;
    out->count = 0;
    if (yyjson_obj_size(obj) > NAIVE_MEMBERS_MAX) {
        return shadowed_large(t, obj, path, out);
    }
    int r = shadowed_small(t, obj, path, out);
    qsort(out->keys, out->count, sizeof(yyjson_val *), cmp_position);
    return r;
}

/* Returns false if `obj` certainly has no duplicate names, which is the common case and needs no
 * list. */
static bool may_repeat(yyjson_val *obj)
{
    size_t count = yyjson_obj_size(obj);
    if (count > NAIVE_MEMBERS_MAX) {
        return true;
    }
    yyjson_obj_iter it = yyjson_obj_iter_with(obj);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&it)) != NULL;) {
        yyjson_obj_iter before = yyjson_obj_iter_with(obj);
        for (yyjson_val *other; (other = yyjson_obj_iter_next(&before)) != key;) {
            if (same_key(key, other)) {
                return true;
            }
        }
    }
    return false;
}

/* Converts the members of an object, except those in `omitted`, which may be NULL. */
static int thaw_members(struct thaw *t, yyjson_val *val, const struct tt_field_path *path,
                        yyjson_mut_val *out, const struct shadowed *omitted)
{
    size_t next_omitted = 0;
    int r = TT_OK;
    yyjson_obj_iter it = yyjson_obj_iter_with(val);
    for (yyjson_val *key; r == TT_OK && (key = yyjson_obj_iter_next(&it)) != NULL;) {
        if (omitted != NULL && next_omitted < omitted->count &&
            omitted->keys[next_omitted] == key) {
            next_omitted++;
            continue;
        }
        struct tt_field_path here = {.parent = path, .name = ikey(key)};
        yyjson_mut_val *member = NULL;
        yyjson_mut_val *name = yyjson_mut_strn(t->doc, here.name.ptr, here.name.len);
        r = thaw_value(t, yyjson_obj_iter_get_val(key), &here, &member);
        if (r == TT_OK && !yyjson_mut_obj_add(out, name, member)) {
            r = thaw_full(t);
        }
    }
    return r;
}

static int thaw_object(struct thaw *t, yyjson_val *val, const struct tt_field_path *path,
                       yyjson_mut_val *out)
{
    if (!t->check || !may_repeat(val)) {
        return thaw_members(t, val, path, out, NULL);
    }
    struct shadowed omitted;
    int r = find_shadowed(t, val, path, &omitted);
    return r ? r : thaw_members(t, val, path, out, &omitted);
}

static int thaw_array(struct thaw *t, yyjson_val *val, const struct tt_field_path *path,
                      yyjson_mut_val *out)
{
    struct tt_field_path here = {.parent = path};
    yyjson_arr_iter it = yyjson_arr_iter_with(val);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&it)) != NULL; here.index++) {
        yyjson_mut_val *element = NULL;
        int r = thaw_value(t, item, &here, &element);
        if (r < 0) {
            return r;
        }
        if (!yyjson_mut_arr_append(out, element)) {
            return thaw_full(t);
        }
    }
    return TT_OK;
}

/* The recursion is bounded because the depth was already checked. */
static int thaw_value(struct thaw *t, yyjson_val *val, const struct tt_field_path *path,
                      yyjson_mut_val **ret)
{
    yyjson_mut_val *out = NULL;
    int r = TT_OK;
    if (unsafe_yyjson_is_ctn(val)) {
        bool is_obj = yyjson_is_obj(val);
        out = is_obj ? yyjson_mut_obj(t->doc) : yyjson_mut_arr(t->doc);
        if (out != NULL) {
            r = is_obj ? thaw_object(t, val, path, out) : thaw_array(t, val, path, out);
        }
    } else {
        out = yyjson_mut_null(t->doc);
        if (out != NULL) { /* scalars share layout and text with the parsed document */
            out->tag = val->tag;
            memcpy(&out->uni, &val->uni, sizeof out->uni);
        }
    }
    if (out == NULL) {
        return thaw_full(t);
    }
    *ret = out;
    return r;
}

static int thaw_root(struct thaw *t, yyjson_val *root, yyjson_mut_doc **ret_doc)
{
    t->doc = tt_json_new(t->arena);
    if (t->doc == NULL) {
        return thaw_full(t);
    }
    yyjson_mut_val *value = NULL;
    int r = thaw_value(t, root, NULL, &value);
    if (r < 0) {
        return r;
    }
    yyjson_mut_doc_set_root(t->doc, value);
    *ret_doc = t->doc;
    return TT_OK;
}

int tt_json_parse(struct tt_arena *arena, struct tt_str text, enum tt_json_duplicates duplicates,
                  struct tt_issues *issues, yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, text, &doc, err);
    if (r < 0) {
        return r;
    }
    struct thaw t = {
        .arena = arena, .duplicates = duplicates, .issues = issues, .check = true, .err = err};
    return thaw_root(&t, yyjson_doc_get_root(doc), ret_doc);
}

static bool may_any_repeat(yyjson_val *root)
{
    yyjson_val *end = unsafe_yyjson_get_next(root);
    for (yyjson_val *val = root; val < end; val++) {
        if (unsafe_yyjson_is_obj(val) && may_repeat(val)) {
            return true;
        }
    }
    return false;
}

int tt_json_read_strict(struct tt_arena *arena, struct tt_str text, yyjson_doc **ret_doc,
                        struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    yyjson_mut_doc *unused = NULL;
    struct thaw t = {.arena = arena, .check = true, .err = err};
    int r = tt_json_read(arena, text, &doc, err);
    if (r == TT_OK && may_any_repeat(yyjson_doc_get_root(doc))) {
        /* Detects duplicates exactly and reports their path. */
        r = thaw_root(&t, yyjson_doc_get_root(doc), &unused);
    }
    if (r == TT_OK) {
        *ret_doc = doc;
    }
    return r;
}

int tt_json_mutable(struct tt_arena *arena, yyjson_val *val, yyjson_mut_doc **ret_doc,
                    struct tt_err *err)
{
    if (val == NULL) {
        return TT_FAIL(err, TT_EINVALID, "a required JSON value is missing");
    }
    struct thaw t = {.arena = arena, .err = err};
    return thaw_root(&t, val, ret_doc);
}
