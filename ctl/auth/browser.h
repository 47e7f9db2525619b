/* Opens the user's browser, and receives an OAuth redirect on the loopback interface (RFC 8252).
 *
 * Ownership: the caller closes the socket. Results are in the arena.
 * Thread: the main thread; blocks.
 * Errors: TT_EUNAUTHORIZED if the provider reports an error; TT_ETIMEOUT after five minutes. */
#ifndef CTL_AUTH_BROWSER_H
#define CTL_AUTH_BROWSER_H

#include "base/mem.h"
#include "base/str.h"

/* Starts $BROWSER or the desktop's browser for `url`, without waiting for it. Ignores a URL that
 * does not start with "http://" or "https://". Reports no failure, so also print the URL. */
void ctl_browser_open(const char *url);
/* Opens a URL that contains a secret in the browser. Other users can read command lines, so the
 * browser gets a private file in $HOME or /tmp that redirects to `url`, which is not escaped and
 * must be percent-encoded. Returns the file's path, even if no browser started, or NULL if the file
 * cannot be created. The caller removes the file and frees the path. */
char *ctl_browser_open_secret(const char *url);
/* Opens a TCP socket that listens on 127.0.0.1:*port, for ctl_redirect_receive, and stores it in
 * *ret_fd. If *port is 0, chooses a free port and stores it there. */
int ctl_redirect_listen(uint16_t *port, int *ret_fd, struct tt_err *err) TT_MUST_USE;
/* Waits on the listening socket `fd` for a GET of /callback whose query has this `state`, and
 * stores its authorization code in *ret_code. Responds to other requests with 404 and keeps
 * waiting. Returns TT_EUNAUTHORIZED if the redirect has no code. */
int ctl_redirect_receive(int fd, const char *state, struct tt_arena *arena, struct tt_str *ret_code,
                         struct tt_err *err) TT_MUST_USE;

#endif
