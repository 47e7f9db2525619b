/* Pauses a resource while the user who chose the destination of its argumentSecrets may not get
 * them (ADR 0899).
 *
 * A pause has a condition of its own and leaves Ready unchanged, because a Stack would otherwise
 * treat it as a failure and roll back. */
#include "model/stack/provider/plan.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/terraform/resource.h"

static int authorize_secrets(const struct resource_pass *res, struct tt_identity *identity,
                             struct tt_err *err)
{
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(res->view.root, "spec.argumentSecrets"));
    for (yyjson_val *one; identity->is_restricted && (one = yyjson_arr_iter_next(&all)) != NULL;) {
        const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), res->view.ref.ns,
                                          tt_json_get_str(one, "secret")};
        if (!admission_allows_verb(&identity->admission, "get", &ref)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "spec.argumentSecrets requires permission to get secrets \"%.*s\"",
                           TT_STR_ARG(ref.name));
        }
    }
    return TT_OK;
}

int resource_check_author(struct resource_pass *res, bool *ret_waits, struct tt_err *err)
{
    yyjson_val *author = tt_json_get(res->view.root, TT_SECRETS_AUTHOR);
    struct tt_identity identity;
    struct tt_err cause;
    tt_err_init(&cause);
    /* The deletion of a namespace removes its RoleBindings, and must not wait for them. */
    int r = tt_pass_author(res->pass, res->rbac, res->state.is_deleting ? NULL : author, &identity,
                           &cause);
    if (r == TT_OK) {
        r = authorize_secrets(res, &identity, &cause);
    }
    struct tt_str message = r == TT_OK ? TT_STR("") : tt_pass_pause(res->pass, &identity, &cause);
    bool is_changed = false;
    if (!tt_pass_set_paused(res->pass, &res->view, &res->object, message, &is_changed)) {
        return TT_TOO_LARGE(err, "the resource status");
    }
    *ret_waits = is_changed || message.len > 0; /* the update requeues the key */
    return is_changed ? tt_pass_update_status(res->pass, &res->view, &res->object, err) : TT_OK;
}
