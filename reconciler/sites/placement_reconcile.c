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
 * every Placement there report the cause. Unreachable sites are still reported. */
#include "reconciler/sites/placement_reconcile.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "model/object/strategy.h"
#include "model/stack/inventory.h"
#include "reconciler/sites/hold.h"
#include "reconciler/sites/placement_read.h"
#include "reconciler/sites/tally.h"
#include "reconciler/sites/unreachable.h"

enum {
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 32 << 20,
};
#define GROUP "site.tutti.dev"
/* Prefix of the Site annotation, completed by a namespace, that holds the confirmed checksum. */
#define CONFIRM "confirm.site.tutti.dev/"

/* A Delivery that is no longer desired and not yet withdrawn. */
struct orphan {
    struct orphan *next;
    const struct hold *hold; /* of its site */
    struct tt_view view;     /* the Delivery */
};
/* Identifies a binding's Delivery. */
struct place {
    struct tt_object_ref ref; /* in the arena */
    struct tt_str key;        /* the store key; in the arena */
};
enum found {
    FOUND_NOTHING = 0, /* not compared yet */
    FOUND_TOLD,        /* up to date, or nothing to deliver */
    FOUND_CHANGED,     /* must be written */
};
struct placement_plan {
    struct tt_pass *pass;       /* borrowed */
    struct tt_str ns;           /* the key; borrowed */
    struct lost_clock clock;    /* for site reachability */
    struct placement_rows rows; /* the stored objects */
    yyjson_mut_doc *doc;        /* holds the workloads' manifests */
    struct tt_arena *scratch;   /* owned; holds one dependency's manifest */
    /* Owned. Holds large, mostly empty lists. The pass's arena is wiped at its end, which would
     * touch their unused pages. */
    struct tt_arena *lists;
    struct placement_wishes wishes; /* the desired state */
    struct place *places;           /* by binding */
    struct settled *settled;        /* borrowed; bindings that can be skipped */
    size_t turn;                    /* cursor; from cursor_end on, all were visited */
    struct tally *tallies;          /* by Placement */
    enum found *found;              /* by binding */
    struct hold *holds;             /* by site */
    struct tt_map *holds_by_site;   /* owned; holds by site name */
    struct tt_map *returned;        /* owned; Deliveries whose site is failing back */
    struct orphan *orphans;         /* in the arena */
    const char *held;               /* message of a held change, or NULL; in the arena */
};

/* ---- reading ---- */

static struct tt_object_ref delivery_ref(const struct placement_plan *plan, struct tt_str site,
                                         const char *name)
{
    const char *ns = tt_arena_printf(plan->pass->arena, TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(site));
    return (struct tt_object_ref){.group = TT_STR(GROUP),
                                  .resource = TT_STR("deliveries"),
                                  .ns = tt_str_c(ns),
                                  .name = tt_str_c(name)};
}

/* Reads an object into a view that is valid until the next peek, because all Deliveries may not fit
 * in a pass. */
static int peek_key(struct placement_plan *plan, struct tt_str key, struct tt_view *ret_view,
                    struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(plan->pass->version, key);
    *ret_view = (struct tt_view){.item = NULL};
    return item != NULL ? tt_pass_peek(plan->pass, item, ret_view, err) : TT_OK;
}

static int peek(struct placement_plan *plan, const struct tt_object_ref *ref,
                struct tt_view *ret_view, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    return r == TT_OK ? peek_key(plan, tt_buf_view(&key), ret_view, err) : r;
}

/* Reads an object's Delivery for a site. The view is valid until the next peek. */
static int peek_told(struct placement_plan *plan, yyjson_val *site, const char *plural,
                     struct tt_str name, struct tt_view *ret_delivery)
{
    const char *full = tt_arena_printf(plan->pass->arena, "%.*s.%s.%.*s", TT_STR_ARG(plan->ns),
                                       plural, TT_STR_ARG(name));
    const struct tt_object_ref ref =
        delivery_ref(plan, tt_json_get_str(site, "metadata.name"), full);
    int r = full != NULL && ref.ns.len > 0 ? peek(plan, &ref, ret_delivery, NULL) : TT_ETOOLARGE;
    return r == TT_OK && ret_delivery->item != NULL && ret_delivery->root == NULL
               ? TT_EUNAVAILABLE /* its state at the site is unknown */
               : r;
}

static int stand(void *ctx, yyjson_val *placement, yyjson_val *site, yyjson_val *work,
                 struct placement_standing *ret_standing)
{
    struct placement_plan *plan = ctx;
    const struct tt_placed *placed =
        tt_placed_kind(tt_json_get_str(work, "apiVersion"), tt_json_get_str(work, "kind"));
    struct tt_view delivery;
    int r =
        peek_told(plan, site, placed->plural, tt_json_get_str(work, "metadata.name"), &delivery);
    if (r == TT_OK) {
        uint64_t again_ms = lost_judge(placement, site, delivery.root, &plan->clock, ret_standing);
        bool is_first =
            plan->pass->requeue_after_ms == 0 || again_ms < plan->pass->requeue_after_ms;
        plan->pass->requeue_after_ms =
            again_ms > 0 && is_first ? again_ms : plan->pass->requeue_after_ms;
    }
    return r;
}

static int told_secret(void *ctx, yyjson_val *site, struct tt_str function,
                       struct tt_str *ret_secret)
{
    struct placement_plan *plan = ctx;
    struct tt_view delivery;
    int r = peek_told(plan, site, "functions", function, &delivery);
    if (r != TT_OK || yyjson_is_true(tt_json_get(delivery.root, "spec.remove"))) {
        return r;
    }
    struct tt_str name = tt_json_get_str(delivery.root, "spec.object.spec.secret");
    if (name.len == 0) {
        return TT_OK;
    }
    const char *kept = tt_arena_strndup(plan->pass->arena, name.ptr, name.len);
    *ret_secret = tt_str(kept, name.len);
    return kept != NULL ? TT_OK : TT_ETOOLARGE;
}

static int decide(struct placement_plan *plan, struct tt_err *err)
{
    plan->doc = tt_json_new(plan->pass->arena);
    if (plan->doc == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    const struct placement_input input = {
        .arena = plan->pass->arena,
        .lists = plan->lists,
        .doc = plan->doc,
        .kinds = plan->pass->kinds,
        .sites = {plan->rows.sites.items, plan->rows.sites.count},
        .placements = {plan->rows.placements.items, plan->rows.placements.count},
        .works = {plan->rows.works.items, plan->rows.works.count},
        .functions = {plan->rows.functions.items, plan->rows.functions.count},
        .stand = stand,
        .told_secret = told_secret,
        .ctx = plan};
    int r = placement_decide(&input, &plan->wishes, err);
    if (r != TT_OK && plan->wishes.followed < plan->rows.placements.count) {
        tt_pass_event(plan->pass, &plan->rows.placements.views[plan->wishes.followed],
                      TT_EVENT_WARNING, "PlacementFailed", "%s", tt_err_cause(err));
    }
    return r;
}

/* ---- desired Deliveries ---- */

/* Reports whether the Secret holds a credential of this cluster, which is useless at a site. */
static bool is_identity(yyjson_val *secret)
{
    struct tt_str type = tt_json_get_str(secret, "type");
    return tt_str_eq_c(type, "kubernetes.io/service-account-token") ||
           tt_str_eq_c(type, "tutti.dev/access-key");
}

/* Returns the reference of the hub object that the binding copies. */
static struct tt_object_ref source_ref(const struct placement_plan *plan,
                                       const struct placement_wish *wish)
{
    const struct tt_placed *placed = tt_placed_plural(tt_str_c(wish->resource));
    return (struct tt_object_ref){.group = tt_str_c(placed->group),
                                  .resource = tt_str_c(wish->resource),
                                  .ns = plan->ns,
                                  .name = wish->name};
}

/* Reports whether the object belongs to a Stack that is delivered to the same site and will create
 * it there. */
static bool is_made_there(const struct placement_plan *plan, const struct placement_wish *wish,
                          yyjson_val *object)
{
    struct tt_str name = tt_stack_mark(object), ns;
    bool may_be = plan->wishes.has_stacks && tt_str_cut(&name, '/', &ns), is = false;
    for (size_t i = 0; may_be && !is && i < plan->wishes.count; i++) {
        const struct placement_wish *other = &plan->wishes.items[i];
        is = strcmp(other->resource, "stacks") == 0 && tt_str_eq(other->name, name) &&
             tt_str_eq(other->site, wish->site);
    }
    return is;
}

/* Finds the binding's manifest, valid until the next call. *ret_object is NULL if there is nothing
 * to deliver. */
static int find_object(struct placement_plan *plan, const struct placement_wish *wish,
                       yyjson_mut_val **ret_object, struct tt_err *err)
{
    const struct tt_object_ref ref = source_ref(plan, wish);
    struct tt_view view;
    *ret_object = wish->object;
    if (wish->object != NULL) {
        return TT_OK;
    }
    int r = peek(plan, &ref, &view, err);
    if (r != TT_OK || view.root == NULL || tt_view_is_deleting(&view) || is_identity(view.root) ||
        is_made_there(plan, wish, view.root)) {
        return r;
    }
    tt_arena_reset(plan->scratch);
    yyjson_mut_doc *doc = tt_json_new(plan->scratch);
    *ret_object = doc != NULL ? placement_manifest(doc, view.root) : NULL;
    return *ret_object != NULL ? TT_OK : TT_TOO_LARGE(err, "the namespace's placement data");
}

/* A binding's desired and stored Delivery, valid until the next one is loaded. */
struct delivery {
    struct tt_object_ref ref; /* of the Delivery */
    struct tt_view view;      /* item is NULL if it does not exist yet */
    yyjson_mut_val *object;   /* the desired manifest; NULL: nothing to deliver */
};

/* Returns the site-controlled fields, or NULL. */
static yyjson_val *local_of(const struct placement_plan *plan, const struct placement_wish *wish)
{
    return wish->object != NULL
               ? tt_json_get(plan->rows.placements.items[wish->placement], "spec.local")
               : NULL;
}

static int create(struct placement_plan *plan, const struct placement_wish *wish,
                  const struct delivery *delivery, struct tt_err *err)
{
    const struct tt_object_ref *ref = &delivery->ref;
    const struct tt_kind *kind =
        tt_kinds_kind(plan->pass->kinds, TT_STR(GROUP "/v1"), TT_STR("Delivery"));
    yyjson_mut_doc *doc = tt_json_new(plan->pass->arena);
    yyjson_mut_val *copy = doc != NULL ? tt_json_copy(doc, delivery->object) : NULL;
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %}, spec: {object: %, local: %?}}", TT_IN(ref->name),
                      TT_IN(copy), TT_IN(local_of(plan, wish)));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(plan->pass, kind, ref->ns, doc, err);
}

/* Compares serialized manifests; equal manifests serialize identically. */
static bool is_same_text(yyjson_val *stored, yyjson_mut_val *wanted)
{
    TT_AUTO_BUF struct tt_buf before;
    TT_AUTO_BUF struct tt_buf now;
    tt_buf_init(&before, TT_OBJECT_GROWN_MAX);
    tt_buf_init(&now, TT_OBJECT_GROWN_MAX);
    if (stored == NULL || wanted == NULL) {
        return false;
    }
    tt_json_write(&before, stored);
    tt_json_mut_write(&now, wanted);
    return tt_buf_ok(&before) && tt_buf_ok(&now) &&
           tt_str_eq(tt_buf_view(&before), tt_buf_view(&now));
}

/* Reports whether the workload has failed over. A returning site sees spec.moved and reports its
 * state. */
static bool is_moved(const struct placement_wish *wish)
{
    return wish->is_lost && wish->object != NULL;
}

/* Reports whether the Delivery already matches the binding. */
static bool is_told_of(const struct placement_plan *plan, const struct tt_view *view,
                       const struct placement_wish *wish, yyjson_mut_val *wanted)
{
    yyjson_val *local = local_of(plan, wish), *told = tt_json_get(view->root, "spec.local");
    return tt_json_get(view->root, "spec.remove") == NULL &&
           (local == told || yyjson_equals(local, told)) &&
           yyjson_is_true(tt_json_get(view->root, "spec.moved")) == is_moved(wish) &&
           is_same_text(tt_json_get(view->root, "spec.object"), wanted);
}

/* Records an Event on the Placement for a failover or failback. */
static void note_move(struct placement_plan *plan, const struct placement_wish *wish,
                      const struct tt_view *delivery)
{
    bool was_moved = yyjson_is_true(tt_json_get(delivery->root, "spec.moved"));
    bool is_refused = tt_str_eq_c(tt_view_str(delivery, "status.state"), "Refused");
    const struct tt_view *placement = &plan->rows.placements.views[wish->placement];
    if (is_moved(wish) && !was_moved) {
        tt_pass_event(plan->pass, placement, TT_EVENT_WARNING, "SiteLost",
                      "%.*s %s: its share of %.*s fails over to the other sites", TT_STR_ARG(wish->site),
                      is_refused ? "refuses" : "is unreachable", TT_STR_ARG(wish->name));
    } else if (was_moved && !is_moved(wish)) {
        tt_pass_event(plan->pass, placement, TT_EVENT_NORMAL, "SiteRecovered",
                      "%.*s has recovered and runs its share of %.*s again", TT_STR_ARG(wish->site),
                      TT_STR_ARG(wish->name));
    }
}

static int update(struct placement_plan *plan, const struct placement_wish *wish,
                  const struct delivery *delivery, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, &delivery->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc *doc = object.doc;
    note_move(plan, wish, &delivery->view);
    (void)tt_json_remove_path(object.root, "spec.moved"); /* may be absent */
    (void)tt_json_remove_path(object.root, "spec.remove");
    yyjson_mut_val *copy = tt_json_copy(doc, delivery->object);
    bool ok = copy != NULL && tt_json_set(doc, object.root, "spec.object", copy);
    yyjson_val *local = local_of(plan, wish);
    (void)tt_json_remove_path(object.root, "spec.local"); /* may be absent */
    ok = ok && (local == NULL ||
                tt_json_set(doc, object.root, "spec.local", yyjson_val_mut_copy(doc, local)));
    ok = ok &&
         (!is_moved(wish) || tt_json_set(doc, object.root, "spec.moved", yyjson_mut_true(doc)));
    return ok ? tt_pass_update(plan->pass, &delivery->view, &object, TT_PART_MAIN, err)
              : TT_TOO_LARGE(err, "the namespace's placement data");
}

/* Returns the expected replicas, which are the site's own if it controls that field. */
static int64_t replicas_of(const struct placement_plan *plan, const struct placement_wish *wish,
                           const struct tt_view *view)
{
    return placement_leaves_replicas(local_of(plan, wish))
               ? tt_view_i64(view, "status.replicas", 0)
               : tt_json_mut_get_i64(wish->object, "spec.replicas", 0);
}

static int find_places(struct placement_plan *plan, struct tt_err *err)
{
    struct tt_arena *arena = plan->pass->arena;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    plan->places = tt_arena_alloc(arena, (plan->wishes.count + 1) * sizeof plan->places[0]);
    int r = plan->places != NULL ? TT_OK : TT_TOO_LARGE(err, "the namespace's placement data");
    for (size_t i = 0; r == TT_OK && i < plan->wishes.count; i++) {
        const struct placement_wish *wish = &plan->wishes.items[i];
        struct place *place = &plan->places[i];
        const char *name = tt_arena_printf(arena, "%.*s.%s.%.*s", TT_STR_ARG(plan->ns),
                                           wish->resource, TT_STR_ARG(wish->name));
        place->ref = delivery_ref(plan, wish->site, name);
        tt_buf_reset(&key);
        r = name != NULL && place->ref.ns.len > 0
                ? tt_key_object(&key, &place->ref, err)
                : TT_TOO_LARGE(err, "the namespace's placement data");
        const char *copy = r == TT_OK ? tt_arena_strndup(arena, key.ptr, key.len) : NULL;
        place->key = tt_str(copy, key.len);
        r = r == TT_OK && copy == NULL ? TT_TOO_LARGE(err, "the namespace's placement data") : r;
    }
    return r;
}

static enum settled_state known_of(const struct placement_plan *plan, size_t at)
{
    const struct placement_wish *wish = &plan->wishes.items[at];
    const struct tt_object_ref source = source_ref(plan, wish);
    return wish->object == NULL && !wish->is_lost
               ? settled_state(plan->settled, plan->places[at].key, &source, plan->pass->version)
               : SETTLED_NOT;
}

static int look(struct placement_plan *plan, size_t at, struct delivery *delivery,
                struct tt_err *err)
{
    const struct place *place = &plan->places[at];
    delivery->ref = place->ref;
    delivery->object = NULL;
    int r = find_object(plan, &plan->wishes.items[at], &delivery->object, err);
    if (r != TT_OK || delivery->object == NULL) {
        return r;
    }
    r = peek_key(plan, place->key, &delivery->view, err);
    return r == TT_OK && delivery->view.item != NULL && delivery->view.root == NULL
               ? TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt the Delivery %.*s",
                         TT_STR_ARG(place->ref.name))
               : r;
}

/* Counts the workload as disrupted if its pods would be replaced or removed. Replicas that move to
 * other sites, or that the site controls, do not count. */
static void count_lost(struct placement_plan *plan, const struct placement_wish *wish,
                       const struct tt_view *view)
{
    yyjson_mut_val *pods = tt_json_mut_get(wish->object, "spec.template");
    yyjson_val *before = tt_json_get(view->root, "spec.object");
    if (view->item == NULL || wish->object == NULL) {
        return;
    }
    bool is_other = pods != NULL && !is_same_text(tt_json_get(before, "spec.template"), pods);
    bool may_end = wish->is_spared || placement_leaves_replicas(local_of(plan, wish));
    struct hold *hold = tt_map_get(plan->holds_by_site, wish->site);
    hold->lost += is_other || (!may_end && hold_ends(before, wish->object));
}

/* Compares a binding with its Delivery, and updates the tally and the site's hold. */
static int compare(struct placement_plan *plan, size_t at, struct delivery *delivery,
                   struct tt_err *err)
{
    const struct placement_wish *wish = &plan->wishes.items[at];
    struct tally *tally = &plan->tallies[wish->placement];
    enum settled_state state = known_of(plan, at);
    plan->found[at] = FOUND_TOLD;
    if (state != SETTLED_NOT) {
        tally_add_known(tally, plan->pass->arena, wish, state);
        return TT_OK;
    }
    int r = look(plan, at, delivery, err);
    if (r != TT_OK || delivery->object == NULL) {
        return r;
    }
    const struct tt_view *view = &delivery->view;
    bool is_same = view->item != NULL && is_told_of(plan, view, wish, delivery->object);
    const struct tally_said said = {wish, view, is_same, replicas_of(plan, wish, view)};
    if (wish->is_lost) { /* waves do not wait for it */
        tally_lose(tally, plan->pass->arena, &said);
    } else {
        state = tally_add(tally, plan->pass->arena, &said);
    }
    if (state != SETTLED_NOT && wish->object == NULL) {
        settled_note(plan->settled, plan->places[at].key, state, plan->pass->version);
    }
    if (wish->object != NULL && !wish->is_lost &&
        yyjson_is_true(tt_json_get(view->root, "spec.moved"))) {
        r = tt_map_set(plan->returned, delivery->ref.name, plan, err);
    }
    if (!is_same) {
        plan->found[at] = FOUND_CHANGED;
        count_lost(plan, wish, view);
    }
    return r;
}

/* Reports whether the binding's wave has started and its site is not held. */
static bool may_deliver(const struct placement_plan *plan, const struct placement_wish *wish)
{
    const struct hold *hold = tt_map_get(plan->holds_by_site, wish->site);
    return wish->wave <= plan->tallies[wish->placement].wave && !hold->is_held;
}

static int deliver(struct placement_plan *plan, size_t at, struct tt_err *err)
{
    const struct placement_wish *wish = &plan->wishes.items[at];
    struct delivery delivery;
    bool is_new = plan->found[at] == FOUND_NOTHING;
    int r = is_new ? compare(plan, at, &delivery, err) : TT_OK;
    if (r != TT_OK || plan->found[at] != FOUND_CHANGED || !may_deliver(plan, wish)) {
        return r;
    }
    r = is_new ? TT_OK : look(plan, at, &delivery, err);
    if (r != TT_OK) {
        return r;
    }
    return delivery.view.item == NULL ? create(plan, wish, &delivery, err)
                                      : update(plan, wish, &delivery, err);
}

/* Returns the number of cursor positions: all bindings, once per wave. */
static size_t turn_count(const struct placement_plan *plan)
{
    return plan->wishes.count * plan->wishes.wave_count;
}

static int take_turn(struct placement_plan *plan, size_t turn,
                     int (*take)(struct placement_plan *plan, size_t at, struct tt_err *err),
                     struct tt_err *err)
{
    size_t at = turn % plan->wishes.count;
    return plan->wishes.items[at].wave == turn / plan->wishes.count ? take(plan, at, err) : TT_OK;
}

static int only_compare(struct placement_plan *plan, size_t at, struct tt_err *err)
{
    struct delivery delivery;
    return plan->found[at] == FOUND_NOTHING ? compare(plan, at, &delivery, err) : TT_OK;
}

/* Writes the changed Deliveries. If they exceed one transaction, the next pass resumes at the
 * cursor, so that constant changes at the first sites cannot starve the last. Earlier waves are
 * compared first, to know whether a wave may start. */
static int deliver_all(struct placement_plan *plan, struct tt_err *err)
{
    size_t count = turn_count(plan), begin = plan->turn;
    int r = TT_OK;
    if (count == 0) {
        return TT_OK;
    }
    for (size_t i = 0; r == TT_OK && plan->wishes.wave_count > 1 && i < begin % count; i++) {
        r = take_turn(plan, i, only_compare, err);
    }
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        plan->turn = begin + i;
        r = take_turn(plan, plan->turn % count, deliver, err);
    }
    return r;
}

/* ---- obsolete Deliveries ---- */

/* Delivery names have the form NAMESPACE.TYPE.NAME. */
static bool is_workload(const struct placement_plan *plan, const struct tt_view *view)
{
    struct tt_str rest = tt_str_skip(view->ref.name, plan->ns.len + 1), plural;
    const struct tt_placed *placed =
        tt_str_cut(&rest, '.', &plural) ? tt_placed_plural(plural) : NULL;
    return placed != NULL && placed->is_work;
}

static int withdraw(struct placement_plan *plan, const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set(object.doc, object.root, "spec.remove", yyjson_mut_true(object.doc))
               ? tt_pass_update(plan->pass, view, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the namespace's placement data");
}

static int withdraw_all(struct placement_plan *plan, struct tt_err *err)
{
    int r = TT_OK;
    for (; r == TT_OK && plan->orphans != NULL; plan->orphans = plan->orphans->next) {
        r = plan->orphans->hold->is_held ? TT_OK : withdraw(plan, &plan->orphans->view, err);
    }
    return r;
}

/* Deletes an obsolete Delivery once the site has removed its object, or queues its withdrawal,
 * subject to the hold. A failover substitute is withdrawn immediately, before the returning site's
 * Delivery loses spec.moved; that disrupts nothing. */
static int sort_out(struct placement_plan *plan, const struct tt_view *view, struct hold *hold,
                    struct tt_err *err)
{
    bool is_done = tt_str_eq_c(tt_view_str(view, "status.state"), "Removed") &&
                   tt_view_i64(view, "status.observedGeneration", 0) ==
                       tt_view_i64(view, "metadata.generation", 0);
    if (yyjson_is_true(tt_json_get(view->root, "spec.remove"))) {
        return is_done ? tt_pass_delete(plan->pass, view, -1, err) : TT_OK;
    }
    if (tt_map_get(plan->returned, view->ref.name) != NULL) {
        return withdraw(plan, view, err);
    }
    struct orphan *orphan = tt_arena_alloc(plan->pass->arena, sizeof *orphan);
    if (orphan == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    *orphan = (struct orphan){.next = plan->orphans, .hold = hold, .view = *view};
    plan->orphans = orphan;
    hold->lost += is_workload(plan, view);
    return TT_OK;
}

/* Scans this namespace's Deliveries for one site, whose names share the namespace as a prefix. */
static int sweep_site(struct placement_plan *plan, struct hold *hold, const struct tt_map *wanted,
                      struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_object_ref prefix = delivery_ref(plan, hold->site, "");
    const struct tt_item *item;
    tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &prefix, err);
    tt_buf_printf(&from, "%.*s.", TT_STR_ARG(plan->ns));
    tt_key_prefix_end(tt_buf_view(&from), &to);
    if (r == TT_OK) {
        r = tt_scan_new(plan->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    }
    while (r == TT_OK && (item = tt_scan_next(scan)) != NULL) {
        struct tt_view view = {.item = item};
        if (tt_key_parse(item->key, &view.ref)) {
            hold->had += is_workload(plan, &view);
        }
        if (tt_map_get(wanted, item->key) == NULL) {
            r = tt_pass_view(plan->pass, item, &view, err);
            r = r == TT_OK && view.root != NULL ? sort_out(plan, &view, hold, err) : r;
        }
    }
    return r;
}

static int sweep(struct placement_plan *plan, struct tt_err *err)
{
    struct tt_map *wanted = tt_map_new(PLACEMENT_WISHES_MAX, NULL);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < plan->wishes.count; i++) {
        r = tt_map_set(wanted, plan->places[i].key, plan, err);
    }
    for (size_t i = 0; r == TT_OK && i < plan->rows.sites.count; i++) {
        r = sweep_site(plan, &plan->holds[i], wanted, err);
    }
    tt_map_free(wanted);
    return r;
}

/* ---- mass changes ---- */

/* Computes the checksum of a site's desired state. It is public, so it excludes the content of
 * Secrets and Stacks. */
static int sum_up(const struct placement_plan *plan, struct hold *hold, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    for (size_t i = 0; i < plan->wishes.count; i++) {
        const struct placement_wish *wish = &plan->wishes.items[i];
        if (!tt_str_eq(wish->site, hold->site)) {
            continue;
        }
        tt_buf_reset(&text);
        tt_buf_printf(&text, "%s/%.*s ", wish->resource, TT_STR_ARG(wish->name));
        const struct tt_placed *placed = tt_placed_plural(tt_str_c(wish->resource));
        if (tt_behaviour_of(tt_str_c(placed->group), tt_str_c(placed->plural))->is_sealed) {
            hold_want_parts(hold, wish->object);
        } else if (wish->object != NULL) {
            tt_json_mut_write(&text, wish->object);
        }
        if (!tt_buf_ok(&text)) {
            return TT_TOO_LARGE(err, "the namespace's placement data");
        }
        hold_want(hold, tt_buf_view(&text));
    }
    return TT_OK;
}

static int judge(struct placement_plan *plan, size_t at, struct tt_err *err)
{
    struct hold *hold = &plan->holds[at];
    const struct tt_view *site = &plan->rows.sites.views[at];
    const char *key = tt_arena_printf(plan->pass->arena, CONFIRM "%.*s", TT_STR_ARG(plan->ns));
    int r = key == NULL          ? TT_TOO_LARGE(err, "the namespace's placement data")
            : hold_is_mass(hold) ? sum_up(plan, hold, err)
                                 : TT_OK;
    if (r != TT_OK || !hold_is_mass(hold)) {
        return r;
    }
    yyjson_val *marks = tt_json_get(site->root, "metadata.annotations");
    hold_judge(hold, tt_json_str_of(yyjson_obj_get(marks, key)));
    if (hold->is_held) {
        plan->held = tt_arena_printf(plan->pass->arena,
                                     "%u of %u workloads at %.*s would be deleted, stopped or restarted. To confirm, run: tuttictl site confirm %.*s %.*s=%s",
                                     hold->lost, hold->had, TT_STR_ARG(hold->site),
                                     TT_STR_ARG(hold->site), TT_STR_ARG(plan->ns), hold->sign);
        tt_pass_event(plan->pass, site, TT_EVENT_WARNING, "Held", "%s", plan->held);
    }
    return TT_OK;
}

static int make_holds(struct placement_plan *plan, struct tt_err *err)
{
    struct tt_arena *arena = plan->pass->arena;
    plan->holds = tt_arena_alloc(arena, (plan->rows.sites.count + 1) * sizeof plan->holds[0]);
    size_t found_size = (plan->wishes.count + 1) * sizeof plan->found[0];
    plan->found = tt_arena_alloc(arena, found_size);
    int r = plan->holds != NULL && plan->found != NULL
                ? TT_OK
                : TT_TOO_LARGE(err, "the namespace's placement data");
    for (size_t i = 0; r == TT_OK && i < plan->rows.sites.count; i++) {
        plan->holds[i] = (struct hold){.site = plan->rows.sites.views[i].ref.name};
        r = tt_map_set(plan->holds_by_site, plan->holds[i].site, &plan->holds[i], err);
    }
    if (r == TT_OK) {
        memset(plan->found, 0, found_size);
    }
    return r;
}

/* ---- reconciling ---- */

/* Compares all workloads first, then applies the changes that are not held. */
static int change_all(struct placement_plan *plan, struct tt_err *err)
{
    struct delivery delivery;
    int r = make_holds(plan, err);
    r = r == TT_OK ? find_places(plan, err) : r;
    for (size_t i = 0; r == TT_OK && i < plan->wishes.count; i++) {
        r = plan->wishes.items[i].object != NULL ? compare(plan, i, &delivery, err) : TT_OK;
    }
    r = r == TT_OK ? sweep(plan, err) : r;
    for (size_t i = 0; r == TT_OK && i < plan->rows.sites.count; i++) {
        r = judge(plan, i, err);
    }
    if (r == TT_OK && plan->turn >= turn_count(plan)) { /* constant changes must not starve withdrawals */
        r = withdraw_all(plan, err);
    }
    r = r == TT_OK ? deliver_all(plan, err) : r;
    return r == TT_OK ? withdraw_all(plan, err) : r;
}

static int tell_all(struct placement_plan *plan, struct tt_err *err)
{
    const struct tally_sites sites = {plan->rows.sites.views, plan->rows.sites.count, &plan->clock,
                                      plan->pass->arena, plan->doc};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < plan->rows.placements.count; i++) {
        const struct tt_view *placement = &plan->rows.placements.views[i];
        r = tally_count(&plan->tallies[i], &sites, placement->root, err);
        r = r == TT_OK ? tally_tell(&plan->tallies[i], plan->pass, placement, plan->held, err) : r;
    }
    return r;
}

/* Reports an invalid Placement. No retry is needed, because only a change can fix it, and that
 * starts a new pass. */
static int tell_failure(struct placement_plan *plan, struct tt_err *err)
{
    TT_ASSERT(plan->wishes.followed < plan->rows.placements.count);
    struct tt_str name = plan->rows.placements.views[plan->wishes.followed].ref.name;
    struct tt_str cause = tt_str_c(tt_err_cause(err)); /* may be truncated within a character */
    const char *failure =
        tt_arena_printf(plan->pass->arena,
                        "changes to this namespace are not propagated, because the Placement %.*s cannot be applied: %.*s",
                        TT_STR_ARG(name), TT_STR_ARG(tt_utf8_head(cause, cause.len)));
    for (size_t i = 0; i < plan->rows.placements.count; i++) {
        plan->tallies[i].failure = failure;
    }
    return failure != NULL ? tell_all(plan, err)
                           : TT_TOO_LARGE(err, "the namespace's placement data");
}

static int plan_all(struct placement_plan *plan, struct tt_err *err)
{
    int r = placement_read(plan->pass, plan->ns, plan->lists, &plan->rows, err);
    if (r != TT_OK) {
        return r;
    }
    plan->tallies = tally_begin(plan->pass->arena, plan->rows.placements.count);
    r = plan->tallies != NULL ? decide(plan, err)
                              : TT_TOO_LARGE(err, "the namespace's placement data");
    if (r == TT_EBADREQUEST) {
        return tell_failure(plan, err);
    }
    r = r == TT_OK ? change_all(plan, err) : r;
    return r == TT_OK ? tell_all(plan, err) : r;
}

int placement_reconcile(struct placement_memory *memory, struct tt_pass *pass, struct tt_str key,
                        struct tt_err *err)
{
    struct placement_plan plan = {.pass = pass,
                                  .ns = key,
                                  .clock = {pass->now_ms, memory->since_ms},
                                  .settled = memory->settled,
                                  .turn = settled_turn(memory->settled, key)};
    plan.scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(plan.scratch);
    plan.lists = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    plan.holds_by_site = tt_map_new(PLACEMENT_ROWS_MAX, NULL);
    plan.returned = tt_map_new(PLACEMENT_WISHES_MAX, NULL);
    int r = plan_all(&plan, err);
    if (!pass->is_pending) { /* a pending pass is rerun and must be identical */
        settled_keep_turn(memory->settled, key, r == TT_EBUSY ? plan.turn : 0);
    }
    tt_map_free(plan.holds_by_site);
    tt_map_free(plan.returned);
    tt_arena_free(plan.scratch);
    tt_arena_free(plan.lists);
    return r;
}
