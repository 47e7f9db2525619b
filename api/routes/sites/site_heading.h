/* Parses the query of a site's POST to its link: "id=7&status=200", optionally followed by "&more"
 * or "&warning=text&warning=text"; or "id=7&ask".
 *
 * Ownership: results borrow from the query.
 * Thread: any.
 * Errors: false for a malformed query. */
#ifndef API_ROUTES_SITES_SITE_HEADING_H
#define API_ROUTES_SITES_SITE_HEADING_H

#include "base/buf.h"

enum { SITE_TYPE_SIZE = 160 };

struct site_heading {
    uint64_t id, status; /* request ID and HTTP status */
    bool is_pull;        /* fetches the client's data; has no status */
    bool has_more;       /* more chunks follow */
    struct tt_str rest;  /* the encoded warnings */
};
/* Parses `query`. Replaces a status that is not valid for the response with 502. */
bool site_heading_parse(struct tt_str query, struct site_heading *ret);
/* Decodes the "warning=text" query parameters in `rest` and appends their texts to `warnings`, each
 * followed by a newline. Skips other parameters, and texts that are empty or cannot be decoded. */
void site_heading_warnings(struct tt_str rest, struct tt_buf *warnings);
/* Copies the content type of a site's response if it is JSON or plain text, and otherwise stores
 * "application/octet-stream". The response is served from this cluster's origin, so a browser must
 * not run it as a page or a script. */
void site_heading_content_type(struct tt_str type, char ret_type[SITE_TYPE_SIZE]);

#endif
