/* Compares store revisions, which a restore preserves and no clock affects. */
#include "api/auth/recreation.h"

#include "model/lookup/item.h"

uint64_t tt_namespace_revision(const struct tt_version *version, struct tt_str ns)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), ns};
    const struct tt_item *item = tt_object_item(version, &ref);
    return item != NULL ? item->create_revision : 0;
}

bool tt_namespace_is_newer(const struct tt_version *version, struct tt_str ns, uint64_t revision)
{
    return tt_namespace_revision(version, ns) > revision;
}

bool tt_node_owner_is_newer(const struct tt_version *version, struct tt_str owner,
                            uint64_t owner_revision, uint64_t issued_revision)
{
    return tt_namespace_is_newer(version, owner,
                                 owner_revision > 0 ? owner_revision : issued_revision);
}

int tt_check_node_owner(const struct tt_version *version, struct tt_str node, struct tt_str owner,
                        uint64_t revision, struct tt_err *err)
{
    uint64_t created = revision > 0 ? tt_namespace_revision(version, owner) : 0;
    return created == 0 || created >= revision
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "the node %.*s belongs to a later namespace named %.*s than the restored "
                         "one: recreate the namespace, and join the node again",
                         TT_STR_ARG(node), TT_STR_ARG(owner));
}
