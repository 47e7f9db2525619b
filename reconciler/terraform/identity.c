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
