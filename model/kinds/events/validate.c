/* Validation of Topics and Subscriptions. A filter that cannot be compiled is never stored. */
#include "base/duration.h"
#include "lib/cel/cel.h"
#include "lib/event_pattern/pattern.h"
#include "model/kinds/events/hooks.h"
#include "model/schema/quantity.h"

enum { CONDITION_SIZE_MAX = 4096, PATH_SIZE_MAX = 1024, SPEC_SIZE_MAX = 32 << 10 };

/* The schema reports a malformed duration. */
static void check_duration(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path, const char *field, const char *most)
{
    int64_t ns = 0, ns_max = 0;
    if (tt_duration_parse(tt_json_mut_get_str(spec, field), &ns) &&
        tt_duration_parse(tt_str_c(most), &ns_max) && (ns < 1000000 || ns > ns_max)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, field, "Invalid value: must be from 1ms to %s",
                   most);
    }
}

static void validate_topic(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path)
{
    struct tt_quantity quantity;
    int64_t size = tt_json_mut_get_i64(spec, "maxSize", 0);
    if (tt_quantity_parse(tt_json_mut_get_text(spec, "maxSize"), &quantity) &&
        !tt_quantity_value(&quantity, &size)) {
        size = 0;
    }
    if (size < 1 << 20 || size > 1 << 30) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "maxSize",
                   "Invalid value: must be from 1Mi to 1Gi");
    }
    check_duration(ctx, spec, path, "retention", "8760h");
}

static void validate_filter(struct rule_check *ctx, yyjson_mut_val *filter,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *pattern = tt_json_mut_get(filter, "pattern");
    struct tt_str when = tt_json_mut_get_str(filter, "when"), name = TT_STR("event");
    const struct tt_cel_names names = {&name, 1};
    struct tt_cel *cel = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (pattern != NULL && tt_pattern_check(pattern, &err) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "pattern", "Invalid value: %s", tt_err_cause(&err));
    }
    tt_err_init(&err);
    if (when.len > CONDITION_SIZE_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "when", "Invalid value: must be at most %d bytes",
                   CONDITION_SIZE_MAX);
    } else if (when.len > 0 && tt_cel_compile(ctx->arena, when, &names, &cel, &err) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "when", "Invalid value: %s", tt_err_cause(&err));
    } else if (cel != NULL && !tt_cel_may_be(cel, TT_CEL_BOOL)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "when", "Invalid value: must evaluate to a bool");
    }
}

static bool is_request_path(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((unsigned char)text.ptr[i] <= ' ' || (unsigned char)text.ptr[i] >= 0x7f) {
            return false;
        }
    }
    return tt_str_starts(text, TT_STR("/")) && text.len <= PATH_SIZE_MAX;
}

static void validate_subscription(struct rule_check *ctx, yyjson_mut_val *spec,
                                  const struct tt_field_path *path)
{
    static const char *const targets[] = {"workflow", "topic", "http", "service", "function"};
    yyjson_mut_val *target = tt_json_mut_get(spec, "target");
    size_t count = yyjson_mut_is_true(tt_json_mut_get(target, "pull"));
    for (size_t i = 0; i < sizeof targets / sizeof targets[0]; i++) {
        count += tt_json_mut_get(target, targets[i]) != NULL;
    }
    if (count != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "target",
                   "Invalid value: must have exactly one of workflow, topic, http, service, "
                   "function and pull");
    }
    struct tt_str next = tt_json_mut_get_str(target, "topic.name");
    if (next.len > 0 && tt_str_eq(next, tt_json_mut_get_str(spec, "topic"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "target.topic.name",
                   "Invalid value: must differ from spec.topic");
    }
    if (tt_json_mut_get(target, "service") != NULL &&
        !is_request_path(tt_json_mut_get_str(target, "service.path"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "target.service.path",
                   "Invalid value: must start with / and be at most %d visible ASCII characters",
                   PATH_SIZE_MAX);
    }
    check_duration(ctx, spec, path, "delivery.timeout", "15m");
    check_duration(ctx, spec, path, "delivery.backoff", "5m");
    check_duration(ctx, spec, path, "delivery.maxAge", "8760h");
    TT_AUTO_BUF struct tt_buf text; /* every delivery pass parses the spec */
    tt_buf_init(&text, SPEC_SIZE_MAX);
    tt_json_mut_write(&text, spec);
    if (!tt_buf_ok(&text)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "", "Invalid value: must be at most %d KiB",
                   SPEC_SIZE_MAX >> 10);
    }
}

const struct tt_rule kinds_validate_events[] = {
    {"eventFilter", NULL, validate_filter, NULL},
    {"subscription", NULL, validate_subscription, NULL},
    {"topic", NULL, validate_topic, NULL},
    {.name = NULL},
};
