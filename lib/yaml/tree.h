/* Parses a YAML stream with libyaml, one document at a time, into a compact tree whose aliases are
 * not expanded. Private to lib/yaml.
 *
 * Ownership: the tree borrows the text. Nodes are valid until the next document is loaded.
 * Thread: one.
 * Errors: as in yaml.h. */
#ifndef LIB_YAML_TREE_H
#define LIB_YAML_TREE_H

#include "base/err.h"
#include "base/str.h"

#define YAML_TOO_DEEP        "nested too deeply (64 levels), or an alias refers to itself"
#define YAML_TOO_MANY_VALUES "more than 200,000 values in one document (counting aliases)"

enum tree_kind {
    TREE_PLAIN,
    TREE_QUOTED /* or a block */,
    TREE_ALIAS,
    TREE_SEQUENCE,
    TREE_MAPPING
};
enum tree_tag {
    TREE_TAG_NONE,
    TREE_TAG_STR,
    TREE_TAG_COLLECTION, /* !!map, !!seq */
    TREE_TAG_TYPED,      /* !!int, !!float, !!bool, !!null */
    TREE_TAG_BINARY,
    TREE_TAG_OTHER,
};
/* Nodes are stored in the order of the text: the items of a collection, or its keys and values in
 * turn, follow it. */
struct tree_node {
    uint32_t start; /* scalar: offset of its text; alias: index of its target */
    uint32_t size;  /* scalar: bytes of text; collection: number of nodes within it */
    uint32_t line;  /* 1-based; 0 for an omitted value */
    uint8_t kind;   /* enum tree_kind */
    uint8_t tag;    /* enum tree_tag */
};
struct yaml_tree;

struct yaml_tree *yaml_tree_new(struct tt_str text);
void yaml_tree_free(struct yaml_tree *tree);
/* Loads the next document and stores its root, or NULL at the end of the stream. Unless
 * `allows_tags` is set, rejects all tags except !!str, !!map and !!seq. An error is final. */
int yaml_tree_load(struct yaml_tree *tree, bool allows_tags, const struct tree_node **ret_root,
                   struct tt_err *err) TT_MUST_USE;
/* Returns the decoded text of a scalar. */
struct tt_str yaml_tree_text(const struct yaml_tree *tree, const struct tree_node *scalar);
/* Returns the total size of the document's scalars. */
size_t yaml_tree_text_size(const struct yaml_tree *tree);
/* Returns the node that `alias` refers to, which may contain the alias. */
const struct tree_node *yaml_tree_target(const struct yaml_tree *tree,
                                         const struct tree_node *alias);
/* Returns the position after `node` and all nodes within it. */
const struct tree_node *yaml_tree_skip(const struct tree_node *node);

#endif
