/* Provides a test world with the state machine "m" and its execution "e" in the namespace "shop".
 *
 * Ownership: only the world outlives a call.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_WORKFLOW_EXECUTIONS_H
#define TESTS_UNIT_RECONCILER_WORKFLOW_EXECUTIONS_H

#include "tests/unit/reconciler/settle.h"

#include "reconciler/workflow/workflow.h"

#define GROUP "workflow.tutti.dev"

static inline int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_execution_controller_new());
    world_add(world, tt_expiry_controller_new(tt_executions_kept_max(0)));
    world_add(world, tt_state_machine_controller_new());
    *state = world;
    return 0;
}

static inline int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Creates the state machine and its execution, and settles the world. `definition` is JSON with
 * single instead of double quotes. */
static inline void run(struct world *world, const char *definition, const char *spec)
{
    char text[4096];
    size_t size = (size_t)snprintf(
        text, sizeof text, "{\"metadata\":{\"name\":\"m\"},\"spec\":{\"definition\":\"%s\"}}",
        definition);
    for (size_t i = 0, in = 0; i < size; i++) {
        in += text[i] == '\'';
    }
    char out[8192];
    size_t used = 0;
    for (size_t i = 0; i < size && used + 3 < sizeof out; i++) {
        if (text[i] == '\'') {
            out[used++] = '\\';
            out[used++] = '"';
        } else {
            out[used++] = text[i];
        }
    }
    out[used] = '\0';
    world_create(world, GROUP "/v1", "StateMachine", "shop", out);
    (void)snprintf(text, sizeof text, "{\"metadata\":{\"name\":\"e\"},\"spec\":{%s}}", spec);
    world_create(world, GROUP "/v1", "Execution", "shop", text);
    world_settle(world);
}

static inline void assert_status(struct world *world, const char *field, const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref(GROUP, "executions", "shop", "e");
    struct tt_view view;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    tt_json_write(&text, tt_json_get(view.root, field));
    if (!tt_str_eq_c(tt_buf_view(&text), expected)) {
        fail_msg("%s is %.*s, not %s", field, TT_STR_ARG(tt_buf_view(&text)), expected);
    }
    tt_pass_free(pass);
}

static inline void assert_deleted(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref(GROUP, "executions", "shop", "e");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_null(view.item);
    tt_pass_free(pass);
}

static inline uint64_t rows(struct world *world, const char *table)
{
    struct tt_pass *pass = world_pass(world);
    char from[64], to[64];
    (void)snprintf(from, sizeof from, "t/%s/", table);
    (void)snprintf(to, sizeof to, "t/%s0", table); /* '0' sorts right after '/' */
    uint64_t count = tt_version_count_range(pass->version, tt_str_c(from), tt_str_c(to));
    tt_pass_free(pass);
    return count;
}

static const char quick[] = "{'StartAt':'A','States':{'A':{'Type':'Pass','Next':'B'},'B':{'Type':"
                            "'Pass','Parameters':{'x.$':'$.n'},'End':true}}}";

#endif
