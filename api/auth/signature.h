/* Requests signed with an access key, as clients of Amazon's services do it: Signature Version 4.
 *
 * What is signed covers the sender's key, the time, the service asked, the named headers and the
 * whole body. Source: AWS, "Create a signed AWS API request".
 * Ownership: views borrow from the request. Thread: any. Errors: TT_EUNAUTHORIZED says what is
 * wrong, never a secret. */
#ifndef API_AUTH_SIGNATURE_H
#define API_AUTH_SIGNATURE_H

#include "lib/http/server.h"

enum { TT_SIGNATURE_SKEW_S = 300 }; /* older and younger requests do not count */

/* What an Authorization header says. */
struct tt_signature {
    struct tt_str key_id;  /* whose secret signed it */
    struct tt_str scope;   /* "20260102/us-east-1/states/aws4_request" */
    struct tt_str headers; /* names of what is signed, with ';' between them */
    struct tt_str digest;  /* in hexadecimal */
};
int tt_signature_parse(struct tt_str authorization, struct tt_signature *ret_signature,
                       struct tt_err *err) TT_MUST_USE;
/* Did this secret sign the request, not long ago? Host, time and what is asked for must be signed.
 * The request's server keeps headers. TT_ENOTFOUND: another secret did. */
int tt_signature_check(const struct tt_signature *signature, const struct tt_http_request *request,
                       struct tt_str secret, uint64_t wall_ms, struct tt_err *err) TT_MUST_USE;
/* A header that came exactly once; TT_STR_NONE: otherwise. name: lower case. */
struct tt_str tt_signature_header(const struct tt_http_request *request, struct tt_str name);

#endif
