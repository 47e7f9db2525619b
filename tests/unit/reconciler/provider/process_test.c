/* Real programs under a real guard: this test is its own guard, as tuttid is. */
#include "reconciler/provider/process.h"

#include <errno.h>
#include <signal.h>
#include <sys/wait.h>

#include "reconciler/provider/guard.h"
#include "tests/unit/lib/tls/fixture.h"

enum { CALLS_MAX = 2, TEXT_SIZE = 4096, SOON_MS = 200, OUTPUT_SIZE_MAX = 1024 };

struct world {
    struct tt_loop *loop;
    char dir[FIXTURE_PATH_SIZE]; /* where programs get theirs */
    struct tt_process_runner *runner;
    struct tt_process_call *call; /* the last one */
    bool is_done;                 /* that call completed; its result follows */
    int code, exit_status;
    bool is_out_cut;
    char out[TEXT_SIZE], log[TEXT_SIZE], message[TEXT_SIZE];
};

static int setup(void **state)
{
    struct world *world = TT_NEW(struct world);
    const char *base = getenv("TMPDIR");
    (void)signal(SIGPIPE, SIG_IGN); /* the loop runs on this thread */
    (void)snprintf(world->dir, sizeof world->dir, "%.200s/tutti-process-XXXXXX",
                   base != NULL ? base : "/tmp");
    assert_non_null(mkdtemp(world->dir));
    const struct tt_process_config config = {.dir = world->dir, .calls_max = CALLS_MAX};
    world->loop = tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 64}, NULL);
    world->runner = tt_process_runner_new(world->loop, &config);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    tt_process_runner_close(world->runner);
    tt_loop_free(world->loop);
    assert_int_equal(rmdir(world->dir), 0); /* nothing of any program is left */
    tt_free(world);
    return 0;
}

static void done(void *ctx, const struct tt_process_end *end)
{
    struct world *world = ctx;
    assert_false(world->is_done);
    world->is_done = true;
    world->code = end->code;
    world->exit_status = end->exit_status;
    world->is_out_cut = end->is_out_truncated;
    (void)snprintf(world->out, TEXT_SIZE, "%.*s", TT_STR_ARG(end->out));
    (void)snprintf(world->log, TEXT_SIZE, "%.*s", TT_STR_ARG(end->log));
    (void)snprintf(world->message, TEXT_SIZE, "%s", end->message);
}

/* A shell is as good a program as any, and says much in a line. */
static int start(struct world *world, const char *script, struct tt_process_request request)
{
    const char *const argv[] = {"/bin/sh", "-c", script, NULL};
    request.argv = request.argv != NULL ? request.argv : argv;
    request.timeout_ms = request.timeout_ms > 0 ? request.timeout_ms : FIXTURE_TURN_MS_MAX;
    request.output_size_max = OUTPUT_SIZE_MAX;
    request.done = done;
    request.ctx = world;
    world->is_done = false;
    int r = tt_process_start(world->runner, &request, &world->call, NULL);
    assert_false(world->is_done); /* never within start */
    return r;
}

static void wait_done(struct world *world)
{
    while (!world->is_done) {
        (void)uv_run(tt_loop_uv(world->loop), UV_RUN_ONCE);
    }
}

static int run(struct world *world, const char *script, struct tt_process_request request)
{
    assert_int_equal(start(world, script, request), 0);
    wait_done(world);
    return world->code;
}

#define WITH(...) ((struct tt_process_request){__VA_ARGS__})
#define PLAIN     WITH(.timeout_ms = 0)

static void a_program_says_how_it_went(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "cat; echo why >&2; exit 3", WITH(.input = TT_STR("hello"))),
                     TT_OK);
    assert_int_equal(world->exit_status, 3);
    assert_string_equal(world->out, "hello");
    assert_string_equal(world->log, "why\n");
    assert_int_equal(run(world, "echo one >/dev/stderr", PLAIN), TT_OK); /* a pipe, not a socket */
    assert_string_equal(world->log, "one\n");
    assert_int_equal(run(world, "exec 0<&-; true", WITH(.input = TT_STR("nobody reads"))), TT_OK);
}

static void it_finds_its_files_and_nothing_of_the_server(void **state)
{
    struct world *world = *state;
    const struct tt_process_file file = {.name = "key", .content = TT_STR("secret")};
    const char *const env[] = {"MINE=yes", NULL};
    assert_int_equal(setenv("OURS", "no", 1), 0);
    int fd = open("/etc/passwd", O_RDONLY); /* a descriptor that somebody forgot to mark */
    assert_int_equal(run(world,
                         "stat -c %a key; cat key; echo; [ $PWD = $HOME ] && echo home; "
                         "echo $MINE$OURS; ls /proc/self/fd | wc -l",
                         WITH(.files = &file, .file_count = 1, .env = env)),
                     TT_OK);
    assert_string_equal(world->out, "600\nsecret\nhome\nyes\n4\n"); /* ls has one of its own */
    (void)close(fd);
}

static void the_last_output_is_kept(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "seq 200000; echo end", PLAIN), TT_OK);
    assert_true(world->is_out_cut);
    assert_int_equal(strlen(world->out), OUTPUT_SIZE_MAX);
    assert_string_equal(world->out + OUTPUT_SIZE_MAX - 11, "200000\nend\n");
}

static void what_cannot_run_has_not_run(void **state)
{
    struct world *world = *state;
    const char *const argv[] = {"/nowhere/to/be/found", NULL};
    assert_int_equal(run(world, "", WITH(.argv = argv)), TT_ENOTFOUND);
    assert_true(strstr(world->message, "cannot be started") != NULL);
}

/* Waits for a process to be gone: not even a zombie. */
static void assert_gone(const char *pid)
{
    uint64_t until = tt_clock_ms(tt_clock_real()) + FIXTURE_TURN_MS_MAX;
    pid_t number = (pid_t)strtol(pid, NULL, 10);
    assert_true(number > 1);
    while (kill(number, 0) == 0) {
        assert_true(tt_clock_ms(tt_clock_real()) < until);
        (void)usleep(1000);
    }
    assert_int_equal(errno, ESRCH);
}

static void a_program_that_takes_too_long_ends_with_all_it_has_started(void **state)
{
    struct world *world = *state;
    uint32_t timeout_ms = SOON_MS;
    do { /* a busy machine needs longer to begin */
        assert_int_equal(run(world, "sleep 1000 & echo $!; wait", WITH(.timeout_ms = timeout_ms)),
                         TT_ETIMEOUT);
        timeout_ms *= 2;
    } while (world->out[0] == '\0' && timeout_ms < FIXTURE_TURN_MS_MAX);
    assert_string_equal(world->message, "the program was not done in time");
    assert_gone(world->out);
    assert_int_equal(run(world, "sleep 1000 & echo $!", PLAIN), TT_OK); /* left running */
    assert_gone(world->out);
}

/* Starts a script that writes a line to $SAY; returns when it has, with the line. */
static void start_and_hear(struct world *world, const char *script, char said[64])
{
    int ends[2];
    char say[64];
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    (void)snprintf(say, sizeof say, "SAY=/proc/%d/fd/%d", (int)getpid(), ends[1]);
    const char *const env[] = {say, NULL};
    assert_int_equal(start(world, script, WITH(.env = env)), 0);
    ssize_t size = read(ends[0], said, 63);
    assert_true(size > 0);
    said[size] = '\0';
    (void)close(ends[0]);
    (void)close(ends[1]);
}

static void a_cancelled_program_may_tidy_up(void **state)
{
    struct world *world = *state;
    char said[64];
    start_and_hear(
        world, "trap 'echo tidy; exit' TERM; echo on >$SAY; while :; do sleep 0.02; done", said);
    tt_process_cancel(world->call);
    wait_done(world);
    assert_int_equal(world->code, TT_ETIMEOUT);
    assert_string_equal(world->message, "the program was cancelled");
    assert_string_equal(world->out, "tidy\n");
    assert_int_equal(start(world, "sleep 1000", PLAIN), 0);
    tt_process_cancel(world->call); /* before it runs, or its guard */
    wait_done(world);
    assert_string_equal(world->message, "the program was cancelled");
}

static void a_signal_is_told(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "kill -KILL $$", PLAIN), TT_ETIMEOUT);
    assert_string_equal(world->message, "the program was ended by signal 9");
}

static void its_resources_have_limits(void **state)
{
    struct world *world = *state;
    assert_int_equal(run(world, "ulimit -t; ulimit -v; ulimit -c",
                         WITH(.cpu_s_max = 7, .memory_size_max = 1 << 30)),
                     TT_OK);
    assert_string_equal(world->out, "7\n1048576\n0\n");
    struct tt_process_call *calls[CALLS_MAX];
    for (size_t i = 0; i < CALLS_MAX; i++) {
        assert_int_equal(start(world, "sleep 1000", PLAIN), 0);
        calls[i] = world->call;
    }
    assert_int_equal(start(world, "true", PLAIN), TT_EBUSY);
    for (size_t i = 0; i < CALLS_MAX; i++) {
        world->is_done = false;
        tt_process_cancel(calls[i]);
        wait_done(world);
    }
}

/* The server is killed: its programs go with it, and so do their files. */
static void nothing_outlives_the_server(void **state)
{
    struct world *world = *state;
    int ends[2];
    char said[64] = "";
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    pid_t server = fork();
    if (server == 0) {
        struct world *own = NULL;
        (void)setenv("TMPDIR", world->dir, 1);
        (void)setup((void **)&own);
        start_and_hear(own, "sleep 1000 & echo $! >$SAY; wait", said);
        TT_IGNORE(write(ends[1], said, strlen(said)) < 0);
        wait_done(own);
        _exit(0);
    }
    assert_true(read(ends[0], said, sizeof said - 1) > 0);
    (void)close(ends[0]);
    (void)close(ends[1]);
    assert_int_equal(kill(server, SIGKILL), 0);
    assert_int_equal(waitpid(server, NULL, 0), server);
    assert_gone(said);
    char command[FIXTURE_PATH_SIZE + 64];
    (void)snprintf(command, sizeof command, "rmdir %s/tutti-process-*", world->dir);
    uint64_t until = tt_clock_ms(tt_clock_real()) + FIXTURE_TURN_MS_MAX;
    do { /* the guard is removing what the program had there */
        assert_true(tt_clock_ms(tt_clock_real()) < until);
        assert_int_equal(run(world, command, PLAIN), TT_OK);
    } while (world->exit_status != 0);
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "guard") == 0) {
        return tt_guard_run(argc - 2, argv + 2);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_program_says_how_it_went),
        cmocka_unit_test(it_finds_its_files_and_nothing_of_the_server),
        cmocka_unit_test(the_last_output_is_kept),
        cmocka_unit_test(what_cannot_run_has_not_run),
        cmocka_unit_test(a_program_that_takes_too_long_ends_with_all_it_has_started),
        cmocka_unit_test(a_cancelled_program_may_tidy_up),
        cmocka_unit_test(a_signal_is_told),
        cmocka_unit_test(its_resources_have_limits),
        cmocka_unit_test(nothing_outlives_the_server),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
