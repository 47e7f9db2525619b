/* Ensures that every namespace has the ServiceAccount `default` and the ConfigMap
 * `kube-root-ca.crt` with the servers' CA bundle, and restores them if they are deleted or changed.
 *
 * A namespace is reconciled when it or one of those objects changes. A change of the CA file is not
 * a store change, so kube-system is polled every few seconds. If its ConfigMap differs from the
 * file, all other namespaces are updated first and kube-system last, so a new leader can see from
 * that one object whether the update finished. */
#include "lib/json/build.h"
#include "model/kinds/core/pod_account.h"
#include "model/lookup/item.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/attempt/attempt.h"

enum { WRITES_MAX = 100, POLL_MS = 5000 };
#define MARKER "kube-system"

struct accounts {
    struct tt_controller base; /* first member */
    struct tt_cell *ca_bundle; /* kept; holds a struct tt_ca_bundle */
    struct tt_ca_bundle ca;    /* snapshot for the current pass */
    uint64_t ca_hash;          /* of the newest bundle that a pass has read */
    uint64_t ca_revision;      /* the store revision of the first such pass */
};

static yyjson_mut_val *data_of(yyjson_mut_doc *doc, struct tt_str ca)
{
    return TT_JSON_BUILD(doc, "{ca.crt: %}", TT_IN(ca));
}

/* Creates the object `root`. A NULL root means that the arena was full. */
static int create(struct tt_pass *pass, const struct tt_object_ref *ref, yyjson_mut_doc *doc,
                  yyjson_mut_val *root, struct tt_err *err)
{
    if (root == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "create a namespace's default objects: memory limit exceeded");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(pass, tt_pass_kind(pass, ref), ref->ns, doc, err);
}

static int ensure_account(struct tt_pass *pass, struct tt_str ns, struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("serviceaccounts"), .ns = ns, .name = TT_STR(TT_ACCOUNT_DEFAULT)};
    struct tt_view view;
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r != TT_OK || view.item != NULL) {
        return r;
    }
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    return create(pass, &ref, doc, TT_JSON_BUILD(doc, "{metadata: {name: %}}", TT_IN(ref.name)),
                  err);
}

static bool has_ca(const struct tt_view *config, struct tt_str ca)
{
    yyjson_val *data = yyjson_obj_get(config->root, "data");
    return yyjson_obj_size(data) == 1 &&
           tt_str_eq(tt_json_str_of(yyjson_obj_get(data, "ca.crt")), ca);
}

static int ensure_root_ca(struct tt_pass *pass, struct tt_str ns, struct tt_str ca,
                          struct tt_err *err)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("configmaps"), .ns = ns, .name = TT_STR(TT_ROOT_CA_CONFIG)};
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r != TT_OK || ca.len == 0) {
        return r;
    }
    if (view.item == NULL) {
        yyjson_mut_doc *doc = tt_json_new(pass->arena);
        return create(pass, &ref, doc,
                      TT_JSON_BUILD(doc, "{metadata: {name: %}, data: %}", TT_IN(ref.name),
                                    TT_IN(data_of(doc, ca))),
                      err);
    }
    if (has_ca(&view, ca) || tt_view_is_deleting(&view)) {
        return TT_OK;
    }
    r = tt_pass_edit(pass, &view, &object, err);
    if (r == TT_OK &&
        !tt_json_put(object.doc, object.root, TT_STR("data"), data_of(object.doc, ca))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "write the CA bundle: memory limit exceeded");
    }
    return r != TT_OK ? r : tt_pass_update(pass, &view, &object, TT_PART_MAIN, err);
}

/* Ensures the default objects of a namespace. Does nothing if it is missing or terminating. */
static int ensure(struct accounts *self, struct tt_pass *pass, const struct tt_view *ns,
                  struct tt_err *err)
{
    size_t before = pass->write_count;
    if (ns->item == NULL || tt_view_is_deleting(ns)) {
        return TT_OK;
    }
    int r = ensure_account(pass, ns->ref.name, err);
    if (r == TT_OK) {
        r = ensure_root_ca(pass, ns->ref.name, tt_str(self->ca.text, self->ca.size), err);
    }
    return r == TT_OK && pass->write_count > before ? tt_pass_rely(pass, ns, err) : r;
}

struct sweep {
    struct accounts *self;    /* borrowed */
    struct tt_pass *pass;     /* borrowed */
    const struct tt_view *ns; /* borrowed; the current namespace */
};

/* Reports whether the namespace's own key is reconciled with the current CA anyway. The sweep omits
 * such a namespace, because a tenant that keeps changing the ConfigMap would fail every commit. */
static bool has_changed_since_ca(const struct sweep *sweep, struct tt_str ns)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("configmaps"), .ns = ns, .name = TT_STR(TT_ROOT_CA_CONFIG)};
    const struct tt_item *item = tt_object_item(sweep->pass->version, &ref);
    return item != NULL && item->mod_revision > sweep->self->ca_revision;
}

static int ensure_current(void *ctx, struct tt_err *err)
{
    const struct sweep *sweep = ctx;
    return ensure(sweep->self, sweep->pass, sweep->ns, err);
}

static int ensure_other(void *ctx, const struct tt_view *ns, struct tt_err *err)
{
    struct sweep *sweep = ctx;
    if (tt_str_eq_c(ns->ref.name, MARKER) || has_changed_since_ca(sweep, ns->ref.name)) {
        return TT_OK;
    }
    if (sweep->pass->write_count >= WRITES_MAX || tt_pass_is_full(sweep->pass)) {
        return TT_FAIL(err, TT_EBUSY, "more namespaces will be updated in the next pass");
    }
    struct tt_err why;
    tt_err_init(&why);
    size_t failure_count = tt_arena_failure_count(sweep->pass->arena);
    sweep->ns = ns;
    int r =
        tt_pass_attempt(sweep->pass, ensure_current, sweep, &why); /* its objects may be large */
    /* A quota, a full share or a ConfigMap without room must not block other namespaces. Only the
     * limits of the pass end the sweep. */
    bool is_full = r == TT_EBUSY || tt_arena_failure_count(sweep->pass->arena) > failure_count;
    return r != TT_OK && is_full ? TT_FAIL(err, r, "%s", tt_err_cause(&why)) : TT_OK;
}

static bool is_done(struct accounts *self, struct tt_pass *pass)
{
    const struct tt_object_ref ref = {
        .resource = TT_STR("configmaps"), .ns = TT_STR(MARKER), .name = TT_STR(TT_ROOT_CA_CONFIG)};
    struct tt_view view;
    return tt_pass_get(pass, &ref, &view, NULL) == TT_OK && view.item != NULL &&
           has_ca(&view, tt_str(self->ca.text, self->ca.size));
}

static int reconcile_accounts(struct tt_controller *controller, struct tt_pass *pass,
                              struct tt_str key, struct tt_err *err)
{
    struct accounts *self = TT_CONTAINER_OF(controller, struct accounts, base);
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = key};
    struct tt_view ns;
    int r = TT_OK;
    tt_cell_read(self->ca_bundle, &self->ca);
    uint64_t ca_hash = tt_str_hash(tt_str(self->ca.text, self->ca.size));
    if (ca_hash != self->ca_hash) {
        self->ca_hash = ca_hash;
        self->ca_revision = tt_version_revision(pass->version);
    }
    if (tt_str_eq_c(key, MARKER)) {
        const struct tt_object_ref all = {.resource = TT_STR("namespaces")};
        struct sweep sweep = {.self = self, .pass = pass};
        pass->requeue_after_ms = POLL_MS;
        r = is_done(self, pass) ? TT_OK : tt_pass_each(pass, &all, ensure_other, &sweep, err);
    }
    if (r == TT_OK) {
        r = tt_pass_get(pass, &ref, &ns, err);
    }
    return r == TT_OK ? ensure(self, pass, &ns, err) : r;
}

static void observe_accounts(struct tt_controller *self, const struct tt_change *change,
                             const struct tt_object_ref *ref, struct tt_observer *observer)
{
    (void)self, (void)change; /* the name of the object is sufficient */
    if (ref->group.len > 0) {
        return;
    }
    if ((tt_str_eq_c(ref->resource, "serviceaccounts") &&
         tt_str_eq_c(ref->name, TT_ACCOUNT_DEFAULT)) ||
        (tt_str_eq_c(ref->resource, "configmaps") && tt_str_eq_c(ref->name, TT_ROOT_CA_CONFIG))) {
        tt_observe_add(observer, ref->ns, 0);
    }
}

static const struct tt_controller declaration = {
    .name = "account",
    .resource = {.plural = "namespaces",
                 .is_cluster_scoped = true,
                 .predicate = tt_predicate_exists},
    .always_key = MARKER,
    .observe = observe_accounts,
    .reconcile = reconcile_accounts,
    .skips_webhooks = true,
};

struct tt_controller *tt_account_controller_new(struct tt_cell *ca_bundle)
{
    struct accounts *self = TT_NEW(struct accounts);
    tt_controller_init(&self->base, &declaration);
    self->ca_bundle = ca_bundle;
    return &self->base;
}
