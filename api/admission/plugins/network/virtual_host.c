/* Rejects a client's deletion of a VirtualHost that may be in use. It is the only record of the
 * host's owner, so another namespace could take the host (ADR 0615). */
#include "api/admission/plugin.h"

#define INGRESSES_KEY "o/networking.k8s.io/ingresses/"

static int virtual_host_delete(struct tt_admission *admission, struct tt_object *host,
                               const struct tt_delete_options *options, struct tt_err *err)
{
    struct tt_str ns = tt_json_mut_get_text(host->root, "spec.namespace");
    TT_AUTO_FREE char *from = tt_xasprintf(INGRESSES_KEY "%.*s/", TT_STR_ARG(ns));
    TT_AUTO_FREE char *to = tt_xasprintf(INGRESSES_KEY "%.*s0", TT_STR_ARG(ns));
    (void)options;
    if (tt_json_mut_get(host->root, "spec.releaseTime") != NULL ||
        tt_version_count_range(admission->version, tt_str_c(from), tt_str_c(to)) == 0) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_ECONFLICT,
                   "VirtualHost \"%.*s\" belongs to the namespace %.*s: to release the host, "
                   "remove it from that namespace's Ingresses",
                   TT_STR_ARG(tt_object_name(host)), TT_STR_ARG(ns));
}

const struct tt_admission_plugin admission_virtual_host_plugin = {
    .name = "VirtualHost",
    .resources = {ADMISSION_RESOURCE("network.tutti.dev", "virtualhosts")},
    .on_delete = virtual_host_delete,
};
