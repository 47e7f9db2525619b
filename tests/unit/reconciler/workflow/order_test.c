/* Runs the order workflow of docs/examples with a new leader after every commit. Nothing is
 * charged, held or released twice, and no step is skipped, wherever the previous leader failed. */
#include "tests/unit/reconciler/settle.h"

#include "base/file.h"
#include "base/json.h"
#include "reconciler/workflow/workflow.h"

#define GROUP "workflow.tutti.dev"

enum { ROUNDS_MAX = 200 };

struct bench {
    struct world *world;
    struct tt_buf done; /* one "name what\n" line per distinct task */
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    b->world = world_new();
    world_add(b->world, tt_execution_controller_new());
    world_add(b->world, tt_expiry_controller_new(tt_executions_kept_max(0)));
    world_add(b->world, tt_state_machine_controller_new());
    tt_buf_init(&b->done, 1 << 16);
    tt_buf_c(&b->done, "");
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    world_free(b->world);
    tt_buf_fini(&b->done);
    tt_free(b);
    return 0;
}

/* Simulates a leader change, which discards all caches and queued work. */
static void change_leader(struct world *world)
{
    for (size_t i = 0; i < world->controller_count; i++) {
        struct tt_controller *controller = world->controllers[i];
        tt_key_queue_clear(world->queues[i]);
        if (tt_controller_has_cache(controller)) {
            tt_controller_reset(controller);
        }
    }
    world_show_all(world);
}

/* Runs the controllers until one commit is made. Returns false if there is nothing to do. */
static bool commit_one(struct world *world)
{
    uint64_t before = world->index;
    bool is_busy = true;
    world->passes = 0;
    while (is_busy && world->index == before) {
        is_busy = false;
        for (size_t i = 0; i < world->controller_count && world->index == before; i++) {
            is_busy |= world_step(world, i);
        }
    }
    return world->index != before;
}

/* ---- the workers ---- */

struct task {
    char name[100], what[32]; /* "": no task is open */
    bool is_declined;
    bool is_busy; /* the first attempt fails with Busy */
};

static int find_open(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct task *task = ctx;
    struct tt_str what = tt_view_str(view, "spec.input.do");
    what = what.len > 0 ? what : tt_view_str(view, "spec.resource");
    (void)err;
    if (task->name[0] == '\0' && tt_view_str(view, "status.phase").len == 0) {
        (void)snprintf(task->name, sizeof task->name, "%.*s", TT_STR_ARG(view->ref.name));
        (void)snprintf(task->what, sizeof task->what, "%.*s", TT_STR_ARG(what));
        struct tt_str customer = tt_view_str(view, "spec.input.customer");
        bool is_payment = tt_str_eq_c(what, "payment");
        task->is_declined = is_payment && tt_str_eq_c(customer, "Bob");
        task->is_busy = is_payment && tt_str_eq_c(customer, "Pat");
    }
    return 0;
}

static void succeed(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Succeeded")));
}

static void decline(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Failed")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.error", TT_STR("Declined")));
}

static void fail_busy(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Failed")));
    assert_true(tt_json_set_str(object->doc, object->root, "status.error", TT_STR("Busy")));
}

static void approve(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.decision", TT_STR("Approved")));
}

static void reject(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.decision", TT_STR("Rejected")));
}

static int find_approval(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct task *approval = ctx;
    (void)err;
    if (tt_view_str(view, "status.decision").len == 0) {
        (void)snprintf(approval->name, sizeof approval->name, "%.*s", TT_STR_ARG(view->ref.name));
        approval->is_declined = tt_str_starts(tt_view_str(view, "spec.title"), TT_STR("Rex"));
    }
    return 0;
}

/* Decides one pending Approval. Returns false if there is none. */
static bool decide(struct bench *b)
{
    struct tt_pass *pass = world_pass(b->world);
    struct tt_object_ref ref = world_ref(GROUP, "approvals", "shop", "");
    struct task approval = {.name = ""};
    assert_int_equal(tt_pass_each(pass, &ref, find_approval, &approval, NULL), 0);
    tt_pass_free(pass);
    if (approval.name[0] == '\0') {
        return false;
    }
    tt_buf_printf(&b->done, "%s question\n", approval.name);
    world_edit(b->world, world_ref(GROUP, "approvals", "shop", approval.name),
               approval.is_declined ? reject : approve);
    return true;
}

/* Completes one open task. Returns false if there is none. */
static bool work(struct bench *b)
{
    struct tt_pass *pass = world_pass(b->world);
    struct tt_object_ref ref = world_ref(GROUP, "tasks", "shop", "");
    struct task task = {.name = ""};
    char line[140];
    assert_int_equal(tt_pass_each(pass, &ref, find_open, &task, NULL), 0);
    tt_pass_free(pass);
    if (task.name[0] == '\0') {
        return false;
    }
    task.is_busy = task.is_busy && tt_str_find_str(tt_buf_view(&b->done), TT_STR(" busy\n")) < 0;
    (void)snprintf(line, sizeof line, "%s %s\n", task.name, task.is_busy ? "busy" : task.what);
    if (tt_str_find_str(tt_buf_view(&b->done), tt_str_c(line)) < 0) {
        tt_buf_c(&b->done, line);
    }
    world_edit(b->world, world_ref(GROUP, "tasks", "shop", task.name),
               task.is_declined ? decline
               : task.is_busy   ? fail_busy
                                : succeed);
    return true;
}

static size_t count(const struct bench *b, const char *what)
{
    size_t found = 0;
    struct tt_str rest = tt_buf_view(&b->done), line;
    while (rest.len > 0 && tt_str_cut(&rest, '\n', &line)) {
        found += tt_str_ends(line, tt_str_c(what));
    }
    return found;
}

/* ---- orders ---- */

static bool has_phase(struct world *world, const char *phase)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref(GROUP, "executions", "shop", "o");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    bool has_it = tt_str_eq_c(tt_view_str(&view, "status.phase"), phase);
    tt_pass_free(pass);
    return has_it;
}

/* Advances the clock, and reports whether the execution is still running. */
static bool let_time_pass(struct world *world)
{
    world->now_ms += 100;
    return has_phase(world, "Running");
}

static void order(struct bench *b, const char *customer, int total, const char *phase)
{
    struct world *world = b->world;
    TT_AUTO_BUF struct tt_buf definition;
    TT_AUTO_BUF struct tt_buf machine;
    char text[200];
    assert_int_equal(tt_file_read("docs/examples/order/order.json", 1 << 20, &definition, NULL), 0);
    tt_buf_init(&machine, 1 << 20);
    tt_buf_c(&machine, "{\"metadata\":{\"name\":\"order\"},\"spec\":{\"definition\":");
    tt_json_quote(&machine, tt_buf_view(&definition));
    tt_buf_c(&machine, "}}");
    world_create(world, GROUP "/v1", "StateMachine", "shop", machine.ptr);
    (void)snprintf(text, sizeof text,
                   "{\"metadata\":{\"name\":\"o\"},\"spec\":{\"stateMachine\":\"order\",\"input\":{"
                   "\"customer\":\"%s\",\"item\":\"lamp\",\"count\":1,\"total\":%d}}}",
                   customer, total);
    world_create(world, GROUP "/v1", "Execution", "shop", text);
    int rounds = 0;
    do {
        change_leader(world);
        assert_true(++rounds < ROUNDS_MAX);
    } while (commit_one(world) || work(b) || decide(b) || let_time_pass(world));
    assert_true(has_phase(world, phase));
}

static void an_order_is_paid_once(void **state)
{
    order(*state, "Ada", 40, "Succeeded");
    assert_int_equal(count(*state, " hold"), 1);
    assert_int_equal(count(*state, " payment"), 1);
    assert_int_equal(count(*state, " shipping"), 1);
    assert_int_equal(count(*state, " email"), 1);
    assert_int_equal(count(*state, " release"), 0);
}

static void declined_order_releases_its_stock_once(void **state)
{
    order(*state, "Bob", 40, "Failed");
    assert_int_equal(count(*state, " hold"), 1);
    assert_int_equal(count(*state, " payment"), 1);
    assert_int_equal(count(*state, " release"), 1);
    assert_int_equal(count(*state, " shipping"), 0);
}

static void expensive_order_requests_approval_once(void **state)
{
    order(*state, "Ada", 5000, "Succeeded");
    assert_int_equal(count(*state, " question"), 1);
    assert_int_equal(count(*state, " hold"), 1);
    assert_int_equal(count(*state, " payment"), 1);
    assert_int_equal(count(*state, " release"), 0);
}

static void rejected_order_is_never_paid(void **state)
{
    order(*state, "Rex", 5000, "Failed");
    assert_int_equal(count(*state, " question"), 1);
    assert_int_equal(count(*state, " payment"), 0);
    assert_int_equal(count(*state, " release"), 1);
}

/* Leaders also change while the execution waits for its retry. */
static void retried_payment_is_charged_once(void **state)
{
    order(*state, "Pat", 40, "Succeeded");
    assert_int_equal(count(*state, " busy"), 1);
    assert_int_equal(count(*state, " payment"), 1);
    assert_int_equal(count(*state, " hold"), 1);
    assert_int_equal(count(*state, " release"), 0);
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(an_order_is_paid_once, setup, teardown),
        cmocka_unit_test_setup_teardown(declined_order_releases_its_stock_once, setup, teardown),
        cmocka_unit_test_setup_teardown(expensive_order_requests_approval_once, setup, teardown),
        cmocka_unit_test_setup_teardown(rejected_order_is_never_paid, setup, teardown),
        cmocka_unit_test_setup_teardown(retried_payment_is_charged_once, setup, teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
