/* What a site's POST to its link says of itself, in its query: "id=7&status=200", "…&more",
 * "…&warning=text&warning=text", or "id=7&ask".
 *
 * Ownership: results borrow from the query. Thread: any. Errors: false. */
#ifndef API_ROUTES_SITES_SITE_HEADING_H
#define API_ROUTES_SITES_SITE_HEADING_H

#include "base/buf.h"

struct site_heading {
    uint64_t id, status; /* of the question; HTTP's */
    bool is_ask;         /* it wants what the client says, and has no status */
    bool has_more;       /* further pieces follow */
    struct tt_str rest;  /* warnings */
};
bool site_heading_parse(struct tt_str query, struct site_heading *ret);
/* A line each. */
void site_heading_warnings(struct tt_str rest, struct tt_buf *warnings);

#endif
