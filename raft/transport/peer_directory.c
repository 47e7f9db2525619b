/* The file is replaced as a whole:
 *   u64 magic | cluster ID | u32 count | {u64 member ID | u64 incarnation}* | u32 CRC-32C
 * The CRC covers everything before it.
 * Happy path: a hello comes from a known member with the recorded incarnation, and nothing is
 * written.
 * Failure modes: if the write fails, the hello is rejected and the peer retries. If the table is
 * full, the smallest ID is evicted; IDs only grow, so the oldest members are the likeliest to have
 * left. */
#include "raft/transport/peer_directory.h"

#include <stdio.h>

#include "base/crc32c.h"
#include "base/intmath.h"

enum {
    PEERS_ID_SIZE = 40, /* cluster ID, zero-padded */
    PEERS_HEAD_SIZE = 8 + PEERS_ID_SIZE + 4,
    PEERS_ENTRY_SIZE = 16,
    PEERS_SIZE_MAX = PEERS_HEAD_SIZE + TT_PEER_DIRECTORY_ENTRIES_MAX * PEERS_ENTRY_SIZE + 4,
};
#define PEERS_MAGIC UINT64_C(0x312d736b70747574) /* "tutpks-1" */

struct entry {
    uint64_t member_id;
    uint64_t incarnation; /* first incarnation seen; never 0 */
};

struct tt_peer_directory {
    const struct tt_disk *disk;     /* borrowed */
    char *dir;                      /* owned */
    char cluster_id[PEERS_ID_SIZE]; /* zero-padded; a file with another ID counts as empty */
    size_t count;
    struct entry entries[TT_PEER_DIRECTORY_ENTRIES_MAX]; /* [0, count) */
};

/* ---- the file ---- */

static size_t peers_encode(const struct tt_peer_directory *peers, uint8_t out[PEERS_SIZE_MAX])
{
    size_t size = PEERS_HEAD_SIZE;
    tt_le64_put(out, PEERS_MAGIC);
    memcpy(out + 8, peers->cluster_id, PEERS_ID_SIZE);
    tt_le32_put(out + 8 + PEERS_ID_SIZE, (uint32_t)peers->count);
    for (size_t i = 0; i < peers->count; i++) {
        tt_le64_put(out + size, peers->entries[i].member_id);
        tt_le64_put(out + size + 8, peers->entries[i].incarnation);
        size += PEERS_ENTRY_SIZE;
    }
    tt_le32_put(out + size, tt_crc32c(0, out, size));
    return size + 4;
}

static bool peers_decode(struct tt_peer_directory *peers, struct tt_str bytes)
{
    const uint8_t *in = (const uint8_t *)bytes.ptr;
    if (bytes.len < PEERS_HEAD_SIZE + 4 || tt_le64_get(in) != PEERS_MAGIC ||
        tt_le32_get(in + bytes.len - 4) != tt_crc32c(0, in, bytes.len - 4)) {
        return false;
    }
    size_t count = tt_le32_get(in + 8 + PEERS_ID_SIZE);
    if (count > TT_PEER_DIRECTORY_ENTRIES_MAX ||
        bytes.len != PEERS_HEAD_SIZE + count * PEERS_ENTRY_SIZE + 4) {
        return false;
    }
    if (memcmp(in + 8, peers->cluster_id, PEERS_ID_SIZE) != 0) {
        return true; /* another cluster's file: its member IDs do not apply */
    }
    peers->count = count;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = in + PEERS_HEAD_SIZE + i * PEERS_ENTRY_SIZE;
        peers->entries[i] = (struct entry){tt_le64_get(at), tt_le64_get(at + 8)};
    }
    return true;
}

static int peers_save(const struct tt_peer_directory *peers, struct tt_err *err)
{
    uint8_t bytes[PEERS_SIZE_MAX];
    size_t size = peers_encode(peers, bytes);
    return tt_disk_replace(peers->disk, peers->dir, "peers", tt_str((const char *)bytes, size),
                           err);
}

/* ---- lifecycle ---- */

int tt_peer_directory_open(const struct tt_disk *disk, const char *dir, const char *cluster_id,
                           struct tt_peer_directory **ret_peers, struct tt_err *err)
{
    TT_AUTO(tt_peer_directory) peers = TT_NEW(struct tt_peer_directory);
    TT_AUTO_FREE char *path = tt_xasprintf("%s/peers", dir);
    struct tt_buf bytes;
    peers->disk = disk;
    peers->dir = tt_xstrdup(dir);
    TT_ASSERT(strlen(cluster_id) < PEERS_ID_SIZE);
    memcpy(peers->cluster_id, cluster_id, strlen(cluster_id));
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_disk_load(disk, path, PEERS_SIZE_MAX, &bytes, &cause);
    if (r == TT_OK || r == TT_ETOOLARGE) {
        bool valid = r == TT_OK && peers_decode(peers, tt_buf_view(&bytes));
        r = valid ? TT_OK : TT_FAIL(err, TT_ECORRUPT, "%s is corrupt", path);
    } else if (r == TT_ENOTFOUND) {
        r = TT_OK; /* no peers recorded yet */
    } else {
        r = TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    tt_buf_fini(&bytes);
    if (r == TT_OK) {
        *ret_peers = TT_TAKE(peers);
    }
    return r;
}

void tt_peer_directory_free(struct tt_peer_directory *peers)
{
    if (peers != NULL) {
        tt_free(peers->dir);
        tt_free(peers);
    }
}

/* ---- entries ---- */

uint64_t tt_peer_directory_get(const struct tt_peer_directory *peers, uint64_t member_id)
{
    for (size_t i = 0; i < peers->count; i++) {
        if (peers->entries[i].member_id == member_id) {
            return peers->entries[i].incarnation;
        }
    }
    return 0;
}

static struct entry *claim_entry(struct tt_peer_directory *peers)
{
    if (peers->count < TT_PEER_DIRECTORY_ENTRIES_MAX) {
        return &peers->entries[peers->count++];
    }
    struct entry *oldest = &peers->entries[0];
    for (size_t i = 1; i < peers->count; i++) {
        if (peers->entries[i].member_id < oldest->member_id) {
            oldest = &peers->entries[i];
        }
    }
    return oldest;
}

int tt_peer_directory_register(struct tt_peer_directory *peers, uint64_t member_id,
                               uint64_t incarnation, struct tt_err *err)
{
    uint64_t known = tt_peer_directory_get(peers, member_id);
    if (incarnation == 0) {
        return TT_FAIL(err, TT_EPROTO, "member %llu sent no data directory incarnation",
                       (unsigned long long)member_id);
    }
    if (known != 0) {
        return known == incarnation ? TT_OK
                                    : TT_FAIL(err, TT_ECONFLICT,
                                              "member %llu has a different data directory than "
                                              "recorded: it has lost its state and must not vote; "
                                              "remove it and add it again (docs/ops/recovery.md)",
                                              (unsigned long long)member_id);
    }
    struct tt_peer_directory before = *peers;
    *claim_entry(peers) = (struct entry){member_id, incarnation};
    int r = peers_save(peers, err);
    if (r != TT_OK) {
        *peers = before;
        return TT_WRAP(err, r, "record the incarnation of member %llu",
                       (unsigned long long)member_id);
    }
    return TT_OK;
}
