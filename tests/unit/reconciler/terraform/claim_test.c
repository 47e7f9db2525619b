/* Tests that an object has at most one claim, that none remains after its deletion, and which
 * claims a read is compared with. */
#include "reconciler/terraform/claim.h"

#include "api/admission/seal.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/terraform/definition.h"
#include "reconciler/terraform/terraform.h"
#include "tests/unit/reconciler/world.h"

static yyjson_val *parse(struct tt_pass *pass, const char *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* Stores the claim of a create that started at `revision`, and returns the number of writes. */
static size_t store_claim(struct world *world, int revision)
{
    struct tt_pass *pass = world_pass(world);
    const char *result = tt_arena_printf(pass->arena, "{\"claim\":7,\"checked\":%d}", revision);
    const struct resource_pass res = {
        .pass = pass,
        .view = {.root = parse(pass, "{\"metadata\":{\"uid\":\"u\"}}"),
                 .ref = {TT_STR(TF_GROUP), TT_STR("files"), TT_STR("default"), TT_STR("a")}},
        .run = {.result = parse(pass, result)},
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

#define STATE "{\"id\":\"x\"}"

/* Returns STATE for the object "twin", and counts the calls in sealer->ctx. */
static int unseal(const struct tt_sealer *sealer, struct tt_str aad, const struct tt_value *value,
                  struct tt_buf *plain, struct tt_err *err)
{
    (void)value, (void)err; /* unused */
    ++*(int *)sealer->ctx;
    tt_buf_c(plain, tt_str_ends(aad, TT_STR("/twin.run")) ? "{\"state\":" STATE "}" : "{}");
    return TT_OK;
}

static struct tf_operation operation(struct tt_pass *pass)
{
    static const struct tf_type type = {.field_count = 0};
    return (struct tf_operation){
        .type_name = TT_STR("file"),
        .schema.type = &type,
        .state = yyjson_val_mut_copy(tt_json_new(pass->arena), parse(pass, STATE))};
}

/* Stores the run and the claim of the object `uid`, which has created a resource with STATE. */
static void add_creator(struct world *world, const char *uid, uint64_t revision)
{
    struct tt_pass *pass = world_pass(world);
    const struct tf_operation op = operation(pass);
    const struct tt_effect_call call = {.request = parse(pass, "{\"do\":\"apply\"}")};
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, 1024);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tf_claim_write(&(struct tf_claim_check){.call = &call, .revision = revision}, &op, &w);
    tt_json_object_end(&w);
    const char *object = tt_arena_printf(pass->arena, "{\"metadata\":{\"uid\":\"%s\"}}", uid);
    const char *result = tt_arena_strndup(pass->arena, text.ptr, text.len);
    const struct resource_pass res = {
        .pass = pass,
        .view = {.root = parse(pass, object),
                 .ref = {TT_STR(TF_GROUP), TT_STR("files"), TT_STR("default"), tt_str_c(uid)}},
        .run = {.result = parse(pass, result)},
        .state = {.has_succeeded = true}};
    assert_int_equal(resource_store_claim(&res, NULL), TT_OK);
    tt_buf_reset(&text);
    tt_buf_c(&text, "{\"token\":\"t\",\"result\":{\"state\":\"AAAA\"}}");
    const char *id = tt_arena_printf(pass->arena, "%s." TF_RUN, uid);
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_EFFECT_TABLE), tt_str_c(id), &text, NULL),
                     TT_OK);
    world_commit(world, pass);
}

/* Checks a read of the object "own" without `ownership`, and counts the decrypted states. */
static int check_read(struct world *world, int *ret_count)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_sealer sealer = {.unseal = unseal, .ctx = ret_count};
    const struct tt_effects_config config = {.store = world->store, .sealer = &sealer};
    const struct tt_effect_call call = {.request =
                                            parse(pass, "{\"state\":\"AAAA\",\"providerHash\":0}"),
                                        .config = &config,
                                        .key = TT_STR("t/" TT_EFFECT_TABLE "/own." TF_RUN)};
    const struct tf_operation op = operation(pass);
    *ret_count = 0;
    int r = tf_claim_check(&(struct tf_claim_check){.call = &call}, &op, op.state, NULL);
    world_commit(world, pass);
    return r;
}

/* An earlier release does not carry `ownership`, so a rollback removes it. */
static void only_later_claims_match_after_a_rollback(void **state)
{
    (void)state; /* no fixture */
    struct world *world = world_new();
    int count;
    add_creator(world, "twin", 1);
    add_creator(world, "own", 2);
    assert_int_equal(check_read(world, &count), TT_OK);
    add_creator(world, "twin", 3);
    assert_int_equal(check_read(world, &count), TF_ECLAIMED);
    world_free(world);
}

static void a_read_decrypts_few_states(void **state)
{
    (void)state; /* no fixture */
    struct world *world = world_new();
    int count;
    for (unsigned i = 1; i <= 40; i++) {
        TT_AUTO_FREE char *uid = tt_xasprintf("u%u", i);
        add_creator(world, uid, i);
    }
    assert_int_equal(check_read(world, &count), TT_OK);
    assert_int_equal(count, 16);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(claims_do_not_accumulate),
                                       cmocka_unit_test(only_later_claims_match_after_a_rollback),
                                       cmocka_unit_test(a_read_decrypts_few_states)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
