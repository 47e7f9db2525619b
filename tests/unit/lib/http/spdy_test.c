/* Tests SPDY framing: the exact bytes written, and parsing of arbitrary input. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/http/spdy.h"

static void headers_go_out_in_stored_blocks(void **state)
{
    (void)state;
    struct tt_spdy spdy;
    struct tt_buf out;
    const struct tt_http_header header = {TT_STR("a"), TT_STR("b")};
    static const uint8_t first[] = {0x80, 3, 0, 1,    0, 0, 0,  36, 0,    0,    0, 1, 0,    0,   0,
                                    0,    0, 0, 0x78, 1, 0, 14, 0,  0xf1, 0xff, 0, 0, 0,    1,   0,
                                    0,    0, 1, 'a',  0, 0, 0,  1,  'b',  0,    0, 0, 0xff, 0xff};
    tt_spdy_init(&spdy);
    tt_buf_init(&out, 1024);
    tt_spdy_open(&spdy, 1, &header, 1, &out);
    assert_int_equal(out.len, sizeof first);
    assert_memory_equal(out.ptr, first, sizeof first);
    tt_buf_reset(&out);
    tt_spdy_open(&spdy, 3, &header, 1, &out);
    assert_int_equal(out.len, sizeof first - 2); /* the zlib header is sent only once */
    tt_buf_fini(&out);
    tt_spdy_fini(&spdy);
}

static void events_do_not_depend_on_chunk_size(void **state)
{
    (void)state;
    static const char bytes[] = "\x80\3\0\2\0\0\0\6\0\0\0\1zz"         /* reply */
                                "\x80\3\0\4\0\0\0\4\0\0\0\0"           /* settings: skipped */
                                "\0\0\0\1\1\0\0\5hello"                /* data with FIN */
                                "\x80\3\0\6\0\0\0\4\0\0\0\2"           /* ping */
                                "\x80\3\0\3\0\0\0\x8\0\0\0\5\0\0\0\1"; /* reset */
    for (size_t step = 1; step <= sizeof bytes; step++) {
        struct tt_spdy spdy;
        struct tt_spdy_event event;
        size_t text = 0;
        unsigned seen = 0;
        unsigned ends = 0;
        int code = TT_OK;
        tt_spdy_init(&spdy);
        for (size_t at = 0; at < sizeof bytes - 1; at += step) {
            struct tt_str input = tt_str_head(tt_str(bytes + at, sizeof bytes - 1 - at), step);
            while (tt_spdy_next(&spdy, &input, &event, &code)) {
                seen |= 1U << event.kind;
                text += event.bytes.len;
                ends += event.is_end;
            }
            assert_int_equal(code, TT_OK);
        }
        assert_int_equal(seen, 15);
        assert_int_equal(text, 5);
        assert_int_equal(ends, 1);
        tt_spdy_fini(&spdy);
    }
}

static void wrong_version_is_a_protocol_error(void **state)
{
    (void)state;
    struct tt_spdy spdy;
    struct tt_spdy_event event;
    struct tt_str input = TT_STR("\x80\2\0\1\0\0\0\0");
    int code = TT_OK;
    tt_spdy_init(&spdy);
    assert_false(tt_spdy_next(&spdy, &input, &event, &code));
    assert_int_equal(code, TT_EPROTO);
    tt_spdy_fini(&spdy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(headers_go_out_in_stored_blocks),
        cmocka_unit_test(events_do_not_depend_on_chunk_size),
        cmocka_unit_test(wrong_version_is_a_protocol_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
