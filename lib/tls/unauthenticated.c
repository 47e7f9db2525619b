/* Keeps one list ordered by last progress, and a count per network. Eviction scans the list, which
 * is short and cheaper to scan than the handshake that it admits. */
#include "lib/tls/unauthenticated.h"

#include "base/map.h"
#include "base/mem.h"
#include "lib/tls/address.h"

/* Three steps take about one millisecond of CPU time. */
enum { STEPS_PER_MS = 4 };

struct crowd {
    uint64_t network; /* tt_remote_network; key in `buckets` */
    uint32_t count;   /* connections from this network; freed at 0 */
};
struct tt_strangers {
    struct tt_list list;   /* least recent progress first */
    struct tt_map *crowds; /* network → struct bucket; owned */
    uint32_t count;
    uint32_t count_max;    /* at this limit, each addition evicts a connection */
    uint64_t step_ms;      /* the millisecond that step_count refers to */
    uint32_t step_count;   /* steps requested in step_ms */
};

static struct tt_str key_of(const struct crowd *crowd)
{
    return tt_str((const char *)&crowd->network, sizeof crowd->network);
}

struct tt_strangers *tt_strangers_new(uint32_t count_max)
{
    TT_ASSERT(count_max > 0);
    struct tt_strangers *strangers = TT_NEW(struct tt_strangers);
    tt_list_init(&strangers->list);
    strangers->crowds = tt_map_new((size_t)count_max + 1, NULL);
    strangers->count_max = count_max;
    return strangers;
}

void tt_strangers_free(struct tt_strangers *strangers)
{
    if (!strangers) {
        return;
    }
    TT_ASSERT(strangers->count == 0);
    tt_map_free(strangers->crowds);
    tt_free(strangers);
}

static struct crowd *crowd_join(struct tt_strangers *strangers, const char *remote)
{
    const struct crowd wanted = {tt_remote_network(remote), 0};
    struct crowd *crowd = tt_map_get(strangers->crowds, key_of(&wanted));
    if (!crowd) {
        crowd = TT_NEW(struct crowd);
        crowd->network = wanted.network;
        int r = tt_map_set(strangers->crowds, key_of(crowd), crowd, NULL);
        TT_ASSERT(r == 0); /* there are no more buckets than connections */
    }
    crowd->count++;
    return crowd;
}

static bool goes_before(const struct tt_stranger *one, const struct tt_stranger *other)
{
    return one->has_spoken != other->has_spoken ? !one->has_spoken
                                                : one->crowd->count > other->crowd->count;
}

/* Selects the connection to evict from the half that made progress least recently. The other half
 * may be in mid-handshake. */
static struct tt_stranger *find_leaver(const struct tt_strangers *strangers)
{
    struct tt_stranger *found = NULL;
    struct tt_list *node = strangers->list.next;
    for (uint32_t left = (strangers->count + 1) / 2; left > 0; left--) {
        struct tt_stranger *stranger = TT_CONTAINER_OF(node, struct tt_stranger, link);
        if (!found || goes_before(stranger, found)) {
            found = stranger;
        }
        node = node->next;
    }
    return found;
}

struct tt_stranger *tt_strangers_add(struct tt_strangers *strangers, struct tt_stranger *stranger,
                                     const char *remote)
{
    TT_ASSERT(!stranger->all);
    struct tt_stranger *leaver = NULL;
    if (strangers->count >= strangers->count_max) {
        leaver = find_leaver(strangers);
        tt_stranger_remove(leaver);
    }
    stranger->all = strangers;
    stranger->crowd = crowd_join(strangers, remote);
    tt_list_push_back(&strangers->list, &stranger->link);
    strangers->count++;
    TT_ASSERT(strangers->count <= strangers->count_max);
    return leaver;
}

void tt_stranger_progress(struct tt_stranger *stranger)
{
    if (stranger->all) {
        tt_list_remove(&stranger->link);
        tt_list_push_back(&stranger->all->list, &stranger->link);
    }
}

void tt_stranger_remove(struct tt_stranger *stranger)
{
    struct tt_strangers *strangers = stranger->all;
    struct crowd *crowd = stranger->crowd;
    if (!strangers) {
        return;
    }
    TT_ASSERT(strangers->count > 0 && crowd->count > 0);
    tt_list_remove(&stranger->link);
    stranger->all = NULL;
    strangers->count--;
    if (--crowd->count == 0) {
        (void)tt_map_remove(strangers->crowds, key_of(crowd)); /* the entry exists */
        tt_free(crowd);
    }
}

uint32_t tt_strangers_count(const struct tt_strangers *strangers)
{
    return strangers->count;
}

bool tt_stranger_may_step(struct tt_stranger *stranger, uint64_t now_ms)
{
    struct tt_strangers *strangers = stranger->all;
    stranger->has_spoken = true;
    if (!strangers) {
        return true;
    }
    if (strangers->step_ms != now_ms) {
        strangers->step_ms = now_ms;
        strangers->step_count = 0;
    }
    return strangers->step_count++ < STEPS_PER_MS;
}
