/* Interprets controller declarations.
 *
 * tt_controller_observe runs for every controller on every change in the cluster. It therefore
 * compares resource names first and parses an object only where a declaration requires it. */
#include "reconciler/engine/controller.h"

#include "base/cpu_share.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/ownership.h"
#include "reconciler/engine/pass_capacity.h"

enum { PRIMARY_KEYS_MAX = 1 << 22 };
/* primary_keys lists a key under its namespace and, for TT_ENQUEUE_ALL, under this term. */
#define ALL_TERM "*"

static bool adopts(const struct tt_controller *controller)
{
    for (size_t i = 0; i < TT_OWNS_MAX; i++) {
        if (controller->owns[i].adopts) {
            return true;
        }
    }
    return false;
}

static bool has_watch(const struct tt_controller *controller, enum tt_enqueue enqueue)
{
    for (size_t i = 0; i < TT_WATCHES_MAX; i++) {
        if (controller->watches[i].enqueue == enqueue) {
            return true;
        }
    }
    return false;
}

static void create_indexes(struct tt_controller *controller)
{
    if (adopts(controller)) {
        controller->ownership = tt_ownership_new(controller->resource.kind);
    }
    if (adopts(controller) || has_watch(controller, TT_ENQUEUE_ALL_IN_NAMESPACE) ||
        has_watch(controller, TT_ENQUEUE_ALL)) {
        TT_ASSERT(controller->resource.plural != NULL);
        controller->primary_keys = tt_index_new(controller->resource.plural, PRIMARY_KEYS_MAX);
    }
}

static void free_indexes(struct tt_controller *controller)
{
    tt_ownership_free(controller->ownership);
    tt_index_free(controller->primary_keys);
}

/* Returns the bit of a resource in tt_controller.ignored. */
static uint64_t plural_bit(struct tt_str plural)
{
    size_t first = plural.len > 0 ? (unsigned char)plural.ptr[0] : 0;
    return UINT64_C(1) << (first * 11 + plural.len) % 64;
}

static uint64_t declared_bits(const char *plural)
{
    if (plural == NULL) {
        return 0;
    }
    return plural[0] == TT_ANY_RESOURCE[0] ? UINT64_MAX : plural_bit(tt_str_c(plural));
}

struct tt_controller *tt_controller_new(const struct tt_controller *declaration)
{
    struct tt_controller *controller = TT_NEW(struct tt_controller);
    tt_controller_init(controller, declaration);
    return controller;
}

void tt_controller_init(struct tt_controller *controller, const struct tt_controller *declaration)
{
    TT_ASSERT((declaration->reconcile == NULL) != (declaration->reconcile_object == NULL));
    TT_ASSERT(declaration->reconcile_object == NULL || declaration->resource.plural != NULL);
    TT_ASSERT(declaration->finalizer == NULL || declaration->reconcile_object != NULL);
    TT_ASSERT(declaration->owns[0].plural == NULL || declaration->resource.kind != NULL);
    TT_ASSERT(declaration->owns[0].plural == NULL || !declaration->resource.is_cluster_scoped);
    *controller = *declaration;
    controller->ignored = ~declared_bits(controller->resource.plural);
    for (size_t i = 0; i < TT_OWNS_MAX; i++) {
        controller->ignored &= ~declared_bits(controller->owns[i].plural);
    }
    for (size_t i = 0; i < TT_WATCHES_MAX; i++) {
        controller->ignored &= ~declared_bits(controller->watches[i].plural);
    }
    create_indexes(controller);
}

void tt_controller_free(struct tt_controller *controller)
{
    if (controller == NULL) {
        return;
    }
    free_indexes(controller);
    if (controller->free != NULL) {
        controller->free(controller);
    } else {
        tt_free(controller);
    }
}

bool tt_controller_has_cache(const struct tt_controller *controller)
{
    return controller->reset != NULL || controller->primary_keys != NULL;
}

void tt_controller_reset(struct tt_controller *controller)
{
    free_indexes(controller);
    create_indexes(controller);
    if (controller->reset != NULL) {
        controller->reset(controller);
    }
}

/* From changes to keys. */

static bool matches(const struct tt_object_ref *ref, const char *group, const char *plural)
{
    /* The first character rejects most resources without a strlen. */
    return ref->resource.len > 0 && ref->resource.ptr[0] == plural[0] &&
           tt_str_eq_c(ref->resource, plural) &&
           tt_str_eq_c(ref->group, group != NULL ? group : "");
}

/* Appends the key of a primary object. */
static void write_key(const struct tt_controller *controller, struct tt_str ns, struct tt_str name,
                      struct tt_buf *key)
{
    if (!controller->resource.is_cluster_scoped) {
        tt_buf_str(key, ns);
        tt_buf_char(key, '/');
    }
    tt_buf_str(key, name);
    if (controller->resource.is_namespace) {
        tt_buf_char(key, '/');
    }
}

static void observe_primary(struct tt_controller *controller, const struct tt_change *change,
                            const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct tt_primary_resource *primary = &controller->resource;
    bool enqueues = primary->predicate == NULL || primary->predicate(change, ref, observer);
    if (!enqueues && controller->primary_keys == NULL && change->item != NULL) {
        return;
    }
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    write_key(controller, ref->ns, ref->name, &key);
    if (controller->primary_keys != NULL) {
        void (*update)(struct tt_index *, struct tt_str, struct tt_str) =
            change->item != NULL ? tt_index_add : tt_index_remove;
        update(controller->primary_keys, ref->ns, tt_buf_view(&key));
        if (has_watch(controller, TT_ENQUEUE_ALL)) {
            update(controller->primary_keys, TT_STR(ALL_TERM), tt_buf_view(&key));
        }
    }
    /* A deletion ends the delay of a key regardless of the predicate. The keys of deleted objects
     * would otherwise fill their namespace's share of the queue. */
    if (enqueues ||
        (change->item == NULL && tt_key_queue_has(observer->queue, tt_buf_view(&key)))) {
        tt_observe_add(observer, tt_buf_view(&key), 0);
    }
}

static void enqueue_key(void *observer, struct tt_str key)
{
    tt_observe_add(observer, key, 0);
}

static void observe_owned(struct tt_controller *controller, const struct tt_owned_resource *owned,
                          const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer)
{
    if (!owned->adopts) {
        if (!tt_observe_same_owners(observer, change->prev, change->item)) {
            tt_observe_owner(observer, change->prev, controller->resource.kind);
        }
        tt_observe_owner(observer, change->item, controller->resource.kind);
    } else if (tt_ownership_observe(controller->ownership, change, observer)) {
        tt_observe_each(observer, controller->primary_keys, ref->ns, enqueue_key, 0);
    }
}

static void enqueue_field(const struct tt_controller *controller,
                          const struct tt_watched_resource *watch, const struct tt_item *item,
                          struct tt_observer *observer)
{
    struct tt_view view;
    if (!tt_observe_view(observer, item, &view)) {
        return;
    }
    struct tt_str name = tt_view_str(&view, watch->field);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    write_key(controller, view.ref.ns, name, &key);
    if (tt_object_name_is_possible(name)) {
        tt_observe_add(observer, tt_buf_view(&key), watch->delay_ms);
    }
}

/* Returns false if the watch has no key to enqueue, so that its predicate need not run. */
static bool has_targets(const struct tt_controller *controller,
                        const struct tt_watched_resource *watch, const struct tt_object_ref *ref)
{
    if (watch->enqueue == TT_ENQUEUE_ALL_IN_NAMESPACE) {
        return ref->ns.len > 0 && !tt_index_empty(controller->primary_keys);
    }
    return watch->enqueue != TT_ENQUEUE_ALL || !tt_index_empty(controller->primary_keys);
}

static void observe_watched(const struct tt_controller *controller,
                            const struct tt_watched_resource *watch, const struct tt_change *change,
                            const struct tt_object_ref *ref, struct tt_observer *observer)
{
    if (!has_targets(controller, watch, ref) ||
        (watch->predicate != NULL && !watch->predicate(change, ref, observer))) {
        return;
    }
    switch (watch->enqueue) {
    case TT_ENQUEUE_KEY:
        tt_observe_add(observer, tt_str_c(watch->key), watch->delay_ms);
        break;
    case TT_ENQUEUE_NAMESPACE:
        tt_observe_namespace(observer, ref->ns, watch->delay_ms);
        break;
    case TT_ENQUEUE_FIELD:
        enqueue_field(controller, watch, change->item != NULL ? change->item : change->prev,
                      observer);
        break;
    case TT_ENQUEUE_ALL_IN_NAMESPACE:
        tt_observe_each(observer, controller->primary_keys, ref->ns, enqueue_key, watch->delay_ms);
        break;
    case TT_ENQUEUE_ALL:
        tt_observe_each(observer, controller->primary_keys, TT_STR(ALL_TERM), enqueue_key,
                        watch->delay_ms);
        break;
    }
}

void tt_controller_observe(struct tt_controller *controller, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct tt_primary_resource *primary = &controller->resource;
    bool may_match = (controller->ignored & plural_bit(ref->resource)) == 0;
    if (may_match && primary->plural != NULL && matches(ref, primary->group, primary->plural)) {
        observe_primary(controller, change, ref, observer);
    }
    if (controller->observe != NULL) {
        controller->observe(controller, change, ref, observer);
    }
    if (!may_match) {
        return;
    }
    for (size_t i = 0; i < TT_OWNS_MAX && controller->owns[i].plural != NULL; i++) {
        const struct tt_owned_resource *owned = &controller->owns[i];
        if (matches(ref, owned->group, owned->plural)) {
            observe_owned(controller, owned, change, ref, observer);
        }
    }
    for (size_t i = 0; i < TT_WATCHES_MAX && controller->watches[i].plural != NULL; i++) {
        const struct tt_watched_resource *watch = &controller->watches[i];
        if (watch->plural[0] == TT_ANY_RESOURCE[0] || matches(ref, watch->group, watch->plural)) {
            observe_watched(controller, watch, change, ref, observer);
        }
    }
}

/* From a key to the reconcile function. */

/* Adds the missing finalizer. That write enqueues the object again. */
static int ensure_finalizer(const struct tt_controller *controller, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    for (size_t i = 0; i < TT_AWAITED_EFFECTS_MAX && controller->finalizer_awaits[i] != NULL; i++) {
        struct tt_effect_row row;
        int r = tt_effect_get(pass, view, controller->finalizer_awaits[i], &row, err);
        if (r != TT_OK || row.state == TT_EFFECT_OPEN) {
            return r;
        }
    }
    struct tt_object object;
    int r = tt_pass_edit(pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_pass_add_finalizer(pass, view, &object, controller->finalizer, err);
}

static int reconcile_view(struct tt_controller *controller, struct tt_pass *pass,
                          const struct tt_view *view, struct tt_err *err)
{
    if (view->item == NULL) {
        if (!controller->reconciles_missing) {
            return TT_OK;
        }
    } else if (tt_view_is_deleting(view)) {
        if (!controller->reconciles_deleting && controller->finalizer == NULL) {
            return TT_OK; /* the garbage collector deletes its dependents */
        }
        pass->is_essential = pass->is_teardown = true;
    } else if (controller->finalizer != NULL &&
               !tt_view_has_finalizer(view, controller->finalizer)) {
        return ensure_finalizer(controller, pass, view, err);
    }
    return controller->reconcile_object(controller, pass, view, err);
}

bool tt_controller_find_primary(const struct tt_controller *controller, struct tt_str key,
                                struct tt_object_ref *ret_ref)
{
    const struct tt_primary_resource *primary = &controller->resource;
    if (primary->plural == NULL) {
        return false;
    }
    *ret_ref =
        (struct tt_object_ref){.group = tt_str_c(primary->group != NULL ? primary->group : ""),
                               .resource = tt_str_c(primary->plural),
                               .name = key};
    if (primary->is_namespace) {
        ret_ref->name = tt_key_queue_namespace(key);
    }
    return primary->is_cluster_scoped || tt_object_key_split(key, &ret_ref->ns, &ret_ref->name);
}

static int reconcile_key(struct tt_controller *controller, struct tt_pass *pass, struct tt_str key,
                         struct tt_err *err)
{
    struct tt_object_ref ref;
    struct tt_view view;
    if (controller->reconcile != NULL) {
        return controller->reconcile(controller, pass, key, err);
    }
    /* A label or a field that names the primary object may be empty. */
    if (!tt_controller_find_primary(controller, key, &ref) || ref.name.len == 0) {
        return TT_OK;
    }
    int r = tt_pass_get(pass, &ref, &view, err);
    return r == TT_OK ? reconcile_view(controller, pass, &view, err) : r;
}

/* Records an Event about the primary object of a pass that has exceeded a size or memory limit, or
 * about the Namespace if the key is "<ns>/". Retries fail in the same way, and the pass cannot
 * write a status. */
static void report_limit(const struct tt_controller *controller, struct tt_pass *pass,
                         struct tt_str key, const struct tt_err *err)
{
    struct tt_object_ref ref;
    struct tt_view view;
    tt_pass_discard(pass);
    if (tt_str_ends(key, TT_STR("/"))) {
        ref = (struct tt_object_ref){.resource = TT_STR("namespaces"),
                                     .name = tt_str_head(key, key.len - 1)};
        if (tt_pass_get(pass, &ref, &view, NULL) == TT_OK && view.item != NULL) {
            view.ref.ns = ref.name; /* stores the Event where the tenant can read it */
            tt_pass_event(pass, &view, TT_EVENT_WARNING, "ReconcileLimitExceeded",
                          "The %s controller cannot reconcile the namespace: %s. Reduce the number "
                          "or size of its objects",
                          controller->name, tt_err_cause(err));
        }
    } else if (tt_controller_find_primary(controller, key, &ref) &&
               tt_pass_get(pass, &ref, &view, NULL) == TT_OK && view.item != NULL) {
        tt_pass_event(pass, &view, TT_EVENT_WARNING, "ReconcileLimitExceeded",
                      "The %s controller cannot reconcile the object: %s. Reduce the size of the "
                      "object, or the number or size of the objects that it uses",
                      controller->name, tt_err_cause(err));
    }
}

uint64_t tt_controller_account(const struct tt_controller *controller, struct tt_str key)
{
    struct tt_str ns = tt_key_queue_namespace(key);
    if (ns.len > 0) {
        return tt_cpu_account(ns);
    }
    /* The offset keeps the ID odd, and distinct from that of a namespace of the same name. */
    return controller == NULL || controller->is_cpu_exempt
               ? TT_CPU_EXEMPT
               : tt_cpu_account(tt_str_c(controller->name)) + 2;
}

int tt_controller_reconcile(struct tt_controller *controller, struct tt_pass *pass,
                            struct tt_str key, struct tt_err *err)
{
    ptrdiff_t slash = tt_str_find(key, '/');
    pass->ns = tt_str_head(key, slash > 0 ? (size_t)slash : 0);
    int r = tt_pass_check_memory(pass, reconcile_key(controller, pass, key, err), err);
    if (r == TT_ETOOLARGE) {
        report_limit(controller, pass, key, err);
    }
    return r;
}

/* Helpers for controllers. */

int tt_controller_each_owned(const struct tt_controller *controller, struct tt_pass *pass,
                             const struct tt_view *owner,
                             int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                             void *ctx, struct tt_err *err)
{
    TT_ASSERT(controller->ownership != NULL);
    return tt_ownership_each(controller->ownership, pass, owner, each, ctx, err);
}

int tt_pass_add_finalizer(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, const char *finalizer, struct tt_err *err)
{
    if (!tt_object_add_finalizer(object, tt_str_c(finalizer))) {
        return TT_FAIL(err, TT_ETOOLARGE, "add finalizer %s to %.*s: memory limit exceeded",
                       finalizer, TT_STR_ARG(view->ref.name));
    }
    return tt_pass_update(pass, view, object, TT_PART_MAIN, err);
}

int tt_pass_remove_finalizer(struct tt_pass *pass, const struct tt_view *view,
                             struct tt_object *object, const char *finalizer, struct tt_err *err)
{
    bool is_removed;
    tt_object_remove_finalizer(object, tt_str_c(finalizer), &is_removed);
    return tt_pass_update(pass, view, object, TT_PART_MAIN, err);
}

/* Common predicates. */

bool tt_predicate_exists(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer)
{
    (void)ref, (void)observer; /* the change is sufficient */
    return change->item != NULL;
}

bool tt_predicate_created(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer)
{
    (void)ref, (void)observer; /* the change is sufficient */
    return change->item != NULL && change->prev == NULL;
}

bool tt_predicate_generation_changed(const struct tt_change *change,
                                     const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct tt_view before;
    struct tt_view after;
    (void)ref; /* every resource has a generation */
    if (change->item == NULL) {
        return false;
    }
    return !tt_observe_view(observer, change->prev, &before) ||
           !tt_observe_view(observer, change->item, &after) ||
           tt_view_i64(&before, "metadata.generation", 0) !=
               tt_view_i64(&after, "metadata.generation", 0);
}

bool tt_predicate_never(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer)
{
    (void)change, (void)ref, (void)observer; /* the result is constant */
    return false;
}
