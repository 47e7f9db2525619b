/* Tests how CRI operations wait for threads and for containerd, and select cgroups. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#undef fail /* cri_name.c has a function with this name */
#define cri_send_image_status fake_send_status
#include "agent/runtime/cri_name.c" // NOLINT(bugprone-suspicious-include)

#include "agent/runtime/cri_bundle.h"

enum { OPS = 7 };

static struct {
    struct cri_driver driver;
    struct cri_op ops[OPS];
    struct rt_call calls[OPS];
    struct cri_naming naming;
    unsigned pending, polls;
} test;

static void op_ended(struct cri_op *op, const struct tt_err *err)
{
    (void)err;
    if (--test.pending == 0) {
        tt_loop_stop(op->driver->loop);
    }
}

int fake_send_status(struct cri_op *op, const char *name, struct tt_err *err)
{
    (void)name, (void)err;
    test.polls++;
    op_ended(op, NULL);
    return TT_OK;
}

static void run(void (*start)(void *ctx))
{
    const struct tt_loop_config config = {.name = "test", .mailbox_max = 8, .on_start = start};
    memset(&test, 0, sizeof test);
    test.driver.loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(test.driver.loop);
    tt_loop_free(test.driver.loop);
    assert_int_equal(test.driver.parts_open, 0);
}

static int succeed(struct files_job *job, struct tt_err *err)
{
    (void)job, (void)err;
    return TT_OK;
}

static void start_jobs(void *ctx)
{
    static const char *const namespaces[OPS] = {"a", "a", "b", "a", "a", "a", "c"};
    (void)ctx;
    files_init(&test.driver.checks, test.driver.loop, NULL);
    files_init(&test.driver.deletions, test.driver.loop, NULL);
    test.pending = OPS;
    for (int i = 0; i < OPS; i++) { /* three deletions, then checks of one image */
        test.calls[i] = (struct rt_call){.verb = i < 3 ? RT_REMOVE_CONTAINER : RT_IMAGE,
                                         .namespace = namespaces[i]};
        test.ops[i] = (struct cri_op){
            .driver = &test.driver, .call = &test.calls[i], .next = op_ended, .id = {"123iiii"[i]}};
        cri_op_run(&test.ops[i], succeed);
    }
    assert_int_equal(test.ops[OPS - 1].job.uv.type, UV_WORK); /* the job has a thread */
}

static void check_does_not_wait_for_the_jobs_of_other_namespaces(void **state)
{
    (void)state;
    run(start_jobs);
}

static void start_poll(void *ctx)
{
    Tutti__Cri__ImageStatusResponse reply = {0};
    (void)ctx;
    test.pending = 1;
    test.naming = (struct cri_naming){.op = test.ops, .done = op_ended};
    test.ops[0] = (struct cri_op){.driver = &test.driver, .naming = &test.naming};
    test.ops[0].cri.reply = &reply.base;
    status_polled(test.ops, NULL);
    test.ops[0].cri.reply = NULL;
    assert_int_equal(test.polls, 0);
}

static void poll_for_a_name_is_delayed(void **state)
{
    (void)state;
    run(start_poll);
    assert_int_equal(test.polls, 1);
}

static void large_specifications_are_shared_among_namespaces(void **state)
{
    enum { LARGE = 2 << 20, SMALL = 64 << 10 };
    struct cri_driver driver = {.details = tt_map_new(1 << 20, cri_details_free)};
    struct rt_call call = {.namespace = "a", .new_id = "0"};
    struct pod_container container = {.name = call.new_id};
    const struct pod pod = {.uid = "u", .containers = &container};
    call.container = &(struct rt_container_config){.pod = &pod};
    const struct cri_op op = {.driver = &driver, .call = &call};
    const struct rt_env env = {"A", "<\n"};
    unsigned count = 0;
    (void)state;
    assert_int_equal(cri_process_size(&(struct rt_container_config){.env = &env, .env_count = 1}),
                     15);
    while (cri_admit_spec(&op, LARGE, NULL) == TT_OK) {
        assert_int_equal(cri_admit_spec(&op, LARGE, NULL), TT_OK); /* it counts once */
        (void)snprintf(call.new_id, sizeof call.new_id, "%u", ++count);
        assert_true((uint64_t)count * LARGE < uv_get_total_memory() / 16);
    }
    assert_true(count >= 12);
    assert_int_equal(cri_admit_spec(&op, SMALL, NULL), TT_OK);

    /* A restart reuses the charge, but cannot increase it step by step. */
    container.name = "0";
    (void)snprintf(call.new_id, sizeof call.new_id, "0");
    uint64_t size = LARGE;
    for (unsigned i = 0; i < count + 20; i++) {
        cri_details_charge(tt_map_get(driver.details, tt_str_c(call.new_id)))->has_exited = true;
        call.new_id[0] = '\0';
        size += cri_admit_spec(&op, size + size / 8, NULL) == TT_OK ? size / 8 : 0;
        (void)snprintf(call.new_id, sizeof call.new_id, "restart%u", i);
        assert_int_equal(cri_admit_spec(&op, size, NULL), TT_OK);
    }
    assert_in_range(size, LARGE + 1, (uint64_t)3 * LARGE);
    container.name = "other";
    call.namespace = "b";
    assert_int_equal(cri_admit_spec(&op, LARGE, NULL), TT_OK);
    tt_map_free(driver.details);
}

static void two_namespaces_leave_space_for_a_third(void **state)
{
    enum { EXEMPT_SIZE = 64 << 10 };
    struct cri_driver driver = {.details = tt_map_new(1 << 20, cri_details_free)};
    struct rt_call call = {.new_id = "0"};
    const struct pod pod = {.uid = "u", .containers = &(struct pod_container){.name = call.new_id}};
    call.container = &(struct rt_container_config){.pod = &pod};
    const struct cri_op op = {.driver = &driver, .call = &call};
    unsigned count = 0;
    (void)state;
    for (size_t turn = 0; turn < 4; turn++) {
        call.namespace = turn % 2 == 0 ? "a" : "b";
        for (uint64_t size = (uint64_t)1 << 40; size > 0; size /= 2) {
            while (cri_admit_spec(&op, EXEMPT_SIZE + size, NULL) == TT_OK) {
                (void)snprintf(call.new_id, sizeof call.new_id, "%u", ++count);
            }
        }
    }
    call.namespace = "c";
    assert_int_equal(cri_admit_spec(&op, 3 << 19, NULL), TT_OK);
    tt_map_free(driver.details);
}

/* Returns the parent cgroup of a new sandbox that uses `handler`. */
static const char *cgroup_parent_of(const char *handler)
{
    Tutti__Cri__LinuxPodSandboxConfig linux_config = {.cgroup_parent = NULL};
    Tutti__Cri__PodSandboxConfig config = {.linux_ = &linux_config};
    test.calls[0] = (struct rt_call){.verb = RT_PREPARE, .handler = handler};
    test.ops[0] = (struct cri_op){.driver = &test.driver, .call = test.calls};
    cri_set_cgroup_parent(test.ops, NULL, &config);
    return linux_config.cgroup_parent;
}

static void handler_with_the_systemd_driver_gets_a_slice(void **state)
{
    const char *json = "{\"containerd\":{\"defaultRuntimeName\":\"runc\",\"runtimes\":{"
                       "\"runc\":{\"options\":{\"SystemdCgroup\":true}},"
                       "\"crun\":{\"options\":{\"SystemdCgroup\":false}},\"kata\":{}}}}";
    yyjson_doc *doc = yyjson_read(json, strlen(json), 0);
    (void)state;
    test.driver = (struct cri_driver){.version = "cri-o"}; /* creates no cgroups on this machine */
    cri_read_cgroup_drivers(&test.driver, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    assert_null(cgroup_parent_of("crun"));
    assert_null(cgroup_parent_of("kata"));
    assert_null(cri_driver_take_cgroup_warning(&test.driver.base));
    assert_string_equal(cgroup_parent_of(""), "tuttipods.slice");
    assert_string_equal(cgroup_parent_of("runc"), "tuttipods.slice");
    assert_non_null(cri_driver_take_cgroup_warning(&test.driver.base));
    assert_null(cri_driver_take_cgroup_warning(&test.driver.base));
    cri_read_cgroup_drivers(&test.driver, NULL);
    assert_null(cgroup_parent_of(""));
    tt_map_free(test.driver.systemd_handlers);
}

static void store_code(struct cri_op *op, const struct tt_err *err)
{
    op->call->exit_code = err->code;
}

static void error_after_the_deadline_is_a_timeout(void **state)
{
    struct rt_call call = {.verb = RT_EXEC};
    struct cri_op op = {.call = &call, .next = store_code, .deadline_ms = UINT64_MAX};
    const struct tt_err err = {.code = TT_EINTERNAL};
    (void)state;
    cri_op_continue(&op, &err);
    assert_int_equal(call.exit_code, TT_EINTERNAL);
    op.deadline_ms = 0;
    cri_op_continue(&op, &err);
    assert_int_equal(call.exit_code, TT_ETIMEOUT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(check_does_not_wait_for_the_jobs_of_other_namespaces),
        cmocka_unit_test(error_after_the_deadline_is_a_timeout),
        cmocka_unit_test(large_specifications_are_shared_among_namespaces),
        cmocka_unit_test(two_namespaces_leave_space_for_a_third),
        cmocka_unit_test(handler_with_the_systemd_driver_gets_a_slice),
        cmocka_unit_test(poll_for_a_name_is_delayed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
