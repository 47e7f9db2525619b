/* Tests that the Stack controller's cache never changes its behaviour. For any sequence of edits,
 * deletions, spec changes and lost commits, a controller with a warm cache writes the same bytes as
 * a new one that reads everything. To repeat a run: stack_memory_test SEED. */
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/stack/stack_memory.h"
#include "tests/unit/reconciler/settle.h"

#define KEY "default/s"
enum {
    RUNS = 4,
    ROUNDS = 16,
    RESOURCE_COUNT = 70,
    LAST_DEPLOYMENT = 67,
    TEXTS = 3,
    SPEC_SIZE_MAX = 64 << 10,
    NAME_SIZE = 16
};

struct scenario {
    struct world *world;
    struct tt_rng rng;
    bool rolls_back;
};
static struct scenario *current; /* for callbacks without a context */

static unsigned draw(unsigned below)
{
    return (unsigned)tt_rng_below(&current->rng, below);
}

static bool is_deployment(unsigned number) /* ready only when its status reports it */
{
    return number % 9 == 4;
}

static struct tt_object_ref ref_of(unsigned number, char name[NAME_SIZE])
{
    (void)snprintf(name, NAME_SIZE, "m%u", number);
    return is_deployment(number) ? world_ref("apps", "deployments", "default", name)
                                 : world_ref("", "configmaps", "default", name);
}

/* Writes a random spec. Each resource has a text: its own, an earlier resource's, or that of an
 * object outside the Stack. */
static void write_spec(struct tt_buf *text)
{
    tt_buf_printf(text,
                  "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"failurePolicy\":\"%s\","
                  "\"progressDeadlineSeconds\":30,\"resources\":[",
                  current->rolls_back ? "Rollback" : "Keep");
    for (unsigned i = 0; i < RESOURCE_COUNT; i++) {
        tt_buf_printf(
            text, "%s{\"name\":\"m%u\",%s\"object\":{\"metadata\":{\"annotations\":{\"t\":",
            i > 0 ? "," : "", i, draw(2) > 0 ? "\"replacementPolicy\":\"CreateFirst\"," : "");
        unsigned kind = draw(8);
        if (kind == 0) {
            tt_buf_c(text, "\"${configmap/beside:metadata.annotations.t}\"");
        } else if (kind < 6 && i > 0) {
            tt_buf_printf(text, "\"${m%u.metadata.annotations.t}\"", draw(i));
        } else {
            tt_buf_printf(text, "\"%u\"", draw(TEXTS));
        }
        tt_buf_c(text, is_deployment(i)
                           ? "}},\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"spec\":{"
                             "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{"
                             "\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{"
                             "\"name\":\"c\",\"image\":\"i\"}]}}}}}"
                           : "}},\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}");
    }
    tt_buf_c(text, "]}}");
    assert_true(tt_buf_ok(text));
}

static void change_spec(struct tt_object *stack)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_mut_doc *doc = NULL;
    tt_buf_init(&text, SPEC_SIZE_MAX);
    write_spec(&text);
    assert_int_equal(tt_json_parse(stack->arena, tt_buf_view(&text), TT_JSON_DUPLICATES_REJECT,
                                   NULL, &doc, NULL),
                     0);
    yyjson_mut_val *spec =
        tt_json_copy(stack->doc, tt_json_mut_get(yyjson_mut_doc_get_root(doc), "spec"));
    int64_t generation = tt_json_mut_get_i64(stack->root, "metadata.generation", 0);
    assert_true(tt_json_put(stack->doc, stack->root, TT_STR("spec"), spec));
    assert_true(tt_json_set(stack->doc, stack->root, "metadata.generation",
                            yyjson_mut_sint(stack->doc, generation + 1)));
}

static void change_text(struct tt_object *object)
{
    char text[NAME_SIZE];
    (void)snprintf(text, sizeof text, "%u", draw(TEXTS));
    assert_true(
        tt_json_set_str(object->doc, object->root, "metadata.annotations.t", tt_str_c(text)));
}

static void set_status(struct tt_object *object, int64_t pods)
{
    static const char *const counts[] = {"status.replicas", "status.updatedReplicas",
                                         "status.availableReplicas"};
    for (size_t i = 0; i < 3; i++) {
        assert_true(
            tt_json_set(object->doc, object->root, counts[i], yyjson_mut_sint(object->doc, pods)));
    }
    assert_true(tt_json_set(
        object->doc, object->root, "status.observedGeneration",
        yyjson_mut_sint(object->doc, tt_json_mut_get_i64(object->root, "metadata.generation", 0))));
}

/* Sets a status in which either all pods are available or none is. */
static void change_status(struct tt_object *object)
{
    set_status(object, draw(4) > 0);
}

static void make_available(struct tt_object *object)
{
    set_status(object, 1);
}

static void make_unavailable(struct tt_object *object)
{
    set_status(object, 0);
}

static bool exists(struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(current->world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_pass_free(pass);
    return view.item != NULL;
}

static void disturb(void)
{
    char name[NAME_SIZE];
    unsigned number = draw(RESOURCE_COUNT), what = draw(12);
    struct tt_object_ref ref = ref_of(number, name);
    if (what == 0) {
        world_edit(current->world, world_ref("infra.tutti.dev", "stacks", "default", "s"),
                   change_spec);
    } else if (what == 1) {
        world_edit(current->world, world_ref("", "configmaps", "default", "beside"), change_text);
    } else if (what == 2) {
        current->world->now_ms += 40000;
    } else if (!exists(ref)) {
        return;
    } else if (is_deployment(number)) {
        world_edit(current->world, ref, change_status);
    } else if (what < 5) {
        world_delete(current->world, ref);
    } else {
        world_edit(current->world, ref, change_text);
    }
}

/* Reports whether two texts are equal, ignoring the random uids of new objects. */
static bool is_same_text(struct tt_str a, struct tt_str b)
{
    static const char uid[] = "\"uid\":\"";
    bool is_same = a.len == b.len;
    for (size_t i = 0; is_same && i < a.len; i++) {
        is_same = a.ptr[i] == b.ptr[i];
        i += tt_str_starts(tt_str_skip(a, i), TT_STR(uid)) ? sizeof uid - 1 + 36 : 0;
    }
    return is_same;
}

static void assert_same(const struct tt_pass *a, const struct tt_pass *b)
{
    assert_int_equal(a->write_count, b->write_count);
    assert_int_equal(a->event_count, b->event_count);
    assert_int_equal(a->requeue_after_ms, b->requeue_after_ms);
    for (size_t i = 0; i < a->write_count; i++) {
        assert_int_equal(a->writes[i].kind, b->writes[i].kind);
        assert_true(tt_str_eq(a->writes[i].key, b->writes[i].key));
        if (!is_same_text(a->writes[i].json, b->writes[i].json)) {
            fail_msg("%.*s\ncached: %.*s\nuncached: %.*s", TT_STR_ARG(a->writes[i].key),
                     TT_STR_ARG(a->writes[i].json), TT_STR_ARG(b->writes[i].json));
        }
    }
}

/* Reconciles with the cached controller and a new one from the same version, clock and seed, and
 * compares the results. Returns false if there was nothing to write. */
static bool reconcile_twice(bool is_lost)
{
    struct world *world = current->world;
    struct tt_controller *fresh = tt_stack_controller_new();
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR(KEY));
    world->seed--;
    struct tt_pass *other = world_pass_for(world, 0, TT_STR(KEY));
    int r = tt_controller_reconcile(world->controllers[0], pass, TT_STR(KEY), NULL);
    assert_int_equal(tt_controller_reconcile(fresh, other, TT_STR(KEY), NULL), r);
    assert_same(pass, other);
    bool is_busy = pass->write_count > 0;
    tt_pass_free(other);
    tt_controller_free(fresh);
    if (is_lost) {
        tt_pass_free(pass);
    } else {
        world_commit(world, pass);
    }
    return is_busy;
}

/* Makes the first spec ready, and then applies another one, which misses its deadline. */
static void start_rollback(void)
{
    const struct tt_object_ref stack = world_ref("infra.tutti.dev", "stacks", "default", "s");
    char name[NAME_SIZE];
    for (unsigned i = 0; i < RESOURCE_COUNT; i++) { /* dependencies come first */
        if (is_deployment(i)) {
            world_settle(current->world);
            world_edit(current->world, ref_of(i, name), make_available);
        }
    }
    world_settle(current->world);
    world_edit(current->world, ref_of(LAST_DEPLOYMENT, name), make_unavailable);
    world_edit(current->world, stack, change_spec);
    while (reconcile_twice(false)) {
    }
    current->world->now_ms += 40000;
    assert_true(reconcile_twice(false));
    assert_true(world_has_event(current->world, "RollingBack"));
    world_edit(current->world, ref_of(LAST_DEPLOYMENT, name), make_available);
}

static void run(uint64_t seed)
{
    struct scenario scenario = {.world = world_new(), .rolls_back = seed % 2 == 0};
    TT_AUTO_BUF struct tt_buf text;
    current = &scenario;
    tt_rng_seed(&scenario.rng, seed);
    tt_buf_init(&text, SPEC_SIZE_MAX);
    world_add(scenario.world, tt_stack_controller_new());
    world_create(scenario.world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"beside\",\"annotations\":{\"t\":\"b\"}}}");
    write_spec(&text);
    world_create(scenario.world, "infra.tutti.dev/v1", "Stack", "default", text.ptr);
    if (scenario.rolls_back) {
        start_rollback();
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        unsigned passes = draw(6); /* may be too few to converge */
        while (passes-- > 0 && reconcile_twice(draw(5) == 0)) {
        }
        for (unsigned i = draw(3); i < 3; i++) {
            disturb();
        }
    }
    world_free(scenario.world);
}

static uint64_t first_seed = 1;

static void cache_does_not_change_the_writes(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + RUNS; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run(seed);
    }
}

/* Loads the cache of an empty Stack, and reports whether the Stack has one. */
static bool load(struct stack_caches *caches, struct tt_pass *pass, const char *key,
                 int64_t generation)
{
    const struct tt_item item = {.create_revision = 1};
    struct stack_pass stack = {
        .pass = pass, .key = tt_str_c(key), .view.item = &item, .generation = generation};
    assert_true(tt_object_key_split(stack.key, &stack.id.ns, &stack.id.name));
    stack_load_cache(caches, &stack);
    return stack.is_cached != NULL;
}

static void caches_are_divided_among_namespaces(void **state)
{
    enum { LIMIT = 16, SHARE = 12 };
    struct world *world = world_new();
    struct tt_pass *pass = world_pass(world);
    struct stack_caches *caches = stack_caches_new(LIMIT);
    (void)state;
    for (unsigned i = 0; i < LIMIT; i++) {
        char key[NAME_SIZE];
        (void)snprintf(key, sizeof key, "a/%u", i);
        assert_int_equal(load(caches, pass, key, 1), i < SHARE);
    }
    assert_true(load(caches, pass, "b/0", 1));
    assert_true(load(caches, pass, "a/0", 2)); /* a new generation keeps the slot */
    stack_drop_cache(caches, TT_STR("a/0"));
    stack_drop_cache(caches, TT_STR("b/0"));
    assert_true(load(caches, pass, "a/new", 1));
    stack_caches_free(caches);
    tt_pass_free(pass);
    world_free(world);
}

/* The pass of such a key would fail, so the key would stay in the queue after the annotation. */
static void mark_that_names_no_stack_enqueues_nothing(void **state)
{
    (void)state;
    TT_AUTO_FREE char *text = memset(tt_xcalloc(100001, 1), 'a', 100000);
    const char *const marks[][2] = {
        {"default/a/", "b"}, {"other/", ""}, {"a/", text}, {text, "/a"}};
    struct world *world = world_new();
    world_add(world, tt_stack_controller_new());
    world_create(world, "infra.tutti.dev/v1", "Stack", "default",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"resources\":[]}}");
    world_run(world);
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"m%zu\",\"annotations\":{\"%s\":\"%s%s\"}}}", i,
                         TT_STACK_ANNOTATION, marks[i][0], marks[i][1]);
        world_create(world, "v1", "ConfigMap", "default", json);
        assert_false(world_step(world, 0));
    }
    world_free(world);
}

/* A Stack that is paused, invalid or denied has a message and no resource states. */
static void idle_message_that_does_not_fit_fails_the_pass(void **state)
{
    const struct tt_object_ref ref = {TT_STR("infra.tutti.dev"), TT_STR("stacks"),
                                      TT_STR("default"), TT_STR("s")};
    struct world *world = world_new();
    (void)state;
    world_create(world, "infra.tutti.dev/v1", "Stack", "default",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"failurePolicy\":\"Rollback\","
                 "\"resources\":[]}}");
    struct tt_pass *pass = world_pass(world);
    struct stack_pass stack = {
        .pass = pass, .generation = 2, .last_ready = 1, .graph.resource_count = 1};
    assert_int_equal(tt_pass_get(pass, &ref, &stack.view, NULL), TT_OK);
    assert_null(tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX)); /* the message */
    assert_int_equal(stack_write_status(&stack, TT_STR(""), NULL), TT_ETOOLARGE);
    tt_pass_free(pass);
    world_free(world);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(cache_does_not_change_the_writes),
        cmocka_unit_test(mark_that_names_no_stack_enqueues_nothing),
        cmocka_unit_test(idle_message_that_does_not_fit_fails_the_pass),
        cmocka_unit_test(caches_are_divided_among_namespaces)};
    if (argc > 1 && !tt_str_to_u64(tt_str_c(argv[1]), &first_seed)) {
        return 2;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
