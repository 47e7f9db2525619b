/* Withdraws the Deliveries that are no longer desired, and holds mass changes (hold.h). */
#include "model/kinds/site/retention.h"
#include "model/object/strategy.h"
#include "model/stack/policy/data_loss.h"
#include "reconciler/sites/delivery_write.h"
#include "reconciler/sites/indirect.h"
#include "reconciler/sites/pause.h"
#include "reconciler/sites/placement_pass.h"

struct tt_object_ref placement_delivery_ref(const struct placement_pass *run, struct tt_str site,
                                            const char *name)
{
    const char *ns = tt_arena_printf(run->pass->arena, TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(site));
    return (struct tt_object_ref){.group = TT_STR("site.tutti.dev"),
                                  .resource = TT_STR("deliveries"),
                                  .ns = tt_str_c(ns),
                                  .name = tt_str_c(name)};
}

/* ---- updates ---- */

/* Counts the workload as disrupted if its pods would be replaced or removed. Replicas that move to
 * other sites, or that the site controls, do not count. */
static void count_disrupted(struct placement_pass *run, const struct placement_binding *binding,
                            const struct tt_view *view)
{
    yyjson_mut_val *pods = tt_json_mut_get(binding->object, "spec.template");
    yyjson_val *before = tt_json_get(view->root, "spec.object");
    if (view->item == NULL || binding->object == NULL || run->tallies[binding->placement].paused) {
        return;
    }
    bool replaces_pods =
        pods != NULL && !placement_is_same_text(tt_json_get(before, "spec.template"), pods);
    bool may_scale_to_zero = binding->has_no_share || placement_has_local_replicas(binding->local);
    struct hold *hold = tt_map_get(run->holds_by_site, binding->site);
    hold->disrupted += replaces_pods ||
                       (!may_scale_to_zero && tt_manifest_is_destructive(before, binding->object));
}

/* Keeps the site's obsolete dependencies if the update of a workload may have to wait for its wave,
 * because the delivered version may still use them. */
static void keep_dependencies(struct placement_pass *run, const struct placement_binding *binding,
                              const struct tt_view *view)
{
    struct hold *hold = tt_map_get(run->holds_by_site, binding->site);
    hold->keeps_dependencies |= view->item != NULL && binding->object != NULL &&
                                binding->wave > 0 &&
                                run->tallies[binding->placement].paused == NULL;
}

/* Reports whether a change of the Delivery can affect objects that the namespace's tenants may not
 * access. */
static bool reaches_outside(const struct placement_pass *run, yyjson_val *delivery)
{
    return run->has_tenants && hold_reaches_outside(run->pass->kinds, run->ns, delivery);
}

/* Records that the change of a Delivery needs confirmation. The hold borrows its name. If the
 * change affects other namespaces, the checksum includes that name, so that a tenant cannot add
 * such a Delivery to a confirmed change. */
static void require_confirmation(struct hold *hold, const char *delivery, bool is_outside)
{
    if (is_outside) {
        tt_digest_add(&hold->checksum, tt_str_c(delivery));
    }
    if (is_outside || !hold->reaches_outside) {
        hold->indirect = delivery;
    }
    hold->reaches_outside |= is_outside;
}

void placement_record_update(struct placement_pass *run, size_t at, const struct tt_view *delivery)
{
    const struct placement_binding *binding = &run->bindings.items[at];
    struct hold *hold = tt_map_get(run->holds_by_site, binding->site);
    run->results[at] = OUT_OF_DATE;
    count_disrupted(run, binding, delivery);
    keep_dependencies(run, binding, delivery);
    if (delivery->item == NULL || binding->object == NULL ||
        run->tallies[binding->placement].paused != NULL ||
        indirect_has_origin(binding, delivery->root)) {
        return;
    }
    bool is_outside = reaches_outside(run, delivery->root);
    if (is_outside ||
        tt_manifest_changes_data(run->pass->kinds, tt_json_get(delivery->root, "spec.object"),
                                 binding->object)) {
        run->results[at] = DELETES_DATA;
        require_confirmation(hold, run->locations[at].ref.name.ptr, is_outside);
    }
}

/* ---- obsolete Deliveries ---- */

/* Returns the entry for a Delivery's kind, or NULL. Its name has the form NAMESPACE.TYPE.NAME. */
static const struct tt_placed *placed_of(const struct placement_pass *run,
                                         const struct tt_view *view)
{
    struct tt_str rest = tt_str_skip(view->ref.name, run->ns.len + 1), plural;
    return tt_str_cut(&rest, '.', &plural) ? tt_placed_plural(plural) : NULL;
}

static bool is_workload(const struct placement_pass *run, const struct tt_view *view)
{
    const struct tt_placed *placed = placed_of(run, view);
    return placed == NULL || placed->is_workload;
}

/* Reports whether a workload can depend on the object. Roles and RoleBindings are excluded, so that
 * a blocked rollout does not delay a revocation. */
static bool may_be_dependency(const struct placement_pass *run, const struct tt_view *view)
{
    return !is_workload(run, view) &&
           strcmp(placed_of(run, view)->group, "rbac.authorization.k8s.io") != 0;
}

static int withdraw(struct placement_pass *run, const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(run->pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    /* write_changes adds nothing else to this pass. */
    run->pass->is_essential = run->pass->is_bounded = true;
    return tt_json_set(object.doc, object.root, "spec.remove", yyjson_mut_true(object.doc))
               ? delivery_update(run->pass, view, &object, err)
               : TT_TOO_LARGE(err, "the namespace's placement data");
}

int placement_withdraw_all(struct placement_pass *run, struct tt_err *err)
{
    int r = TT_OK;
    for (; r == TT_OK && run->orphans != NULL; run->orphans = run->orphans->next) {
        struct tt_view view;
        r = tt_pass_peek(run->pass, run->orphans->item, &view, err);
        if (r == TT_OK) {
            r = withdraw(run, &view, err);
        }
    }
    return r;
}

/* Reports whether the Site was recreated without labels after the Delivery, as by a repeated
 * invitation, and a Placement selects sites by label. At a site that still gets objects, this
 * applies only to workloads, because the withdrawal of a Secret or a Role is routine there. */
static bool has_lost_labels(const struct placement_pass *run, const struct hold *hold,
                            const struct tt_view *delivery)
{
    const struct tt_view *site = &run->rows.sites.views[hold - run->holds];
    return run->selects_by_label && site->item->create_revision > delivery->item->create_revision &&
           yyjson_obj_size(tt_json_get(site->root, "metadata.labels")) == 0 &&
           (is_workload(run, delivery) || !hold->has_bindings);
}

/* Reports whether withdrawing the Delivery can delete objects that the namespace's tenants may not
 * delete. */
static bool deletes_outside(const struct placement_pass *run, yyjson_val *delivery)
{
    return reaches_outside(run, delivery) && !hold_is_retained(delivery);
}

/* Sets hold->indirect if the orphan's withdrawal needs confirmation, and exempts a workload that a
 * user has deleted. Invalidates `view`, the orphan's Delivery. */
static int check_withdrawal(struct indirect *indirect, struct orphan *orphan,
                            const struct tt_view *view, struct hold *hold, struct tt_err *err)
{
    const struct placement_pass *run = indirect->run;
    const struct tt_item *source = NULL;
    struct tt_str name = view->ref.name; /* points into the store key */
    bool is_dependency = !is_workload(run, view);
    yyjson_val *manifest = tt_json_get(view->root, "spec.object");
    bool is_outside = deletes_outside(run, view->root);
    bool is_rbac = is_dependency && !may_be_dependency(run, view);
    bool is_guarded =
        is_outside || has_lost_labels(run, hold, view) ||
        (hold->indirect == NULL && tt_manifest_deletes_data(run->pass->kinds, manifest));
    if (is_dependency && !is_guarded) {
        return TT_OK;
    }
    int r = indirect_find_source(indirect, hold->site, view->root, &source, err);
    /* A deletion on the hub is not authorized for the objects at the site (ADR 0860). */
    bool is_deleted = source == NULL && !is_outside;
    orphan->is_exempt = is_deleted && (!is_dependency || is_rbac);
    if (r != TT_OK || is_deleted || !is_guarded) {
        return r;
    }
    const char *copy = tt_arena_strndup(run->pass->arena, name.ptr, name.len);
    if (copy == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    hold->source = source;
    require_confirmation(hold, copy, is_outside);
    return TT_OK;
}

/* Determines whether an obsolete Delivery is a failover substitute without data whose original site
 * has recovered. A site that the Placement no longer selects is not a substitute. */
static int check_stateless_failback(struct placement_pass *run, const struct tt_view *view,
                                    const struct hold *hold, bool *ret_is, struct tt_err *err)
{
    const struct placement_binding *returned = tt_map_get(run->returned, view->ref.name);
    if (returned == NULL || deletes_outside(run, view->root) ||
        tt_manifest_deletes_data(run->pass->kinds, tt_json_get(view->root, "spec.object"))) {
        *ret_is = false;
        return TT_OK;
    }
    tt_arena_reset(run->scratch);
    return placement_selects_site(run->scratch, run->rows.placements.items[returned->placement],
                                  run->rows.sites.items[hold - run->holds], ret_is, err);
}

/* Deletes an obsolete Delivery once the site has removed its object, or queues its withdrawal,
 * subject to the hold. A stateless failover substitute is withdrawn at once, before the returning
 * site's Delivery loses spec.moved; that disrupts nothing. */
static int handle_obsolete(struct placement_pass *run, const struct tt_view *view,
                           struct hold *hold, struct indirect *indirect, struct tt_err *err)
{
    bool is_done = tt_str_eq_c(tt_view_str(view, "status.state"), "Removed") &&
                   tt_view_i64(view, "status.observedGeneration", 0) ==
                       tt_view_i64(view, "metadata.generation", 0);
    if (yyjson_is_true(tt_json_get(view->root, "spec.remove"))) {
        return is_done ? tt_pass_delete(run->pass, view, -1, err) : TT_OK;
    }
    bool is_kept = false, is_stateless_failback = false;
    int r = pause_keeps(run, hold->site, view, &is_kept, err);
    r = r == TT_OK ? check_stateless_failback(run, view, hold, &is_stateless_failback, err) : r;
    if (r != TT_OK || is_kept) {
        return r;
    }
    if (is_stateless_failback) {
        return withdraw(run, view, err);
    }
    if (hold->keeps_dependencies && may_be_dependency(run, view)) {
        return TT_OK; /* the update of the workload's Delivery starts another pass */
    }
    struct orphan *orphan = tt_arena_alloc(run->pass->arena, sizeof *orphan);
    if (orphan == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    *orphan =
        (struct orphan){.next = run->orphans,
                        .hold = hold,
                        .item = view->item,
                        .source = indirect_source_of(run->pass, view->root),
                        .is_exempt = !is_workload(run, view) && !may_be_dependency(run, view)};
    run->orphans = orphan;
    hold->disrupted += is_workload(run, view);
    return check_withdrawal(indirect, orphan, view, hold, err);
}

/* Scans this namespace's Deliveries for one site, whose names share the namespace as a prefix. */
static int sweep_site(struct placement_pass *run, struct hold *hold, const struct tt_map *desired,
                      struct indirect *indirect, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_object_ref prefix = placement_delivery_ref(run, hold->site, "");
    const struct tt_item *item;
    tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &prefix, err);
    tt_buf_printf(&from, "%.*s.", TT_STR_ARG(run->ns));
    tt_key_prefix_end(tt_buf_view(&from), &to);
    if (r == TT_OK) {
        r = tt_scan_new(run->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    }
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        struct tt_view view = {.item = item};
        if (tt_key_parse(item->key, &view.ref)) {
            hold->total += is_workload(run, &view);
        }
        if (tt_map_get(desired, item->key) == NULL) {
            r = tt_pass_peek(run->pass, item, &view, err); /* all may not fit in a pass */
            if (r == TT_OK && view.root != NULL) {
                r = handle_obsolete(run, &view, hold, indirect, err);
            }
        }
    }
    return r;
}

static int sweep(struct placement_pass *run, struct tt_err *err)
{
    struct tt_map *desired = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    struct indirect indirect = {.run = run};
    int r = TT_OK;
    for (size_t i = 0; i < run->rows.placements.count; i++) {
        run->selects_by_label |=
            yyjson_obj_size(tt_json_get(run->rows.placements.items[i], "spec.sites")) > 0;
    }
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        struct hold *hold = tt_map_get(run->holds_by_site, run->bindings.items[i].site);
        hold->has_bindings = true;
        r = run->locations[i].is_taken ? TT_OK
                                       : tt_map_set(desired, run->locations[i].key, run, err);
    }
    for (size_t i = 0; r == TT_OK && i < run->rows.sites.count; i++) {
        r = sweep_site(run, &run->holds[i], desired, &indirect, err);
    }
    indirect_fini(&indirect);
    tt_map_free(desired);
    return r;
}

/* ---- confirmation ---- */

/* Computes the checksum of a site's desired state. */
static int compute_checksum(const struct placement_pass *run, struct hold *hold, struct tt_err *err)
{
    for (size_t i = 0; i < run->bindings.count; i++) {
        const struct placement_binding *binding = &run->bindings.items[i];
        if (tt_str_eq(binding->site, hold->site) &&
            !hold_add_object(hold, binding, run->rows.placements.items[binding->placement])) {
            return TT_TOO_LARGE(err, "the namespace's placement data");
        }
    }
    return TT_OK;
}

/* Computes the checksum of what selects a site's objects: its labels and the Placements. It omits
 * the workloads, whose writers could otherwise invalidate every confirmation. */
static int compute_selection_checksum(const struct placement_pass *run, const struct tt_view *site,
                                      struct hold *hold, struct tt_err *err)
{
    yyjson_val *labels = tt_json_get(site->root, "metadata.labels");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_VALUE_SIZE_MAX);
    tt_buf_str(&text, tt_view_uid(site));
    if (labels != NULL) {
        tt_json_write(&text, labels);
    }
    for (size_t i = 0; i < run->rows.placements.count; i++) {
        hold_write_generation(&text, run->rows.placements.items[i]);
    }
    if (!tt_buf_ok(&text)) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    tt_digest_add(&hold->checksum, tt_buf_view(&text));
    return TT_OK;
}

/* Returns the effect of a held change, or NULL if the arena is full. */
static const char *describe_hold(struct tt_arena *arena, const struct hold *hold)
{
    return hold_is_mass(hold)
               ? tt_arena_printf(
                     arena, "%u of %u workloads at %.*s would be deleted, stopped or restarted",
                     hold->disrupted, hold->total, TT_STR_ARG(hold->site))
               : tt_arena_printf(arena,
                                 "a change of sites, labels or Placements may delete objects %s at "
                                 "%.*s, such as %s",
                                 hold->reaches_outside ? "of other namespaces" : "and their data",
                                 TT_STR_ARG(hold->site), hold->indirect);
}

static int evaluate_hold(struct placement_pass *run, size_t at, struct tt_err *err)
{
    struct hold *hold = &run->holds[at];
    const struct tt_view *site = &run->rows.sites.views[at];
    if (!hold_is_mass(hold) && hold->indirect == NULL) {
        return TT_OK;
    }
    const char *key = tt_arena_printf(run->pass->arena, HOLD_CONFIRM "%.*s", TT_STR_ARG(run->ns));
    const char *effect = describe_hold(run->pass->arena, hold);
    if (key == NULL || effect == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    int r = hold_is_mass(hold) ? compute_checksum(run, hold, err)
                               : compute_selection_checksum(run, site, hold, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *annotations = tt_json_get(site->root, "metadata.annotations");
    hold_evaluate(hold, tt_json_str_of(yyjson_obj_get(annotations, key)));
    if (hold->is_withdrawal_held) {
        bool is_first = run->held == NULL;
        struct tt_view source;
        run->holds_mass_change |= hold->is_held;
        run->held = tt_arena_printf(
            run->pass->arena, "%s. To confirm, run: tuttictl site confirm %.*s %.*s=%s", effect,
            TT_STR_ARG(hold->site), TT_STR_ARG(run->ns), hold->code);
        tt_pass_event(run->pass, site, TT_EVENT_WARNING, "Held", "%s", run->held);
        /* The namespace may have no Placement left to report it. */
        if (is_first && hold->source != NULL &&
            tt_pass_view(run->pass, hold->source, &source, NULL) == TT_OK && source.root != NULL) {
            tt_pass_event(run->pass, &source, TT_EVENT_WARNING, "Held", "%s", run->held);
        }
    }
    return TT_OK;
}

static int remove_confirmation(struct placement_pass *run, const struct tt_view *site,
                               const char *key, struct tt_err *err)
{
    struct tt_object object;
    if (yyjson_obj_get(tt_json_get(site->root, "metadata.annotations"), key) == NULL) {
        return TT_OK;
    }
    int r = tt_pass_edit(run->pass, site, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_obj_remove_key(tt_json_mut_get(object.root, "metadata.annotations"), key);
    return tt_pass_update(run->pass, site, &object, TT_PART_MAIN, err);
}

int placement_remove_confirmations(struct placement_pass *run, struct tt_err *err)
{
    const char *key = tt_arena_printf(run->pass->arena, HOLD_CONFIRM "%.*s", TT_STR_ARG(run->ns));
    int r = key != NULL ? TT_OK : TT_TOO_LARGE(err, "the namespace's placement data");
    for (size_t i = 0; r == TT_OK && i < run->rows.sites.count; i++) {
        if (run->holds[i].disrupted == 0 && run->holds[i].indirect == NULL) {
            r = remove_confirmation(run, &run->rows.sites.views[i], key, err);
        }
    }
    return r;
}

/* Removes the orphans whose Delivery may still lack the retention settings of its source. */
static int postpone_for_retention(struct placement_pass *run, struct tt_err *err)
{
    struct tt_map *settled = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL); /* the other sources */
    struct tt_view view = {.item = NULL};
    int r = TT_OK;
    for (struct orphan **link = &run->orphans, *orphan; r == TT_OK && (orphan = *link) != NULL;) {
        const struct tt_item *source = orphan->source;
        bool is_settled = source == NULL || tt_map_get(settled, source->key) != NULL;
        if (!is_settled && view.item != source) {
            r = tt_pass_peek(run->pass, source, &view, err);
        }
        if (r == TT_OK && !is_settled &&
            tt_view_has_finalizer(&view, TT_PLACED_RETENTION_FINALIZER)) {
            *link = orphan->next;
            tt_pass_requeue_after(run->pass, PLACEMENT_RETENTION_POLL_MS);
            continue;
        }
        if (!is_settled) {
            TT_IGNORE(tt_map_set(settled, source->key, run, NULL)); /* only a cache */
        }
        link = &orphan->next;
    }
    tt_map_free(settled);
    return r;
}

int placement_sweep(struct placement_pass *run, struct tt_err *err)
{
    int r = sweep(run, err);
    for (size_t i = 0; r == TT_OK && i < run->rows.sites.count; i++) {
        r = evaluate_hold(run, i, err);
    }
    for (struct orphan **link = &run->orphans, *orphan; (orphan = *link) != NULL;) {
        if (orphan->is_exempt ? orphan->hold->is_held : orphan->hold->is_withdrawal_held) {
            *link = orphan->next;
        } else {
            link = &orphan->next;
        }
    }
    return r == TT_OK ? postpone_for_retention(run, err) : r;
}
