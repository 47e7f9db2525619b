/* Tests which webhooks admission selects and how it handles their responses. No real call is
 * made. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/review.h"
#include "api/admission/webhooks.h"
#include "tests/support/store_fixture.h"

#define CONFIGURATION(resource, name) "o/admissionregistration.k8s.io/" resource "//" name
#define RULE(operation, resource)                                                                  \
    "[{\"operations\":[\"" operation "\"],\"apiGroups\":[\"\"],\"apiVersions\":[\"v1\"],"          \
    "\"resources\":[\"" resource "\"],\"scope\":\"*\"}]"
#define WEBHOOK(name, rules, more)                                                                 \
    "{\"name\":\"" name "\",\"clientConfig\":{\"service\":{\"namespace\":\"live\",\"name\":"       \
    "\"hook\",\"path\":\"/p\",\"port\":443},\"caBundle\":\"YQ==\"},\"rules\":" rules               \
    ",\"namespaceSelector\":{},\"objectSelector\":{},\"timeoutSeconds\":3,"                        \
    "\"admissionReviewVersions\":[\"v1\"]" more "}"
#define ALL(webhooks) "{\"metadata\":{\"name\":\"x\"},\"webhooks\":[" webhooks "]}"

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    struct tt_webhooks webhooks;
    struct tt_reviews reviews;
    struct tt_issues warnings;
    struct tt_admission admission;
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    store_fixture_init(&b->fixture);
    tt_store_mark(b->fixture.store, TT_MARK_WEBHOOKS, TT_STR(TT_WEBHOOKS_PREFIX));
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//live",
                            "{\"kind\":\"Namespace\",\"metadata\":{\"name\":\"live\","
                            "\"labels\":{\"env\":\"prod\"}}}");
    assert_int_equal(tt_registry_new(&b->registry, NULL), TT_OK);
    b->kinds = tt_registry_get(b->registry);
    b->arena = tt_arena_new(1 << 16, 1 << 26);
    tt_issues_init(&b->warnings, b->arena);
    b->reviews.warnings = &b->warnings;
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_reviews_fini(&b->reviews);
    tt_webhooks_fini(&b->webhooks);
    tt_version_unref(b->admission.version);
    tt_arena_free(b->arena);
    tt_kinds_unref(b->kinds);
    tt_registry_free(b->registry);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

static void put(struct bench *b, const char *key, const char *json)
{
    (void)store_fixture_put(&b->fixture, key, json);
}

/* Makes one attempt to create a ConfigMap in the namespace "live". `*ret_map` receives the object
 * that would be written. */
static int create(struct bench *b, struct tt_object *ret_map, struct tt_err *err)
{
    struct tt_issues *causes = tt_arena_alloc(b->arena, sizeof *causes);
    assert_non_null(causes);
    tt_issues_init(causes, b->arena);
    tt_version_unref(b->admission.version);
    b->admission = (struct tt_admission){.version = tt_store_version(b->fixture.store),
                                         .arena = b->arena,
                                         .kinds = b->kinds,
                                         .reviews = &b->reviews,
                                         .causes = causes,
                                         .now_ms = 1000000};
    assert_int_equal(tt_webhooks_refresh(&b->webhooks, b->admission.version, NULL), TT_OK);
    tt_reviews_begin(&b->reviews, &b->webhooks);
    const struct tt_kind *kind =
        tt_kinds_resource(b->kinds, TT_STR(""), TT_STR("v1"), TT_STR("configmaps"));
    const struct tt_object_create params = {.ns = TT_STR("live"),
                                            .now_ms = 1000000,
                                            .uid = "00000000-0000-4000-8000-000000000001",
                                            .name_suffix = "abcde"};
    assert_int_equal(tt_object_decode(kind,
                                      TT_STR("{\"metadata\":{\"name\":\"m\",\"labels\":{\"a\":"
                                             "\"b\"}},\"data\":{\"k\":\"v\"}}"),
                                      TT_FIELDS_STRICT, causes, ret_map, NULL),
                     TT_OK);
    return tt_admit_create(&b->admission, ret_map, &params, err);
}

/* Completes the next pending call with `response`, the JSON members of its response. Returns the
 * request body, allocated in the arena. */
static const char *respond(struct bench *b, const char *response)
{
    struct tt_webhook_call *call = tt_reviews_take(&b->reviews);
    assert_non_null(call);
    struct tt_str uid = tt_str(call->body.ptr + call->uid_end - 37, 36);
    char *text = tt_arena_printf(call->arena,
                                 "{\"kind\":\"AdmissionReview\",\"apiVersion\":"
                                 "\"admission.k8s.io/v1\",\"response\":{\"uid\":\"%.*s\",%s}}",
                                 TT_STR_ARG(uid), response);
    assert_non_null(text);
    call->response = tt_str_c(text);
    const char *request = tt_arena_strndup(b->arena, call->body.ptr, call->body.len);
    tt_reviews_complete(&b->reviews, call);
    return request;
}

/* Fails the only pending call with a timeout. */
static void time_out_call(struct bench *b)
{
    struct tt_webhook_call *call = tt_reviews_take(&b->reviews);
    assert_non_null(call);
    assert_null(b->reviews.pending);
    call->code = TT_ETIMEOUT;
    (void)snprintf(call->message, sizeof call->message, "context deadline exceeded");
    tt_reviews_complete(&b->reviews, call);
}

static void no_call_without_matching_webhook(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    assert_int_equal(create(b, &map, NULL), TT_OK);
    put(b, CONFIGURATION("validatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("pods.example.com", RULE("CREATE", "pods"), "") "," WEBHOOK(
            "updates.example.com", RULE("UPDATE", "configmaps"),
            "") "," WEBHOOK("parts.example.com", RULE("CREATE", "configmaps/status"), "")));
    assert_int_equal(create(b, &map, NULL), TT_OK);
}

static void a_mutating_webhook_changes_what_is_written(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("add.example.com", RULE("CREATE", "configmaps"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    assert_int_equal(b->reviews.pending->timeout_ms, 3000);
    assert_true(tt_str_eq_c(b->reviews.pending->endpoint.ca_pem, "a"));
    /* [{"op":"add","path":"/data/x","value":"y"},{"op":"add","path":"/wrong","value":1}] */
    const char *request = respond(
        b, "\"allowed\":true,\"patchType\":\"JSONPatch\",\"patch\":\"W3sib3AiOiJhZGQiLCJwYXRoIjoi"
           "L2RhdGEveCIsInZhbHVlIjoieSJ9LHsib3AiOiJhZGQiLCJwYXRoIjoiL3dyb25nIiwidmFsdWUiOjF9XQ==\","
           "\"warnings\":[\"mind the gap\"]");
    assert_non_null(strstr(request, "\"operation\":\"CREATE\""));
    assert_non_null(strstr(request, "\"data\":{\"k\":\"v\"}"));
    assert_int_equal(create(b, &map, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(map.root, "data.x"), "y"));
    assert_null(tt_json_mut_get(map.root, "wrong")); /* a ConfigMap has no such field */
    assert_int_equal(b->warnings.count, 1);
}

static void response_applies_only_to_identical_request(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    put(b, CONFIGURATION("validatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("check.example.com", RULE("CREATE", "*"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    (void)respond(b, "\"allowed\":true");
    assert_int_equal(create(b, &map, NULL), TT_OK);
    /* A mutating webhook now changes the object, so the earlier response no longer applies. */
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("add.example.com", RULE("CREATE", "configmaps"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    (void)respond(b, "\"allowed\":true,\"patchType\":\"JSONPatch\",\"patch\":\"W3sib3AiOiJhZGQiLCJw"
                     "YXRoIjoiL2RhdGEveCIsInZhbHVlIjoieSJ9XQ==\"");
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    assert_non_null(strstr(respond(b, "\"allowed\":true"), "\"x\":\"y\""));
    assert_int_equal(create(b, &map, NULL), TT_OK);
}

static void denial_includes_webhook_message(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    struct tt_err err;
    put(b, CONFIGURATION("validatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("one.example.com", RULE("*", "*"), "") "," WEBHOOK("two.example.com",
                                                                       RULE("CREATE", "*"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    assert_int_equal(b->reviews.count, 2); /* both are called in parallel */
    (void)respond(b, "\"allowed\":true");
    (void)respond(b, "\"allowed\":false,\"status\":{\"code\":403,\"message\":\"not here\"}");
    assert_int_equal(create(b, &map, &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "denied the request: not here"));
    assert_true(b->reviews.rejection.len > 0);
}

static void unreachable_webhook_follows_failure_policy(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    struct tt_err err;
    put(b, CONFIGURATION("validatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("down.example.com", RULE("CREATE", "configmaps"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    time_out_call(b);
    assert_int_equal(create(b, &map, &err), TT_EINTERNAL);
    assert_non_null(strstr(tt_err_cause(&err), "failed calling webhook \"down.example.com\""));
    put(b, CONFIGURATION("validatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("down.example.com", RULE("CREATE", "configmaps"),
                    ",\"failurePolicy\":\"Ignore\"")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    time_out_call(b);
    assert_int_equal(create(b, &map, NULL), TT_OK);
}

static int review_in_room(struct bench *b, struct tt_object *map, bool is_mutating, size_t room)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, room);
    struct tt_admission admission = b->admission;
    struct tt_review review = {.operation = TT_REVIEW_CREATE,
                               .kind = map->kind,
                               .ns = TT_STR("live"),
                               .name = TT_STR("m"),
                               .doc = map->doc,
                               .object = map->root};
    bool is_changed;
    admission.arena = arena;
    tt_reviews_begin(&b->reviews, &b->webhooks);
    return is_mutating ? tt_review_mutate(&admission, &review, map, &is_changed, NULL)
                       : tt_review_validate(&admission, &review, NULL);
}

static void a_full_arena_does_not_hide_the_denial_of_an_optional_webhook(void **state)
{
    static const char *const keys[] = {CONFIGURATION("validatingwebhookconfigurations", "a"),
                                       CONFIGURATION("mutatingwebhookconfigurations", "a")};
    struct bench *b = *state;
    struct tt_object map;
    assert_int_equal(create(b, &map, NULL), TT_OK);
    for (size_t i = 0; i < 2; i++) {
        put(b, keys[i],
            ALL(WEBHOOK("no.example.com", RULE("CREATE", "configmaps"),
                        ",\"failurePolicy\":\"Ignore\"")));
        assert_int_equal(create(b, &map, NULL), TT_EPENDING);
        (void)respond(b, "\"allowed\":false,\"status\":{\"code\":403}");
        int r = TT_OK;
        for (size_t room = 0; room <= 8 << 10; room += 64) {
            r = review_in_room(b, &map, i == 1, room);
            assert_int_not_equal(r, TT_OK);
        }
        assert_int_equal(r, TT_EFORBIDDEN);
    }
}

static void malformed_response_is_a_call_failure(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    static const char *const responses[] = {
        "\"allowed\":true,\"patch\":\"W10=\"", /* no patchType */
        "\"allowed\":true,\"patchType\":\"JSONPatch\",\"patch\":\"?\"",
        "\"allowed\":true,\"patchType\":\"JSONPatch\",\"patch\":\"bm8ganNvbg==\"", /* not JSON */
    };
    for (size_t i = 0; i < sizeof responses / sizeof responses[0]; i++) {
        put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
            ALL(WEBHOOK("odd.example.com", RULE("CREATE", "configmaps"), "")));
        assert_int_equal(create(b, &map, NULL), TT_EPENDING);
        (void)respond(b, responses[i]);
        assert_int_equal(create(b, &map, NULL), TT_EINTERNAL);
    }
}

static void selectors_choose_namespaces_and_objects(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    static const struct {
        const char *selectors;
        int expected;
    } cases[] = {
        {",\"x\":1,\"namespaceSelector\":{\"matchLabels\":{\"env\":\"prod\"}}", TT_EPENDING},
        {",\"x\":1,\"namespaceSelector\":{\"matchLabels\":{\"env\":\"test\"}}", TT_OK},
        {",\"x\":1,\"objectSelector\":{\"matchLabels\":{\"a\":\"b\"}}", TT_EPENDING},
        {",\"x\":1,\"objectSelector\":{\"matchLabels\":{\"a\":\"c\"}}", TT_OK},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = tt_arena_printf(
            b->arena,
            "{\"metadata\":{\"name\":\"a\"},\"webhooks\":[{\"name\":\"s.example.com\",\"rules\":%s,"
            "\"admissionReviewVersions\":[\"v1\"]%s%s%s}]}",
            RULE("CREATE", "configmaps"), cases[i].selectors,
            i < 2 ? "" : ",\"namespaceSelector\":{}", i < 2 ? ",\"objectSelector\":{}" : "");
        assert_non_null(json);
        put(b, CONFIGURATION("validatingwebhookconfigurations", "a"), json);
        assert_int_equal(create(b, &map, NULL), cases[i].expected);
    }
}

static void reinvocation_sees_later_mutations(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK(
            "first.example.com", RULE("CREATE", "configmaps"),
            ",\"reinvocationPolicy\":\"IfNeeded\"") "," WEBHOOK("second.example.com",
                                                                RULE("CREATE", "configmaps"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    (void)respond(b, "\"allowed\":true");
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    (void)respond(b, "\"allowed\":true,\"patchType\":\"JSONPatch\",\"patch\":\"W3sib3AiOiJhZGQiLCJw"
                     "YXRoIjoiL2RhdGEveCIsInZhbHVlIjoieSJ9XQ==\"");
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    assert_non_null(strstr(respond(b, "\"allowed\":true"), "\"x\":\"y\""));
    assert_int_equal(create(b, &map, NULL), TT_OK);
}

static void a_webhook_does_not_rename(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("name.example.com", RULE("CREATE", "configmaps"), "")));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    /* [{"op":"replace","path":"/metadata/name","value":"z"}] */
    (void)respond(b, "\"allowed\":true,\"patchType\":\"JSONPatch\",\"patch\":\"W3sib3AiOiJyZXBsYWNl"
                     "IiwicGF0aCI6Ii9tZXRhZGF0YS9uYW1lIiwidmFsdWUiOiJ6In1d\"");
    assert_int_equal(create(b, &map, NULL), TT_EINTERNAL);
}

#define CONDITION(text) ",\"matchConditions\":[{\"name\":\"c\",\"expression\":\"" text "\"}]"

static void match_conditions_gate_webhook_call(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("a.example.com", RULE("CREATE", "configmaps"),
                    CONDITION("object.metadata.name != 'm'"))));
    assert_int_equal(create(b, &map, NULL), TT_OK);
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("a.example.com", RULE("CREATE", "configmaps"),
                    CONDITION("request.operation == 'CREATE' && object.data.k == 'v'"))));
    assert_int_equal(create(b, &map, NULL), TT_EPENDING);
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"),
        ALL(WEBHOOK("a.example.com", RULE("CREATE", "configmaps"), CONDITION("object.spec.a"))));
    assert_int_equal(create(b, &map, NULL), TT_EFORBIDDEN);
}

#define POLICY(rules)                                                                              \
    "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"matchConstraints\":{\"resourceRules\":" RULE(      \
        "CREATE", "configmaps") "},\"variables\":[{\"name\":\"size\",\"expression\":"              \
                                "\"object.data.size()\"}],\"validations\":[" rules "]}}"
#define BINDING(more) "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"policyName\":\"p\"" more "}}"

static void bound_policy_rejects_violations(void **state)
{
    struct bench *b = *state;
    struct tt_object map;
    struct tt_err err;
    tt_err_init(&err);
    put(b, CONFIGURATION("validatingadmissionpolicies", "p"),
        POLICY("{\"expression\":\"variables.size == 1\"},"
               "{\"expression\":\"namespaceObject.metadata.labels.env != 'prod'\","
               "\"messageExpression\":\"'not in ' + request.namespace\"}"));
    assert_int_equal(create(b, &map, NULL), TT_OK);
    put(b, CONFIGURATION("validatingadmissionpolicybindings", "b"),
        BINDING(",\"validationActions\":[\"Deny\"]"));
    assert_int_equal(create(b, &map, &err), TT_EINVALID);
    assert_true(tt_str_eq_c(b->reviews.rejection,
                            "configmaps \"m\" is forbidden: ValidatingAdmissionPolicy 'p' with "
                            "binding 'b' denied request: not in live"));
    put(b, CONFIGURATION("validatingadmissionpolicybindings", "b"),
        BINDING(",\"validationActions\":[\"Warn\"]"));
    assert_int_equal(create(b, &map, NULL), TT_OK);
    assert_int_equal(b->warnings.count, 1);
    put(b, CONFIGURATION("validatingadmissionpolicybindings", "b"),
        BINDING(",\"validationActions\":[\"Deny\"],\"matchResources\":{\"objectSelector\":{"
                "\"matchLabels\":{\"no\":\"such\"}}}"));
    assert_int_equal(create(b, &map, NULL), TT_OK);
}

/* Makes one attempt to create a webhook configuration or policy object. Call create() first. */
static int register_object(struct bench *b, const char *resource, struct tt_str json,
                           struct tt_err *err)
{
    const struct tt_kind *kind = tt_kinds_resource(b->kinds, TT_STR("admissionregistration.k8s.io"),
                                                   TT_STR("v1"), tt_str_c(resource));
    const struct tt_object_create params = {.ns = TT_STR(""),
                                            .now_ms = 1000000,
                                            .uid = "00000000-0000-4000-8000-000000000002",
                                            .name_suffix = "abcde"};
    struct tt_object object;
    assert_int_equal(
        tt_object_decode(kind, json, TT_FIELDS_STRICT, b->admission.causes, &object, NULL), TT_OK);
    return tt_admit_create(&b->admission, &object, &params, err);
}

/* Writes a webhook configuration whose namespace selector excludes `count` values. */
static void write_webhook(struct tt_buf *text, int count)
{
    tt_buf_init(text, 1 << 16);
    tt_buf_printf(text, "{\"metadata\":{\"name\":\"w\"},\"webhooks\":[{"
                        "\"name\":\"a.example.com\",\"sideEffects\":\"None\","
                        "\"clientConfig\":{\"url\":\"https://a.example.com/\"},"
                        "\"admissionReviewVersions\":[\"v1\"],\"namespaceSelector\":{"
                        "\"matchExpressions\":[{\"key\":\"a\",\"operator\":\"NotIn\","
                        "\"values\":[\"b\"");
    for (int i = 1; i < count; i++) {
        tt_buf_printf(text, ",\"b%d\"", i);
    }
    tt_buf_printf(text, "]}]}}]}");
}

/* Storing it would make every later write in the cluster fail. The schema rejects this one, and the
 * trial load would reject it if the schema did not. */
static void unloadable_configuration_is_rejected(void **state)
{
    struct bench *b = *state;
    const char *resource = "validatingwebhookconfigurations";
    const struct tt_kind *kind = tt_kinds_resource(b->kinds, TT_STR("admissionregistration.k8s.io"),
                                                   TT_STR("v1"), tt_str_c(resource));
    struct tt_object map, object;
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf small;
    TT_AUTO_BUF struct tt_buf large;
    write_webhook(&small, 2);
    write_webhook(&large, 1000);
    tt_err_init(&err);
    assert_int_equal(create(b, &map, NULL), TT_OK);
    assert_int_equal(register_object(b, resource, tt_buf_view(&small), NULL), TT_OK);
    assert_int_equal(tt_object_decode(kind, tt_buf_view(&large), TT_FIELDS_STRICT,
                                      b->admission.causes, &object, NULL),
                     TT_OK);
    assert_int_equal(admission_webhooks_try(&b->admission, &object, &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "would be unable to load it"));
    assert_int_equal(register_object(b, resource, tt_buf_view(&large), NULL), TT_EINVALID);
}

#define VALID_WEBHOOK(name)                                                                        \
    "{\"name\":\"" name "\",\"sideEffects\":\"None\",\"admissionReviewVersions\":[\"v1\"],"        \
    "\"clientConfig\":{\"url\":\"https://a.example.com/\"}}"

/* Stores configurations that are within the size limit, but need too much memory when loaded. */
static void put_dense_configurations(struct bench *b)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_buf_c(&text, "{\"metadata\":{\"name\":\"x\"},\"webhooks\":[{\"rules\":[{}");
    for (size_t i = 0; i < 300000; i++) {
        tt_buf_c(&text, ",{}");
    }
    tt_buf_c(&text, "]}]}");
    tt_buf_char(&text, '\0');
    assert_true(tt_buf_ok(&text));
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "a"), text.ptr);
    put(b, CONFIGURATION("mutatingwebhookconfigurations", "b"), text.ptr);
    tt_version_unref(b->admission.version);
    b->admission.version = tt_store_version(b->fixture.store);
}

/* No schema can detect that the configurations together do not fit. */
static void admission_runs_the_trial_load(void **state)
{
    struct bench *b = *state;
    const char *resource = "validatingwebhookconfigurations";
    const struct tt_kind *kind =
        tt_kinds_resource(b->kinds, TT_STR(TT_REVIEW_GROUP), TT_STR("v1"), tt_str_c(resource));
    const struct tt_str json = TT_STR(ALL(VALID_WEBHOOK("a.example.com")));
    struct tt_object map, object;
    struct tt_err err;
    assert_int_equal(create(b, &map, NULL), TT_OK);
    assert_int_equal(register_object(b, resource, json, NULL), TT_OK);
    assert_int_equal(
        tt_object_decode(kind, json, TT_FIELDS_STRICT, b->admission.causes, &object, NULL), TT_OK);
    assert_int_equal(tt_admit_validate(&b->admission, &object, &object, TT_PART_MAIN, NULL), TT_OK);
    put_dense_configurations(b);
    tt_err_init(&err);
    assert_int_equal(register_object(b, resource, json, &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "together exceed the memory limit"));
    assert_int_equal(tt_admit_validate(&b->admission, &object, &object, TT_PART_MAIN, NULL),
                     TT_EFORBIDDEN);
}

static void duplicate_webhook_names_are_rejected(void **state)
{
    static const char *const resources[] = {"mutatingwebhookconfigurations",
                                            "validatingwebhookconfigurations"};
    const struct tt_str distinct =
        TT_STR(ALL(VALID_WEBHOOK("a.example.com") "," VALID_WEBHOOK("b.example.com")));
    const struct tt_str repeated =
        TT_STR(ALL(VALID_WEBHOOK("a.example.com") "," VALID_WEBHOOK("a.example.com")));
    struct bench *b = *state;
    struct tt_object map;
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(create(b, &map, NULL), TT_OK);
        assert_int_equal(register_object(b, resources[i], distinct, NULL), TT_OK);
        assert_int_equal(register_object(b, resources[i], repeated, NULL), TT_EINVALID);
        const struct tt_issues *causes = b->admission.causes;
        assert_int_equal(causes->count, 1);
        assert_true(tt_str_eq_c(causes->items[0].field, "webhooks[1].name"));
        assert_true(tt_str_eq_c(causes->items[0].message, "Duplicate value: \"a.example.com\""));
    }
}

#define BOUND(more)                                                                                \
    TT_STR("{\"metadata\":{\"name\":\"b\"},\"spec\":{\"policyName\":\"p\","                        \
           "\"validationActions\":[\"Deny\"]" more "}}")

/* Policy messages can reveal the parameters. */
static void param_ref_requires_read_permission(void **state)
{
    struct bench *b = *state;
    const struct tt_subject subject = {.kind = TT_SUBJECT_USER};
    struct tt_object map;
    assert_int_equal(create(b, &map, NULL), TT_OK);
    b->admission.subject = &subject;
    assert_int_equal(register_object(b, "validatingadmissionpolicybindings", BOUND(""), NULL),
                     TT_OK);
    assert_int_equal(register_object(b, "validatingadmissionpolicybindings",
                                     BOUND(",\"paramRef\":{\"name\":\"x\",\"namespace\":\"live\","
                                           "\"parameterNotFoundAction\":\"Deny\"}"),
                                     NULL),
                     TT_EFORBIDDEN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(no_call_without_matching_webhook, setup, teardown),
        cmocka_unit_test_setup_teardown(a_mutating_webhook_changes_what_is_written, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(response_applies_only_to_identical_request, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(denial_includes_webhook_message, setup, teardown),
        cmocka_unit_test_setup_teardown(unreachable_webhook_follows_failure_policy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            a_full_arena_does_not_hide_the_denial_of_an_optional_webhook, setup, teardown),
        cmocka_unit_test_setup_teardown(malformed_response_is_a_call_failure, setup, teardown),
        cmocka_unit_test_setup_teardown(selectors_choose_namespaces_and_objects, setup, teardown),
        cmocka_unit_test_setup_teardown(reinvocation_sees_later_mutations, setup, teardown),
        cmocka_unit_test_setup_teardown(a_webhook_does_not_rename, setup, teardown),
        cmocka_unit_test_setup_teardown(match_conditions_gate_webhook_call, setup, teardown),
        cmocka_unit_test_setup_teardown(bound_policy_rejects_violations, setup, teardown),
        cmocka_unit_test_setup_teardown(unloadable_configuration_is_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(admission_runs_the_trial_load, setup, teardown),
        cmocka_unit_test_setup_teardown(duplicate_webhook_names_are_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(param_ref_requires_read_permission, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
