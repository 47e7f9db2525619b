/* tuttictl wake and sleep create, replace or delete the manual override of an object: one
 * ScalingBound with the source Override, named after the object. */
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "ctl/cost/instances.h"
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
    struct tt_instance_ref target;   /* the current one; of an object, only the kind and the name */
    struct tt_str singular, name;    /* the target as the name of the bound has it */
    yyjson_val *object;              /* the target, or the Schedule of an AWS instance; borrowed */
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

static void write_bound(const struct override *override, const char *name, struct tt_buf *body)
{
    const struct tt_instance_ref *target = &override->target;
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
    tt_json_str(&w, "apiVersion",
                target->region.len > 0 ? TT_STR(TT_COST_VERSION)
                                       : tt_json_get_str(override->object, "apiVersion"));
    tt_json_str(&w, "kind", target->region.len > 0 ? TT_STR("Schedule") : target->kind);
    tt_json_str(&w, "name", tt_json_get_str(override->object, "metadata.name"));
    tt_json_str(&w, "uid", tt_json_get_str(override->object, "metadata.uid"));
    tt_json_object_end(&w);
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    tt_json_object(&w, "spec");
    tt_json_object(&w, "targetRef");
    tt_json_str(&w, "kind", target->kind);
    tt_json_str(&w, "name", target->name);
    if (target->region.len > 0) {
        tt_json_str(&w, "region", target->region);
        tt_json_str(&w, "secretName", target->secret);
    } else if (tt_scaling_kind(target->kind) == NULL) {
        tt_json_c(&w, "apiVersion", TT_INSTANCE_PROVIDER_VERSION);
    }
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
static int send_bound(const struct override *override, struct tt_err *err)
{
    struct tt_str part = tt_str_head(override->name, NAME_PART_SIZE_MAX);
    part.len -= tt_str_ends(part, TT_STR(".")) ? 1 : 0;
    TT_AUTO_FREE char *name =
        part.len == override->name.len
            ? tt_xasprintf("override-%.*s-%.*s", TT_STR_ARG(override->singular), TT_STR_ARG(part))
            : tt_xasprintf("override-%.*s-%.*s-%08x", TT_STR_ARG(override->singular),
                           TT_STR_ARG(part), tt_crc32c(0, override->name.ptr, override->name.len));
    TT_AUTO_FREE char *path =
        tt_xasprintf("/apis/" TT_COST_VERSION "/namespaces/%.*s/" TT_SCALING_BOUNDS "/%s%s",
                     TT_STR_ARG(ctl_session_namespace(override->session)), name,
                     override->wants_clear ? "" : "?fieldManager=tuttictl&force=true");
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct ctl_request request = {.method = "DELETE", .path = tt_str_c(path)};
    tt_buf_init(&body, BODY_SIZE_MAX);
    if (!override->wants_clear) {
        write_bound(override, name, &body);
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

static int apply_override(const struct override *override, const char *label, struct tt_err *err)
{
    int r = send_bound(override, err);
    if (r == TT_OK && override->wants_clear) {
        ctl_print("%s has no manual override\n", label);
    } else if (r == TT_OK) {
        ctl_print("%s %s until %s\n", label, override->is_wake ? "runs" : "sleeps",
                  override->expires[0] != '\0' ? override->expires : "the override is cleared");
    }
    return r;
}

static int override_instance(struct override *override, const char *word, struct tt_err *err)
{
    struct tt_instance_ref requested;
    struct ctl_instance found;
    if (!ctl_instance_parse(word, &requested)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s is not an AWS instance; name objects in a separate command", word);
    }
    int r = ctl_instance_find(override->session, requested.kind, requested.name, &found, err);
    if (r == TT_OK) {
        TT_AUTO_FREE char *name =
            tt_xasprintf("%.*s.%.*s", TT_STR_ARG(found.ref.name), TT_STR_ARG(found.ref.region));
        override->target = found.ref;
        override->singular =
            tt_str_c(tt_str_eq_c(requested.kind, TT_INSTANCE_EC2) ? "ec2instance" : "rdsinstance");
        override->name = tt_str_c(name);
        override->object = found.schedule;
        r = apply_override(override, word, err);
    }
    ctl_response_fini(&found.response);
    return r;
}

static int override_instances(struct override *override, const struct ctl_args *args,
                              struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < args->word_count; i++) {
        r = override_instance(override, args->words[i], err);
    }
    return r;
}

/* Checks that a bound can affect the target. Only a Schedule knows how to stop a provider's
 * resource. */
static int check_target(const struct override *override, const struct ctl_target *target,
                        struct tt_err *err)
{
    bool is_provided = tt_str_eq_c(target->resource->group, "terraform.tutti.dev");
    struct ctl_instance found;
    if (target->name.len == 0 ||
        (!is_provided &&
         tt_scaling_resource(target->resource->group, target->resource->plural) == NULL)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "name a Deployment, StatefulSet, CronJob, Server, ServerPool or Stack, "
                       "such as stack/shop, or an instance of a Schedule, such as rdsinstance/db");
    }
    if (!is_provided || override->wants_clear) {
        return TT_OK;
    }
    int r = ctl_instance_find(override->session, target->resource->kind, target->name, &found, err);
    ctl_response_fini(&found.response);
    return r;
}

static int override_one(struct override *override, const struct ctl_target *target,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    CTL_AUTO_RESPONSE struct ctl_response object = {0};
    tt_buf_init(&text, CTL_PATH_SIZE_MAX);
    int r = check_target(override, target, err);
    if (r != TT_OK) {
        return r;
    }
    ctl_resource_path(target->resource, ctl_session_namespace(override->session), target->name,
                      &text);
    r = ctl_get(override->session, tt_buf_view(&text), &object, err);
    if (r != TT_OK) {
        return r;
    }
    override->target =
        (struct tt_instance_ref){.kind = target->resource->kind, .name = target->name};
    override->singular = target->resource->singular;
    override->name = target->name;
    override->object = yyjson_doc_get_root(object.doc);
    tt_buf_reset(&text);
    ctl_resource_label(target->resource, target->name, &text);
    return apply_override(override, text.ptr, err);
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
    struct tt_instance_ref instance;
    if (ctl_instance_parse(args->words[0], &instance)) {
        return override_instances(override, args, err);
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
                "  tuttictl wake ec2instance/i-0abc rdsinstance/db\n"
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
                "  tuttictl sleep rdsinstance/db\n"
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
