/* A collection, page by page: all at once may be more than a site's link takes.
 *
 * Ownership: borrows all until return. Thread: one. Errors: those of the session, and of `page`,
 * whichever comes first ends it. */
#ifndef CTL_COMMON_LISTING_H
#define CTL_COMMON_LISTING_H

#include "ctl/common/session.h"

struct ctl_listing {
    struct tt_str path; /* of the collection, ready for more parameters: "…?" or "…&" */
    const char *accept; /* NULL: JSON */
    /* Each page, valid until it returns: a List, or a Table. */
    int (*page)(void *ctx, yyjson_val *root, struct tt_err *err);
    void *ctx; /* of page */
};
int ctl_list_pages(struct ctl_session *session, const struct ctl_listing *listing,
                   struct tt_err *err) TT_MUST_USE;
/* The pages as one List, for who needs all of it. path: as above; the answer has no body. */
int ctl_list(struct ctl_session *session, struct tt_str path, struct ctl_answer *ret,
             struct tt_err *err) TT_MUST_USE;

#endif
