/* Stores the ServiceAccount token signing keys in one row, encrypted like a Secret and bound to the
 * row's key. Rotation and publication are in api/routes/auth/token_keys.c. Failure: a set that
 * cannot be decrypted was restored with a different encryption key. */
#include <openssl/crypto.h>

#include "api/serve/worker.h"
#include "model/kinds/core/pod_account.h"

enum { TEXT_SIZE_MAX = 64 << 10 };

static void wipe(struct tt_buf *text)
{
    if (text->ptr) {
        OPENSSL_cleanse(text->ptr, text->cap);
    }
    tt_buf_fini(text);
}

int api_token_keys_decrypt(const struct tt_sealer *sealer, const struct tt_item *item,
                           struct tt_token_keys **ret_keys, struct tt_err *err)
{
    struct tt_buf text;
    if (!sealer) {
        return TT_FAIL(
            err, TT_EUNAVAILABLE,
            "this server cannot decrypt the token signing keys: start it with --encryption-key");
    }
    tt_buf_init(&text, TEXT_SIZE_MAX);
    int r = sealer->unseal(sealer, item->key, &item->value, &text, err);
    if (r == TT_OK) {
        r = tt_token_keys_parse(tt_buf_view(&text), ret_keys, err);
    }
    wipe(&text);
    return r ? TT_WRAP(err, r, "decrypt the token signing keys") : TT_OK;
}

int api_token_keys(struct tt_api_worker *worker, struct tt_version *version,
                   const struct tt_token_keys **ret_keys, struct tt_err *err)
{
    struct api_bearers *bearers = &worker->bearers;
    const struct tt_item *item = tt_version_get(version, TT_STR(TT_TOKEN_KEYS_ROW));
    uint64_t revision = item ? item->mod_revision : 0;
    if (revision != bearers->keys_revision) {
        struct tt_token_keys *keys = NULL;
        int r = item ? api_token_keys_decrypt(worker->api->config.sealer, item, &keys, err) : TT_OK;
        if (r) {
            return r;
        }
        tt_token_keys_free(bearers->keys);
        bearers->keys = keys;
        bearers->keys_revision = revision;
    }
    *ret_keys = bearers->keys;
    return TT_OK;
}

int api_token_keys_put(const struct tt_sealer *sealer, const struct tt_token_keys *keys,
                       struct tt_arena *arena, struct tt_txn_op *ret_op, struct tt_err *err)
{
    struct tt_buf text;
    TT_AUTO_BUF struct tt_buf sealed;
    char *key_id = tt_arena_alloc(arena, TT_SEAL_KEY_ID_SIZE);
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_init(&sealed, 2 * TEXT_SIZE_MAX);
    int r = key_id ? tt_token_keys_write(keys, &text, err) : api_no_memory(err);
    if (r == TT_OK) {
        r = sealer->seal(sealer, TT_STR(TT_TOKEN_KEYS_ROW), tt_buf_view(&text), &sealed, key_id,
                         err);
    }
    wipe(&text);
    char *bytes = r == TT_OK ? tt_arena_strndup(arena, sealed.ptr, sealed.len) : NULL;
    if (!bytes) {
        return r ? r : api_no_memory(err);
    }
    *ret_op = (struct tt_txn_op){.kind = TT_OP_PUT,
                                 .key = TT_STR(TT_TOKEN_KEYS_ROW),
                                 .value = {.codec = TT_CODEC_SEALED,
                                           .key_id = tt_str_c(key_id),
                                           .bytes = tt_str(bytes, sealed.len)}};
    return TT_OK;
}
