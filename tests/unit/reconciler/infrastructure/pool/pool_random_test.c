/* Runs random sequences of failures, recoveries, edits and deletions. The pool must never remove a
 * server that is needed, and it must converge once the failures stop.
 *
 * The test acts as the machines, Ansible, the load balancer and the name server, and holds their
 * objects with finalizers. To repeat a run: pool_random_test SEED. */
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/support/effort.h"
#include "tests/unit/reconciler/settle.h"

#define INFRA     "infra.tutti.dev"
#define FINALIZER "test/held"
#define POOL                                                                                       \
    "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"replicas\":2,\"failureSeconds\":5,"              \
    "\"server\":{\"provider\":\"p\"},\"software\":{\"playbook\":\"web\"},"                         \
    "\"loadBalancer\":{\"name\":\"lb\",\"port\":80},"                                              \
    "\"records\":{\"server\":\"ns\",\"zone\":\"z\",\"name\":\"web\",\"ttl\":2}}}"
enum {
    RUNS = 60,
    STEPS = 60,
    OBJECTS_MAX = 64,
    NAME_SIZE = 64,
    REPLICAS_MAX = 3,
    ROUNDS_MAX = 60,
    LIST_SIZE = 2048
};

struct scenario {
    struct world *world;
    struct tt_rng rng;
    int64_t replicas;   /* the pool's spec.replicas */
    int64_t version;    /* the software version in the pool's spec */
    unsigned health;    /* percentage of statuses that are healthy */
    unsigned addresses; /* assigned so far; each machine gets its own */
    /* Results of the last find(). */
    struct tt_object_ref found[OBJECTS_MAX];
    char names[OBJECTS_MAX][NAME_SIZE];
    size_t count;
};
static struct scenario *current; /* for callbacks without a context */

static unsigned draw(unsigned below)
{
    return (unsigned)tt_rng_below(&current->rng, below);
}

static int record_object(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct scenario *scenario = ctx;
    (void)err;
    assert_true(scenario->count < OBJECTS_MAX);
    char *name = scenario->names[scenario->count];
    (void)snprintf(name, NAME_SIZE, "%.*s", TT_STR_ARG(view->ref.name));
    scenario->found[scenario->count] = view->ref;
    scenario->found[scenario->count++].name = tt_str_c(name);
    return 0;
}

/* Returns the number of members at `step` according to the status, and writes their names to `text`
 * as "/name/name/". */
static size_t members_at(const char *step, char text[LIST_SIZE])
{
    struct tt_pass *pass = world_pass(current->world);
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "default", "web");
    struct tt_view view;
    yyjson_val *item;
    size_t i, n, at = 1, count = 0;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(text, LIST_SIZE, "/");
    yyjson_arr_foreach(tt_json_get(view.root, "status.members"), i, n, item)
    {
        struct tt_str name = tt_json_get_str(item, "name");
        if (tt_str_eq_c(tt_json_get_str(item, "step"), step)) {
            at += (size_t)snprintf(text + at, LIST_SIZE - at, "%.*s/", TT_STR_ARG(name));
            count++;
        }
    }
    tt_pass_free(pass);
    return count;
}

/* Runs the pool controller, and asserts that a serving member leaves only if enough others
 * serve. */
static void run_pool(void)
{
    char before[LIST_SIZE], after[LIST_SIZE], leaving[LIST_SIZE];
    struct tt_str name;
    (void)members_at("Serving", before);
    struct tt_str rest = tt_str_skip(tt_str_c(before), 1);
    world_run(current->world);
    size_t serving = members_at("Serving", after);
    (void)members_at("Leaving", leaving);
    while (rest.len > 0 && tt_str_cut(&rest, '/', &name)) {
        bool has_left = tt_str_find_str(tt_str_c(leaving), name) >= 0;
        if (has_left && serving < (size_t)current->replicas) {
            fail_msg("%.*s is removed while only %s are serving", TT_STR_ARG(name), after);
        }
    }
}

static size_t find(const char *group, const char *resource)
{
    struct tt_pass *pass = world_pass(current->world);
    const struct tt_object_ref all = world_ref(group, resource, "default", "");
    current->count = 0;
    assert_int_equal(tt_pass_each(pass, &all, record_object, current, NULL), 0);
    for (size_t i = 0; i < current->count; i++) { /* the references must outlive the pass */
        current->found[i] = world_ref(group, resource, "default", current->names[i]);
    }
    tt_pass_free(pass);
    return current->count;
}

/* Updates an object as the controller of its kind eventually would. */
static void answer(struct tt_object *object)
{
    static const char *const bad[] = {"False", "Unknown"};
    bool is_good = draw(100) < current->health;
    const struct tt_condition ready = {"Ready", is_good ? "True" : bad[draw(2)], "Reported",
                                       TT_STR("so")};
    int64_t generation = tt_json_mut_get_i64(object->root, "metadata.generation", 0);
    yyjson_mut_val *values = tt_json_mut_get(object->root, "spec.values");
    if (tt_json_mut_get(object->root, "metadata.deletionTimestamp") != NULL) {
        bool is_removed;
        tt_object_remove_finalizer(object, TT_STR(FINALIZER), &is_removed);
        return;
    }
    assert_true(tt_object_has_finalizer(object, TT_STR(FINALIZER)) ||
                tt_object_add_finalizer(object, TT_STR(FINALIZER)));
    assert_true(tt_object_set_condition(object, &ready, 0, false));
    assert_true(tt_json_set(object->doc, object->root, "status.observedGeneration",
                            yyjson_mut_sint(object->doc, generation)));
    if (tt_json_mut_get(object->root, "spec.provider") != NULL &&
        tt_json_mut_get(object->root, "status.address") == NULL) {
        char address[NAME_SIZE];
        unsigned number = current->addresses++;
        (void)snprintf(address, sizeof address, "10.0.%u.%u", number / 250, number % 250 + 1);
        assert_true(
            tt_json_set_str(object->doc, object->root, "status.address", tt_str_c(address)));
    }
    assert_true(
        values == NULL || !is_good ||
        tt_json_set(object->doc, object->root, "status.values", tt_json_copy(object->doc, values)));
}

static const struct {
    const char *group;
    const char *resource;
} parts[] = {{INFRA, "loadbalancerbackends"},
             {INFRA, "software"},
             {INFRA, "servers"},
             {"dns.tutti.dev", "dnsrecordsets"}};

/* Removes a deleted object that has no finalizers left, as the API does on update. */
static void drop(struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(current->world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    if (view.item != NULL && tt_view_is_deleting(&view) &&
        yyjson_arr_size(tt_json_get(view.root, "metadata.finalizers")) == 0) {
        assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    }
    world_commit(current->world, pass);
}

static bool exists(struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(current->world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_pass_free(pass);
    return view.item != NULL;
}

/* Acts as the garbage collector: deletes the objects of deleted Servers. */
static void collect_garbage(void)
{
    for (size_t part = 0; part < 2; part++) {
        size_t count = find(parts[part].group, parts[part].resource);
        for (size_t i = 0; i < count; i++) {
            if (!exists(world_ref(INFRA, "servers", "default", current->names[i]))) {
                world_delete(current->world, current->found[i]);
            }
        }
    }
    run_pool();
}

static void report_some(unsigned percent)
{
    collect_garbage();
    for (size_t part = 0; part < sizeof parts / sizeof parts[0]; part++) {
        size_t count = find(parts[part].group, parts[part].resource);
        for (size_t i = 0; i < count; i++) {
            if (draw(100) < percent) {
                world_edit(current->world, current->found[i], answer);
                drop(current->found[i]);
            }
        }
        run_pool();
    }
}

static void edit_pool(struct tt_object *pool)
{
    char version[NAME_SIZE];
    (void)snprintf(version, sizeof version, "%lld", (long long)current->version);
    assert_true(tt_json_set(pool->doc, pool->root, "spec.replicas",
                            yyjson_mut_sint(pool->doc, current->replicas)));
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.software.variables.version",
                                tt_str_c(version)));
}

/* Returns the number of serving members according to the pool's status. */
static size_t serving(size_t *ret_members, int64_t *ret_outdated)
{
    struct tt_pass *pass = world_pass(current->world);
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "default", "web");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    *ret_members = yyjson_arr_size(tt_json_get(view.root, "status.members"));
    *ret_outdated = !tt_view_condition_true(&view, "Ready", NULL);
    size_t count = (size_t)tt_view_i64(&view, "status.serving", 0);
    tt_pass_free(pass);
    return count;
}

static void random_step(void)
{
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    switch (draw(12)) {
    case 0:
        current->replicas = (int64_t)draw(REPLICAS_MAX + 1);
        world_edit(current->world, pool, edit_pool);
        break;
    case 1:
        current->version++;
        world_edit(current->world, pool, edit_pool);
        break;
    case 2:
        if (find(INFRA, "servers") > 0) {
            world_delete(current->world, current->found[draw((unsigned)current->count)]);
            world_run(current->world); /* not a decision of the pool, so unchecked */
        }
        break;
    case 3:
        current->health = 20 + 20 * draw(5);
        break;
    case 4:
    case 5:
        current->world->now_ms += 1000 * draw(10);
        break;
    default:
        report_some(50);
        break;
    }
    run_pool();
}

static void converge(uint64_t seed)
{
    size_t members = 0;
    int64_t is_changing = 1;
    current->health = 100;
    for (unsigned round = 0; round < ROUNDS_MAX; round++) {
        current->world->now_ms += 1000;
        report_some(100);
        size_t count = serving(&members, &is_changing);
        if (!is_changing && count == (size_t)current->replicas && members == count &&
            find(INFRA, "servers") == count && find(INFRA, "software") == count &&
            find(INFRA, "loadbalancerbackends") == count) {
            return;
        }
    }
    fail_msg("seed %llu: %zu members, %lld desired, %zu servers", (unsigned long long)seed, members,
             (long long)current->replicas, find(INFRA, "servers"));
}

static void pool_converges_after_random_events(void **state)
{
    uint64_t first = *state != NULL ? *(uint64_t *)*state : tt_random_u64() % 1000000;
    print_message("seeds from %llu\n", (unsigned long long)first);
    for (uint64_t seed = first; seed < first + test_seed_count(RUNS); seed++) {
        struct scenario scenario = {.world = world_new(), .replicas = 2, .health = 80};
        current = &scenario;
        tt_rng_seed(&scenario.rng, seed);
        scenario.world->seed = seed << 20;
        world_add(scenario.world, tt_pool_controller_new());
        world_create(scenario.world, INFRA "/v1", "ServerPool", "default", POOL);
        for (unsigned i = 0; i < STEPS; i++) {
            scenario.world->passes = 0;
            random_step();
        }
        scenario.world->passes = 0;
        converge(seed);
        world_free(scenario.world);
    }
}

int main(int argc, char **argv)
{
    uint64_t seed = 0;
    bool is_given = argc > 1 && tt_str_to_u64(tt_str_c(argv[1]), &seed);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(pool_converges_after_random_events, is_given ? &seed : NULL)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
