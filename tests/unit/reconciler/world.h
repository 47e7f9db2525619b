/* Provides a test world for controllers: a store, the built-in kinds, a virtual clock, and
 * controllers that are stepped manually until they converge. Every pass sees the newest version and
 * its writes are applied immediately, so a test can create objects, settle the world and check the
 * result.
 *
 * Ownership: world_free frees everything.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_WORLD_H
#define TESTS_UNIT_RECONCILER_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/map.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"

enum { WORLD_CONTROLLERS_MAX = 96, WORLD_PASSES_MAX = 5000, WORLD_SOON_MS = 2000 };
#define WORLD_YEAR_MS (INT64_C(365) * 86400000)

struct world {
    struct tt_store *store;
    struct tt_registry *registry;
    struct tt_clock clock;
    uint64_t now_ms;                 /* monotonic and wall clock */
    int64_t wall_offset_ms;          /* added to the wall clock */
    const struct tt_pass_seal *seal; /* NULL: encrypted values are opaque */
    uint64_t index;
    uint64_t term;            /* of the passes */
    uint64_t active_since_ms; /* of the passes */
    uint64_t seed;
    struct tt_controller *controllers[WORLD_CONTROLLERS_MAX];
    struct tt_key_queue *queues[WORLD_CONTROLLERS_MAX];
    struct tt_map *soon[WORLD_CONTROLLERS_MAX]; /* keys requeued within WORLD_SOON_MS */
    size_t controller_count;
    struct tt_history_cursor cursor;
    struct tt_arena *scratch;
    size_t passes; /* since the last settle began */
    /* Events of all passes, one "Kind/name Type Reason message\n" line each. */
    struct tt_buf events;
};

static inline uint64_t world_ns(void *ctx)
{
    return ((struct world *)ctx)->now_ms * 1000000u;
}

static inline uint64_t world_wall(void *ctx)
{
    const struct world *world = ctx;
    return world->now_ms + (uint64_t)world->wall_offset_ms;
}

/* Creates a world that takes `registry`. */
static inline struct world *world_new_with(struct tt_registry *registry)
{
    struct world *world = TT_NEW(struct world);
    world->store = tt_store_new();
    world->now_ms = UINT64_C(1700000000000);
    world->clock = (struct tt_clock){world_ns, world_wall, world};
    world->scratch = tt_arena_new(64 << 10, 16 << 20);
    world->cursor.next_revision = 1;
    tt_buf_init(&world->events, 1 << 20);
    world->registry = registry;
    return world;
}

static inline struct world *world_new(void)
{
    struct tt_registry *registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), 0);
    return world_new_with(registry);
}

static inline void world_add(struct world *world, struct tt_controller *controller)
{
    const struct tt_key_queue_limits limits = {
        .key_count_max = 4096, .backoff_ms_min = 10, .backoff_ms_max = 1000};
    assert_true(world->controller_count < WORLD_CONTROLLERS_MAX);
    world->controllers[world->controller_count] = controller;
    world->queues[world->controller_count] = tt_key_queue_new(&limits);
    world->soon[world->controller_count] = tt_map_new(limits.key_count_max, NULL);
    if (controller->always_key != NULL) {
        assert_true(tt_key_queue_add(world->queues[world->controller_count],
                                     tt_str_c(controller->always_key), world->now_ms));
    }
    world->controller_count++;
}

static inline void world_free(struct world *world)
{
    for (size_t i = 0; i < world->controller_count; i++) {
        tt_controller_free(world->controllers[i]);
        tt_key_queue_free(world->queues[i]);
        tt_map_free(world->soon[i]);
    }
    tt_arena_free(world->scratch);
    tt_buf_fini(&world->events);
    tt_registry_free(world->registry);
    tt_store_free(world->store);
    tt_free(world);
}

static inline struct tt_pass *world_pass(struct world *world)
{
    struct tt_version *version = tt_store_version(world->store);
    struct tt_kinds *kinds = tt_registry_get(world->registry);
    struct tt_pass *pass = tt_pass_new(version, kinds, &world->clock, ++world->seed);
    pass->seal = world->seal;
    pass->term = world->term;
    pass->active_since_ms = world->active_since_ms;
    tt_version_unref(version);
    tt_kinds_unref(kinds);
    return pass;
}

static inline bool world_has_event(const struct world *world, const char *line)
{
    return tt_str_find_str(tt_buf_view(&world->events), tt_str_c(line)) >= 0;
}

static inline void world_apply(struct world *world, const struct tt_pass *pass)
{
    struct tt_bytes *command = NULL;
    struct tt_apply_result result;
    assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), 0);
    assert_int_equal(tt_store_apply(world->store, ++world->index,
                                    tt_str((const char *)command->ptr, command->size), &result,
                                    NULL),
                     0);
    assert_int_equal(result.code, 0);
    tt_bytes_unref(command);
}

/* Records the Events of a pass, applies its writes and frees it. */
static inline void world_commit(struct world *world, struct tt_pass *pass)
{
    for (size_t i = 0; i < pass->event_count; i++) {
        const struct tt_event_occurrence *note = &pass->events[i];
        tt_buf_printf(&world->events, "%.*s/%.*s %s %s %.*s\n", TT_STR_ARG(note->kind),
                      TT_STR_ARG(note->name), note->warning ? "Warning" : "Normal", note->reason,
                      TT_STR_ARG(note->message));
    }
    if (pass->write_count > 0) {
        world_apply(world, pass);
        tt_store_publish(world->store);
    }
    tt_pass_free(pass);
}

static inline void world_create_in(struct world *world, const char *api_version, const char *kind,
                                   const char *ns, const char *json)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    yyjson_mut_doc *doc;
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, &err), 0);
    const struct tt_kind *type = tt_kinds_kind(pass->kinds, tt_str_c(api_version), tt_str_c(kind));
    assert_non_null(type);
    int r = tt_pass_create(pass, type, tt_str_c(ns), doc, &err);
    if (r != 0) {
        fail_msg("create %s: %s", kind, tt_err_cause(&err));
    }
    world_commit(world, pass);
}

/* Creates an object from JSON text, as an API request would. Also creates its namespace if that
 * does not exist. */
static inline void world_create(struct world *world, const char *api_version, const char *kind,
                                const char *ns, const char *json)
{
    char key[128];
    char text[128];
    (void)snprintf(key, sizeof key, "o/core/namespaces//%s", ns);
    (void)snprintf(text, sizeof text, "{\"metadata\":{\"name\":\"%s\"}}", ns);
    struct tt_version *version = tt_store_version(world->store);
    bool ns_exists = ns[0] == '\0' || tt_version_get(version, tt_str_c(key)) != NULL;
    tt_version_unref(version);
    if (!ns_exists) {
        world_create_in(world, "v1", "Namespace", "", text);
    }
    world_create_in(world, api_version, kind, ns, json);
}

static inline struct tt_object_ref world_ref(const char *group, const char *resource,
                                             const char *ns, const char *name)
{
    return (struct tt_object_ref){tt_str_c(group), tt_str_c(resource), tt_str_c(ns),
                                  tt_str_c(name)};
}

/* Calls `edit` on a copy of an object and replaces the stored object with the result. */
static inline void world_edit(struct world *world, struct tt_object_ref ref,
                              void (*edit)(struct tt_object *object))
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    edit(&object);
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
}

static inline void world_delete(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    assert_int_equal(tt_pass_delete(pass, &view, -1, NULL), 0);
    world_commit(world, pass);
}

#endif
