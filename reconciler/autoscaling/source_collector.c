/* Runs collections: request, parse, convert counters to rates, publish. A failed collection removes
 * the source's series. A pod that fails gets the value SOURCE_VALUE_FAILED. */
#include "reconciler/autoscaling/source_collector.h"

#include "base/hash.h"
#include "base/map.h"
#include "base/siphash.h"
#include "reconciler/autoscaling/source_pacer.h"

enum {
    ARENA_MAX = 8 << 20,
    RESPONSE_SIZE_MAX = 2 << 20,
    TIMEOUT_MS = 3000,   /* of one request */
    DEADLINE_MS = 10000, /* after which a collection starts no further request */
    RETRY_MS = 100,      /* of a call that a shared limit has rejected */
    HTTP_OK = 200,
};

struct collector {
    struct tt_metric_store *store;
    struct tt_webhook_caller *pods;
    size_t responses_size_max;
    struct tt_loop *loop; /* owned; NULL: not started */
    /* These belong to the loop. */
    struct tt_web_client *client;
    struct source_pacer *pacer; /* NULL once stopping */
    struct tt_list calling;     /* collections with a web call */
    struct tt_list retrying;    /* collections with rejected calls */
    struct tt_timer retrier, closer;
    bool is_stopping;
};

struct collection *collection_new(void)
{
    struct collection *collection = TT_NEW(struct collection);
    collection->series.arena = tt_arena_new(256, ARENA_MAX);
    tt_arena_hold_secret(collection->series.arena);
    tt_err_init(&collection->failure);
    atomic_init(&collection->refs, 1);
    return collection;
}

void collection_unref(struct collection *collection)
{
    while (collection != NULL && atomic_fetch_sub(&collection->refs, 1) == 1) {
        struct collection *previous = collection->previous;
        tt_arena_free(collection->series.arena);
        tt_crash_context_unref(collection->crash_context);
        tt_free(collection);
        collection = previous;
    }
}

struct collection *collection_copy_counters(const struct collection *done)
{
    struct collection *copy = collection_new();
    struct series_list *list = &copy->series;
    copy->started_ms = done->started_ms;
    list->items = tt_arena_alloc(list->arena, (done->series.count + 1) * sizeof *list->items);
    for (; list->items != NULL && list->count < done->series.count; list->count++) {
        const struct tt_series *series = &done->series.items[list->count];
        const char *labels = tt_arena_strndup(list->arena, series->labels.ptr, series->labels.len);
        if (labels == NULL) {
            break; /* the remaining series get no rate */
        }
        list->items[list->count] = (struct tt_series){.labels = tt_str(labels, series->labels.len),
                                                      .value = series->value};
    }
    return copy;
}

static void record_failure(struct collection *collection, struct tt_str pod, int code,
                           struct tt_str why)
{
    if (!collection->has_failed) {
        collection->has_failed = true;
        TT_IGNORE(TT_FAIL(&collection->failure, code, "%s%.*s%s%.*s", pod.len > 0 ? "pod " : "",
                          TT_STR_ARG(pod), pod.len > 0 ? ": " : "", TT_STR_ARG(why)));
    }
}

/* Replaces counters with their increase per second. A new or reset counter has no rate yet. */
static void convert_to_rates(const struct collection *collection, struct tt_series *series)
{
    const struct collection *previous = collection->previous;
    struct tt_map *before = tt_map_new(SOURCE_SERIES_MAX, NULL);
    for (size_t i = 0; previous != NULL && i < previous->series.count; i++) {
        struct tt_series *old = &previous->series.items[i];
        TT_IGNORE(tt_map_set(before, old->labels, old, NULL)); /* the map has room for all */
    }
    for (size_t i = 0; i < collection->series.count; i++) {
        const struct tt_series *old = tt_map_get(before, series[i].labels);
        bool has_rate = previous != NULL && old != NULL && old->value >= 0 &&
                        series[i].value >= old->value &&
                        collection->started_ms > previous->started_ms;
        series[i].value = has_rate ? (series[i].value - old->value) * 1000 /
                                         (double)(collection->started_ms - previous->started_ms)
                          : series[i].value < 0 ? series[i].value
                                                : -1;
    }
    tt_map_free(before);
}

static void finish(struct collection *collection)
{
    size_t count = collection->series.count;
    TT_AUTO_FREE struct tt_series *series = tt_xcalloc(count + 1, sizeof *series);
    struct tt_err err;
    tt_err_init(&err);
    for (size_t i = 0; i < count; i++) {
        series[i] = collection->series.items[i];
    }
    if (collection->is_rate) {
        convert_to_rates(collection, series);
    }
    const struct tt_series_batch batch = {collection->ns, collection->source, series, count,
                                          collection->ttl_ms};
    int r = atomic_load(&collection->is_abandoned)
                ? TT_OK
                : tt_metric_store_put_series(collection->collector->store, &batch, &err);
    if (r != TT_OK) {
        record_failure(collection, TT_STR(""), r, tt_str_c(tt_err_cause(&err)));
    }
    collection->published_count = r == TT_OK ? count : 0;
    collection_unref(TT_TAKE(collection->previous));
    atomic_store(&collection->is_done, true);
    collection_unref(collection);
}

/* Adds the series of one response, or records the failure `text` unless `code` is TT_OK. */
static void receive(struct collection *collection, struct tt_str pod, int code, struct tt_str text)
{
    struct series_list *series = &collection->series;
    size_t before = series->count;
    struct tt_err err;
    tt_err_init(&err);
    if (code == TT_OK) {
        code = collection->is_query ? series_parse_query(series, text, &err)
               : collection->value_path
                   ? series_parse_json(series, text, collection->value_path, &err)
                   : series_parse_text(series, text, collection->family, pod, &err);
        text = tt_str_c(tt_err_cause(&err));
    }
    if (code == TT_OK) {
        return;
    }
    record_failure(collection, pod, code, text);
    series->count = before;
    TT_AUTO_FREE char *labels = tt_xasprintf("{\"pod\":\"%.*s\"}", TT_STR_ARG(pod));
    if (pod.len > 0 && series_add(series, tt_str_c(labels), SOURCE_VALUE_FAILED, NULL) != TT_OK &&
        before > 0) {
        series->items[before - 1].value = SOURCE_VALUE_FAILED;
    }
}

/* Handles a response within the share of the collection's namespace. */
static void submit(const struct source_response *response)
{
    const struct collection *collection = response->ctx;
    if (collection->collector->pacer != NULL) {
        source_pacer_submit(collection->collector->pacer, collection->ns, response);
    } else {
        response->handle(response);
    }
}

/* ---- URLs ---- */

static void handle_web(const struct source_response *response)
{
    struct collection *collection = response->ctx;
    TT_CRASH_SCOPE(collection->crash_context);
    receive(collection, response->pod, response->code, response->text);
    finish(collection);
}

static void web_done(void *ctx, const struct tt_web_result *end)
{
    struct collection *collection = ctx;
    TT_AUTO_FREE char *status = tt_xasprintf("the response has the status %u", end->status);
    tt_list_remove(&collection->link);
    int code = end->code != TT_OK || end->status == HTTP_OK ? end->code : TT_EPROTO;
    struct tt_str why = tt_str_c(end->code != TT_OK ? end->message : status);
    submit(&(struct source_response){handle_web, collection, TT_STR(""), code,
                                     code == TT_OK ? end->body : why, end->body.len});
}

static void call_url(struct collection *collection)
{
    struct collector *collector = collection->collector;
    const struct tt_web_limits limits = {.responses_size_max = collector->responses_size_max,
                                         .calls_max = 2 * SOURCE_COLLECTIONS_MAX};
    struct tt_web_request request = collection->web;
    struct tt_err err;
    tt_err_init(&err);
    if (collector->client == NULL) {
        collector->client = tt_web_client_new(collector->loop, &limits);
    }
    request.method = TT_STR("GET");
    request.tenant = collection->ns;
    request.timeout_ms = TIMEOUT_MS;
    request.response_size_max = RESPONSE_SIZE_MAX;
    request.done = web_done;
    request.ctx = collection;
    int r = tt_web_start(collector->client, &request, &collection->call, &err);
    if (r == TT_OK) {
        tt_list_push_back(&collector->calling, &collection->link);
    } else {
        record_failure(collection, TT_STR(""), r, tt_str_c(tt_err_cause(&err)));
        finish(collection);
    }
}

/* ---- pods and Services ---- */

static void call_pod(struct collection *collection, struct tt_str pod,
                     void (*done)(struct tt_webhook_call *call))
{
    struct collector *collector = collection->collector;
    if (collector->pods == NULL || collector->is_stopping ||
        atomic_load(&collection->is_abandoned) ||
        tt_loop_now_ms(collector->loop) - collection->started_ms > DEADLINE_MS) {
        receive(collection, pod, TT_ETIMEOUT, TT_STR("the collection has timed out"));
        return;
    }
    struct tt_webhook_call *call = tt_webhook_call_new();
    call->endpoint = (struct tt_webhook_endpoint){.ns = collection->ns,
                                                  .service = collection->service,
                                                  .pod = pod,
                                                  .port = collection->port,
                                                  .path = collection->path,
                                                  .is_scrape = true};
    call->timeout_ms = TIMEOUT_MS;
    call->reply = tt_loop_mailbox(collector->loop);
    call->done = done;
    call->ctx = collection;
    /* All scrapes count as one webhook, so they leave room for admission. */
    call->webhook_id = TT_FNV_OFFSET_BASIS;
    call->ns_hash = tt_keyed_hash(collection->ns);
    int r = collector->pods->call(collector->pods, call);
    if (r == TT_OK) {
        collection->in_flight++;
    } else {
        tt_webhook_call_free(call);
        receive(collection, pod, r, TT_STR("too many requests are in flight"));
    }
}

static void call_more_pods(struct collection *collection,
                           void (*done)(struct tt_webhook_call *call))
{
    while (collection->pods != NULL && collection->in_flight < SOURCE_PODS_AT_ONCE) {
        struct tt_str name = collection->pods->name;
        collection->pods = collection->pods->next;
        call_pod(collection, name, done);
    }
    if (collection->in_flight == 0) {
        finish(collection);
    }
}

static void pod_done(struct tt_webhook_call *call);

static void handle_pod(const struct source_response *response)
{
    struct collection *collection = response->ctx;
    TT_CRASH_SCOPE(collection->crash_context);
    receive(collection, response->pod, response->code, response->text);
    collection->in_flight--;
    call_more_pods(collection, pod_done);
}

/* Schedules another call of a pod. The collection must not fail, because the slow pods of another
 * namespace can hold most of the concurrent calls. */
static void retry_later(struct collection *collection, struct tt_str pod)
{
    struct collector *collector = collection->collector;
    if (tt_list_empty(&collector->retrying)) {
        tt_timer_start(&collector->retrier, RETRY_MS, 0);
    }
    if (collection->rejected_count == 0) {
        tt_list_push_back(&collector->retrying, &collection->link);
    }
    collection->rejected[collection->rejected_count++] = pod;
}

static void retry_calls(struct tt_timer *timer)
{
    struct collector *collector = TT_CONTAINER_OF(timer, struct collector, retrier);
    while (!tt_list_empty(&collector->retrying)) {
        struct collection *collection =
            TT_CONTAINER_OF(tt_list_pop_front(&collector->retrying), struct collection, link);
        TT_CRASH_SCOPE(collection->crash_context);
        while (collection->rejected_count > 0) {
            collection->in_flight--;
            call_pod(collection, collection->rejected[--collection->rejected_count], pod_done);
        }
        call_more_pods(collection, pod_done);
    }
}

static void pod_done(struct tt_webhook_call *call)
{
    struct collection *collection = call->ctx;
    bool is_rejected = call->code == TT_EBUSY && call->message[0] == '\0';
    const char *why = is_rejected ? "too many requests are in flight" : call->message;
    if (is_rejected && !collection->collector->is_stopping) {
        retry_later(collection, call->endpoint.pod);
    } else {
        submit(&(struct source_response){handle_pod, collection, call->endpoint.pod, call->code,
                                         call->code == TT_OK ? call->response : tt_str_c(why),
                                         call->received_size});
    }
    tt_webhook_call_free(call);
}

/* ---- the thread ---- */

static void begin(struct tt_msg *msg)
{
    struct collection *collection = TT_CONTAINER_OF(msg, struct collection, msg);
    TT_CRASH_SCOPE(collection->crash_context);
    collection->started_ms = tt_loop_now_ms(collection->collector->loop);
    if (collection->web.url.len > 0 && !collection->collector->is_stopping) {
        call_url(collection);
        return;
    }
    if (collection->service.len > 0) {
        call_pod(collection, TT_STR(""), pod_done);
    }
    call_more_pods(collection, pod_done);
}

static void close_when_idle(struct tt_timer *timer)
{
    struct collector *collector = TT_CONTAINER_OF(timer, struct collector, closer);
    if (tt_list_empty(&collector->calling)) {
        tt_web_client_close(collector->client);
        tt_timer_close(timer, NULL);
    }
}

static void starting(void *ctx)
{
    struct collector *collector = ctx;
    collector->pacer = source_pacer_new(collector->loop, collector->responses_size_max);
    tt_timer_init(&collector->retrier, collector->loop, retry_calls);
}

static void stopping(void *ctx)
{
    struct collector *collector = ctx;
    collector->is_stopping = true;
    source_pacer_close(TT_TAKE(collector->pacer));
    retry_calls(&collector->retrier);
    tt_timer_close(&collector->retrier, NULL);
    for (struct tt_list *at = collector->calling.next; at != &collector->calling; at = at->next) {
        tt_web_cancel(TT_CONTAINER_OF(at, struct collection, link)->call);
    }
    tt_timer_init(&collector->closer, collector->loop, close_when_idle);
    tt_timer_start(&collector->closer, 0, 1);
}

struct collector *collector_new(const struct tt_domain_env *env)
{
    struct collector *collector = TT_NEW(struct collector);
    collector->store = env->metrics;
    collector->pods = env->webhooks;
    collector->responses_size_max =
        tt_domain_budget(env, (size_t)SOURCE_COLLECTIONS_MAX * RESPONSE_SIZE_MAX);
    tt_list_init(&collector->calling);
    tt_list_init(&collector->retrying);
    return collector;
}

void collector_free(struct collector *collector)
{
    tt_loop_free(collector->loop);
    tt_free(collector);
}

int collector_start(struct collector *collector, struct collection *collection, struct tt_err *err)
{
    const struct tt_loop_config config = {.name = "metric-sources",
                                          .mailbox_max = 4096,
                                          .on_start = starting,
                                          .on_stop = stopping,
                                          .ctx = collector,
                                          .stall_ms_max = 200};
    if (collector->loop == NULL) {
        collector->loop = tt_loop_new(&config, err);
        int started = collector->loop != NULL ? tt_loop_start(collector->loop, err) : TT_EINTERNAL;
        if (started != TT_OK) {
            tt_loop_free(TT_TAKE(collector->loop));
            return TT_WRAP(err, started, "start the collector's thread");
        }
    }
    collection->collector = collector;
    collection->crash_context = tt_crash_capture();
    collection->msg.run = begin;
    atomic_fetch_add(&collection->refs, 1);
    int r = tt_loop_post(collector->loop, &collection->msg);
    if (r != TT_OK) {
        atomic_fetch_sub(&collection->refs, 1);
        return TT_FAIL(err, r, "too many collections are waiting");
    }
    return TT_OK;
}
