/* The MetricSource controller starts a collection at each source's interval, with the permissions
 * of the source's author, and reports in the Ready condition whether the last one succeeded. Values
 * go only to the leader's metric store, so the status changes only when that outcome does. A source
 * that fails has no series, which autoscalers treat as unknown. See ADR 0378. */
#include "base/egress.h"
#include "base/map.h"
#include "base/share.h"
#include "lib/curl/url.h"
#include "model/cost/scaling.h"
#include "model/kinds/workflow/workflow.h"
#include "model/object/selector.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/autoscaling/source_collector.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/deputy.h"

#define WORKFLOW_GROUP "workflow.tutti.dev"

enum {
    SOURCES_MAX = 1 << 17,
    COUNTERS_SIZE_MAX = 64 << 20, /* that all sources keep between collections */
    POLL_MS = 100,                /* while a collection runs or waits for its turn */
    STATUS_WRITE_MS = 10000,      /* least time between status writes for the same generation */
    TTL_MARGIN_MS = 3000,
    URL_SIZE_MAX = 16 << 10,
    CA_SIZE_MAX = 64 << 10,
};

struct source {
    uint64_t create_revision;
    int64_t generation;
    uint64_t due_ms, status_ms;     /* monotonic */
    struct collection *last;        /* referenced; NULL: none */
    struct tt_share *share;         /* held while `last` runs */
    struct tt_share *slot;          /* one of the sources of its namespace */
    struct tt_share_claim counters; /* the bytes of `last` once it has ended */
    uint64_t secret_revision;       /* of the Secret whose use is in the audit log */
};
struct source_controller {
    struct tt_controller base; /* first member */
    struct tt_metric_store *store;
    const char *egress_hosts;
    struct collector *collector;
    struct tt_share_pool *shares;
    struct tt_share_pool *slots;    /* the entries of `sources` */
    struct tt_share_pool *counters; /* the bytes that they keep */
    struct tt_map *sources;         /* struct source by key */
    struct tt_rbac *rbac;
};
struct source_pass {
    struct source_controller *self;
    struct tt_pass *pass;
    const struct tt_view *view;
    yyjson_val *spec;
    struct source *source;
    struct tt_identity identity;
    struct collection *collection; /* being prepared */
    const struct tt_label_selector *selector;
    struct tt_str work; /* the value that identifies the counted Tasks or Executions */
    size_t count;       /* of those, or of pods */
};

static void free_source(void *value)
{
    struct source *source = value;
    if (source->last != NULL) {
        atomic_store(&source->last->is_abandoned, true);
    }
    collection_unref(source->last);
    tt_share_release(source->share);
    tt_share_release(source->slot);
    tt_share_unclaim(&source->counters);
    tt_free(source);
}

/* Copies text into the collection, whose arena is larger than any source or Secret. */
static struct tt_str keep(const struct source_pass *run, struct tt_str text)
{
    const char *copy =
        tt_arena_strndup(run->collection->series.arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Checks that the author may use `verb` on `resource`, which may name a subresource. */
static int authorize(struct source_pass *run, const char *verb, const char *group,
                     const char *resource, struct tt_str name, struct tt_err *err)
{
    struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                      .group = tt_str_c(group),
                                      .subresource = tt_str_c(resource),
                                      .ns = run->view->ref.ns,
                                      .name = name};
    (void)tt_str_cut(&request.subresource, '/', &request.resource);
    return !run->identity.is_restricted || tt_admission_allows(&run->identity.admission, &request)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "cannot %s %s%s%.*s", verb, resource,
                         name.len > 0 ? " " : "", TT_STR_ARG(name));
}

static int publish(const struct source_pass *run, const struct tt_series *series, size_t count,
                   struct tt_err *err)
{
    const struct tt_series_batch batch = {run->view->ref.ns, run->view->ref.name, series, count,
                                          run->collection != NULL ? run->collection->ttl_ms : 0};
    return tt_metric_store_put_series(run->self->store, &batch, err);
}

/* ---- workflow backlog ---- */

static int count_work(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct source_pass *run = ctx;
    struct tt_str phase = tt_view_str(view, "status.phase");
    const char *path =
        tt_str_eq_c(view->ref.resource, "tasks") ? "spec.resource" : "spec.stateMachine";
    (void)err; /* cannot fail */
    run->count += tt_str_eq(tt_view_str(view, path), run->work) &&
                  (phase.len == 0 || tt_str_eq_c(phase, "Running"));
    return TT_OK;
}

static int collect_backlog(struct source_pass *run, yyjson_val *workflow, struct tt_err *err)
{
    bool is_activity = tt_json_get_str(workflow, "activity").len > 0;
    const char *counted = is_activity ? "tasks" : "executions";
    struct tt_object_ref ref = {
        TT_STR(WORKFLOW_GROUP), tt_str_c(is_activity ? "activities" : "statemachines"),
        run->view->ref.ns, tt_json_get_str(workflow, is_activity ? "activity" : "stateMachine")};
    struct tt_view owner = {.item = NULL};
    int r = authorize(run, "list", WORKFLOW_GROUP, counted, TT_STR(""), err);
    if (r == TT_OK) {
        r = tt_pass_get(run->pass, &ref, &owner, err);
    }
    if (r != TT_OK || owner.root == NULL) {
        return r != TT_OK ? r
                          : TT_FAIL(err, TT_ENOTFOUND, "%.*s \"%.*s\" not found",
                                    TT_STR_ARG(ref.resource), TT_STR_ARG(ref.name));
    }
    run->work = !is_activity
                    ? ref.name
                    : tt_str_c(tt_arena_printf(run->pass->arena, TT_ARN_PREFIX "activity:%.*s",
                                               TT_STR_ARG(tt_workflow_title(owner.root))));
    ref.resource = tt_str_c(counted);
    ref.name = TT_STR("");
    const struct tt_pass_search search = {&ref, is_activity ? run->work : TT_STR("\"Running\""),
                                          count_work, run};
    r = tt_pass_search(run->pass, &search, err);
    const struct tt_series series = {run->collection->series.name, TT_STR("{}"),
                                     (double)run->count};
    return r != TT_OK ? r : publish(run, &series, 1, err);
}

/* ---- requests ---- */

static int add_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct source_pass *run = ctx;
    if (!tt_label_selector_imatch(run->selector, tt_json_get(pod->root, "metadata.labels")) ||
        tt_view_is_deleting(pod) || !tt_view_condition_true(pod, "Ready", NULL)) {
        return TT_OK;
    }
    struct source_pod *entry = tt_arena_alloc(run->collection->series.arena, sizeof *entry);
    if (entry == NULL || ++run->count > SOURCE_SERIES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "the selector matches more than %d pods",
                       SOURCE_SERIES_MAX);
    }
    *entry = (struct source_pod){run->collection->pods, keep(run, pod->ref.name)};
    run->collection->pods = entry;
    return TT_OK;
}

static int prepare_pods(struct source_pass *run, yyjson_val *pods, struct tt_err *err)
{
    const struct tt_object_ref all = {.resource = TT_STR("pods"), .ns = run->view->ref.ns};
    run->collection->port = (uint16_t)tt_json_get_i64(pods, "port", 0);
    run->collection->path = keep(run, tt_json_get_str(pods, "path"));
    int r = authorize(run, "get", "", "pods/proxy", TT_STR(""), err);
    if (r == TT_OK) {
        r = tt_label_selector_ifrom(run->pass->arena, yyjson_obj_get(pods, "selector"),
                                    &run->selector, err);
    }
    return r != TT_OK ? r : tt_pass_each(run->pass, &all, add_pod, run, err);
}

static struct tt_str secret_value(const struct source_pass *run, const struct tt_view *secret,
                                  const char *key)
{
    struct tt_str text = tt_json_str_of(yyjson_obj_get(yyjson_obj_get(secret->root, "data"), key));
    char *bytes = tt_arena_alloc(run->collection->series.arena, text.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(text, bytes, text.len + 1) : -1;
    return size > 0 ? tt_str(bytes, (size_t)size) : TT_STR("");
}

/* Returns TT_OK once the audit log has the source's use of this revision of `secret`. Until then,
 * writes a status, which commits the record, and returns TT_EPENDING. */
static int record_use(struct source_pass *run, const struct tt_view *secret, struct tt_err *err)
{
    struct tt_pass *pass = run->pass;
    if (secret->item == NULL || secret->item->mod_revision == run->source->secret_revision) {
        return TT_OK;
    }
    const char *message =
        tt_arena_printf(pass->arena, "generation %lld uses the Secret %.*s at revision %llu",
                        (long long)run->source->generation, TT_STR_ARG(secret->ref.name),
                        (unsigned long long)secret->item->mod_revision);
    if (message == NULL) {
        return TT_TOO_LARGE(err, "the status");
    }
    if (tt_str_eq_c(tt_json_get_str(tt_view_condition(run->view, "Ready"), "message"), message)) {
        run->source->secret_revision = secret->item->mod_revision;
        return TT_OK;
    }
    const struct tt_condition ready = {"Ready", "Unknown", "Collecting", tt_str_c(message)};
    struct tt_object object;
    tt_pass_audit_secret(pass, secret->ref.ns, secret->ref.name,
                         run->identity.deputy->subject.user);
    int r = tt_pass_edit_status(pass, run->view, &object, err);
    if (r == TT_OK) {
        r = tt_pass_set_condition(pass, run->view, &object, &ready)
                ? tt_pass_put_status(pass, run->view, &object, err)
                : TT_TOO_LARGE(err, "the status");
    }
    return r == TT_OK ? TT_EPENDING : r;
}

static int load_credentials(struct source_pass *run, struct tt_str name, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), run->view->ref.ns, name};
    struct tt_web_request *web = &run->collection->web;
    struct tt_view secret = {.item = NULL};
    int r = authorize(run, "get", "", "secrets", name, err);
    if (r == TT_OK) {
        r = tt_pass_get(run->pass, &ref, &secret, err);
    }
    if (r == TT_OK) {
        r = record_use(run, &secret, err);
    }
    if (r != TT_OK) {
        return r;
    }
    web->ca_pem = secret_value(run, &secret, "ca.crt");
    web->user = secret_value(run, &secret, "username");
    web->secret = secret_value(run, &secret, web->user.len > 0 ? "password" : "token");
    web->auth = web->user.len > 0     ? TT_WEB_AUTH_BASIC
                : web->secret.len > 0 ? TT_WEB_AUTH_BEARER
                                      : TT_WEB_AUTH_NONE;
    return (web->auth != TT_WEB_AUTH_NONE || web->ca_pem.len > 0) && web->ca_pem.len <= CA_SIZE_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ENOTFOUND,
                         "cannot find a Secret %.*s with token, username and password, or a ca.crt "
                         "of at most 64 KiB",
                         TT_STR_ARG(name));
}

/* Prepares the request of a `prometheus` or `http` source. */
static int prepare_endpoint(struct source_pass *run, yyjson_val *endpoint, struct tt_err *err)
{
    struct collection *collection = run->collection;
    struct tt_str url = tt_json_get_str(endpoint, "url"),
                  query = tt_json_get_str(endpoint, "query");
    struct tt_str base = url.len > 0 ? url : tt_json_get_str(endpoint, "service.path");
    struct tt_str value_path = tt_json_get_str(endpoint, "valuePath");
    struct tt_str secret = tt_json_get_str(endpoint, "secretRef.name");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, URL_SIZE_MAX);
    collection->is_query = query.len > 0;
    collection->value_path = value_path.len > 0 ? keep(run, value_path).ptr : NULL;
    tt_buf_str(&text, tt_str_head(base, base.len - (collection->is_query &&
                                                    tt_str_ends(base, TT_STR("/")))));
    if (collection->is_query) {
        tt_buf_c(&text, "/api/v1/query?query=");
        url_escape(&text, query);
    }
    if (!tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the URL with its query exceeds 16 KiB");
    }
    if (url.len == 0) {
        collection->service = keep(run, tt_json_get_str(endpoint, "service.name"));
        collection->port = (uint16_t)tt_json_get_i64(endpoint, "service.port", 0);
        collection->path = keep(run, tt_buf_view(&text));
        return authorize(run, "get", "", "services/proxy", collection->service, err);
    }
    collection->web.url = keep(run, tt_buf_view(&text));
    collection->web.allows_plain = tt_egress_is_plain(url);
    if (!tt_egress_allows(collection->web.url, run->self->egress_hosts)) {
        return TT_FAIL(
            err, TT_EINVALID,
            "calls to %s%.*s are not allowed: add the host to the servers' --egress option",
            tt_egress_is_plain(url) ? "http://" : "https://", TT_STR_ARG(tt_egress_host(url)));
    }
    return secret.len > 0 ? load_credentials(run, secret, err) : TT_OK;
}

/* Starts a collection, or completes it at once for a workflow backlog. */
static int collect(struct source_pass *run, uint64_t interval_ms, struct tt_err *err)
{
    struct collection *collection = run->collection;
    yyjson_val *workflow = yyjson_obj_get(run->spec, "workflow"),
               *pods = yyjson_obj_get(run->spec, "pods");
    yyjson_val *query = yyjson_obj_get(run->spec, "prometheus");
    struct tt_str metric = tt_json_get_str(run->spec, "metric");
    struct tt_str family = tt_json_get_str(run->spec, pods != NULL ? "pods.series" : "http.series");
    collection->ns = keep(run, run->view->ref.ns);
    collection->source = keep(run, run->view->ref.name);
    collection->series.name = metric.len > 0 ? keep(run, metric) : collection->source;
    collection->family = family.len > 0 ? keep(run, family) : collection->series.name;
    collection->ttl_ms = (uint32_t)(2 * interval_ms + TTL_MARGIN_MS);
    collection->is_rate = yyjson_is_true(yyjson_obj_get(run->spec, "rate"));
    int r = tt_pass_identity(run->pass, &run->self->rbac, run->view->ref.ns, run->view->root,
                             &run->identity, err);
    if (r != TT_OK || run->identity.deputy == NULL) {
        return r != TT_OK ? r : TT_FAIL(err, TT_EFORBIDDEN, "no author is recorded");
    }
    if (workflow != NULL) {
        return collect_backlog(run, workflow, err);
    }
    r = pods != NULL
            ? prepare_pods(run, pods, err)
            : prepare_endpoint(run, query != NULL ? query : yyjson_obj_get(run->spec, "http"), err);
    if (r != TT_OK) {
        return r;
    }
    collection->previous = TT_TAKE(run->source->last);
    r = collector_start(run->self->collector, collection, err);
    if (r == TT_OK) {
        run->source->last = TT_TAKE(run->collection);
    }
    return r;
}

/* ---- the pass ---- */

/* Reports success if `message` is empty, and otherwise a failure. */
static int report(struct source_pass *run, const char *reason, struct tt_str message,
                  struct tt_err *err)
{
    struct tt_pass *pass = run->pass;
    const struct tt_condition ready = {"Ready", message.len == 0 ? "True" : "False",
                                       message.len == 0 ? "Collected" : reason,
                                       tt_utf8_head(message, message.len)};
    bool is_same =
        tt_str_eq_c(tt_json_get_str(tt_view_condition(run->view, "Ready"), "reason"), ready.reason);
    struct tt_object object;
    if (tt_view_i64(run->view, "status.observedGeneration", 0) == run->source->generation &&
        pass->monotonic_ms - run->source->status_ms <
            (is_same ? 6 : 1) * (uint64_t)STATUS_WRITE_MS) {
        return TT_OK;
    }
    int r = tt_pass_edit_status(pass, run->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tt_pass_set_condition(pass, run->view, &object, &ready) ||
        !tt_json_set(object.doc, object.root, "status.observedGeneration",
                     yyjson_mut_sint(object.doc, run->source->generation))) {
        return TT_TOO_LARGE(err, "the status");
    }
    r = tt_pass_put_status(pass, run->view, &object, err);
    run->source->status_ms = pass->write_count > 0 ? pass->monotonic_ms : run->source->status_ms;
    return r;
}

static int start(struct source_pass *run, struct tt_err *err)
{
    struct source *source = run->source;
    uint64_t interval_ms = (uint64_t)tt_json_get_i64(run->spec, "intervalSeconds", 1) * 1000;
    struct tt_err failure;
    tt_err_init(&failure);
    source->due_ms = run->pass->monotonic_ms + interval_ms;
    run->collection = collection_new();
    int r = collect(run, interval_ms, &failure);
    if (run->collection == NULL) {
        return TT_OK; /* it is running */
    }
    collection_unref(TT_TAKE(run->collection));
    tt_share_release(TT_TAKE(source->share));
    if (r == TT_EPENDING) {
        source->due_ms = source->status_ms = 0; /* collect and report after the commit */
        return TT_OK;
    }
    if (r == TT_OK) {
        return report(run, NULL, TT_STR(""), err);
    }
    TT_IGNORE(publish(run, NULL, 0, NULL)); /* removing series cannot fail */
    return r == TT_EFORBIDDEN
               ? report(run, TT_REASON_PAUSED, tt_pass_pause(run->pass, &run->identity, &failure),
                        err)
               : report(run, "CollectionFailed", tt_str_c(tt_err_cause(&failure)), err);
}

/* Reports the collection that has ended and frees it. Keeps only the counters of a rate, and only
 * within the namespace's share, because a response is far larger than its MetricSource. */
static int conclude(struct source_pass *run, struct tt_err *err)
{
    struct source *source = run->source;
    struct collection *done = source->last;
    const char *failure = done->has_failed ? tt_err_cause(&done->failure) : "";
    tt_share_release(TT_TAKE(source->share));
    source->last = done->is_rate ? collection_copy_counters(done) : NULL;
    if (source->last != NULL &&
        !tt_share_claim(run->self->counters, run->view->ref.ns,
                        sizeof *source->last + tt_arena_used(source->last->series.arena),
                        &source->counters)) {
        tt_share_unclaim(&source->counters);
        collection_unref(TT_TAKE(source->last));
        failure = "the namespace exceeds its share of the memory for counters; collect fewer "
                  "series with spec.rate";
    }
    int r = report(run, "CollectionFailed", tt_str_c(failure), err);
    collection_unref(done);
    return r;
}

static int advance(struct source_pass *run, struct tt_err *err)
{
    struct source *source = run->source;
    if (source->share != NULL && atomic_load(&source->last->is_done)) {
        return conclude(run, err);
    }
    if (source->share != NULL || run->pass->monotonic_ms < source->due_ms) {
        return TT_OK;
    }
    source->share = tt_share_take(run->self->shares, run->view->ref.ns);
    return source->share != NULL ? start(run, err) : TT_OK;
}

static int reconcile_source(struct tt_controller *base, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct source_controller *self = (struct source_controller *)base;
    struct source_pass run = {.self = self,
                              .pass = pass,
                              .view = view,
                              .spec = yyjson_obj_get(view->root, "spec"),
                              .source = tt_map_get(self->sources, pass->key)};
    int64_t generation = tt_view_i64(view, "metadata.generation", 0);
    if (run.source != NULL && (view->root == NULL || run.source->generation != generation ||
                               run.source->create_revision != view->item->create_revision)) {
        if (run.source->share != NULL && !atomic_load(&run.source->last->is_done)) {
            /* Keeping the share bounds the requests of a source that keeps changing. */
            atomic_store(&run.source->last->is_abandoned, true);
            tt_pass_requeue_after(pass, POLL_MS);
            return TT_OK;
        }
        (void)tt_map_remove(self->sources, pass->key);
        TT_IGNORE(publish(&run, NULL, 0, NULL)); /* removing series cannot fail */
        run.source = NULL;
    }
    if (view->root == NULL || self->store == NULL) {
        return TT_OK;
    }
    if (run.source == NULL) {
        run.source = TT_NEW(struct source);
        *run.source = (struct source){view->item->create_revision, .generation = generation};
        run.source->slot = tt_share_take(self->slots, view->ref.ns);
        if (run.source->slot == NULL ||
            tt_map_set(self->sources, pass->key, run.source, NULL) != TT_OK) {
            free_source(run.source);
            return TT_FAIL(err, TT_ETOOLARGE,
                           "the namespace exceeds its share of the %d MetricSources", SOURCES_MAX);
        }
    }
    int r = advance(&run, err);
    bool is_waiting = run.source->share == NULL && run.source->due_ms > pass->monotonic_ms;
    tt_pass_requeue_after(pass, is_waiting ? run.source->due_ms - pass->monotonic_ms : POLL_MS);
    return r;
}

static void reset(struct tt_controller *base)
{
    struct source_controller *self = (struct source_controller *)base;
    tt_map_free(self->sources);
    self->sources = tt_map_new(SOURCES_MAX, free_source);
}

static void free_controller(struct tt_controller *base)
{
    struct source_controller *self = (struct source_controller *)base;
    tt_map_free(self->sources);
    collector_free(self->collector);
    tt_share_pool_free(self->shares);
    tt_share_pool_free(self->slots);
    tt_share_pool_free(self->counters);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "metricsource",
    .resource = {.group = TT_COST_GROUP, .plural = "metricsources"},
    .reconcile_object = reconcile_source,
    .reconciles_missing = true,
    .reconciles_deleting = true,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_metric_source_controller_new(const struct tt_domain_env *env)
{
    struct source_controller *self = TT_NEW(struct source_controller);
    tt_controller_init(&self->base, &declaration);
    self->store = env->metrics;
    self->egress_hosts = env->egress_hosts;
    self->collector = collector_new(env);
    self->shares = tt_share_pool_new(SOURCE_COLLECTIONS_MAX);
    self->slots = tt_share_pool_new(SOURCES_MAX);
    self->counters = tt_share_pool_new(tt_domain_budget(env, COUNTERS_SIZE_MAX));
    self->sources = tt_map_new(SOURCES_MAX, free_source);
    return &self->base;
}
