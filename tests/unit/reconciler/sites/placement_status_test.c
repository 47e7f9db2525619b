/* Tests the site information in a Placement's status: its size is bounded, its age is visible, and
 * it is updated even when placement fails. */
#include "tests/unit/reconciler/sites/hub.h"

static void report_oversized(struct tt_object *delivery)
{
    static char words[100000];
    memset(words, 'x', sizeof words - 1);
    report_state(delivery, "Refused", INT64_MAX);
    assert_true(tt_json_set_str(delivery->doc, delivery->root, "status.message", tt_str_c(words)));
}

/* Values that a site reports are bounded before they are copied into the Placement's status. */
static void site_cannot_inflate_a_placement(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    world_edit(world, delivery("shop.deployments.web"), report_oversized);
    world_edit(world, delivery("shop.configmaps.conf"), report_oversized);
    settle(world);
    check(world, all, "status.readyReplicas", "2");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    assert_true(view.item->value.bytes.len < 10000);
    tt_pass_free(pass);
}

enum { ENTRY_SIZE = TT_TIME_TEXT_SIZE + 64 };

/* Sends a heartbeat from the site "north", and writes the status entry that is expected once it
 * becomes unreachable. */
static void heartbeat_north(struct world *world, char ret_entry[ENTRY_SIZE])
{
    char now[TT_TIME_TEXT_SIZE];
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat);
    (void)snprintf(ret_entry, ENTRY_SIZE, "[{\"name\":\"north\",\"lastHeartbeatTime\":\"%.*s\"}]",
                   (int)tt_time_format(world->now_ms, now), now);
    world_run(world);
    settle(world);
}

/* The heartbeat time is constant, so nothing is written while the site is unreachable. */
static void unreachable_site_shows_its_last_heartbeat(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    char unreachable[ENTRY_SIZE];
    heartbeat_north(world, unreachable);
    check(world, all, "status.unreachableSites", "");
    for (int i = 0; i < 2; i++) {
        world->now_ms += 3600000;
        settle(world);
        check(world, all, "status.unreachableSites", unreachable);
    }
}

static void check_ready(struct world *world, const char *reason)
{
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    struct tt_str actual = tt_json_get_str(tt_view_condition(&view, "Ready"), "reason");
    assert_int_equal(actual.len, strlen(reason));
    assert_memory_equal(actual.ptr, reason, actual.len);
}

static void name_sites(struct tt_object *placement)
{
    yyjson_mut_val *names = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, names, "north") &&
                yyjson_mut_arr_add_str(placement->doc, names, "shop7") &&
                tt_json_set(placement->doc, placement->root, "spec.siteNames", names));
}

static void unknown_site_name_is_reported(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), name_sites);
    settle(world);
    check_ready(world, "SiteNotFound");
    world_create(world, SITES, "Site", "", "{\"metadata\":{\"name\":\"shop7\"}}");
    settle(world);
    check_ready(world, "SiteUnreachable");
}

static void add_invalid_override(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    yyjson_mut_val *changes = yyjson_mut_arr(doc);
    yyjson_mut_val *change = yyjson_mut_arr_add_obj(doc, changes);
    yyjson_mut_val *containers = yyjson_mut_arr(doc);
    assert_non_null(yyjson_mut_arr_add_obj(doc, containers)); /* a container without a name */
    assert_true(tt_json_set(doc, change, "sites", yyjson_mut_obj(doc)) &&
                tt_json_set(doc, change, "spec.template.spec.containers", containers) &&
                tt_json_set(doc, placement->root, "spec.overrides", changes));
}

static void unreachable_sites_are_reported_when_placement_fails(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    char unreachable[ENTRY_SIZE];
    heartbeat_north(world, unreachable);
    check(world, all, "status.unreachableSites", "");
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"other\"},\"spec\":{\"selector\":{\"matchLabels\":{"
                 "\"app\":\"none\"}},\"sites\":{}}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"),
               add_invalid_override);
    settle(world);
    check_ready(world, "PlacementFailed");
    check(world, all, "status.objects", "2");
    world->now_ms += 3600000;
    settle(world);
    all.name = TT_STR("other");
    check(world, all, "status.unreachableSites", unreachable);
}

static void set_replicas(struct tt_object *placement)
{
    assert_true(tt_json_set(placement->doc, placement->root, "spec.replicas",
                            yyjson_mut_sint(placement->doc, 3)));
}

static void set_data(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.a", TT_STR("2")));
}

static bool is_blocked_by_a(struct world *world, const char *name)
{
    const struct tt_object_ref ref = world_ref("site.tutti.dev", "placements", "shop", name);
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_str message = tt_json_get_str(tt_view_condition(&view, "Ready"), "message");
    return tt_str_find_str(message, TT_STR("Placement a takes precedence and is paused")) >= 0;
}

/* Creates and pauses the Placement "a", which precedes "all" for the Deployment "web". */
static void pause_first_placement(struct world *world)
{
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"selector\":{\"matchLabels\":{"
                 "\"app\":\"web\"}},\"replicas\":2,\"sites\":{}}}");
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "a"),
               set_unauthorized_author);
    settle(world);
    assert_false(is_blocked_by_a(world, "all"));
}

static void workload_of_a_paused_placement_blocks_later_ones(void **state)
{
    struct world *world = *state;
    pause_first_placement(world);
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"other-app\"},\"spec\":{\"selector\":{\"matchLabels\":{"
                 "\"app\":\"none\"}},\"sites\":{}}}");
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"other-site\"},\"spec\":{\"selector\":{},\"sites\":{"
                 "\"matchLabels\":{\"kind\":\"none\"}}}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "a"), set_replicas);
    settle(world);
    check_ready(world, "Blocked");
    assert_true(is_blocked_by_a(world, "all"));
    assert_false(is_blocked_by_a(world, "other-app"));
    assert_false(is_blocked_by_a(world, "other-site"));
    check(world, delivery("shop.deployments.web"), "spec.object.spec.replicas", "2");
}

static void dependency_of_a_paused_placement_blocks_later_ones(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "shop",
                 "{\"metadata\":{\"name\":\"worker\"},\"spec\":{\"selector\":{\"matchLabels\":{"
                 "\"a\":\"b\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{"
                 "\"containers\":[{\"name\":\"w\",\"image\":\"w:1\",\"envFrom\":[{"
                 "\"configMapRef\":{\"name\":\"conf\"}}]}]}}}}");
    pause_first_placement(world);
    world_edit(world, world_ref("", "configmaps", "shop", "conf"), set_data);
    settle(world);
    assert_true(is_blocked_by_a(world, "all"));
    check(world, delivery("shop.configmaps.conf"), "spec.object.data.a", "\"1\"");
}

static void create_placement(struct world *world, const char *name, const char *app)
{
    TT_AUTO_FREE char *text =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"selector\":{\"matchLabels\":{"
                     "\"app\":\"%s\"}},\"sites\":{\"matchLabels\":{\"kind\":\"shop\"}}}}",
                     name, app);
    world_create(world, SITES, "Placement", "shop", text);
}

/* Adds `sites` * `maps` bindings of a paused Placement, which therefore need no Deliveries. */
static void add_bindings(struct world *world, int sites, int maps)
{
    for (int i = 0; i < sites; i++) {
        TT_AUTO_FREE char *site =
            tt_xasprintf("{\"metadata\":{\"name\":\"s%d\",\"labels\":{\"bulk\":\"\"}}}", i);
        TT_AUTO_FREE char *ns = tt_xasprintf("{\"metadata\":{\"name\":\"site-s%d\"}}", i);
        world_create(world, SITES, "Site", "", site);
        world_create(world, "v1", "Namespace", "", ns);
    }
    for (int i = 0; i < maps; i++) {
        TT_AUTO_FREE char *map = tt_xasprintf("{\"metadata\":{\"name\":\"m%d\"}}", i);
        world_create(world, "v1", "ConfigMap", "shop", map);
    }
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"bulk\"},\"spec\":{\"kinds\":[\"ConfigMap\"],"
                 "\"selector\":{},\"sites\":{\"matchLabels\":{\"bulk\":\"\"}}}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "bulk"),
               set_unauthorized_author);
}

static void search_for_blocked_placements_is_limited(void **state)
{
    enum { SITE_COUNT = 50, MAP_COUNT = 300, PLACEMENT_COUNT = 300 };
    struct world *world = *state;
    pause_first_placement(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "a"), set_replicas);
    create_placement(world, "z", "web");
    settle(world);
    assert_true(is_blocked_by_a(world, "z"));
    add_bindings(world, SITE_COUNT, MAP_COUNT);
    for (int i = 0; i < PLACEMENT_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("p%d", i);
        create_placement(world, name, "none");
    }
    int r = TT_EBUSY;
    for (int i = 0; r == TT_EBUSY && i < PLACEMENT_COUNT; i++) { /* faster than settle */
        struct tt_pass *pass = world_pass(world);
        r = tt_controller_reconcile(world->controllers[1], pass, TT_STR("shop/"), NULL);
        world_commit(world, pass);
    }
    assert_int_equal(r, TT_OK);
    assert_true(is_blocked_by_a(world, "all"));
    assert_false(is_blocked_by_a(world, "z"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(site_cannot_inflate_a_placement),
        TEST(unreachable_site_shows_its_last_heartbeat),
        TEST(unknown_site_name_is_reported),
        TEST(workload_of_a_paused_placement_blocks_later_ones),
        TEST(dependency_of_a_paused_placement_blocks_later_ones),
        TEST(search_for_blocked_placements_is_limited),
        TEST(unreachable_sites_are_reported_when_placement_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
