/* Tests failback with simulated sites that limit the replicas of the StatefulSet "db". */
#include "tests/unit/reconciler/sites/hub.h"

#define ALL      world_ref("site.tutti.dev", "placements", "shop", "all")
#define DIVIDED  "\"spread\":\"Divided\""
#define ONE_SITE "\"count\":1"
#define REPLICAS "spec.object.spec.replicas"

enum { EAST, NORTH, WEST, SITES_MAX, ROUNDS_MAX = 12, UNLIMITED = 1000 };
static const char *const namespaces[] = {"site-east", "site-north", "site-west"};
static struct site {
    bool is_up;
    int64_t limit;    /* it rejects more replicas */
    int64_t capacity; /* further pods do not become ready */
    int64_t ready;
} sites[SITES_MAX], *reporter;
static int64_t total;

static struct tt_object_ref site_ref(int site)
{
    return world_ref("site.tutti.dev", "sites", "", namespaces[site] + strlen("site-"));
}

static struct tt_object_ref db(int site)
{
    return world_ref("site.tutti.dev", "deliveries", namespaces[site], "shop.statefulsets.db");
}

static void set_number(struct tt_object *object, const char *path, int64_t value)
{
    assert_true(tt_json_set(object->doc, object->root, path, yyjson_mut_sint(object->doc, value)));
}

static void next_heartbeat(struct tt_object *site)
{
    set_number(site, "status.heartbeat",
               tt_json_mut_get_i64(site->root, "status.heartbeat", 0) + 1);
}

static void report(struct tt_object *object)
{
    int64_t replicas = tt_json_mut_get_i64(object->root, REPLICAS, 0);
    bool is_accepted = replicas <= reporter->limit;
    if (is_accepted) {
        reporter->ready = replicas < reporter->capacity ? replicas : reporter->capacity;
    }
    report_state(object, is_accepted ? "Applied" : "Refused", reporter->ready);
    assert_true(
        tt_json_set(object->doc, object->root, "status.settled",
                    yyjson_mut_bool(object->doc, is_accepted && reporter->ready == replicas)));
}

static bool needs_report(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    bool is_stale = tt_view_i64(&view, "metadata.generation", 0) !=
                    tt_view_i64(&view, "status.observedGeneration", 0);
    tt_pass_free(pass);
    return is_stale;
}

/* Runs the hub and the sites until no Delivery changes. Fails if they oscillate. */
static void converge(struct world *world)
{
    bool has_changed = true;
    for (int round = 0; has_changed; round++) {
        assert_true(round < ROUNDS_MAX);
        for (int i = 0; i < SITES_MAX; i++) {
            if (sites[i].is_up) {
                world_edit(world, site_ref(i), next_heartbeat);
            }
        }
        settle(world);
        has_changed = false;
        for (int i = 0; i < SITES_MAX; i++) {
            reporter = &sites[i];
            if (reporter->is_up && needs_report(world, db(i))) {
                world_edit(world, db(i), report);
                has_changed = true;
            }
        }
    }
}

/* Places 12 replicas at `count` sites. `fields` is added to the Placement's spec. */
static void start(struct world *world, int count, const char *when_deleted, const char *fields)
{
    char json[512];
    world_delete(world, ALL);
    for (int i = 0; i < SITES_MAX; i++) {
        sites[i] = (struct site){i < count, UNLIMITED, UNLIMITED, 0};
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"kind\":\"shop\"}}}",
                       site_ref(i).name.ptr);
        if (i != NORTH && i < count) {
            world_create(world, SITES, "Site", "", json);
        }
    }
    converge(world);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"serviceName\":\"db\","
                   "\"persistentVolumeClaimRetentionPolicy\":{\"whenDeleted\":\"%s\"},"
                   "\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"d\"},\"spec\":{"
                   "\"accessModes\":[\"ReadWriteOnce\"],"
                   "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}],"
                   "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{"
                   "\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"db\","
                   "\"image\":\"db:1\"}]}}}}",
                   when_deleted);
    world_create(world, "apps/v1", "StatefulSet", "shop", json);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"all\"},\"spec\":{\"selector\":{},\"replicas\":12,"
                   "\"kinds\":[\"StatefulSet\",\"Deployment\"],\"failover\":{\"afterSeconds\":60},"
                   "\"sites\":{\"matchLabels\":{\"kind\":\"shop\"}},%s}}",
                   fields);
    world_create(world, SITES, "Placement", "shop", json);
    converge(world);
}

static void lose_east(struct world *world)
{
    sites[EAST].is_up = false;
    world->now_ms += 61000;
    converge(world);
    check(world, db(EAST), "spec.moved", "true");
}

static void reconnect_east(struct world *world)
{
    sites[EAST].is_up = true;
    converge(world);
}

static void set_total(struct tt_object *placement)
{
    set_number(placement, "spec.replicas", total);
}

static void scale(struct world *world, int64_t replicas)
{
    total = replicas;
    world_edit(world, ALL, set_total);
    converge(world);
}

static void check_running(struct world *world, int site, const char *replicas)
{
    check(world, db(site), REPLICAS, replicas);
    check(world, db(site), "spec.moved", "");
    check(world, db(site), "spec.remove", "");
}

/* ---- holds ---- */

static void fail_back_and_confirm(struct world *world)
{
    lose_east(world);
    reconnect_east(world);
    check_running(world, EAST, "12");
    check(world, db(NORTH), "spec.remove", "");
    read_token(world);
    world_edit(world, site_ref(NORTH), confirm);
    settle(world);
    check(world, db(NORTH), "spec.remove", "true");
}

static void substitute_keeps_data_until_confirmed(void **state)
{
    start(*state, 2, "Delete", ONE_SITE);
    fail_back_and_confirm(*state);
}

static void mislabel(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "metadata.labels.kind", TT_STR("typo")));
}

static void deselected_site_keeps_data_until_confirmed(void **state)
{
    start(*state, 2, "Delete", DIVIDED);
    world_edit(*state, site_ref(NORTH), mislabel);
    fail_back_and_confirm(*state);
}

static void failback_does_not_complete_a_mass_withdrawal(void **state)
{
    start(*state, 2, "Retain", DIVIDED);
    add_many(*state);
    world_edit(*state, site_ref(NORTH), mislabel);
    fail_back_and_confirm(*state);
}

/* ---- replicas ---- */

static void rejected_total_can_be_reverted(void **state)
{
    start(*state, 2, "Retain", DIVIDED);
    sites[EAST].limit = sites[NORTH].limit = 10;
    scale(*state, 40);
    scale(*state, 12);
    check_running(*state, EAST, "6");
    check_running(*state, NORTH, "6");
}

static void rejected_total_can_be_reverted_with_count(void **state)
{
    start(*state, 2, "Retain", ONE_SITE);
    sites[EAST].limit = sites[NORTH].limit = 12;
    scale(*state, 40);
    scale(*state, 12);
    check_running(*state, EAST, "12");
    check(*state, db(NORTH), "spec.remove", "true");
}

static void failback_restores_shares_whatever_the_limits(void **state)
{
    static const int64_t limits[] = {4, 6, 12};
    start(*state, 3, "Retain", DIVIDED);
    for (int i = 0; i < 27; i++) {
        sites[EAST].limit = limits[i % 3];
        sites[NORTH].limit = limits[i / 3 % 3];
        sites[WEST].limit = limits[i / 9];
        lose_east(*state);
        if (sites[WEST].limit == 12) {
            assert_true(sites[NORTH].ready + sites[WEST].ready >= 12);
        }
        reconnect_east(*state);
        for (int site = 0; site < SITES_MAX; site++) {
            check_running(*state, site, "4");
        }
    }
}

static void site_that_rejects_everything_does_not_block_failback(void **state)
{
    start(*state, 3, "Retain", DIVIDED);
    sites[EAST].limit = sites[NORTH].limit = 10;
    sites[WEST].limit = 0;
    lose_east(*state);
    reconnect_east(*state);
    check_running(*state, EAST, "6");
    check_running(*state, NORTH, "6");
}

static void rejected_override_fails_over(void **state)
{
    start(*state, 2, "Retain",
          DIVIDED ",\"overrides\":[{\"sites\":{},\"spec\":{\"replicas\":20}}]");
    sites[EAST].limit = 10;
    lose_east(*state);
    reconnect_east(*state);
    check(*state, db(EAST), "spec.moved", "true");
}

/* Doubles the total during a failover, beyond the capacity of the lost site. */
static void scale_during_failover(struct world *world, int substitute, const char *share)
{
    sites[EAST].capacity = sites[EAST].ready;
    lose_east(world);
    scale(world, 24);
    reconnect_east(world);
    check_running(world, substitute, share);
    check(world, db(EAST), REPLICAS, share);
    scale(world, 12);
    check(world, db(EAST), "spec.moved", "");
    check(world, db(substitute), "spec.remove", "true");
}

static void substitute_stays_until_the_current_size_is_ready(void **state)
{
    start(*state, 2, "Retain", ONE_SITE);
    scale_during_failover(*state, NORTH, "24");
}

static void substitute_stays_until_the_current_share_is_ready(void **state)
{
    start(*state, 3, "Retain", DIVIDED ",\"count\":2");
    scale_during_failover(*state, WEST, "12");
}

static void recovery_keeps_the_replicas_that_other_sites_cannot_run(void **state)
{
    start(*state, 2, "Retain", DIVIDED);
    sites[NORTH].capacity = 0;
    scale(*state, 24);
    scale(*state, 12);
    check_running(*state, EAST, "12");
    lose_east(*state);
    reconnect_east(*state);
    check_running(*state, EAST, "12");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(substitute_keeps_data_until_confirmed),
        TEST(deselected_site_keeps_data_until_confirmed),
        TEST(failback_does_not_complete_a_mass_withdrawal),
        TEST(rejected_total_can_be_reverted),
        TEST(rejected_total_can_be_reverted_with_count),
        TEST(failback_restores_shares_whatever_the_limits),
        TEST(site_that_rejects_everything_does_not_block_failback),
        TEST(recovery_keeps_the_replicas_that_other_sites_cannot_run),
        TEST(rejected_override_fails_over),
        TEST(substitute_stays_until_the_current_size_is_ready),
        TEST(substitute_stays_until_the_current_share_is_ready),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
