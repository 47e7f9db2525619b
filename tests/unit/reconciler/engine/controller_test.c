/* Tests how the dispatch interprets a controller's declaration. */
#include "base/cpu_share.h"
#include "reconciler/engine/pass_capacity.h"
#include "tests/unit/reconciler/settle.h"

#define FINALIZER "example.com/test"
#define OWNER_REFERENCE                                                                            \
    "\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"name\":\"a\",\"uid\":"   \
    "\"u\",\"controller\":true}]"

struct counting_controller {
    struct tt_controller base;
    size_t calls;
};

static int count_and_finalize(struct tt_controller *self, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    TT_CONTAINER_OF(self, struct counting_controller, base)->calls++;
    if (self->finalizer == NULL) {
        return TT_OK;
    }
    assert_true(tt_view_has_finalizer(view, FINALIZER));
    if (!tt_view_is_deleting(view)) {
        return TT_OK;
    }
    assert_int_equal(tt_pass_edit(pass, view, &object, err), TT_OK);
    return tt_pass_remove_finalizer(pass, view, &object, FINALIZER, err);
}

/* Creates a world with one controller of ConfigMaps and the ConfigMap default/a. */
static struct world *start(struct tt_controller declaration)
{
    struct world *world = world_new();
    struct counting_controller *controller = TT_NEW(struct counting_controller);
    declaration.name = "test";
    declaration.resource =
        (struct tt_primary_resource){.plural = "configmaps", .kind = "ConfigMap"};
    declaration.reconcile_object = count_and_finalize;
    tt_controller_init(&controller->base, &declaration);
    world_add(world, &controller->base);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"a\"}}");
    return world;
}

/* Runs all ready passes and returns how many reached the controller. */
static size_t run(struct world *world)
{
    struct counting_controller *controller =
        TT_CONTAINER_OF(world->controllers[0], struct counting_controller, base);
    controller->calls = 0;
    world_run(world);
    return controller->calls;
}

static void finalizer_is_added_before_the_first_call(void **state)
{
    (void)state;
    struct world *world = start((struct tt_controller){.finalizer = FINALIZER});
    assert_int_equal(run(world), 1);
    world_delete(world, world_ref("", "configmaps", "default", "a"));
    assert_int_equal(run(world), 1);
    struct tt_version *version = tt_store_version(world->store);
    assert_null(tt_version_get(version, TT_STR("o/core/configmaps/default/a")));
    tt_version_unref(version);
    world_free(world);
}

static void missing_object_is_reconciled_only_on_request(void **state)
{
    (void)state;
    for (size_t missing = 0; missing < 2; missing++) {
        struct world *world = start((struct tt_controller){.reconciles_missing = missing == 1});
        assert_int_equal(run(world), 1);
        world_delete(world, world_ref("", "configmaps", "default", "a"));
        assert_int_equal(run(world), missing);
        world_free(world);
    }
}

static void remove_owners(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.ownerReferences"));
}

static void owned_object_enqueues_its_current_and_previous_owner(void **state)
{
    (void)state;
    const struct tt_object_ref account = world_ref("", "serviceaccounts", "default", "b");
    struct world *world = start((struct tt_controller){.owns = {{.plural = "serviceaccounts"}}});
    assert_int_equal(run(world), 1);
    world_create(world, "v1", "ServiceAccount", "default",
                 "{\"metadata\":{\"name\":\"b\"," OWNER_REFERENCE "}}");
    assert_int_equal(run(world), 1);
    world_edit(world, account, remove_owners);
    assert_int_equal(run(world), 1);
    world_delete(world, account);
    assert_int_equal(run(world), 0);
    world_free(world);
}

/* The pass of such a key would fail, so the key would stay in the queue after the reference. */
static void reference_to_an_impossible_name_enqueues_nothing(void **state)
{
    (void)state;
    TT_AUTO_FREE char *long_name = memset(tt_xcalloc(1501, 1), 'a', 1500);
    const char *const names[] = {"a/b", long_name};
    const struct tt_controller declarations[] = {
        {.owns = {{.plural = "serviceaccounts"}}},
        {.owns = {{.plural = "serviceaccounts", .adopts = true}}},
        {.watches = {{.plural = "serviceaccounts",
                      .enqueue = TT_ENQUEUE_FIELD,
                      .field = "metadata.annotations.target"}}}};
    for (size_t i = 0; i < 2 * sizeof declarations / sizeof declarations[0]; i++) {
        struct world *world = start(declarations[i / 2]);
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"b\",\"annotations\":{\"target\":\"%s\"},"
                         "\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
                         "\"name\":\"%s\",\"uid\":\"u\",\"controller\":true}]}}",
                         names[i % 2], names[i % 2]);
        assert_int_equal(run(world), 1);
        world_create(world, "v1", "ServiceAccount", "default", json);
        assert_int_equal(run(world), 0);
        world_free(world);
    }
}

static int count_view(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    (void)view, (void)err;
    ++*(size_t *)ctx;
    return TT_OK;
}

/* Otherwise a tenant could make another namespace's passes read its objects. */
static void owner_uid_cannot_name_the_orphans_of_another_namespace(void **state)
{
    (void)state;
    const char *const uids[] = {"/default", "default"};
    const struct tt_object_ref ref = world_ref("", "configmaps", "default", "a");
    struct world *world =
        start((struct tt_controller){.owns = {{.plural = "serviceaccounts", .adopts = true}}});
    world_create(world, "v1", "ServiceAccount", "default", "{\"metadata\":{\"name\":\"orphan\"}}");
    for (size_t i = 0; i < sizeof uids / sizeof uids[0]; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"b%zu\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
            "\"kind\":\"ConfigMap\",\"name\":\"a\",\"uid\":\"%s\",\"controller\":true}]}}",
            i, uids[i]);
        world_create(world, "v1", "ServiceAccount", "tenant", json);
    }
    world_run(world);
    struct tt_pass *pass = world_pass(world);
    struct tt_view owner;
    size_t count = 0;
    assert_int_equal(tt_pass_get(pass, &ref, &owner, NULL), TT_OK);
    assert_int_equal(
        tt_controller_each_owned(world->controllers[0], pass, &owner, count_view, &count, NULL),
        TT_OK);
    assert_int_equal(count, 1);
    tt_pass_free(pass);
    world_free(world);
}

static void watch_enqueues_its_namespace_after_the_delay(void **state)
{
    (void)state;
    struct world *world =
        start((struct tt_controller){.watches = {{.plural = "serviceaccounts",
                                                  .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                                                  .delay_ms = 50}}});
    assert_true(tt_controller_has_cache(world->controllers[0]));
    world_create(world, "v1", "ConfigMap", "other", "{\"metadata\":{\"name\":\"a\"}}");
    assert_int_equal(run(world), 2);
    world_create(world, "v1", "ServiceAccount", "other", "{\"metadata\":{\"name\":\"b\"}}");
    assert_int_equal(run(world), 0);
    world->now_ms += 50;
    assert_int_equal(run(world), 1);
    world_free(world);
}

static int exhaust_memory(struct tt_controller *self, struct tt_pass *pass,
                          const struct tt_view *view, struct tt_err *err)
{
    (void)self, (void)view;
    for (size_t size = TT_PASS_ARENA_MAX; size > 0;) {
        size = tt_arena_alloc(pass->arena, size) != NULL ? size : size / 2;
    }
    return TT_TOO_LARGE(err, "the input");
}

static void exceeded_limit_is_reported_in_an_event(void **state)
{
    (void)state;
    struct world *world = start((struct tt_controller){.name = NULL});
    struct tt_controller *controller = world->controllers[0];
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    controller->reconcile_object = exhaust_memory;
    assert_int_equal(tt_controller_reconcile(controller, pass, TT_STR("default/a"), &err),
                     TT_ETOOLARGE);
    assert_int_equal(pass->event_count, 1);
    assert_string_equal(pass->events[0].reason, "ReconcileLimitExceeded");
    assert_true(tt_str_eq_c(pass->events[0].name, "a"));
    assert_true(tt_str_find_str(pass->events[0].message, TT_STR("the input is too large")) >= 0);
    tt_pass_free(pass);
    world_free(world);
}

static int exhaust_memory_for_key(struct tt_controller *self, struct tt_pass *pass,
                                  struct tt_str key, struct tt_err *err)
{
    (void)key;
    return exhaust_memory(self, pass, NULL, err);
}

static void exceeded_limit_of_a_namespace_is_reported_in_it(void **state)
{
    (void)state;
    struct world *world = start((struct tt_controller){.name = NULL});
    struct tt_controller controller = {.name = "test", .reconcile = exhaust_memory_for_key};
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_controller_reconcile(&controller, pass, TT_STR("default/"), &err),
                     TT_ETOOLARGE);
    assert_int_equal(pass->event_count, 1);
    assert_true(tt_str_eq_c(pass->events[0].ns, "default"));
    world_commit(world, pass);
    assert_true(world_has_event(world, "Namespace/default Warning ReconcileLimitExceeded"));
    world_free(world);
}

/* Deletes the object if the ConfigMap "owner" seems absent, with too little memory to read it. */
static int delete_after_failed_read(struct tt_controller *self, struct tt_pass *pass,
                                    const struct tt_view *view, struct tt_err *err)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", "default", "owner");
    struct tt_view owner;
    (void)self;
    assert_non_null(
        tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX - tt_arena_used(pass->arena) - 4096));
    assert_int_equal(tt_pass_get(pass, &ref, &owner, NULL), TT_ETOOLARGE);
    tt_pass_event(pass, view, TT_EVENT_NORMAL, "Deleted", "the owner does not exist");
    assert_int_equal(tt_pass_delete(pass, view, -1, err), TT_OK);
    return TT_OK;
}

static int delete_partially(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    assert_int_equal(delete_after_failed_read(self, pass, view, err), TT_OK);
    return TT_FAIL(err, TT_EBUSY, "more objects follow");
}

static int delete_after_discard(struct tt_controller *self, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    assert_int_equal(delete_after_failed_read(self, pass, view, err), TT_OK);
    tt_pass_discard(pass);
    return tt_pass_remove(pass, view, err);
}

static void ignored_allocation_failure_commits_nothing(void **state)
{
    (void)state;
    struct world *world = start((struct tt_controller){.name = NULL});
    struct tt_controller *controller = world->controllers[0];
    TT_AUTO_FREE char *owner =
        tt_xasprintf("{\"metadata\":{\"name\":\"owner\"},\"data\":{\"a\":\"%0*d\"}}", 8192, 0);
    world_create(world, "v1", "ConfigMap", "default", owner);
    for (size_t i = 0; i < 2; i++) {
        TT_AUTO(tt_pass) pass = world_pass(world);
        struct tt_err err;
        tt_err_init(&err);
        controller->reconcile_object = i == 0 ? delete_after_failed_read : delete_partially;
        assert_int_equal(tt_controller_reconcile(controller, pass, TT_STR("default/a"), &err),
                         TT_ETOOLARGE);
        assert_int_equal(pass->write_count, 0);
        assert_int_equal(pass->event_count, 1);
        assert_true(tt_str_find_str(pass->events[0].message, TT_STR("memory limit")) >= 0);
    }
    struct tt_pass *pass = world_pass(world);
    controller->reconcile_object = delete_after_discard;
    assert_int_equal(tt_controller_reconcile(controller, pass, TT_STR("default/a"), NULL), TT_OK);
    assert_int_equal(pass->write_count, 1);
    tt_pass_free(pass);
    world_free(world);
}

static void keys_without_a_namespace_are_charged_to_their_controller(void **state)
{
    struct tt_controller one = {.name = "a"}, other = {.name = "b"};
    uint64_t account = tt_controller_account(&one, TT_STR("x"));
    (void)state;
    assert_int_not_equal(account, TT_CPU_EXEMPT);
    assert_int_equal(account, tt_controller_account(&one, TT_STR("y")));
    assert_int_not_equal(account, tt_controller_account(&other, TT_STR("x")));
    assert_int_not_equal(account, tt_controller_account(&one, TT_STR("a/x")));
    one.is_cpu_exempt = true;
    assert_int_equal(tt_controller_account(&one, TT_STR("x")), TT_CPU_EXEMPT);
    assert_int_equal(tt_controller_account(&one, TT_STR("a/x")), tt_cpu_account(TT_STR("a")));
}

static void key_without_a_name_is_dropped(void **state)
{
    (void)state;
    struct world *world = start((struct tt_controller){.reconciles_missing = true});
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, TT_STR("default/"), NULL),
                     TT_OK);
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(key_without_a_name_is_dropped),
        cmocka_unit_test(finalizer_is_added_before_the_first_call),
        cmocka_unit_test(missing_object_is_reconciled_only_on_request),
        cmocka_unit_test(owned_object_enqueues_its_current_and_previous_owner),
        cmocka_unit_test(reference_to_an_impossible_name_enqueues_nothing),
        cmocka_unit_test(owner_uid_cannot_name_the_orphans_of_another_namespace),
        cmocka_unit_test(exceeded_limit_is_reported_in_an_event),
        cmocka_unit_test(exceeded_limit_of_a_namespace_is_reported_in_it),
        cmocka_unit_test(ignored_allocation_failure_commits_nothing),
        cmocka_unit_test(keys_without_a_namespace_are_charged_to_their_controller),
        cmocka_unit_test(watch_enqueues_its_namespace_after_the_delay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
