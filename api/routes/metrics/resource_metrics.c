/* Serves metrics.k8s.io from the leader's metric store; a follower relays the request. Each stored
 * Pod or Node that has a recent sample yields one object with its labels. The others are absent
 * from lists and are not found. */
#include <inttypes.h>

#include "api/routes/features.h"
#include "api/routes/metrics/ingest.h"
#include "api/routes/metrics/relay.h"
#include "api/serve/selection.h"
#include "model/metrics/report.h"
#include "model/render/table.h"

#define GROUP "metrics.k8s.io"
enum { OBJECT_SIZE_MAX = 4 << 20, LIST_SIZE_MAX = 60 << 20 };

static void write_usage(struct tt_buf *out, const struct tt_resource_usage *usage)
{
    tt_buf_printf(out, "\"usage\":{\"cpu\":\"%" PRIu64 "n\",\"memory\":\"%" PRIu64 "Ki\"}",
                  usage->cpu_nanocores, (usage->memory_bytes + 1023) / 1024);
}

static void write_metadata(struct tt_buf *out, yyjson_val *object, const struct tt_metrics *metrics)
{
    static const char *const copied[] = {"name", "namespace", "creationTimestamp", "labels"};
    tt_buf_c(out, "\"metadata\":{");
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++) {
        yyjson_val *value = yyjson_obj_get(yyjson_obj_get(object, "metadata"), copied[i]);
        if (value != NULL || i == 0) {
            tt_buf_printf(out, "%s\"%s\":", i > 0 ? "," : "", copied[i]);
            tt_json_write(out, value);
        }
    }
    if (metrics->has_network) {
        tt_buf_printf(out,
                      ",\"annotations\":{\"" TT_METRICS_RX_ANNOTATION "\":\"%" PRIu64
                      "\",\"" TT_METRICS_TX_ANNOTATION "\":\"%" PRIu64 "\"}",
                      metrics->rx_bytes_per_s, metrics->tx_bytes_per_s);
    }
    tt_buf_char(out, '}');
}

static void write_object(struct tt_buf *out, yyjson_val *object, const struct tt_metrics *metrics)
{
    char time[TT_TIME_TEXT_SIZE];
    bool is_node = metrics->container_count == 0;
    (void)tt_time_format(metrics->wall_ms, time);
    tt_buf_printf(out, "{\"kind\":\"%sMetrics\",\"apiVersion\":\"" GROUP "/v1beta1\",",
                  is_node ? "Node" : "Pod");
    write_metadata(out, object, metrics);
    tt_buf_printf(out, ",\"timestamp\":\"%s\",\"window\":\"%" PRIu32 "ms\",", time,
                  metrics->window_ms);
    if (is_node) {
        write_usage(out, &metrics->usage);
    }
    for (size_t i = 0; i < metrics->container_count; i++) {
        tt_buf_c(out, i == 0 ? "\"containers\":[{\"name\":" : "},{\"name\":");
        tt_json_quote(out, tt_str_c(metrics->containers[i].name));
        tt_buf_char(out, ',');
        write_usage(out, &metrics->containers[i].usage);
    }
    tt_buf_c(out, is_node ? "}" : "}]}");
}

/* Replaces `out` with the metrics of a stored Pod or Node. Returns false if they are unknown or the
 * request's selectors exclude them. */
static bool render(struct api_request *rq, const struct tt_item *item, struct tt_buf *out)
{
    struct tt_metric_store *store = rq->worker->api->config.metric_store;
    struct tt_object_ref ref;
    struct tt_metrics metrics;
    yyjson_doc *doc = NULL;
    tt_arena_reset(rq->worker->scratch);
    /* The lookup by name alone avoids parsing pods that do not run, of which there can be many. */
    if (store == NULL || item == NULL || !tt_key_parse(item->key, &ref) ||
        !tt_metric_store_get(store, &(struct tt_metrics_target){ref.ns, ref.name, TT_STR("")}, 0,
                             &metrics) ||
        tt_json_read(rq->worker->scratch, item->value.bytes, &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *object = yyjson_doc_get_root(doc);
    const struct tt_metrics_target target = {
        ref.ns, ref.name, ref.ns.len > 0 ? tt_json_get_str(object, "metadata.uid") : TT_STR("")};
    struct tt_str phase = tt_json_get_str(object, "status.phase");
    if ((rq->labels != NULL && !api_selectors_match(rq, object)) ||
        tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed") ||
        !tt_metric_store_get(store, &target, 0, &metrics)) {
        return false;
    }
    tt_buf_reset(out);
    write_object(out, object, &metrics);
    return tt_buf_ok(out);
}

/* Returns the offset of the first member of a rendered object's metadata. */
static uint32_t splice_of(struct tt_str text)
{
    const struct tt_str opening = TT_STR("\"metadata\":{");
    return (uint32_t)((size_t)tt_str_find_str(text, opening) + opening.len);
}

static struct tt_object_ref core_ref(const struct api_request *rq)
{
    return (struct tt_object_ref){TT_STR(""), rq->path.resource, rq->path.ns, rq->path.name};
}

static int get_local(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_object_ref ref = core_ref(rq);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, OBJECT_SIZE_MAX);
    int r = tt_key_object(&text, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    if (!render(rq, tt_version_get(version, tt_buf_view(&text)), &text)) {
        return api_not_found(rq, rq->path.name, err);
    }
    const struct api_view view = {
        .text = tt_str(tt_arena_strndup(rq->arena, text.ptr, text.len), text.len),
        .splice = splice_of(tt_buf_view(&text))};
    return view.text.ptr != NULL ? api_respond_object(rq, 200, &view, err) : api_no_memory(err);
}

static int write_items(struct api_request *rq, struct tt_scan *scan, struct tt_buf *list,
                       struct tt_err *err)
{
    struct tt_table_style style = {rq->kind, TT_INCLUDE_METADATA,
                                   tt_clock_wall_ms(rq->worker->api->config.clock)};
    (void)tt_table_include_parse(rq->query.include_object, &style.include);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, OBJECT_SIZE_MAX);
    struct tt_table_row row = {.first = true};
    int r = TT_OK;
    for (const struct tt_item *item;
         r == TT_OK && tt_buf_ok(list) && (item = tt_scan_next(scan));) {
        if (!render(rq, item, &text)) {
            continue;
        }
        row.stored = tt_buf_view(&text);
        row.splice = splice_of(row.stored);
        tt_buf_c(list, row.first || rq->format == API_FORMAT_TABLE ? "" : ",");
        if (rq->format == API_FORMAT_TABLE) {
            r = tt_table_row(list, rq->worker->scratch, &style, &row, err);
        } else if (rq->format == API_FORMAT_METADATA) {
            r = tt_object_write_metadata(list, rq->worker->scratch, &row, err);
        } else {
            tt_buf_str(list, row.stored);
        }
        row.first = false;
    }
    return r;
}

static int list_local(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_object_ref ref = core_ref(rq);
    TT_AUTO_BUF struct tt_buf from, to, list;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&list, LIST_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    TT_AUTO(tt_scan) scan = NULL;
    r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    if (r != TT_OK) {
        return r;
    }
    if (rq->format == API_FORMAT_TABLE) {
        tt_table_begin(&list, rq->kind,
                       &(const struct tt_table_list_meta){.is_beta = rq->is_beta_table}, true);
    } else {
        bool is_metadata = rq->format == API_FORMAT_METADATA;
        const char *kind = rq->kind->namespaced ? "PodMetrics" : "NodeMetrics";
        tt_buf_printf(&list,
                      "{\"kind\":\"%sList\",\"apiVersion\":\"%s\",\"metadata\":{},\"items\":[",
                      is_metadata ? "PartialObjectMetadata" : kind,
                      is_metadata ? "meta.k8s.io/v1" : GROUP "/v1beta1");
    }
    r = write_items(rq, scan, &list, err);
    tt_buf_c(&list, "]}");
    if (r == TT_OK && !tt_buf_ok(&list)) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the list of metrics is too large; select a namespace or labels");
    }
    if (r == TT_OK) {
        api_respond_json(rq, 200, tt_buf_view(&list));
    }
    return r;
}

static int read_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    bool is_relayed = false;
    int r = api_relay_to_leader(rq, &is_relayed, err);
    if (r != TT_OK || is_relayed) {
        return r;
    }
    return rq->verb == TT_VERB_GET ? get_local(rq, version, err) : list_local(rq, version, err);
}

static int handle_read(struct api_request *rq, struct tt_err *err)
{
    int r = api_relay_charge_caller(rq, err);
    if (r == TT_OK) {
        api_barrier(rq, read_from);
    }
    return r;
}

static const struct api_route routes[] = {
    {TT_METRICS_REPORT_PATH "*", TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, api_metrics_ingest},
};
static const struct api_operation operations[] = {
    {TT_VERB_GET, NULL, GROUP, handle_read},
    {TT_VERB_LIST, NULL, GROUP, handle_read},
};
const struct api_feature api_metrics_feature = {.name = "resource metrics",
                                                API_ROUTES(routes),
                                                API_OPERATIONS(operations),
                                                .open = api_relay_open,
                                                .tick = api_relay_tick,
                                                .close = api_relay_close,
                                                .free = tt_free};
