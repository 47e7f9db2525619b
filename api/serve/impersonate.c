/* Implements Impersonate-User, -Group, -Uid and -Extra-KEY: the request is authorized as another
 * user.
 *
 * Happy path: the headers become a subject and a list of claims. The real caller must be allowed to
 * impersonate each user, group, uid and extra value. The claims are checked with every
 * authorization of the request (api_authorize), so revoking the permission to impersonate takes
 * effect like any other revocation. Failure: headers without a user are rejected, and no header is
 * ignored.
 *
 * Source: Kubernetes, "User impersonation". */
#include "api/serve/audit/event.h"
#include "api/serve/worker.h"
#include "base/service_account.h"

enum { CLAIMS_MAX = 64, ROWS_MAX = 16 };

struct api_claims {
    struct tt_subject real;                   /* the authenticated caller */
    struct tt_rbac_request items[CLAIMS_MAX]; /* permissions that the caller needs */
    size_t count;
    struct tt_str account_ns;             /* of a ServiceAccount; otherwise "" */
    struct tt_str groups[CLAIMS_MAX + 3]; /* of the impersonated subject */
    uint32_t group_count;
    struct tt_subject_extra extra[CLAIMS_MAX]; /* of the impersonated subject */
    struct tt_str values[CLAIMS_MAX];          /* one per entry of extra */
    uint32_t extra_count;
    struct tt_compare rows[ROWS_MAX]; /* granted the claims at the last check */
    size_t row_count;
    bool is_granted; /* at the last check */
};

static bool claim(struct api_claims *claims, const char *group, const char *resource,
                  struct tt_str name)
{
    if (claims->count == CLAIMS_MAX) {
        return false;
    }
    claims->items[claims->count++] = (struct tt_rbac_request){.verb = TT_STR("impersonate"),
                                                              .group = tt_str_c(group),
                                                              .resource = tt_str_c(resource),
                                                              .subresource = TT_STR(""),
                                                              .ns = TT_STR(""),
                                                              .name = name};
    return true;
}

/* "system:serviceaccount:NS:NAME" is authorized as a ServiceAccount, not as a user. */
static bool claim_user(struct api_claims *claims, struct tt_str user)
{
    struct tt_str ns, name;
    if (!tt_service_account_parse(user, &ns, &name)) {
        return claim(claims, "", "users", user);
    }
    bool added = claim(claims, "", "serviceaccounts", name);
    claims->items[claims->count - 1].ns = ns;
    claims->account_ns = ns;
    return added;
}

static bool claim_extra(struct api_claims *claims, struct tt_str key, struct tt_str value)
{
    if (!claim(claims, "authentication.k8s.io", "userextras", value)) {
        return false;
    }
    claims->items[claims->count - 1].subresource = key;
    claims->values[claims->extra_count] = value;
    claims->extra[claims->extra_count] =
        (struct tt_subject_extra){key, &claims->values[claims->extra_count], 1};
    claims->extra_count++;
    return true;
}

/* Returns false for an unknown or duplicate header, or if there are too many. */
static bool parse_header(struct api_claims *claims, const struct tt_http_header *header,
                         struct tt_str *user, struct tt_str *uid)
{
    const struct tt_str extra = TT_STR("impersonate-extra-");
    if (tt_str_eq_c(header->name, "impersonate-user") && user->len == 0) {
        *user = header->value;
        return claim_user(claims, header->value);
    }
    if (tt_str_eq_c(header->name, "impersonate-uid") && uid->len == 0) {
        *uid = header->value;
        return claim(claims, "authentication.k8s.io", "uids", header->value);
    }
    if (tt_str_eq_c(header->name, "impersonate-group")) {
        claims->groups[claims->group_count++] = header->value;
        return claim(claims, "", "groups", header->value);
    }
    return tt_str_starts(header->name, extra) && header->name.len > extra.len &&
           claim_extra(claims, tt_str_skip(header->name, extra.len), header->value);
}

/* Adds the implicit groups of Kubernetes: those of a ServiceAccount, and system:authenticated. */
static bool add_groups(struct api_request *rq, struct api_claims *claims, struct tt_str user)
{
    struct tt_str implicit = TT_STR("system:authenticated");
    if (claims->group_count == 0 && claims->account_ns.len > 0) {
        char *own = tt_arena_printf(rq->arena, "system:serviceaccounts:%.*s",
                                    TT_STR_ARG(claims->account_ns));
        if (!own) {
            return false;
        }
        claims->groups[claims->group_count++] = TT_STR("system:serviceaccounts");
        claims->groups[claims->group_count++] = tt_str_c(own);
    }
    if (tt_str_eq_c(user, "system:anonymous")) {
        implicit = TT_STR("system:unauthenticated");
    }
    for (uint32_t i = 0; i < claims->group_count; i++) {
        if (tt_str_eq(claims->groups[i], implicit)) {
            return true;
        }
    }
    claims->groups[claims->group_count++] = implicit;
    return true;
}

int api_impersonate(struct api_request *rq, struct tt_err *err)
{
    const struct tt_http_repeated *at = rq->http->impersonation;
    struct tt_str user = TT_STR("");
    struct tt_str uid = TT_STR("");
    if (!at) {
        return TT_OK;
    }
    struct api_claims *claims = tt_arena_alloc(rq->arena, sizeof *claims);
    if (!claims) {
        return api_no_memory(err);
    }
    memset(claims, 0, sizeof *claims);
    claims->real = rq->subject;
    for (; at; at = at->next) {
        if (!parse_header(claims, &at->header, &user, &uid)) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "impersonation: header %.*s is unknown or duplicated, or there are more "
                           "than %d headers",
                           TT_STR_ARG(tt_str_head(at->header.name, 80)), CLAIMS_MAX);
        }
    }
    if (user.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "impersonation: groups, uid and extra require Impersonate-User");
    }
    if (!add_groups(rq, claims, user)) {
        return api_no_memory(err);
    }
    tt_subject_from_names(user, claims->groups, claims->group_count, &rq->subject);
    rq->subject.uid = uid;
    rq->subject.extra = claims->extra_count > 0 ? claims->extra : NULL;
    rq->subject.extra_count = claims->extra_count;
    rq->subject.impersonator = claims->real.actor;
    rq->subject.expires_ms = claims->real.expires_ms;
    rq->claims = claims;
    rq->uses_rbac = tt_auth_uses_rbac(&rq->subject) || tt_auth_uses_rbac(&claims->real);
    return TT_OK;
}

static int forbid(const struct api_claims *claims, const struct tt_rbac_request *item,
                  struct tt_err *err)
{
    if (claims->real.kind == TT_SUBJECT_ANONYMOUS) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "Unauthorized");
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%.*s \"%.*s\" is forbidden: User \"%.*s\" cannot impersonate resource "
                   "\"%.*s\" in API group \"%.*s\" %s%.*s%s",
                   TT_STR_ARG(item->resource), TT_STR_ARG(item->name),
                   TT_STR_ARG(claims->real.user), TT_STR_ARG(item->resource),
                   TT_STR_ARG(item->group),
                   item->ns.len > 0 ? "in the namespace \"" : "at the cluster scope",
                   TT_STR_ARG(item->ns), item->ns.len > 0 ? "\"" : "");
}

/* Returns false if the row limit is reached. */
static bool add_row(struct api_claims *claims, const struct tt_item *item)
{
    for (size_t i = 0; item && i < claims->row_count; i++) {
        if (tt_str_eq(claims->rows[i].key, item->key)) {
            return true;
        }
    }
    if (item && claims->row_count < ROWS_MAX) {
        claims->rows[claims->row_count++] = (struct tt_compare){item->key, item->mod_revision};
        return true;
    }
    return item == NULL;
}

int api_claims_authorize(struct api_claims *claims, const struct tt_auth_basis *basis,
                         struct tt_err *err)
{
    claims->row_count = 0;
    claims->is_granted = false;
    for (size_t i = 0; i < claims->count; i++) {
        struct tt_rbac_grant rows = {0};
        if (!tt_auth_allows(&claims->real, &claims->items[i], basis, &rows)) {
            return forbid(claims, &claims->items[i], err);
        }
        if (!add_row(claims, rows.binding) || !add_row(claims, rows.role) ||
            !add_row(claims, rows.part)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "the permissions to impersonate come from more than %d roles and "
                           "bindings: combine them into one",
                           ROWS_MAX);
        }
    }
    claims->is_granted = true;
    return TT_OK;
}

const struct tt_subject *api_claims_caller(const struct api_claims *claims, bool *ret_is_granted)
{
    *ret_is_granted = claims->is_granted;
    return &claims->real;
}

size_t api_claims_rows(const struct api_claims *claims, const struct tt_compare **ret_rows)
{
    *ret_rows = claims->rows;
    return claims->row_count;
}
