/* A watch response consists of JSON lines, which may arrive in several chunks. ctl_follow lists the
 * object by name, checks it, and then watches from the list's resourceVersion. If the watch ends
 * early (server restart, compaction, server-side timeout), it starts over until the deadline. */
#include "ctl/common/watch.h"

#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/object/selector.h"
#include "model/schema/quantity.h"

enum { LINE_SIZE_MAX = 8 << 20, RETRY_MS = 500 };
#define NS_PER_MS 1000000

void ctl_events_init(struct ctl_events *events,
                     bool (*each)(void *ctx, const struct ctl_event *event), void *ctx)
{
    *events = (struct ctl_events){.each = each, .ctx = ctx};
    tt_buf_init(&events->pending, LINE_SIZE_MAX);
    tt_err_init(&events->err);
}

void ctl_events_fini(struct ctl_events *events)
{
    tt_buf_fini(&events->pending);
}

/* Decodes and delivers one event. Returns false to stop the watch. */
static bool decode_line(struct ctl_events *events, struct tt_str line)
{
    yyjson_doc *doc = ctl_parse_response(line);
    if (doc == NULL) {
        (void)TT_FAIL(&events->err, TT_EPROTO,
                      "watch event is not valid JSON, or is nested too deeply");
        return false;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    const struct ctl_event event = {.type = tt_json_get_str(root, "type"),
                                    .object = yyjson_obj_get(root, "object")};
    bool should_continue;
    if (tt_str_eq_c(event.type, "ERROR")) {
        int64_t code = tt_json_get_i64(event.object, "code", 500);
        size_t size = 0;
        char *text = yyjson_val_write(event.object, YYJSON_WRITE_NOFLAG, &size);
        (void)tt_api_status_error((int)code, tt_str(text, size), &events->err);
        tt_free(text);
        should_continue = false;
    } else {
        should_continue = events->each(events->ctx, &event);
    }
    yyjson_doc_free(doc);
    return should_continue;
}

bool ctl_events_feed(struct ctl_events *events, struct tt_str bytes)
{
    while (bytes.len > 0) {
        ptrdiff_t end = tt_str_find(bytes, '\n');
        tt_buf_str(&events->pending, end < 0 ? bytes : tt_str_head(bytes, (size_t)end));
        if (!tt_buf_ok(&events->pending)) {
            (void)TT_FAIL(&events->err, TT_ETOOLARGE, "watch event exceeds 8 MiB");
            return false;
        }
        if (end < 0) {
            return true;
        }
        bytes = tt_str_skip(bytes, (size_t)end + 1);
        bool should_continue = tt_str_trim(tt_buf_view(&events->pending)).len == 0 ||
                               decode_line(events, tt_buf_view(&events->pending));
        tt_buf_reset(&events->pending);
        if (!should_continue) {
            return false;
        }
    }
    return true;
}

static bool on_data(void *ctx, struct tt_str bytes)
{
    return ctl_events_feed(ctx, bytes);
}

int ctl_watch(struct ctl_session *session, const struct ctl_watch *watch, struct tt_err *err)
{
    struct ctl_events events;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_str(&path, watch->path);
    tt_buf_printf(&path, "watch=true&resourceVersion=%.*s", TT_STR_ARG(watch->resource_version));
    ctl_events_init(&events, watch->each, watch->ctx);
    const struct ctl_request request = {.method = "GET",
                                        .path = tt_buf_view(&path),
                                        .accept = watch->accept,
                                        .timeout_ms =
                                            watch->timeout_ms > 0 ? watch->timeout_ms : UINT64_MAX,
                                        .data = on_data,
                                        .ctx = &events};
    int r = ctl_send(session, &request, &response, err);
    ctl_events_fini(&events);
    if (events.err.code != TT_OK && err != NULL) {
        *err = events.err;
    }
    return events.err.code != TT_OK ? events.err.code : r;
}

/* The position of a watch. */
struct resume {
    const struct ctl_watch *watch;
    int64_t revision; /* the highest resourceVersion seen; 0 if none */
    bool is_stopped;
};

static bool track_event(void *ctx, const struct ctl_event *event)
{
    struct resume *resume = ctx;
    int64_t revision = 0;
    if (tt_str_to_i64(tt_json_get_str(event->object, "metadata.resourceVersion"), &revision) &&
        revision > resume->revision) {
        resume->revision = revision;
    }
    resume->is_stopped =
        !tt_str_eq_c(event->type, "BOOKMARK") && !resume->watch->each(resume->watch->ctx, event);
    return !resume->is_stopped;
}

int ctl_watch_resuming(struct ctl_session *session, const struct ctl_watch *watch,
                       struct tt_err *err)
{
    struct resume resume = {.watch = watch};
    char version[24];
    TT_AUTO_FREE char *path =
        tt_xasprintf("%.*sallowWatchBookmarks=true&", TT_STR_ARG(watch->path));
    struct ctl_watch attempt = *watch;
    attempt.path = tt_str_c(path);
    attempt.each = track_event;
    attempt.ctx = &resume;
    for (;;) {
        int r = ctl_watch(session, &attempt, err);
        if (r == TT_ECLOSED) {
            (void)fprintf(stderr, "%s; reconnecting\n", tt_err_cause(err));
            tt_err_init(err);
        } else if (r != TT_OK || resume.is_stopped) {
            return r;
        }
        if (resume.revision > 0) {
            (void)snprintf(version, sizeof version, "%lld", (long long)resume.revision); /* fits */
            attempt.resource_version = tt_str_c(version);
        }
    }
}

/* ---- waiting for a condition ---- */

int ctl_deadline_parse(const char *text, uint64_t default_s, uint64_t *ret_deadline_ms,
                       struct tt_err *err)
{
    int64_t ns = 0;
    uint64_t seconds = 0;
    if (text != NULL && tt_str_to_u64(tt_str_c(text), &seconds) && seconds <= UINT32_MAX) {
        ns = (int64_t)seconds * 1000 * NS_PER_MS;
    } else if (text != NULL && (!tt_duration_parse(tt_str_c(text), &ns) || ns < 0)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --timeout \"%s\": must be a duration such as 30s, 5m or 1h", text);
    }
    uint64_t ms = text != NULL ? (uint64_t)ns / NS_PER_MS : default_s * 1000;
    *ret_deadline_ms = tt_clock_ms(tt_clock_real()) + ms;
    return TT_OK;
}

struct follower {
    const struct ctl_follow *follow; /* borrowed */
    bool satisfied;                  /* result of the latest check */
};

static bool on_event(void *ctx, const struct ctl_event *event)
{
    struct follower *follower = ctx;
    if (tt_str_eq_c(event->type, "BOOKMARK")) {
        return true;
    }
    bool is_deleted = tt_str_eq_c(event->type, "DELETED");
    follower->satisfied =
        follower->follow->check(follower->follow->ctx, is_deleted ? NULL : event->object);
    return !follower->satisfied;
}

static bool is_retryable(int code)
{
    return code == TT_OK || code == TT_EEXPIRED || code == TT_ETIMEOUT || code == TT_ECLOSED ||
           code == TT_EUNAVAILABLE;
}

static uint64_t remaining_ms(uint64_t deadline_ms)
{
    uint64_t now = tt_clock_ms(tt_clock_real());
    return now < deadline_ms ? deadline_ms - now : 0;
}

/* Sleeps briefly, so that a watch that ends immediately does not cause a busy loop. */
static void back_off(uint64_t deadline_ms)
{
    uint64_t ms = remaining_ms(deadline_ms);
    ms = ms < RETRY_MS ? ms : RETRY_MS;
    const struct timespec pause = {.tv_sec = 0, .tv_nsec = (long)ms * 1000000};
    (void)nanosleep(&pause, NULL); /* an interruption only shortens the delay */
}

static int follow_once(struct ctl_session *session, const struct ctl_target *target,
                       struct follower *follower, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_resource_path(target->resource, follower->follow->ns, TT_STR(""), &path);
    TT_AUTO_FREE char *name = tt_field_selector_escape(target->name);
    tt_buf_c(&path, "?fieldSelector=metadata.name%3D");
    tt_uri_encode(&path, tt_str_c(name));
    tt_buf_char(&path, '&');
    int r = ctl_get(session, tt_buf_view(&path), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    yyjson_val *object = yyjson_arr_get_first(yyjson_obj_get(root, "items"));
    follower->satisfied = follower->follow->check(follower->follow->ctx, object);
    uint64_t left = remaining_ms(follower->follow->deadline_ms);
    if (follower->satisfied || left == 0) {
        return TT_OK;
    }
    const struct ctl_watch watch = {.path = tt_buf_view(&path),
                                    .resource_version =
                                        tt_json_get_str(root, "metadata.resourceVersion"),
                                    .timeout_ms = left,
                                    .each = on_event,
                                    .ctx = follower};
    return ctl_watch(session, &watch, err);
}

int ctl_follow(struct ctl_session *session, const struct ctl_target *target,
               const struct ctl_follow *follow, struct tt_err *err)
{
    struct follower follower = {.follow = follow};
    for (;;) {
        struct tt_err cause;
        tt_err_init(&cause);
        int r = follow_once(session, target, &follower, &cause);
        if (follower.satisfied) {
            return TT_OK;
        }
        if (!is_retryable(r)) {
            *err = cause;
            return r;
        }
        if (remaining_ms(follow->deadline_ms) == 0) {
            return TT_FAIL(err, TT_ETIMEOUT, "timed out");
        }
        back_off(follow->deadline_ms);
    }
}
