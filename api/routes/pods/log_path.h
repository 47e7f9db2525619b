/* Builds the request target of a log on the agent: /containerLogs/NS/POD/CONTAINER?QUERY.
 *
 * Ownership: appends to the caller's buffer.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef API_ROUTES_PODS_LOG_PATH_H
#define API_ROUTES_PODS_LOG_PATH_H

#include "api/serve/query.h"
#include "base/buf.h"

void api_log_path(const struct api_query *query, struct tt_str ns, struct tt_str pod,
                  struct tt_str container, struct tt_buf *buf);

#endif
