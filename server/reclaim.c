/* Each dead version is one pool item, which frees itself and has no completion callback. */
#include "server/reclaim.h"

#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/cold.h"
#include "base/large.h"
#include "base/mem.h"
#include "model/execution/journal.h"

enum { SHARE_PERCENT = 15, TRIM_MS = 60000 };
/* Twice the free space below which the log rejects growth. base/cold.c also reserves space for
 * snapshots. */
#define DISK_RESERVE (UINT64_C(512) << 20)

struct reclaim_work {
    struct tt_work work;     /* has no `done`: the item frees itself */
    struct tt_version *dead; /* owned */
    struct tt_pace *pace;    /* borrowed; NULL: do not throttle */
};

static void run(struct tt_work *work)
{
    struct reclaim_work *item = TT_CONTAINER_OF(work, struct reclaim_work, work);
    tt_version_reclaim(item->dead, item->pace);
    tt_free(item);
}

static void submit_version(struct tt_store_reclaimer *base, struct tt_version *dead)
{
    struct server_reclaimer *reclaimer = TT_CONTAINER_OF(base, struct server_reclaimer, base);
    struct reclaim_work *item = TT_NEW(struct reclaim_work);
    item->work.work = run;
    item->dead = dead;
    item->pace = reclaimer->pace;
    if (tt_pool_submit(reclaimer->pool, &item->work) != TT_OK) {
        item->pace = NULL;
        run(&item->work); /* the pool is full: slow, but memory stays bounded */
    }
}

static bool is_cold(struct tt_str key, const struct tt_value *value)
{
    return tt_journal_is_cold(key, value->bytes);
}

void server_reclaimer_init(struct server_reclaimer *reclaimer, struct tt_pool *pool,
                           const char *data_dir)
{
    reclaimer->pool = pool;
    reclaimer->pace = tt_pace_new(SHARE_PERCENT);
    const struct tt_cold_config cold = {
        .dir = data_dir, .pool = pool, .pace = reclaimer->pace, .disk_reserve = DISK_RESERVE};
    reclaimer->base = (struct tt_store_reclaimer){
        .offload = submit_version, .cold = tt_cold_new(&cold), .is_cold = is_cold};
}

/* Cold values need trimming because snapshots, new leaders and lists read all of them. */
void server_reclaimer_tick(struct server_reclaimer *reclaimer)
{
    tt_large_tick();
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (now_ms >= reclaimer->trim_ms) {
        reclaimer->trim_ms = now_ms + TRIM_MS;
        tt_cold_trim(reclaimer->base.cold);
    }
}

/* Drops the read-only pages of a loaded object. They are identical to its file, from which any page
 * that is still needed is faulted back in. */
static int drop_object_pages(struct dl_phdr_info *object, size_t size, void *ctx)
{
    (void)size, (void)ctx;
    const uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_W) == 0) {
            uintptr_t start = object->dlpi_addr + segment->p_vaddr, from = start & ~(page - 1);
            /* If the kernel declines, the pages stay resident. */
            (void)madvise((void *)from, start + segment->p_memsz - from, MADV_DONTNEED);
        }
    }
    return 0;
}

void server_release_memory(void)
{
    tt_large_trim();
    (void)dl_iterate_phdr(drop_object_pages, NULL); /* drop_object_pages always returns 0 */
}

void server_reclaimer_settle(struct server_reclaimer *reclaimer)
{
    if (!reclaimer->is_settled) {
        reclaimer->is_settled = true;
        server_release_memory();
    }
}

void server_reclaimer_unthrottle(struct server_reclaimer *reclaimer)
{
    if (reclaimer->pace != NULL) {
        tt_pace_cancel(reclaimer->pace);
    }
}

void server_reclaimer_fini(struct server_reclaimer *reclaimer)
{
    tt_cold_free(reclaimer->base.cold);
    tt_pace_free(reclaimer->pace);
}
