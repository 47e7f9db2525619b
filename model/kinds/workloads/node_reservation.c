#include "model/kinds/workloads/node_reservation.h"

#include "lib/json/find.h"

void tt_reservation_write(struct tt_buf *json, int64_t priority)
{
    tt_buf_printf(json, "{\"priority\":%lld}", (long long)priority);
}

int64_t tt_reservation_priority(struct tt_str json)
{
    int64_t priority = 0;
    bool is_valid = tt_str_to_i64(tt_json_find_value(json, TT_STR("priority")), &priority);
    return is_valid ? priority : TT_NOT_RESERVED;
}
