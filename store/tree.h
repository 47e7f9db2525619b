/* The ordered map: a copy-on-write B+tree of items.
 * A struct store_tree is a root pointer, so copying it takes a snapshot. The writer modifies nodes
 * of the current batch in place; it copies all other nodes and retires the originals, so it never
 * modifies a node that a published version can reach. Only leaves hold items. Inner nodes count the
 * items below each child and have their own separators (the shortest that separate), so they do not
 * pin deleted items.
 *
 * Ownership: nodes and items belong to the lineage (item.h); everything reachable from a root lives
 * until the versions that hold it are released.
 * Thread: changes on the writer's thread; reads from any.
 * Errors: none. */
#ifndef STORE_TREE_H
#define STORE_TREE_H

#include "store/item.h"
#include "store/tree_hint.h"

enum { STORE_TREE_LEAF_MAX = 64, STORE_TREE_INNER_MAX = 64, STORE_TREE_DEPTH_MAX = 12 };

/* A separator key, shared by all copies of an inner node. */
struct store_separator {
    struct store_node node; /* must be first; retired when the tree no longer uses it */
    size_t size;
    char bytes[]; /* greater than all keys to its left, at most the keys to its right */
};
struct store_leaf {
    struct store_node node;  /* must be first; `birth` decides copy-on-write */
    size_t count;            /* at least 1 (an empty tree has no root) */
    struct tree_hints hints; /* over the items' keys */
    struct store_item *items[STORE_TREE_LEAF_MAX]; /* in strictly ascending key order */
};
struct store_inner {
    struct store_node node;  /* must be first; `birth` decides copy-on-write */
    size_t count;            /* children; at least 2 */
    struct tree_hints hints; /* over the separators */
    struct store_node *children[STORE_TREE_INNER_MAX];        /* all leaves or all inner */
    struct store_separator *separators[STORE_TREE_INNER_MAX]; /* [i] precedes child i + 1 */
    uint32_t counts[STORE_TREE_INNER_MAX];                    /* items below child i */
};
struct store_tree {
    struct store_node *root; /* NULL when empty */
    uint64_t count;          /* items */
};
/* The batch that a change belongs to. */
struct store_tree_writer {
    uint64_t batch;                    /* nodes of this batch are modified in place */
    struct store_garbage_list retired; /* nodes removed by this batch */
};

/* The position where a key is or would be inserted. Valid until the tree changes. */
struct store_tree_path {
    const struct store_leaf *leaf;       /* NULL: the tree is empty */
    struct store_item *item;             /* NULL: absent, or not yet confirmed */
    uint8_t depth;                       /* inner nodes above the leaf */
    uint8_t child[STORE_TREE_DEPTH_MAX]; /* child index per level; [0, depth) */
    uint8_t index;                       /* position in the leaf */
    bool maybe;                          /* unconfirmed: the key may be at `index` */
};
_Static_assert(STORE_TREE_INNER_MAX <= UINT8_MAX && STORE_TREE_LEAF_MAX < UINT8_MAX,
               "node indexes fit in a path");

struct store_item *store_tree_get(const struct store_tree *tree, struct tt_str key);
/* Starts looking up `key`: records its likely position in *ret_path and prefetches the item, so
 * that the caller can do other work. Call store_tree_find_end before using the path. */
void store_tree_find_begin(const struct store_tree *tree, struct tt_str key,
                           struct store_tree_path *ret_path);
/* Completes the lookup that store_tree_find_begin started for the same `key`, in the unchanged
 * tree. Returns the borrowed item, or NULL if the key is absent. May be called repeatedly. */
struct store_item *store_tree_find_end(struct store_tree_path *path, struct tt_str key);
/* Inserts `item`, taking its initial reference. Returns the replaced item, which the caller must
 * retire, or NULL. */
struct store_item *store_tree_put(struct store_tree *tree, struct store_tree_writer *writer,
                                  struct store_item *item);
/* Inserts `item` at `path`, which store_tree_find_end must have completed for its key in the
 * unchanged tree. Takes the item's initial reference and returns the replaced item, which the
 * caller must retire, or NULL. */
struct store_item *store_tree_put_at(struct store_tree *tree, struct store_tree_writer *writer,
                                     const struct store_tree_path *path, struct store_item *item);
/* Removes `key`. Returns its item, which the caller must retire, or NULL if the key is absent. */
struct store_item *store_tree_remove(struct store_tree *tree, struct store_tree_writer *writer,
                                     struct tt_str key);
/* Disposes of a node that was removed from the tree. Frees it (for an item, drops one reference) if
 * the current write batch created it; otherwise older versions may still use it, so it goes on the
 * writer's list to be freed later. */
void store_tree_retire(struct store_tree_writer *writer, struct store_node *node);
/* Returns the number of items whose key is less than `key`. */
uint64_t store_tree_rank(const struct store_tree *tree, struct tt_str key);
/* Adds everything reachable from the tree's root to `list`, to be freed later. */
void store_tree_collect(const struct store_tree *tree, struct store_garbage_list *list);
/* Reports whether every tree node has ordered keys, correct item counts and search hints, and a
 * size between one item (two children for an inner node) and its capacity. For tests. */
bool store_tree_valid(const struct store_tree *tree);

struct store_tree_cursor {
    const struct store_leaf *leaf;                         /* NULL at the end */
    size_t index;                                          /* position in the leaf */
    size_t depth;                                          /* inner nodes above */
    const struct store_inner *inner[STORE_TREE_DEPTH_MAX]; /* path from the root; [0, depth) */
    size_t child[STORE_TREE_DEPTH_MAX];                    /* child index per level */
};
/* Positions a cursor at the first item whose key is not less than `key`. The tree's nodes must
 * outlive the cursor. */
void store_tree_seek(const struct store_tree *tree, struct tt_str key,
                     struct store_tree_cursor *ret_cursor);
/* Returns the item at the cursor and advances, or returns NULL at the end. */
struct store_item *store_tree_next(struct store_tree_cursor *cursor);

/* Compares keys bytewise; a prefix sorts before its extensions. */
static inline int store_key_cmp(struct tt_str a, struct tt_str b)
{
    size_t common = a.len < b.len ? a.len : b.len;
    int order = common > 0 ? memcmp(a.ptr, b.ptr, common) : 0;
    if (order == 0 && a.len != b.len) {
        order = a.len < b.len ? -1 : 1;
    }
    return order;
}

#endif
