/* A run reads the local object, decides, writes or deletes the object, and reports the status to
 * the hub if it changed. With a cached object it tries a replace first, and falls back to reading.
 *
 * A write carries the resourceVersion that it was based on, and a deletion also the UID, so a
 * concurrent change causes a retry. A rejection (missing permission, invalid object) is reported to
 * the hub with its reason. */
#include "agent/site/deliver_run.h"

#include "agent/request.h"
#include "agent/site/deliver_decide.h"
#include "base/elide.h"
#include "base/json.h"
#include "base/log.h"
#include "model/kinds/site/placed.h"
#include "model/object/autoscaled.h"
#include "model/object/condition.h"
#include "model/object/placeholder.h"
#include "model/object/renames.h"

enum { ARENA_CHUNK = 32 << 10, ARENA_MAX = 32 << 20, BODY_MAX = 2 << 20, MESSAGE_MAX = 4096 };

const struct tt_api_resource deliver_resource = {"site.tutti.dev", "v1", "deliveries"};

struct run {
    struct deliver_order order;     /* its json is valid only during deliver_run */
    struct tt_arena *arena;         /* owned; wiped when freed */
    yyjson_val *delivery;           /* parsed */
    const struct tt_placed *placed; /* the object's type */
    struct tt_api_resource resource;
    const struct tt_kind *kind;
    struct tt_str ns, name;    /* of the object */
    const char *state;         /* status.state to report; static */
    uint64_t report_hash;      /* hash of the whole report */
    char message[MESSAGE_MAX]; /* reason for a rejection or ReplicaFailure */
    int64_t replicas, ready;   /* pod counts, for workloads */
    bool is_autoscaled;        /* an autoscaler at the site owns the count */
    bool is_new;               /* the object is being created */
    bool is_cached;            /* using the cached object */
    bool is_settled;           /* the object has reached its desired state */
};

static void end(struct run *run, enum deliver_result result)
{
    const struct deliver_order order = run->order;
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
    tt_err_init(&err);
    if (request_send(client, request, &err) == TT_OK) {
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
    return strcmp(run->state, "Refused") == 0 ? DELIVER_REJECTED : DELIVER_DONE;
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

static void reject(struct run *run, const char *why)
{
    (void)tt_elide(tt_str_c(why), run->message, sizeof run->message);
    run->is_settled = false;
    report_status(run, "Refused");
}

/* Reports whether a local request succeeded. If not, this function has rejected or ended the
 * run. */
static bool check_response(struct run *run, int status, const struct tt_err *err)
{
    if (err == NULL) {
        return true;
    }
    if (status >= 400 && status < 500 && status != 404 && status != 409 && status != 429) {
        reject(run, tt_err_cause(err));
        return false;
    }
    if (err->code != TT_ECANCELED && status != 409) {
        TT_LOG(TT_LOG_WARN, "site", "failed to apply a Delivery to the local cluster; will retry",
               TT_F_ERR(err));
    }
    end(run, DELIVER_RETRY);
    return false;
}

/* ---- writing ---- */

static void read_object(struct run *run);

/* Caches the object if its kind has no status. Secrets are never cached, to limit their copies. */
static void cache_object(struct run *run, struct tt_str object)
{
    tt_buf_reset(run->order.live);
    if (run->placed->readiness == TT_PLACED_APPLIED && strcmp(run->placed->kind, "Secret") != 0) {
        tt_buf_str(run->order.live, object);
    }
    if (!tt_buf_ok(run->order.live)) {
        tt_buf_reset(run->order.live); /* too large to cache */
    }
}

static void written(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (run->is_cached && (status == 404 || status == 409)) {
        read_object(run);
        return;
    }
    if (err == NULL) {
        cache_object(run, response);
        tt_contention_repeat(run->order.contention, tt_clock_ms(run->order.config->clock));
    }
    if (status == 404 && run->is_new) {
        reject(run, tt_err_cause(err)); /* the site must create the namespace */
    } else if (check_response(run, status, err)) {
        /* A rollout has not started yet. */
        run->is_settled = run->placed->readiness == TT_PLACED_APPLIED;
        run->message[0] = '\0';
        report_status(run, "Applied");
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
    TT_AUTO_BUF struct tt_buf body;
    if (tt_json_read(run->arena, live, &doc, NULL) != TT_OK) {
        reject(run, "failed to parse the object at the site");
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    tt_buf_init(&body, BODY_MAX);
    tt_json_begin(&json, &body);
    tt_json_object(&json, NULL);
    tt_json_object(&json, "preconditions");
    tt_json_str(&json, "uid", tt_json_get_str(root, "metadata.uid"));
    tt_json_str(&json, "resourceVersion", tt_json_get_str(root, "metadata.resourceVersion"));
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    struct request request = request_of(run, "DELETE");
    request.body = tt_buf_view(&body);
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
        report_status(run, "Applied");
        break;
    case DELIVER_CREATE:
    case DELIVER_REPLACE:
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

static bool is_rolled_out(yyjson_val *root, const struct run *run)
{
    int64_t desired = tt_json_get_i64(root, "spec.replicas", 1);
    return tt_json_get_i64(root, "status.updatedReplicas", 0) == desired &&
           run->replicas == desired && run->ready == desired;
}

static void read_status(struct run *run, struct tt_str live)
{
    yyjson_doc *doc = NULL;
    if (live.len == 0 || tt_json_read(run->arena, live, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    enum tt_placed_readiness end = run->placed->readiness;
    bool is_observed = tt_json_get_i64(root, "status.observedGeneration", 0) ==
                       tt_json_get_i64(root, "metadata.generation", 0);
    run->replicas = tt_json_get_i64(root, "status.replicas", 0);
    run->is_autoscaled = tt_autoscaler_of(root).len > 0;
    run->ready = tt_json_get_i64(root, "status.readyReplicas", 0);
    run->is_settled =
        end == TT_PLACED_APPLIED ||
        (is_observed &&
         (end == TT_PLACED_PODS ? is_rolled_out(root, run)
                                : tt_condition_with_status(root, "Ready", "True") != NULL));
    /* Report ReplicaFailure (e.g. a quota); otherwise the hub would only see missing pods. */
    struct tt_str failure =
        tt_json_get_str(tt_condition_with_status(root, "ReplicaFailure", "True"), "message");
    (void)tt_elide(failure, run->message, sizeof run->message);
}

/* Computes and executes the action. `live` is the local object, or empty if it does not exist. */
static void decide(struct run *run, struct tt_str live)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    const struct deliver_input input = {
        .arena = run->arena,
        .kind = run->kind,
        .owner = tt_str_c(run->order.config->owner),
        .desired = tt_json_get(run->delivery, "spec.object"),
        .local_fields = tt_json_get(run->delivery, "spec.local"),
        .live = live,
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

static void read_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    if (status == 404 || check_response(ctx, status, err)) {
        decide(ctx, status == 404 ? TT_STR("") : response);
    }
}

static void read_object(struct run *run)
{
    struct request request = request_of(run, "GET");
    request.done = read_done;
    run->is_cached = false;
    send_or_end(run, run->order.config->local, &request);
}

/* Validates the Delivery and returns an error message or NULL. Its name must be derived from its
 * object, so that no two Deliveries target the same object. */
static const char *check(struct run *run)
{
    yyjson_val *object = tt_json_get(run->delivery, "spec.object");
    struct tt_str api_version = tt_json_get_str(object, "apiVersion");
    struct tt_str kind = tt_json_get_str(object, "kind");
    run->placed = tt_placed_kind(api_version, kind);
    if (run->placed != NULL) {
        const struct tt_placed *placed = run->placed;
        run->resource = (struct tt_api_resource){placed->group, placed->version, placed->plural};
        run->kind = tt_kinds_kind(run->order.kinds, api_version, kind);
    }
    run->ns = tt_json_get_str(object, "metadata.namespace");
    run->name = tt_json_get_str(object, "metadata.name");
    if (run->kind == NULL || run->ns.len == 0 || run->name.len == 0) {
        return "this site does not accept this kind, or the object has no namespace or name";
    }
    const char *expected = tt_arena_printf(run->arena, "%.*s.%s.%.*s", TT_STR_ARG(run->ns),
                                           run->placed->plural, TT_STR_ARG(run->name));
    return expected != NULL &&
                   tt_str_eq_c(tt_json_get_str(run->delivery, "metadata.name"), expected)
               ? NULL
               : "the Delivery must be named NAMESPACE.TYPE.NAME after its object";
}

void deliver_run(const struct deliver_order *order)
{
    struct run *run = TT_NEW(struct run);
    yyjson_doc *doc = NULL;
    run->order = *order;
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
