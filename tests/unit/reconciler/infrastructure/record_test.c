/* A record set in a world of its own, where the test is the name server and loses answers: whose
 * records are they then, and what does the object say? */
#include "reconciler/engine/condition.h"
#include "reconciler/engine/drift.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/outcome.h"

#define GROUP "dns.tutti.dev"
#define SEEN(value, rdata, matches)                                                                \
    "{\"values\":[\"" value "\"],\"rdata\":[\"" rdata "\"],\"ttl\":300,\"matches\":" #matches "}"
#define WANTED  SEEN("10.0.0.1", "0a000001", true)
#define FORMER  SEEN("10.0.0.1", "0a000001", false) /* after set_value */
#define OTHERS  SEEN("10.6.6.6", "0a060606", false)
#define NOTHING "{\"values\":[],\"rdata\":[],\"ttl\":0,\"matches\":false}"
enum {
    A_WHILE_MS = 6000, /* longer than it waits after a write without an answer, or for its turn */
    LOOK_MS = 31000,   /* longer than an answer is good for */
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

static void assert_says(struct world *world, const char *reason, bool is_owned)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = www();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(tt_str_eq_c(tt_json_get_str(tt_view_condition(&view, "Ready"), "reason"), reason));
    assert_int_equal(yyjson_is_true(tt_json_get(view.root, "status.owned")), is_owned);
    tt_pass_free(pass);
}

static void what_was_there_before_is_not_ours_because_an_answer_was_lost(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, WANTED); /* somebody else's */
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
    assert_says(world, "Unreachable", false);
    world->now_ms += A_WHILE_MS;
    world_settle(world);
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
    assert_says(world, "NotOwned", false);
}

static void what_is_there_since_is_ours(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
    assert_says(world, "Synced", true);
}

static void a_server_that_answers_questions_only_is_told(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    assert_says(world, "Unreachable", false);
    world->now_ms += A_WHILE_MS;
    world_settle(world);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
    assert_says(world, "Synced", true);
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

static void a_policy_is_no_wish_for_the_records(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
    world_edit(world, www(), set_policy);
    world_settle(world);
    world_end_effect(world, www(), "look", TT_OK, OTHERS);
    assert_says(world, "Drifted", true);
    world_edit(world, www(), set_ttl);
    world_settle(world);
    world_end_effect(world, www(), "look", TT_OK, OTHERS);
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
    pass_time(world, LOOK_MS);
}

static bool is_gone(struct world *world)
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

/* The first write ends so; before anybody has seen its records others are wanted. */
static void write_then_change(struct world *world, int code)
{
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", code, "");
    world_edit(world, www(), set_value);
    world_end_effect(world, www(), "look", TT_OK, FORMER); /* about the former wish */
    world_end_effect(world, www(), "look", TT_OK, FORMER);
}

static void a_refused_write_does_not_undo_what_the_one_before_proved(void **state)
{
    write_then_change(*state, TT_OK);
    world_end_effect(*state, www(), "write", TT_EFORBIDDEN, "");
    assert_says(*state, "Refused", true);
}

static void what_an_unanswered_write_made_is_ours_though_the_wish_has_changed(void **state)
{
    write_then_change(*state, TT_ETIMEOUT);
    world_end_effect(*state, www(), "write", TT_EFORBIDDEN, "");
    assert_says(*state, "Refused", true);
}

static void a_write_that_arrives_just_before_its_retry_is_ours(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_ETIMEOUT, "");
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    pass_time(world, A_WHILE_MS);
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
    assert_says(world, "Synced", true);
}

static void put_in_place(struct world *world)
{
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_OK, "");
    world_end_effect(world, www(), "look", TT_OK, WANTED);
}

static void what_others_put_in_place_of_ours_does_not_go_with_the_object(void **state)
{
    struct world *world = *state;
    put_in_place(world);
    delete_www(world);
    world_end_effect(world, www(), "look", TT_OK, OTHERS);
    assert_true(is_gone(world));
    assert_true(world_has_event(world, "RecordsOrphaned"));
}

static void what_was_last_applied_goes_though_the_wish_has_changed(void **state)
{
    struct world *world = *state;
    write_then_change(world, TT_OK);
    world_end_effect(world, www(), "write", TT_EFORBIDDEN, "");
    delete_www(world);
    world_end_effect(world, www(), "look", TT_OK, FORMER);
    world_end_effect(world, www(), "write", TT_OK, "");
    assert_true(is_gone(world));
}

static void an_object_whose_writes_were_refused_goes_without_the_server(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_OK, NOTHING);
    world_end_effect(world, www(), "write", TT_EFORBIDDEN, "");
    delete_www(world);
    assert_true(is_gone(world));
}

static void an_object_that_waits_for_its_server_names_the_way_out(void **state)
{
    struct world *world = *state;
    put_in_place(world);
    delete_www(world);
    world_end_effect(world, www(), "look", TT_ETIMEOUT, "");
    assert_says(world, "Unreachable", true);
    assert_true(world_has_event(world, "spec.deletionPolicy: Retain"));
}

static void a_silent_server_is_asked_ever_more_rarely(void **state)
{
    struct world *world = *state;
    world_end_effect(world, www(), "look", TT_ETIMEOUT, "");
    pass_time(world, A_WHILE_MS);
    world_end_effect(world, www(), "look", TT_ETIMEOUT, "");
    pass_time(world, A_WHILE_MS);
    assert_false(is_open(world, "look"));
    pass_time(world, A_WHILE_MS);
    assert_true(is_open(world, "look"));
}

static void conflicts_in_a_row_are_told_and_followed_by_growing_pauses(void **state)
{
    struct world *world = *state;
    put_in_place(world);
    pass_time(world, LOOK_MS);
    world_end_effect(world, www(), "look", TT_OK, OTHERS);
    for (int i = 0; i < 3; i++) {
        world_end_effect(world, www(), "write", TT_ECONFLICT, "");
        world_end_effect(world, www(), "look", TT_OK, OTHERS);
    }
    assert_says(world, "Conflict", true);
    pass_time(world, A_WHILE_MS);
    world_end_effect(world, www(), "write", TT_ECONFLICT, "");
    world_end_effect(world, www(), "look", TT_OK, OTHERS);
    pass_time(world, A_WHILE_MS);
    assert_false(is_open(world, "write"));
    pass_time(world, A_WHILE_MS);
    assert_true(is_open(world, "write"));
}

static struct tt_object_ref record_ref(int i)
{
    static char names[MANY][8];
    (void)snprintf(names[i], sizeof names[i], "r%d", i);
    return world_ref(GROUP, "dnsrecordsets", "default", names[i]);
}

/* How many are being put back; all others of them say that they wait. */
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

static void what_others_change_in_many_places_is_put_back_a_few_at_a_time(void **state)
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
        world_end_effect(world, record_ref(i), "look", TT_OK, WANTED);
    }
    world->now_ms += LOOK_MS;
    world_settle(world);
    for (int i = 0; i < MANY; i++) {
        world_end_effect(world, record_ref(i), "look", TT_OK, OTHERS);
    }
    assert_int_equal(count_repaired(world), TT_DRIFT_LIMIT);
    for (int i = 0; i < TT_DRIFT_LIMIT; i++) {
        world_end_effect(world, record_ref(i), "write", TT_OK, "");
        world_end_effect(world, record_ref(i), "look", TT_OK, WANTED);
    }
    world->now_ms += A_WHILE_MS;
    world_settle(world);
    for (int i = TT_DRIFT_LIMIT; i < MANY; i++) { /* their turn has come */
        world_end_effect(world, record_ref(i), "write", TT_OK, "");
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_was_there_before_is_not_ours_because_an_answer_was_lost),
        TEST(what_is_there_since_is_ours),
        TEST(a_server_that_answers_questions_only_is_told),
        TEST(a_policy_is_no_wish_for_the_records),
        TEST(a_refused_write_does_not_undo_what_the_one_before_proved),
        TEST(what_an_unanswered_write_made_is_ours_though_the_wish_has_changed),
        TEST(a_write_that_arrives_just_before_its_retry_is_ours),
        TEST(what_others_put_in_place_of_ours_does_not_go_with_the_object),
        TEST(what_was_last_applied_goes_though_the_wish_has_changed),
        TEST(an_object_whose_writes_were_refused_goes_without_the_server),
        TEST(an_object_that_waits_for_its_server_names_the_way_out),
        TEST(a_silent_server_is_asked_ever_more_rarely),
        TEST(conflicts_in_a_row_are_told_and_followed_by_growing_pauses),
        TEST(what_others_change_in_many_places_is_put_back_a_few_at_a_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
