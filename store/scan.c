/* Range scans in key order. A scan at an older revision overlays the tree with the history.
 * The state of a key at revision r is the `prev` of its first change after r. A scan at r collects
 * these from the changes in its range, sorts them by key once, and merges them with the tree: an
 * overlaid key hides the tree's item and yields its `prev`, if any. The cost is bounded by the
 * retained history. */
#include "store/scan.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/intmath.h"
#include "store/apply.h"
#include "store/usage.h"

enum { TRIMMED_BYTES_MAX = 256 << 20 }; /* more than the history, as batches are usually on disk */

struct overlay {
    struct tt_str key;          /* borrowed from the version's history or from `changes` */
    const struct tt_item *prev; /* NULL: absent at the scan's revision */
    uint64_t revision;          /* revision of the change; the earliest per key wins */
};
struct tt_scan {
    struct tt_version *version;      /* holds a reference */
    struct store_tree_cursor cursor; /* in the version's tree, just after `ahead` */
    const struct tt_item *ahead;     /* the tree's next item in range; NULL at the end */
    char *to;                        /* owned copy */
    size_t to_size;                  /* 0: no upper bound */
    struct overlay *overlays;        /* owned; sorted by key; NULL at the version's own revision */
    size_t overlay_count;            /* one overlay per key */
    size_t overlay_next;             /* next overlay to merge */
    struct tt_change *changes;       /* owned, with their references; from the watch cache */
    size_t change_count;
};

static bool in_range(struct tt_str key, struct tt_str from, struct tt_str to)
{
    return store_key_cmp(from, key) <= 0 && (to.len == 0 || store_key_cmp(key, to) < 0);
}

static int overlay_cmp(const void *a, const void *b)
{
    const struct overlay *x = a;
    const struct overlay *y = b;
    int order = store_key_cmp(x->key, y->key);
    if (order != 0) {
        return order;
    }
    return x->revision < y->revision ? -1 : 1;
}

/* Gives the scan the earliest overlay of each key, and takes ownership of `all`. */
static void overlay_set(struct tt_scan *scan, struct overlay *all, size_t count)
{
    qsort(all, count, sizeof *all, overlay_cmp);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || !tt_str_eq(all[kept - 1].key, all[i].key)) {
            all[kept++] = all[i];
        }
    }
    scan->overlays = tt_xrealloc(all, (kept + 1) * sizeof *all); /* a scan can stay open for long */
    scan->overlay_count = kept;
}

static void overlay_build(struct tt_scan *scan, struct tt_str from, struct tt_str to,
                          uint64_t at_revision)
{
    const struct store_history *history = &scan->version->state.history;
    size_t capacity = 64;
    size_t count = 0;
    struct overlay *all = tt_xmalloc(capacity * sizeof *all);
    for (uint64_t at = at_revision + 1; at <= history->revision; at++) {
        const struct store_change *change = store_history_get(history, at);
        struct tt_str key = change->item ? change->item->key : change->prev->item.key;
        if (!in_range(key, from, to)) {
            continue;
        }
        if (count == capacity) {
            capacity *= 2;
            all = tt_xrealloc(all, capacity * sizeof *all);
        }
        all[count++] = (struct overlay){key, change->prev ? &change->prev->item : NULL, at};
    }
    overlay_set(scan, all, count);
}

static void step_tree(struct tt_scan *scan)
{
    const struct store_item *item = store_tree_next(&scan->cursor);
    bool end = !item || (scan->to_size > 0 &&
                         store_key_cmp(item->item.key, tt_str(scan->to, scan->to_size)) >= 0);
    scan->ahead = end ? NULL : &item->item;
}

static struct tt_scan *scan_open(struct tt_version *version, struct tt_str from, struct tt_str to)
{
    struct tt_scan *scan = TT_NEW(struct tt_scan);
    scan->version = tt_version_ref(version);
    scan->to = tt_str_xdup(to);
    scan->to_size = to.len;
    store_tree_seek(&version->state.rows, from, &scan->cursor);
    step_tree(scan);
    return scan;
}

struct tt_scan *store_scan_before(struct tt_version *version, struct tt_str from, struct tt_str to,
                                  struct tt_change *changes, size_t count)
{
    struct tt_scan *scan = scan_open(version, from, to);
    struct overlay *all = tt_xmalloc((count + 1) * sizeof *all);
    size_t used = 0;
    for (size_t i = 0; i < count; i++) {
        struct tt_str key = changes[i].item ? changes[i].item->key : changes[i].prev->key;
        if (in_range(key, from, to)) {
            all[used++] = (struct overlay){key, changes[i].prev, changes[i].revision};
        }
    }
    overlay_set(scan, all, used);
    scan->changes = changes;
    scan->change_count = count;
    return scan;
}

int tt_scan_new(struct tt_version *version, struct tt_str from, struct tt_str to,
                uint64_t at_revision, struct tt_scan **ret_scan, struct tt_err *err)
{
    const struct store_history *history = &version->state.history;
    if (at_revision > history->revision) {
        return TT_FAIL(err, TT_EINVALID,
                       "revision %" PRIu64 " is in the future, the newest is %" PRIu64, at_revision,
                       history->revision);
    }
    if (at_revision != 0 && at_revision < history->compacted) {
        return TT_FAIL(err, TT_EEXPIRED,
                       "revision %" PRIu64 " was compacted, history begins after %" PRIu64,
                       at_revision, history->compacted);
    }
    struct tt_scan *scan = scan_open(version, from, to);
    if (at_revision != 0 && at_revision < history->revision) {
        overlay_build(scan, from, to, at_revision);
    }
    *ret_scan = scan;
    return 0;
}

const struct tt_item *tt_scan_next(struct tt_scan *scan)
{
    while (scan->overlay_next < scan->overlay_count) {
        const struct overlay *over = &scan->overlays[scan->overlay_next];
        int order = scan->ahead ? store_key_cmp(scan->ahead->key, over->key) : 1;
        if (order < 0) {
            break;
        }
        if (order == 0) {
            step_tree(scan);
        }
        scan->overlay_next++;
        if (over->prev) {
            return over->prev;
        }
    }
    const struct tt_item *item = scan->ahead;
    if (item) {
        step_tree(scan);
    }
    return item;
}

const struct tt_item *tt_scan_find(struct tt_scan *scan, struct tt_str key)
{
    if (!in_range(key, TT_STR(""), tt_str(scan->to, scan->to_size))) {
        return NULL;
    }
    for (; scan->overlay_next < scan->overlay_count; scan->overlay_next++) {
        const struct overlay *over = &scan->overlays[scan->overlay_next];
        int order = store_key_cmp(over->key, key);
        if (order == 0) {
            return over->prev;
        }
        if (order > 0) {
            break;
        }
    }
    return tt_version_get(scan->version, key);
}

size_t tt_scan_size(const struct tt_scan *scan)
{
    return scan->overlay_count * sizeof *scan->overlays +
           scan->change_count * sizeof *scan->changes;
}

bool tt_scan_is_expired(const struct tt_scan *scan, const struct tt_version *newest)
{
    const struct store_state *pinned = &scan->version->state;
    uint64_t limit = tt_usage_limits(newest).total;
    uint64_t bytes_max = limit > 0 ? tt_u64_min(limit / 2, TRIMMED_BYTES_MAX) : TRIMMED_BYTES_MAX;
    return pinned->history.revision < newest->state.history.compacted ||
           newest->state.trimmed_bytes - pinned->trimmed_bytes > bytes_max;
}

void tt_scan_free(struct tt_scan *scan)
{
    if (!scan) {
        return;
    }
    for (size_t i = 0; i < scan->change_count; i++) {
        store_change_unref(&scan->changes[i]);
    }
    tt_free(scan->changes);
    tt_free(scan->overlays);
    tt_free(scan->to);
    tt_version_unref(scan->version);
    tt_free(scan);
}
