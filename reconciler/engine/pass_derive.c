/* Replaces the pass's uid generator with the SHA-256 hash of the seed for one creation. */
#include "reconciler/engine/pass_derive.h"

#include <openssl/sha.h>

#include "base/intmath.h"

int tt_pass_create_derived(struct tt_pass *pass, const struct tt_kind *kind, struct tt_str ns,
                           yyjson_mut_doc *doc, struct tt_str seed, struct tt_err *err)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    if (SHA256((const uint8_t *)seed.ptr, seed.len, hash) == NULL) {
        return TT_FAIL(err, TT_EINTERNAL, "cannot compute the uid of a new object");
    }
    const struct tt_rng uids = pass->uids;
    bool has_uids = pass->replay.has_uids;
    for (size_t i = 0; i < sizeof uids.s / sizeof uids.s[0]; i++) {
        pass->uids.s[i] = tt_le64_get(hash + i * sizeof uids.s[0]);
    }
    pass->replay.has_uids = true;
    int r = tt_pass_create(pass, kind, ns, doc, err);
    pass->uids = uids;
    pass->replay.has_uids = has_uids;
    return r;
}
