/* Detects controllers that the corpus of controllers_fuzz does not exercise. If $TT_FUZZ_COVERAGE
 * is set, the program fails at exit unless each controller has committed a write.
 *
 * Ownership: borrows the controllers' names, which are static.
 * Thread: the fuzz target's.
 * Errors: printed to stderr. */
#ifndef TESTS_FUZZ_COVERAGE_H
#define TESTS_FUZZ_COVERAGE_H

#include <stdio.h>
#include <stdlib.h>

#include "tests/unit/reconciler/world.h"

/* Indexed like world->controllers. */
static struct {
    const char *name;
    bool has_written;
} coverage[WORLD_CONTROLLERS_MAX];

static inline bool coverage_is_exempt(const char *name)
{
    static const char *const exempt[] = {
        "event-log",              /* only observes */
        "event-stream-collector", /* needs a deleted Topic with events */
        "kpi-cleanup",            /* needs a deleted namespace with KPI records */
        "machine-pause",          /* needs a revoked permission */
        "repair",                 /* needs an object that validation rejects */
        "usage",                  /* needs samples from nodes */
    };
    for (size_t i = 0; i < sizeof exempt / sizeof exempt[0]; i++) {
        if (strcmp(name, exempt[i]) == 0) {
            return true;
        }
    }
    return false;
}

static inline void coverage_check(void)
{
    bool is_complete = true;
    for (size_t i = 0; i < WORLD_CONTROLLERS_MAX && coverage[i].name != NULL; i++) {
        if (!coverage[i].has_written && !coverage_is_exempt(coverage[i].name)) {
            fprintf(stderr, "the %s controller never wrote: add a seed\n", coverage[i].name);
            is_complete = false;
        }
    }
    if (!is_complete) {
        _Exit(EXIT_FAILURE);
    }
}

static inline void coverage_start(const struct world *world)
{
    if (coverage[0].name == NULL && getenv("TT_FUZZ_COVERAGE") != NULL &&
        atexit(coverage_check) != 0) {
        abort();
    }
    for (size_t i = 0; i < world->controller_count; i++) {
        coverage[i].name = world->controllers[i]->name;
    }
}

#endif
