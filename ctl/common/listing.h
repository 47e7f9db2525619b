/* Lists a collection page by page, because a whole list may exceed the size limit of a site's
 * connection to the hub.
 *
 * Ownership: arguments are borrowed until the call returns.
 * Thread: one at a time.
 * Errors: the first error of the session or of `page` ends the listing. */
#ifndef CTL_COMMON_LISTING_H
#define CTL_COMMON_LISTING_H

#include "ctl/common/session.h"

struct ctl_listing {
    struct tt_str path; /* collection path, ending in "?" or "&" */
    const char *accept; /* NULL: JSON */
    /* Receives each page, a List or a Table. `root` is valid only during the call. */
    int (*page)(void *ctx, yyjson_val *root, struct tt_err *err);
    void *ctx;
};
/* Fetches the collection in pages of up to 500 objects and passes each page to listing->page.
 * Blocks until the last page or the first error. If the history is compacted meanwhile, later pages
 * show a newer revision, so a watch must start from the resourceVersion of the first page. */
int ctl_list_pages(struct ctl_session *session, const struct ctl_listing *listing,
                   struct tt_err *err) TT_MUST_USE;
/* Fetches all pages of the API collection at `path` and merges them into one List in ret->doc;
 * ret->body is not set. `path` must end in "?" or "&". Pass a zeroed `ret`, and release it with
 * ctl_response_fini. */
int ctl_list(struct ctl_session *session, struct tt_str path, struct ctl_response *ret,
             struct tt_err *err) TT_MUST_USE;

#endif
