/* Fuzzes the WebSocket and SPDY decoders through the filters of exec and port-forward sessions. The
 * first byte selects the filter and the kind of session, and the second byte selects the read size.
 * The rest is sent by the client and then by the runtime. Input continues after an error, because
 * a tunnel closes asynchronously. The SPDY that a filter encodes must decode again. */
#include "agent/server/channels.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { IS_PORTS = 1, IS_WEBSOCKET = 2, IS_TRANSLATED = 4, STREAMS_MAX = 8, OUT_MAX = 16 << 20 };

static void check_spdy(struct tt_str bytes)
{
    struct tt_spdy spdy;
    struct tt_spdy_event event;
    int r = TT_OK;
    tt_spdy_init(&spdy);
    while (tt_spdy_next(&spdy, &bytes, &event, &r)) {
        TT_ASSERT(event.kind != TT_SPDY_OPEN);
    }
    TT_ASSERT(r == TT_OK && spdy.control.len == 0 && spdy.data.id == 0);
    tt_spdy_fini(&spdy);
}

static void feed(const struct tt_http_filter *filter, void *ctx, struct tt_str input,
                 size_t read_size, bool encodes_spdy)
{
    TT_AUTO_BUF struct tt_buf to_tunnel;
    TT_AUTO_BUF struct tt_buf to_client;
    tt_buf_init(&to_tunnel, OUT_MAX);
    tt_buf_init(&to_client, OUT_MAX);
    for (struct tt_str rest = input; rest.len > 0; rest = tt_str_skip(rest, read_size)) {
        TT_IGNORE(filter->from_client(ctx, tt_str_head(rest, read_size), &to_tunnel, &to_client));
    }
    for (struct tt_str rest = input; rest.len > 0; rest = tt_str_skip(rest, read_size)) {
        TT_IGNORE(filter->from_tunnel(ctx, tt_str_head(rest, read_size), &to_tunnel, &to_client));
    }
    if (encodes_spdy && tt_buf_ok(&to_tunnel)) {
        check_spdy(tt_buf_view(&to_tunnel));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    const struct tt_str input = tt_str((const char *)data + 2, size - 2);
    const size_t read_size = (size_t)data[1] * data[1] + 1;
    const bool is_ports = (data[0] & IS_PORTS) != 0, is_websocket = (data[0] & IS_WEBSOCKET) != 0;
    const struct rt_session session = {
        .kind = is_ports ? RT_SESSION_PORTS : RT_SESSION_EXEC, .has_stdin = true, .has_tty = true};
    struct forwarded_streams *streams = forwarded_streams_new(STREAMS_MAX, tt_clock_real());
    struct session_filter *filter = session_filter_new(streams, TT_STR("shop"), session.kind);
    if ((data[0] & IS_TRANSLATED) != 0) {
        struct channels channels = {
            .session = session, .filter = filter, .protocol = "v5.channel.k8s.io"};
        tt_spdy_init(&channels.spdy);
        feed(&channels_filter, &channels, input, read_size, true);
        channels_fini(&channels);
    } else {
        feed(session_filter_for(is_websocket ? TT_STR("websocket") : TT_STR("SPDY/3.1")), filter,
             input, read_size, !is_websocket);
    }
    session_filter_free(filter);
    forwarded_streams_free(streams);
    return 0;
}
