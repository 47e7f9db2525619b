/* Converts between a Secret and its versions. Loading decodes the versions and compares the current
 * one with the Secret's keys; storing encodes both. Failure: versions that cannot be read are an
 * error and are never overwritten. */
#include "api/vault/record.h"

#include <ctype.h>
#include <openssl/sha.h>

#include "lib/json/members.h"
#include "model/kinds/core/secret_versions.h"

enum {
    NAME_SIZE_MAX = 253,
    DIGEST_SIZE = 16, /* bytes of SHA-256 in a name */
    VERSIONS_DEFAULT = 10,
    STORED_SIZE_MAX = 1000 << 10, /* base64; leaves room for the Secret's metadata */
};

/* ---- names ---- */

static bool is_name_character(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

/* Reports whether every segment of the path is a DNS label. */
static bool is_plain(struct tt_str path)
{
    for (size_t i = 0; i < path.len; i++) {
        char c = path.ptr[i];
        bool is_inner = i > 0 && i + 1 < path.len;
        bool is_valid = is_name_character(c) || (c == '-' && is_inner) ||
                        (c == '/' && is_inner && is_name_character(path.ptr[i - 1]) &&
                         is_name_character(path.ptr[i + 1]));
        if (!is_valid) {
            return false;
        }
    }
    return path.len > 0 && path.len <= NAME_SIZE_MAX;
}

static struct tt_str replace(struct tt_arena *arena, struct tt_str text, char from, char to)
{
    char *copy = text.len > 0 ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
    if (copy == NULL) {
        return TT_STR("");
    }
    for (size_t i = 0; i < text.len; i++) {
        if (copy[i] == from) {
            copy[i] = to;
        }
    }
    return tt_str(copy, text.len);
}

struct tt_str vault_secret_name(struct tt_arena *arena, struct tt_str path)
{
    unsigned char digest[SHA256_DIGEST_LENGTH];
    char hex[2 * DIGEST_SIZE + 1];
    if (is_plain(path)) {
        return replace(arena, path, '/', '.');
    }
    (void)SHA256((const unsigned char *)path.ptr, path.len, digest); /* cannot fail */
    (void)tt_hex_encode(digest, DIGEST_SIZE, hex);                   /* fixed size */
    const char *name = tt_arena_printf(arena, "kv-%s", hex);
    return tt_str_c(name != NULL ? name : "");
}

struct tt_str vault_secret_path(struct tt_arena *arena, yyjson_mut_val *secret)
{
    struct tt_str name = tt_json_mut_get_text(secret, "metadata.name");
    struct tt_str path = tt_json_mut_str_of(
        yyjson_mut_obj_get(tt_json_mut_get(secret, "metadata.annotations"), VAULT_PATH_ANNOTATION));
    return path.len > 0 && tt_str_eq(vault_secret_name(arena, path), name)
               ? path
               : replace(arena, name, '.', '/');
}

/* ---- values ---- */

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE,
                   "the versions of the secret exceed 1 MiB: destroy old versions, or lower "
                   "max_versions with \"vault kv metadata put\"");
}

/* Returns the decoded bytes, or TT_STR_NONE for invalid base64 or a full arena. */
static struct tt_str decode(struct tt_arena *arena, struct tt_str base64)
{
    char *bytes = tt_arena_alloc(arena, base64.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(base64, bytes, base64.len) : -1;
    return size < 0 ? TT_STR_NONE : tt_str(bytes, (size_t)size);
}

static yyjson_mut_val *encode(const struct vault_record *record, struct tt_str bytes)
{
    char *base64 = tt_arena_alloc(record->arena, tt_base64_encoded_size(bytes.len) + 1);
    return base64 != NULL ? yyjson_mut_strn(record->doc, base64,
                                            tt_base64_encode(bytes.ptr, bytes.len, base64))
                          : NULL;
}

static yyjson_mut_val *encode_json(const struct vault_record *record, yyjson_mut_val *value)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, STORED_SIZE_MAX);
    tt_json_mut_write(&json, value);
    yyjson_mut_val *encoded = tt_buf_ok(&json) ? encode(record, tt_buf_view(&json)) : NULL;
    if (json.len > 0) {
        explicit_bzero(json.ptr, json.len);
    }
    return encoded;
}

static bool is_text(struct tt_str bytes)
{
    return bytes.ptr != NULL && tt_utf8_valid(bytes) && tt_str_find(bytes, '\0') < 0;
}

/* Reports whether a Secret can have this key. */
static bool is_secret_key(struct tt_str key)
{
    for (size_t i = 0; i < key.len; i++) {
        char c = key.ptr[i];
        if (!isalnum((unsigned char)c) && c != '-' && c != '_' && c != '.') {
            return false;
        }
    }
    return key.len > 0 && key.len <= NAME_SIZE_MAX && !tt_str_eq_c(key, ".") &&
           !tt_str_starts(key, TT_STR("..")) && !tt_str_eq_c(key, TT_SECRET_VERSIONS_KEY);
}

/* Returns a value as Secret data. Vault clients see binary data as base64, which must not be
 * encoded again when they write it back. */
static yyjson_mut_val *to_data(const struct vault_record *record, yyjson_mut_val *value,
                               struct tt_str old)
{
    struct tt_str text = tt_json_mut_str_of(value);
    if (text.ptr == NULL) {
        return encode_json(record, value);
    }
    if (text.len > 0 && tt_str_eq(text, old) && !is_text(decode(record->arena, old))) {
        return yyjson_mut_strn(record->doc, text.ptr, text.len);
    }
    return encode(record, text);
}

/* Returns the Secret data for the current version, or NULL if the arena is full. */
static yyjson_mut_val *project(const struct vault_record *record)
{
    yyjson_mut_val *values = vault_version_data(vault_record_version(record, record->current));
    yyjson_mut_val *data = yyjson_mut_obj(record->doc), *key, *value;
    struct tt_json_members old = tt_json_members_of(yyjson_mut_obj_get(record->secret, "data"));
    size_t i, count;
    yyjson_mut_obj_foreach(values, i, count, key, value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (!is_secret_key(name)) {
            continue;
        }
        struct tt_str before = tt_json_mut_str_of(tt_json_members_get(&old, name));
        if (!yyjson_mut_obj_add(data, yyjson_mut_strn(record->doc, name.ptr, name.len),
                                to_data(record, value, before))) {
            data = NULL;
            break;
        }
    }
    tt_json_members_fini(&old);
    return data;
}

/* ---- versions ---- */

yyjson_mut_val *vault_record_version(const struct vault_record *record, int64_t number)
{
    char digits[TT_U64_DIGITS_MAX];
    yyjson_mut_val *version =
        yyjson_mut_obj_getn(record->versions, digits, tt_u64_digits((uint64_t)number, digits));
    return yyjson_mut_is_obj(version) ? version : NULL;
}

yyjson_mut_val *vault_version_data(yyjson_mut_val *version)
{
    yyjson_mut_val *data = yyjson_mut_obj_get(version, "data");
    return yyjson_mut_is_obj(data) && tt_json_mut_get_str(version, "deletion_time").len == 0 ? data
                                                                                             : NULL;
}

static bool prune(struct vault_record *record)
{
    int64_t kept = tt_json_mut_get_i64(record->metadata, "max_versions", 0), number = 0;
    int64_t oldest = record->current - (kept > 0 ? kept : VERSIONS_DEFAULT) + 1;
    yyjson_mut_obj_iter versions = yyjson_mut_obj_iter_with(record->versions);
    yyjson_mut_val *key;
    if (oldest <= 1 || oldest <= tt_json_mut_get_i64(record->metadata, "oldest_version", 0)) {
        return true;
    }
    yyjson_mut_val *rest = yyjson_mut_obj(record->doc);
    while ((key = yyjson_mut_obj_iter_next(&versions)) != NULL) {
        if (tt_str_to_i64(tt_json_mut_str_of(key), &number) && number >= oldest &&
            !yyjson_mut_obj_add(
                rest, tt_json_copy_values(record->doc, key),
                tt_json_copy_values(record->doc, yyjson_mut_obj_iter_get_val(key)))) {
            return false;
        }
    }
    record->versions = rest;
    return tt_json_set(record->doc, record->metadata, "versions", rest) &&
           tt_json_put_i64(record->doc, record->metadata, TT_STR("oldest_version"), oldest);
}

int vault_record_append(struct vault_record *record, yyjson_mut_val *data, struct tt_str time,
                        struct tt_err *err)
{
    char digits[TT_U64_DIGITS_MAX];
    yyjson_mut_doc *doc = record->doc;
    record->current++;
    struct tt_str number = tt_str(digits, tt_u64_digits((uint64_t)record->current, digits));
    bool ok =
        tt_json_put(doc, record->versions, number,
                    TT_JSON_BUILD(doc, "{created_time: %, deletion_time: %, destroyed: %, data: %}",
                                  TT_IN(time), TT_IN(""), TT_IN((bool)false), TT_IN(data))) &&
        tt_json_put_i64(doc, record->metadata, TT_STR("current_version"), record->current) &&
        tt_json_set_str(doc, record->metadata, "updated_time", time) && prune(record);
    return ok ? TT_OK : too_large(err);
}

/* Returns the time of the Secret's last change. RFC 3339 times in UTC sort as text. */
static struct tt_str modified_time(yyjson_mut_val *secret)
{
    struct tt_str time = tt_json_mut_get_text(secret, "metadata.creationTimestamp");
    yyjson_mut_val *managers = tt_json_mut_get(secret, "metadata.managedFields"), *manager;
    size_t i, count;
    yyjson_mut_arr_foreach(managers, i, count, manager)
    {
        struct tt_str at = tt_json_mut_get_text(manager, "time");
        time = tt_str_cmp(at, time) > 0 ? at : time;
    }
    return time;
}

/* Adds the Secret's keys as a new version. */
static int adopt(struct vault_record *record, yyjson_mut_val *data, struct tt_err *err)
{
    yyjson_mut_val *values = yyjson_mut_obj(record->doc), *key, *value;
    size_t i, count;
    yyjson_mut_obj_foreach(data, i, count, key, value)
    {
        struct tt_str base64 = tt_json_mut_str_of(value), bytes = decode(record->arena, base64);
        struct tt_str text = is_text(bytes) ? bytes : base64;
        if (bytes.ptr == NULL ||
            !yyjson_mut_obj_add(values, tt_json_copy_values(record->doc, key),
                                yyjson_mut_strn(record->doc, text.ptr, text.len))) {
            return too_large(err);
        }
    }
    return vault_record_append(record, values, modified_time(record->secret), err);
}

static yyjson_mut_val *read_metadata(const struct vault_record *record, struct tt_str base64)
{
    yyjson_mut_doc *doc = record->doc;
    if (base64.ptr == NULL) {
        struct tt_str time = tt_json_mut_get_text(record->secret, "metadata.creationTimestamp");
        return TT_JSON_BUILD(doc,
                             "{cas_required: %, created_time: %, current_version: %,"
                             " custom_metadata: %, max_versions: %, oldest_version: %,"
                             " updated_time: %, versions: %}",
                             TT_IN((bool)false), TT_IN(time), TT_IN(0), TT_IN(yyjson_mut_null(doc)),
                             TT_IN(0), TT_IN(0), TT_IN(time), TT_IN(yyjson_mut_obj(doc)));
    }
    int r = tt_json_parse(record->arena, decode(record->arena, base64), TT_JSON_DUPLICATES_REJECT,
                          NULL, &doc, NULL);
    return r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
}

int vault_record_load(struct vault_record *record, struct tt_err *err)
{
    yyjson_mut_val *data = yyjson_mut_obj_get(record->secret, "data");
    struct tt_str stored = tt_json_mut_str_of(yyjson_mut_obj_get(data, TT_SECRET_VERSIONS_KEY));
    record->metadata = read_metadata(record, stored);
    record->versions = yyjson_mut_obj_get(record->metadata, "versions");
    record->current = tt_json_mut_get_i64(record->metadata, "current_version", -1);
    if (!yyjson_mut_is_obj(record->versions) || record->current < 0 ||
        record->current > INT64_MAX / 2) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the key " TT_SECRET_VERSIONS_KEY " of the Secret is invalid: remove it to "
                       "keep only the current values");
    }
    if (tt_json_mut_get(record->secret, "metadata.uid") == NULL) {
        return TT_OK;
    }
    (void)tt_json_remove(data, TT_STR(TT_SECRET_VERSIONS_KEY)); /* may be absent */
    yyjson_mut_val *expected = project(record);
    if (expected == NULL) {
        return too_large(err);
    }
    return stored.ptr != NULL && tt_json_equal(expected, data) ? TT_OK : adopt(record, data, err);
}

int vault_record_store(struct vault_record *record, struct tt_err *err)
{
    yyjson_mut_val *data = project(record), *key, *value;
    size_t i, count, size = 0;
    if (tt_json_check(record->metadata, SIZE_MAX, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EBADREQUEST, "the data is nested too deeply");
    }
    if (!tt_json_put(record->doc, data, TT_STR(TT_SECRET_VERSIONS_KEY),
                     encode_json(record, record->metadata))) {
        return too_large(err);
    }
    yyjson_mut_obj_foreach(data, i, count, key, value)
    {
        size += yyjson_mut_get_len(key) + yyjson_mut_get_len(value);
    }
    return size <= STORED_SIZE_MAX && tt_json_set(record->doc, record->secret, "data", data)
               ? TT_OK
               : too_large(err);
}
