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
    bool is_restored =
        tt_version_is_paused(pass->version) || start_ms < tt_pass_last_resume(pass).time_ms;
    return (is_restored ? 0 : stored_ms) + pass->now_ms - tt_pass_deadline_start(pass, start_ms);
}
