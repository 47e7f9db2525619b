/* Copies the retention settings of an object with TT_PLACED_RETENTION_FINALIZER into its
 * Deliveries, and then removes the finalizer (ADR 0864). It changes nothing else in a Delivery, so
 * it ignores pauses, waves, holds and invalid Placements. The key is NAMESPACE/GROUP/RESOURCE/NAME.
 *
 * Failure: the finalizer stays, and the Placement controller postpones the object's withdrawal. */
#include "model/kinds/site/retention.h"
#include "model/object/strategy.h"
#include "model/stack/graph.h"
#include "reconciler/engine/controller.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/sites/delivery_write.h"
#include "reconciler/sites/expand_stack.h"
#include "reconciler/sites/indirect.h"
#include "reconciler/sites/manifest.h"
#include "reconciler/sites/sites.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 32 << 20 };

struct retention {
    struct tt_pass *pass;     /* borrowed */
    struct tt_view source;    /* the object with the finalizer */
    yyjson_mut_val *manifest; /* of `source` */
    struct tt_arena *scratch; /* owned; holds one Delivery's manifest */
    struct tt_map *expanded;  /* owned; a Stack's manifests by Delivery name; NULL: not yet known */
    const char *prefix;       /* of the names of the Deliveries that can belong to `source` */
    bool has_tenants;         /* of the namespace */
};

static void retention_observe(struct tt_controller *base, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct tt_str finalizers = TT_STR("finalizers");
    (void)base; /* has no state */
    if (tt_observe_metadata(observer, change->item, &finalizers, 1) != 0 &&
        tt_observe_contains(observer, change->item, TT_PLACED_RETENTION_FINALIZER)) {
        TT_AUTO_FREE char *key =
            tt_xasprintf("%.*s/%.*s/%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->group),
                         TT_STR_ARG(ref->resource), TT_STR_ARG(ref->name));
        tt_observe_add(observer, tt_str_c(key), 0);
    }
}

/* Fills retention->expanded. A Stack that cannot be expanded without overrides has no entries. */
static int expand(struct retention *retention, struct tt_err *err)
{
    struct tt_pass *pass = retention->pass;
    const struct placement_input input = {
        .arena = pass->arena, .doc = tt_json_new(pass->arena), .kinds = pass->kinds};
    struct expansion expansion;
    size_t work = 0;
    retention->expanded = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    if (input.doc == NULL) {
        return TT_TOO_LARGE(err, "the Stack");
    }
    if (expand_stack(&input, retention->manifest, &work, &expansion, NULL) != TT_OK) {
        return TT_OK;
    }
    int r = TT_OK;
    for (const struct expanded *item = expansion.first; r == TT_OK && item != NULL;
         item = item->next) {
        char name[TT_PLACED_NAME_SIZE];
        tt_delivery_name(pass->ns, item->type, tt_json_get_str(item->source, "metadata.name"),
                         name);
        r = tt_map_set(retention->expanded, tt_str_c(name), item->manifest, err);
    }
    return r;
}

/* Adds the retention settings to `object`, a delivered manifest that belongs to an expanded Stack.
 * The Stack's policy also covers objects that only overrides or earlier versions have, unless a
 * tenant, who may have no permissions for those, could have set it. */
static bool retain_expanded(const struct retention *retention, struct tt_str delivery,
                            yyjson_mut_doc *doc, yyjson_mut_val *object)
{
    yyjson_mut_val *from = tt_map_get(retention->expanded, delivery);
    bool retains_all =
        !retention->has_tenants &&
        tt_str_eq_c(tt_view_str(&retention->source, "spec.deletionPolicy"), "Retain");
    return tt_placed_copy_retention(from, doc, object) &&
           (!retains_all || tt_placed_retain(doc, object));
}

/* Reports whether the hub has authorized the retention for the delivered manifest. A tenant's edit
 * of a Stack was authorized only for the objects of the hub's spec. */
static bool is_authorized(const struct retention *retention, yyjson_mut_val *object)
{
    return !retention->has_tenants || !tt_str_eq_c(tt_json_mut_get_str(object, "kind"), "Stack") ||
           tt_json_equal(yyjson_mut_obj_get(object, "spec"),
                         yyjson_mut_obj_get(retention->manifest, "spec"));
}

static int update_delivery(struct retention *retention, const struct tt_view *view,
                           struct tt_err *err)
{
    yyjson_val *delivered = tt_json_get(view->root, "spec.object");
    bool is_expanded = indirect_expanded_stack(view->root).len > 0;
    int r = is_expanded && retention->expanded == NULL ? expand(retention, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    tt_arena_reset(retention->scratch);
    tt_arena_hold_secret(retention->scratch);
    yyjson_mut_doc *doc = tt_json_new(retention->scratch);
    yyjson_mut_val *object = yyjson_val_mut_copy(doc, delivered);
    if (object == NULL ||
        !(is_expanded ? retain_expanded(retention, view->ref.name, doc, object)
                      : tt_placed_copy_retention(retention->manifest, doc, object))) {
        return TT_TOO_LARGE(err, "the Delivery");
    }
    if (placement_is_same_text(delivered, object) || !is_authorized(retention, object)) {
        return TT_OK;
    }
    struct tt_object delivery;
    r = tt_pass_edit(retention->pass, view, &delivery, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set(delivery.doc, delivery.root, "spec.object",
                       tt_json_copy(delivery.doc, object))
               ? delivery_update(retention->pass, view, &delivery, err)
               : TT_TOO_LARGE(err, "the Delivery");
}

/* Updates the Delivery if it belongs to the source and has not been withdrawn. */
static int visit_delivery(struct retention *retention, const struct tt_item *item,
                          struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_peek(retention->pass, item, &view, err);
    if (r != TT_OK || view.root == NULL || yyjson_is_true(tt_json_get(view.root, "spec.remove"))) {
        return r;
    }
    const struct tt_item *source = indirect_source_of(retention->pass, view.root);
    return source != NULL && tt_str_eq(source->key, retention->source.item->key)
               ? update_delivery(retention, &view, err)
               : TT_OK;
}

static int visit_site(struct retention *retention, struct tt_str site, struct tt_err *err)
{
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(site));
    const struct tt_object_ref all = {
        .group = TT_STR("site.tutti.dev"), .resource = TT_STR("deliveries"), .ns = tt_str_c(ns)};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item;
    tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &all, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_c(&from, retention->prefix);
    tt_key_prefix_end(tt_buf_view(&from), &to);
    r = tt_scan_new(retention->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        r = visit_delivery(retention, item, err);
    }
    return r;
}

static int update_deliveries(struct retention *retention, const struct tt_kind *kind,
                             struct tt_err *err)
{
    struct tt_pass *pass = retention->pass;
    TT_AUTO(tt_arena) lists = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    struct placement_objects sites;
    char type[TT_PLACED_NAME_SIZE], name[TT_PLACED_NAME_SIZE];
    tt_placed_type(kind->group, kind->plural, type);
    tt_delivery_name(pass->ns, type, retention->source.ref.name, name);
    retention->prefix = tt_kind_is_stack(kind)
                            ? tt_arena_printf(pass->arena, "%.*s.", TT_STR_ARG(pass->ns))
                            : tt_arena_printf(pass->arena, "%s", name);
    retention->manifest =
        doc != NULL ? placement_manifest(doc, retention->source.root, false) : NULL;
    if (retention->prefix == NULL || retention->manifest == NULL) {
        return TT_TOO_LARGE(err, "the object");
    }
    int r = placement_read_sites(pass, lists, &sites, err);
    for (size_t i = 0; r == TT_OK && i < sites.count; i++) {
        r = visit_site(retention, sites.views[i].ref.name, err);
    }
    return r;
}

static int retention_reconcile(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                               struct tt_err *err)
{
    struct retention retention = {.pass = pass};
    struct tt_object_ref ref = {.name = key};
    struct tt_object object;
    (void)base; /* has no state */
    if (!tt_str_cut(&ref.name, '/', &ref.ns) || !tt_str_cut(&ref.name, '/', &ref.group) ||
        !tt_str_cut(&ref.name, '/', &ref.resource)) {
        return TT_OK;
    }
    pass->ns = ref.ns;
    int r = tt_pass_get(pass, &ref, &retention.source, err);
    if (r != TT_OK || retention.source.root == NULL ||
        !tt_view_has_finalizer(&retention.source, TT_PLACED_RETENTION_FINALIZER)) {
        return r;
    }
    r = tt_pass_edit(pass, &retention.source, &object, err);
    if (r != TT_OK) {
        return r;
    }
    pass->is_essential = pass->is_teardown = true; /* a deletion may wait for the finalizer */
    retention.has_tenants = tt_pass_has_tenants(pass, ref.ns);
    retention.scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    r = update_deliveries(&retention, object.kind, err);
    tt_map_free(retention.expanded);
    tt_arena_free(retention.scratch);
    return r == TT_OK ? tt_pass_remove_finalizer(pass, &retention.source, &object,
                                                 TT_PLACED_RETENTION_FINALIZER, err)
                      : r;
}

static const struct tt_controller declaration = {
    .name = "placed-retention",
    .component = "placement-controller",
    .observe = retention_observe,
    .reconcile = retention_reconcile,
};

struct tt_controller *tt_placed_retention_controller_new(void)
{
    return tt_controller_new(&declaration);
}
