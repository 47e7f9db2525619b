/* What a ServerPool does next, from what is known of its members: the core of its plan. Golden
 * cases: tests/unit/reconciler/infrastructure.
 *
 * A member that fails, or is not as the pool wants them now, goes only when others do its work: one
 * is made, gets its requests, and then the old one leaves. One whose machine cannot be made is not
 * given up either: another one is made elsewhere, and the first of them to serve counts. Doubt
 * keeps a member: while nobody knows how it is, it counts as it was. Ownership: plain values.
 * Thread: any. Errors: none. */
#ifndef RECONCILER_INFRASTRUCTURE_POOL_POOL_DECIDE_H
#define RECONCILER_INFRASTRUCTURE_POOL_POOL_DECIDE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Where a member is, in the order in which it gets there. */
enum pool_step {
    POOL_CREATING,   /* its server is being made */
    POOL_INSTALLING, /* its software is being installed */
    POOL_JOINING,    /* the load balancer has yet to find that it answers */
    POOL_SERVING,
    POOL_FAILING, /* it served, and does not now: it may come back */
    POOL_FAILED,  /* it did not in time; it still may, until it is replaced */
    POOL_LEAVING, /* for good */
};

struct pool_sight {
    bool is_leaving;       /* it was told to, or its server is being deleted */
    bool is_server_ready;  /* its machine can be used */
    bool is_installed;     /* so can its software, if it has any */
    bool is_joined;        /* it gets requests, if there is a load balancer */
    bool is_known;         /* the last is certain */
    bool was_failing;      /* when it last was: it was FAILING */
    bool had_failed;       /* likewise, FAILED */
    bool has_served;       /* once, at least */
    bool is_patience_over; /* it has not served for as long as a failure may last */
};
enum pool_step pool_step(const struct pool_sight *is);

struct pool_member {
    enum pool_step step; /* where it is */
    bool is_outdated;    /* made from another template than the pool has now */
    bool has_served;     /* once, at least */
    bool is_doubtful;    /* nobody knows whether it serves */
    bool is_stuck;       /* its machine cannot be made for long, and may be elsewhere */
    uint64_t failed_ms;  /* when it began to fail, the last time; 0: never */
};
struct pool_wish {
    size_t replicas;      /* members that should serve */
    size_t preparing_max; /* members made at a time while there are as many as that */
    bool has_other_place; /* where nothing is known to be stuck */
};
enum { POOL_NOBODY = -1 };
struct pool_choice {
    bool wants_new;  /* another member is to be made */
    int64_t leaving; /* index of the one that may go now; POOL_NOBODY */
};
struct pool_choice pool_decide(const struct pool_wish *wish, const struct pool_member *members,
                               size_t count);

#endif
