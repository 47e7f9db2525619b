/* Accesses OCI bundles, and limits their total size in a namespace (ADRs 0821 and 0830).
 *
 * Ownership: the driver's details own the charges.
 * Thread: the loop.
 * Errors: TT_EUNAVAILABLE if the namespace has used its share. */
#ifndef AGENT_RUNTIME_CRI_BUNDLE_H
#define AGENT_RUNTIME_CRI_BUNDLE_H

#include "agent/runtime/cri_driver_internal.h"

/* The size that one instance of a container was admitted with. */
struct cri_charge {
    uint64_t size;   /* 0 if unknown */
    char key[128];   /* "POD_UID/NAME", which all instances of the container share */
    bool has_exited; /* a restart can reuse the charge */
};

struct cri_charge *cri_details_charge(void *detail);
/* Stores the charge of the container op->call->new_id, which may not have been listed yet. */
void cri_details_set_charge(const struct cri_op *op, const struct cri_charge *charge);
/* Checks that the RT_START operation `op` may add a specification of `size` bytes, and charges the
 * namespace if the container has been created. */
int cri_admit_spec(const struct cri_op *op, uint64_t size, struct tt_err *err) TT_MUST_USE;
/* Returns the allocated path of `file` in the OCI bundle of the task `id`; "" if it is unknown. */
char *cri_bundle_path(const struct cri_driver *driver, const char *id, const char *file);
/* Returns the size of that file, or 0. */
uint64_t cri_bundle_file_size(const struct cri_driver *driver, const char *id, const char *file);
/* Truncates the OCI runtime's log of the container op->id, to which each failed exec appends. */
void cri_truncate_runtime_log(const struct cri_op *op);

#endif
