/* Validation of Schedules and ScalingBounds. */
#include "model/cost/instances.h"
#include "model/cost/scaling.h"
#include "model/cost/schedule.h"
#include "model/kinds/cost/hooks.h"

enum { TARGETS_MAX = 32, TAGS_MAX = 16, FIELD_SIZE_MAX = 128, REASON_SIZE_MAX = 512 };
enum { KIND_SIZE_MAX = 63 };

static bool is_kind_name(struct tt_str kind)
{
    return kind.len <= KIND_SIZE_MAX && tt_str_find_str(kind, TT_STR("/")) < 0;
}

/* Checks the kind of a bound's target, and the fields that only AWS instances have. */
static void check_target(struct rule_check *ctx, yyjson_mut_val *spec,
                         const struct tt_field_path *path)
{
    static const char *const aws_fields[] = {"targetRef.region", "targetRef.secretName"};
    struct tt_str kind = tt_json_mut_get_str(spec, "targetRef.kind");
    bool is_aws = tt_instance_is_aws(kind);
    bool is_provided =
        is_kind_name(kind) && tt_str_eq_c(tt_json_mut_get_str(spec, "targetRef.apiVersion"),
                                          TT_INSTANCE_PROVIDER_VERSION);
    if (kind.len > 0 && tt_scaling_kind(kind) == NULL && !is_aws && !is_provided) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "targetRef.kind",
                   "Invalid value: must be CronJob, Deployment, EC2Instance, RDSInstance, Server, "
                   "ServerPool, Stack, StatefulSet, or a kind of the apiVersion %s",
                   TT_INSTANCE_PROVIDER_VERSION);
    }
    for (size_t i = 0; i < 2; i++) {
        bool is_set = tt_json_mut_get_str(spec, aws_fields[i]).len > 0;
        if (is_aws && !is_set) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, path, aws_fields[i],
                       "Required value: as in status.instances of the Schedule");
        } else if (!is_aws && is_set) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, aws_fields[i],
                       "Forbidden: may be set only for an EC2Instance or RDSInstance");
        }
    }
}

static void validate_bound(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    int64_t min = tt_json_mut_get_i64(val, "min", -1), max = tt_json_mut_get_i64(val, "max", -1);
    const struct tt_scaling_kind *kind =
        tt_scaling_kind(tt_json_mut_get_str(val, "targetRef.kind"));
    struct tt_str version = tt_json_mut_get_str(val, "targetRef.apiVersion"), group;
    check_target(ctx, val, path);
    if (min < 0 && max < 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "max", "Required value: set min, max or both");
    } else if (max >= 0 && min > max) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "min", "Invalid value: %lld: must not exceed max",
                   (long long)min);
    } else if ((kind == NULL || !kind->has_replicas) && min > 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "min",
                   "Invalid value: %lld: must be 0 or 1, because a %s has no replicas",
                   (long long)min, kind != NULL ? kind->kind : "machine or provider resource");
    }
    if (kind != NULL && version.len > 0 && tt_str_cut(&version, '/', &group) &&
        !tt_str_eq_c(group, kind->group)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "targetRef.apiVersion",
                   "Invalid value: the group of a %s must be %s", kind->kind, kind->group);
    }
    if (tt_json_mut_get_str(val, "reason").len > REASON_SIZE_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_LONG, path, "reason",
                   "Too long: may not be more than %d bytes", REASON_SIZE_MAX);
    }
}

/* Returns the time of day in the field `name`, or -1 if it is missing or invalid. */
static int64_t check_clock(struct rule_check *ctx, yyjson_mut_val *window,
                           const struct tt_field_path *path, const char *name)
{
    yyjson_mut_val *value = yyjson_mut_obj_get(window, name);
    int64_t seconds;
    if (tt_schedule_parse_clock(tt_json_mut_str_of(value), &seconds)) {
        return seconds;
    }
    if (value != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name,
                   "Invalid value: %s: must be a time of day such as \"08:00\"",
                   rule_format_value(ctx, value));
    }
    return -1;
}

static void validate_window(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    int64_t start = check_clock(ctx, val, path, "start"), end = check_clock(ctx, val, path, "end");
    yyjson_mut_val *days = yyjson_mut_obj_get(val, "days");
    if (start == TT_WEEK_S / 7) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "start",
                   "Invalid value: \"24:00\": use \"00:00\" of the next day");
    } else if (start >= 0 && start == end) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "end",
                   "Invalid value: the window is empty; a whole day is \"00:00\" to \"24:00\"");
    }
    if (days != NULL && yyjson_mut_arr_size(days) == 0) {
        rule_cause(
            ctx, TT_ISSUE_INVALID, path, "days",
            "Invalid value: the window is empty; list days, or omit the field for every day");
    }
}

/* Bounds what the status repeats for every selected resource. */
static void validate_field(struct rule_check *ctx, yyjson_mut_val *field,
                           const struct tt_field_path *path)
{
    yyjson_mut_val *running = yyjson_mut_obj_get(field, "running");
    yyjson_mut_val *stopped = yyjson_mut_obj_get(field, "stopped");
    yyjson_mut_val *values[] = {yyjson_mut_obj_get(field, "path"), running, stopped};
    static const char *const names[] = {"providerField.path", "providerField.running",
                                        "providerField.stopped"};
    for (size_t i = 0; i < 3; i++) {
        if (yyjson_mut_is_ctn(values[i]) || tt_json_mut_str_of(values[i]).len > FIELD_SIZE_MAX) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, names[i],
                       "Invalid value: must be a scalar of at most %d bytes", FIELD_SIZE_MAX);
        }
    }
    if (running != NULL && stopped != NULL && tt_json_equal(running, stopped)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, names[2],
                   "Invalid value: must differ from running");
    }
}

static void validate_target(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *aws = yyjson_mut_obj_get(val, "aws");
    yyjson_mut_val *field = yyjson_mut_obj_get(val, "providerField");
    size_t tag_count = yyjson_mut_obj_size(yyjson_mut_obj_get(aws, "tags"));
    if (aws != NULL && yyjson_mut_obj_size(val) > 1) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "aws",
                   "Forbidden: may not be set together with other fields; add another target");
    } else if (aws != NULL && (tag_count == 0 || tag_count > TAGS_MAX)) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "aws.tags", "Required value: 1 to %d tags",
                   TAGS_MAX);
    } else if (field != NULL && yyjson_mut_obj_get(val, "kinds") != NULL) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "kinds",
                   "Forbidden: may not be set together with providerField");
    } else if (field != NULL) {
        validate_field(ctx, field, path);
    } else if (aws == NULL && yyjson_mut_obj_get(val, "selector") == NULL) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "selector",
                   "Required value: {} selects all objects of the namespace");
    }
}

static void check_count(struct rule_check *ctx, yyjson_mut_val *spec,
                        const struct tt_field_path *path, const char *name, size_t count_max)
{
    yyjson_mut_val *list = yyjson_mut_obj_get(spec, name);
    if (yyjson_mut_arr_size(list) > count_max) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, name, "Too many: must have at most %zu items",
                   count_max);
    }
}

/* Checks a new or changed time zone against this host's zone files. */
static void check_zone(struct rule_check *ctx, yyjson_mut_val *spec,
                       const struct tt_field_path *path)
{
    struct tt_str name = tt_json_mut_get_str(spec, "timeZone");
    struct tt_zone *zone = NULL;
    if (name.len == 0 || tt_str_eq(name, tt_json_mut_get_str(ctx->old, "spec.timeZone"))) {
        return;
    }
    /* "localtime" would differ between members. */
    if (tt_str_eq_c(name, "localtime") || tt_zone_read(name, &zone, NULL) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "timeZone",
                   "Invalid value: %s: unknown time zone; use an IANA name such as Europe/Berlin",
                   rule_format_value(ctx, yyjson_mut_obj_get(spec, "timeZone")));
    }
    tt_zone_free(zone);
}

static void validate_schedule(struct rule_check *ctx, yyjson_mut_val *val,
                              const struct tt_field_path *path)
{
    const struct tt_field_path holidays = {.parent = path, .name = TT_STR("holidays")};
    yyjson_mut_val *dates = yyjson_mut_obj_get(val, "holidays"), *item;
    size_t i, count;
    check_zone(ctx, val, path);
    check_count(ctx, val, path, "windows", TT_WINDOWS_MAX);
    check_count(ctx, val, path, "targets", TARGETS_MAX);
    check_count(ctx, val, path, "holidays", TT_HOLIDAYS_MAX);
    yyjson_mut_arr_foreach(dates, i, count, item)
    {
        const struct tt_field_path at = {.parent = &holidays, .index = i};
        int64_t date;
        if (!tt_schedule_parse_date(tt_json_mut_str_of(item), &date)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &at, "",
                       "Invalid value: %s: must be a date such as \"2027-01-01\"",
                       rule_format_value(ctx, item));
        }
    }
}

const struct tt_rule kinds_validate_schedule[] = {
    {"scalingBound", NULL, validate_bound, NULL},
    {"schedule", NULL, validate_schedule, NULL},
    {"scheduleTarget", NULL, validate_target, NULL},
    {"scheduleWindow", NULL, validate_window, NULL},
    {.name = NULL},
};
