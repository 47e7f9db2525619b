/* Adapts lib/tls/seal.h to the encryption interfaces of api/admission and of the controllers.
 *
 * The root key that encrypts the token signing keys is the cluster's key: bootstrap creates that
 * row, a rotation re-encrypts it, and only an administrator can replace it (docs/adr/0630). */
#include "server/keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/log.h"
#include "model/kinds/core/pod_account.h"

enum { PASSPHRASE_SIZE_MAX = 4096, SALT_PATH_SIZE = 4200 };

struct server_keys {
    struct tt_sealer sealer;       /* for api/admission */
    struct tt_pass_seal pass_seal; /* for controllers */
    struct tt_seal_ring *ring;     /* owned; NULL: no encryption */
    struct tt_sealer ring_sealer;  /* `sealer` without the key check */
    struct tt_store *store;        /* borrowed; NULL until server_keys_set_store */
    bool is_mismatch_logged;       /* main loop only */
};

static int read_secret(const char *path, size_t size_max, struct tt_secret **ret_secret,
                       struct tt_err *err)
{
    struct tt_buf text;
    struct stat st;
    if (stat(path, &st) == 0 && (st.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s must be accessible only by its owner", path);
    }
    int r = tt_file_read(path, size_max, &text, err);
    if (r == TT_OK) {
        struct tt_str trimmed = tt_str_trim(tt_buf_view(&text));
        *ret_secret = tt_secret_new(trimmed);
        tt_pki_buf_wipe(&text);
    }
    return r;
}

/* Finds the salt file. A salt is generated only for a new single-server cluster, because all
 * servers must share one, and existing data needs the salt with which it was encrypted. */
static int find_salt(const struct server_options *options, char *ret_path, size_t size,
                     struct tt_err *err)
{
    char member[SALT_PATH_SIZE];
    if (options->encryption_salt != NULL) {
        (void)snprintf(ret_path, size, "%s", options->encryption_salt);
    } else {
        (void)snprintf(ret_path, size, "%s/seal.salt", options->data_dir);
    }
    (void)snprintf(member, sizeof member, "%s/member", options->data_dir);
    if (tt_path_exists(ret_path)) {
        return TT_OK;
    }
    if (options->initial_count != 1 || tt_path_exists(member)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "salt file %s not found: copy the cluster's seal.salt (from \"tuttictl pki "
                       "init\"); a new salt would derive a different key",
                       ret_path);
    }
    int r = tt_dir_create(options->data_dir, 0700, err);
    return r == TT_OK ? tt_seal_salt_create(ret_path, err) : r;
}

static int open_ring(struct server_keys *keys, const struct server_options *options,
                     struct tt_err *err)
{
    if (options->encryption_key == NULL && options->encryption_passphrase == NULL) {
        return TT_OK;
    }
    keys->ring = tt_seal_ring_new();
    /* With both options, the passphrase applies until a rotation has created the key file. */
    if (options->encryption_key != NULL &&
        (options->encryption_passphrase == NULL || tt_path_exists(options->encryption_key))) {
        int r = tt_seal_ring_add_file(keys->ring, options->encryption_key, err);
        return r != TT_OK ? TT_WRAP(err, r, "--encryption-key") : TT_OK;
    }
    char salt[SALT_PATH_SIZE];
    TT_AUTO(tt_secret) passphrase = NULL;
    int r = read_secret(options->encryption_passphrase, PASSPHRASE_SIZE_MAX, &passphrase, err);
    if (r == TT_OK) {
        r = find_salt(options, salt, sizeof salt, err);
    }
    if (r == TT_OK) {
        r = tt_seal_ring_add_passphrase(keys->ring, passphrase, salt, err);
    }
    return r != TT_OK ? TT_WRAP(err, r, "--encryption-passphrase") : TT_OK;
}

/* Returns TT_EUNAVAILABLE if the cluster has a root key that this server lacks. */
static int check_cluster_key(const struct server_keys *keys, struct tt_err *err)
{
    TT_AUTO(tt_version) version = keys->store != NULL ? tt_store_version(keys->store) : NULL;
    const struct tt_item *item =
        version != NULL ? tt_version_get(version, TT_STR(TT_TOKEN_KEYS_ROW)) : NULL;
    uint64_t id = 0;
    if (item == NULL || !tt_seal_key_id(item->value.bytes, &id) ||
        (keys->ring != NULL && tt_seal_ring_has(keys->ring, id))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EUNAVAILABLE,
                   "this server lacks the cluster's encryption key %016" PRIx64
                   " (docs/ops/joining.md, \"A wrong or lost key\")",
                   id);
}

/* Encrypts a value, but refuses an object if this server lacks the cluster's key. Internal rows are
 * exempt: the state of a resource that a provider has already created must not be discarded, and
 * new token signing keys replace a lost root key. */
static int seal_checked(const struct tt_sealer *sealer, struct tt_str aad, struct tt_str plain,
                        struct tt_buf *sealed, char ret_key_id[TT_SEAL_KEY_ID_SIZE],
                        struct tt_err *err)
{
    const struct server_keys *keys = sealer->ctx;
    int r = tt_str_starts(aad, TT_STR("o/")) ? check_cluster_key(keys, err) : TT_OK;
    return r != TT_OK
               ? r
               : keys->ring_sealer.seal(&keys->ring_sealer, aad, plain, sealed, ret_key_id, err);
}

static int unseal(const struct tt_sealer *sealer, struct tt_str aad, const struct tt_value *value,
                  struct tt_buf *plain, struct tt_err *err)
{
    const struct server_keys *keys = sealer->ctx;
    return keys->ring_sealer.unseal(&keys->ring_sealer, aad, value, plain, err);
}

static int decrypt_item(const struct tt_pass_seal *seal, const struct tt_item *item,
                        struct tt_arena *arena, struct tt_str *ret_text, struct tt_err *err)
{
    const struct server_keys *keys = seal->ctx;
    return tt_item_text(item, &keys->sealer, arena, ret_text, err);
}

static int encrypt_value(const struct tt_pass_seal *seal, struct tt_str key, struct tt_value *value,
                         struct tt_arena *arena, struct tt_err *err)
{
    const struct server_keys *keys = seal->ctx;
    return tt_value_seal(&keys->sealer, arena, key, value, err);
}

int server_keys_new(const struct server_options *options, struct server_keys **ret_keys,
                    struct tt_err *err)
{
    struct server_keys *keys = TT_NEW(struct server_keys);
    int r = open_ring(keys, options, err);
    if (r != TT_OK) {
        server_keys_free(keys);
        return r;
    }
    tt_sealer_from_ring(&keys->ring_sealer, keys->ring);
    keys->sealer = (struct tt_sealer){seal_checked, unseal, keys};
    keys->pass_seal = (struct tt_pass_seal){decrypt_item, encrypt_value, keys, &keys->sealer};
    *ret_keys = keys;
    return TT_OK;
}

void server_keys_free(struct server_keys *keys)
{
    if (keys == NULL) {
        return;
    }
    tt_seal_ring_free(keys->ring);
    tt_free(keys);
}

const struct tt_sealer *server_keys_sealer(const struct server_keys *keys)
{
    return keys->ring != NULL ? &keys->sealer : NULL;
}

struct tt_seal_ring *server_keys_ring(const struct server_keys *keys)
{
    return keys->ring;
}

const struct tt_pass_seal *server_keys_pass_seal(const struct server_keys *keys)
{
    return keys->ring != NULL ? &keys->pass_seal : NULL;
}

void server_keys_set_store(struct server_keys *keys, struct tt_store *store)
{
    keys->store = store;
}

void server_keys_tick(struct server_keys *keys, struct tt_cluster *cluster)
{
    struct tt_cluster_status status;
    struct tt_err err;
    cluster->status(cluster, &status);
    if (status.leader_id == 0 || status.applied_index < status.commit_index) {
        return; /* the store may predate a rotation */
    }
    tt_err_init(&err);
    bool is_mismatch = check_cluster_key(keys, &err) != TT_OK;
    if (is_mismatch && !keys->is_mismatch_logged) {
        TT_LOG(TT_LOG_ERROR, "server", "the root key does not match the cluster's", TT_F_ERR(&err));
    }
    keys->is_mismatch_logged = is_mismatch;
}

void server_keys_write_metrics(const struct server_keys *keys, struct tt_buf *buf)
{
    tt_buf_printf(buf,
                  "# HELP tutti_encryption_key_missing 1 if this server has no encryption key.\n"
                  "# TYPE tutti_encryption_key_missing gauge\n"
                  "tutti_encryption_key_missing %d\n"
                  "# HELP tutti_encryption_key_mismatch 1 if this server has the wrong key.\n"
                  "# TYPE tutti_encryption_key_mismatch gauge\n"
                  "tutti_encryption_key_mismatch %d\n",
                  keys->ring == NULL, keys->ring != NULL && check_cluster_key(keys, NULL) != TT_OK);
}
