/* Reads and compiles the policies for each plan, because plans are rare compared with writes. Each
 * policy has its own cost budget and memory, so one cannot make another fail. */
#include "model/stack/policy/plan_policy.h"

#include "lib/json/build.h"
#include "model/kinds/policy/plan_expression.h"
#include "model/object/selector.h"
#include "model/stack/cost/plan_cost.h"
#include "model/stack/policy/exceptions.h"

#define PREFIX "o/" TT_POLICY_GROUP "/" TT_PLAN_POLICIES

enum { ARENA_CHUNK = 16 << 10, ARENA_MAX = 64 << 20, BUDGET = 2000000, MESSAGE_SIZE_MAX = 512 };

/* ---- selection ---- */

static int read_json(struct tt_arena *arena, const struct tt_item *item, yyjson_val **ret_root,
                     struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = item != NULL ? tt_json_read(arena, item->value.bytes, &doc, err) : TT_OK;
    *ret_root = yyjson_doc_get_root(doc);
    return r;
}

int tt_plan_is_exempt(const struct tt_plan_subject *subject, yyjson_val *policy,
                      bool *ret_is_exempt, struct tt_err *err)
{
    yyjson_mut_doc *labels = NULL;
    int r = subject->labels != NULL ? tt_json_mutable(subject->arena, subject->labels, &labels, err)
                                    : TT_OK;
    const struct tt_exception_query query = {.policy = tt_json_get_str(policy, "metadata.name"),
                                             .kind = TT_STR("Stack"),
                                             .ns = subject->stack.ns,
                                             .name = subject->stack.name,
                                             .labels = yyjson_mut_doc_get_root(labels),
                                             .now_ms = subject->now_ms};
    *ret_is_exempt = tt_exceptions_find(subject->version, &query).len > 0;
    return r;
}

static int applies(const struct tt_plan_subject *subject, yyjson_val *policy, bool *ret_applies,
                   struct tt_err *err)
{
    const struct tt_stack_world world = {.version = subject->version};
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""),
                                      subject->stack.ns};
    yyjson_val *terms = tt_json_get(policy, "spec.namespaceSelector"), *ns = NULL;
    const struct tt_label_selector *selector = NULL;
    bool is_exempt = false;
    int r =
        terms != NULL ? read_json(subject->arena, tt_world_item(&world, &ref), &ns, err) : TT_OK;
    r = r == TT_OK ? tt_plan_is_exempt(subject, policy, &is_exempt, err) : r;
    /* A selector that cannot be read selects everything. */
    *ret_applies = (terms == NULL ||
                    tt_label_selector_ifrom(subject->arena, terms, &selector, NULL) != TT_OK ||
                    tt_label_selector_imatch(selector, tt_json_get(ns, "metadata.labels"))) &&
                   !is_exempt;
    return r;
}

int tt_plan_policies_select(const struct tt_plan_subject *subject,
                            struct tt_plan_policy **ret_first, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item;
    struct tt_plan_policy **tail = ret_first;
    *ret_first = NULL;
    /* '0' follows '/'. */
    int r = tt_scan_new(subject->version, TT_STR(PREFIX "/"), TT_STR(PREFIX "0"), 0, &scan, err);
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        yyjson_val *root = NULL;
        bool is_selected = false;
        if ((r = read_json(subject->arena, item, &root, err)) != TT_OK ||
            (r = applies(subject, root, &is_selected, err)) != TT_OK || !is_selected) {
            continue;
        }
        if ((*tail = tt_arena_alloc(subject->arena, sizeof **tail)) == NULL) {
            return TT_TOO_LARGE(err, "the list of PlanPolicies");
        }
        **tail = (struct tt_plan_policy){.root = root};
        tail = &(*tail)->next;
    }
    return r;
}

bool tt_plan_policy_does(const struct tt_plan_policy *policy, const char *action)
{
    return tt_str_eq_c(tt_json_get_str(policy->root, "spec.action"), action);
}

/* ---- evaluation ---- */

static int run_expression(const struct tt_cel_run *run, struct tt_str text, enum tt_cel_type type,
                          struct tt_cel_value *ret_value, struct tt_err *err)
{
    struct tt_cel *cel = NULL;
    int r = tt_plan_expression_compile(run->arena, text, type, &cel, err);
    if (r != TT_OK || (r = tt_cel_eval(cel, run, ret_value, err)) != TT_OK) {
        return r;
    }
    return ret_value->type == type ? TT_OK
                                   : TT_FAIL(err, TT_EINVALID, "the result has the wrong type");
}

/* Appends the validation's message to `text` if it does not hold. */
static void validate(const struct tt_cel_run *run, yyjson_val *validation, struct tt_buf *text)
{
    struct tt_str expression = tt_json_get_str(validation, "expression");
    struct tt_str computed = tt_json_get_str(validation, "messageExpression");
    struct tt_str message = tt_json_get_str(validation, "message");
    struct tt_cel_value value = {.type = TT_CEL_NULL};
    struct tt_err why;
    tt_err_init(&why);
    int r = run_expression(run, expression, TT_CEL_BOOL, &value, &why);
    if (r == TT_OK && value.truth) {
        return;
    }
    tt_buf_c(text, text->len > 0 ? "; " : "");
    expression = tt_utf8_head(tt_str_trim(expression), MESSAGE_SIZE_MAX / 4);
    if (r != TT_OK) {
        tt_buf_printf(text, "expression '%.*s' resulted in error: %s", TT_STR_ARG(expression),
                      tt_err_cause(&why));
        return;
    }
    if (computed.len > 0 && run_expression(run, computed, TT_CEL_STRING, &value, NULL) == TT_OK &&
        value.text.len > 0 && tt_str_find(value.text, '\0') < 0) {
        message = value.text;
    }
    tt_buf_c(text, message.len > 0 ? "" : "failed expression: ");
    tt_buf_str(text, message.len > 0 ? tt_utf8_head(message, MESSAGE_SIZE_MAX) : expression);
}

bool tt_plan_is_change(yyjson_mut_val *line)
{
    struct tt_str action = tt_json_mut_get_str(line, "action");
    return yyjson_mut_obj_get(line, "stack") != NULL && !tt_str_eq_c(action, "unchanged") &&
           !tt_str_eq_c(action, "refuse");
}

/* Builds the variable `plan`, in which every documented member is present. */
static yyjson_mut_val *build_plan(const struct tt_plan_subject *subject, yyjson_mut_doc *doc)
{
    static const char *const actions[] = {"create", "update", "replace", "delete", "release"};
    yyjson_mut_val *summary = yyjson_mut_obj(doc), *changes = yyjson_mut_arr(doc), *line;
    bool ok = true;
    size_t i, n;
    for (size_t k = 0; ok && k < sizeof actions / sizeof actions[0]; k++) {
        int64_t count = 0;
        yyjson_mut_arr_foreach(subject->changes, i, n, line)
        {
            count += tt_str_eq_c(tt_json_mut_get_str(line, "action"), actions[k]);
        }
        ok = tt_json_put_i64(doc, summary, tt_str_c(actions[k]), count);
    }
    yyjson_mut_arr_foreach(subject->changes, i, n, line)
    {
        yyjson_mut_val *fields = yyjson_mut_obj_get(line, "fields");
        yyjson_mut_val *change = TT_JSON_BUILD(
            doc,
            "{action: %, stack: %, resource: %, kind: %, namespace: %, name: %, fields: %, "
            "moreFields: %}",
            TT_IN(tt_json_mut_get_text(line, "action")), TT_IN(tt_json_mut_get_text(line, "stack")),
            TT_IN(tt_json_mut_get_text(line, "resource")),
            TT_IN(tt_json_mut_get_text(line, "kind")),
            TT_IN(tt_json_mut_get_text(line, "namespace")),
            TT_IN(tt_json_mut_get_text(line, "name")),
            TT_IN(fields != NULL ? tt_json_copy_values(doc, fields) : yyjson_mut_arr(doc)),
            TT_IN(tt_json_mut_get_i64(line, "moreFields", 0)));
        ok = ok && yyjson_mut_arr_append(changes, change);
    }
    yyjson_mut_val *cost = subject->monthly_change != NULL
                               ? tt_json_copy_values(doc, subject->monthly_change)
                               : yyjson_mut_sint(doc, 0);
    return ok ? TT_JSON_BUILD(doc, "{summary: %, changes: %, cost: {monthlyChange: %}, destroy: %}",
                              TT_IN(summary), TT_IN(changes), TT_IN(cost),
                              TT_IN(subject->is_destroy))
              : NULL;
}

int tt_plan_policies_evaluate(const struct tt_plan_subject *subject, struct tt_plan_policy *first,
                              struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(subject->arena);
    yyjson_mut_val *plan = doc != NULL ? build_plan(subject, doc) : NULL;
    yyjson_mut_val *stack =
        TT_JSON_BUILD(doc, "{metadata: {name: %, namespace: %, labels: %}}",
                      TT_IN(subject->stack.name), TT_IN(subject->stack.ns),
                      TT_IN(subject->labels != NULL ? yyjson_val_mut_copy(doc, subject->labels)
                                                    : yyjson_mut_obj(doc)));
    if (plan == NULL || stack == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    const struct tt_cel_value values[TT_PLAN_VARIABLE_COUNT] = {
        [TT_PLAN_VARIABLE_PLAN] = tt_cel_json(plan), [TT_PLAN_VARIABLE_STACK] = tt_cel_json(stack)};
    for (struct tt_plan_policy *policy = first; policy != NULL; policy = policy->next) {
        TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
        TT_AUTO_BUF struct tt_buf text;
        uint64_t budget = BUDGET;
        const struct tt_cel_run run = {.arena = arena, .values = values, .budget = &budget};
        yyjson_val *validation;
        size_t i, n;
        tt_buf_init(&text, 16 * MESSAGE_SIZE_MAX);
        yyjson_arr_foreach(tt_json_get(policy->root, "spec.validations"), i, n, validation)
        {
            if (text.len < 2 * MESSAGE_SIZE_MAX) {
                validate(&run, validation, &text);
            }
        }
        const char *copy = tt_arena_printf(subject->arena, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
        if (copy == NULL || !tt_buf_ok(&text)) {
            return TT_TOO_LARGE(err, "the message of a PlanPolicy");
        }
        policy->violation = tt_str_c(copy);
    }
    return TT_OK;
}

/* ---- plans ---- */

static int report_violation(struct tt_plan_output *output, const struct tt_object_ref *ref,
                            const struct tt_plan_policy *policy, bool may_refuse,
                            struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(policy->root, "metadata.name");
    const char *stack =
        tt_arena_printf(output->scratch, "%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    const struct tt_plan_line line = {
        .action = TT_ACTION_REJECT,
        .api_version = TT_STR(TT_STACK_VERSION),
        .kind = TT_STR("Stack"),
        .ref = ref,
        .why = tt_arena_printf(output->scratch, "PlanPolicy '%.*s' denies the plan: %.*s",
                               TT_STR_ARG(name), TT_STR_ARG(policy->violation))};
    output->violations =
        output->violations != NULL ? output->violations : yyjson_mut_arr(output->doc);
    if (stack == NULL || line.why == NULL ||
        !yyjson_mut_arr_append(
            output->violations,
            TT_JSON_BUILD(output->doc, "{policy: %, stack: %, action: %, message: %}", TT_IN(name),
                          TT_IN(stack), TT_IN(tt_json_get(policy->root, "spec.action")),
                          TT_IN(policy->violation)))) {
        return TT_TOO_LARGE(err, "the plan");
    }
    return may_refuse && tt_plan_policy_does(policy, "Deny")
               ? tt_plan_output_add(output, &line, err)
               : TT_OK;
}

/* Copies the changes among the lines from output->checked_count on. Returns NULL if they do not
 * fit. */
static yyjson_mut_val *new_changes(const struct tt_plan_output *output)
{
    yyjson_mut_doc *doc = tt_json_new(output->scratch);
    yyjson_mut_val *changes = yyjson_mut_arr(doc), *line = output->checked_last;
    for (size_t i = output->checked_count; i < yyjson_mut_arr_size(output->changes); i++) {
        line = i > 0 ? line->next : yyjson_mut_arr_get_first(output->changes);
        if (tt_plan_is_change(line) &&
            !yyjson_mut_arr_append(changes, tt_json_copy_values(doc, line))) {
            return NULL;
        }
    }
    return changes;
}

static int report_stack(struct tt_plan_output *output, const struct tt_object_ref *ref,
                        yyjson_val *manifest, struct tt_err *err)
{
    const struct tt_plan_source *source = output->source;
    const struct tt_stack_world world = {.version = source->version,
                                         .arena = output->scratch,
                                         .text = source->text,
                                         .ctx = source->ctx};
    const struct tt_item *item = NULL;
    yyjson_val *root = manifest;
    struct tt_plan_policy *first = NULL;
    int r = manifest == NULL ? tt_world_get(&world, ref, &item, &root, err) : TT_OK;
    struct tt_plan_subject subject = {.version = source->version,
                                      .arena = output->scratch,
                                      .stack = {ref->ns, ref->name},
                                      .labels = tt_json_get(root, "metadata.labels"),
                                      .now_ms = source->now_ms,
                                      .is_destroy = source->is_destroy};
    if (r != TT_OK || (r = tt_plan_policies_select(&subject, &first, err)) != TT_OK ||
        first == NULL) {
        return r;
    }
    subject.changes = new_changes(output);
    subject.monthly_change = plan_cost_since(output, output->checked_cost);
    if (subject.changes == NULL || subject.monthly_change == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    r = yyjson_mut_arr_size(subject.changes) > 0 ? tt_plan_policies_evaluate(&subject, first, err)
                                                 : TT_OK;
    for (const struct tt_plan_policy *policy = first; r == TT_OK && policy; policy = policy->next) {
        if (policy->violation.len > 0) {
            r = report_violation(output, ref, policy, manifest != NULL || source->is_destroy, err);
        }
    }
    return r;
}

int tt_plan_policies_report(struct tt_plan_output *output, yyjson_val *object, struct tt_err *err)
{
    const struct tt_plan_source *source = output->source;
    bool is_stored = yyjson_is_str(object);
    struct tt_str ns = tt_json_get_str(object, "metadata.namespace");
    const struct tt_object_ref ref = {
        TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), ns.len > 0 ? ns : source->ns,
        is_stored ? tt_json_str_of(object) : tt_json_get_str(object, "metadata.name")};
    bool is_stack =
        is_stored || (tt_str_eq_c(tt_json_get_str(object, "kind"), "Stack") &&
                      tt_str_eq_c(tt_json_get_str(object, "apiVersion"), TT_STACK_VERSION));
    int r = source->checks_policies && is_stack &&
                    yyjson_mut_arr_size(output->changes) > output->checked_count
                ? report_stack(output, &ref, is_stored ? NULL : object, err)
                : TT_OK;
    output->checked_count = yyjson_mut_arr_size(output->changes);
    output->checked_last = yyjson_mut_arr_get_last(output->changes);
    output->checked_cost = output->monthly_change;
    return r;
}
