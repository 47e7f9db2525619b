/* Three walks over a type and its values. The recursion is bounded by the type (type.c) or, for
 * dynamic types, by the document's depth. */
#include "reconciler/terraform/settings.h"

#include "base/elided.h"
#include "lib/json/build.h"
#include "lib/json/members.h"

enum {
    TEXT_SIZE_MAX = 64,
    NAME_SHOWN_MAX = 200,
    SET_PAIRS_MAX = 1 << 22, /* the prior items of a set of blocks times the configured ones */
    SET_COMPARISONS_MAX = 1 << 24, /* the same, times the arguments of a block */
};

/* ---- building the configuration ---- */

struct builder {
    yyjson_mut_doc *doc; /* owns the results */
    struct tt_str name;  /* the current field, for messages */
    struct tt_err *err;  /* borrowed */
};

static int set_value(struct builder *s, const struct tf_type *type, yyjson_mut_val *given,
                     yyjson_mut_val **ret);

static int type_error(struct builder *s, const char *expected)
{
    return TT_FAIL(s->err, TT_EINVALID, "%.*s must be %s",
                   TT_STR_ARG(TT_ELIDED(s->name, NAME_SHOWN_MAX)), expected);
}

static int checked(struct builder *s, yyjson_mut_val *value, yyjson_mut_val **ret)
{
    *ret = value;
    return value != NULL ? TT_OK : TT_FAIL(s->err, TT_ETOOLARGE, "the values are too large");
}

static int set_text(struct builder *s, yyjson_mut_val *given, yyjson_mut_val **ret)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (yyjson_mut_is_str(given)) {
        return checked(s, tt_json_copy(s->doc, given), ret);
    }
    if (!yyjson_mut_is_bool(given) && !tt_json_is_number(given)) {
        return type_error(s, "a string");
    }
    tt_json_mut_write(&text, given);
    return tt_buf_ok(&text) ? checked(s, yyjson_mut_strncpy(s->doc, text.ptr, text.len), ret)
                            : type_error(s, "a string");
}

static int set_number(struct builder *s, yyjson_mut_val *given, yyjson_mut_val **ret)
{
    struct tt_str text = tt_json_mut_str_of(given);
    yyjson_mut_doc *parsed = NULL;
    if (tt_json_is_number(given)) {
        return checked(s, tt_json_copy(s->doc, given), ret);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 64 << 10);
    if (text.len == 0 || text.len > TEXT_SIZE_MAX ||
        tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &parsed, NULL) != TT_OK ||
        !tt_json_is_number(yyjson_mut_doc_get_root(parsed))) {
        return type_error(s, "a number");
    }
    return checked(s, yyjson_mut_rawncpy(s->doc, text.ptr, text.len), ret);
}

static int set_bool(struct builder *s, yyjson_mut_val *given, yyjson_mut_val **ret)
{
    struct tt_str text = tt_json_mut_str_of(given);
    bool is_yes = yyjson_mut_is_true(given) || tt_str_eq_c(text, "true");
    if (!is_yes && !yyjson_mut_is_false(given) && !tt_str_eq_c(text, "false")) {
        return type_error(s, "true or false");
    }
    return checked(s, yyjson_mut_bool(s->doc, is_yes), ret);
}

/* Infers a dynamic value's type, in the protocol's notation. */
static yyjson_mut_val *type_of(yyjson_mut_doc *doc, yyjson_mut_val *value)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (!yyjson_mut_is_ctn(value)) {
        return yyjson_mut_str(doc, yyjson_mut_is_str(value)                            ? "string"
                                   : yyjson_mut_is_bool(value)                         ? "bool"
                                   : yyjson_mut_is_null(value) || tf_is_unknown(value) ? "dynamic"
                                                                                       : "number");
    }
    bool is_list = yyjson_mut_is_arr(value);
    yyjson_mut_val *both = yyjson_mut_arr(doc);
    yyjson_mut_val *parts = is_list ? yyjson_mut_arr(doc) : yyjson_mut_obj(doc);
    bool ok = yyjson_mut_arr_add_str(doc, both, is_list ? "tuple" : "object") &&
              yyjson_mut_arr_append(both, parts);
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        ok = ok && yyjson_mut_arr_append(parts, type_of(doc, item));
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        ok = ok && yyjson_mut_obj_add(parts, tt_json_copy(doc, key), type_of(doc, item));
    }
    return ok ? both : NULL;
}

static int set_items(struct builder *s, const struct tf_type *type, yyjson_mut_val *given,
                     yyjson_mut_val **ret)
{
    size_t i, n;
    yyjson_mut_val *item, *value = NULL;
    yyjson_mut_val *list = yyjson_mut_arr(s->doc);
    if (!yyjson_mut_is_arr(given) ||
        (type->kind == TF_TUPLE && yyjson_mut_arr_size(given) != type->field_count)) {
        return type_error(s, "a list of the expected length");
    }
    yyjson_mut_arr_foreach(given, i, n, item)
    {
        int r =
            set_value(s, type->kind == TF_TUPLE ? type->fields[i].type : type->item, item, &value);
        if (r != TT_OK) {
            return r;
        }
        if (!yyjson_mut_arr_append(list, value)) {
            return checked(s, NULL, ret);
        }
    }
    return checked(s, type->kind == TF_SET ? tf_set_sorted(s->doc, list) : list, ret);
}

static int set_map(struct builder *s, const struct tf_type *type, yyjson_mut_val *given,
                   yyjson_mut_val **ret)
{
    size_t i, n;
    yyjson_mut_val *key, *item, *value = NULL;
    yyjson_mut_val *map = yyjson_mut_obj(s->doc);
    if (!yyjson_mut_is_obj(given)) {
        return type_error(s, "an object");
    }
    yyjson_mut_obj_foreach(given, i, n, key, item)
    {
        int r = set_value(s, type->item, item, &value);
        if (r != TT_OK) {
            return r;
        }
        /* Avoids tt_json_put, whose linear search would be quadratic for tens of thousands of
         * keys. */
        if (!yyjson_mut_obj_add(map, tt_json_copy(s->doc, key), value)) {
            return checked(s, NULL, ret);
        }
    }
    return checked(s, map, ret);
}

static int set_field(struct builder *s, const struct tf_field *field, yyjson_mut_val *given,
                     yyjson_mut_val **ret)
{
    bool is_given = given != NULL && !yyjson_mut_is_null(given);
    s->name = field->name;
    if (is_given && field->is_computed && !field->is_optional && !field->is_required) {
        return TT_FAIL(s->err, TT_EINVALID, "%.*s is read-only: the provider computes it",
                       TT_STR_ARG(TT_ELIDED(field->name, NAME_SHOWN_MAX)));
    }
    if (is_given) {
        return set_value(s, field->type, given, ret);
    }
    if (field->is_group) {
        return set_value(s, field->type, yyjson_mut_obj(s->doc), ret);
    }
    if (!field->is_block || field->type->kind == TF_OBJECT) {
        return checked(s, yyjson_mut_null(s->doc), ret);
    }
    return checked(s, field->type->kind == TF_MAP ? yyjson_mut_obj(s->doc) : yyjson_mut_arr(s->doc),
                   ret);
}

static int set_object(struct builder *s, const struct tf_type *type, yyjson_mut_val *given,
                      yyjson_mut_val **ret)
{
    size_t i, n;
    yyjson_mut_val *key, *item, *value = NULL;
    yyjson_mut_val *object = yyjson_mut_obj(s->doc);
    if (!yyjson_mut_is_obj(given)) {
        return type_error(s, "an object");
    }
    yyjson_mut_obj_foreach(given, i, n, key, item)
    {
        if (tf_type_field(type, tt_json_mut_str_of(key)) == NULL) {
            return TT_FAIL(s->err, TT_EINVALID, "unknown argument %.*s",
                           TT_STR_ARG(TT_ELIDED(tt_json_mut_str_of(key), NAME_SHOWN_MAX)));
        }
    }
    for (size_t k = 0; k < type->field_count; k++) {
        int r = set_field(s, &type->fields[k], tt_json_member(given, type->fields[k].name), &value);
        if (r != TT_OK) {
            return r;
        }
        if (!tt_json_put(s->doc, object, type->fields[k].name, value)) {
            return checked(s, NULL, ret);
        }
    }
    return checked(s, object, ret);
}

static int set_value(struct builder *s, const struct tf_type *type, yyjson_mut_val *given,
                     yyjson_mut_val **ret)
{
    if (yyjson_mut_is_null(given) || tf_is_unknown(given)) {
        return checked(s, tt_json_copy(s->doc, given), ret);
    }
    switch (type->kind) {
    case TF_STRING:
        return set_text(s, given, ret);
    case TF_NUMBER:
        return set_number(s, given, ret);
    case TF_BOOL:
        return set_bool(s, given, ret);
    case TF_ANY:
        return checked(s,
                       TT_JSON_BUILD(s->doc, "{type: %, value: %}", TT_IN(type_of(s->doc, given)),
                                     TT_IN(tt_json_copy(s->doc, given))),
                       ret);
    case TF_MAP:
        return set_map(s, type, given, ret);
    case TF_OBJECT:
        return set_object(s, type, given, ret);
    case TF_LIST:
    case TF_SET:
    case TF_TUPLE:
        break;
    }
    return set_items(s, type, given, ret);
}

int tf_settings(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *given,
                yyjson_mut_val **ret_value, struct tt_err *err)
{
    struct builder s = {.doc = doc, .name = TT_STR("the configuration"), .err = err};
    return set_value(&s, type, given != NULL ? given : yyjson_mut_obj(doc), ret_value);
}

/* ---- the proposed new state ---- */

static bool is_null(yyjson_mut_val *value)
{
    return value == NULL || yyjson_mut_is_null(value);
}

static bool could_match(const struct tf_type *type, yyjson_mut_val *prior, yyjson_mut_val *set);

static bool items_could_match(const struct tf_type *item_type, yyjson_mut_val *prior,
                              yyjson_mut_val *set)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_arr_iter was = yyjson_mut_arr_iter_with(prior);
    bool ok = yyjson_mut_get_type(prior) == yyjson_mut_get_type(set) &&
              yyjson_mut_get_len(prior) == yyjson_mut_get_len(set);
    yyjson_mut_arr_foreach(set, i, n, item)
    {
        ok = ok && could_match(item_type, yyjson_mut_arr_iter_next(&was), item);
    }
    struct tt_json_members members = tt_json_members_of(ok ? prior : NULL);
    yyjson_mut_obj_foreach(set, i, n, key, item)
    {
        ok = ok &&
             could_match(item_type, tt_json_members_get(&members, tt_json_mut_str_of(key)), item);
    }
    tt_json_members_fini(&members);
    return ok;
}

/* Reports whether `prior` could have resulted from the configuration `set`. Unset computed
 * attributes match anything. Nested sets must be equal, because their items have no positions. */
static bool could_match(const struct tf_type *type, yyjson_mut_val *prior, yyjson_mut_val *set)
{
    const struct tf_type *ruled = tf_type_nested(type);
    if (is_null(prior) || is_null(set) || tf_is_unknown(set)) {
        return is_null(prior) && is_null(set);
    }
    if (ruled == NULL || type->kind == TF_SET) {
        return tt_json_equal(prior, set);
    }
    if (ruled != type) {
        return items_could_match(ruled, prior, set);
    }
    /* An iterator continues from its last match, and the members are mostly in the type's order. */
    yyjson_mut_obj_iter before = yyjson_mut_obj_iter_with(prior),
                        after = yyjson_mut_obj_iter_with(set);
    for (size_t i = 0; i < type->field_count; i++) {
        const struct tf_field *field = &type->fields[i];
        yyjson_mut_val *was = yyjson_mut_obj_iter_getn(&before, field->name.ptr, field->name.len);
        yyjson_mut_val *now = yyjson_mut_obj_iter_getn(&after, field->name.ptr, field->name.len);
        if (!(field->is_computed && is_null(now)) && !could_match(field->type, was, now)) {
            return false;
        }
    }
    return true;
}

/* Reports whether the value has a non-computed attribute, which only a user can have set. */
static bool has_configured(const struct tf_type *type, yyjson_mut_val *value)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    const struct tf_type *ruled = tf_type_nested(type);
    bool found = false;
    if (ruled != type) {
        yyjson_mut_arr_foreach(value, i, n, item)
        {
            found = found || has_configured(ruled, item);
        }
        yyjson_mut_obj_foreach(value, i, n, key, item)
        {
            found = found || has_configured(ruled, item);
        }
        return found;
    }
    for (size_t k = 0; !found && k < type->field_count; k++) {
        const struct tf_field *field = &type->fields[k];
        yyjson_mut_val *part = tt_json_member(value, field->name);
        found = !is_null(part) && (!field->is_computed || (tf_type_nested(field->type) != NULL &&
                                                           has_configured(field->type, part)));
    }
    return found;
}

/* Finds the prior set item that corresponds to `item`, and removes it from `left` so that it
 * matches only once. */
static yyjson_mut_val *take_counterpart(const struct tf_type *type, yyjson_mut_val *left,
                                        yyjson_mut_val *item)
{
    yyjson_mut_val *was;
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(left);
    while ((was = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        if (could_match(type, was, item)) {
            tt_json_remove_item(&iter);
            return was;
        }
    }
    return NULL;
}

/* Proposes the new state of a collection of nested objects. */
static yyjson_mut_val *propose_items(yyjson_mut_doc *doc, const struct tf_type *type,
                                     yyjson_mut_val *prior, yyjson_mut_val *settings)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_val *all = type->kind == TF_MAP ? yyjson_mut_obj(doc) : yyjson_mut_arr(doc);
    yyjson_mut_val *left = type->kind == TF_SET ? tt_json_copy(doc, prior) : NULL;
    yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(prior);
    bool ok = all != NULL;
    size_t pairs = yyjson_mut_arr_size(left) * yyjson_mut_arr_size(settings);
    if (pairs > SET_PAIRS_MAX || pairs * type->item->field_count > SET_COMPARISONS_MAX) {
        return NULL;
    }
    yyjson_mut_arr_foreach(settings, i, n, item)
    {
        yyjson_mut_val *was = type->kind == TF_SET ? take_counterpart(type->item, left, item)
                                                   : yyjson_mut_arr_iter_next(&before);
        ok = ok && yyjson_mut_arr_append(all, tf_propose(doc, type->item, was, item));
    }
    struct tt_json_members members = tt_json_members_of(prior);
    yyjson_mut_obj_foreach(settings, i, n, key, item)
    {
        yyjson_mut_val *was = tt_json_members_get(&members, tt_json_mut_str_of(key));
        ok = ok && yyjson_mut_obj_add(all, tt_json_copy(doc, key),
                                      tf_propose(doc, type->item, was, item));
    }
    tt_json_members_fini(&members);
    return ok ? all : NULL;
}

static yyjson_mut_val *propose_field(yyjson_mut_doc *doc, const struct tf_field *field,
                                     yyjson_mut_val *prior, yyjson_mut_val *settings)
{
    const struct tf_type *ruled = tf_type_nested(field->type);
    if (is_null(settings)) {
        bool was_set = ruled != NULL && field->is_optional && !is_null(prior) &&
                       has_configured(field->type, prior);
        return field->is_computed && !was_set && prior != NULL ? tt_json_copy(doc, prior)
                                                               : yyjson_mut_null(doc);
    }
    if (ruled == NULL || tf_is_unknown(settings)) {
        return tt_json_copy(doc, settings);
    }
    return ruled == field->type ? tf_propose(doc, field->type, prior, settings)
                                : propose_items(doc, field->type, prior, settings);
}

yyjson_mut_val *tf_propose(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *prior,
                           yyjson_mut_val *settings)
{
    yyjson_mut_val *object = yyjson_mut_obj(doc);
    if (is_null(settings) || tf_is_unknown(settings)) {
        return settings != NULL ? tt_json_copy(doc, settings) : yyjson_mut_null(doc);
    }
    for (size_t i = 0; i < type->field_count; i++) {
        const struct tf_field *field = &type->fields[i];
        yyjson_mut_val *was = is_null(prior) ? NULL : tt_json_member(prior, field->name);
        yyjson_mut_val *value =
            propose_field(doc, field, was, tt_json_member(settings, field->name));
        if (value == NULL || !tt_json_put(doc, object, field->name, value)) {
            return NULL;
        }
    }
    return object;
}

/* ---- redacting ---- */

static yyjson_mut_val *show(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value,
                            bool with_sensitive);

static yyjson_mut_val *show_items(yyjson_mut_doc *doc, const struct tf_type *item_type,
                                  yyjson_mut_val *value, bool with_sensitive)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_val *all = yyjson_mut_is_arr(value) ? yyjson_mut_arr(doc) : yyjson_mut_obj(doc);
    bool ok = all != NULL;
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        ok = ok && yyjson_mut_arr_append(all, show(doc, item_type, item, with_sensitive));
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        ok = ok && yyjson_mut_obj_add(all, tt_json_copy(doc, key),
                                      show(doc, item_type, item, with_sensitive));
    }
    return ok ? all : NULL;
}

static yyjson_mut_val *show(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value,
                            bool with_sensitive)
{
    const struct tf_type *ruled = tf_type_nested(type);
    if (is_null(value)) {
        return yyjson_mut_null(doc);
    }
    if (type->kind == TF_ANY) {
        return tt_json_copy(doc, yyjson_mut_obj_get(value, "value"));
    }
    if (ruled == NULL || tf_is_unknown(value)) {
        return tt_json_copy(doc, value);
    }
    if (ruled != type) {
        return show_items(doc, ruled, value, with_sensitive);
    }
    yyjson_mut_val *object = yyjson_mut_obj(doc);
    for (size_t i = 0; i < type->field_count; i++) {
        const struct tf_field *field = &type->fields[i];
        yyjson_mut_val *part = tt_json_member(value, field->name);
        if ((with_sensitive || !field->is_sensitive) && !is_null(part) &&
            !tt_json_put(doc, object, field->name, show(doc, field->type, part, with_sensitive))) {
            return NULL;
        }
    }
    return object;
}

yyjson_mut_val *tf_redact(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value)
{
    return show(doc, type, value, false);
}

yyjson_mut_val *tf_reveal(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value)
{
    return show(doc, type, value, true);
}
