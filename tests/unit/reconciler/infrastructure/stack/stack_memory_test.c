/* What a Stack's reconciler remembers never changes what it does: on any sequence of edits,
 * deletions, other specs and lost commits, one that remembers plans byte for byte what one plans
 * that looks at everything. A seed repeats a run: stack_memory_test SEED. */
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/settle.h"

#define KEY "default/s"
enum { RUNS = 3, ROUNDS = 16, PARTS = 70, TEXTS = 3, SPEC_SIZE_MAX = 64 << 10, NAME_SIZE = 16 };

struct play {
    struct world *world;
    struct tt_rng rng;
};
static struct play *now; /* for callbacks that have no context */

static unsigned draw(unsigned below)
{
    return (unsigned)tt_rng_below(&now->rng, below);
}

static bool is_served(unsigned part) /* a Deployment: ready when its status says so */
{
    return part % 9 == 4;
}

static struct tt_object_ref ref_of(unsigned part, char name[NAME_SIZE])
{
    (void)snprintf(name, NAME_SIZE, "m%u", part);
    return is_served(part) ? world_ref("apps", "deployments", "default", name)
                           : world_ref("", "configmaps", "default", name);
}

/* Each resource has a text: a new one, that of an earlier resource, or that of an object beside. */
static void write_spec(struct tt_buf *text)
{
    tt_buf_c(text, "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"failurePolicy\":\"Keep\","
                   "\"resources\":[");
    for (unsigned i = 0; i < PARTS; i++) {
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
        tt_buf_c(text, is_served(i)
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

/* All pods are there, or none is. */
static void change_status(struct tt_object *object)
{
    static const char *const counts[] = {"status.replicas", "status.updatedReplicas",
                                         "status.availableReplicas"};
    int64_t pods = draw(4) > 0;
    for (size_t i = 0; i < 3; i++) {
        assert_true(
            tt_json_set(object->doc, object->root, counts[i], yyjson_mut_sint(object->doc, pods)));
    }
    assert_true(tt_json_set(
        object->doc, object->root, "status.observedGeneration",
        yyjson_mut_sint(object->doc, tt_json_mut_get_i64(object->root, "metadata.generation", 0))));
}

static bool exists(struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(now->world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_pass_free(pass);
    return view.item != NULL;
}

static void disturb(void)
{
    char name[NAME_SIZE];
    unsigned part = draw(PARTS), what = draw(12);
    struct tt_object_ref ref = ref_of(part, name);
    if (what == 0) {
        world_edit(now->world, world_ref("infra.tutti.dev", "stacks", "default", "s"), change_spec);
    } else if (what == 1) {
        world_edit(now->world, world_ref("", "configmaps", "default", "beside"), change_text);
    } else if (what == 2) {
        now->world->now_ms += 40000;
    } else if (!exists(ref)) {
        return;
    } else if (is_served(part)) {
        world_edit(now->world, ref, change_status);
    } else if (what < 5) {
        world_delete(now->world, ref);
    } else {
        world_edit(now->world, ref, change_text);
    }
}

/* But for the uids of new objects, which are random. */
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
            fail_msg("%.*s\nremembering: %.*s\nlooking: %.*s", TT_STR_ARG(a->writes[i].key),
                     TT_STR_ARG(a->writes[i].json), TT_STR_ARG(b->writes[i].json));
        }
    }
}

/* The one that remembers and a new one plan from the same version, clock and seed. False: there was
 * nothing to do. */
static bool plan_twice(bool is_lost)
{
    struct world *world = now->world;
    struct tt_controller *anew = tt_stack_controller_new();
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR(KEY));
    world->seed--;
    struct tt_pass *other = world_pass_for(world, 0, TT_STR(KEY));
    int r = tt_controller_reconcile(world->controllers[0], pass, TT_STR(KEY), NULL);
    assert_int_equal(tt_controller_reconcile(anew, other, TT_STR(KEY), NULL), r);
    assert_same(pass, other);
    bool is_busy = pass->write_count > 0;
    tt_pass_free(other);
    tt_controller_free(anew);
    if (is_lost) {
        tt_pass_free(pass);
    } else {
        world_commit(world, pass);
    }
    return is_busy;
}

static void run(uint64_t seed)
{
    struct play play = {.world = world_new()};
    TT_AUTO_BUF struct tt_buf text;
    now = &play;
    tt_rng_seed(&play.rng, seed);
    tt_buf_init(&text, SPEC_SIZE_MAX);
    world_add(play.world, tt_stack_controller_new());
    world_create(play.world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"beside\",\"annotations\":{\"t\":\"b\"}}}");
    write_spec(&text);
    world_create(play.world, "infra.tutti.dev/v1", "Stack", "default", text.ptr);
    for (unsigned round = 0; round < ROUNDS; round++) {
        unsigned passes = draw(6); /* may be fewer than it needs to come to rest */
        while (passes-- > 0 && plan_twice(draw(5) == 0)) {
        }
        for (unsigned i = draw(3); i < 3; i++) {
            disturb();
        }
    }
    world_free(play.world);
}

static uint64_t first_seed = 1;

static void remembering_changes_no_plan(void **state)
{
    (void)state;
    for (uint64_t seed = first_seed; seed < first_seed + RUNS; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        run(seed);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(remembering_changes_no_plan)};
    if (argc > 1 && !tt_str_to_u64(tt_str_c(argv[1]), &first_seed)) {
        return 2;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
