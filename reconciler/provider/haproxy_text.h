/* What is said to a HAProxy's runtime API, and what its answers mean. Pure: no socket, no clock.
 *
 * Ownership: views borrow from the text that was read. Thread: any. Errors: TT_EPROTO for an answer
 * that is not HAProxy's, TT_ENOTFOUND for a section that it does not have. */
#ifndef RECONCILER_PROVIDER_HAPROXY_TEXT_H
#define RECONCILER_PROVIDER_HAPROXY_TEXT_H

#include "base/buf.h"
#include "lib/json/json.h"

/* Asks for the servers of a backend section. False: no section can be called so. */
bool haproxy_ask(struct tt_buf *buf, struct tt_str section) TT_MUST_USE;
/* The answer as JSON, a server each:
 *
 *   {"servers": [{"name": …, "address": "10.0.0.1:80", "weight": 100, "state": …, "check": …,
 *                 "busy": true}],
 *    "started": 1798113943}
 *
 * state: Up, Down, Starting (its checks have not succeeded yet) or Out (it gets no requests,
 * because somebody said so). check: why it is Down, for people. busy: it is Out and has connections
 * left. started: when the process was, which tells one that has lost its servers; a HAProxy before
 * 2.6 may not say it. What changes with each request is left out, so that equal texts mean that
 * nothing happened.
 */
int haproxy_read(struct tt_str answer, struct tt_buf *json, struct tt_err *err) TT_MUST_USE;

/* Orders for servers of a section, as one line. An order is an object: `do`, `name` and
 *
 *   add      ip, port, weight, check {periodSeconds, failureThreshold, successThreshold}: a new
 * one, which gets requests once its checks succeed set      ip, port, weight: of one that is there
 *   enter    it gets requests again, once its checks succeed
 *   leave    it gets no more requests, and goes if it has no connections
 *   cut      the same, and its connections end
 *
 * False: one of them is none, or has a word that cannot stand in an order, or there are too many
 * for the buffer. */
bool haproxy_order(struct tt_buf *buf, struct tt_str section, yyjson_val *orders) TT_MUST_USE;
/* The first complaint in the answer to orders; empty when there is none. */
struct tt_str haproxy_complaint(struct tt_str answer);

#endif
