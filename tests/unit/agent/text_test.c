/* Tests the agent's small pure helpers: log records, log tails, volume paths, HTTP status lines and
 * decoding of malicious runtime responses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/pod/pod.h"
#include "agent/pod/status.h"
#include "agent/pod/termination_message.h"
#include "agent/probes/probe.h"
#include "agent/runtime/cri.h"
#include "agent/server/log_line.h"
#include "agent/volumes/atomic_writer.h"
#include "base/file.h"
#include "proto/cri.pb-c.h"

#define T1 "2026-01-01T00:00:01.000000001Z "
#define T2 "2026-01-01T00:00:02.000000001Z "

static const char log_text[] =
    T1 "stdout F one\n" T1 "stderr P tw\n" T1 "stderr F o\n" T2 "stdout F three\n" T2 "stdout F\n";

static void run_filter(struct log_filter filter, const char *text, const char *expected)
{
    struct tt_buf out;
    struct tt_str input = tt_str_c(text);
    tt_buf_init(&out, 1 << 16);
    log_filter_run(&filter, &input, 1 << 16, &out);
    assert_true(tt_str_eq_c(tt_buf_view(&out), expected));
    tt_buf_fini(&out);
}

static void partial_records_are_joined(void **state)
{
    (void)state;
    run_filter((struct log_filter){.bytes_max = UINT64_MAX},
               T1 "stdout F one\n" T1 "stderr P tw\n" T1 "stderr F o\n", "one\ntwo\n");
}

static void timestamps_prefix_only_complete_lines(void **state)
{
    (void)state;
    run_filter((struct log_filter){.bytes_max = UINT64_MAX, .timestamps = true},
               T1 "stdout P a\n" T2 "stdout F b\n", T1 "ab\n");
}

static void old_lines_are_dropped(void **state)
{
    (void)state;
    run_filter((struct log_filter){.bytes_max = UINT64_MAX, .since_ms = UINT64_C(1767225602000)},
               T1 "stdout P a\n" T1 "stdout F b\n" T2 "stdout F c\n", "c\n");
}

static void byte_limit_truncates_mid_line(void **state)
{
    (void)state;
    run_filter((struct log_filter){.bytes_max = 5}, T1 "stdout F one\n" T1 "stdout F two\n",
               "one\nt");
}

static void incomplete_record_is_not_consumed(void **state)
{
    (void)state;
    struct log_filter filter = {.bytes_max = UINT64_MAX};
    struct tt_str input = TT_STR(T1 "stdout F one\n" T1 "std");
    struct tt_buf out;
    tt_buf_init(&out, 1 << 16);
    log_filter_run(&filter, &input, 1 << 16, &out);
    assert_true(tt_str_eq_c(input, T1 "std"));
    tt_buf_fini(&out);
}

static void malformed_records_pass_through(void **state)
{
    (void)state;
    run_filter((struct log_filter){.bytes_max = UINT64_MAX}, "what is this\n\n",
               "what is this\n\n");
}

static const char *tail_of(int fd, uint64_t lines)
{
    int64_t offset = log_tail_offset(fd, lseek(fd, 0, SEEK_END), lines);
    assert_true(offset >= 0);
    return log_text + offset;
}

static void tails_count_whole_lines(void **state)
{
    (void)state;
    char path[] = "/tmp/tutti-tail-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, log_text, sizeof log_text - 1), sizeof log_text - 1);
    assert_string_equal(tail_of(fd, 0), "");
    assert_string_equal(tail_of(fd, 1), T2 "stdout F\n");
    assert_string_equal(tail_of(fd, 2), T2 "stdout F three\n" T2 "stdout F\n");
    assert_string_equal(tail_of(fd, 3), log_text + strlen(T1 "stdout F one\n"));
    assert_string_equal(tail_of(fd, 4), log_text);
    assert_string_equal(tail_of(fd, 100), log_text);
    (void)close(fd);
    (void)unlink(path);
}

static void paths_cannot_leave_their_volume(void **state)
{
    (void)state;
    assert_true(atomic_writer_path_valid("a"));
    assert_true(atomic_writer_path_valid("a/b.c"));
    static const char *const bad[] = {"", "/a", "../a", "a/../b", "a//b", "./a", "a/", "..data"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(atomic_writer_path_valid(bad[i]));
    }
}

static void volume_updates_are_atomic(void **state)
{
    (void)state;
    char directory[] = "/tmp/tutti-volume-XXXXXX";
    char path[128];
    struct tt_buf text;
    assert_non_null(mkdtemp(directory));
    const struct atomic_writer_file first[] = {{"a", TT_STR("1"), 0644, 0, 0},
                                               {"d/b", TT_STR("2"), 0600, 0, 0}};
    assert_false(atomic_writer_has_content(directory));
    assert_int_equal(atomic_writer_commit(directory, first, 2, NULL), TT_OK);
    assert_true(atomic_writer_has_content(directory));
    assert_int_equal(atomic_writer_commit(directory, first, 2, NULL), TT_OK);
    (void)snprintf(path, sizeof path, "%s/d/b", directory);
    assert_int_equal(tt_file_read(path, 100, &text, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&text), "2"));
    tt_buf_fini(&text);
    const struct atomic_writer_file second[] = {{"a", TT_STR("3"), 0644, 0, 0}};
    assert_int_equal(atomic_writer_commit(directory, second, 1, NULL), TT_OK);
    assert_false(tt_path_exists(path));
    (void)snprintf(path, sizeof path, "%s/a", directory);
    assert_int_equal(tt_file_read(path, 100, &text, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&text), "3"));
    tt_buf_fini(&text);
    const struct atomic_writer_file bad[] = {{"../x", TT_STR("3"), 0644, 0, 0}};
    assert_int_equal(atomic_writer_commit(directory, bad, 1, NULL), TT_EBADREQUEST);
    assert_int_equal(tt_dir_remove_tree(directory, NULL), TT_OK);
}

static void status_lines_are_read_strictly(void **state)
{
    (void)state;
    assert_int_equal(probe_http_status(TT_STR("HTTP/1.1 204 No Content\r\n")), 204);
    assert_int_equal(probe_http_status(TT_STR("HTTP/1.0 404\n")), 404);
    assert_int_equal(probe_http_status(TT_STR("HTTP/1.1 2x4 \r\n")), 0);
    assert_int_equal(probe_http_status(TT_STR("HTTP/1.1 999 \r\n")), 0);
    assert_int_equal(probe_http_status(TT_STR("SSH-2.0-x")), 0);
    assert_int_equal(probe_http_status(TT_STR("")), 0);
}

static struct pod *pod_at(const char *ports)
{
    char json[512];
    struct pod *pod = NULL;
    int size =
        snprintf(json, sizeof json,
                 "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},"
                 "\"spec\":{\"containers\":[{\"name\":\"a\"},{\"name\":\"b\",\"ports\":[%s]}]}}",
                 ports);
    assert_int_equal(pod_new(tt_str(json, (size_t)size), &pod, NULL), TT_OK);
    return pod;
}

#define PORT(protocol, address)                                                                    \
    "{\"hostPort\":53,\"protocol\":\"" protocol "\",\"hostIP\":\"" address "\"}"

static void host_port_conflicts_are_detected(void **state)
{
    (void)state;
    static const struct {
        const char *a;
        const char *b;
        bool clash;
    } cases[] = {
        {PORT("TCP", ""), PORT("TCP", ""), true},
        {PORT("TCP", ""), PORT("UDP", ""), false},
        {PORT("TCP", "10.0.0.1"), PORT("TCP", "127.0.0.1"), false},
        {PORT("TCP", "10.0.0.1"), PORT("TCP", "0.0.0.0"), true},
        {PORT("UDP", "") "," PORT("TCP", ""), PORT("TCP", "10.0.0.1"), true},
        {"{\"containerPort\":53,\"protocol\":\"TCP\"}", PORT("TCP", ""), false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct pod *a = pod_at(cases[i].a);
        struct pod *b = pod_at(cases[i].b);
        assert_int_equal(pod_ports_conflict(a, b), cases[i].clash);
        assert_int_equal(pod_ports_conflict(b, a), cases[i].clash);
        pod_unref(a);
        pod_unref(b);
    }
}

/* The first init container has succeeded; the second has not started. */
static void status_lists_pending_containers(void **state)
{
    (void)state;
    static const char json[] =
        "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
        "\"initContainers\":[{\"name\":\"a\"},{\"name\":\"b\"},{\"name\":\"c\"}],"
        "\"containers\":[{\"name\":\"d\"}]}}";
    static const struct rt_container ended = {.id = "1",
                                              .sandbox_id = "s",
                                              .pod_uid = "u",
                                              .name = "a",
                                              .state = RT_EXITED,
                                              .reason = "Completed",
                                              .message = "",
                                              .image_ref = "i"};
    const struct status_container containers[4] = {{.ready = false}};
    struct pod *pod = NULL;
    struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    assert_int_equal(pod_new(TT_STR(json), &pod, NULL), TT_OK);
    const struct status_input input = {.pod = pod,
                                       .observed = {.containers = &ended, .container_count = 1},
                                       .containers = containers,
                                       .host_ip = "10.0.0.1"};
    status_write(&input, &text);
    assert_true(tt_str_find_str(tt_buf_view(&text),
                                TT_STR("containers with incomplete status: [b c]")) >= 0);
    assert_true(
        tt_str_find_str(tt_buf_view(&text), TT_STR("containers with unready status: [d]")) >= 0);
    tt_buf_fini(&text);
    pod_unref(pod);
}

static void pod_is_pending_until_all_containers_have_started(void **state)
{
    (void)state;
    static const char json[] =
        "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
        "\"containers\":[{\"name\":\"a\"},{\"name\":\"b\"}]}}";
    struct rt_container running[2] = {{.id = "1",
                                       .sandbox_id = "s",
                                       .pod_uid = "u",
                                       .name = "a",
                                       .state = RT_RUNNING,
                                       .reason = "",
                                       .message = "",
                                       .image_ref = "i"}};
    running[1] = running[0];
    running[1].name = "b";
    const struct status_container containers[2] = {{.ready = false}};
    struct pod *pod = NULL;
    assert_int_equal(pod_new(TT_STR(json), &pod, NULL), TT_OK);
    for (size_t count = 1; count <= 2; count++) {
        const struct status_input input = {
            .pod = pod,
            .observed = {.containers = running, .container_count = count},
            .containers = containers,
            .host_ip = "10.0.0.1"};
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1 << 16);
        status_write(&input, &text);
        assert_non_null(strstr(text.ptr, count == 1 ? "\"Pending\"" : "\"Running\""));
    }
    pod_unref(pod);
}

static void start_error_does_not_quote_an_expanded_command(void **state)
{
    (void)state;
    static const char json[] =
        "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
        "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"a\",\"command\":[\"$(KEY)\"]},"
        "{\"name\":\"b\",\"command\":[\"typo\",\"$(KEY)\"]}]}}";
    struct rt_container ended[2] = {{.id = "1",
                                     .sandbox_id = "s",
                                     .pod_uid = "u",
                                     .name = "a",
                                     .state = RT_EXITED,
                                     .exit_code = 128,
                                     .reason = "StartError",
                                     .message = "exec: hunter2: not found",
                                     .image_ref = "i"}};
    ended[1] = ended[0];
    ended[1].name = "b";
    ended[1].message = "exec: typo: not found";
    const struct status_container containers[2] = {{.ready = false}};
    struct pod *pod = NULL;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    assert_int_equal(pod_new(TT_STR(json), &pod, NULL), TT_OK);
    const struct status_input input = {.pod = pod,
                                       .observed = {.containers = ended, .container_count = 2},
                                       .containers = containers,
                                       .host_ip = "10.0.0.1"};
    status_write(&input, &text);
    assert_true(tt_str_find_str(tt_buf_view(&text), TT_STR("hunter2")) < 0);
    assert_true(tt_str_find_str(tt_buf_view(&text), TT_STR("cannot execute the command")) >= 0);
    assert_true(tt_str_find_str(tt_buf_view(&text), TT_STR("exec: typo")) >= 0);
    pod_unref(pod);
}

/* Returns the status of a pod whose `count` containers have each ended twice with `message`. */
static char *status_with_messages(size_t count, const char *image, const char *message)
{
    static const struct status_container containers[POD_CONTAINERS_MAX];
    struct rt_container ended[2 * POD_CONTAINERS_MAX];
    struct pod *pod = NULL;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 8 << 20);
    tt_buf_c(&text, "{\"metadata\":{\"uid\":\"u\",\"namespace\":\"d\",\"name\":\"p\"},\"spec\":{"
                    "\"restartPolicy\":\"OnFailure\",\"containers\":[");
    for (size_t i = 0; i < count; i++) {
        tt_buf_printf(&text, "%s{\"name\":\"c%02zu\",\"image\":\"%s\"}", i > 0 ? "," : "", i,
                      image);
    }
    tt_buf_c(&text, "]}}");
    assert_int_equal(pod_new(tt_buf_view(&text), &pod, NULL), TT_OK);
    for (size_t i = 0; i < 2 * count; i++) {
        ended[i] = (struct rt_container){.id = "1",
                                         .sandbox_id = "s",
                                         .pod_uid = "u",
                                         .name = pod->containers[i / 2].name,
                                         .attempt = i % 2 == 0,
                                         .state = RT_EXITED,
                                         .reason = "",
                                         .message = message,
                                         .image_ref = "i"};
    }
    const struct status_input input = {
        .pod = pod,
        .observed = {.containers = ended, .container_count = 2 * count},
        .containers = containers,
        .host_ip = "10.0.0.1"};
    tt_buf_reset(&text);
    status_write(&input, &text);
    pod_unref(pod);
    assert_true(tt_buf_ok(&text));
    return tt_str_xdup(tt_buf_view(&text));
}

static void status_size_is_bounded(void **state)
{
    (void)state;
    char plain[4097] = "", escaped[4097] = "";
    memset(plain, 'x', sizeof plain - 1);
    memset(escaped, 1, sizeof escaped - 1);
    TT_AUTO_FREE char *three = status_with_messages(3, "i", plain);
    assert_non_null(strstr(three, plain));
    TT_AUTO_FREE char *one = status_with_messages(1, "i", escaped);
    assert_in_range(strlen(one), 24 << 10, 26 << 10);
    TT_AUTO_FREE char *largest = status_with_messages(POD_CONTAINERS_MAX, plain, escaped);
    assert_in_range(strlen(largest), 24 << 10, 96 << 10);
}

static void runtime_response_allocation_is_bounded(void **state)
{
    (void)state;
    /* Decodes 4,000 empty sandboxes (8,000 bytes) into an arena that is too small. */
    static char bytes[8000];
    struct tt_arena *arena = tt_arena_new(4096, 64 << 10);
    for (size_t i = 0; i < sizeof bytes; i += 2) {
        bytes[i] = 0x0a;
        bytes[i + 1] = 0;
    }
    assert_null(tt_unary_decode(&tutti__cri__list_pod_sandbox_response__descriptor,
                                tt_str(bytes, sizeof bytes), arena));
    assert_null(tt_unary_decode(&tutti__cri__list_pod_sandbox_response__descriptor,
                                TT_STR("\x0a\x7f short"), arena));
    tt_arena_free(arena);
}

static void tail_search_is_bounded(void **state)
{
    (void)state;
    char path[] = "/tmp/tutti-tail-XXXXXX";
    int fd = mkstemp(path);
    assert_int_equal(pwrite(fd, "\nlast\n", 6, 64 << 20), 6);
    assert_int_equal(log_tail_offset(fd, (64 << 20) + 6, 100), (64 << 20) + 1);
    (void)close(fd);
    (void)unlink(path);
}

/* Returns how many bytes the process has read, or 0 if the kernel does not count them. */
static uint64_t bytes_read(void)
{
    char line[64] = "rchar: 0";
    FILE *file = fopen("/proc/self/io", "re");
    if (file != NULL) {
        assert_non_null(fgets(line, sizeof line, file));
        (void)fclose(file);
    }
    return strtoull(line + strlen("rchar: "), NULL, 10);
}

static void termination_message_reads_only_the_end_of_a_log(void **state)
{
    (void)state;
    char path[] = "/tmp/tutti-tail-XXXXXX";
    int fd = mkstemp(path);
    assert_int_equal(lseek(fd, 64 << 20, SEEK_SET), 64 << 20);
    assert_true(dprintf(fd, "\n" T1 "stdout F last\n") > 0);
    uint64_t before = bytes_read();
    TT_AUTO_FREE char *one = termination_message_read(NULL, path);
    assert_in_range(bytes_read() - before, 0, 1 << 20);
    assert_string_equal(one, "last\n");
    for (int i = 10; i < 100; i++) {
        assert_true(dprintf(fd, T1 "stdout F %d\n", i) > 0);
    }
    TT_AUTO_FREE char *many = termination_message_read(NULL, path);
    assert_int_equal(strlen(many), 80 * 3);
    assert_memory_equal(many, "20\n", 3);
    (void)close(fd);
    (void)unlink(path);
}

static void invalid_names_are_not_watched(void **state)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\"},\"spec\":{"
        "\"imagePullSecrets\":[{\"name\":\"a,b=c\"},{\"name\":\"a.b\"}],"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    struct pod *pod;
    (void)state;
    assert_int_equal(pod_new(tt_str_c(json), &pod, NULL), TT_OK);
    assert_int_equal(pod->object_count, 1);
    assert_string_equal(pod->objects[0].name, "a.b");
    pod_unref(pod);
}

static void unset_host_ports_are_not_compared(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf json;
    struct pod *pod = NULL;
    tt_buf_init(&json, 4 << 20);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"p\",\"namespace\":\"n\",\"uid\":\"u\"},\"spec\":{"
                    "\"containers\":[{\"ports\":[{}");
    for (int i = 0; i < 200000; i++) { /* comparing all pairs exceeds the test's timeout */
        tt_buf_c(&json, ",{\"hostPort\":0}");
    }
    tt_buf_c(&json, "]}]}}");
    assert_int_equal(pod_new(tt_buf_view(&json), &pod, NULL), TT_OK);
    assert_false(pod_ports_conflict(pod, pod));
    pod_unref(pod);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tail_search_is_bounded),
        cmocka_unit_test(termination_message_reads_only_the_end_of_a_log),
        cmocka_unit_test(invalid_names_are_not_watched),
        cmocka_unit_test(unset_host_ports_are_not_compared),
        cmocka_unit_test(partial_records_are_joined),
        cmocka_unit_test(timestamps_prefix_only_complete_lines),
        cmocka_unit_test(old_lines_are_dropped),
        cmocka_unit_test(byte_limit_truncates_mid_line),
        cmocka_unit_test(incomplete_record_is_not_consumed),
        cmocka_unit_test(malformed_records_pass_through),
        cmocka_unit_test(tails_count_whole_lines),
        cmocka_unit_test(paths_cannot_leave_their_volume),
        cmocka_unit_test(volume_updates_are_atomic),
        cmocka_unit_test(status_lines_are_read_strictly),
        cmocka_unit_test(host_port_conflicts_are_detected),
        cmocka_unit_test(status_lists_pending_containers),
        cmocka_unit_test(pod_is_pending_until_all_containers_have_started),
        cmocka_unit_test(start_error_does_not_quote_an_expanded_command),
        cmocka_unit_test(status_size_is_bounded),
        cmocka_unit_test(runtime_response_allocation_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
