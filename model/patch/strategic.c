/* Objects merge member by member, and null deletes a member. Lists with the merge strategy are
 * merged, objects by their merge key and scalars as sets; other lists are replaced.
 * Directives are applied in this order: $patch on an object (replace, delete), $retainKeys,
 * $deleteFromPrimitiveList/x, and $setElementOrder/x. The last orders the elements that it names
 * and leaves the others in place; without it, the patch's own list gives the order.
 * A new member is merged into an empty target, so directives and nulls inside it never reach the
 * store. Failure modes: malformed directives, elements without a merge key, and lists too long to
 * compare pairwise. Recursion is bounded by the depth of the patch. */
#include "model/patch/strategic.h"

#include "base/intmath.h"

/* Comparison budget per patch, enough for two lists of 2000 elements. */
enum { PAIRS_MAX = 4 << 20, DIRECTIVE_MAX = 256 };
/* Comparing this many bytes, or searching this many members, costs as much as one short key. */
enum { PAIR_BYTES = 256, PAIR_MEMBERS = 16 };

#define ORDER_PREFIX  TT_STR("$setElementOrder/")
#define DELETE_PREFIX TT_STR("$deleteFromPrimitiveList/")

struct merge {
    yyjson_mut_doc *doc; /* owns target, patch and new values */
    size_t pairs;        /* comparisons so far */
    struct tt_err *err;  /* borrowed */
};

static int merge_object(struct merge *m, const struct tt_type *type, yyjson_mut_val *target,
                        yyjson_mut_val *patch);

static int no_memory(struct merge *m)
{
    return TT_FAIL(m->err, TT_ETOOLARGE, "the patch needs more memory than one request may use");
}

/* Charges the comparison of `a` elements with `b` others. The `a` elements are visited even if `b`
 * is 0, and a patch can repeat an empty directive for one long list. */
static int spend(struct merge *m, size_t a, size_t b)
{
    size_t pairs;
    if (!tt_size_mul(a, tt_size_max(b, 1), &pairs) || pairs > PAIRS_MAX - m->pairs) {
        return TT_FAIL(m->err, TT_ETOOLARGE, "the lists in this patch are too long to merge");
    }
    m->pairs += pairs;
    return TT_OK;
}

/* Returns the length of a list, in which an element counts several times if the search for its
 * merge key, or the comparison of that key, is slow. An empty `key` selects the element itself. */
static size_t list_weight(yyjson_mut_val *list, struct tt_str key)
{
    size_t i, n, weight = 0;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        yyjson_mut_val *value =
            key.len > 0 && yyjson_mut_is_obj(item) ? tt_json_member(item, key) : item;
        size_t size = yyjson_mut_is_ctn(value) ? 0 : yyjson_mut_get_len(value);
        weight += 1 + yyjson_mut_obj_size(item) / PAIR_MEMBERS + size / PAIR_BYTES;
    }
    return weight;
}

/* Like list_weight, for the names of an object's members. */
static size_t names_weight(yyjson_mut_val *object)
{
    size_t i, n, weight = 0;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(object, i, n, key, item)
    {
        weight += 1 + yyjson_mut_get_len(key) / PAIR_BYTES;
    }
    return weight;
}

static struct tt_str directive(yyjson_mut_val *val)
{
    return tt_json_mut_str_of(yyjson_mut_obj_get(val, "$patch"));
}

/* Compares two merge keys. Objects and lists are not valid keys and never match, because the budget
 * assumes that a comparison is cheap. For the same reason, parsed numbers are compared as text. */
static bool is_same_key(yyjson_mut_val *a, yyjson_mut_val *b)
{
    if (yyjson_mut_is_raw(a) && yyjson_mut_is_raw(b)) {
        return tt_str_eq(tt_str(yyjson_mut_get_raw(a), yyjson_mut_get_len(a)),
                         tt_str(yyjson_mut_get_raw(b), yyjson_mut_get_len(b)));
    }
    return a != NULL && !yyjson_mut_is_ctn(a) && tt_json_equal(a, b);
}

/* Returns the element of list with the same merge key as like, or with the same value if key is
 * empty. */
static yyjson_mut_val *find_element(yyjson_mut_val *list, struct tt_str key, yyjson_mut_val *like)
{
    yyjson_mut_val *expected = key.len > 0 ? tt_json_member(like, key) : like, *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        yyjson_mut_val *actual = key.len > 0 ? tt_json_member(item, key) : item;
        if (is_same_key(actual, expected)) {
            return item;
        }
    }
    return NULL;
}

/* Reports whether `item` has every member of the directive `like`. */
static bool is_described(yyjson_mut_val *item, yyjson_mut_val *like)
{
    size_t i, n;
    yyjson_mut_val *key, *val;
    yyjson_mut_obj_foreach(like, i, n, key, val)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!tt_str_eq_c(name, "$patch") && !is_same_key(val, tt_json_member(item, name))) {
            return false;
        }
    }
    return true;
}

/* Removes all elements with the merge key of `like`, which need not be unique, as with the ports of
 * two protocols. With `keeps_one`, keeps the first that `like` describes. Adjusts *old_count, the
 * number of elements that predate the patch. */
static void remove_elements(yyjson_mut_val *list, struct tt_str key, yyjson_mut_val *like,
                            bool keeps_one, size_t *old_count)
{
    yyjson_mut_val *expected = tt_json_member(like, key);
    yyjson_mut_arr_iter it = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&it)) != NULL;) {
        if (!is_same_key(tt_json_member(item, key), expected)) {
            continue;
        }
        if (keeps_one && is_described(item, like)) {
            keeps_one = false;
        } else {
            tt_json_remove_item(&it);
            --*old_count;
        }
    }
}

/* Reports whether a deletion describes an element that must stay. To remove one of two elements
 * with the same key, kubectl deletes the key, but adds the fields of the other element and keeps
 * the key in the order. The limits bound the comparisons. */
static bool describes_survivor(yyjson_mut_val *patch, yyjson_mut_val *order, struct tt_str key,
                               yyjson_mut_val *deletion)
{
    enum { OWN_MEMBERS = 2, ITEMS_MAX = 16 };
    size_t size = yyjson_mut_obj_size(deletion);
    return size > OWN_MEMBERS && size <= ITEMS_MAX && yyjson_mut_arr_size(patch) <= ITEMS_MAX &&
           find_element(order, key, deletion) != NULL;
}

static int merge_scalars(struct merge *m, yyjson_mut_val *target, yyjson_mut_val *patch)
{
    size_t i, n;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(patch, i, n, item)
    {
        if (find_element(target, TT_STR(""), item) == NULL &&
            !yyjson_mut_arr_append(target, tt_json_copy(m->doc, item))) {
            return no_memory(m);
        }
    }
    return TT_OK;
}

/* Merges one element of a patch list into the target list. */
static int merge_element(struct merge *m, const struct tt_field *field, yyjson_mut_val *target,
                         yyjson_mut_val *item)
{
    struct tt_str op = directive(item), key = field->merge_key;
    if (!yyjson_mut_is_obj(item) || tt_json_member(item, key) == NULL) {
        return TT_FAIL(m->err, TT_EBADREQUEST,
                       "an element of %.*s does not contain the declared merge key: %.*s",
                       TT_STR_ARG(field->name), TT_STR_ARG(key));
    }
    if (tt_str_eq(op, TT_STR("delete"))) {
        return TT_OK; /* already applied by merge_list */
    }
    yyjson_mut_val *found = find_element(target, key, item);
    if (found == NULL) {
        found = yyjson_mut_obj(m->doc);
        if (!yyjson_mut_arr_append(target, found)) {
            return no_memory(m);
        }
    }
    return merge_object(m, field->type->item, found, item);
}

/* Reports whether patch has the element {"$patch": "replace"}, which makes its other elements the
 * new list. */
static bool replaces_list(yyjson_mut_val *patch)
{
    size_t i, n;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(patch, i, n, item)
    {
        if (tt_str_eq(directive(item), TT_STR("replace"))) {
            return true;
        }
    }
    return false;
}

/* Merges a patch list into target. New elements are appended after the *old_count remaining old
 * ones. */
static int merge_list(struct merge *m, const struct tt_field *field, yyjson_mut_val *target,
                      yyjson_mut_val *patch, yyjson_mut_val *order, size_t *old_count)
{
    size_t i, n;
    yyjson_mut_val *item;
    size_t weight = list_weight(patch, field->merge_key);
    int r = spend(m, list_weight(target, field->merge_key) + weight, weight);
    if (r < 0) {
        return r;
    }
    if (field->merge_key.len == 0) {
        return merge_scalars(m, target, patch);
    }
    bool replace = replaces_list(patch);
    if (replace) {
        (void)yyjson_mut_arr_clear(target); /* cannot fail on an array */
        *old_count = 0;
    }
    yyjson_mut_arr_foreach(patch, i, n, item) /* deletions come first, as in Kubernetes */
    {
        if (tt_str_eq(directive(item), TT_STR("delete"))) {
            bool keeps_one = describes_survivor(patch, order, field->merge_key, item);
            remove_elements(target, field->merge_key, item, keeps_one, old_count);
        }
    }
    yyjson_mut_arr_foreach(patch, i, n, item)
    {
        if (replace && tt_str_eq(directive(item), TT_STR("replace"))) {
            continue;
        }
        r = merge_element(m, field, target, item);
        if (r < 0) {
            return r;
        }
    }
    return TT_OK;
}

/* Returns the index of an element, matched by merge key or value, or -1. */
static ptrdiff_t position(yyjson_mut_val *list, struct tt_str key, yyjson_mut_val *like)
{
    yyjson_mut_val *expected = key.len > 0 ? tt_json_member(like, key) : like, *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        yyjson_mut_val *actual =
            key.len > 0 && yyjson_mut_is_obj(item) ? tt_json_member(item, key) : item;
        if (is_same_key(actual, expected)) {
            return (ptrdiff_t)i;
        }
    }
    return -1;
}

/* A list element during reordering. */
struct placed {
    yyjson_mut_val *val;   /* borrowed from the list */
    ptrdiff_t order_index; /* index in $setElementOrder; -1: not listed */
    ptrdiff_t was;         /* index among the old elements; -1: new */
};

/* Appends the unlisted elements whose old index is before `was`, or all remaining ones if `was` is
 * PTRDIFF_MAX. */
static void append_others(yyjson_mut_val *list, struct placed *items, size_t count, size_t *next,
                          ptrdiff_t was)
{
    for (; *next < count; (*next)++) {
        struct placed *at = &items[*next];
        if (at->order_index >= 0) {
            continue;
        }
        if (was != PTRDIFF_MAX && (at->was < 0 || was < 0 || at->was > was)) {
            return;
        }
        (void)yyjson_mut_arr_append(list, at->val); /* cannot fail */
    }
}

/* Rebuilds the list with the listed elements in order and the others interleaved by their old
 * position. */
static void interleave(yyjson_mut_val *list, struct placed *items, size_t count, size_t order_size)
{
    size_t next = 0;
    (void)yyjson_mut_arr_clear(list); /* cannot fail on an array */
    for (size_t w = 0; w < order_size; w++) {
        for (size_t i = 0; i < count; i++) {
            if (items[i].order_index == (ptrdiff_t)w) {
                append_others(list, items, count, &next, items[i].was);
                (void)yyjson_mut_arr_append(list, items[i].val); /* cannot fail */
            }
        }
    }
    append_others(list, items, count, &next, PTRDIFF_MAX);
}

static int set_order(struct merge *m, struct tt_str key, yyjson_mut_val *list, size_t old_count,
                     yyjson_mut_val *order)
{
    size_t count = yyjson_mut_arr_size(list), size = yyjson_mut_arr_size(order), n;
    if (count == 0) {
        return TT_OK;
    }
    size_t i;
    yyjson_mut_val *item;
    int r = spend(m, list_weight(list, key), size + list_weight(order, key));
    if (r < 0) {
        return r;
    }
    TT_AUTO_FREE struct placed *items = tt_xcalloc(count, sizeof *items);
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        items[i] = (struct placed){.val = item,
                                   .order_index = position(order, key, item),
                                   .was = i < old_count ? (ptrdiff_t)i : -1};
    }
    interleave(list, items, count, size);
    return TT_OK;
}

static int delete_scalars(struct merge *m, yyjson_mut_val *list, yyjson_mut_val *removed)
{
    int r = spend(m, yyjson_mut_arr_size(list), list_weight(removed, TT_STR("")));
    if (r < 0) {
        return r;
    }
    yyjson_mut_arr_iter it = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&it)) != NULL;) {
        if (find_element(removed, TT_STR(""), item) != NULL) {
            tt_json_remove_item(&it);
        }
    }
    return TT_OK;
}

static int retain_keys(struct merge *m, yyjson_mut_val *target, yyjson_mut_val *keys)
{
    if (!yyjson_mut_is_arr(keys)) {
        return TT_FAIL(m->err, TT_EBADREQUEST, "$retainKeys is not a list");
    }
    int r = spend(m, yyjson_mut_obj_size(target), list_weight(keys, TT_STR("")));
    if (r < 0) {
        return r;
    }
    yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(target);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&it)) != NULL;) {
        if (find_element(keys, TT_STR(""), key) == NULL) {
            (void)yyjson_mut_obj_iter_remove(&it); /* the removed value is not needed */
        }
    }
    return TT_OK;
}

static const struct tt_field *field_of(const struct tt_type *type, struct tt_str name)
{
    return type != NULL && type->kind == TT_TYPE_OBJECT ? tt_type_field(type, name) : NULL;
}

static bool merges_list(const struct tt_field *field)
{
    return field != NULL && (field->patch_strategy & TT_PATCH_MERGE) != 0 &&
           field->type->kind == TT_TYPE_LIST;
}

/* Merges the patch's list into the target's list for this field, creating it if needed, and then
 * orders it. */
static int merge_list_member(struct merge *m, const struct tt_field *field, yyjson_mut_val *target,
                             yyjson_mut_val *patch, yyjson_mut_val *order)
{
    yyjson_mut_val *list = tt_json_member(target, field->name);
    size_t old_count = yyjson_mut_arr_size(list);
    if (!yyjson_mut_is_arr(list) && patch != NULL) {
        list = yyjson_mut_arr(m->doc);
        if (!tt_json_put(m->doc, target, field->name, list)) {
            return no_memory(m);
        }
    }
    bool is_new = old_count == 0; /* the merge then leaves it in the order of the patch */
    int r = patch != NULL ? merge_list(m, field, list, patch, order, &old_count) : TT_OK;
    order = order != NULL || is_new ? order : patch;
    if (r == TT_OK && yyjson_mut_is_arr(list) && yyjson_mut_is_arr(order)) {
        r = set_order(m, field->merge_key, list, old_count, order);
    }
    return r;
}

static int merge_child_object(struct merge *m, const struct tt_type *type, yyjson_mut_val *target,
                              struct tt_str name, yyjson_mut_val *patch)
{
    yyjson_mut_val *child = tt_json_member(target, name);
    if (tt_str_eq(directive(patch), TT_STR("delete"))) {
        (void)tt_json_remove(target, name); /* may be absent */
        return TT_OK;
    }
    if (!yyjson_mut_is_obj(child)) {
        child = yyjson_mut_obj(m->doc);
        if (!tt_json_put(m->doc, target, name, child)) {
            return no_memory(m);
        }
    }
    return merge_object(m, type, child, patch);
}

static struct tt_str member_name(struct tt_str directive_key, struct tt_str prefix)
{
    return tt_str_skip(directive_key, prefix.len);
}

/* Applies a patch member whose name starts with '$'. */
static int merge_directive(struct merge *m, const struct tt_type *type, yyjson_mut_val *target,
                           yyjson_mut_val *patch, yyjson_mut_val *key)
{
    struct tt_str name = tt_json_mut_str_of(key);
    yyjson_mut_val *val = yyjson_mut_obj_iter_get_val(key);
    if (tt_str_eq(name, TT_STR("$patch")) || tt_str_eq(name, TT_STR("$retainKeys"))) {
        return TT_OK; /* already applied by merge_object */
    }
    if (!yyjson_mut_is_arr(val)) {
        return TT_FAIL(m->err, TT_EBADREQUEST, "%.*s is not a list",
                       TT_STR_ARG(tt_str_head(name, DIRECTIVE_MAX / 2)));
    }
    if (tt_str_starts(name, DELETE_PREFIX)) {
        yyjson_mut_val *list = tt_json_member(target, member_name(name, DELETE_PREFIX));
        return yyjson_mut_is_arr(list) ? delete_scalars(m, list, val) : TT_OK;
    }
    if (tt_str_starts(name, ORDER_PREFIX)) {
        struct tt_str list_name = member_name(name, ORDER_PREFIX);
        const struct tt_field *field = field_of(type, list_name);
        /* If the patch also has a list of that name, the order is applied when that list is
         * merged. */
        return merges_list(field) && tt_json_member(patch, list_name) == NULL
                   ? merge_list_member(m, field, target, NULL, val)
                   : TT_OK;
    }
    return TT_FAIL(m->err, TT_EBADREQUEST, "unknown directive %.*s in the patch",
                   TT_STR_ARG(tt_str_head(name, DIRECTIVE_MAX / 2)));
}

static int merge_member(struct merge *m, const struct tt_type *type, yyjson_mut_val *target,
                        yyjson_mut_val *patch, yyjson_mut_val *key)
{
    struct tt_str name = tt_json_mut_str_of(key);
    yyjson_mut_val *val = yyjson_mut_obj_iter_get_val(key);
    const struct tt_field *field = field_of(type, name);
    if (yyjson_mut_is_null(val)) {
        (void)tt_json_remove(target, name); /* may be absent */
        return TT_OK;
    }
    if (yyjson_mut_is_arr(val) && merges_list(field)) {
        char order_name[DIRECTIVE_MAX];
        yyjson_mut_val *order = NULL;
        if (name.len + ORDER_PREFIX.len < sizeof order_name) {
            memcpy(order_name, ORDER_PREFIX.ptr, ORDER_PREFIX.len);
            memcpy(order_name + ORDER_PREFIX.len, name.ptr, name.len);
            order = tt_json_member(patch, tt_str(order_name, ORDER_PREFIX.len + name.len));
        }
        return merge_list_member(m, field, target, val, order);
    }
    if (yyjson_mut_is_obj(val)) {
        const struct tt_type *child = field != NULL                               ? field->type
                                      : type != NULL && type->kind == TT_TYPE_MAP ? type->item
                                                                                  : NULL;
        return merge_child_object(m, child, target, name, val);
    }
    yyjson_mut_val *copy = tt_json_copy(m->doc, val);
    return tt_json_put(m->doc, target, name, copy) ? TT_OK : no_memory(m);
}

static int merge_object(struct merge *m, const struct tt_type *type, yyjson_mut_val *target,
                        yyjson_mut_val *patch)
{
    struct tt_str op = directive(patch);
    if (op.len > 0 && !tt_str_eq(op, TT_STR("replace")) && !tt_str_eq(op, TT_STR("merge")) &&
        !tt_str_eq(op, TT_STR("delete"))) {
        return TT_FAIL(m->err, TT_EBADREQUEST, "unknown $patch directive \"%.*s\"",
                       TT_STR_ARG(tt_str_head(op, DIRECTIVE_MAX / 2)));
    }
    if (tt_str_eq(op, TT_STR("replace")) || tt_str_eq(op, TT_STR("delete"))) {
        (void)yyjson_mut_obj_clear(target); /* cannot fail on an object */
    }
    if (tt_str_eq(op, TT_STR("delete"))) {
        return TT_OK;
    }
    int r = spend(m, yyjson_mut_obj_size(target) + yyjson_mut_obj_size(patch), names_weight(patch));
    yyjson_mut_val *retain = yyjson_mut_obj_get(patch, "$retainKeys");
    if (r == TT_OK && retain != NULL) {
        r = retain_keys(m, target, retain);
    }
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(patch, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        bool special = name.len > 0 && name.ptr[0] == '$';
        r = r < 0     ? r
            : special ? merge_directive(m, type, target, patch, key)
                      : merge_member(m, type, target, patch, key);
    }
    return r;
}

int tt_strategic_merge(const struct tt_type *type, yyjson_mut_doc *doc, yyjson_mut_val *target,
                       yyjson_mut_val *patch, size_t *ret_work, struct tt_err *err)
{
    struct merge m = {.doc = doc, .err = err};
    *ret_work = 0;
    if (!yyjson_mut_is_obj(target) || !yyjson_mut_is_obj(patch)) {
        return TT_FAIL(err, TT_EBADREQUEST, "a strategic merge patch must be an object");
    }
    int r = merge_object(&m, type, target, patch);
    *ret_work = m.pairs;
    return r;
}
