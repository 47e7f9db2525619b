/* A Node is a namespace's machine if it has the machine's address, or if the namespace owns the
 * Node's name or is a system namespace. */
#include "reconciler/engine/cost/machine.h"

#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/system_namespace.h"

struct tt_str tt_node_owner(struct tt_pass *pass, struct tt_str name)
{
    const struct tt_item *row = NULL;
    return tt_pass_row(pass, TT_STR(TT_NAME_OWNERS_TABLE), name, &row, NULL) == TT_OK && row != NULL
               ? row->value.bytes
               : TT_STR("");
}

bool tt_node_is_machine(struct tt_pass *pass, const struct tt_view *node, struct tt_str ns,
                        struct tt_str address)
{
    if (node->root == NULL) {
        return false;
    }
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(node->root, "status.addresses"));
    for (yyjson_val *one; address.len > 0 && (one = yyjson_arr_iter_next(&all)) != NULL;) {
        if (tt_str_eq(tt_json_get_str(one, "address"), address)) {
            return true;
        }
    }
    return tt_namespace_is_system(ns) || tt_str_eq(tt_node_owner(pass, node->ref.name), ns);
}
