/* The counters of one worker, and their Prometheus text format.
 *
 * Ownership: a plain struct in the worker.
 * Thread: the worker's. A message that visits every worker sums them (health.c).
 * Errors: recorded in the buffer. */
#ifndef API_SERVE_METRICS_H
#define API_SERVE_METRICS_H

#include "base/buf.h"

enum {
    API_METRIC_OTHER = 8, /* follows enum tt_verb */
    API_METRIC_CONNECT,   /* the response comes from a pod, a node or a site */
    API_METRIC_VERBS,
    API_METRIC_CLASSES = 6, /* 1xx to 5xx; 0 = the client disconnected */
    API_METRIC_BUCKETS = 12,
};
struct api_metrics {
    uint64_t requests[API_METRIC_VERBS][API_METRIC_CLASSES];            /* completed requests */
    uint64_t duration_bucket[API_METRIC_VERBS][API_METRIC_BUCKETS + 1]; /* the last is +Inf */
    uint64_t duration_sum_us[API_METRIC_VERBS];
    uint64_t conflicts;  /* writes admitted again after a failed compare */
    uint64_t read_index; /* read operations submitted */
    uint64_t watches;    /* currently open */
    uint64_t events;     /* watch events sent */
    uint64_t denied;     /* authorization failures */
    uint64_t throttled;  /* requests rejected for their client's CPU time or write rate */
};
void api_metrics_count(struct api_metrics *metrics, unsigned verb, int http_status,
                       uint64_t duration_us);
void api_metrics_add(struct api_metrics *sum, const struct api_metrics *other);
void api_metrics_write(struct tt_buf *buf, const struct api_metrics *metrics);

#endif
