/* Tests that a tenant's large objects do not prevent a stop by exhausting the memory of a pass. */
#include "model/cost/scaling.h"
#include "model/stack/inventory.h"
#include "reconciler/cost/cost.h"
#include "tests/unit/reconciler/large.h"
#include "tests/unit/reconciler/settle.h"

enum { COUNT = 20 }; /* as in large_create */

#define TEMPLATE                                                                                   \
    "\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{"          \
    "\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}"
#define DEPLOYMENTS world_ref("apps", "deployments", "shop", "")
#define BOUNDS      world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", "")

struct search {
    const char *field;
    char names[COUNT + 1][256]; /* of the objects whose field is 0 */
    size_t count;
};

static int add_if_zero(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct search *search = ctx;
    (void)err;
    if (tt_view_i64(view, search->field, 1) == 0) {
        assert_true(search->count <= COUNT);
        (void)snprintf(search->names[search->count++], 256, "%.*s", TT_STR_ARG(view->ref.name));
    }
    return TT_OK;
}

static struct search find_zero(struct world *world, struct tt_object_ref all, const char *field)
{
    struct search search = {.field = field};
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &all, add_if_zero, &search, NULL), TT_OK);
    return search;
}

static void add_row(struct world *world, int number)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_FREE char *id = tt_xasprintf("shop.app.r%d", number);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 1 << 10);
    tt_buf_printf(&row,
                  "{\"kind\":\"Deployment\",\"group\":\"apps\",\"resource\":\"deployments\","
                  "\"namespace\":\"shop\",\"name\":\"%d\"}",
                  number);
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_STACK_TABLE), tt_str_c(id), &row, NULL), 0);
    world_commit(world, pass);
}

static void large_resources_do_not_prevent_the_stop_of_a_stack(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_arbiter_controller_new());
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"app\"},\"spec\":{\"resources\":[]}}");
    large_create(world, "apps/v1", "Deployment", DEPLOYMENTS,
                 ",\"annotations\":{\"infra.tutti.dev/stack\":\"shop/app\"}}," TEMPLATE);
    for (int i = 0; i < COUNT; i++) {
        add_row(world, i);
    }
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop",
                 "{\"metadata\":{\"name\":\"safety\"},\"spec\":{\"targetRef\":{\"kind\":\"Stack\","
                 "\"name\":\"app\"},\"source\":\"Safety\",\"max\":0}}");
    world_run(world);
    assert_int_equal(find_zero(world, BOUNDS, "spec.max").count, COUNT + 1);
    world_free(world);
}

static void inflate_and_lift(struct tt_object *bound)
{
    large_inflate(bound);
    assert_true(tt_json_remove_path(bound->root, "spec.until")); /* else it is an early start */
    assert_true(tt_json_set(bound->doc, bound->root, "spec.max", yyjson_mut_int(bound->doc, 9)));
}

/* Budgets and Stacks write their bounds with the same functions. */
static void large_bounds_do_not_disable_their_schedule(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_schedule_controller_new());
    for (int i = 0; i < COUNT; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"d%d\"}," TEMPLATE, i);
        world_create(world, "apps/v1", "Deployment", "shop", json);
    }
    world_create(world, TT_COST_VERSION, "Schedule", "shop",
                 "{\"metadata\":{\"name\":\"day\"},\"spec\":{\"timeZone\":\"UTC\",\"windows\":[{"
                 "\"start\":\"08:00\",\"end\":\"18:00\"}],\"targets\":[{\"selector\":{}}]}}");
    world_run(world);
    const struct search stops = find_zero(world, BOUNDS, "spec.max");
    assert_int_equal(stops.count, COUNT);
    for (size_t i = 0; i < COUNT; i++) {
        world_edit(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", stops.names[i]),
                   inflate_and_lift);
    }
    for (int i = 0; i < 2; i++, world->now_ms += 1000) {
        world_run(world);
    }
    assert_int_equal(find_zero(world, BOUNDS, "spec.max").count, COUNT);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_resources_do_not_prevent_the_stop_of_a_stack),
        cmocka_unit_test(large_bounds_do_not_disable_their_schedule)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
