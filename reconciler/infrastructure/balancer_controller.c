/* The LoadBalancer controller keeps the servers of a HAProxy backend, or of an AWS target group, in
 * sync with the LoadBalancerBackends. Both effectors use the same requests and results.
 *
 *   effect "watch"   always running; ends when the backend changes, and is restarted
 *   effect "write"   commands for servers whose observed state is not the desired state
 *
 * A LoadBalancerBackend gets a finalizer before its server is added and keeps it until the server
 * is removed. In between, the server gets no new requests and its connections close or are cut
 * after drainSeconds. No server is left behind, and a server lost in a HAProxy restart is added
 * again. Servers are named NAMESPACE.NAME; other servers are ignored.
 *
 * The observed state is stored in the watch row: in its result or, while it runs, in its request. A
 * write that causes no observed change is assumed rejected and is retried after REPEAT_MS.
 *
 * Any namespace can create a backend that names the balancer. A pass therefore writes either the
 * balancer and its effects or the backends of one random namespace: a tenant can neither fill the
 * transaction of the others nor make it conflict. backend_controller.c handles the backends whose
 * balancer does not exist, or whose namespace is not listed and has no server.
 *
 * HAProxy errors appear in the Ready conditions. While the HAProxy is unreachable, the Ready
 * condition of its backends is Unknown. */
#include "base/map.h"
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/infrastructure/balancer_address.h"
#include "reconciler/infrastructure/balancer_decide.h"
#include "reconciler/infrastructure/balancer_request.h"
#include "reconciler/infrastructure/balancer_siblings.h"
#include "reconciler/infrastructure/infrastructure.h"

enum {
    WATCH_MS = 60000,
    WRITE_MS = 5000,
    RETRY_MS = 1000, /* after a failed watch; grows with the outage */
    RETRY_MS_MAX = 5000,
    AWS_WRITE_MS = 60000, /* commands run sequentially */
    REPEAT_MS = 1000,     /* retry delay of a write without effect */
    AWS_REPEAT_MS = 3000, /* longer, because AWS is polled less often */
    REJECTED_MS = 3000,   /* retry delay after a HAProxy error */
    SCRATCH_CHUNK = 64 << 10,
    ABANDONED_MS = 300000, /* a deleted, unreachable balancer is released after this */
};
#define GROUP       "infra.tutti.dev"
#define BACKENDS    "loadbalancerbackends"
#define FINALIZER   TT_BALANCER_FINALIZER
#define WATCH       BALANCER_WATCH
#define WRITE       BALANCER_WRITE
#define REPAIR_TIME "status.repairTime"

struct balancer_pass {
    struct tt_pass *pass;    /* borrowed */
    struct tt_view view;     /* the LoadBalancer */
    struct tt_object object; /* mutable copy */
    struct tt_effect_row watch;
    struct tt_effect_row write;
    yyjson_val *observed;     /* last observed backend; NULL: unknown */
    uint64_t observed_ms;     /* time of the last successful watch; 0: never */
    yyjson_mut_val *commands; /* for the next write; NULL: they are not collected */
    size_t repairing;         /* servers that hold a repair slot */
    size_t attached;          /* backends whose servers may be registered */
    size_t stale_count;       /* namespaces with a backend that needs an update */
    struct tt_str stale_ns;   /* the last of them */
    struct tt_str turn;       /* a random one of them */
    bool updates_backends;    /* the scan updates the backends of `turn`, and adds no command */
    struct tt_arena *scratch; /* owned by a scan; holds the survey of one backend */
    struct tt_map *by_name;   /* owned by a scan; the observed servers */
    struct tt_str usage_ns;   /* the namespace of `usage`; borrowed from the version */
    struct balancer_usage usage;
    struct balancer_siblings siblings;
};
/* One LoadBalancerBackend. */
struct server {
    const struct tt_view *view; /* the LoadBalancerBackend */
    struct tt_str name;         /* NAMESPACE.NAME */
    struct tt_str address;      /* desired address; may be empty */
    yyjson_val *actual;         /* NULL: not registered, or unknown */
    const char *address_error;  /* why its address is rejected, or NULL */
    bool is_allowed;            /* its namespace and address may use the balancer */
    bool is_attached;           /* it has the finalizer */
    bool is_waiting;            /* it waits for a repair slot */
    bool is_excess;             /* it is not added, because its namespace has too many */
    bool has_stale_update;      /* a write of an earlier spec may still change it */
    struct balancer_state state;
};

/* Returns the milliseconds until the wall time at_ms, or 0 if it has passed. */
static uint64_t left_ms(const struct balancer_pass *rec, uint64_t at_ms)
{
    return at_ms > rec->pass->now_ms ? at_ms - rec->pass->now_ms : 0;
}

/* ---- one server ---- */

/* Reports whether the backend's update must wait, and then enters its namespace for the turn. */
static bool defer_update(struct balancer_pass *rec, const struct server *server)
{
    struct tt_str ns = server->view->ref.ns; /* borrowed from the version */
    if (!rec->updates_backends && !tt_str_eq(ns, rec->stale_ns)) {
        rec->stale_ns = ns;
        rec->turn = tt_rng_below(&rec->pass->rng, ++rec->stale_count) == 0 ? ns : rec->turn;
    }
    return !rec->updates_backends;
}

/* Returns the wall time at which draining ends, or 0 if there is no deadline. */
static uint64_t drain_deadline_ms(const struct tt_pass *pass, const struct server *server)
{
    uint64_t since_ms = 0;
    (void)tt_time_parse(tt_view_str(server->view, "metadata.deletionTimestamp"), &since_ms);
    int64_t drain_s = tt_view_i64(server->view, "spec.drainSeconds", 0);
    return since_ms > 0 ? tt_pass_deadline_start(pass, since_ms) + (uint64_t)drain_s * 1000 : 0;
}

static bool has_address(const struct server *server)
{
    return server->address.len == 0 ||
           tt_str_eq(server->address, tt_json_get_str(server->actual, "address"));
}

static bool has_weight(const struct server *server)
{
    return tt_json_get_i64(server->actual, "weight", 0) ==
           tt_view_i64(server->view, "spec.weight", 0);
}

/* Returns the HAProxy's start time, which is part of the desired-state hash. A restart loses all
 * servers; they are then added as new ones, not treated as drift. */
static yyjson_val *start_of(const struct balancer_pass *rec)
{
    return yyjson_obj_get(rec->observed, "started");
}

static void read_state(struct balancer_pass *rec, struct server *server)
{
    yyjson_val *actual = server->actual;
    bool is_leaving = tt_view_is_deleting(server->view) || !server->is_allowed;
    uint64_t late_ms = is_leaving ? drain_deadline_ms(rec->pass, server) : 0;
    yyjson_val *root = server->view->root;
    uint64_t stale_ms = balancer_stale_update_ms(
        &rec->write, server->name, balancer_ip(rec->pass->arena, root), root, rec->pass->now_ms);
    server->has_stale_update = stale_ms > 0;
    tt_pass_requeue_after(rec->pass, stale_ms);
    server->state = (struct balancer_state){
        .is_removing = is_leaving,
        .is_drain_expired = late_ms > 0 && left_ms(rec, late_ms) == 0,
        .exists = actual != NULL,
        .is_changed = actual != NULL && !(has_address(server) && has_weight(server)),
        .is_disabled = tt_str_eq_c(tt_json_get_str(actual, "state"), "Out"),
        .is_busy = yyjson_is_true(yyjson_obj_get(actual, "busy")),
        .is_unowned = yyjson_is_true(yyjson_obj_get(actual, "unowned")),
        .is_applied = stale_ms == 0 && tt_drift_is_applied(rec->pass, server->view, start_of(rec)),
        .drift = tt_drift_policy_of(server->view->root)};
    server->is_excess = balancer_decide(&server->state) == BALANCER_ADD &&
                        (server->is_excess || !balancer_has_room(rec->usage, server->name));
    if (server->state.exists && late_ms > 0 && !server->state.is_drain_expired) {
        tt_pass_requeue_after(rec->pass, left_ms(rec, late_ms));
    }
}

/* Adds the server's command to the next write if it fits. Omitted commands follow in a later
 * write. */
static int add_command(struct balancer_pass *rec, const struct server *server, struct tt_err *err)
{
    const char *what = balancer_command(balancer_decide(&server->state));
    const struct tt_view *view = server->view;
    if (what == NULL || rec->commands == NULL || server->is_waiting ||
        !balancer_make_room(rec->commands, tt_view_str(&rec->view, "spec.backend"), server->name)) {
        return TT_OK;
    }
    /* The backend still owns a target that it registered if another tool has removed the tag. */
    bool was_registered = tt_view_i64(view, "status.appliedGeneration", -1) ==
                          tt_view_i64(view, "metadata.generation", 0);
    yyjson_mut_val *one = TT_JSON_BUILD(
        rec->object.doc, "{do: %, name: %, ip: %, port: %, weight: %, check: %?, adopt: %}",
        TT_IN(what), TT_IN(server->name), TT_IN(balancer_ip(rec->pass->arena, view->root)),
        TT_IN(tt_view_i64(view, "spec.port", 0)), TT_IN(tt_view_i64(view, "spec.weight", 0)),
        TT_IN(tt_json_get(rec->view.root, "spec.check")), TT_IN(was_registered));
    return yyjson_mut_arr_append(rec->commands, one)
               ? TT_OK
               : TT_TOO_LARGE(err, "the load balancer status");
}

static struct tt_str drift_message(const struct server *server)
{
    return !server->state.exists
               ? TT_STR("the server was removed from the load balancer externally")
           : server->state.is_disabled
               ? TT_STR("the server was disabled in the load balancer externally")
               : TT_STR("the server was changed in the load balancer externally");
}

static struct tt_condition rejection_of(const struct server *server)
{
    if (server->address_error != NULL) {
        return (struct tt_condition){"Ready", "False", "AddressNotAllowed",
                                     tt_str_c(server->address_error)};
    }
    return balancer_not_allowed();
}

/* Reports whether the server is not registered yet, or still has the address of an earlier spec. */
static bool is_joining(const struct server *server)
{
    return server->actual == NULL || (!server->state.is_applied && !has_address(server));
}

static struct tt_condition condition_of(const struct balancer_pass *rec,
                                        const struct server *server)
{
    struct tt_str state = tt_json_get_str(server->actual, "state");
    struct tt_str error = server->is_excess
                              ? TT_STR("the namespace has used its share of the servers")
                              : balancer_write_error(&rec->write, server->name);
    if (!server->is_allowed) {
        return rejection_of(server);
    }
    if (rec->observed == NULL) {
        return (struct tt_condition){"Ready", "Unknown", "Unreachable",
                                     TT_STR("the load balancer does not respond")};
    }
    if (server->state.is_removing) {
        return (struct tt_condition){"Ready", "False", "Leaving",
                                     TT_STR("the server is draining and gets no new requests")};
    }
    if (balancer_drift_action(&server->state) == TT_DRIFT_ACTION_REPORT) {
        return (struct tt_condition){"Ready", "False", "Drifted", drift_message(server)};
    }
    if (balancer_drift_action(&server->state) == TT_DRIFT_ACTION_IGNORE &&
        (!server->state.exists || server->state.is_disabled)) {
        return (struct tt_condition){"Ready", "False", "OutOfService", drift_message(server)};
    }
    if (is_joining(server)) {
        return error.len > 0 ? (struct tt_condition){"Ready", "False", "Refused", error}
                             : (struct tt_condition){"Ready", "False", "Joining",
                                                     TT_STR("the server is being added")};
    }
    if (tt_str_eq_c(state, "Up")) {
        return (struct tt_condition){"Ready", "True", "Up",
                                     TT_STR("the server is receiving requests")};
    }
    return tt_str_eq_c(state, "Down")
               ? (struct tt_condition){"Ready", "False", "Down",
                                       tt_json_get_str(server->actual, "check")}
               : (struct tt_condition){"Ready", "False", "Starting",
                                       TT_STR("waiting for health checks to pass")};
}

static bool list_differences(const struct balancer_pass *rec, const struct server *server,
                             struct tt_drift *drift)
{
    struct tt_str address = tt_json_get_str(server->actual, "address");
    yyjson_val *weight = tt_json_get(server->view->root, "spec.weight");
    yyjson_val *is_weight = yyjson_obj_get(server->actual, "weight");
    if (!server->state.exists) {
        return tt_drift_add(drift, TT_STR("server"), server->name, TT_STR(""));
    }
    return (!server->state.is_disabled ||
            tt_drift_add(drift, TT_STR("state"), TT_STR("enabled"), TT_STR("disabled"))) &&
           (has_address(server) ||
            tt_drift_add(drift, TT_STR("address"), server->address, address)) &&
           (has_weight(server) ||
            tt_drift_add(drift, TT_STR("weight"), tt_drift_text(rec->pass, weight),
                         tt_drift_text(rec->pass, is_weight)));
}

/* Acquires a repair slot, or sets is_waiting if all are taken. A server that cannot be repaired is
 * retried indefinitely, but its slot expires after a few minutes. Returns false if the arena is
 * full. */
static bool acquire_slot(struct balancer_pass *rec, struct server *server, struct tt_object *object)
{
    char text[TT_TIME_TEXT_SIZE];
    if (tt_view_str(server->view, REPAIR_TIME).len > 0) {
        return true;
    }
    server->is_waiting = true; /* until the slot is committed */
    if (rec->repairing >= TT_DRIFT_LIMIT) {
        return true;
    }
    rec->repairing += rec->updates_backends;
    tt_pass_event(rec->pass, server->view, TT_EVENT_NORMAL, "Repaired", "%.*s: repairing the drift",
                  TT_STR_ARG(drift_message(server)));
    return tt_json_set_str(object->doc, object->root, REPAIR_TIME,
                           tt_str(text, tt_time_format(rec->pass->now_ms, text)));
}

/* Writes the server's drift status. Leaves it unchanged while the load balancer is unreachable. */
static bool write_drift(struct balancer_pass *rec, struct server *server, struct tt_object *object)
{
    struct tt_drift drift = {.doc = object->doc};
    enum tt_drift_action action =
        server->has_stale_update ? TT_DRIFT_ACTION_APPLY : balancer_drift_action(&server->state);
    bool is_drift = action != TT_DRIFT_ACTION_NONE && action != TT_DRIFT_ACTION_APPLY;
    if (server->state.is_removing) {
        tt_drift_clear_applied(object); /* it may be added again later */
    } else if (rec->observed == NULL) {
        return true;
    } else if (action == TT_DRIFT_ACTION_NONE &&
               !tt_drift_set_applied(rec->pass, server->view, object, start_of(rec))) {
        return false;
    }
    return (!is_drift || list_differences(rec, server, &drift)) &&
           (action != TT_DRIFT_ACTION_APPLY || tt_drift_invalidate_applied(object)) &&
           (action != TT_DRIFT_ACTION_REPAIR || acquire_slot(rec, server, object)) &&
           tt_drift_write(rec->pass, server->view, object, &drift);
}

static int write_server_status(struct balancer_pass *rec, struct server *server,
                               struct tt_object *object, struct tt_err *err)
{
    const struct tt_condition ready = condition_of(rec, server);
    int64_t generation = tt_view_i64(server->view, "metadata.generation", 0);
    if (!write_drift(rec, server, object) ||
        !tt_pass_set_condition(rec->pass, server->view, object, &ready) ||
        !tt_json_set(object->doc, object->root, "status.observedGeneration",
                     yyjson_mut_sint(object->doc, generation))) {
        return TT_TOO_LARGE(err, "the load balancer status");
    }
    yyjson_val *stored = yyjson_obj_get(server->view->root, "status");
    if (tt_json_equal(yyjson_mut_obj_get(object->root, "status"),
                      yyjson_val_mut_copy(object->doc, stored))) {
        return TT_OK; /* the commit must not depend on every backend */
    }
    return defer_update(rec, server) ? TT_OK
                                     : tt_pass_put_status(rec->pass, server->view, object, err);
}

/* Reports whether the LoadBalancer is being deleted and its HAProxy has been unreachable long
 * enough to be considered deleted too. */
static bool is_abandoned(const struct balancer_pass *rec)
{
    uint64_t since_ms = 0;
    return rec->observed == NULL && rec->watch.state == TT_EFFECT_DONE &&
           tt_time_parse(tt_view_str(&rec->view, "metadata.deletionTimestamp"), &since_ms) &&
           left_ms(rec, tt_pass_deadline_start(rec->pass, since_ms) + ABANDONED_MS) == 0 &&
           left_ms(rec, rec->observed_ms + ABANDONED_MS) == 0;
}

/* Reports whether no server remains to be removed. Requeues the pass for a pending server. */
static bool is_gone(const struct balancer_pass *rec, const struct server *server)
{
    if (rec->observed == NULL || server->state.exists) {
        return is_abandoned(rec);
    }
    uint64_t pending_ms = balancer_pending_ms(&rec->write, server->name, rec->pass->now_ms);
    if (pending_ms > 0) {
        tt_pass_requeue_after(rec->pass, pending_ms);
    }
    return pending_ms == 0;
}

static int sync_server(struct balancer_pass *rec, struct server *server, struct tt_object *object,
                       struct tt_err *err)
{
    size_t event_count = rec->pass->event_count;
    int r = write_server_status(rec, server, object, err);
    if (rec->updates_backends) {
        return r;
    }
    rec->pass->event_count = event_count; /* they describe a deferred update */
    return r == TT_OK && rec->observed != NULL && server->is_attached && !server->is_excess
               ? add_command(rec, server, err)
               : r;
}

/* Reconciles one backend. Adds the finalizer before the server, and only while the HAProxy is
 * reachable. Removes it once the server is removed or the load balancer is abandoned. */
static int reconcile_server(struct balancer_pass *rec, struct server *server, struct tt_err *err)
{
    struct tt_object object;
    bool is_detaching = server->state.is_removing && server->is_attached && is_gone(rec, server);
    bool is_attaching = !server->state.is_removing && !server->is_attached && rec->observed != NULL;
    bool changes_finalizers = is_detaching || is_attaching;
    rec->attached += changes_finalizers | server->is_attached;
    if (changes_finalizers && defer_update(rec, server)) {
        return TT_OK;
    }
    /* A backend may be large, so only a change of its finalizers copies all of it. */
    int r = changes_finalizers ? tt_pass_edit(rec->pass, server->view, &object, err)
                               : tt_pass_edit_status(rec->pass, server->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (is_detaching) {
        return tt_pass_remove_finalizer(rec->pass, server->view, &object, FINALIZER, err);
    }
    if (is_attaching) {
        return tt_pass_add_finalizer(rec->pass, server->view, &object, FINALIZER, err);
    }
    return sync_server(rec, server, &object, err);
}

/* Reconciles one backend. An error becomes an Event and does not block the other backends. Fails
 * only if the pass is full. */
static int reconcile_or_report(struct balancer_pass *rec, struct server *server, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    const char *name = tt_arena_strndup(rec->pass->arena, server->name.ptr, server->name.len);
    if (name == NULL) {
        return TT_TOO_LARGE(err, "the load balancer status");
    }
    server->name = tt_str_c(name);
    server->address = balancer_address(rec->pass->arena, server->view->root);
    read_state(rec, server);
    int r = reconcile_server(rec, server, &cause);
    if (r == TT_EBUSY) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    if (r != TT_OK) {
        tt_pass_event(rec->pass, server->view, TT_EVENT_WARNING, "UpdateFailed", "%s",
                      tt_err_cause(&cause));
    }
    return TT_OK;
}

/* Surveys one backend in the scratch arena, so that no number of backends fills that of the pass.
 * A survey adds no write, and its commands are in the balancer's document. */
static int survey_server(struct balancer_pass *rec, struct server server, struct tt_err *err)
{
    struct tt_arena *arena = rec->pass->arena;
    rec->pass->arena = rec->scratch;
    int r = reconcile_or_report(rec, &server, err);
    rec->pass->arena = arena;
    tt_arena_reset(rec->scratch);
    return r;
}

/* Surveys a backend that is allowed or registered. In its namespace's turn, also updates it. */
static int visit_member(struct balancer_pass *rec, struct server *server, struct tt_err *err)
{
    if (!tt_str_eq(server->view->ref.ns, rec->usage_ns)) { /* the scan is sorted by namespace */
        rec->usage_ns = server->view->ref.ns;
        rec->usage = balancer_usage_of(yyjson_obj_get(rec->observed, "servers"), rec->usage_ns);
        balancer_add_siblings(&rec->siblings, rec->usage_ns, &rec->usage);
    }
    server->is_excess = server->actual == NULL && tt_pass_has_tenants(rec->pass, rec->usage_ns) &&
                        !balancer_reserve_server(&rec->usage, rec->view.root, rec->observed);
    if (!rec->updates_backends) {
        return survey_server(rec, *server, err);
    }
    struct balancer_pass survey = *rec;
    survey.updates_backends = false;
    survey.stale_ns = TT_STR("");
    survey.commands = NULL;
    int r = survey_server(&survey, *server, err);
    return r == TT_OK && survey.stale_ns.len > 0 ? reconcile_or_report(rec, server, err) : r;
}

/* Reports whether a rejected backend already shows its rejection and needs no other update. */
static bool shows_rejection(const struct balancer_pass *rec, const struct server *server)
{
    const struct tt_view *view = server->view;
    return !server->is_attached &&
           tt_str_eq_c(tt_json_get_str(tt_view_condition(view, "Ready"), "reason"),
                       condition_of(rec, server).reason) &&
           tt_view_i64(view, "status.observedGeneration", 0) ==
               tt_view_i64(view, "metadata.generation", 0);
}

static int visit_server(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct balancer_pass *rec = ctx;
    char name[TT_OBJECT_KEY_SIZE_MAX];
    if (!tt_str_eq(tt_view_str(view, "spec.loadBalancer"), rec->view.ref.name)) {
        return TT_OK;
    }
    (void)snprintf(name, sizeof name, "%.*s.%.*s", TT_STR_ARG(view->ref.ns),
                   TT_STR_ARG(view->ref.name)); /* shorter than its key */
    struct server server = {.view = view,
                            .name = tt_str_c(name),
                            .actual = tt_map_get(rec->by_name, tt_str_c(name)),
                            .is_allowed = balancer_lists(rec->view.root, view->ref.ns),
                            .is_attached = tt_view_has_finalizer(view, FINALIZER)};
    if (server.is_allowed) {
        server.address_error =
            balancer_address_error(rec->view.root, tt_view_str(view, "spec.address"));
        server.is_allowed = server.address_error == NULL;
    }
    if (rec->updates_backends && tt_pass_is_full(rec->pass)) {
        return TT_FAIL(err, TT_EBUSY, "more backends will be updated in the next pass");
    }
    if (rec->updates_backends && tt_arena_used(rec->pass->arena) > TT_PASS_ARENA_MAX / 2) {
        return TT_OK; /* large backends have failed to update */
    }
    if (server.is_allowed || server.actual != NULL) {
        return visit_member(rec, &server, err);
    }
    if (shows_rejection(rec, &server)) {
        return TT_OK;
    }
    if (defer_update(rec, &server)) {
        rec->attached += server.is_attached;
        return TT_OK;
    }
    return reconcile_or_report(rec, &server, err);
}

static int count_slot_holder(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct balancer_pass *rec = ctx;
    (void)err;
    rec->repairing += tt_str_eq(tt_view_str(view, "spec.loadBalancer"), rec->view.ref.name) &&
                      tt_drift_has_slot(view, rec->pass->now_ms);
    return TT_OK;
}

/* Searches the backends in `ns`, or in all namespaces if that is empty. */
static int search_in(struct balancer_pass *rec, struct tt_str ns, struct tt_pass_search search,
                     struct tt_err *err)
{
    const struct tt_object_ref prefix = {TT_STR(GROUP), TT_STR(BACKENDS), .ns = ns};
    search.prefix = &prefix;
    return tt_pass_search(rec->pass, &search, err);
}

/* Searches the backends in `ns`. If that is empty, searches all namespaces that may have a server,
 * so that the backends of the others are not read. */
static int search_backends(struct balancer_pass *rec, struct tt_str ns,
                           struct tt_pass_search search, struct tt_err *err)
{
    if (ns.len > 0 || balancer_lists(rec->view.root, TT_STR("*")) ||
        tt_view_is_deleting(&rec->view)) {
        return search_in(rec, ns, search, err);
    }
    size_t count = 0;
    TT_AUTO_FREE struct tt_str *names =
        balancer_namespaces(rec->view.root, yyjson_obj_get(rec->observed, "servers"), &count);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        if (i == 0 || !tt_str_eq(names[i], names[i - 1])) {
            r = search_in(rec, names[i], search, err);
        }
    }
    return r;
}

/* Visits the backends that search_backends finds for `ns`. */
static int visit_servers(struct balancer_pass *rec, struct tt_str ns, struct tt_err *err)
{
    const char *pair = tt_arena_printf(rec->pass->arena, "\"loadBalancer\":\"%.*s\"",
                                       TT_STR_ARG(rec->view.ref.name));
    const struct tt_pass_search search = {NULL, tt_str_c(pair), visit_server, rec};
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX);
    rec->scratch = scratch;
    rec->usage_ns = TT_STR("");
    rec->by_name = balancer_index_servers(yyjson_obj_get(rec->observed, "servers"));
    int r = pair != NULL ? search_backends(rec, ns, search, err)
                         : TT_TOO_LARGE(err, "the load balancer status");
    tt_map_free(TT_TAKE(rec->by_name));
    rec->scratch = NULL;
    return r;
}

/* Collects the commands, and the namespaces whose backends need an update. Adds no write. */
static int survey_servers(struct balancer_pass *rec, struct tt_err *err)
{
    const struct tt_pass_search holders = {NULL, TT_STR("\"repairTime\":"), count_slot_holder, rec};
    int r = search_backends(rec, TT_STR(""), holders, err);
    return r == TT_OK ? visit_servers(rec, TT_STR(""), err) : r;
}

/* Updates the backends of the namespace that has the turn, unless the pass has other writes. Their
 * commit enqueues the next pass. */
static int update_backends(struct balancer_pass *rec, struct tt_err *err)
{
    if (rec->stale_count == 0) {
        return TT_OK;
    }
    if (rec->pass->write_count > 0) {
        return TT_FAIL(err, TT_EBUSY, "the backends will be updated in the next pass");
    }
    if (rec->stale_count > 1) {
        tt_pass_requeue_after(rec->pass, RETRY_MS); /* in case every update of this turn fails */
    }
    rec->updates_backends = true;
    return visit_servers(rec, rec->turn, err);
}

/* ---- effects ---- */

static bool is_aws(const struct balancer_pass *rec)
{
    return tt_json_get(rec->view.root, "spec.aws") != NULL;
}

/* Returns the effect class. Watches run constantly, so they have their own class and cannot use up
 * the slots of writes. */
static const char *class_of(const struct balancer_pass *rec, const char *name)
{
    bool is_watch = strcmp(name, WATCH) == 0;
    return is_aws(rec) ? (is_watch ? "aws-watch" : "aws")
                       : (is_watch ? "haproxy-watch" : "haproxy");
}

static int begin(struct balancer_pass *rec, const char *name, uint32_t timeout_ms,
                 yyjson_mut_val *request, struct tt_err *err)
{
    const struct tt_effect effect = {
        .name = name, .class = class_of(rec, name), .request = request, .timeout_ms = timeout_ms};
    int r = request != NULL
                ? balancer_set_target(rec->pass, rec->view.root, rec->object.doc, &effect, err)
                : TT_TOO_LARGE(err, "the load balancer status");
    return r == TT_OK ? tt_effect_begin(rec->pass, &rec->view, &effect, err) : r;
}

/* Begins a write, unless the previous one is running or may still take effect. */
static int write(struct balancer_pass *rec, struct tt_err *err)
{
    bool is_rejected = yyjson_obj_size(yyjson_obj_get(rec->write.result, "errors")) > 0;
    uint64_t again_ms = rec->write.ended_ms + (is_rejected   ? REJECTED_MS
                                               : is_aws(rec) ? AWS_REPEAT_MS
                                                             : REPEAT_MS);
    if (yyjson_mut_arr_size(rec->commands) == 0 || rec->write.state == TT_EFFECT_OPEN) {
        return TT_OK;
    }
    if (rec->write.state == TT_EFFECT_DONE && rec->observed_ms <= rec->write.ended_ms &&
        rec->write.ended_ms <= rec->pass->now_ms && left_ms(rec, again_ms) > 0) {
        tt_pass_requeue_after(rec->pass, left_ms(rec, again_ms));
        return TT_OK;
    }
    yyjson_mut_val *request = TT_JSON_BUILD(
        rec->object.doc, "{do: %, orders: %, pending: %, updates: %}", TT_IN("write"),
        TT_IN(rec->commands),
        TT_IN(balancer_pending(rec->object.doc, &rec->write, rec->observed, rec->pass->now_ms)),
        TT_IN(balancer_pending_updates(rec->object.doc, &rec->write, rec->pass->now_ms)));
    return begin(rec, WRITE, is_aws(rec) ? AWS_WRITE_MS : WRITE_MS, request, err);
}

/* Returns the delay after a failed watch. A permanently unreachable HAProxy is probed every
 * RETRY_MS_MAX. */
static uint64_t retry_ms(const struct balancer_pass *rec)
{
    uint64_t since_ms, now = rec->pass->now_ms;
    bool is_ready = tt_view_condition_true(&rec->view, "Ready", &since_ms);
    uint64_t backoff_ms = is_ready || since_ms > now ? 0 : (now - since_ms) / 4;
    return backoff_ms < RETRY_MS ? RETRY_MS : backoff_ms < RETRY_MS_MAX ? backoff_ms : RETRY_MS_MAX;
}

/* Restarts the watch when it has ended, with backoff after a failure. */
static int watch(struct balancer_pass *rec, struct tt_err *err)
{
    uint64_t again_ms = rec->watch.code != TT_OK ? rec->watch.ended_ms + retry_ms(rec) : 0;
    if (rec->watch.state == TT_EFFECT_OPEN || (is_abandoned(rec) && rec->stale_count > 0)) {
        return TT_OK; /* its completion, or the release of the backends, enqueues this key */
    }
    if (rec->watch.state == TT_EFFECT_DONE && rec->watch.ended_ms <= rec->pass->now_ms &&
        left_ms(rec, again_ms) > 0) {
        tt_pass_requeue_after(rec->pass, left_ms(rec, again_ms));
        return TT_OK;
    }
    yyjson_mut_val *request =
        TT_JSON_BUILD(rec->object.doc, "{do: %, seen: %?, seenMs: %}", TT_IN("watch"),
                      TT_IN(rec->observed), TT_IN((int64_t)rec->observed_ms));
    return begin(rec, WATCH, WATCH_MS, request, err);
}

static void read_watch(struct balancer_pass *rec)
{
    const struct tt_effect_row *row = &rec->watch;
    rec->observed = balancer_observed(row);
    rec->observed_ms = row->state == TT_EFFECT_DONE && row->code == TT_OK
                           ? row->ended_ms
                           : (uint64_t)tt_json_get_i64(row->request, "seenMs", 0);
}

/* ---- the balancer ---- */

static struct tt_condition balancer_condition(const struct balancer_pass *rec)
{
    if (tt_view_is_deleting(&rec->view)) {
        return (struct tt_condition){
            "Ready", "False", "InUse",
            TT_STR("deletion is waiting for its LoadBalancerBackends: delete them")};
    }
    if (rec->observed != NULL) {
        return (struct tt_condition){"Ready", "True", "Available",
                                     TT_STR("the load balancer is reachable")};
    }
    if (rec->watch.state == TT_EFFECT_DONE) {
        return (struct tt_condition){"Ready", "False", "Unreachable", rec->watch.message};
    }
    /* A retry keeps the previous failure. */
    yyjson_val *known = tt_view_condition(&rec->view, "Ready");
    return tt_str_eq_c(tt_json_get_str(known, "reason"), "Unreachable")
               ? (struct tt_condition){"Ready", "False", "Unreachable",
                                       tt_json_get_str(known, "message")}
               : (struct tt_condition){"Ready", "Unknown", "Pending",
                                       TT_STR("connecting to the load balancer")};
}

static int write_status(struct balancer_pass *rec, struct tt_err *err)
{
    yyjson_mut_doc *doc = rec->object.doc;
    yyjson_mut_val *root = rec->object.root;
    yyjson_val *servers = yyjson_obj_get(rec->observed, "servers"), *item;
    const struct tt_condition ready = balancer_condition(rec);
    size_t i, count;
    int64_t up = 0;
    yyjson_arr_foreach(servers, i, count, item)
    {
        up += tt_str_eq_c(tt_json_get_str(item, "state"), "Up");
    }
    bool ok = tt_pass_set_condition(rec->pass, &rec->view, &rec->object, &ready) &&
              tt_json_set(doc, root, "status.servers",
                          yyjson_mut_sint(doc, (int64_t)yyjson_arr_size(servers))) &&
              tt_json_set(doc, root, "status.up", yyjson_mut_sint(doc, up)) &&
              tt_json_set(doc, root, "status.observedGeneration",
                          yyjson_mut_sint(doc, tt_view_i64(&rec->view, "metadata.generation", 0)));
    struct tt_str address = tt_view_str(&rec->view, "spec.address");
    if (ok && rec->observed != NULL && address.len > 0) {
        ok = tt_json_set_str(doc, root, "status.address", address);
    }
    return ok ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err)
              : TT_TOO_LARGE(err, "the load balancer status");
}

static int finalize(struct balancer_pass *rec, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(rec->pass, &rec->view, &rec->object, FINALIZER, err);
    if (r == TT_OK) {
        r = tt_effect_remove(rec->pass, &rec->view, WATCH, err);
    }
    return r == TT_OK ? tt_effect_remove(rec->pass, &rec->view, WRITE, err) : r;
}

static int sync_balancer(struct balancer_pass *rec, struct tt_err *err)
{
    bool is_deleting = tt_view_is_deleting(&rec->view);
    read_watch(rec);
    rec->commands = yyjson_mut_arr(rec->object.doc);
    int r = survey_servers(rec, err);
    if (r == TT_OK && is_deleting && rec->attached == 0) {
        return finalize(rec, err);
    }
    if (r == TT_OK) {
        r = write(rec, err);
    }
    if (r == TT_OK) {
        r = watch(rec, err);
    }
    return r == TT_OK ? write_status(rec, err) : r;
}

static int reconcile_balancer(struct tt_controller *self, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct balancer_pass rec = {.pass = pass, .view = *view};
    (void)self;                /* the controller has no state */
    pass->is_essential = true; /* a ServerPool drains a member before it deletes it */
    int r = tt_pass_edit(pass, &rec.view, &rec.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &rec.view, WATCH, &rec.watch, err);
    }
    if (r == TT_OK) {
        r = tt_effect_get(pass, &rec.view, WRITE, &rec.write, err);
    }
    if (r == TT_OK) {
        r = balancer_count_siblings(pass, &rec.view, &rec.siblings, err);
    }
    if (r == TT_OK) {
        r = sync_balancer(&rec, err);
    }
    if (r == TT_OK) {
        r = update_backends(&rec, err);
    }
    tt_map_free(rec.siblings.by_ns);
    return r;
}

static const struct tt_controller declaration = {
    .name = "loadbalancer",
    .is_pausable = true,
    .component = "loadbalancer-controller",
    .resource = {.group = GROUP, .plural = "loadbalancers", .is_cluster_scoped = true},
    .watches = {{.group = GROUP,
                 .plural = BACKENDS,
                 .enqueue = TT_ENQUEUE_FIELD,
                 .field = "spec.loadBalancer"}},
    .reconcile_object = reconcile_balancer,
    .finalizer = FINALIZER,
};

struct tt_controller *tt_balancer_controller_new(void)
{
    return tt_controller_new(&declaration);
}
