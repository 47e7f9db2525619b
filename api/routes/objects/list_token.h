/* The continue token of a list: the revision the list is read at, the key it goes on from, and how
 * much is left, which only the first page can count at little cost.
 *
 * Opaque to clients, but not trusted: a token that does not lead into the range of its own list is
 * refused. Ownership: in the arena. Thread: any. Errors: TT_EBADREQUEST, worded as Kubernetes does.
 */
#ifndef API_ROUTES_OBJECTS_LIST_TOKEN_H
#define API_ROUTES_OBJECTS_LIST_TOKEN_H

#include "base/mem.h"
#include "base/str.h"

struct api_list_token {
    uint64_t revision;  /* 0: whatever is newest (an inconsistent continuation) */
    uint64_t remaining; /* objects from `key` on; 0: not known */
    struct tt_str key;  /* the first key of the rest; absolute */
};
/* prefix: of the list's range; the token holds only what is behind it. */
int api_list_token_encode(struct tt_arena *arena, const struct api_list_token *token,
                          struct tt_str prefix, struct tt_str *ret_text,
                          struct tt_err *err) TT_MUST_USE;
int api_list_token_decode(struct tt_arena *arena, struct tt_str text, struct tt_str prefix,
                          struct api_list_token *ret_token, struct tt_err *err) TT_MUST_USE;

#endif
