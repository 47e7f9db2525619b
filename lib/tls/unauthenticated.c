/* Keeps one list ordered by last progress, and a count per network. Eviction scans the list, which
 * is short and cheaper to scan than the handshake that it admits. */
#include "lib/tls/unauthenticated.h"

#include "base/map.h"
#include "base/mem.h"
#include "lib/tls/address.h"

/* Three steps take about one millisecond of CPU time. */
enum { STEPS_PER_MS = 4 };
/* Reading time per loop iteration, for one network and for all of them. */
enum { NETWORK_SLICE_NS = 2000000, SET_SLICE_NS = 10000000 };

struct slice {
    uint64_t now_ms; /* the loop's time that used_ns refers to */
    uint64_t used_ns;
};
struct bucket {
    uint64_t network; /* tt_remote_network; key in `buckets` */
    uint32_t count;   /* connections from this network; freed at 0 */
    struct slice reads;
};
struct tt_unauth_set {
    struct tt_list list;    /* least recent progress first */
    struct tt_map *buckets; /* network → struct bucket; owned */
    uint32_t count;
    uint32_t count_max;  /* at this limit, each addition evicts a connection */
    uint64_t step_ms;    /* the millisecond that step_count refers to */
    uint32_t step_count; /* steps requested in step_ms */
    struct slice reads;
};

static struct tt_str key_of(const struct bucket *bucket)
{
    return tt_str((const char *)&bucket->network, sizeof bucket->network);
}

struct tt_unauth_set *tt_unauth_set_new(uint32_t count_max)
{
    TT_ASSERT(count_max > 0);
    struct tt_unauth_set *set = TT_NEW(struct tt_unauth_set);
    tt_list_init(&set->list);
    set->buckets = tt_map_new((size_t)count_max + 1, NULL);
    set->count_max = count_max;
    return set;
}

void tt_unauth_set_free(struct tt_unauth_set *set)
{
    if (!set) {
        return;
    }
    TT_ASSERT(set->count == 0);
    tt_map_free(set->buckets);
    tt_free(set);
}

static struct bucket *bucket_join(struct tt_unauth_set *set, const char *remote)
{
    const struct bucket probe = {.network = tt_remote_network(remote)};
    struct bucket *bucket = tt_map_get(set->buckets, key_of(&probe));
    if (!bucket) {
        bucket = TT_NEW(struct bucket);
        bucket->network = probe.network;
        int r = tt_map_set(set->buckets, key_of(bucket), bucket, NULL);
        TT_ASSERT(r == 0); /* there are no more buckets than connections */
    }
    bucket->count++;
    return bucket;
}

static bool evicts_before(const struct tt_unauth_conn *one, const struct tt_unauth_conn *other)
{
    return one->has_sent_data != other->has_sent_data ? !one->has_sent_data
                                                      : one->bucket->count > other->bucket->count;
}

/* Selects the connection to evict from the half that made progress least recently. The other half
 * may be in mid-handshake. */
static struct tt_unauth_conn *find_victim(const struct tt_unauth_set *set)
{
    struct tt_unauth_conn *found = NULL;
    struct tt_list *node = set->list.next;
    for (uint32_t left = (set->count + 1) / 2; left > 0; left--) {
        struct tt_unauth_conn *conn = TT_CONTAINER_OF(node, struct tt_unauth_conn, link);
        if (!found || evicts_before(conn, found)) {
            found = conn;
        }
        node = node->next;
    }
    return found;
}

struct tt_unauth_conn *tt_unauth_set_evict(struct tt_unauth_set *set, size_t count_max)
{
    struct tt_unauth_conn *victim = set->count > count_max ? find_victim(set) : NULL;
    if (victim) {
        tt_unauth_conn_remove(victim);
    }
    return victim;
}

struct tt_unauth_conn *tt_unauth_set_add(struct tt_unauth_set *set, struct tt_unauth_conn *conn,
                                         const char *remote)
{
    TT_ASSERT(!conn->set);
    struct tt_unauth_conn *victim = tt_unauth_set_evict(set, set->count_max - 1);
    conn->set = set;
    conn->bucket = bucket_join(set, remote);
    tt_list_push_back(&set->list, &conn->link);
    set->count++;
    TT_ASSERT(set->count <= set->count_max);
    return victim;
}

void tt_unauth_conn_progress(struct tt_unauth_conn *conn)
{
    if (conn->set) {
        tt_list_remove(&conn->link);
        tt_list_push_back(&conn->set->list, &conn->link);
    }
}

void tt_unauth_conn_remove(struct tt_unauth_conn *conn)
{
    struct tt_unauth_set *set = conn->set;
    struct bucket *bucket = conn->bucket;
    if (!set) {
        return;
    }
    TT_ASSERT(set->count > 0 && bucket->count > 0);
    tt_list_remove(&conn->link);
    conn->set = NULL;
    set->count--;
    if (--bucket->count == 0) {
        (void)tt_map_remove(set->buckets, key_of(bucket)); /* the entry exists */
        tt_free(bucket);
    }
}

uint32_t tt_unauth_set_count(const struct tt_unauth_set *set)
{
    return set->count;
}

bool tt_unauth_conn_may_step(struct tt_unauth_conn *conn, uint64_t now_ms)
{
    struct tt_unauth_set *set = conn->set;
    conn->has_sent_data = true;
    if (!set) {
        return true;
    }
    if (set->step_ms != now_ms) {
        set->step_ms = now_ms;
        set->step_count = 0;
    }
    return set->step_count++ < STEPS_PER_MS;
}

static uint64_t used_ns_at(const struct slice *slice, uint64_t now_ms)
{
    return slice->now_ms == now_ms ? slice->used_ns : 0;
}

bool tt_unauth_conn_may_read(const struct tt_unauth_conn *conn, uint64_t now_ms)
{
    return conn->set == NULL || (used_ns_at(&conn->bucket->reads, now_ms) < NETWORK_SLICE_NS &&
                                 used_ns_at(&conn->set->reads, now_ms) < SET_SLICE_NS);
}

void tt_unauth_conn_charge(struct tt_unauth_conn *conn, uint64_t now_ms, uint64_t used_ns)
{
    if (conn->set != NULL) {
        struct slice *network = &conn->bucket->reads, *all = &conn->set->reads;
        *network = (struct slice){now_ms, used_ns_at(network, now_ms) + used_ns};
        *all = (struct slice){now_ms, used_ns_at(all, now_ms) + used_ns};
    }
}
