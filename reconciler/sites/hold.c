#include "reconciler/sites/hold.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/crc32c.h"
#include "base/map.h"

enum { LOST_MAX = 10, SHARE = 4 };

/* Reports whether a resource in the Stack's list `before` is missing from `now`. */
static bool is_part_gone(yyjson_val *before, yyjson_mut_val *now)
{
    struct tt_map *names = tt_map_new(yyjson_mut_arr_size(now) + 1, NULL);
    yyjson_mut_val *wanted;
    yyjson_val *part;
    size_t index, count;
    bool are_there = true;
    yyjson_mut_arr_foreach(now, index, count, wanted)
    {
        are_there =
            are_there && tt_map_set(names, tt_json_mut_get_str(wanted, "name"), names, NULL) == 0;
    }
    yyjson_arr_foreach(before, index, count, part)
    {
        are_there = are_there && tt_map_get(names, tt_json_get_str(part, "name")) != NULL;
    }
    tt_map_free(names);
    return !are_there;
}

bool hold_ends(yyjson_val *before, yyjson_mut_val *now)
{
    bool had_pods = tt_json_get_i64(before, "spec.replicas", 1) > 0; /* defaults to 1 */
    return (had_pods && tt_json_mut_get_i64(now, "spec.replicas", 1) == 0) ||
           is_part_gone(tt_json_get(before, "spec.resources"),
                        tt_json_mut_get(now, "spec.resources"));
}

bool hold_is_mass(const struct hold *hold)
{
    return hold->lost > LOST_MAX && (uint64_t)hold->lost * SHARE > hold->had;
}

void hold_want(struct hold *hold, struct tt_str what)
{
    hold->sum = tt_crc32c(hold->sum, what.ptr, what.len);
}

void hold_want_parts(struct hold *hold, yyjson_mut_val *stack)
{
    yyjson_mut_val *part;
    size_t index, count;
    yyjson_mut_arr_foreach(tt_json_mut_get(stack, "spec.resources"), index, count, part)
    {
        hold_want(hold, tt_json_mut_get_str(part, "name"));
        hold_want(hold, TT_STR(" "));
    }
}

void hold_judge(struct hold *hold, struct tt_str confirmed)
{
    (void)snprintf(hold->sign, sizeof hold->sign, "%08" PRIx32, hold->sum);
    hold->is_held = !tt_str_eq_c(confirmed, hold->sign);
}
