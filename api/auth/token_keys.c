/* Format: {"keys":[{"pem":...,"issuer":...,"created":ms,"retired":ms}, ...]}, newest first.
 *
 * The plaintext exists only during encryption and decryption. Failure: any parse error makes the
 * whole set corrupt, because a partial set would reject valid tokens. */
#include "api/auth/token_keys.h"

#include "base/json.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

enum { ARENA_CHUNK = 16 << 10, ARENA_MAX = 1 << 20 };

struct tt_token_keys {
    size_t count;                                /* at least 1 */
    struct tt_token_key keys[TT_TOKEN_KEYS_MAX]; /* newest first */
};

/* ---- creation ---- */

/* Checks that clients can append a "/.well-known/" path to the issuer. */
static int check_issuer(struct tt_str issuer, struct tt_err *err)
{
    bool fits = tt_str_starts(issuer, TT_STR("https://")) && issuer.len > 8 &&
                issuer.len < TT_TOKEN_ISSUER_SIZE && !tt_str_ends(issuer, TT_STR("/"));
    for (size_t i = 0; fits && i < issuer.len; i++) {
        char c = issuer.ptr[i];
        fits = c > ' ' && c < 0x7f && c != '"' && c != '\\' && c != '?' && c != '#';
    }
    return fits ? TT_OK
                : TT_FAIL(err, TT_EINVALID,
                          "issuer: must be an https URL without a query or trailing '/'");
}

static void put_text(char *out, size_t size, struct tt_str text)
{
    TT_ASSERT(text.len < size);
    memcpy(out, text.ptr, text.len);
    out[text.len] = '\0';
}

static int add_new(struct tt_token_keys *keys, struct tt_str issuer, uint64_t wall_ms,
                   struct tt_err *err)
{
    int r = check_issuer(issuer, err);
    struct tt_token_key *key = &keys->keys[keys->count];
    TT_ASSERT(keys->count < TT_TOKEN_KEYS_MAX);
    if (r == TT_OK) {
        r = tt_signing_key_new(&key->key, err);
    }
    if (r == TT_OK) {
        put_text(key->issuer, sizeof key->issuer, issuer);
        key->created_ms = wall_ms;
        keys->count++;
    }
    return r;
}

int tt_token_keys_new(struct tt_str issuer, uint64_t wall_ms, struct tt_token_keys **ret_keys,
                      struct tt_err *err)
{
    TT_AUTO(tt_token_keys) keys = TT_NEW(struct tt_token_keys);
    int r = add_new(keys, issuer, wall_ms, err);
    if (r == TT_OK) {
        *ret_keys = TT_TAKE(keys);
    }
    return r;
}

bool tt_token_key_is_live(const struct tt_token_key *key, uint64_t wall_ms)
{
    return key->retired_ms == 0 || wall_ms < key->retired_ms + (uint64_t)TT_TOKEN_TTL_S_MAX * 1000;
}

static int copy_key(struct tt_token_keys *keys, const struct tt_token_key *from, uint64_t wall_ms,
                    struct tt_err *err)
{
    struct tt_buf pem = {0};
    struct tt_token_key *to = &keys->keys[keys->count];
    if (keys->count == TT_TOKEN_KEYS_MAX) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "tokens of %d older keys are still valid: wait, or distrust the old keys",
                       TT_TOKEN_KEYS_MAX - 1);
    }
    int r = tt_signing_key_pem(from->key, &pem, err);
    struct tt_signing_key *key = NULL;
    if (r == TT_OK) {
        r = tt_signing_key_load(tt_buf_view(&pem), &key, err);
    }
    tt_pki_buf_wipe(&pem);
    if (r == TT_OK) {
        *to = *from;
        to->key = key;
        to->retired_ms = from->retired_ms != 0 ? from->retired_ms : wall_ms;
        keys->count++;
    }
    return r;
}

int tt_token_keys_rotate(const struct tt_token_keys *keys, struct tt_str issuer, bool distrust,
                         uint64_t wall_ms, struct tt_token_keys **ret_keys, struct tt_err *err)
{
    TT_AUTO(tt_token_keys) next = TT_NEW(struct tt_token_keys);
    int r = add_new(next, issuer.len > 0 ? issuer : tt_str_c(keys->keys[0].issuer), wall_ms, err);
    for (size_t i = 0; r == TT_OK && !distrust && i < keys->count; i++) {
        if (tt_token_key_is_live(&keys->keys[i], wall_ms)) {
            r = copy_key(next, &keys->keys[i], wall_ms, err);
        }
    }
    if (r == TT_OK) {
        *ret_keys = TT_TAKE(next);
    }
    return r;
}

void tt_token_keys_free(struct tt_token_keys *keys)
{
    for (size_t i = 0; keys && i < keys->count; i++) {
        tt_signing_key_free(keys->keys[i].key);
    }
    tt_free(keys);
}

/* ---- serialization ---- */

int tt_token_keys_write(const struct tt_token_keys *keys, struct tt_buf *buf, struct tt_err *err)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "keys");
    for (size_t i = 0; i < keys->count; i++) {
        const struct tt_token_key *key = &keys->keys[i];
        struct tt_buf pem = {0};
        int r = tt_signing_key_pem(key->key, &pem, err);
        if (r) {
            return r;
        }
        tt_json_object(&w, NULL);
        tt_json_str(&w, "pem", tt_buf_view(&pem));
        tt_json_c(&w, "issuer", key->issuer);
        tt_json_u64(&w, "created", key->created_ms);
        tt_json_u64(&w, "retired", key->retired_ms);
        tt_json_object_end(&w);
        tt_pki_buf_wipe(&pem);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    return tt_buf_ok(buf) ? TT_OK
                          : TT_FAIL(err, TT_ETOOLARGE, "the token signing keys are too large");
}

static bool parse_key(struct tt_token_keys *keys, yyjson_val *val)
{
    struct tt_token_key *key = &keys->keys[keys->count];
    struct tt_str issuer = tt_json_get_str(val, "issuer");
    int64_t created_ms = tt_json_get_i64(val, "created", -1);
    int64_t retired_ms = tt_json_get_i64(val, "retired", -1);
    if (keys->count == TT_TOKEN_KEYS_MAX || check_issuer(issuer, NULL) != TT_OK || created_ms < 0 ||
        retired_ms < 0 ||
        tt_signing_key_load(tt_json_get_str(val, "pem"), &key->key, NULL) != TT_OK) {
        return false;
    }
    put_text(key->issuer, sizeof key->issuer, issuer);
    key->created_ms = (uint64_t)created_ms;
    key->retired_ms = (uint64_t)retired_ms;
    keys->count++;
    return true;
}

int tt_token_keys_parse(struct tt_str text, struct tt_token_keys **ret_keys, struct tt_err *err)
{
    TT_AUTO(tt_token_keys) keys = TT_NEW(struct tt_token_keys);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    bool ok = tt_json_read(arena, text, &doc, NULL) == TT_OK;
    size_t index;
    size_t count;
    yyjson_val *val;
    yyjson_arr_foreach(tt_json_get(yyjson_doc_get_root(doc), "keys"), index, count, val)
    {
        ok = ok && parse_key(keys, val);
    }
    if (!ok || keys->count == 0) {
        return TT_FAIL(err, TT_ECORRUPT, "the stored token signing keys are corrupt");
    }
    *ret_keys = TT_TAKE(keys);
    return TT_OK;
}

/* ---- reading ---- */

size_t tt_token_keys_count(const struct tt_token_keys *keys)
{
    return keys->count;
}

const struct tt_token_key *tt_token_keys_at(const struct tt_token_keys *keys, size_t index)
{
    TT_ASSERT(index < keys->count);
    return &keys->keys[index];
}

const struct tt_token_key *tt_token_keys_find(const struct tt_token_keys *keys, struct tt_str id)
{
    for (size_t i = 0; i < keys->count; i++) {
        if (tt_str_eq_c(id, tt_signing_key_id(keys->keys[i].key))) {
            return &keys->keys[i];
        }
    }
    return NULL;
}

void tt_token_keys_jwks(const struct tt_token_keys *keys, uint64_t wall_ms, struct tt_buf *buf)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "keys");
    for (size_t i = 0; i < keys->count; i++) {
        const struct tt_token_key *key = &keys->keys[i];
        uint8_t x[TT_SIGNING_POINT_SIZE];
        uint8_t y[TT_SIGNING_POINT_SIZE];
        char text[TT_SIGNING_ID_SIZE + 1];
        if (!tt_token_key_is_live(key, wall_ms)) {
            continue;
        }
        tt_signing_key_point(key->key, x, y);
        tt_json_object(&w, NULL);
        tt_json_c(&w, "use", "sig");
        tt_json_c(&w, "kty", "EC");
        tt_json_c(&w, "kid", tt_signing_key_id(key->key));
        tt_json_c(&w, "crv", "P-256");
        tt_json_c(&w, "alg", "ES256");
        (void)tt_base64url_encode(x, sizeof x, text); /* fixed size */
        tt_json_c(&w, "x", text);
        (void)tt_base64url_encode(y, sizeof y, text); /* fixed size */
        tt_json_c(&w, "y", text);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}
