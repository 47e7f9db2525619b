/* One step after the other; a filter goes on with the first element that it fits. */
#include "model/crd/json_path.h"

#include "lib/json/json.h"

enum { NAME_SIZE_MAX = 256 };

/* One step of a path. */
struct step {
    char name[NAME_SIZE_MAX]; /* of a member; "" when index or filter counts */
    size_t name_size;         /* of name */
    uint64_t index;           /* of an element */
    struct tt_str key, value; /* [?(@.key=="value")]; key "": none */
};

/* A name up to the next dot or bracket. */
static bool take_name(struct tt_str *path, struct step *step)
{
    size_t i = 0;
    while (i < path->len && path->ptr[i] != '.' && path->ptr[i] != '[') {
        i += path->ptr[i] == '\\' && i + 1 < path->len ? 1 : 0;
        if (step->name_size + 1 >= NAME_SIZE_MAX) {
            return false;
        }
        step->name[step->name_size++] = path->ptr[i++];
    }
    *path = tt_str_skip(*path, i);
    return step->name_size > 0;
}

static bool is_quoted(struct tt_str text)
{
    return text.len >= 2 && (text.ptr[0] == '\'' || text.ptr[0] == '"') &&
           text.ptr[text.len - 1] == text.ptr[0];
}

static bool read_filter(struct tt_str text, struct step *step)
{
    ptrdiff_t equal = tt_str_find_str(text, TT_STR("=="));
    if (!tt_str_starts(text, TT_STR("?(@.")) || !tt_str_ends(text, TT_STR(")")) || equal < 0) {
        return false;
    }
    step->key = tt_str_trim(tt_str(text.ptr + 4, (size_t)equal - 4));
    step->value = tt_str_trim(tt_str_skip(tt_str_head(text, text.len - 1), (size_t)equal + 2));
    if (!is_quoted(step->value) || step->key.len == 0) {
        return false;
    }
    step->value = tt_str(step->value.ptr + 1, step->value.len - 2);
    return true;
}

/* What stands between brackets. */
static bool take_bracket(struct tt_str *path, struct step *step)
{
    ptrdiff_t end = tt_str_find(*path, ']');
    if (end < 1) {
        return false;
    }
    struct tt_str text = tt_str(path->ptr + 1, (size_t)end - 1);
    *path = tt_str_skip(*path, (size_t)end + 1);
    if (is_quoted(text) && text.len - 2 < NAME_SIZE_MAX && text.len > 2) {
        step->name_size = text.len - 2;
        memcpy(step->name, text.ptr + 1, step->name_size);
        return true;
    }
    return tt_str_eq_c(text, "*") || tt_str_to_u64(text, &step->index) || read_filter(text, step);
}

static bool take_step(struct tt_str *path, struct step *step)
{
    step->name_size = 0;
    step->index = 0;
    step->key = TT_STR("");
    if (path->ptr[0] == '[') {
        return take_bracket(path, step);
    }
    *path = tt_str_skip(*path, path->ptr[0] == '.' ? 1 : 0);
    return take_name(path, step);
}

static yyjson_val *follow(yyjson_val *val, const struct step *step)
{
    yyjson_val *item;
    size_t i, n;
    if (step->name_size > 0) {
        return yyjson_obj_getn(val, step->name, step->name_size);
    }
    if (step->key.len == 0) {
        return yyjson_arr_get(val, (size_t)step->index);
    }
    yyjson_arr_foreach(val, i, n, item)
    {
        yyjson_val *found = yyjson_obj_getn(item, step->key.ptr, step->key.len);
        if (tt_str_eq(tt_json_str_of(found), step->value)) {
            return item;
        }
    }
    return NULL;
}

yyjson_val *json_path_find(yyjson_val *root, struct tt_str path)
{
    struct step step;
    while (root != NULL && path.len > 0) {
        root = take_step(&path, &step) ? follow(root, &step) : NULL;
    }
    return root;
}

bool json_path_is_valid(struct tt_str path)
{
    struct step step;
    bool ok = path.len > 1 && path.ptr[0] == '.';
    while (ok && path.len > 0) {
        ok = take_step(&path, &step);
    }
    return ok;
}
