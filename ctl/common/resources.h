/* Loads the cluster's API resources from its discovery documents, and finds a resource by any of
 * its names.
 *
 * Ownership: a set owns its strings.
 * Thread: one at a time.
 * Errors: TT_ENOTFOUND for an unknown resource; the message suggests the closest name. */
#ifndef CTL_COMMON_RESOURCES_H
#define CTL_COMMON_RESOURCES_H

#include "ctl/common/session.h"

enum { CTL_SHORT_NAMES_MAX = 8 };
struct ctl_resource {
    struct tt_str group, version;                   /* "" and "v1" for the core group */
    struct tt_str plural, singular, kind;           /* "pods", "pod" (may be empty), "Pod" */
    struct tt_str short_names[CTL_SHORT_NAMES_MAX]; /* "po"; excess names are dropped */
    size_t short_name_count;
    bool namespaced; /* false: cluster-scoped */
    bool in_all;     /* category "all" */
    bool has_drift;  /* category "infrastructure" or "terraform" */
    bool has_list;   /* false for create-only kinds such as reviews */
    bool is_stored;  /* it can be watched, unlike reviews and metrics */
};

struct ctl_resources;
int ctl_resources_load(struct ctl_session *session, struct ctl_resources **ret,
                       struct tt_err *err) TT_MUST_USE;
void ctl_resources_free(struct ctl_resources *resources); /* accepts NULL */
TT_DEFINE_AUTO(ctl_resources)
size_t ctl_resources_count(const struct ctl_resources *resources);
const struct ctl_resource *ctl_resources_at(const struct ctl_resources *resources, size_t index);
/* Finds an API resource type by a name such as "pods", "pod", "po", "Pod", "deployments.apps" or
 * "deployments.v1.apps", ignoring case before the first dot. The first match in discovery order
 * wins; *ret is borrowed from the set. Returns TT_ENOTFOUND if there is none. */
int ctl_resources_find(const struct ctl_resources *resources, struct tt_str name,
                       const struct ctl_resource **ret, struct tt_err *err) TT_MUST_USE;
/* Finds an API resource type by an object's exact apiVersion and kind, such as "apps/v1" and
 * "Deployment". *ret is borrowed from the set. Returns TT_ENOTFOUND if there is none. */
int ctl_resources_kind(const struct ctl_resources *resources, struct tt_str api_version,
                       struct tt_str kind, const struct ctl_resource **ret,
                       struct tt_err *err) TT_MUST_USE;
/* Replaces *name with the object's metadata.name if `resource` is in the workflow API group, where
 * a user may give a Step Functions name or an ARN; otherwise does nothing. May send requests in the
 * session's namespace. Succeeds even if no object matches, and returns TT_EBADREQUEST if several
 * do. The new name lives as long as the set. */
int ctl_resources_name(const struct ctl_resources *resources, const struct ctl_resource *resource,
                       struct tt_str *name, struct tt_err *err) TT_MUST_USE;
/* Appends the API path "/apis/GROUP/VERSION/namespaces/NS/PLURAL/NAME" ("/api/VERSION/..." for the
 * core group) to `buf`. Omits the namespace if `ns` is empty or the resource is cluster-scoped. An
 * empty `name` yields the collection's path. */
void ctl_resource_path(const struct ctl_resource *resource, struct tt_str ns, struct tt_str name,
                       struct tt_buf *buf);
/* Appends the name under which kubectl shows an object, such as "deployment.apps/NAME". */
void ctl_resource_label(const struct ctl_resource *resource, struct tt_str name,
                        struct tt_buf *buf);

#endif
