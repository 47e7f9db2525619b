#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/chain.h"
#include "api/admission/delivered/delivered.h"
#include "api/admission/deputy.h"
#include "api/admission/object.h"
#include "api/admission/plugin.h"
#include "api/admission/seal.h"
#include "tests/support/store_fixture.h"

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    struct tt_subject subject;
    struct tt_admission admission;
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    store_fixture_init(&b->fixture);
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//live",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"live\"}}");
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//dying",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"dying\","
                            "\"deletionTimestamp\":\"2026-01-01T00:00:00Z\"}}");
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//noted",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"noted\","
                            "\"annotations\":{\"deletionTimestamp\":\"never\"}}}");
    (void)store_fixture_put(&b->fixture, "o/core/pods/live/mine",
                            "{\"kind\":\"Pod\",\"metadata\":{\"name\":\"mine\"},\"spec\":{"
                            "\"nodeName\":\"n1\"}}");
    (void)store_fixture_put(&b->fixture, "o/infra.tutti.dev/terraformstates/busy/web",
                            "{\"kind\":\"TerraformState\",\"metadata\":{\"name\":\"web\"},"
                            "\"status\":{\"resources\":3}}");
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//safe",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"safe\",\"labels\":{"
                            "\"pod-security.kubernetes.io/enforce\":\"baseline\","
                            "\"pod-security.kubernetes.io/warn\":\"restricted\"}}}");
    (void)store_fixture_put(&b->fixture, "o/infra.tutti.dev/terraformstates/live/idle",
                            "{\"kind\":\"TerraformState\",\"metadata\":{\"name\":\"idle\"}}");
    assert_int_equal(tt_registry_new(&b->registry, NULL), TT_OK);
    b->kinds = tt_registry_get(b->registry);
    b->arena = tt_arena_new(1 << 16, 1 << 24);
    b->subject = (struct tt_subject){.kind = TT_SUBJECT_USER};
    b->admission = (struct tt_admission){.version = tt_store_version(b->fixture.store),
                                         .arena = b->arena,
                                         .subject = &b->subject,
                                         .now_ms = 1000000};
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_version_unref(b->admission.version);
    tt_arena_free(b->arena);
    tt_kinds_unref(b->kinds);
    tt_registry_free(b->registry);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

static struct tt_object object(struct bench *b, const char *plural, const char *json)
{
    struct tt_object result;
    const struct tt_kind *kind =
        tt_kinds_resource(b->kinds, TT_STR(""), TT_STR("v1"), tt_str_c(plural));
    assert_int_equal(tt_object_stored(kind, b->arena, tt_str_c(json), 0, &result, NULL), TT_OK);
    return result;
}

static void a_live_namespace_becomes_a_compare(void **state)
{
    struct bench *b = *state;
    struct tt_object cm = object(b, "configmaps", "{\"metadata\":{\"name\":\"x\"}}");
    assert_int_equal(tt_admit_namespace(&b->admission, &cm, TT_STR("live"), NULL), TT_OK);
    assert_int_equal(b->admission.compare_count, 1);
    assert_true(tt_str_eq_c(b->admission.compares[0].key, "o/core/namespaces//live"));
    assert_int_equal(b->admission.compares[0].mod_revision, 1);
}

static void only_deletion_timestamp_marks_namespace_terminating(void **state)
{
    struct bench *b = *state;
    struct tt_object cm = object(b, "configmaps", "{\"metadata\":{\"name\":\"x\"}}");
    assert_int_equal(tt_admit_namespace(&b->admission, &cm, TT_STR("noted"), NULL), TT_OK);
}

static void missing_and_terminating_namespaces_reject_objects(void **state)
{
    struct bench *b = *state;
    struct tt_object cm = object(b, "configmaps", "{\"metadata\":{\"name\":\"x\"}}");
    assert_int_equal(tt_admit_namespace(&b->admission, &cm, TT_STR("none"), NULL), TT_ENOTFOUND);
    assert_int_equal(tt_admit_namespace(&b->admission, &cm, TT_STR("dying"), NULL), TT_EFORBIDDEN);
    assert_int_equal(b->admission.compare_count, 0);
}

/* Exceeding the limit on compares fails that write and does not abort the server. */
static void compares_per_write_are_limited(void **state)
{
    struct bench *b = *state;
    char keys[TT_ADMISSION_COMPARES_MAX + 1][16];
    for (size_t i = 0; i <= TT_ADMISSION_COMPARES_MAX; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "row%zu", i);
        int expected = i < TT_ADMISSION_COMPARES_MAX ? TT_OK : TT_ETOOLARGE;
        assert_int_equal(tt_admission_compare(&b->admission, tt_str_c(keys[i]), 1, NULL), expected);
    }
    assert_int_equal(tt_admission_compare(&b->admission, tt_str_c(keys[0]), 1, NULL), TT_OK);
    assert_int_equal(tt_admission_compare(&b->admission, tt_str_c(keys[0]), 2, NULL), TT_ECONFLICT);
    assert_int_equal(b->admission.compare_count, TT_ADMISSION_COMPARES_MAX);
}

static void deletion_protects_a_claim_stored_without_its_finalizer(void **state)
{
    struct bench *b = *state;
    const struct tt_delete_options options = {0};
    struct tt_object claim = object(b, "persistentvolumeclaims",
                                    "{\"metadata\":{\"name\":\"c\",\"namespace\":\"live\"}}");
    assert_int_equal(admission_chain_delete(&b->admission, &claim, &options, NULL), TT_OK);
    assert_true(tt_object_has_finalizer(&claim, TT_STR("kubernetes.io/pvc-protection")));
}

static void grant_restricts_object_name(void **state)
{
    struct bench *b = *state;
    struct tt_object node = object(b, "nodes", "{\"metadata\":{\"name\":\"n2\"}}");
    b->admission.grant.only_name = TT_STR("n1");
    assert_int_equal(tt_admit_grant(&b->admission, &node, NULL), TT_EFORBIDDEN);
    b->admission.grant.only_name = TT_STR("n2");
    assert_int_equal(tt_admit_grant(&b->admission, &node, NULL), TT_OK);
}

#define POD(ns, name) "{\"kind\":\"Pod\",\"namespace\":" ns ",\"name\":\"" name "\"}"
#define EVENT(bond)                                                                                \
    "{\"metadata\":{\"name\":\"e\",\"namespace\":\"live\"" bond                                    \
    "},\"involvedObject\":" POD("\"live\"", "mine") "}"

static void agent_events_cover_only_own_node_and_pods(void **state)
{
    struct bench *b = *state;
    static const struct {
        const char *ns;
        const char *about;
        const char *rejection; /* expected error text; NULL if allowed */
    } cases[] = {
        {"default", "{\"kind\":\"Node\",\"name\":\"n1\"}", NULL},
        {"live", "{\"kind\":\"Node\",\"name\":\"n1\"}", "in the namespace \"default\""},
        {"default", "{\"kind\":\"Node\",\"name\":\"n2\"}", "itself and its pods"},
        {"live", POD("\"live\"", "mine"), NULL},
        {"live", POD("\"live\"", "other"), "itself and its pods"},
        {"noted", POD("\"live\"", "mine"), "in the pod's namespace"},
        {"live", POD("\"\"", "mine"), "itself and its pods"},
        {"live", "{\"kind\":\"Secret\",\"namespace\":\"live\",\"name\":\"mine\"}",
         "itself and its pods"},
    };
    b->admission.grant.event_node = TT_STR("n1");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = tt_arena_printf(
            b->arena, "{\"metadata\":{\"name\":\"e\",\"namespace\":\"%s\"},\"involvedObject\":%s}",
            cases[i].ns, cases[i].about);
        assert_non_null(json);
        struct tt_object event = object(b, "events", json);
        struct tt_err err;
        tt_err_init(&err);
        assert_int_equal(tt_admit_grant(&b->admission, &event, &err),
                         cases[i].rejection ? TT_EFORBIDDEN : TT_OK);
        assert_true(!cases[i].rejection || strstr(tt_err_cause(&err), cases[i].rejection));
    }
}

static int report(struct bench *b, const char *name, const char *message)
{
    char *json = tt_arena_printf(b->arena,
                                 "{\"metadata\":{\"name\":\"%s\",\"namespace\":\"default\"},"
                                 "\"involvedObject\":{\"kind\":\"Node\",\"name\":\"n1\"},"
                                 "\"message\":\"%s\"}",
                                 name, message);
    assert_non_null(json);
    struct tt_object event = object(b, "events", json);
    b->admission.compare_count = 0;
    int r = tt_admit_grant(&b->admission, &event, NULL);
    return r ? r : tt_admit_own_event_create(&b->admission, &event, NULL);
}

static void agent_event_size_and_count_are_limited(void **state)
{
    struct bench *b = *state;
    char *long_message = tt_arena_alloc(b->arena, 10001);
    assert_non_null(long_message);
    memset(long_message, 'x', 10000);
    long_message[10000] = '\0';
    b->admission.grant.event_node = TT_STR("n1");
    assert_int_equal(report(b, "n1.1", "short"), TT_OK);
    /* Serializes the node's reports. */
    assert_true(tt_str_eq_c(b->admission.extra_ops[0].key, "t/reporters/n1"));
    assert_int_equal(b->admission.compare_count, 1);
    assert_int_equal(report(b, "n1.1", long_message), TT_EFORBIDDEN);
    assert_int_equal(report(b, "n10", "hidden from the count"), TT_EFORBIDDEN);
    for (int i = 0; i < 128; i++) {
        char key[64];
        (void)snprintf(key, sizeof key, "o/core/events/default/n1.%d", i);
        (void)store_fixture_put(&b->fixture, key, "{\"metadata\":{\"name\":\"x\"}}");
    }
    struct tt_version *before = b->admission.version;
    b->admission.version = tt_store_version(b->fixture.store);
    assert_int_equal(report(b, "n1.new", "short"), TT_EFORBIDDEN);
    tt_version_unref(b->admission.version);
    b->admission.version = before;
    assert_int_equal(report(b, "n1.new", "short"), TT_OK);
}

/* Finalizers and owner references are rejected on create and on update. */
static void agent_events_cannot_have_finalizers_or_owners(void **state)
{
    struct bench *b = *state;
    static const struct {
        const char *extra_metadata;
        const char *rejection; /* expected error text; NULL if allowed */
    } cases[] = {
        {"", NULL},
        {",\"finalizers\":[],\"ownerReferences\":[]", NULL},
        {",\"finalizers\":[\"example.com/hold\"]", "modify finalizers"},
        {",\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"name\":\"mine\","
         "\"uid\":\"u\"}]",
         "modify owner references"},
    };
    struct tt_object plain = object(b, "events", EVENT(""));
    b->subject.kind = TT_SUBJECT_AGENT;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = tt_arena_printf(b->arena, EVENT("%s"), cases[i].extra_metadata);
        assert_non_null(json);
        struct tt_object event = object(b, "events", json);
        struct tt_err err;
        b->admission.grant.event_node = TT_STR("n1");
        tt_err_init(&err);
        assert_int_equal(tt_admit_grant(&b->admission, &event, &err),
                         cases[i].rejection ? TT_EFORBIDDEN : TT_OK);
        assert_true(!cases[i].rejection || strstr(tt_err_cause(&err), cases[i].rejection));
        assert_int_equal(tt_admit_update(&b->admission, &plain, &event, NULL),
                         cases[i].rejection ? TT_EFORBIDDEN : TT_OK);
        b->admission.grant.event_node = TT_STR_NONE; /* not an agent's request */
        assert_int_equal(tt_admit_grant(&b->admission, &event, NULL), TT_OK);
        assert_int_equal(tt_admit_update(&b->admission, &plain, &event, NULL), TT_OK);
    }
}

#define NODE(labels, spec)                                                                         \
    "{\"metadata\":{\"name\":\"n1\",\"labels\":{" labels "}},\"spec\":{" spec "}}"

static int create(struct bench *b, struct tt_object *created, const char *ns)
{
    const struct tt_object_create params = {.ns = tt_str_c(ns),
                                            .now_ms = 1000000,
                                            .uid = "2ed8f97a-77f8-4c2f-9a72-c4ee5bcf6b2c",
                                            .name_suffix = "bcdfg"};
    struct tt_issues causes;
    tt_issues_init(&causes, b->arena);
    b->admission.causes = &causes;
    b->admission.compare_count = 0;
    return tt_admit_create(&b->admission, created, &params, NULL);
}

static void kind_defaults_apply_to_internal_creates(void **state)
{
    struct bench *b = *state;
    struct tt_object ns = object(b, "namespaces", "{\"metadata\":{\"name\":\"new\"}}");
    b->admission.subject = NULL; /* the control plane itself */
    assert_int_equal(create(b, &ns, ""), TT_OK);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(ns.root, "status.phase"), "Active"));
    assert_int_equal(yyjson_mut_arr_size(tt_json_mut_get(ns.root, "spec.finalizers")), 1);
    struct tt_object pod = object(b, "pods",
                                  "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":"
                                  "[{\"name\":\"c\",\"image\":\"i\"}]}}");
    assert_int_equal(create(b, &pod, "live"), TT_OK);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(pod.root, "spec.serviceAccountName"), "default"));
    assert_int_equal(b->admission.compare_count, 1); /* compare on its Namespace */
}

static void namespace_rejection_reports_its_cause(void **state)
{
    struct bench *b = *state;
    struct tt_object cm = object(b, "configmaps", "{\"metadata\":{\"name\":\"x\"}}");
    assert_int_equal(create(b, &cm, "none"), TT_ENOTFOUND);
    assert_true(tt_str_eq_c(b->admission.missing_ns, "none"));
    cm = object(b, "configmaps", "{\"metadata\":{\"name\":\"x\"}}");
    assert_int_equal(create(b, &cm, "dying"), TT_EFORBIDDEN);
    assert_true(b->admission.ns_is_terminating && b->admission.missing_ns.len == 0);
    assert_int_equal(b->admission.causes->items[0].kind, TT_ISSUE_TERMINATING);
}

static void agent_cannot_register_restricted_labels(void **state)
{
    struct bench *b = *state;
    static const struct {
        const char *labels;
        int expected;
    } cases[] = {
        {"\"kubernetes.io/hostname\":\"n1\",\"rack\":\"7\"", TT_OK},
        {"\"example.com/team\":\"a\",\"notkubernetes.io/x\":\"a\"", TT_OK},
        {"\"kubelet.kubernetes.io/x\":\"a\",\"topology.kubernetes.io/zone\":\"a\"", TT_OK},
        {"\"node-restriction.kubernetes.io/fips\":\"a\"", TT_EFORBIDDEN},
        {"\"x.node-restriction.kubernetes.io/fips\":\"a\"", TT_EFORBIDDEN},
        {"\"node-role.kubernetes.io/control-plane\":\"\"", TT_EFORBIDDEN},
        {"\"kubernetes.io/other\":\"a\"", TT_EFORBIDDEN},
        {"\"a.k8s.io/other\":\"a\"", TT_EFORBIDDEN},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = tt_arena_printf(b->arena,
                                     "{\"metadata\":{\"name\":\"n1\",\"labels\":{%s}},"
                                     "\"spec\":{\"taints\":[{\"key\":\"a\",\"effect\":"
                                     "\"NoSchedule\"}]}}",
                                     cases[i].labels);
        struct tt_object node = object(b, "nodes", json);
        b->subject.kind = TT_SUBJECT_AGENT;
        b->admission.grant.only_name = TT_STR("n1");
        assert_int_equal(create(b, &node, ""), cases[i].expected);
        /* Labels that an operator adds later do not block the agent's status reports. */
        assert_int_equal(tt_admit_grant(&b->admission, &node, NULL), TT_OK);
        b->subject.kind = TT_SUBJECT_USER;
        assert_int_equal(create(b, &node, ""), TT_OK);
    }
}

static void agent_node_updates_are_restricted(void **state)
{
    struct bench *b = *state;
    static const struct {
        const char *json;
        const char *rejection; /* expected error text; NULL if allowed */
    } cases[] = {
        {NODE("\"a\":\"1\"", "\"taints\":[{\"key\":\"a\"}]"), NULL},
        {"{\"metadata\":{\"name\":\"n1\",\"labels\":{\"a\":\"1\"},\"finalizers\":[],"
         "\"annotations\":{\"x\":\"y\"}},\"spec\":{\"taints\":[{\"key\":\"a\"}]}}",
         NULL},
        {NODE("\"a\":\"2\"", "\"taints\":[{\"key\":\"a\"}]"), "modify labels"},
        {NODE("", "\"taints\":[{\"key\":\"a\"}]"), "modify labels"},
        {NODE("\"a\":\"1\"", ""), "modify taints"},
        {NODE("\"a\":\"1\"", "\"taints\":[{\"key\":\"b\"}]"), "modify taints"},
        {NODE("\"a\":\"1\"", "\"taints\":[{\"key\":\"a\"}],\"unschedulable\":true"),
         "modify its spec"},
        {"{\"metadata\":{\"name\":\"n1\",\"labels\":{\"a\":\"1\"},\"finalizers\":[\"x/y\"]},"
         "\"spec\":{\"taints\":[{\"key\":\"a\"}]}}",
         "modify finalizers"},
    };
    struct tt_object old = object(b, "nodes", cases[0].json);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_object node = object(b, "nodes", cases[i].json);
        struct tt_err err;
        tt_err_init(&err);
        b->subject.kind = TT_SUBJECT_AGENT;
        assert_int_equal(tt_admit_update(&b->admission, &node, &old, &err),
                         cases[i].rejection ? TT_EFORBIDDEN : TT_OK);
        assert_true(!cases[i].rejection || strstr(tt_err_cause(&err), cases[i].rejection));
        b->subject.kind = TT_SUBJECT_USER;
        assert_int_equal(tt_admit_update(&b->admission, &node, &old, NULL), TT_OK);
    }
}

static void site_status_size_is_limited(void **state)
{
    struct bench *b = *state;
    static const int sizes[] = {1000, 20000};
    static const int codes[] = {TT_OK, TT_ETOOLARGE};
    b->subject.kind = TT_SUBJECT_SITE;
    for (size_t i = 0; i < 2; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"x\"},\"status\":{\"phase\":\"%0*d\"}}", sizes[i], 0);
        struct tt_object reported = object(b, "nodes", json);
        assert_int_equal(tt_admit_status(&b->admission, &reported, &reported, NULL), codes[i]);
    }
    b->subject.kind = TT_SUBJECT_USER;
}

static int read_options(struct bench *b, const char *json, struct tt_delete_options *ret)
{
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(
        tt_json_parse(b->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    return tt_delete_options_read(yyjson_mut_doc_get_root(doc), ret, NULL);
}

static void delete_options_are_parsed_and_validated(void **state)
{
    struct bench *b = *state;
    struct tt_delete_options options;
    assert_int_equal(read_options(b,
                                  "{\"propagationPolicy\":\"Foreground\",\"gracePeriodSeconds\":5,"
                                  "\"dryRun\":[\"All\"],\"preconditions\":{\"uid\":\"u\","
                                  "\"resourceVersion\":\"7\"}}",
                                  &options),
                     TT_OK);
    assert_int_equal(options.propagation, TT_PROPAGATE_FOREGROUND);
    assert_true(options.dry_run && options.has_grace);
    assert_int_equal(options.grace_s, 5);
    assert_true(options.has_revision && options.revision == 7);
    assert_true(tt_str_eq_c(options.uid, "u"));
    assert_int_equal(read_options(b, "{\"propagationPolicy\":\"Up\"}", &options), TT_EINVALID);
    assert_int_equal(read_options(b, "{\"dryRun\":[\"Some\"]}", &options), TT_EBADREQUEST);
    assert_int_equal(read_options(b, "{\"preconditions\":{\"resourceVersion\":\"x\"}}", &options),
                     TT_EBADREQUEST);
}

static void preconditions_and_protection_come_first(void **state)
{
    struct bench *b = *state;
    struct tt_object cm = object(b, "configmaps", "{\"metadata\":{\"name\":\"x\",\"uid\":\"u1\"}}");
    struct tt_object ns = object(b, "namespaces", "{\"metadata\":{\"name\":\"default\"}}");
    struct tt_delete_options options = {.uid = TT_STR("u2")};
    enum tt_deletion outcome = TT_DELETION_UNCHANGED;
    assert_int_equal(tt_admit_delete(&b->admission, &cm, 9, &options, &outcome, NULL),
                     TT_ECONFLICT);
    options = (struct tt_delete_options){.has_revision = true, .revision = 8};
    assert_int_equal(tt_admit_delete(&b->admission, &cm, 9, &options, &outcome, NULL),
                     TT_ECONFLICT);
    options = (struct tt_delete_options){.uid = TT_STR("u1")};
    assert_int_equal(tt_admit_delete(&b->admission, &cm, 9, &options, &outcome, NULL), TT_OK);
    assert_int_equal(outcome, TT_DELETION_REMOVE);
    options = (struct tt_delete_options){0};
    assert_int_equal(tt_admit_delete(&b->admission, &ns, 9, &options, &outcome, NULL),
                     TT_EFORBIDDEN);
}

/* Deleting the state would leave Terraform's resources running, with no way to destroy them. */
static void terraform_state_blocks_namespace_deletion(void **state)
{
    struct bench *b = *state;
    struct tt_object busy = object(b, "namespaces", "{\"metadata\":{\"name\":\"busy\"}}");
    struct tt_object live = object(b, "namespaces", "{\"metadata\":{\"name\":\"live\"}}");
    struct tt_delete_options options = {0};
    enum tt_deletion outcome = TT_DELETION_UNCHANGED;
    assert_int_equal(tt_admit_delete(&b->admission, &busy, 9, &options, &outcome, NULL),
                     TT_ECONFLICT);
    assert_int_equal(tt_admit_delete(&b->admission, &live, 9, &options, &outcome, NULL), TT_OK);
    /* The state must stay empty until the commit. */
    assert_int_equal(b->admission.compare_count, 1);
    assert_true(
        tt_str_eq_c(b->admission.compares[0].key, "o/infra.tutti.dev/terraformstates/live/idle"));
}

/* Workflows cannot write kinds that clients cannot create, regardless of their author. */
static void workflow_cannot_write_terraform_state(void **state)
{
    static const char *const task_resources[] = {"object:apply", "object:delete"};
    struct bench *b = *state;
    const struct tt_kind *kind =
        tt_kinds_kind(b->kinds, TT_STR("workflow.tutti.dev/v1"), TT_STR("StateMachine"));
    b->admission.kinds = b->kinds;
    for (size_t i = 0; i < sizeof task_resources / sizeof task_resources[0]; i++) {
        struct tt_object state_machine;
        struct tt_err err;
        tt_err_init(&err);
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"m\",\"namespace\":\"live\"},\"spec\":{\"definition\":"
            "\"{\\\"Resource\\\":\\\"%s\\\",\\\"Parameters\\\":{\\\"apiVersion\\\":"
            "\\\"infra.tutti.dev/v1\\\",\\\"kind\\\":\\\"TerraformState\\\"}}\"}}",
            task_resources[i]);
        assert_int_equal(tt_object_stored(kind, b->arena, tt_str_c(json), 0, &state_machine, NULL),
                         TT_OK);
        assert_int_equal(
            admission_state_machine_plugin.on_create(&b->admission, &state_machine, &err),
            TT_EFORBIDDEN);
        assert_non_null(
            strstr(tt_err_cause(&err), "is not allowed: workflows cannot manage this kind"));
    }
}

static void baseline_hooks_reach_only_pods_of_their_namespace(void **state)
{
    static const char *const pods[][3] = {
        {"safe/own", "", "Running\",\"podIP\":\"10.0.0.11"},
        {"live/other", "", "Running\",\"podIP\":\"10.0.0.2"},
        {"safe/done", "", "Failed\",\"podIP\":\"10.0.0.3"},
        {"safe/node", "\"hostNetwork\":true", "Running\",\"podIP\":\"10.0.0.4"}};
    static const char *const hosts[][2] = {{"", "10.0.0.11"}, {"10.0.0.11", "10.0.0.2"},
                                           {"10.0.0.1", ""},  {"10.0.0.2", ""},
                                           {"10.0.0.3", ""},  {"10.0.0.4", ""}};
    struct bench *b = *state;
    for (size_t i = 0; i < sizeof pods / sizeof pods[0]; i++) {
        (void)store_fixture_put(
            &b->fixture, tt_arena_printf(b->arena, "o/core/pods/%s", pods[i][0]),
            tt_arena_printf(b->arena,
                            "{\"metadata\":{},\"spec\":{%s},\"status\":{\"phase\":\"%s\"}}",
                            pods[i][1], pods[i][2]));
    }
    tt_version_unref(b->admission.version);
    b->admission.version = tt_store_version(b->fixture.store);
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        struct tt_object pod = object(
            b, "pods",
            tt_arena_printf(b->arena,
                            "{\"metadata\":{\"name\":\"x\",\"namespace\":\"safe\"},\"spec\":{"
                            "\"containers\":[{\"lifecycle\":{\"postStart\":{\"httpGet\":{\"host\":"
                            "\"%s\"}},\"preStop\":{\"httpGet\":{\"host\":\"%s\"}}}}]}}",
                            hosts[i][0], hosts[i][1]));
        assert_int_equal(admission_pod_security_plugin.on_create(&b->admission, &pod, NULL),
                         i == 0 ? TT_OK : TT_EFORBIDDEN);
    }
}

/* The policy applies to every creator, and to ephemeral containers added to a running pod. */
static void namespace_labels_enforce_pod_security(void **state)
{
    static const char *const specs[][2] = {
        {"live", "{\"hostPID\":true}"},
        {"safe", "{\"hostPID\":true}"},
        {"safe", "{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}"}};
    struct bench *b = *state;
    struct tt_issues causes;
    tt_issues_init(&causes, b->arena);
    b->admission.causes = &causes;
    for (size_t i = 0; i < sizeof specs / sizeof specs[0]; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"x\",\"namespace\":\"%s\"},\"spec\":%s}",
                         specs[i][0], specs[i][1]);
        struct tt_object pod = object(b, "pods", json);
        assert_int_equal(admission_pod_security_plugin.on_create(&b->admission, &pod, NULL),
                         i == 1 ? TT_EFORBIDDEN : TT_OK);
    }
    assert_true(tt_str_eq_c(causes.rejection,
                            "pods \"x\" is forbidden: violates PodSecurity \"baseline:latest\": "
                            "host namespaces (pod must not set hostPID)"));
    assert_int_equal(b->admission.compare_count, 1); /* the label can change concurrently */
    struct tt_object old =
        object(b, "pods",
               "{\"metadata\":{\"name\":\"x\",\"namespace\":\"safe\"},\"spec\":{\"hostPID\":"
               "true}}");
    struct tt_object debugged =
        object(b, "pods",
               "{\"metadata\":{\"name\":\"x\",\"namespace\":\"safe\"},\"spec\":{"
               "\"ephemeralContainers\":[{\"name\":\"d\",\"securityContext\":{\"privileged\":"
               "true}}]}}");
    assert_int_equal(admission_pod_security_plugin.on_update(&b->admission, &old, &old, NULL),
                     TT_OK);
    assert_int_equal(admission_pod_security_plugin.on_update(&b->admission, &debugged, &old, NULL),
                     TT_EFORBIDDEN);
    assert_int_equal(tt_admission_warn_level(&b->admission, &old), TT_POD_RESTRICTED);
}

static struct tt_object host_pid_pod(struct bench *b, const char *list, const char *container)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"x\",\"namespace\":\"safe\"},\"spec\":{"
        "\"hostPID\":true,\"%s\":[{\"name\":\"a\",\"image\":\"i\"},{\"name\":\"b\",%s}]}}",
        list, container);
    return object(b, "pods", json);
}

/* The pod was created before its namespace enforced the level. */
static void pod_security_checks_a_new_image_but_not_a_resize(void **state)
{
    static const char *const lists[] = {"containers", "initContainers"};
    struct bench *b = *state;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        struct tt_object old = host_pid_pod(b, lists[i], "\"image\":\"i\"");
        struct tt_object changed = host_pid_pod(b, lists[i], "\"image\":\"other\"");
        struct tt_object resized = host_pid_pod(
            b, lists[i], "\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"1\"}}");
        assert_int_equal(
            admission_pod_security_plugin.on_update(&b->admission, &changed, &old, NULL),
            TT_EFORBIDDEN);
        assert_int_equal(
            admission_pod_security_plugin.on_update(&b->admission, &resized, &old, NULL), TT_OK);
    }
}

static void delete_pod(struct bench *b, const char *spec, const struct tt_delete_options *options,
                       int64_t *ret_grace_s)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"x\",\"uid\":\"u1\"},\"spec\":{\"nodeName\":\"n\"%s}}", spec);
    struct tt_object pod = object(b, "pods", json);
    enum tt_deletion outcome = TT_DELETION_UNCHANGED;
    assert_int_equal(tt_admit_delete(&b->admission, &pod, 9, options, &outcome, NULL), TT_OK);
    assert_int_equal(outcome, TT_DELETION_MARK);
    *ret_grace_s = tt_json_mut_get_i64(pod.root, "metadata.deletionGracePeriodSeconds", -1);
    struct tt_str at = tt_json_mut_get_str(pod.root, "metadata.deletionTimestamp");
    assert_true(at.len > 3 && memcmp(at.ptr, "197", 3) == 0); /* the test clock is in 1970 */
}

static void grace_period_is_capped(void **state)
{
    struct bench *b = *state;
    struct tt_delete_options options = {.has_grace = true, .grace_s = 7};
    int64_t grace_s = 0;
    delete_pod(b, "", &options, &grace_s);
    assert_int_equal(grace_s, 7);
    options.grace_s = UINT64_MAX;
    delete_pod(b, "", &options, &grace_s);
    assert_int_equal(grace_s, 10 * 365 * 86400);
    options.has_grace = false;
    delete_pod(b, ",\"terminationGracePeriodSeconds\":9223372036854775807", &options, &grace_s);
    assert_int_equal(grace_s, 10 * 365 * 86400);
}

static void repeated_deletion_never_postpones_the_deadline(void **state)
{
    struct bench *b = *state;
    struct tt_object pod = object(
        b, "pods", "{\"metadata\":{\"name\":\"x\",\"uid\":\"u1\"},\"spec\":{\"nodeName\":\"n\"}}");
    static const struct {
        uint64_t now_s, grace_s;
        const char *deadline;
    } steps[] = {{10, 40, "1970-01-01T00:00:50Z"},
                 {45, 30, "1970-01-01T00:00:50Z"},
                 {46, 1, "1970-01-01T00:00:47Z"}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        const struct tt_delete_options options = {.has_grace = true, .grace_s = steps[i].grace_s};
        enum tt_deletion outcome = TT_DELETION_UNCHANGED;
        b->admission.now_ms = steps[i].now_s * 1000;
        assert_int_equal(tt_admit_delete(&b->admission, &pod, 9, &options, &outcome, NULL), TT_OK);
        assert_true(tt_str_eq_c(tt_json_mut_get_str(pod.root, "metadata.deletionTimestamp"),
                                steps[i].deadline));
    }
}

static void secrets_are_never_stored_plain(void **state)
{
    struct bench *b = *state;
    struct tt_value value = {
        .codec = TT_CODEC_JSON, .splice = 13, .bytes = TT_STR("{\"metadata\":{\"name\":\"s\"}}")};
    struct tt_value plain = value;
    assert_int_equal(tt_value_seal(NULL, b->arena, TT_STR("o/core/configmaps/a/s"), &plain, NULL),
                     TT_OK);
    assert_int_equal(plain.codec, TT_CODEC_JSON);
    assert_int_equal(tt_value_seal(NULL, b->arena, TT_STR("o/core/secrets/a/s"), &value, NULL),
                     TT_EUNAVAILABLE);
}

/* Without a key, a payload that needs encryption at rest is rejected; others are stored in
 * plaintext. */
static void delivery_encryption_follows_its_payload(void **state)
{
    struct bench *b = *state;
    static const struct {
        const char *carried; /* spec.object */
        int result;          /* expected result without a key */
    } cases[] = {
        {"{\"kind\":\"ConfigMap\",\"data\":{\"a\":\"\\\"kind\\\":\\\"Secret\\\"\"}}", TT_OK},
        {"{\"kind\":\"Deployment\"}", TT_OK},
        {"{\"kind\":\"Secret\"}", TT_EUNAVAILABLE},
        {"{\"kind\":\"Stack\"}", TT_EUNAVAILABLE},
        {"{\"kind\":\"Unheard\"}", TT_EUNAVAILABLE},
        {"{\"kind\":\"Unheard\",\"scales\":{\"kind\":\"Deployment\"}}", TT_EUNAVAILABLE},
        {"{}", TT_EUNAVAILABLE},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *text = tt_arena_printf(b->arena, "{\"metadata\":{},\"spec\":{\"object\":%s}}",
                                           cases[i].carried);
        struct tt_value value = {.codec = TT_CODEC_JSON, .splice = 13, .bytes = tt_str_c(text)};
        const struct tt_str key = TT_STR("o/site.tutti.dev/deliveries/site-a/shop.configmaps.a");
        assert_int_equal(tt_value_seal(NULL, b->arena, key, &value, NULL), cases[i].result);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define COST       "cost.tutti.dev/v1"
#define EVENTS     "events.tutti.dev/v1"
#define WORKFLOW   "workflow.tutti.dev/v1"
#define TASK(resource, parameters)                                                                 \
    "'spec':{'definition':'{`StartAt`:`a`,`States`:{`a`:{`Type`:`Task`,`End`:true,`Resource`:"     \
    "`arn:aws:states:::" resource "`,`Parameters`:{" parameters "}}}}'}"

/* In `members`, ' stands for a quotation mark and ` for an escaped one. */
static const struct {
    const char *api_version, *kind, *members;
    const char *message; /* NULL: allowed */
} delivered_cases[] = {
    {"v1", "Secret", "'type':'Opaque'", NULL},
    {"v1", "Secret", "'type':'kubernetes.io/service-account-token'", "serviceaccounts/token"},
    {"v1", "Secret", "'type':'tutti.dev/access-key'", "serviceaccounts/token"},
    {"v1", "Service", "'spec':{'externalIPs':['2001:db8::1']}", "externalips"},
    {"v1", "Pod", "'spec':{'priorityClassName':'high'}", "not granted"},
    {"batch/v1", "Job", "'spec':{'template':[]}", NULL},
    {"v1", "Pod",
     "'spec':{'affinity':{'podAntiAffinity':{'requiredDuringSchedulingIgnoredDuringExecution':"
     "[{'namespaceSelector':{},'podAffinityTerm':{}}]}}}",
     "CrossNamespacePodAffinity"},
    {"site.tutti.dev/v1", "Placement", "'spec':{}", "set spec.serviceAccountName"},
    {COST, "IdlePolicy", "'spec':{}", "set spec.serviceAccountName"},
    {COST, "Schedule", "'spec':{'holidaysFrom':{'configMapName':'c'}}", "get configmaps"},
    /* The site drops null and unknown fields, which must not relax a check. */
    {COST, "Schedule", "'spec':{'targets':[{'selector':{},'providerField':null}]}", "scale or"},
    {"infra.tutti.dev/v1", "ServerPool",
     "'spec':{'replicas':'x','server':{'provider':'p','playbook':'b'}}", "use serverproviders"},
    {COST, "ScalingBound", "'spec':{'source':'Safety'}", "only cluster administrators"},
    {COST, "MetricSource", "'spec':{'pods':{}}", "get pods/proxy"},
    {COST, "MetricSource", "'spec':{'http':{'secretRef':{'name':'s'}}}", "get secrets"},
    {"autoscaling.k8s.io/v1", "VerticalPodAutoscaler",
     "'spec':{'targetRef':{'apiVersion':'apps/v1','kind':'Deployment','name':'d'},"
     "'updatePolicy':{'updateMode':'Recreate'}}",
     "permission to patch"},
    {EVENTS, "WorkflowSchedule", "'spec':{'overlap':'Replace'}", "patch executions"},
    {EVENTS, "ObjectSource", "'spec':{'apiVersion':'v1','kind':'Pod','topic':'t'}", "watch pods"},
    {"infra.tutti.dev/v1", "S3Bucket", "'spec':{'credentialsSecretRef':{'name':'s'}}",
     "get secrets"},
    {WORKFLOW, "Function", "'spec':{'secret':'s'}", "get secrets"},
    {WORKFLOW, "Task", "'spec':{'publisher':{'user':'other'}}", "spec.publisher.user"},
    {WORKFLOW, "Execution", "'spec':{'stateMachine':'m'}", NULL},
    {WORKFLOW, "Execution", "'spec':{'definition':'{}'}", "create statemachines"},
    {WORKFLOW, "StateMachine", TASK("states:startExecution", "`StateMachineArn`:`m`"),
     "create executions"},
    {WORKFLOW, "StateMachine",
     TASK("http:invoke", "`ApiEndpoint`:`https://a`,`Method`:`GET`,`Authentication.$`:`$`"),
     "get secrets"},
    {WORKFLOW, "StateMachine", TASK("aws-sdk:s3:listBuckets", ""), "use awsaccounts"},
};

static void delivered_objects_require_the_permissions_that_they_use(void **state)
{
    struct bench *b = *state;
    b->admission.kinds = b->kinds;
    b->admission.subject = tt_deputy_account(b->arena, TT_STR("live"), TT_STR("nobody"));
    for (size_t i = 0; i < sizeof delivered_cases / sizeof delivered_cases[0]; i++) {
        const char *message = delivered_cases[i].message;
        yyjson_mut_doc *doc = NULL;
        struct tt_err err;
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, 4096);
        tt_err_init(&err);
        const char *text = tt_arena_printf(
            b->arena,
            "{'apiVersion':'%s','kind':'%s','metadata':{'namespace':'live','name':'x'},%s}",
            delivered_cases[i].api_version, delivered_cases[i].kind, delivered_cases[i].members);
        for (const char *c = text; *c != '\0'; c++) {
            tt_buf_str(&json, *c == '\''  ? TT_STR("\"")
                              : *c == '`' ? TT_STR("\\\"")
                                          : tt_str(c, 1));
        }
        assert_int_equal(tt_json_parse(b->arena, tt_buf_view(&json), TT_JSON_DUPLICATES_REJECT,
                                       NULL, &doc, NULL),
                         TT_OK);
        int r = tt_authorize_delivered(&b->admission, yyjson_mut_doc_get_root(doc), NULL, NULL,
                                       NULL, &err);
        if (message == NULL ? r != TT_OK
                            : r != TT_EFORBIDDEN || strstr(tt_err_cause(&err), message) == NULL) {
            fail_msg("%s: %s", text, r == TT_OK ? "allowed" : tt_err_cause(&err));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_live_namespace_becomes_a_compare),
        TEST(only_deletion_timestamp_marks_namespace_terminating),
        TEST(missing_and_terminating_namespaces_reject_objects),
        TEST(compares_per_write_are_limited),
        TEST(deletion_protects_a_claim_stored_without_its_finalizer),
        TEST(grant_restricts_object_name),
        TEST(agent_events_cover_only_own_node_and_pods),
        TEST(agent_event_size_and_count_are_limited),
        TEST(site_status_size_is_limited),
        TEST(agent_events_cannot_have_finalizers_or_owners),
        TEST(kind_defaults_apply_to_internal_creates),
        TEST(namespace_rejection_reports_its_cause),
        TEST(agent_cannot_register_restricted_labels),
        TEST(agent_node_updates_are_restricted),
        TEST(delete_options_are_parsed_and_validated),
        TEST(preconditions_and_protection_come_first),
        TEST(terraform_state_blocks_namespace_deletion),
        TEST(workflow_cannot_write_terraform_state),
        TEST(namespace_labels_enforce_pod_security),
        TEST(pod_security_checks_a_new_image_but_not_a_resize),
        TEST(baseline_hooks_reach_only_pods_of_their_namespace),
        TEST(grace_period_is_capped),
        TEST(repeated_deletion_never_postpones_the_deadline),
        TEST(secrets_are_never_stored_plain),
        TEST(delivery_encryption_follows_its_payload),
        TEST(delivered_objects_require_the_permissions_that_they_use),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
