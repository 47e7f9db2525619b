/* Tests the limits that keep one namespace from exhausting the ingress controller. */
#include "model/kinds/network/virtual_host.h"
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/settle.h"

static void add_ingress(struct world *world, const char *ns, int number, const char *rules)
{
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"i%d\"},\"spec\":{"
                                           "\"ingressClassName\":\"c\",\"rules\":[%s]}}",
                                           number, rules);
    world_create(world, "networking.k8s.io/v1", "Ingress", ns, json);
    world_observe(world);
}

static bool is_served(struct world *world, const char *host)
{
    const struct tt_object_ref ref = world_ref("network.tutti.dev", "virtualhosts", "", host);
    struct tt_view view;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return view.item != NULL;
}

static void claims_of_one_namespace_are_limited(void **state)
{
    struct world *world = world_new();
    TT_AUTO_BUF struct tt_buf rules;
    (void)state;
    world_add(world, tt_ingress_controller_new());
    world_create(world, "networking.k8s.io/v1", "IngressClass", "",
                 "{\"metadata\":{\"name\":\"c\"},\"spec\":{\"controller\":\"" TT_INGRESS_CONTROLLER
                 "\"}}");
    tt_buf_init(&rules, 1 << 16);
    for (int i = 0; i < 100; i++) {
        tt_buf_printf(&rules, "%s{\"host\":\"h%d\"}", i > 0 ? "," : "", i);
    }
    tt_buf_char(&rules, '\0');
    for (int i = 0; i < 100; i++) {
        add_ingress(world, "a", i, rules.ptr);
    }
    add_ingress(world, "a", 100, "{\"host\":\"excess\"}");
    add_ingress(world, "b", 0, "{\"host\":\"other\"}");
    world_settle(world);
    assert_true(is_served(world, "h99"));
    assert_true(is_served(world, "other"));
    assert_false(is_served(world, "excess"));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(claims_of_one_namespace_are_limited)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
