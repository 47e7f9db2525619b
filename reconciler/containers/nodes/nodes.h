/* What this leader has seen of the nodes: when each was last heard of, for how long it has had its
 * taints, and whether so many fell at once that it is rather we who are cut off (docs/adr/0080).
 *
 * Everything counts by this server's monotonic clock, from what it saw itself: no clock that did
 * not run, or ran elsewhere, judges a node. The one wall time, `since_ms` of a fall, only groups
 * nodes. Ownership: copies names. Thread: one. Errors: beyond the bound of nodes, or of taints of
 * one, a node counts as just seen, so that nothing happens to it. */
#ifndef RECONCILER_CONTAINERS_NODES_NODES_H
#define RECONCILER_CONTAINERS_NODES_NODES_H

#include "base/str.h"

struct nodes;
struct nodes *nodes_new(size_t count_max);
void nodes_free(struct nodes *nodes); /* NULL is fine */
void nodes_forget(struct nodes *nodes, struct tt_str name);

enum node_word {
    NODE_UNHEARD, /* not since this leader began, and its lease had no time yet to run out */
    NODE_HEARD,
    NODE_SILENT,
};
/* A node's lease as the store has it now. */
struct node_lease {
    uint64_t revision;    /* of its row; 0: there is none */
    uint64_t duration_ms; /* not 0 */
};
/* *ret_left_ms: until that changes by itself; 0 for NODE_SILENT. */
enum node_word nodes_listen(struct nodes *nodes, struct tt_str name, const struct node_lease *lease,
                            uint64_t now_ms, uint64_t *ret_left_ms);

/* The node is silent, or says itself that it runs nothing, since the wall time since_ms; or it is
 * well. Nobody counts as either before. */
void nodes_fall(struct nodes *nodes, struct tt_str name, uint64_t since_ms);
void nodes_rise(struct nodes *nodes, struct tt_str name, uint64_t now_ms);
struct nodes_count {
    size_t fallen; /* within ten minutes of the node, with it */
    size_t well;   /* of all nodes */
};
/* Did more nodes fall together with this one than are well? */
bool nodes_are_cut_off(struct nodes *nodes, struct tt_str name, uint64_t now_ms,
                       struct nodes_count *ret_count);
/* True the first time since the node fell. */
bool nodes_tell_cut_off(struct nodes *nodes, struct tt_str name);

/* Since we last were cut off; UINT64_MAX: never. */
uint64_t nodes_since_cut_off_ms(const struct nodes *nodes, uint64_t now_ms);

/* How long this leader has seen the node with a taint; id: a hash of what makes the taint. The
 * times of taints that `ids` does not name are forgotten. */
void nodes_keep_taints(struct nodes *nodes, struct tt_str name, const uint64_t *ids, size_t count);
uint64_t nodes_taint_age_ms(struct nodes *nodes, struct tt_str name, uint64_t id, uint64_t now_ms);
/* How long the node has been missing from the store. */
uint64_t nodes_missing_ms(struct nodes *nodes, struct tt_str name, uint64_t now_ms);

#endif
