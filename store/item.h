/* The internals of struct tt_item, and the common header of everything that a version lineage owns.
 *
 * Ownership: a new item has one reference, held by the tree. The change that replaces or deletes
 * the item takes over that reference as its `prev`; readers may take more. Tree nodes, separators
 * and history chunks are not reference-counted: they live from the batch that created them until
 * the last version that can reach them is released (lineage.h).
 * Thread: created by the writer; read by any.
 * Errors: none. */
#ifndef STORE_ITEM_H
#define STORE_ITEM_H

#include <stdatomic.h>

#include "base/cold.h"
#include "store/version.h"

enum store_node_kind {
    STORE_NODE_ITEM,
    STORE_NODE_LEAF,
    STORE_NODE_INNER,
    STORE_NODE_SEPARATOR,
    STORE_NODE_CHUNK,
    STORE_NODE_DIRECTORY
};
/* The first member of every object that the writer retires and that is freed later. */
struct store_node {
    struct store_node *next; /* in a retired list; never accessed by readers */
    uint64_t birth : 56;     /* creating batch; unreachable from earlier versions */
    uint64_t kind : 8;       /* enum store_node_kind */
};
/* A list of retired nodes, with O(1) append and concatenation. */
struct store_garbage_list {
    struct store_node *first; /* NULL: empty */
    struct store_node *last;  /* undefined if `first` is NULL */
    size_t count;             /* long lists are passed to the reclaimer */
};
static inline void store_garbage_push(struct store_garbage_list *list, struct store_node *g)
{
    g->next = NULL;
    if (list->last) {
        list->last->next = g;
    } else {
        list->first = g;
    }
    list->last = g;
    list->count++;
}
/* Moves all nodes of `from` to the end of `to`. */
void store_garbage_join(struct store_garbage_list *to, struct store_garbage_list *from);
/* Frees a node that the writer has retired; for an item, drops one reference. For a history chunk,
 * also releases the items it owns that were created after the write batch `batch`. The chunk's
 * other items go to `keep`, because older versions may still have them in their trees. */
void store_garbage_free(struct store_node *node, uint64_t batch, struct store_garbage_list *keep);
void store_garbage_list_free(struct store_garbage_list *list);

struct store_item {
    struct store_node node; /* first member */
    atomic_uint refs;       /* tree or history, plus readers; freed at 0 */
    bool is_cold;           /* the value is in an extent of base/cold.h */
    atomic_ushort note;     /* tt_item_note */
    uint64_t digest;        /* store_item_digest */
    /* The key, the key ID and the value follow this struct in the same allocation. A cold item has
     * a pointer to its extent in place of the value. */
    struct tt_item item;
};
static inline struct store_item *store_item_of(const struct tt_item *item)
{
    return TT_CONTAINER_OF(item, struct store_item, item);
}
/* Creates an item with one reference and copies of the key and value, belonging to the write batch
 * `batch`. store_item_seal sets its revisions later. Stores the value in the file-backed `cold` if
 * that is not NULL and has space for the namespace `ns`, otherwise in memory. */
struct store_item *store_item_new(struct tt_str key, const struct tt_value *value, uint64_t batch,
                                  struct tt_cold *cold, struct tt_str ns);
/* Completes a new item by setting its revisions and computing its hash. Call it once, before the
 * item is shared. */
void store_item_seal(struct store_item *item, uint64_t create_revision, uint64_t mod_revision);
/* Returns the total length of an item's key, encryption key ID and value, which is its contribution
 * to tt_version_bytes. */
static inline uint64_t store_item_bytes(const struct tt_item *item)
{
    return (uint64_t)item->key.len + item->value.key_id.len + item->value.bytes.len;
}
/* Takes a reference on each item of a change, and returns a copy that outlives its version. */
struct tt_change store_change_ref(const struct tt_change *change);
void store_change_unref(const struct tt_change *change);

#endif
