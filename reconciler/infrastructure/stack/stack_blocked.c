/* A blocked Stack has a row {"policies": [PLANPOLICY]} with the fallback of each blocking policy.
 * The row outlives edits of the Stack, which may be unrelated to the blocked change. */
#include "reconciler/infrastructure/stack/stack_blocked.h"

#include "lib/json/build.h"
#include "model/stack/settled.h"
#include "reconciler/infrastructure/stack/stack_policy.h"

#define TABLE TT_STR(STACK_BLOCKED_TABLE)

static int append_fallback(const struct tt_plan_subject *subject, yyjson_val *fallback,
                           struct tt_plan_policy **link, struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(fallback, "metadata.name");
    bool is_exempt = false;
    for (; *link != NULL; link = &(*link)->next) {
        if (tt_str_eq(tt_json_get_str((*link)->root, "metadata.name"), name)) {
            return TT_OK;
        }
    }
    int r = tt_plan_is_exempt(subject, fallback, &is_exempt, err);
    if (r != TT_OK || is_exempt) {
        return r;
    }
    if ((*link = tt_arena_alloc(subject->arena, sizeof **link)) == NULL) {
        return TT_TOO_LARGE(err, "the list of PlanPolicies");
    }
    **link = (struct tt_plan_policy){.root = fallback};
    return TT_OK;
}

int stack_add_fallback_policies(struct tt_pass *pass, const struct tt_plan_subject *subject,
                                struct tt_plan_policy **policies, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    yyjson_doc *doc = NULL;
    yyjson_val *fallback;
    size_t i, n;
    TT_AUTO_BUF struct tt_buf id;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_settled_id(&subject->stack, &id);
    int r = tt_pass_row(pass, TABLE, tt_buf_view(&id), &row, err);
    if (r == TT_OK && row != NULL) {
        r = tt_json_read(subject->arena, row->value.bytes, &doc, err);
    }
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(doc), "policies"), i, n, fallback)
    {
        r = r ? r : append_fallback(subject, fallback, policies, err);
    }
    return r;
}

/* Builds the fallback of a policy. It has no generation, so its Approval has another name. */
static yyjson_mut_val *build_fallback(yyjson_mut_doc *doc, yyjson_val *policy)
{
    return TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, uid: %}, spec: {action: %, approvers: %?,"
        " validations: [{expression: %, message: %}]}}",
        TT_IN(tt_json_get_str(policy, "metadata.name")),
        TT_IN(tt_json_get_str(policy, "metadata.uid")), TT_IN("RequireApproval"),
        TT_IN(tt_json_get(policy, "spec.approvers")),
        TT_IN("plan.summary.delete + plan.summary.replace == 0"),
        TT_IN("the policy was deleted or stopped selecting the stack while it blocked a plan "
              "that deletes or replaces objects"));
}

int stack_record_blocking_policies(struct tt_pass *pass, const struct tt_plan_subject *subject,
                                   const struct tt_plan_policy *policies, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, TT_OBJECT_SIZE_MAX);
    tt_settled_id(&subject->stack, &id);
    if (policies == NULL) {
        return tt_pass_remove_row(pass, TABLE, tt_buf_view(&id), err);
    }
    yyjson_mut_doc *doc = tt_json_new(subject->arena);
    yyjson_mut_val *list = yyjson_mut_arr(doc),
                   *row = TT_JSON_BUILD(doc, "{policies: %}", TT_IN(list));
    bool ok = row != NULL;
    for (const struct tt_plan_policy *p = policies; ok && p != NULL; p = p->next) {
        ok = p->violation.len == 0 || tt_plan_policy_does(p, "Warn") ||
             yyjson_mut_arr_append(list, build_fallback(doc, p->root));
    }
    if (!ok) {
        return TT_TOO_LARGE(err, "the list of PlanPolicies");
    }
    tt_json_mut_write(&json, row);
    const struct tt_item *stored = NULL;
    int r = tt_pass_row(pass, TABLE, tt_buf_view(&id), &stored, err);
    return r != TT_OK || (stored != NULL && tt_str_eq(stored->value.bytes, tt_buf_view(&json)))
               ? r
               : tt_pass_put_row(pass, TABLE, tt_buf_view(&id), &json, err);
}
