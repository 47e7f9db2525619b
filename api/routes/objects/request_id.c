/* The name of a ServiceAccount can have a prefix, such as that of a hub's user at a site. The
 * prefix remains part of the shared actor. */
#include "api/routes/objects/request_id.h"

#include <openssl/sha.h>

#include "api/auth/recreation.h"
#include "base/mem.h"
#include "base/service_account.h"
#include "model/object/keys.h"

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

int api_request_id_check_caller(struct tt_str user, const struct tt_version *version,
                                uint64_t revision, struct tt_err *err)
{
    struct tt_str ns, name;
    if (revision == 0 || !tt_service_account_parse(user, &ns, &name) ||
        !tt_namespace_is_newer(version, ns, revision)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "nothing was written: this Tutti-Request-Id was already used by a "
                   "ServiceAccount of a deleted namespace; use a new key for each request");
}

int api_request_id_check_kind(const struct tt_change *change, const struct tt_kind *kind,
                              struct tt_err *err)
{
    const struct tt_kind *stored = kind->stored != NULL ? kind->stored : kind;
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    struct tt_object_ref ref;
    if (tt_key_parse(item->key, &ref) && tt_str_eq(ref.group, stored->group) &&
        tt_str_eq(ref.resource, stored->plural)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "nothing was written: this Tutti-Request-Id was already used for a write to "
                   "another resource; use a new key for each request");
}
