/* One walk over both specs descends to every scalar, also inside added and removed resources, so
 * that each value is checked for secrets. The depth of the specs bounds the recursion. */
#include "ctl/stack/spec_diff.h"

#include "ctl/stack/values.h"

enum { PATH_SIZE_MAX = 1 << 20 };

struct walk {
    yyjson_mut_doc *doc;
    yyjson_mut_val *fields; /* the differences */
    struct tt_buf path;     /* of the current value */
    bool is_full;
};
/* What the members of a value are. */
enum role { ROLE_PLAIN, ROLE_SPEC, ROLE_PARAMETERS, ROLE_HIDDEN };
struct pair {
    yyjson_mut_val *sides[2]; /* before and after; NULL if absent */
    enum role role;
    const struct pair *parent;
};

static void compare(struct walk *walk, const struct pair *pair);

static void add_field(struct walk *walk, const struct pair *pair)
{
    static const char *const names[] = {"before", "after"};
    yyjson_mut_val *field = yyjson_mut_obj(walk->doc);
    bool ok = tt_buf_ok(&walk->path) &&
              tt_json_put_str(walk->doc, field, TT_STR("path"), tt_buf_view(&walk->path));
    if (pair->role == ROLE_HIDDEN) {
        ok = ok && yyjson_mut_obj_add_true(walk->doc, field, "isSecret");
    }
    for (size_t i = 0; i < 2 && pair->role != ROLE_HIDDEN; i++) {
        ok = ok && (pair->sides[i] == NULL || tt_json_put(walk->doc, field, tt_str_c(names[i]),
                                                          tt_json_copy(walk->doc, pair->sides[i])));
    }
    walk->is_full |= !ok || !yyjson_mut_arr_append(walk->fields, field);
}

static bool has_kind(const struct pair *pair, const char *kind)
{
    return tt_str_eq_c(tt_json_mut_get_str(pair->sides[0], "kind"), kind) ||
           tt_str_eq_c(tt_json_mut_get_str(pair->sides[1], "kind"), kind);
}

static enum role role_of(const struct pair *pair, struct tt_str name)
{
    switch (pair->role) {
    case ROLE_HIDDEN:
        return ROLE_HIDDEN;
    case ROLE_PARAMETERS:
        return ctl_parameter_is_hidden(pair->parent->sides[0], name) ||
                       ctl_parameter_is_hidden(pair->parent->sides[1], name)
                   ? ROLE_HIDDEN
                   : ROLE_PLAIN;
    case ROLE_SPEC:
        return tt_str_eq_c(name, "parameters") || tt_str_eq_c(name, "parameterDefinitions")
                   ? ROLE_PARAMETERS
                   : ROLE_PLAIN;
    case ROLE_PLAIN:
        break;
    }
    if (tt_str_eq_c(name, "data") || tt_str_eq_c(name, "stringData")) {
        return has_kind(pair, "Secret") ? ROLE_HIDDEN : ROLE_PLAIN;
    }
    return tt_str_eq_c(name, "spec") && has_kind(pair, "Stack") ? ROLE_SPEC : ROLE_PLAIN;
}

static void compare_at(struct walk *walk, const struct pair *pair, struct tt_str name, bool is_item)
{
    size_t size = walk->path.len;
    bool has_brackets = is_item || tt_str_find(name, '.') >= 0;
    tt_buf_printf(&walk->path, has_brackets ? "[%.*s]" : ".%.*s", TT_STR_ARG(name));
    compare(walk, pair);
    walk->path.len = size;
}

static void compare_objects(struct walk *walk, const struct pair *pair)
{
    yyjson_mut_val *key, *val;
    size_t i, n;
    for (size_t side = 0; side < 2; side++) {
        yyjson_mut_obj_foreach(pair->sides[side], i, n, key, val)
        {
            struct tt_str name = tt_json_mut_str_of(key);
            struct pair member = {
                {tt_json_member(pair->sides[0], name), tt_json_member(pair->sides[1], name)},
                .parent = pair};
            if ((side == 0 || member.sides[0] == NULL) &&
                !tt_json_equal(member.sides[0], member.sides[1])) {
                member.role = role_of(pair, name);
                compare_at(walk, &member, name, false);
            }
        }
    }
}

static yyjson_mut_val *find_named(yyjson_mut_val *list, struct tt_str name)
{
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        if (tt_str_eq(tt_json_mut_str_of(yyjson_mut_obj_get(item, "name")), name)) {
            return item;
        }
    }
    return NULL;
}

static bool has_unique_names(yyjson_mut_val *list)
{
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        struct tt_str name = tt_json_mut_get_str(item, "name");
        if (name.len == 0 || find_named(list, name) != item) {
            return false;
        }
    }
    return true;
}

static void compare_named(struct walk *walk, const struct pair *pair)
{
    yyjson_mut_val *item;
    size_t i, n;
    for (size_t side = 0; side < 2; side++) {
        yyjson_mut_arr_foreach(pair->sides[side], i, n, item)
        {
            struct tt_str name = tt_json_mut_get_str(item, "name");
            struct pair member = {.parent = pair};
            member.sides[side] = item;
            member.sides[1 - side] = find_named(pair->sides[1 - side], name);
            if (side == 0 || member.sides[0] == NULL) {
                compare_at(walk, &member, name, true);
            }
        }
    }
}

static void compare_lists(struct walk *walk, const struct pair *pair)
{
    yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(pair->sides[0]);
    yyjson_mut_arr_iter after = yyjson_mut_arr_iter_with(pair->sides[1]);
    char digits[TT_U64_DIGITS_MAX];
    size_t count = yyjson_mut_arr_size(walk->fields);
    if (has_unique_names(pair->sides[0]) && has_unique_names(pair->sides[1])) {
        compare_named(walk, pair);
        /* Only the order differs. It matters everywhere except in spec.resources. */
        if (yyjson_mut_arr_size(walk->fields) > count || pair->parent->role == ROLE_SPEC) {
            return;
        }
    }
    for (size_t i = 0; i < before.max || i < after.max; i++) {
        const struct pair item = {
            {yyjson_mut_arr_iter_next(&before), yyjson_mut_arr_iter_next(&after)}, .parent = pair};
        compare_at(walk, &item, tt_str(digits, tt_u64_digits(i, digits)), true);
    }
}

static void compare(struct walk *walk, const struct pair *pair)
{
    yyjson_mut_val *before = pair->sides[0], *after = pair->sides[1];
    if (tt_json_equal(before, after)) {
        return;
    }
    if (pair->role == ROLE_HIDDEN || yyjson_mut_obj_size(before) + yyjson_mut_obj_size(after) +
                                             yyjson_mut_arr_size(before) +
                                             yyjson_mut_arr_size(after) ==
                                         0) {
        add_field(walk, pair);
    } else if (before != NULL && after != NULL &&
               yyjson_mut_get_type(before) != yyjson_mut_get_type(after)) {
        compare(walk, &(struct pair){{before, NULL}, pair->role, pair->parent});
        compare(walk, &(struct pair){{NULL, after}, pair->role, pair->parent});
    } else if (yyjson_mut_is_obj(before) || yyjson_mut_is_obj(after)) {
        compare_objects(walk, pair);
    } else {
        compare_lists(walk, pair);
    }
}

yyjson_mut_val *ctl_spec_diff(yyjson_mut_doc *doc, yyjson_mut_val *before, yyjson_mut_val *after)
{
    const struct pair root = {0};
    struct walk walk = {.doc = doc, .fields = yyjson_mut_arr(doc)};
    tt_buf_init(&walk.path, PATH_SIZE_MAX);
    tt_buf_c(&walk.path, "spec");
    compare(&walk, &(struct pair){{before, after}, ROLE_SPEC, &root});
    tt_buf_fini(&walk.path);
    return walk.is_full ? NULL : walk.fields;
}
