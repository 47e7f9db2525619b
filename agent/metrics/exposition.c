/* Writes the latest readings. Label values are Kubernetes names, which need no escaping. */
#include "agent/metrics/exposition.h"

#include <inttypes.h>

enum scope { NODE, POD, CONTAINER };
enum measure { CPU, MEMORY, START, RECEIVED, TRANSMITTED };

static const struct family {
    const char *name;
    enum scope scope;
    enum measure measure;
    const char *help;
} families[] = {
    {"container_cpu_usage_seconds_total", CONTAINER, CPU, "CPU time of the container."},
    {"container_memory_working_set_bytes", CONTAINER, MEMORY, "Working set of the container."},
    {"container_start_time_seconds", CONTAINER, START, "Unix time of the container's start."},
    {"node_cpu_usage_seconds_total", NODE, CPU, "CPU time of the node."},
    {"node_memory_working_set_bytes", NODE, MEMORY, "Working set of the node."},
    {"pod_cpu_usage_seconds_total", POD, CPU, "CPU time of the pod."},
    {"pod_memory_working_set_bytes", POD, MEMORY, "Working set of the pod."},
    {"pod_network_receive_bytes_total", POD, RECEIVED, "Bytes that the pod received."},
    {"pod_network_transmit_bytes_total", POD, TRANSMITTED, "Bytes that the pod transmitted."},
};

static bool has_reading(const struct meter *meter)
{
    return meter->time_ns[METER_CURRENT] != 0;
}

static struct counters total_of(const struct meter *meter)
{
    struct counters total = {.cpu_ns = meter->cpu_ns};
    for (size_t i = 0; i < meter->part_count; i++) {
        total.memory_bytes += meter->parts[i].counters[METER_CURRENT].memory_bytes;
    }
    return total;
}

/* Writes one series of the container `part` or, if that is NULL, of the whole meter. */
static void write_series(const struct family *family, const struct meter *meter,
                         const struct meter_part *part, struct tt_buf *out)
{
    const struct counters counters = part != NULL ? part->counters[METER_CURRENT] : total_of(meter);
    const struct traffic *traffic = &meter->traffic[METER_CURRENT];
    const double values[] = {[CPU] = (double)counters.cpu_ns / 1e9,
                             [MEMORY] = (double)counters.memory_bytes,
                             [START] = part != NULL ? (double)part->started_ms / 1e3 : 0,
                             [RECEIVED] = (double)traffic->rx_bytes,
                             [TRANSMITTED] = (double)traffic->tx_bytes};
    if (!has_reading(meter) || (family->measure >= RECEIVED && !traffic->is_known)) {
        return;
    }
    tt_buf_c(out, family->name);
    if (part != NULL) {
        tt_buf_printf(out, "{container=\"%s\",", part->name);
    }
    if (family->scope != NODE) {
        tt_buf_printf(out, "%snamespace=\"%s\",pod=\"%s\"}", part != NULL ? "" : "{", meter->ns,
                      meter->name);
    }
    tt_buf_printf(out, " %.15g %" PRIu64 "\n", values[family->measure], meter->wall_ms);
}

static void write_family(const struct family *family, const struct meter *node,
                         const struct tt_map *pods, struct tt_buf *out)
{
    bool is_counter = tt_str_ends(tt_str_c(family->name), TT_STR("_total"));
    tt_buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", family->name, family->help, family->name,
                  is_counter ? "counter" : "gauge");
    if (family->scope == NODE) {
        write_series(family, node, NULL, out);
        return;
    }
    struct tt_str uid;
    void *value;
    for (size_t at = 0; tt_map_next(pods, &at, &uid, &value);) {
        const struct meter *pod = value;
        if (family->scope == POD) {
            write_series(family, pod, NULL, out);
        }
        for (size_t i = 0; family->scope == CONTAINER && i < pod->part_count; i++) {
            write_series(family, pod, &pod->parts[i], out);
        }
    }
}

void exposition_resource(const struct meter *node, const struct tt_map *pods, struct tt_buf *out)
{
    for (size_t i = 0; i < sizeof families / sizeof families[0]; i++) {
        write_family(&families[i], node, pods, out);
    }
    tt_buf_printf(out,
                  "# HELP resource_scrape_error 1 if the node's counters cannot be read.\n"
                  "# TYPE resource_scrape_error gauge\nresource_scrape_error %d\n",
                  !has_reading(node));
}

static void write_time(struct tt_json_writer *w, const char *key, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    tt_json_str(w, key, tt_str(text, tt_time_format(wall_ms, text)));
}

/* Writes the members "cpu" and "memory". `rate` is NULL if it is not known yet. */
static void write_usage(struct tt_json_writer *w, uint64_t wall_ms, const struct counters *counters,
                        const struct tt_resource_usage *rate)
{
    tt_json_object(w, "cpu");
    write_time(w, "time", wall_ms);
    if (rate != NULL) {
        tt_json_u64(w, "usageNanoCores", rate->cpu_nanocores);
    }
    tt_json_u64(w, "usageCoreNanoSeconds", counters->cpu_ns);
    tt_json_object_end(w);
    tt_json_object(w, "memory");
    write_time(w, "time", wall_ms);
    tt_json_u64(w, "workingSetBytes", counters->memory_bytes);
    tt_json_object_end(w);
}

static void write_stats(struct tt_json_writer *w, const struct meter *meter)
{
    struct tt_metrics sample;
    bool has_rate = meter_sample(meter, METER_PREVIOUS, METER_CURRENT, &sample);
    const struct counters total = total_of(meter);
    write_usage(w, meter->wall_ms, &total, has_rate ? &sample.usage : NULL);
    if (meter->traffic[METER_CURRENT].is_known) {
        tt_json_object(w, "network");
        write_time(w, "time", meter->wall_ms);
        tt_json_u64(w, "rxBytes", meter->traffic[METER_CURRENT].rx_bytes);
        tt_json_u64(w, "txBytes", meter->traffic[METER_CURRENT].tx_bytes);
        tt_json_object_end(w);
    }
    if (meter->ns[0] == '\0') {
        return;
    }
    tt_json_array(w, "containers");
    for (size_t i = 0; i < meter->part_count; i++) {
        const struct meter_part *part = &meter->parts[i];
        tt_json_object(w, NULL);
        tt_json_c(w, "name", part->name);
        write_time(w, "startTime", (uint64_t)part->started_ms);
        write_usage(w, meter->wall_ms, &part->counters[METER_CURRENT],
                    has_rate ? &sample.containers[i].usage : NULL);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

void exposition_summary(const struct meter *node, const struct tt_map *pods, struct tt_buf *out)
{
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "node");
    tt_json_c(&w, "nodeName", node->name);
    if (has_reading(node)) {
        write_stats(&w, node);
    }
    tt_json_object_end(&w);
    tt_json_array(&w, "pods");
    struct tt_str uid;
    void *value;
    for (size_t at = 0; tt_map_next(pods, &at, &uid, &value);) {
        const struct meter *pod = value;
        if (!has_reading(pod)) {
            continue;
        }
        tt_json_object(&w, NULL);
        tt_json_object(&w, "podRef");
        tt_json_c(&w, "name", pod->name);
        tt_json_c(&w, "namespace", pod->ns);
        tt_json_c(&w, "uid", pod->uid);
        tt_json_object_end(&w);
        write_stats(&w, pod);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}
