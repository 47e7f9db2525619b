/* The Stack controller applies a Stack's resources in dependency order and keeps them in their
 * desired state.
 *
 *   add finalizer → build graph → authorize → check the plan → apply → prune → status
 *   deleted: delete everything in reverse order → remove the finalizer
 *
 * Managed objects carry an annotation that enqueues their Stack when they change. Other
 * dependencies (an object with another owner, a value outside the Stack) are polled every
 * STACK_POLL_MS, or every RESYNC_MS once everything is ready.
 *
 * Failure: a full pass commits its writes and continues in the next one. A new leader resumes the
 * remaining work, because each object commits together with its inventory row. */
#include <stdarg.h>

#include "api/admission/capacity.h"
#include "api/admission/policy/mutating.h"
#include "base/elide.h"
#include "base/hash.h"
#include "base/siphash.h"
#include "model/kinds/policy/exception.h"
#include "model/kinds/policy/plan_expression.h"
#include "model/object/repair.h"
#include "model/schema/format.h"
#include "model/stack/settled.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_convert.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/stack/stack_authorize.h"
#include "reconciler/infrastructure/stack/stack_import.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"
#include "reconciler/infrastructure/stack/stack_memory.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "reconciler/infrastructure/stack/stack_policy.h"
#include "reconciler/infrastructure/stack/stack_reading.h"
#include "reconciler/infrastructure/stack/stack_repair.h"
#include "reconciler/infrastructure/stack/stack_scope.h"
#include "store/pause.h"

enum { RESYNC_MS = 30000, WRITES_PER_OBJECT = 4, SETTLED_SIZE_MAX = 1024 };
enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 }; /* for one resource at a time */
enum { LONG_MESSAGES_MAX = 128, TEARDOWN_POLL_MS = 500 };
enum { CACHES_MAX = 16384, SEARCHES_MAX = 1 << 22, NAMESPACES_MAX = 1 << 22 };
struct stack_controller {
    struct tt_controller base;            /* the embedded engine controller */
    struct stack_caches *caches;          /* owned; stack_memory.h */
    struct tt_map *scopes;                /* owned; stack_scope.h */
    struct tt_map *turns;                 /* owned; stack_isolation.h */
    struct stack_parsed parsed;           /* the parsed Stack that is being applied */
    size_t stack_count;                   /* Stacks in the cluster */
    struct tt_rbac *rbac;                 /* owned; for tt_pass_identity */
    struct tt_rounds *writes, *deletions; /* owned; of the Stacks that admission rejects */
};

/* ---- shared helpers ---- */

struct tt_str stack_printf(const struct stack_pass *stack, const char *fmt, ...)
{
    /* Every resource may have a message, so those of a large Stack are shorter. */
    size_t size = stack->state_count <= LONG_MESSAGES_MAX ? TT_MESSAGE_SIZE : TT_MESSAGE_SIZE / 8;
    va_list args;
    va_start(args, fmt);
    struct tt_str text = tt_elide_vprintf(stack->pass->arena, size, fmt, args);
    va_end(args);
    return text;
}

int stack_check_capacity(const struct stack_pass *stack, struct tt_err *err)
{
    bool is_full = stack->pass->write_count + WRITES_PER_OBJECT > TT_PASS_WRITES_MAX ||
                   tt_pass_is_full(stack->pass);
    return is_full ? TT_FAIL(err, TT_EBUSY, "the pass is full: continuing in the next one") : TT_OK;
}

bool stack_defer_write(struct stack_pass *stack, struct stack_state *state)
{
    if (!tt_round_defer(&stack->writes, stack->pass)) {
        state->is_submitted = true;
        return false;
    }
    state->is_deferred = true;
    /* Keep the last verdict, so that the status does not change with every pass. */
    yyjson_val *last = stack_last_status(stack, state->name);
    state->is_rejected =
        tt_view_i64(&stack->view, "status.observedGeneration", 0) == stack->generation &&
        tt_str_eq_c(tt_json_get_str(last, "step"), stack_step_names[STACK_FAILED]);
    state->step = state->is_rejected ? STACK_FAILED : STACK_WAITING;
    state->message =
        state->is_rejected ? tt_json_get_str(last, "message") : TT_STR("for admission");
    return true;
}

/* ---- the pass ---- */

static int convert(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err)
{
    return tt_pass_convert(ctx, kind, arena, text, err);
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    struct tt_pass *pass = ctx;
    tt_pass_audit_read(pass, item->key);
    return tt_item_json(pass->seal, item, arena, ret_text);
}

static bool mutate(const struct tt_stack_world *world, struct tt_object *object,
                   const struct tt_object *old)
{
    const struct tt_pass *pass = world->mutator;
    const struct tt_admission context = {.version = pass->version,
                                         .deputy = pass->deputy,
                                         .kinds = pass->kinds,
                                         .now_ms = pass->now_ms};
    uint64_t cost = 0;
    return tt_mutating_predict(&context, pass->reviews->webhooks, object, old, &cost);
}

/* Adds the finalizer. Sets *ret_changed if it wrote the Stack, which requeues it. */
static int add_finalizer(struct stack_pass *stack, bool *ret_changed, struct tt_err *err)
{
    struct tt_object object;
    *ret_changed = false;
    if (tt_view_has_finalizer(&stack->view,
                              TT_STACK_FINALIZER)) { /* avoids copying a large Stack */
        return TT_OK;
    }
    int r = tt_pass_edit(stack->pass, &stack->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    *ret_changed = true;
    return tt_pass_add_finalizer(stack->pass, &stack->view, &object, TT_STACK_FINALIZER, err);
}

static int remove_finalizer(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_object object;
    if (!tt_view_has_finalizer(&stack->view, TT_STACK_FINALIZER)) {
        return TT_OK;
    }
    int r = tt_pass_edit(stack->pass, &stack->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_pass_remove_finalizer(stack->pass, &stack->view, &object, TT_STACK_FINALIZER, err);
}

static int alloc_states(struct stack_pass *stack, struct tt_err *err)
{
    size_t count = stack->graph.resource_count + (size_t)1;
    size_t planned_size = count * sizeof *stack->world.planned;
    stack->states = tt_arena_alloc(stack->pass->arena, count * sizeof *stack->states);
    stack->world.planned = tt_arena_alloc(stack->pass->arena, planned_size);
    if (stack->states == NULL || stack->world.planned == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    memset(stack->world.planned, 0, planned_size);
    return TT_OK;
}

/* Records for `tuttictl plan` that the Stack matches its spec (model/stack/settled.h). A ready
 * Stack may not match if drift is ignored or during a rollback. A full pass leaves this to the next
 * one. */
static int record_settled(struct stack_pass *stack, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&json, SETTLED_SIZE_MAX);
    if (stack->is_rollback || tt_repair_is_requested(stack->view.root) ||
        tt_drift_policy_of(stack->view.root) == TT_DRIFT_IGNORE ||
        stack_check_capacity(stack, NULL) != TT_OK ||
        !tt_settled_renew(&stack->world, stack->view.item, stack->view.root, &json)) {
        return TT_OK;
    }
    tt_settled_id(&stack->id, &id);
    return tt_pass_put_row(stack->pass, TT_STR(TT_SETTLED_TABLE), tt_buf_view(&id), &json, err);
}

static int remove_rows(struct tt_pass *pass, const struct tt_stack_id *stack, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf id;
    tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
    tt_settled_id(stack, &id);
    int r = tt_pass_remove_row(pass, TT_STR(STACK_REPLACEMENTS_TABLE), tt_buf_view(&id), err);
    r = r ? r : tt_pass_remove_row(pass, TT_STR(STACK_PLANS_TABLE), tt_buf_view(&id), err);
    r = r ? r : tt_pass_remove_row(pass, TT_STR(STACK_BLOCKED_TABLE), tt_buf_view(&id), err);
    return r ? r : tt_pass_remove_row(pass, TT_STR(TT_SETTLED_TABLE), tt_buf_view(&id), err);
}

static int reconcile_deletion(struct stack_pass *stack, struct tt_err *err)
{
    size_t left = 0;
    /* Only policies and webhooks use the identity, so it need not be valid anymore. */
    TT_IGNORE(tt_pass_identity(stack->pass, stack->rbac, stack->id.ns, stack->view.root,
                               &stack->identity, NULL));
    int r = stack_check_plan(stack, NULL, err); /* the plan of a deletion has no field values */
    if (r != TT_OK || stack->plan_reason != NULL || (r = stack_prune(stack, &left, err)) != TT_OK) {
        return r;
    }
    if (left == 0 && stack->pass->write_count == 0) {
        r = remove_rows(stack->pass, &stack->id, err);
        r = r == TT_OK ? stack_delete_history(stack, err) : r;
        return r == TT_OK ? remove_finalizer(stack, err) : r;
    }
    /* The status may grow by more than the ceiling allows, which would reject the deletions too. */
    if (stack->pass->write_count > 0 &&
        tt_capacity_check_ceiling(stack->pass->version, stack->id.ns, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EBUSY, "the namespace is full: continuing in the next pass");
    }
    stack->pass->requeue_after_ms = STACK_POLL_MS;
    return stack_write_status(stack, TT_STR(""), err);
}

/* Reports whether no rollback can need the objects to prune. While isolated resources are not
 * settled, that requires the stored status to record the spec as ready, or as failed. */
static bool may_prune(const struct stack_pass *stack)
{
    bool is_final = stack->settled_count == stack->graph.resource_count ||
                    stack->last_ready == stack->generation || stack->failure.len > 0;
    return stack->is_acceptable && is_final && !stack->has_moved;
}

/* Returns TT_EBUSY if the pass has writes and the revision of a new spec may exceed a store limit.
 * Deletions and the removal of protection then commit without the revision and the status. */
static int commit_if_store_is_full(const struct stack_pass *stack, struct tt_err *err)
{
    const struct tt_item *item = stack->view.item;
    const struct tt_capacity_request request = {
        .ns = stack->id.ns,
        .growth = (int64_t)item->value.bytes.len,
        .priority = stack->last_ready == stack->generation ? TT_WRITE_PROGRESS : TT_WRITE_NEW};
    return stack->pass->write_count > 0 && !pass_capacity_has_grown(stack->pass) &&
                   tt_capacity_check(stack->pass->version, &request, NULL) != TT_OK
               ? TT_FAIL(err, TT_EBUSY, "the store is full: continuing in the next pass")
               : TT_OK;
}

static int apply_and_prune(struct stack_pass *stack, struct tt_err *err)
{
    size_t left = 0;
    int r = stack_apply(stack, err);
    r = r == TT_OK ? stack_prune_dependents(stack, err) : r;
    if (r == TT_OK) {
        r = stack_isolate(stack, err);
    }
    if (r == TT_OK && may_prune(stack)) {
        r = stack_prune(stack, &left, err);
    }
    r = r == TT_OK ? commit_if_store_is_full(stack, err) : r;
    r = r == TT_OK ? stack_evaluate(stack, err) : r;
    bool is_done = stack->ready_count == stack->graph.resource_count && left == 0 &&
                   !stack->has_moved && !stack->awaits_parent;
    stack->pass->requeue_after_ms = is_done ? RESYNC_MS : STACK_POLL_MS;
    if (stack->has_queried_nested) { /* the responses enqueue only the nested Stack */
        stack->pass->requeue_after_ms = TEARDOWN_POLL_MS;
    }
    r = r == TT_OK && is_done ? record_settled(stack, err) : r;
    return r == TT_OK ? stack_write_status(stack, TT_STR(""), err) : r;
}

static int reconcile_resources(struct stack_pass *stack, struct tt_err *err)
{
    bool is_held = stack_is_held(stack);
    int r = alloc_states(stack, err);
    r = r == TT_OK && !is_held ? stack_plan_replacements(stack, err) : r;
    struct tt_str idle = is_held ? TT_STR("waiting for the parent stack to replace resources")
                         : stack->replacements != NULL ? stack->replacements->teardown
                                                       : TT_STR("");
    if (r != TT_OK || idle.len == 0) {
        return r ? r : apply_and_prune(stack, err);
    }
    stack->is_replacing = true;
    stack->pass->requeue_after_ms = is_held ? STACK_POLL_MS : TEARDOWN_POLL_MS;
    return stack_write_status(stack, idle, err);
}

/* Reconciles the resources on behalf of the Stack's identity, or pauses the Stack. */
static int reconcile_as_deputy(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_pass *pass = stack->pass;
    struct tt_identity identity;
    struct tt_deputy deputy = {0};
    struct stack_deleter deleter = {0};
    struct tt_err cause;
    tt_err_init(&cause);
    stack_load_cache(stack->caches, stack);
    if (stack_authorize(stack, &identity, &deleter, &cause) != TT_OK) {
        struct tt_str message = stack_pause(stack, &identity, &cause);
        stack->is_paused = true;
        if (!stack_was_paused(stack)) {
            tt_pass_event(pass, &stack->view, TT_EVENT_WARNING, TT_REASON_PAUSED, "%.*s",
                          TT_STR_ARG(message));
        }
        return stack_write_status(stack, message, err);
    }
    int r = stack_check_plan(stack, &identity, err);
    if (r != TT_OK || stack->plan_reason != NULL) {
        return r;
    }
    stack->identity = identity;
    if (identity.deputy != NULL) {
        deputy = *identity.deputy;
        deputy.stack_ns = stack->id.ns;
        deputy.stack_name = stack->id.name;
        deputy.stack_uid = tt_view_uid(&stack->view);
        deputy.grant_work = tt_map_new(stack->graph.resource_count + 1, tt_free);
        pass->deputy = &deputy;
    }
    stack_read_repair(stack);
    stack->deleter = &deleter;
    r = reconcile_resources(stack, err);
    stack->deleter = NULL;
    stack_deleter_fini(&deleter);
    tt_map_free(deputy.grant_work);
    pass->deputy = NULL;
    if (r == TT_OK && !stack->is_replacing && tt_repair_request(stack->view.root).len > 0) {
        r = stack_finish_repair(stack, err);
    }
    tt_map_free(TT_TAKE(stack->repairs));
    return r;
}

/* Reads the graph of the newest spec. The graph of an invalid spec has no resources. */
static int read_latest_graph(const struct stack_pass *stack, struct tt_graph *ret_graph,
                             struct tt_err *err)
{
    struct tt_issues issues;
    const struct tt_graph_source source = {.arena = stack->pass->arena,
                                           .kinds = stack->pass->kinds,
                                           .ns = stack->id.ns,
                                           .spec = yyjson_obj_get(stack->view.root, "spec")};
    tt_issues_init(&issues, source.arena);
    size_t failure_count = tt_arena_failure_count(source.arena);
    if (tt_graph_read(&source, &issues, ret_graph, NULL) != TT_OK) {
        *ret_graph = (struct tt_graph){0};
    }
    return tt_arena_failure_count(source.arena) != failure_count ? TT_TOO_LARGE(err, "the stack")
                                                                 : TT_OK;
}

/* Records the protection that a new spec adds to existing objects, whether or not the Stack can
 * apply that spec. */
static int record_protection(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_pass *pass = stack->pass;
    struct tt_graph graph = {0};
    struct tt_inventory inventory = {0};
    bool is_continued = stack->graph.resource_count > 0; /* an earlier pass got further */
    if (tt_view_i64(&stack->view, "status.observedGeneration", 0) ==
            tt_view_i64(&stack->view, "metadata.generation", 0) ||
        is_continued || !tt_retention_protects(stack->view.root, false)) {
        return TT_OK;
    }
    int r = read_latest_graph(stack, &graph, err);
    if (r != TT_OK || graph.resource_count == 0) {
        return r;
    }
    r = tt_inventory_bind(pass->version, pass->arena, &stack->id, &graph, err);
    r = r ? r : tt_inventory_read(pass->version, stack->world.arena, &stack->id, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        const struct tt_stack_resource *resource = tt_graph_find_object(&graph, &entry->ref);
        if (resource != NULL && resource->is_protected && !entry->is_protected) {
            struct tt_str row = entry->item->value.bytes;
            TT_AUTO_BUF struct tt_buf json;
            tt_buf_init(&json, TT_VALUE_SIZE_MAX);
            tt_buf_str(&json, tt_str_head(row, row.len - 1));
            tt_buf_c(&json, ",\"protect\":true}");
            r = stack_check_capacity(stack, err);
            r = r ? r : tt_pass_put_row(pass, TT_STR(TT_STACK_TABLE), entry->id, &json, err);
            pass->is_essential = pass->is_bounded = true; /* no limit may keep protection out */
        }
    }
    tt_arena_reset(stack->world.arena);
    if (r == TT_OK && pass->write_count == 0) {
        stack->graph = graph; /* a new generation has not failed, so this is the active spec */
    }
    return r;
}

/* Keeps `protect` and `Retain` from the newest spec during a rollback, so the rollback cannot
 * delete those objects. */
static int keep_latest_retention(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_graph last = {0};
    int r = read_latest_graph(stack, &last, err);
    if (r != TT_OK || last.resource_count == 0) {
        return r;
    }
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        struct tt_stack_resource *resource = &stack->graph.resources[i];
        const struct tt_stack_resource *latest = tt_graph_find_object(&last, &resource->ref);
        resource->is_protected |= latest != NULL && latest->is_protected;
        resource->is_retained |= latest != NULL && latest->is_retained;
    }
    return TT_OK;
}

/* Keeps `protect` and `Retain` from the inventory during a rollback, for objects that the newest
 * spec does not list. */
static int keep_recorded_retention(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_inventory inventory = {0};
    int r =
        tt_inventory_read(stack->pass->version, stack->pass->arena, &stack->id, &inventory, err);
    for (size_t i = 0; i < inventory.count; i++) {
        const struct tt_inventory_entry *entry = &inventory.items[i];
        const struct tt_stack_resource *found = tt_graph_find_object(&stack->graph, &entry->ref);
        struct tt_stack_resource *resource =
            found != NULL ? &stack->graph.resources[found - stack->graph.resources] : NULL;
        if (resource != NULL) {
            resource->is_protected |= entry->is_protected;
            resource->is_retained |= entry->is_retained;
        }
    }
    return r;
}

static int reconcile_spec(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_issues issues;
    struct tt_err cause;
    tt_issues_init(&issues, stack->pass->arena);
    tt_err_init(&cause);
    int r = stack_choose_spec(stack, &cause);
    stack->is_rollback |= stack->failure.len > 0;
    stack->world.is_rollback = stack->is_rollback;
    r = r == TT_OK ? stack_find_rollback_revisions(stack, &cause) : r;
    const struct tt_graph_source source = {.arena = stack->pass->arena,
                                           .kinds = stack->pass->kinds,
                                           .ns = stack->id.ns,
                                           .spec = stack->spec};
    bool is_read = stack->graph.resource_count > 0; /* by an earlier pass */
    r = r == TT_OK && !is_read ? tt_graph_read(&source, &issues, &stack->graph, &cause) : r;
    r = r == TT_OK && stack->failure.len > 0 ? keep_latest_retention(stack, &cause) : r;
    r = r == TT_OK ? tt_inventory_bind(stack->pass->version, stack->pass->arena, &stack->id,
                                       &stack->graph, &cause)
                   : r;
    r = r == TT_OK && stack->failure.len > 0 ? keep_recorded_retention(stack, &cause) : r;
    if (r == TT_EINVALID) {
        stack->pass->requeue_after_ms = RESYNC_MS; /* a missing kind may be defined again */
        return stack_write_status(stack, stack_printf(stack, "%s", tt_err_cause(&cause)), err);
    }
    if (r != TT_OK) {
        *err = cause;
        return r;
    }
    return reconcile_as_deputy(stack, err);
}

/* Removes the inventory that a deleted Stack has left: the rows written before the revision
 * `before`. Its objects remain. Sets *ret_found if there are such rows. */
static int remove_inventory(struct stack_pass *stack, uint64_t before, bool *ret_found,
                            struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_inventory_prefix(&stack->id, &from);
    tt_key_prefix_end(tt_buf_view(&from), &to);
    int r = tt_scan_new(stack->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *row; r == TT_OK && (row = tt_scan_next(scan)) != NULL;) {
        if (row->mod_revision < before) {
            struct tt_inventory_entry entry;
            *ret_found = true;
            r = tt_inventory_get(stack->pass->version, stack->world.arena, &stack->id,
                                 tt_str_skip(row->key, from.len), &entry, err);
            r = r ? r : stack_forget_expired(stack, &entry.ref, err);
            r = r ? r : tt_pass_remove_row(stack->pass, TT_STR(TT_STACK_TABLE), entry.id, err);
            tt_arena_reset(stack->world.arena); /* the whole inventory may not fit */
        }
    }
    return !r && (*ret_found || !stack->view.item) ? remove_rows(stack->pass, &stack->id, err) : r;
}

/* Removes the inventory of an earlier Stack with the same name, which a new Stack must not inherit:
 * it would delete objects for which its writer was never authorized. Sets *ret_found if the Stack
 * must wait for the next pass. */
static int remove_predecessor(struct stack_pass *stack, bool *ret_found, struct tt_err *err)
{
    if (tt_view_i64(&stack->view, "status.observedGeneration", 0) > 0) {
        return TT_OK; /* an earlier pass has found nothing */
    }
    int r = remove_inventory(stack, stack->view.item->create_revision, ret_found, err);
    if (*ret_found) {
        tt_pass_requeue_after(stack->pass, 1);
    }
    return r;
}

static int reconcile_view(struct stack_pass *stack, struct tt_err *err)
{
    bool is_changed = false;
    if (stack->view.item == NULL) {
        stack_drop_cache(stack->caches, stack->key);
        return remove_inventory(stack, UINT64_MAX, &is_changed, err);
    }
    if (stack->view.root == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "cannot decrypt the stack: its encryption key is missing");
    }
    int r = remove_predecessor(stack, &is_changed, err);
    if (r != TT_OK || is_changed) {
        return r;
    }
    stack->is_rollback = tt_stack_is_rolling_back(stack->view.root);
    if (tt_view_is_deleting(&stack->view)) {
        stack->pass->is_essential = stack->pass->is_teardown = true;
        r = stack_find_rollback_revisions(stack, err);
        return r == TT_OK ? reconcile_deletion(stack, err) : r;
    }
    r = record_protection(stack, err);
    if (r != TT_OK || stack->pass->write_count > 0) { /* a later failure would discard the rows */
        return r ? r : TT_FAIL(err, TT_EBUSY, "protection recorded: continuing in the next pass");
    }
    if (yyjson_is_true(tt_json_get(stack->view.root, "spec.suspend"))) {
        struct tt_str idle = TT_STR("spec.suspend is true: nothing is created, updated or deleted");
        return stack_write_status(stack, idle, err);
    }
    r = add_finalizer(stack, &is_changed, err);
    return r != TT_OK || is_changed ? r : reconcile_spec(stack, err);
}

/* Calls reconcile_view within the Stack's admission rounds, which restart when its spec or author
 * changes and when it is deleted. */
static int reconcile_in_rounds(struct stack_controller *controller, struct stack_pass *stack,
                               struct tt_err *err)
{
    const struct tt_view *view = &stack->view;
    uint64_t inputs = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_view_uid(view));
    inputs = tt_fnv1a_str(inputs, tt_view_str(view, "metadata.deletionTimestamp"));
    inputs += (uint64_t)tt_view_i64(view, "metadata.generation", 0);
    inputs ^= tt_keyed_hash(tt_view_str(view, "status.author.username"));
    stack->writes = tt_round_begin(controller->writes, stack->pass, inputs);
    stack->deletions = tt_round_begin(controller->deletions, stack->pass, inputs);
    stack->retention = tt_retention_index(view->root);
    stack->searches = tt_map_new(SEARCHES_MAX, NULL);
    stack->namespaces = tt_map_new(NAMESPACES_MAX, tt_free);
    stack->turns = controller->turns;
    int r = reconcile_view(stack, err);
    stack_end_turn(stack);
    tt_map_free(TT_TAKE(stack->namespaces));
    tt_map_free(TT_TAKE(stack->placements));
    tt_map_free(TT_TAKE(stack->searches));
    tt_map_free(TT_TAKE(stack->retention));
    r = *stack->has_failed_read ? TT_TOO_LARGE(err, "the stack") : r;
    if (r == TT_OK) {
        tt_round_end(controller->writes, stack->pass, &stack->writes);
        tt_round_end(controller->deletions, stack->pass, &stack->deletions);
    }
    return r;
}

static int reconcile_stack(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                           struct tt_err *err)
{
    struct stack_controller *controller = (struct stack_controller *)self;
    struct stack_pass *stack = tt_arena_alloc(pass->arena, sizeof *stack);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_object_ref ref = {.group = TT_STR(TT_STACK_GROUP),
                                .resource = TT_STR(TT_STACK_PLURAL)};
    if (stack == NULL) {
        return TT_TOO_LARGE(err, "the Stack");
    }
    *stack = (struct stack_pass){
        .pass = pass, .key = key, .caches = controller->caches, .rbac = &controller->rbac};
    /* Annotations and owner references can name anything. The pass of a missing Stack removes the
     * rows with its prefix, and a name with a dot can be a prefix of another Stack's rows. */
    if (!tt_object_key_split(key, &ref.ns, &ref.name) || format_dns1123_label(ref.ns) != NULL ||
        format_dns1123_label(ref.name) != NULL) {
        return TT_OK;
    }
    tt_arena_hold_secret(scratch);
    int r = stack_parsed_get(&controller->parsed, stack, &ref, err);
    stack->arena = pass->arena;
    stack->id = (struct tt_stack_id){ref.ns, ref.name};
    stack->rows = (struct tt_inventory_index){
        .stack = stack->id, .arena = pass->arena, .scanned_size = &pass->scanned_size};
    bool has_failed_read = false;
    stack->has_failed_read = &has_failed_read;
    size_t read_size = 0;
    stack->world = (struct tt_stack_world){.version = pass->version,
                                           .read_size = &read_size,
                                           .arena = scratch,
                                           .graph = &stack->graph,
                                           .stack = stack->id,
                                           .rows = &stack->rows,
                                           .text = text_of,
                                           .convert = convert,
                                           .ctx = pass,
                                           .mutator = pass};
    if (pass->reviews != NULL && pass->reviews->webhooks->mutating.binding_count > 0) {
        stack->world.mutate = mutate;
    }
    r = r == TT_OK ? reconcile_in_rounds(controller, stack, err) : r;
    stack_scope_update(controller->scopes, stack);
    stack_parsed_end(&controller->parsed, stack, r == TT_EBUSY);
    if (r != TT_EBUSY || stack->view.item == NULL) {
        return r;
    }
    int relied = tt_pass_rely(pass, &stack->view, err); /* partial work commits against this spec */
    return relied != TT_OK ? relied : r;
}

/* ---- watches ---- */

static void observe_marked(const struct stack_controller *self, struct tt_observer *observer,
                           const struct tt_item *item)
{
    static const struct tt_str annotations = {"annotations", 11}; /* most objects have none */
    struct tt_view view;
    if (tt_observe_metadata(observer, item, &annotations, 1) != 0 &&
        tt_observe_contains(observer, item, TT_STACK_ANNOTATION) &&
        tt_observe_view(observer, item, &view)) {
        struct tt_str mark = tt_stack_mark(view.root), ns, name; /* clients can set any text */
        if (tt_object_key_split(mark, &ns, &name) && tt_object_name_is_possible(ns) &&
            tt_object_name_is_possible(name) &&
            (tt_str_eq(ns, view.ref.ns) || stack_scope_includes(self->scopes, mark, view.ref.ns))) {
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
        observe_marked(controller, observer, change->item);
        observe_marked(controller, observer, change->prev);
    }
}

/* The caches survive a reset, because each records the store version for which it is valid. */
static void stack_reset(struct tt_controller *controller)
{
    struct stack_controller *self = (struct stack_controller *)controller;
    self->stack_count = 0;
    tt_map_free(self->scopes);
    self->scopes = stack_scopes_new();
    tt_map_free(self->turns);
    self->turns = stack_turns_new();
    tt_rounds_clear(self->writes);
    tt_rounds_clear(self->deletions);
}

static void stack_free(struct tt_controller *controller)
{
    struct stack_controller *self = (struct stack_controller *)controller;
    stack_caches_free(self->caches);
    tt_map_free(self->scopes);
    tt_map_free(self->turns);
    stack_parsed_drop(&self->parsed);
    tt_rbac_unref(self->rbac);
    tt_rounds_free(self->writes);
    tt_rounds_free(self->deletions);
    tt_free(self);
}

/* Loads the Stack itself, because it caches the parsed Stack between passes, and adds the finalizer
 * itself, because a suspended Stack does not get one. */
static const struct tt_controller declaration = {
    .name = "stack",
    .component = "stack-controller",
    .resource = {.group = TT_STACK_GROUP, .plural = TT_STACK_PLURAL, .kind = "Stack"},
    .owns = {{.group = STACK_APPROVAL_GROUP, .plural = "approvals"}},
    .watches = {TT_WATCH_REVOCATIONS,
                {.group = TT_POLICY_GROUP, .plural = TT_PLAN_POLICIES, .enqueue = TT_ENQUEUE_ALL},
                {.group = TT_POLICY_GROUP,
                 .plural = TT_POLICY_EXCEPTIONS,
                 .enqueue = TT_ENQUEUE_ALL}},
    .observe = stack_observe,
    .reconcile = reconcile_stack,
    .needs_all_kinds = true,
    .reset = stack_reset,
    .free = stack_free,
};

struct tt_controller *tt_stack_controller_new(void)
{
    struct stack_controller *self = TT_NEW(struct stack_controller);
    self->caches = stack_caches_new(CACHES_MAX);
    self->scopes = stack_scopes_new();
    self->turns = stack_turns_new();
    self->writes = tt_rounds_new(0); /* a quota can have room again at any time */
    self->deletions = tt_rounds_new(TT_ROUND_BACKOFF_MS_MAX);
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
