/* Pauses a resource while a user who chose the destination of its argumentSecrets may not get
 * them (ADR 0899).
 *
 * A pause has a condition of its own and leaves Ready unchanged, because a Stack would otherwise
 * treat it as a failure and roll back. */
#include "model/stack/provider/plan.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/terraform/resource.h"

static int authorize_secret(const struct resource_pass *res, struct tt_identity *identity,
                            const char *field, struct tt_str name, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), res->view.ref.ns, name};
    return !identity->is_restricted || admission_allows_verb(&identity->admission, "get", &ref)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "%s requires permission to get secrets \"%.*s\"",
                         field, TT_STR_ARG(name));
}

/* Checks that `author`, which may be NULL, may get the Secrets that the resource still reads. */
static int authorize(const struct resource_pass *res, yyjson_val *author,
                     struct tt_identity *ret_identity, struct tt_err *err)
{
    yyjson_val *secrets = tt_json_get(res->view.root, "spec.argumentSecrets");
    struct tt_str import = resource_import_secret(res);
    /* The deletion of a namespace removes its RoleBindings, and must not wait for them. */
    bool is_exempt = res->state.is_deleting || (yyjson_arr_size(secrets) == 0 && import.len == 0);
    int r = tt_pass_author(res->pass, res->rbac, is_exempt ? NULL : author, ret_identity, err);
    if (r == TT_OK && import.len > 0) {
        r = authorize_secret(res, ret_identity, "spec.importSecret", import, err);
    }
    yyjson_arr_iter all = yyjson_arr_iter_with(secrets);
    for (yyjson_val *one; r == TT_OK && (one = yyjson_arr_iter_next(&all)) != NULL;) {
        r = authorize_secret(res, ret_identity, "spec.argumentSecrets",
                             tt_json_get_str(one, "secret"), err);
    }
    return r;
}

int resource_check_author(struct resource_pass *res, bool *ret_waits, struct tt_err *err)
{
    yyjson_val *author = tt_json_get(res->view.root, TT_SECRETS_AUTHOR);
    yyjson_arr_iter earlier = yyjson_arr_iter_with(yyjson_obj_get(author, TT_SECRETS_EARLIER));
    struct tt_identity identity;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = authorize(res, author, &identity, &cause);
    while (r == TT_OK && (author = yyjson_arr_iter_next(&earlier)) != NULL) {
        r = authorize(res, author, &identity, &cause);
    }
    struct tt_str message = r == TT_OK ? TT_STR("") : tt_pass_pause(res->pass, &identity, &cause);
    bool is_changed = false;
    if (!tt_pass_set_paused(res->pass, &res->view, &res->object, message, &is_changed)) {
        return TT_TOO_LARGE(err, "the resource status");
    }
    *ret_waits = is_changed || message.len > 0; /* the update requeues the key */
    return is_changed ? tt_pass_update_status(res->pass, &res->view, &res->object, err) : TT_OK;
}
