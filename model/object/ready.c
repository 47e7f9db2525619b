#include "model/object/ready.h"

#include <stdio.h>

#include "model/kinds/area.h"
#include "model/object/condition.h"

bool ready_is_observed(yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    bool is_observed = tt_json_get_i64(root, "status.observedGeneration", 0) >=
                       tt_json_get_i64(root, "metadata.generation", 0);
    (void)snprintf(missing, TT_MISSING_SIZE, "%s", /* cannot truncate */
                   is_observed ? "" : "the latest change has not been observed yet");
    return is_observed;
}

bool ready_is_true(yyjson_val *condition)
{
    return tt_str_eq_c(tt_json_get_str(condition, "status"), "True");
}

bool ready_is_complete(yyjson_val *root, yyjson_val *failure, char missing[TT_MISSING_SIZE])
{
    missing[0] = '\0';
    if (failure != NULL) {
        struct tt_str message = tt_json_get_str(failure, "message");
        (void)snprintf(missing, TT_MISSING_SIZE, "has failed: %.*s", /* may be truncated */
                       TT_STR_ARG(message.len > 0 ? message : tt_json_get_str(failure, "reason")));
    } else if (!ready_is_true(tt_condition_find(root, "Complete"))) {
        (void)snprintf(missing, TT_MISSING_SIZE, "has not completed");
    }
    return missing[0] == '\0';
}

bool ready_by_condition(bool needs_condition, yyjson_val *root, char missing[TT_MISSING_SIZE])
{
    yyjson_val *condition = tt_condition_find(root, "Ready");
    struct tt_str message = tt_json_get_str(condition, "message");
    missing[0] = '\0';
    if (condition == NULL) {
        /* A provider's resource gets its condition only when its creation ends. */
        bool is_creating = tt_str_eq_c(tt_json_get_str(root, "status.pending"), "Create");
        const char *reason = is_creating ? "being created" : "not reconciled yet";
        (void)snprintf(missing, TT_MISSING_SIZE, "%s", needs_condition ? reason : "");
    } else if (!ready_is_true(condition)) {
        (void)snprintf(missing, TT_MISSING_SIZE, "%.*s",
                       TT_STR_ARG(message.len > 0 ? message : TT_STR("not ready")));
    } else if (needs_condition && tt_json_get(root, "status.observedGeneration") != NULL) {
        return ready_is_observed(root, missing); /* a Site only reports and has no such field */
    }
    return missing[0] == '\0';
}

bool tt_object_is_ready(struct tt_str group, struct tt_str kind, yyjson_val *root,
                        char ret_missing[TT_MISSING_SIZE])
{
    const struct tt_readiness *readiness = &tt_hooks_by_kind(group, kind)->readiness;
    if (readiness->is_ready != NULL) {
        return readiness->is_ready(root, ret_missing);
    }
    bool needs_condition = tt_str_ends(group, TT_STR(".tutti.dev")) && !readiness->has_no_condition;
    return ready_by_condition(needs_condition, root, ret_missing);
}

bool tt_kind_runs_to_completion(struct tt_str group, struct tt_str kind)
{
    return tt_hooks_by_kind(group, kind)->readiness.find_failure != NULL;
}

bool tt_object_has_failed(struct tt_str group, struct tt_str kind, yyjson_val *root)
{
    const struct tt_readiness *readiness = &tt_hooks_by_kind(group, kind)->readiness;
    return readiness->find_failure != NULL && readiness->find_failure(root) != NULL;
}
