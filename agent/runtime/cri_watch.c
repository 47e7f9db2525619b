/* Monitors the runtime's health and events.
 *
 * Version is polled every few seconds, and each change in health is reported. Before reporting the
 * runtime as ready, the driver also fetches its CNI directories. These calls use the event stream's
 * connection, because a timeout behind the calls for pods would make the node NotReady.
 *
 * While the runtime is ready, an event stream runs: GetContainerEvents if available (containerd
 * 1.7, CRI-O), otherwise containerd's own stream on the same socket. Events only trigger a relist,
 * because the stream may drop events or be unavailable. */
#include <stdio.h>

#include "agent/runtime/cri_driver_internal.h"

enum { POLL_MS = 3000, FIRST_POLL_MS = 1, VERSION_MS = 5000 };

static void report_condition(struct cri_driver *driver, bool ready, const char *reason)
{
    if (driver->has_reported && driver->ready == ready) {
        return;
    }
    driver->has_reported = true;
    driver->ready = ready;
    driver->events.condition(driver->events.ctx, ready, reason);
}

/* ---- events ---- */

static void event_message(struct tt_grpc_call *grpc, struct tt_str bytes)
{
    struct cri_driver *driver = grpc->ctx;
    (void)bytes; /* the relist finds out what changed */
    if (!driver->closing) {
        driver->events.changed(driver->events.ctx);
    }
}

static void events_ended(struct tt_grpc_call *grpc, const struct tt_err *err)
{
    struct cri_driver *driver = grpc->ctx;
    (void)err; /* the poll restarts the stream and reports outages */
    driver->events_running = false;
    if (grpc->status == TT_GRPC_UNIMPLEMENTED || grpc->status == TT_GRPC_UNKNOWN) {
        driver->events_native = true;
    }
    if (!driver->closing) {
        driver->events.changed(driver->events.ctx); /* events may have been missed */
    }
}

static void start_events(struct cri_driver *driver)
{
    TT_AUTO_BUF struct tt_buf bytes;
    pull_records_runtime_lost(driver->records); /* it may have restarted without a stream */
    tt_buf_init(&bytes, 256);
    if (driver->events_native) {
        char filter[] = "namespace==k8s.io";
        char *filters[] = {filter};
        Tutti__Cri__SubscribeRequest request;
        tutti__cri__subscribe_request__init(&request);
        request.filters = filters;
        request.n_filters = 1;
        size_t size = tutti__cri__subscribe_request__get_packed_size(&request);
        char *out = tt_buf_reserve(&bytes, size);
        TT_ASSERT(out != NULL);
        bytes.len = tutti__cri__subscribe_request__pack(&request, (uint8_t *)out);
    }
    driver->event_call.grpc = (struct tt_grpc_call){
        .path = driver->events_native ? "/containerd.services.events.v1.Events/Subscribe"
                                      : CRI_RUNTIME "GetContainerEvents",
        .message = event_message,
        .done = events_ended,
        .ctx = driver};
    struct tt_err err;
    tt_err_init(&err);
    driver->events_running = tt_grpc_start(driver->event_client, &driver->event_call.grpc,
                                           tt_buf_view(&bytes), &err) == TT_OK;
}

/* ---- health ---- */

static void report_unready(struct cri_driver *driver, const struct tt_err *err)
{
    char text[256];
    (void)tt_err_format(err, text, sizeof text); /* truncation is acceptable */
    pull_records_runtime_lost(driver->records);
    report_condition(driver, false, text);
}

static void report_ready(struct cri_driver *driver)
{
    report_condition(driver, true, "");
    cri_pruner_run(driver->pruner);
    if (!driver->events_running) {
        start_events(driver);
    }
}

/* Reads the directories from info["config"], which runtimes other than containerd may omit. */
static void read_dirs(struct cri_driver *driver, const Tutti__Cri__StatusResponse *reply)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    yyjson_doc *doc = NULL;
    for (size_t i = 0; i < reply->n_info; i++) {
        if (strcmp(reply->info[i]->key, "config") != 0 ||
            tt_json_read(arena, tt_str_c(reply->info[i]->value), &doc, NULL) != TT_OK) {
            continue;
        }
        (void)snprintf(driver->sandbox_image, sizeof driver->sandbox_image, "%.*s",
                       TT_STR_ARG(tt_json_get_str(yyjson_doc_get_root(doc), "sandboxImage")));
        (void)snprintf(driver->state_dir, sizeof driver->state_dir, "%.*s",
                       TT_STR_ARG(tt_json_get_str(yyjson_doc_get_root(doc), "stateDir")));
        cri_read_cgroup_drivers(driver, yyjson_doc_get_root(doc));
        yyjson_val *cni = tt_json_get(yyjson_doc_get_root(doc), "cni");
        /* containerd 2.1 has replaced binDir with a list. */
        yyjson_val *plugins = yyjson_arr_get_first(yyjson_obj_get(cni, "binDirs"));
        plugins = plugins != NULL ? plugins : yyjson_obj_get(cni, "binDir");
        (void)snprintf(driver->network_dirs.plugins, sizeof driver->network_dirs.plugins, "%.*s",
                       TT_STR_ARG(tt_json_str_of(plugins)));
        (void)snprintf(driver->network_dirs.configuration,
                       sizeof driver->network_dirs.configuration, "%.*s",
                       TT_STR_ARG(tt_json_get_str(cni, "confDir")));
    }
}

static void dirs_done(struct tt_unary *cri, const struct tt_err *err)
{
    struct cri_driver *driver = cri->ctx;
    driver->version_running = false;
    if (!driver->closing && err == NULL) {
        read_dirs(driver, (const void *)cri->reply);
        driver->has_dirs = true;
        report_ready(driver);
    } else if (!driver->closing) {
        report_unready(driver, err);
    }
    tt_unary_fini(cri);
}

static void fetch_dirs(struct cri_driver *driver)
{
    Tutti__Cri__StatusRequest request;
    tutti__cri__status_request__init(&request);
    request.verbose = true;
    driver->version_call.reply_type = &tutti__cri__status_response__descriptor;
    driver->version_call.done = dirs_done;
    struct tt_err err;
    tt_err_init(&err);
    if (tt_unary_start(driver->event_client, &driver->version_call, CRI_RUNTIME "Status",
                       &request.base, VERSION_MS, &err) == TT_OK) {
        driver->version_running = true;
    } else {
        report_unready(driver, &err);
    }
}

static void version_done(struct tt_unary *cri, const struct tt_err *err)
{
    struct cri_driver *driver = cri->ctx;
    driver->version_running = false;
    if (driver->closing) {
        tt_unary_fini(cri);
        return;
    }
    if (err != NULL) {
        report_unready(driver, err);
        tt_unary_fini(cri);
        return;
    }
    const Tutti__Cri__VersionResponse *reply = (const void *)cri->reply;
    (void)snprintf(driver->version, sizeof driver->version, "%s://%s", reply->runtime_name,
                   reply->runtime_version);
    (void)snprintf(driver->base.name, sizeof driver->base.name, "%s", reply->runtime_name);
    tt_unary_fini(cri);
    /* If the stream has ended, containerd may have restarted with another configuration. */
    if (driver->ready && (driver->events_running || !cri_is_containerd(driver))) {
        report_ready(driver);
    } else {
        fetch_dirs(driver);
    }
}

static void poll_fired(struct tt_timer *timer)
{
    struct cri_driver *driver = TT_CONTAINER_OF(timer, struct cri_driver, poll);
    if (driver->version_running) {
        return;
    }
    Tutti__Cri__VersionRequest request;
    tutti__cri__version_request__init(&request);
    request.version = cri_text("v1");
    driver->version_call.reply_type = &tutti__cri__version_response__descriptor;
    driver->version_call.done = version_done;
    driver->version_call.ctx = driver;
    struct tt_err err;
    tt_err_init(&err);
    if (tt_unary_start(driver->event_client, &driver->version_call, CRI_RUNTIME "Version",
                       &request.base, VERSION_MS, &err) == TT_OK) {
        driver->version_running = true;
    } else {
        report_condition(driver, false, tt_err_cause(&err));
    }
}

void cri_watch(struct rt_driver *base, const struct rt_events *events)
{
    struct cri_driver *driver = TT_CONTAINER_OF(base, struct cri_driver, base);
    TT_ASSERT(!driver->poll_open);
    driver->events = *events;
    driver->poll_open = true;
    tt_timer_init(&driver->poll, driver->loop, poll_fired);
    tt_timer_start(&driver->poll, FIRST_POLL_MS, POLL_MS);
}

static void poll_closed(struct tt_timer *timer)
{
    cri_driver_part_closed(TT_CONTAINER_OF(timer, struct cri_driver, poll));
}

void cri_watch_close(struct cri_driver *driver)
{
    if (driver->poll_open) {
        driver->poll_open = false;
        driver->parts_open++;
        tt_timer_close(&driver->poll, poll_closed);
    }
}
