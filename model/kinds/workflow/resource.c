/* Parses task resources and connections. Nothing fails: unknown text yields an empty result. */
#include "model/kinds/workflow/resource.h"

struct tt_str tt_object_task_action(struct tt_str resource)
{
    if (!tt_str_starts(resource, TT_STR(TT_OBJECT_TASK_PREFIX))) {
        return TT_STR("");
    }
    struct tt_str action = tt_str_skip(resource, sizeof TT_OBJECT_TASK_PREFIX - 1);
    if (tt_str_ends(action, TT_STR(".sync"))) {
        action.len -= sizeof ".sync" - 1;
    }
    bool is_known = tt_str_eq_c(action, "create") || tt_str_eq_c(action, "apply") ||
                    tt_str_eq_c(action, "delete");
    return is_known ? action : TT_STR("");
}

struct tt_str tt_connection_secret(struct tt_str arn)
{
    ptrdiff_t slash = tt_str_find(arn, '/');
    if (slash < 0) {
        return arn;
    }
    struct tt_str rest = tt_str_skip(arn, (size_t)slash + 1);
    slash = tt_str_find(rest, '/');
    return slash < 0 ? rest : tt_str_head(rest, (size_t)slash);
}
