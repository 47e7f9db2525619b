/* What the query of a session asks for: ?command=sh&command=-c&…&stdin=true&tty=true.
 *
 * Ownership: words live in the arena. Thread: any. Errors: TT_EBADREQUEST bad escapes, no command,
 * no stream; TT_ETOOLARGE. */
#ifndef AGENT_SERVER_SESSION_QUERY_H
#define AGENT_SERVER_SESSION_QUERY_H

#include "agent/runtime/runtime.h"

struct session_query {
    struct rt_session session;  /* its kind is the caller's */
    const char *const *command; /* NUL-terminated words */
    size_t command_count;       /* 0 for ATTACH and PORTS */
};
/* ret_query->session.kind is set. With a terminal there is one output: errors are not wanted. */
int session_query_parse(struct tt_str query, struct tt_arena *arena,
                        struct session_query *ret_query, struct tt_err *err) TT_MUST_USE;

#endif
