/* The time between the last checkpoint and the start of downtime is lost, which only postpones a
 * timeout. */
#include "reconciler/engine/time/member_time.h"

#include "reconciler/engine/time/downtime.h"

uint64_t tt_member_active_ms(const struct tt_pass *pass, yyjson_val *member)
{
    int64_t seconds = tt_json_get_i64(member, "activeSeconds", 0);
    uint64_t start_ms, stored_ms = seconds > 0 ? (uint64_t)seconds * 1000 : 0;
    if (!tt_time_parse(tt_json_get_str(member, seconds > 0 ? "checkpointTime" : "since"),
                       &start_ms)) {
        return 0;
    }
    return (start_ms >= tt_pass_resume_time(pass) ? stored_ms : 0) + pass->now_ms -
           tt_pass_deadline_start(pass, start_ms);
}
