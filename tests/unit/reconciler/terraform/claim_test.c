/* Tests that an object has at most one claim, and that none remains after its deletion. */
#include "reconciler/terraform/claim.h"

#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/terraform.h"
#include "tests/unit/reconciler/world.h"

static yyjson_val *parse(struct tt_pass *pass, const char *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* Stores the claim of a create that ended at `revision`, and returns the number of writes. */
static size_t store_claim(struct world *world, uint64_t revision)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_item row = {.mod_revision = revision};
    const struct resource_pass res = {
        .pass = pass,
        .view = {.root = parse(pass, "{\"metadata\":{\"uid\":\"u\"}}"),
                 .ref = {TT_STR(TF_GROUP), TT_STR("files"), TT_STR("default"), TT_STR("a")}},
        .run = {.item = &row, .result = parse(pass, "{\"claim\":7}")},
        .state = {.has_succeeded = true}};
    assert_int_equal(resource_store_claim(&res, NULL), TT_OK);
    size_t count = pass->write_count;
    world_commit(world, pass);
    return count;
}

static size_t count_rows(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_count_range(version, TT_STR("t/terraform-"), TT_STR("t/terraform."));
}

static void claims_do_not_accumulate(void **state)
{
    (void)state; /* no fixture */
    struct world *world = world_new();
    world_add(world, tt_resource_controller_new());
    assert_int_equal(store_claim(world, 1), 2);
    assert_int_equal(store_claim(world, 1), 0);
    assert_int_equal(store_claim(world, 2), 3);
    assert_int_equal(count_rows(world), 2);
    struct tt_pass *pass = world_pass(world); /* the object does not exist */
    assert_int_equal(
        tt_controller_reconcile(world->controllers[0], pass, TT_STR("default/files/a"), NULL),
        TT_OK);
    world_commit(world, pass);
    assert_int_equal(count_rows(world), 0);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(claims_do_not_accumulate)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
