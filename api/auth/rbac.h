/* Roles and bindings, compiled: who may what, decided without reading them again.
 *
 * An index holds what Role, ClusterRole, RoleBinding and ClusterRoleBinding say in one version of
 * the store, in Kubernetes' meaning: rules only add up; an aggregated ClusterRole is made of the
 * ClusterRoles that it selects, in place of rules of its own. It never changes; a newer one takes
 * its place (api/serve/rbac_cache.c).
 * Ownership: reference-counted; keeps the rows it was made of, which grants borrow. Thread: any.
 * Errors: a stored row that cannot be read gives no right. */
#ifndef API_AUTH_RBAC_H
#define API_AUTH_RBAC_H

#include "api/auth/subject.h"
#include "store/version.h"

#define TT_RBAC_GROUP  "rbac.authorization.k8s.io"
#define TT_RBAC_PREFIX "o/" TT_RBAC_GROUP "/" /* of the keys it is made of */

struct tt_rbac;
struct tt_rbac *tt_rbac_new(struct tt_version *version);
struct tt_rbac *tt_rbac_ref(struct tt_rbac *rbac);
void tt_rbac_unref(struct tt_rbac *rbac);              /* NULL is fine */
uint64_t tt_rbac_revision(const struct tt_rbac *rbac); /* of the version it was made of */

/* What is asked. "*" asks for all at once: only a rule that says "*" there allows it. */
struct tt_rbac_request {
    struct tt_str verb;        /* also escalate, bind, impersonate, or of somebody's own */
    struct tt_str group;       /* "" for the core group */
    struct tt_str resource;    /* plural */
    struct tt_str subresource; /* "" for the object itself */
    struct tt_str ns;          /* "" for the whole cluster */
    struct tt_str name;        /* "" where none is known: creates, lists */
    struct tt_str path;        /* not "": a path that is no object; the rest but verb is not read */
    bool every_name;           /* rules that name objects do not count */
};
/* The rows that allowed it, as they were in the index's version. */
struct tt_rbac_grant {
    const struct tt_item *binding; /* RoleBinding or ClusterRoleBinding */
    const struct tt_item *role;    /* that it names */
    const struct tt_item
        *part; /* the ClusterRole with the rule, when role is aggregated; or NULL */
};
bool tt_rbac_allows(const struct tt_rbac *rbac, const struct tt_subject *subject,
                    const struct tt_rbac_request *request, struct tt_rbac_grant *ret_grant);
/* Calls found for each role that the subject has in the namespace and, when ns is "", cluster-wide;
 * until it returns false. */
void tt_rbac_each(const struct tt_rbac *rbac, const struct tt_subject *subject, struct tt_str ns,
                  bool (*found)(void *ctx, const struct tt_rbac_grant *grant), void *ctx);

/* The same for each part of the role with this key, without bindings. False: there is none. */
bool tt_rbac_parts(const struct tt_rbac *rbac, struct tt_str role_key,
                   bool (*found)(void *ctx, const struct tt_rbac_grant *grant), void *ctx);

#endif
