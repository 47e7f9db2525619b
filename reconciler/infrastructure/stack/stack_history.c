/* Stack revisions and rollback. The newest specs that were fully ready are saved as StackRevisions.
 * If a newer spec fails, the last ready revision is active until the spec changes again. Reported
 * drift does not keep a spec from being saved; otherwise the next failure would delete its objects.
 *
 * A spec fails if a resource fails, misses the progress deadline, or waits that long for a value or
 * a namespace. The objects that it created are then pruned like any unlisted object.
 *
 * Failure: without a ready revision there is no rollback; existing objects remain and the spec is
 * retried. */
#include "model/object/ready.h"
#include "reconciler/infrastructure/stack/stack.h"

enum { KEPT_MAX = 5, REFUSED_MS = 30000 };

static struct tt_object_ref revision_ref(const struct stack_pass *plan, int64_t generation)
{
    return (struct tt_object_ref){
        TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"), plan->id.ns,
        stack_say(plan, "%.*s-%lld", TT_STR_ARG(plan->id.name), (long long)generation)};
}

int stack_choose_spec(struct stack_pass *plan, struct tt_err *err)
{
    struct tt_view revision;
    plan->generation = tt_view_i64(&plan->view, "metadata.generation", 0);
    plan->good = tt_view_i64(&plan->view, "status.lastReadyGeneration", 0);
    plan->spec = yyjson_obj_get(plan->view.root, "spec");
    if (tt_view_i64(&plan->view, "status.failedGeneration", 0) != plan->generation ||
        plan->generation == 0) {
        return TT_OK;
    }
    const struct tt_object_ref ref = revision_ref(plan, plan->good);
    int r = tt_pass_get(plan->pass, &ref, &revision, err);
    if (r == TT_OK && revision.root != NULL) {
        plan->failure = tt_view_str(&plan->view, "status.failure");
        plan->spec = yyjson_obj_get(revision.root, "spec");
    }
    return r;
}

/* ---- saving revisions ---- */

static bool own(const struct stack_pass *plan, yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    yyjson_mut_val *owners = yyjson_mut_arr(doc), *owner = yyjson_mut_obj(doc);
    return tt_json_put_str(doc, owner, TT_STR("apiVersion"), TT_STR(TT_STACK_VERSION)) &&
           tt_json_put_str(doc, owner, TT_STR("kind"), TT_STR("Stack")) &&
           tt_json_put_str(doc, owner, TT_STR("name"), plan->id.name) &&
           tt_json_put_str(doc, owner, TT_STR("uid"), tt_view_uid(&plan->view)) &&
           tt_json_put(doc, owner, TT_STR("controller"), yyjson_mut_true(doc)) &&
           yyjson_mut_arr_append(owners, owner) &&
           tt_json_set(doc, root, "metadata.ownerReferences", owners);
}

/* Saves the spec as a revision. Sets *ret_kept if the revision exists or this pass creates it. A
 * revision of an earlier Stack of the same name does not count: the garbage collector is about to
 * delete it. */
static int keep(struct stack_pass *plan, bool *ret_kept, struct tt_err *err)
{
    const struct tt_object_ref ref = revision_ref(plan, plan->generation);
    const struct tt_kind *kind =
        tt_kinds_kind(plan->pass->kinds, TT_STR(TT_STACK_VERSION), TT_STR("StackRevision"));
    yyjson_mut_doc *doc = tt_json_new(plan->pass->arena);
    yyjson_mut_val *root = doc != NULL ? yyjson_mut_obj(doc) : NULL;
    yyjson_val *spec = yyjson_obj_get(plan->view.root, "spec");
    struct tt_view old;
    int r = tt_pass_get(plan->pass, &ref, &old, err);
    struct tt_str kind_name, name, uid = TT_STR("");
    if (r != TT_OK || old.item != NULL) {
        *ret_kept = r == TT_OK && tt_view_controller(&old, &kind_name, &name, &uid) &&
                    tt_str_eq(uid, tt_view_uid(&plan->view));
        return r;
    }
    *ret_kept = true;
    bool ok = root != NULL && tt_json_set_str(doc, root, "metadata.name", ref.name) &&
              own(plan, doc, root) && tt_json_put_str(doc, root, TT_STR("stack"), plan->id.name) &&
              tt_json_put_i64(doc, root, TT_STR("generation"), plan->generation) &&
              tt_json_put(doc, root, TT_STR("spec"), yyjson_val_mut_copy(doc, spec));
    if (!ok) {
        return TT_FAIL(err, TT_ETOOLARGE, "the revision exceeds the size limit");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(plan->pass, kind, plan->id.ns, doc, err);
}

/* The revisions to keep, oldest first. */
struct kept {
    struct stack_pass *plan;               /* borrowed */
    const struct tt_item *items[KEPT_MAX]; /* borrowed from the version; oldest first */
    int64_t generations[KEPT_MAX];
    size_t count;
};

static int drop(struct kept *kept, const struct tt_item *item, struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_view(kept->plan->pass, item, &view, err);
    return r == TT_OK ? tt_pass_remove(kept->plan->pass, &view, err) : r;
}

/* Inserts a revision in order, deleting the oldest one if there are too many. */
static int see_revision(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct kept *kept = ctx;
    int64_t generation = tt_view_i64(view, "generation", 0);
    if (!tt_str_eq(tt_view_str(view, "stack"), kept->plan->id.name)) {
        return TT_OK;
    }
    if (kept->count == KEPT_MAX - 1) { /* reserves a slot for this pass's revision */
        if (generation < kept->generations[0]) {
            return drop(kept, view->item, err);
        }
        int r = drop(kept, kept->items[0], err);
        if (r != TT_OK) {
            return r;
        }
        kept->count--;
        memmove(kept->items, kept->items + 1, kept->count * sizeof *kept->items);
        memmove(kept->generations, kept->generations + 1, kept->count * sizeof *kept->generations);
    }
    size_t at = kept->count++;
    for (; at > 0 && kept->generations[at - 1] > generation; at--) {
        kept->items[at] = kept->items[at - 1];
        kept->generations[at] = kept->generations[at - 1];
    }
    kept->items[at] = view->item;
    kept->generations[at] = generation;
    return TT_OK;
}

static int drop_ours(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    const struct stack_pass *plan = ctx;
    return tt_str_eq(tt_view_str(view, "stack"), plan->id.name)
               ? tt_pass_remove(plan->pass, view, err)
               : TT_OK;
}

int stack_forget_history(struct stack_pass *plan, struct tt_err *err)
{
    const struct tt_object_ref all = {TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"), plan->id.ns,
                                      TT_STR("")};
    return tt_pass_each(plan->pass, &all, drop_ours, plan, err);
}

/* ---- detecting failure ---- */

/* Returns how long the resource has been in its step, counted from the start of this generation at
 * the earliest. */
static uint64_t time_in_step(const struct stack_pass *plan, const struct stack_state *state)
{
    uint64_t since_ms = stack_since(plan, state), begun_ms = stack_begun(plan);
    since_ms = since_ms == 0 ? plan->pass->now_ms : since_ms < begun_ms ? begun_ms : since_ms;
    return plan->pass->now_ms > since_ms ? plan->pass->now_ms - since_ms : 0;
}

/* Reports whether the progress deadline applies. A resource that waits for another one is
 * exempt. */
static bool has_deadline(const struct stack_state *state, const struct tt_kind *kind)
{
    return state->step == STACK_PROGRESSING
               ? !tt_kind_is_work(kind->group, kind->kind)
               : state->step == STACK_WAITING && state->waits_for.len == 0 && !state->is_drifted;
}

/* Returns the resource that makes the spec fail, or NULL. */
static const struct stack_state *find_failed(const struct stack_pass *plan)
{
    int64_t limit_s = tt_view_i64(&plan->view, "spec.progressDeadlineSeconds", 600);
    for (uint32_t i = 0; i < plan->graph.part_count; i++) {
        const struct stack_state *state = &plan->states[i];
        bool is_late = has_deadline(state, plan->graph.parts[i].kind) &&
                       time_in_step(plan, state) > (uint64_t)limit_s * 1000;
        /* Quota usage may not have been recalculated since the object's predecessor was deleted. */
        bool is_refused_yet = state->is_refused && time_in_step(plan, state) < REFUSED_MS;
        if ((state->step == STACK_FAILED && !is_refused_yet) || is_late) {
            return state;
        }
    }
    return NULL;
}

int stack_judge(struct stack_pass *plan, struct tt_err *err)
{
    struct kept kept = {.plan = plan};
    const struct tt_object_ref all = {TT_STR(TT_STACK_GROUP), TT_STR("stackrevisions"), plan->id.ns,
                                      TT_STR("")};
    if (plan->failure.len > 0 || plan->good == plan->generation) {
        return TT_OK;
    }
    if (plan->settled_count == plan->graph.part_count) {
        bool is_kept = false;
        int r = stack_check_room(plan, err);
        r = r == TT_OK ? keep(plan, &is_kept, err) : r;
        r = r == TT_OK ? tt_pass_each(plan->pass, &all, see_revision, &kept, err) : r;
        plan->good = r == TT_OK && is_kept ? plan->generation : plan->good;
        return r;
    }
    const struct stack_state *failed = plan->good > 0 ? find_failed(plan) : NULL;
    if (failed != NULL && tt_str_eq_c(tt_view_str(&plan->view, "spec.failurePolicy"), "Rollback")) {
        plan->failure = stack_say(plan, "%.*s: %s%.*s", TT_STR_ARG(failed->name),
                                  failed->step == STACK_WAITING ? "still waiting " : "",
                                  TT_STR_ARG(failed->message));
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_WARNING, "RollingBack",
                      "generation %lld failed, rolling back to %lld: %.*s",
                      (long long)plan->generation, (long long)plan->good,
                      TT_STR_ARG(plan->failure));
    }
    return TT_OK;
}
