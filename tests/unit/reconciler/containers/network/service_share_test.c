/* Tests that one namespace cannot take all node ports. */
#include "tests/unit/reconciler/world.h"

enum { PORTS = 50 }; /* per Service */

static int create(struct world *world, const char *ns, int number, int port_count)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf json;
    yyjson_mut_doc *doc;
    tt_buf_init(&json, 1 << 16);
    tt_buf_printf(&json,
                  "{\"metadata\":{\"name\":\"s%d\"},\"spec\":{\"type\":\"NodePort\",\"ports\":[",
                  number);
    for (int i = 1; i <= port_count; i++) {
        tt_buf_printf(&json, "{\"name\":\"p%d\",\"port\":%d}%s", i, i,
                      i < port_count ? "," : "]}}");
    }
    assert_int_equal(
        tt_json_parse(pass->arena, tt_buf_view(&json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Service"));
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_pass_create(pass, kind, tt_str_c(ns), doc, &err);
    world_commit(world, pass);
    return r;
}

static int update_first(struct world *world, const char *ns)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "services", ns, "s0");
    struct tt_view view;
    struct tt_object object;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    assert_true(tt_json_set_str(object.doc, object.root, "spec.type", TT_STR("LoadBalancer")));
    return tt_pass_update_admitted(pass, &view, &object, &err);
}

static void namespace_leaves_node_ports_for_others(void **state)
{
    struct world *world = world_new();
    int count = 0;
    (void)state;
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"a\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"b\"}}");
    while (create(world, "a", count, PORTS) == TT_OK) {
        count++;
    }
    assert_int_equal(count, 2768 * 3 / 4 / PORTS);
    assert_int_equal(create(world, "b", 0, PORTS), TT_OK);
    assert_int_equal(create(world, "a", count, 1), TT_EFORBIDDEN);
    assert_int_equal(update_first(world, "a"), TT_OK); /* beyond its share, but it takes no more */
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(namespace_leaves_node_ports_for_others)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
