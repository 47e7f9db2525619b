/* A run reads the local object, decides, writes or deletes the object, and reports the status to
 * the hub if it changed. With a cached object it tries a replace first, and falls back to reading.
 *
 * A write carries the resourceVersion that it was based on, and a deletion also the UID, so a
 * concurrent change causes a retry. A rejection (missing permission, invalid object) is reported to
 * the hub with its reason. A missing namespace is created if the site allows it, and never
 * deleted. A Job whose immutable template has changed is deleted once a dry run has accepted its
 * replacement, which the next run creates.
 *
 * A step of a run lasts from its start or a response until the next request or its end, and is
 * charged to the object's namespace. A run beyond the namespace's share ends before it merges. */
#include "agent/site/deliver_run.h"

#include "agent/request.h"
#include "agent/site/deliver_decide.h"
#include "agent/site/response.h"
#include "base/elide.h"
#include "base/json.h"
#include "base/log.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/site/tenants.h"
#include "model/object/autoscaled.h"
#include "model/object/condition.h"
#include "model/object/placeholder.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "model/schema/format.h"

#define AGENT_NAMESPACE "tutti-site" /* as tuttictl site join creates it */
enum { ARENA_CHUNK = 32 << 10, ARENA_MAX = 32 << 20, BODY_MAX = 2 << 20, MESSAGE_MAX = 4096 };

const struct tt_api_resource deliver_resource = {"site.tutti.dev", "v1", "deliveries"};

struct run {
    struct deliver_order order;         /* its json is valid only during deliver_run */
    struct tt_arena *arena;             /* owned; wiped when freed */
    yyjson_val *delivery;               /* parsed */
    enum tt_placed_readiness readiness; /* of the object's kind */
    struct tt_cpu_step step;            /* the current one */
    struct request pending;             /* in flight; only `done` remains valid */
    struct tt_api_resource resource;
    const struct tt_kind *kind;   /* NULL: a custom resource */
    struct tt_str live;           /* the object that a write replaces; in the arena */
    struct tt_str ns, name;       /* of the object */
    const char *state;            /* status.state to report; static */
    const char *denial;           /* message of a 403, during discovery; in the arena */
    uint64_t report_hash;         /* hash of the whole report */
    char message[MESSAGE_MAX];    /* reason for a rejection or ReplicaFailure */
    char health[TT_MISSING_SIZE]; /* why the object is not ready */
    int64_t replicas, ready;      /* pod counts, for workloads */
    bool is_autoscaled;           /* an autoscaler at the site owns the count */
    bool is_new;                  /* the object is being created */
    bool is_annotating;           /* the write changes only the tenants annotation */
    bool has_new_namespace;       /* the run has created the namespace */
    bool is_cached;               /* using the cached object */
    bool is_paused;               /* the last response had the cause ClusterPaused */
    bool is_settled;              /* the object has reached its desired state */
};

static yyjson_val *parse(const struct run *run, struct tt_str text)
{
    return response_parse(run->arena, text);
}

static void response_received(void *ctx, int status, struct tt_str response,
                              const struct tt_err *err)
{
    struct run *run = ctx;
    TT_AUTO_BUF struct tt_buf compact;
    tt_buf_init(&compact, TT_JSON_SIZE_MAX);
    run->step = tt_cpu_share_begin(run->order.cpu, run->order.account);
    run->is_paused = status == 503 && response_reports_pause(run->arena, response);
    run->pending.done(run, status, response_compact(response, &compact), err);
}

static void end(struct run *run, enum deliver_result result)
{
    const struct deliver_order order = run->order;
    tt_cpu_share_end(order.cpu, run->step);
    if (result != DELIVER_DONE) {
        tt_buf_reset(order.live);
    }
    tt_arena_free(run->arena);
    tt_free(run);
    order.done(order.ctx, result);
}

static void send_or_end(struct run *run, struct tt_api_client *client,
                        const struct request *request)
{
    struct tt_err err;
    struct request metered = *request;
    tt_err_init(&err);
    run->pending = *request;
    metered.done = response_received;
    if (request_send(client, &metered, &err) == TT_OK) {
        tt_cpu_share_end(run->order.cpu, run->step);
        return;
    }
    if (err.code != TT_ECANCELED) {
        TT_LOG(TT_LOG_WARN, "site", "failed to send a request for a Delivery; will retry",
               TT_F_ERR(&err));
    }
    end(run, DELIVER_RETRY);
}

/* ---- reporting to the hub ---- */

static enum deliver_result result_of(const struct run *run)
{
    return strcmp(run->state, "Refused") == 0 ? DELIVER_REJECTED
           : run->health[0] != '\0'           ? DELIVER_PROGRESSING
                                              : DELIVER_DONE;
}

/* Records the report. After a failure the hub's state is unknown, so the next report is always
 * sent. */
static void report_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    (void)status;   /* err has more detail */
    (void)response; /* unused */
    *run->order.report_done = err == NULL ? run->report_hash : ~run->report_hash;
    if (err != NULL && err->code != TT_ECANCELED) {
        TT_LOG(TT_LOG_WARN, "site", "failed to report a Delivery's status to the hub",
               TT_F_ERR(err));
    }
    end(run, err != NULL ? DELIVER_RETRY : result_of(run));
}

static bool is_status_changed(const struct run *run, int64_t generation)
{
    yyjson_val *status = yyjson_obj_get(run->delivery, "status");
    if (*run->order.report_done != 0) {
        return *run->order.report_done != run->report_hash;
    }
    return tt_json_get_i64(status, "observedGeneration", 0) != generation ||
           tt_json_get_i64(status, "replicas", 0) != run->replicas ||
           tt_json_get_i64(status, "readyReplicas", 0) != run->ready ||
           yyjson_is_true(yyjson_obj_get(status, "settled")) != run->is_settled ||
           yyjson_is_true(yyjson_obj_get(status, "autoscaled")) != run->is_autoscaled ||
           !tt_str_eq_c(tt_json_get_str(status, "state"), run->state) ||
           !tt_str_eq_c(tt_json_get_str(status, "healthMessage"), run->health) ||
           !tt_str_eq_c(tt_json_get_str(status, "message"), run->message);
}

static void write_report(const struct run *run, int64_t generation, struct tt_buf *body)
{
    struct tt_json_writer json;
    tt_json_begin(&json, body);
    tt_json_object(&json, NULL);
    tt_json_object(&json, "status");
    tt_json_i64(&json, "observedGeneration", generation);
    tt_json_c(&json, "state", run->state);
    tt_json_c(&json, "message", run->message);
    tt_json_c(&json, "healthMessage", run->health);
    tt_json_i64(&json, "replicas", run->replicas);
    tt_json_i64(&json, "readyReplicas", run->ready);
    tt_json_bool(&json, "autoscaled", run->is_autoscaled);
    tt_json_bool(&json, "settled", run->is_settled);
    tt_json_object_end(&json);
    tt_json_object_end(&json);
}

static void report_status(struct run *run, const char *state)
{
    int64_t generation = tt_json_get_i64(run->delivery, "metadata.generation", 0);
    TT_AUTO_BUF struct tt_buf body;
    run->state = state;
    tt_buf_init(&body, BODY_MAX);
    write_report(run, generation, &body);
    run->report_hash = tt_str_hash(tt_buf_view(&body));
    if (!is_status_changed(run, generation)) {
        end(run, result_of(run));
        return;
    }
    const struct request request = {.method = "PATCH",
                                    .resource = &deliver_resource,
                                    .namespace =
                                        tt_json_get_str(run->delivery, "metadata.namespace"),
                                    .name = tt_json_get_str(run->delivery, "metadata.name"),
                                    .subresource = TT_STR("status"),
                                    .body = tt_buf_view(&body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .accept = REQUEST_ACCEPT_METADATA,
                                    .done = report_done,
                                    .ctx = run};
    send_or_end(run, run->order.config->hub, &request);
}

static void set_annotation_rejection(const struct run *run, const char *why)
{
    tt_free(*run->order.annotation_rejection);
    *run->order.annotation_rejection = why != NULL ? tt_xstrdup(why) : NULL;
}

/* Marks the namespace of an existing object that the run has not written. */
static void mark_tenants(const struct run *run)
{
    if (tt_delivery_has_tenants(run->delivery)) {
        tenants_mark(run->order.tenants, &run->resource, run->ns, run->name);
    }
}

/* Reports a rejection. If only the tenants annotation was rejected, the object remains Applied,
 * because Refused would start a failover. */
static void reject(struct run *run, const char *why)
{
    if (run->live.len > 0) { /* the site rejected an update */
        mark_tenants(run);
    }
    if (run->is_annotating) {
        set_annotation_rejection(run, why);
        TT_LOG(TT_LOG_WARN, "site", "failed to update the tenants annotation",
               TT_F_STR("namespace", run->ns), TT_F_STR("name", run->name),
               TT_F_STR("reason", tt_str_c(why)));
        report_status(run, "Applied");
        return;
    }
    (void)tt_elide(tt_str_c(why), run->message, sizeof run->message);
    run->is_settled = false;
    run->health[0] = '\0';
    report_status(run, "Refused");
}

static bool is_kind(const struct run *run, const char *group, const char *plural)
{
    return strcmp(run->resource.group, group) == 0 && strcmp(run->resource.resource, plural) == 0;
}

static void reject_with_hint(struct run *run, const char *hint, const struct tt_err *err)
{
    const char *why = tt_arena_printf(run->arena, "%s: %s", hint, tt_err_cause(err));
    reject(run, why != NULL ? why : hint);
}

/* Reports whether repeating the request cannot help until something changes at the site. An
 * unreachable webhook yields a 500. */
static bool is_rejection(int status, const struct tt_err *err)
{
    return status == 500
               ? strstr(tt_err_cause(err), "webhook") != NULL
               : status >= 400 && status < 500 && status != 404 && status != 409 && status != 429;
}

/* Reports whether a local request succeeded. If not, this function has rejected or ended the
 * run. */
static bool check_response(struct run *run, int status, const struct tt_err *err)
{
    if (err == NULL) {
        return true;
    }
    if (is_rejection(status, err)) {
        struct tt_str cause = tt_str_c(tt_err_cause(err));
        TT_AUTO_FREE char *why = tt_str_xdup(
            is_kind(run, "", "secrets") ? deliver_redact_rejection(status, cause) : cause);
        reject(run, why);
        return false;
    }
    if (err->code != TT_ECANCELED && status != 409) {
        TT_LOG(TT_LOG_WARN, "site", "failed to apply a Delivery to the local cluster; will retry",
               TT_F_ERR(err));
    }
    /* A pause is not reported as a rejection, which would start a failover. */
    end(run, run->is_paused ? DELIVER_PAUSED : DELIVER_RETRY);
    return false;
}

/* Ends the run after a response that may come from a proxy rather than the API server. */
static void retry_unexpected(struct run *run, int status)
{
    TT_LOG(TT_LOG_WARN, "site", "unexpected response from the local cluster or a proxy; will retry",
           TT_F_STR("namespace", run->ns), TT_F_STR("name", run->name), TT_F_I64("status", status));
    end(run, DELIVER_RETRY);
}

/* ---- writing ---- */

static void discover(struct run *run);
static void read_object(struct run *run);
static void read_status(struct run *run, struct tt_str live);
static void delete_object(struct run *run, struct tt_str live);

/* Caches the object if its kind has no status. Secrets are never cached, to limit their copies. */
static void cache_object(struct run *run, struct tt_str object)
{
    tt_buf_reset(run->order.live);
    if (run->readiness == TT_PLACED_APPLIED && !is_kind(run, "", "secrets")) {
        tt_buf_str(run->order.live, object);
    }
    if (!tt_buf_ok(run->order.live)) {
        tt_buf_reset(run->order.live); /* too large to cache */
    }
}

static void namespace_created(void *ctx, int status, struct tt_str response,
                              const struct tt_err *err)
{
    struct run *run = ctx;
    (void)response; /* unused */
    if (err != NULL && is_rejection(status, err)) {
        reject_with_hint(run,
                         "the namespace does not exist at the site, and the site agent cannot "
                         "create it; create it there",
                         err);
    } else if (status == 409 || check_response(run, status, err)) {
        read_object(run);
    }
}

/* Creates the namespace, given the discovery response for a group that only tutti serves. A tutti
 * site has a default Pod Security level, whereas Kubernetes would allow privileged pods. */
static void site_identified(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    static const struct tt_api_resource namespaces = {"", "v1", "namespaces"};
    struct run *run = ctx;
    (void)response; /* unused */
    if (err != NULL && status != 403 && status != 404) {
        end(run, DELIVER_RETRY);
        return;
    }
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    tt_buf_printf(&body, /* `check` has validated the name */
                  "{\"apiVersion\":\"v1\",\"kind\":\"Namespace\","
                  "\"metadata\":{\"name\":\"%.*s\",\"labels\":{%s}}}",
                  TT_STR_ARG(run->ns),
                  err != NULL ? "\"pod-security.kubernetes.io/enforce\":\"baseline\"" : "");
    const struct request request = {.method = "POST",
                                    .resource = &namespaces,
                                    .body = tt_buf_view(&body),
                                    .done = namespace_created,
                                    .ctx = run};
    run->has_new_namespace = true;
    send_or_end(run, run->order.config->local, &request);
}

static void create_namespace(struct run *run)
{
    const struct request request = {.method = "GET",
                                    .path = TT_STR("/apis/site.tutti.dev/v1"),
                                    .done = site_identified,
                                    .ctx = run};
    send_or_end(run, run->order.config->local, &request);
}

static void reject_as_not_served(struct run *run)
{
    yyjson_val *object = tt_json_get(run->delivery, "spec.object");
    const char *why = tt_arena_printf(run->arena, "the site does not serve %.*s in %.*s: %s",
                                      TT_STR_ARG(tt_json_get_str(object, "kind")),
                                      TT_STR_ARG(tt_json_get_str(object, "apiVersion")),
                                      is_kind(run, "infra.tutti.dev", "stacks")
                                          ? "set spec.expandStacks in the Placement"
                                          : "install its CustomResourceDefinition there");
    reject(run, why != NULL ? why : "the site does not serve this kind");
}

/* Handles a 404 for a creation, which means that the namespace or the kind is missing. */
static void handle_not_found(struct run *run, struct tt_str response, const struct tt_err *err)
{
    if (!response_is_not_found(run->arena, 404, response)) {
        discover(run);
    } else if (strstr(tt_err_cause(err), "namespaces \"") == NULL) {
        reject_as_not_served(run);
    } else if (run->has_new_namespace) {
        end(run, DELIVER_RETRY);
    } else {
        create_namespace(run);
    }
}

/* Handles a successful write. The site may have restored its own defaults, which makes the write a
 * no-op rather than a repair. */
static void handle_written(struct run *run, struct tt_str response)
{
    static const char version[] = "metadata.resourceVersion";
    cache_object(run, response);
    set_annotation_rejection(run, NULL);
    if (run->is_new || !tt_str_eq(tt_json_get_str(parse(run, response), version),
                                  tt_json_get_str(parse(run, run->live), version))) {
        tt_contention_repeat(run->order.contention, tt_clock_ms(run->order.config->clock));
    }
    if (yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))) {
        end(run, DELIVER_RETRY); /* the next run deletes the object */
        return;
    }
    read_status(run, response);
    report_status(run, "Applied");
}

/* Reports whether the pod template differs from the one that was last applied. */
static bool has_new_template(const struct run *run)
{
    yyjson_val *annotations = tt_json_get(parse(run, run->live), "metadata.annotations");
    yyjson_val *last = parse(run, tt_json_str_of(yyjson_obj_get(annotations, TT_LAST_APPLIED)));
    yyjson_mut_doc *doc = tt_json_new(run->arena);
    /* yyjson_equals would take quadratic time for members in a different order. */
    yyjson_mut_val *before = yyjson_val_mut_copy(doc, tt_json_get(last, "spec.template"));
    yyjson_mut_val *desired =
        yyjson_val_mut_copy(doc, tt_json_get(run->delivery, "spec.object.spec.template"));
    return before != NULL && desired != NULL && !tt_json_equal(before, desired);
}

/* Deletes the Job unless the site rejects its replacement. A server reports the name conflict only
 * after validation and admission, and the deletion frees the Job's quota. */
static void replacement_checked(void *ctx, int status, struct tt_str response,
                                const struct tt_err *err)
{
    struct run *run = ctx;
    (void)response; /* unused */
    if (status == 409 || (status == 403 && strstr(tt_err_cause(err), "exceeded quota") != NULL) ||
        check_response(run, status, err)) {
        delete_object(run, run->live);
    }
}

/* Creates the desired Job in a dry run. */
static void check_replacement(struct run *run)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&path, MESSAGE_MAX);
    tt_buf_init(&body, BODY_MAX);
    tt_json_write(&body, tt_json_get(run->delivery, "spec.object"));
    tt_api_path(&path, &run->resource, run->ns, TT_STR_NONE, TT_STR_NONE, TT_STR("dryRun=All"));
    const struct request request = {.method = "POST",
                                    .path = tt_buf_view(&path),
                                    .body = tt_buf_view(&body),
                                    .done = replacement_checked,
                                    .ctx = run};
    send_or_end(run, run->order.config->local, &request);
}

static void written(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (err == NULL && !response_is_object(run->arena, response)) {
        retry_unexpected(run, status);
    } else if (err == NULL) {
        handle_written(run, response);
    } else if (run->is_cached && (status == 404 || status == 409)) {
        read_object(run);
    } else if (status == 404 && run->is_new) {
        handle_not_found(run, response, err);
    } else if (status == 422 && !run->is_new && !run->is_annotating &&
               is_kind(run, "batch", "jobs") && has_new_template(run)) {
        check_replacement(run);
    } else {
        (void)check_response(run, status, err); /* ends the run */
    }
}

static void deleted(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    (void)response; /* unused */
    if (check_response(run, status, err)) {
        end(run, DELIVER_RETRY); /* deletion may take time; the next run confirms it */
    }
}

static struct request request_of(struct run *run, const char *method)
{
    return (struct request){.method = method,
                            .resource = &run->resource,
                            .namespace = run->ns,
                            .name = run->name,
                            .ctx = run};
}

static void write_object(struct run *run, bool is_new, yyjson_mut_val *object)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, BODY_MAX);
    tt_renames_convert(object, TT_SPELLING_STORED); /* the previous release accepts it too */
    tt_json_mut_write(&body, object);
    struct request request = request_of(run, is_new ? "POST" : "PUT");
    run->is_new = is_new;
    request.name = is_new ? TT_STR_NONE : run->name;
    request.body = tt_buf_view(&body);
    request.scope = tt_delivery_scope(run->delivery);
    request.done = written;
    if (tt_buf_ok(&body)) {
        send_or_end(run, run->order.config->local, &request);
    } else {
        reject(run, "the object is too large");
    }
}

static void delete_object(struct run *run, struct tt_str live)
{
    struct tt_json_writer json;
    yyjson_doc *doc = NULL;
    TT_AUTO_BUF struct tt_buf body = {0};
    if (tt_json_read(run->arena, live, &doc, NULL) != TT_OK) {
        reject(run, "failed to parse the object at the site");
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    tt_buf_init(&body, BODY_MAX);
    tt_json_begin(&json, &body);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "propagationPolicy", "Background"); /* a Job orphans its pods by default */
    tt_json_object(&json, "preconditions");
    tt_json_str(&json, "uid", tt_json_get_str(root, "metadata.uid"));
    tt_json_str(&json, "resourceVersion", tt_json_get_str(root, "metadata.resourceVersion"));
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    struct request request = request_of(run, "DELETE");
    request.body = tt_buf_view(&body);
    request.scope = tt_delivery_scope(run->delivery);
    request.done = deleted;
    send_or_end(run, run->order.config->local, &request);
}

/* ---- reading and deciding ---- */

/* Writes the object, unless a writer at the site keeps reverting it and a backoff is running. */
static void restore_object(struct run *run, bool is_new, yyjson_mut_val *object)
{
    if (tt_contention_wait_ms(run->order.contention, tt_clock_ms(run->order.config->clock)) == 0) {
        write_object(run, is_new, object);
        return;
    }
    if (run->is_annotating) {
        reject(run, "another writer at the site keeps changing the object");
        return;
    }
    (void)snprintf(run->message, sizeof run->message,
                   "repairs are backing off: another writer at the site keeps %s the object",
                   is_new ? "deleting" : "changing");
    run->is_settled = false;
    report_status(run, "Applied");
}

static void act(struct run *run, enum deliver_action action, struct tt_str live,
                yyjson_mut_val *body)
{
    if (run->is_cached && action != DELIVER_REPLACE) {
        read_object(run);
        return;
    }
    switch (action) {
    case DELIVER_NOTHING:
        set_annotation_rejection(run, NULL);
        mark_tenants(run);
        report_status(run, "Applied");
        break;
    case DELIVER_CREATE:
    case DELIVER_REPLACE:
    case DELIVER_ANNOTATE:
        run->is_annotating = action == DELIVER_ANNOTATE;
        run->live = tt_str_c(live.len > 0 ? tt_arena_strndup(run->arena, live.ptr, live.len) : "");
        restore_object(run, action == DELIVER_CREATE, body);
        break;
    case DELIVER_DELETE:
        delete_object(run, live);
        break;
    case DELIVER_REMOVED:
        report_status(run, "Removed");
        break;
    case DELIVER_NOT_OWNED:
        reject(run, "an object with this name exists at the site and is not owned by the hub");
        break;
    }
}

static void read_status(struct run *run, struct tt_str live)
{
    yyjson_val *root = parse(run, live);
    if (root == NULL) {
        return;
    }
    if (run->readiness == TT_PLACED_APPLIED) {
        run->is_settled = tt_json_get(root, "metadata.deletionTimestamp") == NULL;
        (void)snprintf(run->health, sizeof run->health, "%s", /* fits */
                       run->is_settled ? "" : "is being deleted");
        return;
    }
    char missing[TT_MISSING_SIZE];
    run->order.watch(run->order.ctx, &run->resource, run->ns);
    run->replicas = tt_json_get_i64(root, "status.replicas", 0);
    run->is_autoscaled = tt_autoscaler_of(root).len > 0;
    run->ready = tt_json_get_i64(root, "status.readyReplicas", 0);
    run->is_settled = deliver_is_ready(root, missing);
    /* `missing` may end in the middle of a character. */
    (void)snprintf(run->health, sizeof run->health, "%.*s",
                   TT_STR_ARG(tt_utf8_head(tt_str_c(missing), sizeof missing - 5)));
    /* Report ReplicaFailure (e.g. a quota); otherwise the hub would only see missing pods. */
    struct tt_str failure =
        tt_json_get_str(tt_condition_with_status(root, "ReplicaFailure", "True"), "message");
    (void)tt_elide(failure, run->message, sizeof run->message);
}

/* Computes and executes the action. `live` is the local object, or empty if it does not exist. */
static void decide(struct run *run, struct tt_str live)
{
    if (tt_cpu_share_wait_ms(run->order.cpu, run->order.account, 0,
                             tt_clock_ms(run->order.config->clock)) > 0) {
        end(run, DELIVER_RETRY);
        return;
    }
    struct tt_err local_err;
    tt_err_init(&local_err);
    const struct deliver_input input = {
        .arena = run->arena,
        .kind = run->kind,
        .owner = tt_str_c(run->order.config->owner),
        .desired = tt_json_get(run->delivery, "spec.object"),
        .local_fields = tt_json_get(run->delivery, "spec.local"),
        .live = live,
        .has_tenants = tt_delivery_has_tenants(run->delivery),
        .is_removal = yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))};
    enum deliver_action action = DELIVER_NOTHING;
    yyjson_mut_val *body = NULL;
    if (deliver_decide(&input, &action, &body, &local_err) != TT_OK) {
        reject(run, tt_err_cause(&local_err));
        return;
    }
    if (action != DELIVER_NOT_OWNED) {
        read_status(run, input.live);
    }
    act(run, action, input.live, body);
}

static void handle_not_served(struct run *run)
{
    if (yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))) {
        report_status(run, "Removed");
    } else {
        reject_as_not_served(run);
    }
}

static void groups_listed(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (err == NULL && response_lacks_version(run->arena, response, &run->resource)) {
        handle_not_served(run);
    } else {
        retry_unexpected(run, status);
    }
}

static void discovered(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    const struct request groups = {
        .method = "GET", .path = TT_STR("/apis"), .done = groups_listed, .ctx = run};
    if (status == 0) {
        end(run, DELIVER_RETRY);
    } else if (status == 404) {
        send_or_end(run, run->order.config->local, &groups);
    } else if (err == NULL && response_lacks_resource(run->arena, response, &run->resource)) {
        handle_not_served(run);
    } else if (run->denial != NULL) {
        reject(run, run->denial);
    } else {
        retry_unexpected(run, 404);
    }
}

/* Finds out whether the site serves the kind, after a 403 or a 404 without a Status. */
static void discover(struct run *run)
{
    if (run->resource.group[0] == '\0') { /* every site serves the core group */
        retry_unexpected(run, 404);
        return;
    }
    TT_AUTO_FREE char *path =
        tt_xasprintf("/apis/%s/%s", run->resource.group, run->resource.version);
    const struct request request = {
        .method = "GET", .path = tt_str_c(path), .done = discovered, .ctx = run};
    send_or_end(run, run->order.config->local, &request);
}

/* Handles a 403, which may hide a kind that the site does not serve. A server authorizes a request
 * before it routes it, so the 403 alone would suggest a permission that cannot help. */
static void handle_denial(struct run *run, const struct tt_err *denial)
{
    const char *cause = tt_arena_printf(
        run->arena,
        "%s; the site must grant its agent this permission (see tuttictl site join --namespaces)",
        tt_err_cause(denial));
    run->denial = cause != NULL ? cause : "the site agent may not read the object";
    discover(run);
}

static void read_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (status == 403 && run->resource.group[0] != '\0') {
        handle_denial(run, err);
    } else if (response_is_not_found(run->arena, status, response)) {
        decide(run, TT_STR(""));
    } else if (status == 404) {
        discover(run);
    } else if (err == NULL && !response_is_object(run->arena, response)) {
        retry_unexpected(run, status);
    } else if (check_response(run, status, err)) {
        decide(run, response);
    }
}

static void read_object(struct run *run)
{
    struct request request = request_of(run, "GET");
    if (yyjson_is_true(tt_json_get(run->delivery, "spec.remove")) &&
        !deliver_removal_needs_spec(run->arena, tt_json_get(run->delivery, "spec.object"))) {
        /* The size of an object must not prevent its removal. */
        request.accept = REQUEST_ACCEPT_METADATA ",application/json";
    }
    request.done = read_done;
    run->is_cached = false;
    run->is_annotating = false;
    send_or_end(run, run->order.config->local, &request);
}

/* Sets the object's resource. Returns false if the Delivery does not determine it. */
static bool find_resource(struct run *run, struct tt_str api_version, struct tt_str kind)
{
    const struct tt_placed *placed = tt_placed_kind(api_version, kind);
    struct tt_str group = tt_placed_group(api_version);
    struct tt_str version = tt_str_skip(api_version, group.len + (group.len > 0));
    struct tt_str plural =
        placed != NULL ? tt_str_c(placed->plural) : tt_json_get_str(run->delivery, "spec.resource");
    if (format_dns1123_label(plural) != NULL || format_dns1123_label(version) != NULL ||
        (group.len > 0 && format_dns1123_subdomain(group) != NULL)) {
        return false;
    }
    run->resource = (struct tt_api_resource){tt_arena_strndup(run->arena, group.ptr, group.len),
                                             tt_arena_strndup(run->arena, version.ptr, version.len),
                                             tt_arena_strndup(run->arena, plural.ptr, plural.len)};
    placed = tt_placed_resource(group, plural);
    run->readiness = placed != NULL ? placed->readiness : TT_PLACED_READY;
    run->kind = tt_kinds_kind(run->order.kinds, api_version, kind);
    return run->resource.group != NULL && run->resource.version != NULL &&
           run->resource.resource != NULL;
}

/* Validates the Delivery and returns an error message or NULL. Its name must be derived from its
 * object, so that no two Deliveries target the same object. */
static const char *check(struct run *run)
{
    yyjson_val *object = tt_json_get(run->delivery, "spec.object");
    char type[TT_PLACED_NAME_SIZE], expected[TT_PLACED_NAME_SIZE];
    run->ns = tt_json_get_str(object, "metadata.namespace");
    run->name = tt_json_get_str(object, "metadata.name");
    if (!find_resource(run, tt_json_get_str(object, "apiVersion"),
                       tt_json_get_str(object, "kind")) ||
        format_dns1123_label(run->ns) != NULL || run->name.len == 0 ||
        format_path_segment(run->name) != NULL) {
        return "the Delivery lacks a valid spec.resource, or its object a namespace or name";
    }
    if (tt_str_eq_c(run->ns, AGENT_NAMESPACE) &&
        !yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))) {
        return "the namespace " AGENT_NAMESPACE " holds the site agent's credentials: use another";
    }
    tt_placed_type(tt_str_c(run->resource.group), tt_str_c(run->resource.resource), type);
    tt_delivery_name(run->ns, type, run->name, expected);
    return tt_str_eq_c(tt_json_get_str(run->delivery, "metadata.name"), expected)
               ? NULL
               : "the Delivery must be named NAMESPACE.TYPE.NAME after its object";
}

void deliver_run(const struct deliver_order *order)
{
    struct run *run = TT_NEW(struct run);
    yyjson_doc *doc = NULL;
    run->order = *order;
    run->step = tt_cpu_share_begin(run->order.cpu, run->order.account);
    run->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(run->arena);
    if (tt_json_read(run->arena, order->json, &doc, NULL) != TT_OK) {
        end(run, DELIVER_RETRY);
        return;
    }
    run->delivery = yyjson_doc_get_root(doc);
    if (tt_is_placeholder(run->delivery)) { /* the hub cannot store a status for it either */
        TT_LOG(TT_LOG_WARN, "site",
               "the hub cannot decrypt a Delivery; its object is left as it is",
               TT_F_STR("name", tt_json_get_str(run->delivery, "metadata.name")));
        end(run, DELIVER_REJECTED);
        return;
    }
    const char *why = check(run);
    if (why != NULL) {
        reject(run, why);
        return;
    }
    run->is_cached = order->live->len > 0;
    if (run->is_cached) {
        decide(run, tt_buf_view(order->live));
    } else {
        read_object(run);
    }
}
