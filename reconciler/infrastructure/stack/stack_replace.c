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
 * The outermost Stack also plans the Stacks that are nested in it (stack_nested.h).
 *
 * Failure: if a replacement would affect a resource that may not be replaced or cannot be planned,
 * that resource fails and no managed resource is changed. */
#include "reconciler/infrastructure/stack/stack_replace.h"

#include "base/hash.h"
#include "lib/json/build.h"
#include "model/stack/policy/rollback.h"
#include "reconciler/infrastructure/stack/stack_attempt.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "reconciler/infrastructure/stack/stack_order.h"

enum { RETRY_MS = 10000, WHY_SIZE_MAX = 200, UNOWNED_SIZE_MAX = 64 << 20 };

enum outlook {
    OUTLOOK_PLANNED,  /* its planned values are final */
    OUTLOOK_REPLACED, /* it is replaced, or changes because a dependency is */
    OUTLOOK_PENDING,  /* it or a dependency waits for a provider's plan */
};
/* What a resource passes on to its dependents. */
struct impact {
    enum outlook outlook;
    bool is_torn_down; /* it or a dependency is deleted first */
};
/* The planning of one Stack: the reconciled one or, below it, a nested one. */
struct planning {
    struct stack_pass *stack;        /* borrowed */
    struct tt_stack_world world;     /* with its own planned objects */
    struct stack_replacement *items; /* by resource index */
    struct impact *impacts;          /* by resource index */
    struct impact inputs;            /* of the Stack's parameters */
    struct impact total;             /* of all resources so far */
    unsigned depth;                  /* 0 for the reconciled Stack */
    bool is_unedited;                /* nested, and its stored spec is the desired one */
    yyjson_mut_doc *doc;             /* holds the decisions */
    struct stack_plan *plan;         /* the result */
    size_t *unowned_size;            /* borrowed; bytes that nested Stacks list but do not own */
    uint64_t cpu_end_ns;             /* the value of stack_cpu_ns at which the planning fails */
    bool is_late;                    /* caches the function is_late, once that is true */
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

bool stack_is_decided_for(yyjson_val *decision, const struct tt_item *item)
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
    /* An object holds one request, and that of the root takes precedence. */
    bool is_taken = tt_managed_annotation(change->stored, TT_PLAN_REQUEST).len > 0 &&
                    stack_root_is_planning(stack);
    return (*ret_response == NULL || is_retried) && !is_taken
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
    TT_AUTO_BUF struct tt_buf text = {0};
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
        planning->doc, planning->plan->decisions, change->resource->name,
        TT_JSON_BUILD(planning->doc,
                      "{created: %, deletesFirst: %, why: %, applies: %, imported: %?}",
                      TT_IN(yyjson_mut_uint(planning->doc, change->item->create_revision)),
                      TT_IN(yyjson_mut_bool(planning->doc, !change->resource->creates_first)),
                      TT_IN(tt_utf8_head(tt_str_c(change->why), WHY_SIZE_MAX)),
                      TT_IN(yyjson_mut_sint(
                          planning->doc, is_edited ? 0 : tt_json_get_i64(response, "applies", 0))),
                      TT_IN(imported)));
}

static struct stack_replacement *item_of(const struct planning *planning,
                                         const struct tt_stack_resource *resource)
{
    return &planning->items[resource - planning->world.graph->resources];
}

/* Refines the change with its provider's plan. *impact is that of its dependencies on entry. */
static int plan_managed(struct planning *planning, struct tt_stack_change *change,
                        struct impact *impact, struct tt_err *err)
{
    struct stack_pass *stack = planning->stack;
    struct stack_replacement *own = item_of(planning, change->resource);
    enum outlook *outlook = &impact->outlook;
    bool is_affected = *outlook == OUTLOOK_REPLACED, is_edited = change->kind == TT_STACK_UPDATE;
    yyjson_val *response = NULL;
    int r = query_provider(stack, change, is_affected, &response, err);
    if (r != TT_OK || response == NULL) {
        *outlook = OUTLOOK_PENDING;
        stack->has_queried_nested |= planning->depth > 0;
        return r;
    }
    struct tt_str error = tt_json_get_str(response, "error");
    r = tt_stack_change_refine(&planning->world, change, yyjson_obj_get(response, "plan"), err);
    if (r != TT_OK) {
        return r;
    }
    if (impact->is_torn_down) {
        tt_stack_change_check_order(change);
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
    return r;
}

/* Keeps an earlier decision until the replacement has been created. */
static bool carry_decision(struct planning *planning, const struct tt_stack_change *change)
{
    const struct stack_replacement *own = item_of(planning, change->resource);
    bool is_open = own->is_due || change->item == NULL || change->kind == TT_STACK_DELETING;
    yyjson_mut_val *copy = is_open ? yyjson_val_mut_copy(planning->doc, own->decision) : NULL;
    return !is_open || own->decision == NULL ||
           tt_json_put(planning->doc, planning->plan->decisions, change->resource->name, copy);
}

/* Loads the decisions of `row` into `items`. Those for another spec are not due. */
static void load_decisions(const struct tt_stack_world *world, yyjson_val *row, bool is_current,
                           struct stack_replacement *items)
{
    yyjson_val *key, *decision;
    size_t i, n;
    yyjson_obj_foreach(yyjson_obj_get(row, "decisions"), i, n, key, decision)
    {
        const struct tt_stack_resource *resource = tt_graph_find(world->graph, tt_json_str_of(key));
        if (resource != NULL) {
            struct stack_replacement *own = &items[resource - world->graph->resources];
            own->decision = decision;
            own->is_due =
                is_current && stack_is_decided_for(decision, tt_world_item(world, &resource->ref));
        }
    }
}

static void merge(struct impact *impact, const struct impact *need)
{
    impact->outlook = need->outlook > impact->outlook ? need->outlook : impact->outlook;
    impact->is_torn_down |= need->is_torn_down;
}

static struct stack_plan_item *plan_item_of(const struct planning *planning,
                                            const struct tt_stack_resource *resource)
{
    return &planning->plan->items[resource - planning->world.graph->resources];
}

static int plan_resources(struct planning *planning, struct tt_err *err);

/* Publishes the nested Stack `root` with the outputs that are planned in `nested`. */
static int publish_outputs(struct planning *planning, const struct planning *nested,
                           const struct tt_stack_resource *resource, yyjson_val *root,
                           struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(planning->world.arena);
    struct tt_stack_change seen = {.resource = resource, .kind = TT_STACK_UPDATE};
    yyjson_mut_val *outputs = NULL;
    const char *why = NULL;
    seen.desired.root = doc != NULL ? yyjson_val_mut_copy(doc, root) : NULL;
    int r = seen.desired.root != NULL
                ? tt_stack_outputs(&nested->world, tt_json_get(root, "spec.outputs"), doc, &outputs,
                                   &why, err)
                : TT_TOO_LARGE(err, "the stack");
    if (r == TT_OK && outputs != NULL &&
        !tt_json_set(doc, seen.desired.root, "status.outputs", outputs)) {
        r = TT_TOO_LARGE(err, "the stack");
    }
    return r ? r : publish(planning, &seen, err);
}

/* Plans the resources of the nested Stack `root`, whose graph is in nested->world. */
static int plan_graph(struct planning *nested, yyjson_val *root, struct stack_replacement *own,
                      struct tt_err *err)
{
    struct stack_pass *stack = nested->stack;
    const struct tt_stack_id *id = &nested->world.stack;
    const struct tt_graph *graph = nested->world.graph;
    yyjson_val *row = stack_replacements_row(stack, id);
    nested->items =
        alloc_zeroed(stack->pass->arena, (graph->resource_count + 1) * sizeof *nested->items);
    if (nested->items == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    bool is_current =
        tt_json_get_i64(row, "generation", 0) == tt_json_get_i64(root, "metadata.generation", -1);
    load_decisions(&nested->world, row, nested->is_unedited && is_current, nested->items);
    int r = plan_resources(nested, err);
    if (r != TT_OK) {
        return r;
    }
    nested->plan->root = root;
    for (uint32_t i = 0; own->problem.len == 0 && i < graph->resource_count; i++) {
        if (nested->items[i].problem.len > 0) {
            own->problem = stack_printf(stack, "%.*s: %.*s", TT_STR_ARG(graph->resources[i].name),
                                        TT_STR_ARG(nested->items[i].problem));
        }
    }
    /* The nested Stack cannot repeat a decision that follows from an outer replacement. */
    nested->plan->is_held |= nested->inputs.outlook == OUTLOOK_REPLACED &&
                             yyjson_mut_obj_size(nested->plan->decisions) > 0;
    return TT_OK;
}

/* Reports whether the identity of the stored nested Stack `root` may apply its spec. That spec can
 * differ from the outer Stack's manifest, which is all that the outer Stack has authorized. */
static bool is_authorized(const struct planning *nested, yyjson_val *root)
{
    const struct stack_pass *stack = nested->stack;
    struct tt_identity identity;
    struct tt_err cause;
    tt_err_init(&cause);
    int r =
        tt_pass_identity(stack->pass, stack->rbac, nested->world.stack.ns, root, &identity, &cause);
    if (r == TT_OK && identity.is_restricted) {
        r = tt_authorize_stack(&identity.admission, nested->world.graph, false,
                               tt_json_get(root, "spec.outputs"), &cause);
    }
    return r == TT_OK;
}

/* Plans an existing nested Stack with its planned parameters, unless it is suspended or paused.
 * Resets the world's arena. */
static int plan_nested(struct planning *planning, const struct tt_stack_change *change,
                       struct impact *impact, struct tt_err *err)
{
    struct tt_pass *pass = planning->stack->pass;
    const struct tt_stack_resource *resource = change->resource;
    struct stack_replacement *own = item_of(planning, resource);
    struct planning nested = *planning;
    struct tt_graph graph;
    struct tt_issues issues;
    struct tt_view view;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_issues_init(&issues, pass->arena);
    nested.is_unedited = change->kind == TT_STACK_UNCHANGED || change->is_drift;
    int r = nested.is_unedited ? tt_pass_view(pass, change->item, &view, err)
                               : publish(planning, change, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = nested.is_unedited
                           ? view.root
                           : planning->world.planned[resource - planning->world.graph->resources];
    if (yyjson_is_true(tt_json_get(root, "spec.suspend"))) {
        return TT_OK;
    }
    nested.depth++;
    const struct impact none = {0};
    nested.inputs = nested.is_unedited ? none : *impact;
    nested.world.graph = &graph;
    nested.world.stack = (struct tt_stack_id){resource->ref.ns, resource->ref.name};
    nested.world.rows = &(struct tt_inventory_index){
        .stack = nested.world.stack, .arena = pass->arena, .scanned_size = &pass->scanned_size};
    const struct tt_graph_source source = {.arena = pass->arena,
                                           .kinds = pass->kinds,
                                           .ns = resource->ref.ns,
                                           .spec = yyjson_obj_get(root, "spec"),
                                           .work = planning->world.read_size};
    if (tt_graph_read(&source, &issues, &graph, &cause) != TT_OK ||
        tt_inventory_bind(pass->version, pass->arena, &nested.world.stack, &graph, &cause) != 0) {
        if (nested.inputs.outlook == OUTLOOK_REPLACED) {
            own->problem =
                stack_printf(planning->stack, "cannot plan the replacement of a dependency: %s",
                             tt_err_cause(&cause));
        }
        return TT_OK;
    }
    if (nested.is_unedited && !is_authorized(&nested, root)) {
        return TT_OK;
    }
    r = plan_graph(&nested, root, own, err);
    if (r != TT_OK) {
        return r;
    }
    plan_item_of(planning, resource)->nested = nested.plan;
    planning->plan->has_nested = true;
    planning->plan->is_held |= nested.plan->is_held;
    nested.total.is_torn_down |= impact->is_torn_down;
    *impact = nested.total;
    return publish_outputs(planning, &nested, resource, root, err);
}

/* Refines the change with a decision that its nested Stack has recorded. */
static int adopt_decision(const struct planning *planning, struct tt_stack_change *change,
                          yyjson_val *decision, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(planning->world.arena);
    yyjson_mut_val *plan = TT_JSON_BUILD(doc, "{action: %, why: %}", TT_IN(TT_STR("replace")),
                                         TT_IN(tt_json_get_str(decision, "why")));
    yyjson_doc *copy = plan != NULL ? yyjson_mut_val_imut_copy(plan, &doc->alc) : NULL;
    return copy != NULL
               ? tt_stack_change_refine(&planning->world, change, yyjson_doc_get_root(copy), err)
               : TT_TOO_LARGE(err, "the stack");
}

/* Refines the change with a recorded decision or the provider's plan, if there is one. */
static int refine(struct planning *planning, struct tt_stack_change *change, bool is_due,
                  struct impact *impact, struct tt_err *err)
{
    /* A nested Stack queries the providers about its stored spec itself. */
    bool may_query = !planning->is_unedited || impact->outlook == OUTLOOK_REPLACED;
    if (is_due && planning->depth > 0) {
        impact->outlook = OUTLOOK_REPLACED;
        return adopt_decision(planning, change, item_of(planning, change->resource)->decision, err);
    }
    return is_plannable(change) && !is_due && may_query
               ? plan_managed(planning, change, impact, err)
               : tt_stack_change_refine(&planning->world, change, NULL, err);
}

/* Plans the change of a resource that is not a Stack. */
static int plan_change(struct planning *planning, struct tt_stack_change *change,
                       struct impact *impact, struct tt_err *err)
{
    bool is_due = item_of(planning, change->resource)->is_due &&
                  (change->kind == TT_STACK_UNCHANGED || change->kind == TT_STACK_UPDATE);
    if (!carry_decision(planning, change)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (change->kind == TT_STACK_UPDATE && change->is_drift && !is_due) {
        return TT_OK; /* the drift policy decides */
    }
    int r = refine(planning, change, is_due, impact, err);
    if (impact->outlook == OUTLOOK_REPLACED && !tt_stack_change_writes(change)) {
        impact->outlook = OUTLOOK_PLANNED;
    }
    if (r == TT_OK && change->kind != TT_STACK_REJECTED &&
        (is_due ? !change->resource->creates_first : tt_stack_change_deletes_first(change))) {
        impact->is_torn_down = true;
        plan_item_of(planning, change->resource)->deleted = change->item;
    }
    return r == TT_OK ? publish(planning, change, err) : r;
}

static int plan_object(struct planning *planning, const struct tt_stack_resource *resource,
                       struct impact *impact, struct tt_err *err)
{
    struct tt_stack_change change;
    int r = tt_stack_change_find(&planning->world, resource, &change, err);
    if (r != TT_OK) {
        return r;
    }
    /* An object has one owner, but every nested Stack can list it. */
    if (planning->depth > 0 && change.item != NULL &&
        !tt_is_marked_by(change.stored, &planning->world.stack)) {
        *planning->unowned_size += change.item->value.bytes.len;
    }
    if (!tt_kind_is_stack(resource->kind)) {
        return plan_change(planning, &change, impact, err);
    }
    return (change.kind == TT_STACK_UNCHANGED || change.kind == TT_STACK_UPDATE) &&
                   !change.is_adoption
               ? plan_nested(planning, &change, impact, err)
               : TT_OK;
}

/* Reports whether the planning has used half of its CPU time. */
static bool is_late(struct planning *planning)
{
    uint64_t half_ns = planning->cpu_end_ns - TT_STACK_CPU_NS_MAX / 2;
    planning->is_late = planning->is_late || stack_cpu_ns(planning->stack) > half_ns;
    return planning->is_late;
}

static int plan_resource(struct planning *planning, const struct tt_stack_resource *resource,
                         struct impact *impact, struct tt_err *err)
{
    bool is_stack = tt_kind_is_stack(resource->kind);
    *impact = planning->inputs;
    for (uint32_t n = 0; n < resource->need_count; n++) {
        merge(impact, &planning->impacts[resource->needs[n]]);
    }
    /* Such a resource affects only the order of deletions, so it leaves time for the others. */
    if (planning->depth == 0 && !item_of(planning, resource)->is_involved && is_late(planning)) {
        return TT_OK;
    }
    if (impact->outlook == OUTLOOK_PENDING ||
        (is_stack && (planning->stack->replacements->defers_deletions ||
                      planning->depth == STACK_NESTING_MAX))) {
        return TT_OK;
    }
    if (planning->depth > 0 && *planning->unowned_size > UNOWNED_SIZE_MAX) {
        item_of(planning, resource)->problem =
            TT_STR("cannot plan replacements: the nested stacks list more than 64 MiB of "
                   "objects that they do not own; remove those resources or split the stack");
        return TT_OK;
    }
    int r = stack_check_time(planning->stack, planning->cpu_end_ns, err);
    return r ? r : plan_object(planning, resource, impact, err);
}

static int plan_resources(struct planning *planning, struct tt_err *err)
{
    struct stack_pass *stack = planning->stack;
    const struct tt_graph *graph = planning->world.graph;
    size_t count = graph->resource_count + (size_t)1;
    planning->impacts = alloc_zeroed(stack->pass->arena, count * sizeof *planning->impacts);
    planning->world.planned = alloc_zeroed(stack->pass->arena, count * sizeof(yyjson_val *));
    planning->plan = alloc_zeroed(stack->pass->arena,
                                  sizeof *planning->plan + count * sizeof(struct stack_plan_item));
    yyjson_mut_val *decisions = yyjson_mut_obj(planning->doc);
    if (!planning->impacts || !planning->world.planned || !planning->plan || !decisions) {
        return TT_TOO_LARGE(err, "the stack");
    }
    planning->plan->id = planning->world.stack;
    planning->plan->graph = *graph;
    planning->plan->decisions = decisions;
    planning->total = planning->inputs;
    int r = TT_OK;
    for (uint32_t i = 0; r == TT_OK && i < graph->resource_count; i++) {
        uint32_t at = graph->order[i];
        r = plan_resource(planning, &graph->resources[at], &planning->impacts[at], err);
        tt_arena_reset(stack->world.arena);
        merge(&planning->total, &planning->impacts[at]);
        bool has_problem = planning->items[at].problem.len > 0;
        stack->replacements->is_planning |=
            has_problem || planning->impacts[at].outlook == OUTLOOK_PENDING;
        if (has_problem && planning->depth == 0 && stack->is_cached != NULL) {
            stack->is_cached[at] = false;
        }
    }
    return r;
}

/* Plans all resources and records the decisions, if they are complete and new. */
static int plan_all(struct stack_pass *stack, struct tt_err *err)
{
    size_t read_size = 0, unowned_size = 0;
    yyjson_mut_doc *doc = tt_json_new(stack->pass->arena);
    yyjson_mut_val *deletions = yyjson_mut_arr(doc);
    struct planning planning = {
        .stack = stack, .world = stack->world, .items = stack->replacements->items, .doc = doc};
    bool is_written = false;
    stack_find_involved(stack);
    planning.world.read_size = &read_size;
    planning.unowned_size = &unowned_size;
    planning.cpu_end_ns = stack_cpu_ns(stack) + TT_STACK_CPU_NS_MAX;
    int r = deletions != NULL ? plan_resources(&planning, err) : TT_TOO_LARGE(err, "the stack");
    if (r != TT_OK || stack->replacements->is_planning) {
        return r;
    }
    if (planning.total.is_torn_down) {
        r = stack_order_deletions(stack, planning.plan, doc, deletions, err);
    }
    if (r == TT_OK) {
        r = stack_hold_nested(stack, planning.plan, doc, &is_written, err);
    }
    yyjson_mut_val *row =
        TT_JSON_BUILD(doc, "{spec: %, generation: %, decisions: %, deletions: %}",
                      TT_IN(stack_spec_id(stack)), TT_IN(yyjson_mut_sint(doc, stack->generation)),
                      TT_IN(planning.plan->decisions), TT_IN(deletions));
    r = r ? r : stack_put_replacements(stack, &stack->id, row, &is_written, err);
    return r || !is_written ? r
                            : TT_FAIL(err, TT_EBUSY,
                                      "the replacements are planned: continuing in the next pass");
}

static int run_plan(struct stack_pass *stack, void *ctx, struct tt_err *err)
{
    struct stack_replacement *items = ctx;
    int r = plan_all(stack, err);
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        items[i].problem = stack_keep_message(stack, items[i].problem);
    }
    return r;
}

/* Calls plan_all. A plan that exceeds its memory or time remains incomplete, which blocks only
 * managed resources and nested Stacks. */
static int attempt_plan(struct stack_pass *stack, struct tt_err *err)
{
    struct stack_replacements *all = stack->replacements;
    int r = stack_attempt(stack, run_plan, all->items, &all->failure, err);
    all->is_planning |= all->failure.len > 0;
    for (uint32_t i = 0; all->failure.len > 0 && i < stack->graph.resource_count; i++) {
        all->items[i].problem = TT_STR(""); /* a failed read may have caused it */
    }
    return r;
}

/* ---- recorded decisions ---- */

/* Reports whether an object waits for a replacement that has not been decided. */
static bool has_undecided(const struct stack_pass *stack)
{
    bool is_found = false;
    for (uint32_t i = 0; !is_found && i < stack->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        const struct tt_item *item = NULL;
        yyjson_val *stored = NULL;
        if ((stack->is_cached != NULL && stack->is_cached[i]) ||
            stack->replacements->items[i].is_due) {
            continue;
        }
        is_found =
            tt_kind_is_stack(resource->kind)
                ? !stack->replacements->defers_deletions &&
                      stack_awaits_root(stack, &resource->ref, 0)
                : tt_kind_is_managed(resource->kind) &&
                      tt_world_get(&stack->world, &resource->ref, &item, &stored, NULL) == TT_OK &&
                      tt_managed_awaits_replacement(stored);
        tt_arena_reset(stack->world.arena);
    }
    return is_found;
}

int stack_plan_replacements(struct stack_pass *stack, struct tt_err *err)
{
    if (!stack_allows_replacements(&stack->graph)) {
        return TT_OK;
    }
    struct stack_replacements *all = stack->replacements =
        alloc_zeroed(stack->pass->arena,
                     sizeof *all + stack->graph.resource_count * sizeof(struct stack_replacement));
    if (all == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    yyjson_val *row = stack_replacements_row(stack, &stack->id);
    bool is_current = row != NULL && tt_str_eq(tt_json_get_str(row, "spec"), stack_spec_id(stack));
    all->defers_deletions = stack_has_planning_parent(stack);
    load_decisions(&stack->world, row, is_current || stack_is_from_root(stack, row), all->items);
    int r = is_current
                ? stack_tear_down(stack, yyjson_obj_get(row, "deletions"), &all->teardown, err)
                : TT_OK;
    if (r != TT_OK || all->teardown.len > 0) {
        return r;
    }
    if (!is_current || has_undecided(stack)) {
        r = attempt_plan(stack, err);
    }
    return r == TT_OK ? stack_find_dependents(stack, err) : r;
}

void stack_inherit_teardown(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource)
{
    struct stack_replacement *own = stack_replacement_of(stack, resource);
    for (uint32_t n = 0; own != NULL && n < resource->need_count; n++) {
        own->is_torn_down |= stack->replacements->items[resource->needs[n]].is_torn_down;
    }
}

/* Reports whether the change is an update that the provider can plan with its final values. */
static bool is_final_update(const struct stack_pass *stack, const struct tt_stack_change *change)
{
    return stack->replacements != NULL && !stack->replacements->is_planning &&
           change->kind == TT_STACK_UPDATE && !change->is_drift && change->unknown_count == 0 &&
           is_plannable(change) &&
           stack->states[change->resource - stack->graph.resources].blocker.len == 0;
}

int stack_plan_protected(struct stack_pass *stack, struct tt_stack_change *change,
                         struct tt_str *ret_pending, struct tt_err *err)
{
    const struct tt_stack_resource *resource = change->resource;
    yyjson_val *response = NULL;
    *ret_pending = TT_STR("");
    if (!is_final_update(stack, change) ||
        !(resource->is_protected || tt_rollback_keeps(&stack->world, change))) {
        return TT_OK;
    }
    bool must_succeed = tt_rollback_keeps(&stack->world, change);
    int r = query_provider(stack, change, must_succeed, &response, err);
    struct tt_str error = tt_json_get_str(response, "error");
    if (response == NULL) {
        *ret_pending = TT_STR("for the providers' plans");
    } else if (must_succeed && error.len > 0) {
        *ret_pending = stack_printf(stack, "for the provider's plan: %.*s", TT_STR_ARG(error));
        return ret_pending->len > 0 ? r : TT_TOO_LARGE(err, "the stack");
    }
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
           (own == NULL || !stack_is_decided_for(own->decision, change->item));
}
