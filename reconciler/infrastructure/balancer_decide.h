/* Chooses the action for one server of a load balancer from its desired and actual state. Golden
 * cases are in tests/unit/reconciler/infrastructure.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_BALANCER_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_BALANCER_DECIDE_H

#include "base/map.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/drift.h"
#include "reconciler/engine/effects/effect.h"

#define BALANCER_WATCH "watch" /* the effect that observes the servers */

struct balancer_state {
    bool is_removing;      /* the server must be removed */
    bool is_drain_expired; /* its drain deadline has passed */
    bool exists;           /* it is registered in the balancer */
    bool is_changed;       /* its address or weight differs */
    bool is_disabled;      /* it was disabled and gets no requests */
    bool is_busy;          /* it is disabled but still has connections */
    bool is_unowned;       /* its AWS tag names no cluster */
    bool is_applied;       /* the current desired state was applied before */
    enum tt_drift_policy drift;
};
/* Returns how to handle a difference between the desired and actual state of one load balancer
 * server under the drift policy. A server that is being removed has no drift. */
enum tt_drift_action balancer_drift_action(const struct balancer_state *state);

enum balancer_action {
    BALANCER_NOTHING,
    BALANCER_ADD,
    BALANCER_SET,          /* address and weight */
    BALANCER_ENABLE,       /* enable it again */
    BALANCER_ADOPT,        /* record this cluster in its AWS tag */
    BALANCER_DRAIN,        /* drain it, then remove it */
    BALANCER_FORCE_REMOVE, /* close its connections and remove it */
};
/* Returns the next action for one load balancer server. A server that is being removed is drained,
 * left alone while it has connections, and removed by force once its drain deadline has passed. Any
 * other is added, updated or enabled only if its spec has changed or its drift policy is Repair. */
enum balancer_action balancer_decide(const struct balancer_state *state);
/* Returns the load balancer effector's command for an action ("add", "set", "enter", "adopt",
 * "leave" or "cut"), or NULL for BALANCER_NOTHING. */
const char *balancer_command(enum balancer_action action);
/* Reports whether spec.namespaces of the LoadBalancer `root` contains `ns` or "*". */
bool balancer_lists(yyjson_val *root, struct tt_str ns);
/* Returns the Ready condition of a backend whose namespace is not listed. */
struct tt_condition balancer_not_allowed(void);
/* Returns the last observation in the row of BALANCER_WATCH, or NULL if it is unknown. */
yyjson_val *balancer_observed(const struct tt_effect_row *watch);
/* Returns the namespaces that the LoadBalancer `root` lists or that have one of the observed
 * `servers`, sorted and possibly repeated. The caller frees the array; its strings are borrowed. */
struct tt_str *balancer_namespaces(yyjson_val *root, yyjson_val *servers, size_t *ret_count);
/* Returns the observed `servers` by name. The caller frees the map; its values are borrowed. */
struct tt_map *balancer_index_servers(yyjson_val *servers);

/* The bytes that servers take in an effect result. */
struct balancer_usage {
    uint64_t own; /* of one namespace */
    uint64_t total;
    size_t own_count, total_count; /* the same in servers, including reserved ones */
};

/* Returns the usage of the observed `servers`, with that of the namespace `ns` as `own`. */
struct balancer_usage balancer_usage_of(yyjson_val *servers, struct tt_str ns);
/* Reports whether a namespace's share of the observed servers, which must fit in one effect result,
 * has room for its server `name` ("NAMESPACE.NAME"). */
bool balancer_has_room(struct balancer_usage usage, struct tt_str name);
/* Counts a tenant's new server in the LoadBalancer `root`. Returns false if the tenant has used its
 * share of the `observed` HAProxy's sockets, or of an AWS target group that namespaces share. */
bool balancer_reserve_server(struct balancer_usage *usage, yyjson_val *root, yyjson_val *observed);
/* Reports whether the write of `commands` to `backend` has room for a command for the server
 * `name`. To make room, removes commands of namespaces that use more of the write than that of
 * `name` would. The commands of a namespace must be adjacent. */
bool balancer_make_room(yyjson_mut_val *commands, struct tt_str backend, struct tt_str name);

#endif
