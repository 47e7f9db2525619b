/* The watch cache keeps the recent changes of objects after they have left the shared history, so
 * that the writes of one namespace do not expire the lists and watches of others (ADR 0622).
 *
 * A collection is the objects of a resource in one namespace, or in all. A `scope` is the key
 * prefix of a collection, or one of its keys. The cache covers about 5 minutes and holds up to
 * 32 MiB, or an eighth of the store limit. When it is full, the namespaces that use most of it lose
 * their oldest changes. It is local to this server, and lacks the changes that were compacted
 * before a restart, a snapshot installation or a restore.
 *
 * Ownership: the store owns the cache. The functions reach it through a version, whose store must
 * still exist.
 * Thread: any; a reader belongs to one thread.
 * Errors: TT_EEXPIRED if neither the history nor the cache has all changes after a revision. */
#ifndef STORE_CACHE_WATCH_CACHE_H
#define STORE_CACHE_WATCH_CACHE_H

#include "store/version.h"

enum {
    TT_CHANGE_READER_CACHED_MAX = 256,
    TT_WATCH_CACHE_REOPEN_MAX = 1024, /* changes; bounds the uncharged time and memory of a list */
};

/* Reads the changes up to `version` and evicts old ones. Call it at least once per second with the
 * monotonic time. */
void tt_watch_cache_tick(const struct tt_version *version, uint64_t now_ms);

/* Reads changes in order, from the history or, if that was compacted, from the cache. It can also
 * return changes outside its scope, which the caller skips. */
struct tt_change_reader {
    /* All changes of the scope up to this revision have been returned. The cache is read in
     * batches, so a reader can end before its version's revision; continue with a new one. */
    uint64_t revision;
    /* The other members are private. */
    const struct tt_version *version;
    struct tt_history_cursor history; /* used unless is_cached */
    bool is_cached;
    struct tt_change *cached; /* owned, with a reference on each item */
    size_t count, next;       /* in `cached` */
    uint64_t end;             /* the revision that `cached` reaches */
};
/* Opens a reader of the changes in `scope` after the revision `after`, which may be in the future.
 * Borrows `version`. The caller calls tt_change_reader_fini, even after an error. */
int tt_change_reader_init(struct tt_change_reader *reader, const struct tt_version *version,
                          struct tt_str scope, uint64_t after, struct tt_err *err) TT_MUST_USE;
/* Opens a reader like tt_change_reader_init, but skips the changes that have expired. If it has
 * skipped any, reader->revision exceeds `after`. */
int tt_change_reader_init_oldest(struct tt_change_reader *reader, const struct tt_version *version,
                                 struct tt_str scope, uint64_t after,
                                 struct tt_err *err) TT_MUST_USE;
/* Stores the next change, which is borrowed from the reader, or returns false at the end. */
bool tt_change_reader_next(struct tt_change_reader *reader, struct tt_change *ret_change);
void tt_change_reader_fini(struct tt_change_reader *reader);

/* Selects the keys [from, to) of one collection, as they were at `revision`. */
struct tt_cached_range {
    struct tt_str scope, from, to;
    uint64_t revision;
    size_t changes_max; /* of the collection since `revision`; more count as expired */
};
/* Creates a scan like tt_scan_new, but from the cache, so the revision may be compacted. */
int tt_watch_cache_scan(struct tt_version *version, const struct tt_cached_range *range,
                        struct tt_scan **ret_scan, struct tt_err *err) TT_MUST_USE;

struct store_history;
struct store_watch_cache;
struct store_watch_cache *store_watch_cache_new(void);
void store_watch_cache_free(struct store_watch_cache *cache);
/* Reads the changes that a compaction to `revision` is about to drop. Runs on the writer's thread,
 * and has work only if a burst has filled the history since the last tick. */
void store_watch_cache_catch_up(struct store_watch_cache *cache,
                                const struct store_history *history, uint64_t revision);

#endif
