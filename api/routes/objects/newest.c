/* Selects the newest objects with a min-heap on the create revision. Building it takes O(n), and
 * few later objects displace an entry. A heapsort then orders them newest first. */
#include "api/routes/objects/newest.h"

struct place {
    uint64_t created;           /* create revision; unique */
    const struct tt_item *item; /* borrowed from the scan */
};
struct api_newest {
    size_t count;
    size_t returned;       /* entries returned so far */
    struct place *entries; /* owned; a min-heap until it is sorted */
};

/* Moves an entry down until both children are newer. */
static void sift_down(struct place *heap, size_t count, size_t at)
{
    struct place moved = heap[at];
    for (size_t child = 2 * at + 1; child < count; child = 2 * at + 1) {
        child += child + 1 < count && heap[child + 1].created < heap[child].created;
        if (heap[child].created > moved.created) {
            break;
        }
        heap[at] = heap[child];
        at = child;
    }
    heap[at] = moved;
}

static void heapify(struct place *heap, size_t count)
{
    for (size_t i = count / 2; i > 0; i--) {
        sift_down(heap, count, i - 1);
    }
}

/* Repeatedly moves the oldest entry to the end. */
static void heap_sort(struct place *heap, size_t count)
{
    for (; count > 1; count--) {
        struct place oldest = heap[0];
        heap[0] = heap[count - 1];
        heap[count - 1] = oldest;
        sift_down(heap, count - 1, 0);
    }
}

struct api_newest *api_newest_new(struct tt_scan *scan, uint64_t count, uint64_t until,
                                  const struct tt_field_selector *fields)
{
    struct api_newest *newest = TT_NEW(struct api_newest);
    const struct tt_item *item;
    size_t count_max = count <= API_NEWEST_MAX ? (size_t)count : API_NEWEST_MAX + 1;
    struct place *entries = newest->entries = tt_xcalloc(count_max + 1, sizeof *entries);
    while ((item = tt_scan_next(scan)) != NULL) {
        struct place entry = {item->create_revision, item};
        if ((until > 0 && entry.created > until) ||
            tt_field_selector_excludes_key(fields, item->key)) {
            continue;
        }
        if (newest->count < count_max) {
            entries[newest->count++] = entry;
            if (newest->count == count_max) {
                heapify(entries, count_max);
            }
        } else if (entry.created > entries[0].created) {
            entries[0] = entry;
            sift_down(entries, count_max, 0);
        }
    }
    if (newest->count < count_max) {
        heapify(entries, newest->count);
    }
    heap_sort(entries, newest->count);
    return newest;
}

const struct tt_item *api_newest_next(struct api_newest *newest)
{
    return newest->returned < newest->count ? newest->entries[newest->returned++].item : NULL;
}

bool api_newest_is_over_limit(const struct api_newest *newest)
{
    return newest->returned > API_NEWEST_MAX;
}

size_t api_newest_size(const struct api_newest *newest)
{
    return newest != NULL ? newest->count * sizeof *newest->entries : 0;
}

void api_newest_free(struct api_newest *newest)
{
    if (newest != NULL) {
        tt_free(newest->entries);
        tt_free(newest);
    }
}
