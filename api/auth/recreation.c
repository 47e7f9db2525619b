/* Compares store revisions, which a restore preserves and no clock affects. */
#include "api/auth/recreation.h"

#include "model/object/keys.h"

uint64_t tt_namespace_revision(const struct tt_version *version, struct tt_str ns)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), ns};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    const struct tt_item *item = ns.len > 0 && tt_key_object(&key, &ref, NULL) == TT_OK
                                     ? tt_version_get(version, tt_buf_view(&key))
                                     : NULL;
    return item != NULL ? item->create_revision : 0;
}

bool tt_namespace_is_newer(const struct tt_version *version, struct tt_str ns, uint64_t revision)
{
    return tt_namespace_revision(version, ns) > revision;
}
