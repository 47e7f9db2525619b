/* The namespaces that have recently caused pressure, and whose new pods must wait. See ADR 0552.
 *
 * Ownership: a zero-initialized value without allocations.
 * Thread: the loop thread.
 * Errors: none. If all entries are in use, the one that ends first is replaced. */
#ifndef AGENT_EVICTION_BACKOFF_H
#define AGENT_EVICTION_BACKOFF_H

#include "base/buf.h"

enum { BACKOFFS_MAX = 32, BACKOFF_NAME_SIZE = 64, BACKOFF_DOUBLINGS = 3 };

struct backoff {
    char namespace[BACKOFF_NAME_SIZE];
    uint64_t since_ms;     /* monotonic; when the entry was created */
    uint64_t until_ms;     /* monotonic */
    unsigned count;        /* of recent backoffs */
    unsigned disk_periods; /* of pressure that it has caused since it last had no backoff */
};
struct backoffs {
    struct backoff items[BACKOFFS_MAX];
};

/* Returns the entry of `ns`, or a new one without a backoff. An entry is forgotten 2 * `max_ms`
 * after its creation or the end of its backoff. */
struct backoff *backoff_get(struct backoffs *backoffs, const char *ns, uint64_t now_ms,
                            uint64_t max_ms);
/* Starts a backoff. It lasts an eighth of `max_ms`, or twice as long as the previous one if
 * `escalates` is set, up to `max_ms`. */
void backoff_start(struct backoff *backoff, bool escalates, uint64_t now_ms, uint64_t max_ms);
/* Appends the comma-separated namespaces whose backoff has not ended. */
void backoff_write(const struct backoffs *backoffs, uint64_t now_ms, struct tt_buf *out);

#endif
