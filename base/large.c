/* The allocator manages one address range, divided into page-sized units:
 *   metadata │ block │ free │ block │ block │ free │ end: never allocated from here on
 * Adjacent free units form a span. Spans are kept in LIFO lists by size class, so the cost of
 * allocating and freeing is independent of the number of blocks.
 * A fresh page costs a page fault, so some free units stay warm (resident), and a workload that
 * keeps allocating and freeing large blocks reuses them. Above warm_max, the units that have been
 * free the longest are returned to the kernel. An idle process keeps few warm units. A process that
 * keeps releasing and reusing pages gets a higher warm_max until it is idle again.
 * Failure modes: if the range cannot be mapped or is full, callers fall back to the heap. */
#include "base/large.h"

#include <pthread.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/err.h"
#include "base/intmath.h"

enum {
    UNIT_SIZE = TT_LARGE_ALIGN,
    UNIT_COUNT = 1 << 22, /* 16 GiB of address space, not of memory */
    WARM_MIN = 1 << 5,    /* units (128 KiB): warm_max while idle */
    WARM_MAX = 1 << 10,   /* 4 MiB: warm_max while busy */
    COOLED_MAX = 1 << 13, /* 32 MiB: releasing this much switches to WARM_MAX */
    BUSY_MIN = 1 << 8, /* 1 MiB: freeing less per second (at most 256 page faults) counts as idle */
    SIZE_COUNT = 88,   /* size classes: four per power of two up to UNIT_COUNT */
    AGED = SIZE_COUNT, /* head of the list ordered by age */
    SPARSE_MIN = 16,   /* units: zeroed blocks this large are assumed to be sparsely used */
    TRIES = 4,         /* spans to try in a size class that may have too small ones */
};
enum order { BY_SIZE, BY_AGE, ORDERS };

struct link {
    uint32_t next, prev; /* circular, including the list head */
};

/* An allocated block or a run of free units. It is described at the index of its first unit. count
 * and is_free are repeated at its last unit, for coalescing with the following block. */
struct span {
    uint32_t count;            /* in units */
    bool is_free;              /* free spans are in the lists */
    struct link links[ORDERS]; /* free spans only; BY_AGE only if possibly warm */
};

struct range {
    pthread_mutex_t lock;          /* guards all members below */
    uint32_t end;                  /* first unit that has never been allocated */
    uint32_t warm_count;           /* number of warm free units */
    uint32_t warm_max;             /* limit of warm_count */
    uint64_t cooled;               /* units returned to the kernel since last idle */
    uint64_t freed;                /* units freed since the last tick */
    struct span spans[UNIT_COUNT]; /* by unit; the first entries are list heads */
    /* By unit: the page may be resident, with arbitrary contents. For an allocated block, this is
     * the state at allocation. */
    bool is_warm[UNIT_COUNT];
};
enum { METADATA_UNITS = (sizeof(struct range) + UNIT_SIZE - 1) / UNIT_SIZE };
_Static_assert((int)METADATA_UNITS > (int)AGED, "each list has a head");

/* Stored in the first units of the range itself; NULL if there is no range. */
static struct range *range;

static void ring_remove(uint32_t unit, enum order order)
{
    struct link *link = &range->spans[unit].links[order];
    range->spans[link->prev].links[order].next = link->next;
    range->spans[link->next].links[order].prev = link->prev;
    *link = (struct link){unit, unit};
}

static void ring_insert(uint32_t unit, enum order order, uint32_t head)
{
    struct link *link = &range->spans[unit].links[order];
    *link = (struct link){.next = range->spans[head].links[order].next, .prev = head};
    range->spans[link->next].links[order].prev = unit;
    range->spans[head].links[order].next = unit;
}

void tt_large_start(void)
{
    const size_t size = (size_t)UNIT_SIZE * UNIT_COUNT;
    TT_ASSERT(range == NULL);
    if (sysconf(_SC_PAGESIZE) != UNIT_SIZE) {
        return; /* madvise cannot release single units; some arm64 kernels use 16 or 64 KiB pages */
    }
    void *start = mmap(NULL, size, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (start == MAP_FAILED) {
        return;
    }
    (void)madvise(start, size, MADV_NOHUGEPAGE); /* may fail on kernels without huge pages */
    range = start;
    int r = pthread_mutex_init(&range->lock, NULL);
    TT_ASSERT(r == 0);
    range->end = METADATA_UNITS;
    range->warm_max = WARM_MIN;
    for (uint32_t head = 0; head <= AGED; head++) {
        range->spans[head].links[BY_SIZE] = range->spans[head].links[BY_AGE] =
            (struct link){head, head};
    }
}

bool tt_large_owns(const void *p)
{
    return range != NULL && (uintptr_t)p - (uintptr_t)range < (size_t)UNIT_SIZE * UNIT_COUNT;
}

static void *address(uint32_t unit)
{
    return (char *)range + (size_t)unit * UNIT_SIZE;
}

static uint32_t unit_of(const void *block)
{
    size_t offset = (size_t)((uintptr_t)block - (uintptr_t)range);
    TT_ASSERT(offset % UNIT_SIZE == 0 && offset / UNIT_SIZE >= METADATA_UNITS);
    return (uint32_t)(offset / UNIT_SIZE);
}

/* Returns the number of units for `size` bytes, or 0 if that exceeds the range. */
static uint32_t units_for(size_t size)
{
    bool fits = size <= (size_t)UNIT_SIZE * UNIT_COUNT;
    return fits ? (uint32_t)((size + UNIT_SIZE - 1) / UNIT_SIZE) : 0;
}

/* Writes the boundary tags of a span. This and the static functions below require the lock. */
static void set_tags(uint32_t first, uint32_t count, bool is_free)
{
    range->spans[first].count = range->spans[first + count - 1].count = count;
    range->spans[first].is_free = range->spans[first + count - 1].is_free = is_free;
}

/* Returns the size class for `count` units. Spans in a class are at least as large as those in the
 * previous class. */
static uint32_t list_of(uint32_t count)
{
    uint32_t top = 31 - (uint32_t)__builtin_clz(count);
    return top < 2 ? count - 1 : 4 * (top - 1) + ((count >> (top - 2)) & 3);
}

static void link_span(uint32_t first, uint32_t count, bool may_be_warm)
{
    set_tags(first, count, true);
    ring_insert(first, BY_SIZE, list_of(count));
    range->spans[first].links[BY_AGE] = (struct link){first, first};
    if (may_be_warm) {
        ring_insert(first, BY_AGE, AGED);
    }
}

/* Removes a span from its lists and returns whether it may be warm. */
static bool unlink_span(uint32_t first)
{
    bool may_be_warm = range->spans[first].links[BY_AGE].next != first;
    ring_remove(first, BY_SIZE);
    ring_remove(first, BY_AGE);
    return may_be_warm;
}

/* Frees units and coalesces them with the adjacent free spans. */
static void release(uint32_t first, uint32_t count, bool may_be_warm)
{
    uint32_t after = first + count;
    if (after < range->end && range->spans[after].is_free) {
        count += range->spans[after].count;
        may_be_warm |= unlink_span(after);
    }
    if (range->spans[first - 1].is_free) {
        uint32_t before = range->spans[first - 1].count;
        first -= before;
        count += before;
        may_be_warm |= unlink_span(first);
    }
    link_span(first, count, may_be_warm);
}

/* Returns the first unit of a free span of at least `count` units, or 0 if none is found. */
static uint32_t find(uint32_t count)
{
    uint32_t list = list_of(count), first = list;
    for (int i = 0; i < TRIES; i++) {
        first = range->spans[first].links[BY_SIZE].next;
        if (first == list || range->spans[first].count >= count) {
            break;
        }
    }
    while (first == list || range->spans[first].count < count) {
        if (++list == SIZE_COUNT) {
            return 0;
        }
        first = range->spans[list].links[BY_SIZE].next;
    }
    return first;
}

/* Claims `count` units starting at `first`. Returns false if they are not free. */
static bool claim(uint32_t first, uint32_t count)
{
    bool is_span = first < range->end && range->spans[first].is_free;
    uint32_t available = is_span ? range->spans[first].count : 0;
    bool is_last = first + available == range->end;
    if (count > (is_last ? UNIT_COUNT - first : available)) {
        return false;
    }
    bool may_be_warm = is_span && unlink_span(first);
    if (count < available) {
        link_span(first + count, available - count, may_be_warm);
    } else if (is_last) {
        range->end = first + count;
    }
    for (uint32_t i = first; may_be_warm && i < first + count; i++) {
        range->warm_count -= range->is_warm[i];
    }
    return true;
}

/* Allocates `count` units and returns the first, or 0 if the range is full. */
static uint32_t alloc_units(uint32_t count)
{
    uint32_t first = find(count);
    if (first == 0) {
        const struct span *last = &range->spans[range->end - 1];
        first = range->end - (last->is_free ? last->count : 0);
    }
    if (!claim(first, count)) {
        return 0;
    }
    set_tags(first, count, false);
    return first;
}

void *tt_large_alloc(size_t size)
{
    uint32_t count = range != NULL && size >= TT_LARGE_SIZE_MIN ? units_for(size) : 0;
    if (count == 0) {
        return NULL;
    }
    (void)pthread_mutex_lock(&range->lock); /* fails only for an invalid mutex */
    uint32_t first = alloc_units(count);
    (void)pthread_mutex_unlock(&range->lock);
    return first != 0 ? address(first) : NULL;
}

void *tt_large_alloc_zeroed(size_t size)
{
    void *block = tt_large_alloc(size);
    if (block == NULL) {
        return NULL;
    }
    uint32_t first = unit_of(block), count = units_for(size);
    if (count >= SPARSE_MIN && memchr(&range->is_warm[first], 1, count) != NULL) {
        int r = madvise(block, (size_t)count * UNIT_SIZE, MADV_DONTNEED);
        TT_ASSERT(r == 0);
        return block;
    }
    for (uint32_t i = first; i < first + count; i++) {
        if (range->is_warm[i]) { /* safe without the lock: this thread owns the block */
            memset(address(i), 0, UNIT_SIZE);
        }
    }
    return block;
}

size_t tt_large_size(const void *block)
{
    /* Only the block's owner changes it. */
    return (size_t)range->spans[unit_of(block)].count * UNIT_SIZE;
}

/* Returns the last units of the oldest free span to the kernel, until at most `warm_max` units are
 * warm. The units are marked allocated meanwhile, so that the lock can be dropped during
 * madvise. */
static void cool_oldest(uint32_t warm_max)
{
    uint32_t first = range->spans[AGED].links[BY_AGE].prev, end = first + range->spans[first].count;
    TT_ASSERT(first != AGED);
    (void)unlink_span(first);
    uint32_t cold = end;
    while (cold > first && range->warm_count > warm_max) {
        cold--;
        range->warm_count -= range->is_warm[cold];
        range->is_warm[cold] = false;
    }
    set_tags(cold, end - cold, false);
    if (cold > first) {
        link_span(first, cold - first, true);
    }
    (void)pthread_mutex_unlock(&range->lock);
    int r = madvise(address(cold), (size_t)(end - cold) * UNIT_SIZE, MADV_DONTNEED);
    TT_ASSERT(r == 0); /* zeroed allocations assume that cold units are zero */
    (void)pthread_mutex_lock(&range->lock);
    release(cold, end - cold, false);
}

static void cool_down_to(uint32_t warm_max)
{
    while (range->warm_count > warm_max) {
        cool_oldest(warm_max);
    }
}

/* Counts units returned to the kernel and raises warm_max if there are many, because reusing each
 * costs a page fault. */
static void count_cooled(uint32_t count)
{
    range->cooled += count;
    if (range->cooled >= COOLED_MAX) {
        range->warm_max = WARM_MAX;
    }
}

void tt_large_free(void *block)
{
    uint32_t first = unit_of(block);
    (void)pthread_mutex_lock(&range->lock);
    uint32_t count = range->spans[first].count;
    TT_ASSERT(!range->spans[first].is_free);
    memset(&range->is_warm[first], true, count);
    range->warm_count += count;
    range->freed += count;
    release(first, count, true);
    if (range->warm_count > range->warm_max) {
        count_cooled(range->warm_count - range->warm_max);
    }
    cool_down_to(range->warm_max);
    (void)pthread_mutex_unlock(&range->lock);
}

void tt_large_tick(void)
{
    if (range == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&range->lock);
    bool is_idle = range->freed < BUSY_MIN;
    range->freed = 0;
    if (is_idle) {
        range->cooled = 0;
        range->warm_max = WARM_MIN;
        cool_down_to(WARM_MIN);
    }
    (void)pthread_mutex_unlock(&range->lock);
}

void tt_large_trim(void)
{
    if (range == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&range->lock);
    cool_down_to(0);
    (void)pthread_mutex_unlock(&range->lock);
}

bool tt_large_resize(void *block, size_t size)
{
    uint32_t first = unit_of(block), count = range->spans[first].count, required = units_for(size);
    if (required <= count) {
        return required > 0;
    }
    (void)pthread_mutex_lock(&range->lock);
    bool is_claimed = claim(first + count, required - count);
    if (is_claimed) {
        set_tags(first, required, false);
    }
    (void)pthread_mutex_unlock(&range->lock);
    return is_claimed;
}
