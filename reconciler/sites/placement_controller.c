/* Which changes make which namespaces plan what they place: those of what is placed, its own; those
 * of a site, all that have Placements. */
#include "base/intmath.h"
#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"
#include "reconciler/sites/placement_reconcile.h"
#include "reconciler/sites/sites.h"

enum {
    PLACEMENTS_MAX = 1 << 16,
    SIGN_SIZE_MAX = 64 << 10,
    GATHER_MS = 500, /* what sites say comes in many pieces, and each plan looks at all */
    PAUSE_MS_MAX = 50,
};
#define GROUP "site.tutti.dev"
#define ALL   TT_STR("*") /* term of the index: no namespace is called so */

struct placement_controller {
    struct tt_controller base; /* what the engine sees; freed with it */
    /* Owned: from a namespace to its Placements, and from ALL to "namespace/name" of each. */
    struct tt_index *placements;
    struct placement_memory memory; /* `settled` is owned */
    uint64_t pause_ms;              /* how long a change waits for others to come with it */
};

static void wake(void *ctx, struct tt_str key)
{
    struct tt_str ns, name;
    if (tt_object_key_split(key, &ns, &name)) {
        tt_observe_add(ctx, ns, 0);
    }
}

static void see(void *ctx, struct tt_str key)
{
    (void)key; /* that there is one is enough */
    *(bool *)ctx = true;
}

/* What of a Site counts here: its labels, what was confirmed, and whether it is heard. */
static void sign(struct tt_observer *observer, const struct tt_item *item, struct tt_buf *buf)
{
    struct tt_view view;
    tt_buf_init(buf, SIGN_SIZE_MAX);
    if (tt_observe_view(observer, item, &view)) {
        yyjson_val *labels = tt_json_get(view.root, "metadata.labels");
        yyjson_val *marks = tt_json_get(view.root, "metadata.annotations");
        tt_buf_c(buf, tt_view_is_deleting(&view)                     ? "-"
                      : tt_view_condition_true(&view, "Ready", NULL) ? "+"
                                                                     : "?");
        if (labels != NULL) {
            tt_json_write(buf, labels);
        }
        if (marks != NULL) {
            tt_json_write(buf, marks);
        }
    }
}

static bool is_another_site(const struct tt_change *change, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf now;
    TT_AUTO_BUF struct tt_buf before;
    sign(observer, change->item, &now);
    sign(observer, change->prev, &before);
    return !tt_str_eq(tt_buf_view(&now), tt_buf_view(&before));
}

/* What it is like is told by the plan itself, which need not look at that again at once. */
static bool is_another_wish(const struct tt_change *change, struct tt_observer *observer)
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
    tt_observe_add(observer, ref->ns, is_another_wish(change, observer) ? 0 : GATHER_MS);
}

/* The Delivery's name begins with the namespace that it comes from. What the site is to do is not
 * waited for here: only Placements' status, the next wave and the end of a Delivery are. */
static void observe_delivery(struct placement_controller *self, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (change->item == NULL && change->prev != NULL) {
        settled_forget(self->memory.settled, change->prev->key);
    }
    struct tt_str rest = ref->name, ns;
    if (tt_str_cut(&rest, '.', &ns) && ns.len > 0 && rest.len > 0) {
        tt_observe_add(observer, ns, GATHER_MS);
    }
}

static void placement_observe(struct tt_controller *base, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    const struct tt_placed *placed = tt_placed_plural(ref->resource);
    bool is_ours = tt_str_eq_c(ref->group, GROUP), is_placed = false;
    if (is_ours && tt_str_eq_c(ref->resource, "placements")) {
        observe_placement(self, change, ref, observer);
    } else if (is_ours && tt_str_eq_c(ref->resource, "deliveries")) {
        observe_delivery(self, change, ref, observer);
    } else if ((is_ours && tt_str_eq_c(ref->resource, "sites") &&
                is_another_site(change, observer)) ||
               (tt_str_eq_c(ref->resource, "namespaces") &&
                tt_str_starts(ref->name, TT_STR(TT_SITE_NAMESPACE)))) {
        tt_index_each(self->placements, ALL, wake, observer);
    } else if (placed != NULL && tt_str_eq_c(ref->group, placed->group)) {
        tt_index_each(self->placements, ref->ns, see, &is_placed);
        if (is_placed) {
            tt_observe_add(observer, ref->ns, self->pause_ms);
        }
    }
}

/* Time in which no server ran, or another led, is not held against a site. */
static int reconcile_namespace(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                               struct tt_err *err)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    struct placement_memory *memory = &self->memory;
    memory->since_ms = memory->since_ms > 0 ? memory->since_ms : pass->now_ms;
    int r = placement_reconcile(memory, pass, key, err);
    /* Behind a change of many sites others often follow: they reach each site together, and cost it
     * one commit. The last plan of a series has only its end to tell. */
    self->pause_ms = tt_u64_min(pass->write_count, PAUSE_MS_MAX);
    return r;
}

static void remember(struct placement_controller *self)
{
    self->placements = tt_index_new("Placements", PLACEMENTS_MAX);
    self->memory = (struct placement_memory){.settled = settled_new()};
}

static void forget(struct placement_controller *self)
{
    tt_index_free(self->placements);
    settled_free(self->memory.settled);
}

static void placement_reset(struct tt_controller *base)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    forget(self);
    remember(self);
}

static void placement_free(struct tt_controller *base)
{
    struct placement_controller *self = TT_CONTAINER_OF(base, struct placement_controller, base);
    forget(self);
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
    remember(self);
    return &self->base;
}
