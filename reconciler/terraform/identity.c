#include "reconciler/terraform/identity.h"

#include "reconciler/terraform/value.h"

/* Reports whether the ID names its Azure subscription or Google Cloud project. The provider then
 * reads the same resource with any credentials. */
static bool is_qualified(struct tt_str id)
{
    return tt_str_starts(id, TT_STR("/subscriptions/")) || tt_str_starts(id, TT_STR("projects/"));
}

/* Reports whether a Provider change alone can explain another value: an upgrade populates new
 * attributes, and default_tags and ignore_tags determine which tags a refresh returns. */
static bool depends_on_provider(struct tt_str name, yyjson_mut_val *prior)
{
    return yyjson_mut_is_null(prior) || tt_str_eq_c(name, "tags") || tt_str_eq_c(name, "tags_all");
}

struct tt_str tf_identity_mismatch(yyjson_mut_val *prior, yyjson_mut_val *refreshed,
                                   yyjson_mut_val *planned)
{
    struct tt_str prior_arn = tt_json_mut_get_str(prior, "arn");
    struct tt_str arn = tt_json_mut_get_str(refreshed, "arn");
    yyjson_mut_val *key, *before;
    size_t i, count;
    if (prior_arn.len > 0 && arn.len > 0) {
        return tt_str_eq(prior_arn, arn) ? TT_STR("") : TT_STR("arn");
    }
    if (is_qualified(tt_json_mut_get_str(prior, "id"))) {
        return TT_STR("");
    }
    yyjson_mut_obj_foreach(prior, i, count, key, before)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *now = tt_json_member(refreshed, name);
        yyjson_mut_val *after = tt_json_member(planned, name);
        if (now != NULL && after != NULL && !tf_is_unknown(after) &&
            !depends_on_provider(name, before) && !tt_json_equal(before, now) &&
            !tt_json_equal(now, after)) {
            return name;
        }
    }
    return TT_STR("");
}

static struct tt_str id_of(yyjson_mut_val *state)
{
    struct tt_str id = tt_json_mut_get_str(state, "id"), arn = tt_json_mut_get_str(state, "arn");
    return id.len > 0 ? id : arn.len > 0 ? arn : tt_json_mut_get_str(state, "name");
}

struct tt_str tf_identity_id(struct tt_str type_name, yyjson_mut_val *state)
{
    static const char *const logical[] = {"null_", "random_", "time_", "tls_"};
    for (size_t i = 0; i < sizeof logical / sizeof logical[0]; i++) {
        if (tt_str_starts(type_name, tt_str_c(logical[i]))) {
            return TT_STR("");
        }
    }
    return id_of(state);
}

bool tf_identity_has_attribute(struct tt_str name)
{
    static const char *const names[] = {"id",   "arn",      "region",   "project",
                                        "zone", "location", "namespace"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(name, names[i])) {
            return true;
        }
    }
    return false;
}

/* Reports whether `value` is null or a zero value, which older providers do not distinguish. */
static bool is_empty(yyjson_mut_val *value)
{
    if (yyjson_mut_is_ctn(value) || yyjson_mut_is_str(value)) {
        return yyjson_mut_get_len(value) == 0;
    }
    if (yyjson_mut_is_raw(value)) {
        return strcmp(yyjson_mut_get_raw(value), "0") == 0;
    }
    return yyjson_mut_is_num(value) ? yyjson_mut_get_num(value) == 0 : !yyjson_mut_is_true(value);
}

/* Reports whether the values are equal or both empty, at each level. Their depth bounds the
 * recursion. */
static bool is_equivalent(yyjson_mut_val *a, yyjson_mut_val *b)
{
    if (!yyjson_mut_is_ctn(a) || is_empty(a) || yyjson_mut_get_type(a) != yyjson_mut_get_type(b)) {
        return (is_empty(a) && is_empty(b)) || tt_json_equal(a, b);
    }
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(b);
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(b);
    bool is_same = yyjson_mut_get_len(a) == yyjson_mut_get_len(b);
    yyjson_mut_val *key, *item;
    size_t i, count;
    yyjson_mut_arr_foreach(a, i, count, item)
    {
        is_same = is_same && is_equivalent(item, yyjson_mut_arr_iter_next(&items));
    }
    yyjson_mut_obj_foreach(a, i, count, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *theirs =
            is_same ? yyjson_mut_obj_iter_getn(&members, name.ptr, name.len) : NULL;
        is_same = theirs != NULL && is_equivalent(item, theirs);
    }
    return is_same;
}

struct comparison {
    bool differs;      /* in an attribute that a read usually returns */
    bool is_elsewhere; /* differs in an attribute that can locate the resource */
    bool has_adopted;  /* the read has changed an attribute to the other state's value */
};

/* A read keeps the arguments that the API does not return. Most are passwords, timeouts and flags
 * such as force_destroy, so these cannot distinguish resources. */
static bool is_unreadable(const struct tf_field *field)
{
    return field->type->kind == TF_BOOL || tt_str_eq_c(field->name, "timeouts") ||
           (field->is_sensitive && (field->is_required || field->is_optional));
}

static struct comparison compare(const struct tf_read *read, yyjson_mut_val *other)
{
    struct comparison result = {.differs = false};
    for (size_t i = 0; i < read->type->field_count; i++) {
        const struct tf_field *field = &read->type->fields[i];
        yyjson_mut_val *before = tt_json_member(read->prior, field->name);
        yyjson_mut_val *now = tt_json_member(read->refreshed, field->name);
        if (is_equivalent(now, tt_json_member(other, field->name))) {
            result.has_adopted |= !yyjson_mut_is_null(before) && !is_equivalent(before, now);
        } else if (!is_unreadable(field)) {
            result.differs = true;
            result.is_elsewhere |= field->is_required || tf_identity_has_attribute(field->name);
        }
    }
    return result;
}

/* An ID can be constant, a content hash or relative to a parent, so it is never sufficient. A
 * global ID or an `arn` can be that of a parent or a target, which many resources share. */
bool tf_identity_matches(const struct tf_read *read, yyjson_mut_val *other, bool is_same_provider)
{
    struct tt_str id = id_of(read->refreshed), arn = tt_json_mut_get_str(read->refreshed, "arn");
    if (id.len == 0 || !tt_str_eq(id, id_of(other)) ||
        !tt_str_eq(arn, tt_json_mut_get_str(other, "arn"))) {
        return false;
    }
    bool is_global = arn.len > 0 || is_qualified(id);
    struct comparison result = compare(read, other);
    /* Another Provider's endpoint can return any state, so the object's reads must confirm it. */
    if (!is_same_provider) {
        return is_global && (read->was_missing || (result.has_adopted && !result.differs));
    }
    return !result.differs ||
           ((is_global || !result.is_elsewhere) && (read->was_missing || result.has_adopted));
}
