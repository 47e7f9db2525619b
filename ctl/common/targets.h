/* Parses the resource arguments of a command ("pods", "pod a b", "pod/a svc/b", "pods,services",
 * "all") and combines them with a namespace and selectors.
 *
 * Ownership: names are borrowed from argv, and resources from their set.
 * Thread: one at a time.
 * Errors: TT_EBADREQUEST for malformed arguments, TT_ENOTFOUND for unknown resource types. */
#ifndef CTL_COMMON_TARGETS_H
#define CTL_COMMON_TARGETS_H

#include "ctl/common/resources.h"

enum { CTL_TARGETS_MAX = 512, CTL_PATH_SIZE_MAX = 16384 };

struct ctl_target {
    const struct ctl_resource *resource; /* borrowed from the set */
    struct tt_str name;                  /* "": every object that matches the selection */
};
struct ctl_selection {
    const char *labels;  /* label selector, or NULL */
    const char *fields;  /* field selector, or NULL */
    bool all_namespaces; /* false: the session's namespace */
};
struct ctl_targets {
    struct ctl_target items[CTL_TARGETS_MAX]; /* in argument order */
    size_t count;
};
int ctl_targets_parse(const struct ctl_resources *resources, const char *const *words,
                      size_t word_count, struct ctl_targets *ret, struct tt_err *err) TT_MUST_USE;
/* Returns TT_EBADREQUEST if a named target is combined with a selector or, if it is namespaced,
 * with -A. */
int ctl_targets_check(const struct ctl_targets *targets, const struct ctl_selection *selection,
                      struct tt_err *err) TT_MUST_USE;
/* Returns TT_EBADREQUEST unless the objects are selected in exactly one way: by name, by a
 * non-blank label or field selector, or by `all` (--all). Also rejects the name of a namespaced
 * object with --all-namespaces. */
int ctl_targets_require(const struct ctl_targets *targets, const struct ctl_selection *selection,
                        bool all, struct tt_err *err) TT_MUST_USE;
/* Returns the namespace in which to request `resource`: the session's namespace, or "" with
 * --all-namespaces or for a cluster-scoped resource. */
struct tt_str ctl_target_namespace(const struct ctl_session *session,
                                   const struct ctl_selection *selection,
                                   const struct ctl_resource *resource);
/* Appends the collection's path and "?fieldSelector=...&labelSelector=...&", ready for further
 * parameters; unset selectors are omitted. If the target has a name, the query selects only that
 * object and ignores the selectors in `selection`. */
void ctl_collection_path(const struct ctl_session *session, const struct ctl_selection *selection,
                         const struct ctl_target *target, struct tt_buf *path);

#endif
