/* Tests that tenants who enlarge a Stack's objects in their namespaces affect only those resources.
 * The JSON in this file uses single quotes. */
#include "api/admission/review.h"
#include "model/object/repair.h"
#include "model/patch/three_way.h"
#include "tests/unit/reconciler/capacity.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

/* Empty strings take the most memory per stored byte. */
enum { LARGE_ITEMS = 300000, LARGE_COUNT = 8, SMALL_ITEMS = 4800, SMALL_COUNT = 250 };
enum { PASSES_MAX = 40 };

static char *double_quoted(char *text)
{
    for (char *at = text; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return text;
}

#define JSON(...) double_quoted(tt_xasprintf(__VA_ARGS__))
#define DEPLOYMENT                                                                                 \
    "'apiVersion':'apps/v1','kind':'Deployment','spec':{'selector':{'matchLabels':{'a':'b'}},"     \
    "'template':{'metadata':{'labels':{'a':'b'}},'spec':{'containers':[{'name':'c',"               \
    "'image':'i'}]}}}"
#define PLACEMENT                                                                                  \
    "'apiVersion':'site.tutti.dev/v1','kind':'Placement','spec':{'selector':{'matchLabels':{"      \
    "'a':'b'}},'sites':{}}"
#define MAP(name) "{'name':'" name "','object':{'apiVersion':'v1','kind':'ConfigMap'}}"
/* A resource that every pass must check again. */
#define UNTRACKED                                                                                  \
    "{'name':'u','object':{'apiVersion':'v1','kind':'ConfigMap','data':{'v':'${configmap/"         \
    "a:metadata.name}'}}}"
/* Makes the Stack plan replacements. */
#define REPLACEABLE                                                                                \
    "{'name':'x','object':{'apiVersion':'" STACK "','kind':'Stack','spec':{'locals':{'a':1},"      \
    "'resources':[{'name':'p','when':false,'object':{'apiVersion':'terraform.tutti.dev/v1',"       \
    "'kind':'Part','spec':{'replace':'WhenNeeded'}}}]}}}"

/* The tenants' objects of a test: r0 and so on, alternately in the namespaces t0 and t1. */
struct objects {
    const char *group, *resource, *manifest;
    int count, items;
};

static const struct objects large = {"apps", "deployments", DEPLOYMENT, LARGE_COUNT, LARGE_ITEMS};

/* Runs one pass with the stored admission policies. Returns false if it must be continued.
 * The pass is depleted after *cost CEL steps, unless that is 0. Sets *cost to the steps spent. */
static bool run_limited_pass(struct world *world, uint64_t *cost)
{
    struct tt_webhooks webhooks = {0};
    struct tt_reviews reviews = {0};
    struct tt_err err;
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
    tt_err_init(&err);
    assert_int_equal(tt_webhooks_refresh(&webhooks, pass->version, NULL), TT_OK);
    tt_reviews_begin(&reviews, &webhooks);
    uint64_t budget = *cost > 0 ? reviews.budget / 2 + *cost - 1 : reviews.budget;
    reviews.budget = budget;
    pass->reviews = &reviews;
    int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, &err);
    if (r != TT_OK && (r != TT_EBUSY || pass->write_count == 0)) {
        fail_msg("the pass failed: %s", tt_err_cause(&err));
    }
    *cost = budget - reviews.budget;
    world_commit(world, pass);
    tt_reviews_fini(&reviews);
    tt_webhooks_fini(&webhooks);
    return r == TT_OK;
}

static bool run_pass(struct world *world)
{
    uint64_t cost = 0;
    return run_limited_pass(world, &cost);
}

static void reconcile(struct world *world)
{
    for (int i = 0; !run_pass(world); i++) {
        assert_true(i < PASSES_MAX);
    }
}

/* Returns the Stack with the first `count` of the objects, the resources `more` and `outputs`. */
static char *stack_with(const struct objects *objects, int count, const char *more,
                        const char *outputs)
{
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 1 << 20);
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&list, "{'name':'r%d','object':{'metadata':{'namespace':'t%d'},%s}},", i,
                      i % 2, objects->manifest);
    }
    return JSON("{'metadata':{'name':'shop'},'spec':{'failurePolicy':'Keep',"
                "'resources':[%s%s],'outputs':{%s}}}",
                count > 0 ? list.ptr : "", more, outputs);
}

/* Stores the spec of the Stack `json`, which it frees, without reconciling it. */
static void set_spec(struct world *world, char *json)
{
    store_spec(world, json);
    tt_free(json);
}

static struct tt_object_ref ref_of(const struct objects *objects, int i, char name[16])
{
    (void)snprintf(name, 16, "r%d", i);
    return world_ref(objects->group, objects->resource, i % 2 == 0 ? "t0" : "t1", name);
}

/* Adds a long list to an object. With `is_outdated`, the Stack must also update the object. */
static void enlarge(struct world *world, const struct objects *objects, int i, bool is_outdated)
{
    char name[16];
    const struct tt_object_ref ref = ref_of(objects, i, name);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    yyjson_mut_val *list = yyjson_mut_arr(object.doc);
    for (int n = 0; n < objects->items; n++) {
        assert_true(yyjson_mut_arr_add_str(object.doc, list, ""));
    }
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(object.root, "spec.template.spec.containers"));
    assert_true(container != NULL ? tt_json_set(object.doc, container, "args", list)
                                  : tt_json_set(object.doc, object.root, "spec.kinds", list));
    if (is_outdated) {
        assert_true(tt_json_remove(tt_json_mut_get(object.root, "metadata.annotations"),
                                   TT_STR(TT_LAST_APPLIED)));
    }
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), TT_OK);
    world_commit(world, pass);
}

/* Applies a Stack of the objects and the resources `more`, and then enlarges the objects. */
static void create(struct world *world, const struct objects *objects, const char *more,
                   bool is_outdated)
{
    TT_AUTO_FREE char *stack = stack_with(objects, objects->count, more, "");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"t0\"}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"t1\"}}");
    world_create(world, STACK, "Stack", "default", stack);
    reconcile(world); /* adds the finalizer */
    reconcile(world);
    for (int i = 0; i < objects->count; i++) {
        enlarge(world, objects, i, is_outdated);
    }
}

/* Denies the operation on Deployments, with the message `name`. */
static void deny(struct world *world, const char *operation, const char *name)
{
    TT_AUTO_FREE char *policy =
        JSON("{'metadata':{'name':'%s'},'spec':{'matchConstraints':{'resourceRules':[{"
             "'apiGroups':['*'],'apiVersions':['*'],'resources':['deployments'],"
             "'operations':['%s']}]},'validations':[{'expression':'false'}]}}",
             name, operation);
    TT_AUTO_FREE char *binding =
        JSON("{'metadata':{'name':'%s'},'spec':{'policyName':'%s','validationActions':['Deny']}}",
             name, name);
    world_create(world, TT_REVIEW_GROUP "/v1", "ValidatingAdmissionPolicy", "", policy);
    world_create(world, TT_REVIEW_GROUP "/v1", "ValidatingAdmissionPolicyBinding", "", binding);
}

/* Counts the resources that have the step and whose message contains `text`. */
static int count_resources(struct world *world, const char *step, const char *text)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    yyjson_val *item;
    size_t i, n;
    int count = 0;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    yyjson_arr_foreach(tt_json_get(view.root, "status.resources"), i, n, item)
    {
        const char *message = yyjson_get_str(yyjson_obj_get(item, "message"));
        count += tt_str_eq_c(tt_json_get_str(item, "step"), step) &&
                 strstr(message != NULL ? message : "", text) != NULL;
    }
    return count;
}

static void check_rejected_updates(struct world *world, const struct objects *objects)
{
    create(world, objects, MAP("a"), true);
    deny(world, "UPDATE", "first");
    set_spec(world, stack_with(objects, objects->count, MAP("a") "," MAP("b"), ""));
    reconcile(world);
    assert_true(exists(world, map_ref("b")));
    assert_int_equal(count_resources(world, "Failed", "'first'"), objects->count);
}

static void rejected_large_objects_fail_alone_and_are_checked_again_in_turns(void **state)
{
    struct world *world = *state;
    check_rejected_updates(world, &large);
    world_delete(world, world_ref(TT_REVIEW_GROUP, "validatingadmissionpolicies", "", "first"));
    deny(world, "UPDATE", "second");
    reconcile(world);
    assert_int_equal(count_resources(world, "Failed", ""), LARGE_COUNT);
    assert_in_range(count_resources(world, "Failed", "'second'"), 1, LARGE_COUNT - 1);
    for (int i = 0; count_resources(world, "Failed", "'second'") < LARGE_COUNT; i++) {
        assert_true(i < LARGE_COUNT);
        reconcile(world);
    }
}

static void cached_rejections_do_not_starve_later_resources(void **state)
{
    struct world *world = *state;
    uint64_t total = 0;
    create(world, &large, MAP("a"), true);
    deny(world, "UPDATE", "first");
    assert_true(run_limited_pass(world, &total));
    assert_true(total > 0);
    /* The last rejection depletes the pass, which leaves only `z` to the next one. */
    set_spec(world, stack_with(&large, large.count, MAP("a") "," MAP("z"), ""));
    for (int i = 0; i < 2; i++) {
        uint64_t cost = total;
        assert_false(exists(world, map_ref("z")));
        (void)run_limited_pass(world, &cost);
    }
    assert_true(exists(world, map_ref("z")));
}

static uint64_t fake_cpu_ns;

/* Makes each resource of a pass take one second. */
static uint64_t tick(void)
{
    return fake_cpu_ns += 1000000000;
}

static void run_slow_pass(struct world *world)
{
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
    pass->cpu_ns = tick;
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), TT_OK);
    world_commit(world, pass);
}

static void resources_beyond_the_cpu_limit_of_their_namespace_wait_for_a_later_pass(void **state)
{
    static const struct objects maps = {"", "configmaps", "'apiVersion':'v1','kind':'ConfigMap'",
                                        12, 0};
    struct world *world = *state;
    create(world, &(struct objects){.manifest = ""}, MAP("a"), false);
    set_spec(world, stack_with(&maps, maps.count, MAP("a") "," MAP("z"), ""));
    run_slow_pass(world);
    assert_true(exists(world, map_ref("z")));
    assert_int_equal(count_resources(world, "Waiting", "for a later pass"), 2 * (6 - 4));
    for (int i = 0; count_resources(world, "Ready", "") < maps.count + 2; i++) {
        assert_true(i < PASSES_MAX);
        assert_int_equal(count_resources(world, "Failed", ""), 0);
        run_slow_pass(world);
    }
}

static void drift_is_repaired_even_if_finding_it_takes_all_cpu_time(void **state)
{
    static const struct objects maps = {"", "configmaps", "'apiVersion':'v1','kind':'ConfigMap'", 8,
                                        0};
    struct world *world = *state;
    char name[16];
    create(world, &(struct objects){.manifest = ""}, MAP("a"), false);
    set_spec(world, stack_with(&maps, maps.count, MAP("a"), ""));
    world_settle(world);
    for (int i = 0; i < maps.count; i += 2) {
        world_delete(world, ref_of(&maps, i, name));
    }
    run_slow_pass(world);
    assert_true(exists(world, ref_of(&maps, 0, name)));
    assert_false(exists(world, ref_of(&maps, 2, name)));
    for (int i = 0; !exists(world, ref_of(&maps, maps.count - 2, name)); i++) {
        assert_true(i < PASSES_MAX);
        run_slow_pass(world);
    }
}

static const struct objects many_maps = {"", "configmaps", "'apiVersion':'v1','kind':'ConfigMap'",
                                         12, 0};

static void run_slow_passes_until_ready(struct world *world, int unrelated_writes)
{
    int i = 0;
    do {
        assert_true(i < PASSES_MAX);
        for (int n = 0; n < unrelated_writes; n++) {
            TT_AUTO_FREE char *map = JSON("{'metadata':{'name':'other-%d-%d'}}", i, n);
            world_create(world, "v1", "ConfigMap", "default", map);
        }
        run_slow_pass(world);
        i++;
    } while (not_ready_reason(world)[0] != '\0');
}

static void unrelated_writes_do_not_restart_a_stack_that_needs_several_passes(void **state)
{
    struct world *world = *state;
    char name[16];
    create(world, &(struct objects){.manifest = ""}, MAP("a"), false);
    set_spec(world, stack_with(&many_maps, many_maps.count, MAP("a"), ""));
    run_slow_passes_until_ready(world, 250);
    world_delete(world, ref_of(&many_maps, 0, name)); /* the cache must not hide this */
    for (int n = 0; n < 250; n++) {
        TT_AUTO_FREE char *map = JSON("{'metadata':{'name':'later-%d'}}", n);
        world_create(world, "v1", "ConfigMap", "default", map);
    }
    run_slow_pass(world);
    assert_true(exists(world, ref_of(&many_maps, 0, name)));
}

static void unrelated_resources_leave_time_for_the_planning_of_replacements(void **state)
{
    struct world *world = *state;
    create(world, &(struct objects){.manifest = ""}, REPLACEABLE, false);
    world_settle(world);
    set_spec(world, stack_with(&many_maps, many_maps.count, REPLACEABLE, ""));
    for (int i = 0; count_resources(world, "Ready", "") < many_maps.count + 1; i++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
        assert_true(i < PASSES_MAX);
        pass->cpu_ns = tick;
        int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL);
        assert_true(r == TT_OK || r == TT_EBUSY);
        world_commit(world, pass);
    }
}

static void request_first_repair(struct tt_object *stack)
{
    struct tt_str request = TT_STR("{\"revision\":1,\"resources\":{\"r0\":\"create\"}}");
    assert_int_equal(tt_object_annotate(stack, TT_STR(TT_REPAIR_ANNOTATION), request, NULL), TT_OK);
}

static void request_all_repairs(struct tt_object *stack)
{
    assert_int_equal(tt_object_annotate(stack, TT_STR(TT_REPAIR_ANNOTATION), TT_STR("true"), NULL),
                     TT_OK);
}

static bool has_repair_request(struct world *world)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = stack_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return tt_repair_is_requested(view.root);
}

static void ignore_drift(struct tt_object *stack)
{
    assert_true(tt_json_set_str(stack->doc, stack->root, "spec.driftPolicy", TT_STR("Ignore")));
}

/* Deletes r0 from a Stack that ignores drift, and runs slow passes until `request` has ended. */
static void check_repair(struct world *world, void (*request)(struct tt_object *stack))
{
    char name[16];
    create(world, &(struct objects){.manifest = ""}, MAP("a"), false);
    set_spec(world, stack_with(&many_maps, many_maps.count, MAP("a") "," UNTRACKED, ""));
    world_edit(world, stack_ref(), ignore_drift);
    world_settle(world);
    world_delete(world, ref_of(&many_maps, 0, name));
    world_edit(world, stack_ref(), request);
    for (int i = 0; has_repair_request(world); i++) {
        assert_true(i < PASSES_MAX);
        run_slow_pass(world);
    }
    assert_true(exists(world, ref_of(&many_maps, 0, name)));
}

static void repair_request_ends_in_a_stack_that_needs_several_passes(void **state)
{
    check_repair(*state, request_first_repair);
    assert_false(world_has_event(*state, "RepairIncomplete"));
}

static void repair_request_that_no_pass_can_complete_ends_with_a_warning(void **state)
{
    check_repair(*state, request_all_repairs);
    assert_true(world_has_event(*state, "RepairIncomplete"));
}

/* Returns a Stack that replaces an immutable ConfigMap for each `value`, and is never ready. */
static char *stack_with_value(int value)
{
    return JSON("{'metadata':{'name':'shop'},'spec':{'failurePolicy':'Keep','resources':["
                "{'name':'m','replacementPolicy':'CreateFirst','object':{'apiVersion':'v1',"
                "'kind':'ConfigMap','immutable':true,'data':{'v':'%d'}}},"
                "{'name':'web','object':{" DEPLOYMENT "}}]}}",
                value);
}

static void slow_search_of_former_objects_fails_the_resource(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *stack = stack_with_value(0);
    world_create(world, STACK, "Stack", "default", stack);
    for (int value = 1; value <= 5; value++) {
        world_settle(world);
        set_spec(world, stack_with_value(value));
    }
    run_slow_pass(world);
    assert_int_equal(count_resources(world, "Failed", "take too long"), 1);
}

#define INNER(more)                                                                                \
    "{'name':'inner'," more "'object':{'apiVersion':'" STACK "','kind':'Stack','spec':{"           \
    "'resources':[" MAP("leaf") "]}}}"

/* See ADR 0878. */
static void omitted_resource_stays_retained_while_an_outer_stack_is_deleted(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *top =
        JSON("{'metadata':{'name':'top'},'spec':{'resources':[{'name':'shop','object':{"
             "'apiVersion':'" STACK "','kind':'Stack','spec':{'resources':[%s]}}},"
             "{'name':'hold','dependsOn':['shop'],'object':{'apiVersion':'v1','kind':'ConfigMap',"
             "'metadata':{'finalizers':['example.com/hold']}}}]}}",
             INNER("'deletionPolicy':'Retain',"));
    world_create(world, STACK, "Stack", "default", top);
    world_settle(world);
    world_delete(world, world_ref(TT_STACK_GROUP, "stacks", "default", "top"));
    world_settle(world);
    set_spec(world, stack_with(&many_maps, 0,
                               MAP("a") "," MAP("b") "," MAP("c") "," MAP("d") "," INNER(""), ""));
    run_slow_pass(world);
    assert_int_equal(count_resources(world, "Waiting", "for the deletion of an outer stack"), 1);
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_stack_id id = {TT_STR("default"), TT_STR("shop")};
    struct tt_inventory_entry entry;
    assert_int_equal(
        tt_inventory_get(pass->version, pass->arena, &id, TT_STR("inner"), &entry, NULL), TT_OK);
    assert_true(entry.is_retained);
}

static void many_rejected_objects_fail_alone(void **state)
{
    check_rejected_updates(
        *state, &(struct objects){"apps", "deployments", DEPLOYMENT, SMALL_COUNT, SMALL_ITEMS});
}

static void denied_deletions_of_large_objects_do_not_block_others(void **state)
{
    struct world *world = *state;
    create(world, &large, MAP("z"), false);
    deny(world, "DELETE", "first");
    set_spec(world, stack_with(&large, 0, MAP("b"), ""));
    reconcile(world);
    reconcile(world);
    assert_true(exists(world, map_ref("b")));
    assert_false(exists(world, map_ref("z")));
    assert_int_equal(count_resources(world, "Deleting", "'first'"), LARGE_COUNT);
}

static void denied_replacements_of_large_objects_are_reviewed_in_each_round(void **state)
{
    struct world *world = *state;
    /* As in a server, a changed policy then ends the backoff of the round. */
    tt_store_mark(world->store, TT_MARK_WEBHOOKS, TT_STR(TT_WEBHOOKS_PREFIX));
    struct objects replaced = large;
    replaced.manifest =
        "'apiVersion':'apps/v1','kind':'Deployment','spec':{'selector':{'matchLabels':{'a':'c'}},"
        "'template':{'metadata':{'labels':{'a':'c'}},'spec':{'containers':[{'name':'c',"
        "'image':'i'}]}}}";
    create(world, &large, MAP("a"), false);
    deny(world, "DELETE", "first");
    set_spec(world, stack_with(&replaced, replaced.count, MAP("a"), ""));
    reconcile(world);
    reconcile(world); /* writes no rows, so it can cache states */
    assert_int_equal(count_resources(world, "Replacing", ""), LARGE_COUNT);
    world_delete(world, world_ref(TT_REVIEW_GROUP, "validatingadmissionpolicies", "", "first"));
    deny(world, "DELETE", "second");
    reconcile(world);
    assert_int_equal(count_resources(world, "Replacing", "'second'"), LARGE_COUNT);
}

static void large_placements_affect_only_their_namespace(void **state)
{
    static const struct objects placements = {"site.tutti.dev", "placements", PLACEMENT,
                                              2 * LARGE_COUNT, LARGE_ITEMS};
    struct world *world = *state;
    create(world, &placements, MAP("a"), false);
    set_spec(world, stack_with(&placements, placements.count, MAP("a") "," MAP("b"), ""));
    reconcile(world);
    reconcile(world);
    assert_non_null(strstr(steps(world), "a:Ready"));
    assert_non_null(strstr(steps(world), "b:Ready"));
    assert_int_equal(count_resources(world, "Progressing", "split the stack"), placements.count);
}

#define READ(i)  "'k" #i "':'${r" #i ".metadata.name}'"
#define READ_ALL READ(0) "," READ(1) "," READ(2) "," READ(3) "," READ(4) "," READ(5) "," READ(6)

static void resource_that_exceeds_its_memory_fails_alone(void **state)
{
    struct world *world = *state;
    create(world, &large, MAP("a"), false);
    set_spec(world, stack_with(&large, large.count,
                               "{'name':'a','deletionPolicy':'Retain','object':{'apiVersion':'v1',"
                               "'kind':'ConfigMap','data':{" READ_ALL "}}}," MAP("b"),
                               ""));
    reconcile(world);
    assert_true(exists(world, map_ref("b")));
    assert_int_equal(count_resources(world, "Failed", "memory"), 1);
    set_spec(world, stack_with(&large, 0, MAP("b"), ""));
    reconcile(world);
    reconcile(world);
    assert_null(strstr(steps(world), "a:"));
    assert_true(exists(world, map_ref("a"))); /* its row has recorded the policy */
}

static void add_long_text(struct tt_object *object)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%900000s", "");
    assert_true(tt_json_set_str(object->doc, object->root, "data.text", tt_str_c(text)));
}

static void references_into_one_namespace_leave_others_their_limit(void **state)
{
    static const struct objects one = {"", "configmaps", "'apiVersion':'v1','kind':'ConfigMap'", 1,
                                       0};
    struct world *world = *state;
    TT_AUTO_FREE char *stack = stack_with(&one, one.count, MAP("a"), "");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"t0\"}}");
    world_create(world, STACK, "Stack", "default", stack);
    world_settle(world);
    world_edit(world, world_ref("", "configmaps", "t0", "r0"), add_long_text);
    TT_AUTO_BUF struct tt_buf more;
    tt_buf_init(&more, 1 << 20);
    for (int i = 0; i < 40; i++) {
        tt_buf_printf(&more,
                      "{'name':'u%d','object':{'apiVersion':'v1','kind':'ConfigMap',"
                      "'metadata':{'namespace':'t0'},'data':{'k':'",
                      i);
        for (int n = 0; n < 20; n++) {
            tt_buf_c(&more, "${r0.metadata.name}");
        }
        tt_buf_c(&more, "'}}},");
    }
    tt_buf_c(&more, MAP("a") ",{'name':'z','object':{'apiVersion':'v1','kind':'ConfigMap',"
                             "'data':{'k':'${a.metadata.name}'}}}");
    set_spec(world, stack_with(&one, one.count, more.ptr, ""));
    reconcile(world);
    assert_true(count_resources(world, "Failed", "") > 0);
    assert_true(exists(world, map_ref("z")));
}

static void add_tenants(struct tt_object *ns)
{
    assert_int_equal(tt_object_annotate(ns, TT_STR("tutti.dev/tenants"), TT_STR("true"), NULL), 0);
}

static void conflicts_in_one_namespace_do_not_block_others(void **state)
{
    static const struct objects two = {"apps", "deployments", DEPLOYMENT, 2, 1};
    struct world *world = *state;
    create(world, &two, MAP("a"), true);
    world_edit(world, world_ref("", "namespaces", "", "t0"), add_tenants);
    world_edit(world, world_ref("", "namespaces", "", "t1"), add_tenants);
    set_spec(world, stack_with(&two, two.count, MAP("b"), ""));
    uint64_t revision = revision_of(world, world_ref("apps", "deployments", "t1", "r1"));
    for (int i = 0; exists(world, map_ref("a")) ||
                    revision == revision_of(world, world_ref("apps", "deployments", "t1", "r1"));
         i++) {
        assert_true(i < PASSES_MAX);
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        if (tt_pass_has_written(pass, TT_STR("o/apps/deployments/t0/r0"))) {
            tt_pass_free(pass); /* the tenant has changed it again */
        } else {
            world_commit(world, pass);
        }
    }
    assert_true(exists(world, map_ref("b")));
}

static void outputs_that_exceed_their_memory_fail_alone(void **state)
{
    struct world *world = *state;
    create(world, &large, MAP("a"), false);
    set_spec(world, stack_with(&large, large.count, MAP("a") "," MAP("b"), READ_ALL));
    reconcile(world);
    reconcile(world);
    assert_non_null(strstr(steps(world), "b:Ready"));
}

static void plan_that_exceeds_its_memory_does_not_block_other_kinds(void **state)
{
    struct world *world = *state;
    create(world, &large, REPLACEABLE, true);
    deny(world, "UPDATE", "first");
    set_spec(world, stack_with(&large, large.count, REPLACEABLE "," MAP("b"), ""));
    reconcile(world);
    assert_true(exists(world, map_ref("b")));
}

/* Checks after each pass that exactly the objects m0 and so on that are the Stack's have a row. */
static void check_adoptions(struct world *world, int count, int size)
{
    const struct tt_stack_id id = {TT_STR("default"), TT_STR("shop")};
    TT_AUTO_BUF struct tt_buf list;
    char name[16];
    tt_buf_init(&list, 1 << 20);
    for (int i = 0; i < count; i++) {
        TT_AUTO_FREE char *map =
            JSON("{'metadata':{'name':'m%d'},'data':{'a':'%*s'}}", i, size, "");
        world_create(world, "v1", "ConfigMap", "default", map);
        tt_buf_printf(&list,
                      "%s{'name':'m%d','adopt':true,'object':{'apiVersion':'v1',"
                      "'kind':'ConfigMap'}}",
                      i > 0 ? "," : "", i);
    }
    TT_AUTO_FREE char *stack = stack_with(&large, 0, list.ptr, "");
    world_create(world, STACK, "Stack", "default", stack);
    for (int passes = 0, owned_count = 0; owned_count < count; passes++) {
        assert_true(passes < PASSES_MAX);
        (void)run_pass(world);
        TT_AUTO(tt_pass) pass = world_pass(world);
        owned_count = 0;
        for (int i = 0; i < count; i++) {
            (void)snprintf(name, sizeof name, "m%d", i);
            const struct tt_object_ref ref = map_ref(name);
            struct tt_inventory_entry row;
            struct tt_view view;
            assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
            assert_int_equal(
                tt_inventory_get(pass->version, pass->arena, &id, ref.name, &row, NULL), TT_OK);
            bool is_owned = tt_is_marked_by(view.root, &id);
            assert_int_equal(is_owned, (row.flags & TT_INVENTORY_ADOPTED) != 0);
            owned_count += is_owned;
        }
    }
}

static void adoption_that_fills_the_pass_commits_with_its_row(void **state)
{
    check_adoptions(*state, 3, 400 << 10);
}

static void adoption_that_fills_the_pass_alone_commits_with_its_row(void **state)
{
    check_adoptions(*state, 2, 900 << 10);
}

/* Returns a Stack with the resource `first`, and with the resources PREFIX0 and so on, which adopt
 * the ConfigMaps m0 and so on. */
static char *adopting_stack(const char *first, const char *prefix)
{
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 1 << 20);
    tt_buf_c(&list, first);
    for (int i = 0; i < TT_PASS_WRITES_MAX; i++) {
        tt_buf_printf(&list,
                      ",{'name':'%s%d','adopt':true,'object':{'apiVersion':'v1',"
                      "'kind':'ConfigMap','metadata':{'name':'m%d'}}}",
                      prefix, i, i);
    }
    return stack_with(&large, 0, list.ptr, "");
}

static void renames_that_fill_the_pass_keep_the_record_of_adoption(void **state)
{
    struct world *world = *state;
    const struct tt_stack_id id = {TT_STR("default"), TT_STR("shop")};
    for (int i = 0; i < TT_PASS_WRITES_MAX; i++) {
        TT_AUTO_FREE char *map = JSON("{'metadata':{'name':'m%d'}}", i);
        world_create(world, "v1", "ConfigMap", "default", map);
    }
    TT_AUTO_FREE char *stack = adopting_stack(MAP("a"), "old");
    world_create(world, STACK, "Stack", "default", stack);
    reconcile(world); /* adds the finalizer */
    reconcile(world);
    /* A rename takes two writes. The row of `a` takes one, so the limit falls inside a rename. */
    set_spec(
        world,
        adopting_stack(
            "{'name':'a','protect':true,'object':{'apiVersion':'v1','kind':'ConfigMap'}}", "new"));
    reconcile(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    for (int i = 0; i < TT_PASS_WRITES_MAX; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("new%d", i);
        struct tt_inventory_entry row;
        assert_int_equal(
            tt_inventory_get(pass->version, pass->arena, &id, tt_str_c(name), &row, NULL), TT_OK);
        assert_non_null(row.item);
        assert_true(row.flags & TT_INVENTORY_ADOPTED);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void status_does_not_block_a_deletion_above_the_ceiling(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf spec;
    tt_buf_init(&spec, 1 << 20);
    tt_buf_c(&spec, "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[{\"name\":\"base\","
                    "\"forEach\":[\"k\"");
    for (int i = 0; i < 80; i++) {
        tt_buf_printf(&spec, ",\"k%d\"", i);
    }
    tt_buf_c(&spec,
             "],\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}},{\"name\":\"top\","
             "\"dependsOn\":[\"base\"],\"object\":{\"apiVersion\":\"v1\",\"kind\":"
             "\"ConfigMap\",\"metadata\":{\"finalizers\":[\"a.dev/b\"]}}}]}}");
    world_create(world, STACK, "Stack", "default", spec.ptr);
    world_settle(world);
    world_exceed_ceiling(world, "default");
    world_settle(world);
    world_delete(world, stack_ref());
    assert_true(world_step(world, 0));
    assert_string_not_equal(text_at(world, map_ref("top"), "metadata.deletionTimestamp"), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(status_does_not_block_a_deletion_above_the_ceiling, setup,
                                        teardown),
        TEST(rejected_large_objects_fail_alone_and_are_checked_again_in_turns),
        TEST(cached_rejections_do_not_starve_later_resources),
        TEST(resources_beyond_the_cpu_limit_of_their_namespace_wait_for_a_later_pass),
        TEST(drift_is_repaired_even_if_finding_it_takes_all_cpu_time),
        TEST(unrelated_writes_do_not_restart_a_stack_that_needs_several_passes),
        TEST(unrelated_resources_leave_time_for_the_planning_of_replacements),
        TEST(repair_request_ends_in_a_stack_that_needs_several_passes),
        TEST(repair_request_that_no_pass_can_complete_ends_with_a_warning),
        TEST(slow_search_of_former_objects_fails_the_resource),
        TEST(omitted_resource_stays_retained_while_an_outer_stack_is_deleted),
        TEST(many_rejected_objects_fail_alone),
        TEST(denied_deletions_of_large_objects_do_not_block_others),
        TEST(denied_replacements_of_large_objects_are_reviewed_in_each_round),
        TEST(large_placements_affect_only_their_namespace),
        TEST(resource_that_exceeds_its_memory_fails_alone),
        TEST(references_into_one_namespace_leave_others_their_limit),
        TEST(conflicts_in_one_namespace_do_not_block_others),
        TEST(outputs_that_exceed_their_memory_fail_alone),
        TEST(plan_that_exceeds_its_memory_does_not_block_other_kinds),
        TEST(adoption_that_fills_the_pass_commits_with_its_row),
        TEST(adoption_that_fills_the_pass_alone_commits_with_its_row),
        TEST(renames_that_fill_the_pass_keep_the_record_of_adoption),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
