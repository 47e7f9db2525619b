/* Joins the key layout with the store, on which the rest of the model does not depend. */
#include "model/lookup/item.h"

const struct tt_item *tt_object_item(const struct tt_version *version,
                                     const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return tt_key_object(&key, ref, NULL) == TT_OK ? tt_version_get(version, tt_buf_view(&key))
                                                   : NULL;
}
