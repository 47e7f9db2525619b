/* The name of a ServiceAccount can have a prefix, such as that of a hub's user at a site. The
 * prefix remains part of the shared actor. */
#include "api/routes/objects/request_id.h"

#include <openssl/sha.h>

#include "base/mem.h"

_Static_assert(API_REQUEST_ID_SIZE == SHA256_DIGEST_LENGTH, "the ID is a digest");

void api_request_id_share(struct tt_txn *txn, uint8_t storage[API_REQUEST_ID_SIZE])
{
    const struct tt_str marker = TT_STR("system:serviceaccount:");
    ptrdiff_t at = txn->request_id.len > 0 ? tt_str_find_str(txn->actor, marker) : -1;
    if (at < 0) {
        return;
    }
    size_t ns_start = (size_t)at + marker.len;
    ptrdiff_t colon = tt_str_find(tt_str_skip(txn->actor, ns_start), ':');
    /* Neither part can contain a newline. */
    TT_AUTO_FREE char *text =
        tt_xasprintf("%.*s\n%.*s", TT_STR_ARG(txn->actor), TT_STR_ARG(txn->request_id));
    if (SHA256((const uint8_t *)text, strlen(text), storage) != NULL) {
        txn->actor = tt_str_head(txn->actor, ns_start + (size_t)(colon + 1));
        txn->request_id = tt_str((const char *)storage, API_REQUEST_ID_SIZE);
    }
}
