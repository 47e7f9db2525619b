/* A share is in the lane's ready list exactly while it has a waiting entry and is below its
 * limits. */
#include "reconciler/engine/effects/lane.h"

#include "base/mem.h"

struct lane_share {
    struct tt_list link;    /* in lane->ready */
    struct lane *lane;      /* borrowed */
    char *name;             /* owned */
    struct tt_list waiting; /* entries, oldest first */
    size_t size;            /* bytes of all entries */
    uint32_t running;       /* entries taken and not ended */
    uint32_t count;         /* all entries; the share is freed with the last */
};

static void share_free(void *value)
{
    struct lane_share *share = value;
    tt_list_remove(&share->link);
    tt_free(share->name);
    tt_free(share);
}

void lane_init(struct lane *lane, size_t entries_max, uint32_t running_max, uint32_t share_max)
{
    TT_ASSERT(running_max > 0 && share_max > 0);
    *lane = (struct lane){.shares = tt_map_new(entries_max, share_free),
                          .entries_max = entries_max,
                          .running_max = running_max,
                          .share_max = share_max,
                          .share_size_max = SIZE_MAX};
    tt_list_init(&lane->ready);
}

void lane_fini(struct lane *lane)
{
    TT_ASSERT(tt_map_count(lane->shares) == 0);
    tt_map_free(lane->shares);
}

static void update_ready(struct lane_share *share)
{
    bool is_ready = !tt_list_empty(&share->waiting) && share->running < share->lane->share_max &&
                    share->size < share->lane->share_size_max;
    if (!is_ready) {
        tt_list_remove(&share->link);
    } else if (tt_list_empty(&share->link)) {
        tt_list_push_back(&share->lane->ready, &share->link);
    }
}

bool lane_join(struct lane *lane, struct lane_entry *entry, struct tt_str ns)
{
    struct lane_share *share = tt_map_get(lane->shares, ns);
    if (lane->count == lane->entries_max) {
        return false;
    }
    if (share == NULL) {
        share = TT_NEW(struct lane_share);
        share->lane = lane;
        share->name = tt_str_xdup(ns);
        tt_list_init(&share->link);
        tt_list_init(&share->waiting);
        int r = tt_map_set(lane->shares, ns, share, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more shares than entries */
    }
    if (share->count == LANE_SHARE_ENTRIES_MAX) {
        return false;
    }
    share->count++;
    lane->count++;
    *entry = (struct lane_entry){.share = share};
    tt_list_init(&entry->link);
    return true;
}

void lane_leave(struct lane_entry *entry)
{
    struct lane_share *share = entry->share;
    if (entry->is_running) {
        lane_release(entry);
    }
    tt_list_remove(&entry->link);
    lane_charge(entry, 0);
    entry->share = NULL;
    share->lane->count--;
    if (--share->count == 0) {
        (void)tt_map_remove(share->lane->shares, tt_str_c(share->name)); /* frees it */
    }
}

void lane_enqueue(struct lane_entry *entry)
{
    TT_ASSERT(!entry->is_running && tt_list_empty(&entry->link));
    tt_list_push_back(&entry->share->waiting, &entry->link);
    lane_charge(entry, 0);
}

void lane_charge(struct lane_entry *entry, size_t size)
{
    entry->share->size += size - entry->size;
    entry->size = size;
    update_ready(entry->share);
}

struct lane_entry *lane_take(struct lane *lane)
{
    struct tt_list *link =
        lane->running < lane->running_max ? tt_list_pop_front(&lane->ready) : NULL;
    if (link == NULL) {
        return NULL;
    }
    struct lane_share *share = TT_CONTAINER_OF(link, struct lane_share, link);
    struct lane_entry *entry =
        TT_CONTAINER_OF(tt_list_pop_front(&share->waiting), struct lane_entry, link);
    entry->is_running = true;
    share->running++;
    lane->running++;
    update_ready(share);
    return entry;
}

void lane_release(struct lane_entry *entry)
{
    TT_ASSERT(entry->is_running);
    entry->is_running = false;
    entry->share->running--;
    entry->share->lane->running--;
    update_ready(entry->share);
}
