/* A growable byte buffer with a mandatory size limit.
 *
 * Ownership: the buffer owns its bytes until tt_buf_fini or tt_buf_take.
 * Thread: one at a time.
 * Errors: an append beyond the limit sets `failed` and drops the bytes; check tt_buf_ok once at the
 * end. */
#ifndef BASE_BUF_H
#define BASE_BUF_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

struct tt_buf {
    char *ptr;       /* NULL until the first append, then NUL-terminated */
    size_t len;      /* bytes in use */
    size_t cap;      /* bytes allocated, excluding the NUL */
    size_t size_max; /* upper limit of len */
    bool failed;     /* sticky: an append did not fit */
};

void tt_buf_init(struct tt_buf *buf, size_t size_max);
void tt_buf_fini(struct tt_buf *buf); /* accepts NULL and zeroed structs */
/* Empties the buffer and clears `failed`, but keeps the memory. */
void tt_buf_reset(struct tt_buf *buf);
void tt_buf_append(struct tt_buf *buf, const void *bytes, size_t size);
void tt_buf_str(struct tt_buf *buf, struct tt_str s);
void tt_buf_c(struct tt_buf *buf, const char *c_string);
/* Appends one character. Inlined because most text is written character by character. */
static inline void tt_buf_char(struct tt_buf *buf, char c)
{
    if (!buf->failed && buf->len < buf->cap) {
        buf->ptr[buf->len++] = c;
        buf->ptr[buf->len] = '\0';
    } else {
        tt_buf_append(buf, &c, 1);
    }
}
/* Appends `value` in decimal. */
void tt_buf_u64(struct tt_buf *buf, uint64_t value);
void tt_buf_printf(struct tt_buf *buf, const char *fmt, ...) TT_PRINTF(2, 3);
void tt_buf_vprintf(struct tt_buf *buf, const char *fmt, va_list args) TT_PRINTF(2, 0);
/* Reserves at least `size` more bytes and returns where to write them. The caller adds the number
 * of bytes written to `len` and, if it needs one, writes the final NUL. Returns NULL and sets
 * `failed` if they exceed the limit or the buffer has already failed. */
char *tt_buf_reserve(struct tt_buf *buf, size_t size);
/* Removes the first `size` bytes and moves the rest to the front. `size` must not exceed `len`. */
void tt_buf_consume(struct tt_buf *buf, size_t size);
/* Empties the buffer, clears `failed` and returns its bytes (never NULL), which the caller frees
 * with tt_free. Stores their length in *ret_size unless `ret_size` is NULL. */
char *tt_buf_take(struct tt_buf *buf, size_t *ret_size);
static inline bool tt_buf_ok(const struct tt_buf *buf)
{
    return !buf->failed;
}
static inline struct tt_str tt_buf_view(const struct tt_buf *buf)
{
    return (struct tt_str){buf->ptr, buf->len};
}
static inline void tt_buf_auto_(struct tt_buf *buf)
{
    tt_buf_fini(buf);
}
#define TT_AUTO_BUF                                                                                \
    __attribute__((cleanup(                                                                        \
        tt_buf_auto_))) /* call tt_buf_init before the first return, or initialize with {0} */

/* An immutable, reference-counted byte string, used to share payloads between threads without
 * copying. */
struct tt_bytes {
    const uint8_t *ptr; /* valid until the last reference is released */
    size_t size;
};
/* Copies the bytes into a new byte string. Here and in the other constructors, the caller owns one
 * reference to the result and releases it with tt_bytes_unref. */
struct tt_bytes *tt_bytes_new(const void *bytes, size_t size);
/* Returns the range [from, from + size) of `of`, which must contain it, without copying. The slice
 * holds a reference, so the whole underlying byte string stays in memory until the slice is
 * released. */
struct tt_bytes *tt_bytes_slice(struct tt_bytes *of, size_t from, size_t size);
/* Returns a new byte string that holds a copy of the concatenated parts. */
struct tt_bytes *tt_bytes_join(struct tt_bytes *const *parts, size_t count);
/* Allocates an uninitialized byte string. Fill it through *ret_data before sharing it, and do not
 * modify it afterwards. */
struct tt_bytes *tt_bytes_new_uninit(size_t size, uint8_t **ret_data);
/* Truncates a partly filled byte string to `size` bytes, which must not exceed its size. The caller
 * must hold the only reference. */
void tt_bytes_shorten(struct tt_bytes *unshared, size_t size);
static inline struct tt_str tt_bytes_view(const struct tt_bytes *bytes)
{
    return (struct tt_str){(const char *)bytes->ptr, bytes->size};
}
/* Takes a reference and returns `bytes`. Callable from any thread. */
struct tt_bytes *tt_bytes_ref(struct tt_bytes *bytes);
/* Releases a reference. Callable from any thread; accepts NULL. */
void tt_bytes_unref(struct tt_bytes *bytes);

#endif
