/* Each object is looked at as apply would: merged with what is stored. A Stack is then taken apart:
 * its resources in the order of needs, each seeing those before it as they are going to be, and
 * what it has made and does not list any more. Nothing is told twice: a Stack's own change is told
 * without the objects in it.
 *
 * One resource at a time lies in the scratch arena; what the others refer to is kept in that of the
 * plan. */
#include "api/stack/plan.h"

#include <stdio.h>

#include "api/stack/diff.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20, DEPTH_MAX = 8 };

enum action { CREATE, UPDATE, REPLACE, DELETE, RELEASE, REFUSE, UNCHANGED, ACTION_COUNT };
static const char *const action_names[ACTION_COUNT] = {"create",  "update", "replace",  "delete",
                                                       "release", "refuse", "unchanged"};

struct planner {
    const struct tt_plan_source *source; /* borrowed */
    yyjson_mut_doc *doc;                 /* of changes */
    yyjson_mut_val *changes;             /* the list */
    struct tt_arena *keep;               /* owned; lives as long as the plan is made */
    struct tt_arena *scratch;            /* owned; of one resource */
    int64_t counts[ACTION_COUNT];        /* changes by action */
    unsigned depth;                      /* of stacks in stacks */
    size_t object;                       /* of the wish, that is being planned */
    struct tt_future future;             /* owned; what the wish has changed so far */
    bool is_wish; /* its objects are planned, not stacks as they are stored */
};
/* One line of the plan. */
struct line {
    enum action action;              /* what would be done */
    const struct tt_stack_id *stack; /* NULL: a plain object */
    struct tt_str resource;          /* its name within the stack */
    struct tt_str api_version, kind; /* of the object; api_version may be empty */
    const struct tt_object_ref *ref; /* where it lies */
    const struct tt_item *item;      /* what is stored; NULL: nothing */
    const char *why;                 /* may be NULL */
    struct tt_str successor;         /* may be empty */
    yyjson_mut_val *fields;          /* may be NULL */
    size_t more_fields;              /* that are not listed */
    const char *more_hash;           /* of those; may be NULL */
    yyjson_mut_val *needs;           /* may be NULL */
};

static int no_room(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the plan is too large");
}

static bool put_names(struct planner *planner, yyjson_mut_val *item, const struct line *line)
{
    char number[TT_U64_DIGITS_MAX], stack[TT_OBJECT_KEY_SIZE_MAX] = "";
    size_t digits = line->item != NULL ? tt_u64_digits(line->item->mod_revision, number) : 0;
    if (line->stack != NULL) {
        (void)snprintf(stack, sizeof stack, "%.*s/%.*s", TT_STR_ARG(line->stack->ns),
                       TT_STR_ARG(line->stack->name));
    }
    static const char *const names[] = {"action", "stack",     "resource", "apiVersion",
                                        "kind",   "namespace", "name",     "resourceVersion",
                                        "why",    "successor", "moreHash"};
    const struct tt_str texts[] = {tt_str_c(action_names[line->action]),
                                   tt_str_c(stack),
                                   line->resource,
                                   line->api_version,
                                   line->kind,
                                   line->ref->ns,
                                   line->ref->name,
                                   tt_str(number, digits),
                                   tt_str_c(line->why),
                                   line->successor,
                                   tt_str_c(line->more_hash)};
    bool ok = true;
    for (size_t i = 0; ok && i < sizeof texts / sizeof texts[0]; i++) {
        ok = texts[i].len == 0 || tt_json_put_str(planner->doc, item, tt_str_c(names[i]), texts[i]);
    }
    return ok;
}

/* ret_item: what it has become; NULL: it is not listed. */
static int tell_as(struct planner *planner, const struct line *line, yyjson_mut_val **ret_item,
                   struct tt_err *err)
{
    yyjson_mut_doc *doc = planner->doc;
    yyjson_mut_val *item = yyjson_mut_obj(doc);
    planner->counts[line->action]++;
    if (planner->source->see != NULL) {
        planner->source->see(planner->source->ctx, line->ref, line->action != UNCHANGED);
    }
    if (line->action == UNCHANGED && !planner->source->is_whole) {
        return TT_OK;
    }
    bool ok = put_names(planner, item, line) &&
              tt_json_put_i64(doc, item, TT_STR("object"), (int64_t)planner->object) &&
              (line->needs == NULL || tt_json_put(doc, item, TT_STR("needs"), line->needs)) &&
              (line->fields == NULL || tt_json_put(doc, item, TT_STR("fields"), line->fields)) &&
              (line->more_fields == 0 ||
               tt_json_put_i64(doc, item, TT_STR("moreFields"), (int64_t)line->more_fields));
    *ret_item = item;
    return ok && yyjson_mut_arr_append(planner->changes, item) ? TT_OK : no_room(err);
}

static int tell(struct planner *planner, const struct line *line, struct tt_err *err)
{
    yyjson_mut_val *item = NULL;
    return tell_as(planner, line, &item, err);
}

/* ---- one object ---- */

/* Of objects that are no stack's; a stack adds its own. */
static struct tt_stack_world world_of(const struct planner *planner, const struct tt_graph *graph)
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

/* A copy of a Stack without the objects in it: those are lines of their own. */
static yyjson_mut_val *shell_of(const struct tt_kind *kind, yyjson_mut_doc *doc,
                                yyjson_mut_val *root)
{
    yyjson_mut_val *copy = root, *item;
    size_t i, n;
    if (root != NULL && tt_kind_is_stack(kind)) {
        copy = tt_json_copy_values(doc, root);
        yyjson_mut_arr_foreach(tt_json_mut_get(copy, "spec.resources"), i, n, item)
        {
            (void)tt_json_remove(item, TT_STR("object")); /* a bad one may have none */
        }
    }
    return copy;
}

/* Parameters of a Stack that go into Secrets, found so far. */
struct secrets {
    yyjson_mut_doc *doc;   /* borrowed */
    yyjson_mut_val *names; /* their members */
    bool is_full;          /* the document */
};

static int found_secret(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    struct secrets *secrets = ctx;
    struct tt_reference reference;
    (void)path;
    if (tt_reference_parse(text, &reference) && reference.kind == TT_REFERENCE_PARAMETER) {
        secrets->is_full |= !tt_json_put(secrets->doc, secrets->names, reference.name,
                                         yyjson_mut_true(secrets->doc));
    }
    return 0;
}

/* What an inner stack is given may go into Secrets there. stack: may be NULL. */
static void find_secrets(const struct planner *planner, yyjson_val *stack, struct secrets *secrets)
{
    const struct tt_reference_visit visit = {found_secret, secrets};
    yyjson_val *item;
    size_t i, n;
    if (yyjson_obj_size(tt_json_get(stack, "spec.parameters")) == 0) {
        return;
    }
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, n, item)
    {
        yyjson_val *object = yyjson_obj_get(item, "object");
        const struct tt_kind *kind =
            tt_kinds_kind(planner->source->kinds, tt_json_get_str(object, "apiVersion"),
                          tt_json_get_str(object, "kind"));
        if (kind != NULL && (tt_kind_holds_secrets(kind) || tt_kind_is_stack(kind))) {
            TT_IGNORE(tt_references_each(kind, object, NULL, &visit)); /* it gives 0 */
        }
    }
}

static int add_fields(struct planner *planner, const struct tt_step *step, struct line *line,
                      struct tt_err *err)
{
    const struct tt_kind *kind = step->part->kind;
    yyjson_mut_val *after = shell_of(kind, step->wanted.doc, step->wanted.root);
    yyjson_mut_val *before =
        step->old.root != NULL ? shell_of(kind, step->old.doc, step->old.root) : NULL;
    struct secrets secrets = {.doc = step->wanted.doc, .names = yyjson_mut_obj(step->wanted.doc)};
    line->fields = yyjson_mut_arr(planner->doc);
    if (tt_kind_is_stack(kind)) {
        find_secrets(planner, step->part->object, &secrets);
        find_secrets(planner, step->stored, &secrets);
    }
    if (line->fields == NULL || after == NULL || secrets.names == NULL || secrets.is_full) {
        return no_room(err);
    }
    struct tt_diff diff = {.kind = kind,
                           .before = before,
                           .after = after,
                           .secrets = secrets.names,
                           .revision = step->item != NULL ? step->item->mod_revision : 0};
    int r = tt_diff(&diff, planner->doc, line->fields, err);
    line->more_fields = diff.count - yyjson_mut_arr_size(line->fields);
    if (r == TT_OK && line->more_fields > 0) {
        line->more_hash = tt_arena_printf(planner->scratch, "%s", diff.more_hash);
        r = line->more_hash != NULL ? TT_OK : no_room(err);
    }
    return r;
}

static bool is_changing(const struct tt_step *step)
{
    return step->kind == TT_STEP_CREATE || step->kind == TT_STEP_UPDATE ||
           step->kind == TT_STEP_REPLACE;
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

static enum action action_of(enum tt_step_kind kind)
{
    switch (kind) {
    case TT_STEP_CREATE:
    case TT_STEP_GOING:
        return CREATE;
    case TT_STEP_UPDATE:
        return UPDATE;
    case TT_STEP_REPLACE:
        return REPLACE;
    case TT_STEP_REFUSED:
        return REFUSE;
    case TT_STEP_NONE:
        break;
    }
    return UNCHANGED;
}

static int add_needs(struct planner *planner, const struct tt_graph *graph,
                     const struct tt_part *part, struct line *line, struct tt_err *err)
{
    line->needs = yyjson_mut_arr(planner->doc);
    for (uint32_t i = 0; line->needs != NULL && i < part->need_count; i++) {
        struct tt_str name = graph->parts[part->needs[i]].name;
        if (!yyjson_mut_arr_add_strncpy(planner->doc, line->needs, name.ptr, name.len)) {
            line->needs = NULL;
        }
    }
    return line->needs != NULL ? TT_OK : no_room(err);
}

static int tell_step(struct planner *planner, const struct tt_stack_world *world,
                     const struct tt_step *step, struct tt_err *err)
{
    const struct tt_part *part = step->part;
    bool is_plain = world->stack.name.len == 0;
    struct line line = {.action = action_of(step->kind),
                        .stack = is_plain ? NULL : &world->stack,
                        .resource = part->name,
                        .api_version = part->kind->api_version,
                        .kind = part->kind->kind,
                        .ref = &part->ref,
                        .item = step->item,
                        .why = step->why,
                        .successor = step->successor};
    int r = TT_OK;
    if (step->is_adoption && step->kind == TT_STEP_UPDATE) {
        line.why = "it is there already and is taken over";
    } else if (step->is_drift && step->kind == TT_STEP_UPDATE) {
        line.why = "somebody else changed it";
    }
    if (is_changing(step)) {
        r = add_fields(planner, step, &line, err);
    }
    if (r == TT_OK && planner->source->is_whole && !is_plain) {
        r = add_needs(planner, world->graph, part, &line, err);
    }
    yyjson_mut_val *item = NULL;
    r = r == TT_OK ? tell_as(planner, &line, &item, err) : r;
    bool is_written = step->kind == TT_STEP_CREATE || step->kind == TT_STEP_UPDATE;
    return r == TT_OK && planner->source->foresee != NULL && is_written
               ? planner->source->foresee(planner->source->ctx, step, item, err)
               : r;
}

/* The object as it is going to be, as a value that outlives the scratch arena. */
static int read_wanted(struct planner *planner, const struct tt_step *step, yyjson_val **ret_root,
                       struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    if (is_changing(step)) {
        tt_json_mut_write(&text, step->wanted.root);
    } else {
        tt_json_write(&text, step->stored);
    }
    int r = tt_buf_ok(&text) ? tt_json_read(planner->keep, tt_buf_view(&text), &doc, err)
                             : no_room(err);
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
                                : no_room(err);
    r = r == TT_OK ? tt_object_prepare_create(&object, &params, &cause) : r;
    r = r == TT_OK ? tt_object_validate(&object, &issues, &cause) : r;
    if (r == TT_ETOOLARGE) {
        return no_room(err);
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
                        const struct tt_graph *graph, bool is_leaving_all, struct tt_err *err)
{
    struct tt_inventory inventory;
    int r = tt_inventory_read(planner->source->version, planner->keep, stack, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        if (tt_graph_part_of(graph, &holding->ref) != NULL) {
            continue;
        }
        bool stays = is_leaving_all || holding->is_retained;
        const struct line line = {.action = stays ? RELEASE : DELETE,
                                  .stack = stack,
                                  .resource = holding->name,
                                  .kind = holding->kind,
                                  .ref = &holding->ref};
        r = tell(planner, &line, err);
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
    tt_arena_reset(planner->scratch);
    planner->depth++;
    r = r == TT_OK ? tell_leaving(planner, &inner, &nothing, is_leaving_all, err) : r;
    planner->depth--;
    return r;
}

/* ---- a stack ---- */

static int plan_stack(struct planner *planner, const struct tt_object_ref *ref, yyjson_val *root,
                      yyjson_val **ret_seen, struct tt_err *err);

/* Which parts others refer to. */
static bool *find_needed(struct planner *planner, const struct tt_graph *graph)
{
    bool *needed = tt_arena_alloc(planner->keep, graph->part_count + 1);
    if (needed != NULL) {
        memset(needed, 0, graph->part_count + 1);
        for (uint32_t i = 0; i < graph->part_count; i++) {
            for (uint32_t n = 0; n < graph->parts[i].need_count; n++) {
                needed[graph->parts[i].needs[n]] = true;
            }
        }
    }
    return needed;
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
    return planner->is_wish && is_changing(step)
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
    return r == TT_OK ? tell_step(planner, world, step, err) : r;
}

/* Applying the wish does nothing about drift that the stack does not repair. Who asks about the
 * stored stack is told of it. */
static int leave_drift(const struct planner *planner, const struct tt_stack_world *world,
                       yyjson_val *stack, struct tt_step *step, struct tt_err *err)
{
    if (!planner->is_wish || !is_changing(step)) {
        return TT_OK;
    }
    struct tt_str policy = tt_json_get_str(stack, "spec.driftPolicy");
    if (!tt_str_eq_c(policy, "report") && !tt_str_eq_c(policy, "ignore")) {
        return TT_OK;
    }
    bool is_good = tt_json_get_i64(stack, "status.goodGeneration", 0) ==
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
           (is_changing(step) || step->item != NULL);
}

/* stack: the one that it is part of, as it is going to be. */
static int plan_part(struct planner *planner, struct tt_stack_world *world, yyjson_val *stack,
                     const struct tt_part *part, bool is_needed, struct tt_err *err)
{
    yyjson_val **planned = &world->planned[part - world->graph->parts];
    struct tt_step step;
    yyjson_val *wanted = NULL;
    if (!is_admitted(planner, part) && refuse_unreadable(planner, world, part, &step)) {
        return tell_unreadable(planner, world, &step, err);
    }
    int r = tt_step_find(world, part, &step, err);
    r = r == TT_OK ? leave_drift(planner, world, stack, &step, err) : r;
    r = r == TT_OK ? check_new(planner, &step, err) : r;
    r = r == TT_OK ? tell_step(planner, world, &step, err) : r;
    r = r == TT_OK ? note_future(planner, &step, err) : r;
    bool is_stack = is_stack_to_plan(&step);
    if (r != TT_OK || !(is_stack || (is_needed && is_changing(&step)))) {
        return r;
    }
    r = read_wanted(planner, &step, &wanted, err);
    *planned = is_changing(&step) ? wanted : NULL;
    return r == TT_OK && is_stack ? plan_stack(planner, &part->ref, wanted, planned, err) : r;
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
        return no_room(err);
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
        return no_room(err);
    }
    r = tt_future_put(&planner->future, &ref, seen, err);
    return r == TT_OK && ret_seen != NULL
               ? tt_future_get(&planner->future, &ref, planner->keep, ret_seen, err)
               : r;
}

/* root: the stack as it is going to be. ret_seen: what those find that refer to it, untouched where
 * its outputs stay; may be NULL. */
static int plan_stack(struct planner *planner, const struct tt_object_ref *ref, yyjson_val *root,
                      yyjson_val **ret_seen, struct tt_err *err)
{
    const struct tt_stack_id stack = {ref->ns, ref->name};
    yyjson_val *spec = yyjson_obj_get(root, "spec");
    const struct tt_graph_source source = {
        .arena = planner->keep, .kinds = planner->source->kinds, .ns = stack.ns, .spec = spec};
    struct tt_graph graph = {0};
    struct tt_issues issues;
    tt_issues_init(&issues, planner->keep);
    if (yyjson_is_true(yyjson_obj_get(spec, "suspend"))) {
        return TT_OK; /* nor would its controller do anything */
    }
    int r = planner->depth < DEPTH_MAX
                ? tt_graph_read(&source, &issues, &graph, err)
                : TT_FAIL(err, TT_EINVALID, "stacks lie in each other %d deep", DEPTH_MAX);
    if (r != TT_OK) {
        return r;
    }
    r = tt_inventory_place(planner->source->version, planner->keep, &stack, &graph, err);
    struct tt_stack_world world = world_of(planner, &graph);
    world.stack = stack;
    world.planned = tt_arena_alloc(planner->keep, (graph.part_count + 1) * sizeof *world.planned);
    const bool *needed = find_needed(planner, &graph);
    if (world.planned == NULL || needed == NULL) {
        return no_room(err);
    }
    memset(world.planned, 0, (graph.part_count + 1) * sizeof *world.planned);
    planner->depth++;
    for (uint32_t i = 0; r == TT_OK && i < graph.part_count; i++) {
        uint32_t at = graph.order[i];
        r = plan_part(planner, &world, root, &graph.parts[at], needed[at], err);
        tt_arena_reset(planner->scratch);
    }
    planner->depth--;
    r = r == TT_OK ? plan_outputs(planner, &world, root, ret_seen, err) : r;
    return r == TT_OK ? tell_leaving(planner, &stack, &graph, false, err) : r;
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

/* Whoever asks sees nothing that he could not see or do himself. */
static int admit(struct planner *planner, struct tt_step *step, struct tt_err *err)
{
    struct tt_object object = step->wanted;
    struct tt_err cause;
    yyjson_val *now = NULL;
    tt_err_init(&cause);
    int r = TT_OK;
    if (!is_changing(step)) {
        r = read_wanted(planner, step, &now, err);
        r = r == TT_OK ? tt_json_mutable(planner->scratch, now, &object.doc, err) : r;
        object.root = r == TT_OK ? yyjson_mut_doc_get_root(object.doc) : NULL;
    }
    object.kind = step->part->kind;
    object.arena = planner->scratch;
    if (r == TT_OK &&
        planner->source->admit(planner->source->ctx, &object,
                               step->old.root != NULL ? &step->old : NULL, &cause) != TT_OK) {
        refuse(planner, step, &cause);
    }
    return r;
}

static int plan_object(struct planner *planner, const struct tt_part *part, struct tt_err *err)
{
    const struct tt_graph nothing = {.kinds = planner->source->kinds, .ns = planner->source->ns};
    const struct tt_stack_world world = world_of(planner, &nothing);
    bool is_last = planner->object + 1 == yyjson_arr_size(planner->source->objects);
    struct tt_step step;
    yyjson_val *wanted = NULL;
    if (refuse_unreadable(planner, &world, part, &step)) {
        return tell_step(planner, &world, &step, err);
    }
    int r = tt_step_find(&world, part, &step, err);
    r = r == TT_OK ? check_new(planner, &step, err) : r;
    if (r == TT_OK && step.kind != TT_STEP_REFUSED) {
        r = admit(planner, &step, err);
    }
    r = r == TT_OK ? tell_step(planner, &world, &step, err) : r;
    r = r == TT_OK && !is_last ? note_future(planner, &step, err) : r;
    if (r != TT_OK || !is_stack_to_plan(&step)) {
        return r;
    }
    r = read_wanted(planner, &step, &wanted, err);
    tt_arena_reset(planner->scratch); /* of a large stack all of this is several times there */
    return r == TT_OK ? plan_stack(planner, &part->ref, wanted, NULL, err) : r;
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
    yyjson_val *root = NULL;
    world.arena = planner->keep;
    int r = tt_world_may_read(&world, &ref, err);
    r = r == TT_OK ? tt_world_get(&world, &ref, &item, &root, err) : r;
    if (r == TT_OK && item == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "stacks." TT_STACK_GROUP " \"%.*s\" not found",
                       TT_STR_ARG(tt_str_head(name, 64)));
    }
    r = r == TT_OK ? tt_json_mutable(planner->scratch, root, &object.doc, err) : r;
    object.root = r == TT_OK ? yyjson_mut_doc_get_root(object.doc) : NULL;
    r = r == TT_OK ? source->admit(source->ctx, &object, NULL, err) : r;
    tt_arena_reset(planner->scratch);
    return r == TT_OK ? plan_stack(planner, &ref, root, NULL, err) : r;
}

static int finish(struct planner *planner, yyjson_mut_val **ret_plan, struct tt_err *err)
{
    yyjson_mut_val *plan = yyjson_mut_obj(planner->doc), *summary = yyjson_mut_obj(planner->doc);
    bool ok = tt_json_put(planner->doc, plan, TT_STR("summary"), summary) &&
              tt_json_put(planner->doc, plan, TT_STR("changes"), planner->changes);
    for (size_t i = 0; ok && i < ACTION_COUNT; i++) {
        ok = tt_json_put_i64(planner->doc, summary, tt_str_c(action_names[i]), planner->counts[i]);
    }
    *ret_plan = plan;
    return ok ? TT_OK : no_room(err);
}

int tt_plan_make(const struct tt_plan_source *source, yyjson_mut_doc *doc,
                 yyjson_mut_val **ret_plan, struct tt_err *err)
{
    TT_AUTO(tt_arena) keep = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct planner planner = {.source = source,
                              .doc = doc,
                              .changes = yyjson_mut_arr(doc),
                              .keep = keep,
                              .scratch = scratch,
                              .future = {.arena = keep}};
    yyjson_val *object;
    size_t i, n;
    int r = planner.changes != NULL ? TT_OK : no_room(err);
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
        planner.object = i;
        r = r == TT_OK ? read_object(&planner, object, i, &part, err) : r;
        r = r == TT_OK ? plan_object(&planner, &part, err) : r;
        tt_arena_reset(scratch);
    }
    tt_future_fini(&planner.future);
    return r == TT_OK ? finish(&planner, ret_plan, err) : r;
}
