/* Tests the ownership and status of a record set when responses are lost. The test acts as the name
 * server. */
#include "reconciler/engine/condition.h"
#include "reconciler/engine/drift.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/capacity.h"

#define GROUP "dns.tutti.dev"
#define SEEN(value, rdata, matches)                                                                \
    "{\"values\":[\"" value "\"],\"rdata\":[\"" rdata "\"],\"ttl\":300,\"matches\":" #matches "}"
#define DESIRED SEEN("10.0.0.1", "0a000001", true)
#define FORMER  SEEN("10.0.0.1", "0a000001", false) /* after set_value */
#define FOREIGN SEEN("10.6.6.6", "0a060606", false)
#define NOTHING "{\"values\":[],\"rdata\":[],\"ttl\":0,\"matches\":false}"
enum {
    RETRY_MS = 6000,    /* Longer than the wait after a timed-out write or for a repair slot. */
    REFRESH_MS = 31000, /* longer than the refresh interval */
    MANY = TT_DRIFT_LIMIT + 3,
};

static struct tt_object_ref www(void)
{
    return world_ref(GROUP, "dnsrecordsets", "default", "www");
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_record_controller_new());
    world_create(world, GROUP "/v1", "DNSRecordSet", "default",
                 "{\"metadata\":{\"name\":\"www\"},\"spec\":{\"zone\":\"example.test\",\"name\":"
                 "\"www\",\"type\":\"A\",\"values\":[\"10.0.0.1\"],\"server\":\"ns\"}}");
    world_settle(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void assert_status(struct world *world, const char *reason, bool is_owned)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = www();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(tt_str_eq_c(tt_json_get_str(tt_view_condition(&view, "Ready"), "reason"), reason));
    assert_int_equal(yyjson_is_true(tt_json_get(view.root, "status.owned")), is_owned);
    tt_pass_free(pass);
}

static void lost_response_does_not_claim_existing_records(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, DESIRED); /* records of another owner */
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    assert_status(world, "Unreachable", false);
    world->now_ms += RETRY_MS;
    world_settle(world);
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    assert_status(world, "NotOwned", false);
}

static void records_that_appear_after_a_lost_response_are_owned(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    assert_status(world, "Synced", true);
}

static void server_that_ignores_updates_is_reported(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    assert_status(world, "Unreachable", false);
    world->now_ms += RETRY_MS;
    world_settle(world);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    assert_status(world, "Synced", true);
}

static void set_policy(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "spec.driftPolicy", TT_STR("Report")) &&
                tt_json_set(object->doc, object->root, "metadata.generation",
                            yyjson_mut_sint(object->doc, 2)));
}

static void set_ttl(struct tt_object *object)
{
    assert_true(
        tt_json_set(object->doc, object->root, "spec.ttl", yyjson_mut_sint(object->doc, 60)) &&
        tt_json_set(object->doc, object->root, "metadata.generation",
                    yyjson_mut_sint(object->doc, 3)));
}

static void drift_policy_change_does_not_rewrite_records(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    world_edit(world, www(), set_policy);
    world_settle(world);
    world_end_effect(world, www(), "look", TT_OK, FOREIGN);
    assert_status(world, "Drifted", true);
    world_edit(world, www(), set_ttl);
    world_settle(world);
    world_end_effect(world, www(), "look", TT_OK, FOREIGN);
    world_end_effect(world, www(), "write", TT_OK, "");
}

static void set_value(struct tt_object *object)
{
    yyjson_mut_val *values = tt_json_mut_get(object->root, "spec.values");
    assert_true(yyjson_mut_set_str(yyjson_mut_arr_get_first(values), "10.0.0.2") &&
                tt_json_set(object->doc, object->root, "metadata.generation",
                            yyjson_mut_sint(object->doc, 2)));
}

static void pass_time(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_settle(world);
}

static void delete_www(struct world *world)
{
    world_delete(world, www());
    pass_time(world, REFRESH_MS);
}

static bool is_deleted(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = www();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_pass_free(pass);
    return view.item == NULL;
}

static bool is_open(struct world *world, const char *name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = www();
    struct tt_view view;
    struct tt_effect_row row;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_effect_get(pass, &view, name, &row, NULL), 0);
    tt_pass_free(pass);
    return row.state == TT_EFFECT_OPEN;
}

/* Ends the first write with `code`, then changes the spec before a refresh has seen the written
 * records. */
static void write_then_change(struct world *world, int code)
{
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", code, "");
    world_edit(world, www(), set_value);
    world_end_effect(world, www(), "look", TT_OK, FORMER); /* refresh for the previous spec */
    world_end_effect(world, www(), "look", TT_OK, FORMER);
}

static void rejected_write_keeps_earlier_ownership(void **state)
{
    write_then_change(*state, TT_OK);
    world_end_effect(*state, www(), "write", TT_EFORBIDDEN, "");
    assert_status(*state, "Refused", true);
}

static void timed_out_write_is_owned_after_a_spec_change(void **state)
{
    write_then_change(*state, TT_ETIMEOUT);
    world_end_effect(*state, www(), "write", TT_EFORBIDDEN, "");
    assert_status(*state, "Refused", true);
}

static void write_that_lands_just_before_its_retry_is_owned(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    pass_time(world, RETRY_MS);
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    assert_status(world, "Synced", true);
}

static void create_records(struct world *world)
{
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
}

static void revert_ttl(struct tt_object *object)
{
    assert_true(
        tt_json_set(object->doc, object->root, "spec.ttl", yyjson_mut_sint(object->doc, 300)) &&
        tt_json_set(object->doc, object->root, "metadata.generation",
                    yyjson_mut_sint(object->doc, 4)));
}

static void revert_during_a_write_is_not_drift(void **state)
{
    struct world *world = *state;
    create_records(world);
    world_edit(world, www(), set_policy);
    world_edit(world, www(), set_ttl);
    world_settle(world);
    world_end_effect(world, www(), "look", TT_OK, FORMER);
    world_edit(world, www(), revert_ttl);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, FORMER);
    assert_true(is_open(world, "write"));
}

static void foreign_records_are_not_deleted_with_the_object(void **state)
{
    struct world *world = *state;
    create_records(world);
    delete_www(world);
    world_end_effect(world, www(), "look", TT_OK, FOREIGN);
    assert_true(is_deleted(world));
    assert_true(world_has_event(world, "RecordsOrphaned"));
}

static void last_applied_records_are_deleted_after_a_spec_change(void **state)
{
    struct world *world = *state;
    write_then_change(world, TT_OK);
    world_end_effect(world, www(), "write", TT_EFORBIDDEN, "");
    delete_www(world);
    world_end_effect(world, www(), "look", TT_OK, FORMER);
    world_end_effect(world, www(), "write", TT_OK, "");
    assert_true(is_deleted(world));
}

static void wrong_empty_response_does_not_orphan_records(void **state)
{
    struct world *world = *state;
    create_records(world);
    delete_www(world);
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    assert_false(is_deleted(world));
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    world_end_effect(world, www(), "write", TT_OK, "");
    assert_true(is_deleted(world));
}

static void hidden_records_are_orphaned_with_an_event(void **state)
{
    struct world *world = *state;
    create_records(world);
    delete_www(world);
    for (int seconds = 0; !is_deleted(world); seconds++) {
        assert_true(seconds < 300);
        if (is_open(world, "look")) {
            world_end_effect(world, www(), "look", TT_OK, NOTHING);
        } else if (is_open(world, "write")) {
            world_end_effect(world, www(), "write", TT_ECONFLICT, "");
        }
        pass_time(world, 1000);
    }
    assert_true(world_has_event(world, "does not return them"));
}

/* Deletes the object while refreshes find nothing and every write ends with `code`. */
static void delete_without_confirmation(struct world *world, int code)
{
    create_records(world);
    delete_www(world);
    int seconds = 0;
    for (; !is_deleted(world); seconds++) {
        assert_true(seconds < 300);
        if (is_open(world, "look")) {
            world_end_effect(world, www(), "look", TT_OK, NOTHING);
        } else if (is_open(world, "write")) {
            world_end_effect(world, www(), "write", code, "");
        }
        pass_time(world, 1000);
    }
    assert_true(seconds >= 30);
    assert_true(world_has_event(world, "did not confirm"));
}

static void missing_records_are_released_if_updates_are_refused(void **state)
{
    delete_without_confirmation(*state, TT_EFORBIDDEN);
}

static void missing_records_are_released_if_updates_time_out(void **state)
{
    delete_without_confirmation(*state, TT_ETIMEOUT);
}

static void wrong_empty_responses_do_not_orphan_records_if_updates_are_refused(void **state)
{
    static const char *const responses[] = {NOTHING, DESIRED, NOTHING, DESIRED};
    struct world *world = *state;
    create_records(world);
    delete_www(world);
    for (size_t i = 0; i < sizeof responses / sizeof responses[0]; i++) {
        world_end_effect(world, www(), "look", TT_OK, responses[i]);
        world_end_effect(world, www(), "write", TT_EFORBIDDEN, "");
        pass_time(world, REFRESH_MS);
        assert_status(world, "Refused", true);
    }
}

static void never_written_object_is_deleted_without_the_server(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_EFORBIDDEN, "");
    delete_www(world);
    assert_true(is_deleted(world));
}

static void blocked_deletion_reports_the_remedy(void **state)
{
    struct world *world = *state;
    create_records(world);
    delete_www(world);
    world_end_effect(world, www(), "look", TT_ETIMEOUT, "");
    assert_status(world, "Unreachable", true);
    assert_true(world_has_event(world, "spec.deletionPolicy: Retain"));
}

static void unreachable_server_is_retried_with_backoff(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_ETIMEOUT, "");
    pass_time(world, RETRY_MS);
    world_end_effect(world, www(), "look", TT_ETIMEOUT, "");
    pass_time(world, RETRY_MS);
    assert_false(is_open(world, "look"));
    pass_time(world, RETRY_MS);
    assert_true(is_open(world, "look"));
}

static void repeated_conflicts_are_reported_and_back_off(void **state)
{
    struct world *world = *state;
    create_records(world);
    pass_time(world, REFRESH_MS);
    world_end_effect(world, www(), "look", TT_OK, FOREIGN);
    for (int i = 0; i < 3; i++) {
        world_end_effect(world, www(), "write", TT_ECONFLICT, "");
        world_end_effect(world, www(), "look", TT_OK, FOREIGN);
    }
    assert_status(world, "Conflict", true);
    pass_time(world, RETRY_MS);
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, FOREIGN);
    pass_time(world, RETRY_MS);
    assert_false(is_open(world, "write"));
    pass_time(world, RETRY_MS);
    assert_true(is_open(world, "write"));
}

static struct tt_object_ref record_ref(int i)
{
    static char names[MANY][8];
    (void)snprintf(names[i], sizeof names[i], "r%d", i);
    return world_ref(GROUP, "dnsrecordsets", "default", names[i]);
}

/* Returns how many record sets are being repaired, and asserts that the others report drift. */
static int count_repaired(struct world *world)
{
    int count = 0;
    struct tt_pass *pass = world_pass(world);
    for (int i = 0; i < MANY; i++) {
        const struct tt_object_ref ref = record_ref(i);
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        bool is_repaired = tt_view_str(&view, "status.repairTime").len > 0;
        struct tt_str reason = tt_json_get_str(tt_view_condition(&view, "Ready"), "reason");
        assert_true(tt_str_eq_c(reason, is_repaired ? "Synced" : "Drifted"));
        assert_non_null(tt_json_get(view.root, "status.drift.since"));
        count += is_repaired;
    }
    tt_pass_free(pass);
    return count;
}

static void concurrent_drift_repairs_are_limited(void **state)
{
    struct world *world = *state;
    char text[256];
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"r%d\"},\"spec\":{\"zone\":\"example.test\","
                       "\"name\":\"r%d\",\"type\":\"A\",\"values\":[\"10.0.0.1\"],"
                       "\"server\":\"ns\"}}",
                       i, i);
        world_create(world, GROUP "/v1", "DNSRecordSet", "default", text);
        world_settle(world);
        world_end_effect(world, record_ref(i), "look", TT_OK, NOTHING);
        world_end_effect(world, record_ref(i), "write", TT_OK, "");
        world_end_effect(world, record_ref(i), "look", TT_OK, DESIRED);
    }
    world->now_ms += REFRESH_MS;
    world_settle(world);
    for (int i = 0; i < MANY; i++) {
        world_end_effect(world, record_ref(i), "look", TT_OK, FOREIGN);
    }
    assert_int_equal(count_repaired(world), TT_DRIFT_LIMIT);
    for (int i = 0; i < TT_DRIFT_LIMIT; i++) {
        world_end_effect(world, record_ref(i), "write", TT_OK, "");
        world_end_effect(world, record_ref(i), "look", TT_OK, DESIRED);
    }
    world->now_ms += RETRY_MS;
    world_settle(world);
    for (int i = TT_DRIFT_LIMIT; i < MANY; i++) { /* repair slots are free now */
        world_end_effect(world, record_ref(i), "write", TT_OK, "");
    }
}

static void full_namespace_stores_only_responses_of_the_expected_size(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *large = tt_xasprintf("{\"values\":[\"%*s\"]}", 4096, "");
    world_fill(world, "default", 5); /* more than the reserve */
    assert_int_equal(world_effect_code(world, www(), "look", tt_str_c(large)), TT_OK);
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 1});
    assert_int_equal(world_effect_code(world, www(), "look", tt_str_c(large)), TT_ENOSPACE);
    assert_int_equal(world_effect_code(world, www(), "look", TT_STR(DESIRED)), TT_OK);
}

static void assert_no_effect(struct world *world, const char *name)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = www();
    struct tt_view view;
    struct tt_effect_row row;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_effect_get(pass, &view, name, &row, NULL), 0);
    assert_int_equal(row.state, TT_EFFECT_NONE);
}

static void tenant_above_the_hard_limit_stores_no_requests_or_responses(void **state)
{
    struct world *world = *state;
    world_fill(world, "default", 21); /* more than five reserves */
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 1});
    assert_int_equal(world_effect_code(world, www(), "look", TT_STR(DESIRED)), TT_OK);
    world_add_tenants(world, "default");
    assert_int_equal(world_effect_code(world, www(), "look", TT_STR(DESIRED)), TT_ENOSPACE);
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    assert_status(world, "StoreLimitExceeded", false);
    assert_no_effect(world, "look");
    assert_no_effect(world, "write");

    world_delete(world, world_ref("", "configmaps", "default", "m0"));
    world->now_ms += REFRESH_MS;
    world_settle(world);
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    assert_status(world, "Synced", true);
}

static void publish(struct world *world, struct tt_object_ref ref)
{
    world_end_effect(world, ref, "look", TT_OK, NOTHING);
    world_end_effect(world, ref, "write", TT_OK, "");
    world_end_effect(world, ref, "look", TT_OK, DESIRED);
}

static void records_are_deleted_one_at_a_time_above_the_ceiling(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *large =
        tt_xasprintf("{\"values\":[\"10.0.0.1\"],\"rdata\":[\"%*s\"],\"ttl\":300}", 8192, "");
    world_create(world, GROUP "/v1", "DNSRecordSet", "default",
                 "{\"metadata\":{\"name\":\"r0\"},\"spec\":{\"zone\":\"example.test\",\"name\":"
                 "\"r0\",\"type\":\"A\",\"values\":[\"10.0.0.1\"],\"server\":\"ns\"}}");
    world_settle(world);
    publish(world, www());
    publish(world, record_ref(0));
    world_exceed_ceiling(world, "default");
    pass_time(world, REFRESH_MS);
    world_delete(world, record_ref(0));
    world_settle(world);
    delete_www(world);
    assert_status(world, "StoreLimitExceeded", true);
    assert_no_effect(world, "look");

    assert_int_equal(world_effect_code(world, record_ref(0), "look", tt_str_c(large)), TT_OK);
    world_end_effect(world, record_ref(0), "look", TT_OK, large);
    world_end_effect(world, record_ref(0), "write", TT_OK, "");
    pass_time(world, RETRY_MS);
    world_end_effect(world, www(), "look", TT_OK, DESIRED);
    world_end_effect(world, www(), "write", TT_OK, "");
    assert_true(is_deleted(world));
}

static void deletion_repeats_a_dropped_refresh_without_a_size_limit(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *large = tt_xasprintf("{\"values\":[\"%*s\"]}", 4096, "");
    publish(world, www());
    world_fill(world, "default", 5);
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 1});
    delete_www(world);
    assert_int_equal(world_effect_code(world, www(), "look", tt_str_c(large)), TT_ENOSPACE);
    world_end_effect(world, www(), "look", TT_ENOSPACE, "");
    assert_int_equal(world_effect_code(world, www(), "look", tt_str_c(large)), TT_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(revert_during_a_write_is_not_drift, setup, teardown),
        TEST(lost_response_does_not_claim_existing_records),
        TEST(records_that_appear_after_a_lost_response_are_owned),
        TEST(server_that_ignores_updates_is_reported),
        TEST(drift_policy_change_does_not_rewrite_records),
        TEST(rejected_write_keeps_earlier_ownership),
        TEST(timed_out_write_is_owned_after_a_spec_change),
        TEST(write_that_lands_just_before_its_retry_is_owned),
        TEST(foreign_records_are_not_deleted_with_the_object),
        TEST(wrong_empty_response_does_not_orphan_records),
        TEST(hidden_records_are_orphaned_with_an_event),
        TEST(missing_records_are_released_if_updates_are_refused),
        TEST(missing_records_are_released_if_updates_time_out),
        TEST(wrong_empty_responses_do_not_orphan_records_if_updates_are_refused),
        TEST(last_applied_records_are_deleted_after_a_spec_change),
        TEST(never_written_object_is_deleted_without_the_server),
        TEST(blocked_deletion_reports_the_remedy),
        TEST(unreachable_server_is_retried_with_backoff),
        TEST(repeated_conflicts_are_reported_and_back_off),
        TEST(concurrent_drift_repairs_are_limited),
        TEST(full_namespace_stores_only_responses_of_the_expected_size),
        TEST(tenant_above_the_hard_limit_stores_no_requests_or_responses),
        TEST(records_are_deleted_one_at_a_time_above_the_ceiling),
        TEST(deletion_repeats_a_dropped_refresh_without_a_size_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
