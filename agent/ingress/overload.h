/* The overload manager, which keeps HAProxy's traffic from displacing the node's pods (ADR 0803).
 *
 * HAProxy can use any free memory. Once its processes have together grown by more than their
 * *entitlement*, the one that has grown most is the first victim of a memory shortage. If that
 * happens repeatedly, each traffic source is temporarily limited.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; the functions read /proc. Times are monotonic.
 * Errors: a process whose memory is unknown is never killed. */
#ifndef AGENT_INGRESS_OVERLOAD_H
#define AGENT_INGRESS_OVERLOAD_H

#include "agent/ingress/config.h"
#include "agent/ingress/haproxy.h"

struct overload;
/* Creates a manager. The entitlement is in bytes; 0 disables the manager. */
struct overload *overload_new(uint64_t entitlement);
/* Frees the manager. Accepts NULL. */
void overload_free(struct overload *overload);
/* Tracks these processes until they exit. If the current one `has_just_started`, its memory holds
 * only the configuration, which a restart would not free, and does not count as growth. */
void overload_track(struct overload *overload, const struct haproxy_processes *processes,
                    bool has_just_started, uint64_t now_ms);
/* Measures the processes and updates their OOM scores. If the node `lacks_memory` and the
 * entitlement is exceeded, kills one. Accepts NULL. */
void overload_sample(struct overload *overload, bool lacks_memory, uint64_t now_ms);
struct overload_report {
    bool has_killed;  /* a sample has killed a process */
    bool has_exited;  /* the current process has exited during an overload, for any reason */
    bool has_limited; /* the limits on traffic sources have started or were renewed */
};
/* Returns what has happened since the previous call. Accepts NULL. */
struct overload_report overload_take_report(struct overload *overload);
/* Returns the limits that currently apply to each traffic source. */
struct ingress_source_limits overload_limits(struct overload *overload, uint64_t now_ms);

#endif
