/* Computes the ResourceQuota usage of an object, for quota admission and for the controller that
 * sums up existing objects. All functions are pure.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none; an unparsable amount counts as zero. */
#ifndef MODEL_KINDS_CORE_QUOTA_USAGE_H
#define MODEL_KINDS_CORE_QUOTA_USAGE_H

#include "lib/json/json.h"
#include "model/object/keys.h"
#include "model/schema/quantity.h"

/* The ResourceQuota that tutti maintains in a namespace with tenants (ADR 0565). */
#define TT_DEFAULT_QUOTA_NAME "tutti-default"
/* On a Namespace, "enabled" or "disabled" selects whether it gets that quota. On kube-system, it
 * applies to the namespaces that have tenants and lack the annotation. */
#define TT_DEFAULT_QUOTA_ANNOTATION "tutti.dev/default-quota"

struct tt_quota_object {
    struct tt_str group, resource; /* "" for the core group; plural */
    yyjson_val *root;              /* the whole object; NULL: only its kind is known */
};
/* Reports whether `name`, a key of a ResourceQuota's spec.hard, is an object count:
 * "count/RESOURCE[.GROUP]", or one of configmaps, persistentvolumeclaims, replicationcontrollers,
 * resourcequotas, secrets and services (not "pods"). If so, *ret_kind has the group and
 * resource. */
bool tt_quota_is_count(struct tt_str name, struct tt_object_ref *ret_kind);
/* Reports whether the object matches all scopes of the ResourceQuota `quota`. A quota without
 * scopes matches every object; one with scopes matches only pods. */
bool tt_quota_matches(yyjson_val *quota, const struct tt_quota_object *object);
/* Reports whether the ResourceQuota `quota` limits the requests for `resource`, such as "cpu", of
 * all objects in its namespace. A quota with scopes does not, because a tenant can avoid them. */
bool tt_quota_limits_requests(yyjson_val *quota, const char *resource);
/* Reports whether a RoleBinding grants a built-in role that can create pods to a user, a group or a
 * ServiceAccount of its own namespace. Other ServiceAccounts deploy to the namespace for its
 * administrator, and most applications bind other roles to their own. */
bool tt_quota_binds_tenant(yyjson_val *binding);
/* Returns the i-th of the resources whose quota usage depends on the object's content: "pods",
 * "services", "persistentvolumeclaims", then NULL. `i` must not go beyond that NULL. All other
 * resources are only counted. */
const char *tt_quota_metered_resource(size_t i);
/* Stores in *ret_amount how much the object uses of `name`, a key of a ResourceQuota's spec.hard
 * such as "requests.cpu". The amount is zero if the name does not apply to the object. A Succeeded
 * or Failed pod counts only towards "count/pods". */
void tt_quota_amount(struct tt_str name, const struct tt_quota_object *object,
                     struct tt_quantity *ret_amount);
/* Adds b to a. The sum keeps a's format unless a is zero. On overflow, the sum saturates. */
void tt_quota_add(struct tt_quantity *a, const struct tt_quantity *b);
/* Reports whether an init container is a sidecar (restartPolicy: Always). */
bool tt_pod_is_sidecar(yyjson_val *init_container);
/* Computes a pod's effective resources.<list>.<name>, where list is "limits" or "requests". This is
 * the sum over its containers or the largest init container, whichever is greater, each with the
 * sidecars that run beside it, plus the pod overhead. A missing request defaults to the container's
 * limit. If no container specifies the resource, sets *ret_amount to zero, without the overhead,
 * and returns false. Like the scheduler, rounds each amount of CPU up to a millicore. */
bool tt_pod_amount(yyjson_val *spec, const char *list, struct tt_str name,
                   struct tt_quantity *ret_amount);

#endif
