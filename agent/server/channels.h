/* Clients that speak WebSocket, before a runtime that speaks SPDY.
 *
 * v5.channel.k8s.io and v4: each message begins with a byte that says which stream it belongs to;
 * in v5 a client can end its input. SPDY/3.1+portforward.k8s.io: messages are SPDY as it is. Older
 * protocols the runtime speaks itself.
 * Ownership: a value; fini. Thread: that of the loop. Errors: TT_EPROTO ends the session.
 * Source: Kubernetes' remotecommand and port forwarding, as measured with kubectl. */
#ifndef AGENT_SERVER_CHANNELS_H
#define AGENT_SERVER_CHANNELS_H

#include "agent/runtime/runtime.h"
#include "lib/http/spdy.h"
#include "lib/http/splice.h"
#include "lib/http/websocket.h"

struct channels {
    struct rt_session session;             /* which streams there are */
    const char *protocol;                  /* agreed with the client; static */
    char accept[TT_WEBSOCKET_ACCEPT_SIZE]; /* the answer to its key */
    struct tt_websocket socket;            /* what comes from the client */
    struct tt_spdy spdy;                   /* what comes from the runtime */
    uint32_t stream;                       /* the SPDY stream that the client's message is for */
    bool is_end;                           /* that message ends a stream: its byte says which */
};
extern const struct tt_http_filter channels_filter; /* its context is a struct channels */
/* False: this request is the runtime's to understand. */
bool channels_init(struct channels *channels, const struct tt_http_request *request,
                   const struct rt_session *session);
void channels_fini(struct channels *channels); /* zeroed is fine */

#endif
