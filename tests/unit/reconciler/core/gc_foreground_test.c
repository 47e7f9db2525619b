/* Tests the foreground deletion of an owner with indirect dependents. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/core/core.h"

#define NS "shop"

static bool exists(struct world *world, const char *resource, const char *ns, const char *name)
{
    const struct tt_object_ref ref = world_ref("", resource, ns, name);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    tt_pass_free(pass);
    return view.item != NULL;
}

/* Creates an object that blocks `owner`, a ConfigMap or Node. `rest` continues its metadata. */
static void add_dependent(struct world *world, struct tt_object_ref owner, const char *kind,
                          const char *rest)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &owner, &view, NULL), TT_OK);
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"%s\","
                     "\"name\":\"%.*s\",\"uid\":\"%.*s\",\"blockOwnerDeletion\":true}],%s}}",
                     owner.ns.len > 0 ? "ConfigMap" : "Node", TT_STR_ARG(owner.name),
                     TT_STR_ARG(tt_view_uid(&view)), rest);
    tt_pass_free(pass);
    world_create(world, "v1", kind, NS, json);
}

static void run(struct world *world, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        world_run(world);
        world->now_ms += 1000;
    }
}

/* Deletes "top", which owns "middle", which owns a pod that no agent terminates. */
static void delete_chain(struct world *world, const char *ns, const char *middle)
{
    const struct tt_object_ref top = world_ref("", *ns ? "configmaps" : "nodes", ns, "top");
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    world_create(world, "v1", *ns ? "ConfigMap" : "Node", ns,
                 "{\"metadata\":{\"name\":\"top\",\"finalizers\":[\"foregroundDeletion\"]}}");
    add_dependent(world, top, "ConfigMap", middle);
    add_dependent(world, world_ref("", "configmaps", NS, "middle"), "Pod",
                  "\"name\":\"pod\"},\"spec\":{\"nodeName\":\"n\","
                  "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]");
    world_delete(world, top);
}

static void owner_waits_for_an_indirect_pod_until_it_is_overdue(void **state)
{
    (void)state;
    struct world *world = world_new();
    delete_chain(world, NS, "\"name\":\"middle\"");
    run(world, 85);
    assert_true(exists(world, "configmaps", NS, "top"));
    run(world, 10);
    assert_false(exists(world, "configmaps", NS, "top"));
    assert_true(exists(world, "pods", NS, "pod"));
    world_free(world);
}

static void orphan_finalizer_stops_the_propagation(void **state)
{
    (void)state;
    struct world *world = world_new();
    delete_chain(world, NS, "\"name\":\"middle\",\"finalizers\":[\"orphan\"]");
    run(world, 5);
    assert_false(exists(world, "configmaps", NS, "top"));
    world_free(world);
}

static void add_tenant(struct tt_object *ns)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(ns->doc);
    assert_true(yyjson_mut_obj_add_str(ns->doc, annotations, "tutti.dev/tenants", "true"));
    assert_true(tt_json_set(ns->doc, ns->root, "metadata.annotations", annotations));
}

static void tenant_does_not_delay_a_cluster_scoped_owner(void **state)
{
    (void)state;
    for (int has_tenant = 0; has_tenant <= 1; has_tenant++) {
        struct world *world = world_new();
        delete_chain(world, "", "\"name\":\"middle\"");
        if (has_tenant) {
            world_edit(world, world_ref("", "namespaces", "", NS), add_tenant);
        }
        run(world, 5);
        assert_int_equal(exists(world, "nodes", "", "top"), !has_tenant);
        world_free(world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(owner_waits_for_an_indirect_pod_until_it_is_overdue),
        cmocka_unit_test(orphan_finalizer_stops_the_propagation),
        cmocka_unit_test(tenant_does_not_delay_a_cluster_scoped_owner)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
