/* The store: the replicated state machine. It is deterministic and uses no clock, randomness, I/O
 * or JSON.
 * The writer (the core thread) applies commands and publishes one version per batch. Readers use
 * version.h.
 *
 * Ownership: the store owns its state; versions keep alive what they need.
 * Thread: the writer's, except for tt_store_version.
 * Errors: an unknown or undecodable command is TT_ECORRUPT and must stop the member. */
#ifndef STORE_STORE_H
#define STORE_STORE_H

#include "base/queue.h"
#include "store/txn.h"

struct tt_apply_result {
    /* 0 or TT_ECONFLICT (a compare failed); an exactly-once retry repeats the original result. */
    int code;
    uint64_t revision_first; /* 0 if the command changed nothing */
    uint64_t revision_last;  /* 0 if nothing changed, else the newest revision */
    int32_t failed_compare;  /* -1 unless TT_ECONFLICT */
    uint64_t edited; /* total size of edited values: work not reflected in the command's size */
};
/* Called on the writer's thread after each publish. The callback must only wake another thread. */
struct tt_store_listener {
    struct tt_list link; /* used by the store while registered */
    /* `revision` is the newest one visible to readers */
    void (*published)(struct tt_store_listener *listener, uint64_t revision);
};

struct tt_cold; /* base/cold.h */
struct tt_pace; /* base/pace.h */
/* Offloads released versions that are expensive to free from the thread that dropped them.
 * `offload` must ensure that tt_version_reclaim eventually runs once, on any thread (the pool).
 * It also selects rarely read values to keep on disk instead of in memory. That choice is local to
 * this server and has no observable effect on the store. */
struct tt_store_reclaimer {
    /* any thread; takes ownership of `dead` */
    void (*offload)(struct tt_store_reclaimer *reclaimer, struct tt_version *dead);
    struct tt_cold *cold; /* borrowed; NULL: all values stay in memory */
    /* Reports whether a value goes to `cold`. Called for each put, so it must be fast. NULL if
     * `cold` is NULL. */
    bool (*is_cold)(struct tt_str key, const struct tt_value *value);
};
/* Frees `dead`, a version with no references left, and the memory that only it retained. That can
 * be a million items, so it sleeps on the throttle `pace` (NULL: never) every few thousand, to
 * avoid delaying other threads. The last version of a freed or cleared store is not throttled. */
void tt_version_reclaim(struct tt_version *dead, struct tt_pace *pace);

struct tt_store *tt_store_new(void);
/* Frees the store. Versions that readers still hold stay valid. */
void tt_store_free(struct tt_store *store);
TT_DEFINE_AUTO(tt_store)
/* Sets the reclaimer, which frees large released versions in the background and selects the values
 * to keep on disk. Call it before the first apply. Borrows `reclaimer` until the store and all its
 * versions are freed. */
void tt_store_reclaim_with(struct tt_store *store, struct tt_store_reclaimer *reclaimer);
/* Starts tracking, under the identifier `mark`, the last revision at which a key with `prefix`
 * changed, beginning with the current revision. Caches built from those keys read it with
 * tt_version_marked, in versions published after this call, to detect that they are stale. Replaces
 * the mark's previous prefix. `prefix` must be static; empty matches no key. */
void tt_store_mark(struct tt_store *store, enum tt_store_mark mark, struct tt_str prefix);
/* Resets the store to empty at revision 0 and publishes that; call it before installing a snapshot.
 * Versions that readers hold stay valid. Listeners stay registered but are not called. */
void tt_store_clear(struct tt_store *store);
/* Applies one encoded Command from the Raft log and writes its outcome to *ret. The log index
 * `index` must be strictly increasing. Readers see the result after tt_store_publish. A failed
 * compare is reported in *ret and returns 0. A transaction whose actor and request ID are already
 * recorded (once.h) is not applied again; *ret gets the original revisions. Returns TT_ECORRUPT,
 * changing nothing, if the command is invalid or needs an unsupported feature level. */
int tt_store_apply(struct tt_store *store, uint64_t index, struct tt_str command,
                   struct tt_apply_result *ret, struct tt_err *err) TT_MUST_USE;
/* Validates a command from another server before it enters the log, without applying it or
 * evaluating its compares. Returns TT_ECORRUPT if it is malformed or needs a higher feature level
 * than the store's, and TT_EFORBIDDEN if it is not a transaction. Runs on the writer's thread. */
int tt_store_check(struct tt_store *store, struct tt_str command, struct tt_err *err) TT_MUST_USE;
/* Makes the applied commands visible to readers as a new version and calls the listeners. Does
 * nothing if no command was applied since the last publish. */
void tt_store_publish(struct tt_store *store);
/* Registers a listener that is called after each tt_store_publish that creates a version, and after
 * a snapshot is restored. Borrows it until tt_store_unlisten. */
void tt_store_listen(struct tt_store *store, struct tt_store_listener *listener);
void tt_store_unlisten(struct tt_store *store, struct tt_store_listener *listener);
/* Returns the hash of the applied state, including changes that are not published yet. It is equal
 * on members at the same Raft index. */
uint64_t tt_store_hash(const struct tt_store *store);
/* Formats that older binaries cannot read are written only after the feature level has been raised
 * explicitly, so a downgrade is possible until then (docs/ops/install.md). */
enum { TT_FEATURE_LEVEL_MAX = 3 /* highest level that this build supports */ };
uint32_t tt_store_feature_level(const struct tt_store *store);
/* Encodes a store command that discards the change history up to and including `revision`. Applying
 * it has no effect if that revision is already compacted or in the future. */
struct tt_bytes *tt_command_compact(uint64_t revision);
/* Encodes a store command that raises the cluster's feature level, which determines the command
 * features that may be used. Applying it has no effect if `level` is not above the current level.
 * Applying a level above TT_FEATURE_LEVEL_MAX fails with TT_ECORRUPT. */
struct tt_bytes *tt_command_feature_level(uint32_t level);
/* Encodes a store command that deletes the keys with leap->delete_prefix (empty: none), jumps the
 * revision forward and discards the history. Recovery and restore use it to force clients that saw
 * a lost revision to relist. If the revision would not advance or would exceed
 * TT_LEAP_REVISION_MAX, applying it only deletes the keys. */
struct tt_bytes *tt_command_leap(const struct tt_leap *leap);
/* Writes `wall_ms`, the leader's Unix time in milliseconds, into an encoded command just before it
 * is appended to the log. An earlier time does not move the store's clock back. The field is
 * overwritten in place, so the bytes must not be shared yet. Returns TT_ECORRUPT if the command
 * does not begin with the timestamp field. */
int tt_command_stamp(uint8_t *command, size_t size, uint64_t wall_ms,
                     struct tt_err *err) TT_MUST_USE;
/* Returns the revision to compact to if the history exceeds 64 MiB or half of the store's total
 * limit (usage.h), or if its oldest block of changes is at least 5 minutes old, otherwise 0. Age is
 * measured against the timestamp of the latest applied command, so it does not grow while the store
 * is idle. The changes after the revision `recent_after`, which watches may not have sent yet, stay
 * until the history exceeds 256 MiB or half of the total limit. The leader proposes the
 * compaction. */
uint64_t tt_store_compaction_due(const struct tt_store *store, uint64_t recent_after);

/* Streamed snapshots: a writer encodes a pinned version on a pool thread, and a reader restores it
 * incrementally into an empty store. */
struct tt_snapshot_writer;
/* Creates a writer that serializes `version` as a snapshot stream. The writer keeps the version's
 * contents alive by itself, so the caller may release its reference immediately. */
struct tt_snapshot_writer *tt_snapshot_writer_new(struct tt_version *version);
/* Reduces a snapshot's memory use: makes the writer release items that it has written and the store
 * has since replaced, after each sixteenth of the items instead of at the end. A release can take
 * 100 ms, so avoid it on a latency-sensitive thread. */
void tt_snapshot_writer_release_early(struct tt_snapshot_writer *writer);
/* Appends about `max_size` bytes of the stream to `out`, exceeding that by less than one frame (2
 * MiB). Sets *ret_done after the last frame. Returns TT_ETOOLARGE if a frame does not fit in `out`;
 * the stream cannot be continued then. */
int tt_snapshot_writer_next(struct tt_snapshot_writer *writer, size_t max_size, struct tt_buf *out,
                            bool *ret_done, struct tt_err *err) TT_MUST_USE;
void tt_snapshot_writer_free(struct tt_snapshot_writer *writer);
TT_DEFINE_AUTO(tt_snapshot_writer)
struct tt_snapshot_reader;
/* Creates a reader that restores a snapshot into `empty_store`, which it borrows. Asserts that the
 * store has applied no command since tt_store_new or tt_store_clear. */
struct tt_snapshot_reader *tt_snapshot_reader_new(struct tt_store *empty_store);
/* Restores the next bytes of the stream, which may be split anywhere. If the stream is invalid,
 * empties the store and returns TT_ECORRUPT, as do all later calls. */
int tt_snapshot_reader_feed(struct tt_snapshot_reader *reader, struct tt_str bytes,
                            struct tt_err *err) TT_MUST_USE;
/* Publishes the restored state and calls the store's listeners; call it once, after the last feed.
 * Returns TT_ECORRUPT, leaving the store empty, if the stream is incomplete or a feed failed. */
int tt_snapshot_reader_finish(struct tt_snapshot_reader *reader, struct tt_err *err) TT_MUST_USE;
/* Frees the reader. Leaves the store empty unless tt_snapshot_reader_finish succeeded. */
void tt_snapshot_reader_free(struct tt_snapshot_reader *reader);
TT_DEFINE_AUTO(tt_snapshot_reader)

#endif
