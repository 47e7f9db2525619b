/* Implements `apply --prune`: deletes previously applied objects that match a label selector and
 * are no longer in any manifest.
 *
 * All namespaced types are searched in the namespaces of the manifests. Only objects with the
 * last-applied annotation are deleted, so Pods, ReplicaSets and objects created by other means are
 * kept whatever their labels. Namespaces and Nodes are never deleted.
 *
 * Ownership: a pruner owns what it collects and borrows the session.
 * Thread: one at a time.
 * Errors: those of the requests; TT_EBADREQUEST for an invalid selector, or for a manifest object
 * that does not match it. */
#ifndef CTL_OBJECTS_PRUNE_H
#define CTL_OBJECTS_PRUNE_H

#include "ctl/common/manifest.h"
#include "ctl/common/resources.h"

struct ctl_prune;
/* Creates the state for `apply --prune`, which deletes objects that match the label selector
 * `labels` and are in no manifest. `labels` must be non-empty and must outlive *ret. */
int ctl_prune_new(const char *labels, struct ctl_prune **ret, struct tt_err *err) TT_MUST_USE;
void ctl_prune_free(struct ctl_prune *prune); /* accepts NULL */
/* Returns TT_EBADREQUEST unless every object of the manifest matches the prune label selector. A
 * later prune could not find an object that does not match. */
int ctl_prune_check(const struct ctl_prune *prune, const struct ctl_manifest *manifest,
                    struct tt_err *err) TT_MUST_USE;
/* Marks an object as present in a manifest, so that ctl_prune_run keeps it and searches its
 * namespace. `ns` is "" for a cluster-scoped object. The strings are copied. */
int ctl_prune_keep(struct ctl_prune *prune, const struct ctl_resource *resource, struct tt_str ns,
                   struct tt_str name, struct tt_err *err) TT_MUST_USE;

struct ctl_prune_run {
    struct ctl_session *session;           /* borrowed */
    const struct ctl_resources *resources; /* borrowed; namespaced types are searched */
    bool is_client_dry_run;                /* client dry run: send no delete requests */
    bool is_server_dry_run;                /* server dry run */
    /* Called for each pruned object. */
    void (*pruned)(void *ctx, struct tt_str label);
    void *ctx;
};
/* Deletes the previously applied objects that match the prune label selector and were not passed to
 * ctl_prune_keep, and calls run->pruned for each; a client dry run only calls it. Skips objects
 * that are already terminating, and does not wait for deletions to finish. Searches only the
 * namespaces passed to ctl_prune_keep, never cluster-scoped objects. Stops at the first error. */
int ctl_prune_run(struct ctl_prune *prune, const struct ctl_prune_run *run,
                  struct tt_err *err) TT_MUST_USE;

#endif
