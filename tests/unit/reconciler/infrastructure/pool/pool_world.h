/* Provides a test world with one server pool. The test acts as the machines, Ansible, the load
 * balancer and the name server.
 *
 * Ownership: the world is the test's state.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_POOL_POOL_WORLD_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_POOL_POOL_WORLD_H

#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/outcome.h"

#define INFRA "infra.tutti.dev"
#define POOL                                                                                       \
    "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"replicas\":2,\"failureSeconds\":5,"              \
    "\"server\":{\"provider\":\"p\"},\"software\":{\"playbook\":\"web\"},"                         \
    "\"loadBalancer\":{\"name\":\"lb\",\"port\":80},"                                              \
    "\"records\":{\"server\":\"ns\",\"zone\":\"z\",\"name\":\"web\"}}}"
enum { TEXT_SIZE = 1024, NAME_SIZE = 64, SERVERS_MAX = 8 };

static inline int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_pool_controller_new());
    world_create(world, INFRA "/v1", "ServerPool", "default", POOL);
    world_settle(world);
    *state = world;
    return 0;
}

static inline int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Returns the members' steps from the pool's status as "Step Step ...", earlier steps first. */
static inline const char *steps(struct world *world)
{
    static char text[TEXT_SIZE];
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "default", "web");
    struct tt_view view;
    yyjson_val *item;
    size_t i, n, at = 0;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    text[0] = '\0';
    for (unsigned step = 0; step < 10; step++) {
        static const char *const names[] = {"Creating", "Installing", "Joining", "Serving",
                                            "Failing",  "Failed",     "Leaving", "Stopping",
                                            "Stopped",  "Starting"};
        yyjson_arr_foreach(tt_json_get(view.root, "status.members"), i, n, item)
        {
            if (tt_str_eq_c(tt_json_get_str(item, "step"), names[step])) {
                at += (size_t)snprintf(text + at, sizeof text - at, "%s%s", at > 0 ? " " : "",
                                       names[step]);
            }
        }
    }
    tt_pass_free(pass);
    return text;
}

/* The names of a resource's objects. */
struct found {
    char names[SERVERS_MAX][NAME_SIZE];
    size_t count;
};
static const char *ready_status; /* the Ready status that set_status() writes */

static inline int record_name(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct found *found = ctx;
    (void)err;
    assert_true(found->count < SERVERS_MAX);
    (void)snprintf(found->names[found->count++], NAME_SIZE, "%.*s", TT_STR_ARG(view->ref.name));
    return 0;
}

static inline struct found find(struct world *world, const char *group, const char *resource)
{
    struct found found = {.count = 0};
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref all = world_ref(group, resource, "default", "");
    assert_int_equal(tt_pass_each(pass, &all, record_name, &found, NULL), 0);
    tt_pass_free(pass);
    return found;
}

static inline void set_status(struct tt_object *object)
{
    const struct tt_condition ready = {"Ready", ready_status, "Reported", TT_STR("so")};
    int64_t generation = tt_json_mut_get_i64(object->root, "metadata.generation", 0);
    assert_true(tt_object_set_condition(object, &ready, 0, false));
    assert_true(tt_json_set(object->doc, object->root, "status.observedGeneration",
                            yyjson_mut_sint(object->doc, generation)));
    if (tt_json_mut_get(object->root, "spec.provider") != NULL) {
        char address[NAME_SIZE];
        struct tt_str name = tt_json_mut_get_str(object->root, "metadata.name");
        (void)snprintf(address, sizeof address, "10.0.%u.%u", (unsigned)name.ptr[name.len - 1],
                       (unsigned)name.ptr[name.len - 2]);
        assert_true(
            tt_json_set_str(object->doc, object->root, "status.address", tt_str_c(address)));
    }
    yyjson_mut_val *values = tt_json_mut_get(object->root, "spec.values");
    assert_true(values == NULL || tt_json_set(object->doc, object->root, "status.values",
                                              tt_json_copy(object->doc, values)));
}

/* Sets the Ready status of all objects of `resource` except the one named `except`, then settles
 * the world. */
static inline void report_status(struct world *world, const char *resource, const char *status,
                                 const char *except)
{
    bool is_record = strcmp(resource, "dnsrecordsets") == 0;
    const char *group = is_record ? "dns.tutti.dev" : INFRA;
    const struct found found = find(world, group, resource);
    ready_status = status;
    for (size_t i = 0; i < found.count; i++) {
        if (strcmp(found.names[i], except) != 0) {
            world_edit(world, world_ref(group, resource, "default", found.names[i]), set_status);
        }
    }
    world_settle(world);
}

static inline size_t count(struct world *world, const char *resource)
{
    return find(world, INFRA, resource).count;
}

static inline void bring_up(struct world *world)
{
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    report_status(world, "loadbalancerbackends", "True", "");
    report_status(world, "dnsrecordsets", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
