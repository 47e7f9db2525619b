/* Releases memory that is no longer needed. Dead store versions are freed on the pool, so that
 * neither the core nor an API thread pays for a large batch. Finished workflow data is kept on disk
 * (ADR 0193), and memory used only at startup is returned to the system (ADR 0280).
 *
 * Ownership: embedded in the server. It and the pool must outlive the store and its versions.
 * Thread: versions may be submitted from any thread.
 * Errors: none; if the pool is full, the caller frees the version itself. */
#ifndef SERVER_RECLAIM_H
#define SERVER_RECLAIM_H

#include "base/pace.h"
#include "base/work.h"
#include "store/store.h"

struct server_reclaimer {
    struct tt_store_reclaimer base; /* used by the store; base.cold is owned */
    struct tt_pool *pool;           /* borrowed */
    struct tt_pace *pace;           /* owned; throttles the freeing of large versions */
    uint64_t trim_ms;               /* monotonic; next eviction of cached cold values */
    bool is_settled;                /* server_reclaimer_settle was called */
};
void server_reclaimer_init(struct server_reclaimer *reclaimer, struct tt_pool *pool,
                           const char *data_dir);
/* Returns unused memory to the kernel: the allocator's cached blocks and, periodically, the cached
 * pages of values stored on disk. Call it about once a second, always on the same thread. */
void server_reclaimer_tick(struct server_reclaimer *reclaimer);
/* Returns the memory that only startup needed to the kernel: free blocks and the read-only pages of
 * the executable and its libraries. Later calls do nothing. */
void server_reclaimer_settle(struct server_reclaimer *reclaimer);
/* Returns free blocks and the read-only pages of the executable and its libraries to the kernel.
 * Pages that are still used are faulted back in. */
void server_release_memory(void);
/* Lets the background freeing of old store versions run at full speed, for shutdown. Accepts a
 * zeroed struct. */
void server_reclaimer_unthrottle(struct server_reclaimer *reclaimer);
/* Frees the reclaimer's resources. Call it after the pool has been freed. */
void server_reclaimer_fini(struct server_reclaimer *reclaimer);

#endif
