/* Fills a namespace of a test world, and checks whether the result of an effect would be stored.
 *
 * Ownership: only the world outlives a call.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_CAPACITY_H
#define TESTS_UNIT_RECONCILER_CAPACITY_H

#include "reconciler/engine/effects/effects.h"
#include "store/usage.h"
#include "tests/unit/reconciler/outcome.h"

/* Adds `count` ConfigMaps of 500 KiB to the namespace. */
static inline void world_fill(struct world *world, const char *ns, int count)
{
    for (int i = 0; i < count; i++) {
        TT_AUTO_FREE char *map = tt_xasprintf(
            "{\"metadata\":{\"name\":\"m%d\"},\"data\":{\"a\":\"%*s\"}}", i, 500 << 10, "");
        world_create(world, "v1", "ConfigMap", ns, map);
    }
}

static inline void annotate_tenants(struct tt_object *ns)
{
    assert_int_equal(tt_object_annotate(ns, TT_STR("tutti.dev/tenants"), TT_STR("true"), NULL), 0);
}

static inline void world_add_tenants(struct world *world, const char *ns)
{
    world_edit(world, world_ref("", "namespaces", "", ns), annotate_tenants);
}

/* Fills the store, and takes the namespace above its ceiling. */
static inline void world_exceed_ceiling(struct world *world, const char *ns)
{
    world_fill(world, ns, 31);
    world_add_tenants(world, ns);
    tt_store_set_limits(world->store, (struct tt_store_limits){1, 1});
}

static inline void note_effect_code(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    *(int *)call->work = end->code;
    assert_true(end->code == TT_OK || end->result.len == 0);
}

/* Returns the code that the dispatcher receives if the open effect `name` ends with `result`. */
static inline int world_effect_code(struct world *world, struct tt_object_ref ref, const char *name,
                                    struct tt_str result)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_effects_config config = {.store = world->store};
    int code = TT_EINTERNAL;
    struct tt_effect_call call = {.ns = ref.ns,
                                  .request = world_effect(pass, ref, name).request,
                                  .work = &code,
                                  .config = &config,
                                  .done = note_effect_code};
    tt_effect_done(&call, &(struct tt_effect_end){.result = result});
    return code;
}

#endif
