/* Tests WebSocket framing with valid frames and with violations of RFC 6455. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/http/websocket.h"

static void accept_key_matches_rfc_example(void **state)
{
    (void)state;
    char out[TT_WEBSOCKET_ACCEPT_SIZE];
    tt_websocket_accept(TT_STR("dGhlIHNhbXBsZSBub25jZQ=="), out);
    assert_string_equal(out, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
}

static void messages_do_not_depend_on_chunk_size(void **state)
{
    (void)state;
    /* "Hello" in two frames with a ping between them; an empty binary message. */
    static const char bytes[] = "\x01\x83\0\0\0\0Hel"
                                "\x89\x81\x01\x02\x03\x04\x79"
                                "\x80\x82\x37\xfa\x21\x3d\x5b\x95"
                                "\x82\x80\0\0\0\0";
    for (size_t step = 1; step <= sizeof bytes; step++) {
        struct tt_websocket socket = {0};
        struct tt_websocket_chunk chunk;
        TT_AUTO_BUF struct tt_buf text;
        int firsts = 0;
        int pings = 0;
        int code = TT_OK;
        tt_buf_init(&text, 64);
        for (size_t at = 0; at < sizeof bytes - 1; at += step) {
            struct tt_str input = tt_str_head(tt_str(bytes + at, sizeof bytes - 1 - at), step);
            while (tt_websocket_next(&socket, &input, &chunk, &code)) {
                if (chunk.kind == TT_WEBSOCKET_PING) {
                    assert_true(tt_str_eq_c(chunk.bytes, "x"));
                    pings++;
                    continue;
                }
                firsts += chunk.is_first;
                tt_buf_str(&text, chunk.bytes);
            }
            assert_int_equal(code, TT_OK);
        }
        assert_true(tt_str_eq_c(tt_buf_view(&text), "Hello"));
        assert_int_equal(firsts, 2);
        assert_int_equal(pings, 1);
    }
}

static void protocol_violations_are_reported(void **state)
{
    (void)state;
    static const struct tt_str frames[] = {
        {"\x82\x01x12345", 8},           /* not masked */
        {"\xc2\x80\0\0\0\0", 6},         /* reserved bit set */
        {"\x80\x80\0\0\0\0", 6},         /* continuation without a message */
        {"\x09\x80\0\0\0\0", 6},         /* fragmented ping */
        {"\x88\xfe\x01\x00\0\0\0\0", 8}, /* oversized close frame */
    };
    for (size_t i = 0; i < sizeof frames / sizeof frames[0]; i++) {
        struct tt_websocket socket = {0};
        struct tt_websocket_chunk chunk;
        struct tt_str input = frames[i];
        int code = TT_OK;
        assert_false(tt_websocket_next(&socket, &input, &chunk, &code));
        assert_int_equal(code, TT_EPROTO);
        input = TT_STR("\x82\x80\0\0\0\0"); /* valid, but the error is permanent */
        assert_false(tt_websocket_next(&socket, &input, &chunk, &code));
        assert_int_equal(code, TT_EPROTO);
    }
}

static void lengths_use_shortest_encoding(void **state)
{
    (void)state;
    static char zeros[70000];
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 1 << 20);
    tt_websocket_put(&out, TT_WEBSOCKET_BINARY, TT_STR("\1"), TT_STR("ab"));
    assert_int_equal(out.len, 5);
    assert_memory_equal(out.ptr, "\x82\x03\x01\x61\x62", 5);
    tt_buf_reset(&out);
    tt_websocket_put(&out, TT_WEBSOCKET_BINARY, TT_STR(""), tt_str(zeros, 300));
    assert_memory_equal(out.ptr, "\x82\x7e\x01\x2c", 4);
    tt_buf_reset(&out);
    tt_websocket_put(&out, TT_WEBSOCKET_BINARY, TT_STR(""), tt_str(zeros, sizeof zeros));
    assert_memory_equal(out.ptr, "\x82\x7f\0\0\0\0\0\x01\x11\x70", 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(accept_key_matches_rfc_example),
        cmocka_unit_test(messages_do_not_depend_on_chunk_size),
        cmocka_unit_test(protocol_violations_are_reported),
        cmocka_unit_test(lengths_use_shortest_encoding),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
