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

/* Appends the Prometheus text format. */
void exposition_resource(const struct meter *node, const struct tt_map *pods, struct tt_buf *out);
/* Appends the CPU, memory and network parts of a stats/v1alpha1 Summary. */
void exposition_summary(const struct meter *node, const struct tt_map *pods, struct tt_buf *out);

#endif
