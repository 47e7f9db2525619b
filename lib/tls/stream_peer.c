/* Reports what a stream knows about its peer. */
#include "lib/tls/stream_internal.h"

const struct tt_peer_identity *tt_tls_stream_peer(const struct tt_tls_stream *stream)
{
    return stream->has_peer ? &stream->peer : NULL;
}

struct tt_str tt_tls_stream_alpn(const struct tt_tls_stream *stream)
{
    const unsigned char *name = NULL;
    unsigned size = 0;
    if (stream->ssl != NULL) {
        SSL_get0_alpn_selected(stream->ssl, &name, &size);
    }
    return tt_str((const char *)name, size);
}

bool tt_tls_stream_refused(const struct tt_tls_stream *stream)
{
    return stream->refused;
}

const char *tt_tls_stream_remote(const struct tt_tls_stream *stream)
{
    return stream->remote;
}

bool tt_tls_stream_is_disconnected(const struct tt_tls_stream *stream)
{
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    return stream->fd < 0 || getpeername(stream->fd, (struct sockaddr *)&peer, &size) != 0;
}
