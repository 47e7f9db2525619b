/* Stack revisions and rollback. The newest specs that were fully ready are saved as StackRevisions.
 * If a newer spec fails, the last ready revision is active until the spec changes again. Reported
 * drift does not keep a spec from being saved; otherwise the next failure would delete its objects.
 *
 * A spec fails if a resource fails, misses the progress deadline, or waits that long for a value or
 * a namespace. The objects that it created are then pruned like any unlisted object. Isolated
 * resources (stack_isolation.h) neither make a spec fail nor keep it from being saved.
 *
 * Failure: without a ready revision there is no rollback; existing objects remain and the spec is
 * retried. */
#include "model/object/condition.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/infrastructure/stack/stack_deadline.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "store/pause.h"

enum { KEPT_MAX = 5, REJECTED_GRACE_MS = 30000 };

static struct tt_object_ref revision_ref(const struct stack_pass *stack, int64_t generation)
{
    return (struct tt_object_ref){
        TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"), stack->id.ns,
        stack_printf(stack, "%.*s-%lld", TT_STR_ARG(stack->id.name), (long long)generation)};
}

int stack_choose_spec(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_view revision;
    stack->generation = tt_view_i64(&stack->view, "metadata.generation", 0);
    stack->last_ready = tt_view_i64(&stack->view, "status.lastReadyGeneration", 0);
    stack->spec = yyjson_obj_get(stack->view.root, "spec");
    if (tt_view_i64(&stack->view, "status.failedGeneration", 0) != stack->generation ||
        stack->generation == 0) {
        return TT_OK;
    }
    const struct tt_object_ref ref = revision_ref(stack, stack->last_ready);
    int r = tt_pass_get(stack->pass, &ref, &revision, err);
    if (r == TT_OK && revision.root != NULL) {
        stack->failure = tt_view_str(&stack->view, "status.failure");
        stack->revision = revision.root;
        stack->restored = revision.item->mod_revision;
        stack->spec = yyjson_obj_get(revision.root, "spec");
    }
    return r;
}

/* Returns the store revision at which the Stack `view` saved its last ready spec, or 0. */
static uint64_t ready_revision_of(const struct stack_pass *stack, const struct tt_view *view)
{
    const struct tt_object_ref ref = {
        TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"), view->ref.ns,
        stack_printf(stack, "%.*s-%lld", TT_STR_ARG(view->ref.name),
                     (long long)tt_view_i64(view, "status.lastReadyGeneration", 0))};
    const struct tt_item *item = tt_world_item(&stack->world, &ref);
    return item != NULL ? item->create_revision : 0;
}

/* A nested Stack also saves the specs that a parent's failed update or rollback gives it, so the
 * earliest ready revision applies. The update is that of the Stack that started the rollback. */
int stack_find_rollback_revisions(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_stack_world *world = &stack->world;
    struct tt_view view = stack->view;
    bool is_rolling_back = true;
    for (unsigned depth = 0; stack->is_rollback && depth <= STACK_NESTING_MAX; depth++) {
        uint64_t ready = ready_revision_of(stack, &view);
        uint64_t update = (uint64_t)tt_view_i64(&view, "status.updateStartRevision", 0);
        if (depth == 0 || ready < world->ready_revision) {
            world->ready_revision = ready;
        }
        if (is_rolling_back) { /* the previous release does not record the update */
            world->update_revision = update > 0 ? update : ready;
            world->is_rolled_back = tt_view_i64(&view, "status.rolledBackGeneration", 0) ==
                                    tt_view_i64(&view, "metadata.generation", -1);
        }
        is_rolling_back &= tt_stack_is_rolling_back(view.root);
        struct tt_object_ref parent = view.ref;
        parent.name = tt_stack_mark(view.root);
        if (parent.name.len == 0 || !tt_str_cut(&parent.name, '/', &parent.ns) ||
            tt_world_item(world, &parent) == NULL) {
            break;
        }
        int r = tt_pass_peek(stack->pass, tt_world_item(world, &parent), &view, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

/* ---- saving revisions ---- */

static bool set_owner(const struct stack_pass *stack, yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    yyjson_mut_val *owners = yyjson_mut_arr(doc), *owner = yyjson_mut_obj(doc);
    return tt_json_put_str(doc, owner, TT_STR("apiVersion"), TT_STR(TT_STACK_VERSION)) &&
           tt_json_put_str(doc, owner, TT_STR("kind"), TT_STR("Stack")) &&
           tt_json_put_str(doc, owner, TT_STR("name"), stack->id.name) &&
           tt_json_put_str(doc, owner, TT_STR("uid"), tt_view_uid(&stack->view)) &&
           tt_json_put(doc, owner, TT_STR("controller"), yyjson_mut_true(doc)) &&
           yyjson_mut_arr_append(owners, owner) &&
           tt_json_set(doc, root, "metadata.ownerReferences", owners);
}

/* Sets *ret_kept if `revision` belongs to the Stack. The garbage collector deletes that of an
 * earlier Stack of the same name, unless it cannot decrypt the owner; this pass then does so. */
static int check_existing(struct stack_pass *stack, const struct tt_view *revision, bool *ret_kept,
                          struct tt_err *err)
{
    struct tt_str kind, name, uid = TT_STR("");
    *ret_kept = tt_view_controller(revision, &kind, &name, &uid) &&
                tt_str_eq(uid, tt_view_uid(&stack->view));
    if (revision->root != NULL ||
        revision->item->create_revision >= stack->view.item->create_revision) {
        return TT_OK;
    }
    tt_pass_requeue_after(stack->pass, 1);
    return tt_pass_remove(stack->pass, revision, err);
}

/* Saves the spec as a revision. Sets *ret_kept if the revision exists or this pass creates it. */
static int save_revision(struct stack_pass *stack, bool *ret_kept, struct tt_err *err)
{
    const struct tt_object_ref ref = revision_ref(stack, stack->generation);
    const struct tt_kind *kind =
        tt_kinds_kind(stack->pass->kinds, TT_STR(TT_STACK_VERSION), TT_STR("StackRevision"));
    yyjson_mut_doc *doc = tt_json_new(stack->pass->arena);
    yyjson_mut_val *root = doc != NULL ? yyjson_mut_obj(doc) : NULL;
    yyjson_val *spec = yyjson_obj_get(stack->view.root, "spec");
    struct tt_view old;
    int r = tt_pass_get(stack->pass, &ref, &old, err);
    if (r != TT_OK) {
        return r;
    }
    if (old.item != NULL) {
        return check_existing(stack, &old, ret_kept, err);
    }
    *ret_kept = true;
    bool ok = root != NULL && tt_json_set_str(doc, root, "metadata.name", ref.name) &&
              set_owner(stack, doc, root) &&
              tt_json_put_str(doc, root, TT_STR("stack"), stack->id.name) &&
              tt_json_put_i64(doc, root, TT_STR("generation"), stack->generation) &&
              tt_json_put(doc, root, TT_STR("spec"), yyjson_val_mut_copy(doc, spec));
    if (ok && stack->identity.deputy != NULL) {
        ok = tt_json_put(doc, root, TT_STR("identity"), tt_deputy_author(&stack->identity, doc));
    }
    if (!ok) {
        return TT_FAIL(err, TT_ETOOLARGE, "the revision exceeds the size limit");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(stack->pass, kind, stack->id.ns, doc, err);
}

/* The revisions to keep, oldest first. */
struct history {
    struct stack_pass *stack;              /* borrowed */
    const struct tt_item *items[KEPT_MAX]; /* borrowed from the version; oldest first */
    int64_t generations[KEPT_MAX];
    size_t count;
};

static int drop(struct history *history, const struct tt_item *item, struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_view(history->stack->pass, item, &view, err);
    return r == TT_OK ? tt_pass_remove(history->stack->pass, &view, err) : r;
}

/* Inserts a revision in order, deleting the oldest one if there are too many. */
static int add_revision(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct history *history = ctx;
    int64_t generation = tt_view_i64(view, "generation", 0);
    if (!tt_str_eq(tt_view_str(view, "stack"), history->stack->id.name)) {
        return TT_OK;
    }
    if (history->count == KEPT_MAX - 1) { /* reserves a slot for this pass's revision */
        if (generation < history->generations[0]) {
            return drop(history, view->item, err);
        }
        int r = drop(history, history->items[0], err);
        if (r != TT_OK) {
            return r;
        }
        history->count--;
        memmove(history->items, history->items + 1, history->count * sizeof *history->items);
        memmove(history->generations, history->generations + 1,
                history->count * sizeof *history->generations);
    }
    size_t at = history->count++;
    for (; at > 0 && history->generations[at - 1] > generation; at--) {
        history->items[at] = history->items[at - 1];
        history->generations[at] = history->generations[at - 1];
    }
    history->items[at] = view->item;
    history->generations[at] = generation;
    return TT_OK;
}

static int drop_if_owned(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    const struct stack_pass *stack = ctx;
    return tt_str_eq(tt_view_str(view, "stack"), stack->id.name)
               ? tt_pass_remove(stack->pass, view, err)
               : TT_OK;
}

int stack_delete_history(struct stack_pass *stack, struct tt_err *err)
{
    const struct tt_object_ref all = {TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"),
                                      stack->id.ns, TT_STR("")};
    return tt_pass_each(stack->pass, &all, drop_if_owned, stack, err);
}

/* ---- detecting failure ---- */

/* Returns the resource that makes the active spec fail, or NULL. */
static const struct stack_state *find_failed(const struct stack_pass *stack)
{
    /* The deadlines of nested Stacks restart when the last interruption ends (stack_since). */
    bool is_interrupted = tt_condition_is_true(stack->view.root, TT_CONDITION_INTERRUPTED);
    for (uint32_t i = 0; i < stack->graph.resource_count; i++) {
        const struct stack_state *state = &stack->states[i];
        bool is_late =
            !(is_interrupted && tt_str_eq_c(state->kind, "Stack")) && stack_is_late(stack, i);
        /* Quota usage may not have been recalculated since the object's predecessor was deleted. */
        bool may_be_transient =
            state->is_rejected && stack_active_ms(stack, state) < REJECTED_GRACE_MS;
        bool is_relevant = !(state->is_isolated || state->is_interrupted) || stack->failure.len > 0;
        bool blocks_rollback =
            (state->step == STACK_UNAPPROVED || state->step == STACK_AWAITING_RESUME) &&
            stack->failure.len > 0;
        if (is_relevant &&
            (blocks_rollback || (state->step == STACK_FAILED && !may_be_transient) || is_late)) {
            return state;
        }
    }
    return NULL;
}

/* Returns the message for a resource that find_failed returned, or "" for NULL. */
static struct tt_str describe_failure(const struct stack_pass *stack,
                                      const struct stack_state *failed)
{
    return failed == NULL ? TT_STR("")
                          : stack_printf(stack, "%.*s: %s%.*s", TT_STR_ARG(failed->name),
                                         failed->step == STACK_WAITING ? "still waiting " : "",
                                         TT_STR_ARG(failed->message));
}

int stack_evaluate(struct stack_pass *stack, struct tt_err *err)
{
    struct history history = {.stack = stack};
    const struct tt_object_ref all = {TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"),
                                      stack->id.ns, TT_STR("")};
    if (stack->failure.len > 0) {
        stack->obstacle = describe_failure(stack, find_failed(stack));
        return TT_OK;
    }
    if (stack->last_ready == stack->generation) {
        return TT_OK;
    }
    if (stack->is_acceptable) {
        bool is_kept = false;
        int r = stack_check_capacity(stack, err);
        if (r == TT_OK) {
            r = save_revision(stack, &is_kept, err);
        }
        if (r == TT_OK) {
            r = tt_pass_each(stack->pass, &all, add_revision, &history, err);
        }
        stack->last_ready = r == TT_OK && is_kept ? stack->generation : stack->last_ready;
        return r;
    }
    /* The update may have succeeded after the backup, so the operator reviews it first. */
    bool may_fail = stack->last_ready > 0 && !tt_version_is_paused(stack->pass->version);
    const struct stack_state *failed = may_fail ? find_failed(stack) : NULL;
    if (failed != NULL &&
        tt_str_eq_c(tt_view_str(&stack->view, "spec.failurePolicy"), "Rollback")) {
        stack->failure = describe_failure(stack, failed);
        tt_pass_event(stack->pass, &stack->view, TT_EVENT_WARNING, "RollingBack",
                      "generation %lld failed, rolling back to %lld: %.*s",
                      (long long)stack->generation, (long long)stack->last_ready,
                      TT_STR_ARG(stack->failure));
    }
    return TT_OK;
}
