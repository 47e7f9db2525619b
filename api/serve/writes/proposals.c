/* A window exists only while its account has a proposal in flight. */
#include "api/serve/writes/proposals.h"

#include "base/cpu_share.h"
#include "base/map.h"

enum { WINDOWS_MAX = 1 << 20 };

struct api_window {
    uint64_t id[2];      /* the account, and whether its proposals are large */
    size_t size;         /* of the proposals that it has let pass */
    struct tt_list held; /* struct api_proposal; empty unless `size` has reached API_WINDOW_SIZE */
};
struct api_windows {
    struct tt_map *by_id;       /* owned, like its values */
    struct tt_share_pool *held; /* owned; bytes by window */
};

struct api_windows *api_windows_new(void)
{
    struct api_windows *windows = TT_NEW(struct api_windows);
    windows->by_id = tt_map_new(WINDOWS_MAX, tt_free);
    windows->held = tt_share_pool_new(API_HELD_SIZE_MAX);
    return windows;
}

void api_windows_free(struct api_windows *windows)
{
    if (windows != NULL) {
        tt_map_free(windows->by_id);
        tt_share_pool_free(windows->held);
        tt_free(windows);
    }
}

static struct tt_str key_of(const uint64_t id[2])
{
    return tt_str((const char *)id, 2 * sizeof id[0]);
}

/* Returns the window with this ID, which it creates if necessary, or NULL if the table is full. */
static struct api_window *window_get(struct api_windows *windows, const uint64_t id[2])
{
    struct api_window *window = tt_map_get(windows->by_id, key_of(id));
    if (window == NULL) {
        window = TT_NEW(struct api_window);
        memcpy(window->id, id, sizeof window->id);
        tt_list_init(&window->held);
        if (tt_map_set(windows->by_id, key_of(id), window, NULL) != TT_OK) {
            tt_free(TT_TAKE(window));
        }
    }
    return window;
}

int api_window_enter(struct api_windows *windows, struct api_proposal *proposal, uint64_t now_ms)
{
    if (proposal->window != NULL) {
        return now_ms < proposal->op.deadline_ms ? TT_OK : TT_EBUSY;
    }
    if (proposal->account == TT_CPU_EXEMPT || proposal->is_bookkeeping) {
        return TT_OK;
    }
    const uint64_t id[2] = {proposal->account,
                            proposal->op.command->size >= API_LARGE_PROPOSAL_SIZE};
    struct api_window *window = window_get(windows, id);
    if (window == NULL) {
        return TT_EBUSY;
    }
    proposal->size = proposal->op.command->size + API_PROPOSAL_OVERHEAD;
    if (window->size < API_WINDOW_SIZE) {
        proposal->window = window;
        window->size += proposal->size;
        return TT_OK;
    }
    if (!tt_share_claim(windows->held, key_of(id), proposal->size, &proposal->held)) {
        return TT_EBUSY;
    }
    proposal->window = window;
    tt_list_push_back(&window->held, &proposal->link);
    return TT_EPENDING;
}

static void release(struct api_proposal *proposal, struct tt_list *ready)
{
    tt_share_unclaim(&proposal->held);
    proposal->window->size += proposal->size;
    tt_list_remove(&proposal->link);
    tt_list_push_back(ready, &proposal->link);
}

void api_window_leave(struct api_windows *windows, struct api_proposal *proposal,
                      struct tt_list *ready)
{
    struct api_window *window = TT_TAKE(proposal->window);
    if (window == NULL) {
        return;
    }
    window->size -= proposal->size;
    while (window->size < API_WINDOW_SIZE && !tt_list_empty(&window->held)) {
        release(TT_CONTAINER_OF(window->held.next, struct api_proposal, link), ready);
    }
    if (window->size == 0) {
        const uint64_t id[2] = {window->id[0], window->id[1]};
        (void)tt_map_remove(windows->by_id, key_of(id)); /* it exists */
    }
}

void api_windows_expire(struct api_windows *windows, uint64_t now_ms, struct tt_list *ready)
{
    struct tt_str key;
    void *value;
    for (size_t i = 0; tt_map_next(windows->by_id, &i, &key, &value);) {
        struct tt_list *held = &((struct api_window *)value)->held, *next;
        for (struct tt_list *node = held->next; node != held; node = next) {
            struct api_proposal *proposal = TT_CONTAINER_OF(node, struct api_proposal, link);
            next = node->next;
            if (proposal->op.deadline_ms <= now_ms) {
                release(proposal, ready);
            }
        }
    }
}
