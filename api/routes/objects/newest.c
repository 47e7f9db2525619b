/* Selects the newest objects with a min-heap on the create revision. Building it takes O(n), and
 * few later objects displace an entry. A heapsort then orders them newest first. */
#include "api/routes/objects/newest.h"

struct place {
    uint64_t created;           /* create revision; unique */
    const struct tt_item *item; /* borrowed from the scan */
};
struct api_newest {
    size_t count;
    size_t given;         /* entries returned so far */
    struct place *places; /* owned; a min-heap until it is sorted */
};

/* Moves an entry down until both children are newer. */
static void sink(struct place *heap, size_t count, size_t at)
{
    struct place moved = heap[at];
    for (size_t below = 2 * at + 1; below < count; below = 2 * at + 1) {
        below += below + 1 < count && heap[below + 1].created < heap[below].created;
        if (heap[below].created > moved.created) {
            break;
        }
        heap[at] = heap[below];
        at = below;
    }
    heap[at] = moved;
}

static void pile_up(struct place *heap, size_t count)
{
    for (size_t i = count / 2; i > 0; i--) {
        sink(heap, count, i - 1);
    }
}

/* Repeatedly moves the oldest entry to the end. */
static void put_in_order(struct place *heap, size_t count)
{
    for (; count > 1; count--) {
        struct place oldest = heap[0];
        heap[0] = heap[count - 1];
        heap[count - 1] = oldest;
        sink(heap, count - 1, 0);
    }
}

struct api_newest *api_newest_new(struct tt_scan *scan, uint64_t count, uint64_t until)
{
    struct api_newest *newest = TT_NEW(struct api_newest);
    const struct tt_item *item;
    size_t most = count <= API_NEWEST_MAX ? (size_t)count : API_NEWEST_MAX + 1;
    struct place *places = newest->places = tt_xcalloc(most + 1, sizeof *places);
    while ((item = tt_scan_next(scan)) != NULL) {
        struct place place = {item->create_revision, item};
        if (until > 0 && place.created > until) {
            continue;
        }
        if (newest->count < most) {
            places[newest->count++] = place;
            if (newest->count == most) {
                pile_up(places, most);
            }
        } else if (place.created > places[0].created) {
            places[0] = place;
            sink(places, most, 0);
        }
    }
    if (newest->count < most) {
        pile_up(places, newest->count);
    }
    put_in_order(places, newest->count);
    return newest;
}

const struct tt_item *api_newest_next(struct api_newest *newest)
{
    return newest->given < newest->count ? newest->places[newest->given++].item : NULL;
}

bool api_newest_is_over(const struct api_newest *newest)
{
    return newest->given > API_NEWEST_MAX;
}

void api_newest_free(struct api_newest *newest)
{
    if (newest != NULL) {
        tt_free(newest->places);
        tt_free(newest);
    }
}
