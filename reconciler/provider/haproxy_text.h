/* Formats commands for HAProxy's runtime API and parses its responses. All functions are pure.
 *
 * Ownership: views borrow from the parsed text.
 * Thread: any.
 * Errors: TT_EPROTO for a response that is not HAProxy's, TT_ENOTFOUND for an unknown backend. */
#ifndef RECONCILER_PROVIDER_HAPROXY_TEXT_H
#define RECONCILER_PROVIDER_HAPROXY_TEXT_H

#include "base/buf.h"
#include "lib/json/json.h"

/* Appends the HAProxy runtime API query for the state of a backend's servers. Returns false if the
 * backend name is empty or has a character other than letters, digits and ".:-_", or if the buffer
 * overflows. */
bool haproxy_write_query(struct tt_buf *buf, struct tt_str backend) TT_MUST_USE;
/* Converts HAProxy's response to haproxy_write_query into JSON, appended to `json`:
 *
 *   {"servers": [{"name": ..., "address": "10.0.0.1:80", "weight": 100, "state": ...,
 *                 "check": ..., "busy": true}],
 *    "started": 1798113943, "maxconn": 4000}
 *
 * state is Up, Down, Starting (checks have not succeeded yet) or Out (administratively disabled).
 * check is the reason for Down. busy means Out with open connections. started is the process's
 * start time, which reveals a restart that lost the servers; HAProxy before 2.6 may omit it.
 * maxconn is the process's limit on client connections.
 * Traffic counters are omitted, so equal output means that nothing has changed. */
int haproxy_read(struct tt_str response, struct tt_buf *json, struct tt_err *err) TT_MUST_USE;

/* Appends HAProxy runtime API commands for a backend's servers as one line. `buf` must be empty.
 * Each entry of `commands` is an object with `do`, `name` and these fields:
 *
 *   add    ip, port, weight, check {periodSeconds, failureThreshold, successThreshold}:
 *          adds a server, which receives traffic once its checks succeed
 *   set    ip, port, weight: updates an existing server
 *   enter  re-enables the server once its checks succeed
 *   leave  disables the server, and deletes it if it has no connections
 *   cut    closes its connections first, then acts like leave
 *
 * Returns false if a command is unknown or has an unsafe argument, or the buffer overflows. */
bool haproxy_write_commands(struct tt_buf *buf, struct tt_str backend,
                            yyjson_val *commands) TT_MUST_USE;
/* Converts the response to `commands`, which haproxy_write_commands has accepted, and appends
 * {"errors": {NAME: MESSAGE}} to `json`. A server's error is the first line of its responses that
 * is not a known success message. */
void haproxy_read_errors(struct tt_str response, yyjson_val *commands, struct tt_buf *json);

#endif
