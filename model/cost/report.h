/* Cost reports: sums the ledger's accounts over a period, by group.
 *
 * A spending report on the whole cluster allocates the cost of the nodes to the workloads on them,
 * so that workloads + idle + overhead = assets. Source: the OpenCost specification.
 *
 * Ownership: a report borrows its query and copies what it needs from the rows.
 * Thread: one.
 * Errors: TT_ETOOLARGE if a report has too many groups. */
#ifndef MODEL_COST_REPORT_H
#define MODEL_COST_REPORT_H

#include "model/cost/ledger.h"
#include "model/object/selector.h"

enum tt_report_by {
    TT_REPORT_BY_NAMESPACE,
    TT_REPORT_BY_STACK,
    TT_REPORT_BY_LABEL,
    TT_REPORT_BY_TARGET,
    TT_REPORT_BY_HOUR, /* by target and hour: the ledger's rows */
    TT_REPORT_BY_DAY,  /* by target and day, for tt_report_write_focus */
};

struct tt_report_query {
    struct tt_str ns;     /* "": the whole cluster */
    struct tt_str ns_uid; /* if set, omits the accounts of earlier namespaces of that name */
    const struct tt_label_selector *selector; /* NULL: every target */
    enum tt_report_by by;
    struct tt_str label;     /* the key, for TT_REPORT_BY_LABEL */
    bool is_savings;         /* only the targets that a decision affected; by target or hour */
    uint64_t from_ms, to_ms; /* extended to whole hours */
    uint64_t now_ms;
    const struct tt_prices *prices; /* for the currency */
};

struct tt_report;
struct tt_report *tt_report_new(const struct tt_report_query *query);
void tt_report_free(struct tt_report *report);
TT_DEFINE_AUTO(tt_report)
/* Writes the range of store keys that hold the query's accounts. Initializes both buffers. */
void tt_report_range(const struct tt_report_query *query, struct tt_buf *ret_from,
                     struct tt_buf *ret_to);
/* Adds the account with the stored text `row`, accrued up to the query's now_ms. Skips an account
 * that ns_uid or the selector excludes, but does not compare its namespace: pass only rows in
 * tt_report_range. A spending report also skips nodes if it has a namespace or selector, and
 * otherwise workloads if it is by hour or day. Fails for malformed JSON or too many groups. */
int tt_report_add(struct tt_report *report, struct tt_str row, struct tt_err *err) TT_MUST_USE;
/* Returns the sum of the added accounts over the period. A report that allocates node costs omits
 * the workloads, whose cost is part of the nodes'. */
struct tt_ledger_amounts tt_report_total(const struct tt_report *report);
/* Returns the start of the period's first hour in which an account in the report's total has
 * running or baseline time, or the end of the period if there is no such hour. */
uint64_t tt_report_first_ms(const struct tt_report *report);
/* Returns the current cost per hour of the added accounts' running replicas, regardless of the
 * period. A report that allocates node costs omits the workloads. */
int64_t tt_report_rate(const struct tt_report *report);
/* Appends the report as JSON, as docs/reference/api.md describes it. Call it once. */
void tt_report_write(struct tt_report *report, struct tt_buf *out);
/* Appends a report by day as CSV in the FinOps FOCUS 1.0 format, without unpriced time. */
void tt_report_write_focus(const struct tt_report *report, struct tt_str account_id,
                           struct tt_buf *out);

enum { TT_REPORT_SUMMARIZED_MAX = 4, TT_REPORT_NAMESPACE_SIZE = 64 };
struct tt_report_output {
    struct tt_buf *text; /* borrowed; its limit is that of the report */
    bool is_focus;
    struct tt_str account_id;                                            /* for FOCUS */
    char summarized[TT_REPORT_SUMMARIZED_MAX][TT_REPORT_NAMESPACE_SIZE]; /* a result */
    size_t summarized_count;                                             /* initially 0 */
};
/* Writes a report to output->text. `add_accounts` passes the rows in tt_report_range to
 * tt_report_add, in key order. If a report on the whole cluster is too large, builds it again with
 * the targets of its largest namespace in one group per class and day, so that one tenant cannot
 * make it fail. Returns TT_ETOOLARGE if TT_REPORT_SUMMARIZED_MAX namespaces are not enough. */
int tt_report_render(const struct tt_report_query *query,
                     int (*add_accounts)(struct tt_report *report,
                                         const struct tt_report_query *query, void *ctx,
                                         struct tt_err *err),
                     void *ctx, struct tt_report_output *output, struct tt_err *err) TT_MUST_USE;

/* Returns the start of the calendar month (UTC) that contains `wall_ms`. */
uint64_t tt_month_start_ms(uint64_t wall_ms);
uint64_t tt_month_end_ms(uint64_t wall_ms);

#endif
