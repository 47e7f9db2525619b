/* CPU of the planner alone, without admission and without a stored Stack, for profiles: N resources
 * that are as wanted, and with one of them changed; flat, in ten layers, and as a chain.
 *
 * plan_bench [resources]: prints a line per case, the median of 9 plans. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "api/stack/plan.h"
#include "tests/support/store_fixture.h"

enum { PLANS = 9, LAYERS = 10, TEXT_MAX = 64 << 20, ARENA_CHUNK = 1 << 20, ARENA_MAX = 512 << 20 };
enum form { FLAT, LAYERED, CHAINED, FORM_COUNT };

struct bench {
    struct store_fixture store;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    unsigned count; /* of resources */
};

static double cpu_ms(void)
{
    struct timespec ts;
    if (clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &ts) != 0) {
        abort();
    }
    return (double)ts.tv_sec * 1e3 + (double)ts.tv_nsec / 1e6;
}

static int cmp_double(const void *a, const void *b)
{
    const double *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* What resource i refers to; itself: nothing. */
static unsigned needed_by(const struct bench *bench, enum form form, unsigned i)
{
    unsigned layer = bench->count / LAYERS;
    if (form == FLAT || i == 0 || (form == LAYERED && i < layer)) {
        return i;
    }
    return form == CHAINED ? i - 1 : i - layer;
}

/* The wish, an array of one Stack; `last` is what its last resource says. */
static yyjson_val *make_wish(const struct bench *bench, enum form form, const char *last)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_c(&text, "[{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"Stack\",\"metadata\":{"
                    "\"name\":\"s\",\"namespace\":\"default\"},\"spec\":{\"resources\":[");
    for (unsigned i = 0; i < bench->count; i++) {
        unsigned needed = needed_by(bench, form, i);
        tt_buf_printf(
            &text,
            "%s{\"name\":\"r%u\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
            "\"data\":{\"own\":\"%s\",\"of\":\"",
            i > 0 ? "," : "", i, i + 1 == bench->count ? last : "x");
        if (needed != i) {
            tt_buf_printf(&text, "${r%u.data.own}", needed);
        }
        tt_buf_c(&text, "\"}}}");
    }
    tt_buf_c(&text, "]}}]");
    int r = tt_buf_ok(&text) ? tt_json_read(bench->arena, tt_buf_view(&text), &doc, NULL)
                             : TT_ETOOLARGE;
    TT_ASSERT(r == TT_OK);
    return yyjson_doc_get_root(doc);
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    (void)ctx;
    (void)arena;
    *ret_text = item->value.bytes;
    return true;
}

static int admit(void *ctx, const struct tt_object *object, const struct tt_object *old,
                 struct tt_err *err)
{
    (void)ctx;
    (void)object;
    (void)old;
    (void)err;
    return TT_OK;
}

/* As the reconciler would have made it. */
static void put_part(struct bench *bench, const struct tt_stack_world *world,
                     const struct tt_part *part)
{
    TT_AUTO_BUF struct tt_buf text;
    char key[64];
    struct tt_step step;
    const struct tt_object_create params = {
        .ns = part->ref.ns, .uid = "00000000-0000-0000-0000-000000000000", .name_suffix = "xxxxx"};
    uint32_t splice;
    tt_buf_init(&text, TEXT_MAX);
    int r = tt_step_find(world, part, &step, NULL);
    r = r ? r : tt_object_prepare_create(&step.wanted, &params, NULL);
    r = r ? r : tt_object_encode(&step.wanted, &text, &splice, NULL);
    TT_ASSERT(r == TT_OK && step.kind == TT_STEP_CREATE);
    (void)snprintf(key, sizeof key, "o/core/configmaps/default/%.*s", TT_STR_ARG(part->ref.name));
    (void)store_fixture_put(&bench->store, key, text.ptr);
}

static void make_stack(struct bench *bench, yyjson_val *wish)
{
    struct tt_issues issues;
    struct tt_graph graph;
    TT_AUTO(tt_arena) scratch = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_issues_init(&issues, bench->arena);
    const struct tt_graph_source source = {bench->arena, bench->kinds, TT_STR("default"),
                                           tt_json_get(yyjson_arr_get_first(wish), "spec")};
    int r = tt_graph_read(&source, &issues, &graph, NULL);
    TT_ASSERT(r == TT_OK);
    for (uint32_t i = 0; i < graph.part_count; i++) {
        struct tt_version *version = tt_store_version(bench->store.store);
        const struct tt_stack_world world = {.version = version,
                                             .arena = scratch,
                                             .graph = &graph,
                                             .stack = {TT_STR("default"), TT_STR("s")},
                                             .text = text_of};
        put_part(bench, &world, &graph.parts[graph.order[i]]);
        tt_version_unref(version);
        tt_arena_reset(scratch);
    }
}

static void print_plan(const struct bench *bench, const char *what, yyjson_val *wish)
{
    double ms[PLANS];
    int64_t updates = 0;
    struct tt_version *version = tt_store_version(bench->store.store);
    const struct tt_plan_source source = {.version = version,
                                          .kinds = bench->kinds,
                                          .ns = TT_STR("default"),
                                          .objects = wish,
                                          .text = text_of,
                                          .admit = admit};
    for (unsigned i = 0; i < PLANS; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
        yyjson_mut_val *plan = NULL;
        double start = cpu_ms();
        int r = tt_plan_make(&source, tt_json_new(arena), &plan, NULL);
        ms[i] = cpu_ms() - start;
        TT_ASSERT(r == TT_OK);
        updates = tt_json_mut_get_i64(plan, "summary.update", -1);
    }
    tt_version_unref(version);
    qsort(ms, PLANS, sizeof ms[0], cmp_double);
    printf("%s %u: %.1f ms (%lld changes)\n", what, bench->count, ms[PLANS / 2],
           (long long)updates);
}

int main(int argc, char **argv)
{
    static const char *const names[FORM_COUNT] = {"flat", "layered", "chained"};
    uint64_t count = 5000;
    struct tt_registry *registry = NULL;
    if (argc > 2 || (argc == 2 && !tt_str_to_u64(tt_str_c(argv[1]), &count)) ||
        count > TT_STACK_PARTS_MAX || tt_registry_new(&registry, NULL) != TT_OK) {
        (void)fprintf(stderr, "usage: plan_bench [resources]\n");
        return 2;
    }
    for (enum form form = FLAT; form < FORM_COUNT; form++) {
        struct bench bench = {.kinds = tt_registry_get(registry),
                              .arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX),
                              .count = (unsigned)count};
        store_fixture_init(&bench.store);
        yyjson_val *wish = make_wish(&bench, form, "x");
        make_stack(&bench, wish);
        print_plan(&bench, names[form], wish);
        print_plan(&bench, names[form], make_wish(&bench, form, "y"));
        store_fixture_fini(&bench.store);
        tt_arena_free(bench.arena);
        tt_kinds_unref(bench.kinds);
    }
    tt_registry_free(registry);
    return 0;
}
