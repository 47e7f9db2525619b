/* Keeps the node's HAProxy processes within their memory budget by shedding load (ADR 0796).
 *
 * Ownership: arguments are borrowed.
 * Thread: one; overload_check blocks.
 * Errors: logged; the next check retries. */
#ifndef AGENT_INGRESS_OVERLOAD_H
#define AGENT_INGRESS_OVERLOAD_H

#include "agent/ingress/haproxy.h"

/* Terminates a draining process, or resets connections of the largest sources, if the processes of
 * `dir` together use more than `budget` bytes. Returns whether they do; HAProxy then needs
 * about a second before the next call. */
bool overload_check(const struct haproxy_processes *processes, const char *dir, uint64_t budget);

#endif
