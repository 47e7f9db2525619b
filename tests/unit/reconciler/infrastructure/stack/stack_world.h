/* Provides a test world with the Stack "shop", a Deployment between two ConfigMaps, and helpers
 * that inspect it.
 *
 * Ownership: returned strings are valid until the next call.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_WORLD_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_WORLD_H

#include "model/object/ready.h"
#include "model/stack/inventory.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/settle.h"

#define STACK "infra.tutti.dev/v1"

static inline int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_stack_controller_new());
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"default\"}}");
    *state = world;
    return 0;
}

static inline int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static inline struct tt_object_ref map_ref(const char *name)
{
    return world_ref("", "configmaps", "default", name);
}

static inline struct tt_object_ref web_ref(void)
{
    return world_ref("apps", "deployments", "default", "web");
}

static inline struct tt_object_ref stack_ref(void)
{
    return world_ref("infra.tutti.dev", "stacks", "default", "shop");
}

static inline bool exists(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_pass_free(pass);
    return view.item != NULL;
}

/* Returns the string at `dotted` in an object, or "" if there is none. The result is valid until
 * the next call. */
static inline const char *text_at(struct world *world, struct tt_object_ref ref, const char *dotted)
{
    static char text[1024];
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_str value = tt_view_str(&view, dotted);
    (void)snprintf(text, sizeof text, "%.*s", (int)value.len, value.len > 0 ? value.ptr : "");
    tt_pass_free(pass);
    return text;
}

/* Returns the revision of the object's last write. */
static inline uint64_t revision_of(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    uint64_t revision = view.item->mod_revision;
    tt_pass_free(pass);
    return revision;
}

/* Returns the steps of the Stack's resources as "name:Step name:Step". */
static inline const char *steps(struct world *world)
{
    static char text[1024];
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    yyjson_val *item;
    size_t i, n, at = 0;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    text[0] = '\0';
    yyjson_arr_foreach(tt_json_get(view.root, "status.resources"), i, n, item)
    {
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%s:%s", i > 0 ? " " : "",
                               yyjson_get_str(yyjson_obj_get(item, "name")),
                               yyjson_get_str(yyjson_obj_get(item, "step")));
    }
    tt_pass_free(pass);
    return text;
}

/* Returns the reason why the Stack is not ready, or "" if it is ready. */
static inline const char *not_ready_reason(struct world *world)
{
    static char missing[TT_MISSING_SIZE];
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    /* Only the reason is needed. */
    (void)tt_object_is_ready(ref.group, TT_STR("Stack"), view.root, missing);
    tt_pass_free(pass);
    return missing;
}

/* Reports whether another object has replaced that of `row`, regardless of its resource name. */
static inline bool has_successor(const struct tt_inventory *rows,
                                 const struct tt_inventory_entry *row)
{
    bool has = tt_str_find(row->name, '@') >= 0;
    for (size_t i = 0; !has && i < rows->count; i++) {
        const struct tt_inventory_entry *other = &rows->items[i];
        has = tt_str_eq(other->ref.resource, row->ref.resource) &&
              tt_str_eq(other->base_name, row->base_name) &&
              other->ref.name.len > row->ref.name.len;
    }
    return has;
}

static inline void set_ready(struct tt_object *web)
{
    static const char *const counts[] = {"status.replicas", "status.updatedReplicas",
                                         "status.availableReplicas"};
    for (size_t i = 0; i < 3; i++) {
        assert_true(tt_json_set(web->doc, web->root, counts[i], yyjson_mut_sint(web->doc, 1)));
    }
    assert_true(tt_json_set(
        web->doc, web->root, "status.observedGeneration",
        yyjson_mut_sint(web->doc, tt_json_mut_get_i64(web->root, "metadata.generation", 0))));
}

static inline void drop_finalizers(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.finalizers"));
}

/* Completes the deletion of an object, as the garbage collector and the controllers do once its
 * dependents are deleted. */
static inline void finish_deletion(struct world *world, struct tt_object_ref ref)
{
    assert_true(text_at(world, ref, "metadata.deletionTimestamp")[0] != '\0');
    world_edit(world, ref, drop_finalizers);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    world_commit(world, pass);
    world_settle(world);
}

#define CONFIG                                                                                     \
    "{\"name\":\"config\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{"     \
    "\"size\":\"1\"}}}"
#define WEB_WITH(more, label)                                                                      \
    "{\"name\":\"web\"" more ",\"object\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\","    \
    "\"metadata\":{\"annotations\":{\"size\":\"${config.data.size}\"}},\"spec\":{\"selector\":{"   \
    "\"matchLabels\":{\"a\":\"" label                                                              \
    "\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":\"" label                                  \
    "\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}}"
#define WEB WEB_WITH("", "b")
#define LAST_WITH(more)                                                                            \
    "{\"name\":\"last\"" more ",\"dependsOn\":[\"web\"],\"object\":{\"apiVersion\":\"v1\","        \
    "\"kind\":\"ConfigMap\",\"data\":{\"replicas\":\"${web.status.availableReplicas}\"}}}"
#define LAST LAST_WITH("")
#define LINK(name, of)                                                                             \
    "{\"name\":\"" name "\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{"   \
    "\"text\":\"" of "\"}}}"
#define SPEC_THAT(policy, resources)                                                               \
    "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"" policy                      \
    "\",\"resources\":[" resources "],\"outputs\":{\"of\":\"${web.status.availableReplicas}\"}}}"
#define SPEC(resources) SPEC_THAT("Keep", resources)

static inline void bring_up(struct world *world)
{
    world_create(world, STACK, "Stack", "default", SPEC(LAST "," WEB "," CONFIG));
    world_settle(world);
    world_edit(world, web_ref(), set_ready);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready web:Ready last:Ready");
}

/* Writes a new spec as a client's update would. */
static inline void store_spec(struct world *world, const char *json)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    struct tt_object object;
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    yyjson_mut_val *spec =
        tt_json_copy(object.doc, tt_json_mut_get(yyjson_mut_doc_get_root(doc), "spec"));
    assert_true(tt_json_put(object.doc, object.root, TT_STR("spec"), spec));
    assert_int_equal(tt_pass_update_admitted(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
}

/* Writes a new spec, and settles the world. */
static inline void update_spec(struct world *world, const char *json)
{
    store_spec(world, json);
    world_settle(world);
}

#endif
