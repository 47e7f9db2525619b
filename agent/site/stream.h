/* An answer to home that has no end: a watch, a log that is followed, a session in a pod.
 *
 * It goes home in pieces, each a request that is answered when the client there has taken it; what
 * a session's client says is fetched in the same way.
 * Ownership: a stream frees itself after `ended`. Thread: that of the loop. Errors: told to who
 * asked; once the answer has begun, by breaking it off. */
#ifndef AGENT_SITE_STREAM_H
#define AGENT_SITE_STREAM_H

#include "agent/site/request.h"
#include "agent/site/site_agent_options.h"
#include "api/client/api_client.h"

struct stream;
struct stream_config {
    struct tt_loop *loop;                            /* keeps, as the others */
    struct tt_api_client *home;                      /* the connection by which it was asked for */
    const char *path;                                /* of the link at home */
    struct tt_api_client *here;                      /* who is asked */
    const struct link_side *here_side;               /* where, for sessions */
    struct tt_tls_context *here_tls;                 /* likewise */
    void (*ended)(void *ctx, struct stream *stream); /* last call, and never inside of start */
    void *ctx;                                       /* of ended */
};
/* Takes the question; home is not being closed. */
struct stream *stream_start(const struct stream_config *config, struct question *question);
uint64_t stream_id(const struct stream *stream); /* that of the question */
void stream_stop(struct stream *stream);         /* a request to end; idempotent */

#endif
