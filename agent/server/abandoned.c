/* The remaining output is discarded, because a blocked write would keep the session alive. */
#include "agent/server/abandoned.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"

/* Exceeds the socket buffers. A runtime that sends more has not read the end of its input, and only
 * a reset makes its writes fail. */
enum { DISCARD_SIZE_MAX = 16 << 20 };
enum { EXEC_MS = 60000 }; /* afterwards, only the limit of cri_execs.c applies */

struct abandoned {
    struct tt_list link;
    uv_poll_t poll;
    struct tt_timer timer;
    struct tt_share *share;
    size_t discarded_size;
    int fd;                       /* -1: `poll` is closed or unused */
    int handle_count;             /* not closed yet */
    char attached_id[RT_ID_SIZE]; /* "" for an exec */
    bool is_running;              /* set only during abandoned_prune */
};

static void handle_closed(struct abandoned *session)
{
    if (--session->handle_count == 0) {
        tt_free(session);
    }
}

static void on_timer_closed(struct tt_timer *timer)
{
    handle_closed(TT_CONTAINER_OF(timer, struct abandoned, timer));
}

static void on_poll_closed(uv_handle_t *handle)
{
    handle_closed(handle->data);
}

static void close_socket(struct abandoned *session)
{
    if (session->fd >= 0) {
        uv_close((uv_handle_t *)&session->poll, on_poll_closed);
        (void)close(session->fd); /* no input is pending */
        session->fd = -1;
    }
}

static void release(struct abandoned *session)
{
    tt_list_remove(&session->link);
    tt_share_release(session->share);
    close_socket(session);
    tt_timer_close(&session->timer, on_timer_closed);
}

static void on_timeout(struct tt_timer *timer)
{
    release(TT_CONTAINER_OF(timer, struct abandoned, timer));
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct abandoned *session = poll->data;
    char bytes[8192];
    (void)events; /* only one is requested */
    ssize_t size = status < 0 ? 0 : read(session->fd, bytes, sizeof bytes);
    session->discarded_size += size > 0 ? (size_t)size : 0;
    if (size == 0 || (size < 0 && errno != EAGAIN)) {
        release(session);
    } else if (session->discarded_size > DISCARD_SIZE_MAX) {
        close_socket(session);
    }
}

void abandoned_add(struct tt_list *list, struct tt_loop *loop, int fd, struct tt_share *share,
                   const char *attached_id)
{
    struct abandoned *session = TT_NEW(struct abandoned);
    *session = (struct abandoned){.share = share, .fd = -1, .handle_count = 1};
    tt_list_push_back(list, &session->link);
    tt_timer_init(&session->timer, loop, on_timeout);
    if (attached_id != NULL) {
        (void)snprintf(session->attached_id, sizeof session->attached_id, "%s", attached_id);
    } else {
        tt_timer_start(&session->timer, EXEC_MS, 0);
    }
    if (fd < 0) {
        return;
    }
    if (uv_poll_init(tt_loop_uv(loop), &session->poll, fd) < 0) {
        (void)close(fd); /* no input is pending */
        return;
    }
    session->poll.data = session;
    session->fd = fd;
    session->handle_count++;
    if (uv_poll_start(&session->poll, UV_READABLE, on_readable) < 0) {
        close_socket(session);
    }
}

static void mark_running(void *ctx, const struct pod *pod, const struct rt_pod *observed)
{
    struct tt_list *list = ctx;
    (void)pod; /* container IDs are unique */
    for (struct tt_list *node = list->next; node != list; node = node->next) {
        struct abandoned *session = TT_CONTAINER_OF(node, struct abandoned, link);
        for (size_t i = 0; session->fd < 0 && !session->is_running && i < observed->container_count;
             i++) {
            const struct rt_container *container = &observed->containers[i];
            session->is_running =
                container->state != RT_EXITED && strcmp(container->id, session->attached_id) == 0;
        }
    }
}

void abandoned_prune(struct tt_list *list, const struct sync *sync)
{
    struct tt_list *next;
    sync_each_running(sync, mark_running, list);
    for (struct tt_list *node = list->next; node != list; node = next) {
        struct abandoned *session = TT_CONTAINER_OF(node, struct abandoned, link);
        next = node->next;
        if (session->fd < 0 && session->attached_id[0] != '\0' && !session->is_running) {
            release(session);
        } else {
            session->is_running = false;
        }
    }
}

void abandoned_clear(struct tt_list *list)
{
    while (!tt_list_empty(list)) {
        release(TT_CONTAINER_OF(list->next, struct abandoned, link));
    }
}
