/* The key of a queued fan-out is "<namespace>/", a struct fanout and the term. */
#include "reconciler/engine/fanout/fanout.h"

#include <string.h>

#include "base/crash.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/quarantine.h"

enum {
    IMMEDIATE_KEYS_MAX = 8,
    KEYS_PER_MS = 100, /* a fan-out waits in proportion to its size, which batches more changes */
    KEY_SIZE_MAX = 4096,
};

struct fanout { /* has no padding, because its bytes are compared */
    struct tt_key_queue *queue;
    const struct tt_index *index;
    void (*each)(void *observer, struct tt_str key);
    uint64_t delay_ms;
    const char *controller; /* static; the name to which a crash is attributed */
};

static bool run(const struct fanout *fanout, struct tt_str term, uint64_t now_ms, uint64_t wall_ms)
{
    struct tt_observer observer = {
        .queue = fanout->queue, .now_ms = now_ms + fanout->delay_ms, .wall_ms = wall_ms};
    tt_index_each(fanout->index, term, fanout->each, &observer);
    return !observer.overflow;
}

void tt_observe_each(struct tt_observer *observer, const struct tt_index *index, struct tt_str term,
                     void (*each)(void *observer, struct tt_str key), uint64_t delay_ms)
{
    const struct fanout fanout = {observer->queue, index, each, delay_ms,
                                  tt_crash_current_site.controller};
    size_t count = tt_index_count(index, term);
    if (count <= IMMEDIATE_KEYS_MAX || observer->fanouts == NULL) {
        observer->overflow |= count > 0 && !run(&fanout, term, observer->now_ms, observer->wall_ms);
        return;
    }
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, KEY_SIZE_MAX);
    tt_buf_str(&key, observer->ns);
    tt_buf_char(&key, '/');
    tt_buf_str(&key, tt_str((const char *)&fanout, sizeof fanout));
    tt_buf_str(&key, term);
    observer->overflow |=
        !tt_buf_ok(&key) || !tt_key_queue_add_at(observer->fanouts, tt_buf_view(&key),
                                                 observer->now_ms + count / KEYS_PER_MS);
}

void tt_observe_namespace(struct tt_observer *observer, struct tt_str ns, uint64_t delay_ms)
{
    tt_observe_object_at(observer, ns, TT_STR(""), observer->wall_ms + delay_ms);
}

bool tt_fanout_run(struct tt_str key, uint64_t revision, uint64_t now_ms, uint64_t wall_ms)
{
    struct fanout fanout;
    struct tt_str rest = tt_str_skip(key, (size_t)tt_str_find(key, '/') + 1);
    memcpy(&fanout, rest.ptr, sizeof fanout);
    tt_crash_enter((struct tt_crash_site){.controller = fanout.controller,
                                          .key = TT_STR(TT_QUARANTINE_ANY_KEY),
                                          .revision = revision});
    bool fits = run(&fanout, tt_str_skip(rest, sizeof fanout), now_ms, wall_ms);
    tt_crash_leave();
    return fits;
}
