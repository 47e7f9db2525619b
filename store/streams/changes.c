/* A mark is the first write batch that the caller has not seen. A change copies all the nodes above
 * its item, so an older node has no newer item below it. */
#include "store/streams/changes.h"

#include "store/apply.h"
#include "store/streams/tree.h"
#include "store/tree_node.h"

static void visit_leaf(const struct store_leaf *leaf, uint64_t mark,
                       void (*each)(void *ctx, struct tt_str name), void *ctx)
{
    for (size_t i = 0; i < leaf->count; i++) {
        const struct store_item *item = leaf->items[i];
        if (item->node.birth >= mark && tt_str_starts(item->item.key, TT_STR("h"))) {
            each(ctx, tt_str_skip(item->item.key, 1));
        }
    }
}

uint64_t tt_stream_each_changed(const struct tt_version *version, uint64_t mark,
                                void (*each)(void *ctx, struct tt_str name), void *ctx)
{
    const struct store_tree *tree = &version->state.streams;
    struct store_tree_cursor at;
    if (tree->root == NULL || tree->root->birth < mark) {
        return mark;
    }
    store_tree_seek(tree, TT_STR("h"), &at); /* heads sort last */
    visit_leaf(at.leaf, mark, each, ctx);
    while (at.depth > 0) {
        const struct store_inner *inner = at.inner[at.depth - 1];
        size_t index = ++at.child[at.depth - 1];
        if (index == inner->count) {
            at.depth--;
            continue;
        }
        struct store_node *node = inner->children[index];
        while (node->birth >= mark && !tree_is_leaf(node)) {
            at.inner[at.depth] = tree_inner(node);
            at.child[at.depth++] = 0;
            node = tree_inner(node)->children[0];
        }
        if (node->birth >= mark) {
            visit_leaf(tree_leaf(node), mark, each, ctx);
        }
    }
    return (uint64_t)tree->root->birth + 1;
}
