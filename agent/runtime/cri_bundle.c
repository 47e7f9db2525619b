/* Limits what a namespace can store in containerd's OCI bundles (ADR 0821). They are normally on
 * the tmpfs /run, so the loop accesses them directly, and no container starts if it is full. */
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/runtime/cri_driver_internal.h"
#include "base/intmath.h"

enum {
    LOG_SIZE_MAX = 16 << 10,
    SPEC_EXEMPT_SIZE = 64 << 10, /* of each container */
    SPECS_SIZE_MIN = 32 << 20,   /* of the limit for the node */
    MEMORY_DIVISOR = 64,
};

char *cri_bundle_path(const struct cri_driver *driver, const char *id, const char *file)
{
    const char *end = strrchr(driver->state_dir, '/');
    return end == NULL ? tt_xstrdup("")
                       : tt_xasprintf("%.*s/io.containerd.runtime.v2.task/k8s.io/%s/%s",
                                      (int)(end - driver->state_dir), driver->state_dir, id, file);
}

uint64_t cri_bundle_file_size(const struct cri_driver *driver, const char *id, const char *file)
{
    TT_AUTO_FREE char *path = cri_bundle_path(driver, id, file);
    struct stat st;
    return lstat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

void cri_truncate_runtime_log(const struct cri_op *op)
{
    if (cri_bundle_file_size(op->driver, op->id, "log.json") > LOG_SIZE_MAX) {
        TT_AUTO_FREE char *path = cri_bundle_path(op->driver, op->id, "log.json");
        TT_IGNORE(truncate(path, 0)); /* the next exec retries */
    }
}

static uint64_t charge_of(uint64_t size)
{
    return size - tt_u64_min(size, SPEC_EXEMPT_SIZE);
}

int cri_check_spec_size(const struct cri_op *op, uint64_t size, struct tt_err *err)
{
    uint64_t own = charge_of(size), total = own;
    if (own == 0) {
        return TT_OK;
    }
    uint64_t limit = tt_u64_max(uv_get_total_memory() / MEMORY_DIVISOR, SPECS_SIZE_MIN);
    struct tt_str id;
    void *detail;
    for (size_t cursor = 0; tt_map_next(op->driver->details, &cursor, &id, &detail);) {
        uint64_t charge =
            tt_str_eq_c(id, op->call->new_id) ? 0 : charge_of(cri_details_spec_size(detail));
        total += charge;
        own += strcmp(cri_details_execs(detail)->namespace, cri_op_namespace(op)) == 0 ? charge : 0;
    }
    return tt_share_fits(own, total, limit)
               ? TT_OK
               : TT_FAIL(err, TT_EUNAVAILABLE,
                         "namespace %s has used its share of this node's space for large "
                         "environments and arguments; reduce them or delete finished pods",
                         cri_op_namespace(op));
}
