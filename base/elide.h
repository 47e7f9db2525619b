/* Shortens a message by replacing its middle with " ... [N bytes omitted] ... ". The start of a
 * message names the subject, and its end holds the root cause or the advice, so both are kept.
 *
 * Ownership: results are in the caller's buffer or arena.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_ELIDE_H
#define BASE_ELIDE_H

#include <stdarg.h>

#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"

/* The size of the longest message, with its NUL. Kubernetes has the same limit for a condition. */
enum { TT_MESSAGE_SIZE = 32 << 10 };

/* Copies `text` to `out`, elided to fit and NUL-terminated, and returns the length. `out_size` must
 * be positive; if it is below 96, the text is truncated without a marker instead. */
size_t tt_elide(struct tt_str text, char *out, size_t out_size);
/* Returns a NUL-terminated copy of `text` in `arena`, elided to less than `size` bytes if
 * necessary. Returns "" if `arena` is full. */
struct tt_str tt_elide_copy(struct tt_arena *arena, struct tt_str text, size_t size);
/* Formats a message into `arena`, NUL-terminated and elided to less than `size` bytes if necessary.
 * Returns "" if `arena` is full or the message exceeds 64 MiB. */
struct tt_str tt_elide_vprintf(struct tt_arena *arena, size_t size, const char *fmt, va_list args)
    TT_PRINTF(3, 0);

/* Returns all messages of `err`, which must not be NULL, joined as "outer: inner: cause" without
 * eliding the result. The caller frees it with tt_free. */
char *tt_err_text(const struct tt_err *err);

#endif
