/* Rejects a recreated Site without labels while its Deliveries exist. Placements that select by
 * label would no longer match it, and would delete their objects at the site (ADR 0602). */
#include "api/admission/plugin.h"
#include "lib/json/find.h"
#include "model/object/strategy.h"

/* Rejects the Site `ctx` if the Placement selects sites by label. */
static int reject_unlabeled(void *ctx, const struct tt_item *placement, struct tt_err *err)
{
    const struct tt_object *site = ctx;
    struct tt_str spec = tt_json_find_value(placement->value.bytes, TT_STR("spec"));
    if (tt_str_eq_c(tt_json_find_value(spec, TT_STR("sites")), "{}")) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "Site \"%.*s\" is invalid: metadata.labels: the site still has placed objects, "
                   "which are deleted unless their Placements select it: set its previous labels, "
                   "or any label if it had none",
                   TT_STR_ARG(tt_object_name(site)));
}

static bool has_deliveries(const struct tt_version *version, struct tt_str site)
{
    const char *prefix = "o/site.tutti.dev/deliveries/" TT_SITE_NAMESPACE;
    TT_AUTO_FREE char *from = tt_xasprintf("%s%.*s/", prefix, TT_STR_ARG(site));
    TT_AUTO_FREE char *to = tt_xasprintf("%s%.*s0", prefix, TT_STR_ARG(site));
    return tt_version_count_range(version, tt_str_c(from), tt_str_c(to)) > 0;
}

static int site_create(struct tt_admission *admission, struct tt_object *site, struct tt_err *err)
{
    const struct tt_object_ref ref = admission_ref(site);
    struct tt_str key = admission_key(admission, &ref);
    /* An invalid name and an existing Site have their own errors. */
    if (key.len == 0 || tt_version_get(admission->version, key) != NULL ||
        yyjson_mut_obj_size(tt_json_mut_get(site->root, "metadata.labels")) > 0) {
        return TT_OK;
    }
    const struct tt_object_ref placements = {ref.group, TT_STR("placements"), TT_STR(""),
                                             TT_STR("")};
    return has_deliveries(admission->version, ref.name)
               ? admission_each(admission, &placements, reject_unlabeled, site, err)
               : TT_OK;
}

const struct tt_admission_plugin admission_site_plugin = {
    .name = "Site",
    .resources = {ADMISSION_RESOURCE("site.tutti.dev", "sites")},
    .on_create = site_create,
};
