/* Tracks the heartbeats of Sites, using the hub's clock.
 *
 *   status.heartbeat differs from status.observedHeartbeat → Ready=True
 *   no new heartbeat for HEARTBEAT_TIMEOUT_MS              → Ready=Unknown
 *
 * A missed heartbeat has no other consequence here: a disconnected site keeps its workloads. */
#include "base/clock.h"
#include "lib/json/build.h"
#include "model/kinds/site/site_status.h"
#include "model/object/strategy.h"
#include "reconciler/engine/condition.h"
#include "reconciler/sites/sites.h"

enum { HEARTBEAT_TIMEOUT_MS = 30000, MESSAGE_SIZE_MAX = 1024 };
#define GROUP "site.tutti.dev"
/* On the namespace of a site's Deliveries, a copy of the Site's status.clusterId. */
#define CLUSTER_ID_ANNOTATION GROUP "/cluster-id"

/* Sets the time of the last heartbeat to now. Returns false if the size limit is exceeded. */
static bool restart_timeout(struct tt_pass *pass, struct tt_object *object)
{
    char text[TT_TIME_TEXT_SIZE];
    pass->requeue_after_ms = HEARTBEAT_TIMEOUT_MS;
    return tt_json_set_str(object->doc, object->root, "status.lastHeartbeatTime",
                           tt_str(text, tt_time_format(pass->now_ms, text)));
}

/* Records a heartbeat. Returns false if the size limit is exceeded. */
static bool record_heartbeat(struct tt_pass *pass, const struct tt_view *site,
                             struct tt_object *object)
{
    const struct tt_condition ready = {"Ready", "True", "HeartbeatReceived",
                                       TT_STR("the site is sending heartbeats")};
    int64_t heartbeat = tt_view_i64(site, "status.heartbeat", 0);
    return tt_json_set(object->doc, object->root, "status.observedHeartbeat",
                       yyjson_mut_sint(object->doc, heartbeat)) &&
           restart_timeout(pass, object) && tt_pass_set_condition(pass, site, object, &ready);
}

static bool check_timeout(struct tt_pass *pass, const struct tt_view *site,
                          struct tt_object *object)
{
    const struct tt_condition missed = {
        "Ready", "Unknown", "HeartbeatMissed",
        TT_STR("the site has stopped sending heartbeats; its workloads keep running, but their "
               "state is unknown")};
    const struct tt_condition not_joined = {"Ready", "Unknown", "NotJoined",
                                            TT_STR("the site has not sent a heartbeat yet")};
    const struct tt_condition failing = {
        "Ready", "Unknown", "APIServerUnavailable",
        tt_utf8_head(tt_view_str(site, "status.message"), MESSAGE_SIZE_MAX)};
    uint64_t heartbeat_ms = 0;
    bool has_heartbeat =
        tt_time_parse(tt_view_str(site, "status.lastHeartbeatTime"), &heartbeat_ms);
    if (has_heartbeat && heartbeat_ms > pass->now_ms) { /* the clock was set back */
        return restart_timeout(pass, object);
    }
    if (has_heartbeat && heartbeat_ms + HEARTBEAT_TIMEOUT_MS > pass->now_ms) {
        pass->requeue_after_ms = heartbeat_ms + HEARTBEAT_TIMEOUT_MS - pass->now_ms;
        return true;
    }
    if (tt_str_starts(failing.message, TT_STR(TT_SITE_API_FAILED))) {
        return tt_pass_set_condition(pass, site, object, &failing);
    }
    return has_heartbeat ? tt_pass_set_condition(pass, site, object, &missed)
                         : tt_object_set_condition(object, &not_joined, pass->now_ms, false);
}

/* Sets the condition ClusterAccepted, which exists only after another cluster has connected. */
static bool check_cluster(struct tt_pass *pass, const struct tt_view *site,
                          struct tt_object *object)
{
    struct tt_condition condition = {"ClusterAccepted", "True", "Accepted",
                                     TT_STR("no other cluster is pending")};
    struct tt_str pending = tt_json_mut_get_str(object->root, "status.pendingClusterId");
    if (pending.len > 0) {
        condition.status = "False";
        condition.reason = "ClusterMismatch";
        condition.message = tt_str_c(tt_arena_printf(
            pass->arena,
            "an agent of another cluster has connected: stop that agent or, if its cluster "
            "replaces the site, run \"tuttictl site accept %.*s %.*s\"",
            TT_STR_ARG(site->ref.name), TT_STR_ARG(pending)));
    } else if (tt_view_condition(site, condition.type) == NULL) {
        return true;
    }
    return condition.message.len > 0 && tt_pass_set_condition(pass, site, object, &condition);
}

static bool has_deliveries(const struct tt_pass *pass, struct tt_str ns)
{
    TT_AUTO_FREE char *from = tt_xasprintf("o/" GROUP "/deliveries/%.*s/", TT_STR_ARG(ns));
    TT_AUTO_FREE char *to = tt_xasprintf("o/" GROUP "/deliveries/%.*s0", TT_STR_ARG(ns));
    return tt_version_count_range(pass->version, tt_str_c(from), tt_str_c(to)) > 0;
}

/* Copies the Site's cluster ID to its namespace `ns`. A new Site that inherits Deliveries takes the
 * ID from there instead, so that they do not reach another cluster (ADR 0913). */
static int sync_cluster_id(struct tt_pass *pass, const struct tt_view *ns, struct tt_object *site,
                           struct tt_err *err)
{
    struct tt_str id = tt_json_mut_get_str(site->root, "status.clusterId");
    struct tt_str copy = tt_json_str_of(
        yyjson_obj_get(tt_json_get(ns->root, "metadata.annotations"), CLUSTER_ID_ANNOTATION));
    bool is_new = tt_json_mut_get(site->root, "status.conditions") == NULL;
    struct tt_object object;
    if (tt_str_eq(id, copy) || tt_view_is_deleting(ns)) {
        return TT_OK;
    }
    if (is_new && copy.len > 0 && has_deliveries(pass, ns->ref.name)) {
        bool ok = (id.len == 0 ||
                   tt_json_set_str(site->doc, site->root, "status.pendingClusterId", id)) &&
                  tt_json_set_str(site->doc, site->root, "status.clusterId", copy);
        return ok ? TT_OK : TT_TOO_LARGE(err, "the Site status");
    }
    int r = tt_pass_edit(pass, ns, &object, err);
    if (r == TT_OK) {
        r = tt_object_annotate(&object, TT_STR(CLUSTER_ID_ANNOTATION), id, err);
    }
    return r == TT_OK ? tt_pass_update(pass, ns, &object, TT_PART_MAIN, err) : r;
}

/* Creates the namespace for the site's Deliveries. Deleting it removes them without notifying the
 * site. */
static int ensure_namespace(struct tt_pass *pass, struct tt_object *site, struct tt_err *err)
{
    const char *name =
        tt_arena_printf(pass->arena, TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(tt_object_name(site)));
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = tt_str_c(name)};
    struct tt_view view;
    int r = name != NULL
                ? tt_pass_get(pass, &ref, &view, err)
                : TT_FAIL(err, TT_ETOOLARGE, "the site's namespace exceeds the size limit");
    if (r != TT_OK || view.item != NULL) {
        return r == TT_OK ? sync_cluster_id(pass, &view, site, err) : r;
    }
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *root = TT_JSON_BUILD(doc, "{metadata: {name: %}}", TT_IN(name));
    if (root == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the site's namespace exceeds the size limit");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Namespace")),
                          TT_STR(""), doc, err);
}

static int reconcile_site(struct tt_controller *self, struct tt_pass *pass,
                          const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    (void)self; /* the controller has no state */
    int r = tt_pass_edit(pass, view, &object, err);
    if (r == TT_OK) {
        r = ensure_namespace(pass, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    int64_t heartbeat = tt_view_i64(view, "status.heartbeat", 0);
    bool is_new = heartbeat != 0 && heartbeat != tt_view_i64(view, "status.observedHeartbeat", 0);
    if (!(is_new ? record_heartbeat(pass, view, &object) : check_timeout(pass, view, &object)) ||
        !check_cluster(pass, view, &object)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the Site status exceeds the size limit");
    }
    return tt_pass_update_status(pass, view, &object, err);
}

static void site_observe(struct tt_controller *self, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer)
{
    (void)self;
    struct tt_str prefix = TT_STR(TT_SITE_NAMESPACE);
    if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "namespaces") && change->item == NULL &&
        tt_str_starts(ref->name, prefix)) {
        /* Recreate the namespace. */
        tt_observe_add(observer, tt_str_skip(ref->name, prefix.len), 0);
    }
}

static const struct tt_controller declaration = {
    .name = "site",
    .component = "site-controller",
    .resource = {.group = GROUP,
                 .plural = "sites",
                 .is_cluster_scoped = true,
                 .predicate = tt_predicate_exists},
    .observe = site_observe,
    .reconcile_object = reconcile_site,
};

struct tt_controller *tt_site_controller_new(void)
{
    return tt_controller_new(&declaration);
}
