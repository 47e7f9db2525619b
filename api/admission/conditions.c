#include "api/admission/conditions.h"

#include "api/admission/deputy.h"
#include "api/admission/review_text.h"

int tt_conditions_read(struct tt_arena *arena, yyjson_val *list, enum tt_expression_variable place,
                       struct tt_conditions *ret_conditions, struct tt_err *err)
{
    size_t count = yyjson_arr_size(list), i, n;
    yyjson_val *condition;
    struct tt_cel **items = count > 0 ? tt_arena_alloc(arena, count * sizeof *items) : NULL;
    int r = TT_OK;
    if (count > 0 && items == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "too many match conditions");
    }
    yyjson_arr_foreach(list, i, n, condition)
    {
        r = r ? r
              : tt_expression_compile(arena, tt_json_get_str(condition, "expression"), place,
                                      TT_CEL_BOOL, &items[i], err);
    }
    *ret_conditions = (struct tt_conditions){.items = items, .list = list, .count = count};
    for (i = 0; r == TT_OK && i < count; i++) {
        ret_conditions->variables |= tt_cel_variables(items[i]);
    }
    return r;
}

/* Checks a permission of a ServiceAccount or of the writer. A controller that acts on behalf of a
 * user has that user's permissions, so that a Stack cannot be used to pass the check. */
static bool is_allowed(const struct tt_cel_access *access)
{
    struct tt_admission *admission = access->ctx;
    const struct tt_deputy *deputy = admission->subject == NULL ? admission->deputy : NULL;
    const struct tt_subject *subject = deputy != NULL ? &deputy->subject : admission->subject;
    const struct tt_str *attributes = access->attributes;
    const struct tt_rbac_request request = {.verb = attributes[TT_CEL_ACCESS_VERB],
                                            .group = attributes[TT_CEL_ACCESS_GROUP],
                                            .resource = attributes[TT_CEL_ACCESS_RESOURCE],
                                            .subresource = attributes[TT_CEL_ACCESS_SUBRESOURCE],
                                            .ns = attributes[TT_CEL_ACCESS_NAMESPACE],
                                            .name = attributes[TT_CEL_ACCESS_NAME],
                                            .path = attributes[TT_CEL_ACCESS_PATH]};
    struct tt_auth_basis basis = {admission->version,
                                  deputy != NULL ? deputy->rbac : admission->rbac};
    struct tt_rbac_grant rows;
    if (access->has_account) {
        subject = tt_deputy_account(admission->arena, attributes[TT_CEL_ACCESS_ACCOUNT_NAMESPACE],
                                    attributes[TT_CEL_ACCESS_ACCOUNT]);
    }
    if (subject == NULL) {
        return !access->has_account;
    }
    /* A controller that writes on its own behalf has no index. */
    struct tt_rbac *own =
        access->has_account && basis.rbac == NULL ? tt_rbac_new(admission->version) : NULL;
    basis.rbac = own != NULL ? own : basis.rbac;
    bool allows = tt_auth_allows(subject, &request, &basis, &rows);
    tt_rbac_unref(own);
    return allows;
}

static void set_authorizer(struct tt_evaluation *evaluation, struct tt_admission *admission,
                           const struct tt_review *review)
{
    evaluation->access =
        (struct tt_cel_access){.attributes = {[TT_CEL_ACCESS_GROUP] = review->kind->group,
                                              [TT_CEL_ACCESS_RESOURCE] = review->kind->plural,
                                              [TT_CEL_ACCESS_SUBRESOURCE] = review->subresource,
                                              [TT_CEL_ACCESS_NAMESPACE] = review->ns,
                                              [TT_CEL_ACCESS_NAME] = review->name},
                               .is_allowed = is_allowed,
                               .ctx = admission};
    evaluation->values[TT_EXPRESSION_AUTHORIZER] =
        (struct tt_cel_value){.type = TT_CEL_AUTHORIZER, .access = &evaluation->access};
}

void tt_evaluation_begin(struct tt_evaluation *evaluation, struct tt_admission *admission,
                         const struct tt_review *review, const struct tt_kind *as)
{
    *evaluation = (struct tt_evaluation){.admission = admission,
                                         .review = review,
                                         .as = as,
                                         .arena = admission->arena,
                                         .budget = &admission->reviews->budget};
    evaluation->values[TT_EXPRESSION_OBJECT] = tt_cel_json(review->object);
    evaluation->values[TT_EXPRESSION_OLD_OBJECT] = tt_cel_json(review->old);
    set_authorizer(evaluation, admission, review);
}

static int load_request(struct tt_evaluation *evaluation, struct tt_err *err)
{
    const struct review_request request = {.review = evaluation->review, .as = evaluation->as};
    yyjson_mut_val *attributes = review_attributes(&request, evaluation->admission);
    evaluation->values[TT_EXPRESSION_REQUEST] = tt_cel_json(attributes);
    return attributes != NULL ? TT_OK : TT_TOO_LARGE(err, "the request");
}

static int load_namespace(struct tt_evaluation *evaluation, struct tt_err *err)
{
    yyjson_val *root = NULL;
    yyjson_mut_doc *doc = NULL;
    int r = tt_review_namespace(evaluation->admission, evaluation->review, &root, err);
    if (r == TT_OK && root != NULL) {
        r = tt_json_mutable(evaluation->arena, root, &doc, err);
        evaluation->values[TT_EXPRESSION_NAMESPACE] =
            tt_cel_json(r ? NULL : yyjson_mut_doc_get_root(doc));
    }
    return r;
}

static bool is_missing(const struct tt_evaluation *evaluation, uint32_t variables,
                       enum tt_expression_variable variable)
{
    return (variables >> variable & 1) != 0 && evaluation->values[variable].type == TT_CEL_NULL;
}

int tt_evaluation_load(struct tt_evaluation *evaluation, uint32_t variables, struct tt_err *err)
{
    int r = is_missing(evaluation, variables, TT_EXPRESSION_REQUEST) ? load_request(evaluation, err)
                                                                     : TT_OK;
    return r == TT_OK && evaluation->review->ns.len > 0 &&
                   is_missing(evaluation, variables, TT_EXPRESSION_NAMESPACE)
               ? load_namespace(evaluation, err)
               : r;
}

int tt_evaluation_run(const struct tt_evaluation *evaluation, const struct tt_cel *cel,
                      struct tt_cel_value *ret_value, struct tt_err *err)
{
    const struct tt_cel_run run = {
        .arena = evaluation->arena, .values = evaluation->values, .budget = evaluation->budget};
    return tt_cel_eval(cel, &run, ret_value, err);
}

int tt_evaluate_bool(const struct tt_evaluation *evaluation, const struct tt_cel *cel,
                     bool *ret_result, struct tt_err *err)
{
    struct tt_cel_value value = {.type = TT_CEL_NULL};
    int r = tt_evaluation_run(evaluation, cel, &value, err);
    *ret_result = r == TT_OK && value.type == TT_CEL_BOOL && value.truth;
    return r == TT_OK && value.type != TT_CEL_BOOL
               ? TT_FAIL(err, TT_EINVALID, "the result is not a boolean")
               : r;
}

int tt_conditions_match(const struct tt_conditions *conditions,
                        const struct tt_evaluation *evaluation, bool *ret_matches,
                        struct tt_err *err)
{
    int failed = TT_OK;
    *ret_matches = true;
    for (size_t i = 0; i < conditions->count; i++) {
        struct tt_err why __attribute__((uninitialized));
        bool truth;
        tt_err_init(&why);
        int r = tt_evaluate_bool(evaluation, conditions->items[i], &truth, &why);
        if (r == TT_OK && !truth) {
            *ret_matches = false;
            return TT_OK;
        }
        if (r) {
            yyjson_val *name = yyjson_obj_get(yyjson_arr_get(conditions->list, i), "name");
            failed = TT_FAIL(err, r, "condition '%.*s': %s", TT_STR_ARG(tt_json_str_of(name)),
                             tt_err_cause(&why));
        }
    }
    return failed;
}
