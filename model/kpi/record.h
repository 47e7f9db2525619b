/* The stored records from which KPIs are calculated (ADR 0477).
 *
 *   t/kpi/<namespace>:<revision>:day:<day>                the measurements of one day (UTC)
 *   t/kpi/<namespace>:<revision>:head                     the current state of the namespace
 *   t/kpi/<namespace>:<revision>:object:<resource>:<name> the state of one object (rollout.h)
 *   t/kpi/<namespace>:<revision>:workflows                which executions have been counted
 *
 * <revision> is the revision that created the Namespace, so a namespace never inherits the records
 * of an earlier one with the same name. As in the savings ledger, only a transition causes a write:
 * a day without any has no row, and readers derive its availability from the rows after it.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none; a missing or malformed row reads as empty. */
#ifndef MODEL_KPI_RECORD_H
#define MODEL_KPI_RECORD_H

#include "model/cost/ledger.h"
#include "store/version.h"

#define TT_KPI_TABLE  "kpi"
#define TT_KPI_PREFIX "t/" TT_KPI_TABLE "/"
enum {
    TT_KPI_DAYS_MAX = 400, /* rows per namespace; the oldest is then deleted */
    TT_KPI_PREFIX_SIZE = 96,
    TT_KPI_BUCKET_COUNT = 272,
};

/* Writes the key prefix of the KPI rows of namespace `ns`, "t/kpi/<namespace>:<revision>:", to
 * ret_prefix. Returns false if the Namespace does not exist. */
bool tt_kpi_prefix(const struct tt_version *version, struct tt_str ns,
                   char ret_prefix[TT_KPI_PREFIX_SIZE]);
/* Returns the Namespace `ns`, borrowed from the version, or NULL. */
const struct tt_item *tt_kpi_namespace(const struct tt_version *version, struct tt_str ns);
/* Parses `item` into the arena. Returns NULL if it is NULL, malformed or too large. */
yyjson_val *tt_kpi_parse(struct tt_arena *arena, const struct tt_item *item);
/* Returns the row `prefix` + `id`, borrowed from the version, or NULL. */
const struct tt_item *tt_kpi_row(const struct tt_version *version, const char *prefix,
                                 const char *id);
/* Creates a scan of the keys that start with `prefix` + `id`. */
struct tt_scan *tt_kpi_scan_new(struct tt_version *version, const char *prefix, const char *id);

struct tt_json_writer;
/* Sets ret_values[i] to the integer member names[i] of `row`, or to 0 if it is absent. `row` may be
 * NULL. */
void tt_kpi_fields_read(yyjson_val *row, const char *const *names, int64_t *ret_values,
                        size_t count);
/* Writes each nonzero values[i] as the member names[i] of the open object of `w`. */
void tt_kpi_fields_write(struct tt_json_writer *w, const char *const *names, const int64_t *values,
                         size_t count);

/* Durations in eight buckets for each power of two. A bucket also holds the sum of its samples, so
 * a median is exact unless it shares a bucket with other values, and is then within 12.5%. */
struct tt_kpi_histogram {
    uint64_t counts[TT_KPI_BUCKET_COUNT], sums_ms[TT_KPI_BUCKET_COUNT];
};
void tt_kpi_histogram_observe(struct tt_kpi_histogram *histogram, uint64_t duration_ms);
/* Adds (sign 1) or subtracts (sign -1) a stored histogram, which may be NULL. */
void tt_kpi_histogram_merge(struct tt_kpi_histogram *histogram, yyjson_val *stored, int sign);
/* Returns the number of samples and, if there are any, stores their median. */
uint64_t tt_kpi_histogram_median(const struct tt_kpi_histogram *histogram, double *ret_ms);

enum tt_kpi_counter {
    TT_KPI_DEPLOYED, /* rollouts that became ready */
    TT_KPI_CHANGES,  /* rollouts that became ready or failed */
    TT_KPI_FAILED,   /* of those */
    TT_KPI_EXECUTIONS,
    TT_KPI_SUCCEEDED,     /* of those */
    TT_KPI_BOOKED_UNTIL,  /* wall time of the day's last change of availability; 0: none */
    TT_KPI_MEASURED_MS,   /* summed over workloads, from midnight until then */
    TT_KPI_AVAILABLE_MS,  /* of that time */
    TT_KPI_WERE_MEASURED, /* workloads at midnight, and on the preceding days without a change */
    TT_KPI_WERE_AVAILABLE,
    TT_KPI_COUNTER_COUNT,
};
enum tt_kpi_duration {
    TT_KPI_LEAD_TIMES,
    TT_KPI_RESTORE_TIMES,
    TT_KPI_EXECUTION_TIMES,
    TT_KPI_DURATION_COUNT,
};
extern const char *const tt_kpi_counter_names[TT_KPI_COUNTER_COUNT];
extern const char *const tt_kpi_duration_names[TT_KPI_DURATION_COUNT];

struct tt_kpi_day {
    int64_t counters[TT_KPI_COUNTER_COUNT];
    struct tt_kpi_histogram durations[TT_KPI_DURATION_COUNT];
};
void tt_kpi_day_read(yyjson_val *row, struct tt_kpi_day *ret_day);
void tt_kpi_day_write(const struct tt_kpi_day *day, struct tt_buf *row);

enum tt_kpi_head_field {
    TT_KPI_HEAD_REVISION,  /* of the store version from which the row was written */
    TT_KPI_HEAD_FIRST_DAY, /* on which the namespace had an application; 0: none yet */
    TT_KPI_HEAD_MEASURED,  /* workloads whose availability is being measured */
    TT_KPI_HEAD_AVAILABLE, /* of those */
    TT_KPI_HEAD_COUNT,
};
extern const char *const tt_kpi_head_names[TT_KPI_HEAD_COUNT];
/* Accrues the time from the day's last accrual (or midnight) until `at_ms`, a time within `day`:
 * adds it to the measured and available totals, multiplied by the workload counts in `head`. Call
 * it before those counts change. The day's first call also records them as the counts at midnight.
 * Never counts a period twice. */
void tt_kpi_day_accrue(struct tt_kpi_day *day, const int64_t head[TT_KPI_HEAD_COUNT],
                       uint64_t at_ms);

#endif
