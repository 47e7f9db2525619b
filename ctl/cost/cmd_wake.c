/* tuttictl wake and sleep create, replace or delete the manual override of an object: one
 * ScalingBound with the source Override, named after the object. */
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "model/cost/scaling.h"
#include "model/cost/schedule.h"
#include "model/schema/quantity.h"

#include <time.h>

enum { BODY_SIZE_MAX = 8192, NAME_PART_SIZE_MAX = 200, DAY_S = 86400 };

struct override {
    const char *until_text; /* --until, or NULL */
    const char *reason;     /* --reason, or NULL */
    bool wants_clear;       /* --clear */
    bool is_wake;
    char expires[TT_TIME_TEXT_SIZE]; /* "": never */
    yyjson_val *object;              /* the current target; borrowed */
    struct ctl_session *session;     /* borrowed */
};

/* Returns the next time at which this machine's clock shows the time of day `seconds`. */
static int64_t next_local_s(int64_t now_s, int64_t seconds)
{
    time_t result = 0, now = (time_t)now_s;
    for (int days = 0; days < 2 && result <= now; days++) {
        struct tm local = {0};
        (void)localtime_r(&now, &local); /* the current time is in range */
        local.tm_mday += days;
        local.tm_hour = (int)(seconds / 3600);
        local.tm_min = (int)(seconds / 60 % 60);
        local.tm_sec = 0;
        local.tm_isdst = -1;
        result = mktime(&local);
    }
    return result;
}

static int parse_until(struct override *override, struct tt_err *err)
{
    const char *fallback = override->is_wake ? "2h" : "never";
    struct tt_str text = tt_str_c(override->until_text != NULL ? override->until_text : fallback);
    uint64_t now_ms = tt_clock_wall_ms(tt_clock_real()), ms = 0;
    int64_t value;
    if (tt_str_eq_c(text, "never")) {
        return TT_OK;
    }
    if (tt_schedule_parse_clock(text, &value)) {
        ms = (uint64_t)next_local_s((int64_t)(now_ms / 1000), value) * 1000;
    } else if (tt_duration_parse(text, &value)) {
        ms = value > 0 ? (now_ms + (uint64_t)value / 1000000 + 999) / 1000 * 1000 : 0;
    } else if (!tt_time_parse(text, &ms)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--until must be a time of day (22:00), a duration (3h), a timestamp "
                       "(2027-01-04T08:00:00Z) or \"never\"");
    }
    if (ms <= now_ms) {
        return TT_FAIL(err, TT_EBADREQUEST, "--until must be in the future");
    }
    (void)tt_time_format(ms, override->expires); /* terminated */
    return TT_OK;
}

static void write_bound(const struct override *override, const struct ctl_target *target,
                        const char *name, struct tt_buf *body)
{
    const char *reason = override->is_wake ? "woken manually" : "put to sleep manually";
    struct tt_json_writer w;
    tt_json_begin(&w, body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "apiVersion", TT_COST_VERSION);
    tt_json_c(&w, "kind", "ScalingBound");
    tt_json_object(&w, "metadata");
    tt_json_c(&w, "name", name);
    tt_json_array(&w, "ownerReferences"); /* a later object of the same name starts without it */
    tt_json_object(&w, NULL);
    tt_json_str(&w, "apiVersion", tt_json_get_str(override->object, "apiVersion"));
    tt_json_str(&w, "kind", target->resource->kind);
    tt_json_str(&w, "name", target->name);
    tt_json_str(&w, "uid", tt_json_get_str(override->object, "metadata.uid"));
    tt_json_object_end(&w);
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    tt_json_object(&w, "spec");
    tt_json_object(&w, "targetRef");
    tt_json_str(&w, "kind", target->resource->kind);
    tt_json_str(&w, "name", target->name);
    tt_json_object_end(&w);
    tt_json_c(&w, "source", "Override");
    tt_json_i64(&w, override->is_wake ? "min" : "max", override->is_wake ? 1 : 0);
    tt_json_c(&w, "reason", override->reason != NULL ? override->reason : reason);
    if (override->expires[0] != '\0') {
        tt_json_c(&w, "expires", override->expires);
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

/* Applies or deletes the bound. Server-side apply replaces the other command's limit atomically. */
static int send_bound(const struct override *override, const struct ctl_target *target,
                      struct tt_err *err)
{
    struct tt_str part = tt_str_head(target->name, NAME_PART_SIZE_MAX);
    part.len -= tt_str_ends(part, TT_STR(".")) ? 1 : 0;
    TT_AUTO_FREE char *name =
        part.len == target->name.len
            ? tt_xasprintf("override-%.*s-%.*s", TT_STR_ARG(target->resource->singular),
                           TT_STR_ARG(part))
            : tt_xasprintf("override-%.*s-%.*s-%08x", TT_STR_ARG(target->resource->singular),
                           TT_STR_ARG(part), tt_crc32c(0, target->name.ptr, target->name.len));
    TT_AUTO_FREE char *path =
        tt_xasprintf("/apis/" TT_COST_VERSION "/namespaces/%.*s/" TT_SCALING_BOUNDS "/%s%s",
                     TT_STR_ARG(ctl_session_namespace(override->session)), name,
                     override->wants_clear ? "" : "?fieldManager=tuttictl&force=true");
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct ctl_request request = {.method = "DELETE", .path = tt_str_c(path)};
    tt_buf_init(&body, BODY_SIZE_MAX);
    if (!override->wants_clear) {
        write_bound(override, target, name, &body);
        request.method = "PATCH";
        request.content_type = "application/apply-patch+yaml";
        request.body = tt_buf_view(&body);
    }
    int r = ctl_send(override->session, &request, &response, err);
    if (r == TT_ENOTFOUND && override->wants_clear) {
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

static int override_one(struct override *override, const struct ctl_target *target,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    CTL_AUTO_RESPONSE struct ctl_response object = {0};
    if (tt_scaling_resource(target->resource->group, target->resource->plural) == NULL ||
        target->name.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "name a Deployment, StatefulSet, CronJob, Server, ServerPool or Stack, "
                       "such as stack/shop");
    }
    tt_buf_init(&text, CTL_PATH_SIZE_MAX);
    ctl_resource_path(target->resource, ctl_session_namespace(override->session), target->name,
                      &text);
    int r = ctl_get(override->session, tt_buf_view(&text), &object, err);
    if (r != TT_OK) {
        return r;
    }
    override->object = yyjson_doc_get_root(object.doc);
    r = send_bound(override, target, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_reset(&text);
    ctl_resource_label(target->resource, target->name, &text);
    if (override->wants_clear) {
        ctl_print("%s has no manual override\n", text.ptr);
    } else {
        ctl_print("%s %s until %s\n", text.ptr, override->is_wake ? "runs" : "sleeps",
                  override->expires[0] != '\0' ? override->expires : "the override is cleared");
    }
    return TT_OK;
}

static int run_override(const struct ctl_args *args, bool is_wake, struct tt_err *err)
{
    struct override *override = args->state;
    TT_AUTO(ctl_resources) resources = NULL;
    struct ctl_targets targets = {.count = 0};
    override->is_wake = is_wake;
    override->session = args->session;
    if (override->wants_clear && (override->until_text != NULL || override->reason != NULL)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--clear cannot be combined with --until or --reason");
    }
    int r = parse_until(override, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_resources_load(args->session, &resources, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_targets_parse(resources, args->words, args->word_count, &targets, err);
    for (size_t i = 0; r == TT_OK && i < targets.count; i++) {
        r = override_one(override, &targets.items[i], err);
    }
    return r;
}

static int run_wake(const struct ctl_args *args, struct tt_err *err)
{
    return run_override(args, true, err);
}

static int run_sleep(const struct ctl_args *args, struct tt_err *err)
{
    return run_override(args, false, err);
}

static const struct ctl_option override_options[] = {
    CTL_OPTION(struct override, until_text, "until", 0, "TIME",
               "End of the override: 22:00 (local time), 3h, an RFC 3339 time, or never"),
    CTL_OPTION(struct override, reason, "reason", 0, "TEXT",
               "Explanation that \"tuttictl why\" shows"),
    CTL_OPTION(struct override, wants_clear, "clear", 0, NULL, "End the manual override now"),
    {.name = NULL},
};

const struct ctl_command ctl_wake_commands[] = {
    {
        .name = "wake",
        .usage = "TYPE/NAME... [OPTIONS]",
        .summary = "Run a workload, Server or Stack regardless of Schedules and Budgets.",
        .help = "The override lasts two hours unless --until is given, and replaces an earlier\n"
                "wake or sleep. A Stack starts its resources in dependency order.\n\n"
                "Examples:\n"
                "  tuttictl wake stack/shop --until 22:00\n"
                "  tuttictl wake deployment/web --until 30m --reason \"demo\"\n"
                "  tuttictl wake stack/shop --clear",
        .options = override_options,
        .state = CTL_ZERO_STATE(struct override),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_wake,
    },
    {
        .name = "sleep",
        .usage = "TYPE/NAME... [OPTIONS]",
        .summary = "Stop a workload, Server or Stack without changing its spec.",
        .help = "The override lasts until it is cleared unless --until is given, and replaces an\n"
                "earlier wake or sleep. A Stack stops its resources in reverse dependency order.\n"
                "Volumes and disks are kept.\n\n"
                "Examples:\n"
                "  tuttictl sleep stack/shop --until 08:00\n"
                "  tuttictl sleep stack/shop --clear",
        .options = override_options,
        .state = CTL_ZERO_STATE(struct override),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_sleep,
    },
    {.name = NULL},
};
