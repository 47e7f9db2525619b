/* The RBAC index: compiled roles and bindings, for authorizing requests without parsing them again.
 *
 * An index represents the Roles, ClusterRoles, RoleBindings and ClusterRoleBindings of one store
 * version, with Kubernetes semantics: rules are additive, and an aggregated ClusterRole consists of
 * the ClusterRoles it selects instead of its own rules. An index is immutable and is replaced by a
 * newer one (api/serve/rbac_cache.c).
 *
 * Ownership: reference-counted. It retains its source rows, which grants borrow.
 * Thread: any.
 * Errors: none; an unreadable row grants nothing. */
#ifndef API_AUTH_RBAC_H
#define API_AUTH_RBAC_H

#include "api/auth/subject.h"
#include "store/version.h"

#define TT_RBAC_GROUP  "rbac.authorization.k8s.io"
#define TT_RBAC_PREFIX "o/" TT_RBAC_GROUP "/" /* prefix of the source rows' keys */

struct tt_rbac;
struct tt_rbac *tt_rbac_new(struct tt_version *version);
struct tt_rbac *tt_rbac_ref(struct tt_rbac *rbac);
void tt_rbac_unref(struct tt_rbac *rbac); /* accepts NULL */
/* Returns the store revision that the RBAC index was built from. */
uint64_t tt_rbac_revision(const struct tt_rbac *rbac);

/* The attributes to authorize. A "*" requests all values, and matches only a rule with "*". */
struct tt_rbac_request {
    struct tt_str verb;        /* includes escalate, bind, impersonate, custom verbs */
    struct tt_str group;       /* "" for the core group */
    struct tt_str resource;    /* plural */
    struct tt_str subresource; /* "" for the main resource */
    struct tt_str ns;          /* "" for cluster scope */
    struct tt_str name;        /* "" if unknown, as in creates and lists */
    struct tt_str path;        /* if set, a non-resource request: only verb is used */
    bool every_name;           /* ignore rules with resourceNames */
};
/* The rows that granted a permission, as of the index's version. */
struct tt_rbac_grant {
    const struct tt_item *binding; /* RoleBinding or ClusterRoleBinding */
    const struct tt_item *role;    /* the bound role */
    const struct tt_item *part;    /* aggregated ClusterRole that has the rule, or NULL */
};
/* Reports whether a role bound to the subject or one of its groups allows the request. Sets
 * *ret_grant only if so. Ignores the fixed rules of auth.h, such as that for tutti:admins. */
bool tt_rbac_allows(const struct tt_rbac *rbac, const struct tt_subject *subject,
                    const struct tt_rbac_request *request, struct tt_rbac_grant *ret_grant);
/* Calls `found` for each binding of a role to the subject or one of its groups, cluster-wide or in
 * `ns` (which may be ""), until it returns false. Duplicates are not removed: a role is reported
 * again for every binding and every subject entry that matches. An aggregated ClusterRole yields
 * one call per ClusterRole that it aggregates (grant->part). */
void tt_rbac_each(const struct tt_rbac *rbac, const struct tt_subject *subject, struct tt_str ns,
                  bool (*found)(void *ctx, const struct tt_rbac_grant *grant), void *ctx);

/* Calls `found` for each role that supplies rules to the role stored under `role_key`: the
 * ClusterRoles that it aggregates, or else the role itself. The grants have no binding. Stops when
 * `found` returns false. Returns false if there is no such role. */
bool tt_rbac_parts(const struct tt_rbac *rbac, struct tt_str role_key,
                   bool (*found)(void *ctx, const struct tt_rbac_grant *grant), void *ctx);

#endif
