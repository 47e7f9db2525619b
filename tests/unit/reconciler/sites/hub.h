/* Provides a test world with a Site, a Deployment that references a ConfigMap, and a Placement that
 * selects everything.
 *
 * Ownership: the test owns the world, from setup to teardown.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_SITES_HUB_H
#define TESTS_UNIT_RECONCILER_SITES_HUB_H

#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/sites/sites.h"
#include "tests/unit/reconciler/settle.h"

#define SITES "site.tutti.dev/v1"

/* Settles the world while advancing time, because status reports from sites are batched briefly. */
static inline void settle(struct world *world)
{
    for (int i = 0; i < 6; i++) {
        world->now_ms += 250;
        world_run(world);
    }
    world_settle(world);
}

static inline int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_site_controller_new());
    world_add(world, tt_placement_controller_new());
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"north\",\"labels\":{\"kind\":\"shop\"}}}");
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"conf\"},\"data\":{\"a\":\"1\"}}");
    world_create(world, "apps/v1", "Deployment", "shop",
                 "{\"metadata\":{\"name\":\"web\",\"labels\":{\"app\":\"web\"}},\"spec\":{"
                 "\"replicas\":0,\"selector\":{\"matchLabels\":{\"app\":\"web\"}},\"template\":{"
                 "\"metadata\":{\"labels\":{\"app\":\"web\"}},\"spec\":{\"containers\":[{"
                 "\"name\":\"web\",\"image\":\"web:1\",\"envFrom\":[{\"configMapRef\":{"
                 "\"name\":\"conf\"}}]}]}}}}");
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"all\"},\"spec\":{\"selector\":{},\"replicas\":2,"
                 "\"sites\":{\"matchLabels\":{\"kind\":\"shop\"}}}}");
    settle(world);
    *state = world;
    return 0;
}

static inline int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static inline struct tt_object_ref delivery(const char *name)
{
    return world_ref("site.tutti.dev", "deliveries", "site-north", name);
}

/* Asserts that the JSON text at `dotted` equals `expected`: "" if the field is absent, "-" if the
 * object does not exist. */
static inline void check(struct world *world, struct tt_object_ref ref, const char *dotted,
                         const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *value = tt_json_get(view.root, dotted);
    if (view.item == NULL) {
        tt_buf_c(&text, "-");
    } else if (value != NULL) {
        tt_json_write(&text, value);
    } else {
        tt_buf_c(&text, "");
    }
    tt_buf_append(&text, "", 1);
    tt_pass_free(pass);
    assert_string_equal(text.ptr, expected);
}

static inline void report_state(struct tt_object *delivery, const char *state, int64_t ready)
{
    int64_t generation = tt_json_mut_get_i64(delivery->root, "metadata.generation", 0);
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.observedGeneration",
                            yyjson_mut_sint(delivery->doc, generation)));
    assert_true(tt_json_set(delivery->doc, delivery->root, "status.readyReplicas",
                            yyjson_mut_sint(delivery->doc, ready)));
    assert_true(tt_json_set_str(delivery->doc, delivery->root, "status.state", tt_str_c(state)));
}

static inline void beat(struct tt_object *site)
{
    assert_true(
        tt_json_set(site->doc, site->root, "status.heartbeat", yyjson_mut_sint(site->doc, 1)));
}

static inline void include_stacks(struct tt_object *placement)
{
    yyjson_mut_val *kinds = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, kinds, "Stack"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.kinds", kinds));
}

static inline void set_unauthorized_author(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "status.author",
                            TT_JSON_BUILD(object->doc, "{user: %}", TT_IN("unauthorized"))));
}

/* ---- mass changes ---- */

enum { MANY = 11, TOKEN_SIZE = 33 };

static inline void add_many(struct world *world)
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

/* The confirmation token from the Placement's status, which follows "shop=". */
static char confirm_token[TOKEN_SIZE] __attribute__((unused));

static inline void read_token(struct world *world)
{
    struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    yyjson_val *ready = tt_view_condition(&view, "Ready");
    assert_true(tt_str_eq_c(tt_json_get_str(ready, "reason"), "Held"));
    struct tt_str message = tt_json_get_str(ready, "message");
    ptrdiff_t at = tt_str_find_str(message, TT_STR("north shop="));
    assert_true(at > 0 && message.len == (size_t)at + 11 + TOKEN_SIZE - 1);
    memcpy(confirm_token, message.ptr + at + 11, TOKEN_SIZE - 1);
    tt_pass_free(pass);
}

static inline void confirm(struct tt_object *site)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(site->doc);
    assert_true(yyjson_mut_obj_add_strcpy(site->doc, annotations, "confirm.site.tutti.dev/shop",
                                          confirm_token));
    assert_true(tt_json_set(site->doc, site->root, "metadata.annotations", annotations));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
