/* Computes how far ahead of the old cluster a new one starts.
 *
 * How far the old cluster advanced after the backup, or after the surviving server fell behind, is
 * unknown. A fixed jump covers months of activity. The same backup may also be restored twice, and
 * the second cluster must not reuse the first one's values. Terms therefore start no lower than the
 * Unix time in seconds, and revisions no lower than the Unix time in microseconds; both advance
 * more slowly than that. A wrong clock defeats only this second safeguard. */
#include "server/offline.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "model/object/keys.h"

enum { TERM_JUMP = 1000000 };
#define REVISION_JUMP  UINT64_C(1000000000000)
#define REVISION_FLOOR (UINT64_C(1) << 52) /* cap: clients may parse revisions as doubles */

uint64_t offline_term(uint64_t last_term)
{
    return tt_u64_max(last_term + TERM_JUMP, tt_clock_wall_ms(tt_clock_real()) / 1000);
}

struct tt_bytes *offline_bump_command(void)
{
    TT_AUTO_BUF struct tt_buf tokens;
    tt_buf_init(&tokens, TT_KEY_SIZE_MAX);
    int r = tt_key_row(&tokens, TT_STR("tokens"), TT_STR(""), NULL);
    TT_ASSERT(r == TT_OK);
    uint64_t now_us = tt_clock_wall_ms(tt_clock_real()) * 1000;
    const struct tt_leap leap = {.by = REVISION_JUMP,
                                 .at_least = tt_u64_min(now_us, REVISION_FLOOR),
                                 .delete_prefix = tt_buf_view(&tokens)};
    return tt_command_leap(&leap);
}
