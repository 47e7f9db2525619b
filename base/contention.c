#include "base/contention.h"

#include "base/intmath.h"

enum { DELAY_MS_MIN = 1000, DELAY_MS_MAX = 30000, DOUBLINGS_MAX = 5, QUIET_MS = 10000 };

void tt_contention_repeat(struct tt_contention *contention, uint64_t now_ms)
{
    uint64_t count = now_ms < tt_contention_end_ms(contention) ? contention->count + 1 : 1;
    contention->count = (uint32_t)tt_u64_min(count, TT_CONTENTION_MIN + DOUBLINGS_MAX);
    contention->allowed_ms = now_ms;
    if (contention->count >= TT_CONTENTION_MIN) {
        uint64_t delay_ms = (uint64_t)DELAY_MS_MIN << (contention->count - TT_CONTENTION_MIN);
        contention->allowed_ms += tt_u64_min(delay_ms, DELAY_MS_MAX);
    }
}

uint64_t tt_contention_wait_ms(const struct tt_contention *contention, uint64_t now_ms)
{
    return contention->allowed_ms > now_ms ? contention->allowed_ms - now_ms : 0;
}

uint64_t tt_contention_end_ms(const struct tt_contention *contention)
{
    return contention->allowed_ms + QUIET_MS;
}
