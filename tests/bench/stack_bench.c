/* Measures the CPU time that the Stack controller needs to create a Stack of N resources, with one
 * transaction per pass. The resources are independent, in ten layers, or in a chain. Also measures
 * one idle pass afterwards.
 *
 * Usage: stack_bench [resources]. Prints one line per form. The time per resource should not depend
 * on N. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/settle.h"

enum { LAYERS = 10, TEXT_MAX = 8 << 20, RESOURCES_MAX = 7000 }; /* a Stack is limited to 1 MiB */
enum form { FLAT, LAYERED, CHAINED, FORM_COUNT };

static double cpu_ms(void)
{
    struct timespec ts;
    if (clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &ts) != 0) {
        abort();
    }
    return (double)ts.tv_sec * 1e3 + (double)ts.tv_nsec / 1e6;
}

/* Returns the index of the resource that resource `i` references, or `i` if it has no
 * dependency. */
static unsigned dependency_of(unsigned count, enum form form, unsigned i)
{
    unsigned layer = count / LAYERS;
    if (form == FLAT || i == 0 || (form == LAYERED && i < layer)) {
        return i;
    }
    return form == CHAINED ? i - 1 : i - layer;
}

static void create_stack(struct world *world, unsigned count, enum form form)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_c(&text, "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"resources\":[");
    for (unsigned i = 0; i < count; i++) {
        unsigned dependency = dependency_of(count, form, i);
        tt_buf_printf(&text,
                      "%s{\"name\":\"r%u\",\"object\":{\"apiVersion\":\"v1\",\"kind\":"
                      "\"ConfigMap\",\"data\":{\"own\":\"x\",\"of\":\"",
                      i > 0 ? "," : "", i);
        if (dependency != i) {
            tt_buf_printf(&text, "${r%u.data.own}", dependency);
        }
        tt_buf_c(&text, "\"}}}");
    }
    tt_buf_c(&text, "]}}");
    TT_ASSERT(tt_buf_ok(&text));
    world_create(world, "infra.tutti.dev/v1", "Stack", "default", text.ptr);
}

static void measure_stack(unsigned count, enum form form, const char *name)
{
    struct world *world = world_new();
    world_add(world, tt_stack_controller_new());
    create_stack(world, count, form);
    double start = cpu_ms();
    world_run(world);
    double took = cpu_ms() - start;
    start = cpu_ms();
    (void)world_assert_idle(world, 0, TT_STR("default/s"));
    printf("%s %u: %.1f ms in %zu passes, %.1f us per resource; idle pass: %.1f ms\n", name, count,
           took, world->passes, took * 1e3 / count, cpu_ms() - start);
    world_free(world);
}

int main(int argc, char **argv)
{
    static const char *const names[FORM_COUNT] = {"flat", "layered", "chained"};
    uint64_t count = 1000;
    if (argc > 2 || (argc == 2 && !tt_str_to_u64(tt_str_c(argv[1]), &count)) || count < LAYERS ||
        count > RESOURCES_MAX) {
        (void)fprintf(stderr, "usage: stack_bench [resources, 10 to 7000]\n");
        return 2;
    }
    for (enum form form = FLAT; form < FORM_COUNT; form++) {
        measure_stack((unsigned)count, form, names[form]);
    }
    return 0;
}
