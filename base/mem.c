#include "base/mem.h"

#include <malloc.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/arena_realloc.h"
#include "base/headroom.h"
#include "base/intmath.h"
#include "base/large.h"

/* AddressSanitizer sees only whole chunks, so an arena tells it which bytes are allocated. GCC
 * announces the sanitizer with a macro, and Clang with a feature. */
#if defined(__SANITIZE_ADDRESS__)
#define ARENA_SANITIZED 1
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define ARENA_SANITIZED 1
#endif
#endif

#ifdef ARENA_SANITIZED
#include <sanitizer/asan_interface.h>
#else
#define ARENA_SANITIZED                      0
#define ASAN_POISON_MEMORY_REGION(p, size)   ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(p, size) ((void)0)
#endif

/* Happy path: tt_x* functions never return NULL, and arenas bump a pointer through chunks. Large
 * blocks come from base/large.h instead of the thread's heap if the process enables it.
 * Failure modes: a daemon that runs out of memory aborts immediately and recovers from its log,
 * which is safer than continuing with half-finished work. Externally supplied sizes go through
 * tt_try_malloc, which enforces the caller's limit and supports failure injection. */

enum { ARENA_ALIGN = 16, ARENA_CHUNK_MAX = 1 << 20 /* unless a single allocation is larger */ };
enum { ARENA_RELEASED_MIN = 128 << 10 }; /* tt_arena_realloc abandons smaller blocks */

/* The nth call from now fails; 0 disables failure injection. */
static _Atomic uint64_t try_malloc_countdown;

static _Noreturn void abort_out_of_memory(void)
{
    static const char text[] = "{\"level\":\"error\",\"mod\":\"mem\",\"msg\":\"out of memory\"}\n";
    ssize_t written = write(STDERR_FILENO, text, sizeof text - 1);
    (void)written; /* aborting anyway */
    abort();
}

static void *allocate(size_t size)
{
    void *p = tt_large_alloc(size);
    return p ? p : malloc(size > 0 ? size : 1);
}

void *tt_xmalloc(size_t size)
{
    void *p = allocate(size);
    if (!p) {
        abort_out_of_memory();
    }
    return p;
}

void *tt_xcalloc(size_t count, size_t size)
{
    size_t total;
    void *p = tt_size_mul(count, size, &total) ? tt_large_alloc_zeroed(total) : NULL;
    p = p ? p : calloc(count > 0 ? count : 1, size > 0 ? size : 1);
    if (!p) {
        abort_out_of_memory();
    }
    return p;
}

size_t tt_usable_size(void *p)
{
    return tt_large_owns(p) ? tt_large_size(p) : malloc_usable_size(p);
}

/* Reallocates a block into, out of or within the large-block allocator. Returns NULL if both the
 * old and the new block belong on the heap. */
static void *realloc_large(void *p, size_t size)
{
    bool was_large = tt_large_owns(p);
    if (was_large && tt_large_resize(p, size)) {
        return p;
    }
    void *moved = was_large ? tt_xmalloc(size) : tt_large_alloc(size);
    if (moved && p) {
        memcpy(moved, p, tt_size_min(size, tt_usable_size(p)));
        tt_free(p);
    }
    return moved;
}

void *tt_xrealloc(void *p, size_t size)
{
    void *grown = realloc_large(p, size);
    grown = grown ? grown : realloc(p, size > 0 ? size : 1);
    if (!grown) {
        abort_out_of_memory();
    }
    return grown;
}

void *tt_xaligned(size_t alignment, size_t size)
{
    TT_ASSERT(alignment >= sizeof(void *) && (alignment & (alignment - 1)) == 0);
    void *p = alignment <= TT_LARGE_ALIGN ? tt_large_alloc(size) : NULL;
    if (!p && posix_memalign(&p, alignment, size > 0 ? size : alignment) != 0) {
        abort_out_of_memory();
    }
    return p;
}

void *tt_xmemdup(const void *p, size_t size)
{
    void *copy = tt_xmalloc(size);
    if (size > 0) {
        memcpy(copy, p, size);
    }
    return copy;
}

char *tt_xstrdup(const char *s)
{
    return tt_xmemdup(s, strlen(s) + 1);
}

char *tt_xstrndup(const char *s, size_t size)
{
    size_t len = size > 0 ? strnlen(s, size) : 0;
    char *copy = tt_xmalloc(len + 1);
    if (len > 0) {
        memcpy(copy, s, len);
    }
    copy[len] = '\0';
    return copy;
}

char *tt_xasprintf(const char *fmt, ...)
{
    char *text = NULL;
    va_list args;
    va_start(args, fmt);
    int len = vasprintf(&text, fmt, args);
    va_end(args);
    if (len < 0 || !text) {
        abort_out_of_memory();
    }
    return text;
}

void tt_free(void *p)
{
    if (tt_large_owns(p)) {
        tt_large_free(p);
    } else {
        free(p);
    }
}

/* Reports whether this call should fail because of failure injection. */
static bool should_inject_failure(void)
{
    uint64_t left = atomic_load_explicit(&try_malloc_countdown, memory_order_relaxed);
    while (left > 0) {
        if (atomic_compare_exchange_weak(&try_malloc_countdown, &left, left - 1)) {
            return left == 1;
        }
    }
    return false;
}

void *tt_try_malloc(size_t size, size_t size_max)
{
    if (size > size_max || should_inject_failure()) {
        return NULL;
    }
    return allocate(size);
}

void tt_try_malloc_fail_at(uint64_t nth)
{
    atomic_store(&try_malloc_countdown, nth);
}

struct arena_chunk {
    struct arena_chunk *next;            /* older chunk */
    size_t cap;                          /* bytes after the header */
    size_t used;                         /* bytes */
    _Alignas(ARENA_ALIGN) char bytes[1]; /* cap bytes */
};

struct tt_arena {
    struct arena_chunk *chunks; /* newest first; only the first is allocated from */
    size_t chunk_size;          /* default chunk payload, in bytes */
    size_t size_max;            /* limit of used */
    size_t used;                /* bytes allocated, including padding */
    size_t failure_count;       /* of allocations; kept by a reset */
    bool holds_secret;          /* until the next reset */
};

static struct arena_chunk *chunk_new(size_t cap)
{
    size_t size;
    if (!tt_size_add(offsetof(struct arena_chunk, bytes), cap, &size)) {
        abort_out_of_memory();
    }
    tt_headroom_throttle(size);
    struct arena_chunk *chunk = tt_xmalloc(size);
    chunk->next = NULL;
    chunk->cap = cap;
    chunk->used = 0;
    ASAN_POISON_MEMORY_REGION(chunk->bytes, cap);
    return chunk;
}

struct tt_arena *tt_arena_new(size_t chunk_size, size_t size_max)
{
    TT_ASSERT(chunk_size > 0);
    struct tt_arena *arena = TT_NEW(struct tt_arena);
    arena->chunk_size = chunk_size;
    arena->size_max = size_max;
    return arena;
}

static void free_chunks(struct arena_chunk *chunk)
{
    while (chunk) {
        struct arena_chunk *next = chunk->next;
        tt_free(chunk);
        chunk = next;
    }
}

void tt_arena_hold_secret(struct tt_arena *arena)
{
    arena->holds_secret = true;
}

/* Uses explicit_bzero because the compiler may elide a memset of memory that is about to be
 * freed. */
static void wipe_secret(struct tt_arena *arena)
{
    struct arena_chunk *first = arena->holds_secret ? arena->chunks : NULL;
    for (struct arena_chunk *chunk = first; chunk; chunk = chunk->next) {
        ASAN_UNPOISON_MEMORY_REGION(chunk->bytes, chunk->used); /* the padding */
        explicit_bzero(chunk->bytes, chunk->used);
    }
    arena->holds_secret = false;
}

void tt_arena_free(struct tt_arena *arena)
{
    if (!arena) {
        return;
    }
    wipe_secret(arena);
    free_chunks(arena->chunks);
    tt_free(arena);
}

void tt_arena_reset(struct tt_arena *arena)
{
    wipe_secret(arena);
    struct arena_chunk *kept = NULL;
    struct arena_chunk *chunk = arena->chunks;
    while (chunk) {
        struct arena_chunk *next = chunk->next;
        if (!kept && chunk->cap == arena->chunk_size) {
            kept = chunk;
        } else {
            tt_free(chunk);
        }
        chunk = next;
    }
    if (kept) {
        kept->next = NULL;
        /* Reusing the chunk would make a stale pointer valid again, and hide its use. */
        kept->used = ARENA_SANITIZED ? kept->cap : 0;
        ASAN_POISON_MEMORY_REGION(kept->bytes, kept->cap);
    }
    arena->chunks = kept;
    arena->used = 0;
}

void *tt_arena_alloc(struct tt_arena *arena, size_t size)
{
    size_t rounded;
    size_t total;
    if (!tt_size_add(size > 0 ? size : 1, ARENA_ALIGN - 1, &rounded)) {
        arena->failure_count++;
        return NULL;
    }
    rounded &= ~(size_t)(ARENA_ALIGN - 1);
    if (!tt_size_add(arena->used, rounded, &total) || total > arena->size_max) {
        arena->failure_count++;
        return NULL;
    }
    struct arena_chunk *chunk = arena->chunks;
    if (!chunk || chunk->cap - chunk->used < rounded) {
        size_t next_size = tt_size_min(arena->used, ARENA_CHUNK_MAX); /* grow geometrically */
        chunk = chunk_new(tt_size_max(tt_size_max(arena->chunk_size, next_size), rounded));
        chunk->next = arena->chunks;
        arena->chunks = chunk;
    }
    void *p = chunk->bytes + chunk->used;
    chunk->used += rounded;
    arena->used = total;
    TT_ASSERT(chunk->used <= chunk->cap);
    ASAN_UNPOISON_MEMORY_REGION(p, size);
    return p;
}

/* Grows the newest chunk and its only block to `size` bytes, if that needs no copy. */
static bool grow_in_place(struct tt_arena *arena, size_t size)
{
    struct arena_chunk *chunk = arena->chunks;
    size_t rounded = (size + ARENA_ALIGN - 1) & ~(size_t)(ARENA_ALIGN - 1);
    if (size > SIZE_MAX / 2 || rounded > arena->size_max - arena->used || !tt_large_owns(chunk) ||
        !tt_large_resize(chunk, offsetof(struct arena_chunk, bytes) + rounded)) {
        return false;
    }
    tt_headroom_throttle(rounded - chunk->used);
    chunk->cap = chunk->used = rounded;
    arena->used += rounded;
    ASAN_UNPOISON_MEMORY_REGION(chunk->bytes, size);
    return true;
}

void *tt_arena_realloc(struct tt_arena *arena, void *p, size_t old_size, size_t size)
{
    if (size <= old_size) {
        return p;
    }
    struct arena_chunk *chunk = arena->chunks;
    bool has_own_chunk =
        old_size >= ARENA_RELEASED_MIN && p == chunk->bytes && chunk->used - old_size < ARENA_ALIGN;
    if (has_own_chunk && grow_in_place(arena, size)) {
        return p;
    }
    void *moved = tt_arena_alloc(arena, size);
    if (moved != NULL && p != NULL) {
        memcpy(moved, p, old_size);
    }
    if (has_own_chunk && arena->chunks != chunk) {
        explicit_bzero(chunk->bytes, old_size); /* tt_arena_hold_secret may be called later */
        arena->chunks->next = chunk->next;
        tt_free(chunk);
    }
    return moved;
}

char *tt_arena_strndup(struct tt_arena *arena, const char *s, size_t size)
{
    size_t with_nul;
    if (!tt_size_add(size, 1, &with_nul)) {
        return NULL;
    }
    char *copy = tt_arena_alloc(arena, with_nul);
    if (!copy) {
        return NULL;
    }
    if (size > 0) {
        memcpy(copy, s, size);
    }
    copy[size] = '\0';
    return copy;
}

char *tt_arena_printf(struct tt_arena *arena, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    va_list args_copy;
    va_copy(args_copy, args);
    char first[256] __attribute__((uninitialized)); /* most texts fit, and are formatted once */
    int len = vsnprintf(first, sizeof first, fmt, args);
    va_end(args);
    char *text = len < 0 ? NULL : tt_arena_alloc(arena, (size_t)len + 1);
    if (text && (size_t)len < sizeof first) {
        memcpy(text, first, (size_t)len + 1);
    } else if (text) {
        (void)vsnprintf(text, (size_t)len + 1, fmt, args_copy); /* measured above */
    }
    va_end(args_copy);
    return text;
}

size_t tt_arena_used(const struct tt_arena *arena)
{
    return arena->used;
}

size_t tt_arena_failure_count(const struct tt_arena *arena)
{
    return arena->failure_count;
}
