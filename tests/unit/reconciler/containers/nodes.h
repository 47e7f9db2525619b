/* Creates nodes and pods for the scheduler tests.
 *
 * Ownership: only the world outlives a call.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_CONTAINERS_NODES_H
#define TESTS_UNIT_RECONCILER_CONTAINERS_NODES_H

#include "tests/unit/reconciler/settle.h"

/* Creates a ready node with one CPU and 1 GiB of memory. `labels` and `more` are JSON members for
 * metadata.labels and status.allocatable. */
static inline void add_labelled_node(struct world *world, const char *name, const char *labels,
                                     const char *more)
{
    char json[512];
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\",\"labels\":{%s}}}", name,
                   labels);
    world_create(world, "v1", "Node", "", json);
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "nodes", "", name);
    struct tt_view view;
    struct tt_object object;
    yyjson_mut_doc *doc;
    (void)snprintf(
        json, sizeof json,
        "{\"allocatable\":{\"cpu\":\"1\",\"memory\":\"1Gi\"%s},\"conditions\":[{\"type\":"
        "\"Ready\",\"status\":\"True\"}]}",
        more);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    assert_true(tt_json_put(object.doc, object.root, TT_STR("status"),
                            tt_json_copy(object.doc, yyjson_mut_doc_get_root(doc))));
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), 0);
    world_commit(world, pass);
}

static inline void add_node(struct world *world, const char *name, const char *more)
{
    add_labelled_node(world, name, "", more);
}

static inline void set_ready_status(struct tt_object *node, const char *status)
{
    yyjson_mut_val *ready = yyjson_mut_arr_get(tt_json_mut_get(node->root, "status.conditions"), 0);
    assert_true(tt_json_set_str(node->doc, ready, "status", tt_str_c(status)));
}

static inline void mark_node_unreachable(struct tt_object *node)
{
    set_ready_status(node, "Unknown");
}

static inline void mark_node_ready(struct tt_object *node)
{
    set_ready_status(node, "True");
}

/* Creates a pod. `requests` and `more` are JSON members for the container's resources and for the
 * pod's spec. */
static inline void add_pod(struct world *world, const char *name, const char *requests,
                           const char *more)
{
    char json[1024];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{%s\"containers\":[{\"name\":\"c\","
                   "\"image\":\"i\",\"resources\":{\"limits\":{%s},\"requests\":{%s}}}]}}",
                   name, more, requests, requests);
    world_create(world, "v1", "Pod", "default", json);
}

/* Removes the pod immediately, without a grace period. */
static inline void force_delete_pod(struct world *world, const char *name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    world_commit(world, pass);
}

/* Returns the name of the pod's node in a static buffer: "" if the pod is pending, "-" if it does
 * not exist. */
static inline const char *node_of(struct world *world, const char *name)
{
    static char out[64];
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(
        out, sizeof out, "%.*s",
        TT_STR_ARG(view.item != NULL ? tt_view_str(&view, "spec.nodeName") : TT_STR("-")));
    tt_pass_free(pass);
    return out;
}

#endif
