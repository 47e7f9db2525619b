/* struct tt_str is a borrowed view of bytes, the standard way to pass strings between functions.
 *
 * Ownership: a view owns nothing, and the bytes must outlive it. It is not NUL-terminated unless
 * documented.
 * Thread: any.
 * Errors: false or a negative index, as documented per function. */
#ifndef BASE_STR_H
#define BASE_STR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/err.h"

struct tt_str {
    const char *ptr; /* may be NULL when len is 0 */
    size_t len;      /* bytes */
};

#define TT_STR(literal) ((struct tt_str){(literal), sizeof(literal) - 1})
#define TT_STR_NONE     ((struct tt_str){NULL, 0})
#define TT_STR_ARG(s)   (int)(s).len, (s).ptr /* for "%.*s" */

static inline struct tt_str tt_str(const char *ptr, size_t len)
{
    return (struct tt_str){ptr, len};
}
static inline struct tt_str tt_str_c(const char *c_string)
{
    return (struct tt_str){c_string, c_string ? strlen(c_string) : 0};
}
static inline bool tt_str_eq(struct tt_str a, struct tt_str b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}
static inline bool tt_str_eq_c(struct tt_str a, const char *b)
{
    return tt_str_eq(a, tt_str_c(b));
}
/* Bytewise, shorter first: the store's key order. */
int tt_str_cmp(struct tt_str a, struct tt_str b);
bool tt_str_eq_nocase(struct tt_str a, struct tt_str b); /* ASCII */
bool tt_str_starts(struct tt_str s, struct tt_str prefix);
bool tt_str_ends(struct tt_str s, struct tt_str suffix);
struct tt_str tt_str_skip(struct tt_str s, size_t count); /* count is clamped */
struct tt_str tt_str_head(struct tt_str s, size_t count); /* count is clamped */
struct tt_str tt_str_trim(struct tt_str s);     /* strips ASCII whitespace from both ends */
ptrdiff_t tt_str_find(struct tt_str s, char c); /* index or -1 */
ptrdiff_t tt_str_find_str(struct tt_str s, struct tt_str needle);
/* Splits *s at the first `sep`: *ret_part receives the text before it and *s the text after it.
 * Without a `sep`, *ret_part receives all of *s and *s becomes TT_STR_NONE. Returns false only if
 * *s was TT_STR_NONE (a NULL ptr), so "a," yields "a" and "" and then stops. */
bool tt_str_cut(struct tt_str *s, char sep, struct tt_str *ret_part);
/* Parse all of `s` as a decimal number. Return false and leave *ret unchanged if it is malformed or
 * out of range. */
bool tt_str_to_u64(struct tt_str s, uint64_t *ret);
bool tt_str_to_i64(struct tt_str s, int64_t *ret);
enum { TT_U64_DIGITS_MAX = 20 };
/* Writes `value` in decimal, without a NUL, and returns the number of digits. */
size_t tt_u64_digits(uint64_t value, char out[TT_U64_DIGITS_MAX]);
char *tt_str_xdup(struct tt_str s);    /* NUL-terminated copy; free with tt_free */
uint64_t tt_str_hash(struct tt_str s); /* not stable across versions: never persist it */

/* Text codecs. Decoders return the number of bytes, or -1 if the input is invalid or out_size is
 * too small. */
size_t tt_hex_encode(const void *bytes, size_t size, char *out); /* writes 2*size chars + NUL */
ptrdiff_t tt_hex_decode(struct tt_str text, void *out, size_t out_size);
size_t tt_base64_encoded_size(size_t size); /* with padding, without NUL */
/* Writes tt_base64_encoded_size chars + NUL. */
size_t tt_base64_encode(const void *bytes, size_t size, char *out);
/* Standard alphabet, strict padding. */
ptrdiff_t tt_base64_decode(struct tt_str text, void *out, size_t out_size);
/* Encode and decode unpadded base64url (RFC 4648, section 5). The encoder's `out` must be large
 * enough for padded output. */
size_t tt_base64url_encode(const void *bytes, size_t size, char *out);
ptrdiff_t tt_base64url_decode(struct tt_str text, void *out, size_t out_size);
bool tt_utf8_valid(struct tt_str s);
/* Returns the number of UTF-8 characters in `s`. */
size_t tt_utf8_count(struct tt_str s);
/* Returns the length (1 to 4 bytes) of the UTF-8 sequence at the start of `s`, or 0 if it is
 * invalid. */
size_t tt_utf8_sequence(struct tt_str s);
/* Truncates valid UTF-8 to at most `size` bytes without splitting a character. */
struct tt_str tt_utf8_head(struct tt_str s, size_t size);

#endif
