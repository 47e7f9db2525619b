/* The Stack controller applies a Stack's resources in dependency order and keeps them in their
 * desired state.
 *
 *   add finalizer → build graph → apply → once settled, prune unlisted objects → status
 *   deleted: delete everything in reverse order → remove the finalizer
 *
 * Managed objects carry an annotation that enqueues their Stack when they change. Other
 * dependencies (an object with another owner, a value outside the Stack) are polled every POLL_MS,
 * or every RESYNC_MS once everything is ready.
 *
 * Failure: a full pass commits its writes and continues in the next one. A new leader resumes the
 * remaining work, because each object commits together with its inventory row. */
#include <stdarg.h>

#include "model/stack/settled.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/stack/stack_memory.h"
#include "reconciler/infrastructure/stack/stack_reading.h"

enum { AGAIN_MS = 2000, KEPT_AGAIN_MS = 30000, WRITES_OF_ONE = 4, SAY_MAX = 1024 };
enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 }; /* for one resource at a time */
#define FINALIZER "infra.tutti.dev/resources"

struct stack_controller {
    struct tt_controller base;    /* the embedded engine controller */
    struct tt_map *memories;      /* owned; stack_memory.h */
    struct stack_reading reading; /* the parsed Stack that is being applied */
    size_t stack_count;           /* Stacks in the cluster */
};

/* ---- shared helpers ---- */

struct tt_str stack_say(const struct stack_pass *plan, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, SAY_MAX);
    va_list args;
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    const char *copy =
        text.len > 0 ? tt_arena_strndup(plan->pass->arena, text.ptr, text.len) : NULL;
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

int stack_check_room(const struct stack_pass *plan, struct tt_err *err)
{
    bool is_full =
        plan->pass->write_count + WRITES_OF_ONE > TT_PASS_WRITES_MAX || tt_pass_is_full(plan->pass);
    return is_full ? TT_FAIL(err, TT_EBUSY, "the pass is full: continuing in the next one") : TT_OK;
}

/* Only objects that have a controller own dependents that must be deleted first. */
static enum tt_propagation propagation_of(const struct tt_object *object)
{
    return object->kind->has_generation ? TT_PROPAGATE_FOREGROUND : TT_PROPAGATE_BACKGROUND;
}

/* Annotates a nested Stack that is about to be deleted with whether this is a rollback, and with
 * the latest retention settings of its resources. */
static int tell_inner(const struct stack_pass *plan, struct tt_object *inner, struct tt_err *err)
{
    yyjson_mut_val *annotations = tt_json_mut_get(inner->root, "metadata.annotations");
    (void)tt_json_remove(annotations, TT_STR(TT_STACK_BACK)); /* may be absent */
    if (plan->is_back &&
        !tt_json_put_str(inner->doc, annotations, TT_STR(TT_STACK_BACK), TT_STR("true"))) {
        return TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
    }
    return tt_stay_note_deletion(plan->pass->version, plan->pass->kinds, inner, err);
}

int stack_delete_object(struct stack_pass *plan, const struct tt_item *item, bool *ret_gone,
                        struct tt_str *ret_needed, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    enum tt_deletion deletion;
    struct tt_deletion_options options = {.now_ms = plan->pass->now_ms, .grace_seconds = -1};
    struct tt_err why;
    tt_err_init(&why);
    *ret_gone = false;
    *ret_needed = TT_STR("");
    int r = tt_pass_view(plan->pass, item, &view, err);
    int refusal = r == TT_OK ? tt_pass_check_delete(plan->pass, &view.ref, &why) : TT_OK;
    if (refusal == TT_ECONFLICT) {
        *ret_needed = stack_say(plan, "%s", tt_err_cause(&why));
        return TT_OK;
    }
    if (refusal != TT_OK) {
        *err = why;
        return refusal;
    }
    r = r == TT_OK ? tt_pass_edit(plan->pass, &view, &object, err) : r;
    options.propagation = r == TT_OK ? propagation_of(&object) : TT_PROPAGATE_FOREGROUND;
    r = r == TT_OK ? tt_object_prepare_delete(&object, &options, &deletion, err) : r;
    if (r != TT_OK || deletion == TT_DELETION_UNCHANGED) {
        return r;
    }
    if (deletion == TT_DELETION_MARK && tt_kind_is_stack(object.kind)) {
        r = tell_inner(plan, &object, err);
        if (r != TT_OK) {
            return r;
        }
    }
    *ret_gone = deletion == TT_DELETION_REMOVE;
    return deletion == TT_DELETION_REMOVE ? tt_pass_remove(plan->pass, &view, err)
                                          : tt_pass_replace(plan->pass, &view, &object, err);
}

/* ---- the pass ---- */

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    const struct tt_pass *pass = ctx;
    return tt_item_json(pass->seal, item, arena, ret_text);
}

/* Adds the finalizer. Sets *ret_changed if it wrote the Stack, which requeues it. */
static int hold(struct stack_pass *plan, bool *ret_changed, struct tt_err *err)
{
    struct tt_object object;
    *ret_changed = false;
    if (tt_view_has_finalizer(&plan->view, FINALIZER)) { /* avoids copying a large Stack */
        return TT_OK;
    }
    int r = tt_pass_edit(plan->pass, &plan->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    *ret_changed = true;
    return tt_pass_add_finalizer(plan->pass, &plan->view, &object, FINALIZER, err);
}

static int let_go(struct stack_pass *plan, struct tt_err *err)
{
    struct tt_object object;
    if (!tt_view_has_finalizer(&plan->view, FINALIZER)) {
        return TT_OK;
    }
    int r = tt_pass_edit(plan->pass, &plan->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_pass_remove_finalizer(plan->pass, &plan->view, &object, FINALIZER, err);
}

static int make_states(struct stack_pass *plan, struct tt_err *err)
{
    size_t count = plan->graph.part_count + (size_t)1;
    size_t planned_size = count * sizeof *plan->world.planned;
    plan->states = tt_arena_alloc(plan->pass->arena, count * sizeof *plan->states);
    plan->world.planned = tt_arena_alloc(plan->pass->arena, planned_size);
    if (plan->states == NULL || plan->world.planned == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    memset(plan->world.planned, 0, planned_size);
    return TT_OK;
}

/* Records for `tuttictl plan` that the Stack matches its spec (model/stack/settled.h). A ready
 * Stack may not match if drift is ignored or during a rollback. A full pass leaves this to the next
 * one. */
static int note_settled(struct stack_pass *plan, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, SAY_MAX);
    if (plan->is_back || tt_drift_policy_of(plan->view.root) == TT_DRIFT_IGNORE ||
        stack_check_room(plan, NULL) != TT_OK ||
        !tt_settled_renew(&plan->world, plan->view.item, plan->view.root, &json)) {
        return TT_OK;
    }
    tt_settled_id(&plan->id, &id);
    return tt_pass_put_row(plan->pass, TT_STR(TT_SETTLED_TABLE), tt_buf_view(&id), &json, err);
}

static int forget_settled(struct stack_pass *plan, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_settled_id(&plan->id, &id);
    return tt_pass_remove_row(plan->pass, TT_STR(TT_SETTLED_TABLE), tt_buf_view(&id), err);
}

static int go_down(struct stack_pass *plan, struct tt_err *err)
{
    size_t left = 0;
    int r = stack_take_down(plan, &left, err);
    if (r != TT_OK) {
        return r;
    }
    if (left == 0 && plan->pass->write_count == 0) {
        r = forget_settled(plan, err);
        r = r == TT_OK ? stack_forget_history(plan, err) : r;
        return r == TT_OK ? let_go(plan, err) : r;
    }
    plan->pass->requeue_after_ms = AGAIN_MS;
    return stack_write_status(plan, TT_STR(""), err);
}

static int go_up(struct stack_pass *plan, struct tt_err *err)
{
    size_t left = 0;
    int r = make_states(plan, err);
    stack_recall(plan->memories, plan);
    r = r == TT_OK ? stack_bring_up(plan, err) : r;
    if (r == TT_OK && plan->settled_count == plan->graph.part_count && !plan->has_moved) {
        r = stack_take_down(plan, &left, err);
    }
    r = r == TT_OK ? stack_judge(plan, err) : r;
    bool is_done = plan->ready_count == plan->graph.part_count && left == 0 && !plan->has_moved &&
                   !plan->is_awaiting;
    plan->pass->requeue_after_ms = is_done ? KEPT_AGAIN_MS : AGAIN_MS;
    r = r == TT_OK && is_done ? note_settled(plan, err) : r;
    return r == TT_OK ? stack_write_status(plan, TT_STR(""), err) : r;
}

/* Keeps `protect` and `Retain` from the newest spec during a rollback, so the rollback cannot
 * delete those objects. */
static void heed_last_wish(struct stack_pass *plan)
{
    struct tt_issues issues;
    struct tt_graph last = {0};
    const struct tt_graph_source source = {.arena = plan->pass->arena,
                                           .kinds = plan->pass->kinds,
                                           .ns = plan->id.ns,
                                           .spec = yyjson_obj_get(plan->view.root, "spec")};
    tt_issues_init(&issues, plan->pass->arena);
    if (tt_graph_read(&source, &issues, &last, NULL) != TT_OK) {
        return; /* an invalid spec was never applied */
    }
    for (uint32_t i = 0; i < plan->graph.part_count; i++) {
        struct tt_part *part = &plan->graph.parts[i];
        const struct tt_part *said = tt_graph_part_of(&last, &part->ref);
        part->is_protected |= said != NULL && said->is_protected;
        part->is_retained |= said != NULL && said->is_retained;
    }
}

/* Keeps `protect` and `Retain` from the inventory during a rollback, for objects that the newest
 * spec does not list. */
static int heed_rows(struct stack_pass *plan, struct tt_err *err)
{
    struct tt_inventory inventory = {0};
    int r = tt_inventory_read(plan->pass->version, plan->pass->arena, &plan->id, &inventory, err);
    for (size_t i = 0; i < inventory.count; i++) {
        const struct tt_holding *holding = &inventory.items[i];
        const struct tt_part *found = tt_graph_part_of(&plan->graph, &holding->ref);
        struct tt_part *part = found != NULL ? &plan->graph.parts[found - plan->graph.parts] : NULL;
        if (part != NULL) {
            part->is_protected |= holding->is_protected;
            part->is_retained |= holding->is_retained;
        }
    }
    return r;
}

static int plan_spec(struct stack_pass *plan, struct tt_err *err)
{
    struct tt_issues issues;
    struct tt_err cause;
    tt_issues_init(&issues, plan->pass->arena);
    tt_err_init(&cause);
    int r = stack_choose_spec(plan, &cause);
    plan->is_back |= plan->failure.len > 0;
    plan->world.is_back = plan->is_back;
    const struct tt_graph_source source = {.arena = plan->pass->arena,
                                           .kinds = plan->pass->kinds,
                                           .ns = plan->id.ns,
                                           .spec = plan->spec};
    bool is_read = plan->graph.part_count > 0; /* by an earlier pass */
    r = r == TT_OK && !is_read ? tt_graph_read(&source, &issues, &plan->graph, &cause) : r;
    if (r == TT_OK && plan->failure.len > 0) {
        heed_last_wish(plan);
    }
    r = r == TT_OK ? tt_inventory_place(plan->pass->version, plan->pass->arena, &plan->id,
                                        &plan->graph, &cause)
                   : r;
    r = r == TT_OK && plan->failure.len > 0 ? heed_rows(plan, &cause) : r;
    if (r == TT_EINVALID) {
        return stack_write_status(plan, stack_say(plan, "%s", tt_err_cause(&cause)), err);
    }
    if (r != TT_OK) {
        *err = cause;
        return r;
    }
    return go_up(plan, err);
}

/* Removes the inventory of a Stack that no longer exists. Its objects remain. */
static int forget_all(struct stack_pass *plan, struct tt_err *err)
{
    struct tt_inventory inventory;
    int r = tt_inventory_read(plan->pass->version, plan->pass->arena, &plan->id, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        r = tt_pass_remove_row(plan->pass, TT_STR(TT_STACK_TABLE), inventory.items[i].id, err);
    }
    return r == TT_OK ? forget_settled(plan, err) : r;
}

static int plan_view(struct stack_pass *plan, struct tt_err *err)
{
    bool is_changed = false;
    if (plan->view.item == NULL) {
        (void)tt_map_remove(plan->memories, plan->key); /* may be absent */
        return forget_all(plan, err);
    }
    if (plan->view.root == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt the stack: its encryption key is missing");
    }
    plan->is_back = tt_stack_is_sent_back(plan->view.root);
    if (tt_view_is_deleting(&plan->view)) {
        return go_down(plan, err);
    }
    if (yyjson_is_true(tt_json_get(plan->view.root, "spec.suspend"))) {
        return stack_write_status(
            plan, TT_STR("spec.suspend is true: nothing is created, updated or deleted"), err);
    }
    int r = hold(plan, &is_changed, err);
    return r != TT_OK || is_changed ? r : plan_spec(plan, err);
}

static int reconcile_stack(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                           struct tt_err *err)
{
    struct stack_controller *controller = (struct stack_controller *)self;
    struct stack_pass *plan = tt_arena_alloc(pass->arena, sizeof *plan);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_object_ref ref = {.group = TT_STR(TT_STACK_GROUP),
                                .resource = TT_STR(TT_STACK_PLURAL)};
    TT_ASSERT(plan != NULL); /* fits in a fresh arena */
    *plan = (struct stack_pass){.pass = pass, .key = key, .memories = controller->memories};
    if (!tt_object_key_split(key, &ref.ns, &ref.name)) {
        return TT_OK;
    }
    tt_arena_hold_secret(scratch);
    int r = stack_reading_get(&controller->reading, plan, &ref, err);
    plan->id = (struct tt_stack_id){ref.ns, ref.name};
    plan->world = (struct tt_stack_world){.version = pass->version,
                                          .arena = scratch,
                                          .graph = &plan->graph,
                                          .stack = plan->id,
                                          .text = text_of,
                                          .ctx = pass};
    r = r == TT_OK ? plan_view(plan, err) : r;
    stack_reading_end(&controller->reading, plan, r == TT_EBUSY);
    if (r != TT_EBUSY || plan->view.item == NULL) {
        return r;
    }
    int relied = tt_pass_rely(pass, &plan->view, err); /* partial work commits against this spec */
    return relied != TT_OK ? relied : r;
}

/* ---- watches ---- */

static void observe_marked(struct tt_observer *observer, const struct tt_item *item)
{
    static const struct tt_str annotations = {"annotations", 11}; /* most objects have none */
    struct tt_view view;
    if (tt_observe_metadata(observer, item, &annotations, 1) != 0 &&
        tt_observe_mentions(observer, item, TT_STACK_MARK) &&
        tt_observe_view(observer, item, &view)) {
        struct tt_str mark = tt_stack_mark(view.root);
        if (mark.len > 0) {
            tt_observe_add(observer, mark, 0);
        }
    }
}

static void stack_observe(struct tt_controller *self, const struct tt_change *change,
                          const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct stack_controller *controller = (struct stack_controller *)self;
    if (tt_str_eq_c(ref->group, TT_STACK_GROUP) && tt_str_eq_c(ref->resource, TT_STACK_PLURAL)) {
        controller->stack_count += change->prev == NULL;
        controller->stack_count -= change->item == NULL;
    }
    if (controller->stack_count > 0) { /* a new Stack checks all its objects anyway */
        observe_marked(observer, change->item);
        observe_marked(observer, change->prev);
    }
}

/* The caches survive a reset, because each records the store version for which it is valid. */
static void stack_reset(struct tt_controller *self)
{
    ((struct stack_controller *)self)->stack_count = 0;
}

static void stack_free(struct tt_controller *controller)
{
    struct stack_controller *self = (struct stack_controller *)controller;
    tt_map_free(self->memories);
    stack_reading_drop(&self->reading);
    tt_free(self);
}

/* Loads the Stack itself, because it caches the parsed Stack between passes, and adds the finalizer
 * itself, because a suspended Stack does not get one. */
static const struct tt_controller declaration = {
    .name = "stack",
    .component = "stack-controller",
    .resource = {.group = TT_STACK_GROUP, .plural = TT_STACK_PLURAL},
    .observe = stack_observe,
    .reconcile = reconcile_stack,
    .reset = stack_reset,
    .free = stack_free,
};

struct tt_controller *tt_stack_controller_new(void)
{
    struct stack_controller *self = TT_NEW(struct stack_controller);
    self->memories = stack_memories_new();
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
