/* A hash set with open addressing and linear probing. Removal shifts later entries back, so there
 * are no tombstones and a probe ends at the first empty slot. */
#include "reconciler/core/uids.h"

#include "base/log.h"
#include "base/mem.h"

enum { FIRST_SLOTS = 1024 };

struct uids {
    uint64_t *slots;   /* slot_count hashes; 0: empty */
    size_t slot_count; /* a power of two */
    size_t count;      /* slots in use, at most half */
    size_t count_max;
    bool overflow; /* count_max was exceeded; every uid is present */
};

struct uids *uids_new(size_t count_max)
{
    struct uids *uids = TT_NEW(struct uids);
    uids->slot_count = FIRST_SLOTS;
    uids->slots = tt_xcalloc(uids->slot_count, sizeof *uids->slots);
    uids->count_max = count_max;
    return uids;
}

void uids_free(struct uids *uids)
{
    if (uids != NULL) {
        tt_free(uids->slots);
        tt_free(uids);
    }
}

static uint64_t digest_of(struct tt_str uid)
{
    uint64_t hash = tt_str_hash(uid);
    return hash != 0 ? hash : 1;
}

/* Returns the slot that holds `digest`, or the empty slot where it belongs. */
static size_t find(const struct uids *uids, uint64_t digest)
{
    size_t mask = uids->slot_count - 1;
    size_t i = (size_t)digest & mask;
    while (uids->slots[i] != 0 && uids->slots[i] != digest) {
        i = (i + 1) & mask;
    }
    return i;
}

static void grow(struct uids *uids)
{
    uint64_t *old = uids->slots;
    size_t old_count = uids->slot_count;
    uids->slot_count = 2 * old_count;
    uids->slots = tt_xcalloc(uids->slot_count, sizeof *uids->slots);
    for (size_t i = 0; i < old_count; i++) {
        if (old[i] != 0) {
            uids->slots[find(uids, old[i])] = old[i];
        }
    }
    tt_free(old);
}

static void set_overflow(struct uids *uids)
{
    if (!uids->overflow) {
        uids->overflow = true;
        TT_LOG(TT_LOG_ERROR, "reconciler",
               "the garbage collector's uid set is full, so dependents of deleted owners are not "
               "collected; delete unneeded objects, then restart this server",
               TT_F_U64("max", uids->count_max));
    }
}

void uids_add(struct uids *uids, struct tt_str uid)
{
    uint64_t digest = digest_of(uid);
    if (uid.len == 0 || uids->slots[find(uids, digest)] == digest) {
        return;
    }
    if (uids->count == uids->count_max) {
        set_overflow(uids);
        return;
    }
    if (uids->count + 1 > uids->slot_count / 2) {
        grow(uids);
    }
    uids->slots[find(uids, digest)] = digest;
    uids->count++;
}

void uids_remove(struct uids *uids, struct tt_str uid)
{
    uint64_t digest = digest_of(uid);
    size_t mask = uids->slot_count - 1;
    size_t hole = find(uids, digest);
    if (uids->slots[hole] != digest) {
        return;
    }
    uids->count--;
    for (size_t i = (hole + 1) & mask; uids->slots[i] != 0; i = (i + 1) & mask) {
        size_t ideal = (size_t)uids->slots[i] & mask;
        if (((i - ideal) & mask) >= ((i - hole) & mask)) { /* its probe sequence crosses the hole */
            uids->slots[hole] = uids->slots[i];
            hole = i;
        }
    }
    uids->slots[hole] = 0;
}

bool uids_has(const struct uids *uids, struct tt_str uid)
{
    uint64_t digest = digest_of(uid);
    return uids->overflow || (uid.len > 0 && uids->slots[find(uids, digest)] == digest);
}
