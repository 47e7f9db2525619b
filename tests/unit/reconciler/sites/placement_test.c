/* Tests the Deliveries that Placements produce, and the situations that must never cause a removal
 * at a site. */
#include "tests/unit/reconciler/sites/hub.h"

static void report_applied(struct tt_object *delivery)
{
    report_state(delivery, "Applied", 2);
}

static void report_present(struct tt_object *delivery)
{
    report_state(delivery, "Applied", 0);
}

static void report_removed(struct tt_object *delivery)
{
    report_state(delivery, "Removed", 0);
}

static void label_as_cloud(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "metadata.labels.kind", TT_STR("cloud")));
}

static void report_settled(struct tt_object *delivery)
{
    report_state(delivery, "Applied", 2);
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.settled",
                            yyjson_mut_true(delivery->doc)));
}

static bool is_placed(struct world *world)
{
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    bool is_ready = tt_view_condition_true(&view, "Ready", NULL);
    tt_pass_free(pass);
    return is_ready;
}

static void site_receives_its_deliveries(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    check(world, delivery("shop.deployments.web"), "spec.object.spec.replicas", "2");
    check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"1\"}");
    check(world, all, "status.objects", "2");
    check(world, all, "status.applied", "0");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), beat);
    world_edit(world, delivery("shop.deployments.web"), report_applied);
    world_edit(world, delivery("shop.configmaps.conf"), report_present);
    settle(world);
    check(world, all, "status.applied", "2");
    check(world, all, "status.readyReplicas", "2");
    assert_false(is_placed(world)); /* the ready pods may be old ones */
    world_edit(world, delivery("shop.deployments.web"), report_settled);
    settle(world);
    assert_false(is_placed(world)); /* objects without pods must be ready too */
    world_edit(world, delivery("shop.configmaps.conf"), report_settled);
    settle(world);
    assert_true(is_placed(world));
}

static void missing_dependency_causes_no_removal(void **state)
{
    struct world *world = *state;
    world_delete(world, world_ref("", "configmaps", "shop", "conf"));
    world->now_ms += 3600000; /* the site is also unreachable */
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "");
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
}

static void include_state_machines(struct tt_object *placement)
{
    yyjson_mut_val *kinds = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, kinds, "StateMachine"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.kinds", kinds));
}

/* The site still calls the Function as it was delivered, and needs its Secret to do so. */
static void missing_function_does_not_remove_its_secret(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref function =
        world_ref("workflow.tutti.dev", "functions", "shop", "charge");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"),
               include_state_machines);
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

static void delivery_is_deleted_once_the_site_confirms_removal(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), label_as_cloud);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec.remove", "true");
    world_edit(world, delivery("shop.deployments.web"), report_removed);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec", "-");
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
    world_delete(world, world_ref("site.tutti.dev", "placements", "shop", "all"));
    world_edit(world, delivery("shop.configmaps.conf"), report_removed);
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec", "-");
}

/* ---- more writes than fit in a transaction ---- */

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

/* The last pass's update of the Placement's status does not trigger another immediate pass. */
static void large_placement_uses_the_fewest_transactions(void **state)
{
    struct world *world = *state;
    int passes = 0;
    place_maps(world);
    while (world_step(world, 1)) {
        passes++;
    }
    assert_int_equal(passes, (MAPS + TT_PASS_WRITES_MAX) / TT_PASS_WRITES_MAX);
    check(world, delivery("shop.configmaps.m0"), "spec.object.metadata.name", "\"m0\"");
    check(world, delivery("shop.configmaps.m299"), "spec.object.metadata.name", "\"m299\"");
    check(world, world_ref("site.tutti.dev", "placements", "shop", "all"), "status.objects", "303");
}

static void increment(struct tt_object *map)
{
    const char *count = tt_arena_printf(map->arena, "%.*s+",
                                        TT_STR_ARG(tt_json_mut_get_text(map->root, "data.count")));
    assert_true(tt_json_set_str(map->doc, map->root, "data.count", tt_str_c(count)));
}

static void change_maps(struct world *world)
{
    for (int i = 0; i < MAPS; i++) {
        char name[64];
        (void)snprintf(name, sizeof name, "m%d", i);
        world_edit(world, world_ref("", "configmaps", "shop", name), increment);
    }
    world->now_ms += 100;
}

/* Each pass finds all ConfigMaps changed again, and can write only some of them. */
static void constant_changes_starve_no_delivery(void **state)
{
    struct world *world = *state;
    char name[64];
    place_maps(world);
    settle(world);
    for (int passes = 0; passes < MAPS / TT_PASS_WRITES_MAX + 1; passes++) {
        change_maps(world);
        assert_true(world_step(world, 1));
    }
    for (int i = 0; i < MAPS; i++) {
        TT_AUTO(tt_pass) pass = world_pass(world);
        struct tt_view view;
        (void)snprintf(name, sizeof name, "shop.configmaps.m%d", i);
        const struct tt_object_ref ref = delivery(name);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        assert_true(tt_json_get_str(view.root, "spec.object.data.count").len > 0);
    }
}

/* The object to be removed may be serving until its replacements are delivered. */
static void removals_wait_for_pending_deliveries(void **state)
{
    struct world *world = *state;
    place_maps(world);
    settle(world);
    world_delete(world, world_ref("apps", "deployments", "shop", "web"));
    change_maps(world);
    for (int passes = 0; passes < MAPS / TT_PASS_WRITES_MAX; passes++) {
        assert_true(world_step(world, 1));
        check(world, delivery("shop.configmaps.conf"), "spec.remove", "");
    }
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
}

/* ---- waves ---- */

static void add_first_wave(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    yyjson_mut_val *waves = yyjson_mut_arr(doc);
    yyjson_mut_val *wave = yyjson_mut_arr_add_obj(doc, waves);
    assert_true(tt_json_set_str(doc, wave, "sites.matchLabels.turn", TT_STR("first")));
    assert_true(tt_json_set(doc, placement->root, "spec.waves", waves));
}

static void label_first_wave(struct tt_object *site)
{
    assert_true(tt_json_set_str(site->doc, site->root, "metadata.labels.turn", TT_STR("first")));
}

static void change_source(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.a", TT_STR("2")));
}

static void change_delivery(struct tt_object *delivery)
{
    assert_true(tt_json_set_str(delivery->doc, delivery->root, "spec.object.data.a", TT_STR("3")));
}

/* The controller skips a settled Delivery until the Delivery or its source changes. */
static void settled_delivery_is_rechecked_on_change(void **state)
{
    struct world *world = *state;
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    for (int i = 0; i < 2; i++) {
        world_edit(world, delivery("shop.configmaps.conf"), report_settled);
        settle(world);
        settle(world);
        check(world, all, "status.applied", "1");
        world_edit(world, world_ref("", "configmaps", "shop", "conf"), change_source);
        settle(world);
        check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"2\"}");
        check(world, all, "status.applied", i == 0 ? "0" : "1");
    }
    world_edit(world, delivery("shop.configmaps.conf"), change_delivery);
    settle(world);
    check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"2\"}");
}

static void the_next_wave_waits_until_the_first_has_settled(void **state)
{
    struct world *world = *state;
    struct tt_object_ref last =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), add_first_wave);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), label_first_wave);
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    settle(world);
    check(world, last, "spec", "-");
    world_edit(world, delivery("shop.configmaps.conf"), report_settled);
    /* Still with the old pods. */
    world_edit(world, delivery("shop.deployments.web"), report_applied);
    settle(world);
    check(world, last, "spec", "-");
    world_edit(world, delivery("shop.deployments.web"), report_settled);
    settle(world);
    check(world, last, "spec.object.spec.replicas", "2");
}

/* ---- lost sites ---- */

static void divide_and_move(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(
        tt_json_set_str(doc, placement->root, "spec.spread", TT_STR("Divided")) &&
        tt_json_set(doc, placement->root, "spec.replicas", yyjson_mut_sint(doc, 4)) &&
        tt_json_set(doc, placement->root, "spec.failover.afterSeconds", yyjson_mut_sint(doc, 60)));
}

static void next_heartbeat(struct tt_object *site)
{
    int64_t heartbeat = tt_json_mut_get_i64(site->root, "status.heartbeat", 0);
    assert_true(tt_json_set(site->doc, site->root, "status.heartbeat",
                            yyjson_mut_sint(site->doc, heartbeat + 1)));
}

/* All servers were off or suspended for an hour, so no heartbeat could be received. */
static void check_failover_after_downtime(struct world *world, bool is_new_term)
{
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    const struct tt_object_ref at_north = delivery("shop.deployments.web");
    const struct tt_object_ref at_south =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), next_heartbeat);
    world_edit(world, south, next_heartbeat);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_and_move);
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "2");

    world->now_ms += 3600000;
    world->term += is_new_term;
    world->active_since_ms = is_new_term ? 0 : tt_clock_wall_ms(&world->clock);
    tt_controller_reset(world->controllers[1]);
    world->cursor.next_revision = 1;
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "2");
    check(world, at_north, "spec.moved", "");
    world->now_ms += 61000;
    tt_controller_reset(world->controllers[1]); /* a listing in the same term keeps the time */
    world->cursor.next_revision = 1;
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "4");
    check(world, at_north, "spec.moved", "true");
}

static void new_leader_waits_before_declaring_a_site_lost(void **state)
{
    check_failover_after_downtime(*state, true);
}

static void suspended_leader_waits_before_declaring_a_site_lost(void **state)
{
    check_failover_after_downtime(*state, false);
}

static void work_fails_over_and_returns_once_pods_run(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref north = world_ref("site.tutti.dev", "sites", "", "north");
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    const struct tt_object_ref at_north = delivery("shop.deployments.web");
    const struct tt_object_ref at_south =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, north, next_heartbeat);
    world_edit(world, south, next_heartbeat);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_and_move);
    settle(world);
    world_edit(world, at_north, report_settled);
    check(world, at_south, "spec.object.spec.replicas", "2");

    world->now_ms += 54000;
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "2");
    world->now_ms += 5000;
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "4");
    check(world, at_north, "spec.moved", "true");
    check(world, at_north, "spec.object.spec.replicas", "2");
    check(world, at_north, "spec.remove", "");

    world_edit(world, north, next_heartbeat); /* its pods may have exited in the meantime */
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "4");
    world_edit(world, at_north, report_settled);
    settle(world);
    check(world, at_north, "spec.moved", "");
    check(world, at_north, "spec.object.spec.replicas", "2");
    check(world, at_south, "spec.object.spec.replicas", "2");
}

static void divide_four(struct tt_object *placement)
{
    assert_true(
        tt_json_set_str(placement->doc, placement->root, "spec.spread", TT_STR("Divided")) &&
        tt_json_set(placement->doc, placement->root, "spec.replicas",
                    yyjson_mut_sint(placement->doc, 4)));
}

static void report_four_ready(struct tt_object *delivery)
{
    report_settled(delivery);
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.readyReplicas",
                            yyjson_mut_sint(delivery->doc, 4)));
}

/* A site that was only invited gets no work, and a site that has joined may be unable to run
 * pods. */
static void new_site_takes_its_share_once_its_pods_run(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref at_north = delivery("shop.deployments.web");
    const struct tt_object_ref at_south =
        world_ref("site.tutti.dev", "deliveries", "site-south", "shop.deployments.web");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), next_heartbeat);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_four);
    settle(world);
    world_edit(world, at_north, report_four_ready);
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    settle(world);
    check(world, at_south, "spec", "-");
    check(world, at_north, "spec.object.spec.replicas", "4");

    world_edit(world, world_ref("site.tutti.dev", "sites", "", "south"), next_heartbeat);
    settle(world);
    check(world, at_south, "spec.object.spec.replicas", "2");
    check(world, at_north, "spec.object.spec.replicas", "4");
    world_edit(world, at_south, report_settled);
    settle(world);
    check(world, at_north, "spec.object.spec.replicas", "2");
}

/* ---- a leader without the encryption key ---- */

static int fail_decrypt(const struct tt_pass_seal *seal, const struct tt_item *item,
                        struct tt_arena *arena, struct tt_str *ret_text, struct tt_err *err)
{
    (void)seal, (void)item, (void)arena, (void)ret_text;
    return TT_FAIL(err, TT_EUNAVAILABLE, "there is no key");
}

static int encrypt_stacks(const struct tt_pass_seal *seal, struct tt_str key,
                          struct tt_value *value, struct tt_arena *arena, struct tt_err *err)
{
    (void)seal, (void)arena, (void)err; /* left as plaintext: it is never decrypted */
    if (tt_str_starts(key, TT_STR("o/infra.tutti.dev/stacks/"))) {
        value->codec = TT_CODEC_SEALED;
    }
    return TT_OK;
}

static void undecryptable_stack_fails_the_pass(void **state)
{
    static const struct tt_pass_seal seal = {fail_decrypt, encrypt_stacks, NULL, NULL};
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    world->seal = &seal;
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"net\"},\"spec\":{\"resources\":[]}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), include_stacks);
    struct tt_pass *pass = world_pass_for(world, 1, TT_STR("shop"));
    struct tt_controller *placement = world->controllers[1];
    assert_int_equal(tt_controller_reconcile(placement, pass, pass->key, &err), TT_EUNAVAILABLE);
    assert_int_equal(pass->write_count, 0);
    tt_pass_free(pass);
}

/* ---- mass changes ---- */

static void change_template(struct tt_object *deployment)
{
    assert_true(tt_json_set_str(deployment->doc, deployment->root, "spec.template.metadata.name",
                                TT_STR("other")));
}

/* Changes the first `count` Deployments, then runs the controllers. */
static void change_first(struct world *world, int count)
{
    for (int i = 0; i < count; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "w%02d", i);
        world_edit(world, world_ref("apps", "deployments", "shop", name), change_template);
    }
    settle(world);
}

static void more_than_ten_changes_need_confirmation(void **state)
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
    read_token(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.deployments.w00"), "spec.remove", "true");
    check(world, delivery("shop.deployments.w10"), "spec.remove", "true");
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
}

static void use_one_site(struct tt_object *placement)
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

/* The substitute site returns all of the work without a confirmation. */
static void failback_needs_no_confirmation(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref north = world_ref("site.tutti.dev", "sites", "", "north");
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    world_edit(world, north, next_heartbeat);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), use_one_site);
    add_many(world);
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, many("site-south", 0), "spec", "-");
    world->now_ms += 61000;
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, many("site-south", 0), "spec.object.spec.replicas", "2");
    check(world, many("site-north", 0), "spec.moved", "true");
    world_edit(world, north, next_heartbeat);
    world_edit(world, delivery("shop.deployments.web"), report_settled);
    for (int i = 0; i < MANY; i++) {
        world_edit(world, many("site-north", i), report_settled);
    }
    settle(world);
    for (int i = 0; i < MANY; i++) {
        check(world, many("site-south", i), "spec.remove", "true");
        check(world, many("site-north", i), "spec.moved", "");
    }
}

static void confirmation_covers_only_the_confirmed_change(void **state)
{
    struct world *world = *state;
    const char *name = "spec.object.spec.template.metadata.name";
    add_many(world);
    change_first(world, MANY);
    check(world, delivery("shop.deployments.w00"), name, "");
    read_token(world);
    world_delete(world, world_ref("apps", "deployments", "shop", "web"));
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.deployments.w00"), name, "");
    read_token(world); /* the token for the new desired state */
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.deployments.w00"), name, "\"other\"");
    check(world, delivery("shop.deployments.web"), "spec.remove", "true");
}

static void scale_to_zero(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(tt_json_set(doc, placement->root, "spec.replicas", yyjson_mut_sint(doc, 0)));
}

static void bulk_scale_to_zero_needs_confirmation(void **state)
{
    struct world *world = *state;
    add_many(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), scale_to_zero);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "2");
    read_token(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "0");
}

static void set_local_replicas(struct tt_object *placement)
{
    yyjson_mut_val *local = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, local, "spec.replicas"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.local", local));
}

static void site_local_replicas_need_no_confirmation(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    add_many(world);
    world_edit(world, all, set_local_replicas);
    settle(world);
    world_edit(world, all, scale_to_zero);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "0");
}

static void share_one(struct tt_object *placement)
{
    yyjson_mut_doc *doc = placement->doc;
    assert_true(tt_json_set_str(doc, placement->root, "spec.spread", TT_STR("Divided")) &&
                tt_json_set(doc, placement->root, "spec.replicas", yyjson_mut_sint(doc, 1)));
}

/* With this many sites, round-robin would assign no workload to "north", which sorts last. */
static void a_replica_stays_where_it_runs_when_sites_join(void **state)
{
    struct world *world = *state;
    char name[24], json[128];
    add_many(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), next_heartbeat);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), share_one);
    settle(world);
    check(world, many("site-north", 0), "spec.object.spec.replicas", "1");
    for (int i = 0; i < 20; i++) {
        (void)snprintf(name, sizeof name, "east-%02d", i);
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"kind\":\"shop\"}}}", name);
        world_create(world, SITES, "Site", "", json);
        world_edit(world, world_ref("site.tutti.dev", "sites", "", name), next_heartbeat);
    }
    settle(world);
    check(world, many("site-east-05", 0), "spec.object.spec.replicas", "0");
    check(world, many("site-north", 0), "spec.object.spec.replicas", "1");
}

static void drop_resources(struct tt_object *stack)
{
    assert_true(tt_json_set(stack->doc, stack->root, "spec.resources", yyjson_mut_arr(stack->doc)));
}

static void bulk_stack_pruning_needs_confirmation(void **state)
{
    struct world *world = *state;
    char name[16], json[256];
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), include_stacks);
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
    read_token(world);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), confirm);
    settle(world);
    check(world, delivery("shop.stacks.s00"), "spec.object.spec.resources", "[]");
}

/* Otherwise the object would have two writers at the site. */
static void objects_of_a_placed_stack_are_not_delivered(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), include_stacks);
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

/* Adds the site "south" and enables failover. Returns the site's reference. */
static struct tt_object_ref prepare_failover(struct world *world)
{
    const struct tt_object_ref south = world_ref("site.tutti.dev", "sites", "", "south");
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"south\",\"labels\":{\"kind\":\"shop\"}}}");
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "north"), next_heartbeat);
    world_edit(world, south, next_heartbeat);
    settle(world);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), divide_and_move);
    settle(world);
    return south;
}

static void replayed_pass_does_not_restart_the_failover_delay(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref south = prepare_failover(world);
    struct tt_pass *first = world_pass(world);
    const struct tt_pass_replay_state replay = first->replay;
    tt_pass_free(first);
    world->now_ms += 30000; /* the webhook calls of another namespace */
    struct tt_pass *pass = world_pass(world);
    tt_pass_replay(pass, &replay);
    assert_int_equal(tt_controller_reconcile(world->controllers[1], pass, TT_STR("other/"), NULL),
                     0);
    tt_pass_free(pass);
    world->now_ms += 31000;
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec.moved", "true");
}

static void clock_step_restarts_the_failover_delay(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref south = prepare_failover(world);
    for (int64_t years = 1; years >= 0; years--) {
        world_edit(world, south, next_heartbeat);
        world_set_clock(world, years * WORLD_YEAR_MS);
        settle(world);
        check(world, delivery("shop.deployments.web"), "spec.moved", "");
    }
    world->now_ms += 61000;
    world_edit(world, south, next_heartbeat);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec.moved", "true");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(clock_step_restarts_the_failover_delay),
        TEST(replayed_pass_does_not_restart_the_failover_delay),
        TEST(site_receives_its_deliveries),
        TEST(missing_dependency_causes_no_removal),
        TEST(missing_function_does_not_remove_its_secret),
        TEST(large_placement_uses_the_fewest_transactions),
        TEST(constant_changes_starve_no_delivery),
        TEST(removals_wait_for_pending_deliveries),
        TEST(delivery_is_deleted_once_the_site_confirms_removal),
        TEST(settled_delivery_is_rechecked_on_change),
        TEST(the_next_wave_waits_until_the_first_has_settled),
        TEST(new_leader_waits_before_declaring_a_site_lost),
        TEST(suspended_leader_waits_before_declaring_a_site_lost),
        TEST(work_fails_over_and_returns_once_pods_run),
        TEST(new_site_takes_its_share_once_its_pods_run),
        TEST(undecryptable_stack_fails_the_pass),
        TEST(more_than_ten_changes_need_confirmation),
        TEST(failback_needs_no_confirmation),
        TEST(confirmation_covers_only_the_confirmed_change),
        TEST(bulk_scale_to_zero_needs_confirmation),
        TEST(site_local_replicas_need_no_confirmation),
        TEST(a_replica_stays_where_it_runs_when_sites_join),
        TEST(bulk_stack_pruning_needs_confirmation),
        TEST(objects_of_a_placed_stack_are_not_delivered),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
