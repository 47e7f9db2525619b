/* A window exists only while its account has a large proposal in flight. */
#include "api/serve/proposals.h"

#include "base/cpu_share.h"
#include "base/map.h"

enum { WINDOWS_MAX = 1 << 20 };

struct api_window {
    size_t size;         /* of the proposals that it has let pass */
    struct tt_list held; /* struct api_proposal; empty unless `size` has reached API_WINDOW_SIZE */
};
struct api_windows {
    struct tt_map *by_account;  /* owned, like its values */
    struct tt_share_pool *held; /* owned; bytes by account */
};

struct api_windows *api_windows_new(void)
{
    struct api_windows *windows = TT_NEW(struct api_windows);
    windows->by_account = tt_map_new(WINDOWS_MAX, tt_free);
    windows->held = tt_share_pool_new(API_HELD_SIZE_MAX);
    return windows;
}

void api_windows_free(struct api_windows *windows)
{
    if (windows != NULL) {
        tt_map_free(windows->by_account);
        tt_share_pool_free(windows->held);
        tt_free(windows);
    }
}

static struct tt_str key_of(const struct api_proposal *proposal)
{
    return tt_str((const char *)&proposal->account, sizeof proposal->account);
}

/* Returns the window of the proposal's account, or NULL if the table is full. */
static struct api_window *window_get(struct api_windows *windows,
                                     const struct api_proposal *proposal)
{
    struct api_window *window = tt_map_get(windows->by_account, key_of(proposal));
    if (window == NULL) {
        window = TT_NEW(struct api_window);
        tt_list_init(&window->held);
        if (tt_map_set(windows->by_account, key_of(proposal), window, NULL) != TT_OK) {
            tt_free(TT_TAKE(window));
        }
    }
    return window;
}

int api_window_enter(struct api_windows *windows, struct api_proposal *proposal)
{
    size_t size = proposal->op.command->size;
    if (proposal->window != NULL || proposal->account == TT_CPU_EXEMPT ||
        size < API_LARGE_PROPOSAL_SIZE) {
        return TT_OK;
    }
    struct api_window *window = window_get(windows, proposal);
    if (window == NULL) {
        return TT_EBUSY;
    }
    bool is_full = window->size >= API_WINDOW_SIZE;
    if (is_full && !tt_share_claim(windows->held, key_of(proposal), size, &proposal->held)) {
        return TT_EBUSY;
    }
    proposal->window = window;
    proposal->size = size;
    if (is_full) {
        tt_list_push_back(&window->held, &proposal->link);
        return TT_EPENDING;
    }
    window->size += size;
    return TT_OK;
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
        struct tt_list *node = tt_list_pop_front(&window->held);
        struct api_proposal *next = TT_CONTAINER_OF(node, struct api_proposal, link);
        tt_share_unclaim(&next->held);
        window->size += next->size;
        tt_list_push_back(ready, node);
    }
    if (window->size == 0) {
        (void)tt_map_remove(windows->by_account, key_of(proposal)); /* it exists */
    }
}
