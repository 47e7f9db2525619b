/* Node operations shared by tree.c (lookups and inserts) and tree_remove.c (removals):
 * copy-on-write and searching within a node.
 *
 * Ownership: as in tree.h.
 * Thread: as in tree.h.
 * Errors: as in tree.h. */
#ifndef STORE_TREE_NODE_H
#define STORE_TREE_NODE_H

#include "store/tree.h"

static inline bool tree_is_leaf(const struct store_node *node)
{
    return node->kind == STORE_NODE_LEAF;
}
static inline struct store_leaf *tree_leaf(struct store_node *node)
{
    return TT_CONTAINER_OF(node, struct store_leaf, node);
}
static inline struct store_inner *tree_inner(struct store_node *node)
{
    return TT_CONTAINER_OF(node, struct store_inner, node);
}
/* Returns a modifiable leaf for *slot (copy-on-write): the leaf itself if the current write batch
 * created it. Otherwise retires the leaf and returns a copy, which replaces it in *slot. */
struct store_leaf *tree_leaf_writable(struct store_tree_writer *writer, struct store_node **slot);
/* Returns a modifiable inner node for *slot (copy-on-write): the node itself if the current write
 * batch created it. Otherwise retires the node and returns a copy, which replaces it in *slot. */
struct store_inner *tree_inner_writable(struct store_tree_writer *writer, struct store_node **slot);
/* Returns the first index whose key is not less than `key`, and sets *ret_found if it is equal. */
size_t tree_leaf_find(const struct store_leaf *leaf, struct tt_str key, bool *ret_found);
struct tt_str tree_leaf_key(const void *leaf, size_t i);
/* Returns separator key `i` of an inner tree node, the boundary between children i and i + 1. */
struct tt_str tree_inner_key(const void *inner, size_t i);
static inline struct tree_keys tree_leaf_keys(const struct store_leaf *leaf)
{
    return (struct tree_keys){leaf, leaf->count, tree_leaf_key};
}
static inline struct tree_keys tree_inner_keys(const struct store_inner *inner)
{
    return (struct tree_keys){inner, inner->count - 1, tree_inner_key};
}
static inline void tree_leaf_hint(struct store_leaf *leaf)
{
    struct tree_keys keys = tree_leaf_keys(leaf);
    tree_hints_build(&leaf->hints, &keys);
}
static inline void tree_inner_hint(struct store_inner *inner)
{
    struct tree_keys keys = tree_inner_keys(inner);
    tree_hints_build(&inner->hints, &keys);
}
/* Returns the index of the child whose range contains `key`. */
size_t tree_inner_find(const struct store_inner *inner, struct tt_str key);
uint32_t tree_node_items(struct store_node *node);
/* Creates the separator for two adjacent tree nodes: the shortest prefix of `right` that is greater
 * than `left`. `left` must sort before `right`. */
struct store_separator *tree_separator_new(struct store_tree_writer *writer, struct tt_str left,
                                           struct tt_str right);

/* The concatenated children of one or two siblings, before they are redistributed. */
enum { TREE_RUN_MAX = 2 * STORE_TREE_INNER_MAX };
struct tree_run {
    size_t count; /* number of children */
    struct store_node *children[TREE_RUN_MAX];
    struct store_separator *separators[TREE_RUN_MAX]; /* [i] precedes child i + 1 */
    uint32_t counts[TREE_RUN_MAX];                    /* items below child i */
};
void tree_run_add(struct tree_run *run, const struct store_inner *inner);
void tree_run_distribute(const struct tree_run *run, size_t first, size_t count,
                         struct store_inner *ret_inner);

#endif
