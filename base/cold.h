/* Cold storage: keeps write-once, rarely read bytes in a file instead of in memory.
 *
 * Values are appended to 1 MiB extents. A full extent is written to an unlinked file and remapped
 * from there at the same address, so readers are unaffected: an evicted page is faulted in from
 * disk on access. An extent's space is released once all its values are dropped, so store values
 * with similar lifetimes together. The file uses at most half of the disk space available to it.
 * One small value can retain an extent, so a tenant is charged for its dropped values until their
 * extents are released, and is limited to a share (base/share.h) of the capacity.
 *
 * Ownership: the creator frees the store after its pool has stopped; values still in use remain
 * valid until they are dropped.
 * Thread: one at a time for tt_cold_put, any for the other functions.
 * Errors: a full or failing disk is logged, and data stays in memory until writes succeed again. */
#ifndef BASE_COLD_H
#define BASE_COLD_H

#include "base/pace.h"
#include "base/work.h"

struct tt_cold_config {
    const char *dir;      /* copied; must exist when the first extent fills */
    struct tt_pool *pool; /* borrowed; runs the file writes */
    struct tt_pace *pace; /* borrowed; throttles the writer; NULL: unthrottled */
    /* Disk bytes reserved for other users. The file leaves this much free, plus its own size. */
    uint64_t disk_reserve;
};
struct tt_cold;
struct tt_cold_extent;
struct tt_cold *tt_cold_new(const struct tt_cold_config *config);
void tt_cold_free(struct tt_cold *cold); /* accepts NULL */
/* Copies `bytes` into the store and returns the copy, which is valid until the caller passes
 * *ret_extent to tt_cold_drop, once per successful call. Returns NULL if `bytes` is empty or
 * exceeds 1 MiB, if no extent can be allocated, or while a failed disk write awaits its retry; the
 * caller must then store the bytes elsewhere. Also returns NULL if `tenant` is not "" and has used
 * its share. */
const char *tt_cold_put(struct tt_cold *cold, struct tt_str tenant, struct tt_str bytes,
                        struct tt_cold_extent **ret_extent);
void tt_cold_drop(struct tt_cold_extent *extent);
/* Asynchronously unmaps the pages that are already written to the file, so that the kernel can
 * evict them. The data stays readable and is paged in on access. Call it after a bulk read. */
void tt_cold_trim(struct tt_cold *cold);
/* Returns the bytes used in the extents that are written to the file. Includes dropped values until
 * their whole extent is released. */
uint64_t tt_cold_size(struct tt_cold *cold);

#endif
