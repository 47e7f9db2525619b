/* Tests that a pass does not repeat a scan for each of a Stack's many objects or scan another
 * Stack's inventory, and that unrelated objects cause no passes. */
#include "model/stack/expired.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { COUNT = 40, ROW_SIZE_MAX = 200, LARGE_COUNT = 16, LARGE_SIZE = 250000 };

/* Returns the Stack with COUNT resources, named PREFIX0 and so on, whose objects are o0 and so on.
 * `settings` and `fields` are further members of each resource and object. */
static char *stack_with(const char *prefix, const char *settings, const char *fields)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    for (int i = 0; i < COUNT; i++) {
        tt_buf_printf(&text,
                      "{\"name\":\"%s%d\",%s\"object\":{\"apiVersion\":\"v1\",%s,"
                      "\"metadata\":{\"name\":\"o%d\"}}},",
                      prefix, i, settings, fields, i);
    }
    return tt_xasprintf("{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"Keep\","
                        "\"resources\":[%.*s" CONFIG "," WEB "]}}",
                        TT_STR_ARG(tt_buf_view(&text)));
}

static void renamed_resources_share_one_scan_of_the_inventory(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *before = stack_with("a", "", "\"kind\":\"ConfigMap\"");
    TT_AUTO_FREE char *after = stack_with("b", "\"dependsOn\":[\"web\"],",
                                          "\"kind\":\"ConfigMap\",\"data\":{\"a\":\"b\"}");
    world_create(world, STACK, "Stack", "default", before);
    world_settle(world);
    update_spec(world, after); /* the resources wait for the Deployment, and keep their old rows */
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("default/shop"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), TT_OK);
    assert_in_range(pass->scanned_size, COUNT * ROW_SIZE_MAX / 4, COUNT * ROW_SIZE_MAX);
}

static void protection_checks_share_one_scan_of_the_inventory(void **state)
{
    struct world *world = *state;
    struct tt_view view;
    TT_AUTO_FREE char *stack = stack_with("a", "\"protect\":true,", "\"kind\":\"ConfigMap\"");
    world_create(world, STACK, "Stack", "default", stack);
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    for (int i = 0; i <= COUNT; i++) {
        TT_AUTO_FREE char *name = i < COUNT ? tt_xasprintf("o%d", i) : tt_xasprintf("config");
        const struct tt_object_ref ref = map_ref(name);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        assert_int_equal(tt_pass_check_protection(pass, &view, NULL),
                         i < COUNT ? TT_ECONFLICT : TT_OK);
    }
    assert_in_range(pass->scanned_size, COUNT * ROW_SIZE_MAX / 4, COUNT * ROW_SIZE_MAX);
}

/* The row of the instance is "default.shop.site[a.b]". */
static void mark_with_a_dot_does_not_remove_the_rows_of_another_stack(void **state)
{
    struct world *world = *state;
    const char *const marks[] = {"default/shop.site[a", "default.shop/site[a"};
    const struct tt_object_ref ref = map_ref("site-a.b");
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[{\"name\":\"site\","
                 "\"forEach\":[\"a.b\"],\"protect\":true,"
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"other\"}}");
    world_settle(world);
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"m%zu\",\"annotations\":{\"%s\":\"%s\"}}}", i,
                         TT_STACK_ANNOTATION, marks[i]);
        world_create(world, "v1", "ConfigMap", "other", json);
        world_run(world);
        struct tt_view view;
        TT_AUTO(tt_pass) pass = world_pass(world);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        assert_int_equal(tt_pass_check_protection(pass, &view, NULL), TT_ECONFLICT);
    }
}

/* Creates a Stack of claims of `size`, where each admission scans 4 MB. The last LimitRange
 * rejects more than 1 byte. */
static void create_claims(struct world *world, const char *size)
{
    for (int i = 0; i < LARGE_COUNT; i++) {
        TT_AUTO_FREE char *large =
            tt_xasprintf("{\"metadata\":{\"name\":\"large%d\",\"annotations\":{\"a\":\"%0*d\"}},"
                         "\"spec\":{\"limits\":[]}}",
                         i, LARGE_SIZE, 0);
        world_create(world, "v1", "LimitRange", "default", large);
    }
    world_create(world, "v1", "LimitRange", "default",
                 "{\"metadata\":{\"name\":\"z\"},\"spec\":{\"limits\":[{\"type\":"
                 "\"PersistentVolumeClaim\",\"max\":{\"storage\":\"1\"}}]}}");
    TT_AUTO_FREE char *fields = tt_xasprintf(
        "\"kind\":\"PersistentVolumeClaim\",\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
        "\"resources\":{\"requests\":{\"storage\":\"%s\"}}}",
        size);
    TT_AUTO_FREE char *stack = stack_with("a", "", fields);
    world_create(world, STACK, "Stack", "default", stack);
}

/* Runs one pass of the Stack, and returns how many resources then have the step. */
static int count_after_pass(struct world *world, const char *step)
{
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), count = 0;
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0));
    assert_true(pass->admission_scanned_size <
                TT_ADMISSION_SCANNED_SIZE_MAX + 2 * LARGE_COUNT * LARGE_SIZE);
    world_commit(world, pass);
    for (const char *at = steps(world); (at = strstr(at, step)) != NULL; at++) {
        count++;
    }
    return count;
}

static void claims_are_created_over_several_passes(void **state)
{
    create_claims(*state, "1");
    for (int i = 0; count_after_pass(*state, ":Ready") < COUNT + 1; i++) {
        assert_true(i < COUNT);
    }
}

static void rejected_claims_are_admitted_over_several_passes(void **state)
{
    int failed = 0;
    create_claims(*state, "2");
    for (int i = 0; failed == 0; i++) {
        assert_true(i < COUNT);
        failed = count_after_pass(*state, ":Failed");
    }
    assert_true(failed < COUNT);
    for (int i = 0; count_after_pass(*state, ":Failed") < COUNT; i++) {
        assert_true(i < COUNT);
    }
}

static void only_namespaces_with_resources_enqueue_a_stack(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref map = world_ref("", "configmaps", "managed", "map");
    const struct tt_object_ref class = world_ref("scheduling.k8s.io", "priorityclasses", "", "low");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"managed\"}}");
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":["
                 "{\"name\":\"low\",\"object\":{\"apiVersion\":\"scheduling.k8s.io/v1\","
                 "\"kind\":\"PriorityClass\",\"value\":1}},"
                 "{\"name\":\"map\",\"object\":{\"apiVersion\":\"v1\","
                 "\"kind\":\"ConfigMap\",\"metadata\":{\"namespace\":\"managed\"}}}]}}");
    world_settle(world);
    world_create(world, "v1", "ConfigMap", "tenant",
                 "{\"metadata\":{\"name\":\"a\","
                 "\"annotations\":{\"infra.tutti.dev/stack\":\"default/shop\"}}}");
    world_create(world, "v1", "ConfigMap", "tenant",
                 "{\"metadata\":{\"name\":\"b\","
                 "\"annotations\":{\"infra.tutti.dev/stack\":\"default/missing\"}}}");
    assert_false(world_step(world, 0));
    world_delete(world, map);
    world_run(world);
    assert_true(exists(world, map));
    world_delete(world, class);
    world_run(world);
    assert_true(exists(world, class));
}

/* Returns `text` with double quotes in place of single ones. */
static char *double_quoted(char *text)
{
    for (char *at = text; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return text;
}

#define JSON(...) double_quoted(tt_xasprintf(__VA_ARGS__))
#define NESTED(name, spec)                                                                         \
    "{'name':'" name "','object':{'apiVersion':'" STACK "','kind':'Stack','spec':{" spec "}}}"
#define PLAIN(name) "{'name':'" name "','object':{'apiVersion':'v1','kind':'ConfigMap'}}"
/* Makes the outer Stack plan replacements. */
#define REPLACEABLE                                                                                \
    NESTED("x", "'locals':{'a':1},'resources':[{'name':'p','when':false,'object':{"                \
                "'apiVersion':'terraform.tutti.dev/v1','kind':'Part',"                             \
                "'spec':{'replace':'WhenNeeded'}}}]")

/* Writes a row, whose JSON it frees. */
static void put_row(struct world *world, const char *table, const char *id, char *json)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_pass *pass = world_pass(world);
    tt_buf_init(&text, 1 << 20);
    tt_buf_c(&text, json);
    tt_free(json);
    assert_int_equal(tt_pass_put_row(pass, tt_str_c(table), tt_str_c(id), &text, NULL), TT_OK);
    world_commit(world, pass);
}

/* Lists the Stack "shared" so often in the inventory of the Stack `name` that an arena cannot hold
 * a row of LARGE_SIZE for each time. */
static void list_shared_stack(struct world *world, const char *name)
{
    for (int i = 0; i < 300; i++) {
        TT_AUTO_FREE char *id = tt_xasprintf("default.%s.r%d", name, i);
        put_row(world, TT_STACK_TABLE, id,
                JSON("{'kind':'Stack','group':'infra.tutti.dev','resource':'stacks',"
                     "'namespace':'default','name':'shared'}"));
    }
}

static void run_pass(struct world *world)
{
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, &err);
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0));
    world_commit(world, pass);
}

static void create_stack(struct world *world, const char *resources)
{
    TT_AUTO_FREE char *json = JSON("{'metadata':{'name':'shop'},'spec':{'failurePolicy':'Keep',"
                                   "'resources':[%s]}}",
                                   resources);
    world_create(world, STACK, "Stack", "default", json);
}

static void replacements_search_a_shared_stack_once(void **state)
{
    struct world *world = *state;
    create_stack(world, REPLACEABLE "," NESTED("m", "'suspend':true,'resources':[" PLAIN("a") "]"));
    world_settle(world);
    list_shared_stack(world, "m");
    put_row(world, STACK_REPLACEMENTS_TABLE, "default.m", JSON("{}"));
    put_row(world, STACK_REPLACEMENTS_TABLE, "default.shared", JSON("{'a':'%0*d'}", LARGE_SIZE, 0));
    run_pass(world);
}

static void mark_rolling_back(struct tt_object *stack)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(stack->doc);
    assert_true(
        tt_json_put_str(stack->doc, annotations, TT_STR(TT_STACK_ROLLBACK), TT_STR("true")));
    assert_true(tt_json_set(stack->doc, stack->root, "metadata.annotations", annotations));
}

static void rollback_searches_a_shared_stack_once(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *after = JSON("{'spec':{'resources':[" PLAIN("b") "]}}");
    create_stack(world, NESTED("m", "'suspend':true,'resources':[" PLAIN("a") "]"));
    world_settle(world);
    list_shared_stack(world, "m");
    put_row(world, TT_STACK_TABLE, "default.shared.a", JSON("{'needs':['%0*d']}", LARGE_SIZE, 0));
    world_edit(world, stack_ref(), mark_rolling_back);
    update_spec(world, after);
    assert_string_equal(steps(world), "b:Ready m:Deleting"); /* a full arena would keep it */
}

static void planning_limits_the_objects_that_nested_stacks_do_not_own(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf list;
    TT_AUTO_FREE char *large = JSON("{'metadata':{'name':'a'},'data':{'a':'%0*d'}}", 1000000, 0);
    TT_AUTO_FREE char *after = NULL;
    tt_buf_init(&list, 1 << 20);
    for (int i = 0; i < 70; i++) {
        tt_buf_printf(&list, "," NESTED("m%02d", "'resources':[" PLAIN("a") "]"), i);
    }
    after = tt_xasprintf(REPLACEABLE "%s", list.ptr);
    create_stack(world, after);
    world_create(world, "v1", "ConfigMap", "default", large);
    for (int i = 0; i < 10; i++) {
        run_pass(world);
    }
    assert_true(exists(world, world_ref("infra.tutti.dev", "stacks", "default", "m69")));
    put_row(world, STACK_REPLACEMENTS_TABLE, "default.shop", JSON("{}")); /* it plans again */
    run_pass(world);
    assert_non_null(strstr(not_ready_reason(world), "m68: a: cannot plan replacements"));
}

static void successors_do_not_read_the_whole_inventory(void **state)
{
    struct world *world = *state;
    static const char first[] = "\"replacementPolicy\":\"CreateFirst\",";
    TT_AUTO_FREE char *before =
        stack_with("a", first, "\"kind\":\"ConfigMap\",\"immutable\":true,\"data\":{\"a\":\"1\"}");
    TT_AUTO_FREE char *after =
        stack_with("a", first, "\"kind\":\"ConfigMap\",\"immutable\":true,\"data\":{\"a\":\"2\"}");
    world_create(world, STACK, "Stack", "default", before);
    world_settle(world);
    for (int i = 0; i < LARGE_COUNT; i++) {
        TT_AUTO_FREE char *id = tt_xasprintf("default.shop.large%d", i);
        put_row(world, TT_STACK_TABLE, id, JSON("{'needs':['%0*d']}", LARGE_SIZE, 0));
    }
    update_spec(world, after);
    assert_true(exists(world, map_ref("o39-2")));
}

static void any_row_of_an_object_retains_it(void **state)
{
    struct world *world = *state;
    create_stack(world, PLAIN("a"));
    world_settle(world);
    for (int i = 0; i < 2; i++) {
        put_row(world, TT_STACK_TABLE, i == 0 ? "default.shop.y" : "default.shop.z",
                JSON("{'kind':'ConfigMap','group':'','resource':'configmaps',"
                     "'namespace':'default','name':'a','retain':%s}",
                     i == 0 ? "false" : "true"));
    }
    world_delete(world, stack_ref());
    world_settle(world);
    assert_true(exists(world, map_ref("a")));
}

static void inventory_that_exceeds_an_arena_is_removed_with_its_stack(void **state)
{
    struct world *world = *state;
    for (int i = 0; i < 100; i++) {
        TT_AUTO_FREE char *id = tt_xasprintf("default.shop.r%02d", i);
        put_row(world, TT_STACK_TABLE, id, JSON("{'needs':['%0*d']}", LARGE_SIZE, 0));
    }
    run_pass(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_null(tt_version_get(pass->version, TT_STR("t/" TT_STACK_TABLE "/default.shop.r99")));
}

static void custom_resource_does_not_remove_the_record_of_an_expired_job(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref job = world_ref("batch", "jobs", "default", "a");
    const struct tt_object_ref custom = world_ref("example.com", "jobs", "default", "a");
    put_row(world, TT_EXPIRED_TABLE, "default.shop.jobs.default.a", JSON("{}"));
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct stack_pass stack = {.pass = pass, .id = {TT_STR("default"), TT_STR("shop")}};
    assert_int_equal(stack_forget_expired(&stack, &custom, NULL), TT_OK);
    assert_int_equal(pass->write_count, 0);
    assert_int_equal(stack_forget_expired(&stack, &job, NULL), TT_OK);
    assert_int_equal(pass->write_count, 1);
}

/* Reports whether a large state machine inherits the identity of the Stack `name`, which
 * lists it after `count` machines with the definition `other`. */
static bool inherits_after(struct world *world, const char *name, int count, const char *other)
{
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 1 << 20);
    for (int i = 0; i <= count; i++) {
        tt_buf_printf(&list,
                      "{'name':'m%d','when':false,'object':{'apiVersion':'workflow.tutti.dev/v1',"
                      "'kind':'StateMachine','spec':{'definition':'%s'}}},",
                      i, i < count ? other : "0${parameters.p}0");
    }
    TT_AUTO_FREE char *stack = JSON("{'metadata':{'name':'%s'},'spec':{'parameters':{'p':'0'},"
                                    "'resources':[%s" PLAIN("a") "]}}",
                                    name, list.ptr);
    world_create(world, STACK, "Stack", "default", stack);
    const struct tt_object_ref ref = world_ref("infra.tutti.dev", "stacks", "default", name);
    TT_AUTO_FREE char *machine = JSON("{'spec':{'definition':'%0*d','author':{'username':'own',"
                                      "'stack':{'namespace':'default','name':'%s','uid':'%s'}}}}",
                                      LARGE_SIZE, 0, name, text_at(world, ref, "metadata.uid"));
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_rbac *rbac = NULL;
    struct tt_identity identity;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(machine), &doc, NULL), TT_OK);
    int r = tt_pass_identity(pass, &rbac, ref.ns, yyjson_doc_get_root(doc), &identity, NULL);
    tt_rbac_unref(rbac);
    assert_int_equal(r, TT_OK);
    return identity.deputy == NULL; /* the Stack has no author */
}

static void identity_resolution_limits_the_text_that_it_searches(void **state)
{
    assert_true(inherits_after(*state, "few", 20, "0${parameters.p}1${parameters.p}"));
    assert_true(inherits_after(*state, "distinct", 200, "1${parameters.p}"));
    assert_false(inherits_after(*state, "many", 200, "0${parameters.p}1${parameters.p}"));
}

static void cycle_of_long_names_is_reported(void **state)
{
    TT_AUTO(tt_pass) pass = world_pass(*state);
    TT_AUTO_FREE char *spec =
        JSON("{'resources':[{'name':'%0*d','dependsOn':['%0*d'],'object':{"
             "'apiVersion':'v1','kind':'ConfigMap','metadata':{'name':'a'}}}]}",
             5000, 0, 5000, 0);
    yyjson_doc *doc = NULL;
    struct tt_issues issues;
    struct tt_graph graph;
    struct tt_err err;
    tt_err_init(&err);
    tt_issues_init(&issues, pass->arena);
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(spec), &doc, NULL), TT_OK);
    const struct tt_graph_source source = {.arena = pass->arena,
                                           .kinds = pass->kinds,
                                           .ns = TT_STR("default"),
                                           .spec = yyjson_doc_get_root(doc)};
    assert_int_equal(tt_graph_read(&source, &issues, &graph, &err), TT_EINVALID);
    assert_non_null(strstr(tt_err_cause(&err), " depends on "));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(renamed_resources_share_one_scan_of_the_inventory),
        TEST(protection_checks_share_one_scan_of_the_inventory),
        TEST(mark_with_a_dot_does_not_remove_the_rows_of_another_stack),
        TEST(only_namespaces_with_resources_enqueue_a_stack),
        TEST(replacements_search_a_shared_stack_once),
        TEST(rollback_searches_a_shared_stack_once),
        TEST(planning_limits_the_objects_that_nested_stacks_do_not_own),
        TEST(successors_do_not_read_the_whole_inventory),
        TEST(any_row_of_an_object_retains_it),
        TEST(inventory_that_exceeds_an_arena_is_removed_with_its_stack),
        TEST(custom_resource_does_not_remove_the_record_of_an_expired_job),
        TEST(identity_resolution_limits_the_text_that_it_searches),
        TEST(cycle_of_long_names_is_reported),
        TEST(claims_are_created_over_several_passes),
        TEST(rejected_claims_are_admitted_over_several_passes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
