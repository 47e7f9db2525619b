/* Lists, and optionally watches, a collection at many sites concurrently through their hub.
 *
 * Ownership: arguments are borrowed until the call returns.
 * Thread: one at a time.
 * Errors: TT_EUNAVAILABLE if some sites are unavailable. Each of them is named on standard error,
 * and the results of the other sites have been delivered by then. */
#ifndef CTL_COMMON_SITES_H
#define CTL_COMMON_SITES_H

#include "ctl/common/watch.h"

struct ctl_sites_query {
    const char *names;  /* "all", or a comma-separated list */
    struct tt_str path; /* collection path, ending in "?" or "&" */
    const char *accept; /* NULL: JSON */
    /* Receives each page of the results, one site after another. */
    void (*page)(void *ctx, const char *site, yyjson_val *root);
    /* Called after the initial lists and after each relist. Required with `event`, else unused. */
    void (*listed)(void *ctx);
    /* Receives each change after the lists, including from sites that become available again. A
     * site that cannot resume its watch is relisted first. Returns false to stop. NULL disables the
     * watch. */
    bool (*event)(void *ctx, const char *site, const struct ctl_event *event);
    void *ctx;
};
/* Lists the collection at the named sites and, if query->event is set, watches it until that
 * callback returns false. Blocks, and calls back on the calling thread. Does not start watching if
 * no site could be listed. */
int ctl_sites_list(struct ctl_session *session, const struct ctl_sites_query *query,
                   struct tt_err *err) TT_MUST_USE;

#endif
