/* Invariant: for each change to an object in (floor, revision], `latest` holds that revision or a
 * later one under both of its prefixes. Raising `floor` is always safe, and is the response to a
 * gap in the history, a full map and the passing of time. */
#include "api/serve/history/change_tracker.h"

#include <pthread.h>

#include "base/intmath.h"
#include "base/map.h"

enum { COLLECTIONS_MAX = 1 << 17, SAMPLE_COUNT = 10, SAMPLE_MS = 30000 };
enum { RESOURCE_SLASHES = 3, NAMESPACE_SLASHES = 4 }; /* o/GROUP/RESOURCE/NAMESPACE/NAME */

struct tt_change_tracker {
    pthread_mutex_t lock;           /* guards the rest */
    struct tt_map *latest;          /* key prefix to an owned uint64_t revision */
    uint64_t floor;                 /* changes up to this revision are unknown */
    uint64_t revision;              /* changes up to this revision have been read */
    uint64_t samples[SAMPLE_COUNT]; /* `revision` every SAMPLE_MS, oldest first */
    uint64_t sample_ms;             /* when the next sample is due */
};

struct tt_change_tracker *tt_change_tracker_new(void)
{
    struct tt_change_tracker *tracker = TT_NEW(struct tt_change_tracker);
    int r = pthread_mutex_init(&tracker->lock, NULL);
    TT_ASSERT(r == 0);
    tracker->latest = tt_map_new(COLLECTIONS_MAX, tt_free);
    return tracker;
}

void tt_change_tracker_free(struct tt_change_tracker *tracker)
{
    if (tracker != NULL) {
        (void)pthread_mutex_destroy(&tracker->lock); /* fails only if it is locked */
        tt_map_free(tracker->latest);
        tt_free(tracker);
    }
}

/* Returns `key` through its slash number `count`, or through its last slash if it has fewer. */
static struct tt_str prefix_of(struct tt_str key, unsigned count)
{
    size_t size = 0;
    for (unsigned i = 0; i < count; i++) {
        size += (size_t)(tt_str_find(tt_str_skip(key, size), '/') + 1);
    }
    return tt_str_head(key, size);
}

static void record(struct tt_change_tracker *tracker, struct tt_str prefix, uint64_t revision)
{
    uint64_t *latest = tt_map_get(tracker->latest, prefix);
    if (latest == NULL) {
        latest = TT_NEW(uint64_t);
        if (tt_map_set(tracker->latest, prefix, latest, NULL) != TT_OK) {
            tt_free(latest);
            tracker->floor = revision;
            return;
        }
    }
    *latest = revision;
}

static void read_history(struct tt_change_tracker *tracker, const struct tt_version *version)
{
    struct tt_history_cursor cursor;
    struct tt_change change;
    if (tracker->revision < tt_version_compacted(version)) {
        tracker->floor = tracker->revision = tt_version_compacted(version);
    }
    int r = tt_history_seek(version, tracker->revision, &cursor, NULL);
    while (r == TT_OK && tt_history_next(version, &cursor, &change)) {
        struct tt_str key = change.item != NULL ? change.item->key : change.prev->key;
        if (tt_str_starts(key, TT_STR("o/"))) {
            record(tracker, prefix_of(key, RESOURCE_SLASHES), change.revision);
            record(tracker, prefix_of(key, NAMESPACE_SLASHES), change.revision);
        }
        tracker->revision = change.revision;
    }
    if (tracker->revision < tt_version_revision(version)) { /* a gap */
        tracker->floor = tracker->revision = tt_version_revision(version);
    }
}

/* Records a sample and discards the changes up to the oldest one. */
static void take_sample(struct tt_change_tracker *tracker)
{
    struct tt_str prefix;
    void *latest;
    memmove(tracker->samples, tracker->samples + 1, (SAMPLE_COUNT - 1) * sizeof(uint64_t));
    tracker->samples[SAMPLE_COUNT - 1] = tracker->revision;
    tracker->floor = tt_u64_max(tracker->floor, tracker->samples[0]);
    for (size_t cursor = 0; tt_map_next(tracker->latest, &cursor, &prefix, &latest);) {
        if (*(const uint64_t *)latest <= tracker->floor) {
            (void)tt_map_remove(tracker->latest, prefix); /* known to exist */
        }
    }
}

void tt_change_tracker_tick(struct tt_change_tracker *tracker, const struct tt_version *version,
                            uint64_t now_ms)
{
    if (pthread_mutex_trylock(&tracker->lock) != 0) {
        return; /* the holder reads the history */
    }
    read_history(tracker, version);
    if (now_ms >= tracker->sample_ms) {
        tracker->sample_ms = now_ms + SAMPLE_MS;
        take_sample(tracker);
    }
    (void)pthread_mutex_unlock(&tracker->lock); /* fails only for an invalid mutex */
}

bool tt_change_tracker_is_unchanged(struct tt_change_tracker *tracker,
                                    const struct tt_version *version, struct tt_str scope,
                                    uint64_t revision)
{
    /* The store is empty while a snapshot is being installed. */
    if (revision > tt_version_revision(version) || !tt_str_starts(scope, TT_STR("o/"))) {
        return false;
    }
    (void)pthread_mutex_lock(&tracker->lock); /* fails only for an invalid mutex */
    read_history(tracker, version);
    const uint64_t *latest = tt_map_get(tracker->latest, prefix_of(scope, NAMESPACE_SLASHES));
    bool is_unchanged = tracker->floor <= revision && (latest == NULL || *latest <= revision);
    (void)pthread_mutex_unlock(&tracker->lock);
    return is_unchanged;
}
