/* Encodes rows of hourly summaries. A row is a JSON array with one array per summary:
 *   [container, hour, covered_s, replica_s, CPU average, p95 and peak in microcores,
 *    memory average and peak in KiB, received and transmitted bytes if known]
 * Readers ignore further items, so that later versions can add some. */
#include "model/metrics/usage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/intmath.h"
#include "base/json.h"
#include "lib/json/json.h"

enum { NUMBERS_MIN = 8, NUMBERS_MAX = 10, ENTRIES_MAX = 24 * (TT_METRICS_CONTAINERS_MAX + 1) };

struct tt_str tt_usage_row_id(const struct tt_workload_ref *workload, uint64_t day,
                              char out[TT_USAGE_ID_SIZE])
{
    snprintf(out, TT_USAGE_ID_SIZE, "%06" PRIu64 ":%.*s:%.*s:%.*s", day, (int)workload->ns.len,
             workload->ns.len > 0 ? workload->ns.ptr : "", TT_STR_ARG(workload->kind),
             TT_STR_ARG(workload->name));
    return tt_str_c(out);
}

static bool decode(yyjson_val *entry, struct tt_usage_hour *ret_hour)
{
    struct tt_str container = tt_json_str_of(yyjson_arr_get_first(entry));
    uint64_t n[NUMBERS_MAX] = {0};
    size_t count = 0;
    int64_t number = 0;
    while (count < NUMBERS_MAX && tt_json_to_i64(yyjson_arr_get(entry, count + 1), &number) &&
           number >= 0) {
        n[count++] = (uint64_t)number;
    }
    if (container.ptr == NULL || container.len >= TT_METRICS_NAME_SIZE || count < NUMBERS_MIN) {
        return false;
    }
    *ret_hour = (struct tt_usage_hour){.hour = n[0],
                                       .covered_s = n[1],
                                       .replica_s = n[2],
                                       .cpu_average_nanocores = n[3] * 1000,
                                       .cpu_p95_nanocores = n[4] * 1000,
                                       .cpu_peak_nanocores = n[5] * 1000,
                                       .memory_average_bytes = n[6] * 1024,
                                       .memory_peak_bytes = n[7] * 1024,
                                       .has_network = count == NUMBERS_MAX,
                                       .rx_bytes = n[8],
                                       .tx_bytes = n[9]};
    memcpy(ret_hour->container, container.ptr, container.len);
    return true;
}

static void encode(struct tt_json_writer *w, const struct tt_usage_hour *h)
{
    const uint64_t numbers[NUMBERS_MAX] = {h->hour,
                                           h->covered_s,
                                           h->replica_s,
                                           (h->cpu_average_nanocores + 999) / 1000,
                                           (h->cpu_p95_nanocores + 999) / 1000,
                                           (h->cpu_peak_nanocores + 999) / 1000,
                                           (h->memory_average_bytes + 1023) / 1024,
                                           (h->memory_peak_bytes + 1023) / 1024,
                                           h->rx_bytes,
                                           h->tx_bytes};
    tt_json_array(w, NULL);
    tt_json_c(w, NULL, h->container);
    for (size_t i = 0; i < (h->has_network ? NUMBERS_MAX : NUMBERS_MIN); i++) {
        tt_json_u64(w, NULL, numbers[i]);
    }
    tt_json_array_end(w);
}

void tt_usage_row_each(struct tt_str row, void (*each)(void *ctx, const struct tt_usage_hour *hour),
                       void *ctx)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 << 20);
    struct tt_err err;
    tt_err_init(&err);
    yyjson_doc *doc = NULL;
    if (row.len == 0 || tt_json_read(arena, row, &doc, &err) != TT_OK) {
        return;
    }
    yyjson_arr_iter entries = yyjson_arr_iter_with(yyjson_doc_get_root(doc));
    for (yyjson_val *entry; (entry = yyjson_arr_iter_next(&entries)) != NULL;) {
        struct tt_usage_hour hour;
        if (decode(entry, &hour)) {
            each(ctx, &hour);
        }
    }
}

struct merged {
    struct tt_usage_hour *hours; /* room for ENTRIES_MAX */
    size_t count;
};

static int compare(const void *left, const void *right)
{
    const struct tt_usage_hour *a = left;
    const struct tt_usage_hour *b = right;
    return a->hour != b->hour ? (a->hour < b->hour ? -1 : 1) : strcmp(a->container, b->container);
}

static void merge_one(void *ctx, const struct tt_usage_hour *hour)
{
    struct merged *merged = ctx;
    for (size_t i = 0; i < merged->count; i++) {
        struct tt_usage_hour *kept = &merged->hours[i];
        if (compare(kept, hour) == 0) {
            uint64_t cpu = tt_u64_max(kept->cpu_peak_nanocores, hour->cpu_peak_nanocores);
            uint64_t memory = tt_u64_max(kept->memory_peak_bytes, hour->memory_peak_bytes);
            *kept = hour->replica_s > kept->replica_s ? *hour : *kept;
            kept->cpu_peak_nanocores = cpu;
            kept->memory_peak_bytes = memory;
            return;
        }
    }
    if (merged->count < ENTRIES_MAX) {
        merged->hours[merged->count++] = *hour;
    }
}

bool tt_usage_row_merge(struct tt_str row, const struct tt_usage_hour *hours, size_t count,
                        struct tt_buf *out)
{
    struct merged merged = {tt_xmalloc(ENTRIES_MAX * sizeof *hours), 0};
    tt_usage_row_each(row, merge_one, &merged);
    for (size_t i = 0; i < count; i++) {
        merge_one(&merged, &hours[i]);
    }
    qsort(merged.hours, merged.count, sizeof *hours, compare);
    size_t start = out->len;
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_array(&w, NULL);
    for (size_t i = 0; i < merged.count; i++) {
        encode(&w, &merged.hours[i]);
    }
    tt_json_array_end(&w);
    tt_free(merged.hours);
    return !tt_str_eq(row, tt_str_skip(tt_buf_view(out), start));
}
