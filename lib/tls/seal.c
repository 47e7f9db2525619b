#include "lib/tls/seal.h"

#include <inttypes.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/intmath.h"
#include "base/rng.h"
#include "lib/tls/openssl_err.h"
#include "lib/tls/secret_internal.h"

/* Layout of a sealed value:
 *    0  "TTS1"                        magic and version
 *    4  0000                          reserved
 *    8  root key ID (u64 LE)
 *   16  nonce of the wrapped key (12)
 *   28  wrapped data key (32) + tag (16)
 *   76  nonce of the value (12)
 *   88  ciphertext, tag (16)
 * The associated data of the wrapped key is bytes 0-15 and the name. That of the value is the magic
 * and the name; it omits the root key ID so that a rewrap leaves the value unchanged.
 * Failure modes: a wrong byte, name or key always yields the same TT_ECORRUPT without OpenSSL's
 * reason, so errors reveal nothing to an attacker. Plaintext is written only to buffers that are
 * wiped, even if its tag turns out to be wrong. */

enum {
    MAGIC_SIZE = 4,
    KEY_ID_AT = 8,
    HEAD_SIZE = 16,
    NONCE_SIZE = 12,
    TAG_SIZE = 16,
    WRAP_NONCE_AT = HEAD_SIZE,
    WRAPPED_AT = WRAP_NONCE_AT + NONCE_SIZE,
    WRAPPED_SIZE = TT_SEAL_KEY_SIZE + TAG_SIZE,
    DATA_NONCE_AT = WRAPPED_AT + WRAPPED_SIZE,
    DATA_AT = DATA_NONCE_AT + NONCE_SIZE,
    ROOT_FILE_SIZE_MAX = 4096,
    KEY_LINE_SIZE = 2 * TT_SEAL_KEY_SIZE + 1,
    SALT_SIZE = 16,
    SCRYPT_N = 1 << 15, /* 32 MiB with r = 8: about 0.1 s */
    SCRYPT_R = 8,
    SCRYPT_P = 1,
    SCRYPT_MEMORY_MAX = 64 << 20,
    PASSPHRASE_SIZE_MIN = 12
};
static const uint8_t MAGIC[MAGIC_SIZE] = {'T', 'T', 'S', '1'};
_Static_assert(DATA_AT + TAG_SIZE == TT_SEAL_OVERHEAD, "TT_SEAL_OVERHEAD matches the layout");

struct root_key {
    uint64_t id;             /* never 0 */
    struct tt_secret *bytes; /* owned, TT_SEAL_KEY_SIZE */
    bool is_retired;         /* no longer in the key file */
};

/* Keys are only appended, so encryption and decryption need no lock. */
struct tt_seal_ring {
    struct root_key keys[TT_SEAL_RING_KEYS_MAX]; /* in the order added; all are used to decrypt */
    atomic_size_t count;
    atomic_size_t active; /* index, valid when count > 0 */
    pthread_mutex_t lock; /* serializes rotation steps; guards activated_ms and is_retired */
    uint64_t activated_ms;
    /* Owned; cached because a fetch costs as much as decrypting a small value. */
    EVP_CIPHER *cipher;
};

/* ---- root keys ----------------------------------------------------------------------------- */

struct tt_seal_ring *tt_seal_ring_new(void)
{
    struct tt_seal_ring *ring = TT_NEW(struct tt_seal_ring);
    ring->cipher = EVP_CIPHER_fetch(NULL, "AES-256-GCM", NULL); /* if NULL, encryption fails */
    (void)pthread_mutex_init(&ring->lock, NULL);
    return ring;
}

void tt_seal_ring_free(struct tt_seal_ring *ring)
{
    if (ring == NULL) {
        return;
    }
    for (size_t i = 0; i < ring->count; i++) {
        tt_secret_free(ring->keys[i].bytes);
    }
    EVP_CIPHER_free(ring->cipher);
    (void)pthread_mutex_destroy(&ring->lock);
    tt_free(ring);
}

uint64_t tt_seal_ring_active_id(const struct tt_seal_ring *ring)
{
    return ring->count > 0 ? ring->keys[ring->active].id : 0;
}

/* Returns a labelled digest of the key, which identifies the key without revealing it. */
static uint64_t key_id_of(const uint8_t key[TT_SEAL_KEY_SIZE])
{
    static const char label[] = "tutti root key id";
    uint8_t input[sizeof label + TT_SEAL_KEY_SIZE];
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    memcpy(input, label, sizeof label);
    memcpy(input + sizeof label, key, TT_SEAL_KEY_SIZE);
    int r = EVP_Digest(input, sizeof input, digest, &size, EVP_sha256(), NULL);
    TT_ASSERT(r == 1 && size >= sizeof(uint64_t)); /* SHA-256 over memory cannot fail */
    OPENSSL_cleanse(input, sizeof input);
    uint64_t id = tt_le64_get(digest);
    return id != 0 ? id : 1;
}

static const struct root_key *root_find(const struct tt_seal_ring *ring, uint64_t id)
{
    for (size_t i = 0; i < ring->count; i++) {
        if (ring->keys[i].id == id) {
            return &ring->keys[i];
        }
    }
    return NULL;
}

/* Adds a root key unless the ring has it, stores its index and wipes `key`. */
static int root_add(struct tt_seal_ring *ring, uint8_t key[TT_SEAL_KEY_SIZE], size_t *ret_index,
                    struct tt_err *err)
{
    uint64_t id = key_id_of(key);
    const struct root_key *known = root_find(ring, id);
    int r = 0;
    *ret_index = known != NULL ? (size_t)(known - ring->keys) : ring->count;
    if (known != NULL) {
        ring->keys[*ret_index].is_retired = false;
    } else if (ring->count == TT_SEAL_RING_KEYS_MAX) {
        r = TT_FAIL(err, TT_EINVALID,
                    "more than %d root keys: restart the server to unload the retired ones",
                    TT_SEAL_RING_KEYS_MAX);
    } else {
        struct tt_secret *bytes = tt_secret_new(tt_str((const char *)key, TT_SEAL_KEY_SIZE));
        ring->keys[*ret_index] = (struct root_key){.id = id, .bytes = bytes};
        ring->count++;
    }
    OPENSSL_cleanse(key, TT_SEAL_KEY_SIZE);
    return r;
}

static void wipe_file_buf(struct tt_buf *buf)
{
    if (buf->ptr != NULL) {
        OPENSSL_cleanse(buf->ptr, buf->cap);
    }
    tt_buf_fini(buf);
}

/* Reads exactly `size` hex-encoded bytes. */
static int hex_file_read(const char *path, uint8_t *out, size_t size, struct tt_err *err)
{
    struct tt_buf text = {0};
    int r = tt_file_read(path, ROOT_FILE_SIZE_MAX, &text, err);
    if (r == 0 && tt_hex_decode(tt_str_trim(tt_buf_view(&text)), out, size) != (ptrdiff_t)size) {
        r = TT_FAIL(err, TT_EINVALID, "%s does not hold %zu bytes in hexadecimal", path, size);
    }
    wipe_file_buf(&text);
    return r;
}

static int hex_file_create(const char *path, size_t size, struct tt_err *err)
{
    uint8_t bytes[TT_SEAL_KEY_SIZE];
    char text[2 * TT_SEAL_KEY_SIZE + 2];
    TT_ASSERT(size <= sizeof bytes);
    if (tt_path_exists(path)) {
        return TT_FAIL(err, TT_EEXISTS, "%s already exists", path);
    }
    tt_random_bytes(bytes, size);
    size_t len = tt_hex_encode(bytes, size, text);
    TT_ASSERT(len == 2 * size);
    text[len] = '\n';
    int r = tt_file_write_atomic(path, tt_str(text, len + 1), 0600, err);
    OPENSSL_cleanse(bytes, sizeof bytes);
    OPENSSL_cleanse(text, sizeof text);
    return r;
}

int tt_seal_root_create(const char *path, struct tt_err *err)
{
    return hex_file_create(path, TT_SEAL_KEY_SIZE, err);
}

int tt_seal_salt_create(const char *path, struct tt_err *err)
{
    return hex_file_create(path, SALT_SIZE, err);
}

/* Adds the keys of a key file and stores the index of the first one. */
static int key_file_read(struct tt_seal_ring *ring, const char *path, size_t *ret_first,
                         struct tt_err *err)
{
    struct stat st;
    if (stat(path, &st) == 0 && (st.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "root key %s must be readable by its owner only", path);
    }
    struct tt_buf text = {0};
    int r = tt_file_read(path, ROOT_FILE_SIZE_MAX, &text, err);
    struct tt_str rest = r == 0 ? tt_str_trim(tt_buf_view(&text)) : TT_STR("");
    for (size_t line = 1; r == 0 && (line == 1 || rest.len > 0); line++) {
        uint8_t key[TT_SEAL_KEY_SIZE];
        size_t index = 0;
        struct tt_str digits = TT_STR("");
        (void)tt_str_cut(&rest, '\n', &digits);
        r = tt_hex_decode(tt_str_trim(digits), key, sizeof key) == (ptrdiff_t)sizeof key
                ? root_add(ring, key, line == 1 ? ret_first : &index, err)
                : TT_FAIL(err, TT_EINVALID, "line %zu of %s does not hold %zu bytes in hexadecimal",
                          line, path, sizeof key);
        OPENSSL_cleanse(key, sizeof key);
    }
    wipe_file_buf(&text);
    return r != 0 ? TT_WRAP(err, r, "load the root key") : 0;
}

int tt_seal_ring_add_file(struct tt_seal_ring *ring, const char *path, struct tt_err *err)
{
    size_t first = 0;
    int r = key_file_read(ring, path, &first, err);
    if (r == 0) {
        ring->active = first;
    }
    return r;
}

int tt_seal_ring_add_passphrase(struct tt_seal_ring *ring, const struct tt_secret *passphrase,
                                const char *salt_path, struct tt_err *err)
{
    uint8_t salt[SALT_SIZE];
    uint8_t key[TT_SEAL_KEY_SIZE];
    struct tt_str text = tt_secret_reveal(passphrase);
    if (text.len < PASSPHRASE_SIZE_MIN) {
        return TT_FAIL(err, TT_EINVALID, "a passphrase must have at least %d characters",
                       PASSPHRASE_SIZE_MIN);
    }
    int r = hex_file_read(salt_path, salt, sizeof salt, err);
    if (r != 0) {
        return TT_WRAP(err, r, "load the passphrase's salt");
    }
    if (EVP_PBE_scrypt(text.ptr, text.len, salt, sizeof salt, SCRYPT_N, SCRYPT_R, SCRYPT_P,
                       SCRYPT_MEMORY_MAX, key, sizeof key) != 1) {
        return TT_FAIL_SSL(err, TT_EINTERNAL, "derive the root key");
    }
    size_t index = 0;
    r = root_add(ring, key, &index, err);
    if (r == 0) {
        ring->active = index;
    }
    return r;
}

bool tt_seal_ring_has(const struct tt_seal_ring *ring, uint64_t key_id)
{
    return root_find(ring, key_id) != NULL;
}

/* ---- rotation ------------------------------------------------------------------------------ */

/* Returns a key file with the key `first` and, unless `is_alone`, the others that are in use. */
static struct tt_secret *key_file_text(const struct tt_seal_ring *ring, size_t first, bool is_alone)
{
    char text[TT_SEAL_RING_KEYS_MAX * KEY_LINE_SIZE + 1];
    size_t size = 0;
    for (size_t i = 0; i < (is_alone ? 1 : ring->count); i++) {
        const struct root_key *root = &ring->keys[(first + i) % ring->count];
        if (!root->is_retired) {
            size += tt_hex_encode(tt_secret_reveal(root->bytes).ptr, TT_SEAL_KEY_SIZE, text + size);
            text[size++] = '\n';
        }
    }
    return tt_secret_take(text, size);
}

/* Writes a key file unless it already has these contents, so that it may be read-only. */
static int key_file_write(const struct tt_seal_ring *ring, const char *path, size_t first,
                          bool is_alone, struct tt_err *err)
{
    TT_AUTO(tt_secret) text = key_file_text(ring, first, is_alone);
    struct tt_buf stored = {0};
    bool is_same =
        tt_file_read(path, ROOT_FILE_SIZE_MAX, &stored, NULL) == 0 &&
        tt_str_eq(tt_str_trim(tt_buf_view(&stored)), tt_str_trim(tt_secret_reveal(text)));
    wipe_file_buf(&stored);
    return is_same ? 0 : tt_file_write_atomic(path, tt_secret_reveal(text), 0600, err);
}

static char *archive_path(const char *path, uint64_t key_id)
{
    return tt_xasprintf("%s.%016" PRIx64, path, key_id);
}

/* Reports whether a rotation has retired the key. After a restart, only its archive shows that. */
static bool was_retired(const struct tt_seal_ring *ring, const char *path, uint64_t key_id)
{
    const struct root_key *root = root_find(ring, key_id);
    TT_AUTO_FREE char *archive = archive_path(path, key_id);
    return root != NULL ? root->is_retired : tt_path_exists(archive);
}

/* Each old key gets a file of its own first, because older backups need it. */
static int retire_others(struct tt_seal_ring *ring, const char *path, struct tt_err *err)
{
    for (size_t i = 0; i < ring->count; i++) {
        TT_AUTO_FREE char *archive = archive_path(path, ring->keys[i].id);
        bool is_old = i != ring->active && !ring->keys[i].is_retired;
        int r = is_old ? key_file_write(ring, archive, i, true, err) : 0;
        if (r != 0) {
            return r;
        }
    }
    int r = key_file_write(ring, path, ring->active, true, err);
    for (size_t i = 0; r == 0 && i < ring->count; i++) {
        ring->keys[i].is_retired = i != ring->active;
    }
    return r;
}

static int rotate_locked(struct tt_seal_ring *ring, const struct tt_seal_rotation *rotation,
                         uint8_t key[TT_SEAL_KEY_SIZE], struct tt_err *err)
{
    size_t index = 0;
    /* The operator may have added keys to the file, and they must not be lost. */
    int r = tt_path_exists(rotation->path) ? key_file_read(ring, rotation->path, &index, err) : 0;
    if (r != 0) {
        return r;
    }
    if (rotation->step == TT_SEAL_ADD) {
        if (was_retired(ring, rotation->path, key_id_of(key))) {
            return TT_FAIL(err, TT_EINVALID,
                           "an earlier rotation retired this key: choose a new file");
        }
        r = root_add(ring, key, &index, err);
        return r != 0 ? r : key_file_write(ring, rotation->path, ring->active, false, err);
    }
    const struct root_key *root = root_find(ring, key_id_of(key));
    if (root == NULL || root->is_retired) {
        return TT_FAIL(err, TT_ECONFLICT, "the new root key has not been added to this server");
    }
    index = (size_t)(root - ring->keys);
    if (rotation->step == TT_SEAL_RETIRE) {
        return index == ring->active
                   ? retire_others(ring, rotation->path, err)
                   : TT_FAIL(err, TT_ECONFLICT, "the new root key is not active on this server");
    }
    r = key_file_write(ring, rotation->path, index, false, err);
    if (r == 0 && index != ring->active) {
        ring->active = index;
        ring->activated_ms = rotation->now_ms;
    }
    return r;
}

int tt_seal_ring_rotate(struct tt_seal_ring *ring, const struct tt_seal_rotation *rotation,
                        struct tt_err *err)
{
    uint8_t key[TT_SEAL_KEY_SIZE];
    (void)pthread_mutex_lock(&ring->lock);
    int r = tt_hex_decode(rotation->key, key, sizeof key) == (ptrdiff_t)sizeof key
                ? rotate_locked(ring, rotation, key, err)
                : TT_FAIL(err, TT_EINVALID, "a root key must have 64 hexadecimal digits");
    (void)pthread_mutex_unlock(&ring->lock);
    OPENSSL_cleanse(key, sizeof key);
    return r;
}

void tt_seal_ring_status(struct tt_seal_ring *ring, struct tt_seal_ring_status *ret_status)
{
    (void)pthread_mutex_lock(&ring->lock);
    *ret_status = (struct tt_seal_ring_status){.activated_ms = ring->activated_ms};
    for (size_t i = 0; i < ring->count; i++) {
        const struct root_key *root = &ring->keys[(ring->active + i) % ring->count];
        if (!root->is_retired) {
            ret_status->ids[ret_status->count++] = root->id;
        }
    }
    (void)pthread_mutex_unlock(&ring->lock);
}

struct tt_secret *tt_seal_ring_export(struct tt_seal_ring *ring)
{
    (void)pthread_mutex_lock(&ring->lock);
    struct tt_secret *text = key_file_text(ring, ring->active, false);
    (void)pthread_mutex_unlock(&ring->lock);
    return text;
}

/* ---- AES-256-GCM --------------------------------------------------------------------------- */

struct gcm {
    const EVP_CIPHER *cipher; /* AES-256-GCM */
    const uint8_t *key;       /* TT_SEAL_KEY_SIZE */
    const uint8_t *nonce;     /* NONCE_SIZE */
    struct tt_str head;       /* associated data, followed by `name` */
    struct tt_str name;       /* binds the value to its name */
    struct tt_str in;         /* plaintext or ciphertext */
    uint8_t *out;             /* in.len bytes */
};

static bool gcm_begin(EVP_CIPHER_CTX *ctx, const struct gcm *op, int encrypt)
{
    int size = 0;
    return ctx != NULL &&
           EVP_CipherInit_ex(ctx, op->cipher, NULL, op->key, op->nonce, encrypt) == 1 &&
           EVP_CipherUpdate(ctx, NULL, &size, (const uint8_t *)op->head.ptr, (int)op->head.len) ==
               1 &&
           EVP_CipherUpdate(ctx, NULL, &size, (const uint8_t *)op->name.ptr, (int)op->name.len) ==
               1 &&
           (op->in.len == 0 || EVP_CipherUpdate(ctx, op->out, &size, (const uint8_t *)op->in.ptr,
                                                (int)op->in.len) == 1);
}

static bool gcm_seal(const struct gcm *op, uint8_t tag[TAG_SIZE])
{
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    uint8_t none[TAG_SIZE];
    int size = 0;
    bool ok = gcm_begin(ctx, op, 1) && EVP_CipherFinal_ex(ctx, none, &size) == 1 &&
              EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, tag) == 1;
    EVP_CIPHER_CTX_free(ctx);
    return ok;
}

static bool gcm_open(const struct gcm *op, const uint8_t tag[TAG_SIZE])
{
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    uint8_t expected[TAG_SIZE];
    uint8_t none[TAG_SIZE];
    int size = 0;
    memcpy(expected, tag, TAG_SIZE);
    bool ok = gcm_begin(ctx, op, 0) &&
              EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, expected) == 1 &&
              EVP_CipherFinal_ex(ctx, none, &size) == 1;
    EVP_CIPHER_CTX_free(ctx);
    return ok;
}

/* ---- the envelope -------------------------------------------------------------------------- */

static struct tt_str magic_text(void)
{
    return tt_str((const char *)MAGIC, MAGIC_SIZE);
}

static bool name_is_valid(struct tt_str name)
{
    return name.len > 0 && name.len <= TT_SEAL_NAME_SIZE_MAX;
}

/* Writes the header, nonce and wrapped key, which are the first DATA_NONCE_AT bytes. */
static bool wrap(const struct tt_seal_ring *ring, struct tt_str name, const uint8_t *data_key,
                 uint8_t *out)
{
    const struct root_key *root = &ring->keys[ring->active];
    memset(out, 0, HEAD_SIZE);
    memcpy(out, MAGIC, MAGIC_SIZE);
    tt_le64_put(out + KEY_ID_AT, root->id);
    tt_random_bytes(out + WRAP_NONCE_AT, NONCE_SIZE);
    struct gcm op = {.cipher = ring->cipher,
                     .key = (const uint8_t *)tt_secret_reveal(root->bytes).ptr,
                     .nonce = out + WRAP_NONCE_AT,
                     .head = tt_str((const char *)out, HEAD_SIZE),
                     .name = name,
                     .in = tt_str((const char *)data_key, TT_SEAL_KEY_SIZE),
                     .out = out + WRAPPED_AT};
    return gcm_seal(&op, out + WRAPPED_AT + TT_SEAL_KEY_SIZE);
}

static int unwrap(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str sealed,
                  uint8_t data_key[TT_SEAL_KEY_SIZE], struct tt_err *err)
{
    uint64_t id = 0;
    if (!name_is_valid(name) || !tt_seal_key_id(sealed, &id)) {
        return TT_FAIL(err, TT_ECORRUPT, "cannot decrypt an encrypted value");
    }
    const struct root_key *root = root_find(ring, id);
    if (root == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "root key %016llx is not loaded on this server",
                       (unsigned long long)id);
    }
    const uint8_t *in = (const uint8_t *)sealed.ptr;
    struct gcm op = {.cipher = ring->cipher,
                     .key = (const uint8_t *)tt_secret_reveal(root->bytes).ptr,
                     .nonce = in + WRAP_NONCE_AT,
                     .head = tt_str_head(sealed, HEAD_SIZE),
                     .name = name,
                     .in = tt_str(sealed.ptr + WRAPPED_AT, TT_SEAL_KEY_SIZE),
                     .out = data_key};
    if (!gcm_open(&op, in + WRAPPED_AT + TT_SEAL_KEY_SIZE)) {
        OPENSSL_cleanse(data_key, TT_SEAL_KEY_SIZE);
        return TT_FAIL(err, TT_ECORRUPT, "cannot decrypt an encrypted value");
    }
    return 0;
}

bool tt_seal_key_id(struct tt_str sealed, uint64_t *ret_key_id)
{
    static const uint8_t zero[KEY_ID_AT - MAGIC_SIZE] = {0};
    if (sealed.len < TT_SEAL_OVERHEAD || sealed.len - TT_SEAL_OVERHEAD > TT_SEAL_SIZE_MAX ||
        memcmp(sealed.ptr, MAGIC, MAGIC_SIZE) != 0 ||
        memcmp(sealed.ptr + MAGIC_SIZE, zero, sizeof zero) != 0) {
        return false;
    }
    *ret_key_id = tt_le64_get((const uint8_t *)sealed.ptr + KEY_ID_AT);
    return true;
}

int tt_seal(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str plain,
            struct tt_buf *ret_sealed, struct tt_err *err)
{
    uint8_t data_key[TT_SEAL_KEY_SIZE];
    tt_buf_init(ret_sealed, TT_SEAL_SIZE_MAX + TT_SEAL_OVERHEAD);
    if (ring->count == 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot encrypt: no root key is loaded");
    }
    if (!name_is_valid(name) || plain.len > TT_SEAL_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a value or name is too long to be encrypted");
    }
    uint8_t *out = (uint8_t *)tt_buf_reserve(ret_sealed, plain.len + TT_SEAL_OVERHEAD);
    TT_ASSERT(out != NULL);
    tt_random_bytes(data_key, sizeof data_key);
    tt_random_bytes(out + DATA_NONCE_AT, NONCE_SIZE);
    struct gcm op = {.cipher = ring->cipher,
                     .key = data_key,
                     .nonce = out + DATA_NONCE_AT,
                     .head = magic_text(),
                     .name = name,
                     .in = plain,
                     .out = out + DATA_AT};
    bool ok = wrap(ring, name, data_key, out) && gcm_seal(&op, out + DATA_AT + plain.len);
    OPENSSL_cleanse(data_key, sizeof data_key);
    if (!ok) {
        return TT_FAIL_SSL(err, TT_EINTERNAL, "encrypt a value");
    }
    ret_sealed->len += plain.len + TT_SEAL_OVERHEAD;
    return 0;
}

int tt_unseal(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str sealed,
              struct tt_secret **ret_plain, struct tt_err *err)
{
    uint8_t data_key[TT_SEAL_KEY_SIZE];
    int r = unwrap(ring, name, sealed, data_key, err);
    if (r != 0) {
        return r;
    }
    size_t size = sealed.len - TT_SEAL_OVERHEAD;
    uint8_t *out = NULL;
    struct tt_secret *plain = tt_secret_new_uninit(size, &out);
    const uint8_t *in = (const uint8_t *)sealed.ptr;
    struct gcm op = {.cipher = ring->cipher,
                     .key = data_key,
                     .nonce = in + DATA_NONCE_AT,
                     .head = magic_text(),
                     .name = name,
                     .in = tt_str(sealed.ptr + DATA_AT, size),
                     .out = out};
    bool ok = gcm_open(&op, in + DATA_AT + size);
    OPENSSL_cleanse(data_key, sizeof data_key);
    if (!ok) {
        tt_secret_free(plain);
        return TT_FAIL(err, TT_ECORRUPT, "cannot decrypt an encrypted value");
    }
    *ret_plain = plain;
    return 0;
}

int tt_seal_rewrap(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str sealed,
                   struct tt_buf *ret_sealed, struct tt_err *err)
{
    uint8_t data_key[TT_SEAL_KEY_SIZE];
    tt_buf_init(ret_sealed, TT_SEAL_SIZE_MAX + TT_SEAL_OVERHEAD);
    int r = unwrap(ring, name, sealed, data_key, err);
    if (r != 0) {
        return r;
    }
    uint8_t *out = (uint8_t *)tt_buf_reserve(ret_sealed, sealed.len);
    TT_ASSERT(out != NULL);
    memcpy(out, sealed.ptr, sealed.len);
    bool ok = wrap(ring, name, data_key, out);
    OPENSSL_cleanse(data_key, sizeof data_key);
    if (!ok) {
        return TT_FAIL_SSL(err, TT_EINTERNAL, "rewrap a value");
    }
    ret_sealed->len += sealed.len;
    return 0;
}
