/* Each object is looked at as apply would: merged with what is stored. A Stack is then taken apart:
 * its resources in the order of needs, each seeing those before it as they are going to be, and
 * what it has made and does not list any more. Its own step costs what was edited (edit.h), and its
 * graph is read once.
 *
 * One resource at a time lies in the scratch arena; what the others refer to is kept in that of the
 * plan. */
#include "model/stack/plan.h"

#include "model/stack/dependency_cache.h"
#include "model/stack/plan_output.h"
#include "model/stack/settled.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20, DEPTH_MAX = 8 };

struct planner {
    const struct tt_plan_source *source; /* borrowed */
    struct tt_lines lines;               /* what is told so far */
    struct tt_arena *keep;               /* owned; lives as long as the plan is made */
    struct tt_arena *scratch;            /* owned; of one resource */
    unsigned depth;                      /* of stacks in stacks */
    struct tt_future future;             /* owned; what the wish has changed so far */
    bool is_wish; /* its objects are planned, not stacks as they are stored */
};

/* What comes next may be a Secret as well. */
static void clear_scratch(const struct planner *planner)
{
    tt_arena_reset(planner->scratch);
    tt_arena_hold_secret(planner->scratch);
}

/* ---- one object ---- */

/* Of objects that are no stack's; a stack adds its own. */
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

/* True: the step is a refusal, and the same one whatever is stored. */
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

/* The object as it is going to be, as a value that outlives the scratch arena. TT_EINVALID: it has
 * more bytes than size_max. */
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

/* What is wrong with a new object is told now, not when it is made. */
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

/* ---- what a stack takes down ---- */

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

/* A stack that is deleted takes along what it has made, or leaves all of it in place. */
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

/* ---- a stack ---- */

/* A stack as it is going to be; all of it outlives the scratch arena. */
struct stack {
    struct tt_stack_id id;     /* borrowed */
    yyjson_val *root;          /* its resources are not looked for here: it may be pared */
    struct tt_graph graph;     /* of all of them */
    struct tt_needed needed;   /* while they are planned */
    struct tt_settled settled; /* likewise */
};

static int plan_stack(struct planner *planner, struct stack *stack, yyjson_val **ret_seen,
                      struct tt_err *err);

/* resources: in place of those of its root; may be NULL. */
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

/* Its controller would do nothing. */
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
                : TT_FAIL(err, TT_EINVALID, "stacks lie in each other %d deep", DEPTH_MAX);
    if (r != TT_OK) {
        return r;
    }
    tt_settled_init(&stack.settled, planner->source->version, step, &stack.graph);
    return plan_stack(planner, &stack, ret_seen, err);
}

/* A new object takes the place of the old one: what the system says of it is not known yet, and so
 * not what others make of that. */
static void forget_old(struct tt_step *step)
{
    static const char *const own[] = {"status", "metadata.uid", "metadata.creationTimestamp"};
    for (size_t i = 0; step->kind == TT_STEP_REPLACE && i < sizeof own / sizeof own[0]; i++) {
        (void)tt_json_remove_path(step->wanted.root, own[i]); /* absent is fine */
    }
}

/* For those that are planned later and refer to it. */
static int note_future(struct planner *planner, struct tt_step *step, struct tt_err *err)
{
    struct tt_object_ref ref = step->part->ref;
    ref.name = step->successor.len > 0 ? step->successor : ref.name;
    forget_old(step);
    return planner->is_wish && tt_step_is_changing(step)
               ? tt_future_put(&planner->future, &ref, step->wanted.root, err)
               : TT_OK;
}

/* The stack was admitted with all that it lists. But an inner one may be planned as it is stored,
 * with other resources, and what is protected may lie under the name of a successor. */
static bool is_admitted(const struct planner *planner, const struct tt_part *part)
{
    return planner->depth == 1 && !part->is_protected;
}

/* Who refers to it finds nothing there. */
static int tell_unreadable(struct planner *planner, struct tt_stack_world *world,
                           const struct tt_step *step, struct tt_err *err)
{
    yyjson_doc *empty = NULL;
    int r = tt_json_read(planner->keep, TT_STR("{}"), &empty, err);
    world->planned[step->part - world->graph->parts] = yyjson_doc_get_root(empty);
    return r == TT_OK ? tt_lines_add_step(&planner->lines, world, step, err) : r;
}

/* Applying the wish does nothing about drift that the stack does not repair. Who asks about the
 * stored stack is told of it. */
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

/* Not one that is refused, nor one that somebody has deleted and that stays away. */
static bool is_stack_to_plan(const struct tt_step *step)
{
    return tt_kind_is_stack(step->part->kind) && step->kind != TT_STEP_REFUSED &&
           (tt_step_is_changing(step) || step->item != NULL);
}

/* What those find that refer to it, where that is not what is stored; and all within it. */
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

/* A stack that was planned earlier has taken the object, or the outputs of its stack, as they are
 * stored. What was not there it has told as known later. */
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
            "%s%sa stack before it may use this, and is planned without the change: "
            "put that stack behind it",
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

/* Its outputs follow from its resources as they are going to be; those that are not known yet are
 * left out. Others can refer to nothing of a stack but its metadata and status. */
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

/* ret_seen: what those find that refer to it, untouched where its outputs stay; may be NULL. */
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

/* ---- an object of the wish ---- */

static int read_object(const struct planner *planner, yyjson_val *object, size_t index,
                       struct tt_part *ret_part, struct tt_err *err)
{
    struct tt_str version = tt_json_get_str(object, "apiVersion");
    struct tt_str kind = tt_json_get_str(object, "kind");
    struct tt_str ns = tt_json_get_str(object, "metadata.namespace");
    *ret_part = (struct tt_part){.object = object,
                                 .kind = tt_kinds_kind(planner->source->kinds, version, kind)};
    if (ret_part->kind == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "objects[%zu]: there is no kind \"%.*s\" in \"%.*s\"",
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

/* stack: NULL for other kinds. */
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

/* Its graph is read once, for those who judge it and for the plan. */
static int read_stack(struct planner *planner, const struct tt_step *step, struct stack *stack,
                      struct tt_err *err)
{
    yyjson_val *all = step->is_pared ? tt_json_get(step->part->object, "spec.resources") : NULL;
    stack->id = (struct tt_stack_id){step->part->ref.ns, step->part->ref.name};
    int r = read_wanted(planner, step, TT_OBJECT_GROWN_MAX, &stack->root, err);
    return r == TT_OK ? read_graph(planner, stack, all, err) : r;
}

/* Whoever asks sees nothing that he could not see or do himself. ret_stack: NULL for other kinds.
 */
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
        clear_scratch(planner); /* there is no room for both */
        r = tt_step_find(world, part, ret_step, err);
    }
    if (!tt_kind_is_stack(part->kind)) { /* of a stack its resources say it */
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
    clear_scratch(planner); /* a large stack is several times there */
    return plan_stack(planner, &stack, NULL, err);
}

/* A stack as it is stored: what it would do next. */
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
        return TT_FAIL(err, TT_EBADREQUEST, "a plan has at most %d objects", TT_PLAN_OBJECTS_MAX);
    }
    yyjson_arr_foreach(source->stacks, i, n, object)
    {
        struct tt_str name = tt_json_str_of(object);
        r = r == TT_OK ? plan_stored(&planner, name.len > 0 ? name : TT_STR("-"), err) : r;
    }
    tt_future_fini(&planner.future); /* what stored stacks would do is no part of the wish */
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
