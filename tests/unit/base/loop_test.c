/* Tests base/loop: messages, turns, timers, stopping and the stall watchdog. */
#include "base/loop.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"
#include "base/mem.h"

enum { POSTS = 20000, STALLS = 30 };

struct fixture {
    struct tt_loop *loop;
    struct tt_timer timer;
    size_t ran;        /* messages run; read only after the join */
    size_t turns;      /* on_turn calls */
    size_t since_turn; /* messages run since the last on_turn */
    bool on_thread;    /* tt_loop_is_current inside a message */
    unsigned fired;    /* timer expirations */
};

struct test_msg {
    struct tt_msg msg;
    struct fixture *f;
};

static void on_turn(void *ctx)
{
    struct fixture *f = ctx;
    f->turns++;
    f->since_turn = 0;
}

static void run_test_msg(struct tt_msg *msg)
{
    struct test_msg *test_msg = TT_CONTAINER_OF(msg, struct test_msg, msg);
    test_msg->f->ran++;
    test_msg->f->since_turn++;
    test_msg->f->on_thread = tt_loop_is_current(test_msg->f->loop);
    tt_free(test_msg);
}

static struct test_msg *test_msg_new(struct fixture *f, void (*run)(struct tt_msg *))
{
    struct test_msg *test_msg = TT_NEW(struct test_msg);
    test_msg->f = f;
    test_msg->msg.run = run;
    return test_msg;
}

static int set_up(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    struct tt_loop_config config = {
        .name = "test", .mailbox_max = POSTS, .on_turn = on_turn, .ctx = f};
    f->loop = tt_loop_new(&config, NULL);
    *state = f;
    return f->loop ? 0 : -1;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    tt_loop_free(f->loop);
    tt_free(f);
    return 0;
}

static void posted_messages_run_on_the_loops_thread_before_it_ends(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(tt_loop_start(f->loop, NULL), TT_OK);
    assert_false(tt_loop_is_current(f->loop));
    for (size_t i = 0; i < POSTS; i++) {
        assert_int_equal(tt_loop_post(f->loop, &test_msg_new(f, run_test_msg)->msg), TT_OK);
    }
    tt_loop_free(f->loop);
    f->loop = NULL;
    assert_int_equal(f->ran, POSTS);
    assert_int_equal(f->since_turn, 0);
    assert_true(f->turns > 0);
}

static void a_message_sees_itself_on_the_loops_thread(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(tt_loop_post(f->loop, &test_msg_new(f, run_test_msg)->msg), TT_OK);
    tt_loop_stop(f->loop);
    tt_loop_run_here(f->loop);
    assert_true(f->on_thread);
}

static void a_loop_that_never_ran_can_be_freed_with_messages_waiting(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(tt_loop_post(f->loop, &test_msg_new(f, run_test_msg)->msg), TT_OK);
    tt_loop_free(f->loop);
    f->loop = NULL;
    assert_int_equal(f->ran, 1);
}

static void posting_to_stopped_loop_fails(void **state)
{
    struct fixture *f = *state;
    tt_loop_stop(f->loop);
    tt_loop_run_here(f->loop);
    struct test_msg *test_msg = test_msg_new(f, run_test_msg);
    assert_int_equal(tt_loop_post(f->loop, &test_msg->msg), TT_ECLOSED);
    tt_free(test_msg);
}

static void stop_on_third(struct tt_timer *timer)
{
    struct fixture *f = TT_CONTAINER_OF(timer, struct fixture, timer);
    if (++f->fired == 3) {
        tt_timer_close(timer, NULL);
        tt_loop_stop(f->loop);
    }
}

static void a_timer_repeats_until_closed(void **state)
{
    struct fixture *f = *state;
    tt_timer_init(&f->timer, f->loop, stop_on_third);
    tt_timer_start(&f->timer, 1, 1);
    tt_loop_run_here(f->loop);
    assert_int_equal(f->fired, 3);
}

static void broken_pipe_returns_epipe_without_signal(void **state)
{
    struct fixture *f = *state;
    int ends[2];
    tt_loop_stop(f->loop);
    tt_loop_run_here(f->loop);
    assert_int_equal(pipe(ends), 0);
    (void)close(ends[0]);
    assert_int_equal(write(ends[1], "x", 1), -1);
    assert_int_equal(errno, EPIPE);
    (void)close(ends[1]);
}

/* A message that stalls the loop until the log names its operation. */
struct stall {
    struct tt_msg msg;
    struct fixture *f;
    int log_end;          /* non-blocking read end of the log pipe */
    char text[8192];      /* log output so far */
    size_t size;          /* bytes in text */
    uint64_t end_ns;      /* deadline */
    uint64_t duration_ms; /* of the last stall */
};

static void read_log(struct stall *stall)
{
    ssize_t r =
        read(stall->log_end, stall->text + stall->size, sizeof stall->text - 1 - stall->size);
    stall->size += r > 0 ? (size_t)r : 0;
}

/* Repeats the stall until it is logged. The OS scheduler can also stall a turn, after which only a
 * stall of twice that duration is logged. */
static void stall_until_logged(struct tt_msg *msg)
{
    struct stall *stall = TT_CONTAINER_OF(msg, struct stall, msg);
    read_log(stall);
    if (strstr(stall->text, "test.stall") != NULL || uv_hrtime() > stall->end_ns) {
        tt_loop_stop(stall->f->loop);
        return;
    }
    tt_loop_mark(stall->f->loop, "test.stall");
    stall->duration_ms = 2 * stall->duration_ms + 30;
    uint64_t until_ns = uv_hrtime() + stall->duration_ms * UINT64_C(1000000);
    while (uv_hrtime() < until_ns) {
        /* Busy-wait to trigger the watchdog. */
    }
    assert_int_equal(tt_loop_post(stall->f->loop, msg), TT_OK);
}

static void a_stalled_turn_is_logged_with_its_operation(void **state)
{
    struct fixture *f = *state;
    struct stall stall = {.msg = {.run = stall_until_logged}, .f = f};
    int ends[2];
    assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
    stall.log_end = ends[0];
    stall.end_ns = uv_hrtime() + 20000 * UINT64_C(1000000);
    tt_log_setup(ends[1], TT_LOG_WARN, NULL);
    assert_int_equal(tt_loop_post(f->loop, &stall.msg), TT_OK);
    tt_loop_run_here(f->loop);
    tt_log_setup(STDERR_FILENO, TT_LOG_INFO, NULL);
    close(ends[1]);
    close(ends[0]);
    const char *line = strstr(stall.text, "\"op\":\"test.stall\"");
    assert_non_null(line);
    while (line > stall.text && line[-1] != '\n') {
        line--;
    }
    assert_non_null(strstr(line, "\"msg\":\"loop stalled\""));
}

static void stall_repeatedly(struct tt_msg *msg)
{
    struct stall *stall = TT_CONTAINER_OF(msg, struct stall, msg);
    uv_sleep(15); /* exceeds stall_ms_max */
    if (++stall->f->ran == STALLS) {
        tt_loop_stop(stall->f->loop);
    } else {
        assert_int_equal(tt_loop_post(stall->f->loop, msg), TT_OK);
    }
}

static void repeated_stalls_are_rate_limited(void **state)
{
    struct fixture *f = *state;
    struct stall stall = {.msg = {.run = stall_repeatedly}, .f = f};
    int ends[2];
    size_t count = 0;
    assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
    stall.log_end = ends[0];
    tt_log_setup(ends[1], TT_LOG_WARN, NULL);
    assert_int_equal(tt_loop_post(f->loop, &stall.msg), TT_OK);
    tt_loop_run_here(f->loop);
    tt_log_setup(STDERR_FILENO, TT_LOG_INFO, NULL);
    read_log(&stall);
    close(ends[1]);
    close(ends[0]);
    for (const char *at = stall.text; (at = strstr(at, "loop stalled")) != NULL; at++) {
        count++;
    }
    assert_in_range(count, 1, STALLS / 3); /* each doubling of the duration is logged too */
}

static void uv_errors_become_codes_with_their_text(void **state)
{
    (void)state; /* needs no loop */
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(TT_FAIL_UV(&err, UV_EOF, "read"), TT_ECLOSED);
    assert_string_equal(tt_err_cause(&err), "read: end of file");
    assert_int_equal(TT_FAIL_UV(&err, UV_ECONNREFUSED, "connect"), TT_EUNAVAILABLE);
    assert_int_equal(TT_FAIL_UV(&err, UV_EAI_NONAME, "resolve"), TT_ENOTFOUND);
}

#define LOOP_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOOP_TEST(posted_messages_run_on_the_loops_thread_before_it_ends),
        LOOP_TEST(a_message_sees_itself_on_the_loops_thread),
        LOOP_TEST(a_loop_that_never_ran_can_be_freed_with_messages_waiting),
        LOOP_TEST(posting_to_stopped_loop_fails),
        LOOP_TEST(a_timer_repeats_until_closed),
        LOOP_TEST(broken_pipe_returns_epipe_without_signal),
        LOOP_TEST(a_stalled_turn_is_logged_with_its_operation),
        LOOP_TEST(repeated_stalls_are_rate_limited),
        cmocka_unit_test(uv_errors_become_codes_with_their_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
