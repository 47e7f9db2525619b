/* The built-in signers of CertificateSigningRequests (ADR 0449).
 *
 * Ownership: the certificate is added to the object's document.
 * Thread: the worker's.
 * Errors: TT_EFORBIDDEN if the approver may not have the requested identity. */
#ifndef API_ROUTES_AUTH_CSR_H
#define API_ROUTES_AUTH_CSR_H

#include "api/admission/object.h"
#include "api/serve/request.h"

/* Sets status.certificate, or the condition Failed if the request is invalid, if the update from
 * `old` to `object` approves a request for a built-in signer. Ignores other updates. The approver
 * must be allowed to impersonate the user and groups (kube-apiserver-client), or be a cluster
 * administrator (kubelet-serving). Issues no certificate in a dry run. Returns TT_EUNAVAILABLE if
 * this server has no CA key. */
int api_csr_sign(struct api_request *rq, struct tt_admission *admission, struct tt_object *object,
                 const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

#endif
