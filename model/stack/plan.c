/* Merges each object with its stored version, as apply would. For a Stack, then plans its resources
 * in dependency order, each against the planned state of the earlier ones, followed by the objects
 * to prune. The Stack's own change costs time proportional to the edit (edit.h), and its graph is
 * read once.
 *
 * The scratch arena holds one resource at a time. Objects that others reference are kept in the
 * plan's arena. */
#include "model/stack/plan.h"

#include "model/stack/dependency_cache.h"
#include "model/stack/plan_output.h"
#include "model/stack/settled.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20, DEPTH_MAX = 8 };

struct planner {
    const struct tt_plan_source *source; /* borrowed */
    struct tt_lines lines;               /* the output so far */
    struct tt_arena *keep;               /* owned; lives for the whole plan */
    struct tt_arena *scratch;            /* owned; holds one resource */
    unsigned depth;                      /* Stack nesting depth */
    struct tt_future future;             /* owned; the objects changed so far */
    bool is_wish; /* planning input objects, not stored Stacks */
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
                                   .text = source->text,
                                   .may_read = source->may_read,
                                   .ctx = source->ctx,
                                   .future = planner->is_wish ? &planner->future : NULL};
}

static void refuse(struct planner *planner, struct tt_step *step, const struct tt_err *cause)
{
    const char *why = tt_err_cause(cause);
    step->kind = TT_STEP_REFUSED;
    step->why = tt_arena_strndup(planner->keep, why, strlen(why));
}

/* Rejects the change and returns true if the user may not read the object. The rejection does not
 * depend on what is stored. */
static bool refuse_unreadable(struct planner *planner, const struct tt_stack_world *world,
                              const struct tt_part *part, struct tt_step *ret_step)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_world_may_read(world, &part->ref, &cause) == TT_OK) {
        return false;
    }
    *ret_step = (struct tt_step){.part = part};
    refuse(planner, ret_step, &cause);
    return true;
}

/* Copies the planned object out of the scratch arena. Returns TT_EINVALID if it exceeds `size_max`
 * bytes. */
static int read_wanted(struct planner *planner, const struct tt_step *step, size_t size_max,
                       yyjson_val **ret_root, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, size_max);
    if (tt_step_is_changing(step) || step->is_pared) {
        tt_json_mut_write(&text, step->wanted.root);
    } else {
        tt_json_write(&text, step->stored);
    }
    int r = tt_buf_ok(&text)
                ? tt_json_read(planner->keep, tt_buf_view(&text), &doc, err)
                : TT_FAIL(err, TT_EINVALID, "%.*s is too large", TT_STR_ARG(step->part->ref.name));
    *ret_root = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

/* Validates a new object, so that errors appear in the plan rather than at apply time. */
static int check_new(struct planner *planner, struct tt_step *step, struct tt_err *err)
{
    struct tt_object object = step->wanted;
    struct tt_issues issues;
    struct tt_err cause;
    const struct tt_object_create params = {.ns = step->part->ref.ns,
                                            .uid = "00000000-0000-0000-0000-000000000000",
                                            .name_suffix = "xxxxx"};
    if (step->kind != TT_STEP_CREATE || step->unknown_count > 0) {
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
        refuse(planner, step, &cause);
    }
    return TT_OK;
}

/* ---- pruning ---- */

static int tell_inner_leaving(struct planner *planner, const struct tt_holding *holding,
                              struct tt_err *err);

static int tell_leaving(struct planner *planner, const struct tt_stack_id *stack,
                        const struct tt_listed *listed, bool is_leaving_all, struct tt_err *err)
{
    struct tt_inventory inventory;
    int r = tt_inventory_unlisted(planner->source->version, planner->keep, stack, listed,
                                  &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        bool stays = is_leaving_all || holding->is_retained;
        const struct tt_line line = {.action = stays ? TT_ACTION_RELEASE : TT_ACTION_DELETE,
                                     .stack = stack,
                                     .resource = holding->name,
                                     .kind = holding->kind,
                                     .ref = &holding->ref};
        r = tt_lines_add(&planner->lines, &line, err);
        if (r == TT_OK && !stays) {
            r = tell_inner_leaving(planner, holding, err);
        }
    }
    return r;
}

/* Reports the objects of a deleted nested Stack, which are deleted with it or all retained. */
static int tell_inner_leaving(struct planner *planner, const struct tt_holding *holding,
                              struct tt_err *err)
{
    static const struct tt_graph nothing;
    const struct tt_stack_world world = world_of(planner, &nothing);
    const struct tt_stack_id inner = {holding->ref.ns, holding->ref.name};
    const struct tt_item *item = NULL;
    yyjson_val *root = NULL;
    if (!tt_str_eq_c(holding->ref.group, TT_STACK_GROUP) ||
        !tt_str_eq_c(holding->ref.resource, TT_STACK_PLURAL) || planner->depth == DEPTH_MAX ||
        tt_world_may_read(&world, &holding->ref, NULL) != TT_OK) {
        return TT_OK;
    }
    int r = tt_world_get(&world, &holding->ref, &item, &root, err);
    bool is_leaving_all = tt_str_eq_c(tt_json_get_str(root, "spec.deletionPolicy"), "Retain");
    clear_scratch(planner);
    planner->depth++;
    r = r == TT_OK ? tell_leaving(planner, &inner, NULL, is_leaving_all, err) : r;
    planner->depth--;
    return r;
}

/* ---- Stacks ---- */

/* A Stack as planned. All members outlive the scratch arena. */
struct stack {
    struct tt_stack_id id;     /* borrowed */
    yyjson_val *root;          /* may be trimmed; use graph for the resources */
    struct tt_graph graph;     /* all resources */
    struct tt_needed needed;   /* valid while its resources are planned */
    struct tt_settled settled; /* valid while its resources are planned */
};

static int plan_stack(struct planner *planner, struct stack *stack, yyjson_val **ret_seen,
                      struct tt_err *err);

/* Reads the Stack's graph. `resources`, if not NULL, overrides spec.resources. */
static int read_graph(const struct planner *planner, struct stack *stack, yyjson_val *resources,
                      struct tt_err *err)
{
    const struct tt_graph_source source = {.arena = planner->keep,
                                           .kinds = planner->source->kinds,
                                           .ns = stack->id.ns,
                                           .spec = yyjson_obj_get(stack->root, "spec"),
                                           .resources = resources};
    struct tt_issues issues;
    tt_issues_init(&issues, planner->keep);
    return tt_graph_read(&source, &issues, &stack->graph, err);
}

static bool is_suspended(yyjson_val *stack)
{
    return yyjson_is_true(tt_json_get(stack, "spec.suspend"));
}

static int plan_inner(struct planner *planner, const struct tt_step *step, yyjson_val *root,
                      yyjson_val **ret_seen, struct tt_err *err)
{
    struct stack stack = {.id = {step->part->ref.ns, step->part->ref.name}, .root = root};
    if (is_suspended(root)) {
        return TT_OK;
    }
    int r = planner->depth < DEPTH_MAX
                ? read_graph(planner, &stack, NULL, err)
                : TT_FAIL(err, TT_EINVALID, "stacks are nested more than %d levels deep", DEPTH_MAX);
    if (r != TT_OK) {
        return r;
    }
    tt_settled_init(&stack.settled, planner->source->version, step, &stack.graph);
    return plan_stack(planner, &stack, ret_seen, err);
}

/* Removes the system-set fields from a replacement, so that they and values derived from them are
 * unknown. */
static void forget_old(struct tt_step *step)
{
    static const char *const own[] = {"status", "metadata.uid", "metadata.creationTimestamp"};
    for (size_t i = 0; step->kind == TT_STEP_REPLACE && i < sizeof own / sizeof own[0]; i++) {
        (void)tt_json_remove_path(step->wanted.root, own[i]); /* may be absent */
    }
}

/* Records the planned object for later resources that reference it. */
static int note_future(struct planner *planner, struct tt_step *step, struct tt_err *err)
{
    struct tt_object_ref ref = step->part->ref;
    ref.name = step->successor.len > 0 ? step->successor : ref.name;
    forget_old(step);
    return planner->is_wish && tt_step_is_changing(step)
               ? tt_future_put(&planner->future, &ref, step->wanted.root, err)
               : TT_OK;
}

/* Reports whether admitting the Stack covered this resource. It does not cover a nested Stack,
 * which may be planned as stored with other resources, or a protected resource, which may have a
 * successor's name. */
static bool is_admitted(const struct planner *planner, const struct tt_part *part)
{
    return planner->depth == 1 && !part->is_protected;
}

/* Reports an unreadable resource. References to it resolve against an empty object. */
static int tell_unreadable(struct planner *planner, struct tt_stack_world *world,
                           const struct tt_step *step, struct tt_err *err)
{
    yyjson_doc *empty = NULL;
    int r = tt_json_read(planner->keep, TT_STR("{}"), &empty, err);
    world->planned[step->part - world->graph->parts] = yyjson_doc_get_root(empty);
    return r == TT_OK ? tt_lines_add_step(&planner->lines, world, step, err) : r;
}

/* Drops a change that is drift that the Stack does not repair, because applying would not make it.
 * A plan of the stored Stack still reports such drift. */
static int leave_drift(const struct planner *planner, const struct tt_stack_world *world,
                       yyjson_val *stack, struct tt_step *step, struct tt_err *err)
{
    if (!planner->is_wish || !tt_step_is_changing(step)) {
        return TT_OK;
    }
    struct tt_str policy = tt_json_get_str(stack, "spec.driftPolicy");
    if (!tt_str_eq_c(policy, "Report") && !tt_str_eq_c(policy, "Ignore")) {
        return TT_OK;
    }
    bool is_good = tt_json_get_i64(stack, "status.lastReadyGeneration", 0) ==
                   tt_json_get_i64(stack, "metadata.generation", -1);
    int r = step->kind == TT_STEP_CREATE ? tt_step_find_deletion(world, is_good, step, err) : TT_OK;
    if (step->is_drift) {
        *step = (struct tt_step){
            .part = step->part, .kind = TT_STEP_NONE, .item = step->item, .stored = step->stored};
    }
    return r;
}

/* Reports whether the resource is a Stack to descend into: not rejected, and not deleted externally
 * without repair. */
static bool is_stack_to_plan(const struct tt_step *step)
{
    return tt_kind_is_stack(step->part->kind) && step->kind != TT_STEP_REFUSED &&
           (tt_step_is_changing(step) || step->item != NULL);
}

/* Publishes a changed object for references to it, and plans a nested Stack's resources. */
static int plan_beyond(struct planner *planner, struct stack *stack, const struct tt_step *step,
                       struct tt_err *err)
{
    yyjson_val **planned = &stack->needed.planned[step->part - stack->graph.parts];
    yyjson_val *wanted = NULL;
    bool is_stack = is_stack_to_plan(step);
    if (!is_stack && !(tt_step_is_changing(step) && tt_is_needed(&stack->needed, step->part))) {
        return TT_OK;
    }
    int r = read_wanted(planner, step, TT_JSON_SIZE_MAX, &wanted, err);
    *planned = tt_step_is_changing(step) ? wanted : NULL;
    return r == TT_OK && is_stack ? plan_inner(planner, step, wanted, planned, err) : r;
}

/* Adds a warning if an earlier Stack in the plan used the stored version of this object or of its
 * Stack's outputs. Missing values were already reported as known after apply. */
static void tell_if_missed(const struct planner *planner, const struct tt_stack_world *world,
                           struct tt_step *step)
{
    const struct tt_object_ref stack = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                        world->stack.ns, world->stack.name};
    if ((step->kind == TT_STEP_UPDATE || step->kind == TT_STEP_REPLACE) &&
        (tt_future_was_missed(&planner->future, &step->part->ref) ||
         tt_future_was_missed(&planner->future, &stack))) {
        const char *why = tt_arena_printf(
            planner->scratch,
            "%s%san earlier stack may use this object and was planned without the change: list that stack after this one",
            step->why != NULL ? step->why : "", step->why != NULL ? "; " : "");
        step->why = why != NULL ? why : step->why;
    }
}

static int look_at(struct planner *planner, const struct tt_stack_world *world, struct stack *stack,
                   const struct tt_part *part, struct tt_step *ret_step, struct tt_err *err)
{
    struct tt_stack_world holding = *world;
    holding.stored_arena = tt_needed_arena(&stack->needed, part);
    int r = tt_step_find(&holding, part, ret_step, err);
    r = r == TT_OK ? leave_drift(planner, world, stack->root, ret_step, err) : r;
    r = r == TT_OK ? tt_step_foresee(world, ret_step, err) : r;
    tell_if_missed(planner, world, ret_step);
    return r == TT_OK ? check_new(planner, ret_step, err) : r;
}

static int plan_part(struct planner *planner, struct tt_stack_world *world, struct stack *stack,
                     const struct tt_part *part, struct tt_err *err)
{
    struct tt_step step;
    if (!is_admitted(planner, part) && refuse_unreadable(planner, world, part, &step)) {
        tt_needed_done(&stack->needed, part, NULL);
        return tell_unreadable(planner, world, &step, err);
    }
    int r = tt_settled_find(&stack->settled, world, part, &step)
                ? TT_OK
                : look_at(planner, world, stack, part, &step, err);
    tt_settled_see(&stack->settled, &stack->graph, &step);
    r = r == TT_OK ? tt_lines_add_step(&planner->lines, world, &step, err) : r;
    r = r == TT_OK ? note_future(planner, &step, err) : r;
    r = r == TT_OK ? plan_beyond(planner, stack, &step, err) : r;
    tt_needed_done(&stack->needed, part, tt_step_is_changing(&step) ? NULL : step.stored);
    return r;
}

/* Computes the Stack's planned outputs, omitting unknown ones. Only a Stack's metadata and status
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
    int r = tt_stack_outputs(world, tt_json_get(root, "spec.outputs"), doc, &outputs, &why, err);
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
    r = tt_future_put(&planner->future, &ref, seen, err);
    return r == TT_OK && ret_seen != NULL
               ? tt_future_get(&planner->future, &ref, planner->keep, ret_seen, err)
               : r;
}

/* Plans a Stack's resources, outputs and pruning. If its outputs change, sets *ret_seen (may be
 * NULL) to the object that references resolve against. */
static int plan_stack(struct planner *planner, struct stack *stack, yyjson_val **ret_seen,
                      struct tt_err *err)
{
    struct tt_graph *graph = &stack->graph;
    int r = tt_inventory_place(planner->source->version, planner->keep, &stack->id, graph, err);
    struct tt_stack_world world = world_of(planner, graph);
    world.stack = stack->id;
    if (!tt_needed_init(&stack->needed, graph, tt_json_get(stack->root, "spec.outputs"),
                        planner->keep)) {
        return TT_TOO_LARGE(err, "the plan");
    }
    world.planned = stack->needed.planned;
    planner->depth++;
    for (uint32_t i = 0; r == TT_OK && i < graph->part_count; i++) {
        r = plan_part(planner, &world, stack, &graph->parts[graph->order[i]], err);
        clear_scratch(planner);
    }
    planner->depth--;
    r = r == TT_OK ? plan_outputs(planner, &world, stack->root, ret_seen, err) : r;
    tt_needed_fini(&stack->needed);
    const struct tt_listed listed = {graph, stack->settled.revision, stack->settled.is_edited};
    return r == TT_OK ? tell_leaving(planner, &stack->id, &listed, false, err) : r;
}

/* ---- input objects ---- */

static int read_object(const struct planner *planner, yyjson_val *object, size_t index,
                       struct tt_part *ret_part, struct tt_err *err)
{
    struct tt_str version = tt_json_get_str(object, "apiVersion");
    struct tt_str kind = tt_json_get_str(object, "kind");
    struct tt_str ns = tt_json_get_str(object, "metadata.namespace");
    *ret_part = (struct tt_part){.object = object,
                                 .kind = tt_kinds_kind(planner->source->kinds, version, kind)};
    if (ret_part->kind == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "objects[%zu]: unknown kind \"%.*s\" in \"%.*s\"",
                       index, TT_STR_ARG(tt_str_head(kind, 64)),
                       TT_STR_ARG(tt_str_head(version, 64)));
    }
    ret_part->ref = (struct tt_object_ref){ret_part->kind->group, ret_part->kind->plural,
                                           TT_STR(""), tt_json_get_str(object, "metadata.name")};
    if (ret_part->kind->namespaced) {
        ret_part->ref.ns = ns.len > 0 ? ns : planner->source->ns;
    }
    return ret_part->ref.name.len > 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "objects[%zu]: metadata.name is missing", index);
}

/* Calls the admit callback. `stack` is NULL for other kinds. */
static int ask_admit(const struct planner *planner, struct tt_plan_write write,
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
static int read_stack(struct planner *planner, const struct tt_step *step, struct stack *stack,
                      struct tt_err *err)
{
    yyjson_val *all = step->is_pared ? tt_json_get(step->part->object, "spec.resources") : NULL;
    stack->id = (struct tt_stack_id){step->part->ref.ns, step->part->ref.name};
    int r = read_wanted(planner, step, TT_OBJECT_GROWN_MAX, &stack->root, err);
    return r == TT_OK ? read_graph(planner, stack, all, err) : r;
}

/* Runs admission, so that the plan reveals nothing that the user could not read or do. `ret_stack`
 * is NULL for other kinds. */
static int admit(struct planner *planner, struct tt_step *step, struct stack *ret_stack,
                 struct tt_err *err)
{
    struct tt_object object = step->wanted;
    const struct tt_plan_write write = {.object = &object,
                                        .old = step->old.root != NULL ? &step->old : NULL,
                                        .is_changing = tt_step_is_changing(step)};
    struct tt_err cause;
    tt_err_init(&cause);
    if (!tt_step_is_changing(step) && !step->is_pared) {
        int r = tt_json_mutable(planner->scratch, step->stored, &object.doc, err);
        if (r != TT_OK) {
            return r;
        }
        object.root = yyjson_mut_doc_get_root(object.doc);
    }
    object.kind = step->part->kind;
    object.arena = planner->scratch;
    int r = ret_stack != NULL ? read_stack(planner, step, ret_stack, &cause) : TT_OK;
    if (r == TT_ETOOLARGE) {
        return TT_TOO_LARGE(err, "the plan");
    }
    if (r != TT_OK || ask_admit(planner, write, ret_stack, &cause) != TT_OK) {
        refuse(planner, step, &cause);
    }
    return TT_OK;
}

static int look_at_object(struct planner *planner, const struct tt_stack_world *world,
                          const struct tt_part *part, struct tt_step *ret_step, struct tt_err *err)
{
    int r = tt_step_find_pared(world, part, ret_step, err);
    if (r == TT_OK && tt_step_needs_whole(ret_step)) {
        clear_scratch(planner); /* the arena may not fit both */
        r = tt_step_find(world, part, ret_step, err);
    }
    if (!tt_kind_is_stack(part->kind)) { /* a Stack's resources carry the warning */
        tell_if_missed(planner, world, ret_step);
    }
    return r == TT_OK ? check_new(planner, ret_step, err) : r;
}

static int plan_object(struct planner *planner, const struct tt_part *part, struct tt_err *err)
{
    const struct tt_graph nothing = {.kinds = planner->source->kinds, .ns = planner->source->ns};
    const struct tt_stack_world world = world_of(planner, &nothing);
    bool is_last = planner->lines.object + 1 == yyjson_arr_size(planner->source->objects);
    struct tt_step step;
    struct stack stack = {0};
    if (refuse_unreadable(planner, &world, part, &step)) {
        return tt_lines_add_step(&planner->lines, &world, &step, err);
    }
    int r = look_at_object(planner, &world, part, &step, err);
    if (r == TT_OK && step.kind != TT_STEP_REFUSED) {
        r = admit(planner, &step, tt_kind_is_stack(part->kind) ? &stack : NULL, err);
    }
    r = r == TT_OK ? tt_lines_add_step(&planner->lines, &world, &step, err) : r;
    r = r == TT_OK && !is_last ? note_future(planner, &step, err) : r;
    if (r != TT_OK || !is_stack_to_plan(&step) || is_suspended(stack.root)) {
        return r;
    }
    tt_settled_init(&stack.settled, planner->source->version, &step, &stack.graph);
    clear_scratch(planner); /* it holds several copies of a large Stack */
    return plan_stack(planner, &stack, NULL, err);
}

/* Plans what the controller would do next for a stored Stack. */
static int plan_stored(struct planner *planner, struct tt_str name, struct tt_err *err)
{
    const struct tt_plan_source *source = planner->source;
    const struct tt_graph nothing = {.kinds = source->kinds, .ns = source->ns};
    struct tt_stack_world world = world_of(planner, &nothing);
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
                       TT_STR_ARG(tt_str_head(name, 64)));
    }
    r = r == TT_OK ? tt_json_mutable(planner->scratch, stack.root, &object.doc, err) : r;
    object.root = r == TT_OK ? yyjson_mut_doc_get_root(object.doc) : NULL;
    r = r == TT_OK ? read_graph(planner, &stack, NULL, err) : r;
    const struct tt_plan_write write = {.object = &object};
    r = r == TT_OK ? ask_admit(planner, write, &stack, err) : r;
    clear_scratch(planner);
    if (r != TT_OK || is_suspended(stack.root)) {
        return r;
    }
    const struct tt_part part = {.ref = ref};
    const struct tt_step none = {.part = &part, .item = item, .stored = stack.root};
    tt_settled_init(&stack.settled, source->version, &none, &stack.graph);
    return plan_stack(planner, &stack, NULL, err);
}

int tt_plan_make(const struct tt_plan_source *source, yyjson_mut_doc *doc,
                 yyjson_mut_val **ret_plan, struct tt_err *err)
{
    TT_AUTO(tt_arena) keep = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct planner planner = {
        .source = source,
        .lines = {.source = source, .doc = doc, .changes = yyjson_mut_arr(doc), .scratch = scratch},
        .keep = keep,
        .scratch = scratch,
        .future = {.arena = keep}};
    yyjson_val *object;
    size_t i, n;
    int r = planner.lines.changes != NULL ? TT_OK : TT_TOO_LARGE(err, "the plan");
    tt_arena_hold_secret(keep);
    tt_arena_hold_secret(scratch);
    if (yyjson_arr_size(source->objects) + yyjson_arr_size(source->stacks) > TT_PLAN_OBJECTS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "a plan can have at most %d objects", TT_PLAN_OBJECTS_MAX);
    }
    yyjson_arr_foreach(source->stacks, i, n, object)
    {
        struct tt_str name = tt_json_str_of(object);
        r = r == TT_OK ? plan_stored(&planner, name.len > 0 ? name : TT_STR("-"), err) : r;
    }
    tt_future_fini(&planner.future); /* stored Stacks do not affect the input objects */
    planner.is_wish = true;
    yyjson_arr_foreach(source->objects, i, n, object)
    {
        struct tt_part part;
        planner.lines.object = i;
        r = r == TT_OK ? read_object(&planner, object, i, &part, err) : r;
        r = r == TT_OK ? plan_object(&planner, &part, err) : r;
        clear_scratch(&planner);
    }
    tt_future_fini(&planner.future);
    return r == TT_OK ? tt_lines_finish(&planner.lines, ret_plan, err) : r;
}
