/* Names, reads and writes the rows of the KPI table, and calculates medians. */
#include "model/kpi/record.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/intmath.h"
#include "base/json.h"
#include "model/object/keys.h"

enum { NAMESPACE_SIZE_MAX = 63, SUB_BITS = 3, SUB_COUNT = 1 << SUB_BITS };
#define DURATION_MS_MAX ((UINT64_C(1) << 36) - 1) /* two years; in the last bucket */

const char *const tt_kpi_counter_names[TT_KPI_COUNTER_COUNT] = {
    "deployed",    "changes",    "failed",      "executions",   "succeeded",
    "bookedUntil", "measuredMs", "availableMs", "wereMeasured", "wereAvailable"};
const char *const tt_kpi_duration_names[TT_KPI_DURATION_COUNT] = {"leadTimes", "restoreTimes",
                                                                  "executionTimes"};
const char *const tt_kpi_head_names[TT_KPI_HEAD_COUNT] = {"revision", "firstDay", "measured",
                                                          "available"};

const struct tt_item *tt_kpi_namespace(const struct tt_version *version, struct tt_str ns)
{
    char key[TT_KPI_PREFIX_SIZE];
    if (ns.len > NAMESPACE_SIZE_MAX) {
        return NULL;
    }
    int size = snprintf(key, sizeof key, "o/core/namespaces//%.*s", TT_STR_ARG(ns));
    return tt_version_get(version, tt_str(key, (size_t)size));
}

bool tt_kpi_prefix(const struct tt_version *version, struct tt_str ns,
                   char ret_prefix[TT_KPI_PREFIX_SIZE])
{
    const struct tt_item *item = tt_kpi_namespace(version, ns);
    if (item != NULL) {
        snprintf(ret_prefix, TT_KPI_PREFIX_SIZE, TT_KPI_PREFIX "%.*s:%" PRIu64 ":", TT_STR_ARG(ns),
                 item->create_revision);
    }
    return item != NULL;
}

yyjson_val *tt_kpi_parse(struct tt_arena *arena, const struct tt_item *item)
{
    yyjson_doc *doc = NULL;
    return item != NULL && tt_json_read(arena, item->value.bytes, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

const struct tt_item *tt_kpi_row(const struct tt_version *version, const char *prefix,
                                 const char *id)
{
    char key[TT_OBJECT_KEY_SIZE_MAX];
    snprintf(key, sizeof key, "%s%s", prefix, id);
    return tt_version_get(version, tt_str_c(key));
}

struct tt_scan *tt_kpi_scan_new(struct tt_version *version, const char *prefix, const char *id)
{
    char from[TT_OBJECT_KEY_SIZE_MAX], to[sizeof from + 1];
    struct tt_scan *scan = NULL;
    snprintf(from, sizeof from, "%s%s", prefix, id);
    snprintf(to, sizeof to, "%s~", from);
    int r = tt_scan_new(version, tt_str_c(from), tt_str_c(to), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    return scan;
}

void tt_kpi_fields_read(yyjson_val *row, const char *const *names, int64_t *ret_values,
                        size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ret_values[i] = tt_json_get_i64(row, names[i], 0);
    }
}

void tt_kpi_fields_write(struct tt_json_writer *w, const char *const *names, const int64_t *values,
                         size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (values[i] != 0) {
            tt_json_i64(w, names[i], values[i]);
        }
    }
}

/* ---- Histograms ---- */

void tt_kpi_histogram_observe(struct tt_kpi_histogram *histogram, uint64_t duration_ms)
{
    uint64_t ms = tt_u64_min(duration_ms, DURATION_MS_MAX), bucket = ms;
    if (ms >= SUB_COUNT) {
        unsigned shift = 63 - SUB_BITS - (unsigned)__builtin_clzll(ms);
        bucket = (uint64_t)shift * SUB_COUNT + (ms >> shift);
    }
    histogram->counts[bucket]++;
    histogram->sums_ms[bucket] += ms;
}

static uint64_t next_number(yyjson_arr_iter *numbers)
{
    int64_t number = 0;
    return tt_json_to_i64(yyjson_arr_iter_next(numbers), &number) ? (uint64_t)number : 0;
}

void tt_kpi_histogram_merge(struct tt_kpi_histogram *histogram, yyjson_val *stored, int sign)
{
    yyjson_arr_iter numbers = yyjson_arr_iter_with(stored);
    while (yyjson_arr_iter_has_next(&numbers)) {
        uint64_t bucket = tt_u64_min(next_number(&numbers), TT_KPI_BUCKET_COUNT - 1);
        histogram->counts[bucket] += next_number(&numbers) * (uint64_t)sign;
        histogram->sums_ms[bucket] += next_number(&numbers) * (uint64_t)sign;
    }
}

/* Returns the mean of the bucket that holds the sample with this zero-based rank. */
static double value_at(const struct tt_kpi_histogram *histogram, uint64_t rank)
{
    size_t i = 0;
    for (; i + 1 < TT_KPI_BUCKET_COUNT && rank >= histogram->counts[i]; i++) {
        rank -= histogram->counts[i];
    }
    return (double)histogram->sums_ms[i] / (double)histogram->counts[i];
}

uint64_t tt_kpi_histogram_median(const struct tt_kpi_histogram *histogram, double *ret_ms)
{
    uint64_t count = 0;
    for (size_t i = 0; i < TT_KPI_BUCKET_COUNT; i++) {
        count += histogram->counts[i];
    }
    if (count > 0) {
        *ret_ms = (value_at(histogram, (count - 1) / 2) + value_at(histogram, count / 2)) / 2;
    }
    return count;
}

/* Writes the index, count and sum of each bucket that has samples, as one flat array. */
static void write_histogram(struct tt_json_writer *w, const char *name,
                            const struct tt_kpi_histogram *histogram)
{
    tt_json_array(w, name);
    for (size_t i = 0; i < TT_KPI_BUCKET_COUNT; i++) {
        if (histogram->counts[i] > 0) {
            tt_json_u64(w, NULL, i);
            tt_json_u64(w, NULL, histogram->counts[i]);
            tt_json_u64(w, NULL, histogram->sums_ms[i]);
        }
    }
    tt_json_array_end(w);
}

/* ---- Days ---- */

void tt_kpi_day_read(yyjson_val *row, struct tt_kpi_day *ret_day)
{
    memset(ret_day, 0, sizeof *ret_day);
    tt_kpi_fields_read(row, tt_kpi_counter_names, ret_day->counters, TT_KPI_COUNTER_COUNT);
    for (size_t i = 0; i < TT_KPI_DURATION_COUNT; i++) {
        tt_kpi_histogram_merge(&ret_day->durations[i], tt_json_get(row, tt_kpi_duration_names[i]),
                               1);
    }
}

void tt_kpi_day_write(const struct tt_kpi_day *day, struct tt_buf *row)
{
    struct tt_json_writer w;
    tt_json_begin(&w, row);
    tt_json_object(&w, NULL);
    tt_kpi_fields_write(&w, tt_kpi_counter_names, day->counters, TT_KPI_COUNTER_COUNT);
    for (size_t i = 0; i < TT_KPI_DURATION_COUNT; i++) {
        write_histogram(&w, tt_kpi_duration_names[i], &day->durations[i]);
    }
    tt_json_object_end(&w);
}

void tt_kpi_day_accrue(struct tt_kpi_day *day, const int64_t head[TT_KPI_HEAD_COUNT],
                       uint64_t at_ms)
{
    int64_t *counters = day->counters;
    if (counters[TT_KPI_BOOKED_UNTIL] == 0) {
        counters[TT_KPI_BOOKED_UNTIL] = (int64_t)(at_ms - at_ms % TT_DAY_MS);
        counters[TT_KPI_WERE_MEASURED] = head[TT_KPI_HEAD_MEASURED];
        counters[TT_KPI_WERE_AVAILABLE] = head[TT_KPI_HEAD_AVAILABLE];
    }
    int64_t elapsed_ms = (int64_t)at_ms - counters[TT_KPI_BOOKED_UNTIL];
    if (elapsed_ms > 0) {
        counters[TT_KPI_MEASURED_MS] += elapsed_ms * head[TT_KPI_HEAD_MEASURED];
        counters[TT_KPI_AVAILABLE_MS] += elapsed_ms * head[TT_KPI_HEAD_AVAILABLE];
        counters[TT_KPI_BOOKED_UNTIL] = (int64_t)at_ms;
    }
}
