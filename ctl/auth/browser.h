/* Opens the user's browser, and receives an OAuth redirect on the loopback interface (RFC 8252).
 *
 * Ownership: the caller closes the socket. Results are in the arena.
 * Thread: the main thread; blocks.
 * Errors: TT_EUNAUTHORIZED if the provider reports an error; TT_ETIMEOUT after five minutes. */
#ifndef CTL_AUTH_BROWSER_H
#define CTL_AUTH_BROWSER_H

#include "base/mem.h"
#include "base/str.h"

/* Starts $BROWSER or the desktop's browser for an HTTP or HTTPS URL. A failure is not reported,
 * because the caller also prints the URL. */
void ctl_browser_open(const char *url);
/* Opens a percent-encoded URL that contains a secret. Other users can read command lines, so the
 * browser gets a private file that redirects to the URL. Returns the file's path, which the caller
 * removes and frees, or NULL. */
char *ctl_browser_open_secret(const char *url);
/* Listens on 127.0.0.1. If *port is 0, chooses a free port and stores it there. */
int ctl_redirect_listen(uint16_t *port, int *ret_fd, struct tt_err *err) TT_MUST_USE;
/* Waits for the redirect that has this `state`, and returns its authorization code. */
int ctl_redirect_receive(int fd, const char *state, struct tt_arena *arena, struct tt_str *ret_code,
                         struct tt_err *err) TT_MUST_USE;

#endif
