/* Prevents a site agent from changing the recorded cluster ID of its Site (ADR 0761). A different
 * ID is stored as pending, and the rest of the report is accepted. */
#include "api/admission/plugin.h"

#define CLUSTER_ID "status.clusterId"
#define PENDING_ID "status.pendingClusterId"

static int site_status(struct tt_admission *admission, struct tt_object *site,
                       const struct tt_object *old, struct tt_err *err)
{
    struct tt_str recorded = tt_json_mut_get_str(old->root, CLUSTER_ID);
    struct tt_str id = tt_json_mut_get_str(site->root, CLUSTER_ID);
    bool is_agent = admission->subject != NULL && admission->subject->kind == TT_SUBJECT_SITE;
    if (is_agent && recorded.len > 0 && !tt_str_eq(id, recorded)) {
        bool ok = (id.len == 0 || tt_json_set_str(site->doc, site->root, PENDING_ID, id)) &&
                  tt_json_set_str(site->doc, site->root, CLUSTER_ID, recorded);
        return ok ? TT_OK : TT_TOO_LARGE(err, "the request");
    }
    if (tt_str_eq(id, tt_json_mut_get_str(site->root, PENDING_ID))) {
        (void)tt_json_remove_path(site->root, PENDING_ID); /* may be absent */
    }
    return TT_OK;
}

const struct tt_admission_plugin admission_site_plugin = {
    .name = "Site",
    .resources = {ADMISSION_RESOURCE("site.tutti.dev", "sites")},
    .on_status_update = site_status,
};
