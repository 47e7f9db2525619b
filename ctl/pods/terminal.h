/* The terminal that tuttictl runs on, while a program in a container has it.
 *
 * Ownership: a value; restore it before the end. Thread: one. Errors: TT_EBADREQUEST when standard
 * input is no terminal. */
#ifndef CTL_PODS_TERMINAL_H
#define CTL_PODS_TERMINAL_H

#include <termios.h>

#include "base/str.h"

struct ctl_terminal {
    struct termios before; /* valid when is_raw */
    bool is_raw;           /* each key goes through as it is */
};
int ctl_terminal_raw(struct ctl_terminal *terminal, struct tt_err *err) TT_MUST_USE;
void ctl_terminal_restore(struct ctl_terminal *terminal);
/* {"Width":80,"Height":24}; 0: the size is unknown. */
size_t ctl_terminal_size(char *out, size_t out_size);

#endif
