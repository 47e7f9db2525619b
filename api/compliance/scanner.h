/* Keeps a compliance report (scan.h) up to date. Every server scans its own copy of the store on
 * one thread of low priority, so the scan causes no Raft writes and no request waits for it, other
 * than a request for the report.
 *
 * Ownership: the scanner borrows the store, the registry, the clock and the guard.
 * Thread: any.
 * Errors: a failed scan is logged and retried, and its error is returned instead of a report. */
#ifndef API_COMPLIANCE_SCANNER_H
#define API_COMPLIANCE_SCANNER_H

#include "api/compliance/scan.h"
#include "base/clock.h"

struct tt_scanner;
struct tt_scanner *tt_scanner_new(struct tt_store *store, struct tt_registry *registry,
                                  const struct tt_clock *clock, struct tt_compliance_guard *guard);
/* Cancels a running scan, waits for it and frees the scanner. Accepts NULL. */
void tt_scanner_free(struct tt_scanner *scanner);
/* Starts a scan if there is no report yet, so that the first scrape has a result. Does nothing once
 * there is one. Call it about once a second. Accepts NULL. */
void tt_scanner_tick(struct tt_scanner *scanner);
/* Sets *ret_report to a reference to the latest report if that includes `revision` and the current
 * kinds, and no PolicyException has expired since. Otherwise sets it to NULL and starts a scan when
 * the rate limit allows; the caller must retry. Returns TT_EUNAVAILABLE if the latest scan included
 * `revision` and failed. */
int tt_scanner_report(struct tt_scanner *scanner, uint64_t revision,
                      struct tt_compliance_report **ret_report, struct tt_err *err) TT_MUST_USE;
/* Appends the Prometheus metrics of the latest report to `buf`, even if it is out of date. In that
 * case also starts a scan, when the rate limit allows, without waiting for it. Accepts NULL. */
void tt_scanner_write_metrics(struct tt_scanner *scanner, struct tt_buf *buf);

#endif
