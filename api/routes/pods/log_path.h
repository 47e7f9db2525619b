/* Builds the request target of a log on the agent: /containerLogs/NS/POD/CONTAINER?QUERY.
 *
 * Ownership: appends to the caller's buffer.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef API_ROUTES_PODS_LOG_PATH_H
#define API_ROUTES_PODS_LOG_PATH_H

#include "api/serve/query.h"
#include "base/buf.h"
#include "lib/json/json.h"

void api_log_path(const struct api_query *query, yyjson_val *pod, struct tt_str container,
                  struct tt_buf *buf);

#endif
