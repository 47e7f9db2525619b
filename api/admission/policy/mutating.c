/* Each mutation sees the result of the previous one. Exceptions are looked up only if a policy has
 * changed or rejected the object, and then undo its effect.
 *
 * Failure: with failurePolicy Ignore, only the failed mutation is skipped. */
#include "api/admission/policy/mutating.h"

#include "api/admission/context.h"
#include "api/admission/reviews/equivalent.h"
#include "api/admission/reviews/redact.h"
#include "model/kinds/policy/mutation.h"

static void set_root(struct tt_mutating *mutating, yyjson_mut_val *root)
{
    mutating->review->doc = mutating->object->doc;
    mutating->review->object = mutating->object->root = root;
    yyjson_mut_doc_set_root(mutating->object->doc, root);
}

static bool ignores_failures(const struct tt_policy *policy)
{
    return tt_str_eq_c(tt_json_get_str(policy->spec, "failurePolicy"), "Ignore");
}

static int run_mutations(struct tt_mutating *mutating, const struct tt_policy_binding *binding,
                         const struct tt_kind *as, struct tt_err *err)
{
    const struct tt_policy *policy = binding->policy;
    struct tt_object *object = mutating->object;
    struct tt_evaluation evaluation;
    bool applies = false;
    tt_evaluation_begin(&evaluation, mutating->admission, mutating->review, as);
    int r = admission_policy_prepare(mutating->admission, binding, mutating->review, &evaluation,
                                     &applies, err);
    for (size_t i = 0; r == TT_OK && applies && i < policy->rule_count; i++) {
        if (object->root != mutating->review->object) {
            set_root(mutating, object->root);
            evaluation.values[TT_EXPRESSION_OBJECT] = tt_cel_json(object->root);
            if ((r = admission_policy_variables(policy, &evaluation, err)) != TT_OK) {
                return r;
            }
        }
        const struct tt_cel_run run = {
            .arena = evaluation.arena, .values = evaluation.values, .budget = evaluation.budget};
        r = tt_mutation_apply(policy->rules[i].root, policy->rules[i].expression, &run, object,
                              err);
        r = r != TT_OK && ignores_failures(policy) ? TT_OK : r;
    }
    return r;
}

static void note(const struct tt_mutating *mutating, const char *before,
                 const struct tt_policy *policy, const char *after)
{
    if (mutating->notes_changes) {
        tt_issues_add(mutating->admission->reviews->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "%sMutatingAdmissionPolicy '%.*s'%s", before, TT_STR_ARG(policy->name),
                      after);
    }
}

static int reject(const struct tt_mutating *mutating, const struct tt_policy_binding *binding,
                  const struct tt_err *why, struct tt_err *err)
{
    struct tt_arena *arena = mutating->admission->arena;
    struct tt_str cause =
        admission_redact(mutating->admission, mutating->review, tt_str_c(tt_err_cause(why)));
    const char *text = tt_arena_printf(
        arena,
        "%s is forbidden: MutatingAdmissionPolicy '%.*s' with binding '%.*s' denied request: %.*s",
        admission_title(mutating->object, arena), TT_STR_ARG(binding->policy->name),
        TT_STR_ARG(binding->name), TT_STR_ARG(cause));
    return admission_reject(mutating->admission, TT_EFORBIDDEN, text, err);
}

/* Handles a binding that has matched, for an object in the version `as`. */
static int mutate(struct tt_mutating *mutating, const struct tt_policy_binding *binding,
                  const struct tt_kind *as, struct tt_err *err)
{
    const struct tt_review original = *mutating->review;
    if (admission_policy_reads_unknown(binding, mutating->planned)) {
        mutating->is_incomplete = true;
        note(mutating, "", binding->policy, " depends on a value known after apply");
        return TT_OK;
    }
    struct tt_err why;
    tt_err_init(&why);
    bool has_failed =
        run_mutations(mutating, binding, as, &why) != TT_OK && !ignores_failures(binding->policy);
    if (!has_failed && mutating->object->root == original.object) {
        return TT_OK;
    }
    if (admission_policy_is_excepted(mutating->admission, binding->policy, &original)) {
        set_root(mutating, original.object);
        return TT_OK;
    }
    if (has_failed) {
        return reject(mutating, binding, &why, err);
    }
    set_root(mutating, mutating->object->root);
    mutating->changes++;
    note(mutating, "changed by ", binding->policy, "");
    return TT_OK;
}

/* Mutates a copy in the version `as`, and converts it back if the policy has changed it. */
static int mutate_converted(struct tt_mutating *mutating, const struct tt_policy_binding *binding,
                            const struct tt_kind *as, struct tt_err *err)
{
    struct tt_admission *admission = mutating->admission;
    if (mutating->planned != NULL || (as->conversion != NULL && !mutating->can_wait)) {
        mutating->is_incomplete = true;
        note(mutating, "", binding->policy, " was not evaluated: it is for another API version");
        return TT_OK;
    }
    struct tt_review review;
    struct tt_err why;
    tt_err_init(&why);
    int r = admission_present(admission, mutating->review, as, &review, &why);
    if (r != TT_OK) {
        return r == TT_EINTERNAL && ignores_failures(binding->policy)
                   ? TT_OK
                   : TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    struct tt_object object = {
        .kind = as, .arena = admission->arena, .doc = review.doc, .root = review.object};
    struct tt_mutating converted = {.admission = admission,
                                    .review = &review,
                                    .object = &object,
                                    .notes_changes = mutating->notes_changes};
    r = mutate(&converted, binding, as, err);
    if (r != TT_OK || converted.changes == 0) {
        return r;
    }
    mutating->changes++;
    r = admission_convert_back(admission, &object, mutating->object, err);
    set_root(mutating, mutating->object->root);
    return r;
}

static int run_binding(struct tt_mutating *mutating, const struct tt_policy_binding *binding,
                       struct tt_err *err)
{
    const struct tt_kind *as = NULL;
    int r = admission_policy_match(mutating->admission, binding, mutating->review, &as, err);
    if (r != TT_OK || as == NULL) {
        return r;
    }
    if (mutating->is_prediction && as->conversion != NULL) {
        as = mutating->review->kind; /* correct for the fields that both versions have */
    }
    return admission_needs_conversion(mutating->review, as)
               ? mutate_converted(mutating, binding, as, err)
               : mutate(mutating, binding, as, err);
}

/* Reports whether a controller is writing a record that it later compares with its source. A
 * Deployment, for example, would not recognize a mutated ReplicaSet and would create another. A
 * ReplicaSet that a controller writes on behalf of a user, as in a Stack, is not such a record. */
static bool is_controller_record(const struct tt_mutating *mutating)
{
    const struct tt_kind *kind = mutating->object->kind;
    return mutating->admission->subject == NULL && kind->schema == NULL &&
           ((tt_str_eq_c(kind->kind, "ReplicaSet") && mutating->admission->deputy == NULL) ||
            tt_str_eq_c(kind->kind, "ControllerRevision") ||
            tt_str_eq_c(kind->kind, "StackRevision") || tt_str_eq_c(kind->kind, "Approval")) &&
           tt_json_mut_get(mutating->object->root, "metadata.ownerReferences") != NULL;
}

int tt_mutating_round(struct tt_mutating *mutating, struct tt_err *err)
{
    const struct tt_policies *policies = &mutating->admission->reviews->webhooks->mutating;
    bool is_first = mutating->seen == NULL;
    if (policies->binding_count == 0 || is_controller_record(mutating)) {
        return TT_OK;
    }
    if (is_first) {
        mutating->seen = tt_arena_alloc(mutating->admission->arena,
                                        policies->binding_count * sizeof *mutating->seen);
    }
    size_t *seen = mutating->seen;
    int r = seen != NULL ? TT_OK : TT_TOO_LARGE(err, "the request");
    set_root(mutating, mutating->object->root);
    for (const struct tt_policy_binding *binding = policies->bindings;
         r == TT_OK && binding != NULL; binding = binding->next, seen++) {
        if (is_first || (*seen != mutating->changes &&
                         tt_str_eq_c(tt_json_get_str(binding->policy->spec, "reinvocationPolicy"),
                                     "IfNeeded"))) {
            r = run_binding(mutating, binding, err);
            *seen = mutating->changes;
        }
    }
    return r;
}

bool tt_mutating_predict(const struct tt_admission *context, const struct tt_webhooks *webhooks,
                         struct tt_object *object, const struct tt_object *old, uint64_t *cost)
{
    struct tt_reviews reviews = {0};
    struct tt_admission admission = {.version = context->version,
                                     .arena = object->arena,
                                     .subject = context->subject,
                                     .deputy = context->deputy,
                                     .rbac = context->rbac,
                                     .kinds = context->kinds,
                                     .reviews = &reviews,
                                     .now_ms = context->now_ms};
    struct tt_review review = {.operation = old != NULL ? TT_REVIEW_UPDATE : TT_REVIEW_CREATE,
                               .kind = object->kind,
                               .ns = tt_object_namespace(object),
                               .name = tt_object_name(object),
                               .old = old != NULL ? old->root : NULL};
    struct tt_mutating mutating = {
        .admission = &admission, .review = &review, .object = object, .is_prediction = true};
    tt_reviews_begin(&reviews, webhooks);
    uint64_t budget = reviews.budget;
    int r = tt_mutating_round(&mutating, NULL);
    if (r == TT_OK) {
        r = tt_mutating_round(&mutating, NULL);
    }
    *cost += budget - reviews.budget;
    return r == TT_OK && mutating.changes > 0;
}
