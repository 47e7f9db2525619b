#include "reconciler/sites/delivery_write.h"

#include "api/admission/delivered/delivered.h"
#include "lib/json/build.h"
#include "model/events/offsets.h"
#include "model/kinds/site/generation.h"
#include "model/kinds/site/retention.h"
#include "model/kinds/site/tenants.h"
#include "model/object/strategy.h"
#include "reconciler/sites/indirect.h"
#include "reconciler/sites/pause.h"
#include "reconciler/sites/waves.h"

#define STACK_UID   "site.tutti.dev/stack-uid"
#define REPLICAS    "spec.object.spec.replicas"
#define WHEN_SCALED "spec.object.spec.persistentVolumeClaimRetentionPolicy.whenScaled"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 32 << 20 };

/* Reports whether the Delivery has the scope `own`, with any entries for pruning after it. */
static bool has_scope(yyjson_val *delivery, struct tt_str own)
{
    struct tt_str stored = tt_delivery_scope(delivery);
    return tt_str_starts(stored, own) &&
           (stored.len == own.len || (own.len > 0 && stored.ptr[own.len] == ','));
}

/* Returns the UID of a whole Stack in a namespace with tenants, and otherwise "". */
static struct tt_str stack_uid(const struct placement_pass *run,
                               const struct placement_binding *binding)
{
    return run->has_tenants && strcmp(binding->resource, "stacks") == 0
               ? tt_json_get_str(binding->source, "metadata.uid")
               : TT_STR("");
}

static struct tt_str stored_stack_uid(yyjson_val *delivery)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(delivery, "metadata.annotations"), STACK_UID));
}

bool delivery_holds_predecessor(const struct placement_pass *run,
                                const struct placement_binding *binding, yyjson_val *delivery)
{
    struct tt_str stored = stored_stack_uid(delivery);
    return binding->scope.len > 0 && !has_scope(delivery, binding->scope) && stored.len > 0 &&
           !tt_str_eq(stored, stack_uid(run, binding)) &&
           hold_reaches_outside(run->pass->kinds, run->ns, delivery);
}

bool delivery_is_annotated(const struct placement_pass *run,
                           const struct placement_binding *binding, const struct delivery *delivery)
{
    yyjson_val *stored = delivery->view.root;
    TT_AUTO_BUF struct tt_buf scope;
    tt_buf_init(&scope, TT_SCOPE_SIZE_MAX);
    pause_write_own_scope(run, binding, delivery->object, &scope);
    return indirect_has_origin(binding, stored) && waves_has_variant(binding, stored) &&
           tt_delivery_has_tenants(stored) == run->has_tenants &&
           has_scope(stored, tt_buf_view(&scope)) &&
           tt_str_eq(stored_stack_uid(stored), stack_uid(run, binding));
}

static bool annotate(const struct placement_pass *run, const struct placement_binding *binding,
                     const struct delivery *delivery, yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    TT_AUTO_BUF struct tt_buf scope;
    tt_buf_init(&scope, TT_SCOPE_SIZE_MAX);
    if (delivery->copied_scope.ptr != NULL) {
        tt_buf_str(&scope, delivery->copied_scope);
    } else {
        pause_write_own_scope(run, binding, delivery->object, &scope);
        pause_extend_scope(run, binding, delivery->view.root, &scope);
    }
    return tt_buf_ok(&scope) && indirect_set_origin(binding, doc, root) &&
           tt_hub_tenants_set(doc, root, run->has_tenants) &&
           tt_delivery_annotate(doc, root, STACK_UID, stack_uid(run, binding)) &&
           tt_delivery_annotate(doc, root, TT_DELIVERY_SCOPE_ANNOTATION, tt_buf_view(&scope));
}

int delivery_update(struct tt_pass *pass, const struct tt_view *old, struct tt_object *delivery,
                    struct tt_err *err)
{
    /* Every restore and recovery writes this row. */
    const struct tt_item *epoch = tt_version_get(pass->version, TT_STR(TT_OFFSET_EPOCHS_KEY));
    struct tt_str rest = tt_delivery_restored(old->root), first;
    int64_t generation = tt_view_i64(old, "metadata.generation", 0), marked_generation = generation;
    uint64_t marked_epoch = 0;
    bool is_marked = tt_str_cut(&rest, '/', &first) && tt_str_to_u64(first, &marked_epoch) &&
                     tt_str_to_i64(rest, &marked_generation);
    if (epoch == NULL || old->item->create_revision > epoch->mod_revision ||
        (is_marked && marked_epoch == epoch->mod_revision)) {
        return tt_pass_update(pass, old, delivery, TT_PART_MAIN, err);
    }
    /* The hold from an earlier restore continues, also if the site has not reported it yet. */
    bool is_held = tt_str_eq_c(tt_view_str(old, "status.state"), "Held") ||
                   tt_view_i64(old, "status.observedGeneration", 0) <= marked_generation;
    const char *text =
        tt_arena_printf(delivery->arena, "%llu/%lld", (unsigned long long)epoch->mod_revision,
                        (long long)(is_held ? marked_generation : generation));
    return text != NULL && tt_delivery_annotate(delivery->doc, delivery->root,
                                                TT_RESTORED_GENERATION_ANNOTATION, tt_str_c(text))
               ? tt_pass_update(pass, old, delivery, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the Delivery");
}

static int create(struct placement_pass *run, const struct placement_binding *binding,
                  const struct delivery *delivery, struct tt_err *err)
{
    const struct tt_object_ref *ref = &delivery->ref;
    const struct tt_kind *kind =
        tt_kinds_kind(run->pass->kinds, TT_STR("site.tutti.dev/v1"), TT_STR("Delivery"));
    yyjson_mut_doc *doc = tt_json_new(run->pass->arena);
    yyjson_mut_val *copy = doc != NULL ? tt_json_copy(doc, delivery->object) : NULL;
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %}, spec: {object: %, resource: %, local: %?}}",
                      TT_IN(ref->name), TT_IN(copy), TT_IN(binding->plural), TT_IN(binding->local));
    if (root == NULL || !annotate(run, binding, delivery, doc, root) ||
        !waves_annotate(run, binding, NULL, doc, root)) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(run->pass, kind, ref->ns, doc, err);
}

/* Reports whether the workload has failed over. A returning site sees spec.moved and reports its
 * state. */
static bool is_moved(const struct placement_binding *binding)
{
    return binding->is_lost && binding->object != NULL;
}

static bool set_moved(const struct placement_binding *binding, struct tt_object *delivery)
{
    (void)tt_json_remove_path(delivery->root, "spec.moved"); /* may be absent */
    return !is_moved(binding) ||
           tt_json_set(delivery->doc, delivery->root, "spec.moved", yyjson_mut_true(delivery->doc));
}

bool delivery_is_current(const struct tt_view *view, const struct placement_binding *binding,
                         yyjson_mut_val *desired)
{
    yyjson_val *local = binding->local, *sent = tt_json_get(view->root, "spec.local");
    return tt_json_get(view->root, "spec.remove") == NULL &&
           (local == sent || tt_json_iequal(local, sent)) &&
           yyjson_is_true(tt_json_get(view->root, "spec.moved")) == is_moved(binding) &&
           placement_is_same_text(tt_json_get(view->root, "spec.object"), desired);
}

/* Records an Event on the Placement for a failover or failback. */
static void record_failover(struct placement_pass *run, const struct placement_binding *binding,
                            const struct tt_view *delivery)
{
    bool was_moved = yyjson_is_true(tt_json_get(delivery->root, "spec.moved"));
    bool is_rejected = tt_str_eq_c(tt_view_str(delivery, "status.state"), "Refused");
    const struct tt_view *placement = &run->rows.placements.views[binding->placement];
    if (is_moved(binding) && !was_moved) {
        tt_pass_event(run->pass, placement, TT_EVENT_WARNING, "SiteLost",
                      "%.*s %s: its share of %.*s fails over to the other sites",
                      TT_STR_ARG(binding->site), is_rejected ? "rejects it" : "is unreachable",
                      TT_STR_ARG(binding->name));
    } else if (was_moved && !is_moved(binding)) {
        tt_pass_event(run->pass, placement, TT_EVENT_NORMAL, "SiteRecovered",
                      "%.*s has recovered and runs its share of %.*s again",
                      TT_STR_ARG(binding->site), TT_STR_ARG(binding->name));
    }
}

static int update(struct placement_pass *run, const struct placement_binding *binding,
                  const struct delivery *delivery, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(run->pass, &delivery->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc *doc = object.doc;
    record_failover(run, binding, &delivery->view);
    (void)tt_json_remove_path(object.root, "spec.remove"); /* may be absent */
    yyjson_mut_val *copy = tt_json_copy(doc, delivery->object);
    bool ok = copy != NULL && tt_json_set(doc, object.root, "spec.object", copy) &&
              annotate(run, binding, delivery, doc, object.root);
    yyjson_val *local = binding->local;
    (void)tt_json_remove_path(object.root, "spec.local"); /* may be absent */
    ok = ok && (local == NULL ||
                tt_json_set(doc, object.root, "spec.local", yyjson_val_mut_copy(doc, local)));
    ok = ok && set_moved(binding, &object) &&
         waves_annotate(run, binding, delivery->view.root, doc, object.root);
    return ok ? delivery_update(run->pass, &delivery->view, &object, err)
              : TT_TOO_LARGE(err, "the namespace's placement data");
}

/* Reports whether an update would remove a retention setting while the retention controller still
 * copies the settings. That controller would restore it, and might never finish. */
static bool reverts_retention(const struct placement_binding *binding,
                              const struct delivery *delivery)
{
    const struct tt_view source = {.root = binding->stack != NULL ? binding->stored_stack
                                                                  : binding->source};
    if (!tt_view_has_finalizer(&source, TT_PLACED_RETENTION_FINALIZER)) {
        return false;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(scratch);
    yyjson_mut_val *stored =
        yyjson_val_mut_copy(tt_json_new(scratch), tt_json_get(delivery->view.root, "spec.object"));
    return tt_placed_adds_retention(stored, delivery->object);
}

int delivery_write(struct placement_pass *run, const struct placement_binding *binding,
                   const struct delivery *delivery, struct tt_err *err)
{
    if (delivery->view.item == NULL) {
        return create(run, binding, delivery, err);
    }
    if (reverts_retention(binding, delivery)) {
        tt_pass_requeue_after(run->pass, PLACEMENT_RETENTION_POLL_MS);
        return TT_OK;
    }
    return update(run, binding, delivery, err);
}

/* Returns the replicas that the hub assigns to the site, or -1 if it assigns none. */
static int64_t assigned_replicas(const struct placement_binding *binding)
{
    const struct tt_placed *placed = tt_placed_resource(binding->group, binding->plural);
    return placed != NULL && placed->readiness == TT_PLACED_PODS &&
                   !placement_has_local_replicas(binding->local)
               ? tt_json_mut_get_i64(binding->object, "spec.replicas", -1)
               : -1;
}

/* Reports whether to scale the delivered version. A scale-down that deletes claims waits, because
 * the desired version may retain them. */
static bool needs_scaling(const struct tt_view *view, int64_t replicas)
{
    int64_t stored = tt_view_i64(view, REPLICAS, replicas);
    bool deletes_claims = tt_str_eq_c(tt_view_str(view, WHEN_SCALED), "Delete");
    return replicas >= 0 && (replicas > stored || (replicas < stored && !deletes_claims));
}

int delivery_reschedule(struct placement_pass *run, const struct placement_binding *binding,
                        const struct tt_view *view, bool may_scale, struct tt_err *err)
{
    int64_t replicas = assigned_replicas(binding);
    bool scales = may_scale && needs_scaling(view, replicas);
    if (view->root == NULL || yyjson_is_true(tt_json_get(view->root, "spec.remove")) ||
        (!scales && yyjson_is_true(tt_json_get(view->root, "spec.moved")) == is_moved(binding))) {
        return TT_OK;
    }
    struct tt_object object;
    int r = tt_pass_edit(run->pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc *doc = object.doc;
    record_failover(run, binding, view);
    bool ok =
        set_moved(binding, &object) &&
        (!scales || (tt_json_set(doc, object.root, REPLICAS, yyjson_mut_sint(doc, replicas)) &&
                     indirect_set_origin(binding, doc, object.root)));
    return ok ? delivery_update(run->pass, view, &object, err)
              : TT_TOO_LARGE(err, "the namespace's placement data");
}

bool delivery_copy(struct placement_pass *run, const struct placement_binding *binding,
                   yyjson_val *other, struct delivery *delivery)
{
    tt_arena_reset(run->scratch);
    yyjson_mut_doc *doc = tt_json_new(run->scratch);
    struct tt_str scope = tt_delivery_scope(other);
    int64_t replicas = assigned_replicas(binding);
    delivery->object = yyjson_val_mut_copy(doc, tt_json_get(other, "spec.object"));
    delivery->copied_scope =
        tt_str(tt_arena_strndup(run->scratch, scope.ptr, scope.len), scope.len);
    return delivery->object != NULL && delivery->copied_scope.ptr != NULL &&
           (replicas < 0 ||
            tt_json_set(doc, delivery->object, "spec.replicas", yyjson_mut_sint(doc, replicas)));
}
