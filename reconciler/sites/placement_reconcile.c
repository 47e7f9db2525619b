/* Turns a namespace's Placements into Deliveries in the sites' namespaces.
 *
 *   Sites, Placements, workloads → placement_decide → one Delivery per object and site
 *   no longer desired → spec.remove is set → the site reports Removed → Delivery deleted
 *
 * Absence never implies removal: a referenced ConfigMap that is missing leaves its Delivery
 * unchanged, and an unreachable site keeps its Deliveries. The key is the namespace, because
 * workloads share dependencies. A mass change at a site waits for confirmation (hold.h).
 *
 * Failure: an invalid Placement blocks all changes in its namespace. An Event and the status of
 * every Placement there report the cause, as they do for a pass that exceeds its memory or whose
 * Delivery is rejected. Unreachable sites are still reported. */
#include "reconciler/sites/placement_reconcile.h"
#include "base/intmath.h"
#include "model/kinds/site/tenants.h"
#include "model/object/selector.h"
#include "model/object/strategy.h"
#include "model/stack/inventory.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/sites/delivery_share.h"
#include "reconciler/sites/delivery_write.h"
#include "reconciler/sites/manifest.h"
#include "reconciler/sites/pause.h"
#include "reconciler/sites/placement_pass.h"
#include "reconciler/sites/waves.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 32 << 20, KIND_POLL_MS = 10000 };
enum { HELD_REPORT_MS = 600000 }; /* well below the lifetime of an Event */

/* ---- reading ---- */

/* Reads an object into a view that is valid until the next peek, because all Deliveries may not fit
 * in a pass. */
static int peek_key(struct placement_pass *run, struct tt_str key, struct tt_view *ret_view,
                    struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(run->pass->version, key);
    *ret_view = (struct tt_view){.item = NULL};
    return item != NULL ? tt_pass_peek(run->pass, item, ret_view, err) : TT_OK;
}

static int peek(struct placement_pass *run, const struct tt_object_ref *ref,
                struct tt_view *ret_view, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    return r == TT_OK ? peek_key(run, tt_buf_view(&key), ret_view, err) : r;
}

/* Reports whether a Delivery holds an object with another name, whose checksum is the same. */
static bool holds_other_object(const struct tt_view *delivery, struct tt_str name)
{
    return delivery->root != NULL &&
           !tt_str_eq(tt_view_str(delivery, "spec.object.metadata.name"), name);
}

/* Reads an object's Delivery for a site. The view is valid until the next peek. */
static int peek_delivery(struct placement_pass *run, struct tt_str site, const char *type,
                         struct tt_str name, struct tt_view *ret_delivery)
{
    char full[TT_PLACED_NAME_SIZE];
    tt_delivery_name(run->ns, type, name, full);
    const struct tt_object_ref ref = placement_delivery_ref(run, site, full);
    int r = ref.ns.len > 0 ? peek(run, &ref, ret_delivery, NULL) : TT_ETOOLARGE;
    if (r == TT_OK && holds_other_object(ret_delivery, name)) {
        *ret_delivery = (struct tt_view){.item = NULL};
    }
    /* Its state at the site is unknown. */
    return r == TT_OK && ret_delivery->item != NULL && ret_delivery->root == NULL ? TT_EUNAVAILABLE
                                                                                  : r;
}

static int site_state(void *ctx, yyjson_val *placement, yyjson_val *site, yyjson_val *workload,
                      struct placement_site_state *ret_state)
{
    struct placement_pass *run = ctx;
    const struct tt_kind *kind =
        tt_kinds_kind(/* the caller has checked it */
                      run->pass->kinds, tt_json_get_str(workload, "apiVersion"),
                      tt_json_get_str(workload, "kind"));
    char type[TT_PLACED_NAME_SIZE];
    struct tt_view delivery;
    tt_placed_type(kind->group, kind->plural, type);
    int r = peek_delivery(run, tt_json_get_str(site, "metadata.name"), type,
                          tt_json_get_str(workload, "metadata.name"), &delivery);
    if (r == TT_OK) {
        uint64_t again_ms =
            unreachable_evaluate(placement, site, delivery.root, &run->clock, ret_state);
        bool is_first = run->pass->requeue_after_ms == 0 || again_ms < run->pass->requeue_after_ms;
        run->pass->requeue_after_ms =
            again_ms > 0 && is_first ? again_ms : run->pass->requeue_after_ms;
    }
    return r;
}

static int delivered(void *ctx, struct tt_str site, const char *type, struct tt_str name,
                     yyjson_val **ret_manifest)
{
    struct placement_pass *run = ctx;
    struct tt_view view;
    *ret_manifest = NULL;
    int r = peek_delivery(run, site, type, name, &view);
    if (r != TT_OK || view.item == NULL || yyjson_is_true(tt_json_get(view.root, "spec.remove"))) {
        return r;
    }
    r = tt_pass_view(run->pass, view.item, &view, NULL); /* outlives the next peek */
    *ret_manifest = r == TT_OK ? tt_json_get(view.root, "spec.object") : NULL;
    return r;
}

static int decide(struct placement_pass *run, struct tt_err *err)
{
    run->doc = tt_json_new(run->pass->arena);
    if (run->doc == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    const struct placement_input input = {
        .arena = run->pass->arena,
        .lists = run->lists,
        .doc = run->doc,
        .kinds = run->pass->kinds,
        .sites = {run->rows.sites.items, run->rows.sites.count},
        .placements = {run->rows.placements.items, run->rows.placements.count},
        .workloads = {run->rows.workloads.items, run->rows.workloads.count},
        .functions = {run->rows.functions.items, run->rows.functions.count},
        .companions = {run->rows.companions.items, run->rows.companions.count},
        .site_state = site_state,
        .delivered = delivered,
        .ctx = run};
    int r = placement_decide(&input, &run->bindings, err);
    if (r != TT_OK && run->bindings.processed < run->rows.placements.count) {
        tt_pass_event(run->pass, &run->rows.placements.views[run->bindings.processed],
                      TT_EVENT_WARNING, "PlacementFailed", "%s", tt_err_cause(err));
    }
    return r;
}

/* ---- desired Deliveries ---- */

/* Returns the reference of the hub object that the binding copies. */
static struct tt_object_ref source_ref(const struct placement_pass *run,
                                       const struct placement_binding *binding)
{
    return (struct tt_object_ref){binding->group, binding->plural, run->ns, binding->name};
}

/* Returns a key of run->stacks, which the caller frees. */
static char *stack_key(struct tt_str site, struct tt_str name)
{
    return tt_xasprintf("%.*s/%.*s", TT_STR_ARG(site), TT_STR_ARG(name));
}

static int index_stacks(struct placement_pass *run, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        const struct placement_binding *binding = &run->bindings.items[i];
        if (strcmp(binding->resource, "stacks") == 0) {
            TT_AUTO_FREE char *key = stack_key(binding->site, binding->name);
            r = tt_map_set(run->stacks, tt_str_c(key), run, err);
        }
    }
    return r;
}

/* Reports whether the object belongs to a Stack that is delivered to the same site and will create
 * it there. */
static bool is_created_by_stack(const struct placement_pass *run,
                                const struct placement_binding *binding, yyjson_val *object)
{
    struct tt_str name = tt_stack_mark(object), ns;
    if (!run->bindings.has_stacks || !tt_str_cut(&name, '/', &ns)) {
        return false;
    }
    TT_AUTO_FREE char *key = stack_key(binding->site, name);
    return tt_map_get(run->stacks, tt_str_c(key)) != NULL;
}

/* Reports whether the object holds what the binding references it for. */
static bool serves_use(const struct placement_binding *binding, yyjson_val *object)
{
    yyjson_val *data = yyjson_obj_get(object, "data");
    bool is_certificate = yyjson_obj_get(data, "tls.crt") != NULL;
    bool is_login = yyjson_obj_get(data, ".dockerconfigjson") != NULL ||
                    yyjson_obj_get(data, ".dockercfg") != NULL;
    return binding->secret_uses == 0 ||
           (is_certificate && (binding->secret_uses & PLACEMENT_SECRET_TLS) != 0) ||
           (is_login && (binding->secret_uses & PLACEMENT_SECRET_PULL) != 0);
}

/* Sets the Delivery's desired manifest, which is valid until the next call. */
static int find_object(struct placement_pass *run, const struct placement_binding *binding,
                       struct delivery *delivery, struct tt_err *err)
{
    const struct tt_object_ref ref = source_ref(run, binding);
    struct tt_view view;
    delivery->object = binding->object;
    delivery->is_missing = false;
    if (binding->object != NULL) {
        return TT_OK;
    }
    int r = peek(run, &ref, &view, err);
    if (r != TT_OK) {
        return r;
    }
    delivery->is_missing = view.root == NULL || tt_view_is_deleting(&view);
    if (delivery->is_missing || tt_placed_is_local(view.root) || !serves_use(binding, view.root) ||
        is_created_by_stack(run, binding, view.root)) {
        return TT_OK;
    }
    tt_arena_reset(run->scratch);
    yyjson_mut_doc *doc = tt_json_new(run->scratch);
    delivery->object = doc != NULL ? placement_manifest(doc, view.root, false) : NULL;
    return delivery->object != NULL ? TT_OK : TT_TOO_LARGE(err, "the namespace's placement data");
}

/* Returns the expected replicas, which are the site's own if it controls that field. */
static int64_t replicas_of(const struct placement_binding *binding, const struct tt_view *view)
{
    const struct tt_placed *placed = tt_placed_resource(binding->group, binding->plural);
    int64_t reported = tt_view_i64(view, "status.replicas", 0);
    reported = reported < 0 ? 0 : reported > INT32_MAX ? INT32_MAX : reported; /* untrusted */
    if (placed == NULL || placed->readiness != TT_PLACED_PODS) {
        return 0;
    }
    return placement_has_local_replicas(binding->local) ||
                   yyjson_is_true(tt_json_get(view->root, "status.autoscaled"))
               ? reported
               : tt_json_mut_get_i64(binding->object, "spec.replicas", reported);
}

static int find_locations(struct placement_pass *run, struct tt_err *err)
{
    struct tt_arena *arena = run->pass->arena;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    run->locations = tt_arena_alloc(arena, (run->bindings.count + 1) * sizeof run->locations[0]);
    int r = run->locations != NULL ? TT_OK : TT_TOO_LARGE(err, "the namespace's placement data");
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        const struct placement_binding *binding = &run->bindings.items[i];
        struct location *location = &run->locations[i];
        char text[TT_PLACED_NAME_SIZE];
        tt_delivery_name(run->ns, binding->resource, binding->name, text);
        const char *name = tt_arena_strndup(arena, text, strlen(text));
        *location = (struct location){.ref = placement_delivery_ref(run, binding->site, name)};
        tt_buf_reset(&key);
        r = name != NULL && location->ref.ns.len > 0
                ? tt_key_object(&key, &location->ref, err)
                : TT_TOO_LARGE(err, "the namespace's placement data");
        const char *copy = r == TT_OK ? tt_arena_strndup(arena, key.ptr, key.len) : NULL;
        location->key = tt_str(copy, key.len);
        r = r == TT_OK && copy == NULL ? TT_TOO_LARGE(err, "the namespace's placement data") : r;
    }
    return r;
}

/* Marks the bindings whose Delivery name belongs to another object. A stored Delivery keeps its
 * object, and otherwise the first binding gets the name. */
static int find_collisions(struct placement_pass *run, struct tt_err *err)
{
    struct tt_map *owners = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        struct placement_binding *binding = &run->bindings.items[i];
        struct location *location = &run->locations[i];
        struct tt_view view;
        if (tt_str_find_str(location->ref.name, TT_STR(TT_DELIVERY_CHECKSUM)) < 0 &&
            binding->scope.len == 0) {
            continue;
        }
        const struct placement_binding *owner = tt_map_get(owners, location->key);
        r = peek_key(run, location->key, &view, err);
        location->is_taken =
            owner != NULL ? !tt_str_eq(owner->name, binding->name)
                          : r == TT_OK && (holds_other_object(&view, binding->name) ||
                                           delivery_holds_predecessor(run, binding, view.root));
        if (r == TT_OK && !location->is_taken) {
            r = tt_map_set(owners, location->key, binding, err);
        }
    }
    tt_map_free(owners);
    return r;
}

static enum settled_state cached_state(const struct placement_pass *run, size_t at)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    const struct tt_object_ref source = source_ref(run, binding);
    return binding->object == NULL && !binding->is_lost
               ? settled_state(run->settled, run->locations[at].key, &source, run->has_tenants,
                               run->pass->version)
               : SETTLED_NOT;
}

static int load_delivery(struct placement_pass *run, size_t at, struct delivery *delivery,
                         struct tt_err *err)
{
    const struct location *location = &run->locations[at];
    delivery->ref = location->ref;
    delivery->copied_scope = TT_STR_NONE;
    int r = find_object(run, &run->bindings.items[at], delivery, err);
    if (r != TT_OK || delivery->object == NULL) {
        return r;
    }
    r = peek_key(run, location->key, &delivery->view, err);
    return r == TT_OK && delivery->view.item != NULL && delivery->view.root == NULL
               ? TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt the Delivery %.*s",
                         TT_STR_ARG(location->ref.name))
               : r;
}

/* Reports whether the objects that precede the binding in its Stack are ready at its site. */
static bool has_ready_needs(const struct placement_pass *run,
                            const struct placement_binding *binding)
{
    for (const struct placement_need *need = binding->needs; need != NULL; need = need->next) {
        for (size_t i = need->first; i < need->end; i++) {
            if (!run->is_ready[binding->base + i]) {
                return false;
            }
        }
    }
    return true;
}

/* Reports whether a workload that had failed over runs at the binding's site again. */
static bool has_returned(const struct placement_binding *binding, const struct tt_view *delivery)
{
    return binding->object != NULL && !binding->is_lost &&
           yyjson_is_true(tt_json_get(delivery->root, "spec.moved"));
}

/* Compares a binding with its Delivery, and updates the tally and the site's hold. */
static int compare_delivery(struct placement_pass *run, size_t at, struct delivery *delivery,
                            struct tt_err *err)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    struct tally *tally = &run->tallies[binding->placement];
    enum settled_state state = cached_state(run, at);
    run->results[at] = UP_TO_DATE;
    if (state != SETTLED_NOT) {
        waves_observe_cached(run, at, state);
        tally_add_known(tally, run->pass->arena, binding, state);
        return TT_OK;
    }
    int r = load_delivery(run, at, delivery, err);
    if (r != TT_OK || delivery->object == NULL) {
        tally_add_absent(tally, run->pass->arena, binding, r == TT_OK && delivery->is_missing);
        return r;
    }
    const struct tt_view *view = &delivery->view;
    bool is_same = view->item != NULL && delivery_is_current(view, binding, delivery->object);
    const struct tally_report report = {binding, view, is_same, replicas_of(binding, view)};
    waves_observe(run, at, view, delivery->object);
    if (binding->is_lost) { /* waves_evaluate decides whether waves wait for it */
        tally_add_lost(tally, run->pass->arena, &report);
    } else {
        state = tally_add(tally, run->pass->arena, &report);
    }
    run->is_ready[at] = state == SETTLED_DONE && has_ready_needs(run, binding);
    if (binding->primary != NULL) {
        return TT_OK;
    }
    if (is_same && !delivery_is_annotated(run, binding, delivery)) {
        run->results[at] = OUT_OF_DATE; /* only annotations, which start no rollout */
    } else if (state != SETTLED_NOT && binding->object == NULL) {
        settled_record(run->settled, run->locations[at].key, state, run->has_tenants,
                       run->pass->version);
    }
    if (has_returned(binding, view)) {
        r = tt_map_set(run->returned, delivery->ref.name, &run->bindings.items[at], err);
    }
    if (!is_same) {
        placement_record_update(run, at, view);
    }
    return r;
}

/* Runs compare_delivery, unless the Delivery belongs to another object. */
static int compare(struct placement_pass *run, size_t at, struct delivery *delivery,
                   struct tt_err *err)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    if (!run->locations[at].is_taken) {
        return compare_delivery(run, at, delivery, err);
    }
    run->results[at] = UP_TO_DATE;
    tally_add_collision(&run->tallies[binding->placement], run->pass->arena, binding);
    return TT_OK;
}

/* Reports whether the binding's change awaits confirmation or an earlier object of its Stack. */
static bool is_blocked(const struct placement_pass *run, size_t at)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    const struct hold *hold = tt_map_get(run->holds_by_site, binding->site);
    bool is_held = run->results[at] == DELETES_DATA ? hold->is_withdrawal_held : hold->is_held;
    return is_held || !has_ready_needs(run, binding);
}

static int write_delivery(struct placement_pass *run, size_t at, const struct delivery *delivery,
                          struct tt_err *err)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    const struct tt_view *placement = &run->rows.placements.views[binding->placement];
    if (delivery->view.item == NULL &&
        !delivery_share_admit(run->pass, run->locations[at].key, placement, &run->is_over_share)) {
        return TT_OK;
    }
    placement_audit_copy(run->pass, placement, binding->resource, binding->name);
    int r = delivery_write(run, binding, delivery, err);
    if (r == TT_EFORBIDDEN || r == TT_EINVALID) {
        tt_pass_event(run->pass, placement, TT_EVENT_WARNING, "FailedDelivery", "%s",
                      tt_err_cause(err));
    }
    return r;
}

/* Applies failover and scaling at a site that may not receive the desired version yet. */
static int deliver_stable(struct placement_pass *run, size_t at, struct tt_err *err)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    bool may_change = !is_blocked(run, at) && run->results[at] != DELETES_DATA;
    const struct tt_item *stable = may_change ? waves_find_stable(run, at) : NULL;
    struct delivery delivery = {.ref = run->locations[at].ref};
    if (stable != NULL) {
        int r = tt_pass_peek(run->pass, stable, &delivery.view, err);
        if (r != TT_OK) {
            return r;
        }
        if (!delivery_copy(run, binding, delivery.view.root, &delivery)) {
            return TT_TOO_LARGE(err, "the namespace's placement data");
        }
    } else if (binding->object == NULL) {
        return TT_OK;
    }
    int r = peek_key(run, run->locations[at].key, &delivery.view, err);
    if (r != TT_OK) {
        return r;
    }
    return stable != NULL ? write_delivery(run, at, &delivery, err)
                          : delivery_reschedule(run, binding, &delivery.view,
                                                may_change && waves_admit_scaling(run, at), err);
}

static int deliver(struct placement_pass *run, size_t at, struct tt_err *err)
{
    struct tally *tally = &run->tallies[run->bindings.items[at].placement];
    struct delivery delivery = {.object = NULL};
    bool is_new = run->results[at] == NOT_COMPARED;
    int r = is_new ? compare(run, at, &delivery, err) : TT_OK;
    if (r != TT_OK || run->results[at] == UP_TO_DATE || tally->paused != NULL) {
        return r;
    }
    bool is_admitted = waves_admit(run, at);
    tally->has_waiting_sites |= !is_admitted;
    if (!is_admitted || is_blocked(run, at)) {
        tally->withheld += tt_version_get(run->pass->version, run->locations[at].key) != NULL;
        return deliver_stable(run, at, err);
    }
    r = is_new ? TT_OK : load_delivery(run, at, &delivery, err);
    return r == TT_OK ? write_delivery(run, at, &delivery, err) : r;
}

/* Returns the number of cursor positions: all bindings, once per wave. */
static size_t cursor_end(const struct placement_pass *run)
{
    return run->bindings.count * run->bindings.wave_count;
}

static int visit_at(struct placement_pass *run, size_t cursor,
                    int (*visit)(struct placement_pass *run, size_t at, struct tt_err *err),
                    struct tt_err *err)
{
    size_t at = cursor % run->bindings.count;
    return run->bindings.items[at].wave == cursor / run->bindings.count ? visit(run, at, err)
                                                                        : TT_OK;
}

static int only_compare(struct placement_pass *run, size_t at, struct tt_err *err)
{
    struct delivery delivery;
    return run->results[at] == NOT_COMPARED ? compare(run, at, &delivery, err) : TT_OK;
}

/* Writes the changed Deliveries. If they exceed one transaction, the next pass resumes at the
 * cursor, so that constant changes at the first sites cannot starve the last. Earlier waves are
 * compared first, to know whether a wave may start. */
static int deliver_all(struct placement_pass *run, struct tt_err *err)
{
    size_t count = cursor_end(run), begin = run->cursor;
    size_t skipped = count > 0 && run->bindings.wave_count > 1 ? begin % count : 0;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < skipped; i++) {
        r = visit_at(run, i, only_compare, err);
    }
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        run->cursor = begin + i;
        r = visit_at(run, run->cursor % count, deliver, err);
    }
    return r;
}

/* ---- reconciling ---- */

static int init_holds(struct placement_pass *run, struct tt_err *err)
{
    struct tt_arena *arena = run->pass->arena;
    run->holds = tt_arena_alloc(arena, (run->rows.sites.count + 1) * sizeof run->holds[0]);
    size_t results_size = (run->bindings.count + 1) * sizeof run->results[0];
    run->results = tt_arena_alloc(arena, results_size);
    run->is_ready = tt_arena_alloc(arena, run->bindings.count + 1);
    int r = run->holds != NULL && run->results != NULL && run->is_ready != NULL
                ? TT_OK
                : TT_TOO_LARGE(err, "the namespace's placement data");
    for (size_t i = 0; r == TT_OK && i < run->rows.sites.count; i++) {
        run->holds[i] = (struct hold){.site = run->rows.sites.views[i].ref.name};
        r = tt_map_set(run->holds_by_site, run->holds[i].site, &run->holds[i], err);
    }
    if (r == TT_OK) {
        memset(run->results, 0, results_size);
        memset(run->is_ready, 0, run->bindings.count + 1);
    }
    return r;
}

/* Writes either Deliveries or withdrawals, because the store's limits do not apply to a pass that
 * withdraws. Returns TT_EBUSY to continue in the next pass. Withdrawals follow one round of
 * Deliveries, so that neither constant changes nor a rejected commit can starve them. */
static int write_changes(struct placement_pass *run, struct tt_err *err)
{
    size_t end = cursor_end(run), before = run->pass->write_count;
    int r = run->cursor >= end ? placement_withdraw_all(run, err) : TT_OK;
    if (r == TT_OK && !run->pass->is_essential) {
        r = deliver_all(run, err);
        if (r == TT_OK && run->orphans != NULL && run->pass->write_count > before) {
            run->cursor = end;
            return TT_FAIL(err, TT_EBUSY, "withdrawals continue in the next pass");
        }
        r = r == TT_OK ? placement_withdraw_all(run, err) : r;
    }
    if (r != TT_OK || !run->pass->is_essential) {
        return r;
    }
    run->cursor = end > 0 ? run->cursor % end : 0;
    return TT_FAIL(err, TT_EBUSY, "deliveries continue in the next pass");
}

/* Compares all workloads first, then applies the changes that are not held. */
static int apply_all(struct placement_pass *run, struct tt_err *err)
{
    struct delivery delivery;
    pause_evaluate(run);
    int r = index_stacks(run, err);
    if (r != TT_OK) {
        return r;
    }
    r = init_holds(run, err);
    r = r == TT_OK ? find_locations(run, err) : r;
    r = r == TT_OK ? find_collisions(run, err) : r;
    r = r == TT_OK ? waves_init(run, err) : r;
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        bool is_needed = run->bindings.items[i].object != NULL || waves_need_dependencies(run);
        r = is_needed ? compare(run, i, &delivery, err) : TT_OK;
    }
    r = r == TT_OK ? placement_sweep(run, err) : r;
    if (r != TT_OK) {
        return r;
    }
    waves_evaluate(run);
    r = write_changes(run, err);
    r = r == TT_OK ? pause_report_blocked(run, err) : r;
    return r == TT_OK ? placement_remove_confirmations(run, err) : r;
}

/* Sets tally->has_no_site, and lists the generations of the selected objects that belong to the
 * Placement's own Stack. That Stack would otherwise take the status of their previous generation
 * for the current one. */
static int tally_selected(struct placement_pass *run, yyjson_val *placement, struct tally *tally,
                          struct tt_err *err)
{
    struct tt_str mark = tt_stack_mark(placement);
    const struct tt_label_selector *selector = NULL;
    if (run->rows.workloads.count == 0 || (mark.len == 0 && tally->sites > 0)) {
        return TT_OK;
    }
    tt_arena_reset(run->scratch);
    if (tt_label_selector_ifrom(run->scratch, tt_json_get(placement, "spec.selector"), &selector,
                                NULL) != TT_OK) {
        return TT_OK; /* the decision reports it */
    }
    for (size_t i = 0; i < run->rows.workloads.count; i++) {
        yyjson_val *workload = run->rows.workloads.items[i];
        if (!tt_label_selector_imatch(selector, tt_json_get(workload, "metadata.labels")) ||
            !tt_placement_may_select(placement, workload)) {
            continue;
        }
        tally->has_no_site = tally->sites == 0;
        int64_t generation = tt_json_get_i64(workload, "metadata.generation", 0);
        if (mark.len == 0 || generation == 0 || !tt_str_eq(tt_stack_mark(workload), mark)) {
            continue;
        }
        const char *key = tt_placement_observed_key(run->pass->arena, workload);
        tally->observed = tally->observed != NULL ? tally->observed : yyjson_mut_obj(run->doc);
        if (key == NULL || !yyjson_mut_obj_add_sint(run->doc, tally->observed, key, generation)) {
            return TT_TOO_LARGE(err, "the namespace's placement data");
        }
    }
    return TT_OK;
}

static int update_statuses(struct placement_pass *run, struct tt_err *err)
{
    const struct tally_sites sites = {run->rows.sites.views, run->rows.sites.count, &run->clock,
                                      run->pass->arena, run->doc};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < run->rows.placements.count; i++) {
        const struct tt_view *placement = &run->rows.placements.views[i];
        /* Its Stack waits for it before pruning the objects whose deletion ends the hold. */
        run->tallies[i].tolerates_hold =
            !run->holds_mass_change && tt_stack_mark(placement->root).len > 0;
        r = tally_count(&run->tallies[i], &sites, placement->root, err);
        if (r == TT_OK && !run->bindings.exceeds_matching_limit) {
            r = tally_selected(run, placement->root, &run->tallies[i], err);
        }
        r = r == TT_OK ? tally_update_status(&run->tallies[i], run->pass, placement, run->held, err)
                       : r;
    }
    return r;
}

/* Reports an invalid Placement. No retry is needed, because only a change can fix it, and that
 * starts a new pass. */
static int report_failure(struct placement_pass *run, struct tt_err *err)
{
    struct tt_str name = run->rows.placements.views[run->bindings.processed].ref.name;
    struct tt_str cause = tt_str_c(tt_err_cause(err));
    const char *failure =
        tt_arena_printf(run->pass->arena,
                        "changes to this namespace are not propagated, because the Placement %.*s "
                        "cannot be applied: %.*s",
                        TT_STR_ARG(name), TT_STR_ARG(tt_utf8_head(cause, cause.len)));
    for (size_t i = 0; i < run->rows.placements.count; i++) {
        run->tallies[i].failure = failure;
    }
    return failure != NULL ? update_statuses(run, err)
                           : TT_TOO_LARGE(err, "the namespace's placement data");
}

static int reconcile_all(struct placement_pass *run, struct tt_err *err)
{
    int r = placement_read(run->pass, run->ns, run->lists, &run->rows, err);
    if (r != TT_OK) {
        return r;
    }
    run->tallies = tally_begin(run->pass->arena, run->rows.placements.count);
    r = run->tallies != NULL ? decide(run, err)
                             : TT_TOO_LARGE(err, "the namespace's placement data");
    if ((r == TT_EBADREQUEST || r == TT_ETOOLARGE) && run->tallies != NULL &&
        run->bindings.processed < run->rows.placements.count) {
        return report_failure(run, err);
    }
    r = r == TT_OK ? apply_all(run, err) : r;
    if (r == TT_EBADREQUEST && run->bindings.processed < run->rows.placements.count) {
        tt_pass_truncate(run->pass, 0); /* the sweep is incomplete */
        run->pass->is_essential = false;
        return report_failure(run, err);
    }
    return r == TT_OK ? update_statuses(run, err) : r;
}

/* Discards a pass that has failed with `code`, and reports the cause in the status of every
 * Placement. Returns TT_OK if a status changes, which starts another pass, and otherwise `code`. */
static int report_discarded(struct placement_pass *run, int code, const struct tt_err *err)
{
    struct tt_pass *pass = run->pass;
    tt_pass_discard(pass);
    tt_arena_reset(run->lists);
    struct placement_pass report = {.pass = pass, .clock = run->clock};
    const char *failure = tally_explain_failure(pass, code, err);
    int r = placement_read_placements(pass, run->ns, run->lists, &report.rows, NULL);
    report.doc = tt_json_new(pass->arena);
    report.tallies = tally_begin(pass->arena, report.rows.placements.count);
    if (r != TT_OK || failure == NULL || report.doc == NULL || report.tallies == NULL) {
        return code;
    }
    for (size_t i = 0; i < report.rows.placements.count; i++) {
        report.tallies[i].failure = failure;
    }
    r = update_statuses(&report, NULL);
    return (r == TT_OK || r == TT_EBUSY) && pass->write_count > 0 ? TT_OK : code;
}

/* Records the kinds that the Placements list, so that their changes start a pass. */
static void watch_kinds(struct placement_cache *cache, const struct placement_pass *run)
{
    for (size_t i = 0; i < tt_kinds_count(run->pass->kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(run->pass->kinds, i);
        for (size_t p = 0; p < run->rows.placements.count; p++) {
            char type[TT_PLACED_NAME_SIZE];
            if (!tt_placement_lists_kind(run->rows.placements.items[p], kind->group, kind->kind)) {
                continue;
            }
            tt_placed_type(kind->group, kind->plural, type);
            if (tt_map_set(cache->types, tt_str_c(type), cache, NULL) != TT_OK) {
                tt_pass_requeue_after(run->pass, KIND_POLL_MS);
            }
            break;
        }
    }
}

int placement_reconcile(struct placement_cache *cache, struct tt_pass *pass, struct tt_str key,
                        struct tt_err *err)
{
    uint64_t since_ms = tt_u64_max(cache->since_ms, pass->active_since_ms);
    struct placement_pass run = {.pass = pass,
                                 .ns = key,
                                 .has_tenants = tt_pass_has_tenants(pass, key),
                                 .clock = {pass->wall_ms, since_ms},
                                 .settled = cache->settled,
                                 .rbac = &cache->rbac,
                                 .cursor = settled_cursor(cache->settled, key)};
    run.scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(run.scratch);
    run.lists = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    run.holds_by_site = tt_map_new(PLACEMENT_ROWS_MAX, NULL);
    run.returned = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    run.stacks = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    int r = tt_pass_check_memory(pass, reconcile_all(&run, err), err);
    watch_kinds(cache, &run);
    if (run.held != NULL) { /* without a Placement, only the Event reports the hold */
        tt_pass_requeue_after(pass, HELD_REPORT_MS);
    }
    if (run.held == NULL && r == TT_OK) {
        (void)tt_map_remove(cache->held, key); /* may be absent */
    } else if (run.held != NULL && tt_map_set(cache->held, key, cache, NULL) != TT_OK) {
        tt_pass_requeue_after(pass, KIND_POLL_MS);
    }
    if (!pass->is_pending) { /* a pending pass is rerun and must be identical */
        settled_set_cursor(cache->settled, key, r == TT_EBUSY ? run.cursor : 0);
    }
    if (r == TT_ETOOLARGE || r == TT_EINVALID || (r == TT_EFORBIDDEN && !pass->ns_is_terminating)) {
        r = report_discarded(&run, r, err);
    }
    tt_map_free(run.holds_by_site);
    tt_map_free(run.returned);
    tt_map_free(run.stacks);
    tt_arena_free(run.scratch);
    tt_arena_free(run.lists);
    return r;
}
