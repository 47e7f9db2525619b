/* Protects the container runtime, which all pods of a node share, from the clients of sessions.
 *
 * A runtime's streaming server allocates what a frame announces (CVE-2026-35469), buffers whole
 * frames and terminal sizes, and accepts any number of streams. The agent therefore decodes a
 * client's SPDY and encodes it again, validates untranslated WebSocket frames, and limits both.
 *
 * Ownership: free every filter before its forwarded_streams.
 * Thread: the loop thread.
 * Errors: any error ends the session. */
#ifndef AGENT_SERVER_SESSION_FILTER_H
#define AGENT_SERVER_SESSION_FILTER_H

#include "agent/runtime/runtime.h"
#include "base/clock.h"
#include "lib/http/spdy.h"
#include "lib/http/splice.h"
#include "lib/http/websocket.h"

enum {
    SESSION_COMMAND_STREAMS_MAX = 8,    /* of exec and attach, which need five */
    SESSION_CONTROL_SIZE_MAX = 1 << 20, /* all input of exec and attach other than stdin */
    SESSION_FRAME_SIZE_MAX = 2 << 20,   /* of an untranslated WebSocket frame */
    /* How long an abandoned stream still counts. The runtime waits that long for the second stream
     * of a connection, even after the session has ended. */
    SESSION_STREAM_LINGER_MS = 30000,
    /* How long the runtime must be silent before it receives the pings of exec or attach. */
    SESSION_IDLE_MS = 60000,
};
/* The Status for a client whose runtime has disconnected without one. kubectl treats a missing
 * Status as success. */
#define SESSION_INTERRUPTED                                                                        \
    "{\"status\":\"Failure\",\"reason\":\"ServiceUnavailable\",\"message\":\"the connection to "   \
    "the container runtime closed unexpectedly: the output may be incomplete\"}"

/* Divides the port forwarding streams of a node among namespaces. */
struct forwarded_streams;
struct forwarded_streams *forwarded_streams_new(size_t limit, const struct tt_clock *clock);
void forwarded_streams_free(struct forwarded_streams *streams);

struct session_filter;
struct session_filter *session_filter_new(struct forwarded_streams *streams, struct tt_str ns,
                                          enum rt_session_kind kind);
void session_filter_free(struct session_filter *filter);
/* Returns the callbacks for an untranslated session with this Upgrade header, or NULL if the
 * protocol is not supported. Their context is a struct session_filter. */
const struct tt_http_filter *session_filter_for(struct tt_str upgrade);

/* Decodes a client's SPDY and appends equivalent frames to `out`. Returns an error if the input is
 * malformed or exceeds a limit. */
int session_filter_spdy(struct session_filter *filter, struct tt_str bytes,
                        struct tt_buf *out) TT_MUST_USE;
/* Reads the runtime's SPDY to release the streams that it closes. Returns TT_EPROTO if it is
 * malformed. */
int session_filter_observe(struct session_filter *filter, struct tt_str bytes) TT_MUST_USE;
/* Counts input against SESSION_CONTROL_SIZE_MAX. Returns TT_ETOOLARGE above that limit. */
int session_filter_charge(struct session_filter *filter, size_t size) TT_MUST_USE;

#endif
