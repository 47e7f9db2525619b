/* Limits the execs that containerd holds for a namespace (ADR 0789).
 *
 * containerd creates a directory of FIFOs in STATE/containers/ID/io before it starts an exec, and
 * removes it when it releases the exec. The link count of "io" therefore yields their number. STATE
 * is normally on tmpfs, so the loop reads it directly. */
#include <stdio.h>
#include <sys/stat.h>

#include "agent/runtime/cri_driver_internal.h"
#include "base/clock.h"

enum {
    EXECS_MAX = 256,           /* of a namespace */
    PRIORITY_EXECS_MAX = 1024, /* replaces it for probes and administrators */
    CONTAINER_RESERVE = 8,     /* what those can use in each container, beyond any limit */
    BUFFERED_MAX = 4,          /* execs of a namespace, beyond which output is discarded */
    IDLE_LINK_COUNT = 3,       /* its name, "." and the FIFOs of the main process */
    CACHE_MS = 100,
};

static size_t count_execs(const struct cri_driver *driver, struct tt_str id,
                          struct cri_execs *execs, uint64_t now_ms)
{
    if (now_ms >= execs->expire_ms) {
        char path[sizeof driver->state_dir + RT_ID_SIZE + sizeof "/containers//io"];
        struct stat st;
        (void)snprintf(path, sizeof path, "%s/containers/%.*s/io", driver->state_dir,
                       TT_STR_ARG(id));
        bool has_any = stat(path, &st) == 0 && st.st_nlink > IDLE_LINK_COUNT;
        execs->count = has_any ? st.st_nlink - IDLE_LINK_COUNT : 0;
        execs->count += execs->leaked_count;
        execs->expire_ms = now_ms + CACHE_MS;
    }
    return execs->count;
}

void cri_op_continue(struct cri_op *op, const struct tt_err *err)
{
    /* If containerd detects the deadline first, it returns UNKNOWN or resets the stream. */
    struct tt_err timeout;
    if (err != NULL && (op->call->verb == RT_EXEC || op->call->verb == RT_STOP) &&
        tt_clock_ms(tt_clock_real()) >= op->deadline_ms) {
        timeout = *err;
        timeout.code = TT_ETIMEOUT;
        err = &timeout;
    }
    op->next(op, err);
}

bool cri_may_buffer_output(const struct cri_op *op)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    size_t total = 0;
    struct tt_str id;
    void *detail;
    if (tt_share_count(op->share) > BUFFERED_MAX) { /* recent calls have no directory yet */
        return false;
    }
    for (size_t cursor = 0; tt_map_next(op->driver->details, &cursor, &id, &detail);) {
        struct cri_execs *execs = cri_details_execs(detail);
        if (strcmp(execs->namespace, cri_op_namespace(op)) == 0) {
            total += count_execs(op->driver, id, execs, now_ms);
        }
    }
    return total < BUFFERED_MAX;
}

int cri_check_execs(const struct cri_op *op, bool has_priority, struct tt_err *err)
{
    const struct cri_driver *driver = op->driver;
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    struct tt_str id = tt_str_c(op->id);
    void *detail = tt_map_get(driver->details, id);
    if (detail == NULL || driver->state_dir[0] == '\0') {
        return TT_OK;
    }
    struct cri_execs *target = cri_details_execs(detail);
    if (count_execs(driver, id, target, now_ms) < CONTAINER_RESERVE && has_priority) {
        return TT_OK;
    }
    const struct cri_execs *largest = target;
    size_t total = 0, limit = has_priority ? PRIORITY_EXECS_MAX : EXECS_MAX;
    for (size_t cursor = 0; tt_map_next(driver->details, &cursor, &id, &detail);) {
        struct cri_execs *execs = cri_details_execs(detail);
        if (strcmp(execs->namespace, target->namespace) == 0) {
            total += count_execs(driver, id, execs, now_ms);
            largest = execs->count > largest->count ? execs : largest;
        }
    }
    return total < limit
               ? TT_OK
               : TT_FAIL(
                     err, TT_EBUSY,
                     "the namespace has %zu unfinished execs on this node (limit %zu), including "
                     "those of disconnected clients: delete pod %s to release %zu of them",
                     total, limit, largest->pod, largest->count);
}
