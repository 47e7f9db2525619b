/* The checks of doctor that depend only on one server's metrics: controllers, effects, objects and
 * disk latency.
 *
 * Ownership: the input is borrowed.
 * Thread: any.
 * Errors: none; a metric that is absent or malformed has no findings. */
#ifndef MODEL_VIEW_DOCTOR_DOCTOR_METRICS_H
#define MODEL_VIEW_DOCTOR_DOCTOR_METRICS_H

#include "base/json.h"

/* Writes the findings in `metrics`, the /metrics response of the server named `server`, as items of
 * the current array. */
void doctor_check_metrics(struct tt_str server, struct tt_str metrics, struct tt_json_writer *w);
/* Reports whether `metrics` show that the server's log or core thread makes no progress. */
bool doctor_is_stalled(struct tt_str metrics);

#endif
