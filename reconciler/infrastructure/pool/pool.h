/* The state of one pass over a ServerPool, shared by the pool_*.c files.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_POOL_POOL_H
#define RECONCILER_INFRASTRUCTURE_POOL_POOL_H

#include "model/cost/price.h"
#include "model/kinds/infra/power.h"
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/pass.h"
#include "reconciler/infrastructure/pool/pool_decide.h"

#define POOL_GROUP "infra.tutti.dev"
enum { POOL_MEMBERS_MAX = 256, POOL_MUTABLE_FIELDS = 2 };
/* Server and Software fields that a pool updates in place, without replacing the member. */
extern const char *const pool_mutable_fields[POOL_MUTABLE_FIELDS];

/* A member's health check. */
struct member_check {
    int64_t port;       /* 0: no port check */
    struct tt_str path; /* HTTP path; may be empty */
    bool has_agent;     /* its Node must be ready */
};
/* A Server of the pool and its dependent objects, which share its name. */
struct member {
    struct tt_view server;   /* always exists */
    struct tt_view software; /* item is NULL if there is no Software */
    struct tt_view backend;  /* item is NULL if there is no LoadBalancerBackend */
    struct tt_view node;     /* item is NULL if there is no Node */
    yyjson_val *known;       /* its entry in the pool's last status, or NULL */
    struct tt_str name;
    struct tt_str address;      /* "" until known */
    struct tt_str message;      /* progress or error; may be empty */
    struct tt_str since;        /* start of the current step, as text */
    struct tt_str health;       /* last port check: Healthy, Unhealthy, Unknown or empty */
    struct tt_str failure;      /* why its health check fails; may be empty */
    struct tt_str interruption; /* when its machine will be reclaimed; may be empty */
    bool has_undrained_node;    /* its pods must be evicted before it is deleted */
    bool is_drain_blocked;      /* its drain has timed out, and pauses the update */
    bool is_surge;              /* created during the update in progress */
    int64_t drain_generation;   /* the pool's when an update began to drain it; else 0 */
    bool has_foreign_node;      /* another namespace owns the node with its name */
    bool is_node_ready;         /* its Node exists, is Ready and is not foreign */
    bool is_healthy;            /* passes its health checks, if any */
    bool is_health_known;       /* is_healthy is certain */
    bool is_unchecked;          /* was healthy, but its address may no longer be probed */
    bool is_new_step;           /* the step changed in this pass */
    bool is_retained;           /* removed, but kept stopped with its disk */
    bool is_reusable;           /* had not failed when it was removed, and has not served since */
    uint64_t drained_ms;        /* if it is leaving with volumes: Unix time of the drain's end */
    size_t stopped_size;        /* if it is protected: the pool's size when it stopped; else 0 */
    uint64_t unpublished_ms;    /* Unix time of its removal from DNS; 0: not yet */
    int64_t location;           /* index of its template, or POOL_NO_LOCATION */
    struct member_check check;  /* the pool's; an outdated member keeps its old one */
    struct pool_member state;   /* input of pool_decide */
};
struct pool {
    struct tt_pass *pass;           /* borrowed */
    const struct tt_prices *prices; /* borrowed */
    struct tt_view view;            /* the ServerPool */
    struct tt_object object;        /* mutable copy, for status and finalizers */
    yyjson_val *spec;               /* borrowed from view */
    struct tt_view records;         /* the DNSRecordSet; item is NULL if there is none */
    bool are_records_stale;         /* this pass changed them, or failed to */
    bool has_deferred_update;       /* the next pass updates settings */
    struct tt_str rejection;        /* why settings cannot be updated, or empty */
    struct tt_rounds *rounds;       /* borrowed; of the updates of Servers */
    yyjson_val *checked;            /* new health check results, or NULL */
    size_t replicas;                /* members that should serve: spec.replicas within its bounds */
    size_t size;            /* members to keep, including stopped ones; at least `replicas` */
    struct member *members; /* sorted by name */
    size_t count;
};
enum { POOL_NO_LOCATION = -1 };

/* Loads the pool's Servers, each with its Software and LoadBalancerBackend, into pool->members, and
 * determines the health and lifecycle step of each. Call pool_load_checks first. Returns
 * TT_ETOOLARGE for more than POOL_MEMBERS_MAX Servers. */
int pool_load_members(struct pool *pool, struct tt_err *err) TT_MUST_USE;
/* Reports whether the object exists and its controller owner reference has the pool's uid. */
bool pool_owns(const struct pool *pool, const struct tt_view *view);
/* Reports whether the object exists and its status.observedGeneration differs from its
 * generation. */
bool pool_is_stale(const struct tt_view *view);
/* Reports whether the member's address is an IP address, rather than a host name or empty. */
bool pool_has_ip(const struct member *member);
/* Returns the status message of a pool member that is being removed: that its pods are being
 * evicted, its connections are draining or its machine is being deleted, or the error that blocks
 * one of the last two. */
struct tt_str pool_leaving_message(const struct member *member);
/* Formats the Unix time `ms` as a timestamp in the pass's arena. Keeps the milliseconds, because
 * grace periods are measured from it. Returns "" for 0. */
struct tt_str pool_time(const struct pool *pool, uint64_t ms);
extern const char *const pool_step_names[]; /* status names, by enum pool_step */
/* Schedules the pool to be reconciled again after after_ms, unless it is already due earlier. Do
 * not pass 0, which cancels the delay requested so far in this pass. */
void pool_requeue(const struct pool *pool, uint64_t after_ms);

/* Returns the pool's Server template at `index`: spec.server for 0, then the entries of
 * spec.additionalLocations. Returns NULL past the last one. */
yyjson_val *pool_location(const struct pool *pool, size_t index);
/* Returns the Server template (see pool_location) that pool_choose_location selects for the next
 * Server, or NULL if none is usable. */
yyjson_val *pool_best_location(const struct pool *pool);
/* Sets the fields that order removals: each member's state.rate (its price, or 0 if the pool
 * ignores prices) and, if the pool has spot members and only one dependable on-demand member, that
 * member's state.is_last_on_demand. Does not reorder pool->members. */
void pool_rank_members(struct pool *pool);

/* Sets pool->size to the desired number of members, and pool->replicas to that number within the
 * pool's ScalingBounds, at most 100. Raises `size` to at least `replicas`. Both are 0 if the pool
 * is being deleted. */
void pool_load_replicas(struct pool *pool);
/* Reports whether the member is Stopping or Stopped. */
bool pool_is_suspended(const struct member *member);
/* Moves the member to POOL_LEAVING, POOL_STOPPING or POOL_STARTING, in memory only. The last two
 * also reset its health and state.has_served, as for a new member. */
void pool_move(const struct pool *pool, struct member *member, enum pool_step step);
/* Updates each member's protection (stopped_size and state.is_protected). A Stopping or Stopped
 * member becomes protected from deletion, unless the pool shrinks. The protection ends when the
 * member serves and is up to date, has an interruption notice, or is being removed by the node
 * autoscaler. */
void pool_protect(struct pool *pool);
/* Moves a member that the pool does not need now to POOL_STOPPING if the pool keeps it for a later
 * scale-up, and otherwise to POOL_LEAVING. A protected member is stopped and retained instead of
 * leaving, with a warning Event. */
void pool_dismiss(const struct pool *pool, struct member *member);
/* Marks the member as retained, moves it to POOL_STOPPING and records a warning Event. */
void pool_retain(const struct pool *pool, struct member *member);
/* Returns the status message of a retained member. */
struct tt_str pool_retained_message(const struct member *member);
/* Reports whether a user has started the machine of a retained member. */
bool pool_is_started(const struct member *member);
/* Moves at most one suspended member that is not retained. Starts it, and clears choice->needs_new,
 * if the pool lacks replicas or it can replace the new member that `choice` requests. Otherwise, if
 * too many are suspended, removes one, or starts one if protection prevents that. */
void pool_resume(struct pool *pool, struct pool_decision *choice);
/* Adds the next write that stops a suspended member, whose backend is drained first, or that starts
 * the Server of any other member. Stopping waits for the eviction of its pods unless the pool has
 * no replicas. Leaves a stopped, retained member unchanged. */
int pool_sync_power(struct pool *pool, const struct member *member, struct tt_err *err) TT_MUST_USE;

/* Sets state.has_volumes, is_reusable and drained_ms from member->node and `known`, the member's
 * entry in the pool's last status, or NULL. */
void pool_load_volumes(const struct pool *pool, struct member *member, yyjson_val *known);
/* Reports whether the member stores volumes that the pool's policy retains. */
bool pool_keeps_volumes(const struct pool *pool, const struct member *member);
/* Retains a leaving, drained member that stores volumes. Sets *ret_is_kept to false if its Server
 * may be deleted now. */
int pool_retain_volumes(struct pool *pool, struct member *member, bool *ret_is_kept,
                        struct tt_err *err) TT_MUST_USE;
/* Starts a reusable, up-to-date member with volumes instead of the new member that `choice`
 * requests, and then clears choice->needs_new. */
void pool_reuse(struct pool *pool, struct pool_decision *choice);
/* Marks a reused member that does not serve in time as outdated, so that the pool replaces it. */
void pool_check_rejoin(const struct pool *pool, struct member *member);

/* Sets has_undrained_node, is_drain_blocked and drain_generation for an agent check. */
void pool_load_drain(const struct pool *pool, struct member *member);
/* Records whether the removal of the member is part of an update. Call it before pool_move. */
void pool_begin_drain(const struct pool *pool, struct member *member);
/* Reports whether an update is draining the member, but the member matches the spec again. */
bool pool_is_drain_reverted(const struct pool *pool, const struct member *member);
/* Reports whether an update has nodes left to replace, even stopped or unready ones. */
bool pool_has_unfinished_update(const struct pool *pool);
/* Reports whether the member serves or is expected to, and only an update would replace it. */
bool pool_is_viable(const struct member *member);
/* Reports whether the limit on an update's additional nodes permits another member. */
bool pool_may_surge(const struct pool *pool);

/* Sets pool->checked to the per-server results of the last health check, or to NULL unless that
 * check has completed successfully. */
int pool_load_checks(struct pool *pool, struct tt_err *err) TT_MUST_USE;
/* Determines a pool member's health from its last port check and, for an agent check, its Node's
 * Ready condition, and stores it in `member`. `known` is the member's entry in the pool's last
 * status, or NULL. An agent check also requeues the pool for the next check period. */
void pool_load_health(struct pool *pool, struct member *member, yyjson_val *known);
/* Keeps a health check running for the pool's members that have an address and a port check and are
 * in a step from POOL_JOINING to POOL_FAILED. Cancels the check if no such member remains or the
 * pool is being deleted. If the request has changed, cancels the check and requeues the pool to
 * start a new one. */
int pool_sync_checks(struct pool *pool, struct tt_err *err) TT_MUST_USE;

/* Adds the creation of a Server to the pass, with a generated name and the template that
 * pool_best_location returns. Call it only if that template is not NULL. Does not add the Server to
 * pool->members. */
int pool_create_server(struct pool *pool, struct tt_err *err) TT_MUST_USE;
/* Adds the writes that a member needs in its current step to the pass. Creates its Software in
 * POOL_INSTALLING. From POOL_JOINING to POOL_FAILED, creates or updates its LoadBalancerBackend if
 * the pool has a load balancer and the member an IP address. Also calls pool_sync_software.
 * After POOL_LEAVING in enum pool_step, only calls pool_sync_power. */
int pool_advance(struct pool *pool, const struct member *member, struct tt_err *err) TT_MUST_USE;
/* Copies pool_mutable_fields to the member's Software, unless the member is outdated. */
int pool_sync_software(struct pool *pool, const struct member *member,
                       struct tt_err *err) TT_MUST_USE;
/* Copies pool_mutable_fields and the tags to each Server that still matches a template, and the TTL
 * and credentials to the DNSRecordSet, subject to admission. Call it after the other steps. Sets
 * pool->rejection and pool->has_deferred_update. */
int pool_sync_settings(struct pool *pool, struct tt_err *err) TT_MUST_USE;
/* Records an Event for a write that admission has rejected, unless `why` is NULL, and requeues the
 * pool to retry the write. */
void pool_report_rejection(const struct pool *pool, const struct tt_err *why);
/* Publishes the IPv4 addresses of the pool's Serving and Failing members in its DNSRecordSet,
 * except that of the member at index `excluded` (POOL_NO_MEMBER excludes none). Keeps the old
 * addresses if none would remain. Deletes the DNSRecordSet if pool_needs_records is false or its
 * name server, zone or record name has changed. Leaves a DNSRecordSet that the pool does not own
 * unchanged. */
int pool_sync_records(struct pool *pool, int64_t excluded, struct tt_err *err) TT_MUST_USE;
/* Reports whether the pool owns a DNSRecordSet that it updates instead of deleting. */
bool pool_keeps_records(const struct pool *pool);
/* Reports whether the pool has spec.records and at least one replica, and is not being deleted. */
bool pool_needs_records(const struct pool *pool);
/* Reports whether the member at index `leaving` has been removed from DNS: the pool's DNSRecordSet
 * is Ready and no longer lists it. Unless that set is being deleted, it must also be up to date and
 * list the other Serving members' IPv4 addresses. Returns true as well if the pool owns no
 * DNSRecordSet or the member has never served. */
bool pool_is_unpublished(const struct pool *pool, int64_t leaving);
/* Reports whether clients may still have the member's address cached and, if so, requeues the pool
 * for the end of the TTL. Returns false for a member that has failed, never served or has no IPv4
 * address, and if pool_needs_records is false. The TTL counts from the first call, which sets
 * member->unpublished_ms, so call this only once the address has been removed from DNS. */
bool pool_may_be_cached(const struct pool *pool, struct member *member);

#endif
