/* Scans the RoleBindings of a namespace until one belongs to a tenant. */
#include "reconciler/engine/tenants/tenants.h"

#include "base/service_account.h"
#include "model/kinds/core/quota_usage.h"

enum { SCRATCH_CHUNK = 4 << 10 };

struct search {
    struct tt_pass *pass;               /* borrowed */
    const struct tt_identity *identity; /* borrowed */
    struct tt_inventory_index *rows;    /* borrowed */
};

static bool is_identity(yyjson_val *subject, const struct tt_identity *identity)
{
    struct tt_str kind = tt_json_get_str(subject, "kind"), name = tt_json_get_str(subject, "name");
    struct tt_str account_ns, account;
    if (identity->deputy == NULL) {
        return false;
    }
    struct tt_str user = identity->deputy->subject.user;
    if (!tt_str_eq_c(kind, "ServiceAccount")) {
        return tt_str_eq_c(kind, "User") && tt_str_eq(name, user);
    }
    return tt_service_account_parse(user, &account_ns, &account) && tt_str_eq(name, account) &&
           tt_str_eq(tt_json_get_str(subject, "namespace"), account_ns);
}

/* Reports whether the binding has a subject other than the identity, and other than a
 * ServiceAccount if `skips_accounts`. */
static bool has_other_subject(yyjson_val *binding, const struct tt_identity *identity,
                              bool skips_accounts)
{
    yyjson_val *subject;
    size_t i, count;
    yyjson_arr_foreach(yyjson_obj_get(binding, "subjects"), i, count, subject)
    {
        if (!is_identity(subject, identity) &&
            !(skips_accounts && tt_str_eq_c(tt_json_get_str(subject, "kind"), "ServiceAccount"))) {
            return true;
        }
    }
    return false;
}

bool tt_binding_admits_tenant(yyjson_val *binding, const struct tt_identity *identity)
{
    /* An expression can produce any subjects. */
    return yyjson_is_str(yyjson_obj_get(binding, "subjects")) ||
           has_other_subject(binding, identity, !tt_quota_binds_tenant(binding));
}

/* Returns TT_EEXISTS for the binding of a tenant. */
static int visit_binding(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    const struct search *search = ctx;
    if (tt_binding_admits_tenant(view->root, search->identity)) {
        return TT_EEXISTS;
    }
    if (!has_other_subject(view->root, search->identity, false)) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    struct tt_inventory found = {0};
    int r =
        tt_inventory_find(search->pass->version, scratch, search->rows, &view->ref, &found, err);
    return r == TT_OK && found.count == 0 ? TT_EEXISTS : r;
}

bool tt_pass_has_tenants(struct tt_pass *pass, struct tt_str ns, const struct tt_identity *identity,
                         struct tt_inventory_index *rows)
{
    const struct tt_object_ref bindings = {
        .group = TT_STR("rbac.authorization.k8s.io"), .resource = TT_STR("rolebindings"), .ns = ns};
    struct search search = {pass, identity, rows};
    return tt_pass_each(pass, &bindings, visit_binding, &search, NULL) != TT_OK;
}
