/* Provides both ends of TLS connections for tests: an acceptor, stream pairs and a record of each
 * end's events.
 *
 * Ownership: streams free themselves; ends stay on the test's stack until they are closed.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_LIB_TLS_ENDS_H
#define TESTS_UNIT_LIB_TLS_ENDS_H

#include "tests/unit/lib/tls/fixture.h"

/* One end of a connection and the events that it received. */
struct end {
    struct fixture *fixture;
    struct tt_tls_stream *stream; /* NULL once closed */
    bool echo;                    /* writes back what it reads */
    bool opened;
    bool closed;
    bool failed; /* closed with an error */
    size_t received_size;
    uint64_t received_sum; /* sum of the bytes; text verifies their order */
    char text[256];        /* the first bytes */
    char error[512];
    int code; /* error code */
    uint32_t writable_count;
    struct tt_peer_identity peer; /* role is NONE without a certificate */
    char alpn[32];
};

static inline void end_opened(void *ctx, struct tt_tls_stream *stream)
{
    struct end *end = ctx;
    const struct tt_peer_identity *peer = tt_tls_stream_peer(stream);
    assert_false(end->opened);
    end->opened = true;
    end->stream = stream;
    if (peer != NULL) {
        end->peer = *peer;
    }
    (void)snprintf(end->alpn, sizeof end->alpn, "%.*s", TT_STR_ARG(tt_tls_stream_alpn(stream)));
}

static inline void end_data(void *ctx, struct tt_tls_stream *stream, struct tt_str bytes)
{
    struct end *end = ctx;
    for (size_t i = 0; i < bytes.len; i++) {
        if (end->received_size + i < sizeof end->text - 1) {
            end->text[end->received_size + i] = bytes.ptr[i];
        }
        end->received_sum += (uint8_t)bytes.ptr[i];
    }
    end->received_size += bytes.len;
    if (end->echo) {
        assert_int_equal(tt_tls_stream_write(stream, bytes), 0);
        tt_tls_stream_flush(stream);
    }
}

static inline void end_writable(void *ctx, struct tt_tls_stream *stream)
{
    struct end *end = ctx;
    (void)stream;
    end->writable_count++;
}

static inline void end_closed(void *ctx, struct tt_tls_stream *stream, const struct tt_err *err)
{
    struct end *end = ctx;
    (void)stream;
    assert_false(end->closed);
    end->closed = true;
    end->stream = NULL;
    if (err != NULL) {
        end->failed = true;
        end->code = err->code;
        (void)tt_err_format(err, end->error, sizeof end->error);
    }
}

static inline struct tt_tls_stream_config end_config(struct end *end, struct tt_tls_context *tls)
{
    return (struct tt_tls_stream_config){
        .loop = end->fixture->loop,
        .tls = tls,
        .write_queue_max = 1 << 20,
        .events = {end_opened, end_data, end_writable, end_closed},
        .ctx = end,
    };
}

/* A listener that accepts one connection per waiting end. */
struct acceptor {
    struct fixture *fixture;
    struct tt_tls_context *tls;
    struct tt_tls_listener *listener;
    struct end *next; /* receives the next connection; NULL closes it */
    bool closed;
};

static inline void acceptor_accepted(void *ctx, int fd, const char *remote)
{
    struct acceptor *acceptor = ctx;
    struct tt_err err;
    tt_err_init(&err);
    assert_true(remote[0] != '\0');
    if (acceptor->next == NULL) { /* an abandoned connection */
        (void)close(fd);
        return;
    }
    struct tt_tls_stream_config config = end_config(acceptor->next, acceptor->tls);
    fixture_must(tt_tls_stream_accept(&config, fd, &acceptor->next->stream, &err), &err);
    acceptor->next = NULL;
}

static inline void acceptor_open(struct acceptor *acceptor, struct fixture *fixture,
                                 struct tt_tls_context *tls)
{
    struct tt_err err;
    tt_err_init(&err);
    *acceptor = (struct acceptor){.fixture = fixture, .tls = tls};
    struct tt_tls_listener_config config = {
        .loop = fixture->loop, .host = "127.0.0.1", .accepted = acceptor_accepted, .ctx = acceptor};
    fixture_must(tt_tls_listener_new(&config, &acceptor->listener, &err), &err);
    assert_true(tt_tls_listener_port(acceptor->listener) > 0);
}

static inline void acceptor_on_closed(void *ctx)
{
    ((struct acceptor *)ctx)->closed = true;
}

static inline bool acceptor_is_closed(void *ctx)
{
    return ((struct acceptor *)ctx)->closed;
}

static inline void acceptor_close(struct acceptor *acceptor)
{
    tt_tls_listener_close(acceptor->listener, acceptor_on_closed, acceptor);
    assert_true(fixture_turn_until(acceptor->fixture, acceptor_is_closed, acceptor));
}

/* Two ends of one connection. */
struct pair {
    struct end server;
    struct end client;
};

static inline void pair_connect(struct pair *pair, struct acceptor *acceptor,
                                struct tt_tls_context *tls, const char *server_name)
{
    struct tt_err err;
    tt_err_init(&err);
    memset(pair, 0, sizeof *pair);
    pair->server.fixture = acceptor->fixture;
    pair->client.fixture = acceptor->fixture;
    acceptor->next = &pair->server;
    struct tt_tls_stream_config config = end_config(&pair->client, tls);
    config.server_name = server_name;
    fixture_must(tt_tls_stream_connect(&config, "127.0.0.1",
                                       tt_tls_listener_port(acceptor->listener),
                                       &pair->client.stream, &err),
                 &err);
}

static inline bool pair_is_open(void *ctx)
{
    struct pair *pair = ctx;
    return pair->server.opened && pair->client.opened;
}

static inline bool pair_is_closed(void *ctx)
{
    struct pair *pair = ctx;
    return pair->server.closed && pair->client.closed;
}

/* Closes the connection and waits until both ends have seen the close. */
static inline void pair_close(struct pair *pair)
{
    if (pair->client.stream != NULL) {
        tt_tls_stream_close(pair->client.stream);
    }
    assert_true(fixture_turn_until(pair->client.fixture, pair_is_closed, pair));
}

#endif
