/* Checks whether a settled Stack and its objects match its active spec and, if not, whether its
 * status names the resource and the reason. The check reads only the stored objects and compares
 * the text "t" that each of them carries (stack_desired.h).
 *
 * Ownership: plain values; strings are stored in the verdict.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_VERDICT_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_VERDICT_H

#include "tests/unit/reconciler/infrastructure/stack/stack_desired.h"

enum { EXPLAINED_SIZE = 256, UNEXPLAINED_SIZE = 512 };
struct verdict {
    struct tt_pass *pass; /* for reads; owned during find_verdict() */
    struct tt_stack_id id;
    struct tt_view stack;
    yyjson_val *spec; /* the active spec */
    /* Resources that are not in their desired state, plus objects that await deletion. */
    size_t wrong;
    size_t kept;                        /* unlisted objects kept because of protection */
    char unexplained[UNEXPLAINED_SIZE]; /* a mismatch without a reason; "": none */
    char explained[EXPLAINED_SIZE];     /* a mismatch with a reason; "": none */
};

static inline yyjson_val *resource_of(yyjson_val *spec, struct tt_str name)
{
    yyjson_val *resource;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(spec, "resources"), i, n, resource)
    {
        if (tt_str_eq(tt_json_get_str(resource, "name"), name)) {
            return resource;
        }
    }
    return NULL;
}

/* Resolves a resource's text: its own, the parameter, or another resource's. */
static inline struct tt_str desired_text(yyjson_val *spec, yyjson_val *resource)
{
    struct tt_str text = tt_json_get_str(resource, "object.metadata.annotations.t"), name;
    while (tt_str_starts(text, TT_STR("${"))) {
        text = tt_str_skip(text, 2);
        assert_true(tt_str_cut(&text, '.', &name));
        text = tt_str_eq_c(name, "parameters")
                   ? tt_json_get_str(spec, "parameters.t")
                   : tt_json_get_str(resource_of(spec, name), "object.metadata.annotations.t");
    }
    return text;
}

/* Reports whether a nested Stack lists exactly the resources that the outer Stack specifies. */
static inline bool lists_the_same(yyjson_val *desired, yyjson_val *actual)
{
    yyjson_val *resource;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(desired, "resources"), i, n, resource)
    {
        if (resource_of(actual, tt_json_get_str(resource, "name")) == NULL) {
            return false;
        }
    }
    return yyjson_arr_size(yyjson_obj_get(actual, "resources")) == n;
}

static inline bool is_in_desired_state(const struct verdict *verdict, yyjson_val *resource,
                                       const struct tt_view *object)
{
    static const char *const places[] = {
        "metadata.annotations.t", "data.t", "spec.selector.matchLabels.t",
        "spec.template.metadata.annotations.t", "spec.parameters.t"};
    char missing[TT_MISSING_SIZE];
    struct tt_str text = desired_text(verdict->spec, resource);
    yyjson_val *desired = yyjson_obj_get(resource, "object");
    if (object->item == NULL || tt_view_is_deleting(object) ||
        !tt_is_marked_by(object->root, &verdict->id)) {
        return false;
    }
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        if (tt_json_get(desired, places[i]) != NULL &&
            !tt_str_eq(tt_view_str(object, places[i]), text)) {
            return false;
        }
    }
    return lists_the_same(yyjson_obj_get(desired, "spec"), yyjson_obj_get(object->root, "spec")) &&
           tt_object_is_ready(object->ref.group, tt_json_get_str(desired, "kind"), object->root,
                              missing);
}

/* Returns the resource's entry in status.resources, or NULL if it has none. */
static inline yyjson_val *line_of(const struct verdict *verdict, struct tt_str name)
{
    yyjson_val *line, *found = NULL;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(verdict->stack.root, "status.resources"), i, n, line)
    {
        found = tt_str_eq(tt_json_get_str(line, "name"), name) ? line : found;
    }
    return found;
}

/* Counts a mismatched resource, and records whether its status entry gives a reason. */
static inline void explain(struct verdict *verdict, struct tt_str name)
{
    yyjson_val *line = line_of(verdict, name);
    struct tt_str message = tt_json_get_str(line, "message"), step = tt_json_get_str(line, "step");
    if (message.len > 0) {
        bool is_kept = tt_str_eq_c(step, "Ready");
        verdict->kept += is_kept;
        verdict->wrong += !is_kept;
        (void)snprintf(verdict->explained, EXPLAINED_SIZE, "%.*s: %.*s", TT_STR_ARG(name),
                       TT_STR_ARG(message));
        return;
    }
    verdict->wrong++;
    (void)fprintf(stderr, "%.*s\n", TT_STR_ARG(verdict->stack.item->value.bytes));
    (void)snprintf(verdict->unexplained, UNEXPLAINED_SIZE, "%.*s (%.*s)", TT_STR_ARG(name),
                   step.len > 0 ? (int)step.len : 7, step.len > 0 ? step.ptr : "no line");
}

static inline void evaluate_resource(struct verdict *verdict, yyjson_val *resource)
{
    struct tt_str name = tt_json_get_str(resource, "name");
    struct tt_inventory_entry entry;
    struct tt_view object = {.item = NULL};
    assert_int_equal(tt_inventory_get(verdict->pass->version, verdict->pass->arena, &verdict->id,
                                      name, &entry, NULL),
                     0);
    if (entry.item != NULL) {
        assert_int_equal(tt_pass_get(verdict->pass, &entry.ref, &object, NULL), 0);
    }
    /* A resource that failed to return to its original name is a mismatch, whatever the state of
     * its replacement. */
    bool is_failed = tt_str_eq_c(tt_json_get_str(line_of(verdict, name), "step"), "Failed");
    if (is_failed || !is_in_desired_state(verdict, resource, &object)) {
        explain(verdict, name);
        if (verdict->unexplained[0] != '\0' && object.item != NULL) {
            (void)fprintf(stderr, "%.*s\n", TT_STR_ARG(object.item->value.bytes));
        }
    }
}

/* Checks the inventory rows that the spec does not list. Their objects are deleted once everything
 * else is ready, so only then must the status explain them. */
static inline void evaluate_extras(struct verdict *verdict)
{
    struct tt_inventory inventory;
    bool is_ready = verdict->wrong == 0;
    assert_int_equal(tt_inventory_read(verdict->pass->version, verdict->pass->arena, &verdict->id,
                                       &inventory, NULL),
                     0);
    for (size_t i = 0; i < inventory.count; i++) {
        struct tt_str name = inventory.items[i].name;
        if (resource_of(verdict->spec, name) == NULL && is_ready) {
            explain(verdict, name);
        }
    }
}

static inline yyjson_val *active_spec(struct verdict *verdict)
{
    char name[NAME_SIZE];
    struct tt_view revision;
    int64_t generation = tt_view_i64(&verdict->stack, "metadata.generation", -1);
    if (tt_view_i64(&verdict->stack, "status.failedGeneration", 0) != generation) {
        return yyjson_obj_get(verdict->stack.root, "spec");
    }
    (void)snprintf(name, sizeof name, "%.*s-%lld", TT_STR_ARG(verdict->id.name),
                   (long long)tt_view_i64(&verdict->stack, "status.lastReadyGeneration", 0));
    const struct tt_object_ref ref =
        world_ref("infra.tutti.dev", "stackrevisions", "default", name);
    assert_int_equal(tt_pass_get(verdict->pass, &ref, &revision, NULL), 0);
    assert_non_null(revision.item);
    assert_true(tt_view_str(&verdict->stack, "status.failure").len > 0);
    verdict->wrong++; /* rolled back, as the status reports */
    (void)snprintf(verdict->explained, EXPLAINED_SIZE, "%.*s",
                   TT_STR_ARG(tt_view_str(&verdict->stack, "status.failure")));
    return yyjson_obj_get(revision.root, "spec");
}

/* Computes the verdict for the Stack `name`, which must have settled. */
static inline void find_verdict(struct world *world, const char *name, struct verdict *verdict)
{
    const struct tt_object_ref ref = world_ref("infra.tutti.dev", "stacks", "default", name);
    yyjson_val *resource;
    size_t i, n;
    *verdict =
        (struct verdict){.pass = world_pass(world), .id = {TT_STR("default"), tt_str_c(name)}};
    assert_int_equal(tt_pass_get(verdict->pass, &ref, &verdict->stack, NULL), 0);
    assert_non_null(verdict->stack.item);
    verdict->spec = active_spec(verdict);
    size_t before = verdict->wrong;
    verdict->wrong = 0;
    yyjson_arr_foreach(yyjson_obj_get(verdict->spec, "resources"), i, n, resource)
    {
        evaluate_resource(verdict, resource);
    }
    evaluate_extras(verdict);
    verdict->wrong += before;
    bool is_ready = tt_view_condition_true(&verdict->stack, "Ready", NULL);
    if (is_ready != (verdict->wrong == 0) && verdict->unexplained[0] == '\0') {
        (void)snprintf(verdict->unexplained, UNEXPLAINED_SIZE, "%zu mismatches, Ready is %s: %s",
                       verdict->wrong, is_ready ? "true" : "false", verdict->explained);
    }
    tt_pass_free(verdict->pass);
}

#endif
