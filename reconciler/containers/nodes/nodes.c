/* There is one record per node.
 *
 *   unconfirmed ──lease renewed──▶ alive ──lease expires──▶ unreachable ──lease renewed──▶ alive
 *        └──────────────────lease expires────────────────────────▲
 *
 * The partition check scans all nodes. It runs only for unhealthy nodes, every few seconds. */
#include "reconciler/containers/nodes/nodes.h"

#include "base/map.h"
#include "base/mem.h"

enum { TAINTS_MAX = 16, FALL_TOGETHER_MS = 10 * 60 * 1000 };

struct taint_seen {
    uint64_t id;
    uint64_t seen_ms; /* monotonic; first observed by this leader */
};
enum footing { FOOTING_UNKNOWN, FOOTING_WELL, FOOTING_FALLEN };
struct node_seen {
    uint64_t revision;                    /* of the lease */
    uint64_t seen_ms;                     /* monotonic; when that revision was first observed */
    bool is_watched;                      /* revision and seen_ms are set */
    bool is_heard;                        /* the lease was renewed under this leader */
    enum footing footing;                 /* as last set by the controller */
    uint64_t fallen_ms;                   /* wall time of the failure */
    bool is_told;                         /* the partition was reported for this failure */
    uint64_t missing_ms;                  /* monotonic; first found missing; 0: it exists */
    struct taint_seen taints[TAINTS_MAX]; /* further taints always have age 0 */
    size_t taint_count;
};
struct nodes {
    struct tt_map *by_name; /* owned; name to struct node_record */
    size_t well;            /* nodes with HEALTH_OK */
    uint64_t cut_off_ms;    /* monotonic; last detected partition; 0: never */
};

struct nodes *nodes_new(size_t count_max)
{
    struct nodes *nodes = TT_NEW(struct nodes);
    nodes->by_name = tt_map_new(count_max, tt_free);
    return nodes;
}

void nodes_free(struct nodes *nodes)
{
    if (nodes != NULL) {
        tt_map_free(nodes->by_name);
        tt_free(nodes);
    }
}

/* Returns the node's record, creating it if necessary. Returns NULL if the node limit is
 * reached. */
static struct node_seen *seen_of(struct nodes *nodes, struct tt_str name)
{
    struct node_seen *seen = tt_map_get(nodes->by_name, name);
    if (seen == NULL) {
        seen = TT_NEW(struct node_seen);
        if (tt_map_set(nodes->by_name, name, seen, NULL) != TT_OK) {
            tt_free(seen);
            return NULL;
        }
    }
    return seen;
}

static void set_footing(struct nodes *nodes, struct node_seen *seen, enum footing footing)
{
    nodes->well -= seen->footing == FOOTING_WELL ? 1 : 0;
    nodes->well += footing == FOOTING_WELL ? 1 : 0;
    seen->footing = footing;
}

void nodes_forget(struct nodes *nodes, struct tt_str name)
{
    struct node_seen *seen = tt_map_get(nodes->by_name, name);
    if (seen != NULL) {
        set_footing(nodes, seen, FOOTING_UNKNOWN);
        (void)tt_map_remove(nodes->by_name, name); /* found above */
    }
}

enum node_word nodes_listen(struct nodes *nodes, struct tt_str name, const struct node_lease *lease,
                            uint64_t now_ms, uint64_t *ret_left_ms)
{
    struct node_seen *seen = seen_of(nodes, name);
    *ret_left_ms = lease->duration_ms;
    if (seen == NULL) {
        return NODE_UNHEARD;
    }
    seen->missing_ms = 0;
    if (!seen->is_watched || lease->revision > seen->revision) {
        seen->is_heard = seen->is_watched;
        seen->is_watched = true;
        seen->revision = lease->revision;
        seen->seen_ms = now_ms;
    }
    uint64_t age_ms = now_ms - seen->seen_ms;
    *ret_left_ms = age_ms < lease->duration_ms ? lease->duration_ms - age_ms : 0;
    if (*ret_left_ms == 0) {
        return NODE_SILENT;
    }
    return seen->is_heard ? NODE_HEARD : NODE_UNHEARD;
}

void nodes_fall(struct nodes *nodes, struct tt_str name, uint64_t since_ms)
{
    struct node_seen *seen = seen_of(nodes, name);
    if (seen != NULL) {
        seen->is_told &= seen->footing == FOOTING_FALLEN;
        seen->fallen_ms = since_ms;
        set_footing(nodes, seen, FOOTING_FALLEN);
    }
}

void nodes_rise(struct nodes *nodes, struct tt_str name, uint64_t now_ms)
{
    struct node_seen *seen = seen_of(nodes, name);
    struct nodes_count count;
    if (seen == NULL) {
        return;
    }
    if (seen->footing == FOOTING_FALLEN) { /* records that the partition lasted until now */
        (void)nodes_are_cut_off(nodes, name, now_ms, &count);
    }
    set_footing(nodes, seen, FOOTING_WELL);
}

bool nodes_are_cut_off(struct nodes *nodes, struct tt_str name, uint64_t now_ms,
                       struct nodes_count *ret_count)
{
    const struct node_seen *node = tt_map_get(nodes->by_name, name);
    struct tt_str key;
    void *value;
    *ret_count = (struct nodes_count){.well = nodes->well};
    for (size_t i = 0; node != NULL && tt_map_next(nodes->by_name, &i, &key, &value);) {
        const struct node_seen *other = value;
        uint64_t apart_ms = other->fallen_ms > node->fallen_ms ? other->fallen_ms - node->fallen_ms
                                                               : node->fallen_ms - other->fallen_ms;
        ret_count->fallen +=
            other->footing == FOOTING_FALLEN && apart_ms <= FALL_TOGETHER_MS ? 1 : 0;
    }
    bool cut_off = ret_count->fallen > ret_count->well;
    nodes->cut_off_ms = cut_off ? now_ms : nodes->cut_off_ms;
    return cut_off;
}

uint64_t nodes_since_cut_off_ms(const struct nodes *nodes, uint64_t now_ms)
{
    return nodes->cut_off_ms != 0 ? now_ms - nodes->cut_off_ms : UINT64_MAX;
}

bool nodes_tell_cut_off(struct nodes *nodes, struct tt_str name)
{
    struct node_seen *seen = seen_of(nodes, name);
    bool first = seen != NULL && !seen->is_told;
    if (first) {
        seen->is_told = true;
    }
    return first;
}

void nodes_keep_taints(struct nodes *nodes, struct tt_str name, const uint64_t *ids, size_t count)
{
    struct node_seen *seen = seen_of(nodes, name);
    size_t kept = 0;
    for (size_t i = 0; seen != NULL && i < seen->taint_count; i++) {
        for (size_t k = 0; k < count; k++) {
            if (seen->taints[i].id == ids[k]) {
                seen->taints[kept++] = seen->taints[i];
                break;
            }
        }
    }
    if (seen != NULL) {
        seen->taint_count = kept;
    }
}

uint64_t nodes_taint_age_ms(struct nodes *nodes, struct tt_str name, uint64_t id, uint64_t now_ms)
{
    struct node_seen *seen = seen_of(nodes, name);
    if (seen == NULL) {
        return 0;
    }
    for (size_t i = 0; i < seen->taint_count; i++) {
        if (seen->taints[i].id == id) {
            return now_ms - seen->taints[i].seen_ms;
        }
    }
    if (seen->taint_count < TAINTS_MAX) {
        seen->taints[seen->taint_count++] = (struct taint_seen){id, now_ms};
    }
    return 0;
}

uint64_t nodes_missing_ms(struct nodes *nodes, struct tt_str name, uint64_t now_ms)
{
    struct node_seen *seen = seen_of(nodes, name);
    if (seen == NULL) {
        return 0;
    }
    set_footing(nodes, seen, FOOTING_UNKNOWN);
    if (seen->missing_ms == 0) {
        *seen = (struct node_seen){.missing_ms = now_ms}; /* a recreated node starts without history */
    }
    return now_ms - seen->missing_ms;
}
