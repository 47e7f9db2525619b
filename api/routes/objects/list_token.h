/* Encodes and decodes a list's continue token: the list's revision, the next key, and the remaining
 * count, which only the first page can compute cheaply.
 *
 * The token is opaque to clients but untrusted: its key is relative to the list's prefix, so it
 * cannot point outside the list's range.
 *
 * Ownership: results live in the arena.
 * Thread: any.
 * Errors: TT_EBADREQUEST, with the message of Kubernetes. */
#ifndef API_ROUTES_OBJECTS_LIST_TOKEN_H
#define API_ROUTES_OBJECTS_LIST_TOKEN_H

#include "base/mem.h"
#include "base/str.h"

struct api_list_token {
    uint64_t revision;  /* 0 for the newest (an inconsistent continuation) */
    uint64_t remaining; /* objects from `key` on; 0 if unknown */
    struct tt_str key;  /* full key of the next object */
};
/* Encodes `token` as the opaque continue token of a paginated list. token->key must start with
 * `prefix`, the key prefix of the list's range, which the text omits. */
int api_list_token_encode(struct tt_arena *arena, const struct api_list_token *token,
                          struct tt_str prefix, struct tt_str *ret_text,
                          struct tt_err *err) TT_MUST_USE;
/* Decodes a client's continue token into *ret_token. `prefix` is the key prefix of the list's
 * range. The decoded key always starts with it. Returns TT_EBADREQUEST if the token is malformed; a
 * token from another list is not detected. */
int api_list_token_decode(struct tt_arena *arena, struct tt_str text, struct tt_str prefix,
                          struct api_list_token *ret_token, struct tt_err *err) TT_MUST_USE;

#endif
