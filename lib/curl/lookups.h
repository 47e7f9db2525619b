/* Limits the threads on which curl resolves host names for one client. curl cannot stop such a
 * thread and does not report its end, so a lookup that outlives its call counts for a fixed time.
 *
 * Ownership: the client embeds the struct.
 * Thread: the loop's.
 * Errors: lookups_begin returns NULL at a limit. */
#ifndef LIB_CURL_LOOKUPS_H
#define LIB_CURL_LOOKUPS_H

#include "base/queue.h"
#include "base/share.h"
#include "lib/curl/loader.h"

struct lookups {
    struct tt_share_pool *threads; /* owned; one unit per lookup */
    struct tt_list abandoned;      /* owned; oldest first */
    size_t tenant_max;             /* in addition to the share; the tenant "" is exempt */
};

void lookups_init(struct lookups *lookups, size_t tenant_max);
void lookups_fini(struct lookups *lookups);
/* Reports whether the host of the transfer `easy` is a name rather than an IP address. */
bool lookups_is_needed(const struct curl *curl, CURL *easy);
/* Counts a lookup of `tenant`. Pass the result to tt_share_release when the lookup has ended, or to
 * lookups_abandon. */
struct tt_share *lookups_begin(struct lookups *lookups, struct tt_str tenant, uint64_t now_ms);
/* Takes a lookup that may still be running, and counts it until it has timed out. Accepts NULL. */
void lookups_abandon(struct lookups *lookups, struct tt_share *lookup, uint64_t now_ms);

#endif
