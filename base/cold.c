/* Lifecycle of an extent:
 *   open ──▶ full ──▶ written: file-backed ──▶ dead: unmapped, its file slot is free
 *     └────────┴──────────────▶ dead: all values were dropped, so it is never written
 * tt_cold_put writes to anonymous memory and never waits for the disk. A single work item in the
 * pool does the rest and runs until it is idle. It writes the oldest full extent, waits for the
 * write to complete (a later failure would go unnoticed), maps the file at a new address and
 * atomically moves that mapping over the old one.
 * Failure modes: if the disk is full or fails, the extent stays in memory and puts are rejected
 * until a retry succeeds. Retries happen once a second while puts are attempted. A read error on
 * written data kills the process (SIGBUS), as an unreadable log would. */
#include "base/cold.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/intmath.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/share.h"
#include "base/siphash.h"

enum {
    EXTENT_SIZE = 1 << 20,
    EXTENTS_MAX = 16384, /* one mapping each; Linux allows 65,530 per process */
    BEHIND_MAX = 64,     /* backlog of extents above which throttling stops */
    RETRY_MS = 1000,     /* delay after a failed write */
    SLOT_BITS = 64,      /* bits per word of `slots` */
    ACCOUNTS = 256, /* tenants are hashed to these; a fixed number keeps an extent's tally small */
};

struct tt_cold_extent {
    struct tt_cold *cold;
    struct tt_list link;         /* in cold->full, then cold->written */
    struct tt_cold_extent *next; /* in cold->dead */
    char *bytes;                 /* mapping of EXTENT_SIZE bytes */
    size_t used;                 /* bytes; constant once the extent is full */
    atomic_uint ref_count;       /* one per value, plus one until it is written */
    bool is_written;             /* file-backed; worker only */
    size_t slot;                 /* position in the file */
    uint32_t charged[ACCOUNTS];  /* bytes; released with the extent, not with their values */
};

struct tt_cold {
    struct tt_pool *pool;           /* retained */
    struct tt_pace *pace;           /* retained; NULL: unthrottled */
    char *path;                     /* owned; the file's path until it is unlinked */
    uint64_t disk_reserve;          /* bytes */
    struct tt_cold_extent *open;    /* used only by tt_cold_put; NULL: none yet */
    atomic_uint_least64_t retry_ms; /* monotonic time of the next retry; 0: disk is healthy */
    atomic_uint_least64_t size;     /* bytes in the file */
    atomic_uint_least64_t capacity; /* bytes that the file may reach, as last measured */
    atomic_uint_least64_t charged[ACCOUNTS], charged_total; /* sums over all extents */
    pthread_mutex_t lock; /* guards the members through `ref_count` */
    struct tt_work work;  /* in the pool while is_scheduled */
    bool is_scheduled;    /* the work item is queued or running */
    bool is_closed;       /* after tt_cold_free: dead extents are freed inline */
    bool is_trimming;     /* a trim was requested */
    struct tt_list full;  /* extents waiting to be written, oldest first */
    size_t full_count;
    struct tt_cold_extent *dead; /* to be freed by the worker */
    size_t ref_count;            /* one per extent, plus one for the owner */
    /* Used only by the worker: */
    int fd;                                  /* -1: the file does not exist yet */
    bool is_stopping;                        /* the server is stopping; no more writes */
    struct tt_list written;                  /* list of extents */
    uint64_t slots[EXTENTS_MAX / SLOT_BITS]; /* bitmap of used file slots */
};

/* The tasks for one iteration of the worker. */
struct tasks {
    struct tt_cold_extent *dead; /* NULL: none */
    struct tt_cold_extent *full; /* NULL: none */
    bool is_behind;              /* the backlog exceeds BEHIND_MAX */
    bool is_trimming;
};

static uint64_t now_ms(void)
{
    return tt_clock_ms(tt_clock_real());
}

static void cold_unref(struct tt_cold *cold)
{
    pthread_mutex_lock(&cold->lock);
    bool is_last = --cold->ref_count == 0;
    pthread_mutex_unlock(&cold->lock);
    if (is_last) {
        (void)pthread_mutex_destroy(&cold->lock); /* fails only if locked */
        tt_free(cold->path);
        tt_free(cold);
    }
}

static void extent_free(struct tt_cold_extent *extent)
{
    struct tt_cold *cold = extent->cold;
    int r = munmap(extent->bytes, EXTENT_SIZE);
    TT_ASSERT(r == 0);
    for (size_t i = 0; i < ACCOUNTS; i++) {
        atomic_fetch_sub(&cold->charged[i], extent->charged[i]);
        atomic_fetch_sub(&cold->charged_total, extent->charged[i]);
    }
    tt_free(extent);
    cold_unref(cold);
}

/* Schedules the worker. If the pool is full, the next call retries. */
static void wake(struct tt_cold *cold)
{
    pthread_mutex_lock(&cold->lock);
    cold->is_scheduled = cold->is_scheduled || tt_pool_submit(cold->pool, &cold->work) == TT_OK;
    pthread_mutex_unlock(&cold->lock);
}

/* ---- backing file ---- */

/* Creates and unlinks the backing file. A crash between the two steps leaves an empty file, which
 * the next process reuses. */
static int open_file(struct tt_cold *cold, struct tt_err *err)
{
    if (cold->fd >= 0) {
        return TT_OK;
    }
    cold->fd = open(cold->path, O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (cold->fd < 0 || unlink(cold->path) != 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", cold->path);
    }
    return TT_OK;
}

/* Checks that the file would leave at least its own size free on the disk. Snapshots contain the
 * same data, and a server keeps up to three while it writes or receives the next one. */
static int check_disk_space(const struct tt_cold *cold, struct tt_err *err)
{
    struct statvfs fs;
    if (fstatvfs(cold->fd, &fs) != 0) {
        return TT_FAIL_ERRNO(err, errno, "get the free disk space for %s", cold->path);
    }
    uint64_t available = (uint64_t)fs.f_bavail * fs.f_frsize;
    uint64_t size = atomic_load(&cold->size);
    return available < EXTENT_SIZE + size || available - EXTENT_SIZE - size < cold->disk_reserve
               ? TT_FAIL(err, TT_ENOSPACE, "%s uses %llu MiB and its disk has only %llu MiB free",
                         cold->path, (unsigned long long)(size >> 20),
                         (unsigned long long)(available >> 20))
               : TT_OK;
}

/* Sets cold->capacity to the size at which check_disk_space would begin to fail. */
static void measure_capacity(struct tt_cold *cold)
{
    struct statvfs fs;
    if (cold->fd >= 0 && fstatvfs(cold->fd, &fs) == 0) {
        uint64_t space = (uint64_t)fs.f_bavail * fs.f_frsize + atomic_load(&cold->size);
        uint64_t half = (space - tt_u64_min(space, cold->disk_reserve)) / 2;
        atomic_store(&cold->capacity, tt_u64_min(half, (uint64_t)EXTENTS_MAX * EXTENT_SIZE));
    }
}

/* Allocates a file slot. One is always free, because there are never more extents than slots. */
static size_t take_slot(struct tt_cold *cold)
{
    size_t word = 0;
    while (cold->slots[word] == UINT64_MAX) {
        word++;
        TT_ASSERT(word < EXTENTS_MAX / SLOT_BITS);
    }
    size_t bit = (size_t)__builtin_ctzll(~cold->slots[word]);
    cold->slots[word] |= UINT64_C(1) << bit;
    return word * SLOT_BITS + bit;
}

/* Frees a file slot and punches a hole. Without hole support, a later extent reuses the space. */
static void release_slot(struct tt_cold *cold, size_t slot)
{
    TT_IGNORE(fallocate(cold->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                        (off_t)(slot * EXTENT_SIZE), EXTENT_SIZE));
    cold->slots[slot / SLOT_BITS] &= ~(UINT64_C(1) << slot % SLOT_BITS);
}

/* Writes an extent and waits for the disk. Durability is unnecessary because the data does not
 * outlive the process. */
static int write_bytes(const struct tt_cold *cold, const struct tt_cold_extent *extent, off_t at,
                       struct tt_err *err)
{
    const unsigned wait =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    size_t done = 0;
    while (done < extent->used) {
        ssize_t n = pwrite(cold->fd, extent->bytes + done, extent->used - done, at + (off_t)done);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n <= 0) {
            return TT_FAIL_ERRNO(err, n < 0 ? errno : EIO, "write %s", cold->path);
        }
        done += (size_t)n;
    }
    return sync_file_range(cold->fd, at, (off_t)extent->used, wait) == 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "write %s", cold->path);
}

static int map_bytes(const struct tt_cold *cold, const struct tt_cold_extent *extent, off_t at,
                     struct tt_err *err)
{
    void *mapping = mmap(NULL, EXTENT_SIZE, PROT_READ, MAP_SHARED, cold->fd, at);
    if (mapping == MAP_FAILED) {
        return TT_FAIL_ERRNO(err, errno, "map %s", cold->path);
    }
    if (mremap(mapping, EXTENT_SIZE, EXTENT_SIZE, MREMAP_MAYMOVE | MREMAP_FIXED, extent->bytes) ==
        MAP_FAILED) {
        int saved_errno = errno;
        (void)munmap(mapping, EXTENT_SIZE); /* the mapping was just created */
        int r = msync(extent->bytes, EXTENT_SIZE, MS_ASYNC);
        TT_ASSERT(r == 0); /* the original mapping must still exist */
        return TT_FAIL_ERRNO(err, saved_errno, "map %s", cold->path);
    }
    return TT_OK;
}

static int write_out(struct tt_cold *cold, struct tt_cold_extent *extent, struct tt_err *err)
{
    int r = open_file(cold, err);
    if (r == TT_OK) {
        r = check_disk_space(cold, err);
    }
    if (r != TT_OK) {
        return r;
    }
    size_t slot = take_slot(cold);
    off_t at = (off_t)(slot * EXTENT_SIZE);
    r = write_bytes(cold, extent, at, err);
    if (r == TT_OK) {
        r = map_bytes(cold, extent, at, err);
    }
    if (r != TT_OK) {
        release_slot(cold, slot);
        return r;
    }
    extent->slot = slot;
    extent->is_written = true;
    tt_list_push_back(&cold->written, &extent->link);
    atomic_fetch_add(&cold->size, extent->used);
    return TT_OK;
}

/* ---- worker ---- */

static void free_dead_extents(struct tt_cold *cold, struct tt_cold_extent *dead)
{
    while (dead != NULL) {
        struct tt_cold_extent *next = dead->next;
        bool is_written = dead->is_written;
        size_t slot = dead->slot, used = dead->used;
        tt_list_remove(&dead->link);
        extent_free(dead);
        if (is_written) {
            release_slot(cold, slot);
            atomic_fetch_sub(&cold->size, used);
        }
        dead = next;
    }
}

/* Releases the resident pages of written extents. They are reloaded from the page cache or the file
 * on access. */
static void release_pages(const struct tt_cold *cold)
{
    for (const struct tt_list *at = cold->written.next; at != &cold->written; at = at->next) {
        const struct tt_cold_extent *extent = TT_CONTAINER_OF(at, struct tt_cold_extent, link);
        (void)madvise(extent->bytes, EXTENT_SIZE, MADV_DONTNEED); /* only a hint */
    }
}

static void record_write_result(struct tt_cold *cold, int r, const struct tt_err *err)
{
    uint64_t before_ms = atomic_exchange(&cold->retry_ms, r == TT_OK ? 0 : now_ms() + RETRY_MS);
    if (r != TT_OK && before_ms == 0) {
        TT_LOG(TT_LOG_WARN, "cold", "cannot write to cold storage; keeping cold data in memory",
               TT_F_ERR(err));
    } else if (r == TT_OK && before_ms != 0) {
        TT_LOG(TT_LOG_INFO, "cold", "writes to cold storage resumed");
    }
}

static void flush_extent(struct tt_cold *cold, struct tt_cold_extent *extent, bool is_behind)
{
    struct tt_err err;
    uint64_t begin_ns = tt_clock_ns(tt_clock_real());
    if (atomic_load(&extent->ref_count) == 1) { /* only the worker's reference is left */
        tt_cold_drop(extent);
        return;
    }
    tt_err_init(&err);
    int r = write_out(cold, extent, &err);
    record_write_result(cold, r, &err);
    if (r != TT_OK) {
        pthread_mutex_lock(&cold->lock);
        tt_list_push_back(cold->full.next, &extent->link); /* requeue at the front */
        cold->full_count++;
        pthread_mutex_unlock(&cold->lock);
        return;
    }
    tt_cold_drop(extent);
    if (cold->pace != NULL && !is_behind) {
        cold->is_stopping = !tt_pace_sleep(cold->pace, tt_clock_ns(tt_clock_real()) - begin_ns);
    }
}

/* Collects the worker's next tasks. Returns false and marks the worker idle if there are none. */
static bool next_tasks(struct tt_cold *cold, struct tasks *ret)
{
    bool writes = !cold->is_stopping && atomic_load(&cold->retry_ms) <= now_ms();
    pthread_mutex_lock(&cold->lock);
    struct tt_list *full = writes ? tt_list_pop_front(&cold->full) : NULL;
    cold->full_count -= full != NULL;
    *ret = (struct tasks){.dead = cold->dead,
                          .full = full != NULL ? TT_CONTAINER_OF(full, struct tt_cold_extent, link)
                                               : NULL,
                          .is_behind = cold->full_count > BEHIND_MAX,
                          .is_trimming = cold->is_trimming};
    cold->dead = NULL;
    cold->is_trimming = false;
    bool has_work = ret->dead != NULL || ret->full != NULL || ret->is_trimming;
    cold->is_scheduled = has_work;
    pthread_mutex_unlock(&cold->lock);
    if (writes && full == NULL) {
        atomic_store(&cold->retry_ms, 0); /* no backlog: the next extent is the retry */
    }
    return has_work;
}

static void run(struct tt_work *work)
{
    struct tt_cold *cold = TT_CONTAINER_OF(work, struct tt_cold, work);
    struct tasks tasks;
    while (next_tasks(cold, &tasks)) {
        free_dead_extents(cold, tasks.dead);
        if (tasks.is_trimming) {
            release_pages(cold);
        }
        if (tasks.full != NULL) {
            flush_extent(cold, tasks.full, tasks.is_behind);
        }
        measure_capacity(cold);
    }
}

/* ---- insertion ---- */

static void charge(struct tt_cold_extent *extent, size_t account, size_t size)
{
    extent->charged[account] += (uint32_t)size;
    atomic_fetch_add(&extent->cold->charged[account], size);
    atomic_fetch_add(&extent->cold->charged_total, size);
}

/* Opens a new extent and queues the previous one for writing, whose unused space is charged to
 * `account`. Returns NULL if EXTENTS_MAX is reached or mmap fails. */
static struct tt_cold_extent *open_extent(struct tt_cold *cold, size_t account)
{
    struct tt_cold_extent *full = cold->open;
    pthread_mutex_lock(&cold->lock);
    bool has_capacity = cold->ref_count <= EXTENTS_MAX;
    cold->ref_count += has_capacity;
    pthread_mutex_unlock(&cold->lock);
    if (!has_capacity) {
        return NULL;
    }
    void *bytes =
        mmap(NULL, EXTENT_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (bytes == MAP_FAILED) {
        cold_unref(cold);
        return NULL;
    }
    struct tt_cold_extent *extent = TT_NEW(struct tt_cold_extent);
    extent->cold = cold;
    extent->bytes = bytes;
    tt_list_init(&extent->link);
    atomic_init(&extent->ref_count, 1);
    cold->open = extent;
    if (full != NULL) {
        charge(full, account, EXTENT_SIZE - full->used);
        pthread_mutex_lock(&cold->lock);
        tt_list_push_back(&cold->full, &full->link);
        cold->full_count++;
        pthread_mutex_unlock(&cold->lock);
        wake(cold);
    }
    return extent;
}

static bool is_backing_off(struct tt_cold *cold)
{
    uint64_t retry_ms = atomic_load_explicit(&cold->retry_ms, memory_order_relaxed);
    if (retry_ms != 0 && retry_ms <= now_ms()) {
        wake(cold);
    }
    return retry_ms != 0;
}

const char *tt_cold_put(struct tt_cold *cold, struct tt_str tenant, struct tt_str bytes,
                        struct tt_cold_extent **ret_extent)
{
    struct tt_cold_extent *extent = cold->open;
    if (bytes.len == 0 || bytes.len > EXTENT_SIZE || is_backing_off(cold)) {
        return NULL;
    }
    size_t account = tt_keyed_hash(tenant) % ACCOUNTS;
    if (tenant.len > 0 && !tt_share_fits(atomic_load(&cold->charged[account]) + bytes.len,
                                         atomic_load(&cold->charged_total) + bytes.len,
                                         atomic_load(&cold->capacity))) {
        return NULL;
    }
    if (extent == NULL || extent->used + bytes.len > EXTENT_SIZE) {
        extent = open_extent(cold, account);
    }
    if (extent == NULL) {
        return NULL;
    }
    char *at = extent->bytes + extent->used;
    memcpy(at, bytes.ptr, bytes.len);
    extent->used += bytes.len;
    charge(extent, account, bytes.len);
    /* A reference is already held. */
    (void)atomic_fetch_add_explicit(&extent->ref_count, 1, memory_order_relaxed);
    *ret_extent = extent;
    return at;
}

void tt_cold_drop(struct tt_cold_extent *extent)
{
    struct tt_cold *cold = extent->cold;
    unsigned before = atomic_fetch_sub_explicit(&extent->ref_count, 1, memory_order_acq_rel);
    TT_ASSERT(before > 0);
    if (before > 1) {
        return;
    }
    pthread_mutex_lock(&cold->lock);
    bool is_closed = cold->is_closed;
    if (!is_closed) {
        extent->next = cold->dead;
        cold->dead = extent;
    }
    pthread_mutex_unlock(&cold->lock);
    if (is_closed) {
        extent_free(extent);
    } else {
        wake(cold);
    }
}

void tt_cold_trim(struct tt_cold *cold)
{
    pthread_mutex_lock(&cold->lock);
    cold->is_trimming = true;
    pthread_mutex_unlock(&cold->lock);
    wake(cold);
}

uint64_t tt_cold_size(struct tt_cold *cold)
{
    return atomic_load(&cold->size);
}

/* ---- lifecycle ---- */

struct tt_cold *tt_cold_new(const struct tt_cold_config *config)
{
    struct tt_cold *cold = TT_NEW(struct tt_cold);
    int r = pthread_mutex_init(&cold->lock, NULL);
    TT_ASSERT(r == 0);
    cold->pool = config->pool;
    cold->pace = config->pace;
    cold->path = tt_xasprintf("%s/cold", config->dir);
    cold->disk_reserve = config->disk_reserve;
    atomic_init(&cold->capacity, (uint64_t)EXTENTS_MAX * EXTENT_SIZE);
    cold->work.work = run;
    tt_list_init(&cold->full);
    tt_list_init(&cold->written);
    cold->ref_count = 1;
    cold->fd = -1;
    return cold;
}

void tt_cold_free(struct tt_cold *cold)
{
    if (cold == NULL) {
        return;
    }
    TT_ASSERT(!cold->is_scheduled);
    free_dead_extents(cold, TT_TAKE(cold->dead));
    cold->is_closed = true;
    for (struct tt_list *at; (at = tt_list_pop_front(&cold->full)) != NULL;) {
        tt_cold_drop(TT_CONTAINER_OF(at, struct tt_cold_extent, link));
    }
    if (cold->open != NULL) {
        tt_cold_drop(TT_TAKE(cold->open));
    }
    if (cold->fd >= 0) {
        (void)close(cold->fd); /* existing mappings stay valid */
    }
    cold_unref(cold);
}
