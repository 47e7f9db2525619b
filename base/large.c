/* A range of addresses, divided into units of a page.
 *
 *   own data │ block │ free │ block │ block │ free │ end: from here on nothing was ever taken
 *
 * Free units that lie together are one span. It is in a list with others of about its size, so that
 * taking and giving cost the same however many blocks there are; the last one given is the first
 * one taken.
 *
 * A fresh page costs a page fault, so some free units stay warm: whoever takes and frees large
 * blocks all the time gets the same ones again. When there are too many, the kernel has those back
 * that were free the longest. A program that rests needs few; one that keeps giving pages back and
 * taking them again may keep more (warm_max), until it rests again. Failure: without the range, or
 * when it is full, the heap serves. */
#include "base/large.h"

#include <pthread.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

#include "base/err.h"
#include "base/intmath.h"

enum {
    UNIT_SIZE = TT_LARGE_ALIGN,
    UNIT_COUNT = 1 << 22, /* 16 GiB of addresses, not of memory */
    WARM_MIN = 1 << 5,    /* units: 128 KiB; what warm_max begins with */
    WARM_MAX = 1 << 10,   /* 4 MiB; what it is while the program has work */
    COOLED_MAX = 1 << 13, /* 32 MiB; that is when so many units have gone back */
    BUSY_MIN = 1 << 8,    /* 1 MiB; who frees less in a second rests: 256 page faults at most */
    SIZE_COUNT = 88,      /* lists by size: four for each power of two up to UNIT_COUNT */
    AGED = SIZE_COUNT,    /* the list by age */
    SPARSE_MIN = 16,      /* units: a zeroed block of this size has pages that are not used soon */
    TRIES = 4,            /* spans looked at in a list in which some are too small */
};
enum order { BY_SIZE, BY_AGE, ORDERS };

struct link {
    uint32_t next, prev; /* in a ring with its list's head */
};

/* A block, or free units that lie together. Told where its first unit is; count and is_free also
 * where its last one is, for whoever is given behind it. */
struct span {
    uint32_t count;            /* of units */
    bool is_free;              /* in the lists, and not a block */
    struct link links[ORDERS]; /* of a free one; by age only if it may be warm */
};

struct range {
    pthread_mutex_t lock;          /* guards all below */
    uint32_t end;                  /* of the units from here on none was ever taken */
    uint32_t warm_count;           /* of free units */
    uint32_t warm_max;             /* so many may be */
    uint64_t cooled;               /* units that have gone back since it last rested */
    uint64_t given;                /* units that were freed since the last tick */
    struct span spans[UNIT_COUNT]; /* by unit; those of the first ones are heads of lists */
    /* By unit: its page may be there, with anything in it. Of a block: when it was taken. */
    bool is_warm[UNIT_COUNT];
};
enum { OWN_COUNT = (sizeof(struct range) + UNIT_SIZE - 1) / UNIT_SIZE };
_Static_assert((int)OWN_COUNT > (int)AGED, "each list has a head");

/* Lies in the first units of the range itself; NULL: there is none. */
static struct range *range;

static void leave(uint32_t unit, enum order order)
{
    struct link *link = &range->spans[unit].links[order];
    range->spans[link->prev].links[order].next = link->next;
    range->spans[link->next].links[order].prev = link->prev;
    *link = (struct link){unit, unit};
}

static void join(uint32_t unit, enum order order, uint32_t head)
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
    void *start = mmap(NULL, size, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (start == MAP_FAILED) {
        return;
    }
    (void)madvise(start, size,
                  MADV_NOHUGEPAGE); /* kernels without huge pages know no such advice */
    range = start;
    int r = pthread_mutex_init(&range->lock, NULL);
    TT_ASSERT(r == 0);
    range->end = OWN_COUNT;
    range->warm_max = WARM_MIN;
    for (uint32_t head = 0; head <= AGED; head++) {
        range->spans[head].links[BY_SIZE] = range->spans[head].links[BY_AGE] =
            (struct link){head, head};
    }
}

bool tt_large_has(const void *p)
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
    TT_ASSERT(offset % UNIT_SIZE == 0 && offset / UNIT_SIZE >= OWN_COUNT);
    return (uint32_t)(offset / UNIT_SIZE);
}

/* 0: more than there is. */
static uint32_t units_for(size_t size)
{
    bool fits = size <= (size_t)UNIT_SIZE * UNIT_COUNT;
    return fits ? (uint32_t)((size + UNIT_SIZE - 1) / UNIT_SIZE) : 0;
}

/* Locked, as all below but the calls of others. */
static void label(uint32_t first, uint32_t count, bool is_free)
{
    range->spans[first].count = range->spans[first + count - 1].count = count;
    range->spans[first].is_free = range->spans[first + count - 1].is_free = is_free;
}

/* Spans of a list have at least as many units as those of the one before. */
static uint32_t list_of(uint32_t count)
{
    uint32_t top = 31 - (uint32_t)__builtin_clz(count);
    return top < 2 ? count - 1 : 4 * (top - 1) + ((count >> (top - 2)) & 3);
}

static void enlist(uint32_t first, uint32_t count, bool may_be_warm)
{
    label(first, count, true);
    join(first, BY_SIZE, list_of(count));
    range->spans[first].links[BY_AGE] = (struct link){first, first};
    if (may_be_warm) {
        join(first, BY_AGE, AGED);
    }
}

/* True: it may be warm. */
static bool delist(uint32_t first)
{
    bool may_be_warm = range->spans[first].links[BY_AGE].next != first;
    leave(first, BY_SIZE);
    leave(first, BY_AGE);
    return may_be_warm;
}

/* One span with the free ones before and behind it. */
static void release(uint32_t first, uint32_t count, bool may_be_warm)
{
    uint32_t behind = first + count;
    if (behind < range->end && range->spans[behind].is_free) {
        count += range->spans[behind].count;
        may_be_warm |= delist(behind);
    }
    if (range->spans[first - 1].is_free) {
        uint32_t before = range->spans[first - 1].count;
        first -= before;
        count += before;
        may_be_warm |= delist(first);
    }
    enlist(first, count, may_be_warm);
}

/* Where so many units are free; 0: only at the end. */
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

/* So many units from here on become a block's; false: they are not free. */
static bool claim(uint32_t first, uint32_t count)
{
    bool is_span = first < range->end && range->spans[first].is_free;
    uint32_t room = is_span ? range->spans[first].count : 0;
    bool is_last = first + room == range->end;
    if (count > (is_last ? UNIT_COUNT - first : room)) {
        return false;
    }
    bool may_be_warm = is_span && delist(first);
    if (count < room) {
        enlist(first + count, room - count, may_be_warm);
    } else if (is_last) {
        range->end = first + count;
    }
    for (uint32_t i = first; may_be_warm && i < first + count; i++) {
        range->warm_count -= range->is_warm[i];
    }
    return true;
}

/* 0: no room. */
static uint32_t take(uint32_t count)
{
    uint32_t first = find(count);
    if (first == 0) {
        const struct span *last = &range->spans[range->end - 1];
        first = range->end - (last->is_free ? last->count : 0);
    }
    if (!claim(first, count)) {
        return 0;
    }
    label(first, count, false);
    return first;
}

void *tt_large_take(size_t size)
{
    uint32_t count = range != NULL && size >= TT_LARGE_SIZE_MIN ? units_for(size) : 0;
    if (count == 0) {
        return NULL;
    }
    (void)pthread_mutex_lock(&range->lock); /* fails only for a lock that is not one */
    uint32_t first = take(count);
    (void)pthread_mutex_unlock(&range->lock);
    return first != 0 ? address(first) : NULL;
}

void *tt_large_take_zeroed(size_t size)
{
    void *block = tt_large_take(size);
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
        if (range->is_warm[i]) { /* nobody else looks there while the block is ours */
            memset(address(i), 0, UNIT_SIZE);
        }
    }
    return block;
}

size_t tt_large_size(const void *block)
{
    return (size_t)range->spans[unit_of(block)].count * UNIT_SIZE; /* only its owner changes it */
}

/* The last units of the span that was free the longest, until no more than warm_max are warm. They
 * are a block meanwhile, so that the kernel takes pages back while others go on. */
static void cool_oldest(uint32_t warm_max)
{
    uint32_t first = range->spans[AGED].links[BY_AGE].prev, end = first + range->spans[first].count;
    TT_ASSERT(first != AGED);
    (void)delist(first);
    uint32_t cold = end;
    while (cold > first && range->warm_count > warm_max) {
        cold--;
        range->warm_count -= range->is_warm[cold];
        range->is_warm[cold] = false;
    }
    label(cold, end - cold, false);
    if (cold > first) {
        enlist(first, cold - first, true);
    }
    (void)pthread_mutex_unlock(&range->lock);
    int r = madvise(address(cold), (size_t)(end - cold) * UNIT_SIZE, MADV_DONTNEED);
    TT_ASSERT(r == 0); /* whoever wants zeroes takes these for such */
    (void)pthread_mutex_lock(&range->lock);
    release(cold, end - cold, false);
}

static void cool_down_to(uint32_t warm_max)
{
    while (range->warm_count > warm_max) {
        cool_oldest(warm_max);
    }
}

/* Each unit that goes back costs whoever takes it again a page fault. */
static void note_cooled(uint32_t count)
{
    range->cooled += count;
    if (range->cooled >= COOLED_MAX) {
        range->warm_max = WARM_MAX;
    }
}

void tt_large_give(void *block)
{
    uint32_t first = unit_of(block);
    (void)pthread_mutex_lock(&range->lock);
    uint32_t count = range->spans[first].count;
    TT_ASSERT(!range->spans[first].is_free);
    memset(&range->is_warm[first], true, count);
    range->warm_count += count;
    range->given += count;
    release(first, count, true);
    if (range->warm_count > range->warm_max) {
        note_cooled(range->warm_count - range->warm_max);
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
    bool rests = range->given < BUSY_MIN;
    range->given = 0;
    if (rests) {
        range->cooled = 0;
        range->warm_max = WARM_MIN;
        cool_down_to(WARM_MIN);
    }
    (void)pthread_mutex_unlock(&range->lock);
}

void tt_large_give_back(void)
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
    uint32_t first = unit_of(block), count = range->spans[first].count, wanted = units_for(size);
    if (wanted <= count) {
        return wanted > 0;
    }
    (void)pthread_mutex_lock(&range->lock);
    bool has_room = claim(first + count, wanted - count);
    if (has_room) {
        label(first, wanted, false);
    }
    (void)pthread_mutex_unlock(&range->lock);
    return has_room;
}
