/* One question to many sites at the same time, by way of the cluster that they report to.
 *
 * Ownership: borrows all until return. Thread: one. Errors: that some sites are missing; the others
 * have been told by then, and each missing one is named on standard error. */
#ifndef CTL_COMMON_SITES_H
#define CTL_COMMON_SITES_H

#include "ctl/common/watch.h"

struct ctl_sites_question {
    const char *names;  /* "all", or a list with commas */
    struct tt_str path; /* of a collection, ready for more parameters: "…?" or "…&" */
    const char *accept; /* NULL: JSON */
    /* Each page of an answer, site after site. */
    void (*page)(void *ctx, const char *site, yyjson_val *root);
    void (*listed)(void *ctx); /* behind the last page, and that of one listed anew; with event */
    /* Then each change, also of sites that were missing and come back: their list first, if they do
     * not know what was seen. NULL: the lists are all. False: enough. */
    bool (*event)(void *ctx, const char *site, const struct ctl_event *event);
    void *ctx; /* of all three */
};
int ctl_sites_ask(struct ctl_session *session, const struct ctl_sites_question *question,
                  struct tt_err *err) TT_MUST_USE;

#endif
