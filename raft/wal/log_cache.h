/* A size-bounded in-memory cache of the newest entries, used for apply and for up-to-date
 * followers. Older entries are read from disk (log_queue.h, TT_WAL_OP_READ).
 *
 * Ownership: holds a reference on each payload.
 * Thread: the node's.
 * Errors: none; a lookup of an uncached entry returns NULL. */
#ifndef RAFT_WAL_LOG_CACHE_H
#define RAFT_WAL_LOG_CACHE_H

#include "raft/wal/log.h"

struct tt_wal_cache;
/* Creates an in-memory cache of recent Raft log entries. The limit `size_max` counts payload bytes
 * plus a fixed cost per entry. Pinned entries and the newest entry are kept even above the
 * limit. */
struct tt_wal_cache *tt_wal_cache_new(uint64_t size_max);
void tt_wal_cache_free(struct tt_wal_cache *cache);
TT_DEFINE_AUTO(tt_wal_cache)
/* Appends a copy of `entry`, takes a reference on its payload and evicts the oldest entries as
 * needed. If its index is not the next one, first truncates the cache (lower index) or resets it
 * (gap). */
void tt_wal_cache_append(struct tt_wal_cache *cache, const struct tt_wal_entry *entry);
void tt_wal_cache_truncate(struct tt_wal_cache *cache, uint64_t from_index);
/* Protects the entries above `index` from eviction, because they are not applied or not durable
 * yet. Replaces the previous pin, so entries up to `index` may be evicted immediately. A new cache
 * has no pinned entries. */
void tt_wal_cache_pin(struct tt_wal_cache *cache, uint64_t index);
/* Records that all members have the entries up to `index`, and evicts those that are not pinned
 * while the cache holds more than 16 KiB. The newest entry always stays. */
void tt_wal_cache_set_replicated(struct tt_wal_cache *cache, uint64_t index);
void tt_wal_cache_reset(struct tt_wal_cache *cache);
/* Returns the entry at `index`, or NULL if it is not cached. The entry is borrowed until the cache
 * is next modified. */
const struct tt_wal_entry *tt_wal_cache_get(const struct tt_wal_cache *cache, uint64_t index);
/* Returns the lowest cached index, or 0 if the cache is empty. */
uint64_t tt_wal_cache_first(const struct tt_wal_cache *cache);
/* Returns the highest cached index, or 0 if the cache is empty. */
uint64_t tt_wal_cache_last(const struct tt_wal_cache *cache);
uint64_t tt_wal_cache_bytes(const struct tt_wal_cache *cache);

#endif
