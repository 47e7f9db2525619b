#include "reconciler/containers/workloads/job_policy.h"

#include "base/clock_filter.h"

enum { BACKOFF_MS = 10000, BACKOFF_MS_MAX = 600000 };

static bool has_value(yyjson_val *values, int64_t code)
{
    yyjson_val *value;
    size_t i;
    size_t n;
    int64_t number;
    yyjson_arr_foreach(values, i, n, value)
    {
        if (tt_json_to_i64(value, &number) && number == code) {
            return true;
        }
    }
    return false;
}

/* Reports whether an onExitCodes rule matches. Containers that exited with 0 never match. */
static bool matches_exit_codes(yyjson_val *rule, const struct tt_view *pod)
{
    static const char *const lists[] = {"status.containerStatuses", "status.initContainerStatuses"};
    struct tt_str only = tt_json_get_str(rule, "containerName");
    bool in = tt_str_eq_c(tt_json_get_str(rule, "operator"), "In");
    for (size_t k = 0; k < 2; k++) {
        yyjson_val *container;
        size_t i;
        size_t n;
        yyjson_arr_foreach(tt_json_get(pod->root, lists[k]), i, n, container)
        {
            int64_t code = tt_json_get_i64(container, "state.terminated.exitCode", 0);
            if (code != 0 &&
                (only.len == 0 || tt_str_eq(only, tt_json_get_str(container, "name"))) &&
                has_value(yyjson_obj_get(rule, "values"), code) == in) {
                return true;
            }
        }
    }
    return false;
}

static bool matches_conditions(yyjson_val *patterns, const struct tt_view *pod)
{
    yyjson_val *pattern;
    yyjson_val *condition;
    size_t i, j, n, m;
    yyjson_arr_foreach(patterns, i, n, pattern)
    {
        yyjson_arr_foreach(tt_json_get(pod->root, "status.conditions"), j, m, condition)
        {
            if (tt_str_eq(tt_json_get_str(condition, "type"), tt_json_get_str(pattern, "type")) &&
                tt_str_eq(tt_json_get_str(condition, "status"),
                          tt_json_get_str(pattern, "status"))) {
                return true;
            }
        }
    }
    return false;
}

enum job_failure_action job_match_failure_policy(yyjson_val *spec, const struct tt_view *pod)
{
    yyjson_val *rule;
    size_t i;
    size_t n;
    yyjson_arr_foreach(tt_json_get(spec, "podFailurePolicy.rules"), i, n, rule)
    {
        yyjson_val *codes = yyjson_obj_get(rule, "onExitCodes");
        struct tt_str action = tt_json_get_str(rule, "action");
        if (codes != NULL ? !matches_exit_codes(codes, pod)
                          : !matches_conditions(yyjson_obj_get(rule, "onPodConditions"), pod)) {
            continue;
        }
        return tt_str_eq_c(action, "Ignore")      ? JOB_IGNORE
               : tt_str_eq_c(action, "FailIndex") ? JOB_FAIL_INDEX
               : tt_str_eq_c(action, "FailJob")   ? JOB_FAIL
                                                  : JOB_COUNT;
    }
    return JOB_COUNT;
}

uint64_t job_pod_ended_ms(const struct tt_view *pod, uint64_t now_ms)
{
    yyjson_val *container;
    size_t i;
    size_t n;
    uint64_t newest = 0;
    yyjson_arr_foreach(tt_json_get(pod->root, "status.containerStatuses"), i, n, container)
    {
        uint64_t at;
        if (tt_time_parse(tt_json_get_str(container, "state.terminated.finishedAt"), &at) &&
            at > newest && !tt_time_is_future(at, now_ms)) {
            newest = at;
        }
    }
    if (newest == 0) {
        (void)tt_time_parse(tt_view_str(pod, "metadata.creationTimestamp"), &newest);
    }
    return tt_time_is_future(newest, now_ms) ? 0 : newest;
}

uint64_t job_backoff_ms(size_t failures)
{
    uint64_t wait = failures > 0 ? BACKOFF_MS : 0;
    for (size_t i = 1; i < failures && wait < BACKOFF_MS_MAX; i++) {
        wait *= 2;
    }
    return wait < BACKOFF_MS_MAX ? wait : BACKOFF_MS_MAX;
}

bool job_has_succeeded(yyjson_val *spec, const struct indexes *done, struct tt_arena *arena)
{
    yyjson_val *rule;
    size_t i;
    size_t n;
    yyjson_arr_foreach(tt_json_get(spec, "successPolicy.rules"), i, n, rule)
    {
        struct tt_str text = tt_json_get_str(rule, "succeededIndexes");
        struct indexes required = {.size = 0};
        size_t found = 0;
        if (text.len == 0) {
            found = done->count;
        } else if (!indexes_init(&required, arena, done->size)) {
            return false;
        } else {
            indexes_read(&required, text);
            for (size_t k = 0; k < required.size; k++) {
                found += indexes_has(&required, k) && indexes_has(done, k);
            }
        }
        int64_t enough = tt_json_get_i64(rule, "succeededCount",
                                         text.len > 0 ? (int64_t)required.count : INT64_MAX);
        if ((int64_t)found >= enough) {
            return true;
        }
    }
    return false;
}
