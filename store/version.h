/* Read access to the store: immutable versions that any thread may hold while the writer continues.
 * A version is a snapshot of the whole ordered map after one applied batch, together with the
 * history that leads to it. tt_store_version takes a reference in O(1) and never blocks the writer.
 * Everything reachable from a version (items, values, changes) is immutable and lives as long as
 * that reference; an item with its own reference lives longer.
 *
 * Ownership: reference-counted, as noted per function.
 * Thread: any.
 * Errors: TT_EEXPIRED for a revision below the compaction revision. */
#ifndef STORE_VERSION_H
#define STORE_VERSION_H

#include "base/buf.h"
#include "base/mem.h"

struct tt_store;
struct tt_version;

/* The type of a value, replicated in its envelope. */
enum tt_codec {
    /* API object: JSON without metadata.resourceVersion, which is inserted at `splice`. */
    TT_CODEC_JSON = 1,
    TT_CODEC_SEALED = 2, /* encrypted JSON object (lib/tls/seal.h); key_id names the root key */
    TT_CODEC_RECORD = 3, /* protobuf record, defined by the owner of the key prefix */
};
struct tt_value {
    enum tt_codec codec;
    uint32_t splice;      /* JSON offset just after `"metadata":{`; 0 for other codecs */
    struct tt_str key_id; /* sealed: the root key; otherwise see tt_usage_namespace_of */
    struct tt_str bytes;  /* borrowed; in an item: immutable, in memory or on disk */
};

/* One object at one revision. Reference-counted, immutable. */
struct tt_item {
    struct tt_str key;        /* not empty; owned by the item */
    struct tt_value value;    /* its bytes are owned by the item */
    uint64_t create_revision; /* revision of the put that created the key */
    uint64_t mod_revision;    /* revision of the put that wrote this value */
};
const struct tt_item *tt_item_ref(const struct tt_item *item);
void tt_item_unref(const struct tt_item *item); /* accepts NULL */
/* A note caches what a reader derived from an item's value; 0 means not yet computed. It depends
 * only on the bytes and is not replicated state. One module defines its meaning
 * (api/auth/pod_node.h). */
enum { TT_ITEM_NOTE_MAX = UINT16_MAX };
unsigned tt_item_note(const struct tt_item *item);
void tt_item_set_note(const struct tt_item *item, unsigned note);

/* Returns the newest published version, an immutable view of the store. The caller releases it with
 * tt_version_unref. */
struct tt_version *tt_store_version(struct tt_store *store);
struct tt_version *tt_version_ref(struct tt_version *version);
void tt_version_unref(struct tt_version *version);
/* Releases a reference. It is an alias of tt_version_unref for TT_AUTO. */
void tt_version_free(struct tt_version *version);
TT_DEFINE_AUTO(tt_version)
/* Returns the version's revision: that of its newest change, or the target of a later revision
 * leap. */
uint64_t tt_version_revision(const struct tt_version *version);
/* Returns the compaction revision: changes up to and including it are compacted. */
uint64_t tt_version_compacted(const struct tt_version *version);
/* Returns the last applied Raft index. */
uint64_t tt_version_index(const struct tt_version *version);
/* Returns the number of keys in the version, excluding deleted keys, streams and exactly-once
 * entries. */
uint64_t tt_version_count(const struct tt_version *version);
/* Returns the total size in bytes of the live keys, their values and their key_id fields. Excludes
 * the history, streams and exactly-once entries. */
uint64_t tt_version_bytes(const struct tt_version *version);

/* Caches that are compiled from rows and need to detect changes to them (tt_store_mark). */
enum tt_store_mark { TT_MARK_PERMISSIONS, TT_MARK_DEFINITIONS, TT_MARK_WEBHOOKS, TT_MARK_COUNT };
/* Returns a revision after which no key has changed under the prefix that tt_store_mark registered
 * for `mark`. Caches use it to detect that they are stale. */
uint64_t tt_version_marked(const struct tt_version *version, enum tt_store_mark mark);
/* Returns the hash of the store's state in this version (hash.h), which is equal on all members at
 * the same Raft index. */
uint64_t tt_version_hash(const struct tt_version *version);
/* Returns the store's clock in this version: the latest timestamp, in Unix milliseconds, that a
 * Raft leader gave to an applied command. */
uint64_t tt_version_time_ms(const struct tt_version *version);
/* Returns the cluster's feature level in this version, which determines the command features that
 * may be used (store.h). */
uint32_t tt_version_feature_level(const struct tt_version *version);

/* Returns the item for `key`, borrowed from the version, or NULL if it is absent. */
const struct tt_item *tt_version_get(const struct tt_version *version, struct tt_str key);

/* An ordered iteration over [from, to); an empty `to` means no upper bound. An `at_revision` of 0
 * selects the version's own revision. An older one is reconstructed from the history, for
 * consistent list pagination; it fails with TT_EEXPIRED if compacted and with TT_EINVALID if in the
 * future. */
struct tt_scan;
/* Creates an iterator over the keys in [from, to) as they were at `at_revision` (0: the version's
 * own). An empty `to` means no upper bound. The scan takes a reference on the version and does not
 * borrow `from` or `to`. Returns TT_EEXPIRED if `at_revision` is below the compaction revision, and
 * TT_EINVALID if it is newer than the version. */
int tt_scan_new(struct tt_version *version, struct tt_str from, struct tt_str to,
                uint64_t at_revision, struct tt_scan **ret_scan, struct tt_err *err) TT_MUST_USE;
/* Returns the next item, borrowed until the scan is freed, or NULL at the end. */
const struct tt_item *tt_scan_next(struct tt_scan *scan);
void tt_scan_free(struct tt_scan *scan);
TT_DEFINE_AUTO(tt_scan)
/* Returns the exact number of keys in [from, to) at the version's own revision, in O(log n). An
 * empty `to` means no upper bound. */
uint64_t tt_version_count_range(const struct tt_version *version, struct tt_str from,
                                struct tt_str to);
/* Replaces the contents of the initialised `ret_buf` with the smallest key that is greater than
 * every key with `prefix`, for use as `to`. If there is none, the result is empty (no upper
 * bound). */
void tt_key_prefix_end(struct tt_str prefix, struct tt_buf *ret_buf);

/* One change in the history. Watches are built from these. */
struct tt_change {
    uint64_t revision;          /* one more than the previous change's */
    const struct tt_item *item; /* the new value; NULL for a delete */
    const struct tt_item *prev; /* the previous value; NULL for a create */
};
struct tt_history_cursor {
    uint64_t next_revision; /* of the next change to return */
    uint64_t opaque[2];     /* chunk hint */
};
/* Positions a cursor after `after_revision` (0: at the oldest retained change), which may be in the
 * future. Returns TT_EEXPIRED if it is not 0 and a later change was compacted. */
int tt_history_seek(const struct tt_version *version, uint64_t after_revision,
                    struct tt_history_cursor *ret_cursor, struct tt_err *err) TT_MUST_USE;
/* Stores the next change, which borrows from the version, in *ret_change and advances the cursor.
 * Returns false at the version's end. A cursor may continue in a later version, but stops
 * permanently if its next change was compacted there. Seek in each new version (O(1)) to detect
 * that as TT_EEXPIRED. */
bool tt_history_next(const struct tt_version *version, struct tt_history_cursor *cursor,
                     struct tt_change *ret_change);

#endif
