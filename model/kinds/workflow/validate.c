/* Validation of state machines. An invalid definition is never stored, and each diagnostic is
 * reported with its line. The logging configuration is size-limited. */
#include "lib/asl/asl.h"
#include "model/kinds/workflow/hooks.h"
#include "model/schema/validation.h"

enum { DESTINATION_MAX = 256 /* bytes; same limit as Step Functions */ };

static void validate_state_machine(struct rule_check *ctx, yyjson_mut_val *val,
                                   const struct tt_field_path *path)
{
    struct tt_asl_diagnostics diagnostics = {.arena = ctx->arena};
    TT_AUTO(tt_asl_machine) machine = NULL;
    struct tt_str definition = tt_json_mut_get_str(val, "definition");
    if (definition.len == 0) {
        return; /* the schema reports the missing field */
    }
    /* An unchanged definition must not block updates to the rest of the object. */
    bool is_unchanged = tt_str_eq(definition, tt_json_mut_get_str(ctx->old, "spec.definition"));
    int r = is_unchanged ? tt_asl_machine_load(definition, &diagnostics, &machine, NULL)
                         : tt_asl_machine_new(definition, &diagnostics, &machine, NULL);
    if (r == TT_OK) {
        return;
    }
    for (size_t i = 0; i < diagnostics.count; i++) {
        const struct tt_asl_diagnostic *diagnostic = &diagnostics.items[i];
        rule_cause(ctx, TT_ISSUE_INVALID, path, "definition", "Invalid value: line %zu, %.*s: %.*s",
                   diagnostic->line, TT_STR_ARG(diagnostic->path), TT_STR_ARG(diagnostic->message));
    }
}

/* Limits the logging configuration, which is copied into every execution, and its destination,
 * which appears in every log line. */
static void validate_logging(struct rule_check *ctx, yyjson_mut_val *val,
                             const struct tt_field_path *path)
{
    yyjson_mut_val *destinations = tt_json_member(val, TT_STR("destinations"));
    size_t size = yyjson_mut_get_len(yyjson_mut_arr_get_first(destinations));
    if (yyjson_mut_arr_size(destinations) > 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "destinations",
                   "Invalid value: must have at most 1 item");
    } else if (yyjson_mut_arr_size(destinations) == 1 && (size == 0 || size > DESTINATION_MAX)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "destinations",
                   "Invalid value: must be 1 to %d bytes long", DESTINATION_MAX);
    }
}

const struct tt_rule kinds_validate_workflow[] = {
    {"logging", NULL, validate_logging, NULL},
    {"stateMachine", NULL, validate_state_machine, NULL},
    {.name = NULL},
};
