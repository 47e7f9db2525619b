/* The Placement controller's watches. A change to a placed object enqueues its namespace, and a
 * change to a Site enqueues every namespace that has Placements. */
#include "base/intmath.h"
#include "base/map.h"
#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"
#include "reconciler/sites/hold.h"
#include "reconciler/sites/placement_reconcile.h"
#include "reconciler/sites/sites.h"

enum {
    PLACEMENTS_MAX = 1 << 20,
    SIGNATURE_SIZE_MAX = 64 << 10,
    FOREIGN_RBAC_MS = 30000,
    BATCH_MS = 500, /* batches site reports: each pass checks everything */
    DELAY_MS_MAX = 50,
    TYPES_MAX = 8192,
};
#define GROUP "site.tutti.dev"
#define ALL   TT_STR("*") /* index key that no namespace can have */

enum { CLOCK_STEP_MS = 5000 }; /* well below the minimum of spec.failover.afterSeconds */

struct placement_controller {
    struct tt_controller base; /* the embedded engine controller */
    /* Owned. Maps a namespace to its Placements, and ALL to the "namespace/name" of every
     * Placement. */
    struct tt_index *placements;
    struct placement_cache cache; /* `settled` is owned */
    uint64_t delay_ms;            /* delay for batching changes */
    int64_t clock_offset_ms;      /* the wall clock minus the monotonic one, at the last pass */
    uint64_t term; /* of the last pass; a new listing in that term keeps cache.since_ms */
};

static void enqueue_namespace(void *ctx, struct tt_str key)
{
    struct tt_str ns, name;
    if (tt_object_key_split(key, &ns, &name)) {
        tt_observe_namespace(ctx, ns, 0);
    }
}

/* Writes the parts of a Site that affect placement: its readiness, labels and annotations
 * (confirmations). */
static void write_signature(struct tt_observer *observer, const struct tt_item *item,
                            struct tt_buf *buf)
{
    struct tt_view view;
    tt_buf_init(buf, SIGNATURE_SIZE_MAX);
    if (tt_observe_view(observer, item, &view)) {
        yyjson_val *labels = tt_json_get(view.root, "metadata.labels");
        yyjson_val *annotations = tt_json_get(view.root, "metadata.annotations");
        tt_buf_c(buf, tt_view_is_deleting(&view)                     ? "-"
                      : tt_view_condition_true(&view, "Ready", NULL) ? "+"
                                                                     : "?");
        if (labels != NULL) {
            tt_json_write(buf, labels);
        }
        if (annotations != NULL) {
            tt_json_write(buf, annotations);
        }
    }
}

static bool has_site_changed(const struct tt_change *change, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf now;
    TT_AUTO_BUF struct tt_buf before;
    write_signature(observer, change->item, &now);
    write_signature(observer, change->prev, &before);
    return !tt_str_eq(tt_buf_view(&now), tt_buf_view(&before));
}

/* Enqueues the namespaces that a Site has confirmations for. They may have no Placement left. */
static void observe_confirmations(const struct tt_item *site, struct tt_observer *observer)
{
    struct tt_view view;
    yyjson_val *key, *value;
    size_t index, count;
    if (!tt_observe_view(observer, site, &view)) {
        return;
    }
    yyjson_obj_foreach(tt_json_get(view.root, "metadata.annotations"), index, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        if (tt_str_starts(name, TT_STR(HOLD_CONFIRM))) {
            tt_observe_namespace(observer, tt_str_skip(name, strlen(HOLD_CONFIRM)), 0);
        }
    }
}

/* Reports whether the spec or the deletion state has changed. Status changes come from this
 * controller and need no immediate pass. */
static bool has_spec_changed(const struct tt_change *change, struct tt_observer *observer)
{
    struct tt_view now, before;
    return !tt_observe_view(observer, change->item, &now) ||
           !tt_observe_view(observer, change->prev, &before) ||
           !tt_view_has_same(&now, &before, "spec") ||
           tt_view_is_deleting(&now) != tt_view_is_deleting(&before);
}

static void observe_placement(struct placement_controller *self, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&key, "%.*s/%.*s", TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
    if (change->item != NULL) {
        tt_index_add(self->placements, ref->ns, ref->name);
        tt_index_add(self->placements, ALL, tt_buf_view(&key));
    } else {
        tt_index_remove(self->placements, ref->ns, ref->name);
        tt_index_remove(self->placements, ALL, tt_buf_view(&key));
    }
    tt_observe_namespace(observer, ref->ns, has_spec_changed(change, observer) ? 0 : BATCH_MS);
}

/* Enqueues the source namespace, which prefixes the Delivery's name. The delay affects only
 * Placement status, the next wave and the deletion of Deliveries, not the site's work. */
static void observe_delivery(struct placement_controller *self, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (change->item == NULL && change->prev != NULL) {
        settled_remove(self->cache.settled, change->prev->key);
    }
    struct tt_str rest = ref->name, ns;
    if (tt_str_cut(&rest, '.', &ns) && ns.len > 0 && rest.len > 0) {
        tt_observe_namespace(observer, ns, BATCH_MS);
    }
}

/* Events are never placed. A pass records some, which would start the next pass. */
static bool is_placed(const struct placement_controller *self, const struct tt_object_ref *ref)
{
    char type[TT_PLACED_NAME_SIZE];
    if (tt_placed_resource(ref->group, ref->resource) != NULL) {
        return true;
    }
    tt_placed_type(ref->group, ref->resource, type);
    return strcmp(type, "events") != 0 && tt_map_get(self->cache.types, tt_str_c(type)) != NULL;
}

/* Reports whether the object may be placed, or its deletion may release a held withdrawal. In the
 * second case, no Placement may be left that lists its kind. */
static bool affects_deliveries(const struct placement_controller *self,
                               const struct tt_change *change, const struct tt_object_ref *ref)
{
    if (tt_map_get(self->cache.held, ref->ns) != NULL) {
        return is_placed(self, ref) || (change->item == NULL && ref->group.len > 0);
    }
    return tt_index_count(self->placements, ref->ns) > 0 && is_placed(self, ref);
}

/* Enqueues the Placements of `ns` soon, and the others late, because a tenant can repeat this. */
static void observe_revocation(const struct placement_controller *self, struct tt_str ns,
                               struct tt_observer *observer)
{
    tt_observe_each(observer, self->placements, ALL, enqueue_namespace, FOREIGN_RBAC_MS);
    if (tt_index_count(self->placements, ns) > 0) {
        tt_observe_namespace(observer, ns, BATCH_MS);
    }
}

/* Handles a site's Namespace, or one with Placements or a hold, whose tenants may have changed. */
static void observe_namespace(const struct placement_controller *self, struct tt_str name,
                              struct tt_observer *observer)
{
    if (tt_str_starts(name, TT_STR(TT_SITE_NAMESPACE))) {
        tt_observe_each(observer, self->placements, ALL, enqueue_namespace, 0);
    } else if (tt_index_count(self->placements, name) > 0 ||
               tt_map_get(self->cache.held, name) != NULL) {
        tt_observe_namespace(observer, name, BATCH_MS);
    }
}

static void placement_observe(struct tt_controller *base, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    bool is_site_group = tt_str_eq_c(ref->group, GROUP);
    if (is_site_group && tt_str_eq_c(ref->resource, "placements")) {
        observe_placement(self, change, ref, observer);
    } else if (is_site_group && tt_str_eq_c(ref->resource, "deliveries")) {
        observe_delivery(self, change, ref, observer);
    } else if (is_site_group && tt_str_eq_c(ref->resource, "sites") &&
               has_site_changed(change, observer)) {
        tt_observe_each(observer, self->placements, ALL, enqueue_namespace, 0);
        observe_confirmations(change->item, observer);
    } else if (tt_str_eq_c(ref->resource, "namespaces") && ref->group.len == 0) {
        observe_namespace(self, ref->name, observer);
    } else if (tt_predicate_revokes(change, ref, observer) ||
               tt_str_eq_c(ref->resource, "customresourcedefinitions")) {
        tt_observe_each(observer, self->placements, ALL, enqueue_namespace, BATCH_MS);
    } else if (tt_predicate_revokes_locally(change, ref, observer)) {
        observe_revocation(self, ref->ns, observer);
    } else if (affects_deliveries(self, change, ref)) {
        tt_observe_namespace(observer, ref->ns, self->delay_ms);
    }
}

/* Time before this server became the leader, or before a suspension or a step of its wall clock,
 * does not count toward a site's unreachability. */
static int reconcile_namespace(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                               struct tt_err *err)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    struct placement_cache *cache = &self->cache;
    int64_t offset_ms = (int64_t)pass->wall_ms - (int64_t)pass->monotonic_ms;
    int64_t step_ms = offset_ms - self->clock_offset_ms;
    if (cache->since_ms == 0 || pass->term != self->term || step_ms > CLOCK_STEP_MS ||
        step_ms < -CLOCK_STEP_MS) {
        cache->since_ms = pass->wall_ms;
    }
    self->term = pass->term;
    self->clock_offset_ms = offset_ms;
    (void)tt_str_cut(&key, '/', &pass->ns); /* the key is "<namespace>/" */
    int r = placement_reconcile(cache, pass, pass->ns, err);
    /* A change to many sites is often followed by others. Delaying those lets each site apply them
     * in one commit. The last pass of a series writes little, which shortens the delay again. */
    self->delay_ms = tt_u64_min(pass->write_count, DELAY_MS_MAX);
    return r;
}

static void init_caches(struct placement_controller *self)
{
    self->placements = tt_index_new("Placements", PLACEMENTS_MAX);
    self->cache = (struct placement_cache){.since_ms = self->cache.since_ms,
                                           .settled = settled_new(),
                                           .held = tt_map_new(PLACEMENTS_MAX, NULL),
                                           .types = tt_map_new(TYPES_MAX, NULL)};
}

static void free_caches(struct placement_controller *self)
{
    tt_index_free(self->placements);
    settled_free(self->cache.settled);
    tt_map_free(self->cache.held);
    tt_map_free(self->cache.types);
    tt_rbac_unref(self->cache.rbac);
}

static void placement_reset(struct tt_controller *base)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    free_caches(self);
    init_caches(self);
}

static void placement_free(struct tt_controller *base)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    free_caches(self);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "placement",
    .component = "placement-controller",
    .observe = placement_observe,
    .reconcile = reconcile_namespace,
    .reset = placement_reset,
    .free = placement_free,
};

struct tt_controller *tt_placement_controller_new(void)
{
    struct placement_controller *self = TT_NEW(struct placement_controller);
    tt_controller_init(&self->base, &declaration);
    init_caches(self);
    return &self->base;
}
