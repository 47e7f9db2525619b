/* What a Placement says of its sites: bounded, as old as it is, and told when nothing else works.
 */
#include "tests/unit/reconciler/sites/hub.h"

static void boast(struct tt_object *delivery)
{
    static char words[100000];
    memset(words, 'x', sizeof words - 1);
    say(delivery, "Refused", INT64_MAX);
    assert_true(tt_json_set_str(delivery->doc, delivery->root, "status.message", tt_str_c(words)));
}

/* What a site writes is bounded before it goes into what others read. */
static void a_site_cannot_swell_a_placement(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    world_edit(world, delivery("shop.deployments.web"), boast);
    world_edit(world, delivery("shop.configmaps.conf"), boast);
    settle(world);
    check(world, all, "status.readyReplicas", "2");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    assert_true(view.item->value.bytes.len < 10000);
    tt_pass_free(pass);
}

enum { SILENCE_SIZE = TT_TIME_TEXT_SIZE + 64 };

/* The site is heard once more; returns how that is told when it is silent. */
static void hear_north(struct world *world, char ret_silence[SILENCE_SIZE])
{
    char now[TT_TIME_TEXT_SIZE];
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat);
    (void)snprintf(ret_silence, SILENCE_SIZE,
                   "[{\"name\":\"north\",\"lastHeartbeatTime\":\"%.*s\"}]",
                   (int)tt_time_format(world->now_ms, now), now);
    world_run(world);
    settle(world);
}

/* Its time stands still, so that nothing is written while it is away. */
static void what_a_silent_site_said_has_its_age(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    char silent[SILENCE_SIZE];
    hear_north(world, silent);
    check(world, all, "status.unreachableSites", "");
    for (int i = 0; i < 2; i++) {
        world->now_ms += 3600000;
        settle(world);
        check(world, all, "status.unreachableSites", silent);
    }
}

static void check_ready(struct world *world, const char *reason)
{
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    struct tt_str said = tt_json_get_str(tt_view_condition(&view, "Ready"), "reason");
    assert_int_equal(said.len, strlen(reason));
    assert_memory_equal(said.ptr, reason, said.len);
}

static void name_sites(struct tt_object *placement)
{
    yyjson_mut_val *names = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, names, "north") &&
                yyjson_mut_arr_add_str(placement->doc, names, "shop7") &&
                tt_json_set(placement->doc, placement->root, "spec.siteNames", names));
}

static void a_name_that_no_site_has_is_told(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), name_sites);
    settle(world);
    check_ready(world, "SiteNotFound");
    world_create(world, SITES, "Site", "", "{\"metadata\":{\"name\":\"shop7\"}}");
    settle(world);
    check_ready(world, "SiteUnreachable");
}

static void change_wrongly(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    yyjson_mut_val *changes = yyjson_mut_arr(doc);
    yyjson_mut_val *change = yyjson_mut_arr_add_obj(doc, changes);
    yyjson_mut_val *containers = yyjson_mut_arr(doc);
    assert_non_null(yyjson_mut_arr_add_obj(doc, containers)); /* of no name */
    assert_true(tt_json_set(doc, change, "sites", yyjson_mut_obj(doc)) &&
                tt_json_set(doc, change, "spec.template.spec.containers", containers) &&
                tt_json_set(doc, placement->root, "spec.overrides", changes));
}

static void one_that_cannot_be_followed_still_tells_who_is_silent(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    char silent[SILENCE_SIZE];
    hear_north(world, silent);
    check(world, all, "status.unreachableSites", "");
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"other\"},\"spec\":{\"selector\":{\"matchLabels\":{"
                 "\"app\":\"none\"}},\"sites\":{}}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), change_wrongly);
    settle(world);
    check_ready(world, "PlacementFailed");
    check(world, all, "status.objects", "2");
    world->now_ms += 3600000;
    settle(world);
    all.name = TT_STR("other");
    check(world, all, "status.unreachableSites", silent);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_site_cannot_swell_a_placement),
        TEST(what_a_silent_site_said_has_its_age),
        TEST(a_name_that_no_site_has_is_told),
        TEST(one_that_cannot_be_followed_still_tells_who_is_silent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
