/* Pauses a resource while the user who chose the destination of its argumentSecrets may not get
 * them (ADR 0899).
 *
 * A pause has a condition of its own and leaves Ready unchanged, because a Stack would otherwise
 * treat it as a failure and roll back. */
#include "model/object/ready.h"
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

/* Finds the Stack that wrote the resource and still manages it. Returns false unless that Stack is
 * ready: until then, its current spec may no longer list the resource with these arguments. */
static bool find_ready_stack(const struct resource_pass *res, yyjson_val *writer,
                             struct tt_view *ret_stack)
{
    const struct tt_object_ref ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                      tt_json_get_str(writer, "namespace"),
                                      tt_json_get_str(writer, "name")};
    struct tt_str name = tt_stack_mark(res->view.root), ns;
    char missing[TT_MISSING_SIZE];
    return tt_str_cut(&name, '/', &ns) && tt_str_eq(ns, ref.ns) && tt_str_eq(name, ref.name) &&
           tt_pass_get(res->pass, &ref, ret_stack, NULL) == TT_OK && ret_stack->item != NULL &&
           tt_str_eq(tt_view_uid(ret_stack), tt_json_get_str(writer, "uid")) &&
           tt_object_is_ready(ref.group, TT_STR("Stack"), ret_stack->root, missing);
}

/* Returns the author's record for the current identity of the resource's Stack, if that identity
 * may get the Secrets, as after a takeover. Otherwise returns NULL. */
static yyjson_mut_val *stack_author(struct resource_pass *res)
{
    yyjson_val *writer = tt_json_get(res->view.root, TT_SECRETS_AUTHOR ".stack");
    yyjson_mut_doc *doc = res->object.doc;
    struct tt_identity identity;
    struct tt_view stack;
    if (writer == NULL || !find_ready_stack(res, writer, &stack) ||
        tt_pass_identity(res->pass, res->rbac, stack.ref.ns, stack.root, &identity, NULL) !=
            TT_OK ||
        identity.deputy == NULL || authorize_secrets(res, &identity, NULL) != TT_OK) {
        return NULL;
    }
    yyjson_mut_val *author = tt_deputy_author(&identity, doc);
    return author != NULL &&
                   tt_json_put(doc, author, TT_STR("stack"), yyjson_val_mut_copy(doc, writer))
               ? author
               : NULL;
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
    yyjson_mut_val *successor = r != TT_OK ? stack_author(res) : NULL;
    struct tt_str message =
        r == TT_OK || successor != NULL ? TT_STR("") : tt_pass_pause(res->pass, &identity, &cause);
    bool is_changed = successor != NULL;
    if ((is_changed &&
         !tt_json_set(res->object.doc, res->object.root, TT_SECRETS_AUTHOR, successor)) ||
        !tt_pass_set_paused(res->pass, &res->view, &res->object, message, &is_changed)) {
        return TT_TOO_LARGE(err, "the resource status");
    }
    *ret_waits = is_changed || message.len > 0; /* the update requeues the key */
    return is_changed ? tt_pass_update_status(res->pass, &res->view, &res->object, err) : TT_OK;
}
