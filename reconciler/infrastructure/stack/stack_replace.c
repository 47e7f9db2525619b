/* Plans a new spec as `tuttictl plan` does before any managed resource is changed, because a
 * dependent must be deleted before the values that it will receive exist.
 *
 *   for each resource in order: compute the change → request the provider's plan → refine
 *   all responses are in → record the decisions in one row → stack_up.c applies them
 *
 * A decision names an object by its create revision, so it applies once. A replacement that only a
 * missing value causes is not decided here: once the value is known, the object is updated, reports
 * that it waits for its replacement, and the Stack plans again.
 *
 * Failure: if a replacement would affect a resource that may not be replaced or cannot be planned,
 * that resource fails and no managed resource is changed. */
#include "reconciler/infrastructure/stack/stack_replace.h"

#include "base/hash.h"
#include "lib/json/build.h"
#include "model/stack/settled.h"

enum { RETRY_MS = 10000, ROW_SIZE_MAX = 1 << 20, WHY_SIZE_MAX = 200 };

enum outlook {
    OUTLOOK_PLANNED,  /* its planned values are final */
    OUTLOOK_REPLACED, /* it is replaced, or changes because a dependency is */
    OUTLOOK_PENDING,  /* it or a dependency waits for a provider's plan */
};
struct planning {
    struct stack_pass *stack;    /* borrowed */
    struct tt_stack_world world; /* with its own planned objects */
    enum outlook *outlooks;      /* by resource index */
    yyjson_mut_doc *doc;         /* holds decisions */
    yyjson_mut_val *decisions;   /* by resource name */
};

static void *alloc_zeroed(struct tt_arena *arena, size_t size)
{
    void *memory = tt_arena_alloc(arena, size);
    return memory != NULL ? memset(memory, 0, size) : NULL;
}

struct stack_replacement *stack_replacement_of(const struct stack_pass *stack,
                                               const struct tt_stack_resource *resource)
{
    return stack->replacements != NULL
               ? &stack->replacements->items[resource - stack->graph.resources]
               : NULL;
}

static bool is_decided_for(yyjson_val *decision, const struct tt_item *item)
{
    return item != NULL &&
           (uint64_t)tt_json_get_i64(decision, "created", 0) == item->create_revision;
}

/* ---- querying providers ---- */

/* Writes the request on the stored object and removes the previous response. */
static int send_request(struct stack_pass *stack, const struct tt_item *item, struct tt_str request,
                        struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = stack_check_capacity(stack, err);
    r = r ? r : tt_pass_view(stack->pass, item, &view, err);
    r = r ? r : tt_pass_edit(stack->pass, &view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object.root, "metadata.annotations");
    if (annotations == NULL) {
        annotations = yyjson_mut_obj(object.doc);
        if (!tt_json_set(object.doc, object.root, "metadata.annotations", annotations)) {
            return TT_TOO_LARGE(err, "the stack");
        }
    }
    (void)tt_json_remove(annotations, TT_STR(TT_PLAN_RESPONSE)); /* may be absent */
    return tt_json_put_str(object.doc, annotations, TT_STR(TT_PLAN_REQUEST), request)
               ? tt_pass_update(stack->pass, &view, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the stack");
}

/* Serializes the request for the change. Its ID covers everything that the response depends on. */
static bool write_request(const struct stack_pass *stack, const struct tt_stack_change *change,
                          struct tt_buf *text, struct tt_str *ret_id)
{
    yyjson_mut_doc *doc = change->desired.doc;
    yyjson_mut_val *spec = yyjson_mut_obj_get(change->desired.root, "spec");
    yyjson_mut_val *arguments = yyjson_mut_obj_get(spec, "arguments");
    yyjson_mut_val *request =
        TT_JSON_BUILD(doc, "{arguments: %, mayReplace: %}",
                      TT_IN(arguments != NULL ? tt_json_copy(doc, arguments) : yyjson_mut_obj(doc)),
                      TT_IN(yyjson_mut_bool(
                          doc, tt_str_eq_c(tt_json_mut_get_str(spec, "replace"), "WhenNeeded"))));
    if (request == NULL) {
        return false;
    }
    tt_json_mut_write(text, request);
    *ret_id =
        stack_printf(stack, "%lld-%lld-%d-%016llx", (long long)stack->generation,
                     (long long)tt_json_get_i64(change->stored, "metadata.generation", 0),
                     tt_managed_awaits_replacement(change->stored),
                     (unsigned long long)tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_buf_view(text)));
    tt_buf_reset(text);
    bool ok = ret_id->len > 0 && tt_json_put_str(doc, request, TT_STR("id"), *ret_id);
    tt_json_mut_write(text, request);
    return ok && tt_buf_ok(text);
}

/* Sets *ret_response to the provider's response for the change, or to NULL until there is one. A
 * failed request is repeated after RETRY_MS if `must_succeed`. */
static int query_provider(struct stack_pass *stack, const struct tt_stack_change *change,
                          bool must_succeed, yyjson_val **ret_response, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf request;
    struct tt_str id, text = tt_managed_annotation(change->stored, TT_PLAN_RESPONSE);
    yyjson_doc *doc = NULL;
    tt_buf_init(&request, TT_OBJECT_SIZE_MAX);
    if (!write_request(stack, change, &request, &id)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    yyjson_val *response = text.len > 0 && tt_json_read(stack->world.arena, text, &doc, NULL) == 0
                               ? yyjson_doc_get_root(doc)
                               : NULL;
    *ret_response = tt_str_eq(tt_json_get_str(response, "id"), id) ? response : NULL;
    uint64_t age_ms = stack->pass->now_ms - (uint64_t)tt_json_get_i64(response, "time", 0);
    bool is_retried =
        must_succeed && yyjson_obj_get(*ret_response, "error") != NULL && age_ms > RETRY_MS;
    return *ret_response == NULL || is_retried
               ? send_request(stack, change->item, tt_buf_view(&request), err)
               : TT_OK;
}

/* Reports whether the provider can plan the change from its arguments alone. A request cannot name
 * other Secrets or another Provider, because it is served by a refresh of the stored object. */
static bool is_plannable(const struct tt_stack_change *change)
{
    static const char *const fixed[] = {"spec.provider", "spec.argumentSecrets", "spec.import",
                                        "spec.importSecret"};
    bool is_same = change->item != NULL && tt_stack_change_needs_provider(change);
    for (size_t i = 0;
         is_same && change->kind == TT_STACK_UPDATE && i < sizeof fixed / sizeof fixed[0]; i++) {
        is_same = tt_json_equal(tt_json_mut_get(change->desired.root, fixed[i]),
                                tt_json_mut_get(change->old.root, fixed[i]));
    }
    return is_same;
}

/* ---- planning ---- */

static int publish(struct planning *planning, const struct tt_stack_change *change,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    if (!tt_stack_change_writes(change)) {
        return TT_OK;
    }
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&text, change->desired.root);
    int r = tt_buf_ok(&text)
                ? tt_json_read(planning->stack->pass->arena, tt_buf_view(&text), &doc, err)
                : TT_TOO_LARGE(err, "the stack");
    planning->world.planned[change->resource - planning->world.graph->resources] =
        yyjson_doc_get_root(doc);
    return r;
}

/* Records the decision to replace the change's object. */
static bool decide(struct planning *planning, const struct tt_stack_change *change,
                   yyjson_val *response, bool is_edited)
{
    struct tt_str imported = tt_json_get_str(change->stored, "status.imported");
    imported = imported.len > 0 ? imported : tt_managed_annotation(change->stored, TT_IMPORTED);
    return tt_json_put(
        planning->doc, planning->decisions, change->resource->name,
        TT_JSON_BUILD(planning->doc, "{created: %, why: %, applies: %, imported: %?}",
                      TT_IN(yyjson_mut_uint(planning->doc, change->item->create_revision)),
                      TT_IN(tt_utf8_head(tt_str_c(change->why), WHY_SIZE_MAX)),
                      TT_IN(yyjson_mut_sint(
                          planning->doc, is_edited ? 0 : tt_json_get_i64(response, "applies", 0))),
                      TT_IN(imported)));
}

/* Refines the change with its provider's plan. *outlook is that of its dependencies on entry. */
static int plan_managed(struct planning *planning, struct tt_stack_change *change,
                        enum outlook *outlook, struct tt_err *err)
{
    struct stack_pass *stack = planning->stack;
    struct stack_replacement *own = stack_replacement_of(stack, change->resource);
    bool is_affected = *outlook == OUTLOOK_REPLACED, is_edited = change->kind == TT_STACK_UPDATE;
    yyjson_val *response = NULL;
    int r = query_provider(stack, change, is_affected, &response, err);
    if (r != TT_OK || response == NULL) {
        *outlook = OUTLOOK_PENDING;
        return r;
    }
    struct tt_str error = tt_json_get_str(response, "error");
    r = tt_stack_change_refine(&planning->world, change, yyjson_obj_get(response, "plan"), err);
    if (r != TT_OK) {
        return r;
    }
    if (!is_affected && change->unknown_count > 0 && change->kind != TT_STACK_UPDATE) {
        change->kind = TT_STACK_UNCHANGED; /* decided once the values are known */
    } else if (change->kind == TT_STACK_REJECTED) {
        own->problem = stack_printf(stack, "%s", change->why);
    } else if (is_affected && error.len > 0) {
        own->problem = stack_printf(stack, "cannot plan the replacement of a dependency: %.*s",
                                    TT_STR_ARG(error));
    } else if (change->kind == TT_STACK_REPLACE) {
        *outlook = OUTLOOK_REPLACED;
        (void)tt_json_remove_path(change->desired.root, "metadata.uid"); /* known after apply */
        r = decide(planning, change, response, is_edited) ? TT_OK : TT_TOO_LARGE(err, "the stack");
    }
    stack->replacements->is_planning |= own->problem.len > 0;
    return r;
}

/* Keeps an earlier decision until the replacement has been created. */
static bool carry_decision(struct planning *planning, const struct tt_stack_change *change)
{
    const struct stack_replacement *own = stack_replacement_of(planning->stack, change->resource);
    bool is_open = own->is_due || change->item == NULL || change->kind == TT_STACK_DELETING;
    yyjson_mut_val *copy = is_open ? yyjson_val_mut_copy(planning->doc, own->decision) : NULL;
    return !is_open || own->decision == NULL ||
           tt_json_put(planning->doc, planning->decisions, change->resource->name, copy);
}

static int plan_resource(struct planning *planning, const struct tt_stack_resource *resource,
                         struct tt_err *err)
{
    struct stack_pass *stack = planning->stack;
    const struct stack_replacement *own = stack_replacement_of(stack, resource);
    enum outlook *outlook = &planning->outlooks[resource - stack->graph.resources];
    struct tt_stack_change change;
    for (uint32_t n = 0; n < resource->need_count; n++) {
        enum outlook need = planning->outlooks[resource->needs[n]];
        *outlook = need > *outlook ? need : *outlook;
    }
    if (*outlook == OUTLOOK_PENDING || tt_kind_is_stack(resource->kind)) {
        return TT_OK; /* a nested Stack plans its own resources */
    }
    int r = tt_stack_change_find(&planning->world, resource, &change, err);
    if (r != TT_OK) {
        return r;
    }
    if (!carry_decision(planning, &change)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (change.kind == TT_STACK_UPDATE && change.is_drift) {
        return TT_OK; /* the drift policy decides */
    }
    r = is_plannable(&change) && !own->is_due
            ? plan_managed(planning, &change, outlook, err)
            : tt_stack_change_refine(&planning->world, &change, NULL, err);
    stack->replacements->is_planning |= *outlook == OUTLOOK_PENDING;
    if (*outlook == OUTLOOK_REPLACED && !tt_stack_change_writes(&change)) {
        *outlook = OUTLOOK_PLANNED;
    }
    return r == TT_OK ? publish(planning, &change, err) : r;
}

/* Returns the text that identifies the active spec. */
static struct tt_str spec_id(const struct stack_pass *stack)
{
    return stack_printf(stack, "%llu-%lld-%d",
                        (unsigned long long)stack->view.item->create_revision,
                        (long long)stack->generation, stack->failure.len > 0);
}

/* Plans all resources and records the decisions, if they are complete and differ from `row`. */
static int plan_all(struct stack_pass *stack, struct tt_str id, const struct tt_item *row,
                    struct tt_err *err)
{
    struct tt_arena *arena = stack->pass->arena;
    size_t count = stack->graph.resource_count, read_size = 0;
    struct planning planning = {.stack = stack,
                                .world = stack->world,
                                .outlooks = alloc_zeroed(arena, count * sizeof(enum outlook)),
                                .doc = tt_json_new(arena)};
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, ROW_SIZE_MAX);
    planning.world.read_size = &read_size;
    planning.world.planned = alloc_zeroed(arena, count * sizeof(yyjson_val *));
    planning.decisions = yyjson_mut_obj(planning.doc);
    int r = planning.outlooks && planning.world.planned && planning.decisions
                ? TT_OK
                : TT_TOO_LARGE(err, "the stack");
    for (uint32_t i = 0; r == TT_OK && i < count; i++) {
        r = plan_resource(&planning, &stack->graph.resources[stack->graph.order[i]], err);
        tt_arena_reset(stack->world.arena);
    }
    if (r != TT_OK || stack->replacements->is_planning) {
        return r;
    }
    yyjson_mut_val *root = TT_JSON_BUILD(planning.doc, "{spec: %, decisions: %}",
                                         TT_IN(spec_id(stack)), TT_IN(planning.decisions));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    tt_json_mut_write(&json, root);
    if (row != NULL && tt_str_eq(row->value.bytes, tt_buf_view(&json))) {
        return TT_OK;
    }
    r = tt_pass_put_row(stack->pass, TT_STR(STACK_REPLACEMENTS_TABLE), id, &json, err);
    return r ? r
             : TT_FAIL(err, TT_EBUSY, "the replacements are planned: continuing in the next pass");
}

/* ---- recorded decisions ---- */

/* Loads the decisions of `row`. Those for another spec are not due. */
static void load_decisions(struct stack_pass *stack, yyjson_val *row, bool is_current)
{
    yyjson_val *key, *decision;
    size_t i, n;
    yyjson_obj_foreach(yyjson_obj_get(row, "decisions"), i, n, key, decision)
    {
        const struct tt_stack_resource *resource =
            tt_graph_find(&stack->graph, tt_json_str_of(key));
        if (resource == NULL) {
            continue;
        }
        struct stack_replacement *own = stack_replacement_of(stack, resource);
        own->decision = decision;
        own->is_due =
            is_current && is_decided_for(decision, tt_world_item(&stack->world, &resource->ref));
        if (own->is_due && stack->is_cached != NULL) {
            stack->is_cached[resource - stack->graph.resources] = false;
        }
    }
}

/* Marks the resources on which a managed resource depends that is removed or due for deletion. */
static int find_dependents(struct stack_pass *stack, struct tt_err *err)
{
    struct stack_replacement *items = stack->replacements->items;
    const struct tt_listed listed = {.graph = &stack->graph};
    struct tt_inventory removed = {0};
    bool is_any = false;
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        is_any |= items[i].is_due;
    }
    int r = is_any ? tt_inventory_unlisted(stack->pass->version, stack->pass->arena, &stack->id,
                                           &listed, &removed, err)
                   : TT_OK;
    for (size_t i = 0; r == TT_OK && i < removed.count; i++) {
        bool is_managed = tt_str_eq_c(removed.items[i].ref.group, TT_MANAGED_GROUP);
        yyjson_val *name;
        size_t j, n;
        yyjson_arr_foreach(is_managed ? removed.items[i].needs : NULL, j, n, name)
        {
            const struct tt_stack_resource *need =
                tt_graph_find(&stack->graph, tt_json_str_of(name));
            if (need != NULL) {
                stack_replacement_of(stack, need)->has_dependents = true;
            }
        }
    }
    for (uint32_t i = stack->graph.resource_count; is_any && i-- > 0;) {
        uint32_t at = stack->graph.order[i];
        const struct tt_stack_resource *resource = &stack->graph.resources[at];
        for (uint32_t n = 0; n < resource->need_count; n++) {
            items[resource->needs[n]].has_dependents |=
                items[at].is_due || items[at].has_dependents;
        }
    }
    return r;
}

/* Reports whether an object waits for a replacement that has not been decided. */
static bool has_undecided(const struct stack_pass *stack)
{
    bool is_found = false;
    for (uint32_t i = 0; !is_found && i < stack->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        const struct tt_item *item = NULL;
        yyjson_val *stored = NULL;
        is_found = (stack->is_cached == NULL || !stack->is_cached[i]) &&
                   !stack->replacements->items[i].is_due && tt_kind_is_managed(resource->kind) &&
                   tt_world_get(&stack->world, &resource->ref, &item, &stored, NULL) == TT_OK &&
                   tt_managed_awaits_replacement(stored);
        tt_arena_reset(stack->world.arena);
    }
    return is_found;
}

/* Reports whether spec.replace of any managed resource is, or may evaluate to, WhenNeeded. */
static bool allows_replacements(const struct tt_graph *graph)
{
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[i];
        if (!tt_str_eq_c(resource->ref.group, TT_MANAGED_GROUP)) {
            continue;
        }
        yyjson_val *spec = yyjson_obj_get(resource->object, "spec");
        struct tt_str policy = tt_json_get_str(spec, "replace");
        if (yyjson_is_str(spec) || (policy.len > 0 && !tt_str_eq_c(policy, "Never"))) {
            return true;
        }
    }
    return false;
}

int stack_plan_replacements(struct stack_pass *stack, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    const struct tt_item *row = NULL;
    yyjson_doc *doc = NULL;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    if (!allows_replacements(&stack->graph)) {
        return TT_OK;
    }
    tt_settled_id(&stack->id, &id);
    stack->replacements = alloc_zeroed(
        stack->pass->arena, sizeof *stack->replacements +
                                stack->graph.resource_count * sizeof(struct stack_replacement));
    int r = stack->replacements != NULL ? tt_pass_row(stack->pass, TT_STR(STACK_REPLACEMENTS_TABLE),
                                                      tt_buf_view(&id), &row, err)
                                        : TT_TOO_LARGE(err, "the stack");
    if (r == TT_OK && row != NULL) {
        r = tt_json_read(stack->pass->arena, row->value.bytes, &doc, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    bool is_current = root != NULL && tt_str_eq(tt_json_get_str(root, "spec"), spec_id(stack));
    load_decisions(stack, root, is_current);
    if (!is_current || has_undecided(stack)) {
        r = plan_all(stack, tt_buf_view(&id), row, err);
    }
    return r == TT_OK ? find_dependents(stack, err) : r;
}

void stack_inherit_teardown(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource)
{
    struct stack_replacement *own = stack_replacement_of(stack, resource);
    for (uint32_t n = 0; own != NULL && n < resource->need_count; n++) {
        own->is_torn_down |= stack->replacements->items[resource->needs[n]].is_torn_down;
    }
}

int stack_plan_protected(struct stack_pass *stack, struct tt_stack_change *change,
                         bool *ret_pending, struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    yyjson_val *response = NULL;
    *ret_pending = false;
    if (!resource->is_protected || stack->replacements == NULL ||
        stack->replacements->is_planning || change->kind != TT_STACK_UPDATE || change->is_drift ||
        change->unknown_count > 0 || !is_plannable(change) ||
        stack->states[resource - stack->graph.resources].blocker.len > 0) {
        return TT_OK;
    }
    int r = query_provider(stack, change, false, &response, err);
    *ret_pending = response == NULL;
    return r == TT_OK && tt_str_eq_c(tt_json_get_str(response, "plan.action"), "replace")
               ? tt_stack_change_refine(&stack->world, change, yyjson_obj_get(response, "plan"),
                                        err)
               : r;
}

int stack_follow_decision(const struct stack_pass *stack, struct tt_stack_change *change,
                          struct tt_err *err)
{
    const struct stack_replacement *own = stack_replacement_of(stack, change->resource);
    bool is_stored = change->kind == TT_STACK_UNCHANGED || change->kind == TT_STACK_UPDATE;
    if (own == NULL) {
        return TT_OK;
    }
    if (own->problem.len > 0) {
        change->kind = TT_STACK_REJECTED;
        change->why = own->problem.ptr;
        return TT_OK;
    }
    if (own->is_due && is_stored) {
        change->is_drift = false;
        return tt_stack_change_replace(&stack->world, change, tt_json_get_str(own->decision, "why"),
                                       err);
    }
    yyjson_mut_doc *doc = change->desired.doc;
    yyjson_mut_val *annotations = tt_json_mut_get(change->desired.root, "metadata.annotations");
    if (change->kind == TT_STACK_UPDATE) { /* both may be absent */
        (void)tt_json_remove(annotations, TT_STR(TT_PLAN_REQUEST));
        (void)tt_json_remove(annotations, TT_STR(TT_PLAN_RESPONSE));
    }
    if (change->kind != TT_STACK_CREATE) {
        return TT_OK;
    }
    struct tt_str imported = tt_json_get_str(own->decision, "imported");
    long long applies = tt_json_get_i64(own->decision, "applies", 0);
    bool ok =
        (imported.len == 0 || tt_json_put_str(doc, annotations, TT_STR(TT_IMPORTED), imported)) &&
        (applies == 0 || tt_json_put_str(doc, annotations, TT_STR(TT_APPLY_COUNT),
                                         stack_printf(stack, "%lld", applies)));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the stack");
}

bool stack_may_reuse(const struct stack_pass *stack, const struct tt_stack_resource *resource,
                     const struct tt_stack_change *change)
{
    const struct stack_replacement *own = stack_replacement_of(stack, resource);
    if (!tt_kind_is_managed(resource->kind)) {
        return change->kind == TT_STACK_UNCHANGED || change->kind == TT_STACK_UPDATE;
    }
    /* An update might force another replacement. */
    return change->kind == TT_STACK_UNCHANGED && !tt_managed_awaits_replacement(change->stored) &&
           (own == NULL || !is_decided_for(own->decision, change->item));
}
