/* Tests inter-pod affinity and topology spread: pods are placed according to their terms, and
 * unschedulable pods get an Event with the reason. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "reconciler/containers/containers.h"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_scheduler_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Adds two nodes in each of the zones a and b, and one in zone c. */
static void add_nodes(struct world *world)
{
    add_labelled_node(world, "a0", "\"zone\":\"a\",\"host\":\"a0\"", "");
    add_labelled_node(world, "a1", "\"zone\":\"a\",\"host\":\"a1\"", "");
    add_labelled_node(world, "b0", "\"zone\":\"b\",\"host\":\"b0\"", "");
    add_labelled_node(world, "b1", "\"zone\":\"b\",\"host\":\"b1\"", "");
    add_labelled_node(world, "c0", "\"zone\":\"c\",\"host\":\"c0\"", "");
}

static void add_in(struct world *world, const char *ns, const char *name, const char *app,
                   const char *spec)
{
    char json[2048];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"app\":\"%s\"}},\"spec\":{%s"
                   "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                   name, app, spec);
    world_create(world, "v1", "Pod", ns, json);
}

static void add(struct world *world, const char *name, const char *app, const char *spec)
{
    add_in(world, "default", name, app, spec);
    world_settle(world);
}

#define APP(name)     "\"labelSelector\":{\"matchLabels\":{\"app\":\"" name "\"}}"
#define TERM(key, of) "{\"topologyKey\":\"" key "\"," of "}"
#define REQUIRED(kind, terms)                                                                      \
    "\"affinity\":{\"" kind "\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[" terms "]}}" \
    ","
#define PREFERRED(kind, term)                                                                      \
    "\"affinity\":{\"" kind "\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{"           \
    "\"weight\":1,\"podAffinityTerm\":" term "}]}},"
#define SPREAD(key, otherwise, more)                                                               \
    "\"topologySpreadConstraints\":[{\"maxSkew\":1,\"topologyKey\":\"" key                         \
    "\",\"whenUnsatisfiable\":\"" otherwise "\"," more APP("web") "}],"

static void anti_affinity_gives_each_pod_its_own_zone(void **state)
{
    struct world *world = *state;
    bool taken[256] = {false};
    add_nodes(world);
    for (const char *name = "012"; *name != '\0'; name++) {
        char pod[] = {'w', *name, '\0'};
        add(world, pod, "web", REQUIRED("podAntiAffinity", TERM("zone", APP("web"))));
        unsigned char zone = (unsigned char)node_of(world, pod)[0];
        assert_in_range(zone, 'a', 'c');
        assert_false(taken[zone]);
        taken[zone] = true;
    }
    add(world, "w3", "web", REQUIRED("podAntiAffinity", TERM("zone", APP("web"))));
    assert_string_equal(node_of(world, "w3"), "");
    assert_true(world_has_event(world, "0/5 nodes are available: 5 node(s) didn't match pod "
                                       "anti-affinity rules"));
    force_delete_pod(world, "w0");
    world_settle(world);
    assert_string_not_equal(node_of(world, "w3"), "");
}

static void anti_affinity_of_existing_pods_is_honored(void **state)
{
    struct world *world = *state;
    add_labelled_node(world, "a0", "\"zone\":\"a\"", "");
    add(world, "lonely", "db", REQUIRED("podAntiAffinity", TERM("zone", APP("web"))));
    add(world, "other", "api", "");
    add(world, "web", "web", "");
    assert_string_equal(node_of(world, "other"), "a0");
    assert_string_equal(node_of(world, "web"), "");
    assert_true(
        world_has_event(world, "1 node(s) didn't satisfy existing pods anti-affinity rules"));
    add_labelled_node(world, "b0", "\"zone\":\"b\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "web"), "b0");
}

static void pod_waits_for_its_affinity_target(void **state)
{
    struct world *world = *state;
    add_nodes(world);
    add(world, "web", "web", REQUIRED("podAffinity", TERM("host", APP("db"))));
    assert_string_equal(node_of(world, "web"), "");
    assert_true(world_has_event(world, "5 node(s) didn't match pod affinity rules"));
    add(world, "db", "db", "");
    assert_string_not_equal(node_of(world, "db"), "");
    char node[16];
    (void)snprintf(node, sizeof node, "%s", node_of(world, "db"));
    assert_string_equal(node_of(world, "web"), node);
}

/* The first pod has no existing match, but it is scheduled because it matches its own term. */
static void pods_with_self_affinity_share_a_zone(void **state)
{
    struct world *world = *state;
    char zone = '\0';
    add_nodes(world);
    for (const char *name = "0123"; *name != '\0'; name++) {
        char pod[] = {'w', *name, '\0'};
        add(world, pod, "web", REQUIRED("podAffinity", TERM("zone", APP("web"))));
        const char *node = node_of(world, pod);
        assert_string_not_equal(node, "");
        zone = zone != '\0' ? zone : node[0];
        assert_int_equal(node[0], zone);
    }
}

/* Counts the pods w0 to w9 in each of the zones a, b and c. */
static void count_zones(struct world *world, int ret_counts[3])
{
    for (const char *name = "0123456789"; *name != '\0'; name++) {
        const char pod[] = {'w', *name, '\0'};
        const char *node = node_of(world, pod);
        if (node[0] >= 'a' && node[0] <= 'c') {
            ret_counts[node[0] - 'a']++;
        }
    }
}

static void add_ten(struct world *world, const char *spec)
{
    for (const char *name = "0123456789"; *name != '\0'; name++) {
        const char pod[] = {'w', *name, '\0'};
        add_in(world, "default", pod, "web", spec);
    }
    world_settle(world);
}

static void pods_are_spread_over_zones(void **state)
{
    struct world *world = *state;
    int counts[3] = {0};
    add_nodes(world);
    add_node(world, "plain", "");
    add_ten(world, SPREAD("zone", "DoNotSchedule", ""));
    count_zones(world, counts);
    assert_int_equal(counts[0] + counts[1] + counts[2], 10); /* none on the node without a zone */
    assert_true(counts[0] >= 3 && counts[1] >= 3 && counts[2] >= 3);
}

/* Another namespace's node receives no pods, and its empty zone does not block the others. */
static void dedicated_node_serves_only_its_namespace(void **state)
{
    struct world *world = *state;
    int counts[3] = {0};
    add_nodes(world);
    add_labelled_node(world, "theirs", "\"zone\":\"x\",\"tutti.dev/dedicated-namespace\":\"shop\"",
                      "");
    add_ten(world, SPREAD("zone", "DoNotSchedule", ""));
    count_zones(world, counts);
    assert_int_equal(counts[0] + counts[1] + counts[2], 10);
    add_pod(world, "asks", "",
            "\"nodeSelector\":{\"zone\":\"x\"},\"tolerations\":[{\"operator\":\"Exists\"}],");
    world_settle(world);
    assert_string_equal(node_of(world, "asks"), "");
    add_labelled_node(world, "ours", "\"zone\":\"x\",\"tutti.dev/dedicated-namespace\":\"default\"",
                      "");
    world_settle(world);
    assert_string_equal(node_of(world, "asks"), "ours");
}

static void cordon(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "spec.unschedulable",
                            yyjson_mut_bool(object->doc, true)));
}

/* A zone that accepts no pods blocks the other zones, unless the constraint is ScheduleAnyway. */
static void skewed_pod_follows_when_unsatisfiable(void **state)
{
    struct world *world = *state;
    int counts[3] = {0};
    add_nodes(world);
    world_edit(world, world_ref("", "nodes", "", "c0"), cordon);
    add_ten(world, SPREAD("zone", "DoNotSchedule", ""));
    count_zones(world, counts);
    assert_true(counts[0] == 1 && counts[1] == 1 && counts[2] == 0);
    assert_true(world_has_event(world, "4 node(s) didn't match pod topology spread constraints"));
    add(world, "any", "web", SPREAD("zone", "ScheduleAnyway", ""));
    assert_string_not_equal(node_of(world, "any"), "");
}

static void missing_min_domains_count_as_empty(void **state)
{
    struct world *world = *state;
    int counts[3] = {0};
    add_nodes(world);
    add_ten(world, SPREAD("zone", "DoNotSchedule", "\"minDomains\":4,"));
    count_zones(world, counts);
    assert_true(counts[0] == 1 && counts[1] == 1 && counts[2] == 1);
    add_labelled_node(world, "d0", "\"zone\":\"d\"", "");
    world_settle(world);
    memset(counts, 0, sizeof counts);
    count_zones(world, counts);
    assert_true(counts[0] >= 2 && counts[1] >= 2 && counts[2] >= 2);
}

static void preferences_rank_feasible_nodes(void **state)
{
    struct world *world = *state;
    add_nodes(world);
    add(world, "db", "db", "\"nodeName\":\"b1\",");
    add(world, "near", "web", PREFERRED("podAffinity", TERM("host", APP("db"))));
    assert_string_equal(node_of(world, "near"), "b1");
    add(world, "far", "web", PREFERRED("podAntiAffinity", TERM("zone", APP("db"))));
    assert_true(node_of(world, "far")[0] != 'b' && node_of(world, "far")[0] != '\0');
    for (const char *name = "0123"; *name != '\0'; name++) { /* afterwards every host has one */
        const char pod[] = {'s', *name, '\0'};
        add(world, pod, "web", SPREAD("host", "ScheduleAnyway", ""));
    }
    add(world, "last", "db", REQUIRED("podAntiAffinity", TERM("host", APP("web"))));
    assert_string_equal(node_of(world, "last"), "");
}

static void preferred_nodes_are_chosen_until_full(void **state)
{
    struct world *world = *state;
    const char *spec = "\"affinity\":{\"nodeAffinity\":{"
                       "\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"weight\":1,"
                       "\"preference\":{\"matchExpressions\":[{\"key\":\"host\",\"operator\":"
                       "\"In\",\"values\":[\"b1\"]}]}}]}},";
    add_nodes(world);
    add_pod(world, "p0", "\"cpu\":\"400m\"", spec);
    add_pod(world, "p1", "\"cpu\":\"400m\"", spec);
    add_pod(world, "p2", "\"cpu\":\"400m\"", spec);
    world_settle(world);
    assert_string_equal(node_of(world, "p0"), "b1");
    assert_string_equal(node_of(world, "p1"), "b1");
    assert_true(node_of(world, "p2")[0] != '\0' && strcmp(node_of(world, "p2"), "b1") != 0);
}

static void allow_cross_namespace(struct world *world, const char *ns)
{
    world_create(world, "v1", "ResourceQuota", ns,
                 "{\"metadata\":{\"name\":\"affinity\"},\"spec\":{\"scopes\":["
                 "\"CrossNamespacePodAffinity\"]}}");
}

/* Returns the result of creating a pod in "default", without storing it. */
static int try_pod(struct world *world, int label_count, const char *spec)
{
    TT_AUTO_BUF struct tt_buf json;
    yyjson_mut_doc *doc;
    struct tt_pass *pass = world_pass(world);
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"try\",\"labels\":{");
    for (int i = 0; i < label_count; i++) {
        tt_buf_printf(&json, "%s\"k%d\":\"\"", i > 0 ? "," : "", i);
    }
    tt_buf_printf(&json, "}},\"spec\":{%s\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                  spec);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_buf_view(&json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        0);
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Pod")),
                           TT_STR("default"), doc, &err);
    tt_pass_free(pass);
    return r;
}

static void terms_for_other_namespaces_require_a_quota(void **state)
{
    static const char *const specs[] = {
        REQUIRED("podAntiAffinity", TERM("zone", "\"namespaceSelector\":{}," APP("db"))),
        REQUIRED("podAntiAffinity", TERM("zone", "\"namespaces\":[\"shop\"]," APP("db"))),
        PREFERRED("podAffinity", TERM("zone", "\"namespaces\":[\"default\",\"shop\"]," APP("db")))};
    struct world *world = *state;
    world_create(world, "v1", "ResourceQuota", "default", "{\"metadata\":{\"name\":\"all\"}}");
    assert_int_equal(try_pod(world, 1,
                             REQUIRED("podAntiAffinity",
                                      TERM("zone", "\"namespaces\":[\"default\"]," APP("db")))),
                     0);
    for (size_t i = 0; i < sizeof specs / sizeof specs[0]; i++) {
        assert_int_equal(try_pod(world, 1, specs[i]), TT_EFORBIDDEN);
    }
    allow_cross_namespace(world, "default");
    assert_int_equal(try_pod(world, 1, specs[0]), 0);
}

static void the_labels_of_a_pod_are_limited(void **state)
{
    struct world *world = *state;
    add(world, "first", "web", "");
    assert_int_equal(try_pod(world, 256, ""), 0);
    assert_int_equal(try_pod(world, 257, ""), TT_EINVALID);
}

static void terms_reach_the_namespaces_that_they_name(void **state)
{
    struct world *world = *state;
    allow_cross_namespace(world, "default");
    add_nodes(world);
    add_in(world, "shop", "db", "db", "\"nodeName\":\"a1\",");
    add(world, "own", "web", REQUIRED("podAffinity", TERM("host", APP("db"))));
    assert_string_equal(node_of(world, "own"), "");
    add(world, "named", "web",
        REQUIRED("podAffinity", TERM("host", "\"namespaces\":[\"shop\"]," APP("db"))));
    assert_string_equal(node_of(world, "named"), "a1");
    add(world, "any", "web",
        REQUIRED("podAffinity", TERM("host", "\"namespaceSelector\":{}," APP("db"))));
    assert_string_equal(node_of(world, "any"), "a1");
}

static void rename_app(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.labels.app", TT_STR("db")));
}

static void relabelling_a_running_pod_takes_effect(void **state)
{
    struct world *world = *state;
    add_nodes(world);
    add(world, "other", "api", "\"nodeName\":\"b0\",");
    add(world, "web", "web", REQUIRED("podAffinity", TERM("host", APP("db"))));
    assert_string_equal(node_of(world, "web"), "");
    world_edit(world, world_ref("", "pods", "default", "other"), rename_app);
    world_settle(world);
    assert_string_equal(node_of(world, "web"), "b0");
}

static void leave_team(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.labels.team", TT_STR("y")));
}

static void deselected_namespace_unblocks_its_pods(void **state)
{
    struct world *world = *state;
    add_labelled_node(world, "a0", "\"zone\":\"a\"", "");
    world_create(world, "v1", "Namespace", "",
                 "{\"metadata\":{\"name\":\"default\",\"labels\":{\"team\":\"x\"}}}");
    allow_cross_namespace(world, "shop");
    add_in(world, "shop", "lonely", "db",
           REQUIRED("podAntiAffinity",
                    TERM("zone",
                         "\"namespaceSelector\":{\"matchLabels\":{\"team\":\"x\"}}," APP("web"))));
    world_settle(world);
    add(world, "web", "web", "");
    assert_string_equal(node_of(world, "web"), "");
    world_edit(world, world_ref("", "namespaces", "", "default"), leave_team);
    world_settle(world);
    assert_string_equal(node_of(world, "web"), "a0");
}

/* All pods are scheduled in one pass, so the result for the first pod must not be reused for the
 * last. */
static void anti_affinity_applies_within_one_pass(void **state)
{
    struct world *world = *state;
    add_labelled_node(world, "a0", "\"zone\":\"a\"", "");
    add_labelled_node(world, "b0", "\"zone\":\"b\"", "");
    add_in(world, "default", "w0", "web", SPREAD("zone", "ScheduleAnyway", ""));
    add_in(world, "default", "lonely", "db", REQUIRED("podAntiAffinity", TERM("zone", APP("web"))));
    add_in(world, "default", "w1", "web", SPREAD("zone", "ScheduleAnyway", ""));
    world_settle(world);
    char node[16];
    (void)snprintf(node, sizeof node, "%s", node_of(world, "w0"));
    assert_string_not_equal(node, "");
    assert_string_not_equal(node_of(world, "lonely"), "");
    assert_string_not_equal(node_of(world, "lonely"), node);
    assert_string_equal(node_of(world, "w1"), node);
}

/* Creates a bound pod with the maximum number of spread constraints, all of them unique. */
static void add_greedy(struct world *world, int number, const char *when)
{
    enum { TERMS = 64 };
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 64 << 10);
    tt_buf_printf(&json,
                  "{\"metadata\":{\"name\":\"greedy%d\"},\"spec\":{\"nodeName\":\"a0\","
                  "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],"
                  "\"topologySpreadConstraints\":[",
                  number);
    for (int i = 0; i < TERMS; i++) {
        tt_buf_printf(&json,
                      "%s{\"maxSkew\":1,\"topologyKey\":\"k%d\",\"whenUnsatisfiable\":"
                      "\"%s\",\"labelSelector\":{\"matchLabels\":{\"n\":\"%d-%d\"}}}",
                      i > 0 ? "," : "", i, when, number, i);
    }
    tt_buf_c(&json, "]}}");
    tt_buf_char(&json, '\0');
    world_create(world, "v1", "Pod", "default", tt_buf_view(&json).ptr);
}

enum { GREEDY = 64 }; /* uses up a namespace's selector counts */

static void preferred_terms_do_not_starve_required_terms(void **state)
{
    struct world *world = *state;
    add_labelled_node(world, "a0", "\"zone\":\"a\"", "");
    for (int i = 0; i < GREEDY; i++) {
        add_greedy(world, i, "ScheduleAnyway");
    }
    world_settle(world);
    add(world, "web", "web", REQUIRED("podAntiAffinity", TERM("zone", APP("web"))));
    assert_string_equal(node_of(world, "web"), "a0");
}

static void a_pod_whose_terms_cannot_be_counted_waits(void **state)
{
    struct world *world = *state;
    const char *spec = REQUIRED("podAntiAffinity", TERM("zone", APP("web")));
    add_labelled_node(world, "a0", "\"zone\":\"a\"", "");
    add(world, "other", "web", "");
    for (int i = 0; i < GREEDY; i++) {
        add_greedy(world, i, "DoNotSchedule");
    }
    world_settle(world);
    add(world, "web", "web", spec);
    add(world, "soft", "web", SPREAD("zone", "ScheduleAnyway", ""));
    assert_string_equal(node_of(world, "web"), "");
    assert_string_equal(node_of(world, "soft"), "a0");
    assert_true(world_has_event(world, "0/1 nodes are available: too many different pod affinity"));
    force_delete_pod(world, "greedy0");
    world_settle(world);
    assert_string_equal(node_of(world, "web"), "");
    assert_true(world_has_event(world, "1 node(s) didn't match pod anti-affinity rules"));
    add_labelled_node(world, "b0", "\"zone\":\"b\"", "");
    world_settle(world);
    assert_string_equal(node_of(world, "web"), "b0");
    add(world, "late", "web", "");
    assert_string_equal(node_of(world, "late"), "a0");
}

static void a_pod_with_oversized_terms_waits(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    add_nodes(world);
    tt_buf_c(
        &json,
        "{\"metadata\":{\"name\":\"big\",\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{"
        "\"name\":\"c\",\"image\":\"i\"}],"
        "\"topologySpreadConstraints\":[{\"maxSkew\":1,\"topologyKey\":\"zone\","
        "\"whenUnsatisfiable\":\"DoNotSchedule\",\"labelSelector\":{},\"matchLabelKeys\":[\"a\"");
    for (int i = 0; i < 1000; i++) {
        tt_buf_c(&json, ",\"a\"");
    }
    tt_buf_c(&json, "]}]}}");
    world_create(world, "v1", "Pod", "default", json.ptr);
    world_settle(world);
    assert_string_equal(node_of(world, "big"), "");
    assert_true(world_has_event(world, "too many different pod affinity"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(anti_affinity_gives_each_pod_its_own_zone, setup, teardown),
        cmocka_unit_test_setup_teardown(anti_affinity_of_existing_pods_is_honored, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_waits_for_its_affinity_target, setup, teardown),
        cmocka_unit_test_setup_teardown(pods_with_self_affinity_share_a_zone, setup, teardown),
        cmocka_unit_test_setup_teardown(a_pod_with_oversized_terms_waits, setup, teardown),
        cmocka_unit_test_setup_teardown(terms_for_other_namespaces_require_a_quota, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_labels_of_a_pod_are_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(pods_are_spread_over_zones, setup, teardown),
        cmocka_unit_test_setup_teardown(dedicated_node_serves_only_its_namespace, setup, teardown),
        cmocka_unit_test_setup_teardown(skewed_pod_follows_when_unsatisfiable, setup, teardown),
        cmocka_unit_test_setup_teardown(missing_min_domains_count_as_empty, setup, teardown),
        cmocka_unit_test_setup_teardown(preferences_rank_feasible_nodes, setup, teardown),
        cmocka_unit_test_setup_teardown(preferred_nodes_are_chosen_until_full, setup, teardown),
        cmocka_unit_test_setup_teardown(terms_reach_the_namespaces_that_they_name, setup, teardown),
        cmocka_unit_test_setup_teardown(relabelling_a_running_pod_takes_effect, setup, teardown),
        cmocka_unit_test_setup_teardown(deselected_namespace_unblocks_its_pods, setup, teardown),
        cmocka_unit_test_setup_teardown(anti_affinity_applies_within_one_pass, setup, teardown),
        cmocka_unit_test_setup_teardown(preferred_terms_do_not_starve_required_terms, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_pod_whose_terms_cannot_be_counted_waits, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
