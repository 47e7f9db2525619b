/* Gives a random value to each key that a Secret's annotation lists and its data lacks. An update
 * that omits such a key keeps the stored value, so applying a manifest never changes a password. */
#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include "api/admission/plugin.h"
#include "api/admission/review.h"
#include "base/rng.h"

#define ANNOTATION "tutti.dev/generate"
#define ALPHABET   "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

enum { KEYS_MAX = 16, VALUE_SIZE = 32, ENCODED_SIZE_MAX = 64 };

/* Returns the base64 text of a new value in the arena, or "" on failure. Admission runs again when
 * a webhook responds and must then produce the same object, so the value is derived from a random
 * seed that all attempts share. */
static struct tt_str generate(struct tt_admission *admission, const struct tt_object *secret,
                              struct tt_str key)
{
    struct tt_reviews single = {.has_seed = false};
    struct tt_reviews *reviews = admission->reviews != NULL ? admission->reviews : &single;
    if (!reviews->has_seed) {
        tt_random_bytes(reviews->seed, sizeof reviews->seed);
        reviews->has_seed = true;
    }
    unsigned char digest[2 * VALUE_SIZE];
    const char *label = tt_arena_printf(admission->arena, "%.*s/%.*s",
                                        TT_STR_ARG(tt_object_uid(secret)), TT_STR_ARG(key));
    char *encoded = tt_arena_alloc(admission->arena, ENCODED_SIZE_MAX);
    if (label == NULL || encoded == NULL ||
        HMAC(EVP_sha512(), reviews->seed, sizeof reviews->seed, (const unsigned char *)label,
             strlen(label), digest, NULL) == NULL) {
        return TT_STR("");
    }
    char value[VALUE_SIZE];
    for (size_t i = 0; i < VALUE_SIZE; i++) { /* 16 bits per character make the bias negligible */
        value[i] = ALPHABET[(digest[2 * i] * 256U + digest[2 * i + 1]) % (sizeof ALPHABET - 1)];
    }
    size_t size = tt_base64_encode(value, sizeof value, encoded);
    OPENSSL_cleanse(digest, sizeof digest);
    OPENSSL_cleanse(value, sizeof value);
    return tt_str(encoded, size);
}

/* Sets `key` unless the Secret has it. Returns false if the arena is full. */
static bool fill_key(struct tt_admission *admission, struct tt_object *secret,
                     const struct tt_object *old, struct tt_str key)
{
    yyjson_mut_val *data = yyjson_mut_obj_get(secret->root, "data");
    if (!yyjson_mut_is_obj(data)) {
        data = yyjson_mut_obj(secret->doc);
        if (!tt_json_put(secret->doc, secret->root, TT_STR("data"), data)) {
            return false;
        }
    }
    if (tt_json_member(data, key) != NULL) {
        return true;
    }
    yyjson_mut_val *stored =
        old != NULL ? tt_json_member(yyjson_mut_obj_get(old->root, "data"), key) : NULL;
    if (stored != NULL) {
        return tt_json_put_str(secret->doc, data, key, tt_json_mut_str_of(stored));
    }
    struct tt_str value = generate(admission, secret, key);
    return value.len > 0 && tt_json_put_str(secret->doc, data, key, value);
}

static int secret_update(struct tt_admission *admission, struct tt_object *secret,
                         const struct tt_object *old, struct tt_err *err)
{
    struct tt_str rest = tt_json_mut_str_of(
        tt_json_member(tt_json_mut_get(secret->root, "metadata.annotations"), TT_STR(ANNOTATION)));
    struct tt_str key;
    for (size_t count = 0; rest.len > 0 && tt_str_cut(&rest, ',', &key); count++) {
        key = tt_str_trim(key);
        if (count == KEYS_MAX || key.len == 0) {
            return TT_FAIL(err, TT_EINVALID,
                           "Secret \"%.*s\" is invalid: metadata.annotations[" ANNOTATION "]: must "
                           "list at most %d data keys, separated by commas",
                           TT_STR_ARG(tt_object_name(secret)), KEYS_MAX);
        }
        if (!fill_key(admission, secret, old, key)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
        }
    }
    return TT_OK;
}

static int secret_create(struct tt_admission *admission, struct tt_object *secret,
                         struct tt_err *err)
{
    return secret_update(admission, secret, NULL, err);
}

const struct tt_admission_plugin admission_generated_secret_plugin = {
    .name = "GeneratedSecret",
    .resources = {ADMISSION_RESOURCE("", "secrets")},
    .on_create = secret_create,
    .on_update = secret_update,
};
