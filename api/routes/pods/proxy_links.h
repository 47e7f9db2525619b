/* Rewrites the root-relative links in a proxied HTML page to start with the proxy prefix.
 *
 *   <a href="/next">  →  <a href="/api/v1/namespaces/NS/pods/POD/proxy/next">
 *
 * Scripts and styles are not changed.
 *
 * Ownership: a plain value that borrows the prefix.
 * Thread: one.
 * Errors: none; input that is not HTML passes through unchanged.
 * Source: the tokenization rules of HTML, as far as links need them. */
#ifndef API_ROUTES_PODS_PROXY_LINKS_H
#define API_ROUTES_PODS_PROXY_LINKS_H

#include "base/buf.h"

enum { PROXY_LINKS_NAME_SIZE = 16 };
struct proxy_links {
    struct tt_str prefix;             /* added to links; "" disables rewriting */
    uint8_t state;                    /* enum link_state */
    char quote;                       /* ends the current value; 0 if unquoted */
    bool is_raw;                      /* the current tag opens a script or style */
    uint8_t name_size;                /* bytes used in name */
    char name[PROXY_LINKS_NAME_SIZE]; /* current tag or attribute; truncated, lower case */
};
/* Initializes a rewriter that prefixes the root-relative links of a proxied HTML page with `path`,
 * which it borrows. Rewriting is disabled if `path` has a character other than letters, digits and
 * "-._~%:/@+,=", because that could terminate a link or tag. */
void proxy_links_init(struct proxy_links *links, struct tt_str path);
/* Appends the next bytes of a proxied HTML page to `out`, adding the proxy prefix to root-relative
 * links. Chunks may be split anywhere; a link's leading slash is held back until the next byte
 * arrives, and is lost if the page ends there. */
void proxy_links_write(struct proxy_links *links, struct tt_str bytes, struct tt_buf *out);
/* Reports whether a URL, such as a redirect target, needs the proxy prefix: it starts with "/" but
 * not "//", and rewriting is enabled. */
bool proxy_links_needs_prefix(const struct proxy_links *links, struct tt_str address);

#endif
