/* Tests that only objects which every client can decode are stored, and that damaged objects from
 * an earlier release can be read, are repaired and can be deleted. */
#include "tests/unit/reconciler/settle.h"

#include "lib/json/stored.h"
#include "reconciler/core/core.h"

#define NS          "shop"
#define REPLACEMENT "\xef\xbf\xbd"
#define LEASE_HEAD  "{\"kind\":\"Lease\",\"apiVersion\":\"coordination.k8s.io/v1\",\"metadata\":{"
#define LEASE_KEY   "o/coordination.k8s.io/leases/" NS "/a"

static struct tt_object_ref lease_ref(void)
{
    return world_ref("coordination.k8s.io", "leases", NS, "a");
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_create(world, "coordination.k8s.io/v1", "Lease", NS, "{\"metadata\":{\"name\":\"a\"}}");
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void assert_stored(struct world *world, const char *part)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    struct tt_str text = tt_version_get(version, TT_STR(LEASE_KEY))->value.bytes;
    if (tt_str_find_str(text, tt_str_c(part)) < 0) {
        fail_msg("%.*s lacks %s", TT_STR_ARG(text), part);
    }
}

/* Sets a field as a controller does, without decoding. Returns the number of writes or an error. */
static int set_raw(struct world *world, const char *field, const char *json, const char *text)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = lease_ref();
    struct tt_view view;
    struct tt_object object;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_true(json == NULL || tt_json_read(pass->arena, tt_str_c(json), &doc, NULL) == 0);
    assert_true(tt_json_set(object.doc, object.root, field,
                            json != NULL ? yyjson_val_mut_copy(object.doc, yyjson_doc_get_root(doc))
                                         : yyjson_mut_str(object.doc, text)));
    int r = tt_pass_update(pass, &view, &object, TT_PART_MAIN, NULL);
    if (r == TT_OK) {
        r = (int)pass->write_count;
    }
    world_commit(world, pass);
    return r;
}

static const char *nested(struct world *world, size_t depth)
{
    char *text = tt_arena_alloc(world->scratch, 2 * depth + 1);
    memset(text, '[', depth);
    memset(text + depth, ']', depth);
    text[2 * depth] = '\0';
    return text;
}

/* Stores the Lease as an earlier release could have. */
static void store_damaged(struct world *world, const char *members)
{
    struct tt_pass *pass = world_pass(world);
    const char *text = tt_arena_printf(pass->arena,
                                       LEASE_HEAD "\"name\":\"a\",\"namespace\":\"" NS "\","
                                                  "\"finalizers\":[\"a.dev/b\"]},%s}",
                                       members);
    pass->writes[pass->write_count++] = (struct tt_pass_write){
        .kind = TT_OP_PUT,
        .key = TT_STR(LEASE_KEY),
        .mod_revision = tt_version_get(pass->version, TT_STR(LEASE_KEY))->mod_revision,
        .json = tt_str_c(text),
        .splice = sizeof LEASE_HEAD - 1};
    world_commit(world, pass);
}

static void values_that_go_cannot_decode_are_rejected(void **state)
{
    struct world *world = *state;
    assert_int_equal(set_raw(world, "spec.leaseTransitions", "2147483648", NULL), TT_EINVALID);
    assert_int_equal(set_raw(world, "spec.leaseTransitions", "\"1\"", NULL), TT_EINVALID);
    assert_int_equal(set_raw(world, "spec.renewTime", "\"\"", NULL), TT_EINVALID);
    assert_int_equal(set_raw(world, "spec.renewTime", NULL, "9999-12-31T23:59:59-23:00"),
                     TT_EINVALID);
    assert_int_equal(set_raw(world, "metadata.labels", "{\"a\":1}", NULL), TT_EINVALID);
    assert_int_equal(set_raw(world, "any", "[-1e400]", NULL), TT_EINVALID);
    assert_int_equal(set_raw(world, "any", "[1e308,18446744073709551616]", NULL), 1);
    assert_int_equal(set_raw(world, "any", nested(world, TT_JSON_STORED_DEPTH_MAX), NULL),
                     TT_EINVALID);
    assert_int_equal(set_raw(world, "any", nested(world, TT_JSON_STORED_DEPTH_MAX - 1), NULL), 1);
}

static void equivalent_values_are_normalized_once(void **state)
{
    static const char *const cases[][3] = {
        {"spec.leaseTransitions", "3e2", ":300"},
        {"spec.renewTime", "\"2026-01-02T03:04:05Z\"", "03:04:05.000000Z"},
        {"spec.renewTime", "\"2026-01-02t03:04:05.123456789+01:00\"", "02T02:04:05.123456Z"},
        {"spec.renewTime", "\"2016-12-31T23:59:60.000000Z\"", "2017-01-01T00:00:00.000000Z"},
        {"spec.renewTime", "\"0001-01-01T01:00:00+01:00\"", "0001-01-01T00:00:00.000000Z"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(set_raw(*state, cases[i][0], cases[i][1], NULL), 1);
        assert_stored(*state, cases[i][2]);
        assert_int_equal(set_raw(*state, cases[i][0], cases[i][1], NULL), 0);
    }
}

static void invalid_text_is_replaced_once(void **state)
{
    const char text[] = "caf\xc3\xa9 au lait \xed\xa0\x80 \xe3\x81";
    assert_int_equal(set_raw(*state, "spec.holderIdentity", NULL, text), 1);
    assert_stored(*state, "\"caf\xc3\xa9 au lait " REPLACEMENT REPLACEMENT REPLACEMENT
                          " " REPLACEMENT REPLACEMENT "\"");
    assert_int_equal(set_raw(*state, "spec.holderIdentity", NULL, text), 0);
}

static const char *damage(struct world *world)
{
    return tt_arena_printf(world->scratch,
                           "\"spec\":{\"holderIdentity\":\"\xe3]\\\"\\u0000\\\\u0000\","
                           "\"leaseTransitions\":2.0,\"leaseDurationSeconds\":4294967296},"
                           "\"deep\":%s,\"numbers\":[1e400,-inf,7]",
                           nested(world, 90));
}

static void damaged_object_is_repaired(void **state)
{
    struct world *world = *state;
    store_damaged(world, damage(world));
    world_add(world, tt_repair_controller_new());
    world_settle(world);
    assert_stored(world, "\"" REPLACEMENT "]\\\"" REPLACEMENT "\\\\u0000\","
                         "\"leaseTransitions\":2,\"leaseDurationSeconds\":null}");
    assert_stored(world, "[null]]");
    assert_stored(world, "[null,-0,7]");
    assert_true(world_has_event(world, "Lease/a Warning Repaired"));
    assert_false(world_has_event(world, "Namespace/"));
}

static void damaged_object_can_be_deleted_before_its_repair(void **state)
{
    struct world *world = *state;
    store_damaged(world, damage(world));
    world_delete(world, lease_ref());
    assert_stored(world, "deletionTimestamp");
    assert_int_equal(set_raw(world, "metadata.finalizers", "[]", NULL), 1);
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    assert_null(tt_version_get(version, TT_STR(LEASE_KEY)));
}

static void depth_limit_holds_during_deletion(void **state)
{
    struct world *world = *state;
    store_damaged(world, "\"spec\":{}");
    world_delete(world, lease_ref());
    assert_int_equal(set_raw(world, "any", nested(world, TT_JSON_STORED_DEPTH_MAX), NULL), 1);
    assert_stored(world, "[null]]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(values_that_go_cannot_decode_are_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(equivalent_values_are_normalized_once, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_text_is_replaced_once, setup, teardown),
        cmocka_unit_test_setup_teardown(damaged_object_is_repaired, setup, teardown),
        cmocka_unit_test_setup_teardown(damaged_object_can_be_deleted_before_its_repair, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(depth_limit_holds_during_deletion, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
