/* Merges each object with its stored version, as apply would. For a Stack, then plans its resources
 * in dependency order, each against the planned state of the earlier ones, followed by the objects
 * to prune. The Stack's own change costs time proportional to the edit (edit.h), and its graph is
 * read once.
 *
 * The scratch arena holds one resource at a time. Objects that others reference are kept in the
 * plan's arena. */
#include "model/stack/plan.h"

#include "base/elide.h"
#include "model/object/ready.h"
#include "model/stack/dependency_cache.h"
#include "model/stack/evaluate.h"
#include "model/stack/ignore.h"
#include "model/stack/plan_output.h"
#include "model/stack/policy/drift.h"
#include "model/stack/policy/plan_policy.h"
#include "model/stack/provider/plan.h"
#include "model/stack/settled.h"

enum {
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
    DEPTH_MAX = 8,
    COMPARED_SIZE_MAX = 64 << 20,
    PRUNED_SIZE_MAX = 256 << 20
};

struct planner {
    const struct tt_plan_source *source;   /* borrowed */
    struct tt_plan_output output;          /* the output so far */
    struct tt_arena *keep;                 /* owned; lives for the whole plan */
    struct tt_arena *scratch;              /* owned; holds one resource */
    unsigned depth;                        /* Stack nesting depth */
    struct tt_planned_state planned_state; /* owned; the objects changed so far */
    size_t read_size;                      /* as in struct tt_stack_world */
    size_t compared_size;                  /* bytes of the stored objects compared so far */
    size_t pruned_size;                    /* bytes of the stored objects to delete so far */
    uint64_t cpu_ns, measured_ns; /* the CPU time charged so far; the thread's time by then */
    bool is_torn_down; /* the current resource or a dependency is deleted to be replaced */
    bool is_input;     /* planning input objects, not stored Stacks */
};

/* Resets the scratch arena and keeps it marked as secret, because the next object may be a
 * Secret. */
static void clear_scratch(const struct planner *planner)
{
    tt_arena_reset(planner->scratch);
    tt_arena_hold_secret(planner->scratch);
}

/* ---- one object ---- */

/* Returns a world for objects outside any Stack. For a Stack, the caller adds its fields. */
static struct tt_stack_world world_of(struct planner *planner, const struct tt_graph *graph)
{
    const struct tt_plan_source *source = planner->source;
    return (struct tt_stack_world){.version = source->version,
                                   .arena = planner->scratch,
                                   .graph = graph,
                                   .read_size = &planner->read_size,
                                   .text = source->text,
                                   .convert = source->convert,
                                   .may_read = source->may_read,
                                   .ctx = source->ctx,
                                   .mutate = source->mutate,
                                   .mutator = source->reviewer,
                                   .planned_state =
                                       planner->is_input ? &planner->planned_state : NULL};
}

static void reject(struct planner *planner, struct tt_stack_change *change,
                   const struct tt_err *cause)
{
    TT_AUTO_FREE char *why = tt_err_text(cause);
    change->kind = TT_STACK_REJECTED;
    change->why = tt_arena_strndup(planner->keep, why, strlen(why));
}

/* Rejects the change, without reading the object, and returns true if `authorize` denies it. */
static bool reject_denied(struct planner *planner, tt_plan_authorize authorize,
                          const struct tt_stack_resource *resource,
                          struct tt_stack_change *ret_change)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (authorize == NULL || authorize(planner->source->ctx, &resource->ref, &cause) == TT_OK) {
        return false;
    }
    *ret_change = (struct tt_stack_change){.resource = resource};
    reject(planner, ret_change, &cause);
    return true;
}

/* Charges the CPU time since the last call to `counter`, or to the plan if that is NULL. */
static int charge_cpu(struct planner *planner, uint64_t *counter, struct tt_err *err)
{
    uint64_t now_ns = planner->source->cpu_ns != NULL ? planner->source->cpu_ns() : 0;
    *(counter != NULL ? counter : &planner->cpu_ns) += now_ns - planner->measured_ns;
    planner->measured_ns = now_ns;
    return planner->cpu_ns <= TT_STACK_CPU_NS_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "the plan takes more than %d s of CPU time: plan fewer or smaller objects "
                         "at once",
                         (int)(TT_STACK_CPU_NS_MAX / 1000000000));
}

/* Counts the stored object of a change. Returns TT_ETOOLARGE once the plan has compared too much,
 * because a small request can name a large object many times. */
static int count_compared(struct planner *planner, const struct tt_stack_change *change,
                          struct tt_err *err)
{
    planner->compared_size += change->item != NULL ? change->item->value.bytes.len : 0;
    return planner->compared_size <= COMPARED_SIZE_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "the plan compares more than %d MiB of stored objects: plan fewer at once",
                         COMPARED_SIZE_MAX >> 20);
}

/* Copies the planned object out of the scratch arena. Returns TT_EINVALID if it exceeds `size_max`
 * bytes. */
static int read_desired(struct planner *planner, const struct tt_stack_change *change,
                        size_t size_max, yyjson_val **ret_root, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, size_max);
    if (tt_stack_change_writes(change) || change->is_trimmed) {
        tt_json_mut_write(&text, change->desired.root);
    } else {
        tt_json_write(&text, change->stored);
    }
    int r = tt_buf_ok(&text) ? tt_json_read(planner->keep, tt_buf_view(&text), &doc, err)
                             : TT_FAIL(err, TT_EINVALID, "%.*s is too large",
                                       TT_STR_ARG(change->resource->ref.name));
    *ret_root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

/* Validates a new object, so that errors appear in the plan rather than at apply time. */
static int check_new(struct planner *planner, struct tt_stack_change *change, struct tt_err *err)
{
    struct tt_object object = change->desired;
    struct tt_issues issues;
    struct tt_err cause;
    const struct tt_object_create params = {.ns = change->resource->ref.ns,
                                            .uid = "00000000-0000-0000-0000-000000000000",
                                            .name_suffix = "xxxxx"};
    if (change->kind != TT_STACK_CREATE || change->unknown_count > 0) {
        return TT_OK;
    }
    tt_err_init(&cause);
    tt_issues_init(&issues, planner->scratch);
    object.root = tt_json_copy_values(object.doc, object.root);
    int r = object.root != NULL ? tt_object_adopt(&object, TT_FIELDS_STRICT, &issues, &cause)
                                : TT_TOO_LARGE(err, "the plan");
    r = r == TT_OK ? tt_object_prepare_create(&object, &params, &cause) : r;
    r = r == TT_OK ? tt_object_validate(&object, &issues, &cause) : r;
    if (r == TT_ETOOLARGE) {
        return TT_TOO_LARGE(err, "the plan");
    }
    if (r != TT_OK) {
        reject(planner, change, &cause);
    }
    return TT_OK;
}

/* Calls the review callback for a change that applying the input would write. */
static int review(const struct planner *planner, const struct tt_stack_world *world,
                  struct tt_stack_change *change, struct tt_err *err)
{
    const struct tt_plan_source *source = planner->source;
    return source->review != NULL && planner->is_input && tt_stack_change_writes(change)
               ? source->review(source->reviewer, world, change, err)
               : TT_OK;
}

/* Refines the change of a provider's resource with the provider's plan. */
static int consult_provider(struct planner *planner, const struct tt_stack_world *world,
                            struct tt_stack_change *change, struct tt_err *err)
{
    const struct tt_plan_source *source = planner->source;
    yyjson_val *plan = NULL;
    int r = source->preview != NULL && tt_stack_change_needs_provider(change)
                ? source->preview(source->ctx, change, &plan, err)
                : TT_OK;
    if (tt_str_eq_c(tt_json_get_str(plan, "action"), "refuse")) {
        change->kind = TT_STACK_REJECTED;
    }
    change->lacks_preview = yyjson_is_true(yyjson_obj_get(plan, "previewMissing"));
    r = r == TT_OK ? tt_stack_change_refine(world, change, plan, err) : r;
    if (planner->is_torn_down) {
        tt_stack_change_check_order(change);
    }
    planner->is_torn_down |= tt_stack_change_deletes_first(change);
    return r;
}

/* ---- pruning ---- */

static int report_nested_pruned(struct planner *planner, const struct tt_inventory_entry *entry,
                                struct tt_err *err);

static int report_pruned(struct planner *planner, const struct tt_stack_id *stack,
                         const struct tt_listed *listed, bool retains_all, struct tt_err *err)
{
    struct tt_inventory inventory;
    int r = tt_inventory_unlisted(planner->source->version, planner->keep, stack, listed,
                                  &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        bool is_retained = retains_all || entry->is_retained;
        const struct tt_plan_line line = {.action =
                                              is_retained ? TT_ACTION_RELEASE : TT_ACTION_DELETE,
                                          .stack = stack,
                                          .resource = entry->name,
                                          .kind = entry->kind,
                                          .ref = &entry->ref};
        /* The price of a deleted object, and the policy of a deleted Stack, are read from it. */
        const struct tt_stack_world world = {.version = planner->source->version};
        const struct tt_item *item = is_retained ? NULL : tt_world_item(&world, &entry->ref);
        planner->pruned_size += item != NULL ? item->value.bytes.len : 0;
        if (planner->pruned_size > PRUNED_SIZE_MAX) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "the plan deletes more than %d MiB of objects: plan fewer at once",
                           PRUNED_SIZE_MAX >> 20);
        }
        r = tt_plan_output_add(&planner->output, &line, err);
        if (r == TT_OK && !is_retained) {
            r = report_nested_pruned(planner, entry, err);
        }
    }
    return r;
}

/* Reports the objects of a deleted nested Stack, which are deleted with it or all retained. */
static int report_nested_pruned(struct planner *planner, const struct tt_inventory_entry *entry,
                                struct tt_err *err)
{
    static const struct tt_graph empty;
    const struct tt_stack_world world = world_of(planner, &empty);
    const struct tt_stack_id nested = {entry->ref.ns, entry->ref.name};
    const struct tt_item *item = NULL;
    yyjson_val *root = NULL;
    if (!tt_str_eq_c(entry->ref.group, TT_STACK_GROUP) ||
        !tt_str_eq_c(entry->ref.resource, TT_STACK_PLURAL) || planner->depth == DEPTH_MAX ||
        tt_world_may_read(&world, &entry->ref, NULL) != TT_OK) {
        return TT_OK;
    }
    int r = tt_world_get(&world, &entry->ref, &item, &root, err);
    bool retains_all = tt_str_eq_c(tt_json_get_str(root, "spec.deletionPolicy"), "Retain");
    clear_scratch(planner);
    planner->depth++;
    r = r == TT_OK ? report_pruned(planner, &nested, NULL, retains_all, err) : r;
    planner->depth--;
    return r;
}

/* ---- Stacks ---- */

/* A Stack as planned. All members outlive the scratch arena. */
struct stack {
    struct tt_stack_id id;            /* borrowed */
    yyjson_val *root;                 /* may be trimmed; use graph for the resources */
    struct tt_graph graph;            /* all resources */
    struct tt_dependency_cache cache; /* valid while its resources are planned */
    struct tt_settled settled;        /* valid while its resources are planned */
};

static int plan_stack(struct planner *planner, struct stack *stack, yyjson_val **ret_seen,
                      struct tt_err *err);

/* Reads the Stack's graph. `resources`, if not NULL, overrides spec.resources. */
static int read_graph(struct planner *planner, struct stack *stack, yyjson_val *resources,
                      struct tt_err *err)
{
    const struct tt_graph_source source = {.arena = planner->keep,
                                           .kinds = planner->source->kinds,
                                           .ns = stack->id.ns,
                                           .spec = yyjson_obj_get(stack->root, "spec"),
                                           .resources = resources,
                                           .work = &planner->read_size};
    struct tt_issues issues;
    tt_issues_init(&issues, planner->keep);
    return tt_graph_read(&source, &issues, &stack->graph, err);
}

static bool is_suspended(yyjson_val *stack)
{
    return yyjson_is_true(tt_json_get(stack, "spec.suspend"));
}

static int plan_nested(struct planner *planner, const struct tt_stack_change *change,
                       yyjson_val *root, yyjson_val **ret_seen, struct tt_err *err)
{
    struct stack stack = {.id = {change->resource->ref.ns, change->resource->ref.name},
                          .root = root};
    if (is_suspended(root)) {
        return TT_OK;
    }
    int r =
        planner->depth < DEPTH_MAX
            ? read_graph(planner, &stack, NULL, err)
            : TT_FAIL(err, TT_EINVALID, "stacks are nested more than %d levels deep", DEPTH_MAX);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_field_path within = {.parent = planner->output.within,
                                         .name = change->resource->name};
    tt_settled_init(&stack.settled, planner->source->version, change, &stack.graph);
    planner->output.within = &within;
    r = plan_stack(planner, &stack, ret_seen, err);
    planner->output.within = within.parent;
    return r;
}

/* Removes the system-set fields from a replacement, so that they and values derived from them are
 * unknown. */
static void clear_system_fields(struct tt_stack_change *change)
{
    static const char *const own[] = {"status", "metadata.uid", "metadata.creationTimestamp"};
    size_t first = tt_kind_is_managed(change->resource->kind) ? 1 : 0; /* its status is planned */
    for (size_t i = first; change->kind == TT_STACK_REPLACE && i < sizeof own / sizeof own[0];
         i++) {
        (void)tt_json_remove_path(change->desired.root, own[i]); /* may be absent */
    }
}

/* Records the planned object for later resources that reference it. */
static int record_planned(struct planner *planner, struct tt_stack_change *change,
                          struct tt_err *err)
{
    struct tt_object_ref ref = change->resource->ref;
    ref.name = change->successor.len > 0 ? change->successor : ref.name;
    clear_system_fields(change);
    return planner->is_input && tt_stack_change_writes(change)
               ? tt_planned_state_put(&planner->planned_state, &ref, change->desired.root, err)
               : TT_OK;
}

/* Reports whether admitting the Stack covered this resource. It does not cover a nested Stack,
 * which may be planned as stored with other resources, or a protected resource, which may have a
 * successor's name. */
static bool is_admitted(const struct planner *planner, const struct tt_stack_resource *resource)
{
    return planner->depth == 1 && !resource->is_protected;
}

/* Reports an unreadable resource. References to it resolve against an empty object. */
static int report_unreadable(struct planner *planner, struct tt_stack_world *world,
                             const struct tt_stack_change *change, struct tt_err *err)
{
    yyjson_doc *empty = NULL;
    int r = tt_json_read(planner->keep, TT_STR("{}"), &empty, err);
    world->planned[change->resource - world->graph->resources] = yyjson_doc_get_root(empty);
    return r == TT_OK ? tt_plan_output_add_change(&planner->output, world, change, err) : r;
}

/* Reports whether the resource is a Stack to descend into: not rejected, and not deleted externally
 * without repair. */
static bool is_stack_to_plan(const struct tt_stack_change *change)
{
    return tt_kind_is_stack(change->resource->kind) && change->kind != TT_STACK_REJECTED &&
           (tt_stack_change_writes(change) || change->item != NULL);
}

/* Publishes a changed object for references to it, and plans a nested Stack's resources. */
static int publish_and_descend(struct planner *planner, struct stack *stack,
                               const struct tt_stack_change *change, struct tt_err *err)
{
    yyjson_val **planned = &stack->cache.planned[change->resource - stack->graph.resources];
    yyjson_val *desired = NULL;
    /* That spec was not authorized for this Stack, and its author may have lost permissions. */
    bool is_omitted = planner->source->omits_foreign_stacks && !tt_stack_change_writes(change) &&
                      tt_has_foreign_author(change, &stack->id);
    bool is_stack = is_stack_to_plan(change) && !is_omitted;
    if (!is_stack && !(tt_stack_change_writes(change) &&
                       tt_dependency_is_needed(&stack->cache, change->resource))) {
        return TT_OK;
    }
    int r = read_desired(planner, change, TT_JSON_SIZE_MAX, &desired, err);
    *planned = tt_stack_change_writes(change) ? desired : NULL;
    return r == TT_OK && is_stack ? plan_nested(planner, change, desired, planned, err) : r;
}

/* Adds a warning if an earlier Stack in the plan used the stored version of this object or of its
 * Stack's outputs. Missing values were already reported as known after apply. */
static void warn_if_missed(const struct planner *planner, const struct tt_stack_world *world,
                           struct tt_stack_change *change)
{
    const struct tt_object_ref stack = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                        world->stack.ns, world->stack.name};
    if ((change->kind == TT_STACK_UPDATE || change->kind == TT_STACK_REPLACE) &&
        (tt_planned_state_was_missed(&planner->planned_state, &change->resource->ref) ||
         tt_planned_state_was_missed(&planner->planned_state, &stack))) {
        const char *why = tt_arena_printf(
            planner->scratch,
            "%s%san earlier stack may use this object and was planned without the change: list "
            "that stack after this one",
            change->why != NULL ? change->why : "", change->why != NULL ? "; " : "");
        change->why = why != NULL ? why : change->why;
    }
}

static int find_change(struct planner *planner, const struct tt_stack_world *world,
                       struct stack *stack, const struct tt_stack_resource *resource,
                       struct tt_stack_change *ret_change, struct tt_err *err)
{
    struct tt_stack_world caching = *world;
    caching.stored_arena = tt_dependency_cache_arena(&stack->cache, resource);
    int r = tt_stack_change_find(&caching, resource, ret_change, err);
    if (r != TT_OK || (r = count_compared(planner, ret_change, err)) != TT_OK) {
        return r;
    }
    /* A plan of the stored Stack still reports such drift. */
    bool drops_drift = planner->is_input || planner->source->omits_kept_drift;
    r = drops_drift ? tt_drift_drop_unrepaired(world, stack->root, ret_change, err) : TT_OK;
    r = r == TT_OK ? tt_stack_change_preview(world, ret_change, err) : r;
    warn_if_missed(planner, world, ret_change);
    return r == TT_OK ? check_new(planner, ret_change, err) : r;
}

static int plan_resource(struct planner *planner, struct tt_stack_world *world, struct stack *stack,
                         const struct tt_stack_resource *resource, struct tt_err *err)
{
    struct tt_stack_change change;
    if ((!is_admitted(planner, resource) &&
         reject_denied(planner, world->may_read, resource, &change)) ||
        reject_denied(planner, planner->source->may_compare, resource, &change)) {
        tt_dependency_cache_done(&stack->cache, resource, NULL);
        return report_unreadable(planner, world, &change, err);
    }
    int r = tt_settled_find(&stack->settled, world, resource, &change)
                ? TT_OK
                : find_change(planner, world, stack, resource, &change, err);
    r = r == TT_OK ? review(planner, world, &change, err) : r;
    r = r == TT_OK ? consult_provider(planner, world, &change, err) : r;
    tt_settled_record(&stack->settled, &stack->graph, &change);
    r = r == TT_OK ? tt_plan_output_add_change(&planner->output, world, &change, err) : r;
    r = r == TT_OK ? record_planned(planner, &change, err) : r;
    r = r == TT_OK ? publish_and_descend(planner, stack, &change, err) : r;
    tt_dependency_cache_done(&stack->cache, resource,
                             tt_stack_change_writes(&change) ? NULL : change.stored);
    return r;
}

/* Computes the Stack's planned outputs. Only a Stack's metadata and status
 * can be referenced, so only those are recorded. */
static int plan_outputs(struct planner *planner, const struct tt_stack_world *world,
                        yyjson_val *root, yyjson_val **ret_seen, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                      world->stack.ns, world->stack.name};
    yyjson_val *status = yyjson_obj_get(root, "status");
    yyjson_mut_doc *doc = tt_json_new(planner->scratch);
    yyjson_mut_val *outputs = NULL;
    const char *why = NULL;
    if (doc == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    /* If the Stack is ready and the plan changes nothing, an output without a value gets none. */
    char missing[TT_MISSING_SIZE];
    struct tt_stack_world planning = *world;
    planning.shows_unknown_outputs = planner->planned_state.texts != NULL ||
                                     !tt_object_is_ready(ref.group, TT_STR("Stack"), root, missing);
    int r =
        tt_stack_outputs(&planning, tt_json_get(root, "spec.outputs"), doc, &outputs, &why, err);
    yyjson_mut_val *before = yyjson_val_mut_copy(doc, yyjson_obj_get(status, "outputs"));
    if (r != TT_OK || outputs == before ||
        (outputs != NULL && before != NULL && tt_json_equal(outputs, before))) {
        return r;
    }
    yyjson_mut_val *seen = yyjson_mut_obj(doc);
    if (!tt_json_put(doc, seen, TT_STR("metadata"),
                     yyjson_val_mut_copy(doc, yyjson_obj_get(root, "metadata"))) ||
        (status != NULL &&
         !tt_json_put(doc, seen, TT_STR("status"), yyjson_val_mut_copy(doc, status))) ||
        !tt_json_set(doc, seen, "status.outputs",
                     outputs != NULL ? outputs : yyjson_mut_obj(doc))) {
        return TT_TOO_LARGE(err, "the plan");
    }
    r = tt_planned_state_put(&planner->planned_state, &ref, seen, err);
    return r == TT_OK && ret_seen != NULL
               ? tt_planned_state_get(&planner->planned_state, &ref, planner->keep, ret_seen, err)
               : r;
}

/* Plans a Stack's resources in order. Leaves planner->is_torn_down set if it is for any of them. */
static int plan_resources(struct planner *planner, struct tt_stack_world *world,
                          struct stack *stack, struct tt_err *err)
{
    const struct tt_graph *graph = &stack->graph;
    bool is_inherited = planner->depth > 1 && planner->is_torn_down, is_any = is_inherited;
    bool *is_torn_down = tt_arena_alloc(planner->keep, graph->resource_count + (size_t)1);
    int r = is_torn_down != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
    for (uint32_t i = 0; r == TT_OK && i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[graph->order[i]];
        planner->is_torn_down = is_inherited;
        for (uint32_t n = 0; is_any && n < resource->need_count; n++) {
            planner->is_torn_down |= is_torn_down[resource->needs[n]];
        }
        r = plan_resource(planner, world, stack, resource, err);
        const struct tt_plan_source *source = planner->source;
        uint64_t *counter =
            source->cpu_counter != NULL ? source->cpu_counter(source->ctx, &resource->ref) : NULL;
        r = r == TT_OK ? charge_cpu(planner, counter, err) : r;
        is_any |= is_torn_down[graph->order[i]] = planner->is_torn_down;
        clear_scratch(planner);
    }
    planner->is_torn_down = is_any && planner->depth > 1;
    return r;
}

/* Plans a Stack's resources, outputs and pruning. If its outputs change, sets *ret_seen (may be
 * NULL) to the object that references resolve against. */
static int plan_stack(struct planner *planner, struct stack *stack, yyjson_val **ret_seen,
                      struct tt_err *err)
{
    struct tt_graph *graph = &stack->graph;
    int r = tt_inventory_bind(planner->source->version, planner->keep, &stack->id, graph, err);
    struct tt_stack_world world = world_of(planner, graph);
    world.stack = stack->id;
    world.rows = &(struct tt_inventory_index){
        .stack = stack->id, .arena = planner->keep, .scanned_size = &(uint64_t){0}};
    if (!tt_dependency_cache_init(&stack->cache, graph, tt_json_get(stack->root, "spec.outputs"),
                                  planner->keep)) {
        return TT_TOO_LARGE(err, "the plan");
    }
    world.planned = stack->cache.planned;
    planner->depth++;
    r = r == TT_OK ? plan_resources(planner, &world, stack, err) : r;
    planner->depth--;
    r = r == TT_OK ? plan_outputs(planner, &world, stack->root, ret_seen, err) : r;
    tt_dependency_cache_fini(&stack->cache);
    const struct tt_listed listed = {graph, stack->settled.revision, stack->settled.is_edited};
    return r == TT_OK ? report_pruned(planner, &stack->id, &listed, false, err) : r;
}

/* ---- input objects ---- */

static int read_object(const struct planner *planner, yyjson_val *object, size_t index,
                       struct tt_stack_resource *ret_resource, struct tt_err *err)
{
    struct tt_str version = tt_json_get_str(object, "apiVersion");
    struct tt_str kind = tt_json_get_str(object, "kind");
    struct tt_str ns = tt_json_get_str(object, "metadata.namespace");
    *ret_resource = (struct tt_stack_resource){
        .object = object, .kind = tt_kinds_kind(planner->source->kinds, version, kind)};
    if (ret_resource->kind == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "objects[%zu]: unknown kind \"%.*s\" in \"%.*s\"",
                       index, TT_STR_ARG(tt_utf8_head(kind, 64)),
                       TT_STR_ARG(tt_utf8_head(version, 64)));
    }
    ret_resource->ref = (struct tt_object_ref){tt_kind_stored(ret_resource->kind)->group,
                                               ret_resource->kind->plural, TT_STR(""),
                                               tt_json_get_str(object, "metadata.name")};
    if (ret_resource->kind->namespaced) {
        ret_resource->ref.ns = ns.len > 0 ? ns : planner->source->ns;
    }
    return ret_resource->ref.name.len > 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "objects[%zu]: metadata.name is missing", index);
}

/* Calls the admit callback. `stack` is NULL for other kinds. */
static int call_admit(const struct planner *planner, struct tt_plan_write write,
                      const struct stack *stack, struct tt_err *err)
{
    const struct tt_plan_source *source = planner->source;
    struct tt_stack_edit edit = {0};
    if (stack != NULL) {
        edit.graph = &stack->graph;
        edit.outputs = tt_json_get(stack->root, "spec.outputs");
        write.edit = &edit;
    }
    return source->admit != NULL ? source->admit(source->ctx, &write, err) : TT_OK;
}

/* Reads the Stack and its graph once, for both admission and the plan. */
static int read_stack(struct planner *planner, const struct tt_stack_change *change,
                      struct stack *stack, struct tt_err *err)
{
    yyjson_val *all =
        change->is_trimmed ? tt_json_get(change->resource->object, "spec.resources") : NULL;
    stack->id = (struct tt_stack_id){change->resource->ref.ns, change->resource->ref.name};
    int r = read_desired(planner, change, TT_OBJECT_GROWN_MAX, &stack->root, err);
    return r == TT_OK ? read_graph(planner, stack, all, err) : r;
}

/* Runs admission, so that the plan reveals nothing that the user could not read or do. `ret_stack`
 * is NULL for other kinds. */
static int admit(struct planner *planner, struct tt_stack_change *change, struct stack *ret_stack,
                 struct tt_err *err)
{
    struct tt_object object = change->desired;
    const struct tt_plan_write write = {.object = &object,
                                        .old = change->old.root != NULL ? &change->old : NULL,
                                        .is_changing = tt_stack_change_writes(change)};
    struct tt_err cause;
    tt_err_init(&cause);
    if (!tt_stack_change_writes(change) && !change->is_trimmed) {
        int r = tt_json_mutable(planner->scratch, change->stored, &object.doc, err);
        if (r != TT_OK) {
            return r;
        }
        object.root = yyjson_mut_doc_get_root(object.doc);
    }
    object.kind = change->resource->kind;
    object.arena = planner->scratch;
    int r = ret_stack != NULL ? read_stack(planner, change, ret_stack, &cause) : TT_OK;
    if (r == TT_ETOOLARGE) {
        return TT_TOO_LARGE(err, "the plan");
    }
    if (r != TT_OK || call_admit(planner, write, ret_stack, &cause) != TT_OK) {
        reject(planner, change, &cause);
    }
    return TT_OK;
}

static int find_object_change(struct planner *planner, const struct tt_stack_world *world,
                              const struct tt_stack_resource *resource,
                              struct tt_stack_change *ret_change, struct tt_err *err)
{
    int r = planner->source->needs_full_stacks
                ? tt_stack_change_find(world, resource, ret_change, err)
                : tt_stack_change_find_trimmed(world, resource, ret_change, err);
    if (r == TT_OK && tt_stack_change_needs_full(ret_change)) {
        clear_scratch(planner); /* the arena may not fit both */
        r = tt_stack_change_find(world, resource, ret_change, err);
    }
    if (r != TT_OK || (r = count_compared(planner, ret_change, err)) != TT_OK) {
        return r;
    }
    if (!tt_kind_is_stack(resource->kind)) { /* a Stack's resources carry the warning */
        warn_if_missed(planner, world, ret_change);
    }
    return check_new(planner, ret_change, err);
}

/* Plans the deletion of an object, if it exists, and of everything that a Stack manages. */
static int plan_deletion(struct planner *planner, const struct tt_stack_resource *resource,
                         struct tt_err *err)
{
    const struct tt_graph empty = {.kinds = planner->source->kinds, .ns = planner->source->ns};
    const struct tt_stack_world world = world_of(planner, &empty);
    struct tt_stack_change change = {.resource = resource};
    struct tt_object object;
    struct tt_err cause;
    tt_err_init(&cause);
    if (reject_denied(planner, world.may_read, resource, &change)) {
        return tt_plan_output_add_change(&planner->output, &world, &change, err);
    }
    int r = tt_world_get(&world, &resource->ref, &change.item, &change.stored, err);
    if (r != TT_OK || change.item == NULL || (r = count_compared(planner, &change, err)) != TT_OK ||
        (r = tt_object_parsed(resource->kind, planner->scratch, change.stored, 0, &object, err)) !=
            TT_OK) {
        return r;
    }
    if (planner->source->admit_delete(planner->source->ctx, &object, change.item, &cause) !=
        TT_OK) {
        reject(planner, &change, &cause);
        return tt_plan_output_add_change(&planner->output, &world, &change, err);
    }
    const struct tt_plan_line line = {.action = TT_ACTION_DELETE,
                                      .api_version = resource->kind->api_version,
                                      .kind = resource->kind->kind,
                                      .ref = &resource->ref,
                                      .item = change.item};
    r = tt_plan_output_add(&planner->output, &line, err);
    return r == TT_OK ? report_nested_pruned(
                            planner, &(struct tt_inventory_entry){.ref = resource->ref}, err)
                      : r;
}

static int plan_object(struct planner *planner, const struct tt_stack_resource *resource,
                       struct tt_err *err)
{
    const struct tt_graph empty = {.kinds = planner->source->kinds, .ns = planner->source->ns};
    struct tt_stack_world world = world_of(planner, &empty);
    world.replaces = planner->source->replaces;
    bool is_last = planner->output.object + 1 == yyjson_arr_size(planner->source->objects);
    struct tt_stack_change change;
    struct stack stack = {0};
    if (planner->source->is_destroy) {
        return plan_deletion(planner, resource, err);
    }
    if (reject_denied(planner, world.may_read, resource, &change) ||
        reject_denied(planner, planner->source->may_write, resource, &change)) {
        return tt_plan_output_add_change(&planner->output, &world, &change, err);
    }
    int r = find_object_change(planner, &world, resource, &change, err);
    if (r == TT_OK && change.kind != TT_STACK_REJECTED) {
        r = admit(planner, &change, tt_kind_is_stack(resource->kind) ? &stack : NULL, err);
    }
    r = r == TT_OK ? review(planner, &world, &change, err) : r;
    r = r == TT_OK ? consult_provider(planner, &world, &change, err) : r;
    r = r == TT_OK ? tt_plan_output_add_change(&planner->output, &world, &change, err) : r;
    r = r == TT_OK && !is_last ? record_planned(planner, &change, err) : r;
    if (r != TT_OK || !is_stack_to_plan(&change) || is_suspended(stack.root)) {
        return r;
    }
    tt_settled_init(&stack.settled, planner->source->version, &change, &stack.graph);
    clear_scratch(planner); /* it holds several copies of a large Stack */
    return plan_stack(planner, &stack, NULL, err);
}

/* Plans what the controller would do next for a stored Stack. */
static int plan_stored(struct planner *planner, struct tt_str name, struct tt_err *err)
{
    const struct tt_plan_source *source = planner->source;
    const struct tt_graph empty = {.kinds = source->kinds, .ns = source->ns};
    struct tt_stack_world world = world_of(planner, &empty);
    const struct tt_object_ref ref = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL), source->ns,
                                      name};
    struct tt_object object = {
        .kind = tt_kinds_kind(source->kinds, TT_STR(TT_STACK_VERSION), TT_STR("Stack")),
        .arena = planner->scratch};
    const struct tt_item *item = NULL;
    struct stack stack = {.id = {ref.ns, ref.name}};
    world.arena = planner->keep;
    int r = tt_world_may_read(&world, &ref, err);
    r = r == TT_OK ? tt_world_get(&world, &ref, &item, &stack.root, err) : r;
    if (r == TT_OK && item == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "stacks." TT_STACK_GROUP " \"%.*s\" not found",
                       TT_STR_ARG(tt_utf8_head(name, 64)));
    }
    if (r == TT_OK && source->is_destroy) {
        return plan_deletion(planner, &(struct tt_stack_resource){.kind = object.kind, .ref = ref},
                             err);
    }
    stack.root = source->revision != NULL ? source->revision : stack.root;
    r = r == TT_OK ? tt_json_mutable(planner->scratch, stack.root, &object.doc, err) : r;
    object.root = r == TT_OK ? yyjson_mut_doc_get_root(object.doc) : NULL;
    r = r == TT_OK ? read_graph(planner, &stack, NULL, err) : r;
    const struct tt_plan_write write = {.object = &object};
    r = r == TT_OK ? call_admit(planner, write, &stack, err) : r;
    clear_scratch(planner);
    if (r != TT_OK || is_suspended(stack.root)) {
        return r;
    }
    const struct tt_stack_resource resource = {.ref = ref};
    const struct tt_stack_change none = {.resource = &resource, .item = item, .stored = stack.root};
    if (source->revision == NULL) {
        tt_settled_init(&stack.settled, source->version, &none, &stack.graph);
    }
    return plan_stack(planner, &stack, NULL, err);
}

int tt_plan_create(const struct tt_plan_source *source, yyjson_mut_doc *doc,
                   yyjson_mut_val **ret_plan, struct tt_err *err)
{
    TT_AUTO(tt_arena) keep = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct planner planner = {.source = source,
                              .output = {.source = source,
                                         .doc = doc,
                                         .changes = yyjson_mut_arr(doc),
                                         .scratch = scratch},
                              .measured_ns = source->cpu_ns != NULL ? source->cpu_ns() : 0,
                              .keep = keep,
                              .scratch = scratch,
                              .planned_state = {.arena = keep}};
    yyjson_val *object;
    size_t i, n;
    int r = planner.output.changes != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
    tt_arena_hold_secret(keep);
    tt_arena_hold_secret(scratch);
    if (yyjson_arr_size(source->objects) + yyjson_arr_size(source->stacks) > TT_PLAN_OBJECTS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "a plan can have at most %d objects",
                       TT_PLAN_OBJECTS_MAX);
    }
    yyjson_arr_foreach(source->stacks, i, n, object)
    {
        struct tt_str name = tt_json_str_of(object);
        r = r == TT_OK ? charge_cpu(&planner, NULL, err) : r;
        r = r == TT_OK ? plan_stored(&planner, name.len > 0 ? name : TT_STR("-"), err) : r;
        r = r == TT_OK ? tt_plan_policies_report(&planner.output, object, err) : r;
    }
    /* Stored Stacks do not affect the input objects. */
    tt_planned_state_fini(&planner.planned_state);
    planner.is_input = true;
    yyjson_arr_foreach(source->objects, i, n, object)
    {
        struct tt_stack_resource resource;
        planner.output.object = i;
        r = r == TT_OK ? charge_cpu(&planner, NULL, err) : r;
        r = r == TT_OK ? read_object(&planner, object, i, &resource, err) : r;
        r = r == TT_OK ? plan_object(&planner, &resource, err) : r;
        clear_scratch(&planner);
        r = r == TT_OK ? tt_plan_policies_report(&planner.output, object, err) : r;
        clear_scratch(&planner);
    }
    tt_planned_state_fini(&planner.planned_state);
    r = r == TT_OK && source->must_be_complete ? tt_work_charge(&planner.read_size, 0, err) : r;
    return r == TT_OK ? tt_plan_output_finish(&planner.output, ret_plan, err) : r;
}
