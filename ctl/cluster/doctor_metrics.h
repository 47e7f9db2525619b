/* The checks of doctor that depend only on one server's metrics: controllers, effects, objects and
 * disk latency.
 *
 * Ownership: the input is borrowed.
 * Thread: any.
 * Errors: none; a metric that is absent or malformed has no findings. */
#ifndef CTL_CLUSTER_DOCTOR_METRICS_H
#define CTL_CLUSTER_DOCTOR_METRICS_H

#include "base/buf.h"

/* Appends the findings in `metrics`, the /metrics response of the server named `server`, to `text`.
 * Returns their number. */
uint32_t doctor_check_metrics(struct tt_str server, struct tt_str metrics, struct tt_buf *text);

#endif
