/* Tests that one namespace cannot take all node ports, Services, EndpointSlices or Activators. */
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

/* Stores `count` empty objects below the key prefix, without admission. */
static void store_many(struct world *world, const char *prefix, size_t count)
{
    enum { BATCH = 64 };
    char keys[BATCH][80];
    struct tt_txn_op ops[BATCH];
    while (count > 0) {
        struct tt_txn txn = {.ops = ops, .actor = TT_STR("test"), .verb = TT_STR("create")};
        for (size_t i = 0; i < BATCH && count > 0; i++) {
            (void)snprintf(keys[i], sizeof keys[i], "%s/x%zu", prefix, count--);
            ops[txn.op_count++] =
                (struct tt_txn_op){.kind = TT_OP_PUT,
                                   .key = tt_str_c(keys[i]),
                                   .value = {.codec = TT_CODEC_JSON, .bytes = TT_STR("{}")}};
        }
        struct tt_bytes *command = NULL;
        struct tt_apply_result result;
        assert_int_equal(tt_txn_encode(&txn, &command, NULL), TT_OK);
        assert_int_equal(tt_store_apply(world->store, ++world->index,
                                        tt_str((const char *)command->ptr, command->size), &result,
                                        NULL),
                         TT_OK);
        tt_bytes_unref(command);
    }
    tt_store_publish(world->store);
}

static int try_create(struct world *world, const char *api_version, const char *kind_name,
                      const char *ns, const char *json)
{
    struct tt_pass *pass = world_pass(world);
    yyjson_mut_doc *doc;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    const struct tt_kind *kind =
        tt_kinds_kind(pass->kinds, tt_str_c(api_version), tt_str_c(kind_name));
    int r = tt_pass_create(pass, kind, tt_str_c(ns), doc, &err);
    world_commit(world, pass);
    return r;
}

static int create_slice(struct world *world, const char *ns, const char *name)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\"},\"addressType\":\"IPv4\",\"endpoints\":[]}", name);
    return try_create(world, "discovery.k8s.io/v1", "EndpointSlice", ns, json);
}

static int create_activator(struct world *world, const char *ns, const char *name)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"phase\":\"Idle\"}}", name);
    return try_create(world, "network.tutti.dev/v1", "Activator", ns, json);
}

/* Returns the revision of the row on which concurrent creates conflict, or 0. */
static uint64_t conflict_revision(struct world *world)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    const struct tt_item *item = tt_version_get(version, TT_STR("t/share-growth/a"));
    return item != NULL ? item->mod_revision : 0;
}

static void namespace_cannot_fill_the_caches_of_agents(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"a\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"b\"}}");
    assert_int_equal(create_slice(world, "a", "early"), TT_OK);
    assert_int_equal(conflict_revision(world), 0);
    store_many(world, "o/core/services/a", 49151);
    store_many(world, "o/discovery.k8s.io/endpointslices/a", 74998);
    assert_int_equal(create(world, "a", 0, 1), TT_OK);
    assert_int_equal(create(world, "a", 1, 1), TT_EFORBIDDEN);
    assert_int_equal(create(world, "b", 0, 1), TT_OK);
    uint64_t revision = conflict_revision(world);
    assert_int_equal(create_slice(world, "a", "first"), TT_OK);
    assert_true(conflict_revision(world) > revision);
    assert_int_equal(create_slice(world, "a", "second"), TT_EFORBIDDEN);
    assert_int_equal(create_slice(world, "b", "first"), TT_OK);
    store_many(world, "o/network.tutti.dev/activators/a", 49151);
    assert_int_equal(create_activator(world, "a", "first"), TT_OK);
    assert_int_equal(create_activator(world, "a", "second"), TT_EFORBIDDEN);
    assert_int_equal(create_activator(world, "b", "first"), TT_OK);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(namespace_leaves_node_ports_for_others),
        cmocka_unit_test(namespace_cannot_fill_the_caches_of_agents)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
