/* Reads the Stack's Placements once per pass. A Placement's desired spec decides what is a
 * template, because the Placement may depend on it and not exist yet. Its stored spec decides what
 * it will observe.
 *
 * Failure: the objects of a namespace are not ready if its Placements exceed PARSED_SIZE_MAX or
 * their matching exceeds STEPS_MAX. The namespaces share these limits, but each can use an equal
 * part of them in any case, because its tenant can enlarge its Placements. */
#include "reconciler/infrastructure/stack/stack_readiness.h"

#include "api/admission/capacity.h"
#include "base/intmath.h"
#include "model/kinds/site/placed.h"
#include "model/object/condition.h"
#include "model/object/ready.h"
#include "model/object/ready_text.h"
#include "model/object/renames.h"
#include "model/object/selector.h"
#include "model/stack/provider/plan.h"
#include "reconciler/engine/contention.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/infrastructure/stack/stack_approval.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"

enum {
    STEPS_MAX = 1 << 27, /* in string comparisons; about a second */
    PAIR_STEPS = 4,      /* for each selector and object */
    MATCH_STEPS = 64,    /* more, if the labels match */
    ITEM_STEPS = 4,      /* for each kind, owner or expression */
    LABEL_STEPS_MAX = 8,
};
enum { ARENA_CHUNK = 4 << 10, PARSED_SIZE_MAX = TT_PASS_ARENA_MAX };

/* How the Stack's Placements affect one object. */
struct stack_placed {
    bool is_unknown; /* its namespace has exceeded a limit */
    bool is_template;
    struct tt_str waits_for; /* the Placement that has not observed the object yet, or "" */
};
/* The desired or stored form of a Placement. */
struct matcher {
    yyjson_val *root; /* NULL for a stored form that the Stack does not manage yet */
    const struct tt_label_selector *selector; /* NULL: it selects nothing */
    uint64_t selector_steps, label_steps;     /* for an object, and for each of its labels */
    uint64_t match_steps;                     /* more, if the labels match */
};

struct stack_placement {
    struct matcher desired, live;
    const struct tt_stack_resource *resource;
    struct stack_placement *next;
};

/* The Stack's Placements in one namespace. */
struct placement_group {
    struct stack_placement *first; /* in the pass's own arena */
    struct tt_arena *arena;        /* owned; holds their matchers; NULL: not read */
    bool is_too_large;
    uint64_t steps; /* its part of stack->placement_steps */
};

/* Returns the steps that lookups in the object's outer members take. */
static uint64_t lookup_steps(yyjson_val *object)
{
    return ITEM_STEPS *
           (yyjson_obj_size(object) + yyjson_obj_size(yyjson_obj_get(object, "metadata")));
}

static uint64_t match_steps(yyjson_val *placement)
{
    uint64_t steps = MATCH_STEPS + lookup_steps(placement) +
                     yyjson_obj_size(yyjson_obj_get(placement, "spec")) +
                     yyjson_obj_size(tt_json_get(placement, "metadata.annotations"));
    yyjson_val *kind;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(placement, "spec.kinds"), i, n, kind)
    {
        steps += ITEM_STEPS + tt_json_str_of(kind).len / 16; /* a manifest may be invalid */
    }
    return steps;
}

/* Parses the selector of the Placement `root`, if any. Returns false if the arena is full. */
static bool read_matcher(struct tt_arena *arena, yyjson_val *root, struct matcher *ret_matcher)
{
    yyjson_val *selector = tt_json_get(root, "spec.selector"), *term;
    yyjson_val *expressions = yyjson_obj_get(selector, "matchExpressions");
    size_t terms =
        yyjson_obj_size(yyjson_obj_get(selector, "matchLabels")) + yyjson_arr_size(expressions);
    size_t failure_count = tt_arena_failure_count(arena), i, n;
    *ret_matcher = (struct matcher){.root = root,
                                    .selector_steps = PAIR_STEPS + ITEM_STEPS * terms,
                                    .label_steps = tt_u64_min(terms, LABEL_STEPS_MAX),
                                    .match_steps = match_steps(root)};
    yyjson_arr_foreach(expressions, i, n, term)
    {
        ret_matcher->selector_steps += yyjson_arr_size(yyjson_obj_get(term, "values"));
    }
    if (selector != NULL &&
        tt_label_selector_ifrom(arena, selector, &ret_matcher->selector, NULL) != TT_OK) {
        ret_matcher->selector = NULL;
    }
    return tt_arena_failure_count(arena) == failure_count;
}

/* An object that is matched with the Placements. */
struct candidate {
    yyjson_val *root, *labels;
    uint64_t match_steps; /* for each selector that matches its labels */
};

/* Reports whether the Placement selects the object, and charges the pass for the check. */
static bool selects(struct stack_pass *stack, const struct matcher *matcher,
                    const struct candidate *object)
{
    if (matcher->selector == NULL) {
        return false;
    }
    stack->placement_steps +=
        matcher->selector_steps + matcher->label_steps * yyjson_obj_size(object->labels);
    if (!tt_label_selector_imatch(matcher->selector, object->labels)) {
        return false;
    }
    stack->placement_steps += matcher->match_steps + object->match_steps;
    return tt_placement_may_select(matcher->root, object->root);
}

static void free_group(void *value)
{
    struct placement_group *group = value;
    tt_arena_free(group->arena);
    tt_free(group);
}

static int index_placements(struct stack_pass *stack, struct tt_err *err)
{
    stack->placements = tt_map_new(stack->graph.resource_count + (size_t)1, free_group);
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &stack->graph.resources[i];
        if (!tt_str_eq_c(resource->ref.resource, "placements") ||
            !tt_str_eq_c(resource->ref.group, "site.tutti.dev")) {
            continue;
        }
        struct stack_placement *placement = tt_arena_alloc(stack->arena, sizeof *placement);
        if (placement == NULL) {
            return TT_TOO_LARGE(err, "the stack");
        }
        struct placement_group *group = tt_map_get(stack->placements, resource->ref.ns);
        if (group == NULL) {
            group = TT_NEW(struct placement_group);
            TT_IGNORE(tt_map_set(stack->placements, resource->ref.ns, group, NULL)); /* all fit */
        }
        *placement = (struct stack_placement){.resource = resource, .next = group->first};
        group->first = placement;
    }
    return TT_OK;
}

static int read_placement(const struct tt_stack_world *world, struct stack_placement *placement,
                          struct tt_err *err)
{
    const struct tt_item *item = NULL;
    yyjson_val *stored = NULL;
    int r = tt_world_get(world, &placement->resource->ref, &item, &stored, err);
    if (r != TT_OK) {
        return r;
    }
    return read_matcher(world->arena, placement->resource->object, &placement->desired) &&
                   read_matcher(world->arena,
                                tt_is_marked_by(stored, &world->stack) ? stored : NULL,
                                &placement->live)
               ? TT_OK
               : TT_TOO_LARGE(err, "the stack");
}

/* Parses the group's Placements, or sets group->is_too_large. */
static int read_group(struct stack_pass *stack, struct placement_group *group, struct tt_err *err)
{
    size_t left = PARSED_SIZE_MAX - tt_size_min(stack->placement_size, PARSED_SIZE_MAX);
    size_t share = PARSED_SIZE_MAX / tt_map_count(stack->placements);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, tt_size_max(left, share));
    struct tt_stack_world world = stack->world;
    struct tt_err cause;
    int r = TT_OK;
    tt_err_init(&cause);
    world.arena = arena;
    for (struct stack_placement *one = group->first; r == TT_OK && one != NULL; one = one->next) {
        r = read_placement(&world, one, &cause);
    }
    group->is_too_large = tt_arena_failure_count(arena) > 0;
    if (group->is_too_large) {
        return TT_OK;
    }
    if (r != TT_OK) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    stack->placement_size += tt_arena_used(arena);
    group->arena = TT_TAKE(arena);
    return TT_OK;
}

/* Sets *ret_group to the parsed Placements of the namespace, or to NULL if it has none. */
static int find_group(struct stack_pass *stack, struct tt_str ns,
                      struct placement_group **ret_group, struct tt_err *err)
{
    int r = stack->placements == NULL ? index_placements(stack, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    struct placement_group *group = *ret_group = tt_map_get(stack->placements, ns);
    return group != NULL && group->arena == NULL && !group->is_too_large
               ? read_group(stack, group, err)
               : TT_OK;
}

static bool exceeds_limit(const struct stack_pass *stack, const struct placement_group *group)
{
    return group->is_too_large || (stack->placement_steps > STEPS_MAX &&
                                   group->steps > STEPS_MAX / tt_map_count(stack->placements));
}

static bool has_nodes(const struct stack_pass *stack)
{
    const struct tt_object_ref nodes = {.group = TT_STR(""), .resource = TT_STR("nodes")};
    return tt_object_count(stack->pass->version, &nodes) > 0;
}

static bool has_observed(struct stack_pass *stack, yyjson_val *placement, yyjson_val *object)
{
    const char *key = tt_placement_observed_key(stack->world.arena, object);
    yyjson_val *observed = tt_json_get(placement, "status.observedObjects");
    int64_t generation = 0;
    stack->placement_steps += MATCH_STEPS + yyjson_obj_size(observed);
    (void)tt_json_to_i64(yyjson_obj_get(observed, key), &generation); /* may be absent */
    return generation == tt_json_get_i64(object, "metadata.generation", 0);
}

static int find_placed(struct stack_pass *stack, const struct tt_stack_change *change,
                       struct stack_placed *ret_placed, struct tt_err *err)
{
    yyjson_val *object = change->stored;
    struct placement_group *group = NULL;
    bool is_selected = false;
    *ret_placed = (struct stack_placed){.waits_for = TT_STR("")};
    int r = change->item != NULL ? find_group(stack, change->resource->ref.ns, &group, err) : TT_OK;
    if (r != TT_OK || group == NULL) {
        return r;
    }
    yyjson_val *labels = tt_json_get(object, "metadata.labels");
    const struct candidate candidate = {
        object, labels,
        lookup_steps(object) + yyjson_obj_size(labels) +
            ITEM_STEPS * yyjson_arr_size(tt_json_get(object, "metadata.ownerReferences"))};
    for (const struct stack_placement *one = group->first; one != NULL; one = one->next) {
        uint64_t before = stack->placement_steps++;
        if (exceeds_limit(stack, group)) {
            ret_placed->is_unknown = true;
            return TT_OK;
        }
        bool is_live = selects(stack, &one->live, &candidate);
        is_selected = is_selected || is_live || selects(stack, &one->desired, &candidate);
        if (is_live && !has_observed(stack, one->live.root, object)) {
            ret_placed->waits_for = one->resource->ref.name;
        }
        group->steps += stack->placement_steps - before;
    }
    bool is_suspended = tt_kind_is_stack(change->resource->kind) &&
                        yyjson_is_true(tt_json_get(object, "spec.suspend"));
    ret_placed->is_template = is_selected && (is_suspended || !has_nodes(stack));
    return TT_OK;
}

/* Reports whether the object is an Execution that failed after downtime, or a Stack with one. */
static bool is_interrupted(const struct tt_stack_change *change, bool has_failed)
{
    return (has_failed || tt_kind_is_stack(change->resource->kind)) &&
           tt_condition_is_true(change->stored, TT_CONDITION_INTERRUPTED);
}

/* Reports whether the object is a Stack whose current spec is not ready for this reason. */
static bool has_reason(const struct tt_stack_change *change, const char *reason)
{
    yyjson_val *root = change->stored;
    return tt_kind_is_stack(change->resource->kind) &&
           tt_json_get_i64(root, "status.observedGeneration", 0) ==
               tt_json_get_i64(root, "metadata.generation", -1) &&
           tt_str_eq_c(tt_json_get_str(yyjson_arr_get_first(tt_json_get(root, "status.conditions")),
                                       "reason"),
                       reason);
}

/* Adds to the resource's state what its readiness does not show. */
static void refine_state(struct stack_pass *stack, const struct tt_stack_change *change,
                         struct stack_state *state)
{
    stack->keeps_arguments |= change->is_kept && tt_str_eq_c(state->ref.group, TT_MANAGED_GROUP);
    state->has_failed_output = has_reason(change, STACK_OUTPUT_FAILED);
    if (state->has_failed_output) {
        state->step = STACK_FAILED;
    } else if (state->step == STACK_PROGRESSING && tt_kind_is_stack(change->resource->kind) &&
               stack_has_unapproved(change->stored)) {
        state->step = STACK_UNAPPROVED;
    } else if (state->step == STACK_PROGRESSING &&
               has_reason(change, stack_step_names[STACK_AWAITING_START])) {
        state->step = STACK_AWAITING_START;
    } else if (state->step == STACK_PROGRESSING &&
               has_reason(change, stack_step_names[STACK_AWAITING_RESUME])) {
        state->step = STACK_AWAITING_RESUME;
    } else if (change->is_kept && state->step == STACK_READY) {
        state->message =
            stack_printf(stack, "the rollback kept %s, because %s", change->why,
                         change->resource->is_protected ? "the resource is protected"
                                                        : "a replacement could delete data");
    }
}

/* Returns the condition that reports the pause of the stored object, or NULL. Only tutti's own
 * kinds pause. */
static yyjson_val *find_pause(const struct tt_stack_change *change)
{
    const struct tt_kind *kind = change->resource->kind;
    if (!tt_str_ends(kind->group, TT_STR(".tutti.dev")) ||
        tt_kind_runs_to_completion(kind->group, kind->kind)) {
        return NULL;
    }
    yyjson_val *ready = tt_condition_find(change->stored, "Ready");
    return tt_str_eq_c(tt_json_get_str(ready, "reason"), TT_REASON_PAUSED)
               ? ready
               : tt_condition_with_status(change->stored, TT_REASON_PAUSED, "True");
}

static bool specifies_destination(const struct stack_pass *stack,
                                  const struct tt_stack_change *change)
{
    yyjson_mut_doc *doc = tt_json_new(stack->world.arena);
    yyjson_mut_val *stored = doc != NULL ? yyjson_val_mut_copy(doc, change->stored) : NULL;
    return stored != NULL &&
           tt_managed_specifies_destination(stack->world.arena, change->manifest, stored,
                                            tt_json_get_str(change->stored, "status.imported"));
}

static int write_author(struct stack_pass *stack, const struct tt_item *item, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(stack->pass, item, &view, err);
    r = r == TT_OK ? tt_pass_edit(stack->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *author = tt_deputy_author(&stack->identity, object.doc);
    if (author != NULL && tt_json_equal(author, tt_json_mut_get(object.root, TT_SECRETS_AUTHOR))) {
        return TT_OK;
    }
    if (author == NULL || !tt_json_set(object.doc, object.root, TT_SECRETS_AUTHOR, author)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    r = stack_check_capacity(stack, err);
    return r == TT_OK ? tt_pass_update_status(stack->pass, &view, &object, err) : r;
}

/* Makes the Stack's identity the author of a paused Terraform resource, if the manifest specifies
 * the whole destination of its Secrets (ADR 0899). The manifest omits the fields in ignoreChanges,
 * so an argument that only another user has chosen keeps the resource paused. */
static int resume_resource(struct stack_pass *stack, const struct tt_stack_change *change,
                           struct tt_err *err)
{
    const struct tt_object_ref *ref = &change->resource->ref;
    if (!tt_str_eq_c(ref->group, TT_MANAGED_GROUP) || stack->identity.deputy == NULL ||
        change->unknown_count > 0 || change->item == NULL ||
        tt_pass_has_written(stack->pass, change->item->key) || /* a plan request */
        !specifies_destination(stack, change)) {
        return TT_OK;
    }
    /* The writes of another namespace's users must not keep the pass from committing. */
    if (stack_is_foreign(stack, ref) &&
        (tt_pass_contested(stack->pass, ref).wait_ms > 0 || stack_awaits_turn(stack, ref))) {
        return TT_OK;
    }
    return write_author(stack, change->item, err);
}

/* Exempts a paused object from the progress deadline, because a rollback would delete objects. */
static int handle_pause(struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state, bool *ret_is_stable, struct tt_err *err)
{
    yyjson_val *pause = find_pause(change);
    if (pause == NULL) {
        return TT_OK;
    }
    *ret_is_stable = false; /* a takeover of the Stack does not invalidate its cache */
    if (state->step == STACK_PROGRESSING) {
        state->step = STACK_AWAITING_RESUME;
        state->message = stack_printf(stack, "%.*s", TT_STR_ARG(tt_json_get_str(pause, "message")));
    }
    return resume_resource(stack, change, err);
}

/* Explains a replacement that may never happen, because the Stack plans only with its manifest. */
static void explain_replacement(struct stack_pass *stack, const struct tt_stack_change *change,
                                struct stack_state *state)
{
    if (state->step == STACK_PROGRESSING && change->kind == TT_STACK_UNCHANGED &&
        tt_kind_is_managed(change->resource->kind) &&
        tt_managed_awaits_replacement(change->stored) && !specifies_destination(stack, change)) {
        state->message = TT_STR("the provider requires a replacement (see status.changes); if an "
                                "argument that the stack does not manage forces it, declare that "
                                "argument in the stack or revert it in the object");
    }
}

int stack_evaluate_readiness(struct stack_pass *stack, const struct tt_stack_change *change,
                             struct stack_state *state, bool *ret_is_stable, struct tt_err *err)
{
    char missing[TT_MISSING_SIZE];
    struct tt_str group = change->resource->kind->group, kind = change->resource->kind->kind;
    struct stack_placed placed;
    int r = find_placed(stack, change, &placed, err);
    if (r != TT_OK) {
        return r;
    }
    if (placed.is_unknown) {
        *ret_is_stable = false;
        state->step = STACK_PROGRESSING;
        state->message = TT_STR("matching the stack's Placements with its objects exceeds the "
                                "limit of a pass; if this persists, split the stack");
        refine_state(stack, change, state);
        return TT_OK;
    }
    bool is_ready = tt_object_is_ready(group, kind, change->stored, missing);
    *ret_is_stable = is_ready && placed.waits_for.len == 0;
    if (placed.waits_for.len > 0 && (is_ready || placed.is_template)) {
        state->step = STACK_PROGRESSING;
        state->message = stack_printf(stack, "the Placement %.*s has not observed it yet",
                                      TT_STR_ARG(placed.waits_for));
    } else if (placed.is_template) {
        state->step = STACK_READY;
        state->message = TT_STR("");
    } else {
        bool has_failed = !is_ready && tt_object_has_failed(group, kind, change->stored);
        state->is_interrupted = is_interrupted(change, has_failed);
        struct tt_str rest = tt_missing_rest(change->stored, missing);
        state->step = is_ready ? STACK_READY : has_failed ? STACK_FAILED : STACK_PROGRESSING;
        state->message = stack_printf(stack, "%s%.*s%s", missing, TT_STR_ARG(rest),
                                      has_failed && change->item == NULL
                                          ? "; it has expired: edit its object to run it again"
                                          : "");
    }
    refine_state(stack, change, state);
    explain_replacement(stack, change, state);
    return handle_pause(stack, change, state, ret_is_stable, err);
}
