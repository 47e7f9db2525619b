/* Each method returns a copy of the permission with one more attribute, and check() asks the
 * host. */
#include "lib/cel/authorizer.h"

#include "lib/cel/function.h"

enum { CHECK_COST = 2000 };

/* Sets *ret to `type`, with a copy of `access`. */
static int wrap(struct cel_run *run, enum tt_cel_type type, const struct tt_cel_access *access,
                struct tt_cel_value *ret)
{
    struct tt_cel_access *copy = tt_arena_alloc(run->arena, sizeof *copy);
    if (copy == NULL) {
        return cel_out_of_memory(run);
    }
    *copy = *access;
    *ret = (struct tt_cel_value){.type = type, .access = copy};
    return TT_OK;
}

/* Implements group and path, which discard the attributes of the request's resource. */
static int fn_begin(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_cel_access access = *call->args[0].access;
    bool is_path = call->variant == TT_CEL_ACCESS_PATH;
    if (is_path && tt_str_trim(call->args[1].text).len == 0) {
        return cel_fail(call->run, "path must not be empty");
    }
    for (size_t i = 0; i < TT_CEL_ACCESS_VERB; i++) {
        access.attributes[i] = TT_STR("");
    }
    access.attributes[call->variant] = call->args[1].text;
    return wrap(call->run, is_path ? TT_CEL_PATH_CHECK : TT_CEL_GROUP_CHECK, &access, ret);
}

static int fn_service_account(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_cel_access access = *call->args[0].access;
    access.has_account = true;
    access.attributes[TT_CEL_ACCESS_ACCOUNT_NAMESPACE] = call->args[1].text;
    access.attributes[TT_CEL_ACCESS_ACCOUNT] = call->args[2].text;
    return wrap(call->run, TT_CEL_AUTHORIZER, &access, ret);
}

static int fn_set(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_cel_access access = *call->args[0].access;
    if (call->variant == TT_CEL_ACCESS_RESOURCE && tt_str_trim(call->args[1].text).len == 0) {
        return cel_fail(call->run, "resource must not be empty");
    }
    access.attributes[call->variant] = call->args[1].text;
    return wrap(call->run, TT_CEL_RESOURCE_CHECK, &access, ret);
}

static int fn_check(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_cel_access access = *call->args[0].access;
    int r = cel_spend(call->run, CHECK_COST);
    access.attributes[TT_CEL_ACCESS_VERB] = call->args[1].text;
    *ret = (struct tt_cel_value){.type = TT_CEL_DECISION};
    ret->truth = r == TT_OK && access.is_allowed(&access);
    return r;
}

/* Implements allowed and, with variant 0, errored: authorization is local and cannot fail. */
static int fn_outcome(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_bool(call->variant == 1 && call->args[0].truth);
    return TT_OK;
}

/* Implements reason and, with variant 0, error. */
static int fn_explanation(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = tt_cel_text(call->variant == 1 && call->args[0].truth ? TT_STR("allowed") : TT_STR(""));
    return TT_OK;
}

const struct cel_function cel_authorizer_functions[] = {
    {"path", ".Zs:P", fn_begin, TT_CEL_ACCESS_PATH, CEL_COST_FIXED},
    {"group", ".Zs:G", fn_begin, TT_CEL_ACCESS_GROUP, CEL_COST_FIXED},
    {"serviceAccount", ".Zss:Z", fn_service_account, 0, CEL_COST_FIXED},
    {"resource", ".Gs:R", fn_set, TT_CEL_ACCESS_RESOURCE, CEL_COST_FIXED},
    {"subresource", ".Rs:R", fn_set, TT_CEL_ACCESS_SUBRESOURCE, CEL_COST_FIXED},
    {"namespace", ".Rs:R", fn_set, TT_CEL_ACCESS_NAMESPACE, CEL_COST_FIXED},
    {"name", ".Rs:R", fn_set, TT_CEL_ACCESS_NAME, CEL_COST_FIXED},
    {"fieldSelector", ".Rs:R", fn_set, TT_CEL_ACCESS_SELECTOR, CEL_COST_FIXED},
    {"labelSelector", ".Rs:R", fn_set, TT_CEL_ACCESS_SELECTOR, CEL_COST_FIXED},
    {"check", ".Ps:D", fn_check, 0, CEL_COST_FIXED},
    {"check", ".Rs:D", fn_check, 0, CEL_COST_FIXED},
    {"allowed", ".D:b", fn_outcome, 1, CEL_COST_FIXED},
    {"errored", ".D:b", fn_outcome, 0, CEL_COST_FIXED},
    {"reason", ".D:s", fn_explanation, 1, CEL_COST_FIXED},
    {"error", ".D:s", fn_explanation, 0, CEL_COST_FIXED},
    {.name = NULL},
};
