/* Derives rates from successive readings. A counter that decreases yields no sample. */
#include "agent/metrics/meter.h"

#include "base/intmath.h"

#define SEARCH_RETRY_NS UINT64_C(10000000000)
enum {
    WINDOW_MIN_MS = 100,             /* a shorter interval gives an imprecise rate */
    CHANGE_MIN_NANOCORES = 50000000, /* and a quarter of the reported rate */
};

struct meter *meter_new(const char *ns, const char *name, const char *uid)
{
    struct meter *meter = TT_NEW(struct meter);
    meter->ns = tt_xstrdup(ns);
    meter->name = tt_xstrdup(name);
    meter->uid = tt_xstrdup(uid);
    meter->sandbox_id = tt_xstrdup("");
    return meter;
}

void meter_reset(struct meter *meter, const char *sandbox_id)
{
    for (size_t i = 0; i < meter->part_count; i++) {
        tt_free(meter->parts[i].name);
        tt_free(meter->parts[i].id);
        tt_free(meter->parts[i].cgroup);
    }
    tt_free(TT_TAKE(meter->parts));
    tt_free(TT_TAKE(meter->sandbox_cgroup));
    tt_free(meter->sandbox_id);
    meter->sandbox_id = tt_xstrdup(sandbox_id);
    meter->part_count = 0;
    meter->search_ns = 0;
    memset(meter->time_ns, 0, sizeof meter->time_ns);
}

void meter_free(struct meter *meter)
{
    if (meter != NULL) {
        meter_reset(meter, "");
        tt_free(meter->sandbox_id);
        tt_free(meter->ns);
        tt_free(meter->name);
        tt_free(meter->uid);
        tt_free(meter);
    }
}

void meter_add_part(struct meter *meter, const char *name, const char *id, int64_t started_ms)
{
    meter->parts = tt_xrealloc(meter->parts, (meter->part_count + 1) * sizeof *meter->parts);
    meter->parts[meter->part_count++] = (struct meter_part){
        .name = tt_xstrdup(name), .id = tt_xstrdup(id), .started_ms = started_ms};
}

static void copy_reading(struct meter *meter, enum meter_reading to, enum meter_reading from)
{
    meter->time_ns[to] = meter->time_ns[from];
    meter->traffic[to] = meter->traffic[from];
    for (size_t i = 0; i < meter->part_count; i++) {
        meter->parts[i].counters[to] = meter->parts[i].counters[from];
    }
}

static bool read_pod(struct meter *meter, const struct counters_host *host, uint64_t now_ns)
{
    bool may_search = now_ns >= meter->search_ns;
    bool is_known = meter->part_count > 0;
    meter->search_ns = may_search ? now_ns + SEARCH_RETRY_NS : meter->search_ns;
    for (size_t i = 0; is_known && i < meter->part_count; i++) {
        struct meter_part *part = &meter->parts[i];
        if (part->cgroup == NULL && may_search) {
            part->cgroup = counters_find_cgroup(host, meter->ns, part->id);
        }
        is_known = part->cgroup != NULL &&
                   counters_read_cgroup(host, part->cgroup, &part->counters[METER_CURRENT]);
    }
    if (meter->sandbox_cgroup == NULL && meter->sandbox_id[0] != '\0' && may_search) {
        meter->sandbox_cgroup = counters_find_cgroup(host, meter->ns, meter->sandbox_id);
    }
    meter->traffic[METER_CURRENT] = meter->sandbox_cgroup != NULL
                                        ? counters_read_pod_traffic(host, meter->sandbox_cgroup)
                                        : (struct traffic){0};
    /* Eviction needs the counters even if a sample cannot hold them. */
    return is_known && meter->part_count <= TT_METRICS_CONTAINERS_MAX;
}

static bool read_node(struct meter *meter, const struct counters_host *host)
{
    bool is_known = counters_read_node(host, &meter->parts[0].counters[METER_CURRENT]);
    meter->traffic[METER_CURRENT] = counters_read_node_traffic(host);
    return is_known;
}

void meter_read(struct meter *meter, const struct counters_host *host, const struct tt_clock *clock)
{
    uint64_t now_ns = tt_clock_ns(clock);
    copy_reading(meter, METER_PREVIOUS, METER_CURRENT);
    if (!(meter->ns[0] == '\0' ? read_node(meter, host) : read_pod(meter, host, now_ns))) {
        memset(meter->time_ns, 0, sizeof meter->time_ns);
        return;
    }
    meter->time_ns[METER_CURRENT] = now_ns;
    meter->wall_ms = tt_clock_wall_ms(clock);
    if (meter->time_ns[METER_REPORTED] == 0) {
        copy_reading(meter, METER_REPORTED, METER_CURRENT);
    }
    /* The first total is that of the counters; afterwards only their growth is added. */
    bool has_previous = meter->time_ns[METER_PREVIOUS] != 0;
    bool is_first = meter->cpu_ns == 0;
    for (size_t i = 0; i < meter->part_count && (is_first || has_previous); i++) {
        const struct counters *counters = meter->parts[i].counters;
        uint64_t now = counters[METER_CURRENT].cpu_ns;
        meter->cpu_ns += now - (is_first ? 0 : tt_u64_min(now, counters[METER_PREVIOUS].cpu_ns));
    }
}

uint64_t meter_read_pids(const struct meter *meter, const struct counters_host *host,
                         const char *pod_cgroup)
{
    uint64_t sum = 0;
    for (size_t i = 0; meter != NULL && i < meter->part_count; i++) {
        const char *cgroup = meter->parts[i].cgroup;
        sum += cgroup != NULL ? counters_read_pids(host, cgroup) : 0;
    }
    return tt_u64_max(sum, counters_read_pids(host, pod_cgroup));
}

static uint64_t per_second(uint64_t amount, uint64_t elapsed_ns)
{
    return (uint64_t)((tt_u128)amount * 1000000000 / elapsed_ns);
}

static struct tt_resource_usage usage_between(const struct counters *a, const struct counters *b,
                                              uint64_t elapsed_ns)
{
    uint64_t periods = b->periods - tt_u64_min(a->periods, b->periods);
    uint64_t throttled = b->throttled - tt_u64_min(a->throttled, b->throttled);
    return (struct tt_resource_usage){
        .cpu_nanocores = per_second(b->cpu_ns - a->cpu_ns, elapsed_ns),
        .memory_bytes = b->memory_bytes,
        .throttled_permille =
            periods > 0 ? (uint32_t)(tt_u64_min(throttled, periods) * 1000 / periods) : 0};
}

bool meter_sample(const struct meter *meter, enum meter_reading from, enum meter_reading to,
                  struct tt_metrics *ret_sample)
{
    uint64_t elapsed_ns = meter->time_ns[to] - meter->time_ns[from];
    uint64_t window_ms = (elapsed_ns + 500000) / 1000000;
    if (meter->time_ns[from] == 0 || meter->time_ns[to] == 0 || window_ms < WINDOW_MIN_MS ||
        window_ms > TT_METRICS_SAMPLE_WINDOW_MAX_MS) {
        return false;
    }
    ret_sample->wall_ms = meter->wall_ms;
    ret_sample->window_ms = (uint32_t)window_ms;
    ret_sample->usage = (struct tt_resource_usage){0};
    ret_sample->container_count = meter->ns[0] != '\0' ? meter->part_count : 0;
    for (size_t i = 0; i < meter->part_count; i++) {
        const struct meter_part *part = &meter->parts[i];
        struct tt_container_metrics *out = &ret_sample->containers[i];
        if (part->counters[to].cpu_ns < part->counters[from].cpu_ns) {
            return false;
        }
        size_t size = strnlen(part->name, sizeof out->name - 1);
        memcpy(out->name, part->name, size);
        out->name[size] = '\0';
        out->usage = usage_between(&part->counters[from], &part->counters[to], elapsed_ns);
        ret_sample->usage.cpu_nanocores += out->usage.cpu_nanocores;
        ret_sample->usage.memory_bytes += out->usage.memory_bytes;
    }
    const struct traffic *a = &meter->traffic[from], *b = &meter->traffic[to];
    bool has_network =
        a->is_known && b->is_known && b->rx_bytes >= a->rx_bytes && b->tx_bytes >= a->tx_bytes;
    ret_sample->has_network = has_network;
    ret_sample->rx_bytes_per_s =
        has_network ? per_second(b->rx_bytes - a->rx_bytes, elapsed_ns) : 0;
    ret_sample->tx_bytes_per_s =
        has_network ? per_second(b->tx_bytes - a->tx_bytes, elapsed_ns) : 0;
    return true;
}

bool meter_has_changed(const struct meter *meter)
{
    struct tt_metrics latest;
    if (!meter_sample(meter, METER_PREVIOUS, METER_CURRENT, &latest)) {
        return false;
    }
    uint64_t old = meter->reported_nanocores, now = latest.usage.cpu_nanocores;
    return tt_u64_max(old, now) - tt_u64_min(old, now) > tt_u64_max(CHANGE_MIN_NANOCORES, old / 4);
}

static void report_until(struct meter *meter, enum meter_reading to, struct tt_json_writer *w)
{
    struct tt_metrics sample;
    if (meter_sample(meter, METER_REPORTED, to, &sample)) {
        const struct tt_metrics_target target = {tt_str_c(meter->ns), tt_str_c(meter->name),
                                                 tt_str_c(meter->uid)};
        tt_metrics_sample_write(w, &target, &sample);
        meter->reported_nanocores = sample.usage.cpu_nanocores;
    }
    copy_reading(meter, METER_REPORTED, to);
}

void meter_report(struct meter *meter, struct tt_json_writer *w)
{
    if (meter_has_changed(meter)) {
        report_until(meter, METER_PREVIOUS, w);
    }
    report_until(meter, METER_CURRENT, w);
}
