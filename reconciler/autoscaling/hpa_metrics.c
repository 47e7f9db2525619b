/* Reads each metric of an autoscaler from the leader's metric store and combines the proposals. A
 * value that is missing, stale, negative or too large is unknown, never zero. */
#include <ctype.h>

#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "model/object/selector.h"
#include "model/schema/quantity.h"
#include "reconciler/autoscaling/hpa.h"
#include "reconciler/autoscaling/source_parse.h"

/* The defaults of Kubernetes for excluding the CPU usage of starting pods. */
enum { INITIALIZATION_MS = 300000, READINESS_DELAY_MS = 30000 };
enum { FRESH_MS = 2000 }; /* how late a sample may be, beyond two of its windows */
/* A stabilization window of at least SMOOTHED_WINDOW_S applies to CPU usage that is averaged over
 * at least AVERAGE_MS. */
enum { SMOOTHED_WINDOW_S = 60, AVERAGE_MS = 15000 };
enum { NOISE_BAND = 5 }; /* times the noise; about three standard deviations of random load */
/* What all metrics of an autoscaler may read together. Each metric parses its series again. */
enum { READ_SERIES_MAX = 100000, READ_LABELS_SIZE_MAX = 16 << 20 };

struct series_cost {
    size_t count, labels_size;
};

struct reading {
    struct hpa_pass *run;
    size_t index;       /* in spec.metrics */
    yyjson_val *source; /* the member that the metric's type selects */
    struct tt_str name; /* of the resource or metric */
    struct hpa_target target;
    struct hpa_sample *samples; /* one per replica */
    /* For application metrics. */
    const struct tt_label_selector *selector; /* NULL: all series */
    struct tt_str label, object;              /* the label that names the described object */
    struct tt_map *by_pod;                    /* pod name to sample */
    struct tt_arena *scratch;
    struct hpa_sample total;
    struct series_cost *cost; /* of this and the earlier metrics */
};

static struct hpa_proposal unknown(const char *problem)
{
    return (struct hpa_proposal){.problem = problem != NULL ? problem : "the metric is unknown"};
}

static enum hpa_sample_state state_without_value(const struct hpa_replica *replica)
{
    return replica->is_pending ? HPA_SAMPLE_UNREADY
           : replica->is_ready ? HPA_SAMPLE_SILENT
                               : HPA_SAMPLE_MISSING;
}

/* ---- resource metrics ---- */

/* Reports whether a CPU sample may include the replica's start. */
static bool is_starting(const struct hpa_replica *replica, const struct tt_metrics *metrics,
                        uint64_t now_ms)
{
    if (replica->start_ms == 0 || replica->start_ms + INITIALIZATION_MS > now_ms) {
        return !replica->is_ready ||
               metrics->wall_ms < replica->ready_change_ms + metrics->window_ms;
    }
    return !replica->is_ready && replica->start_ms + READINESS_DELAY_MS > replica->ready_change_ms;
}

/* Returns the usage of the metric's container or of the whole pod, or NULL if there is none. */
static const struct tt_resource_usage *usage_of(const struct reading *reading,
                                                const struct tt_metrics *metrics)
{
    struct tt_str container = tt_json_get_str(reading->source, "container");
    for (size_t i = 0; container.len > 0 && i < metrics->container_count; i++) {
        if (tt_str_eq_c(container, metrics->containers[i].name)) {
            return &metrics->containers[i].usage;
        }
    }
    return container.len == 0 ? &metrics->usage : NULL;
}

/* Returns the CPU usage in nanocores: the recent average, moved as far as needed to be within the
 * noise of the latest sample. A step counts at once, but the peaks of a steady load do not. */
static uint64_t denoise(const struct reading *reading, const struct hpa_replica *replica,
                        uint64_t latest, double noise)
{
    struct tt_metrics metrics;
    const struct tt_resource_usage *average =
        tt_metric_store_get(reading->run->store, &replica->id, AVERAGE_MS, &metrics)
            ? usage_of(reading, &metrics)
            : NULL;
    uint64_t band =
        noise * NOISE_BAND < (double)UINT32_MAX * 1000 ? (uint64_t)(noise * NOISE_BAND) : 0;
    if (average == NULL) {
        return latest;
    }
    return average->cpu_nanocores < latest
               ? latest - tt_u64_min(band, latest - average->cpu_nanocores)
               : latest + tt_u64_min(band, average->cpu_nanocores - latest);
}

static struct hpa_sample sample_usage(const struct reading *reading,
                                      const struct hpa_replica *replica)
{
    struct hpa_sample sample = {state_without_value(replica), 0, replica->requests[reading->index]};
    struct tt_metrics metrics;
    if (replica->is_pending ||
        !tt_metric_store_get(reading->run->store, &replica->id, 0, &metrics)) {
        return sample;
    }
    const struct tt_resource_usage *usage = usage_of(reading, &metrics);
    uint64_t fresh_ms = FRESH_MS + 2 * (uint64_t)metrics.window_ms;
    if (usage == NULL || metrics.wall_ms + fresh_ms < reading->run->pass->now_ms) {
        return sample;
    }
    bool is_cpu = tt_str_eq_c(reading->name, "cpu");
    uint64_t cpu =
        is_cpu ? denoise(reading, replica, usage->cpu_nanocores, metrics.cpu_noise_nanocores) : 0;
    tt_i128 value =
        is_cpu ? ((tt_i128)cpu + 999999) / 1000000 : (tt_i128)usage->memory_bytes * 1000;
    if (is_cpu && is_starting(replica, &metrics, reading->run->pass->now_ms)) {
        sample.state = HPA_SAMPLE_UNREADY;
    } else if (value <= HPA_VALUE_MAX) {
        sample.state = HPA_SAMPLE_KNOWN;
        sample.value = (int64_t)value;
    }
    return sample;
}

/* Reports whether the resource lets the last replica stop. A running process always uses some CPU
 * and memory, so CPU counts as idle below a tenth of its target, and memory defers to the other
 * metrics. */
static bool is_idle(const struct reading *reading, const struct hpa_proposal *proposal)
{
    const struct hpa_pass *run = reading->run;
    if (tt_json_get_i64(run->spec, "minReplicas", 1) > 0 || proposal->replicas != 1) {
        return false;
    }
    for (size_t i = 0; i < run->memory->replica_count; i++) {
        if (reading->samples[i].state != HPA_SAMPLE_KNOWN) {
            return false;
        }
    }
    return tt_str_eq_c(reading->name, "cpu")
               ? (tt_i128)proposal->utilization * 10 < reading->target.value
               : yyjson_arr_size(run->metrics) > 1;
}

/* Returns the count that the average CPU usage calls for, or `latest`, the count for the latest
 * samples, if that moves in a direction with a short stabilization window. A window keeps the most
 * extreme count, so a single brief spike or dip per window would otherwise prevent all scaling.
 * Overwrites the samples. */
static int64_t smooth(struct reading *reading, int64_t latest)
{
    const struct hpa_pass *run = reading->run;
    int64_t current = run->counts.current;
    bool smooths_up = tt_json_get_i64(run->spec, "behavior.scaleUp.stabilizationWindowSeconds",
                                      0) >= SMOOTHED_WINDOW_S;
    bool smooths_down = tt_json_get_i64(run->spec, "behavior.scaleDown.stabilizationWindowSeconds",
                                        SMOOTHED_WINDOW_S) >= SMOOTHED_WINDOW_S;
    if ((!smooths_up && latest > current) || (!smooths_down && latest < current)) {
        return latest;
    }
    struct hpa_sample *sample = reading->samples;
    for (const struct hpa_replica *at = run->memory->replicas; at != NULL;
         at = at->next, sample++) {
        struct tt_metrics metrics;
        bool is_known = sample->state == HPA_SAMPLE_KNOWN &&
                        tt_metric_store_get(run->store, &at->id, AVERAGE_MS, &metrics);
        const struct tt_resource_usage *usage = is_known ? usage_of(reading, &metrics) : NULL;
        if (usage != NULL && usage->cpu_nanocores / 1000000 < HPA_VALUE_MAX) {
            sample->value = (int64_t)(((tt_i128)usage->cpu_nanocores + 999999) / 1000000);
        }
    }
    int64_t average = hpa_propose_per_replica(&reading->target, current, reading->samples,
                                              run->memory->replica_count)
                          .replicas;
    average = average > 0 ? average : 1; /* only the latest samples can stop the last replica */
    return (!smooths_up && average > current) || (!smooths_down && average < current) ? current
                                                                                      : average;
}

static struct hpa_proposal read_resource(struct reading *reading)
{
    struct hpa_pass *run = reading->run;
    size_t count = 0;
    if (!tt_str_eq_c(reading->name, "cpu") && !tt_str_eq_c(reading->name, "memory")) {
        return unknown("only the resources cpu and memory are measured");
    }
    for (const struct hpa_replica *at = run->memory->replicas; at != NULL; at = at->next) {
        struct hpa_sample sample = sample_usage(reading, at);
        if (sample.request < 0 && reading->target.type == HPA_UTILIZATION && at->id.ns.len > 0) {
            return unknown(tt_arena_printf(run->pass->arena,
                                           "missing request for %.*s in a container of Pod %.*s",
                                           TT_STR_ARG(reading->name), TT_STR_ARG(at->id.name)));
        }
        if (sample.request < 0) { /* a member without a Node is assumed to be like the last one */
            sample.request = count > 0 ? reading->samples[count - 1].request : 0;
        }
        reading->samples[count++] = sample;
    }
    struct hpa_proposal proposal =
        hpa_propose_per_replica(&reading->target, run->counts.current, reading->samples, count);
    proposal.replicas = is_idle(reading, &proposal) ? 0 : proposal.replicas;
    bool stops = proposal.replicas == 0 && tt_json_get_i64(run->spec, "minReplicas", 1) == 0;
    if (proposal.problem == NULL && !stops && tt_str_eq_c(reading->name, "cpu")) {
        proposal.replicas = smooth(reading, proposal.replicas);
    }
    return proposal;
}

/* ---- application metrics ---- */

static bool exceeds_limit(const struct series_cost *cost)
{
    return cost->count > READ_SERIES_MAX || cost->labels_size > READ_LABELS_SIZE_MAX;
}

/* Adds a series to the sample of its pod, or to the total. An absurd series makes it negative. */
static void add_series(void *ctx, const struct tt_series *series)
{
    struct reading *reading = ctx;
    yyjson_doc *doc = NULL;
    reading->cost->count++;
    reading->cost->labels_size += series->labels.len;
    tt_arena_reset(reading->scratch);
    if (exceeds_limit(reading->cost) ||
        tt_json_read(reading->scratch, series->labels, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *labels = yyjson_doc_get_root(doc);
    struct tt_str object =
        tt_json_str_of(yyjson_obj_getn(labels, reading->label.ptr, reading->label.len));
    struct hpa_sample *sample =
        reading->by_pod != NULL ? tt_map_get(reading->by_pod, object) : &reading->total;
    if (sample == NULL || (reading->object.len > 0 && !tt_str_eq(object, reading->object)) ||
        (reading->selector != NULL && series->value > SOURCE_VALUE_FAILED &&
         !tt_label_selector_imatch(reading->selector, labels))) {
        return;
    }
    double milli = series->value * 1000;
    bool is_valid =
        sample->value >= 0 && milli >= 0 && milli <= (double)(HPA_VALUE_MAX - sample->value);
    /* A small positive value must not read as idle. */
    sample->value =
        is_valid ? sample->value + (int64_t)(milli > 0 && milli < 1 ? 1 : milli + 0.5) : -1;
    sample->state = HPA_SAMPLE_KNOWN;
}

static bool read_series(struct reading *reading)
{
    struct hpa_pass *run = reading->run;
    yyjson_val *selector = tt_json_get(reading->source, "metric.selector");
    if (selector != NULL &&
        tt_label_selector_ifrom(run->pass->arena, selector, &reading->selector, NULL) != TT_OK) {
        return false;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(4 << 10, 1 << 20);
    reading->scratch = scratch;
    return tt_metric_store_each_series(run->store, run->view.ref.ns, reading->name, add_series,
                                       reading) > 0 &&
           !exceeds_limit(reading->cost);
}

/* Returns the proposal for an application metric that has no value. */
static struct hpa_proposal no_series(const struct reading *reading)
{
    return unknown(exceeds_limit(reading->cost)
                       ? "the autoscaler's metrics read too many series; use fewer metrics or "
                         "aggregate the series"
                       : "no MetricSource in the namespace has a current value for it");
}

static struct hpa_proposal read_pods(struct reading *reading)
{
    const struct hpa_memory *memory = reading->run->memory;
    struct hpa_sample *sample = reading->samples;
    bool ok = true;
    reading->label = TT_STR("pod");
    reading->by_pod = tt_map_new(memory->replica_count + 1, NULL);
    for (const struct hpa_replica *at = memory->replicas; at != NULL; at = at->next, sample++) {
        *sample = (struct hpa_sample){.state = state_without_value(at)};
        ok = ok &&
             (at->is_pending || tt_map_set(reading->by_pod, at->id.name, sample, NULL) == TT_OK);
    }
    ok = ok && read_series(reading);
    tt_map_free(reading->by_pod);
    for (size_t i = 0; i < memory->replica_count; i++) {
        if (reading->samples[i].value < 0) {
            reading->samples[i].state = HPA_SAMPLE_SILENT;
        }
    }
    return ok ? hpa_propose_per_replica(&reading->target, reading->run->counts.current,
                                        reading->samples, memory->replica_count)
              : no_series(reading);
}

static struct hpa_proposal read_external(struct reading *reading)
{
    reading->total.state = HPA_SAMPLE_MISSING;
    return read_series(reading) && reading->total.state == HPA_SAMPLE_KNOWN
               ? hpa_propose_total(&reading->target, &reading->run->counts, reading->total.value)
               : no_series(reading);
}

/* Reads the series whose label, named like the object's kind in lower case, names the object. */
static struct hpa_proposal read_object(struct reading *reading)
{
    struct tt_str kind = tt_json_get_str(reading->source, "describedObject.kind");
    char *label = tt_arena_printf(reading->run->pass->arena, "%.*s", TT_STR_ARG(kind));
    for (char *c = label; c != NULL && *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    reading->label = tt_str_c(label);
    reading->object = tt_json_get_str(reading->source, "describedObject.name");
    return read_external(reading);
}

/* ---- all metrics ---- */

static const struct metric_type {
    const char *type, *member, *failure, *title;
    bool is_per_replica;
    struct hpa_proposal (*read)(struct reading *reading);
} types[] = {
    {"Resource", "resource", "FailedGetResourceMetric", "resource", true, read_resource},
    {"ContainerResource", "containerResource", "FailedGetContainerResourceMetric",
     "container resource", true, read_resource},
    {"Pods", "pods", "FailedGetPodsMetric", "pods metric", true, read_pods},
    {"Object", "object", "FailedGetObjectMetric", "object metric", false, read_object},
    {"External", "external", "FailedGetExternalMetric", "external metric", false, read_external},
};

static yyjson_mut_val *build_status(const struct metric_type *type, const struct reading *reading,
                                    const struct hpa_proposal *proposal)
{
    yyjson_mut_doc *doc = reading->run->object.doc;
    const struct tt_quantity quantity = {(tt_i128)proposal->value * 1000000, TT_QUANTITY_DECIMAL};
    char text[TT_QUANTITY_TEXT_SIZE];
    struct tt_str value = tt_str(text, tt_quantity_format(&quantity, text));
    yyjson_val *source = reading->source;
    yyjson_mut_val *status = TT_JSON_BUILD(
        doc, "{name: %?, metric: %?, container: %?, describedObject: %?}",
        TT_IN(yyjson_obj_get(source, "name")), TT_IN(yyjson_obj_get(source, "metric")),
        TT_IN(yyjson_obj_get(source, "container")),
        TT_IN(yyjson_obj_get(source, "describedObject")));
    yyjson_mut_val *entry = TT_JSON_BUILD(doc, "{type: %}", TT_IN(type->type));
    const char *path = reading->target.type == HPA_VALUE ? "current.value" : "current.averageValue";
    bool ok = status != NULL && entry != NULL && tt_json_set_str(doc, status, path, value) &&
              (reading->target.type != HPA_UTILIZATION ||
               tt_json_set(doc, status, "current.averageUtilization",
                           yyjson_mut_sint(doc, proposal->utilization)));
    return ok && tt_json_set(doc, entry, type->member, status) ? entry : NULL;
}

static struct hpa_proposal propose(const struct metric_type *type, struct reading *reading)
{
    struct hpa_pass *run = reading->run;
    if (!hpa_target_read(run->spec, yyjson_obj_get(reading->source, "target"), &reading->target) ||
        (reading->target.type == HPA_UTILIZATION && type->read != read_resource)) {
        return unknown("the metric has no valid target");
    }
    if (type->is_per_replica && !run->memory->has_selector) {
        return unknown("the target's scale has no valid selector");
    }
    return run->store != NULL ? type->read(reading) : unknown(NULL);
}

static const char *describe(const struct metric_type *type, const struct reading *reading)
{
    struct tt_arena *arena = reading->run->pass->arena;
    struct tt_str name = tt_utf8_head(reading->name, 253);
    if (type->read != read_resource) {
        return tt_arena_printf(arena, "%s %.*s", type->title, TT_STR_ARG(name));
    }
    return tt_arena_printf(
        arena, "%.*s %s%s", TT_STR_ARG(name), type->title,
        reading->target.type == HPA_UTILIZATION ? " utilization (percentage of request)" : "");
}

static bool measure(struct reading *reading, yyjson_val *metric, struct hpa_measurement *all)
{
    const struct metric_type *type = types;
    while (type + 1 < types + sizeof types / sizeof types[0] &&
           !tt_str_eq_c(tt_json_get_str(metric, "type"), type->type)) {
        type++;
    }
    reading->source = yyjson_obj_get(metric, type->member);
    reading->name =
        tt_json_get_str(reading->source, type->read == read_resource ? "name" : "metric.name");
    struct hpa_proposal proposal = propose(type, reading);
    const char *title = describe(type, reading);
    if (title == NULL) {
        return false;
    }
    if (proposal.problem == NULL) {
        all->has_total |= !type->is_per_replica;
        all->is_partial |= proposal.is_partial;
        all->metric = proposal.replicas > all->replicas ? title : all->metric;
        all->replicas = proposal.replicas > all->replicas ? proposal.replicas : all->replicas;
        return yyjson_mut_arr_append(all->statuses, build_status(type, reading, &proposal));
    }
    /* A target without replicas has no per-replica usage, which is not a failure. */
    if (all->failure.reason == NULL &&
        !(type->is_per_replica && reading->run->counts.current == 0)) {
        all->failure = (struct hpa_reason){
            type->failure,
            tt_arena_printf(reading->run->pass->arena,
                            "the HPA was unable to compute the replica count: failed to get %s: %s",
                            title, proposal.problem)};
    }
    return yyjson_mut_arr_append(
        all->statuses, TT_JSON_BUILD(reading->run->object.doc, "{type: %}", TT_IN(type->type)));
}

int hpa_measure(struct hpa_pass *run, struct hpa_measurement *ret_measurement, struct tt_err *err)
{
    int r = hpa_read_activators(run, err);
    if (r != TT_OK) {
        return r;
    }
    struct hpa_sample *samples =
        tt_arena_alloc(run->pass->arena, (run->memory->replica_count + 1) * sizeof *samples);
    *ret_measurement =
        (struct hpa_measurement){.replicas = -1, .statuses = yyjson_mut_arr(run->object.doc)};
    struct series_cost cost = {0};
    yyjson_val *metric;
    size_t i, count;
    yyjson_arr_foreach(run->metrics, i, count, metric)
    {
        struct reading reading = {.run = run, .index = i, .samples = samples, .cost = &cost};
        if (samples == NULL || !measure(&reading, metric, ret_measurement)) {
            return TT_TOO_LARGE(err, "the autoscaler's metrics");
        }
    }
    if (ret_measurement->replicas == 0 && !run->can_wake && !ret_measurement->has_total) {
        ret_measurement->replicas = 1; /* nothing would start the target again */
    }
    return TT_OK;
}
