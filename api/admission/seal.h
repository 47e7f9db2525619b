/* Admission's interface to encryption at rest ("sealing"). It is a small vtable, so that the
 * composition root selects the implementation (a key ring or a test double) with one call.
 *
 * Ownership: the holder keeps the vtable alive. Inputs are borrowed, and results are appended to
 * the caller's buffer.
 * Thread: any, concurrently.
 * Errors: seal returns TT_EUNAVAILABLE without a key. unseal returns TT_ECORRUPT if the bytes were
 * not encrypted with this key and object name. */
#ifndef API_ADMISSION_SEAL_H
#define API_ADMISSION_SEAL_H

#include "store/version.h"

enum { TT_SEAL_KEY_ID_SIZE = 64 };
struct tt_sealer {
    /* Encrypts `plain`, appends the ciphertext to `sealed` and writes the ID of the encryption key
     * to `ret_key_id`. `aad` is the object's store key, so a value that is moved to another key
     * cannot be decrypted. */
    int (*seal)(const struct tt_sealer *sealer, struct tt_str aad, struct tt_str plain,
                struct tt_buf *sealed, char ret_key_id[TT_SEAL_KEY_ID_SIZE],
                struct tt_err *err) TT_MUST_USE;
    /* Decrypts `value` and appends it to `plain`. Returns TT_ECORRUPT if `aad` differs. */
    int (*unseal)(const struct tt_sealer *sealer, struct tt_str aad, const struct tt_value *value,
                  struct tt_buf *plain, struct tt_err *err) TT_MUST_USE;
    void *ctx; /* the key ring or a test double */
};

struct tt_seal_ring;
/* Initializes *ret_sealer to encrypt and decrypt stored values with the keys of `ring`
 * (lib/tls/seal.h). Borrows the ring, which must already be set up and must outlive the sealer. */
void tt_sealer_from_ring(struct tt_sealer *ret_sealer, struct tt_seal_ring *ring);

/* Returns the JSON text of a stored object: the item's own bytes, or a decrypted copy in the arena,
 * which is then marked as holding a secret. If `sealer` is NULL, encrypted values fail with
 * TT_EUNAVAILABLE. */
int tt_item_text(const struct tt_item *item, const struct tt_sealer *sealer, struct tt_arena *arena,
                 struct tt_str *ret_text, struct tt_err *err) TT_MUST_USE;
/* Replaces the JSON `value` that is about to be stored under `key` with its ciphertext, if its kind
 * is encrypted at rest (tt_kind_is_sealed). The ciphertext is allocated in the arena, which is
 * marked as holding a secret. Leaves other values, and Deliveries without secrets, unchanged.
 * Returns TT_EUNAVAILABLE if encryption is needed and `sealer` is NULL. */
int tt_value_seal(const struct tt_sealer *sealer, struct tt_arena *arena, struct tt_str key,
                  struct tt_value *value, struct tt_err *err) TT_MUST_USE;
struct tt_kind;
/* Reports whether objects of the kind may be encrypted at rest: true for Secret, Stack,
 * StackRevision, TerraformStateRevision and Delivery. The result for Delivery is always true,
 * although a Delivery without secrets is stored as plain text. */
bool tt_kind_is_sealed(const struct tt_kind *kind);

#endif
