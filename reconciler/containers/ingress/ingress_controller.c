/* Resolves Ingresses into one VirtualHost for each host name (ADR 0438). A key is either
 * "NAMESPACE/ HOST" for the claims of a namespace to a host, or "NAMESPACE/NAME" for the status of
 * an Ingress (status.c). A pass parses only the Ingresses of its namespace, which it is charged to.
 *
 * The namespace in an existing VirtualHost keeps the host for as long as one of its Ingresses has
 * it. Age decides only among claims to a free host, because a user can add a host to an old
 * Ingress. A VirtualHost is deleted before it changes its namespace, so that nodes discard its
 * certificate. While its IngressClass is missing, it keeps its namespace but selects no node.
 * So it does for GRACE_MS after its release, so that a tenant cannot take the host of an Ingress
 * that is being recreated. A namespace without tenants need not wait, and precedes those with them.
 *
 * The index maps these terms to claims, which have the form "NAMESPACE/NAME HOST":
 *   all                  every claim
 *   in/NAMESPACE         the claims of a namespace, of which there are NAMESPACE_CLAIMS_MAX at most
 *   host/HOST            the claims to a host
 *   below/WILDCARD       the claims to the hosts that a wildcard covers
 *   uses/NAMESPACE/NAME  the claims that depend on a Service or Secret of this name
 *   uses/NAMESPACE/      the claims of Ingresses that name more than USES_MAX of them
 * It also maps owns/NAMESPACE to the names of VirtualHosts. */
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/ingress/ingress.h"
#include "reconciler/containers/network/derived.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    INDEX_MAX = 1 << 22,
    TEXT_SIZE = 640,               /* a namespace and two names */
    NAMESPACE_CLAIMS_MAX = 10000,  /* so that one namespace cannot fill the index */
    NAMESPACE_SIZE_MAX = 64 << 20, /* of a namespace's index entries; see tt_domain_budget */
    ENTRY_OVERHEAD = 128,          /* bytes of an index entry without its strings, on average */
    USES_MAX = 4,                  /* an index entry takes ten times the memory of its path */
    REFUSED_SIZE_MAX = 4 << 20,    /* of the Ingresses that one pass parses to report a refusal */
    ACCEPTED_SIZE_MAX = 8 << 20,   /* of the Ingresses that provide the routes of one host */
    UNDECIDED_RETRY_MS = 5000,
    GRACE_MS = 600000
};
#define NO_NODES "ingress.tutti.dev/no-class,!ingress.tutti.dev/no-class" /* a label selector */

struct ingress_controller {
    struct tt_controller base; /* first member */
    struct tt_index *claims;   /* owned */
    struct tt_map *usage;      /* owned; host to the struct ingress_usage of its VirtualHost */
    struct tt_map *sizes;      /* owned; namespace to the size_t bytes of its index entries */
    size_t size_max;           /* of each of `sizes` */
};
struct claim {
    struct tt_str key; /* borrowed from the index */
    const struct tt_item *item;
    struct tt_str ns;
    const struct ingress_class *class; /* NULL: the claim is for another controller */
    bool is_tenant;                    /* its namespace has tenants */
    char created[32];
    int rank; /* 2: has the host's namespace and class; 1: has its namespace; 0: neither */
};
struct host_pass {
    struct ingress_controller *self;
    struct tt_pass *pass;
    struct tt_str ns, host;
    struct tt_view present;       /* the VirtualHost */
    struct tt_str wildcard_owner; /* namespace that owns the covering wildcard; "": none */
    bool is_wildcard_released;
    struct claim *claims; /* in order of precedence after read_claims */
    size_t count;
    bool has_class; /* the VirtualHost's IngressClass exists */
    size_t accepted_size, refused_size;
    struct ingress_usage used; /* by the namespace's VirtualHosts */
};

static struct tt_str term_of(char out[TEXT_SIZE], const char *type, struct tt_str value)
{
    (void)snprintf(out, TEXT_SIZE, "%s/%.*s", type, TT_STR_ARG(value)); /* valid names fit */
    return tt_str_c(out);
}

static struct tt_str uses_term(char out[TEXT_SIZE], struct tt_str ns, struct tt_str name)
{
    (void)snprintf(out, TEXT_SIZE, "uses/%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    return tt_str_c(out);
}

/* ---- hosts ---- */

static bool is_released(const struct tt_view *virtual_host)
{
    return tt_view_str(virtual_host, "spec.releaseTime").len > 0;
}

/* Collects a claim, unless it is another namespace's and the host already has an owner. */
static void collect_claim(void *ctx, struct tt_str key)
{
    struct host_pass *rec = ctx;
    struct tt_str ns = tt_str_head(key, (size_t)tt_str_find(key, '/'));
    if (rec->present.item == NULL || tt_str_eq(ns, rec->ns)) {
        rec->claims[rec->count++] = (struct claim){.key = key};
    }
}

static int compare_claims(const void *left, const void *right)
{
    const struct claim *a = left, *b = right;
    int order = a->rank != b->rank ? b->rank - a->rank : a->is_tenant - b->is_tenant;
    order = order != 0 ? order : strcmp(a->created, b->created);
    return order != 0 ? order : tt_str_cmp(a->key, b->key);
}

/* Reads a claim without parsing it, so that other namespaces cannot make the pass slow or fail. */
static int read_claim(struct host_pass *rec, const struct ingress_class *classes,
                      struct claim *claim, struct tt_err *err)
{
    struct tt_object_ref ref = {.group = TT_STR(INGRESS_GROUP), .resource = TT_STR("ingresses")};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    (void)tt_object_key_split(tt_str_head(claim->key, claim->key.len - rec->host.len - 1), &ref.ns,
                              &ref.name); /* every claim has a slash */
    int r = tt_key_object(&key, &ref, err);
    claim->item = r == TT_OK ? tt_version_get(rec->pass->version, tt_buf_view(&key)) : NULL;
    if (claim->item == NULL) {
        return r;
    }
    struct tt_str created =
        tt_json_find_str(claim->item->value.bytes, TT_STR("metadata"), TT_STR("creationTimestamp"));
    yyjson_val *spec = rec->present.item != NULL ? tt_json_get(rec->present.root, "spec") : NULL;
    claim->ns = ref.ns;
    claim->is_tenant = tt_pass_has_tenants(rec->pass, ref.ns);
    claim->class = ingress_class_of(classes, claim->item);
    (void)snprintf(claim->created, sizeof claim->created, "%.*s", TT_STR_ARG(created));
    if (claim->class != NULL && tt_str_eq(tt_json_get_str(spec, "namespace"), ref.ns)) {
        claim->rank = tt_str_eq(tt_json_get_str(spec, "className"), claim->class->name) ? 2 : 1;
    }
    return TT_OK;
}

static int read_claims(struct host_pass *rec, struct tt_err *err)
{
    const struct ingress_class *classes;
    char text[TT_VIRTUAL_HOST_NAME_SIZE], term[TEXT_SIZE];
    struct tt_view wildcard;
    int r = ingress_read_classes(rec->pass, &classes, err);
    if (r == TT_OK) {
        r = ingress_get_virtual_host(rec->pass, rec->host, &rec->present, err);
    }
    if (r == TT_OK) {
        tt_index_each(rec->self->claims, term_of(term, "host", rec->host), collect_claim, rec);
        r = ingress_get_virtual_host(rec->pass, ingress_wildcard_of(rec->host, text), &wildcard,
                                     err);
    }
    if (r == TT_OK && wildcard.item != NULL) {
        rec->wildcard_owner = tt_view_str(&wildcard, "spec.namespace");
        rec->is_wildcard_released = is_released(&wildcard);
    }
    for (size_t i = 0; r == TT_OK && i < rec->count; i++) {
        r = read_claim(rec, classes, &rec->claims[i], err);
    }
    for (; classes != NULL; classes = classes->next) {
        rec->has_class |= tt_str_eq(classes->name, tt_view_str(&rec->present, "spec.className"));
    }
    qsort(rec->claims, rec->count, sizeof *rec->claims, compare_claims);
    return r;
}

/* Reports whether another namespace than that of the pass owns the host. */
static bool is_foreign(const struct host_pass *rec)
{
    return rec->present.item != NULL &&
           !tt_str_eq(tt_view_str(&rec->present, "spec.namespace"), rec->ns);
}

/* Returns why a claim could not take the host if it were free, or NULL. */
static const char *refusal_of_new(struct host_pass *rec, const struct claim *claim)
{
    char term[TEXT_SIZE];
    if (rec->wildcard_owner.len > 0 && !tt_str_eq(rec->wildcard_owner, claim->ns) &&
        (claim->is_tenant || !rec->is_wildcard_released)) {
        return rec->is_wildcard_released
                   ? "another namespace released a wildcard that covers it less than 10 minutes ago"
                   : "another namespace owns a wildcard that covers it";
    }
    if (tt_index_count(rec->self->claims, term_of(term, "owns", claim->ns)) >=
        INGRESS_NAMESPACE_HOSTS_MAX) {
        tt_pass_requeue_after(rec->pass, INGRESS_LIMIT_RETRY_MS);
        return "the namespace has reached its limit of 1000 hosts";
    }
    return NULL;
}

/* Returns why a claim is refused, or NULL. `owner` is the first accepted claim, or NULL. */
static const char *refusal_of(struct host_pass *rec, const struct claim *claim,
                              const struct claim *owner)
{
    if (is_foreign(rec) || (owner != NULL && !tt_str_eq(claim->ns, owner->ns))) {
        return is_released(&rec->present) ? "another namespace released it less than 10 minutes ago"
                                          : "another namespace owns it";
    }
    if (rec->accepted_size + claim->item->value.bytes.len > ACCEPTED_SIZE_MAX) {
        return "the Ingresses that name it exceed 8 MiB";
    }
    if (owner != NULL) {
        return claim->class != owner->class ? "an Ingress of another class has it" : NULL;
    }
    return claim->rank > 0 ? NULL : refusal_of_new(rec, claim);
}

/* Writes the time at which the host was released, which is now unless it is stored. Returns false
 * if the grace period has ended. */
static bool reserve(struct host_pass *rec, char out[TT_TIME_TEXT_SIZE])
{
    uint64_t now_ms = rec->pass->now_ms, released_ms;
    if (!tt_time_parse(tt_view_str(&rec->present, "spec.releaseTime"), &released_ms) ||
        released_ms > now_ms) {
        released_ms = now_ms;
    }
    if (now_ms - released_ms >= GRACE_MS) {
        return false;
    }
    (void)tt_time_format(released_ms, out);
    tt_pass_requeue_after(rec->pass, released_ms + GRACE_MS - now_ms);
    return true;
}

static int write_virtual_host(struct host_pass *rec, const struct claim *owner,
                              const struct ingress_routes *routes, struct tt_err *err)
{
    static const char *const members[2] = {"spec", NULL};
    char name[TT_VIRTUAL_HOST_NAME_SIZE], released[TT_TIME_TEXT_SIZE] = "";
    const struct ingress_class missing = {.name = tt_view_str(&rec->present, "spec.className"),
                                          .node_selector = TT_STR(NO_NODES)};
    const struct claim reservation = {.ns = rec->ns, .class = &missing, .rank = 1};
    if (owner == NULL && rec->present.item != NULL &&
        ((rec->count > 0 && !rec->has_class) || reserve(rec, released))) {
        owner = &reservation;
    }
    if (rec->present.item != NULL && (owner == NULL || owner->rank == 0)) {
        return tt_pass_delete(rec->pass, &rec->present, -1, err); /* enqueues the host again */
    }
    if (owner == NULL || !tt_virtual_host_name(rec->host, name)) {
        return TT_OK;
    }
    const struct tt_object_ref ref = {TT_STR(VIRTUAL_HOST_GROUP), TT_STR("virtualhosts"),
                                      TT_STR(""), tt_str_c(name)};
    yyjson_mut_val *root = TT_JSON_BUILD(
        routes->doc,
        "{metadata: {name: %}, spec: {host: %, namespace: %, className: %, nodeSelector: %,"
        " secretName: %, secretRevision: %, routes: %, releaseTime: %?}}",
        TT_IN(ref.name), TT_IN(rec->host), TT_IN(owner->ns), TT_IN(owner->class->name),
        TT_IN(owner->class->node_selector), TT_IN(routes->secret_name),
        TT_IN(routes->secret_revision), TT_IN(routes->routes), TT_IN(tt_str_c(released)));
    return write_derived(rec->pass, &ref, root, members, err);
}

static void report_refusal(struct host_pass *rec, const struct claim *claim, const char *refusal)
{
    struct tt_view view;
    if (tt_str_eq(claim->ns, rec->ns) && rec->refused_size < REFUSED_SIZE_MAX &&
        tt_pass_peek(rec->pass, claim->item, &view, NULL) == TT_OK) {
        rec->refused_size += claim->item->value.bytes.len;
        tt_pass_event(rec->pass, &view, TT_EVENT_WARNING, "HostRefused",
                      "Host %.*s is not served: %s", TT_STR_ARG(rec->host), refusal);
    }
}

static void add_usage(void *ctx, struct tt_str host)
{
    struct host_pass *rec = ctx;
    const struct ingress_usage *usage = tt_map_get(rec->self->usage, host);
    if (usage != NULL) {
        rec->used.count += usage->count;
        rec->used.size += usage->size;
    }
}

static int resolve_host(struct host_pass *rec, struct ingress_routes *routes, struct tt_err *err)
{
    const struct claim *owner = NULL;
    for (size_t i = 0; i < rec->count; i++) {
        const struct claim *claim = &rec->claims[i];
        struct tt_view view;
        if (claim->class == NULL) {
            continue;
        }
        if (is_foreign(rec) && is_released(&rec->present) && !claim->is_tenant &&
            refusal_of_new(rec, claim) == NULL) {
            return tt_pass_delete(rec->pass, &rec->present, -1, err); /* enqueues the host again */
        }
        const char *refusal = refusal_of(rec, claim, owner);
        if (refusal != NULL) {
            report_refusal(rec, claim, refusal);
            continue;
        }
        if (!tt_str_eq(claim->ns, rec->ns)) { /* that namespace's pass takes the free host */
            tt_pass_requeue_after(rec->pass, UNDECIDED_RETRY_MS);
            return TT_OK;
        }
        owner = owner != NULL ? owner : claim;
        rec->accepted_size += claim->item->value.bytes.len;
        int r = tt_pass_peek(rec->pass, claim->item, &view, err);
        if (r == TT_OK) {
            r = ingress_add_routes(routes, &view, err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    return is_foreign(rec) ? TT_OK : write_virtual_host(rec, owner, routes, err);
}

static bool is_full(const struct ingress_controller *self, struct tt_str ns)
{
    char term[TEXT_SIZE];
    const size_t *size = tt_map_get(self->sizes, ns);
    return tt_index_count(self->claims, term_of(term, "in", ns)) >= NAMESPACE_CLAIMS_MAX ||
           (size != NULL && *size >= self->size_max);
}

static int reconcile_ingress(const struct ingress_controller *self, struct tt_pass *pass,
                             struct tt_str key, struct tt_err *err)
{
    struct tt_object_ref ref = {.group = TT_STR(INGRESS_GROUP), .resource = TT_STR("ingresses")};
    struct tt_view view;
    if (tt_object_key_split(key, &ref.ns, &ref.name) && is_full(self, ref.ns) &&
        tt_pass_get(pass, &ref, &view, NULL) == TT_OK && view.item != NULL) {
        tt_pass_event(pass, &view, TT_EVENT_WARNING, "TooManyHosts",
                      "The Ingresses of this namespace name too many hosts, and further ones are "
                      "ignored; delete Ingresses, then create the ignored ones again");
    }
    return ingress_reconcile_status(pass, key, err);
}

static int reconcile(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    struct ingress_controller *self = TT_CONTAINER_OF(base, struct ingress_controller, base);
    char text[TEXT_SIZE];
    ptrdiff_t space = tt_str_find(key, ' ');
    if (space < 0) {
        return reconcile_ingress(self, pass, key, err);
    }
    if (!tt_index_is_complete(self->claims)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the cluster has too many Ingress rules");
    }
    struct tt_str host = tt_str_skip(key, (size_t)space + 1);
    TT_AUTO_FREE struct claim *claims =
        tt_xcalloc(tt_index_count(self->claims, term_of(text, "host", host)) + 1, sizeof *claims);
    struct host_pass rec = {
        .self = self, .pass = pass, .ns = pass->ns, .host = host, .claims = claims};
    pass->ns = TT_STR(""); /* routes must follow Services even if the namespace's share is full */
    int r = read_claims(&rec, err);
    if (r != TT_OK) {
        return r;
    }
    struct ingress_routes routes;
    tt_index_each(self->claims, term_of(text, "owns", rec.ns), add_usage, &rec);
    ingress_routes_init(&routes, pass, rec.ns, host, tt_json_get(rec.present.root, "spec"),
                        rec.used);
    r = resolve_host(&rec, &routes, err);
    ingress_routes_fini(&routes);
    return r;
}

/* ---- observing ---- */

struct indexer {
    struct ingress_controller *self;
    struct tt_index *index;
    void (*apply)(struct tt_index *index, struct tt_str term, struct tt_str key);
    struct tt_str ns;
    struct tt_str uses[USES_MAX]; /* the Services and Secrets of the Ingress; a single "": any */
    size_t use_count;
};

static void observe_host(struct tt_observer *observer, struct tt_str ns, struct tt_str host)
{
    char key[TEXT_SIZE];
    (void)snprintf(key, sizeof key, "%.*s/ %.*s", TT_STR_ARG(ns), TT_STR_ARG(host));
    tt_observe_add(observer, tt_str_c(key), 0);
}

static void add_use(struct indexer *indexer, yyjson_val *from, const char *path)
{
    struct tt_str name = tt_json_get_str(from, path);
    bool is_covered = name.len == 0;
    for (size_t i = 0; i < indexer->use_count; i++) {
        is_covered |= indexer->uses[i].len == 0 || tt_str_eq(indexer->uses[i], name);
    }
    if (is_covered) {
        return;
    }
    if (indexer->use_count == USES_MAX) {
        indexer->use_count = 0;
        name = TT_STR("");
    }
    indexer->uses[indexer->use_count++] = name;
}

static void collect_uses(struct indexer *indexer, yyjson_val *ingress)
{
    yyjson_arr_iter entries = yyjson_arr_iter_with(tt_json_get(ingress, "spec.tls"));
    yyjson_arr_iter rules = yyjson_arr_iter_with(tt_json_get(ingress, "spec.rules"));
    indexer->use_count = 0;
    add_use(indexer, ingress, "spec.defaultBackend.service.name");
    for (yyjson_val *entry; (entry = yyjson_arr_iter_next(&entries)) != NULL;) {
        add_use(indexer, entry, "secretName");
    }
    for (yyjson_val *rule; (rule = yyjson_arr_iter_next(&rules)) != NULL;) {
        yyjson_arr_iter paths = yyjson_arr_iter_with(tt_json_get(rule, "http.paths"));
        for (yyjson_val *path; (path = yyjson_arr_iter_next(&paths)) != NULL;) {
            add_use(indexer, path, "backend.service.name");
        }
    }
}

/* Updates the size of the namespace's index entries after a claim was added or removed. */
static void charge_claim(const struct indexer *indexer, struct tt_str claim, struct tt_str host)
{
    enum { COMMON_TERM_COUNT = 4 };
    struct tt_map *sizes = indexer->self->sizes;
    size_t bytes =
        (COMMON_TERM_COUNT + indexer->use_count) * (claim.len + ENTRY_OVERHEAD) + 2 * host.len;
    size_t *size = tt_map_get(sizes, indexer->ns);
    if (size == NULL) {
        size = TT_NEW(size_t);
        int r = tt_map_set(sizes, indexer->ns, size, NULL);
        TT_ASSERT(r == TT_OK); /* each entry has a term in the index, whose limit is the same */
    }
    *size = indexer->apply == tt_index_add ? *size + bytes : *size - tt_size_min(*size, bytes);
    if (*size == 0) {
        (void)tt_map_remove(sizes, indexer->ns); /* it exists */
    }
}

static void index_claim(const struct indexer *indexer, struct tt_str claim, struct tt_str host)
{
    char term[TEXT_SIZE], wildcard[TT_VIRTUAL_HOST_NAME_SIZE];
    indexer->apply(indexer->index, TT_STR("all"), claim);
    struct tt_str in = term_of(term, "in", indexer->ns);
    size_t count = tt_index_count(indexer->index, in);
    indexer->apply(indexer->index, in, claim);
    if (tt_index_count(indexer->index, in) != count) { /* an ignored claim was not charged */
        charge_claim(indexer, claim, host);
    }
    indexer->apply(indexer->index, term_of(term, "host", host), claim);
    indexer->apply(indexer->index, term_of(term, "below", ingress_wildcard_of(host, wildcard)),
                   claim);
    for (size_t i = 0; i < indexer->use_count; i++) {
        indexer->apply(indexer->index, uses_term(term, indexer->ns, indexer->uses[i]), claim);
    }
}

static void index_ingress(struct indexer *indexer, const struct tt_item *item,
                          struct tt_observer *observer)
{
    struct tt_str hosts[INGRESS_HOSTS_MAX];
    char claim[TEXT_SIZE], name[TT_VIRTUAL_HOST_NAME_SIZE];
    struct tt_view view;
    if (!tt_observe_view(observer, item, &view)) {
        return;
    }
    size_t count = ingress_hosts(view.root, hosts);
    collect_uses(indexer, view.root);
    for (size_t i = 0; i < count; i++) {
        if (indexer->apply == tt_index_add && is_full(indexer->self, indexer->ns)) {
            return;
        }
        if (tt_virtual_host_name(hosts[i], name)) {
            (void)snprintf(claim, sizeof claim, "%.*s/%.*s %.*s", TT_STR_ARG(view.ref.ns),
                           TT_STR_ARG(view.ref.name), TT_STR_ARG(hosts[i])); /* valid names fit */
            index_claim(indexer, tt_str_c(claim), hosts[i]);
            observe_host(observer, indexer->ns, hosts[i]);
        }
    }
}

static void observe_ingress(struct ingress_controller *self, const struct tt_change *change,
                            const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct indexer indexer = {
        .self = self, .index = self->claims, .apply = tt_index_remove, .ns = ref->ns};
    struct tt_view before, after;
    tt_observe_object(observer, ref->ns, ref->name);
    if (tt_observe_view(observer, change->prev, &before) &&
        tt_observe_view(observer, change->item, &after) &&
        tt_view_has_same(&before, &after, "spec") &&
        tt_view_has_same(&before, &after, "metadata.annotations")) {
        return;
    }
    index_ingress(&indexer, change->prev, observer);
    indexer.apply = tt_index_add;
    index_ingress(&indexer, change->item, observer);
}

static void enqueue_ingress(void *ctx, struct tt_str claim)
{
    tt_observe_add(ctx, tt_str_head(claim, (size_t)tt_str_find(claim, ' ')), 0);
}

static void enqueue_host(void *ctx, struct tt_str claim)
{
    observe_host(ctx, tt_str_head(claim, (size_t)tt_str_find(claim, '/')),
                 tt_str_skip(claim, (size_t)tt_str_find(claim, ' ') + 1));
}

struct release {
    const struct ingress_controller *self;
    struct tt_observer *observer;
};

/* Enqueues a claim below a released wildcard, unless its host has an owner. Any tenant can claim
 * and release the wildcard repeatedly. */
static void enqueue_free_host(void *ctx, struct tt_str claim)
{
    const struct release *release = ctx;
    struct tt_str host = tt_str_skip(claim, (size_t)tt_str_find(claim, ' ') + 1);
    if (tt_map_get(release->self->usage, host) == NULL) {
        enqueue_host(release->observer, claim);
    }
}

/* Records the usage of a host. `spec` is that of its VirtualHost, or NULL if it has none. */
static void set_usage(struct ingress_controller *self, struct tt_str host, yyjson_val *spec)
{
    if (spec == NULL) {
        (void)tt_map_remove(self->usage, host); /* it may be absent */
        return;
    }
    struct ingress_usage *usage = TT_NEW(struct ingress_usage);
    *usage = ingress_usage_of(spec);
    if (tt_map_set(self->usage, host, usage, NULL) != TT_OK) {
        tt_free(usage); /* the index is full too, which fails the passes */
    }
}

static void observe_virtual_host(struct ingress_controller *self, const struct tt_change *change,
                                 struct tt_observer *observer)
{
    const struct tt_item *items[2] = {change->prev, change->item};
    char term[TEXT_SIZE], name[TT_VIRTUAL_HOST_NAME_SIZE];
    struct tt_view view;
    for (size_t i = 0; i < 2; i++) {
        if (!tt_observe_view(observer, items[i], &view) ||
            !tt_virtual_host_name(tt_view_str(&view, "spec.host"), name)) {
            continue;
        }
        struct tt_str host = tt_view_str(&view, "spec.host");
        (i == 0 ? tt_index_remove : tt_index_add)(
            self->claims, term_of(term, "owns", tt_view_str(&view, "spec.namespace")), host);
        set_usage(self, host, i == 0 ? NULL : tt_json_get(view.root, "spec"));
        observe_host(observer, tt_view_str(&view, "spec.namespace"), host);
        tt_index_each(self->claims, term_of(term, "host", host), enqueue_ingress, observer);
        bool is_free = change->item == NULL || (i == 1 && is_released(&view));
        if (change->prev == NULL || is_free) { /* the owner has changed */
            tt_index_each(self->claims, term_of(term, "host", host), enqueue_host, observer);
        }
        if (is_free) {
            tt_index_each(self->claims, term_of(term, "below", host), enqueue_free_host,
                          &(struct release){self, observer});
        }
    }
}

static bool changes_addresses(const struct tt_change *change, struct tt_observer *observer)
{
    struct tt_view before, after;
    if (!tt_observe_contains(observer, change->prev, TT_INGRESS_STATE_ANNOTATION) &&
        !tt_observe_contains(observer, change->item, TT_INGRESS_STATE_ANNOTATION)) {
        return false;
    }
    return !tt_observe_view(observer, change->prev, &before) ||
           !tt_observe_view(observer, change->item, &after) ||
           !tt_view_has_same(&before, &after, "metadata.labels") ||
           !tt_str_eq(ingress_node_address(before.root), ingress_node_address(after.root));
}

static bool is_resource(const struct tt_object_ref *ref, const char *group, const char *resource)
{
    return tt_str_eq_c(ref->resource, resource) && tt_str_eq_c(ref->group, group);
}

static void observe(struct tt_controller *base, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct ingress_controller *self = TT_CONTAINER_OF(base, struct ingress_controller, base);
    char term[TEXT_SIZE];
    if (is_resource(ref, INGRESS_GROUP, "ingresses")) {
        observe_ingress(self, change, ref, observer);
    } else if (is_resource(ref, VIRTUAL_HOST_GROUP, "virtualhosts")) {
        observe_virtual_host(self, change, observer);
    } else if (tt_index_empty(self->claims)) {
        return;
    } else if (is_resource(ref, "", "services") || is_resource(ref, "", "secrets")) {
        tt_observe_each(observer, self->claims, uses_term(term, ref->ns, ref->name), enqueue_host,
                        0);
        tt_observe_each(observer, self->claims, uses_term(term, ref->ns, TT_STR("")), enqueue_host,
                        0);
    } else if (is_resource(ref, INGRESS_GROUP, "ingressclasses")) {
        tt_index_each(self->claims, TT_STR("all"), enqueue_host, observer);
        tt_index_each(self->claims, TT_STR("all"), enqueue_ingress, observer);
    } else if (is_resource(ref, "", "nodes") && changes_addresses(change, observer)) {
        tt_index_each(self->claims, TT_STR("all"), enqueue_ingress, observer);
    }
}

static void reset(struct tt_controller *base)
{
    struct ingress_controller *self = TT_CONTAINER_OF(base, struct ingress_controller, base);
    tt_index_free(self->claims);
    self->claims = tt_index_new("ingress rules", INDEX_MAX);
    tt_map_free(self->usage);
    self->usage = tt_map_new(INDEX_MAX, tt_free);
    tt_map_free(self->sizes);
    self->sizes = tt_map_new(INDEX_MAX, tt_free);
}

static void free_controller(struct tt_controller *base)
{
    struct ingress_controller *self = TT_CONTAINER_OF(base, struct ingress_controller, base);
    tt_index_free(self->claims);
    tt_map_free(self->usage);
    tt_map_free(self->sizes);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "ingress",
    .component = "ingress-controller",
    .observe = observe,
    .reconcile = reconcile,
    .skips_webhooks = true,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_ingress_controller_new(const struct tt_domain_env *env)
{
    struct ingress_controller *self = TT_NEW(struct ingress_controller);
    tt_controller_init(&self->base, &declaration);
    self->size_max = tt_domain_budget(env, NAMESPACE_SIZE_MAX);
    reset(&self->base);
    return &self->base;
}
