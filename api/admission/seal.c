/* Happy path: plaintext objects pass through without a copy. Secrets are encrypted or decrypted
 * into a buffer, which is then copied to the request's arena. Failure: without a sealer, Secrets
 * are unavailable; they are never stored as plaintext. */
#include "api/admission/seal.h"

#include <inttypes.h>
#include <stdio.h>

#include <openssl/crypto.h>

#include "lib/tls/seal.h"
#include "model/kinds/site/placed.h"
#include "model/object/keys.h"
#include "model/object/object.h"
#include "model/object/pack.h"
#include "model/object/strategy.h"

enum { SEALED_SIZE_MAX = 2 << 20 };

static bool is_plaintext_kind(struct tt_str kind)
{
    size_t i = 0;
    while (i < TT_PLACED_COUNT && !tt_str_eq_c(kind, tt_placed[i].kind)) {
        i++;
    }
    return i < TT_PLACED_COUNT &&
           !tt_strategy_of(tt_str_c(tt_placed[i].group), tt_str_c(tt_placed[i].plural))
                ->is_encrypted;
}

/* Reports whether a Delivery carries an object that is encrypted at rest. Most carry ConfigMaps,
 * which are not. Quotes inside strings are escaped, so a text search finds exactly the "kind"
 * fields, and all of them are checked. */
static bool carries_secrets(struct tt_str text)
{
    const struct tt_str word = TT_STR("\"kind\":\"");
    size_t plain_count = 0;
    ptrdiff_t at;
    while ((at = tt_str_find_str(text, word)) >= 0) {
        struct tt_str kind;
        text = tt_str_skip(text, (size_t)at + word.len);
        if (!tt_str_cut(&text, '"', &kind)) {
            return true;
        }
        bool is_delivery = tt_str_eq_c(kind, "Delivery");
        if (!is_delivery && !is_plaintext_kind(kind)) {
            return true;
        }
        plain_count += !is_delivery;
    }
    return plain_count == 0;
}

static bool is_secret(struct tt_str key, struct tt_str text)
{
    struct tt_object_ref ref;
    if (!tt_key_parse(key, &ref)) {
        return false;
    }
    const struct tt_strategy *strategy = tt_strategy_of(ref.group, ref.resource);
    return strategy->is_encrypted &&
           (strategy->sites != TT_SITE_DELIVERIES || carries_secrets(text));
}

bool tt_kind_is_sealed(const struct tt_kind *kind)
{
    return tt_kind_strategy(kind)->is_encrypted;
}

static int to_arena(struct tt_arena *arena, const struct tt_buf *buf, struct tt_str *ret_text,
                    struct tt_err *err)
{
    char *copy = tt_buf_ok(buf) ? tt_arena_strndup(arena, buf->ptr, buf->len) : NULL;
    if (!copy) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    *ret_text = tt_str(copy, buf->len);
    return TT_OK;
}

int tt_item_text(const struct tt_item *item, const struct tt_sealer *sealer, struct tt_arena *arena,
                 struct tt_str *ret_text, struct tt_err *err)
{
    if (item->value.codec == TT_CODEC_JSON) {
        *ret_text = item->value.bytes;
        return TT_OK;
    }
    if (item->value.codec != TT_CODEC_SEALED) {
        return TT_FAIL(err, TT_ECORRUPT, "the stored value is not an object");
    }
    if (!sealer) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "no key is configured to decrypt Secrets");
    }
    tt_arena_hold_secret(arena);
    struct tt_buf plain;
    tt_buf_init(&plain, SEALED_SIZE_MAX);
    int r = sealer->unseal(sealer, item->key, &item->value, &plain, err);
    if (r == TT_OK) {
        r = to_arena(arena, &plain, ret_text, err);
    }
    if (plain.ptr) {
        OPENSSL_cleanse(plain.ptr, plain.len);
    }
    tt_buf_fini(&plain);
    return r;
}

int tt_value_seal(const struct tt_sealer *sealer, struct tt_arena *arena, struct tt_str key,
                  struct tt_value *value, struct tt_err *err)
{
    TT_ASSERT(value->codec == TT_CODEC_JSON);
    if (!is_secret(key, value->bytes)) {
        return TT_OK;
    }
    TT_ASSERT(value->splice > 0 && value->splice < value->bytes.len);
    if (!sealer) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "no key is configured to encrypt Secrets");
    }
    tt_arena_hold_secret(arena); /* it holds the plaintext */
    TT_AUTO_BUF struct tt_buf sealed;
    tt_buf_init(&sealed, SEALED_SIZE_MAX);
    char *key_id = tt_arena_alloc(arena, TT_SEAL_KEY_ID_SIZE);
    if (!key_id) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    struct tt_value result = {.codec = TT_CODEC_SEALED, .splice = value->splice};
    int r = sealer->seal(sealer, key, value->bytes, &sealed, key_id, err);
    if (r == TT_OK) {
        r = to_arena(arena, &sealed, &result.bytes, err);
    }
    if (r) {
        return r;
    }
    result.key_id = tt_str_c(key_id);
    *value = result;
    return TT_OK;
}

/* ---- key ring implementation ---- */

/* Reports whether the key is an object's. Other rows may hold any bytes and are not packed. */
static bool is_object_key(struct tt_str key)
{
    return tt_str_starts(key, TT_STR("o/"));
}

static int ring_seal(const struct tt_sealer *sealer, struct tt_str aad, struct tt_str plain,
                     struct tt_buf *sealed, char ret_key_id[TT_SEAL_KEY_ID_SIZE],
                     struct tt_err *err)
{
    struct tt_buf out;
    TT_AUTO_BUF struct tt_buf packed;
    tt_buf_init(&packed, 2 * SEALED_SIZE_MAX);
    /* Reserving first prevents a reallocation, which would leave plaintext behind. */
    if (is_object_key(aad) && plain.len > TT_OBJECT_GROWN_MAX &&
        tt_buf_reserve(&packed, tt_pack_size(plain) + 1)) {
        tt_pack(plain, &packed);
        plain = tt_buf_view(&packed);
    }
    int r = tt_seal(sealer->ctx, aad, plain, &out, err);
    if (packed.ptr) {
        OPENSSL_cleanse(packed.ptr, packed.len);
    }
    if (r) {
        return r;
    }
    uint64_t key_id = 0;
    bool known = tt_seal_key_id(tt_buf_view(&out), &key_id);
    TT_ASSERT(known);
    tt_buf_str(sealed, tt_buf_view(&out));
    tt_buf_fini(&out);
    int size = snprintf(ret_key_id, TT_SEAL_KEY_ID_SIZE, "%016" PRIx64, key_id);
    TT_ASSERT(size > 0 && size < TT_SEAL_KEY_ID_SIZE);
    return TT_OK;
}

static int ring_unseal(const struct tt_sealer *sealer, struct tt_str aad,
                       const struct tt_value *value, struct tt_buf *plain, struct tt_err *err)
{
    struct tt_secret *secret = NULL;
    int r = tt_unseal(sealer->ctx, aad, value->bytes, &secret, err);
    if (r) {
        return r;
    }
    struct tt_str bytes = tt_secret_reveal(secret);
    if (!is_object_key(aad) || !tt_is_packed(bytes)) {
        tt_buf_str(plain, bytes);
    } else if (!tt_buf_reserve(plain, tt_base64_encoded_size(bytes.len) + 1) ||
               !tt_unpack(bytes, plain)) {
        r = TT_FAIL(err, TT_ECORRUPT, "cannot unpack an encrypted value");
    }
    tt_secret_free(secret);
    return r;
}

void tt_sealer_from_ring(struct tt_sealer *ret_sealer, struct tt_seal_ring *ring)
{
    *ret_sealer = (struct tt_sealer){.seal = ring_seal, .unseal = ring_unseal, .ctx = ring};
}
