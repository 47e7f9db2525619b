/* What one cluster may ask another over its link: one rule for both ends.
 *
 * Home refuses what breaks it, since the site leaves such a question out, which looks like a link
 * that is dead. Ownership: borrows. Thread: any. Errors: TT_EBADREQUEST. */
#ifndef API_CLIENT_SITE_REQUEST_H
#define API_CLIENT_SITE_REQUEST_H

#include "lib/http/server.h"

enum { TT_SITE_USER_SIZE_MAX = 512, TT_SITE_HANDSHAKE_MAX = 8 };

/* They become headers and a request line. path: with the query; accept: may be empty. */
int tt_site_question_check(struct tt_str user, struct tt_str path, struct tt_str accept,
                           struct tt_err *err) TT_MUST_USE;
/* How it is asked, what type its body has, and its Tutti-Request-Id; the last two may be empty. */
int tt_site_change_check(struct tt_str method, struct tt_str type, struct tt_str key,
                         struct tt_err *err) TT_MUST_USE;
/* What a session's connection is to become; "": there is none. */
int tt_site_upgrade_check(struct tt_str upgrade, struct tt_err *err) TT_MUST_USE;
/* The headers with which a session agrees on its protocol cross as lines of "name: value". */
void tt_site_handshake_write(struct tt_buf *buf, const struct tt_http_header *header);
/* Borrows from lines. Refuses headers that belong to HTTP or to us, and too many. */
int tt_site_handshake_read(struct tt_str lines,
                           struct tt_http_header headers[TT_SITE_HANDSHAKE_MAX], size_t *ret_count,
                           struct tt_err *err) TT_MUST_USE;

#endif
