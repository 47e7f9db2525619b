/* Verifies requests signed with an access key, using AWS Signature Version 4.
 *
 * The signature covers the sender's key, the time, the service, the listed headers and the whole
 * body. Source: AWS, "Create a signed AWS API request".
 *
 * Ownership: views borrow from the request.
 * Thread: any, but a hasher belongs to one thread.
 * Errors: TT_EUNAUTHORIZED describes the problem and never includes a secret. */
#ifndef API_AUTH_SIGNATURE_H
#define API_AUTH_SIGNATURE_H

#include "lib/http/server.h"

enum { TT_SIGNATURE_SKEW_S = 300 }; /* maximum difference from the server's clock */

/* A key that is derived from a secret access key and signs for one date, region and service. */
struct tt_signature_key {
    uint8_t bytes[32];
};

/* The SHA-256 and HMAC contexts. Creating them costs more than verifying a small request. */
struct tt_signature_hasher;
struct tt_signature_hasher *tt_signature_hasher_new(void);
/* Frees the hasher, which may be NULL, and wipes the last key that it used. */
void tt_signature_hasher_free(struct tt_signature_hasher *hasher);

/* A parsed Authorization header. */
struct tt_signature {
    struct tt_str key_id;  /* access key ID */
    struct tt_str scope;   /* "20260102/us-east-1/states/aws4_request" */
    struct tt_str headers; /* names of the signed headers, separated by ';' */
    struct tt_str digest;  /* in hexadecimal */
};

/* Parses an Authorization header. Rejects a scheme other than AWS4-HMAC-SHA256, unknown or missing
 * fields, and a scope for a service other than states or events. */
int tt_signature_parse(struct tt_str authorization, struct tt_signature *ret_signature,
                       struct tt_err *err) TT_MUST_USE;
/* Derives the signing key for the signature's scope. The caller must wipe it after use. Fails
 * unless `secret` has 1 to 256 bytes. */
int tt_signature_derive_key(struct tt_signature_hasher *hasher,
                            const struct tt_signature *signature, struct tt_str secret,
                            struct tt_signature_key *ret_key, struct tt_err *err) TT_MUST_USE;
/* Verifies that the request has an AWS Signature Version 4 made with `key` within
 * TT_SIGNATURE_SKEW_S of `wall_ms` (Unix time). It must be a POST to "/" without a query, with the
 * host, x-amz-date and x-amz-target headers signed. The HTTP server must have `keeps_headers` set.
 * Returns TT_ENOTFOUND if the signature does not match, and TT_EUNAUTHORIZED for other failures. */
int tt_signature_check(struct tt_signature_hasher *hasher, const struct tt_signature *signature,
                       const struct tt_http_request *request, const struct tt_signature_key *key,
                       uint64_t wall_ms, struct tt_err *err) TT_MUST_USE;
/* Returns the value of the request header `name` (lower case), or TT_STR_NONE unless it occurs
 * exactly once. Finds headers only if the HTTP server has `keeps_headers` set, except for "host",
 * which always yields the request's authority. */
struct tt_str tt_signature_header(const struct tt_http_request *request, struct tt_str name);

#endif
