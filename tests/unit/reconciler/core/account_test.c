/* Tests that one namespace cannot keep a new CA from reaching the others, or delay them with token
 * Secrets. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/core/core.h"

static void set_ca(struct tt_cell *cell, const char *text)
{
    TT_AUTO_FREE struct tt_ca_bundle *bundle = TT_NEW(struct tt_ca_bundle);
    bundle->size = strlen(text);
    memcpy(bundle->text, text, bundle->size);
    tt_cell_write(cell, bundle);
}

static void change_data(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "data.other", TT_STR("x")));
}

/* Runs the pass that updates all namespaces, and discards it. It must update only the victim and
 * kube-system, and also the namespace "busy" if `is_busy_included`. */
static void assert_sweep(struct world *world, bool is_busy_included)
{
    const struct tt_str key = TT_STR("kube-system");
    struct tt_pass *pass = world_pass_for(world, 0, key);
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, key, &err), 0);
    assert_true(tt_pass_has_written(pass, TT_STR("o/core/configmaps/victim/kube-root-ca.crt")));
    assert_int_equal(pass->write_count, 2 + is_busy_included);
    tt_pass_free(pass);
}

static void new_ca_passes_full_and_busy_namespaces(void **state)
{
    (void)state;
    struct tt_cell *ca = tt_cell_new(sizeof(struct tt_ca_bundle));
    struct world *world = world_new();
    set_ca(ca, "first");
    world_add(world, tt_account_controller_new(ca));
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"kube-system\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"busy\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"full\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"victim\"}}");
    world_settle(world);
    world_delete(world, world_ref("", "configmaps", "full", "kube-root-ca.crt"));
    world_create(world, "v1", "ResourceQuota", "full",
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"configmaps\":\"0\"}}}");
    set_ca(ca, "second");
    assert_sweep(world, true);
    world_edit(world, world_ref("", "configmaps", "busy", "kube-root-ca.crt"), change_data);
    assert_sweep(world, false);
    world_free(world);
    tt_cell_free(ca);
}

/* Grows the object to within 1 KiB of the size that controllers may write. */
static void fill_object(struct tt_object *object)
{
    enum { SIZE = TT_OBJECT_GROWN_MAX - (2 << 10) };
    TT_AUTO_FREE char *text = memset(tt_xmalloc(SIZE), 'A', SIZE);
    yyjson_mut_val *data = yyjson_mut_obj(object->doc);
    assert_true(tt_json_put_str(object->doc, data, TT_STR("filler"), tt_str(text, SIZE)));
    assert_true(tt_json_set(object->doc, object->root, "binaryData", data));
}

static void new_ca_passes_a_config_map_without_room(void **state)
{
    (void)state;
    struct tt_cell *ca = tt_cell_new(sizeof(struct tt_ca_bundle));
    struct world *world = world_new();
    TT_AUTO_FREE char *longer = tt_xasprintf("%02000d", 0);
    set_ca(ca, "first");
    world_add(world, tt_account_controller_new(ca));
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"kube-system\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"large\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"victim\"}}");
    world_settle(world);
    world_edit(world, world_ref("", "configmaps", "large", "kube-root-ca.crt"), fill_object);
    set_ca(ca, longer);
    assert_sweep(world, false);
    world_free(world);
    tt_cell_free(ca);
}

/* Adds a list of empty objects, which take the most memory per stored byte. */
static void add_references(struct tt_object *account)
{
    yyjson_mut_val *list = yyjson_mut_arr(account->doc);
    for (int i = 0; i < 300000; i++) {
        assert_non_null(yyjson_mut_arr_add_obj(account->doc, list));
    }
    assert_true(tt_json_set(account->doc, account->root, "imagePullSecrets", list));
}

static void new_ca_passes_namespaces_with_large_accounts(void **state)
{
    (void)state;
    struct tt_cell *ca = tt_cell_new(sizeof(struct tt_ca_bundle));
    struct world *world = world_new();
    set_ca(ca, "first");
    world_add(world, tt_account_controller_new(ca));
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"kube-system\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"victim\"}}");
    world_settle(world);
    set_ca(ca, "second");
    for (int i = 0; i < 16; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("large%d", i);
        TT_AUTO_FREE char *ns = tt_xasprintf("{\"metadata\":{\"name\":\"%s\"}}", name);
        world_create(world, "v1", "Namespace", "", ns);
        world_run(world);
        world_edit(world, world_ref("", "serviceaccounts", name, "default"), add_references);
    }
    /* A new leader does not know that these namespaces have the new CA already. */
    tt_controller_free(world->controllers[0]);
    world->controllers[0] = tt_account_controller_new(ca);
    assert_sweep(world, false);
    world_free(world);
    tt_cell_free(ca);
}

/* Returns the number of keys that the changes so far have enqueued, and discards them. */
static size_t take_keys(struct world *world)
{
    size_t count = 0;
    world_observe(world);
    for (struct tt_str key; tt_key_queue_take(world->queues[0], world->now_ms, &key); count++) {
        tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
    }
    return count;
}

static void set_token_type(struct tt_object *secret)
{
    assert_true(tt_json_set_str(secret->doc, secret->root, "type",
                                TT_STR("kubernetes.io/service-account-token")));
}

static void account_enqueues_only_its_own_token_secrets(void **state)
{
    (void)state;
    struct world *world = world_new();
    world_add(world, tt_token_controller_new());
    world_create(world, "v1", "Secret", "shop",
                 "{\"metadata\":{\"name\":\"token\",\"annotations\":{"
                 "\"kubernetes.io/service-account.name\":\"robot\"}}}");
    world_edit(world, world_ref("", "secrets", "shop", "token"), set_token_type);
    world_run(world);
    world_create(world, "v1", "ServiceAccount", "shop", "{\"metadata\":{\"name\":\"other\"}}");
    assert_int_equal(take_keys(world), 0);
    world_create(world, "v1", "ServiceAccount", "shop", "{\"metadata\":{\"name\":\"robot\"}}");
    assert_int_equal(take_keys(world), 1);
    world_delete(world, world_ref("", "secrets", "shop", "token"));
    world_run(world);
    world_delete(world, world_ref("", "serviceaccounts", "shop", "robot"));
    assert_int_equal(take_keys(world), 0);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_ca_passes_full_and_busy_namespaces),
        cmocka_unit_test(new_ca_passes_a_config_map_without_room),
        cmocka_unit_test(new_ca_passes_namespaces_with_large_accounts),
        cmocka_unit_test(account_enqueues_only_its_own_token_secrets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
