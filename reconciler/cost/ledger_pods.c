/* Keeps one entry for each started pod, ReplicaSet and Job that names a workload as its controller.
 *
 * Any client can write an owner reference. An entry is therefore indexed under the term KEY/UID of
 * its controller, so that it counts only if the namespace, kind, name and uid all match. */
#include "reconciler/cost/ledger_pods.h"

#include <stdio.h>

#include "base/map.h"
#include "model/cost/price.h"
#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/quota_usage.h"
#include "model/schema/format.h"
#include "reconciler/engine/cost/ledger.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"

enum { DEPENDENTS_MAX = 1 << 22, UID_SIZE_MAX = 64 };
enum { TERM_SIZE = TT_OBJECT_KEY_SIZE_MAX + 1 + UID_SIZE_MAX };
enum { COLLECTION_MS = 2000 /* for the garbage collector to delete a workload's dependents */ };

/* The kinds whose accounts cover the objects that they control. */
static const struct {
    const char *resource, *kind, *group, *plural; /* of the dependent; of its controller */
} COVERS[] = {
    {"pods", "ReplicaSet", "apps", "replicasets"},
    {"pods", "StatefulSet", "apps", "statefulsets"},
    {"pods", "DaemonSet", "apps", "daemonsets"},
    {"pods", "Job", "batch", "jobs"},
    {"pods", "ReplicationController", "", "replicationcontrollers"},
    {"replicasets", "Deployment", "apps", "deployments"},
    {"jobs", "CronJob", "batch", "cronjobs"},
};

struct dependent {
    struct ledger_requests requests; /* of a pod */
    char *term;                      /* owned; of a ReplicaSet or Job, else NULL */
    char *owner;                     /* owned; the term of its controller */
    size_t owner_key_size;           /* the part of `owner` that is the key */
};

struct ledger_pods {
    struct tt_map *dependents; /* key → struct dependent */
    struct tt_index *by_owner; /* term → keys */
};

static void dependent_free(void *value)
{
    struct dependent *dependent = value;
    if (dependent != NULL) {
        tt_free(dependent->term);
        tt_free(dependent->owner);
        tt_free(dependent);
    }
}

struct ledger_pods *ledger_pods_new(void)
{
    struct ledger_pods *pods = TT_NEW(struct ledger_pods);
    pods->dependents = tt_map_new(DEPENDENTS_MAX, dependent_free);
    pods->by_owner = tt_index_new("pods of the cost ledger", DEPENDENTS_MAX);
    return pods;
}

void ledger_pods_free(struct ledger_pods *pods)
{
    if (pods != NULL) {
        tt_map_free(pods->dependents);
        tt_index_free(pods->by_owner);
        tt_free(pods);
    }
}

struct tt_str ledger_key_format(const struct tt_object_ref *ref, char out[TT_OBJECT_KEY_SIZE_MAX])
{
    snprintf(out, TT_OBJECT_KEY_SIZE_MAX, "%.*s/%.*s/%.*s/%.*s", TT_STR_ARG(ref->ns),
             TT_STR_ARG(ref->group), TT_STR_ARG(ref->resource), TT_STR_ARG(ref->name));
    return tt_str_c(out);
}

struct tt_object_ref ledger_key_parse(struct tt_str key)
{
    struct tt_object_ref ref = {0};
    tt_str_cut(&key, '/', &ref.ns);
    tt_str_cut(&key, '/', &ref.group);
    tt_str_cut(&key, '/', &ref.resource);
    ref.name = key;
    return ref;
}

static struct tt_str format_term(const struct tt_object_ref *ref, struct tt_str uid,
                                 char out[TERM_SIZE])
{
    size_t size = ledger_key_format(ref, out).len;
    snprintf(out + size, TERM_SIZE - size, "/%.*s", TT_STR_ARG(uid));
    return tt_str_c(out);
}

static bool is_pod(const struct tt_object_ref *ref)
{
    return tt_str_eq_c(ref->resource, "pods");
}

/* Returns a pod's requests as a ResourceQuota counts them, with the larger size during a resize. */
static struct ledger_requests requests_of_pod(const struct tt_view *pod)
{
    /* A pod holds its requests while init containers run or images are pulled. Before a node has
     * accepted it, it holds nothing, and its requests can be arbitrarily large. */
    struct tt_str phase = tt_view_str(pod, "status.phase");
    bool is_starting =
        tt_str_eq_c(phase, "Pending") && tt_view_str(pod, "status.startTime").len > 0;
    if (!is_starting && !tt_str_eq_c(phase, "Running")) {
        return (struct ledger_requests){0};
    }
    const struct tt_quota_object object = {pod->ref.group, pod->ref.resource, pod->root};
    struct ledger_requests requests = {.count = 1};
    struct tt_quantity cpu, memory;
    tt_quota_amount(TT_STR("requests.cpu"), &object, &cpu);
    tt_quota_amount(TT_STR("requests.memory"), &object, &memory);
    if (!tt_quantity_milli(&cpu, &requests.millicores)) {
        requests.millicores = TT_AMOUNT_MAX;
    }
    if (!tt_quantity_value(&memory, &requests.memory_bytes)) {
        requests.memory_bytes = TT_AMOUNT_MAX;
    }
    return requests;
}

/* ---- Observing ---- */

static bool find_controller(const struct tt_view *view, struct tt_object_ref *ret_ref,
                            struct tt_str *ret_uid)
{
    struct tt_str kind, name;
    /* The name becomes part of an account's id, in which ':' is the separator. */
    if (!tt_view_controller(view, &kind, &name, ret_uid) ||
        format_dns1123_subdomain(name) != NULL || ret_uid->len > UID_SIZE_MAX) {
        return false;
    }
    for (size_t i = 0; i < sizeof COVERS / sizeof COVERS[0]; i++) {
        if (tt_str_eq_c(view->ref.resource, COVERS[i].resource) &&
            tt_str_eq_c(kind, COVERS[i].kind)) {
            *ret_ref = (struct tt_object_ref){tt_str_c(COVERS[i].group), tt_str_c(COVERS[i].plural),
                                              view->ref.ns, name};
            return true;
        }
    }
    return false;
}

/* Returns a new entry for the object, or NULL if it adds nothing to any workload. */
static struct dependent *dependent_new(struct tt_observer *observer, const struct tt_item *item)
{
    const struct tt_str owners = TT_STR("ownerReferences");
    struct tt_view view;
    struct tt_object_ref owner;
    struct tt_str uid;
    char term[TERM_SIZE];
    if (tt_observe_metadata(observer, item, &owners, 1) == 0 ||
        !tt_observe_view(observer, item, &view) || !find_controller(&view, &owner, &uid)) {
        return NULL;
    }
    struct dependent read = {.owner_key_size = ledger_key_format(&owner, term).len};
    if (is_pod(&view.ref)) {
        read.requests = requests_of_pod(&view);
        if (read.requests.count == 0) {
            return NULL;
        }
    } else {
        read.term = tt_str_xdup(format_term(&view.ref, tt_view_uid(&view), term));
    }
    read.owner = tt_str_xdup(format_term(&owner, uid, term));
    struct dependent *dependent = TT_NEW(struct dependent);
    *dependent = read;
    return dependent;
}

static bool is_same(const struct dependent *a, const struct dependent *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    return memcmp(&a->requests, &b->requests, sizeof a->requests) == 0 &&
           tt_str_eq(tt_str_c(a->term), tt_str_c(b->term)) && strcmp(a->owner, b->owner) == 0;
}

/* Enqueues the dependent's controller, and the controller of that. COVERS has no cycle. */
static void enqueue_owners(const struct ledger_pods *pods, const struct dependent *dependent,
                           struct tt_observer *observer)
{
    while (dependent != NULL && tt_ledger_is_enabled(observer->version)) {
        struct tt_str key = tt_str(dependent->owner, dependent->owner_key_size);
        tt_observe_add(observer, key, 0);
        dependent = tt_map_get(pods->dependents, key);
    }
}

static void enqueue_uncovered(void *observer, struct tt_str key)
{
    tt_observe_add(observer, key, COLLECTION_MS);
}

void ledger_pods_observe(struct ledger_pods *pods, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer)
{
    char text[TERM_SIZE];
    if (change->item == NULL && !is_pod(ref) && tt_ledger_is_enabled(observer->version)) {
        struct tt_str uid =
            tt_observe_text(observer, change->prev, TT_STR("metadata"), TT_STR("uid"));
        tt_index_each(pods->by_owner, format_term(ref, uid, text), enqueue_uncovered, observer);
    }
    struct tt_str key = ledger_key_format(ref, text);
    const struct dependent *before = tt_map_get(pods->dependents, key);
    struct dependent *now = dependent_new(observer, change->item);
    if (is_same(before, now)) {
        dependent_free(now);
        return;
    }
    if (before != NULL) {
        enqueue_owners(pods, before, observer);
        tt_index_remove(pods->by_owner, tt_str_c(before->owner), key);
        tt_map_remove(pods->dependents, key);
    }
    if (now == NULL || tt_map_set(pods->dependents, key, now, NULL) != TT_OK) {
        dependent_free(now);
        return;
    }
    tt_index_add(pods->by_owner, tt_str_c(now->owner), key);
    enqueue_owners(pods, now, observer);
}

/* ---- Reading ---- */

struct sum {
    const struct ledger_pods *pods;
    struct ledger_requests total;
};

static void add_dependent(void *ctx, struct tt_str key)
{
    struct sum *sum = ctx;
    const struct dependent *dependent = tt_map_get(sum->pods->dependents, key);
    const struct ledger_requests *requests = &dependent->requests;
    sum->total.count += requests->count;
    sum->total.millicores = tt_money_add(sum->total.millicores, requests->millicores);
    sum->total.memory_bytes = tt_money_add(sum->total.memory_bytes, requests->memory_bytes);
    if (dependent->term != NULL) {
        tt_index_each(sum->pods->by_owner, tt_str_c(dependent->term), add_dependent, sum);
    }
}

struct ledger_requests ledger_pods_requests(const struct ledger_pods *pods,
                                            const struct tt_view *view)
{
    if (is_pod(&view->ref)) {
        return requests_of_pod(view);
    }
    struct sum sum = {.pods = pods};
    char term[TERM_SIZE];
    tt_index_each(pods->by_owner, format_term(&view->ref, tt_view_uid(view), term), add_dependent,
                  &sum);
    return sum.total;
}

bool ledger_pods_owner(const struct ledger_pods *pods, const struct tt_object_ref *ref,
                       struct tt_object_ref *ret_owner, struct tt_str *ret_uid)
{
    char key[TT_OBJECT_KEY_SIZE_MAX];
    const struct dependent *dependent = tt_map_get(pods->dependents, ledger_key_format(ref, key));
    if (dependent == NULL) {
        return false;
    }
    *ret_owner = ledger_key_parse(tt_str(dependent->owner, dependent->owner_key_size));
    *ret_uid = tt_str_c(dependent->owner + dependent->owner_key_size + 1);
    return true;
}
