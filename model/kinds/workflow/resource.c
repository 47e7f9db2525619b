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
                    tt_str_eq_c(action, "delete") || tt_str_eq_c(action, "run");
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

bool tt_workflow_is_title(struct tt_str title)
{
    enum { TITLE_MAX = 80 };
    static const char forbidden[] = " <>{}[]?*\"#%\\^|~`$&,;:/";
    size_t count = 0;
    for (size_t i = 0; i < title.len; i++) {
        unsigned char c = (unsigned char)title.ptr[i];
        /* C1 control characters are two bytes: 0xc2, then 0x80 to 0x9f. */
        if (c < 0x20 || c == 0x7f || strchr(forbidden, c) != NULL ||
            (c == 0xc2 && i + 1 < title.len && (unsigned char)title.ptr[i + 1] < 0xa0)) {
            return false;
        }
        count += (c & 0xc0) != 0x80;
    }
    return count > 0 && count <= TITLE_MAX && tt_utf8_valid(title);
}
