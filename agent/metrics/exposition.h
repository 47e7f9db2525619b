/* Renders meters in the formats of the kubelet's /metrics/resource and /stats/summary. A meter
 * without a current reading is omitted.
 *
 * Ownership: arguments are borrowed; `pods` maps UIDs to meters.
 * Thread: the agent's loop.
 * Errors: reported through the buffer. */
#ifndef AGENT_METRICS_EXPOSITION_H
#define AGENT_METRICS_EXPOSITION_H

#include "agent/metrics/meter.h"
#include "base/map.h"

/* Appends the body of /metrics/resource in the Prometheus text format: the CPU time and working set
 * of the node, pods and containers, container start times, and pod traffic. */
void exposition_resource(const struct meter *node, const struct tt_map *pods, struct tt_buf *out);
/* Appends the CPU, memory and network parts of a stats/v1alpha1 Summary. */
void exposition_summary(const struct meter *node, const struct tt_map *pods, struct tt_buf *out);

#endif
