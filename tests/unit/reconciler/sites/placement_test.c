/* Placements in a world of their own: what sites are told, and what is never taken for an order. */
#include "tests/unit/reconciler/sites/hub.h"

static void say_applied(struct tt_object *delivery)
{
    say(delivery, "Applied", 2);
}

static void say_there(struct tt_object *delivery)
{
    say(delivery, "Applied", 0);
}

static void say_removed(struct tt_object *delivery)
{
    say(delivery, "Removed", 0);
}

static void be_a_cloud(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "metadata.labels.kind", TT_STR("cloud")));
}

static void say_settled(struct tt_object *delivery)
{
    say(delivery, "Applied", 2);
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.settled",
                            yyjson_mut_true(delivery->doc)));
}

static bool is_placed(struct world *world)
{
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    bool is = tt_view_condition_true(&view, "Ready", NULL);
    tt_pass_free(pass);
    return is;
}

static void a_site_is_told_what_it_is_to_have(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    check(world, delivery("shop.deployments.web"), "spec.object.spec.replicas", "2");
    check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"1\"}");
    check(world, all, "status.objects", "2");
    check(world, all, "status.applied", "0");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat);
    world_edit(world, delivery("shop.deployments.web"), say_applied);
    world_edit(world, delivery("shop.configmaps.conf"), say_there);
    settle(world);
    check(world, all, "status.applied", "2");
    check(world, all, "status.readyReplicas", "2");
    assert_false(is_placed(world)); /* those that are ready may be the old ones */
    world_edit(world, delivery("shop.deployments.web"), say_settled);
    settle(world);
    assert_true(is_placed(world));
}

static void what_is_missing_is_no_order(void **state)
{
    struct world *world = *state;
    world_delete(world, world_ref("", "configmaps", "shop", "conf"));
    world->now_ms += 3600000; /* and the site is silent */
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "");
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
}

static void take_machines(struct tt_object *placement)
{
    yyjson_mut_val *kinds = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, kinds, "StateMachine"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.kinds", kinds));
}

/* The site still calls the Function as it was told, and needs its Secret for that. */
static void a_missing_function_takes_no_secret_away(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref function =
        world_ref("workflow.tutti.dev", "functions", "shop", "charge");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), take_machines);
    world_create(world, "v1", "Secret", "shop", "{\"metadata\":{\"name\":\"bank\"}}");
    world_create(world, "workflow.tutti.dev/v1", "Function", "shop",
                 "{\"metadata\":{\"name\":\"charge\"},\"spec\":{\"endpoint\":\"https://bank/\","
                 "\"secret\":\"bank\"}}");
    world_create(world, "workflow.tutti.dev/v1", "StateMachine", "shop",
                 "{\"metadata\":{\"name\":\"order\"},\"spec\":{\"definition\":"
                 "\"{\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{\\\"Type\\\":"
                 "\\\"Task\\\",\\\"End\\\":true,\\\"Resource\\\":"
                 "\\\"arn:aws:lambda:eu:1:function:Charge\\\"}}}\"}}");
    settle(world);
    check(world, delivery("shop.secrets.bank"), "spec.object.metadata.name", "\"bank\"");
    world_delete(world, function);
    settle(world);
    check(world, delivery("shop.functions.charge"), "spec.remove", "");
    check(world, delivery("shop.secrets.bank"), "spec.remove", "");
    world_delete(world, world_ref("workflow.tutti.dev", "statemachines", "shop", "order"));
    settle(world);
    check(world, delivery("shop.secrets.bank"), "spec.remove", "true");
}

static void what_nobody_wants_goes_when_the_site_says_so(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), be_a_cloud);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec.remove", "true");
    world_edit(world, delivery("shop.deployments.web"), say_removed);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec", "-");
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
    world_delete(world, world_ref("site.tutti.dev", "placements", "shop", "all"));
    world_edit(world, delivery("shop.configmaps.conf"), say_removed);
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec", "-");
}

/* ---- more than a transaction holds ---- */

enum { MAPS = 300 };

static void place_maps(struct world *world)
{
    TT_AUTO_BUF struct tt_buf work;
    tt_buf_init(&work, 1 << 20);
    tt_buf_c(&work, "{\"metadata\":{\"name\":\"many\"},\"spec\":{\"replicas\":0,\"selector\":{"
                    "\"matchLabels\":{\"app\":\"many\"}},\"template\":{\"metadata\":{\"labels\":{"
                    "\"app\":\"many\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\","
                    "\"envFrom\":[");
    for (int i = 0; i < MAPS; i++) {
        char name[64];
        tt_buf_printf(&work, "%s{\"configMapRef\":{\"name\":\"m%d\"}}", i > 0 ? "," : "", i);
        (void)snprintf(name, sizeof name, "{\"metadata\":{\"name\":\"m%d\"}}", i);
        world_create(world, "v1", "ConfigMap", "shop", name);
    }
    tt_buf_append(&work, "]}]}}}}", sizeof "]}]}}}}");
    world_create(world, "apps/v1", "Deployment", "shop", work.ptr);
    world->now_ms += 100;
}

/* What the last plan tells of the Placement is no reason to plan again at once. */
static void a_large_plan_is_made_in_as_few_transactions_as_hold_it(void **state)
{
    struct world *world = *state;
    int plans = 0;
    place_maps(world);
    while (world_step(world, 1)) {
        plans++;
    }
    assert_int_equal(plans, (MAPS + TT_PASS_WRITES_MAX) / TT_PASS_WRITES_MAX);
    check(world, delivery("shop.configmaps.m0"), "spec.object.metadata.name", "\"m0\"");
    check(world, delivery("shop.configmaps.m299"), "spec.object.metadata.name", "\"m299\"");
    check(world, world_ref("site.tutti.dev", "placements", "shop", "all"), "status.objects", "303");
}

static void count_on(struct tt_object *map)
{
    int64_t count = tt_json_mut_get_i64(map->root, "data.count", 0);
    assert_true(
        tt_json_set(map->doc, map->root, "data.count", yyjson_mut_sint(map->doc, count + 1)));
}

static void change_maps(struct world *world)
{
    for (int i = 0; i < MAPS; i++) {
        char name[64];
        (void)snprintf(name, sizeof name, "m%d", i);
        world_edit(world, world_ref("", "configmaps", "shop", name), count_on);
    }
    world->now_ms += 100;
}

/* Each plan finds all of them changed again, and has room for some. */
static void what_changes_all_the_time_keeps_no_other_from_its_site(void **state)
{
    struct world *world = *state;
    char name[64];
    place_maps(world);
    settle(world);
    for (int plans = 0; plans < MAPS / TT_PASS_WRITES_MAX + 1; plans++) {
        change_maps(world);
        assert_true(world_step(world, 1));
    }
    for (int i = 0; i < MAPS; i++) {
        TT_AUTO(tt_pass) pass = world_pass(world);
        struct tt_view view;
        (void)snprintf(name, sizeof name, "shop.configmaps.m%d", i);
        const struct tt_object_ref ref = delivery(name);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        assert_true(tt_json_get_i64(view.root, "spec.object.data.count", 0) > 0);
    }
}

/* It may be what does the work until the others are there. */
static void nothing_is_taken_back_before_what_is_wanted_has_been_told(void **state)
{
    struct world *world = *state;
    place_maps(world);
    settle(world);
    world_delete(world, world_ref("apps", "deployments", "shop", "web"));
    change_maps(world);
    for (int plans = 0; plans < MAPS / TT_PASS_WRITES_MAX; plans++) {
        assert_true(world_step(world, 1));
        check(world, delivery("shop.configmaps.conf"), "spec.remove", "");
    }
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
}

/* ---- waves ---- */

static void let_north_begin(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    yyjson_mut_val *waves = yyjson_mut_arr(doc);
    yyjson_mut_val *wave = yyjson_mut_arr_add_obj(doc, waves);
    assert_true(tt_json_set_str(doc, wave, "sites.matchLabels.turn", TT_STR("first")));
    assert_true(tt_json_set(doc, placement->root, "spec.waves", waves));
}

static void be_first(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "metadata.labels.turn", TT_STR("first")));
}

static void change_here(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.a", TT_STR("2")));
}

static void change_there(struct tt_object *delivery)
{
    assert_true(tt_json_set_str(delivery->doc, delivery->root, "spec.object.data.a", TT_STR("3")));
}

/* Plans leave out what was as it should be, until it is another one. */
static void a_copy_that_has_settled_is_looked_at_once_it_changes(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    for (int i = 0; i < 2; i++) {
        world_edit(world, delivery("shop.configmaps.conf"), say_settled);
        settle(world);
        settle(world);
        check(world, all, "status.applied", "1");
        world_edit(world, world_ref("", "configmaps", "shop", "conf"), change_here);
        settle(world);
        check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"2\"}");
        check(world, all, "status.applied", i == 0 ? "0" : "1");
    }
    world_edit(world, delivery("shop.configmaps.conf"), change_there);
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"2\"}");
}

static void the_next_wave_waits_until_the_first_has_settled(void **state)
{
    struct world *world = *state;
    struct tt_object_ref last =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), let_north_begin);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), be_first);
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    settle(world);
    check(world, last, "spec", "-");
    world_edit(world, delivery("shop.configmaps.conf"), say_settled);
    world_edit(world, delivery("shop.deployments.web"), say_applied); /* with pods of before */
    settle(world);
    check(world, last, "spec", "-");
    world_edit(world, delivery("shop.deployments.web"), say_settled);
    settle(world);
    check(world, last, "spec.object.spec.replicas", "2");
}

/* ---- sites that are lost ---- */

static void divide_and_move(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(
        tt_json_set_str(doc, placement->root, "spec.spread", TT_STR("Divided")) &&
        tt_json_set(doc, placement->root, "spec.replicas", yyjson_mut_sint(doc, 4)) &&
        tt_json_set(doc, placement->root, "spec.failover.afterSeconds", yyjson_mut_sint(doc, 60)));
}

static void beat_again(struct tt_object *site)
{
    int64_t beat = tt_json_mut_get_i64(site->root, "status.heartbeat", 0);
    assert_true(tt_json_set(site->doc, site->root, "status.heartbeat",
                            yyjson_mut_sint(site->doc, beat + 1)));
}

/* All servers were off for an hour: no site could be heard. */
static void a_new_leader_listens_before_it_calls_a_site_lost(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    const struct tt_object_ref there = delivery("shop.deployments.web");
    const struct tt_object_ref other =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat_again);
    world_edit(world, south, beat_again);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_and_move);
    settle(world);
    check(world, other, "spec.object.spec.replicas", "2");

    world->now_ms += 3600000;
    tt_controller_reset(world->controllers[1]);
    world->cursor.next_revision = 1;
    world_edit(world, south, beat_again);
    settle(world);
    check(world, other, "spec.object.spec.replicas", "2");
    check(world, there, "spec.moved", "");
    world->now_ms += 61000;
    world_edit(world, south, beat_again);
    settle(world);
    check(world, other, "spec.object.spec.replicas", "4");
    check(world, there, "spec.moved", "true");
}

static void the_work_of_a_lost_site_moves_and_comes_back_to_pods_that_run(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref north = world_ref("site.tutti.dev", "sites", "", "north");
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    const struct tt_object_ref there = delivery("shop.deployments.web");
    const struct tt_object_ref other =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, north, beat_again);
    world_edit(world, south, beat_again);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_and_move);
    settle(world);
    world_edit(world, there, say_settled);
    check(world, other, "spec.object.spec.replicas", "2");

    world->now_ms += 54000;
    world_edit(world, south, beat_again);
    settle(world);
    check(world, other, "spec.object.spec.replicas", "2");
    world->now_ms += 5000;
    settle(world);
    check(world, other, "spec.object.spec.replicas", "4");
    check(world, there, "spec.moved", "true");
    check(world, there, "spec.object.spec.replicas", "2");
    check(world, there, "spec.remove", "");

    world_edit(world, north, beat_again); /* its pods may have ended meanwhile */
    settle(world);
    check(world, other, "spec.object.spec.replicas", "4");
    world_edit(world, there, say_settled);
    settle(world);
    check(world, there, "spec.moved", "");
    check(world, there, "spec.object.spec.replicas", "2");
    check(world, other, "spec.object.spec.replicas", "2");
}

static void divide_four(struct tt_object *placement)
{
    assert_true(
        tt_json_set_str(placement->doc, placement->root, "spec.spread", TT_STR("Divided")) &&
        tt_json_set(placement->doc, placement->root, "spec.replicas",
                    yyjson_mut_sint(placement->doc, 4)));
}

static void say_four(struct tt_object *delivery)
{
    say_settled(delivery);
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.readyReplicas",
                            yyjson_mut_sint(delivery->doc, 4)));
}

/* An invitation alone is no site, and one that joined may not let anything run. */
static void a_new_site_takes_its_part_once_it_is_heard_and_its_pods_run(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref there = delivery("shop.deployments.web");
    const struct tt_object_ref other =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat_again);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_four);
    settle(world);
    world_edit(world, there, say_four);
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    settle(world);
    check(world, other, "spec", "-");
    check(world, there, "spec.object.spec.replicas", "4");

    world_edit(world, world_ref("site.tutti.dev", "sites", "", "south"), beat_again);
    settle(world);
    check(world, other, "spec.object.spec.replicas", "2");
    check(world, there, "spec.object.spec.replicas", "4");
    world_edit(world, other, say_settled);
    settle(world);
    check(world, there, "spec.object.spec.replicas", "2");
}

/* ---- a leader that was not given the cluster's key ---- */

static int open_nothing(const struct tt_pass_seal *seal, const struct tt_item *item,
                        struct tt_arena *arena, struct tt_str *ret_text, struct tt_err *err)
{
    (void)seal, (void)item, (void)arena, (void)ret_text;
    return TT_FAIL(err, TT_EUNAVAILABLE, "there is no key");
}

static int close_stacks(const struct tt_pass_seal *seal, struct tt_str key, struct tt_value *value,
                        struct tt_arena *arena, struct tt_err *err)
{
    (void)seal, (void)arena, (void)err; /* the text may stay: nobody opens it */
    if (tt_str_starts(key, TT_STR("o/infra.tutti.dev/stacks/"))) {
        value->codec = TT_CODEC_SEALED;
    }
    return TT_OK;
}

static void take_stacks(struct tt_object *placement)
{
    yyjson_mut_val *kinds = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, kinds, "Stack"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.kinds", kinds));
}

static void a_stack_that_does_not_open_stops_the_plan(void **state)
{
    static const struct tt_pass_seal seal = {open_nothing, close_stacks, NULL};
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    world->seal = &seal;
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"net\"},\"spec\":{\"resources\":[]}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), take_stacks);
    struct tt_pass *pass = world_pass_for(world, 1, TT_STR("shop"));
    struct tt_controller *placement = world->controllers[1];
    assert_int_equal(tt_controller_reconcile(placement, pass, pass->key, &err), TT_EUNAVAILABLE);
    assert_int_equal(pass->write_count, 0);
    tt_pass_free(pass);
}

/* ---- mass changes ---- */

enum { MANY = 11, SIGN_SIZE = 9 };

static void add_many(struct world *world)
{
    for (int i = 0; i < MANY; i++) {
        char json[512];
        (void)snprintf(
            json, sizeof json,
            "{\"metadata\":{\"name\":\"w%02d\"},\"spec\":{\"selector\":{\"matchLabels\":{"
            "\"a\":\"b\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{"
            "\"containers\":[{\"name\":\"web\",\"image\":\"web:1\"}]}}}}",
            i);
        world_create(world, "apps/v1", "Deployment", "shop", json);
    }
    settle(world);
}

static void take_new_image(struct tt_object *deployment)
{
    assert_true(tt_json_set_str(deployment->doc, deployment->root, "spec.template.metadata.name",
                                TT_STR("other")));
}

/* The reconcilers look when all have changed. */
static void change_first(struct world *world, int count)
{
    for (int i = 0; i < count; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "w%02d", i);
        world_edit(world, world_ref("apps", "deployments", "shop", name), take_new_image);
    }
    settle(world);
}

/* What the Placement says is to be confirmed: behind "shop=". */
static char asked_sign[SIGN_SIZE];

static void read_sign(struct world *world)
{
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    yyjson_val *ready = tt_view_condition(&view, "Ready");
    assert_true(tt_str_eq_c(tt_json_get_str(ready, "reason"), "Held"));
    struct tt_str message = tt_json_get_str(ready, "message");
    ptrdiff_t at = tt_str_find_str(message, TT_STR("north shop="));
    assert_true(at > 0 && message.len == (size_t)at + 11 + SIGN_SIZE - 1);
    memcpy(asked_sign, message.ptr + at + 11, SIGN_SIZE - 1);
    tt_pass_free(pass);
}

static void confirm(struct tt_object *site)
{
    yyjson_mut_val *marks = yyjson_mut_obj(site->doc);
    assert_true(
        yyjson_mut_obj_add_strcpy(site->doc, marks, "confirm.site.tutti.dev/shop", asked_sign));
    assert_true(tt_json_set(site->doc, site->root, "metadata.annotations", marks));
}

static void ten_may_change_at_once_and_eleven_wait_for_people(void **state)
{
    struct world *world = *state;
    const char *name = "spec.object.spec.template.metadata.name";
    add_many(world);
    change_first(world, MANY - 1);
    check(world, delivery("shop.deployments.w00"), name, "\"other\"");
    for (int i = 0; i < MANY; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "w%02d", i);
        world_delete(world, world_ref("apps", "deployments", "shop", key));
    }
    settle(world);
    check(world, delivery("shop.deployments.w00"), "spec.remove", "");
    check(world, delivery("shop.deployments.w10"), "spec.remove", "");
    read_sign(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.deployments.w00"), "spec.remove", "true");
    check(world, delivery("shop.deployments.w10"), "spec.remove", "true");
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
}

static void let_one_site_do_it(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(
        tt_json_set(doc, placement->root, "spec.count", yyjson_mut_sint(doc, 1)) &&
        tt_json_set(doc, placement->root, "spec.failover.afterSeconds", yyjson_mut_sint(doc, 60)));
}

static struct tt_object_ref many(const char *ns, int i)
{
    static char name[32];
    (void)snprintf(name, sizeof name, "shop.deployments.w%02d", i);
    return world_ref("site.tutti.dev", "deliveries", ns, name);
}

/* The substitute gives all of it back, and nobody has to agree. */
static void however_much_was_moved_comes_back_by_itself(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref north = world_ref("site.tutti.dev", "sites", "", "north");
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    world_edit(world, north, beat_again);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), let_one_site_do_it);
    add_many(world);
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, south, beat_again);
    settle(world);
    check(world, many("site-south", 0), "spec", "-");
    world->now_ms += 61000;
    world_edit(world, south, beat_again);
    settle(world);
    check(world, many("site-south", 0), "spec.object.spec.replicas", "2");
    check(world, many("site-north", 0), "spec.moved", "true");
    world_edit(world, north, beat_again);
    world_edit(world, delivery("shop.deployments.web"), say_settled);
    for (int i = 0; i < MANY; i++) {
        world_edit(world, many("site-north", i), say_settled);
    }
    settle(world);
    for (int i = 0; i < MANY; i++) {
        check(world, many("site-south", i), "spec.remove", "true");
        check(world, many("site-north", i), "spec.moved", "");
    }
}

static void what_was_confirmed_is_that_and_no_other_change(void **state)
{
    struct world *world = *state;
    const char *name = "spec.object.spec.template.metadata.name";
    add_many(world);
    change_first(world, MANY);
    check(world, delivery("shop.deployments.w00"), name, "");
    read_sign(world);
    world_delete(world, world_ref("apps", "deployments", "shop", "web"));
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.deployments.w00"), name, "");
    read_sign(world); /* of what is wanted by now */
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.deployments.w00"), name, "\"other\"");
    check(world, delivery("shop.deployments.web"), "spec.remove", "true");
}

static void want_none(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(tt_json_set(doc, placement->root, "spec.replicas", yyjson_mut_sint(doc, 0)));
}

static void nothing_is_left_running_only_when_people_agree(void **state)
{
    struct world *world = *state;
    add_many(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), want_none);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "2");
    read_sign(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "0");
}

static void leave_it_to_sites(struct tt_object *placement)
{
    yyjson_mut_val *local = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, local, "spec.replicas"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.local", local));
}

static void what_a_site_scales_itself_is_not_stopped_by_home(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    add_many(world);
    world_edit(world, all, leave_it_to_sites);
    settle(world);
    world_edit(world, all, want_none);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "0");
}

static void share_one(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(tt_json_set_str(doc, placement->root, "spec.spread", TT_STR("Divided")) &&
                tt_json_set(doc, placement->root, "spec.replicas", yyjson_mut_sint(doc, 1)));
}

/* With so many sites, the turn of none of the works is that of "north", which is the last one. */
static void a_replica_stays_where_it_runs_when_sites_join(void **state)
{
    struct world *world = *state;
    char name[24], json[128];
    add_many(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat_again);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), share_one);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "1");
    for (int i = 0; i < 20; i++) {
        (void)snprintf(name, sizeof name, "east-%02d", i);
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"kind\":\"shop\"}}}", name);
        world_create(world, SITES, "Site", "", json);
        world_edit(world, world_ref("site.tutti.dev", "sites", "", name), beat_again);
    }
    settle(world);
    check(world, many("site-east-05", 0), "spec.object.spec.replicas", "0");
    check(world, many("site-north", 0), "spec.object.spec.replicas", "1");
}

static void drop_resources(struct tt_object *stack)
{
    assert_true(tt_json_set(stack->doc, stack->root, "spec.resources", yyjson_mut_arr(stack->doc)));
}

static void stacks_lose_resources_only_when_people_agree(void **state)
{
    struct world *world = *state;
    char name[16], json[256];
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), take_stacks);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(
            json, sizeof json,
            "{\"metadata\":{\"name\":\"s%02d\"},\"spec\":{\"resources\":[{\"name\":\"a\","
            "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}}",
            i);
        world_create(world, "infra.tutti.dev/v1", "Stack", "shop", json);
    }
    settle(world);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "s%02d", i);
        world_edit(world, world_ref("infra.tutti.dev", "stacks", "shop", name), drop_resources);
    }
    settle(world);
    check(world, delivery("shop.stacks.s00"), "spec.object.spec.resources",
          "[{\"name\":\"a\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"},"
          "\"deletionPolicy\":\"Delete\"}]");
    read_sign(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.stacks.s00"), "spec.object.spec.resources", "[]");
}

/* Else the site had two that write it. */
static void what_a_placed_stack_makes_is_not_sent_beside_it(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), take_stacks);
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"maker\"},\"spec\":{\"resources\":[{\"name\":\"made\","
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}}");
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"user\"},\"spec\":{\"resources\":[{\"name\":\"copy\","
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{\"a\":"
                 "\"${configmap/made:data.a}\"}}}]}}");
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"made\",\"annotations\":{\"infra.tutti.dev/stack\":"
                 "\"shop/maker\"}},\"data\":{\"a\":\"1\"}}");
    settle(world);
    check(world, delivery("shop.stacks.user"), "spec.object.kind", "\"Stack\"");
    check(world, delivery("shop.configmaps.made"), "spec", "-");
    world_delete(world, world_ref("infra.tutti.dev", "stacks", "shop", "maker"));
    settle(world);
    check(world, delivery("shop.configmaps.made"), "spec.object.metadata",
          "{\"name\":\"made\",\"namespace\":\"shop\"}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_site_is_told_what_it_is_to_have),
        TEST(what_is_missing_is_no_order),
        TEST(a_missing_function_takes_no_secret_away),
        TEST(a_large_plan_is_made_in_as_few_transactions_as_hold_it),
        TEST(what_changes_all_the_time_keeps_no_other_from_its_site),
        TEST(nothing_is_taken_back_before_what_is_wanted_has_been_told),
        TEST(what_nobody_wants_goes_when_the_site_says_so),
        TEST(a_copy_that_has_settled_is_looked_at_once_it_changes),
        TEST(the_next_wave_waits_until_the_first_has_settled),
        TEST(a_new_leader_listens_before_it_calls_a_site_lost),
        TEST(the_work_of_a_lost_site_moves_and_comes_back_to_pods_that_run),
        TEST(a_new_site_takes_its_part_once_it_is_heard_and_its_pods_run),
        TEST(a_stack_that_does_not_open_stops_the_plan),
        TEST(ten_may_change_at_once_and_eleven_wait_for_people),
        TEST(however_much_was_moved_comes_back_by_itself),
        TEST(what_was_confirmed_is_that_and_no_other_change),
        TEST(nothing_is_left_running_only_when_people_agree),
        TEST(what_a_site_scales_itself_is_not_stopped_by_home),
        TEST(a_replica_stays_where_it_runs_when_sites_join),
        TEST(stacks_lose_resources_only_when_people_agree),
        TEST(what_a_placed_stack_makes_is_not_sent_beside_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
