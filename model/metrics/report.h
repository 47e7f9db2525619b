/* The report that an agent posts to TT_METRICS_REPORT_PATH + NODE. It is a JSON array of samples:
 *   [namespace, name, uid, window in ms, received bytes/s, transmitted bytes/s, [part, ...]]
 * A part is [container, nanocores, bytes, throttled permille]. Unknown traffic is null. A node has
 * an empty namespace and uid, and one part without a name. The response is {"intervalMs": N}.
 *
 * Ownership: a decoded target borrows from the document.
 * Thread: any.
 * Errors: false for a malformed or implausible sample. */
#ifndef MODEL_METRICS_REPORT_H
#define MODEL_METRICS_REPORT_H

#include "base/json.h"
#include "lib/json/json.h"
#include "model/metrics/store.h"

#define TT_METRICS_REPORT_PATH   "/tutti/v1/metrics/nodes/"
#define TT_METRICS_RX_ANNOTATION "metrics.tutti.dev/receive-bytes-per-second"
#define TT_METRICS_TX_ANNOTATION "metrics.tutti.dev/transmit-bytes-per-second"

enum { TT_METRICS_REPORT_SAMPLES_MAX = 4096, TT_METRICS_SAMPLE_WINDOW_MAX_MS = 120000 };

/* Appends one sample to the open array of `w`. */
void tt_metrics_sample_write(struct tt_json_writer *w, const struct tt_metrics_target *target,
                             const struct tt_metrics *sample);
bool tt_metrics_sample_read(yyjson_val *value, struct tt_metrics_target *ret_target,
                            struct tt_metrics *ret_sample);

#endif
