/* Grants turns in FIFO order: the thread at the front of the queue has the turn. A thread whose
 * wait times out stays in the queue while it runs, so later threads also wait for it. The timeout
 * resolves a deadlock in which the waiting thread holds a lock that the running one needs. */
#include "base/headroom.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/intmath.h"
#include "base/mem.h"
#include "base/os.h"
#include "base/queue.h"
#include "base/str.h"

enum { RESERVE_SIZE = 256 << 20, NS_PER_MS = 1000000, NS_PER_S = 1000000000 };

struct tt_headroom {
    int statm_fd;            /* /proc/self/statm; -1 if it cannot be opened */
    _Atomic uint64_t usable; /* the limit minus the reserve, in bytes */
    _Atomic uint64_t wait_count;
    pthread_mutex_t lock;      /* guards `queue` */
    pthread_cond_t turn_ended; /* uses the monotonic clock */
    struct tt_list queue;      /* by attachment.link */
};

struct attachment {
    struct tt_headroom *headroom; /* NULL: the thread is exempt */
    size_t allocated;             /* bytes since the last check */
    bool is_queued;
    struct tt_list link;
};
/* Arenas are created everywhere and have no context, so their thread provides it. */
static _Thread_local struct attachment attachment;

struct tt_headroom *tt_headroom_new(uint64_t limit)
{
    struct tt_headroom *headroom = TT_NEW(struct tt_headroom);
    headroom->statm_fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    tt_headroom_set_limit(headroom, limit);
    tt_list_init(&headroom->queue);
    tt_cond_init_monotonic(&headroom->turn_ended);
    int r = pthread_mutex_init(&headroom->lock, NULL);
    TT_ASSERT(r == 0);
    return headroom;
}

void tt_headroom_free(struct tt_headroom *headroom)
{
    if (headroom == NULL) {
        return;
    }
    if (headroom->statm_fd >= 0) {
        (void)close(headroom->statm_fd); /* read-only */
    }
    (void)pthread_cond_destroy(&headroom->turn_ended);
    (void)pthread_mutex_destroy(&headroom->lock);
    tt_free(headroom);
}

void tt_headroom_set_limit(struct tt_headroom *headroom, uint64_t limit)
{
    /* A large server has more threads, sockets and page tables. */
    uint64_t reserve = tt_u64_max(tt_u64_min(limit / 4, RESERVE_SIZE), limit / 16);
    atomic_store(&headroom->usable, limit - reserve);
}

/* Returns the resident memory without mapped files, which the kernel can reclaim. proc(5) describes
 * the fields. */
static uint64_t anonymous_size(int statm_fd)
{
    enum { TOTAL, RESIDENT, SHARED, FIELD_COUNT };
    char text[128];
    ssize_t size = statm_fd >= 0 ? pread(statm_fd, text, sizeof text, 0) : 0;
    struct tt_str rest = tt_str(text, size > 0 ? (size_t)size : 0), field;
    uint64_t pages[FIELD_COUNT];
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        if (!tt_str_cut(&rest, ' ', &field) || !tt_str_to_u64(field, &pages[i])) {
            return 0;
        }
    }
    return (pages[RESIDENT] - tt_u64_min(pages[SHARED], pages[RESIDENT])) *
           (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t tt_headroom_measure(const struct tt_headroom *headroom)
{
    uint64_t usable = atomic_load(&headroom->usable);
    return usable - tt_u64_min(anonymous_size(headroom->statm_fd), usable);
}

bool tt_headroom_is_measured(const struct tt_headroom *headroom)
{
    return anonymous_size(headroom->statm_fd) > 0;
}

uint64_t tt_headroom_wait_count(const struct tt_headroom *headroom)
{
    return atomic_load(&headroom->wait_count);
}

void tt_headroom_attach(struct tt_headroom *headroom)
{
    if (attachment.is_queued) {
        pthread_mutex_lock(&attachment.headroom->lock);
        tt_list_remove(&attachment.link);
        pthread_cond_broadcast(&attachment.headroom->turn_ended);
        pthread_mutex_unlock(&attachment.headroom->lock);
    }
    attachment = (struct attachment){.headroom = headroom};
}

static void wait_for_turn(struct tt_headroom *headroom)
{
    uint64_t end_ns = tt_clock_ns(tt_clock_real()) + (uint64_t)TT_HEADROOM_WAIT_MS * NS_PER_MS;
    const struct timespec end = {(time_t)(end_ns / NS_PER_S), (long)(end_ns % NS_PER_S)};
    pthread_mutex_lock(&headroom->lock);
    atomic_fetch_add(&headroom->wait_count, !tt_list_empty(&headroom->queue));
    tt_list_init(&attachment.link);
    tt_list_push_back(&headroom->queue, &attachment.link);
    attachment.is_queued = true;
    for (int r = 0; r == 0 && headroom->queue.next != &attachment.link;) {
        r = pthread_cond_timedwait(&headroom->turn_ended, &headroom->lock, &end);
    }
    pthread_mutex_unlock(&headroom->lock);
}

void tt_headroom_throttle(size_t size)
{
    if (attachment.headroom == NULL || attachment.is_queued) {
        return;
    }
    attachment.allocated += size;
    if (attachment.allocated >= TT_HEADROOM_STEP) {
        attachment.allocated = 0;
        if (tt_headroom_measure(attachment.headroom) < size) {
            wait_for_turn(attachment.headroom);
        }
    }
}
