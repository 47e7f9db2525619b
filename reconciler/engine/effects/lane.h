/* Turns in a class of effects: so many at a time, so many of them for one namespace, and namespaces
 * take turns. Whose targets hang waits for itself, not others for it.
 *
 * Ownership: entries are the caller's, embedded in what waits. Thread: one. Errors: false when the
 * lane, or a namespace in it, has too many entries. */
#ifndef RECONCILER_ENGINE_EFFECTS_LANE_H
#define RECONCILER_ENGINE_EFFECTS_LANE_H

#include "base/map.h"
#include "base/queue.h"

enum { LANE_SHARE_ENTRIES_MAX = 1024 };

struct lane_share; /* the part that one namespace has */
struct lane {
    struct tt_map *shares; /* owned: namespace → share */
    struct tt_list ready;  /* shares with something that may begin, in turns */
    size_t count;          /* of all entries */
    size_t entries_max;    /* of these */
    uint32_t running;      /* entries taken and not ended */
    uint32_t running_max;  /* at a time */
    uint32_t share_max;    /* of these for one namespace */
};
struct lane_entry {
    struct tt_list place;     /* in its share while it waits */
    struct lane_share *share; /* from join to quit */
    bool is_running;          /* taken and not ended */
};

void lane_init(struct lane *lane, size_t entries_max, uint32_t running_max, uint32_t share_max);
void lane_fini(struct lane *lane); /* no entry is left */
bool lane_join(struct lane *lane, struct lane_entry *entry, struct tt_str ns);
void lane_quit(struct lane_entry *entry); /* whatever it does just now */
void lane_wait(struct lane_entry *entry); /* behind the others of its namespace */
/* The next that may begin, which runs from now on; NULL: none, or there is no room. */
struct lane_entry *lane_take(struct lane *lane);
void lane_ended(struct lane_entry *entry); /* it runs no more */

#endif
