/* Merge patches and JSON patches.
 * A JSON patch is applied one operation at a time, with RFC 6901 pointers. There are limits on the
 * number of operations, the values copied, the steps spent walking arrays and objects, and the
 * combined depth of a pointer and its value, so that no tree exceeds TT_JSON_DEPTH_MAX.
 * Failure modes: errors name the operation's index. */
#include "lib/json/patch.h"

#include "base/map.h"

enum {
    STEPS_MAX = 4 << 20,       /* members and elements visited: about 0.1 s */
    INDEX_PAIRS_MIN = 1 << 12, /* comparisons above which an index pays off */
};

struct patching {
    yyjson_mut_doc *doc;  /* borrowed; the target's document */
    yyjson_mut_val *root; /* the current root; an operation may replace it */
    size_t index;         /* index of the current operation */
    size_t steps;         /* steps spent */
    size_t values;        /* values copied */
    struct tt_err *err;   /* borrowed; may be NULL */
};
/* The location that a pointer resolves to. */
struct location {
    yyjson_mut_val *parent; /* NULL: the root itself */
    yyjson_mut_val *val;    /* NULL: no value exists there */
    struct tt_str name;     /* unescaped member name, if parent is an object */
    size_t at;              /* index, if parent is an array; its size for "-" */
    unsigned depth;
};

static int merge(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *patch,
                 struct tt_err *err);

static int no_memory(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the patch exceeds the per-request memory limit");
}

/* An index of the target's members by name. Linear lookups would take seconds if both target and
 * patch are large. */
struct members {
    yyjson_mut_val *object; /* the target */
    struct tt_map *keys;    /* owned; name to key; NULL: few enough to scan */
    bool has_removed;       /* a member was removed from keys but not yet from object */
};

static void members_init(struct members *members, yyjson_mut_val *object, size_t more)
{
    size_t i, n = yyjson_mut_obj_size(object);
    yyjson_mut_val *key, *val;
    *members = (struct members){.object = object};
    if ((n + more) * more <= INDEX_PAIRS_MIN) {
        return;
    }
    members->keys = tt_map_new(n + more, NULL);
    yyjson_mut_obj_foreach(object, i, n, key, val)
    {
        int r = tt_map_set(members->keys, tt_json_mut_str_of(key), key, NULL);
        TT_ASSERT(r == TT_OK);
    }
}

/* Removes the deleted members from the object and frees the index. */
static void members_fini(struct members *members)
{
    yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(members->object);
    for (yyjson_mut_val *key;
         members->has_removed && (key = yyjson_mut_obj_iter_next(&it)) != NULL;) {
        if (tt_map_get(members->keys, tt_json_mut_str_of(key)) != key) {
            (void)yyjson_mut_obj_iter_remove(&it); /* the removed value is not needed */
        }
    }
    tt_map_free(members->keys);
}

static yyjson_mut_val *members_get(const struct members *members, struct tt_str name)
{
    if (members->keys == NULL) {
        return tt_json_member(members->object, name);
    }
    yyjson_mut_val *key = tt_map_get(members->keys, name);
    return key != NULL ? yyjson_mut_obj_iter_get_val(key) : NULL;
}

static void members_remove(struct members *members, struct tt_str name)
{
    if (members->keys == NULL) {
        (void)tt_json_remove(members->object, name); /* absent is fine */
    } else {
        members->has_removed |= tt_map_remove(members->keys, name);
    }
}

/* Sets a member. Returns false if memory is exhausted. */
static bool members_put(yyjson_mut_doc *doc, struct members *members, struct tt_str name,
                        yyjson_mut_val *val)
{
    if (members->keys == NULL) {
        return tt_json_put(doc, members->object, name, val);
    }
    yyjson_mut_val *key = tt_map_get(members->keys, name);
    if (val != NULL && key != NULL) {
        val->next = key->next->next; /* keys and values alternate in the list */
        key->next = val;
        return true;
    }
    key = val != NULL ? yyjson_mut_strncpy(doc, name.ptr, name.len) : NULL;
    return key != NULL && tt_map_set(members->keys, name, key, NULL) == TT_OK &&
           yyjson_mut_obj_add(members->object, key, val);
}

static int merge_member(yyjson_mut_doc *doc, struct members *members, yyjson_mut_val *key,
                        struct tt_err *err)
{
    struct tt_str name = tt_json_mut_str_of(key);
    yyjson_mut_val *val = yyjson_mut_obj_iter_get_val(key);
    if (yyjson_mut_is_null(val)) {
        members_remove(members, name);
        return TT_OK;
    }
    if (!yyjson_mut_is_obj(val)) {
        return members_put(doc, members, name, tt_json_copy(doc, val)) ? TT_OK : no_memory(err);
    }
    yyjson_mut_val *child = members_get(members, name);
    if (!yyjson_mut_is_obj(child)) {
        child = yyjson_mut_obj(doc);
        if (!members_put(doc, members, name, child)) {
            return no_memory(err);
        }
    }
    return merge(doc, child, val, err);
}

/* Recursion is bounded by the patch's depth. */
static int merge(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *patch,
                 struct tt_err *err)
{
    struct members members;
    size_t i, n;
    yyjson_mut_val *key, *item;
    int r = TT_OK;
    members_init(&members, target, yyjson_mut_obj_size(patch));
    yyjson_mut_obj_foreach(patch, i, n, key, item)
    {
        if (r == TT_OK) {
            r = merge_member(doc, &members, key, err);
        }
    }
    members_fini(&members);
    return r;
}

int tt_json_merge_patch(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *patch,
                        yyjson_mut_val **ret_root, struct tt_err *err)
{
    if (!yyjson_mut_is_obj(patch)) {
        yyjson_mut_val *copy = tt_json_copy(doc, patch);
        if (copy == NULL) {
            return no_memory(err);
        }
        *ret_root = copy;
        return TT_OK;
    }
    yyjson_mut_val *root = yyjson_mut_is_obj(target) ? target : yyjson_mut_obj(doc);
    if (root == NULL) {
        return no_memory(err);
    }
    int r = merge(doc, root, patch, err);
    if (r == TT_OK) {
        *ret_root = root;
    }
    return r;
}

static int op_fail(struct patching *p, int code, struct tt_str path, const char *reason)
{
    return TT_FAIL(p->err, code, "JSON patch operation %zu: path \"%.*s\": %s", p->index,
                   TT_STR_ARG(tt_str_head(path, 100)), reason);
}

/* Unescapes ~0 to '~' and ~1 to '/'. */
static bool unescape(struct patching *p, struct tt_str part, struct tt_str *ret)
{
    if (tt_str_find(part, '~') < 0) {
        *ret = part;
        return true;
    }
    char *out = p->doc->alc.malloc(p->doc->alc.ctx, part.len + 1);
    size_t len = 0;
    for (size_t i = 0; out != NULL && i < part.len; i++) {
        char c = part.ptr[i];
        if (c == '~') {
            i++;
            if (i == part.len || (part.ptr[i] != '0' && part.ptr[i] != '1')) {
                return false;
            }
            c = part.ptr[i] == '0' ? '~' : '/';
        }
        out[len++] = c;
    }
    *ret = tt_str(out, len);
    return out != NULL;
}

/* Parses an array index without leading zeros, or "-" for the end. */
static bool parse_index(struct tt_str part, size_t count, size_t *ret)
{
    uint64_t index;
    if (tt_str_eq(part, TT_STR("-"))) {
        *ret = count;
        return true;
    }
    if (part.len == 0 || (part.len > 1 && part.ptr[0] == '0') || part.ptr[0] < '0' ||
        part.ptr[0] > '9' || !tt_str_to_u64(part, &index) || index > count) {
        return false;
    }
    *ret = (size_t)index;
    return true;
}

/* Descends one level from loc->val. */
static int descend(struct patching *p, struct location *loc, struct tt_str part, struct tt_str path)
{
    yyjson_mut_val *parent = loc->val;
    loc->parent = parent;
    loc->depth++;
    if (loc->depth > TT_JSON_DEPTH_MAX) {
        return op_fail(p, TT_EINVALID, path, "is too deep");
    }
    if (yyjson_mut_is_obj(parent)) {
        p->steps += yyjson_mut_obj_size(parent);
        if (!unescape(p, part, &loc->name)) {
            return op_fail(p, TT_EBADREQUEST, path, "has an invalid escape");
        }
        loc->val = tt_json_member(parent, loc->name);
    } else if (yyjson_mut_is_arr(parent)) {
        size_t count = yyjson_mut_arr_size(parent);
        if (!parse_index(part, count, &loc->at)) {
            return op_fail(p, TT_EINVALID, path, "is not a valid index of that array");
        }
        p->steps += loc->at;
        loc->val = loc->at < count ? yyjson_mut_arr_get(parent, loc->at) : NULL;
    } else {
        return op_fail(p, TT_EINVALID, path, "does not exist");
    }
    return p->steps <= STEPS_MAX ? TT_OK
                                 : TT_FAIL(p->err, TT_ETOOLARGE, "the JSON patch is too large");
}

static int resolve(struct patching *p, struct tt_str path, struct location *ret)
{
    struct tt_str rest = path, part;
    *ret = (struct location){.val = p->root};
    if (path.len == 0) {
        return TT_OK;
    }
    if (path.ptr[0] != '/') {
        return op_fail(p, TT_EBADREQUEST, path, "does not start with '/'");
    }
    rest = tt_str_skip(rest, 1);
    rest.ptr = rest.ptr != NULL ? rest.ptr : ""; /* "/" has one empty part */
    while (tt_str_cut(&rest, '/', &part)) {
        if (ret->val == NULL) {
            return op_fail(p, TT_EINVALID, path, "does not exist");
        }
        int r = descend(p, ret, part, path);
        if (r < 0) {
            return r;
        }
    }
    return TT_OK;
}

static bool put_at(struct patching *p, const struct location *loc, yyjson_mut_val *val,
                   bool replace)
{
    if (loc->parent == NULL) {
        p->root = val;
        return true;
    }
    if (yyjson_mut_is_obj(loc->parent)) {
        return tt_json_put(p->doc, loc->parent, loc->name, val);
    }
    return replace ? yyjson_mut_arr_replace(loc->parent, loc->at, val) != NULL
                   : yyjson_mut_arr_insert(loc->parent, val, loc->at);
}

static void remove_at(struct patching *p, const struct location *loc)
{
    if (loc->parent == NULL) {
        p->root = yyjson_mut_null(p->doc);
    } else if (yyjson_mut_is_obj(loc->parent)) {
        (void)tt_json_remove(loc->parent, loc->name); /* resolve found it */
    } else {
        (void)yyjson_mut_arr_remove(loc->parent, loc->at); /* resolve found it */
    }
}

static size_t count_values(yyjson_mut_val *val, unsigned depth, unsigned *deepest)
{
    size_t i, n, total = 1;
    yyjson_mut_val *key, *item;
    *deepest = depth > *deepest ? depth : *deepest;
    if (depth > 2 * TT_JSON_DEPTH_MAX) {
        return total; /* too deep anyway */
    }
    if (yyjson_mut_is_arr(val)) {
        yyjson_mut_arr_foreach(val, i, n, item)
        {
            total += count_values(item, depth + 1, deepest);
        }
    } else if (yyjson_mut_is_obj(val)) {
        yyjson_mut_obj_foreach(val, i, n, key, item)
        {
            total += count_values(item, depth + 1, deepest);
        }
    }
    return total;
}

/* Copies `val` for insertion at `loc`, enforcing the size and depth limits. */
static int copy_for(struct patching *p, const struct location *loc, yyjson_mut_val *val,
                    struct tt_str path, yyjson_mut_val **ret)
{
    unsigned deepest = 0;
    p->values += count_values(val, 0, &deepest);
    if (p->values > TT_JSON_PATCH_VALUES_MAX) {
        return TT_FAIL(p->err, TT_ETOOLARGE, "the result of the JSON patch is too large");
    }
    if (loc->depth + deepest > TT_JSON_DEPTH_MAX) {
        return op_fail(p, TT_EINVALID, path, "the result would be nested too deeply");
    }
    *ret = tt_json_copy(p->doc, val);
    return *ret != NULL ? TT_OK : no_memory(p->err);
}

static int op_put(struct patching *p, struct tt_str path, yyjson_mut_val *val, bool replace)
{
    struct location loc;
    yyjson_mut_val *copy = NULL;
    int r = resolve(p, path, &loc);
    if (r == TT_OK && replace && loc.val == NULL) {
        return op_fail(p, TT_EINVALID, path, "does not exist");
    }
    if (r == TT_OK && val == NULL) {
        return op_fail(p, TT_EBADREQUEST, path, "the operation has no value");
    }
    if (r == TT_OK) {
        r = copy_for(p, &loc, val, path, &copy);
    }
    if (r == TT_OK && !put_at(p, &loc, copy, replace)) {
        r = no_memory(p->err);
    }
    return r;
}

static int op_remove(struct patching *p, struct tt_str path)
{
    struct location loc;
    int r = resolve(p, path, &loc);
    if (r < 0) {
        return r;
    }
    if (loc.val == NULL) {
        return op_fail(p, TT_EINVALID, path, "does not exist");
    }
    remove_at(p, &loc);
    return p->root != NULL ? TT_OK : no_memory(p->err); /* a new null replaces the root */
}

static int op_copy(struct patching *p, struct tt_str path, struct tt_str from, bool move)
{
    struct location source;
    int r = resolve(p, from, &source);
    if (r < 0) {
        return r;
    }
    if (source.val == NULL) {
        return op_fail(p, TT_EINVALID, from, "does not exist");
    }
    if (move && tt_str_starts(path, from) && path.len > from.len && path.ptr[from.len] == '/') {
        return op_fail(p, TT_EINVALID, path, "a value cannot be moved into itself");
    }
    if (move && tt_str_eq(path, from)) {
        return TT_OK;
    }
    yyjson_mut_val *val = source.val;
    if (move) {
        remove_at(p, &source);
    }
    return op_put(p, path, val, false);
}

static int op_test(struct patching *p, struct tt_str path, yyjson_mut_val *val)
{
    struct location loc;
    int r = resolve(p, path, &loc);
    if (r == TT_OK && (loc.val == NULL || !tt_json_equal(loc.val, val))) {
        r = op_fail(p, TT_EINVALID, path, TT_JSON_PATCH_TEST_FAILED);
    }
    return r;
}

static int run_op(struct patching *p, yyjson_mut_val *op)
{
    struct tt_str name = tt_json_mut_str_of(yyjson_mut_obj_get(op, "op"));
    struct tt_str path = tt_json_mut_str_of(yyjson_mut_obj_get(op, "path"));
    struct tt_str from = tt_json_mut_str_of(yyjson_mut_obj_get(op, "from"));
    yyjson_mut_val *val = yyjson_mut_obj_get(op, "value");
    bool move = tt_str_eq(name, TT_STR("move")), copy = tt_str_eq(name, TT_STR("copy"));
    if (path.ptr == NULL || ((move || copy) && from.ptr == NULL)) {
        return TT_FAIL(p->err, TT_EBADREQUEST, "JSON patch operation %zu: requires op, path%s",
                       p->index, move || copy ? " and from" : "");
    }
    if (tt_str_eq(name, TT_STR("add"))) {
        return op_put(p, path, val, false);
    }
    if (tt_str_eq(name, TT_STR("replace"))) {
        return op_put(p, path, val, true);
    }
    if (tt_str_eq(name, TT_STR("remove"))) {
        return op_remove(p, path);
    }
    if (tt_str_eq(name, TT_STR("test"))) {
        return op_test(p, path, val);
    }
    if (move || copy) {
        return op_copy(p, path, from, move);
    }
    return TT_FAIL(p->err, TT_EBADREQUEST, "JSON patch operation %zu: unknown op \"%.*s\"",
                   p->index, TT_STR_ARG(tt_str_head(name, 40)));
}

int tt_json_patch(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *patch,
                  yyjson_mut_val **ret_root, struct tt_err *err)
{
    struct patching p = {.doc = doc, .root = target, .err = err};
    size_t n;
    yyjson_mut_val *op;
    if (!yyjson_mut_is_arr(patch)) {
        return TT_FAIL(err, TT_EBADREQUEST, "a JSON patch must be an array of operations");
    }
    if (yyjson_mut_arr_size(patch) > TT_JSON_PATCH_OPS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a JSON patch must have at most %d operations",
                       (int)TT_JSON_PATCH_OPS_MAX);
    }
    yyjson_mut_arr_foreach(patch, p.index, n, op)
    {
        int r = run_op(&p, op);
        if (r < 0) {
            return r;
        }
    }
    *ret_root = p.root;
    return TT_OK;
}
