/* Tests the wire format between servers: frames split at any point, and hello messages. */
#include "raft/transport/transport_frame.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/intmath.h"
#include "base/rng.h"
#include "raft/transport/transport.h"

static void frames_survive_any_split(void **state)
{
    (void)state;
    enum { FRAMES = 200, PAYLOAD_SIZE_MAX = 300 };
    uint64_t seed = tt_random_u64();
    struct tt_rng rng;
    struct tt_frame_reader reader;
    static uint8_t wire[FRAMES * (PAYLOAD_SIZE_MAX + TT_FRAME_HEADER_SIZE)];
    size_t sizes[FRAMES];
    size_t size = 0;
    print_message("seed %llu\n", (unsigned long long)seed);
    tt_rng_seed(&rng, seed);
    for (size_t i = 0; i < FRAMES; i++) {
        uint8_t *data = NULL;
        sizes[i] = tt_rng_below(&rng, PAYLOAD_SIZE_MAX);
        struct tt_bytes *part = tt_bytes_new_uninit(sizes[i], &data);
        memset(data, (int)(i & 0xff), sizes[i]);
        tt_frame_header(wire + size, TT_TRANSPORT_TYPE_MIN, &part, 1);
        memcpy(wire + size + TT_FRAME_HEADER_SIZE, data, sizes[i]);
        size += TT_FRAME_HEADER_SIZE + sizes[i];
        tt_bytes_unref(part);
    }
    tt_frame_reader_init(&reader, PAYLOAD_SIZE_MAX);
    size_t at = 0;
    size_t seen = 0;
    while (at < size) {
        size_t step = 1 + tt_rng_below(&rng, 40);
        struct tt_str chunk = tt_str((char *)wire + at, step < size - at ? step : size - at);
        struct tt_frame frame = {0};
        at += chunk.len;
        while (tt_frame_read(&reader, &chunk, &frame, NULL) == 1) {
            assert_int_equal(frame.payload->size, sizes[seen]);
            assert_true(sizes[seen] == 0 || frame.payload->ptr[0] == (seen & 0xff));
            seen++;
            tt_bytes_unref(frame.payload);
        }
    }
    assert_int_equal(seen, FRAMES);
    tt_frame_reader_fini(&reader);
}

static void hello_of_another_version_is_rejected(void **state)
{
    (void)state;
    struct tt_hello hello = {.from = 2, .to = 1, .cluster_id = "c"};
    struct tt_err err;
    tt_err_init(&err);
    struct tt_bytes *bytes = tt_hello_encode(&hello);
    assert_int_equal(tt_hello_decode(tt_bytes_view(bytes), &hello, &err), 0);
    tt_le32_put((uint8_t *)(uintptr_t)bytes->ptr, TT_HELLO_VERSION - 1);
    assert_int_equal(tt_hello_decode(tt_bytes_view(bytes), &hello, &err), TT_EPROTO);
    assert_string_equal(tt_err_cause(&err), "unsupported hello version 4");
    tt_bytes_unref(bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hello_of_another_version_is_rejected),
        cmocka_unit_test(frames_survive_any_split),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
