/* Resolves the NetworkPolicies of each namespace into one NetworkIsolation. Nodes enforce that
 * object, because they may not read other nodes' pods or their labels.
 *
 * The object lists each pod of the namespace that has an IP, with the policies that select it.
 * Selectors and named ports are resolved to the current addresses and numbers.
 *
 * A node denies all traffic of an unlisted pod in such a namespace. Anything missing, late or
 * beyond a limit therefore fails closed, and a starting pod waits for its rules. The change of a
 * pod that has an IP enqueues its own namespace and the namespaces that have cross-namespace
 * policies. Their passes read other namespaces' pods only through a cache (ADR 0902). */
#include "base/log.h"
#include "lib/json/build.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/network/derived.h"
#include "reconciler/containers/network/network_policy.h"
#include "reconciler/containers/network/peer_cache.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    RETRY_MS = 5000,
    POLICIES_MAX = 1 << 20,
    TEXT_MAX = 2 << 20,       /* total size of a namespace's policies */
    RANGES_MAX = 1 << 20,     /* address ranges before merging */
    WRITTEN_MAX = 900 << 10,  /* the object must stay below 1 MiB */
    RULES_SIZE_MAX = 2 << 20, /* what the object expands to on a node */
    INPUTS_MAX = 1 << 20,
    COST_MAX = 1 << 27, /* comparisons per pass for its own pods, and for all others */
    POD_SIZE = 80       /* per listed pod, excluding name, uid and policies */
};
#define POLICY_GROUP    "networking.k8s.io"
#define ISOLATION_GROUP "network.tutti.dev"
#define OUTSIDE         "outside" /* index term of cross-namespace policies */

struct isolation_controller {
    struct tt_controller base; /* first member */
    struct tt_index *policies; /* owned; "in/NAMESPACE" and OUTSIDE to policies */
    struct peer_cache peers;   /* loaded by the first pass with a cross-namespace policy */
};
struct entry {
    struct entry *next; /* in name order */
    const struct tt_item *item;
    struct network_policy policy; /* set by read_policies */
};
struct isolation_pass {
    struct tt_pass *pass;     /* borrowed */
    struct peer_cache *peers; /* borrowed */
    struct tt_str ns;         /* of the key */
    struct entry *first;      /* list of all policies */
    struct entry **end;       /* tail of the list */
    size_t text_size;         /* total bytes of the policies */
    struct tt_str last_ns;    /* namespace of the previous pod */
    struct address_pool pool; /* shared by all address sets */
    struct policy_writer writer;
    yyjson_mut_val *pods;        /* the object's pod list */
    struct network_policy total; /* only the sums for network_policy_cost */
    bool has_peers;              /* a policy may match the pods of last_ns */
    uint64_t cost_left;          /* for the pods of last_ns */
    uint64_t others_cost_left;   /* for the pods of all other namespaces than `ns` */
};

/* ---- pods ---- */

/* Deducts `cost` from the current namespace's budget, or returns false if too little is left. */
static bool spend(struct isolation_pass *rec, uint64_t cost)
{
    if (cost > rec->cost_left) {
        rec->pool.is_truncated = true;
        return false;
    }
    rec->cost_left -= cost;
    rec->others_cost_left -= tt_str_eq(rec->last_ns, rec->ns) ? 0 : cost;
    return true;
}

static int set_namespace(struct isolation_pass *rec, struct tt_str ns, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = ns};
    struct tt_view view;
    if (tt_str_eq(ns, rec->last_ns)) {
        return TT_OK;
    }
    int r = tt_pass_get(rec->pass, &ref, &view, err);
    yyjson_val *labels =
        r == TT_OK && view.item != NULL ? tt_json_get(view.root, "metadata.labels") : NULL;
    bool is_own = tt_str_eq(ns, rec->ns);
    rec->last_ns = ns;
    rec->has_peers = false;
    rec->cost_left = is_own ? COST_MAX : rec->others_cost_left / 2; /* leaves some for the next */
    if (!spend(rec, rec->total.size +
                        (uint64_t)rec->total.requirement_count * (1 + yyjson_obj_size(labels)))) {
        rec->cost_left = 0; /* omits its pods, because the peers describe the previous namespace */
        return r;
    }
    for (struct entry *entry = rec->first; entry != NULL; entry = entry->next) {
        rec->has_peers |= network_policy_set_namespace(&entry->policy, labels, is_own);
    }
    return r;
}

static bool list_pod(struct isolation_pass *rec, const struct tt_view *pod,
                     yyjson_mut_val *const *sides)
{
    size_t policies = yyjson_mut_arr_size(sides[0]) + yyjson_mut_arr_size(sides[1]);
    size_t size = POD_SIZE + pod->ref.name.len + tt_view_uid(pod).len + 6 * policies;
    if (!policy_writer_reserve(&rec->writer, size)) {
        return true; /* an unlisted pod is denied all traffic */
    }
    yyjson_mut_val *one = TT_JSON_BUILD(
        rec->writer.doc, "{name: %, uid: %, address: %, ingress: %, egress: %}",
        TT_IN(pod->ref.name), TT_IN(tt_view_uid(pod)), TT_IN(tt_view_str(pod, "status.podIP")),
        TT_IN(sides[POLICY_INGRESS]), TT_IN(sides[POLICY_EGRESS]));
    return one != NULL && yyjson_mut_arr_append(rec->pods, one);
}

/* Passes the pod to every policy. Appends the indexes of the policies that select it to `sides`. */
static bool match_policies(struct isolation_pass *rec, const struct policy_pod *pod,
                           yyjson_mut_val *const *sides)
{
    int64_t position = 0;
    bool ok = true;
    for (struct entry *entry = rec->first; ok && entry != NULL; entry = entry->next, position++) {
        bool is_selected = network_policy_add_pod(&entry->policy, pod, &rec->pool);
        for (size_t side = 0; is_selected && side < POLICY_SIDES; side++) {
            ok = ok && (!entry->policy.isolates[side] ||
                        yyjson_mut_arr_add_int(rec->writer.doc, sides[side], position));
        }
    }
    return ok;
}

static int visit_own_pod(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct isolation_pass *rec = ctx;
    struct policy_pod pod = {.view = view,
                             .ns = view->ref.ns,
                             .labels = tt_json_get(view->root, "metadata.labels"),
                             .is_own = true};
    if (!pod_has_network(view, &pod.address)) {
        return TT_OK;
    }
    int r = set_namespace(rec, view->ref.ns, err);
    yyjson_mut_val *sides[POLICY_SIDES] = {yyjson_mut_arr(rec->writer.doc),
                                           yyjson_mut_arr(rec->writer.doc)};
    if (r != TT_OK || !spend(rec, network_policy_cost(&rec->total, &pod))) {
        return r; /* an omitted pod is neither listed nor a peer, so its traffic is denied */
    }
    bool ok = sides[0] != NULL && sides[1] != NULL && match_policies(rec, &pod, sides) &&
              list_pod(rec, view, sides);
    return ok ? TT_OK
              : TT_FAIL(err, TT_ETOOLARGE, "list the namespace's pods: memory limit exceeded");
}

static int visit_own_pods(struct isolation_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = rec->ns};
    const struct tt_pass_search search = {
        .prefix = &pods, .needle = TT_STR("\"podIP\":"), .each = visit_own_pod, .ctx = rec};
    return tt_pass_search(rec->pass, &search, err);
}

static void visit_other_pod(struct isolation_pass *rec, const struct cached_pod *cached)
{
    const struct policy_pod pod = {
        .cached = cached, .ns = cached->ns, .labels = cached->labels, .address = cached->address};
    bool is_affordable = spend(rec, network_policy_cost(&rec->total, &pod));
    for (struct entry *entry = rec->first; is_affordable && entry != NULL; entry = entry->next) {
        (void)network_policy_add_pod(&entry->policy, &pod, &rec->pool); /* it is only a peer */
    }
}

static int visit_all_pods(struct isolation_pass *rec, struct tt_err *err)
{
    const struct peer_cache *peers = rec->peers;
    int r = peer_cache_load(rec->peers, rec->pass, err);
    for (size_t at = 0, end; r == TT_OK && at < peers->count; at = end) {
        struct tt_str ns = peers->pods[at]->ns;
        bool is_own = tt_str_eq(ns, rec->ns);
        end = peer_cache_namespace_end(peers, at);
        r = is_own ? visit_own_pods(rec, err) : set_namespace(rec, ns, err);
        for (size_t i = at; r == TT_OK && !is_own && rec->has_peers && i < end; i++) {
            visit_other_pod(rec, peers->pods[i]);
        }
    }
    return r;
}

/* ---- policies ---- */

static int collect_policy(void *ctx, const struct tt_view *policy, struct tt_err *err)
{
    struct isolation_pass *rec = ctx;
    struct entry *entry = tt_arena_alloc(rec->pass->arena, sizeof *entry);
    if (entry == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "resolve NetworkPolicies: memory limit exceeded");
    }
    *entry = (struct entry){.item = policy->item};
    *rec->end = entry;
    rec->end = &entry->next;
    rec->text_size += policy->item->value.bytes.len;
    return TT_OK;
}

static int read_policies(struct isolation_pass *rec, bool *ret_is_cross_ns, struct tt_err *err)
{
    bool is_cross_ns = false;
    int r = TT_OK;
    for (struct entry *entry = rec->first; r == TT_OK && entry != NULL; entry = entry->next) {
        struct tt_view view;
        r = tt_pass_view(rec->pass, entry->item, &view, err);
        if (r == TT_OK) {
            r = network_policy_read(&entry->policy, &view, &rec->pool, err);
        }
        is_cross_ns |= r == TT_OK && entry->policy.is_cross_ns;
        rec->total.size += entry->policy.size;
        rec->total.requirement_count += entry->policy.requirement_count;
        rec->total.named_port_count += entry->policy.named_port_count;
    }
    *ret_is_cross_ns = is_cross_ns;
    return r;
}

static int resolve(struct isolation_pass *rec, yyjson_mut_val *policies, struct tt_err *err)
{
    bool is_cross_ns = false;
    int r = read_policies(rec, &is_cross_ns, err);
    if (r == TT_OK) {
        r = is_cross_ns ? visit_all_pods(rec, err) : visit_own_pods(rec, err);
    }
    for (struct entry *entry = rec->first; r == TT_OK && entry != NULL; entry = entry->next) {
        yyjson_mut_val *one = network_policy_write(&entry->policy, &rec->writer);
        if (one == NULL || !yyjson_mut_arr_append(policies, one)) {
            r = TT_FAIL(err, TT_ETOOLARGE, "resolve NetworkPolicies: memory limit exceeded");
        }
    }
    return r;
}

/* Records the Event even if the pass writes nothing, because a rule that is added and omitted
 * leaves the object unchanged. `code` is the result of resolving the policies. */
static void report_denials(struct tt_pass *pass, const struct tt_item *first_policy, int code)
{
    struct tt_view policy;
    if (tt_pass_peek(pass, first_policy, &policy, NULL) != TT_OK) {
        return;
    }
    if (code == TT_OK || code == TT_ETOOLARGE) {
        tt_pass_event(pass, &policy, TT_EVENT_WARNING, "TooManyAddresses",
                      "The NetworkPolicies of this namespace exceed the size limit for nodes: some "
                      "connections that they allow are refused");
    } else {
        tt_pass_event(
            pass, &policy, TT_EVENT_WARNING, "FailedResolve",
            "The NetworkPolicies of this namespace cannot be resolved, so all of its pods "
            "are isolated: check their selectors and ports, and the leader's log");
    }
}

/* Writes the NetworkIsolation. With `isolates_all`, it lists no pods, so nodes deny all traffic. */
static int write_isolation(struct isolation_pass *rec, const struct tt_object_ref *ref,
                           bool isolates_all, struct tt_err *err)
{
    static const char *const members[2] = {"pods", "policies"};
    yyjson_mut_doc *doc = tt_json_new(rec->pass->arena);
    rec->writer =
        (struct policy_writer){.doc = doc, .left = WRITTEN_MAX, .rules_left = RULES_SIZE_MAX};
    rec->pods = doc != NULL ? yyjson_mut_arr(doc) : NULL;
    yyjson_mut_val *policies = doc != NULL ? yyjson_mut_arr(doc) : NULL;
    if (rec->pods == NULL || policies == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "resolve NetworkPolicies: memory limit exceeded");
    }
    int r = isolates_all ? TT_OK : resolve(rec, policies, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *root = TT_JSON_BUILD(doc, "{metadata: {name: %}, pods: %, policies: %}",
                                         TT_IN(ref->name), TT_IN(rec->pods), TT_IN(policies));
    /* Store limits must not reject the NetworkIsolation: nodes allow all traffic without one. */
    rec->pass->is_bounded = true;
    return write_derived(rec->pass, ref, root, members, err);
}

/* Logs an error that the policies' size or selectors do not explain, and retries after it. */
static void retry_if_unexpected(const struct isolation_pass *rec, int code,
                                const struct tt_err *err)
{
    if (code != TT_ETOOLARGE && code != TT_EBADREQUEST && !rec->pass->ns_is_terminating) {
        TT_LOG(TT_LOG_WARN, "reconciler", "cannot resolve NetworkPolicies; isolating all pods",
               TT_F_STR("namespace", rec->ns), TT_F_ERR(err));
        tt_pass_requeue_after(rec->pass, RETRY_MS);
    }
}

/* Writes the NetworkIsolation of a namespace that has policies. Isolates all pods if the policies
 * cannot be resolved, because a failed pass would leave the previous rules, or none, in effect. */
static int enforce_policies(struct isolation_pass *rec, const struct tt_object_ref *ref,
                            struct tt_err *err)
{
    const struct tt_item *first_policy = rec->first->item; /* outlives the arena's contents */
    int r = rec->text_size > TEXT_MAX ? TT_ETOOLARGE : write_isolation(rec, ref, false, err);
    r = tt_pass_check_memory(rec->pass, r, err);
    const int resolved = r;
    bool has_failed = r != TT_OK && r != TT_EBUSY;
    if (has_failed) {
        tt_pass_discard(rec->pass);
        retry_if_unexpected(rec, r, err);
        rec->pool.arena = rec->pass->arena;
        tt_err_init(err);
        r = write_isolation(rec, ref, true, err);
    }
    if (r == TT_OK && (has_failed || rec->pool.is_truncated || rec->writer.is_truncated)) {
        report_denials(rec->pass, first_policy, resolved);
    }
    return r;
}

static int reconcile_isolation(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                               struct tt_err *err)
{
    struct tt_str ns = tt_str_head(key, key.len - 1);
    pass->ns = TT_STR(""); /* policies must take effect even if the namespace's share is full */
    struct isolation_pass rec = {
        .pass = pass,
        .peers = &TT_CONTAINER_OF(base, struct isolation_controller, base)->peers,
        .ns = ns,
        .others_cost_left = COST_MAX,
        .pool = {.arena = pass->arena, .left = RANGES_MAX}};
    const struct tt_object_ref policies = {TT_STR(POLICY_GROUP), TT_STR("networkpolicies"), ns,
                                           TT_STR("")};
    const struct tt_object_ref ref = {TT_STR(ISOLATION_GROUP), TT_STR("networkisolations"), ns,
                                      TT_STR("policies")};
    struct tt_view old;
    rec.end = &rec.first;
    int r = tt_pass_each(pass, &policies, collect_policy, &rec, err);
    if (r != TT_OK || rec.first != NULL) {
        return r != TT_OK ? r : enforce_policies(&rec, &ref, err);
    }
    r = tt_pass_get(pass, &ref, &old, err);
    return r != TT_OK || old.item == NULL ? r : tt_pass_delete(pass, &old, -1, err);
}

/* ---- observing ---- */

static struct tt_str term_of(struct tt_str ns, char out[TT_OBJECT_KEY_SIZE_MAX])
{
    int size = snprintf(out, TT_OBJECT_KEY_SIZE_MAX, "in/%.*s", TT_STR_ARG(ns));
    TT_ASSERT(size > 0 && size < TT_OBJECT_KEY_SIZE_MAX);
    return tt_str(out, (size_t)size);
}

/* Reports, without parsing, whether a policy may depend on other namespaces. False positives are
 * rare and harmless. */
static bool may_be_cross_ns(const struct tt_item *item, struct tt_observer *observer)
{
    return tt_observe_contains(observer, item, "\"namespaceSelector\":") ||
           (tt_observe_contains(observer, item, "\"egress\":") &&
            tt_observe_contains(observer, item, "\"port\":\""));
}

static void observe_policy(struct isolation_controller *self, const struct tt_change *change,
                           struct tt_str ns, struct tt_observer *observer)
{
    char text[TT_OBJECT_KEY_SIZE_MAX];
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    tt_index_remove(self->policies, TT_STR(OUTSIDE), key);
    if (change->item == NULL) {
        tt_index_remove(self->policies, term_of(ns, text), key);
    } else {
        tt_index_add(self->policies, term_of(ns, text), key);
    }
    if (change->item != NULL && may_be_cross_ns(change->item, observer)) {
        tt_index_add(self->policies, TT_STR(OUTSIDE), key);
    }
    tt_observe_namespace(observer, ns, 0);
}

static void enqueue_namespace(void *ctx, struct tt_str key)
{
    struct tt_object_ref ref;
    if (tt_key_parse(key, &ref)) {
        tt_observe_namespace(ctx, ref.ns, 0);
    }
}

/* Writes the pod fields that policies depend on. Returns false if they cannot be read. */
static bool write_policy_inputs(const struct tt_item *item, struct tt_observer *observer,
                                struct tt_buf *out)
{
    struct tt_view pod;
    uint32_t address;
    size_t i, n;
    yyjson_val *key;
    yyjson_val *value;
    if (item == NULL) {
        return true;
    }
    if (!tt_observe_view(observer, item, &pod)) {
        return false;
    }
    if (!pod_has_network(&pod, &address)) {
        return true;
    }
    tt_buf_printf(out, "%.*s %u", TT_STR_ARG(tt_view_uid(&pod)), address);
    yyjson_obj_foreach(tt_json_get(pod.root, "metadata.labels"), i, n, key, value)
    {
        tt_buf_printf(out, " %.*s=%.*s", TT_STR_ARG(tt_json_str_of(key)),
                      TT_STR_ARG(tt_json_str_of(value)));
    }
    return tt_buf_ok(out);
}

static void observe_pod(struct isolation_controller *self, const struct tt_change *change,
                        struct tt_str ns, struct tt_observer *observer)
{
    TT_AUTO_BUF struct tt_buf before;
    TT_AUTO_BUF struct tt_buf after;
    char text[TT_OBJECT_KEY_SIZE_MAX];
    tt_buf_init(&before, INPUTS_MAX);
    tt_buf_init(&after, INPUTS_MAX);
    if ((tt_index_empty(self->policies) && !self->peers.is_loaded) ||
        (write_policy_inputs(change->prev, observer, &before) &&
         write_policy_inputs(change->item, observer, &after) &&
         tt_str_eq(tt_buf_view(&before), tt_buf_view(&after)))) {
        return;
    }
    if (self->peers.is_loaded) {
        struct tt_view pod;
        peer_cache_update(&self->peers, (change->item != NULL ? change->item : change->prev)->key,
                          tt_observe_view(observer, change->item, &pod) ? &pod : NULL);
    }
    if (tt_index_count(self->policies, term_of(ns, text)) > 0) {
        tt_observe_namespace(observer, ns, 0);
    }
    tt_observe_each(observer, self->policies, TT_STR(OUTSIDE), enqueue_namespace, 0);
}

static bool changes_labels(const struct tt_change *change, struct tt_observer *observer)
{
    struct tt_view before, after;
    return !tt_observe_view(observer, change->prev, &before) ||
           !tt_observe_view(observer, change->item, &after) ||
           !tt_view_has_same(&before, &after, "metadata.labels");
}

static void observe_isolation(struct tt_controller *base, const struct tt_change *change,
                              const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct isolation_controller *self = TT_CONTAINER_OF(base, struct isolation_controller, base);
    if (tt_str_eq_c(ref->group, POLICY_GROUP) && tt_str_eq_c(ref->resource, "networkpolicies")) {
        observe_policy(self, change, ref->ns, observer);
    } else if (tt_str_eq_c(ref->group, ISOLATION_GROUP) &&
               tt_str_eq_c(ref->resource, "networkisolations")) {
        tt_observe_namespace(observer, ref->ns, 0);
    } else if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "pods")) {
        observe_pod(self, change, ref->ns, observer);
    } else if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "namespaces") &&
               changes_labels(change, observer)) {
        tt_observe_each(observer, self->policies, TT_STR(OUTSIDE), enqueue_namespace, 0);
    }
}

static void reset_isolation(struct tt_controller *base)
{
    struct isolation_controller *self = TT_CONTAINER_OF(base, struct isolation_controller, base);
    tt_index_free(self->policies);
    self->policies = tt_index_new("network policies", POLICIES_MAX);
    peer_cache_clear(&self->peers);
}

static void free_isolation(struct tt_controller *base)
{
    struct isolation_controller *self = TT_CONTAINER_OF(base, struct isolation_controller, base);
    tt_index_free(self->policies);
    peer_cache_clear(&self->peers);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "isolation",
    .component = "network-policy-controller",
    .observe = observe_isolation,
    .reconcile = reconcile_isolation,
    .skips_webhooks = true,
    .has_own_write_rate = true,
    .reset = reset_isolation,
    .free = free_isolation,
};

struct tt_controller *tt_isolation_controller_new(void)
{
    struct isolation_controller *self = TT_NEW(struct isolation_controller);
    tt_controller_init(&self->base, &declaration);
    reset_isolation(&self->base);
    return &self->base;
}
