/* Computes the next size of each ReplicaSet in a Deployment's rollout. The functions are pure and
 * exhaustively tested.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none; inputs are non-negative. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_ROLLOUT_H
#define RECONCILER_CONTAINERS_WORKLOADS_ROLLOUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct rollout_set {
    int64_t replicas;  /* current spec.replicas */
    int64_t available; /* available pods */
    int64_t next;      /* output: the new spec.replicas */
};
struct rollout_limits {
    int64_t desired;         /* effective replica count of the Deployment */
    int64_t surge_max;       /* maxSurge, in pods */
    int64_t unavailable_max; /* maxUnavailable, in pods */
    bool recreate;           /* strategy Recreate */
    int64_t old_pods;        /* remaining pods of old sets, for Recreate */
    bool paused;             /* only scale, proportionally */
    bool resumes;            /* a stop has ended: a rolling update first restores the sizes */
    /* After a scaling event, the previous desired + surge_max; otherwise 0. The sets are then
     * scaled proportionally before the rollout continues. */
    int64_t max_before;
};
/* Computes the next replica count of each ReplicaSet in a Deployment's rollout and stores it in
 * sets[i].next. sets[0] is the new ReplicaSet and must exist; the old ones follow, oldest first. */
void rollout_next(const struct rollout_limits *limits, struct rollout_set *sets, size_t count);
/* Resolves maxSurge (rounded up) and maxUnavailable (rounded down, at most limits->desired) against
 * limits->desired, into limits->surge_max and limits->unavailable_max. If both are 0,
 * unavailable_max becomes 1 so that the rollout can progress. Returns false unless each is a
 * non-negative integer or a percentage from 0% to 1000%. */
bool rollout_resolve(const char *surge, const char *unavailable, struct rollout_limits *limits);

#endif
