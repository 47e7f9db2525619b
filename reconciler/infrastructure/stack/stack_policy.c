/* Each pass plans the remaining changes. Once the policies accept a plan, a row records its
 * changes, so that later passes and nested Stacks proceed without another evaluation or Approval:
 *
 *   {"spec": UID/GENERATION, "policies": {UID/GENERATION: true},
 *    "changes": {STACK/RESOURCE: flags of the accepted actions}}
 *
 * A change that the row does not cover, such as an update that a provider turns into a replacement,
 * causes a new evaluation. The row is removed when no change remains.
 *
 * Failure: a plan that cannot be computed is denied. */
#include "reconciler/infrastructure/stack/stack_policy.h"

#include "base/hash.h"
#include "lib/json/build.h"
#include "lib/json/members.h"
#include "model/object/repair.h"
#include "model/stack/policy/plan_policy.h"
#include "model/stack/settled.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 128 << 20, RETRY_MS = 30000, LISTED_MAX = 100 };
enum { CREATE = 1, UPDATE = 2, REPLACE = 4, DELETE = 8, RELEASE = 16 }; /* flags */

struct gate {
    struct stack_pass *stack;
    struct tt_plan_subject subject;
    struct tt_plan_policy *policies;
    yyjson_mut_doc *doc;       /* in the subject's arena */
    yyjson_mut_val *approvals; /* its keys name the Approvals to keep */
    struct tt_str message;     /* explains stack->plan_reason */
};

static struct tt_str version_of(const struct stack_pass *stack, yyjson_val *object)
{
    return stack_printf(stack, "%.*s/%lld", TT_STR_ARG(tt_json_get_str(object, "metadata.uid")),
                        (long long)tt_json_get_i64(object, "metadata.generation", 0));
}

/* Stops the Stack. A denial takes precedence over a pending Approval. */
static void stop(struct gate *gate, const char *reason, struct tt_str message)
{
    const char *before = gate->stack->plan_reason;
    if (before == NULL || (strcmp(before, STACK_PLAN_DENIED) != 0 && strcmp(before, reason) != 0)) {
        gate->stack->plan_reason = reason;
        gate->message = message;
    }
}

/* ---- planning ---- */

static int allow_deletion(void *ctx, struct tt_object *object, const struct tt_item *item,
                          struct tt_err *err)
{
    (void)ctx, (void)object, (void)item, (void)err;
    return TT_OK;
}

/* Lists the resource as replaced if `decision` (stack_replace.c) names its current object. */
static int add_replacement(struct gate *gate, const struct tt_stack_id *id, struct tt_str resource,
                           yyjson_val *decision, struct tt_err *err)
{
    struct tt_inventory_entry entry;
    int r = tt_inventory_get(gate->subject.version, gate->subject.arena, id, resource, &entry, err);
    if (r != TT_OK || entry.item == NULL ||
        !stack_is_decided_for(decision, tt_world_item(&gate->stack->world, &entry.ref))) {
        return r;
    }
    const char *owner =
        tt_arena_printf(gate->subject.arena, "%.*s/%.*s", TT_STR_ARG(id->ns), TT_STR_ARG(id->name));
    yyjson_mut_val *line, *found = NULL;
    size_t i, n;
    yyjson_mut_arr_foreach(owner != NULL ? gate->subject.changes : NULL, i, n, line)
    {
        if (tt_str_eq(tt_json_mut_get_str(line, "resource"), resource) &&
            tt_str_eq_c(tt_json_mut_get_str(line, "stack"), owner)) {
            found = line;
        }
    }
    bool ok =
        found != NULL
            ? tt_json_set_str(gate->doc, found, "action", TT_STR("replace"))
            : owner != NULL &&
                  yyjson_mut_arr_append(
                      gate->subject.changes,
                      TT_JSON_BUILD(
                          gate->doc,
                          "{action: %, stack: %, resource: %, kind: %, namespace: %?, name: %}",
                          TT_IN("replace"), TT_IN(owner), TT_IN(resource), TT_IN(entry.kind),
                          TT_IN(entry.ref.ns), TT_IN(entry.ref.name)));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the plan");
}

/* Adds the replacements that providers have required, which a plan alone cannot find. */
static int add_replacements(struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    yyjson_val *row = stack_replacements_row(stack, &stack->id), *key, *item;
    size_t i, n;
    int r = TT_OK;
    if (row == NULL || (!tt_str_eq(tt_json_get_str(row, "spec"), stack_spec_id(stack)) &&
                        !stack_is_from_root(stack, row))) {
        return TT_OK;
    }
    yyjson_obj_foreach(yyjson_obj_get(row, "decisions"), i, n, key, item)
    {
        r = r ? r : add_replacement(gate, &stack->id, tt_json_str_of(key), item, err);
    }
    yyjson_arr_foreach(yyjson_obj_get(row, "deletions"), i, n, item)
    {
        const struct tt_stack_id id = {tt_json_get_str(item, "namespace"),
                                       tt_json_get_str(item, "stack")};
        r = r ? r : add_replacement(gate, &id, tt_json_get_str(item, "resource"), item, err);
    }
    return r;
}

/* Sets the subject's changes and cost. */
static int compute_plan(struct gate *gate, struct tt_err *err)
{
    const struct stack_pass *stack = gate->stack;
    TT_AUTO_PRICE_CACHE struct tt_price_cache prices = {0};
    yyjson_doc *names = NULL;
    yyjson_mut_val *plan = NULL, *line;
    struct tt_str list = stack_printf(stack, "[\"%.*s\"]", TT_STR_ARG(stack->id.name));
    int r = tt_json_read(gate->subject.arena, list, &names, err);
    const struct tt_plan_source source = {
        .version = stack->pass->version,
        .kinds = stack->pass->kinds,
        .ns = stack->id.ns,
        .stacks = yyjson_doc_get_root(names),
        .revision = stack->revision,
        .is_destroy = gate->subject.is_destroy,
        .omits_kept_drift = !tt_repair_is_requested(stack->view.root),
        .prices = tt_price_cache_get(&prices, stack->pass->version),
        .now_ms = stack->pass->now_ms,
        .text = stack->world.text,
        .convert = stack->world.convert,
        .admit_delete = allow_deletion,
        .mutate = stack->world.mutate,
        .reviewer = stack->world.mutator,
        .ctx = stack->world.ctx};
    if (r != TT_OK || (r = tt_plan_create(&source, gate->doc, &plan, err)) != TT_OK) {
        return r;
    }
    gate->subject.changes = yyjson_mut_obj_get(plan, "changes");
    gate->subject.monthly_change = tt_json_mut_get(plan, "cost.monthlyChange");
    yyjson_mut_arr_iter lines = yyjson_mut_arr_iter_with(gate->subject.changes);
    while ((line = yyjson_mut_arr_iter_next(&lines)) != NULL) {
        if (!tt_plan_is_change(line)) {
            tt_json_remove_item(&lines);
        }
    }
    return gate->subject.is_destroy ? TT_OK : add_replacements(gate, err);
}

/* ---- accepted plans ---- */

static int64_t flag_of(yyjson_mut_val *line)
{
    struct tt_str action = tt_json_mut_get_str(line, "action");
    return tt_str_eq_c(action, "create")    ? CREATE
           : tt_str_eq_c(action, "update")  ? UPDATE
           : tt_str_eq_c(action, "replace") ? REPLACE
           : tt_str_eq_c(action, "delete")  ? DELETE
                                            : RELEASE;
}

/* Writes the key of a line. The former object of a resource is listed as RESOURCE@OBJECT. */
static struct tt_str key_of(yyjson_mut_val *line, struct tt_buf *key)
{
    struct tt_str rest = tt_json_mut_get_text(line, "resource"), resource = rest;
    (void)tt_str_cut(&rest, '@', &resource); /* there may be no '@' */
    tt_buf_reset(key);
    tt_buf_printf(key, "%.*s/%.*s", TT_STR_ARG(tt_json_mut_get_str(line, "stack")),
                  TT_STR_ARG(resource));
    return tt_buf_view(key);
}

static bool lists_policies(const struct gate *gate, yyjson_mut_val *row)
{
    bool is_listed = true;
    for (const struct tt_plan_policy *p = gate->policies; is_listed && p != NULL; p = p->next) {
        is_listed = tt_json_member(yyjson_mut_obj_get(row, "policies"),
                                   version_of(gate->stack, p->root)) != NULL;
    }
    return is_listed;
}

/* Reports whether the row of the Stack `owner` covers all remaining changes. */
static bool is_accepted_by(const struct gate *gate, const struct tt_view *owner)
{
    const struct tt_stack_id id = {owner->ref.ns, owner->ref.name};
    const struct tt_item *item = NULL;
    yyjson_mut_doc *doc = NULL;
    yyjson_doc *stored = NULL;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_settled_id(&id, &key);
    if (tt_pass_row(gate->stack->pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&key), &item, NULL) !=
            TT_OK ||
        item == NULL ||
        tt_json_read(gate->subject.arena, item->value.bytes, &stored, NULL) != TT_OK ||
        tt_json_mutable(gate->subject.arena, yyjson_doc_get_root(stored), &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_mut_val *row = yyjson_mut_doc_get_root(doc), *line;
    struct tt_json_members changes = tt_json_members_of(yyjson_mut_obj_get(row, "changes"));
    bool is_accepted =
        tt_str_eq(tt_json_mut_get_str(row, "spec"), version_of(gate->stack, owner->root)) &&
        lists_policies(gate, row);
    size_t i, n;
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        int64_t flags = 0;
        is_accepted =
            is_accepted &&
            tt_json_mut_to_i64(tt_json_members_get(&changes, key_of(line, &key)), &flags) &&
            (flags & flag_of(line)) != 0;
    }
    tt_json_members_fini(&changes);
    return is_accepted;
}

static bool is_accepted(const struct gate *gate)
{
    struct tt_view owner = gate->stack->view, parent;
    for (unsigned depth = 0; depth <= STACK_NESTING_MAX; depth++) {
        if (is_accepted_by(gate, &owner)) {
            return true;
        }
        if (!stack_get_parent(gate->stack, &owner, &parent)) {
            break;
        }
        owner = parent;
    }
    return false;
}

/* Builds the member "changes" of the row. A change also covers the steps that complete it. */
static yyjson_mut_val *accepted_changes(const struct gate *gate)
{
    yyjson_mut_val *changes = yyjson_mut_obj(gate->doc), *line;
    TT_AUTO_BUF struct tt_buf key;
    size_t i, n;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        int64_t flags = 0, flag = flag_of(line);
        struct tt_str name = key_of(line, &key);
        (void)tt_json_mut_to_i64(tt_json_member(changes, name), &flags); /* usually absent */
        flags |= flag == REPLACE  ? CREATE | UPDATE | REPLACE | DELETE | RELEASE
                 : flag == CREATE ? CREATE | UPDATE
                                  : flag;
        if (!tt_json_put_i64(gate->doc, changes, name, flags)) {
            return NULL;
        }
    }
    return changes;
}

/* Records the plan as accepted, or removes the record if there are no changes. */
static int write_row(const struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, TT_OBJECT_SIZE_MAX);
    tt_settled_id(&stack->id, &id);
    if (yyjson_mut_arr_size(gate->subject.changes) == 0) {
        return tt_pass_remove_row(stack->pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&id), err);
    }
    yyjson_mut_val *policies = yyjson_mut_obj(gate->doc);
    bool ok = true;
    for (const struct tt_plan_policy *p = gate->policies; ok && p != NULL; p = p->next) {
        ok = tt_json_put(gate->doc, policies, version_of(stack, p->root),
                         yyjson_mut_true(gate->doc));
    }
    yyjson_mut_val *row = TT_JSON_BUILD(gate->doc, "{spec: %, policies: %, changes: %}",
                                        TT_IN(version_of(stack, stack->view.root)), TT_IN(policies),
                                        TT_IN(accepted_changes(gate)));
    if (!ok || row == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    tt_json_mut_write(&json, row);
    return tt_pass_put_row(stack->pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&id), &json, err);
}

/* ---- Approvals ---- */

/* Returns the name of the Approval, which changes with the Stack's spec, the policy and the
 * plan. */
static struct tt_str approval_name(const struct gate *gate, const struct tt_plan_policy *policy)
{
    uint64_t hash =
        tt_fnv1a_str(TT_FNV_OFFSET_BASIS, version_of(gate->stack, gate->stack->view.root));
    yyjson_mut_val *line;
    size_t i, n;
    hash = tt_fnv1a_str(hash, version_of(gate->stack, policy->root));
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        hash = tt_fnv1a_str(hash, tt_json_mut_get_text(line, "action"));
        hash = tt_fnv1a_str(hash, tt_json_mut_get_text(line, "stack"));
        hash = tt_fnv1a_str(hash, tt_json_mut_get_text(line, "resource"));
    }
    return stack_printf(gate->stack, "plan-%016llx", (unsigned long long)hash);
}

/* Builds the spec of an Approval. It omits field values, because an approver may not be allowed to
 * read the objects. */
static yyjson_mut_val *approval_spec(const struct gate *gate, const struct tt_plan_policy *policy,
                                     yyjson_mut_doc *doc)
{
    const struct stack_pass *stack = gate->stack;
    yyjson_val *approvers = tt_json_get(policy->root, "spec.approvers");
    yyjson_mut_val *changes = yyjson_mut_arr(doc), *line;
    size_t i, n;
    bool ok = true;
    yyjson_mut_arr_foreach(gate->subject.changes, i, n, line)
    {
        ok = ok && (i >= LISTED_MAX ||
                    yyjson_mut_arr_append(
                        changes, TT_JSON_BUILD(doc, "{action: %, kind: %, name: %}",
                                               TT_IN(tt_json_mut_get_text(line, "action")),
                                               TT_IN(tt_json_mut_get_text(line, "kind")),
                                               TT_IN(tt_json_mut_get_text(line, "name")))));
    }
    struct tt_str title =
        stack_printf(stack, "%s Stack %.*s", gate->subject.is_destroy ? "Delete" : "Apply",
                     TT_STR_ARG(stack->id.name));
    return ok ? TT_JSON_BUILD(doc,
                              "{title: %, reason: %, assignees: %?, input: {stack: %, policy: %, "
                              "changeCount: %, changes: %}}",
                              TT_IN(title), TT_IN(policy->violation),
                              TT_IN(yyjson_arr_size(approvers) > 0 ? approvers : NULL),
                              TT_IN(version_of(stack, stack->view.root)),
                              TT_IN(tt_json_get(policy->root, "metadata.name")), TT_IN((int64_t)n),
                              TT_IN(changes))
              : NULL;
}

static int create_approval(struct gate *gate, const struct tt_object_ref *ref, yyjson_mut_doc *doc,
                           yyjson_mut_val *spec, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %,"
        " controller: true}]}, spec: %}",
        TT_IN(ref->name), TT_IN(TT_STACK_VERSION), TT_IN("Stack"), TT_IN(stack->id.name),
        TT_IN(tt_view_uid(&stack->view)), TT_IN(spec));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the Approval");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(stack->pass, tt_pass_kind(stack->pass, ref), ref->ns, doc, err);
}

/* Stops the Stack unless the policy's Approval has been granted, and creates it if it is
 * missing. */
static int require_approval(struct gate *gate, const struct tt_plan_policy *policy,
                            struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    struct tt_str name = tt_json_get_str(policy->root, "metadata.name");
    const struct tt_object_ref ref = {TT_STR(STACK_APPROVAL_GROUP), TT_STR("approvals"),
                                      stack->id.ns, approval_name(gate, policy)};
    yyjson_mut_doc *doc = tt_json_new(stack->pass->arena);
    yyjson_mut_val *spec = doc != NULL ? approval_spec(gate, policy, doc) : NULL;
    struct tt_view approval;
    int r = spec != NULL ? tt_pass_get(stack->pass, &ref, &approval, err)
                         : TT_TOO_LARGE(err, "the Approval");
    if (r != TT_OK) {
        return r;
    }
    /* A user may have created an Approval of this name with other assignees. */
    bool is_genuine = tt_json_same(spec, yyjson_obj_get(approval.root, "spec"));
    struct tt_str decision = is_genuine ? tt_view_str(&approval, "status.decision") : TT_STR("");
    struct tt_str by = is_genuine ? tt_view_str(&approval, "status.by") : TT_STR("");
    if (!tt_json_put(gate->doc, gate->approvals, ref.name, yyjson_mut_true(gate->doc))) {
        return TT_TOO_LARGE(err, "the plan");
    }
    if (tt_str_eq_c(decision, "Approved")) {
        return TT_OK;
    }
    if (decision.len > 0) {
        stop(gate, STACK_PLAN_DENIED,
             stack_printf(stack,
                          "%.*s rejected the plan: change the stack, or delete the Approval %.*s "
                          "to request it again",
                          TT_STR_ARG(by), TT_STR_ARG(ref.name)));
        return TT_OK;
    }
    stop(gate, STACK_AWAITING_APPROVAL,
         stack_printf(stack,
                      "PlanPolicy '%.*s' requires approval: %.*s; to approve, run: tuttictl "
                      "workflow approve %.*s -n %.*s",
                      TT_STR_ARG(name), TT_STR_ARG(policy->violation), TT_STR_ARG(ref.name),
                      TT_STR_ARG(ref.ns)));
    if (approval.item == NULL) {
        return create_approval(gate, &ref, doc, spec, err);
    }
    tt_pass_requeue_after(stack->pass, is_genuine ? 0 : TT_PAUSED_POLL_MS);
    return is_genuine ? TT_OK : tt_pass_remove(stack->pass, &approval, err);
}

/* Deletes an Approval of this Stack unless the Stack still waits for the plan that it belongs
 * to. */
static int prune_approval(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct gate *gate = ctx;
    struct stack_pass *stack = gate->stack;
    struct tt_str kind, name, uid;
    bool is_current = tt_json_member(gate->approvals, view->ref.name) != NULL;
    if (!tt_view_controller(view, &kind, &name, &uid) ||
        !tt_str_eq(uid, tt_view_uid(&stack->view)) || (is_current && stack->plan_reason != NULL)) {
        return TT_OK;
    }
    if (is_current) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_NORMAL, "PlanApproved",
                      "%.*s approved the plan: %.*s", TT_STR_ARG(tt_view_str(view, "status.by")),
                      TT_STR_ARG(tt_view_str(view, "spec.reason")));
    }
    return tt_pass_remove(stack->pass, view, err);
}

/* ---- the check ---- */

static int evaluate(struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    const struct tt_plan_policy *p;
    int r = tt_plan_policies_evaluate(&gate->subject, gate->policies, err);
    for (p = gate->policies; r == TT_OK && p != NULL; p = p->next) {
        if (p->violation.len > 0 && tt_plan_policy_does(p, "Deny")) {
            stop(gate, STACK_PLAN_DENIED,
                 stack_printf(stack, "PlanPolicy '%.*s' denies the plan: %.*s",
                              TT_STR_ARG(tt_json_get_str(p->root, "metadata.name")),
                              TT_STR_ARG(p->violation)));
            return TT_OK;
        }
    }
    for (p = gate->policies; r == TT_OK && p != NULL; p = p->next) {
        if (p->violation.len > 0 && tt_plan_policy_does(p, "RequireApproval")) {
            r = require_approval(gate, p, err);
        }
    }
    for (p = gate->policies; r == TT_OK && stack->plan_reason == NULL && p != NULL; p = p->next) {
        if (p->violation.len > 0 && tt_plan_policy_does(p, "Warn")) {
            tt_pass_event(stack->pass, &stack->view, TT_EVENT_WARNING, "PlanViolation",
                          "PlanPolicy '%.*s': %.*s",
                          TT_STR_ARG(tt_json_get_str(p->root, "metadata.name")),
                          TT_STR_ARG(p->violation));
        }
    }
    return r;
}

static int decide(struct gate *gate, struct tt_err *err)
{
    gate->doc = tt_json_new(gate->subject.arena);
    gate->approvals = yyjson_mut_obj(gate->doc);
    int r = gate->approvals != NULL ? compute_plan(gate, err) : TT_TOO_LARGE(err, "the plan");
    bool has_changes = yyjson_mut_arr_size(gate->subject.changes) > 0;
    if (r != TT_OK || (has_changes && is_accepted(gate))) {
        return r;
    }
    /* A rollback restores a spec that was accepted before, and must not wait. */
    r = has_changes && gate->stack->revision == NULL ? evaluate(gate, err) : TT_OK;
    return r == TT_OK && gate->stack->plan_reason == NULL ? write_row(gate, err) : r;
}

/* Reports whether the Stack's namespace is being deleted, which deletes its objects anyway. */
static bool is_namespace_deleted(const struct stack_pass *stack)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), stack->id.ns};
    struct tt_view ns;
    return tt_pass_get(stack->pass, &ref, &ns, NULL) == TT_OK && ns.root != NULL &&
           tt_view_is_deleting(&ns);
}

static int finish(struct gate *gate, struct tt_err *err)
{
    struct stack_pass *stack = gate->stack;
    const struct tt_object_ref all = {TT_STR(STACK_APPROVAL_GROUP), TT_STR("approvals"),
                                      stack->id.ns, TT_STR("")};
    const struct tt_pass_search search = {&all, tt_view_uid(&stack->view), prune_approval, gate};
    bool may_have_approvals =
        yyjson_mut_obj_size(gate->approvals) > 0 || stack_was_stopped_by_policy(stack);
    int r = may_have_approvals ? tt_pass_search(stack->pass, &search, err) : TT_OK;
    if (r != TT_OK || stack->plan_reason == NULL) {
        return r;
    }
    if (!tt_str_eq(tt_json_get_str(tt_view_condition(&stack->view, "Ready"), "message"),
                   gate->message)) {
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_WARNING, stack->plan_reason, "%.*s",
                      TT_STR_ARG(gate->message));
    }
    tt_pass_requeue_after(stack->pass, RETRY_MS);
    return stack_write_status(stack, gate->message, err);
}

int stack_check_plan(struct stack_pass *stack, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct gate gate = {.stack = stack,
                        .subject = {.version = stack->pass->version,
                                    .arena = arena,
                                    .stack = stack->id,
                                    .labels = tt_json_get(stack->view.root, "metadata.labels"),
                                    .now_ms = stack->pass->now_ms,
                                    .is_destroy = tt_view_is_deleting(&stack->view)}};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_plan_policies_select(&gate.subject, &gate.policies, &cause);
    if (r == TT_OK && gate.policies != NULL && !is_namespace_deleted(stack)) {
        tt_arena_hold_secret(arena);
        r = decide(&gate, &cause);
    }
    if (r == TT_EBUSY || r == TT_EPENDING) {
        *err = cause;
        return r;
    }
    if (r != TT_OK) {
        stop(&gate, STACK_PLAN_DENIED,
             stack_printf(stack, "cannot check the plan against the PlanPolicies: %s",
                          tt_err_cause(&cause)));
    }
    return finish(&gate, err);
}
