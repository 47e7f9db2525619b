/* Processes the bindings in order. If a binding matches the request, its policy's variables are
 * evaluated, followed by its validations.
 *
 * Failure: an evaluation error rejects the request unless the policy's failurePolicy is Ignore. */
#include "api/admission/policies.h"

#include "api/admission/chain.h"
#include "api/admission/context.h"
#include "api/admission/policy/audit.h"
#include "api/admission/review.h"
#include "api/admission/reviews/equivalent.h"
#include "api/admission/reviews/redact.h"
#include "api/admission/seal.h"
#include "base/elided.h"
#include "model/kinds/policy/mutation.h"
#include "model/stack/policy/exceptions.h"
#include "model/stack/unknown.h"

/* ---- reading ---- */

bool tt_policies_is_key(struct tt_str key)
{
    return tt_str_starts(key, TT_STR(TT_WEBHOOKS_PREFIX "validatingadmissionpolic")) ||
           tt_str_starts(key, TT_STR(TT_WEBHOOKS_PREFIX "mutatingadmissionpolic"));
}

static void *alloc_zeroed(struct tt_arena *arena, size_t size, struct tt_err *err)
{
    void *found = tt_arena_alloc(arena, size > 0 ? size : 1);
    if (found != NULL) {
        memset(found, 0, size);
    } else {
        (void)TT_FAIL(err, TT_ETOOLARGE, "too many admission policies");
    }
    return found;
}

static int read_rule(struct tt_arena *arena, yyjson_val *root, struct tt_policy_rule *rule,
                     struct tt_err *err)
{
    struct tt_str message = tt_json_get_str(root, "messageExpression");
    rule->root = root;
    if (yyjson_obj_get(root, "patchType") != NULL) {
        return tt_expression_compile(arena, tt_mutation_expression(root), TT_EXPRESSION_ALL,
                                     TT_CEL_FAILED, &rule->expression, err);
    }
    int r = tt_expression_compile(arena, tt_json_get_str(root, "expression"), TT_EXPRESSION_ALL,
                                  TT_CEL_BOOL, &rule->expression, err);
    return r || message.len == 0 ? r
                                 : tt_expression_compile(arena, message, TT_EXPRESSION_ALL,
                                                         TT_CEL_STRING, &rule->message, err);
}

static uint32_t variables_of(const struct tt_policy *policy)
{
    uint32_t variables = policy->conditions.variables;
    for (size_t i = 0; i < policy->variable_count; i++) {
        variables |= tt_cel_variables(policy->variables[i]);
    }
    for (size_t i = 0; i < policy->rule_count; i++) {
        const struct tt_policy_rule *rule = &policy->rules[i];
        variables |= tt_cel_variables(rule->expression) |
                     (rule->message != NULL ? tt_cel_variables(rule->message) : 0);
    }
    return variables;
}

static int read_expressions(struct tt_policy *policy, struct tt_arena *arena, struct tt_err *err)
{
    yyjson_val *rules = yyjson_obj_get(policy->spec, "validations"), *item;
    yyjson_val *variables = yyjson_obj_get(policy->spec, "variables");
    size_t i, n;
    rules = rules != NULL ? rules : yyjson_obj_get(policy->spec, "mutations");
    policy->rule_count = yyjson_arr_size(rules);
    policy->variable_count = yyjson_arr_size(variables);
    policy->rules = alloc_zeroed(arena, policy->rule_count * sizeof *policy->rules, err);
    policy->variables =
        alloc_zeroed(arena, policy->variable_count * sizeof *policy->variables, err);
    int r = policy->rules != NULL && policy->variables != NULL ? TT_OK : TT_ETOOLARGE;
    yyjson_arr_foreach(variables, i, n, item)
    {
        r = r ? r
              : tt_expression_compile(arena, tt_json_get_str(item, "expression"), TT_EXPRESSION_ALL,
                                      TT_CEL_FAILED, &policy->variables[i], err);
    }
    yyjson_arr_foreach(rules, i, n, item)
    {
        r = r ? r : read_rule(arena, item, &policy->rules[i], err);
    }
    policy->reads = r == TT_OK ? variables_of(policy) : 0;
    return r;
}

static int read_policy(struct tt_policies *policies, struct tt_arena *arena, yyjson_val *root,
                       struct tt_err *err)
{
    struct tt_policy *policy = alloc_zeroed(arena, sizeof *policy, err);
    if (policy == NULL) {
        return TT_ETOOLARGE;
    }
    policy->name = tt_json_get_str(root, "metadata.name");
    policy->spec = yyjson_obj_get(root, "spec");
    policy->param_kind = yyjson_obj_get(policy->spec, "paramKind");
    int r = tt_filter_read(arena, yyjson_obj_get(policy->spec, "matchConstraints"), "resourceRules",
                           &policy->filter, err);
    if (r != TT_OK) {
        return r;
    }
    policy->next = policies->items;
    policies->items = policy;
    struct tt_err why;
    tt_err_init(&why);
    r = tt_conditions_read(arena, yyjson_obj_get(policy->spec, "matchConditions"),
                           TT_EXPRESSION_OF_POLICY, &policy->conditions, &why);
    r = r ? r : read_expressions(policy, arena, &why);
    /* Another version may have stored the policy. It fails only the requests that it matches. */
    if (r == TT_EINVALID) {
        policy->conditions.count = policy->rule_count = policy->variable_count = 0;
        policy->problem = tt_arena_printf(arena, "%s", tt_err_cause(&why));
    }
    return r == TT_OK || policy->problem != NULL ? TT_OK
                                                 : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

static int read_binding(struct tt_policies *policies, struct tt_arena *arena, yyjson_val *root,
                        struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(root, "spec");
    const struct tt_policy *policy = policies->items;
    while (policy != NULL && !tt_str_eq(policy->name, tt_json_get_str(spec, "policyName"))) {
        policy = policy->next;
    }
    if (policy == NULL) {
        return TT_OK; /* a binding has no effect until its policy exists */
    }
    struct tt_policy_binding *binding = alloc_zeroed(arena, sizeof *binding, err);
    if (binding == NULL) {
        return TT_ETOOLARGE;
    }
    binding->name = tt_json_get_str(root, "metadata.name");
    binding->spec = spec;
    binding->policy = policy;
    int r = tt_filter_read(arena, yyjson_obj_get(spec, "matchResources"), "resourceRules",
                           &binding->filter, err);
    binding->filter.matches_by_default = true;
    if (policies->last != NULL) {
        policies->last->next = binding;
    } else {
        policies->bindings = binding;
    }
    policies->last = binding;
    binding->index = policies->binding_count++;
    return r;
}

int tt_policies_read(struct tt_policies *policies, struct tt_arena *arena, struct tt_str key,
                     yyjson_val *root, struct tt_err *err)
{
    return tt_str_find_str(key, TT_STR("admissionpolicies/")) >= 0
               ? read_policy(policies, arena, root, err)
               : read_binding(policies, arena, root, err);
}

/* ---- authorization ---- */

/* Resolves a paramKind. Returns NULL if it is unset or unknown. */
static const struct tt_kind *param_kind(const struct tt_admission *admission, struct tt_str version,
                                        struct tt_str kind)
{
    return admission->kinds != NULL && version.len > 0 && kind.len > 0
               ? tt_kinds_kind(admission->kinds, version, kind)
               : NULL;
}

/* Validation messages can reveal parameter values. A later write can change which object a binding
 * refers to, so the user needs access to all objects of the kind, or to all kinds if the kind is
 * not known yet. */
int admission_policy_authorize(struct tt_admission *admission, const struct tt_object *object,
                               struct tt_err *err)
{
    yyjson_mut_val *own_kind = tt_json_mut_get(object->root, "spec.paramKind");
    struct tt_str name = tt_json_mut_get_str(object->root, "spec.policyName");
    const struct tt_object_ref ref = {.group = TT_STR(TT_REVIEW_GROUP),
                                      .resource =
                                          tt_str_starts(object->kind->plural, TT_STR("mutating"))
                                              ? TT_STR("mutatingadmissionpolicies")
                                              : TT_STR("validatingadmissionpolicies"),
                                      .ns = TT_STR(""),
                                      .name = name};
    const struct tt_kind *kind = param_kind(admission, tt_json_mut_get_str(own_kind, "apiVersion"),
                                            tt_json_mut_get_str(own_kind, "kind"));
    bool has_params = tt_json_mut_get(object->root, "spec.paramRef") != NULL;
    yyjson_val *policy = NULL;
    if (admission->subject == NULL || (own_kind == NULL && !has_params)) {
        return TT_OK;
    }
    if (has_params && name.len > 0 && admission_find(admission, &ref, &policy, NULL) == TT_OK &&
        policy != NULL) {
        kind = param_kind(admission, tt_json_get_str(policy, "spec.paramKind.apiVersion"),
                          tt_json_get_str(policy, "spec.paramKind.kind"));
    }
    const struct tt_rbac_request request = {.verb = TT_STR("get"),
                                            .group = kind ? kind->group : TT_STR("*"),
                                            .resource = kind ? kind->plural : TT_STR("*"),
                                            .subresource = TT_STR(""),
                                            .ns = TT_STR(""),
                                            .name = TT_STR(""),
                                            .every_name = true};
    return tt_admission_allows(admission, &request)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: user must have \"get\" permission on all objects of the "
                         "referenced paramKind",
                         admission_title(object, admission->arena));
}

/* ---- expression variables ---- */

static int set_object(struct tt_admission *admission, const struct tt_object_ref *ref,
                      struct tt_cel_value *ret_value, struct tt_err *err)
{
    yyjson_val *root = NULL;
    yyjson_mut_doc *doc = NULL;
    int r = admission_find(admission, ref, &root, err);
    if (r == TT_OK && root != NULL) {
        r = tt_json_mutable(admission->arena, root, &doc, err);
        *ret_value = tt_cel_json(r ? NULL : yyjson_mut_doc_get_root(doc));
    }
    return r;
}

/* Loads the binding's parameters. Sets *ret_skips if they are missing and the binding allows
 * that. */
static int set_params(struct tt_admission *admission, const struct tt_policy_binding *binding,
                      const struct tt_review *review, struct tt_evaluation *evaluation,
                      bool *ret_skips, struct tt_err *err)
{
    struct tt_cel_value *ret_value = &evaluation->values[TT_EXPRESSION_PARAMS];
    yyjson_val *kind = binding->policy->param_kind;
    yyjson_val *param_ref = kind != NULL ? yyjson_obj_get(binding->spec, "paramRef") : NULL;
    if (ret_value->type != TT_CEL_NULL && tt_json_iequal(param_ref, evaluation->param_ref) &&
        tt_json_iequal(kind, evaluation->param_kind)) {
        return TT_OK; /* the policies of a library often share one object */
    }
    *ret_value = (struct tt_cel_value){.type = TT_CEL_NULL};
    evaluation->param_kind = kind;
    evaluation->param_ref = param_ref;
    if (kind == NULL || param_ref == NULL) {
        return TT_OK;
    }
    const struct tt_kind *found = tt_kinds_kind(
        admission->kinds, tt_json_get_str(kind, "apiVersion"), tt_json_get_str(kind, "kind"));
    if (found == NULL || tt_kind_is_sealed(found)) {
        return TT_FAIL(err, TT_EINVALID, "failed to configure binding: its paramKind %s",
                       found == NULL ? "is unknown" : "contains secrets");
    }
    struct tt_str ns = tt_json_get_str(param_ref, "namespace");
    const struct tt_object_ref ref = {.group = found->group,
                                      .resource = found->plural,
                                      .ns = !found->namespaced ? TT_STR("")
                                            : ns.len > 0       ? ns
                                                               : review->ns,
                                      .name = tt_json_get_str(param_ref, "name")};
    int r = set_object(admission, &ref, ret_value, err);
    if (r || ret_value->type != TT_CEL_NULL) {
        return r;
    }
    *ret_skips = tt_str_eq_c(tt_json_get_str(param_ref, "parameterNotFoundAction"), "Allow");
    return *ret_skips ? TT_OK
                      : TT_FAIL(err, TT_EINVALID,
                                "failed to configure binding: no params found for policy binding "
                                "with `Deny` parameterNotFoundAction");
}

/* A variable that fails to evaluate only fails the expressions that use it. */
int admission_policy_variables(const struct tt_policy *policy, struct tt_evaluation *evaluation,
                               struct tt_err *err)
{
    if (policy->variable_count == 0) {
        evaluation->values[TT_EXPRESSION_VARIABLES] = (struct tt_cel_value){.type = TT_CEL_MAP};
        return TT_OK;
    }
    yyjson_val *list = yyjson_obj_get(policy->spec, "variables");
    struct tt_cel_value *items =
        alloc_zeroed(evaluation->arena, 2 * policy->variable_count * sizeof *items, err);
    if (items == NULL) {
        return TT_ETOOLARGE;
    }
    struct tt_cel_value *all = &evaluation->values[TT_EXPRESSION_VARIABLES];
    *all = (struct tt_cel_value){.type = TT_CEL_MAP, .items = items};
    for (size_t i = 0; i < policy->variable_count; i++) {
        struct tt_err why __attribute__((uninitialized));
        tt_err_init(&why);
        items[2 * i] = tt_cel_text(tt_json_get_str(yyjson_arr_get(list, i), "name"));
        if (tt_evaluation_run(evaluation, policy->variables[i], &items[2 * i + 1], &why) != TT_OK) {
            const char *text = tt_arena_printf(evaluation->arena, "%s", tt_err_cause(&why));
            items[2 * i + 1] =
                (struct tt_cel_value){.type = TT_CEL_FAILED, .text = tt_str_c(text ? text : "")};
        }
        all->count += 2;
    }
    return TT_OK;
}

/* ---- values that are known only after apply ---- */

/* Reports whether the field at `names` in the planned object `ctx` is entirely known. */
static bool is_path_known(void *ctx, const struct tt_str *names, size_t count)
{
    yyjson_mut_val *value = ctx;
    /* For a name that may be escaped, the whole parent counts. */
    for (size_t i = 0;
         i < count && yyjson_mut_is_obj(value) && tt_str_find_str(names[i], TT_STR("__")) < 0;
         i++) {
        value = tt_json_member(value, names[i]);
    }
    return !tt_unknown_within(value);
}

static bool reads_unknown(const struct tt_cel *cel, yyjson_mut_val *planned)
{
    return planned != NULL && !tt_cel_each_path(cel, TT_EXPRESSION_OBJECT, is_path_known, planned);
}

static bool reject_path(void *ctx, const struct tt_str *names, size_t count)
{
    (void)ctx, (void)names, (void)count;
    return false;
}

/* Reports whether a validation may depend on an unknown value, directly or through a variable. */
static bool is_rule_unknown(const struct tt_policy *policy, const struct tt_policy_rule *rule,
                            yyjson_mut_val *planned)
{
    bool is_unknown = reads_unknown(rule->expression, planned);
    if (planned == NULL ||
        tt_cel_each_path(rule->expression, TT_EXPRESSION_VARIABLES, reject_path, NULL)) {
        return is_unknown;
    }
    for (size_t i = 0; !is_unknown && i < policy->variable_count; i++) {
        is_unknown = reads_unknown(policy->variables[i], planned);
    }
    return is_unknown;
}

/* Reports whether an unknown value may decide whether the binding applies. */
static bool is_match_unknown(const struct tt_policy_binding *binding, yyjson_mut_val *planned)
{
    const struct tt_policy *policy = binding->policy;
    bool is_unknown = planned != NULL &&
                      !(tt_label_selector_empty(policy->filter.objects) &&
                        tt_label_selector_empty(binding->filter.objects)) &&
                      tt_unknown_within(tt_json_mut_get(planned, "metadata.labels"));
    for (size_t i = 0; !is_unknown && i < policy->conditions.count; i++) {
        is_unknown = reads_unknown(policy->conditions.items[i], planned);
    }
    return is_unknown;
}

bool admission_policy_reads_unknown(const struct tt_policy_binding *binding,
                                    yyjson_mut_val *planned)
{
    bool is_unknown = is_match_unknown(binding, planned);
    for (size_t i = 0; !is_unknown && i < binding->policy->rule_count; i++) {
        is_unknown = is_rule_unknown(binding->policy, &binding->policy->rules[i], planned);
    }
    return is_unknown;
}

bool admission_binding_has_action(const struct tt_policy_binding *binding, const char *name)
{
    size_t i, n;
    yyjson_val *action;
    yyjson_arr_foreach(yyjson_obj_get(binding->spec, "validationActions"), i, n, action)
    {
        if (tt_str_eq_c(tt_json_str_of(action), name)) {
            return true;
        }
    }
    return false;
}

/* Warns that the apply may still be denied. */
static void warn_deferred(const struct tt_admission *admission,
                          const struct tt_policy_binding *binding)
{
    if (!admission_binding_has_action(binding, "Deny")) {
        return;
    }
    tt_issues_add(admission->reviews->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                  "ValidatingAdmissionPolicy '%.*s' depends on a value known after apply",
                  TT_STR_ARG(binding->policy->name));
}

/* ---- evaluation ---- */

static int code_of(struct tt_str reason)
{
    return tt_str_eq_c(reason, "Forbidden")               ? TT_EFORBIDDEN
           : tt_str_eq_c(reason, "Unauthorized")          ? TT_EUNAUTHORIZED
           : tt_str_eq_c(reason, "RequestEntityTooLarge") ? TT_ETOOLARGE
                                                          : TT_EINVALID;
}

bool admission_policy_is_excepted(const struct tt_admission *admission,
                                  const struct tt_policy *policy, const struct tt_review *review)
{
    const struct tt_exception_query query = {
        .policy = policy->name,
        .kind = review->kind->kind,
        .ns = review->ns,
        .name = review->name,
        .labels = tt_json_mut_get(review->object != NULL ? review->object : review->old,
                                  "metadata.labels"),
        .now_ms = admission->now_ms};
    return tt_exceptions_find(admission->version, &query).len > 0;
}

/* Passes a failure to the collector, and returns false if there is none. */
static bool collect(const struct tt_admission *admission, const struct tt_policy_binding *binding,
                    const struct tt_review *review, struct tt_str why, bool is_error)
{
    if (admission->reviews->collect == NULL) {
        return false;
    }
    const struct tt_policy_failure failure = {
        binding, why, is_error, admission_policy_is_excepted(admission, binding->policy, review)};
    admission->reviews->collect(admission->reviews, &failure);
    return true;
}

struct violation {
    const struct tt_policy_rule *rule; /* NULL: an error before the validations */
    struct tt_str why;                 /* may quote the object */
    bool is_error;
};

static int enforce_actions(struct tt_admission *admission, const struct tt_policy_binding *binding,
                           const struct tt_review *review, const struct violation *violation,
                           struct tt_err *err)
{
    struct tt_str why = violation->why;
    struct tt_issues *warnings = admission->reviews->warnings;
    const struct tt_kind *kind = review->kind;
    if (collect(admission, binding, review, why, violation->is_error) ||
        admission_policy_is_excepted(admission, binding->policy, review)) {
        return TT_OK;
    }
    int code = violation->is_error ? TT_EINVALID
                                   : code_of(tt_json_get_str(violation->rule->root, "reason"));
    bool warns = admission_binding_has_action(binding, "Warn") && warnings != NULL;
    bool denies = admission_binding_has_action(binding, "Deny");
    bool is_constant = !violation->is_error && violation->rule->message == NULL;
    if ((warns || denies) && !is_constant) {
        why = admission_redact(admission, review, why);
    }
    if (admission_binding_has_action(binding, "Audit")) {
        admission_audit_add(admission->reviews, binding, violation->rule, review,
                            violation->is_error);
    }
    if (warns) {
        tt_issues_add(warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "Validation failed for ValidatingAdmissionPolicy '%.*s' with binding '%.*s': "
                      "%.*s",
                      TT_STR_ARG(binding->policy->name), TT_STR_ARG(binding->name),
                      TT_STR_ARG(why));
    }
    return denies
               ? admission_reject(
                     admission, code,
                     tt_arena_printf(admission->arena,
                                     "%.*s%s%.*s \"%.*s\" is forbidden: ValidatingAdmissionPolicy "
                                     "'%.*s' with binding '%.*s' denied request: %.*s",
                                     TT_STR_ARG(kind->plural), kind->group.len > 0 ? "." : "",
                                     TT_STR_ARG(kind->group), TT_STR_ARG(review->name),
                                     TT_STR_ARG(binding->policy->name), TT_STR_ARG(binding->name),
                                     TT_STR_ARG(why)),
                     err)
               : TT_OK;
}

/* Returns the result of messageExpression, falling back to message and then to the expression
 * text. */
static struct tt_str message_of(const struct tt_policy_rule *rule,
                                const struct tt_evaluation *evaluation)
{
    struct tt_cel_value value = {.type = TT_CEL_NULL};
    struct tt_str message = tt_json_get_str(rule->root, "message");
    if (rule->message != NULL &&
        tt_evaluation_run(evaluation, rule->message, &value, NULL) == TT_OK &&
        value.type == TT_CEL_STRING && tt_str_trim(value.text).len > 0 &&
        tt_str_find(value.text, '\n') < 0) {
        return tt_str_trim(value.text);
    }
    if (message.len > 0) {
        return message;
    }
    const char *text =
        tt_arena_printf(evaluation->arena, "failed expression: %.*s",
                        TT_STR_ARG(tt_str_trim(tt_json_get_str(rule->root, "expression"))));
    return tt_str_c(text != NULL ? text : "failed expression");
}

static int handle_error(struct tt_admission *admission, const struct tt_policy_binding *binding,
                        const struct tt_review *review, const struct tt_policy_rule *rule,
                        const struct tt_err *why, struct tt_err *err)
{
    const struct violation violation = {rule, tt_str_c(tt_err_cause(why)), true};
    return tt_str_eq_c(tt_json_get_str(binding->policy->spec, "failurePolicy"), "Ignore")
               ? TT_OK
               : enforce_actions(admission, binding, review, &violation, err);
}

static int run_validations(struct tt_admission *admission, const struct tt_policy_binding *binding,
                           const struct tt_review *review, const struct tt_evaluation *evaluation,
                           yyjson_mut_val *planned, struct tt_err *err)
{
    const struct tt_policy *policy = binding->policy;
    bool is_deferred = false;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < policy->rule_count; i++) {
        const struct tt_policy_rule *rule = &policy->rules[i];
        struct tt_err why __attribute__((uninitialized)), cause __attribute__((uninitialized));
        bool is_true;
        tt_err_init(&why);
        tt_err_init(&cause);
        if (is_rule_unknown(policy, rule, planned)) {
            is_deferred = true;
        } else if (tt_evaluate_bool(evaluation, rule->expression, &is_true, &why) != TT_OK) {
            struct tt_str expression = tt_json_get_str(rule->root, "expression");
            (void)TT_FAIL(&cause, TT_EINVALID, "expression '%.*s' resulted in error: %s",
                          TT_STR_ARG(TT_ELIDED(expression, 96)), tt_err_cause(&why));
            r = handle_error(admission, binding, review, rule, &cause, err);
        } else if (!is_true) {
            const struct violation violation = {rule, message_of(rule, evaluation), false};
            r = enforce_actions(admission, binding, review, &violation, err);
        }
    }
    if (is_deferred) {
        warn_deferred(admission, binding);
    }
    return r;
}

int admission_policy_prepare(struct tt_admission *admission,
                             const struct tt_policy_binding *binding,
                             const struct tt_review *review, struct tt_evaluation *evaluation,
                             bool *ret_applies, struct tt_err *err)
{
    bool skips = false, is_true = true;
    if (binding->policy->problem != NULL) {
        return TT_FAIL(err, TT_EINVALID, "%s", binding->policy->problem);
    }
    int r = set_params(admission, binding, review, evaluation, &skips, err);
    r = r || skips ? r : tt_evaluation_load(evaluation, binding->policy->reads, err);
    r = r || skips ? r
                   : tt_conditions_match(&binding->policy->conditions, evaluation, &is_true, err);
    *ret_applies = !skips && is_true;
    return r || !*ret_applies ? r : admission_policy_variables(binding->policy, evaluation, err);
}

int admission_policy_match(struct tt_admission *admission, const struct tt_policy_binding *binding,
                           const struct tt_review *review, const struct tt_kind **ret_as,
                           struct tt_err *err)
{
    const struct tt_kind *binding_as = NULL;
    int r = tt_filter_match(&binding->policy->filter, admission, review, ret_as, err);
    if (r != TT_OK || *ret_as == NULL) {
        return r;
    }
    r = tt_filter_match(&binding->filter, admission, review, &binding_as, err);
    *ret_as = binding_as != NULL ? *ret_as : NULL;
    return r;
}

/* The state that the bindings share while they validate one request. */
struct validation {
    const struct tt_review *review;
    yyjson_mut_val *planned;
    bool can_wait;                   /* a conversion webhook may be called */
    struct tt_review presented;      /* `review` in the version evaluation.as */
    struct tt_evaluation evaluation; /* its `as` is NULL before the first binding that matches */
};

/* Reports whether the objects can be presented in the version `as`. Unknown values are identified
 * by their paths in the version of the request. */
static bool can_present(const struct validation *validation, const struct tt_kind *as)
{
    return !admission_needs_conversion(validation->review, as) ||
           (validation->planned == NULL && (as->conversion == NULL || validation->can_wait));
}

static int begin_version(struct tt_admission *admission, struct validation *validation,
                         const struct tt_kind *as, struct tt_err *err)
{
    validation->evaluation.as = NULL;
    int r = admission_present(admission, validation->review, as, &validation->presented, err);
    if (r == TT_OK) {
        tt_evaluation_begin(&validation->evaluation, admission, &validation->presented, as);
    }
    return r;
}

static int apply(struct tt_admission *admission, const struct tt_policy_binding *binding,
                 struct validation *validation, struct tt_err *err)
{
    const struct tt_review *review = validation->review;
    struct tt_evaluation *evaluation = &validation->evaluation;
    const struct tt_kind *as = NULL;
    struct tt_err why __attribute__((uninitialized));
    bool applies = false;
    int r = admission_policy_match(admission, binding, review, &as, err);
    if (r || as == NULL) {
        return r;
    }
    bool is_presentable = can_present(validation, as);
    if (is_match_unknown(binding, validation->planned) ||
        (!is_presentable && admission->reviews->collect == NULL)) {
        warn_deferred(admission, binding);
        return TT_OK;
    }
    as = is_presentable ? as : review->kind; /* a report has no later check to defer to */
    tt_err_init(&why);
    r = evaluation->as != as ? begin_version(admission, validation, as, &why) : TT_OK;
    if (r != TT_OK && r != TT_EINTERNAL) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    if (r == TT_OK) {
        r = admission_policy_prepare(admission, binding, review, evaluation, &applies, &why);
    }
    if (r) {
        return handle_error(admission, binding, review, NULL, &why, err);
    }
    return applies
               ? run_validations(admission, binding, review, evaluation, validation->planned, err)
               : TT_OK;
}

static int validate(struct tt_admission *admission, const struct tt_review *review,
                    yyjson_mut_val *planned, bool can_wait, struct tt_err *err)
{
    const struct tt_policy_binding *binding = admission->reviews->webhooks->policies.bindings;
    struct tt_review_cache cache = {.ns = NULL};
    struct tt_review cached = *review;
    struct validation validation = {.review = &cached, .planned = planned, .can_wait = can_wait};
    int r = TT_OK;
    cached.cache = &cache;
    for (; r == TT_OK && binding != NULL; binding = binding->next) {
        r = apply(admission, binding, &validation, err);
    }
    return r;
}

int admission_policies(struct tt_admission *admission, const struct tt_review *review,
                       struct tt_err *err)
{
    return validate(admission, review, NULL, admission->reviews->collect == NULL, err);
}

int admission_policies_planned(struct tt_admission *admission, const struct tt_review *review,
                               yyjson_mut_val *planned, struct tt_err *err)
{
    return validate(admission, review, planned, false, err);
}
