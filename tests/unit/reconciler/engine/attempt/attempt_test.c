/* Tests that an attempt leaves only its part of the transaction in a pass. */
#include "reconciler/engine/attempt/attempt.h"

#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/pass_capacity.h"
#include "tests/unit/reconciler/large.h"

#define SECRET "o/core/secrets/default/s"

static int setup(void **state)
{
    *state = world_new();
    world_create(*state, "v1", "ResourceQuota", "default",
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"configmaps\":\"9\"}}}");
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void start_quota(struct tt_object *quota)
{
    assert_true(tt_json_set_str(quota->doc, quota->root, "status.hard.configmaps", TT_STR("9")));
    assert_true(tt_json_set_str(quota->doc, quota->root, "status.used.configmaps", TT_STR("0")));
}

static int create_map(void *ctx, struct tt_err *err)
{
    struct tt_pass *pass = ctx;
    yyjson_mut_doc *doc;
    tt_pass_audit_read(pass, TT_STR(SECRET));
    assert_int_equal(tt_json_parse(pass->arena, TT_STR("{\"metadata\":{\"generateName\":\"g-\"}}"),
                                   TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     TT_OK);
    return tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("ConfigMap")),
                          TT_STR("default"), doc, err);
}

static int create_nested(void *ctx, struct tt_err *err)
{
    return tt_pass_attempt(ctx, create_map, ctx, err);
}

/* Ignores a failed allocation, as a caller does that mistakes it for a missing value. */
static int create_and_exhaust(void *ctx, struct tt_err *err)
{
    struct tt_pass *pass = ctx;
    int r = create_map(ctx, err);
    assert_null(tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX));
    return r;
}

static void only_attempts_within_the_limit_are_committed(void **state)
{
    const struct tt_object_ref quota = world_ref("", "resourcequotas", "default", "q");
    struct tt_view view;
    world_edit(*state, quota, start_quota);
    struct tt_pass *pass = world_pass(*state);
    assert_int_equal(tt_pass_attempt(pass, create_and_exhaust, pass, NULL), TT_ETOOLARGE);
    assert_int_equal(pass->write_count + pass->side_write_count + pass->relied_count, 0);
    assert_non_null(pass->reads);
    assert_int_equal(tt_pass_attempt(pass, create_map, pass, NULL), TT_OK);
    assert_int_equal(tt_pass_attempt(pass, create_and_exhaust, pass, NULL), TT_ETOOLARGE);
    assert_int_equal(tt_pass_attempt(pass, create_nested, pass, NULL), TT_OK);
    assert_int_equal(tt_pass_check_memory(pass, TT_OK, NULL), TT_OK);
    assert_int_equal(pass->write_count, 2);
    struct tt_pass_read *reads = NULL;
    assert_true(tt_pass_audit_save(pass, pass->arena, &reads));
    world_commit(*state, pass);
    TT_AUTO(tt_pass) next = world_pass(*state);
    assert_int_equal(tt_pass_get(next, &quota, &view, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_view_str(&view, "status.used.configmaps"), "2"));
}

static int update_without_change(void *ctx, struct tt_err *err)
{
    struct tt_pass *pass = ctx;
    const struct tt_object_ref ref = world_ref("", "resourcequotas", "default", "q");
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    return tt_pass_update_admitted(pass, &view, &object, err);
}

static void attempt_without_a_write_leaves_no_memory(void **state)
{
    world_edit(*state, world_ref("", "resourcequotas", "default", "q"), large_fill);
    TT_AUTO(tt_pass) pass = world_pass(*state);
    assert_int_equal(tt_pass_attempt(pass, update_without_change, pass, NULL), TT_OK);
    assert_int_equal(pass->write_count, 0);
    assert_int_equal(tt_arena_used(pass->arena), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_attempts_within_the_limit_are_committed),
        TEST(attempt_without_a_write_leaves_no_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
