/* Rejects a recreated Site without labels while its Deliveries exist. Placements that select by
 * label would no longer match it, and would delete their objects at the site (ADR 0602). */
#include "api/admission/plugin.h"
#include "model/object/strategy.h"

static int reject_unlabeled(void *ctx, const struct tt_item *delivery, struct tt_err *err)
{
    const struct tt_object *site = ctx;
    (void)delivery; /* the user may lack permission to see its name */
    return TT_FAIL(err, TT_EINVALID,
                   "Site \"%.*s\" is invalid: metadata.labels: the site still has placed objects, "
                   "which are deleted unless their Placements select it: set its previous labels, "
                   "or any label if it had none",
                   TT_STR_ARG(tt_object_name(site)));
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
    const char *ns = tt_arena_printf(admission->arena, TT_SITE_NAMESPACE "%.*s",
                                     TT_STR_ARG(tt_object_name(site)));
    const struct tt_object_ref deliveries = {site->kind->group, TT_STR("deliveries"), tt_str_c(ns),
                                             TT_STR("")};
    return ns != NULL ? admission_each(admission, &deliveries, reject_unlabeled, site, err)
                      : TT_TOO_LARGE(err, "the request");
}

const struct tt_admission_plugin admission_site_plugin = {
    .name = "Site",
    .resources = {ADMISSION_RESOURCE("site.tutti.dev", "sites")},
    .on_create = site_create,
};
