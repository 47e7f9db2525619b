/* Gives effectors the sensitive data that rows do not hold in plain text: Secret values, and state
 * that an effector encrypted for its next call. */
#include "reconciler/engine/effects/effects.h"

/* ---- Secrets for effectors ---- */

enum { SCRATCH_CHUNK = 16 << 10, SCRATCH_MAX = 64 << 20 };

/* Decodes one key of a Secret's `data` into the arena. */
static int decode_entry(struct tt_arena *arena, yyjson_val *root, struct tt_str entry,
                        struct tt_str *ret_value)
{
    yyjson_val *value = yyjson_obj_getn(yyjson_obj_get(root, "data"), entry.ptr, entry.len);
    struct tt_str text = tt_json_str_of(value);
    char *out = value != NULL ? tt_arena_alloc(arena, text.len + 1) : NULL;
    ptrdiff_t size = out != NULL ? tt_base64_decode(text, out, text.len) : -1;
    if (size < 0) {
        return TT_ENOTFOUND;
    }
    *ret_value = tt_str(out, (size_t)size);
    return TT_OK;
}

/* Decrypts the Secret in the call's arena, which thus bounds the work of all reads. The parsed form
 * is several times larger and is not kept. */
static int read_entry(struct tt_effect_call *call, struct tt_str ns, struct tt_str name,
                      struct tt_str entry, struct tt_str *ret_value, struct tt_err *err)
{
    const struct tt_effects_config *config = call->config;
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ns, name};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX + 1);
    struct tt_str text;
    yyjson_doc *doc = NULL;
    int r = tt_key_object(&key, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_version) version = tt_store_version(config->store);
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(scratch);
    const struct tt_item *item = tt_version_get(version, tt_buf_view(&key));
    if (!tt_item_json(config->seal, item, call->arena, &text) ||
        tt_json_read(scratch, text, &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_ENOTFOUND, "Secret %.*s not found in namespace %.*s",
                       TT_STR_ARG(name), TT_STR_ARG(ns));
    }
    r = decode_entry(call->arena, yyjson_doc_get_root(doc), entry, ret_value);
    return r == TT_OK ? TT_OK
                      : TT_FAIL(err, TT_ENOTFOUND, "Secret %.*s has no key %.*s", TT_STR_ARG(name),
                                TT_STR_ARG(entry));
}

int tt_effect_secret(struct tt_effect_call *call, struct tt_str ns, struct tt_str name,
                     struct tt_str entry, struct tt_str *ret_value, struct tt_err *err)
{
    size_t failure_count = tt_arena_failure_count(call->arena);
    int r = read_entry(call, ns, name, entry, ret_value, err);
    return tt_arena_failure_count(call->arena) == failure_count
               ? r
               : TT_FAIL(err, TT_ETOOLARGE,
                         "cannot read the Secret %.*s: the call exceeds its memory limit; use "
                         "fewer or smaller Secrets",
                         TT_STR_ARG(name));
}

/* ---- encrypted effector state ---- */

enum { STATE_SIZE_MAX = TT_EFFECT_RESULT_SIZE_MAX };

int tt_effect_seal(struct tt_effect_call *call, struct tt_str plain, struct tt_str *ret_text,
                   struct tt_err *err)
{
    const struct tt_sealer *sealer = call->config->sealer;
    char key_id[TT_SEAL_KEY_ID_SIZE];
    TT_AUTO_BUF struct tt_buf sealed;
    tt_buf_init(&sealed, STATE_SIZE_MAX);
    if (sealer == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the servers have no encryption key for secrets");
    }
    int r = sealer->seal(sealer, call->key, plain, &sealed, key_id, err);
    char *text = r == TT_OK && tt_buf_ok(&sealed)
                     ? tt_arena_alloc(call->arena, tt_base64_encoded_size(sealed.len) + 1)
                     : NULL;
    if (r == TT_OK && text == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the encrypted state exceeds the size limit");
    }
    if (r == TT_OK) {
        *ret_text = tt_str(text, tt_base64_encode(sealed.ptr, sealed.len, text));
    }
    return r;
}

int tt_effect_unseal(struct tt_effect_call *call, struct tt_str text, struct tt_str *ret_plain,
                     struct tt_err *err)
{
    char *bytes = tt_arena_alloc(call->arena, text.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(text, bytes, text.len) : -1;
    if (size < 0) {
        return TT_FAIL(err, TT_ECORRUPT, "cannot decode the encrypted state");
    }
    const struct tt_item item = {
        .key = call->key,
        .value = {.codec = TT_CODEC_SEALED, .bytes = tt_str(bytes, (size_t)size)}};
    return tt_item_text(&item, call->config->sealer, call->arena, ret_plain, err);
}
