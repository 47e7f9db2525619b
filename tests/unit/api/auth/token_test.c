/* Tests ServiceAccount tokens: issued tokens verify and forged tokens do not. */
#include "api/auth/account_token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "api/auth/jwt.h"
#include "lib/tls/pki.h"

#define NOW_MS UINT64_C(1800000000000)
#define ISSUER TT_STR(TT_TOKEN_ISSUER_DEFAULT)

struct world {
    struct tt_token_keys *keys;
    struct tt_arena *arena;
};

static int world_up(void **state)
{
    struct world *world = test_calloc(1, sizeof *world);
    world->arena = tt_arena_new(16 << 10, 8 << 20);
    assert_int_equal(tt_token_keys_new(ISSUER, NOW_MS, &world->keys, NULL), TT_OK);
    *state = world;
    return 0;
}

static int world_down(void **state)
{
    struct world *world = *state;
    tt_token_keys_free(world->keys);
    tt_arena_free(world->arena);
    test_free(world);
    return 0;
}

static struct tt_account_token token_of(uint64_t now_ms)
{
    return (struct tt_account_token){.audiences = {TT_STR("https://one"), TT_STR("two")},
                                     .audience_count = 2,
                                     .id = TT_STR("id-1"),
                                     .ns = TT_STR("shop"),
                                     .account = {TT_STR("web"), TT_STR("uid-of-web")},
                                     .pod = {TT_STR("web-1"), TT_STR("uid-of-pod")},
                                     .node = {TT_STR("n1"), TT_STR("uid-of-node")},
                                     .issued_s = now_ms / 1000,
                                     .expires_s = now_ms / 1000 + TT_TOKEN_TTL_S_DEFAULT};
}

/* Returns the signed token, allocated in the arena. */
static struct tt_str sign(struct world *world, const struct tt_account_token *token)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_JWT_SIZE_MAX);
    assert_int_equal(tt_account_token_sign(tt_token_keys_at(world->keys, 0), token, &buf, NULL),
                     TT_OK);
    return tt_str(tt_arena_strndup(world->arena, buf.ptr, buf.len), buf.len);
}

static int read_at(struct world *world, struct tt_str text, uint64_t wall_ms,
                   struct tt_account_token *ret)
{
    return tt_account_token_read(world->arena, world->keys, text, wall_ms, ret, NULL);
}

static int read_now(struct world *world, struct tt_str text)
{
    struct tt_account_token token;
    return read_at(world, text, NOW_MS, &token);
}

/* Returns HEADER.CLAIMS.SIGNATURE, signed with ES256 by `key`. The signature is all zeros if `key`
 * is NULL. */
static struct tt_str forge(struct world *world, const char *header, const char *claims,
                           const struct tt_signing_key *key)
{
    char *text = tt_arena_alloc(world->arena, 64 << 10);
    uint8_t signature[TT_SIGNATURE_SIZE] = {0};
    assert_non_null(text);
    size_t size = tt_base64url_encode(header, strlen(header), text);
    text[size++] = '.';
    size += tt_base64url_encode(claims, strlen(claims), text + size);
    if (key) {
        assert_int_equal(tt_signing_key_sign(key, tt_str(text, size), signature, NULL), TT_OK);
    }
    text[size++] = '.';
    size += tt_base64url_encode(signature, sizeof signature, text + size);
    return tt_str(text, size);
}

static const struct tt_signing_key *own_key(struct world *world)
{
    return tt_token_keys_at(world->keys, 0)->key;
}

static const char *header_of(struct world *world, const char *alg, const char *more)
{
    return tt_arena_printf(world->arena, "{\"alg\":\"%s\",\"kid\":\"%s\"%s}", alg,
                           tt_signing_key_id(own_key(world)), more);
}

/* Returns claims that are valid unless the arguments make them invalid. */
static const char *claims_of(struct world *world, const char *issuer, const char *subject,
                             const char *audience, uint64_t issued_s)
{
    return tt_arena_printf(
        world->arena,
        "{\"iss\":\"%s\",\"sub\":\"%s\",\"aud\":%s,\"nbf\":%llu,\"exp\":%llu,\"kubernetes.io\":{"
        "\"namespace\":\"shop\",\"serviceaccount\":{\"name\":\"web\",\"uid\":\"u\"}}}",
        issuer, subject, audience, (unsigned long long)issued_s,
        (unsigned long long)issued_s + 600);
}

static void token_claims_round_trip(void **state)
{
    struct world *world = *state;
    struct tt_account_token issued = token_of(NOW_MS);
    struct tt_account_token read;
    assert_int_equal(read_at(world, sign(world, &issued), NOW_MS, &read), TT_OK);
    assert_true(tt_str_eq(read.issuer, ISSUER));
    assert_true(tt_str_eq(read.ns, issued.ns) && tt_str_eq(read.id, issued.id));
    assert_true(tt_str_eq(read.account.name, issued.account.name));
    assert_true(tt_str_eq(read.account.uid, issued.account.uid));
    assert_true(tt_str_eq(read.pod.uid, issued.pod.uid) &&
                tt_str_eq(read.node.name, issued.node.name));
    assert_int_equal(read.secret.name.len, 0);
    assert_int_equal(read.expires_s, issued.expires_s);
    assert_true(tt_account_token_has_audience(&read, TT_STR("two")));
    assert_false(tt_account_token_has_audience(&read, TT_STR("three")));
    assert_false(tt_account_token_has_audience(&read, TT_STR("")));
}

static void every_changed_character_of_a_token_is_noticed(void **state)
{
    struct world *world = *state;
    struct tt_account_token issued = token_of(NOW_MS);
    struct tt_str text = sign(world, &issued);
    char *copy = tt_arena_strndup(world->arena, text.ptr, text.len);
    for (size_t i = 0; i < text.len; i += 7) {
        TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 1 << 20);
        struct tt_account_token token;
        copy[i] = copy[i] == 'A' ? 'B' : 'A';
        assert_int_not_equal(
            tt_account_token_read(arena, world->keys, tt_str(copy, text.len), NOW_MS, &token, NULL),
            TT_OK);
        copy[i] = text.ptr[i];
    }
    for (size_t size = 0; size < text.len; size += 11) {
        assert_int_not_equal(read_now(world, tt_str_head(text, size)), TT_OK);
    }
    assert_int_equal(read_now(world, text), TT_OK);
}

static void header_cannot_choose_algorithm(void **state)
{
    struct world *world = *state;
    const char *claims = claims_of(world, TT_TOKEN_ISSUER_DEFAULT, "system:serviceaccount:shop:web",
                                   "[\"a\"]", NOW_MS / 1000);
    const struct tt_signing_key *key = own_key(world);
    assert_int_equal(read_now(world, forge(world, header_of(world, "ES256", ""), claims, key)),
                     TT_OK);
    static const char *const algs[] = {"none", "None", "", "HS256", "ES384", "RS256", "es256"};
    for (size_t i = 0; i < sizeof algs / sizeof algs[0]; i++) {
        const char *header = header_of(world, algs[i], "");
        assert_int_equal(read_now(world, forge(world, header, claims, key)), TT_EUNAUTHORIZED);
        assert_int_equal(read_now(world, forge(world, header, claims, NULL)), TT_EUNAUTHORIZED);
    }
    const char *critical = header_of(world, "ES256", ",\"crit\":[\"b64\"],\"b64\":false");
    assert_int_equal(read_now(world, forge(world, critical, claims, key)), TT_EUNAUTHORIZED);
    const char *twice = header_of(world, "ES256", ",\"alg\":\"none\"");
    assert_int_equal(read_now(world, forge(world, twice, claims, key)), TT_EUNAUTHORIZED);
    /* Checks an all-zero signature and a missing signature. */
    struct tt_str zeros = forge(world, header_of(world, "ES256", ""), claims, NULL);
    assert_int_equal(read_now(world, zeros), TT_EUNAUTHORIZED);
    ptrdiff_t first = tt_str_find(zeros, '.');
    ptrdiff_t last = first + 1 + tt_str_find(tt_str_skip(zeros, (size_t)first + 1), '.');
    assert_int_equal(read_now(world, tt_str_head(zeros, (size_t)last + 1)), TT_EUNAUTHORIZED);
}

/* Covers the algorithm confusion attack, which uses the public key as an HMAC secret. */
static void hmac_with_public_key_is_rejected(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf jwks;
    char text[4096];
    uint8_t mac[EVP_MAX_MD_SIZE];
    unsigned mac_size = 0;
    tt_buf_init(&jwks, 4096);
    tt_token_keys_jwks(world->keys, NOW_MS, &jwks);
    const char *header = header_of(world, "HS256", "");
    const char *claims = claims_of(world, TT_TOKEN_ISSUER_DEFAULT, "system:serviceaccount:shop:web",
                                   "\"a\"", NOW_MS / 1000);
    size_t size = tt_base64url_encode(header, strlen(header), text);
    text[size++] = '.';
    size += tt_base64url_encode(claims, strlen(claims), text + size);
    assert_non_null(HMAC(EVP_sha256(), jwks.ptr, (int)jwks.len, (const unsigned char *)text, size,
                         mac, &mac_size));
    text[size++] = '.';
    size += tt_base64url_encode(mac, mac_size, text + size);
    assert_int_equal(read_now(world, tt_str(text, size)), TT_EUNAUTHORIZED);
}

static void foreign_key_is_rejected(void **state)
{
    struct world *world = *state;
    TT_AUTO(tt_signing_key) other = NULL;
    assert_int_equal(tt_signing_key_new(&other, NULL), TT_OK);
    const char *claims = claims_of(world, TT_TOKEN_ISSUER_DEFAULT, "system:serviceaccount:shop:web",
                                   "\"a\"", NOW_MS / 1000);
    struct tt_str as_ours = forge(world, header_of(world, "ES256", ""), claims, other);
    assert_int_equal(read_now(world, as_ours), TT_EUNAUTHORIZED);
    const char *header = tt_arena_printf(world->arena, "{\"alg\":\"ES256\",\"kid\":\"%s\"}",
                                         tt_signing_key_id(other));
    assert_int_equal(read_now(world, forge(world, header, claims, other)), TT_ENOTFOUND);
}

static void required_claims_are_validated(void **state)
{
    struct world *world = *state;
    const char *header = header_of(world, "ES256", "");
    const char *good = "system:serviceaccount:shop:web";
    const struct {
        const char *issuer, *subject, *audience;
        int code;
    } cases[] = {
        {TT_TOKEN_ISSUER_DEFAULT, good, "\"a\"", TT_OK},
        {"https://elsewhere", good, "\"a\"", TT_EUNAUTHORIZED},
        {"", good, "\"a\"", TT_EUNAUTHORIZED},
        {TT_TOKEN_ISSUER_DEFAULT, "system:serviceaccount:shop:admin", "\"a\"", TT_EUNAUTHORIZED},
        {TT_TOKEN_ISSUER_DEFAULT, "system:serviceaccount:kube-system:web", "\"a\"",
         TT_EUNAUTHORIZED},
        {TT_TOKEN_ISSUER_DEFAULT, "admin", "\"a\"", TT_EUNAUTHORIZED},
        {TT_TOKEN_ISSUER_DEFAULT, good, "[]", TT_EUNAUTHORIZED},
        {TT_TOKEN_ISSUER_DEFAULT, good, "[1]", TT_EUNAUTHORIZED},
        {TT_TOKEN_ISSUER_DEFAULT, good, "null", TT_EUNAUTHORIZED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *claims =
            claims_of(world, cases[i].issuer, cases[i].subject, cases[i].audience, NOW_MS / 1000);
        assert_int_equal(read_now(world, forge(world, header, claims, own_key(world))),
                         cases[i].code);
    }
    assert_int_equal(read_now(world, forge(world, header, "[]", own_key(world))), TT_EUNAUTHORIZED);
    assert_int_equal(read_now(world, forge(world, header, "{}", own_key(world))), TT_EUNAUTHORIZED);
}

static void token_is_valid_only_within_lifetime(void **state)
{
    struct world *world = *state;
    struct tt_account_token issued = token_of(NOW_MS);
    struct tt_account_token read;
    struct tt_str text = sign(world, &issued);
    const uint64_t skew_ms = (uint64_t)TT_TOKEN_SKEW_S * 1000;
    const uint64_t end_ms = issued.expires_s * 1000;
    assert_int_equal(read_at(world, text, end_ms - 1, &read), TT_OK);
    assert_int_equal(read_at(world, text, end_ms, &read), TT_EUNAUTHORIZED);
    assert_int_equal(read_at(world, text, NOW_MS - skew_ms, &read), TT_OK);
    assert_int_equal(read_at(world, text, NOW_MS - skew_ms - 1000, &read), TT_EUNAUTHORIZED);
}

static void oversized_token_is_rejected_before_parsing(void **state)
{
    struct world *world = *state;
    size_t size = 1 << 20;
    TT_AUTO_FREE char *huge = tt_xmalloc(size);
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 8 << 10);
    struct tt_account_token token;
    memset(huge, 'A', size);
    huge[8] = '.';
    huge[size - 90] = '.';
    assert_int_equal(
        tt_account_token_read(arena, world->keys, tt_str(huge, size), NOW_MS, &token, NULL),
        TT_EUNAUTHORIZED);
    assert_int_equal(tt_arena_used(arena), 0);
    /* Signing also rejects an oversized token. */
    struct tt_account_token long_one = token_of(NOW_MS);
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, 1 << 20);
    long_one.audiences[0] = tt_str(huge, TT_JWT_SIZE_MAX);
    assert_int_equal(tt_account_token_sign(tt_token_keys_at(world->keys, 0), &long_one, &buf, NULL),
                     TT_ETOOLARGE);
}

static void replace_keys(struct world *world, struct tt_str issuer, bool distrust, uint64_t wall_ms)
{
    struct tt_token_keys *next = NULL;
    assert_int_equal(tt_token_keys_rotate(world->keys, issuer, distrust, wall_ms, &next, NULL),
                     TT_OK);
    tt_token_keys_free(world->keys);
    world->keys = next;
}

static void old_keys_verify_until_their_tokens_expire(void **state)
{
    struct world *world = *state;
    struct tt_account_token issued = token_of(NOW_MS);
    struct tt_str old = sign(world, &issued);
    replace_keys(world, TT_STR("https://new"), false, NOW_MS);
    struct tt_account_token read;
    assert_int_equal(tt_token_keys_count(world->keys), 2);
    assert_int_equal(read_at(world, old, NOW_MS, &read), TT_OK);
    assert_true(tt_str_eq(read.issuer, ISSUER));
    assert_int_equal(read_at(world, sign(world, &issued), NOW_MS, &read), TT_OK);
    assert_true(tt_str_eq(read.issuer, TT_STR("https://new")));
    const uint64_t over_ms = NOW_MS + (uint64_t)TT_TOKEN_TTL_S_MAX * 1000;
    assert_int_equal(read_at(world, old, over_ms, &read), TT_ENOTFOUND);
    replace_keys(world, TT_STR(""), false, over_ms);
    assert_int_equal(tt_token_keys_count(world->keys), 2); /* the first key is dropped */
    replace_keys(world, TT_STR(""), true, over_ms);
    assert_int_equal(tt_token_keys_count(world->keys), 1);
    assert_string_equal(tt_token_keys_at(world->keys, 0)->issuer, "https://new");
}

static void keys_that_are_needed_are_never_dropped_silently(void **state)
{
    struct world *world = *state;
    struct tt_token_keys *next = NULL;
    for (int i = 1; i < TT_TOKEN_KEYS_MAX; i++) {
        replace_keys(world, TT_STR(""), false, NOW_MS);
    }
    assert_int_equal(tt_token_keys_rotate(world->keys, TT_STR(""), false, NOW_MS, &next, NULL),
                     TT_ECONFLICT);
    replace_keys(world, TT_STR(""), true, NOW_MS);
    assert_int_equal(tt_token_keys_count(world->keys), 1);
}

static void key_set_round_trips(void **state)
{
    struct world *world = *state;
    struct tt_account_token issued = token_of(NOW_MS);
    struct tt_account_token read;
    struct tt_str old = sign(world, &issued);
    struct tt_buf text;
    TT_AUTO(tt_token_keys) again = NULL;
    replace_keys(world, TT_STR(""), false, NOW_MS);
    tt_buf_init(&text, 64 << 10);
    assert_int_equal(tt_token_keys_write(world->keys, &text, NULL), TT_OK);
    assert_int_equal(tt_token_keys_parse(tt_buf_view(&text), &again, NULL), TT_OK);
    assert_int_equal(tt_account_token_read(world->arena, again, old, NOW_MS, &read, NULL), TT_OK);
    assert_string_equal(tt_signing_key_id(tt_token_keys_at(again, 0)->key),
                        tt_signing_key_id(own_key(world)));
    struct tt_token_keys *none = NULL;
    assert_int_equal(
        tt_token_keys_parse(tt_str_head(tt_buf_view(&text), text.len / 2), &none, NULL),
        TT_ECORRUPT);
    assert_int_equal(tt_token_keys_parse(TT_STR("{\"keys\":[]}"), &none, NULL), TT_ECORRUPT);
    tt_pki_buf_wipe(&text);
}

static void jwks_contains_no_private_key(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf jwks;
    yyjson_doc *doc = NULL;
    tt_buf_init(&jwks, 4096);
    tt_token_keys_jwks(world->keys, NOW_MS, &jwks);
    assert_int_equal(tt_json_read(world->arena, tt_buf_view(&jwks), &doc, NULL), TT_OK);
    yyjson_val *key = yyjson_arr_get_first(tt_json_get(yyjson_doc_get_root(doc), "keys"));
    assert_true(tt_str_eq_c(tt_json_get_str(key, "kid"), tt_signing_key_id(own_key(world))));
    assert_int_equal(tt_json_get_str(key, "x").len, 43);
    assert_int_equal(tt_json_get_str(key, "y").len, 43);
    assert_null(yyjson_obj_get(key, "d"));
    assert_null(yyjson_obj_get(key, "pem"));
}

static void issuer_must_be_https_base_url(void **state)
{
    (void)state;
    static const char *const bad[] = {"",
                                      "http://a",
                                      "https://",
                                      "https://a/",
                                      "https://a b",
                                      "https://a?b=c",
                                      "https://a\"b",
                                      "https://a#b"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct tt_token_keys *keys = NULL;
        assert_int_equal(tt_token_keys_new(tt_str_c(bad[i]), NOW_MS, &keys, NULL), TT_EINVALID);
    }
}

int main(void)
{
#define IN_WORLD(test) cmocka_unit_test_setup_teardown(test, world_up, world_down)
    const struct CMUnitTest tests[] = {
        IN_WORLD(token_claims_round_trip),
        IN_WORLD(every_changed_character_of_a_token_is_noticed),
        IN_WORLD(header_cannot_choose_algorithm),
        IN_WORLD(hmac_with_public_key_is_rejected),
        IN_WORLD(foreign_key_is_rejected),
        IN_WORLD(required_claims_are_validated),
        IN_WORLD(token_is_valid_only_within_lifetime),
        IN_WORLD(oversized_token_is_rejected_before_parsing),
        IN_WORLD(old_keys_verify_until_their_tokens_expire),
        IN_WORLD(keys_that_are_needed_are_never_dropped_silently),
        IN_WORLD(key_set_round_trips),
        IN_WORLD(jwks_contains_no_private_key),
        cmocka_unit_test(issuer_must_be_https_base_url),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
