/* Signs certificates with this server's CA, for the routes that issue them.
 *
 * Ownership: each worker owns a CA, because a CA is not thread-safe. Text is in rq->arena.
 * Thread: the worker's.
 * Errors: TT_EUNAVAILABLE if this server has no CA key. */
#ifndef API_ROUTES_AUTH_SIGNER_H
#define API_ROUTES_AUTH_SIGNER_H

#include "api/serve/request.h"
#include "lib/tls/pki.h"

/* Returns the signing CA, borrowed until the next call, or NULL if this server does not sign
 * certificates. Loads it again if its key file was replaced, and keeps the previous CA if that
 * fails. */
struct tt_pki_ca *api_signer(const struct api_request *rq);
/* Sets `err` to report that api_signer returned NULL, and returns its code. */
int api_no_signer(struct tt_err *err);
/* Issues a certificate for the CSR with the identity `subject`, and sets *ret_pem to it. Records
 * the revision of `version` in it, so that any later revocation applies. A server's certificate
 * also gets the names and address of the "kubernetes" Service. An agent's gets the owner of its
 * name, unless `subject` has one. Does not authorize the request. The caller must check that
 * api_signer is not NULL. */
int api_sign(struct api_request *rq, struct tt_version *version, struct tt_str csr,
             const struct tt_pki_subject *subject, struct tt_str *ret_pem,
             struct tt_err *err) TT_MUST_USE;
/* Builds the CA bundle: the signing CA first, then the others currently in the file, so that a
 * client that renews during a CA rotation trusts both. The caller must check api_signer first, and
 * releases *ret_pem. */
int api_ca_bundle(const struct api_request *rq, struct tt_buf *ret_pem,
                  struct tt_err *err) TT_MUST_USE;

#endif
