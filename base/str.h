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
/* Compares bytewise, with a prefix sorting first, which is the store's key order. Returns a
 * negative, zero or positive value. */
int tt_str_cmp(struct tt_str a, struct tt_str b);
/* Reports whether the strings are equal, ignoring ASCII case. */
bool tt_str_eq_nocase(struct tt_str a, struct tt_str b);
bool tt_str_starts(struct tt_str s, struct tt_str prefix);
bool tt_str_ends(struct tt_str s, struct tt_str suffix);
/* Returns `s` without its first `count` bytes. `count` is clamped to the length. */
struct tt_str tt_str_skip(struct tt_str s, size_t count);
/* Returns the first `count` bytes of `s`. `count` is clamped to the length. */
struct tt_str tt_str_head(struct tt_str s, size_t count);
/* Returns `s` without leading and trailing ASCII whitespace. */
struct tt_str tt_str_trim(struct tt_str s);
/* Removes the next whitespace-separated word from *text and returns it. Returns "" at the end. */
struct tt_str tt_str_next_word(struct tt_str *text);
/* Returns the index of the first `c` in `s`, or -1 if there is none. */
ptrdiff_t tt_str_find(struct tt_str s, char c);
ptrdiff_t tt_str_find_str(struct tt_str s, struct tt_str needle);
/* Splits *s at the first `sep`: *ret_part receives the text before it and *s the text after it.
 * Without a `sep`, *ret_part receives all of *s and *s becomes TT_STR_NONE. Returns false only if
 * *s was TT_STR_NONE (a NULL ptr), so "a," yields "a" and "" and then stops. */
bool tt_str_cut(struct tt_str *s, char sep, struct tt_str *ret_part);
/* Parses all of `s` as decimal digits, without a sign or spaces, into *ret. Returns false and
 * leaves *ret unchanged if `s` is empty, malformed or out of range. */
bool tt_str_to_u64(struct tt_str s, uint64_t *ret);
/* Parses all of `s` as decimal digits with an optional '-' (not '+') into *ret. Returns false and
 * leaves *ret unchanged if `s` is empty, malformed or out of range. */
bool tt_str_to_i64(struct tt_str s, int64_t *ret);
enum { TT_U64_DIGITS_MAX = 20 };
/* Writes `value` in decimal, without a NUL, and returns the number of digits. */
size_t tt_u64_digits(uint64_t value, char out[TT_U64_DIGITS_MAX]);
/* Returns a NUL-terminated copy, which the caller frees with tt_free. */
char *tt_str_xdup(struct tt_str s);
/* Returns an unkeyed hash of `s`. The hash is not stable across versions, so never persist it. For
 * keys that an attacker may choose, use tt_keyed_hash (base/siphash.h). */
uint64_t tt_str_hash(struct tt_str s);

/* Text codecs. Decoders return the number of bytes, or -1 if the input is invalid or out_size is
 * too small. */
/* Encodes `bytes` into `out` as 2 * `size` lower-case hex digits and a NUL. Returns the number of
 * digits. */
size_t tt_hex_encode(const void *bytes, size_t size, char *out);
ptrdiff_t tt_hex_decode(struct tt_str text, void *out, size_t out_size);
/* Returns the base64 length of `size` bytes, including the padding but not the NUL. */
size_t tt_base64_encoded_size(size_t size);
/* Encodes `bytes` as padded, NUL-terminated base64 into `out`, which needs
 * tt_base64_encoded_size(size) + 1 bytes. Returns the length without the NUL. */
size_t tt_base64_encode(const void *bytes, size_t size, char *out);
/* Decodes base64 with the standard alphabet and strict padding into `out`. Returns the number of
 * bytes, or -1 if `text` is malformed or `out_size` is too small. */
ptrdiff_t tt_base64_decode(struct tt_str text, void *out, size_t out_size);
/* Encodes `bytes` as unpadded, NUL-terminated base64url (RFC 4648, section 5) into `out`, which
 * needs tt_base64_encoded_size(size) + 1 bytes. Returns the length without the NUL. */
size_t tt_base64url_encode(const void *bytes, size_t size, char *out);
/* Decodes unpadded base64url into `out`. Returns the number of bytes, or -1 if `text` is malformed
 * or padded, or if `out_size` is too small. */
ptrdiff_t tt_base64url_decode(struct tt_str text, void *out, size_t out_size);
bool tt_utf8_valid(struct tt_str s);
/* Returns the number of code points in `s`. Assumes valid UTF-8 and does not check it. */
size_t tt_utf8_count(struct tt_str s);
/* Returns the length (1 to 4 bytes) of the UTF-8 sequence at the start of `s`, or 0 if `s` is empty
 * or the sequence is invalid or incomplete. */
size_t tt_utf8_sequence(struct tt_str s);
/* Truncates valid UTF-8 to at most `size` bytes without splitting a character. */
struct tt_str tt_utf8_head(struct tt_str s, size_t size);

#endif
