/* Splits the lines of resolv.conf(5), whose words are separated by spaces or tabs.
 *
 * Ownership: words borrow from the line.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_DNS_RESOLV_CONF_H
#define LIB_DNS_RESOLV_CONF_H

#include "base/str.h"

/* Removes the next word from *line and returns it. Returns "" at a comment or the line's end. */
struct tt_str tt_resolv_conf_next_word(struct tt_str *line);

#endif
