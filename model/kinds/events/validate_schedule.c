/* Validation of WorkflowSchedules. A schedule that could never have a tick is rejected. */
#include "base/cron.h"
#include "base/duration.h"
#include "model/kinds/events/hooks.h"

enum { SPEC_SIZE_MAX = 64 << 10, NS_PER_S = 1000000000 };

static bool has(yyjson_mut_val *spec, const char *field)
{
    return tt_json_mut_get_str(spec, field).len > 0;
}

/* The schema reports a malformed duration. */
static void check_seconds(struct rule_check *ctx, yyjson_mut_val *spec,
                          const struct tt_field_path *path, const char *field)
{
    int64_t ns = 0;
    if (tt_duration_parse(tt_json_mut_get_str(spec, field), &ns) &&
        (ns < NS_PER_S || ns % NS_PER_S != 0)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, field,
                   "Invalid value: must be a positive number of whole seconds");
    }
}

static void check_cron(struct rule_check *ctx, yyjson_mut_val *spec,
                       const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_get_str(spec, "cron");
    struct tt_str name = tt_json_mut_get_str(spec, "timeZone");
    struct tt_zone *zone = NULL;
    struct tt_cron cron;
    if (text.len > 0 && !tt_cron_parse(text, &cron)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "cron",
                   "Invalid value: expected five fields: minute, hour, day of month, month and day "
                   "of week, such as \"30 6 * * mon-fri\"");
    } else if (text.len > 0 && tt_cron_next(&cron, 0) == INT64_MIN) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "cron", "Invalid value: this date never occurs");
    }
    if (name.len > 0 && text.len == 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "timeZone", "Invalid value: requires spec.cron");
    } else if (name.len > 0 && !tt_str_eq(name, tt_json_mut_get_str(ctx->old, "spec.timeZone")) &&
               tt_zone_read(name, &zone, NULL) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "timeZone",
                   "Invalid value: must be an IANA time zone that is installed on the servers, "
                   "such as Europe/Berlin");
    }
    tt_zone_free(zone);
}

static void validate_schedule(struct rule_check *ctx, yyjson_mut_val *spec,
                              const struct tt_field_path *path)
{
    bool is_topic = tt_json_mut_get(spec, "target.topic") != NULL;
    if (has(spec, "cron") + has(spec, "every") + has(spec, "at") != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: must have exactly one of cron, every and at");
    }
    if (is_topic == (tt_json_mut_get(spec, "target.workflow") != NULL)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "target",
                   "Invalid value: must have exactly one of workflow and topic");
    }
    if (is_topic && !tt_str_eq_c(tt_json_mut_get_str(spec, "overlap"), "Allow")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "overlap",
                   "Invalid value: must be Allow for a topic");
    }
    check_cron(ctx, spec, path);
    check_seconds(ctx, spec, path, "every");
    check_seconds(ctx, spec, path, "startingDeadline");
    TT_AUTO_BUF struct tt_buf text; /* each tick rewrites the object */
    tt_buf_init(&text, SPEC_SIZE_MAX);
    tt_json_mut_write(&text, spec);
    if (!tt_buf_ok(&text)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "", "Invalid value: must be at most %d KiB",
                   SPEC_SIZE_MAX >> 10);
    }
}

const struct tt_rule kinds_validate_workflow_schedule[] = {
    {"workflowSchedule", NULL, validate_schedule, NULL},
    {.name = NULL},
};
