/* The state of one pass over a ServerPool, shared by the pool_*.c files.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_POOL_POOL_H
#define RECONCILER_INFRASTRUCTURE_POOL_POOL_H

#include "reconciler/engine/pass.h"
#include "reconciler/infrastructure/pool/pool_decide.h"

#define POOL_GROUP "infra.tutti.dev"
#define POOL_LABEL "infra.tutti.dev/pool" /* on a pool's objects: the pool's name */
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
    struct tt_str name;
    struct tt_str address;     /* "" until known */
    struct tt_str message;     /* progress or error; may be empty */
    struct tt_str since;       /* start of the current step, as text */
    struct tt_str health;      /* last port check: Healthy, Unhealthy or empty */
    struct tt_str failure;     /* why its health check fails; may be empty */
    bool is_healthy;           /* passes its health checks, if any */
    bool is_health_known;      /* is_healthy is certain */
    bool is_new_step;          /* the step changed in this pass */
    uint64_t unpublished_ms;   /* when it was removed from DNS; 0: not yet */
    int64_t location;          /* index of its template, or POOL_NO_LOCATION */
    struct member_check check; /* the pool's; an outdated member keeps its old one */
    struct pool_member state;  /* input of pool_decide */
};
struct pool {
    struct tt_pass *pass;    /* borrowed */
    struct tt_view view;     /* the ServerPool */
    struct tt_object object; /* mutable copy, for status and finalizers */
    yyjson_val *spec;        /* borrowed from view */
    struct tt_view records;  /* the DNSRecordSet; item is NULL if there is none */
    bool are_records_stale;  /* this pass changed them, or failed to */
    yyjson_val *checked;     /* new health check results, or NULL */
    struct member *members;  /* sorted by name */
    size_t count;
};
enum { POOL_NO_LOCATION = -1 };

/* pool_members.c: Loads the members and determines the step of each. */
int pool_load_members(struct pool *pool, struct tt_err *err) TT_MUST_USE;
bool pool_owns(const struct pool *pool, const struct tt_view *view);
bool pool_is_stale(const struct tt_view *view); /* the status is for an older spec */
bool pool_has_ip(const struct member *member);  /* not a host name, and not empty */
/* What a leaving member waits for. */
struct tt_str pool_leaving_message(const struct member *member);
/* Formats a time with millisecond precision, because grace periods are measured from it. Returns ""
 * for 0. */
struct tt_str pool_time(const struct pool *pool, uint64_t ms);
extern const char *const pool_step_names[];                    /* status names, by enum pool_step */
void pool_requeue(const struct pool *pool, uint64_t after_ms); /* keeps an earlier requeue */

/* Returns a Server template: spec.server for index 0, then spec.additionalLocations, then NULL. */
yyjson_val *pool_location(const struct pool *pool, size_t index);
/* Returns the template with the fewest Servers among those that can create machines, or NULL if all
 * have failed. */
yyjson_val *pool_best_location(const struct pool *pool);

/* pool_check.c: pool_load_checks loads the results of a completed health check. pool_load_health
 * determines a member's health, given its last status entry `known`. pool_sync_checks keeps a check
 * running for the members that should respond. */
int pool_load_checks(struct pool *pool, struct tt_err *err) TT_MUST_USE;
int pool_load_health(struct pool *pool, struct member *member, yyjson_val *known,
                     struct tt_err *err) TT_MUST_USE;
int pool_sync_checks(struct pool *pool, struct tt_err *err) TT_MUST_USE;

/* pool_create.c: pool_create_server adds a Server. pool_advance creates or updates the objects for
 * a member's next step. pool_sync_records publishes the serving members in DNS, except the one at
 * index `excluded` (or POOL_NO_MEMBER). */
int pool_create_server(struct pool *pool, struct tt_err *err) TT_MUST_USE;
int pool_advance(struct pool *pool, const struct member *member, struct tt_err *err) TT_MUST_USE;
int pool_sync_records(struct pool *pool, int64_t excluded, struct tt_err *err) TT_MUST_USE;
bool pool_needs_records(const struct pool *pool);
/* Reports whether DNS resolves to all serving members and no longer to the one at index
 * `leaving`. */
bool pool_is_unpublished(const struct pool *pool, int64_t leaving);
/* Reports whether clients may still have the member's address cached. The TTL counts from the first
 * call, so call this only once the address has been removed from DNS. */
bool pool_may_be_cached(const struct pool *pool, struct member *member);

#endif
