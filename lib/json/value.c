/* Reads, modifies, copies and compares values. Recursion is bounded by TT_JSON_DEPTH_MAX, which
 * parsing guarantees and tt_json_check verifies after patches. */
#include <stdlib.h>

#include "lib/json/json.h"

enum { PATH_PARTS_MAX = 16, NAIVE_MEMBERS_MAX = 32, NUMBER_SIZE_MAX = 64 };

static bool check_value(yyjson_mut_val *val, unsigned depth, size_t *budget)
{
    if (*budget == 0 || depth > TT_JSON_DEPTH_MAX) {
        return false;
    }
    (*budget)--;
    size_t i, count;
    yyjson_mut_val *key, *item;
    if (yyjson_mut_is_arr(val)) {
        yyjson_mut_arr_foreach(val, i, count, item)
        {
            if (!check_value(item, depth + 1, budget)) {
                return false;
            }
        }
    } else if (yyjson_mut_is_obj(val)) {
        yyjson_mut_obj_foreach(val, i, count, key, item)
        {
            if (!check_value(item, depth + 1, budget)) {
                return false;
            }
        }
    }
    return true;
}

int tt_json_check(yyjson_mut_val *val, size_t count_max, struct tt_err *err)
{
    size_t budget = count_max;
    if (!check_value(val, 0, &budget)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the result is deeper than %d levels or too large",
                       (int)TT_JSON_DEPTH_MAX);
    }
    return TT_OK;
}

struct copying {
    yyjson_mut_doc *doc; /* receives the copy */
    bool shares;         /* share strings instead of copying them */
};

/* Copies a string or a raw number. */
static yyjson_mut_val *copy_text(const struct copying *copying, yyjson_mut_val *val)
{
    yyjson_mut_doc *doc = copying->doc;
    const char *text = unsafe_yyjson_get_str(val);
    size_t size = unsafe_yyjson_get_len(val);
    if (yyjson_mut_is_raw(val)) {
        return copying->shares ? yyjson_mut_rawn(doc, text, size)
                               : yyjson_mut_rawncpy(doc, text, size);
    }
    return copying->shares ? yyjson_mut_strn(doc, text, size) : yyjson_mut_strncpy(doc, text, size);
}

static yyjson_mut_val *copy_value(const struct copying *copying, yyjson_mut_val *val,
                                  unsigned depth)
{
    yyjson_mut_doc *doc = copying->doc;
    size_t i, count;
    yyjson_mut_val *key, *item;
    if (val == NULL || depth > TT_JSON_DEPTH_MAX) {
        return NULL;
    }
    if (yyjson_mut_is_arr(val)) {
        yyjson_mut_val *out = yyjson_mut_arr(doc);
        yyjson_mut_arr_foreach(val, i, count, item)
        {
            if (!yyjson_mut_arr_append(out, copy_value(copying, item, depth + 1))) {
                return NULL;
            }
        }
        return out;
    }
    if (yyjson_mut_is_obj(val)) {
        yyjson_mut_val *out = yyjson_mut_obj(doc);
        yyjson_mut_obj_foreach(val, i, count, key, item)
        {
            if (!yyjson_mut_obj_add(out, copy_text(copying, key),
                                    copy_value(copying, item, depth + 1))) {
                return NULL;
            }
        }
        return out;
    }
    if (yyjson_mut_is_raw(val) || yyjson_mut_is_str(val)) {
        return copy_text(copying, val);
    }
    yyjson_mut_val *out = yyjson_mut_null(doc);
    if (out != NULL) {
        out->tag = val->tag;
        out->uni = val->uni;
    }
    return out;
}

yyjson_mut_val *tt_json_copy(yyjson_mut_doc *doc, yyjson_mut_val *val)
{
    return copy_value(&(struct copying){doc, false}, val, 0);
}

yyjson_mut_val *tt_json_copy_values(yyjson_mut_doc *doc, yyjson_mut_val *val)
{
    return copy_value(&(struct copying){doc, true}, val, 0);
}

struct tt_str tt_json_mut_str_of(yyjson_mut_val *val)
{
    return yyjson_mut_is_str(val) ? tt_str(yyjson_mut_get_str(val), yyjson_mut_get_len(val))
                                  : TT_STR_NONE;
}

struct tt_str tt_json_str_of(yyjson_val *val)
{
    return yyjson_is_str(val) ? tt_str(yyjson_get_str(val), yyjson_get_len(val)) : TT_STR_NONE;
}

/* Parses an integer such as "3" or "-3". Like Kubernetes' decoder, also accepts "3.0" and "3e2". */
static bool raw_to_i64(struct tt_str text, int64_t *ret)
{
    if (tt_str_to_i64(text, ret)) {
        return true;
    }
    char copy[NUMBER_SIZE_MAX];
    if (text.len == 0 || text.len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    char *end = NULL;
    double value = strtod(copy, &end);
    if (end != copy + text.len || !(value >= -9007199254740992.0 && value <= 9007199254740992.0) ||
        value != (double)(int64_t)value) {
        return false;
    }
    *ret = (int64_t)value;
    return true;
}

bool tt_json_mut_to_i64(yyjson_mut_val *val, int64_t *ret)
{
    if (yyjson_mut_is_raw(val)) {
        return raw_to_i64(tt_str(yyjson_mut_get_raw(val), yyjson_mut_get_len(val)), ret);
    }
    if (yyjson_mut_is_sint(val)) {
        *ret = yyjson_mut_get_sint(val);
        return true;
    }
    if (yyjson_mut_is_uint(val) && yyjson_mut_get_uint(val) <= INT64_MAX) {
        *ret = (int64_t)yyjson_mut_get_uint(val);
        return true;
    }
    return false;
}

bool tt_json_to_i64(yyjson_val *val, int64_t *ret)
{
    if (yyjson_is_raw(val)) {
        return raw_to_i64(tt_str(yyjson_get_raw(val), yyjson_get_len(val)), ret);
    }
    /* A copy of a mutable tree has the integers that were set in it. */
    if (yyjson_is_sint(val) || (yyjson_is_uint(val) && yyjson_get_uint(val) <= INT64_MAX)) {
        *ret = yyjson_get_sint(val);
        return true;
    }
    return false;
}

bool tt_json_to_double(yyjson_mut_val *val, double *ret)
{
    if (!tt_json_is_number(val)) {
        return false;
    }
    if (!yyjson_mut_is_raw(val)) {
        *ret = yyjson_mut_get_num(val);
        return true;
    }
    char copy[NUMBER_SIZE_MAX * 8];
    size_t len = yyjson_mut_get_len(val);
    if (len >= sizeof copy) {
        return false;
    }
    memcpy(copy, yyjson_mut_get_raw(val), len);
    copy[len] = '\0';
    char *end = NULL;
    double value = strtod(copy, &end);
    if (end != copy + len) {
        return false;
    }
    *ret = value;
    return true;
}

bool tt_json_is_number(yyjson_mut_val *val)
{
    return yyjson_mut_is_raw(val) || yyjson_mut_is_num(val);
}

yyjson_mut_val *tt_json_member(yyjson_mut_val *obj, struct tt_str name)
{
    return name.ptr != NULL ? yyjson_mut_obj_getn(obj, name.ptr, name.len) : NULL;
}

/* Returns the next name of a dotted path and advances *dotted, to NULL after the last. Names are
 * too short for strlen and memchr to pay off. */
static struct tt_str next_member(const char **dotted)
{
    const char *name = *dotted;
    size_t size = 0;
    while (name[size] != '.' && name[size] != '\0') {
        size++;
    }
    *dotted = name[size] == '.' ? name + size + 1 : NULL;
    return tt_str(name, size);
}

yyjson_mut_val *tt_json_mut_get(yyjson_mut_val *root, const char *dotted)
{
    while (root != NULL && dotted != NULL) {
        struct tt_str name = next_member(&dotted);
        root = yyjson_mut_obj_getn(root, name.ptr, name.len);
    }
    return root;
}

yyjson_val *tt_json_get(yyjson_val *root, const char *dotted)
{
    while (root != NULL && dotted != NULL) {
        struct tt_str name = next_member(&dotted);
        root = yyjson_obj_getn(root, name.ptr, name.len);
    }
    return root;
}

struct tt_str tt_json_mut_get_str(yyjson_mut_val *root, const char *dotted)
{
    return tt_json_mut_str_of(tt_json_mut_get(root, dotted));
}

struct tt_str tt_json_get_str(yyjson_val *root, const char *dotted)
{
    return tt_json_str_of(tt_json_get(root, dotted));
}

struct tt_str tt_json_get_text(yyjson_val *root, const char *dotted)
{
    struct tt_str text = tt_json_get_str(root, dotted);
    return text.ptr != NULL ? text : TT_STR("");
}

struct tt_str tt_json_mut_get_text(yyjson_mut_val *root, const char *dotted)
{
    struct tt_str text = tt_json_mut_get_str(root, dotted);
    return text.ptr != NULL ? text : TT_STR("");
}

int64_t tt_json_mut_get_i64(yyjson_mut_val *root, const char *dotted, int64_t fallback)
{
    int64_t value = fallback;
    return tt_json_mut_to_i64(tt_json_mut_get(root, dotted), &value) ? value : fallback;
}

int64_t tt_json_get_i64(yyjson_val *root, const char *dotted, int64_t fallback)
{
    int64_t value = fallback;
    return tt_json_to_i64(tt_json_get(root, dotted), &value) ? value : fallback;
}

bool tt_json_put(yyjson_mut_doc *doc, yyjson_mut_val *obj, struct tt_str name, yyjson_mut_val *val)
{
    if (!yyjson_mut_is_obj(obj) || val == NULL || name.ptr == NULL) {
        return false;
    }
    yyjson_mut_val *key = yyjson_mut_strncpy(doc, name.ptr, name.len);
    if (key == NULL) {
        return false;
    }
    yyjson_mut_val *old = yyjson_mut_obj_getn(obj, name.ptr, name.len);
    if (old == NULL) {
        return yyjson_mut_obj_add(obj, key, val);
    }
    /* yyjson_mut_obj_replace copies `val` into the old node, so later additions to `val` would be
     * lost. Callers do add to a container that replaces another type, such as null. */
    if (yyjson_mut_is_ctn(val) && yyjson_mut_get_type(old) != yyjson_mut_get_type(val)) {
        return yyjson_mut_obj_put(obj, key, val);
    }
    return yyjson_mut_obj_replace(obj, key, val);
}

bool tt_json_put_str(yyjson_mut_doc *doc, yyjson_mut_val *obj, struct tt_str name,
                     struct tt_str value)
{
    return tt_json_put(doc, obj, name,
                       yyjson_mut_strncpy(doc, value.ptr != NULL ? value.ptr : "", value.len));
}

bool tt_json_put_i64(yyjson_mut_doc *doc, yyjson_mut_val *obj, struct tt_str name, int64_t value)
{
    return tt_json_put(doc, obj, name, yyjson_mut_sint(doc, value));
}

bool tt_json_set(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *dotted, yyjson_mut_val *val)
{
    for (int i = 0; i < PATH_PARTS_MAX && dotted != NULL; i++) {
        struct tt_str part = next_member(&dotted);
        if (dotted == NULL || *dotted == '\0') {
            return tt_json_put(doc, root, part, val);
        }
        yyjson_mut_val *next = tt_json_member(root, part);
        if (next == NULL || yyjson_mut_is_null(next)) {
            next = yyjson_mut_obj(doc);
            if (!tt_json_put(doc, root, part, next)) {
                return false;
            }
        }
        root = next;
    }
    return false;
}

bool tt_json_set_str(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *dotted,
                     struct tt_str value)
{
    return tt_json_set(doc, root, dotted,
                       yyjson_mut_strncpy(doc, value.ptr != NULL ? value.ptr : "", value.len));
}

bool tt_json_remove(yyjson_mut_val *obj, struct tt_str name)
{
    return name.ptr != NULL && yyjson_mut_obj_remove_keyn(obj, name.ptr, name.len) != NULL;
}

bool tt_json_remove_path(yyjson_mut_val *root, const char *dotted)
{
    for (int i = 0; i < PATH_PARTS_MAX && root != NULL && dotted != NULL; i++) {
        struct tt_str part = next_member(&dotted);
        if (dotted == NULL || *dotted == '\0') {
            return tt_json_remove(root, part);
        }
        root = tt_json_member(root, part);
    }
    return false;
}

/* Works around yyjson 0.10, whose removal makes the iterator skip the following item. */
void tt_json_remove_item(yyjson_mut_arr_iter *items)
{
    yyjson_mut_val *removed = yyjson_mut_arr_iter_remove(items);
    TT_ASSERT(removed != NULL);
    items->cur = items->pre;
}

static int cmp_member(const void *a, const void *b)
{
    yyjson_mut_val *const *x = a, *const *y = b;
    return tt_str_cmp(tt_json_mut_str_of(*x), tt_json_mut_str_of(*y));
}

static yyjson_mut_val **sorted_keys(yyjson_mut_obj_iter members, size_t count)
{
    yyjson_mut_val **keys = tt_xcalloc(count, sizeof(yyjson_mut_val *));
    for (size_t i = 0; i < count; i++) {
        keys[i] = yyjson_mut_obj_iter_next(&members);
    }
    qsort(keys, count, sizeof(yyjson_mut_val *), cmp_member);
    return keys;
}

static bool sorted_members_equal(yyjson_mut_obj_iter a, yyjson_mut_obj_iter b)
{
    size_t count = a.max - a.idx;
    TT_AUTO_FREE yyjson_mut_val **x = sorted_keys(a, count);
    TT_AUTO_FREE yyjson_mut_val **y = sorted_keys(b, count);
    bool equal = true;
    for (size_t i = 0; equal && i < count; i++) {
        equal = cmp_member(&x[i], &y[i]) == 0 && tt_json_equal(x[i]->next, y[i]->next);
    }
    return equal;
}

/* Compares two objects of the same size as parsed_objects_equal does. */
static bool large_objects_equal(yyjson_mut_val *a, yyjson_mut_val *b)
{
    yyjson_mut_obj_iter x = yyjson_mut_obj_iter_with(a), y = yyjson_mut_obj_iter_with(b);
    bool equal = true;
    while (equal && yyjson_mut_obj_iter_has_next(&x)) {
        const yyjson_mut_obj_iter rest[] = {x, y};
        yyjson_mut_val *keys[] = {yyjson_mut_obj_iter_next(&x), yyjson_mut_obj_iter_next(&y)};
        if (cmp_member(&keys[0], &keys[1]) != 0) {
            return sorted_members_equal(rest[0], rest[1]);
        }
        equal = tt_json_equal(keys[0]->next, keys[1]->next);
    }
    return equal;
}

static bool objects_equal(yyjson_mut_val *a, yyjson_mut_val *b)
{
    size_t i, count = yyjson_mut_obj_size(a);
    if (count != yyjson_mut_obj_size(b)) {
        return false;
    }
    if (count > NAIVE_MEMBERS_MAX) {
        return large_objects_equal(a, b);
    }
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(b);
    yyjson_mut_obj_foreach(a, i, count, key, item)
    {
        yyjson_mut_val *other =
            yyjson_mut_obj_iter_getn(&it, unsafe_yyjson_get_str(key), unsafe_yyjson_get_len(key));
        if (other == NULL || !tt_json_equal(item, other)) {
            return false;
        }
    }
    return true;
}

static bool numbers_equal(yyjson_mut_val *a, yyjson_mut_val *b)
{
    if (yyjson_mut_is_raw(a) && yyjson_mut_is_raw(b) &&
        tt_str_eq(tt_str(yyjson_mut_get_raw(a), yyjson_mut_get_len(a)),
                  tt_str(yyjson_mut_get_raw(b), yyjson_mut_get_len(b)))) {
        return true;
    }
    int64_t x, y;
    return tt_json_mut_to_i64(a, &x) && tt_json_mut_to_i64(b, &y) && x == y;
}

bool tt_json_equal(yyjson_mut_val *a, yyjson_mut_val *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    if (tt_json_is_number(a) && tt_json_is_number(b)) {
        return numbers_equal(a, b);
    }
    if (yyjson_mut_get_type(a) != yyjson_mut_get_type(b)) {
        return false;
    }
    if (yyjson_mut_is_obj(a)) {
        return objects_equal(a, b);
    }
    if (yyjson_mut_is_arr(a)) {
        size_t i, count = yyjson_mut_arr_size(a);
        bool equal = count == yyjson_mut_arr_size(b);
        yyjson_mut_val *item, *other = equal ? yyjson_mut_arr_get_first(b) : NULL;
        yyjson_mut_arr_foreach(a, i, count, item)
        {
            if (!equal) {
                break;
            }
            equal = tt_json_equal(item, other);
            other = other->next;
        }
        return equal;
    }
    return yyjson_mut_is_str(a) ? tt_str_eq(tt_json_mut_str_of(a), tt_json_mut_str_of(b))
                                : a->tag == b->tag;
}

/* ---- comparison of parsed values ---- */

static int cmp_parsed_key(const void *a, const void *b)
{
    yyjson_val *const *x = a, *const *y = b;
    return tt_str_cmp(tt_json_str_of(*x), tt_json_str_of(*y));
}

static yyjson_val **sort_remaining_keys(yyjson_obj_iter members, size_t count)
{
    yyjson_val **keys = tt_xcalloc(count, sizeof(yyjson_val *));
    for (size_t i = 0; i < count; i++) {
        keys[i] = yyjson_obj_iter_next(&members);
    }
    qsort(keys, count, sizeof(yyjson_val *), cmp_parsed_key);
    return keys;
}

static bool remaining_members_equal(yyjson_obj_iter a, yyjson_obj_iter b)
{
    size_t count = a.max - a.idx;
    TT_AUTO_FREE yyjson_val **x = sort_remaining_keys(a, count);
    TT_AUTO_FREE yyjson_val **y = sort_remaining_keys(b, count);
    bool equal = true;
    for (size_t i = 0; equal && i < count; i++) {
        equal = cmp_parsed_key(&x[i], &y[i]) == 0 &&
                tt_json_iequal(yyjson_obj_iter_get_val(x[i]), yyjson_obj_iter_get_val(y[i]));
    }
    return equal;
}

/* Compares two objects of the same size in step, and sorts their members from the first name that
 * differs. A search for each name would take quadratic time. */
static bool parsed_objects_equal(yyjson_val *a, yyjson_val *b)
{
    yyjson_obj_iter x = yyjson_obj_iter_with(a), y = yyjson_obj_iter_with(b);
    bool equal = true;
    while (equal && yyjson_obj_iter_has_next(&x)) {
        if (!yyjson_equals(x.cur, y.cur)) {
            return remaining_members_equal(x, y);
        }
        equal = tt_json_iequal(yyjson_obj_iter_get_val(yyjson_obj_iter_next(&x)),
                               yyjson_obj_iter_get_val(yyjson_obj_iter_next(&y)));
    }
    return equal;
}

bool tt_json_iequal(yyjson_val *a, yyjson_val *b)
{
    if (!yyjson_is_ctn(a) || yyjson_get_type(a) != yyjson_get_type(b)) {
        return yyjson_equals(a, b);
    }
    bool equal = yyjson_get_len(a) == yyjson_get_len(b);
    if (yyjson_is_obj(a)) {
        return equal && parsed_objects_equal(a, b);
    }
    yyjson_arr_iter x = yyjson_arr_iter_with(a), y = yyjson_arr_iter_with(b);
    while (equal && yyjson_arr_iter_has_next(&x)) {
        equal = tt_json_iequal(yyjson_arr_iter_next(&x), yyjson_arr_iter_next(&y));
    }
    return equal;
}

/* ---- comparison with a parsed value ---- */

static bool matches(yyjson_mut_val *val, yyjson_val *read, bool is_exact);

static bool scalar_matches(yyjson_mut_val *val, yyjson_val *read, bool is_exact)
{
    yyjson_mut_val other = {.tag = read->tag}; /* scalars have the same layout in both */
    memcpy(&other.uni, &read->uni, sizeof other.uni);
    return !unsafe_yyjson_is_ctn(read) && (is_exact || !yyjson_mut_is_null(val)) &&
           tt_json_equal(val, &other);
}

static bool members_match(yyjson_mut_val *val, yyjson_val *read, bool is_exact)
{
    yyjson_obj_iter members = yyjson_obj_iter_with(read); /* resumes after the last match */
    yyjson_mut_val *key, *item;
    size_t i, count, wrap_count = 0;
    if (is_exact && yyjson_obj_size(read) != yyjson_mut_obj_size(val)) {
        return false;
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        size_t before = members.idx;
        yyjson_val *other =
            yyjson_obj_iter_getn(&members, unsafe_yyjson_get_str(key), unsafe_yyjson_get_len(key));
        wrap_count += members.idx <= before; /* wrapping for every member would be quadratic */
        if (other == NULL || wrap_count > NAIVE_MEMBERS_MAX || !matches(item, other, is_exact)) {
            return false;
        }
    }
    return true;
}

static bool items_match(yyjson_mut_val *val, yyjson_val *read, bool is_exact)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(read);
    yyjson_mut_val *item;
    size_t i, count;
    if (yyjson_arr_size(read) != yyjson_mut_arr_size(val)) {
        return false;
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        if (!matches(item, yyjson_arr_iter_next(&items), is_exact)) {
            return false;
        }
    }
    return true;
}

static bool matches(yyjson_mut_val *val, yyjson_val *read, bool is_exact)
{
    if (val == NULL || read == NULL) {
        return false;
    }
    if (yyjson_mut_is_str(val)) { /* the common case */
        return yyjson_is_str(read) && tt_str_eq(tt_json_mut_str_of(val), tt_json_str_of(read));
    }
    if (yyjson_mut_is_obj(val)) {
        return yyjson_is_obj(read) && members_match(val, read, is_exact);
    }
    return yyjson_mut_is_arr(val) ? yyjson_is_arr(read) && items_match(val, read, is_exact)
                                  : scalar_matches(val, read, is_exact);
}

bool tt_json_within(yyjson_mut_val *part, yyjson_val *whole)
{
    return matches(part, whole, false);
}

bool tt_json_same(yyjson_mut_val *val, yyjson_val *read)
{
    return matches(val, read, true);
}
