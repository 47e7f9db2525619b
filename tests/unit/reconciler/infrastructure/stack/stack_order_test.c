/* Tests the order in which a Stack and its modules delete managed resources for a replacement. The
 * test acts as the provider of the kind Part, which requires a replacement for every change. */
#include "api/admission/review.h"
#include "model/stack/provider/plan.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { ROUNDS = 40, TEXT_SIZE = 8192 };

/* The JSON in this file uses single quotes. */
#define OPEN "{'type':'object','x-kubernetes-preserve-unknown-fields':true}"
#define STATUS                                                                                     \
    "{'type':'object','x-kubernetes-preserve-unknown-fields':true,'properties':{"                  \
    "'attributes':{'type':'object','properties':{'id':{'type':'string'}}}}}"
#define DEFINITION                                                                                 \
    "{'apiVersion':'apiextensions.k8s.io/v1','kind':'CustomResourceDefinition','metadata':{"       \
    "'name':'parts." TT_MANAGED_GROUP "'},'spec':{'group':'" TT_MANAGED_GROUP "','scope':"         \
    "'Namespaced','names':{'plural':'parts','singular':'part','kind':'Part','listKind':"           \
    "'PartList'},'versions':[{'name':'v1','served':true,'storage':true,'subresources':{"           \
    "'status':{}},'schema':{'openAPIV3Schema':{'type':'object','properties':{'status':" STATUS     \
    ",'spec':{'type':'object','properties':{'replace':{'type':'string'},'arguments':" OPEN         \
    "}}}}}}]}}"
#define PART(name, on)                                                                             \
    "{'name':'" name "','object':{'apiVersion':'" TT_MANAGED_GROUP "/v1','kind':'Part',"           \
    "'metadata':{'finalizers':['test.dev/provider']},'spec':{'replace':'WhenNeeded',"              \
    "'arguments':{'on':'" on "'}}}}"
#define MODULE(name, in, resources, out)                                                           \
    "{'name':'" name "','object':{'apiVersion':'" STACK "','kind':'Stack','spec':{"                \
    "'parameters':{'in':'" in "'},'resources':[" resources "],'outputs':{'out':'" out "'}}}}"
#define MAP(name, text)                                                                            \
    "{'name':'" name "','object':{'apiVersion':'v1','kind':'ConfigMap','metadata':{'name':'map'}," \
    "'data':{'text':'" text "'}}}"
#define ID(name)  "${" name ".status.attributes.id}"
#define OUT(name) "${" name ".status.outputs.out}"
#define IN        "${parameters.in}"
#define OLD_A     PART("a", "1")
#define NEW_A     PART("a", "2")
#define KEPT      PART("k", "1")

static const char *double_quoted(char *text)
{
    for (char *at = text; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return text;
}

static void set_json(struct tt_object *part, const char *path, char *text)
{
    yyjson_doc *doc = yyjson_read(double_quoted(text), strlen(text), 0);
    assert_true(tt_json_set(part->doc, part->root, path,
                            yyjson_val_mut_copy(part->doc, yyjson_doc_get_root(doc))));
    yyjson_doc_free(doc);
}

/* Marks a Part as ready and responds to its plan request. */
static void provide(struct tt_object *part)
{
    char text[TEXT_SIZE];
    yyjson_mut_val *annotations = tt_json_mut_get(part->root, "metadata.annotations");
    struct tt_str request = tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_PLAN_REQUEST));
    (void)snprintf(text, sizeof text,
                   "{'observedGeneration':%d,'attributes':{'id':'%.*s'},"
                   "'conditions':[{'type':'Ready','status':'True'}]}",
                   (int)tt_json_mut_get_i64(part->root, "metadata.generation", 0),
                   TT_STR_ARG(tt_json_mut_get_str(part->root, "metadata.uid")));
    set_json(part, "status", text);
    if (request.len > 0) {
        yyjson_doc *doc = yyjson_read(request.ptr, request.len, 0);
        (void)snprintf(text, sizeof text, "{'id':'%.*s','plan':{'action':'replace','why':'on'}}",
                       TT_STR_ARG(tt_json_get_str(yyjson_doc_get_root(doc), "id")));
        yyjson_doc_free(doc);
        assert_true(tt_json_remove(annotations, TT_STR(TT_PLAN_REQUEST)));
        assert_true(tt_json_put_str(part->doc, annotations, TT_STR(TT_PLAN_RESPONSE),
                                    tt_str_c(double_quoted(text))));
    }
}

static struct tt_object_ref part_ref(const char *name)
{
    return world_ref(TT_MANAGED_GROUP, "parts", "default", name);
}

/* Applies `resources` and returns the deleted Parts in order, such as "c ab". Parts in one word
 * were being deleted at the same time. */
static const char *apply(struct world *world, const char *resources)
{
    static const char *const names[] = {"a", "b", "c", "d", "k"};
    static char order[TEXT_SIZE];
    char spec[TEXT_SIZE];
    size_t size = 0;
    (void)snprintf(spec, sizeof spec, "{'spec':{'failurePolicy':'Keep','resources':[%s]}}",
                   resources);
    update_spec(world, double_quoted(spec));
    for (unsigned round = 0; round < ROUNDS; round++) {
        size_t first = size;
        for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
            if (text_at(world, part_ref(names[i]), "metadata.deletionTimestamp")[0] != '\0') {
                order[size++] = names[i][0];
            } else if (exists(world, part_ref(names[i]))) {
                world_edit(world, part_ref(names[i]), provide);
            }
        }
        for (size_t i = first; i < size; i++) {
            finish_deletion(world, part_ref((char[]){order[i], '\0'}));
        }
        if (size > first) {
            order[size++] = ' ';
        }
        world->now_ms += 5000;
        world_run(world);
    }
    assert_string_equal(not_ready_reason(world), "");
    order[size > 0 ? size - 1 : 0] = '\0';
    return order;
}

static void create(struct world *world, const char *resources)
{
    char json[] = DEFINITION;
    const struct tt_definition parts = {TT_STR("parts." TT_MANAGED_GROUP),
                                        tt_str_c(double_quoted(json)), 1};
    tt_registry_define(world->registry, &parts, 1, 1);
    world_create(world, "apiextensions.k8s.io/v1", "CustomResourceDefinition", "", json);
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" CONFIG "]}}");
    assert_string_equal(apply(world, resources), "");
}

static const char *deletions(void **state, const char *before, const char *after)
{
    create(*state, before);
    return apply(*state, after);
}

static void removed_dependent_in_a_module_is_deleted_first(void **state)
{
    const char *before = OLD_A "," MODULE("m", ID("a"), KEPT "," PART("b", IN), "");
    const char *after = NEW_A "," MODULE("m", "", KEPT, "");
    assert_string_equal(deletions(state, before, after), "b a");
}

static void removed_dependent_below_a_module_is_deleted_first(void **state)
{
    const char *before =
        MODULE("m", "",
               OLD_A "," MODULE("n", ID("a"), MODULE("o", IN, KEPT "," PART("b", IN), ""), ""), "");
    const char *after =
        MODULE("m", "", MODULE("n", "", MODULE("o", "", KEPT, ""), "") "," NEW_A, "");
    assert_string_equal(deletions(state, before, after), "b a");
}

static void removed_chain_through_sibling_modules_is_deleted_in_reverse(void **state)
{
    const char *before = MODULE("m", "", OLD_A, ID("a")) "," PART("b", OUT("m")) "," MODULE(
        "n", ID("b"), PART("c", IN), ID("c")) "," MODULE("o", OUT("n"), PART("d", IN), "");
    const char *after =
        MODULE("o", "", KEPT, "") "," MODULE("n", "", "", "") "," MODULE("m", "", NEW_A, "");
    assert_string_equal(deletions(state, before, after), "d c b a");
}

static void removed_dependent_of_a_forwarded_parameter_is_deleted_first(void **state)
{
    const char *before = OLD_A "," MODULE("m", ID("a"), KEPT, IN) "," PART("b", OUT("m"));
    const char *after = NEW_A "," MODULE("m", "", KEPT, "");
    assert_string_equal(deletions(state, before, after), "b a");
}

/* The ConfigMap is updated while the provider's plan is pending. */
static void dependency_through_an_updated_object_orders_the_deletions(void **state)
{
    const char *before =
        OLD_A "," MAP("x", ID("a")) "," MODULE("m", "${x.data.text}", KEPT "," PART("b", IN), "");
    const char *after = NEW_A "," MAP("x", "") "," MODULE("m", "", KEPT, "");
    assert_string_equal(deletions(state, before, after), "b a");
}

static void dependency_through_a_renamed_resource_orders_the_deletions(void **state)
{
    const char *before = OLD_A
        "," MAP("x", "${a.spec.replace}") "," MODULE("m", "${x.data.text}", PART("b", IN), "");
    const char *after = NEW_A
        "," MAP("y", "${a.spec.replace}") "," MODULE("m", "${y.data.text}-" ID("a"), KEPT, "");
    assert_string_equal(deletions(state, before, after), "b a");
}

static void replaced_dependent_is_deleted_before_its_removed_dependency(void **state)
{
    const char *before =
        OLD_A "," MODULE("m", ID("a"), KEPT "," PART("b", IN), ID("b")) "," PART("c", OUT("m"));
    const char *after = NEW_A "," MODULE("m", "", KEPT, "") "," PART("c", "1");
    assert_string_equal(deletions(state, before, after), "c b a");
}

static void reversed_reference_keeps_the_order_of_the_existing_objects(void **state)
{
    const char *before = OLD_A "," MODULE("m", ID("a"), KEPT "," PART("b", IN), ID("k"));
    const char *after = PART("a", OUT("m")) "," MODULE("m", "", KEPT, ID("k"));
    assert_string_equal(deletions(state, before, after), "b a");
}

static void independent_removed_resource_is_pruned_last(void **state)
{
    const char *before = OLD_A "," MODULE("m", ID("a"), PART("b", IN),
                                          "") "," MODULE("n", "", KEPT "," PART("c", "1"), "");
    const char *after = NEW_A "," MODULE("m", "", "", "") "," MODULE("n", "", KEPT, "");
    assert_string_equal(deletions(state, before, after), "b a c");
}

/* Runs one pass of the Stack with admission policies, which world_settle does not load. Returns the
 * Stack's message. */
static const char *reconcile_with_policies(struct world *world)
{
    struct tt_webhooks webhooks = {0};
    struct tt_reviews reviews = {0};
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
    assert_int_equal(tt_webhooks_refresh(&webhooks, pass->version, NULL), 0);
    tt_reviews_begin(&reviews, &webhooks);
    pass->reviews = &reviews;
    int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL);
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0)); /* the engine continues */
    world_commit(world, pass);
    tt_reviews_fini(&reviews);
    tt_webhooks_fini(&webhooks);
    return not_ready_reason(world);
}

static void denied_teardown_is_reported_during_its_backoff(void **state)
{
    struct world *world = *state;
    char policy[] = "{'metadata':{'name':'keep'},'spec':{'matchConstraints':{'resourceRules':[{"
                    "'apiGroups':['*'],'apiVersions':['*'],'resources':['parts'],"
                    "'operations':['DELETE'],'resourceNames':['b']}]},"
                    "'validations':[{'expression':'false'}]}}";
    char binding[] = "{'metadata':{'name':'keep'},'spec':{'policyName':'keep',"
                     "'validationActions':['Deny']}}";
    char spec[] = "{'spec':{'resources':[" NEW_A "," MODULE("m", "", KEPT, "") "]}}";
    create(world, OLD_A "," MODULE("m", ID("a"), KEPT "," PART("b", IN) "," PART("c", IN), ""));
    world_create(world, TT_REVIEW_GROUP "/v1", "ValidatingAdmissionPolicy", "",
                 double_quoted(policy));
    world_create(world, TT_REVIEW_GROUP "/v1", "ValidatingAdmissionPolicyBinding", "",
                 double_quoted(binding));
    update_spec(world, double_quoted(spec));
    world_edit(world, part_ref("a"), provide);
    (void)reconcile_with_policies(world); /* only records the deletions */
    for (unsigned i = 0; i < 4; i++) {
        const char *message = reconcile_with_policies(world);
        assert_non_null(strstr(message, "deleting Part b for a replacement: "));
        assert_non_null(strstr(message, "denied request"));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

static void invalid_stack_retries_until_its_kind_is_defined_again(void **state)
{
    struct world *world = *state;
    char json[] = DEFINITION;
    const struct tt_definition parts = {TT_STR("parts." TT_MANAGED_GROUP),
                                        tt_str_c(double_quoted(json)), 3};
    create(world, PART("a", "1"));
    tt_registry_define(world->registry, &parts, 0, 2);
    world->now_ms += 60000; /* consumes the resync of the ready Stack */
    world_run(world);
    assert_non_null(strstr(not_ready_reason(world), "unknown kind"));
    tt_registry_define(world->registry, &parts, 1, 3);
    world->now_ms += 60000;
    world_run(world);
    assert_string_equal(not_ready_reason(world), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(invalid_stack_retries_until_its_kind_is_defined_again,
                                        setup, teardown),
        TEST(removed_dependent_in_a_module_is_deleted_first),
        TEST(removed_dependent_below_a_module_is_deleted_first),
        TEST(removed_chain_through_sibling_modules_is_deleted_in_reverse),
        TEST(removed_dependent_of_a_forwarded_parameter_is_deleted_first),
        TEST(dependency_through_an_updated_object_orders_the_deletions),
        TEST(dependency_through_a_renamed_resource_orders_the_deletions),
        TEST(replaced_dependent_is_deleted_before_its_removed_dependency),
        TEST(reversed_reference_keeps_the_order_of_the_existing_objects),
        TEST(independent_removed_resource_is_pruned_last),
        TEST(denied_teardown_is_reported_during_its_backoff),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
