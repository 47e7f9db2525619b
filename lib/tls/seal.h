/* Encryption at rest. Secret values are sealed (encrypted and authenticated) before they are
 * proposed, so the log, snapshots and backups contain only ciphertext.
 *
 * Each value is encrypted by AES-256-GCM with its own data key, which is wrapped (AES-256-GCM) by a
 * root key from the key ring. Associated data binds the value to its name (the store key), and the
 * wrapped key to the name and the root key ID, so a value cannot be moved to another name.
 * A root key has 32 bytes and comes from a key file or from a passphrase, through scrypt with a
 * salt file. Its ID is derived from the key. A key file has mode 0600 and one key per line, as 64
 * hex digits; the first key is active. All servers of a cluster need the same root keys.
 * To rotate, add and activate a new root key, rewrap every value (only the wrapped key changes)
 * and retire the old key. Nonces are random, so rotate before 2^32 encryptions.
 *
 * Ownership: documented per function.
 * Thread: any for a ring, once it is set up; a secret's owner decides for the secret.
 * Errors: TT_ECORRUPT if a value cannot be decrypted; TT_EUNAVAILABLE if its root key is not in the
 * ring (another server may have it). Messages never contain keys, plaintext or input bytes. */
#ifndef LIB_TLS_SEAL_H
#define LIB_TLS_SEAL_H

#include "base/buf.h"
#include "base/mem.h"

enum {
    TT_SEAL_OVERHEAD = 104,     /* bytes added to the plaintext */
    TT_SEAL_SIZE_MAX = 2 << 20, /* plaintext bytes */
    TT_SEAL_KEY_SIZE = 32,
    TT_SEAL_NAME_SIZE_MAX = 4096,
    TT_SEAL_RING_KEYS_MAX = 32
};

/* A secret in memory. It is kept out of core dumps and swap where the system allows, is wiped when
 * freed, and cannot be passed to a format function. */
struct tt_secret;
/* Creates a secret from a copy of `bytes`. The caller frees it with tt_secret_free. */
struct tt_secret *tt_secret_new(struct tt_str bytes);
/* Copies `bytes` into a new secret and wipes the source, but does not free it. Use it for text read
 * from a file or a terminal. */
struct tt_secret *tt_secret_take(char *bytes, size_t size);
void tt_secret_free(struct tt_secret *secret);
TT_DEFINE_AUTO(tt_secret)
/* Returns the secret's bytes, borrowed; this is the only accessor. Never log the bytes or copy them
 * into an error. */
struct tt_str tt_secret_reveal(const struct tt_secret *secret);
/* Reports whether two secrets are equal, comparing in constant time if their lengths are equal. */
bool tt_secret_equal(const struct tt_secret *a, const struct tt_secret *b);

struct tt_seal_ring;
struct tt_seal_ring *tt_seal_ring_new(void);
void tt_seal_ring_free(struct tt_seal_ring *ring);
TT_DEFINE_AUTO(tt_seal_ring)
/* Adds the root keys of a key file and makes the first one the active key, which is used for
 * encryption. Adding the same key twice is allowed; too many keys are TT_EINVALID. Returns
 * TT_EFORBIDDEN if the file grants any permission to its group or to others. */
int tt_seal_ring_add_file(struct tt_seal_ring *ring, const char *path,
                          struct tt_err *err) TT_MUST_USE;
/* Derives a root key from a passphrase, adds it and makes it active. Blocks for about 0.1 s.
 * Returns TT_EINVALID if the passphrase is shorter than 12 bytes. The salt file must exist and be
 * identical on every server, because a different salt yields a different key. */
int tt_seal_ring_add_passphrase(struct tt_seal_ring *ring, const struct tt_secret *passphrase,
                                const char *salt_path, struct tt_err *err) TT_MUST_USE;
/* Creates a file with a random root key for encryption at rest. Returns TT_EEXISTS if it exists. */
int tt_seal_root_create(const char *path, struct tt_err *err) TT_MUST_USE;
/* Creates a file with a random salt for deriving a root key from a passphrase. Returns TT_EEXISTS
 * if it exists. */
int tt_seal_salt_create(const char *path, struct tt_err *err) TT_MUST_USE;
/* Returns the ID of the active root key, or 0 if the ring has no key yet. */
uint64_t tt_seal_ring_active_id(const struct tt_seal_ring *ring);
bool tt_seal_ring_has(const struct tt_seal_ring *ring, uint64_t key_id);

/* The steps of a rotation, in order. Each is idempotent. */
enum tt_seal_step {
    TT_SEAL_ADD,      /* accept values that are encrypted with the key */
    TT_SEAL_ACTIVATE, /* encrypt with the key, which must have been added */
    /* Move all other keys from the key file to files named PATH.ID; the key must be active. They
     * stay in memory, because the store's history still has values that need them. */
    TT_SEAL_RETIRE
};
struct tt_seal_rotation {
    enum tt_seal_step step;
    struct tt_str key; /* the new root key, as 64 hex digits */
    const char *path;  /* the ring's key file; created if it is missing */
    uint64_t now_ms;   /* monotonic */
};
/* Loads the keys in the file rotation->path, performs one step and writes the file, blocking on the
 * disk. Activation and retirement take effect only after the write; an added key stays in the ring
 * even if the write fails. Returns TT_ECONFLICT if an earlier step is missing. */
int tt_seal_ring_rotate(struct tt_seal_ring *ring, const struct tt_seal_rotation *rotation,
                        struct tt_err *err) TT_MUST_USE;
struct tt_seal_ring_status {
    uint64_t ids[TT_SEAL_RING_KEYS_MAX]; /* the keys that are not retired; the first is active */
    size_t count;
    uint64_t activated_ms; /* monotonic time of the last TT_SEAL_ACTIVATE; 0: none */
};
void tt_seal_ring_status(struct tt_seal_ring *ring, struct tt_seal_ring_status *ret_status);
/* Returns the ring's keys that are not retired, the active one first, in the format of a key file.
 * The caller frees the secret. */
struct tt_secret *tt_seal_ring_export(struct tt_seal_ring *ring);

/* Encrypts `plain` under the active root key and binds it to the non-empty `name`, which tt_unseal
 * must be given too. Initialises `ret_sealed`, which the caller releases. Returns TT_EUNAVAILABLE
 * if the ring has no key, and TT_ETOOLARGE if `plain` or `name` is too long or `name` is empty. */
int tt_seal(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str plain,
            struct tt_buf *ret_sealed, struct tt_err *err) TT_MUST_USE;
int tt_unseal(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str sealed,
              struct tt_secret **ret_plain, struct tt_err *err) TT_MUST_USE;
/* Supports key rotation: copies the encrypted value `sealed` to `ret_sealed`, with its data key
 * re-encrypted under the active root key. The ciphertext is unchanged. `name` is the name that the
 * value is bound to, and the ring must still hold its old root key. Initialises `ret_sealed`, which
 * the caller releases. */
int tt_seal_rewrap(const struct tt_seal_ring *ring, struct tt_str name, struct tt_str sealed,
                   struct tt_buf *ret_sealed, struct tt_err *err) TT_MUST_USE;
/* Reads the ID of the root key that is needed to decrypt `sealed`. Returns false if its size or
 * header is not that of an encrypted value. Does not authenticate the value. */
bool tt_seal_key_id(struct tt_str sealed, uint64_t *ret_key_id);

/* Makes the process non-dumpable, disables core files, sets up OpenSSL's secure memory and routes
 * its other allocations to base/mem.h. Call it before reading any secret and before any other
 * OpenSSL call. Idempotent. */
int tt_process_harden(struct tt_err *err) TT_MUST_USE;

#endif
