/* Sums the changes of each namespace until a commit. The kernel applies them in one transaction, so
 * their sizes are the only measure of each namespace's part. */
#include "agent/network/proxy/pacer.h"

#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/loop.h"
#include "base/map.h"
#include "base/mem.h"

enum { NAMESPACES_MAX = 1 << 18 }; /* further ones are not charged */

struct pacer {
    const struct tt_clock *clock;
    struct tt_cpu_share *cpu; /* owned */
    struct tt_map *sizes;     /* owned; namespace -> size_t, its changes in the next commit */
    size_t size;              /* of all namespaces */
    uint64_t delay_ms;        /* the shortest deferral since the last commit; 0 = none */
};

struct pacer *pacer_new(const struct tt_clock *clock)
{
    struct pacer *pacer = TT_NEW(struct pacer);
    pacer->clock = clock;
    pacer->cpu = tt_cpu_share_new(clock, TT_CPU_ALWAYS_CONTENDED);
    pacer->sizes = tt_map_new(NAMESPACES_MAX, tt_free);
    return pacer;
}

void pacer_free(struct pacer *pacer)
{
    if (pacer != NULL) {
        tt_cpu_share_free(pacer->cpu);
        tt_map_free(pacer->sizes);
        tt_free(pacer);
    }
}

static void defer(struct pacer *pacer, uint64_t delay_ms)
{
    delay_ms = tt_u64_max(delay_ms, PACER_PAUSE_MS);
    pacer->delay_ms = pacer->delay_ms > 0 ? tt_u64_min(pacer->delay_ms, delay_ms) : delay_ms;
}

bool pacer_has_time(struct pacer *pacer, struct tt_str ns)
{
    if (pacer == NULL) {
        return true;
    }
    uint64_t wait_ms =
        tt_cpu_share_wait_ms(pacer->cpu, tt_cpu_account(ns), 0, tt_clock_ms(pacer->clock));
    if (wait_ms > 0) {
        defer(pacer, wait_ms);
    }
    return wait_ms == 0;
}

bool pacer_has_room(struct pacer *pacer, struct tt_str ns)
{
    const size_t *size = pacer != NULL ? tt_map_get(pacer->sizes, ns) : NULL;
    if (size != NULL && *size >= PACER_BATCH_SIZE) {
        defer(pacer, 0);
        return false;
    }
    return pacer_has_time(pacer, ns);
}

void pacer_add(struct pacer *pacer, struct tt_str ns, size_t size)
{
    if (pacer == NULL || size == 0) {
        return;
    }
    size_t *own = tt_map_get(pacer->sizes, ns);
    if (own == NULL) {
        own = TT_NEW(size_t);
        if (tt_map_set(pacer->sizes, ns, own, NULL) != TT_OK) {
            tt_free(own);
            return;
        }
    }
    *own += size;
    pacer->size += size;
}

uint64_t pacer_commit(struct pacer *pacer, uint64_t cpu_ms)
{
    uint64_t now_ms = tt_clock_ms(pacer->clock), delay_ms = pacer->delay_ms;
    struct tt_str ns;
    void *own;
    for (size_t cursor = 0; tt_map_next(pacer->sizes, &cursor, &ns, &own);) {
        uint64_t own_ms = cpu_ms * *(const size_t *)own / pacer->size;
        const struct tt_cpu_step step = {tt_cpu_account(ns), now_ms - tt_u64_min(own_ms, now_ms)};
        tt_cpu_share_record(pacer->cpu, step, own_ms, now_ms);
        (void)tt_map_remove(pacer->sizes, ns); /* safe during iteration */
    }
    pacer->size = 0;
    pacer->delay_ms = 0;
    return delay_ms;
}

void pacer_schedule(struct tt_timer *timer, uint64_t delay_ms)
{
    const uv_handle_t *handle = (uv_handle_t *)&timer->uv;
    if (!uv_is_closing(handle) &&
        (!uv_is_active(handle) || delay_ms < uv_timer_get_due_in(&timer->uv))) {
        tt_timer_start(timer, delay_ms, 0);
    }
}
