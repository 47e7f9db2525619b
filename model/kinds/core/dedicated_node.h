/* A dedicated node runs the pods of one namespace only. See ADR 0367.
 *
 * Ownership: results borrow from the arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_DEDICATED_NODE_H
#define MODEL_KINDS_CORE_DEDICATED_NODE_H

#include "lib/json/json.h"

/* On a Node, names the namespace to which it is dedicated. */
#define TT_DEDICATED_LABEL "tutti.dev/dedicated-namespace"
/* On a Namespace, "true" lets the nodes that it owns register without that label. */
#define TT_SHARED_NODES_ANNOTATION "tutti.dev/shared-nodes"
/* The table with a row for each node name in a join token, which names its owner (ADR 0344). The
 * deletion of a namespace with tenants appends TT_OWNER_DELETED to its rows. */
#define TT_NAME_OWNERS_TABLE "name-owners"
#define TT_OWNER_DELETED     ".deleted"
/* The TT_DEDICATED_LABEL of a node with such a row. No namespace can have this name. */
#define TT_DEDICATED_TO_NONE "namespace" TT_OWNER_DELETED

/* Returns the deleted namespace that a row of TT_NAME_OWNERS_TABLE names, or "". */
static inline struct tt_str tt_deleted_owner(struct tt_str row)
{
    const struct tt_str suffix = TT_STR(TT_OWNER_DELETED);
    return tt_str_ends(row, suffix) ? tt_str_head(row, row.len - suffix.len) : TT_STR("");
}

/* Returns the namespace to which a Node is dedicated, or "" if it is shared. */
static inline struct tt_str tt_node_dedicated_to(yyjson_val *node)
{
    yyjson_val *label = yyjson_obj_get(tt_json_get(node, "metadata.labels"), TT_DEDICATED_LABEL);
    return yyjson_is_str(label) ? tt_str(yyjson_get_str(label), yyjson_get_len(label)) : TT_STR("");
}

/* Reports whether a node that is dedicated to `dedicated` accepts the pods of `ns`. */
static inline bool tt_node_accepts(struct tt_str dedicated, struct tt_str ns)
{
    return dedicated.len == 0 || tt_str_eq(dedicated, ns);
}

#endif
