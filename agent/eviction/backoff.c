/* Keeps the backoffs in a small array, because few namespaces cause pressure at a time. */
#include "agent/eviction/backoff.h"

#include <stdio.h>

#include "base/intmath.h"

struct backoff *backoff_get(struct backoffs *backoffs, const char *ns, uint64_t now_ms,
                            uint64_t max_ms)
{
    struct backoff *found = &backoffs->items[0];
    for (size_t i = 1; i < BACKOFFS_MAX && strcmp(found->namespace, ns) != 0; i++) {
        struct backoff *item = &backoffs->items[i];
        found = strcmp(item->namespace, ns) == 0 || item->until_ms < found->until_ms ? item : found;
    }
    if (strcmp(found->namespace, ns) != 0 || found->until_ms + 2 * max_ms <= now_ms) {
        *found = (struct backoff){.since_ms = now_ms, .until_ms = now_ms};
        (void)snprintf(found->namespace, sizeof found->namespace, "%s", ns);
    }
    found->disk_periods = found->until_ms > now_ms ? found->disk_periods : 0;
    return found;
}

void backoff_start(struct backoff *backoff, bool escalates, uint64_t now_ms, uint64_t max_ms)
{
    backoff->count += escalates || backoff->count == 0;
    uint64_t doublings = tt_u64_min(backoff->count - 1, BACKOFF_DOUBLINGS);
    backoff->until_ms = now_ms + (max_ms >> (BACKOFF_DOUBLINGS - doublings));
}

void backoff_write(const struct backoffs *backoffs, uint64_t now_ms, struct tt_buf *out)
{
    for (size_t i = 0; i < BACKOFFS_MAX; i++) {
        if (backoffs->items[i].until_ms > now_ms) {
            tt_buf_printf(out, "%s%s", out->len > 0 ? "," : "", backoffs->items[i].namespace);
        }
    }
}
