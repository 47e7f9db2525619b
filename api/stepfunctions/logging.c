/* Converts between a client's loggingConfiguration and spec.logging, which selects the execution
 * events to log. There are no log groups: the named one appears in each log line and need not
 * exist. */
#include "api/stepfunctions/call.h"

#define INVALID_LOGGING "InvalidLoggingConfiguration"

static const char *const levels[][2] = {
    {"OFF", "Off"}, {"ALL", "All"}, {"ERROR", "Error"}, {"FATAL", "Fatal"}};
enum { LEVELS = sizeof levels / sizeof levels[0], ARN_SIZE_MAX = 256 };

static yyjson_val *requested(const struct states_call *call)
{
    return yyjson_obj_get(call->in, "loggingConfiguration");
}

/* Returns the row of levels that has this name in the given column, or LEVELS if there is none. */
static size_t find_level(struct tt_str level, size_t column)
{
    size_t i = 0;
    while (i < LEVELS && level.len > 0 && !tt_str_eq_c(level, levels[i][column])) {
        i++;
    }
    return i;
}

bool states_check_logging(struct states_call *call)
{
    struct tt_str level = tt_json_get_str(requested(call), "level");
    yyjson_val *destinations = yyjson_obj_get(requested(call), "destinations"), *destination;
    size_t i, count = yyjson_arr_size(destinations), at = find_level(level, 0);
    if (at == LEVELS) {
        states_fail(call, "ValidationException",
                    "1 validation error detected: Value '%.*s' at 'loggingConfiguration.level' "
                    "failed to satisfy constraint: Member must satisfy enum value set: [ALL, "
                    "FATAL, ERROR, OFF]",
                    TT_STR_ARG(level));
        return false;
    }
    if (count > 1 || (count == 0 && at > 0)) {
        states_fail(call, INVALID_LOGGING,
                    "Invalid Logging Configuration: Must specify exactly one Log Destination.");
        return false;
    }
    yyjson_arr_foreach(destinations, i, count, destination)
    {
        struct tt_str arn = tt_json_get_str(destination, "cloudWatchLogsLogGroup.logGroupArn");
        if (arn.len == 0 || arn.len > ARN_SIZE_MAX) {
            states_fail(
                call, INVALID_LOGGING,
                "Invalid Logging Configuration: the log group ARN must be 1 to %d characters long",
                ARN_SIZE_MAX);
            return false;
        }
    }
    return true;
}

/* Converts the request's loggingConfiguration to spec.logging. Returns NULL if out of memory. */
static yyjson_mut_val *logging_spec(const struct states_call *call)
{
    yyjson_val *logging = requested(call), *destination;
    yyjson_val *destinations = yyjson_obj_get(logging, "destinations");
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    size_t i, count;
    yyjson_mut_val *result =
        TT_JSON_BUILD(call->doc, "{level: %, includeExecutionData: %}",
                      TT_IN(levels[find_level(tt_json_get_str(logging, "level"), 0)][1]),
                      TT_IN((bool)yyjson_is_true(yyjson_obj_get(logging, "includeExecutionData"))));
    bool ok = result != NULL && list != NULL;
    yyjson_arr_foreach(destinations, i, count, destination)
    {
        struct tt_str arn = tt_json_get_str(destination, "cloudWatchLogsLogGroup.logGroupArn");
        ok = ok && yyjson_mut_arr_add_strncpy(call->doc, list, arn.ptr, arn.len);
    }
    return ok && (destinations == NULL ||
                  tt_json_put(call->doc, result, TT_STR("destinations"), list))
               ? result
               : NULL;
}

bool states_replace_logging(const struct states_call *call, yyjson_mut_val *spec)
{
    yyjson_mut_val *logging = tt_json_member(spec, TT_STR("logging"));
    return logging == NULL || tt_json_member(logging, TT_STR("destinations")) != NULL ||
           tt_json_put(call->doc, logging, TT_STR("destinations"), yyjson_mut_null(call->doc));
}

yyjson_mut_val *states_put_logging(const struct states_call *call, yyjson_mut_val *spec)
{
    return requested(call) == NULL ||
                   tt_json_put(call->doc, spec, TT_STR("logging"), logging_spec(call))
               ? spec
               : NULL;
}

bool states_has_logging(const struct states_call *call, yyjson_val *machine)
{
    yyjson_val *existing = tt_json_get(machine, "spec.logging");
    return requested(call) == NULL || existing == NULL
               ? requested(call) == NULL && existing == NULL
               : tt_json_equal(logging_spec(call), yyjson_val_mut_copy(call->doc, existing));
}

yyjson_mut_val *states_logging(const struct states_call *call, yyjson_val *machine)
{
    yyjson_val *logging = tt_json_get(machine, "spec.logging"), *arn;
    yyjson_val *destinations = yyjson_obj_get(logging, "destinations");
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    size_t i, count;
    size_t level = find_level(tt_json_get_str(logging, "level"), 1);
    yyjson_mut_val *result =
        TT_JSON_BUILD(call->doc, "{level: %, includeExecutionData: %}",
                      TT_IN(levels[level < LEVELS ? level : 0][0]),
                      TT_IN((bool)yyjson_is_true(yyjson_obj_get(logging, "includeExecutionData"))));
    bool ok = result != NULL && list != NULL;
    yyjson_arr_foreach(destinations, i, count, arn)
    {
        ok = ok && yyjson_mut_arr_append(
                       list, TT_JSON_BUILD(call->doc, "{cloudWatchLogsLogGroup: {logGroupArn: %}}",
                                           TT_IN(tt_json_str_of(arn))));
    }
    return ok && (destinations == NULL ||
                  tt_json_put(call->doc, result, TT_STR("destinations"), list))
               ? result
               : NULL;
}
