/* Infallible allocation (the process aborts when memory is exhausted), checked allocation for
 * decoders, cleanup attributes and arenas.
 *
 * Ownership: the caller frees the results of tt_x* functions with tt_free. Arena memory is valid
 * until the arena is reset.
 * Thread: any for allocation; an arena belongs to one thread.
 * Errors: documented per function. */
#ifndef BASE_MEM_H
#define BASE_MEM_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/err.h"

void *tt_xmalloc(size_t size) __attribute__((malloc, returns_nonnull));
void *tt_xcalloc(size_t count, size_t size) __attribute__((malloc, returns_nonnull));
void *tt_xrealloc(void *p, size_t size) __attribute__((returns_nonnull));
/* Allocates uninitialized memory at a multiple of `alignment`, which must be a power of two and at
 * least the size of a pointer. */
void *tt_xaligned(size_t alignment, size_t size) __attribute__((malloc, returns_nonnull));
void *tt_xmemdup(const void *p, size_t size) __attribute__((malloc, returns_nonnull));
char *tt_xstrdup(const char *s) __attribute__((malloc, returns_nonnull));
/* Returns a NUL-terminated copy of `s` up to its first NUL, but of at most `size` bytes. */
char *tt_xstrndup(const char *s, size_t size) __attribute__((malloc, returns_nonnull));
char *tt_xasprintf(const char *fmt, ...) TT_PRINTF(1, 2)
__attribute__((malloc, returns_nonnull));
void tt_free(void *p); /* accepts NULL */
/* Returns the capacity of an allocated block in bytes, or 0 for NULL. */
size_t tt_usable_size(void *p);

/* Allocates uninitialized memory whose size comes from external input; free it with tt_free.
 * Returns NULL if `size` exceeds `size_max`, memory is exhausted or a test injects a failure. */
void *tt_try_malloc(size_t size, size_t size_max) TT_MUST_USE;
/* Causes the nth (1-based) tt_try_malloc from now to return NULL, not counting calls above their
 * `size_max`; 0 disables the injection. Process-wide; for torture tests only. */
void tt_try_malloc_fail_at(uint64_t nth);

#define TT_NEW(type) ((type *)tt_xcalloc(1, sizeof(type)))
#define TT_CONTAINER_OF(ptr, type, member)                                                         \
    ((type *)(void *)((uintptr_t)(ptr)-offsetof(type, member)))

/* `TT_AUTO(tt_obj) o = NULL;` calls tt_obj_free at the end of the scope. The type's header must
 * contain TT_DEFINE_AUTO(tt_obj). */
#define TT_DEFINE_AUTO(name)                                                                       \
    static inline void name##_auto(struct name **p)                                                \
    {                                                                                              \
        if (*p) {                                                                                  \
            name##_free(*p);                                                                       \
        }                                                                                          \
    }
#define TT_AUTO(name) __attribute__((cleanup(name##_auto))) struct name *
#ifdef __cppcheck__
#define TT_TAKE(p) (p) /* cppcheck cannot parse statement expressions in initializers */
#else
#define TT_TAKE(p)                                                                                 \
    __extension__({                                                                                \
        __typeof__(p) tt_taken_ = (p);                                                             \
        (p) = NULL;                                                                                \
        tt_taken_;                                                                                 \
    })
#endif
static inline void tt_free_auto_(void *p)
{
    void *target;
    memcpy(&target, p, sizeof target);
    tt_free(target);
}
#define TT_AUTO_FREE __attribute__((cleanup(tt_free_auto_))) /* TT_AUTO_FREE char *s = NULL; */

/* An arena is a bump allocator for one request or reconcile pass, limited to size_max bytes. */
struct tt_arena;
struct tt_arena *tt_arena_new(size_t chunk_size, size_t size_max);
void tt_arena_free(struct tt_arena *arena);
/* Invalidates all allocations. Keeps at most one chunk, of `chunk_size` bytes, for reuse. */
void tt_arena_reset(struct tt_arena *arena);
/* Allocates uninitialized, 16-byte aligned memory that is valid until the arena is reset or freed.
 * Returns NULL if the arena's limit would be exceeded. */
void *tt_arena_alloc(struct tt_arena *arena, size_t size) TT_MUST_USE;
char *tt_arena_strndup(struct tt_arena *arena, const char *s, size_t size) TT_MUST_USE;
char *tt_arena_printf(struct tt_arena *arena, const char *fmt, ...) TT_PRINTF(2, 3)
TT_MUST_USE;
/* Marks the arena as holding a secret, so that the next reset or free wipes all memory allocated
 * until then. */
void tt_arena_hold_secret(struct tt_arena *arena);
size_t tt_arena_used(const struct tt_arena *arena);
/* Returns the number of allocations that have failed since the arena was created. Compare it before
 * and after a call whose result does not distinguish a failed allocation from a missing value. */
size_t tt_arena_failure_count(const struct tt_arena *arena);
TT_DEFINE_AUTO(tt_arena)

#endif
