#include "ctl/pods/terminal.h"

#include <errno.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

int ctl_terminal_raw(struct ctl_terminal *terminal, struct tt_err *err)
{
    if (tcgetattr(STDIN_FILENO, &terminal->saved) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "-t: standard input is not a terminal");
    }
    struct termios raw = terminal->saved;
    cfmakeraw(&raw);
    if (tcsetattr(STDIN_FILENO, TCSADRAIN, &raw) != 0) {
        return TT_FAIL_ERRNO(err, errno, "set up the terminal");
    }
    terminal->is_raw = true;
    return TT_OK;
}

void ctl_terminal_restore(struct ctl_terminal *terminal)
{
    if (terminal->is_raw) {
        terminal->is_raw = false;
        /* The terminal may have been closed. */
        (void)tcsetattr(STDIN_FILENO, TCSADRAIN, &terminal->saved);
    }
}

size_t ctl_terminal_size(char *out, size_t out_size)
{
    struct winsize size;
    if (ioctl(STDIN_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0) {
        return 0;
    }
    int written = snprintf(out, out_size, "{\"Width\":%u,\"Height\":%u}", (unsigned)size.ws_col,
                           (unsigned)size.ws_row);
    return written > 0 && (size_t)written < out_size ? (size_t)written : 0;
}
