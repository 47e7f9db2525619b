/* How far a new cluster begins ahead of the one it comes from.
 *
 * Nobody knows how far the old one got after the backup, or after the server that is left fell
 * behind. A fixed distance covers months of it. The same backup may be restored twice, and the
 * second cluster must not repeat what the first gave out: so neither begins below the time of day,
 * in seconds for terms and microseconds for revisions, which both run slower than that. A clock
 * that is wrong costs only this second guard. */
#include "server/offline.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "model/object/keys.h"

enum { TERM_JUMP = 1000000 };
#define REVISION_JUMP  UINT64_C(1000000000000)
#define REVISION_FLOOR (UINT64_C(1) << 52) /* at most: clients may read revisions as doubles */

uint64_t offline_term(uint64_t last_term)
{
    return tt_u64_max(last_term + TERM_JUMP, tt_clock_wall_ms(tt_clock_real()) / 1000);
}

struct tt_bytes *offline_leap(void)
{
    TT_AUTO_BUF struct tt_buf tokens;
    tt_buf_init(&tokens, TT_KEY_SIZE_MAX);
    int r = tt_key_row(&tokens, TT_STR("tokens"), TT_STR(""), NULL);
    TT_ASSERT(r == TT_OK);
    uint64_t now_us = tt_clock_wall_ms(tt_clock_real()) * 1000;
    const struct tt_leap leap = {.by = REVISION_JUMP,
                                 .at_least = tt_u64_min(now_us, REVISION_FLOOR),
                                 .forget = tt_buf_view(&tokens)};
    return tt_command_leap(&leap);
}
