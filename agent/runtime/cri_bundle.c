/* Limits what a namespace can store in containerd's OCI bundles (ADR 0821). They are normally on
 * the tmpfs /run, so the loop accesses them directly, and no container starts if it is full. */
#include "agent/runtime/cri_bundle.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/intmath.h"

enum {
    LOG_SIZE_MAX = 16 << 10,
    SPEC_EXEMPT_SIZE = 64 << 10, /* of each container */
    SPECS_SIZE_MIN = 32 << 20,   /* of the limit for the node */
    MEMORY_DIVISOR = 64,
    GROWTH_DIVISOR = 4, /* a restart may exceed the admitted size by this fraction */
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

/* Reports whether the share has room for `added`. Counts each container's largest instance. */
static bool fits_share(const struct cri_op *op, struct cri_charge *added)
{
    uint64_t limit = tt_u64_max(uv_get_total_memory() / MEMORY_DIVISOR, SPECS_SIZE_MIN);
    uint64_t own = charge_of(added->size), total = own;
    struct tt_map *counted = tt_map_new(tt_map_count(op->driver->details) + 1, NULL);
    TT_IGNORE(tt_map_set(counted, tt_str_c(added->key), added, NULL)); /* it has the capacity */
    struct tt_str id;
    void *detail;
    for (size_t cursor = 0; tt_map_next(op->driver->details, &cursor, &id, &detail);) {
        struct cri_charge *charge = cri_details_charge(detail);
        const struct cri_charge *largest = tt_map_get(counted, tt_str_c(charge->key));
        uint64_t before = largest != NULL ? charge_of(largest->size) : 0;
        if (charge_of(charge->size) > before) {
            uint64_t increase = charge_of(charge->size) - before;
            bool is_own = strcmp(cri_details_execs(detail)->namespace, cri_op_namespace(op)) == 0;
            total += increase;
            own += is_own ? increase : 0;
            TT_IGNORE(tt_map_set(counted, tt_str_c(charge->key), charge, NULL)); /* as above */
        }
    }
    tt_map_free(counted);
    return tt_share_fits(own, total, limit);
}

/* Returns the largest size among the exited instances of the container `key`, or 0. */
static uint64_t previous_size(const struct cri_driver *driver, const char *key)
{
    uint64_t size = 0;
    struct tt_str id;
    void *detail;
    for (size_t cursor = 0; tt_map_next(driver->details, &cursor, &id, &detail);) {
        const struct cri_charge *charge = cri_details_charge(detail);
        if (charge->has_exited && strcmp(charge->key, key) == 0) {
            size = tt_u64_max(size, charge->size);
        }
    }
    return size;
}

int cri_admit_spec(const struct cri_op *op, uint64_t size, struct tt_err *err)
{
    const struct rt_container_config *config = op->call->container;
    struct cri_charge charge = {.size = size};
    (void)snprintf(charge.key, sizeof charge.key, "%s/%s", config->pod->uid,
                   config->pod->containers[config->index].name);
    bool is_admitted = charge_of(size) == 0 || fits_share(op, &charge);
    uint64_t previous = is_admitted ? 0 : previous_size(op->driver, charge.key);
    if (!is_admitted && size <= previous + previous / GROWTH_DIVISOR) {
        is_admitted = true;
        charge.size = tt_u64_min(size, previous); /* so that the growth does not accumulate */
    }
    if (op->call->new_id[0] != '\0') {
        cri_details_set_charge(op, &charge);
    }
    return is_admitted ? TT_OK
                       : TT_FAIL(err, TT_EUNAVAILABLE,
                                 "namespace %s has used its share of this node's space for large "
                                 "environments and arguments; reduce them or delete finished pods",
                                 cri_op_namespace(op));
}
