/* Removes comments from the lines of resolv.conf(5).
 *
 * Ownership: the result borrows from the line.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_DNS_RESOLV_CONF_H
#define LIB_DNS_RESOLV_CONF_H

#include "base/str.h"

/* Returns the part of `line` before the first '#' or ';'. */
struct tt_str tt_resolv_conf_strip_comment(struct tt_str line);

#endif
