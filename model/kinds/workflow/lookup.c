/* Applies the naming rule of each workflow kind (workflow.h). */
#include "model/kinds/workflow/lookup.h"

#include "model/schema/format.h"

bool tt_workflow_is_object_name(struct tt_str name)
{
    return format_check(TT_STR("dns1123Subdomain"), name) == NULL;
}

struct tt_str tt_workflow_stored_name(struct tt_arena *arena, struct tt_str plural,
                                      struct tt_str name)
{
    const struct tt_workflow_target target = tt_workflow_target(name);
    struct tt_str machine = tt_workflow_object_name(arena, target.title, TT_STR(""));
    struct tt_str stored = TT_STR("");
    char function[TT_FUNCTION_NAME_SIZE];
    if (tt_str_eq_c(plural, "statemachines") || tt_str_eq_c(plural, "activities") ||
        tt_str_eq_c(plural, "executions")) {
        stored = tt_workflow_object_name(arena, name, TT_STR(""));
    } else if (tt_str_eq_c(plural, "statemachineversions") && target.version > 0) {
        stored = tt_workflow_version_name(arena, machine, target.version);
    } else if (tt_str_eq_c(plural, "statemachinealiases") && target.alias.len > 0) {
        stored = tt_workflow_alias_name(arena, machine, target.alias);
    } else if (tt_str_eq_c(plural, "functions") && tt_workflow_function(name, function)) {
        stored = tt_str_c(tt_arena_printf(arena, "%s", function));
    }
    return stored.len > 0 ? stored : name;
}
