/* Links of a page that is passed on: those that begin at the root of its server begin at the
 * address that it has here.
 *
 *   <a href="/next">  →  <a href="/api/v1/namespaces/NS/pods/POD/proxy/next">
 * Scripts and styles are left alone. Ownership: a value; the prefix is borrowed. Thread: one.
 * Errors: none: what is no HTML comes out as it went in. Source: HTML, tokenization (the part that
 * links need). */
#ifndef API_ROUTES_PODS_PROXY_LINKS_H
#define API_ROUTES_PODS_PROXY_LINKS_H

#include "base/buf.h"

enum { PROXY_LINKS_NAME_SIZE = 16 };
struct proxy_links {
    struct tt_str prefix;             /* what links get before them; "": they stay */
    uint8_t state;                    /* enum link_state */
    char quote;                       /* that the present value ends with; 0: none */
    bool is_raw;                      /* the present tag opens a script or a style */
    uint8_t name_size;                /* filled of name */
    char name[PROXY_LINKS_NAME_SIZE]; /* of the present tag or attribute, cut, in lower case */
};
/* path: where the page is here; one that could end a link or a tag is not used. */
void proxy_links_init(struct proxy_links *links, struct tt_str path);
/* Appends the next bytes of the page. */
void proxy_links_write(struct proxy_links *links, struct tt_str bytes, struct tt_buf *out);
/* An address outside of a page, of a redirection: with the prefix, if it needs one. */
bool proxy_links_need(const struct proxy_links *links, struct tt_str address);

#endif
