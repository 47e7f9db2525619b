/* Encodes and decodes the samples of a report. A sample with any value out of range is rejected as
 * a whole, so that it reads as unknown. */
#include "model/metrics/report.h"

#define NANOCORES_MAX INT64_C(16384000000000)
#define BYTES_MAX     (INT64_C(1) << 48)

static void write_part(struct tt_json_writer *w, const char *name,
                       const struct tt_resource_usage *usage)
{
    tt_json_array(w, NULL);
    tt_json_c(w, NULL, name);
    tt_json_u64(w, NULL, usage->cpu_nanocores);
    tt_json_u64(w, NULL, usage->memory_bytes);
    tt_json_u64(w, NULL, usage->throttled_permille);
    tt_json_array_end(w);
}

void tt_metrics_sample_write(struct tt_json_writer *w, const struct tt_metrics_target *target,
                             const struct tt_metrics *sample)
{
    tt_json_array(w, NULL);
    tt_json_str(w, NULL, target->ns);
    tt_json_str(w, NULL, target->name);
    tt_json_str(w, NULL, target->uid);
    tt_json_u64(w, NULL, sample->window_ms);
    if (sample->has_network) {
        tt_json_u64(w, NULL, sample->rx_bytes_per_s);
        tt_json_u64(w, NULL, sample->tx_bytes_per_s);
    } else {
        tt_json_c(w, NULL, NULL);
        tt_json_c(w, NULL, NULL);
    }
    tt_json_array(w, NULL);
    if (sample->container_count == 0) {
        write_part(w, "", &sample->usage);
    }
    for (size_t i = 0; i < sample->container_count; i++) {
        write_part(w, sample->containers[i].name, &sample->containers[i].usage);
    }
    tt_json_array_end(w);
    tt_json_array_end(w);
}

static bool next_number(yyjson_arr_iter *items, int64_t max, uint64_t *ret)
{
    int64_t number = 0;
    bool is_valid =
        tt_json_to_i64(yyjson_arr_iter_next(items), &number) && number >= 0 && number <= max;
    *ret = is_valid ? (uint64_t)number : 0;
    return is_valid;
}

static bool read_part(yyjson_val *value, bool is_node, struct tt_container_metrics *ret_part)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(value);
    struct tt_str name = tt_json_str_of(yyjson_arr_iter_next(&items));
    uint64_t throttled = 0;
    if (name.ptr == NULL || name.len >= sizeof ret_part->name || is_node != (name.len == 0) ||
        !next_number(&items, NANOCORES_MAX, &ret_part->usage.cpu_nanocores) ||
        !next_number(&items, BYTES_MAX, &ret_part->usage.memory_bytes) ||
        !next_number(&items, 1000, &throttled)) {
        return false;
    }
    memcpy(ret_part->name, name.ptr, name.len);
    ret_part->name[name.len] = '\0';
    ret_part->usage.throttled_permille = (uint32_t)throttled;
    return true;
}

bool tt_metrics_sample_read(yyjson_val *value, struct tt_metrics_target *ret_target,
                            struct tt_metrics *ret_sample)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(value);
    uint64_t window_ms = 0;
    ret_target->ns = tt_json_str_of(yyjson_arr_iter_next(&items));
    ret_target->name = tt_json_str_of(yyjson_arr_iter_next(&items));
    ret_target->uid = tt_json_str_of(yyjson_arr_iter_next(&items));
    bool is_node = ret_target->ns.len == 0;
    if (ret_target->ns.ptr == NULL || ret_target->name.len == 0 ||
        is_node != (ret_target->uid.len == 0) ||
        !next_number(&items, TT_METRICS_SAMPLE_WINDOW_MAX_MS, &window_ms) || window_ms == 0) {
        return false;
    }
    ret_sample->window_ms = (uint32_t)window_ms;
    bool has_rx = next_number(&items, BYTES_MAX, &ret_sample->rx_bytes_per_s);
    ret_sample->has_network = next_number(&items, BYTES_MAX, &ret_sample->tx_bytes_per_s) && has_rx;
    yyjson_arr_iter parts = yyjson_arr_iter_with(yyjson_arr_iter_next(&items));
    if (parts.max == 0 || parts.max > TT_METRICS_CONTAINERS_MAX) {
        return false;
    }
    for (size_t i = 0; i < parts.max; i++) {
        if (!read_part(yyjson_arr_iter_next(&parts), is_node, &ret_sample->containers[i])) {
            return false;
        }
    }
    ret_sample->usage = ret_sample->containers[0].usage;
    ret_sample->container_count = is_node ? 0 : parts.max;
    return true;
}
