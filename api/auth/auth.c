/* Denies by default: every rule below adds a permission, and only the subject's scope removes any.
 *
 * Happy path: the subject's kind selects one rule function, which depends only on the request (and,
 * for agents, on stored pods). Failure: no rule allows the request. The message names the user,
 * verb and resource in the format that Kubernetes clients print. */
#include "api/auth/auth.h"

#include <stdio.h>

#include "api/auth/agent.h"
#include "api/auth/recreation.h"
#include "api/auth/scope.h"
#include "api/auth/site.h"
#include "model/object/strategy.h"

static const struct tt_str verb_names[TT_VERB_COUNT] = {
    [TT_VERB_GET] = {"get", 3},       [TT_VERB_LIST] = {"list", 4},
    [TT_VERB_WATCH] = {"watch", 5},   [TT_VERB_CREATE] = {"create", 6},
    [TT_VERB_UPDATE] = {"update", 6}, [TT_VERB_PATCH] = {"patch", 5},
    [TT_VERB_DELETE] = {"delete", 6}, [TT_VERB_DELETECOLLECTION] = {"deletecollection", 16},
};

/* Non-resource rules use HTTP methods as verbs. These routes use only GET and POST. */
static struct tt_str method_of(enum tt_verb verb)
{
    return verb == TT_VERB_GET ? TT_STR("get") : TT_STR("post");
}

const char *tt_verb_name(enum tt_verb verb)
{
    TT_ASSERT(verb < TT_VERB_COUNT);
    return verb_names[verb].ptr;
}

bool tt_verb_parse(struct tt_str name, enum tt_verb *ret_verb)
{
    for (unsigned i = 0; i < TT_VERB_COUNT; i++) {
        if (tt_str_eq(name, verb_names[i])) {
            *ret_verb = (enum tt_verb)i;
            return true;
        }
    }
    return false;
}

/* Groups grant permissions only to users. They are ignored in certificates of other roles. */
static bool is_admin(const struct tt_subject *subject)
{
    return subject->kind == TT_SUBJECT_USER &&
           tt_subject_in_group(subject, TT_STR(TT_GROUP_ADMINS));
}

bool tt_auth_uses_rbac(const struct tt_subject *subject)
{
    return subject->kind == TT_SUBJECT_USER && (!is_admin(subject) || subject->scope.len > 0);
}

static bool is_read(enum tt_verb verb)
{
    return verb == TT_VERB_GET || verb == TT_VERB_LIST || verb == TT_VERB_WATCH;
}

/* exec, attach, port-forward and proxy also start with a GET, so read-only subjects are limited to
 * subresources without side effects. */
static bool is_passive_subresource(struct tt_str subresource)
{
    return subresource.len == 0 || tt_str_eq_c(subresource, "status") ||
           tt_str_eq_c(subresource, "scale") || tt_str_eq_c(subresource, "log");
}

/* A self review reveals only what the caller could find out by trying. */
static bool is_self_review(const struct tt_auth_request *request)
{
    if (request->verb != TT_VERB_CREATE) {
        return false;
    }
    if (tt_str_eq_c(request->group, "authorization.k8s.io")) {
        return tt_str_eq_c(request->resource, "selfsubjectaccessreviews") ||
               tt_str_eq_c(request->resource, "selfsubjectrulesreviews");
    }
    return tt_str_eq_c(request->group, "authentication.k8s.io") &&
           tt_str_eq_c(request->resource, "selfsubjectreviews");
}

static bool is_list(enum tt_verb verb)
{
    return verb == TT_VERB_LIST || verb == TT_VERB_WATCH;
}

static bool user_allowed(const struct tt_subject *subject, const struct tt_rbac_request *attributes,
                         const struct tt_rbac *rbac, struct tt_auth_grant *grant)
{
    return tt_scope_includes(subject->scope, attributes) &&
           (is_admin(subject) ||
            (rbac != NULL && tt_rbac_allows(rbac, subject, attributes, &grant->rows)));
}

static struct tt_rbac_request attributes_of(const struct tt_auth_request *request)
{
    struct tt_rbac_request attributes = {.verb = verb_names[request->verb],
                                         .group = request->group,
                                         .resource = request->resource,
                                         .subresource = request->subresource,
                                         .ns = request->ns,
                                         .name = request->name};
    if (request->access != TT_ACCESS_RESOURCE) {
        /* Routing ignores a trailing slash, so a rule for /a/ and below must not allow /a. */
        struct tt_str path = request->path;
        path.len -= path.len > 1 && tt_str_ends(path, TT_STR("/"));
        attributes = (struct tt_rbac_request){.verb = method_of(request->verb), .path = path};
    } else if (request->name.len == 0 && is_list(request->verb)) {
        attributes.name = request->selector_name; /* a list for one name reads no other object */
    }
    return attributes;
}

static bool user_request_allowed(const struct tt_subject *subject,
                                 const struct tt_auth_request *request, const struct tt_rbac *rbac,
                                 struct tt_auth_grant *grant)
{
    const struct tt_rbac_request attributes = attributes_of(request);
    return user_allowed(subject, &attributes, rbac, grant);
}

static bool resource_allowed(const struct tt_subject *subject,
                             const struct tt_auth_request *request,
                             const struct tt_auth_basis *basis, struct tt_auth_grant *grant)
{
    if (subject->kind != TT_SUBJECT_ANONYMOUS && is_self_review(request)) {
        return true;
    }
    switch (subject->kind) {
    case TT_SUBJECT_USER:
        return user_request_allowed(subject, request, basis->rbac, grant);
    case TT_SUBJECT_SERVER:
        return is_read(request->verb) && is_passive_subresource(request->subresource) &&
               !tt_strategy_of(request->group, request->resource)->is_encrypted;
    case TT_SUBJECT_AGENT:
        return auth_agent_allowed(subject->node, request, basis->version, grant);
    case TT_SUBJECT_SITE:
        return auth_site_allowed(subject->site, request);
    case TT_SUBJECT_ANONYMOUS:
    case TT_SUBJECT_KIND_COUNT:
    default:
        return false;
    }
}

/* Authorizes a restricted non-resource path. */
static bool path_allowed(const struct tt_subject *subject, const struct tt_auth_request *request,
                         const struct tt_auth_basis *basis, struct tt_auth_grant *grant)
{
    switch (subject->kind) {
    case TT_SUBJECT_USER:
        return user_request_allowed(subject, request, basis->rbac, grant);
    case TT_SUBJECT_SERVER:
        return request->access != TT_ACCESS_ADMIN;
    case TT_SUBJECT_AGENT:
        return request->access == TT_ACCESS_REVOKED;
    case TT_SUBJECT_SITE:
    case TT_SUBJECT_ANONYMOUS:
    case TT_SUBJECT_KIND_COUNT:
    default:
        return false;
    }
}

static bool allowed(const struct tt_subject *subject, const struct tt_auth_request *request,
                    const struct tt_auth_basis *basis, struct tt_auth_grant *grant)
{
    switch (request->access) {
    case TT_ACCESS_RESOURCE:
        return resource_allowed(subject, request, basis, grant);
    case TT_ACCESS_PUBLIC:
        return true;
    case TT_ACCESS_AUTHENTICATED:
        return subject->kind != TT_SUBJECT_ANONYMOUS;
    case TT_ACCESS_OPERATIONS:
    case TT_ACCESS_MEMBERS:
    case TT_ACCESS_REVOKED:
    case TT_ACCESS_ADMIN:
        return path_allowed(subject, request, basis, grant);
    default:
        return false;
    }
}

static int forbid(const struct tt_subject *subject, const struct tt_auth_request *request,
                  struct tt_err *err)
{
    if (subject->kind == TT_SUBJECT_ANONYMOUS) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "Unauthorized");
    }
    const struct tt_rbac_request attributes = attributes_of(request);
    const char *cause = tt_scope_includes(subject->scope, &attributes)
                            ? ""
                            : ": the header Tutti-Scope excludes it";
    if (request->access != TT_ACCESS_RESOURCE) {
        return TT_FAIL(err, TT_EFORBIDDEN, "forbidden: User \"%.*s\" cannot %.*s path \"%.*s\"%s",
                       TT_STR_ARG(subject->user), TT_STR_ARG(method_of(request->verb)),
                       TT_STR_ARG(request->path), cause);
    }
    const char *dot = request->group.len > 0 ? "." : "";
    const char *slash = request->subresource.len > 0 ? "/" : "";
    char scope[96] = "at the cluster scope";
    if (request->ns.len > 0) {
        /* Truncation is harmless. */
        (void)snprintf(scope, sizeof scope, "in the namespace \"%.*s\"", TT_STR_ARG(request->ns));
    }
    char name[264] = "";
    if (request->name.len > 0) {
        /* Truncation is harmless. */
        (void)snprintf(name, sizeof name, " \"%.*s\"", TT_STR_ARG(request->name));
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%.*s%s%.*s%s is forbidden: User \"%.*s\" cannot %s resource \"%.*s%s%.*s\" in "
                   "API group \"%.*s\" %s%s",
                   TT_STR_ARG(request->resource), dot, TT_STR_ARG(request->group), name,
                   TT_STR_ARG(subject->user), tt_verb_name(request->verb),
                   TT_STR_ARG(request->resource), slash, TT_STR_ARG(request->subresource),
                   TT_STR_ARG(request->group), scope, cause);
}

bool tt_auth_allows(const struct tt_subject *subject, const struct tt_rbac_request *attributes,
                    const struct tt_auth_basis *basis, struct tt_rbac_grant *ret_rows)
{
    struct tt_auth_request request = {.access = TT_ACCESS_RESOURCE,
                                      .group = attributes->group,
                                      .resource = attributes->resource,
                                      .subresource = attributes->subresource,
                                      .ns = attributes->ns,
                                      .name = attributes->name};
    struct tt_auth_grant grant = {0};
    bool is_allowed;
    bool is_routed = attributes->path.len == 0 && tt_verb_parse(attributes->verb, &request.verb);
    /* A routed request cannot express every_name, and would match resourceNames: [""]. */
    if (is_routed &&
        (!attributes->every_name || !tt_auth_uses_rbac(subject) || is_self_review(&request))) {
        is_allowed = resource_allowed(subject, &request, basis, &grant);
    } else {
        is_allowed = subject->kind == TT_SUBJECT_USER &&
                     user_allowed(subject, attributes, basis->rbac, &grant);
    }
    *ret_rows = grant.rows;
    return is_allowed;
}

int tt_authorize(const struct tt_subject *subject, const struct tt_auth_request *request,
                 const struct tt_auth_basis *basis, struct tt_auth_grant *ret_grant,
                 struct tt_err *err)
{
    TT_ASSERT(subject->kind < TT_SUBJECT_KIND_COUNT);
    TT_ASSERT(request->verb < TT_VERB_COUNT);
    struct tt_auth_grant grant = {0};
    if (!allowed(subject, request, basis, &grant)) {
        return forbid(subject, request, err);
    }
    /* A node without any other permission must still learn which servers are revoked. */
    bool is_exempt = request->access == TT_ACCESS_PUBLIC || request->access == TT_ACCESS_REVOKED ||
                     basis->version == NULL;
    int r = is_exempt ? TT_OK
                      : tt_check_node_owner(basis->version, subject->node, subject->owner,
                                            subject->owner_revision, err);
    if (r != TT_OK) {
        return r;
    }
    if (ret_grant) {
        *ret_grant = grant;
    }
    return TT_OK;
}
