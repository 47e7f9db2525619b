/* Parses the query of a streaming session, e.g. ?command=sh&command=-c&stdin=true&tty=true.
 *
 * Ownership: the command is allocated in the arena.
 * Thread: any.
 * Errors: TT_EBADREQUEST for an invalid escape, no command or no stream; TT_ETOOLARGE. */
#ifndef AGENT_SERVER_SESSION_QUERY_H
#define AGENT_SERVER_SESSION_QUERY_H

#include "agent/runtime/runtime.h"

struct session_query {
    struct rt_session session;  /* the caller sets its kind */
    const char *const *command; /* NUL-terminated arguments */
    size_t command_count;       /* 0 for ATTACH and PORTS */
    struct tt_str pod_uid;      /* empty if the server has not sent it */
};
/* Parses the URL query of an exec, attach or port forwarding request into the command, streams and
 * ports. Set ret_query->session.kind first. Ignores unknown parameters. A TTY disables stderr. Only
 * exec requires a command; exec and attach require stdin, stdout or stderr. */
int session_query_parse(struct tt_str query, struct tt_arena *arena,
                        struct session_query *ret_query, struct tt_err *err) TT_MUST_USE;

#endif
