/* Controls the local terminal while a process in a container uses it.
 *
 * Ownership: caller-allocated; call ctl_terminal_restore before exiting.
 * Thread: one at a time.
 * Errors: TT_EBADREQUEST if standard input is not a terminal. */
#ifndef CTL_PODS_TERMINAL_H
#define CTL_PODS_TERMINAL_H

#include <termios.h>

#include "base/str.h"

struct ctl_terminal {
    struct termios saved; /* original settings; valid if is_raw */
    bool is_raw;
};
int ctl_terminal_raw(struct ctl_terminal *terminal, struct tt_err *err) TT_MUST_USE;
void ctl_terminal_restore(struct ctl_terminal *terminal);
/* Writes the size of the terminal on standard input to `out` as {"Width":80,"Height":24}, in
 * characters. Returns the length, or 0 if the size is unknown or the text does not fit. */
size_t ctl_terminal_size(char *out, size_t out_size);

#endif
