/* Tests which values the ledger believes when it charges a Terraform resource. */
#include "model/cost/instances.h"
#include "model/cost/price.h"
#include "model/cost/scaling.h"
#include "reconciler/cost/cost.h"
#include "reconciler/engine/cost/ledger.h"
#include "tests/unit/reconciler/capacity.h"

#define INSTANCES "labinstances.terraform.tutti.dev"

struct scenario {
    bool has_tenants;
    const char *attributes;   /* the members of status.attributes */
    const char *path, *value; /* of a Schedule's stop, with the value as JSON; NULL: no Schedule */
};

static struct world *world_with_kind(void)
{
    static const char json[] =
        "{\"kind\":\"CustomResourceDefinition\",\"apiVersion\":\"apiextensions.k8s.io/v1\","
        "\"metadata\":{\"name\":\"" INSTANCES "\"},\"spec\":{\"group\":\"terraform.tutti.dev\","
        "\"scope\":\"Namespaced\",\"names\":{\"plural\":\"labinstances\",\"kind\":\"LabInstance\"},"
        "\"versions\":[{\"name\":\"v1\",\"served\":true,\"storage\":true,\"schema\":{"
        "\"openAPIV3Schema\":{\"type\":\"object\",\"x-kubernetes-preserve-unknown-fields\":true}}}"
        "]}}";
    const struct tt_definition definition = {TT_STR(INSTANCES), TT_STR(json), 1};
    struct world *world = world_new();
    world_create(world, "apiextensions.k8s.io/v1", "CustomResourceDefinition", "", json);
    tt_registry_define(world->registry, &definition, 1, 1);
    world_create(world, TT_COST_VERSION, "PriceBook", "",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"prices\":["
                 "{\"provider\":\"lab\",\"sku\":\"small\",\"price\":1},"
                 "{\"provider\":\"lab\",\"sku\":\"large\",\"price\":9}]}}");
    return world;
}

static void create_schedule(struct world *world, const struct scenario *scenario)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"night\"},\"spec\":{\"timeZone\":\"UTC\","
        "\"windows\":[{\"start\":\"08:00\",\"end\":\"09:00\"}],\"targets\":[{\"providerField\":{"
        "\"kind\":\"LabInstance\",\"path\":\"%s\",\"running\":\"on\",\"stopped\":%s}}]}}",
        scenario->path, scenario->value);
    world_create(world, TT_COST_VERSION, "Schedule", "shop", json);
}

/* Returns the hourly charge for a resource whose spec names the type "small", or -1 if the resource
 * is unpriced. */
static int64_t charge_of(struct scenario scenario)
{
    const struct tt_ledger_target target = {
        .ns = TT_STR("shop"), .kind = TT_STR("LabInstance"), .name = TT_STR("db")};
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"arguments\":{\"size\":\"small\"}},"
        "\"status\":{\"attributes\":{%s}}}",
        scenario.attributes);
    struct tt_ledger_account account;
    struct world *world = world_with_kind();
    world_add(world, tt_schedule_controller_new());
    world_add(world, tt_ledger_controller_new());
    world_create(world, TT_INSTANCE_PROVIDER_VERSION, "LabInstance", "shop", json);
    if (scenario.has_tenants) {
        world_add_tenants(world, "shop");
    }
    if (scenario.path != NULL) {
        create_schedule(world, &scenario);
    }
    world_run(world);
    world->now_ms += 60000;
    world_run(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_ledger_get(pass, &target, &account, NULL), TT_OK);
    assert_true(account.since_ms > 0);
    tt_pass_free(pass);
    world_free(world);
    return account.state.is_priced ? account.state.running * account.state.rate / TT_MONEY_ONE : -1;
}

static void spec_of_a_tenant_does_not_replace_a_hidden_type(void **state)
{
    (void)state;
    assert_int_equal(charge_of((struct scenario){true, "\"size\":\"large\"", NULL, NULL}), 9);
    assert_int_equal(charge_of((struct scenario){true, "\"id\":\"a\"", NULL, NULL}), -1);
    assert_int_equal(charge_of((struct scenario){true, "\"size\":\"other\"", NULL, NULL}), -1);
    assert_int_equal(charge_of((struct scenario){false, "\"id\":\"a\"", NULL, NULL}), 1);
}

static void only_a_power_state_ends_the_charge_of_a_tenant(void **state)
{
#define LARGE "\"size\":\"large\","
    static const struct {
        struct scenario scenario;
        int64_t charge;
    } cases[] = {
        {{true, LARGE "\"desired_status\":\"TERMINATED\"", "desired_status", "\"TERMINATED\""}, 0},
        {{true, LARGE "\"booted\":false", "booted", "false"}, 0},
        {{true, LARGE "\"desired_status\":\"RUNNING\"", "desired_status", "\"TERMINATED\""}, 9},
        {{true, LARGE "\"desired_status\":\"RUNNING\"", "desired_status", "\"RUNNING\""}, 9},
        {{true, LARGE "\"tags\":{\"state\":\"stopped\"}", "tags.state", "\"stopped\""}, 9},
        {{true, LARGE "\"monitoring\":false", "monitoring", "false"}, 9},
        {{false, LARGE "\"mode\":\"off\"", "mode", "\"off\""}, 0},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(charge_of(cases[i].scenario), cases[i].charge);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spec_of_a_tenant_does_not_replace_a_hidden_type),
        cmocka_unit_test(only_a_power_state_ends_the_charge_of_a_tenant),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
