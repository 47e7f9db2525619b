/* Tests the decoding, defaulting, preparation and validation of a request body. */
#include "tests/unit/model/fixture.h"

#include "model/object/object.h"
#include "tests/support/steps.h"

enum {
    NOW_MS = 1767323045,
    MANY = 30000, /* keys that fit into one object */
};

static const struct tt_kind *kind_of(struct fixture *f, const char *api_version, const char *kind)
{
    const struct tt_kind *found = tt_kinds_kind(f->kinds, tt_str_c(api_version), tt_str_c(kind));
    assert_non_null(found);
    return found;
}

static int decode(struct fixture *f, const struct tt_kind *kind, const char *json,
                  enum tt_field_validation validation, struct tt_object *ret)
{
    tt_err_init(&f->err);
    tt_issues_init(&f->issues, f->arena);
    return tt_object_decode(kind, tt_str_c(json), validation, &f->issues, ret, &f->err);
}

static struct tt_object created(struct fixture *f, const struct tt_kind *kind, const char *json)
{
    struct tt_object object;
    const struct tt_object_create params = {.ns = kind->namespaced ? TT_STR("default") : TT_STR(""),
                                            .now_ms = NOW_MS,
                                            .uid = "00000000-0000-4000-8000-000000000001",
                                            .name_suffix = "abcde"};
    int r = decode(f, kind, json, TT_FIELDS_STRICT, &object);
    if (r == TT_OK) {
        r = tt_object_prepare_create(&object, &params, &f->err);
    }
    if (r < 0) {
        print_error("%s\n", tt_err_cause(&f->err));
    }
    assert_int_equal(r, TT_OK);
    return object;
}

static void assert_valid(struct fixture *f, const struct tt_object *object)
{
    tt_issues_init(&f->issues, f->arena);
    int r = tt_object_validate(object, &f->issues, &f->err);
    for (size_t i = 0; i < f->issues.count; i++) {
        print_error("%.*s: %.*s\n", TT_STR_ARG(f->issues.items[i].field),
                    TT_STR_ARG(f->issues.items[i].message));
    }
    assert_int_equal(r, TT_OK);
}

static const char *encoded(struct fixture *f, const struct tt_object *object, uint32_t *ret_splice)
{
    tt_buf_reset(&f->buf);
    assert_int_equal(tt_object_encode(object, &f->buf, ret_splice, &f->err), TT_OK);
    return f->buf.ptr;
}

/* Reports whether a cause for `field` starts with `message`. */
static bool has_cause(struct fixture *f, const char *field, const char *message)
{
    for (size_t i = 0; i < f->issues.count; i++) {
        if (tt_str_eq_c(f->issues.items[i].field, field) &&
            tt_str_starts(f->issues.items[i].message, tt_str_c(message))) {
            return true;
        }
    }
    for (size_t i = 0; i < f->issues.count; i++) {
        print_error("found: %.*s: %.*s\n", TT_STR_ARG(f->issues.items[i].field),
                    TT_STR_ARG(f->issues.items[i].message));
    }
    return false;
}

static void config_map_is_stored_without_resource_version(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = created(
        f, kind_of(f, "v1", "ConfigMap"),
        "{\"metadata\":{\"name\":\"a\",\"creationTimestamp\":null},\"data\":{\"k\":\"v\"}}");
    uint32_t splice;
    assert_valid(f, &object);
    assert_string_equal(
        encoded(f, &object, &splice),
        "{\"kind\":\"ConfigMap\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"a\","
        "\"namespace\":\"default\",\"uid\":\"00000000-0000-4000-8000-000000000001\","
        "\"creationTimestamp\":\"1970-01-21T10:55:23Z\"},\"data\":{\"k\":\"v\"}}");
    struct tt_buf out;
    tt_buf_init(&out, 4096);
    tt_object_write_spliced(&out, tt_buf_view(&f->buf), splice, 42);
    assert_non_null(strstr(out.ptr, "\"metadata\":{\"resourceVersion\":\"42\",\"name\":\"a\""));
    tt_buf_fini(&out);
}

static void unknown_fields_are_named_by_path(void **state)
{
    struct fixture *f = *state;
    const char *json = "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                       "\"image\":\"i\",\"imag\":1}],\"foo\":{}},\"spec2\":1,\"kind\":\"Pod\","
                       "\"kind\":\"Pod\"}";
    struct tt_object object;
    const struct tt_kind *pod = kind_of(f, "v1", "Pod");
    assert_int_equal(decode(f, pod, json, TT_FIELDS_STRICT, &object), TT_EBADREQUEST);
    char text[1024];
    (void)tt_err_format(&f->err, text, sizeof text);
    assert_string_equal(text, "Pod in version \"v1\" cannot be handled as a Pod: strict decoding "
                              "error: unknown field \"spec.containers[0].imag\", unknown field "
                              "\"spec.foo\", unknown field \"spec2\", duplicate field "
                              "\"kind\"");
    assert_int_equal(decode(f, pod, json, TT_FIELDS_WARN, &object), TT_OK);
    assert_int_equal(f->issues.count, 4);
    assert_null(tt_json_mut_get(object.root, "spec.foo"));
    assert_int_equal(decode(f, pod, json, TT_FIELDS_IGNORE, &object), TT_OK);
    assert_int_equal(f->issues.count, 0);
}

static void wrong_types_are_rejected_with_the_field(void **state)
{
    struct fixture *f = *state;
    struct tt_object object;
    assert_int_equal(
        decode(f, kind_of(f, "v1", "ConfigMap"), "{\"data\":{\"k\":1}}", TT_FIELDS_WARN, &object),
        TT_EBADREQUEST);
    assert_non_null(strstr(tt_err_cause(&f->err), "cannot unmarshal number into field data[k]"));
    assert_int_equal(decode(f, kind_of(f, "apps/v1", "Deployment"),
                            "{\"spec\":{\"replicas\":\"three\"}}", TT_FIELDS_WARN, &object),
                     TT_EBADREQUEST);
    assert_non_null(strstr(tt_err_cause(&f->err), "spec.replicas of type int32"));
    assert_int_equal(
        decode(f, kind_of(f, "v1", "Pod"), "{\"kind\":\"Node\"}", TT_FIELDS_WARN, &object),
        TT_EBADREQUEST);
}

static const char full_deployment[] =
    "{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"metadata\":{\"name\":\"web\",\"labels\":"
    "{\"app\":\"web\"},\"annotations\":{\"a.b/c\":\"d e\"}},\"spec\":{\"replicas\":3,\"strategy\":{"
    "\"type\":\"RollingUpdate\",\"rollingUpdate\":{\"maxSurge\":1,\"maxUnavailable\":\"25%\"}},"
    "\"minReadySeconds\":5,\"revisionHistoryLimit\":3,\"selector\":{\"matchLabels\":{\"app\":"
    "\"web\"},\"matchExpressions\":[{\"key\":\"tier\",\"operator\":\"In\",\"values\":[\"front\"]}]}"
    ",\"template\":{\"metadata\":{\"labels\":{\"app\":\"web\",\"tier\":\"front\"}},\"spec\":{"
    "\"serviceAccountName\":\"sa\",\"terminationGracePeriodSeconds\":10,\"nodeSelector\":{\"disk\":"
    "\"ssd\"},\"hostNetwork\":true,\"securityContext\":{\"runAsUser\":1000,\"fsGroup\":2000,"
    "\"seccompProfile\":{\"type\":\"RuntimeDefault\"}},\"imagePullSecrets\":[{\"name\":\"reg\"}],"
    "\"affinity\":{\"podAntiAffinity\":{\"preferredDuringSchedulingIgnoredDuringExecution\":[{"
    "\"weight\":100,\"podAffinityTerm\":{\"labelSelector\":{\"matchLabels\":{\"app\":\"web\"}},"
    "\"topologyKey\":\"kubernetes.io/hostname\"}}]},\"nodeAffinity\":{"
    "\"requiredDuringSchedulingIgnoredDuringExecution\":{\"nodeSelectorTerms\":[{"
    "\"matchExpressions\":[{\"key\":\"arch\",\"operator\":\"In\",\"values\":[\"amd64\"]}]}]}}},"
    "\"tolerations\":[{\"key\":\"k\",\"operator\":\"Equal\",\"value\":\"v\",\"effect\":"
    "\"NoExecute\",\"tolerationSeconds\":60}],\"topologySpreadConstraints\":[{\"maxSkew\":1,"
    "\"topologyKey\":\"zone\",\"whenUnsatisfiable\":\"ScheduleAnyway\",\"labelSelector\":{}}],"
    "\"initContainers\":[{\"name\":\"init\",\"image\":\"busybox:1.36\",\"command\":[\"true\"]}],"
    "\"containers\":[{\"name\":\"web\",\"image\":\"nginx\",\"args\":[\"-g\"],\"ports\":[{\"name\":"
    "\"http\",\"containerPort\":80}],\"env\":[{\"name\":\"A\",\"value\":\"b\"},{\"name\":\"NODE\","
    "\"valueFrom\":{\"fieldRef\":{\"fieldPath\":\"spec.nodeName\"}}},{\"name\":\"S\",\"valueFrom\":"
    "{\"secretKeyRef\":{\"name\":\"s\",\"key\":\"k\"}}}],\"envFrom\":[{\"configMapRef\":{\"name\":"
    "\"cm\"}}],\"resources\":{\"requests\":{\"cpu\":\"0.1\",\"memory\":\"64Mi\"},\"limits\":{"
    "\"cpu\":1,\"memory\":\"128Mi\"}},\"livenessProbe\":{\"httpGet\":{\"path\":\"/\",\"port\":"
    "\"http\"},\"initialDelaySeconds\":3},\"readinessProbe\":{\"tcpSocket\":{\"port\":80}},"
    "\"startupProbe\":{\"exec\":{\"command\":[\"true\"]}},\"lifecycle\":{\"preStop\":{\"sleep\":{"
    "\"seconds\":2}}},\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{"
    "\"drop\":[\"ALL\"]}},\"volumeMounts\":[{\"name\":\"cfg\",\"mountPath\":\"/etc/cfg\","
    "\"readOnly\":true},{\"name\":\"tmp\",\"mountPath\":\"/tmp\"}]}],\"volumes\":[{\"name\":"
    "\"cfg\",\"configMap\":{\"name\":\"cm\",\"items\":[{\"key\":\"a\",\"path\":\"b/c\"}]}},{"
    "\"name\":\"sec\",\"secret\":{\"secretName\":\"s\"}},{\"name\":\"tmp\",\"emptyDir\":{\"medium\""
    ":\"Memory\",\"sizeLimit\":\"64Mi\"}},{\"name\":\"host\",\"hostPath\":{\"path\":\"/var\"}},{"
    "\"name\":\"all\",\"projected\":{\"sources\":[{\"downwardAPI\":{\"items\":[{\"path\":\"n\","
    "\"fieldRef\":{\"fieldPath\":\"metadata.name\"}}]}}]}},{\"name\":\"bare\"}]}}}}";

static void a_full_deployment_passes_strict_validation_and_gets_defaults(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = created(f, kind_of(f, "apps/v1", "Deployment"), full_deployment);
    assert_valid(f, &object);
    uint32_t splice;
    const char *text = encoded(f, &object, &splice);
    static const char *const expected[] = {
        "\"generation\":1",
        "\"progressDeadlineSeconds\":600",
        "\"restartPolicy\":\"Always\"",
        "\"dnsPolicy\":\"ClusterFirst\"",
        "\"imagePullPolicy\":\"Always\"",
        "\"imagePullPolicy\":\"IfNotPresent\"",
        "\"containerPort\":80,\"protocol\":\"TCP\"",
        "\"serviceAccount\":\"sa\"",
        "\"requests\":{\"cpu\":\"100m\",\"memory\":\"64Mi\"}",
        "\"limits\":{\"cpu\":\"1\",\"memory\":\"128Mi\"}",
        "\"defaultMode\":420",
        "{\"name\":\"bare\",\"emptyDir\":{}}",
        "\"fieldRef\":{\"fieldPath\":\"spec.nodeName\",\"apiVersion\":\"v1\"}",
        "\"scheme\":\"HTTP\"",
        "\"terminationGracePeriodSeconds\":10",
        "\"status\":{}",
    };
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        if (strstr(text, expected[i]) == NULL) {
            print_error("missing %s in %s\n", expected[i], text);
        }
        assert_non_null(strstr(text, expected[i]));
    }
}

/* Creates a pod with `tolerations` and asserts that it has `count` tolerations, each with
 * tolerationSeconds equal to `seconds`. */
static void assert_tolerated(struct fixture *f, const char *tolerations, const char *seconds,
                             size_t count)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"x\"},\"spec\":{%s\"containers\":[{\"name\":\"c\","
                   "\"image\":\"i\"}]}}",
                   tolerations);
    struct tt_object object = created(f, kind_of(f, "v1", "Pod"), json);
    yyjson_mut_val *list = tt_json_mut_get(object.root, "spec.tolerations");
    assert_int_equal(yyjson_mut_arr_size(list), count);
    size_t i, n;
    yyjson_mut_val *entry;
    yyjson_mut_arr_foreach(list, i, n, entry)
    {
        int64_t value = tt_json_mut_get_i64(entry, "tolerationSeconds", -1);
        (void)snprintf(json, sizeof json, "%lld", (long long)value);
        assert_string_equal(json, seconds);
    }
    assert_valid(f, &object);
}

static void pod_tolerates_unready_node_for_five_minutes(void **state)
{
    struct fixture *f = *state;
    assert_tolerated(f, "", "300", 2);
    assert_tolerated(f, "\"tolerations\":[{\"operator\":\"Exists\"}],", "-1", 1); /* unlimited */
    assert_tolerated(f,
                     "\"tolerations\":[{\"key\":\"node.kubernetes.io/unreachable\",\"operator\":"
                     "\"Exists\",\"effect\":\"NoExecute\",\"tolerationSeconds\":300}],",
                     "300", 2);
    assert_tolerated(f,
                     "\"tolerations\":[{\"operator\":\"Exists\",\"effect\":\"NoExecute\","
                     "\"tolerationSeconds\":7}],",
                     "7", 1);
}

/* A default must not replace an explicit zero. */
static void explicit_zero_is_not_defaulted(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = created(
        f, kind_of(f, "apps/v1", "Deployment"),
        "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"replicas\":0,\"revisionHistoryLimit\":0,"
        "\"strategy\":{\"rollingUpdate\":{\"maxSurge\":1,\"maxUnavailable\":0}},\"selector\":{"
        "\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},"
        "\"spec\":{\"terminationGracePeriodSeconds\":0,\"enableServiceLinks\":false,"
        "\"securityContext\":{\"runAsUser\":0},\"tolerations\":[{\"operator\":\"Exists\","
        "\"effect\":\"NoExecute\",\"tolerationSeconds\":0}],\"containers\":[{\"name\":\"c\","
        "\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\",\"secret\":{\"secretName\":\"s\","
        "\"defaultMode\":0}}]}}}}");
    assert_valid(f, &object);
    uint32_t splice;
    const char *text = encoded(f, &object, &splice);
    static const char *const expected[] = {
        "\"replicas\":0",
        "\"revisionHistoryLimit\":0",
        "\"maxUnavailable\":0",
        "\"terminationGracePeriodSeconds\":0",
        "\"enableServiceLinks\":false",
        "\"runAsUser\":0",
        "\"tolerationSeconds\":0",
        "\"defaultMode\":0",
    };
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        if (strstr(text, expected[i]) == NULL) {
            print_error("missing %s in %s\n", expected[i], text);
        }
        assert_non_null(strstr(text, expected[i]));
    }
    object = created(
        f, kind_of(f, "apps/v1", "Deployment"),
        "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"strategy\":{\"rollingUpdate\":{\"maxSurge\":0,"
        "\"maxUnavailable\":0}},\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{"
        "\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\","
        "\"image\":\"i\"}]}}}}");
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&object, &f->issues, &f->err), TT_EINVALID);
    assert_true(has_cause(f, "spec.strategy.rollingUpdate.maxUnavailable",
                          "Invalid value: 0: may not be 0 when `maxSurge` is 0"));
}

static void causes_name_the_fields(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = created(
        f, kind_of(f, "apps/v1", "Deployment"),
        "{\"metadata\":{\"name\":\"We_b\",\"labels\":{\"a b\":\"c\"}},\"spec\":{\"replicas\":-1,"
        "\"selector\":{\"matchLabels\":{\"app\":\"x\"}},\"template\":{\"metadata\":{\"labels\":{"
        "\"app\":\"y\"}},\"spec\":{\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"a\","
        "\"image\":\"i\",\"ports\":[{\"containerPort\":70000}],\"livenessProbe\":{},"
        "\"volumeMounts\":[{\"name\":\"no\",\"mountPath\":\"/x\"}],\"imagePullPolicy\":\"Maybe\","
        "\"resources\":{\"limits\":{\"cpu\":1},\"requests\":{\"cpu\":2}}},{\"name\":\"a\"}]}}}}");
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&object, &f->issues, &f->err), TT_EINVALID);
    assert_true(has_cause(f, "metadata.name", "Invalid value: \"We_b\": a lowercase RFC 1123"));
    assert_true(has_cause(f, "metadata.labels", "Invalid value: \"a b\": name part must"));
    assert_true(
        has_cause(f, "spec.replicas", "Invalid value: -1: must be greater than or equal to 0"));
    assert_true(has_cause(f, "spec.template.metadata.labels",
                          "Invalid value: {\"app\":\"y\"}: `selector` does not match"));
    assert_true(has_cause(f, "spec.template.spec.restartPolicy", "Unsupported value: \"Never\""));
    assert_true(has_cause(f, "spec.template.spec.containers[0].ports[0].containerPort",
                          "Invalid value: 70000: must be between 1 and 65535, inclusive"));
    assert_true(has_cause(f, "spec.template.spec.containers[0].livenessProbe",
                          "Required value: must specify a handler type"));
    assert_true(
        has_cause(f, "spec.template.spec.containers[0].volumeMounts[0].name", "Not found: \"no\""));
    assert_true(has_cause(f, "spec.template.spec.containers[0].imagePullPolicy",
                          "Unsupported value: \"Maybe\": supported values: \"Always\""));
    assert_true(has_cause(f, "spec.template.spec.containers[0].resources.requests",
                          "Invalid value: \"2\": must be less than or equal to cpu limit of 1"));
    assert_true(has_cause(f, "spec.template.spec.containers[1].name", "Duplicate value: \"a\""));
    assert_true(has_cause(f, "spec.template.spec.containers[1].image", "Required value"));
    assert_non_null(strstr(tt_err_cause(&f->err), "Deployment.apps \"We_b\" is invalid: ["));
}

static void a_missing_selector_is_required(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = created(f, kind_of(f, "apps/v1", "Deployment"),
                                      "{\"metadata\":{\"name\":\"x\"},\"spec\":{}}");
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&object, &f->issues, &f->err), TT_EINVALID);
    assert_true(has_cause(f, "spec.selector", "Required value"));
    assert_true(has_cause(f, "spec.template", "Required value"));
}

static void names_are_generated(void **state)
{
    struct fixture *f = *state;
    struct tt_object object =
        created(f, kind_of(f, "v1", "ConfigMap"), "{\"metadata\":{\"generateName\":\"job-\"}}");
    assert_true(tt_str_eq_c(tt_object_name(&object), "job-abcde"));
    assert_valid(f, &object);
    object = created(f, kind_of(f, "v1", "ConfigMap"), "{}");
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&object, &f->issues, &f->err), TT_EINVALID);
    assert_true(has_cause(f, "metadata.name", "Required value: name or generateName is required"));
}

static void string_data_of_a_secret_becomes_data(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = created(
        f, kind_of(f, "v1", "Secret"),
        "{\"metadata\":{\"name\":\"s\"},\"data\":{\"a\":\"YQ==\"},\"stringData\":{\"b\":\"bb\"}}");
    uint32_t splice;
    assert_valid(f, &object);
    assert_non_null(strstr(encoded(f, &object, &splice),
                           "\"data\":{\"a\":\"YQ==\",\"b\":\"YmI=\"},\"type\":\"Opaque\"}"));
}

/* Writes MANY comma-separated members "PREFIX00000":VALUE, "PREFIX00001":VALUE and so on. */
static void write_names(struct tt_buf *text, const char *prefix, const char *value)
{
    for (int i = 0; i < MANY; i++) {
        tt_buf_printf(text, "%s\"%s%05d\":%s", i > 0 ? "," : "", prefix, i, value);
    }
}

static void a_secret_may_have_many_keys(void **state)
{
    struct fixture *f = *state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4 << 20);
    tt_buf_c(&text, "{\"metadata\":{\"name\":\"s\"},\"data\":{");
    write_names(&text, "k", "\"\"");
    tt_buf_c(&text, "},\"stringData\":{");
    write_names(&text, "k", "\"b\"");
    tt_buf_c(&text, "}}");
    tt_buf_char(&text, '\0');
    uint64_t began = steps_now();
    struct tt_object object = created(f, kind_of(f, "v1", "Secret"), text.ptr);
    assert_steps_since(began, 200 * MANY);
    assert_int_equal(yyjson_mut_obj_size(tt_json_mut_get(object.root, "data")), MANY);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(object.root, "data.k29999"), "Yg=="));
}

static void resource_names_per_container_are_limited(void **state)
{
    struct fixture *f = *state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4 << 20);
    tt_buf_c(&text, "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                    "\"image\":\"i\",\"resources\":{\"limits\":{");
    write_names(&text, "a.b/", "\"1\"");
    tt_buf_c(&text, "},\"requests\":{");
    write_names(&text, "a.b/", "\"1\"");
    tt_buf_c(&text, "}}}]}}");
    tt_buf_char(&text, '\0');
    uint64_t began = steps_now();
    struct tt_object object = created(f, kind_of(f, "v1", "Pod"), text.ptr);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&object, &f->issues, &f->err), TT_EINVALID);
    assert_steps_since(began, 200 * MANY);
    assert_true(has_cause(f, "spec.containers[0].resources.limits", "Too many"));
}

#define X8(text) text text text text text text text text
static void lists_of_enumerated_values_are_limited(void **state)
{
    struct fixture *f = *state;
    const char *text = "{\"spec\":{\"targets\":[{\"kinds\":[" X8(X8("\"Stack\",")) "\"Stack\"]}]}}";
    struct tt_object object = created(f, kind_of(f, "cost.tutti.dev/v1", "Budget"), text);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&object, &f->issues, &f->err), TT_EINVALID);
    assert_true(has_cause(f, "spec.targets[0].kinds", "Too many"));
}

static void a_namespace_is_active_and_labelled(void **state)
{
    struct fixture *f = *state;
    struct tt_object object =
        created(f, kind_of(f, "v1", "Namespace"), "{\"metadata\":{\"name\":\"n\"}}");
    uint32_t splice;
    assert_valid(f, &object);
    const char *text = encoded(f, &object, &splice);
    assert_non_null(strstr(text, "\"labels\":{\"kubernetes.io/metadata.name\":\"n\"}"));
    assert_non_null(strstr(text, "\"spec\":{\"finalizers\":[\"kubernetes\"]}"));
    assert_non_null(strstr(text, "\"status\":{\"phase\":\"Active\"}"));
}

static void the_request_namespace_must_agree(void **state)
{
    struct fixture *f = *state;
    struct tt_object object;
    const struct tt_object_create params = {.ns = TT_STR("a"), .uid = "u", .name_suffix = "abcde"};
    assert_int_equal(decode(f, kind_of(f, "v1", "ConfigMap"),
                            "{\"metadata\":{\"name\":\"x\",\"namespace\":\"b\"}}", TT_FIELDS_WARN,
                            &object),
                     TT_OK);
    assert_int_equal(tt_object_prepare_create(&object, &params, &f->err), TT_EBADREQUEST);
}

static struct tt_object updated(struct fixture *f, const struct tt_object *old, const char *json,
                                enum tt_object_part part)
{
    struct tt_object object;
    assert_int_equal(decode(f, old->kind, json, TT_FIELDS_STRICT, &object), TT_OK);
    int r = tt_object_prepare_update(&object, old, part, &f->err);
    if (r < 0) {
        print_error("%s\n", tt_err_cause(&f->err));
    }
    assert_int_equal(r, TT_OK);
    return object;
}

static struct tt_object stored(struct fixture *f, const struct tt_object *object)
{
    uint32_t splice;
    (void)encoded(f, object, &splice);
    struct tt_object old;
    assert_int_equal(
        tt_object_stored(object->kind, f->arena, tt_buf_view(&f->buf), 0, &old, &f->err), TT_OK);
    return old;
}

static void generation_follows_spec_and_only_spec(void **state)
{
    struct fixture *f = *state;
    struct tt_object first = created(f, kind_of(f, "apps/v1", "Deployment"), full_deployment);
    struct tt_object old = stored(f, &first);
    struct tt_object same = updated(f, &old, full_deployment, TT_PART_MAIN);
    assert_int_equal(tt_json_mut_get_i64(same.root, "metadata.generation", 0), 1);
    assert_true(tt_object_equal(&same, &old));
    struct tt_object status = updated(
        f, &old,
        "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"replicas\":9},\"status\":{\"replicas\":3}}",
        TT_PART_STATUS);
    assert_int_equal(tt_json_mut_get_i64(status.root, "metadata.generation", 0), 1);
    assert_int_equal(tt_json_mut_get_i64(status.root, "spec.replicas", 0), 3);
    assert_int_equal(tt_json_mut_get_i64(status.root, "status.replicas", 0), 3);
    assert_false(tt_object_equal(&status, &old));
    struct tt_object scaled;
    assert_int_equal(tt_object_stored(old.kind, f->arena, tt_buf_view(&f->buf), 0, &scaled, NULL),
                     TT_OK);
    assert_true(
        tt_json_set(scaled.doc, scaled.root, "spec.replicas", yyjson_mut_sint(scaled.doc, 5)));
    assert_int_equal(tt_object_prepare_update(&scaled, &old, TT_PART_MAIN, &f->err), TT_OK);
    assert_int_equal(tt_json_mut_get_i64(scaled.root, "metadata.generation", 0), 2);
}

/* A node's agent writes the status of its volumes and must not be able to store anything else
 * there. */
static void volume_status_update_drops_annotations(void **state)
{
    static const struct {
        const char *kind;
        bool is_stored; /* the status update's annotation is stored */
    } cases[] = {{"PersistentVolume", false}, {"PersistentVolumeClaim", true}};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_object first =
            created(f, kind_of(f, "v1", cases[i].kind), "{\"metadata\":{\"name\":\"a\"}}");
        struct tt_object old = stored(f, &first);
        struct tt_object next =
            updated(f, &old, "{\"metadata\":{\"name\":\"a\",\"annotations\":{\"b\":\"c\"}}}",
                    TT_PART_STATUS);
        assert_int_equal(tt_json_mut_get(next.root, "metadata.annotations") != NULL,
                         cases[i].is_stored);
    }
}

static void server_fields_survive_an_update(void **state)
{
    struct fixture *f = *state;
    struct tt_object first =
        created(f, kind_of(f, "v1", "ConfigMap"), "{\"metadata\":{\"name\":\"a\"}}");
    struct tt_object old = stored(f, &first);
    struct tt_object next = updated(f, &old,
                                    "{\"metadata\":{\"name\":\"a\",\"creationTimestamp\":\"2020-01-"
                                    "01T00:00:00Z\"},\"data\":{}}",
                                    TT_PART_MAIN);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(next.root, "metadata.creationTimestamp"),
                            "1970-01-21T10:55:23Z"));
    struct tt_object object;
    assert_int_equal(decode(f, old.kind, "{\"metadata\":{\"name\":\"a\",\"uid\":\"other\"}}",
                            TT_FIELDS_WARN, &object),
                     TT_OK);
    assert_int_equal(tt_object_prepare_update(&object, &old, TT_PART_MAIN, &f->err), TT_ECONFLICT);
}

static void immutable_fields_cannot_change(void **state)
{
    struct fixture *f = *state;
    struct tt_object first =
        created(f, kind_of(f, "v1", "ConfigMap"),
                "{\"metadata\":{\"name\":\"a\"},\"data\":{\"a\":\"1\"},\"immutable\":true}");
    struct tt_object old = stored(f, &first);
    struct tt_object next = updated(
        f, &old, "{\"metadata\":{\"name\":\"a\"},\"data\":{\"a\":\"2\"},\"immutable\":true}",
        TT_PART_MAIN);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_EINVALID);
    assert_true(has_cause(f, "data", "Forbidden: field is immutable when `immutable` is set"));
    first = created(f, kind_of(f, "v1", "Secret"), "{\"metadata\":{\"name\":\"a\"}}");
    old = stored(f, &first);
    next = updated(f, &old, "{\"metadata\":{\"name\":\"a\"},\"type\":\"other\"}", TT_PART_MAIN);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_EINVALID);
    assert_true(has_cause(f, "type", "Invalid value: \"other\": field is immutable"));
}

/* The spec was stored before validation rejected it. */
static void placement_validation_is_ratcheted(void **state)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"p\",\"labels\":{\"now\":\"%s\"}},\"spec\":{\"selector\":{},"
        "\"sites\":{},\"spread\":\"Divided\",\"replicas\":%d,\"local\":[\"spec.replicas\"],"
        "\"failover\":{\"afterSeconds\":60}}}";
    struct fixture *f = *state;
    char text[512];
    (void)snprintf(text, sizeof text, json, "old", 4);
    struct tt_object first = created(f, kind_of(f, "site.tutti.dev/v1", "Placement"), text);
    assert_int_equal(tt_object_validate(&first, &f->issues, &f->err), TT_EINVALID);
    struct tt_object old = stored(f, &first);
    for (int more = 0; more < 2; more++) {
        (void)snprintf(text, sizeof text, json, "new", 4 + more);
        struct tt_object next = updated(f, &old, text, TT_PART_MAIN);
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                         more ? TT_EINVALID : TT_OK);
    }
}

static void an_invalid_stored_spec_does_not_block_deletion(void **state)
{
    static const char json[] = "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"controller\":\"?\"}}";
    struct fixture *f = *state;
    struct tt_object first = created(f, kind_of(f, "networking.k8s.io/v1", "IngressClass"), json);
    for (int is_deleting = 0; is_deleting < 2; is_deleting++) {
        struct tt_object old = stored(f, &first);
        assert_true(!is_deleting || tt_json_set_str(old.doc, old.root, "metadata.deletionTimestamp",
                                                    TT_STR("2026-01-01T00:00:00Z")));
        struct tt_object next = updated(f, &old, json, TT_PART_MAIN);
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                         is_deleting ? TT_OK : TT_EINVALID);
    }
}

static void names_and_pull_secrets_are_ratcheted(void **state)
{
    static const char *const json[] = {
        "{\"metadata\":{\"name\":\"web.eu\"},\"spec\":{\"server\":{\"provider\":\"p\"}}}",
        ("{\"metadata\":{\"name\":\"a\"},\"type\":\"kubernetes.io/dockercfg\","
         "\"data\":{\".dockercfg\":\"ew==\"}}")};
    static const char *const kinds[][2] = {{"infra.tutti.dev/v1", "ServerPool"}, {"v1", "Secret"}};
    struct fixture *f = *state;
    for (size_t i = 0; i < 2; i++) {
        struct tt_object first = created(f, kind_of(f, kinds[i][0], kinds[i][1]), json[i]);
        assert_int_equal(tt_object_validate(&first, &f->issues, &f->err), TT_EINVALID);
        struct tt_object old = stored(f, &first), next = updated(f, &old, json[i], TT_PART_MAIN);
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, NULL), 0);
    }
}

/* Earlier versions did not validate the definition's Version field. */
static void state_machine_validation_is_ratcheted(void **state)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"m\",\"labels\":{\"now\":\"%s\"}},\"spec\":{\"definition\":\"{"
        "\\\"Version\\\":\\\"0.%d\\\",\\\"StartAt\\\":\\\"A\\\",\\\"States\\\":{\\\"A\\\":{"
        "\\\"Type\\\":\\\"Succeed\\\"}}}\"}}";
    struct fixture *f = *state;
    char text[512];
    (void)snprintf(text, sizeof text, json, "old", 8);
    struct tt_object first = created(f, kind_of(f, "workflow.tutti.dev/v1", "StateMachine"), text);
    assert_int_equal(tt_object_validate(&first, &f->issues, &f->err), TT_EINVALID);
    struct tt_object old = stored(f, &first);
    for (int more = 0; more < 2; more++) {
        (void)snprintf(text, sizeof text, json, "new", 8 + more);
        struct tt_object next = updated(f, &old, text, TT_PART_MAIN);
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                         more ? TT_EINVALID : TT_OK);
    }
}

/* On failover, another site recreates the workload with the number of replicas that the Placement
 * assigns. */
static void failover_with_local_replicas_needs_count(void **state)
{
    struct fixture *f = *state;
    struct tt_object placement =
        created(f, kind_of(f, "site.tutti.dev/v1", "Placement"),
                "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"selector\":{},\"sites\":{},\"spread\":"
                "\"divide\",\"count\":2,\"replicas\":4,\"local\":[\"spec.replicas\"],\"failover\":{"
                "\"afterSeconds\":60}}}");
    assert_int_equal(tt_object_validate(&placement, &f->issues, &f->err), TT_OK);
}

/* Jobs were stored with overlapping indexes before validation rejected them. */
static void job_validation_is_ratcheted(void **state)
{
    struct fixture *f = *state;
    struct tt_object first = created(
        f, kind_of(f, "batch/v1", "Job"),
        "{\"metadata\":{\"name\":\"j\"},\"spec\":{\"completionMode\":\"Indexed\",\"completions\":9,"
        "\"successPolicy\":{\"rules\":[{\"succeededIndexes\":\"0-3,2\"}]},\"template\":{\"spec\":{"
        "\"restartPolicy\":\"Never\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}");
    assert_int_equal(tt_object_validate(&first, &f->issues, &f->err), TT_EINVALID);
    struct tt_object old = stored(f, &first), next = stored(f, &first);
    assert_true(tt_json_set(next.doc, next.root, "spec.suspend", yyjson_mut_true(next.doc)));
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_OK);
}

/* DaemonSets were stored with these bounds before validation rejected them. */
static void daemon_set_validation_is_ratcheted(void **state)
{
    static const char json[] =
        "{\"metadata\":{\"name\":\"d\",\"labels\":{\"now\":\"%s\"}},\"spec\":{\"updateStrategy\":{"
        "\"rollingUpdate\":{\"maxSurge\":%d,\"maxUnavailable\":%d}},\"selector\":{\"matchLabels\":{"
        "\"a\":\"b\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}}";
    struct fixture *f = *state;
    char text[512];
    for (int bound = 0; bound < 2; bound++) {
        (void)snprintf(text, sizeof text, json, "old", bound, bound);
        struct tt_object first = created(f, kind_of(f, "apps/v1", "DaemonSet"), text);
        assert_int_equal(tt_object_validate(&first, &f->issues, &f->err), TT_EINVALID);
        struct tt_object old = stored(f, &first);
        (void)snprintf(text, sizeof text, json, "new", bound, bound);
        struct tt_object next = updated(f, &old, text, TT_PART_MAIN);
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                         TT_OK);
        (void)snprintf(text, sizeof text, json, "new", 1 - bound, 1 - bound);
        next = updated(f, &old, text, TT_PART_MAIN);
        assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                         TT_EINVALID);
    }
}

static void qos_class_considers_cpu_and_memory_of_all_containers(void **state)
{
    static const char *const cases[][3] = {
        {"\"cpu\":\"1\",\"memory\":\"1\"", "\"cpu\":\"1\",\"memory\":\"1\"", "Guaranteed"},
        {"", "\"cpu\":\"1\",\"memory\":\"1\"", "Burstable"},
        {"\"cpu\":\"1\"", "", "Burstable"},
        {"", "\"ephemeral-storage\":\"1\"", "BestEffort"}};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"initContainers\":[{\"name\":\"i\","
            "\"image\":\"i\",\"resources\":{\"limits\":{%s}}}],\"containers\":[{\"name\":\"c\","
            "\"image\":\"i\",\"resources\":{\"limits\":{%s}}}]}}",
            cases[i][0], cases[i][1]);
        struct tt_object pod = created(f, kind_of(f, "v1", "Pod"), json);
        assert_true(tt_str_eq_c(tt_json_mut_get_str(pod.root, "status.qosClass"), cases[i][2]));
    }
}

static void only_some_pod_fields_are_mutable(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *pod = kind_of(f, "v1", "Pod");
    struct tt_object first = created(f, pod,
                                     "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"containers\":[{"
                                     "\"name\":\"c\",\"image\":\"i:1\"}]}}");
    struct tt_object old = stored(f, &first);
    assert_true(tt_str_eq_c(tt_json_mut_get_str(old.root, "status.phase"), "Pending"));
    assert_true(tt_str_eq_c(tt_json_mut_get_str(old.root, "status.qosClass"), "BestEffort"));
    struct tt_object next;
    assert_int_equal(tt_object_stored(pod, f->arena, tt_buf_view(&f->buf), 0, &next, NULL), TT_OK);
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(next.root, "spec.containers"));
    assert_true(tt_json_put_str(next.doc, container, TT_STR("image"), TT_STR("i:2")));
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_OK);
    assert_true(tt_json_set_str(next.doc, next.root, "spec.nodeName", TT_STR("n1")));
    assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_EINVALID);
    assert_true(tt_json_remove_path(next.root, "spec.nodeName"));
    assert_true(tt_json_put_str(next.doc, container, TT_STR("name"), TT_STR("d")));
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&next, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_EINVALID);
    assert_true(has_cause(f, "spec", "Forbidden: pod updates may not change fields"));
}

/* The result must equal the encoding of a full copy of the object with the new status. */
static void status_is_spliced_into_stored_form(void **state)
{
    static const char *const statuses[] = {"{\"phase\":\"Pending\"}", "{\"phase\":\"Running\"}"};
    struct fixture *f = *state;
    const struct tt_kind *pod = kind_of(f, "v1", "Pod");
    struct tt_object object = created(f, pod,
                                      "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"containers\":[{"
                                      "\"name\":\"c\",\"image\":\"\\\"i\\u0007\"}]}}");
    (void)tt_json_remove_path(object.root, "status"); /* the first status is appended */
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        TT_AUTO_BUF struct tt_buf text;
        yyjson_doc *before = NULL;
        yyjson_mut_doc *status = NULL;
        uint32_t splice;
        tt_buf_init(&text, 4096);
        const char *stored_text = encoded(f, &object, &splice);
        assert_int_equal(tt_json_read(f->arena, tt_str_c(stored_text), &before, NULL), TT_OK);
        assert_int_equal(tt_json_parse(f->arena, tt_str_c(statuses[i]), TT_JSON_DUPLICATES_REJECT,
                                       NULL, &status, NULL),
                         TT_OK);
        tt_object_write_status(&text, yyjson_doc_get_root(before), yyjson_mut_doc_get_root(status));
        assert_true(tt_json_set(object.doc, object.root, "status",
                                tt_json_copy(object.doc, yyjson_mut_doc_get_root(status))));
        assert_string_equal(text.ptr, encoded(f, &object, &splice));
    }
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(config_map_is_stored_without_resource_version),
        T(unknown_fields_are_named_by_path),
        T(wrong_types_are_rejected_with_the_field),
        T(a_full_deployment_passes_strict_validation_and_gets_defaults),
        T(pod_tolerates_unready_node_for_five_minutes),
        T(explicit_zero_is_not_defaulted),
        T(causes_name_the_fields),
        T(a_missing_selector_is_required),
        T(names_are_generated),
        T(string_data_of_a_secret_becomes_data),
        T(a_secret_may_have_many_keys),
        T(resource_names_per_container_are_limited),
        T(a_namespace_is_active_and_labelled),
        T(the_request_namespace_must_agree),
        T(generation_follows_spec_and_only_spec),
        T(volume_status_update_drops_annotations),
        T(server_fields_survive_an_update),
        T(immutable_fields_cannot_change),
        T(daemon_set_validation_is_ratcheted),
        T(job_validation_is_ratcheted),
        T(an_invalid_stored_spec_does_not_block_deletion),
        T(names_and_pull_secrets_are_ratcheted),
        T(placement_validation_is_ratcheted),
        T(state_machine_validation_is_ratcheted),
        T(failover_with_local_replicas_needs_count),
        T(qos_class_considers_cpu_and_memory_of_all_containers),
        T(only_some_pod_fields_are_mutable),
        T(lists_of_enumerated_values_are_limited),
        T(status_is_spliced_into_stored_form),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
