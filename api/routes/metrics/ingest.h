/* Accepts an agent's report (model/metrics/report.h).
 *
 * Ownership: the request's.
 * Thread: the worker's.
 * Errors: TT_EFORBIDDEN unless the caller is the node's agent or a server that relays for it. */
#ifndef API_ROUTES_METRICS_INGEST_H
#define API_ROUTES_METRICS_INGEST_H

#include "api/serve/worker.h"

int api_metrics_ingest(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

#endif
