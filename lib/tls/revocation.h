/* What is revoked: one certificate by its serial, or an identity: every certificate of it that was
 * issued before the revocation, so that a renewal shortly before does not save its holder.
 *
 * "Before" does not rest on clocks. A certificate that was issued with the cluster's knowledge
 * carries the store's revision of that moment (tt_peer_identity.issued_revision), and a revocation
 * is a row with its own revision. A recovery or a restore begins a new store, and so does a cluster
 * that is made anew: both sides name theirs. A certificate that carries none (the authority's key
 * alone made it) shows nothing about its order: once its identity is revoked it never counts.
 * docs/adr/0055. Ownership: plain structs; texts are borrowed. Thread: any. Errors: TT_EBADREQUEST.
 */
#ifndef LIB_TLS_REVOCATION_H
#define LIB_TLS_REVOCATION_H

#include "base/buf.h"
#include "lib/tls/identity.h"

enum {
    TT_REVOCATION_ID_SIZE = 144,   /* "server." and a name, or a serial; with the NUL */
    TT_REVOCATION_TEXT_SIZE = 360, /* of a row's value, with the NUL */
    /* A store's id is "<half of the cluster's id>-<half of the uid of kube-system>": of each UUID
     * 64 bits, nearly all of them random. A recovery or a restore changes the first half only. */
    TT_STORE_ID_HALF = 18,
};

struct tt_revocation {
    struct tt_str id;  /* a serial in lower-case hex, or "<role>.<name>": a serial has no '.' */
    uint64_t revision; /* of its row; counts for identities */
    struct tt_str store_id; /* whose revision that is; "": the present store's */
};

/* "<role>.<name>" of an identity. */
void tt_revocation_id(enum tt_role role, const char *name, char out[TT_REVOCATION_ID_SIZE]);
/* From what an operator writes: spiffe://<cluster>/<role>/<name> of this very cluster, or
 * <role>/<name>. */
int tt_revocation_id_parse(struct tt_str text, const char *cluster, char out[TT_REVOCATION_ID_SIZE],
                           struct tt_err *err) TT_MUST_USE;
bool tt_revocation_is_identity(struct tt_str id);
/* Does it hold for this certificate? store_id: whose revisions count now; "": the list of
 * revocations may be of a store that was restored since (agents), and they name theirs. */
bool tt_revocation_covers(const struct tt_revocation *revocation, const char *store_id,
                          const struct tt_peer_identity *identity);

/* A row's value: "<wall_ms> <actor> <store id>"; when and by whom are for people. */
void tt_revocation_format(uint64_t wall_ms, struct tt_str actor, const char *store_id,
                          char out[TT_REVOCATION_TEXT_SIZE]);
/* The revocation that a row is. Borrows from both texts. */
struct tt_revocation tt_revocation_read(struct tt_str id, uint64_t revision, struct tt_str text);

#endif
