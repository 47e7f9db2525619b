/* A description that fills its buffer is the start of one condition's message. */
#include "model/object/ready_text.h"

struct tt_str tt_missing_rest(yyjson_val *root, const char missing[TT_MISSING_SIZE])
{
    struct tt_str shown = tt_str_c(missing), prefix = TT_STR("has failed: ");
    yyjson_val *condition;
    size_t i, n;
    if (shown.len < TT_MISSING_SIZE - 1) {
        return TT_STR("");
    }
    shown = tt_str_skip(shown, tt_str_starts(shown, prefix) ? prefix.len : 0);
    yyjson_arr_foreach(tt_json_get(root, "status.conditions"), i, n, condition)
    {
        struct tt_str message = tt_json_get_str(condition, "message");
        if (tt_str_starts(message, shown)) {
            return tt_str_skip(message, shown.len);
        }
    }
    return TT_STR("");
}
