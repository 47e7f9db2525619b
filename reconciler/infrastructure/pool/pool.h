/* One pass over a ServerPool: what it has found; shared by the files pool_*.c.
 *
 * Ownership: lies in the pass's arena. Thread: the plan's. Errors: those of passes (pass.h). */
#ifndef RECONCILER_INFRASTRUCTURE_POOL_POOL_H
#define RECONCILER_INFRASTRUCTURE_POOL_POOL_H

#include "reconciler/engine/pass.h"
#include "reconciler/infrastructure/pool/pool_decide.h"

#define POOL_GROUP "infra.tutti.dev"
#define POOL_LABEL "infra.tutti.dev/pool" /* of all that a pool makes: its name */
enum { POOL_MEMBERS_MAX = 256, POOL_MANNERS = 2 };
/* Fields that say how a server or its software is looked after: a pool changes them in place. */
extern const char *const pool_manners[POOL_MANNERS];

/* What is asked of a member, to know whether it works. */
struct member_check {
    int64_t port;       /* 0: none */
    struct tt_str path; /* at that port; may be empty */
    bool has_agent;     /* its node must be ready */
};
/* A server of the pool with what belongs to it, all of one name. */
struct member {
    struct tt_view server;     /* the Server: there is one */
    struct tt_view software;   /* the Software; its item is NULL when there is none */
    struct tt_view backend;    /* the LoadBalancerBackend; likewise */
    struct tt_str name;        /* of all three */
    struct tt_str address;     /* "": not known yet */
    struct tt_str message;     /* what it waits for, or what is wrong; may be empty */
    struct tt_str since;       /* when its step began: a time as text */
    struct tt_str health;      /* of its port, as found last: Healthy, Unhealthy; may be empty */
    struct tt_str failure;     /* why its health check fails; may be empty */
    bool is_well;              /* it answers its health checks, if it has any */
    bool is_health_known;      /* the last is certain */
    bool is_new_step;          /* it was at another one before */
    uint64_t unnamed_ms;       /* since when no record names it, as it is to leave; 0: one may */
    int64_t place;             /* which of the pool's templates it is made from; POOL_NOWHERE */
    struct member_check check; /* the pool's; of one that is outdated, the one that it had */
    struct pool_member is;     /* what is decided by */
};
struct pool {
    struct tt_pass *pass;    /* borrowed */
    struct tt_view view;     /* the ServerPool */
    struct tt_object object; /* its copy, for status and finalizers */
    yyjson_val *spec;        /* of view */
    struct tt_view records;  /* the DNSRecordSet of its name; its item is NULL when there is none */
    bool are_records_stale;  /* this pass changes them, or was refused to */
    yyjson_val *checked;     /* what a health check has just found out; NULL: nothing new */
    struct member *members;  /* by name */
    size_t count;            /* of members */
};
enum { POOL_NOWHERE = -1 };

/* pool_members.c: finds the members, and where each is. */
int pool_see_members(struct pool *pool, struct tt_err *err) TT_MUST_USE;
bool pool_owns(const struct pool *pool, const struct tt_view *view);
bool pool_is_behind(const struct tt_view *view);          /* its status is of an earlier spec */
bool pool_has_ip(const struct member *member);            /* rather than a name, or nothing */
struct tt_str pool_farewell(const struct member *member); /* what one that leaves waits for */
/* As text, to the millisecond, since patience is counted from it; "": 0. */
struct tt_str pool_time(const struct pool *pool, uint64_t ms);
extern const char *const pool_step_names[]; /* by enum pool_step, as the status tells them */
void pool_look_again(const struct pool *pool, uint64_t after_ms); /* at the latest */

/* The templates of its servers: spec.server, and those of spec.elsewhere. NULL behind the last. */
yyjson_val *pool_place(const struct pool *pool, size_t index);
/* The one with the fewest servers, as long as it can make them; NULL: all have failed to. */
yyjson_val *pool_best_place(const struct pool *pool);

/* pool_check.c: whether members answer. What an ended check has told; what is known of a member, of
 * which `known` is the last status; that those are asked who should answer. */
int pool_see_checks(struct pool *pool, struct tt_err *err) TT_MUST_USE;
int pool_see_health(struct pool *pool, struct member *member, yyjson_val *known,
                    struct tt_err *err) TT_MUST_USE;
int pool_keep_checking(struct pool *pool, struct tt_err *err) TT_MUST_USE;

/* pool_make.c: objects of the pool. A new server; what a member lacks for its next step; the
 * records of those that serve, but for the member at `but` (POOL_NOBODY: all). */
int pool_make_server(struct pool *pool, struct tt_err *err) TT_MUST_USE;
int pool_bring_on(struct pool *pool, const struct member *member, struct tt_err *err) TT_MUST_USE;
int pool_keep_records(struct pool *pool, int64_t but, struct tt_err *err) TT_MUST_USE;
bool pool_wants_records(const struct pool *pool);
/* The name server leads to all that serve, and not to the member that is to leave. */
bool pool_names_others(const struct pool *pool, int64_t leaving);
/* Others may still have its address from when it was named, and ask it. Told first when no record
 * names it any more: that time counts from then. */
bool pool_is_remembered(const struct pool *pool, struct member *member);

#endif
