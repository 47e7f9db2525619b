/* Streams a long-running response to the hub: a watch, a followed log or a session in a pod.
 *
 * The response is sent in chunks. Each chunk is a request that completes when the hub's client has
 * consumed it. A session's input is fetched from the hub in the same way.
 *
 * Ownership: a stream frees itself after calling `ended`.
 * Thread: the loop thread.
 * Errors: returned to the requester; once the response has started, by aborting it. */
#ifndef AGENT_SITE_STREAM_H
#define AGENT_SITE_STREAM_H

#include "agent/site/request.h"
#include "agent/site/site_agent_options.h"
#include "api/client/api_client.h"

struct stream;
struct stream_config {
    struct tt_loop *loop;                     /* borrowed, as are all fields */
    struct tt_api_client *hub;                /* the connection that the request arrived on */
    const char *path;                         /* path of the link subresource on the hub */
    struct tt_api_client *local;              /* for watches and logs */
    const struct tt_kubeconfig *local_config; /* for sessions */
    struct tt_tls_context *local_tls;         /* NULL = the credentials of local_config */
    void (*ended)(void *ctx, struct stream *stream); /* called last; never from within start */
    void *ctx;
};
/* Starts serving a watch, followed log or session from the local cluster and relaying it to the
 * hub. Takes over the strings of `request` and zeroes it. Never returns NULL. The hub client must
 * not be closing. */
struct stream *stream_start(const struct stream_config *config, struct site_request *request);
/* Returns the ID of the hub's request that the stream responds to. */
uint64_t stream_id(const struct stream *stream);
/* Cancels the stream's requests. Once they have finished, the stream calls `ended` and frees
 * itself. Further calls before that have no effect. */
void stream_stop(struct stream *stream);

#endif
