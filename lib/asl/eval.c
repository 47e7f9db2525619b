#include "lib/asl/eval.h"

#include <stdarg.h>

#include "base/elide.h"

enum {
    VALUE_SIZE_MAX = 1 << 20,
    FAILURE_COST = 16384, /* charged to the step, because a message can render a large value */
};

yyjson_mut_val *asl_fail(struct asl_eval *e, const char *error, const char *fmt, ...)
{
    if (asl_has_failed(e)) {
        return NULL;
    }
    if (e->spent != NULL) {
        *e->spent += FAILURE_COST;
    }
    va_list args;
    va_start(args, fmt);
    struct tt_str cause = tt_elide_vprintf(e->arena, TT_MESSAGE_SIZE + 1, fmt, args);
    va_end(args);
    e->error = tt_str_c(error);
    e->cause = cause.len > 0 ? cause : TT_STR("the state exceeds the memory limit");
    return NULL;
}

bool asl_spend(struct asl_eval *e, size_t amount)
{
    if (e->spent != NULL) {
        *e->spent += amount < e->budget ? amount : e->budget;
    }
    if (amount > e->budget) {
        e->budget = 0;
        (void)asl_fail(e, ASL_RUNTIME, "The state's expressions exceed the evaluation limit");
        return false;
    }
    e->budget -= amount;
    return true;
}

size_t asl_text_cost(yyjson_mut_val *val)
{
    bool is_text = yyjson_mut_is_str(val) || yyjson_mut_is_raw(val);
    return is_text ? yyjson_mut_get_len(val) / ASL_MEASURED_PER_UNIT : 0;
}

yyjson_mut_val *asl_checked(struct asl_eval *e, yyjson_mut_val *val)
{
    return val != NULL ? val : asl_fail(e, ASL_RUNTIME, "The state exceeds the memory limit");
}

yyjson_mut_val *asl_string(struct asl_eval *e, struct tt_str text)
{
    return asl_checked(e, yyjson_mut_strncpy(e->doc, text.ptr != NULL ? text.ptr : "", text.len));
}

size_t asl_size(yyjson_mut_val *val, size_t size_max, unsigned depth)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    /* Each item counts its trailing delimiter. */
    size_t total = yyjson_mut_is_raw(val)            ? yyjson_mut_get_len(val)
                   : yyjson_mut_is_str(val)          ? yyjson_mut_get_len(val) + 2
                   : !yyjson_mut_is_ctn(val)         ? 4
                   : unsafe_yyjson_get_len(val) == 0 ? 2
                                                     : 1;
    if (depth > ASL_DEPTH_MAX) {
        return size_max + 1;
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        total += total <= size_max ? 1 + asl_size(item, size_max - total, depth + 1) : 0;
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        total += yyjson_mut_get_len(key) + 4;
        total += total <= size_max ? asl_size(item, size_max - total, depth + 1) : 0;
    }
    return total;
}

struct tt_str asl_text_of(struct tt_arena *arena, yyjson_mut_val *val, size_t size_max)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, VALUE_SIZE_MAX);
    tt_json_mut_write(&text, val);
    return tt_buf_ok(&text) ? tt_elide_copy(arena, tt_buf_view(&text), size_max + 1)
                            : TT_STR("(a value larger than 1 MiB)");
}
