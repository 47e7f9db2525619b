/* Tests that unsupported fields produce warnings and supported fields do not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "model/object/warnings.h"

/* Writes the warnings for an object to `text`, one per line. */
static void collect_warnings(const char *api_version, const char *kind, const char *json,
                             struct tt_buf *text)
{
    struct tt_registry *registry = NULL;
    struct tt_issues issues;
    struct tt_object object;
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 16, 1 << 24);
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    const struct tt_kind *type = tt_kinds_kind(kinds, tt_str_c(api_version), tt_str_c(kind));
    tt_issues_init(&issues, arena);
    assert_int_equal(
        tt_object_decode(type, tt_str_c(json), TT_FIELDS_STRICT, &issues, &object, NULL), TT_OK);
    tt_object_warnings(&object, TT_POD_PRIVILEGED, &issues);
    for (size_t i = 0; i < issues.count; i++) {
        tt_buf_str(text, issues.items[i].message);
        tt_buf_char(text, '\n');
    }
    tt_registry_free(registry);
}

static void ordinary_pod_has_no_warnings(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    collect_warnings(
        "v1", "Pod",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"hostNetwork\":true,\"affinity\":{},"
        "\"setHostnameAsFQDN\":false,\"dnsPolicy\":\"Default\",\"volumes\":[{\"name\":\"a\","
        "\"emptyDir\":{}},{\"name\":\"b\",\"projected\":{\"sources\":[{\"secret\":{\"name\":"
        "\"s\"}}]}}],\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"livenessProbe\":{"
        "\"httpGet\":{\"port\":80,\"scheme\":\"HTTP\"}},\"lifecycle\":{\"preStop\":{\"exec\":{"
        "\"command\":[\"x\"]}}},\"volumeMounts\":[{\"name\":\"a\",\"mountPath\":\"/a\","
        "\"mountPropagation\":\"None\"}]}]}}",
        &text);
    assert_int_equal(text.len, 0);
    collect_warnings("v1", "ConfigMap", "{\"metadata\":{\"name\":\"p\"}}", &text);
    assert_int_equal(text.len, 0);
}

static void admission_rule_for_deliveries_has_a_warning(void **state)
{
    (void)state;
    static const char *const kinds[] = {"ValidatingAdmissionPolicy", "MutatingAdmissionPolicy",
                                        "ValidatingWebhookConfiguration",
                                        "MutatingWebhookConfiguration"};
    for (size_t i = 0; i < 4; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1 << 16);
        collect_warnings("admissionregistration.k8s.io/v1", kinds[i],
                         i < 2 ? "{\"spec\":{\"matchConstraints\":{\"resourceRules\":[{"
                                 "\"resources\":[\"*\",\"deliveries\"]}]}}}"
                               : "{\"webhooks\":[{\"rules\":[{"
                                 "\"resources\":[\"*\",\"deliveries\"]}]}]}",
                         &text);
        assert_true(text.len > 0 && strstr(text.ptr, "resources[1]: a Placement's updates"));
    }
}

static void each_field_without_effect_is_named(void **state)
{
    (void)state;
    static const char *const expected[] = {
        "spec.template.spec.hostUsers: not supported yet: the pod's containers will not start",
        "spec.template.spec.schedulingGates: not supported yet: the field is stored but has no "
        "effect",
        "spec.template.spec.containers[0].volumeMounts[1].recursiveReadOnly: not supported yet: "
        "the pod's containers will not start",
        "spec.template.spec.volumes[1].nfs: not supported yet: the pod's containers will not "
        "start",
        "spec.template.spec.volumes[2].projected.sources[0].clusterTrustBundle: not supported "
        "yet: the pod's containers will not start",
    };
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf expected_text;
    tt_buf_init(&text, 1 << 16);
    tt_buf_init(&expected_text, 1 << 16);
    collect_warnings(
        "apps/v1", "Deployment",
        "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
        "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{\"hostUsers\":false,"
        "\"schedulingGates\":[{\"name\":\"g\"}],\"initContainers\":[{"
        "\"name\":\"i\",\"image\":\"i\",\"restartPolicy\":\"Always\"}],\"containers\":[{"
        "\"name\":\"c\",\"image\":\"i\",\"livenessProbe\":{\"grpc\":{\"port\":80}},"
        "\"volumeMounts\":[{\"name\":\"a\",\"mountPath\":\"/a\"},{\"name\":\"a\",\"mountPath\":"
        "\"/b\",\"recursiveReadOnly\":\"Enabled\"}]}],\"volumes\":[{\"name\":\"a\","
        "\"emptyDir\":{}},{\"name\":\"n\",\"nfs\":{"
        "\"server\":\"s\",\"path\":\"/\"}},{\"name\":\"t\",\"projected\":{\"sources\":[{"
        "\"clusterTrustBundle\":{\"path\":\"t\"}}]}}]}}}}",
        &text);
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        tt_buf_printf(&expected_text, "%s\n", expected[i]);
    }
    assert_string_equal(text.ptr, expected_text.ptr);
}

static void storage_limits_do_not_warn(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    collect_warnings(
        "v1", "Pod",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"volumes\":[{\"name\":\"a\",\"emptyDir\":{"
        "\"medium\":\"Memory\",\"sizeLimit\":\"1Mi\"}},{\"name\":\"b\",\"emptyDir\":{"
        "\"sizeLimit\":\"1Mi\"}}],\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"resources\":{"
        "\"limits\":{\"memory\":\"1Mi\",\"ephemeral-storage\":\"1Mi\"}}}]}}",
        &text);
    assert_int_equal(text.len, 0);
}

static void namespace_named_like_a_domain_has_a_warning(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 16);
    collect_warnings("v1", "Namespace", "{\"metadata\":{\"name\":\"team-com\"}}", &text);
    assert_int_equal(text.len, 0);
    collect_warnings("v1", "Namespace", "{\"metadata\":{\"name\":\"com\"}}", &text);
    assert_true(tt_str_find_str(tt_buf_view(&text), TT_STR("example.com")) >= 0);
}

static void exception_by_name_or_label_needs_namespaces(void **state)
{
    (void)state;
    static const struct {
        const char *selector;
        bool has_warning;
    } cases[] = {{"\"names\":[\"a\"]", true},
                 {"\"matchLabels\":{\"a\":\"b\"},\"namespaces\":[]", true},
                 {"\"names\":[\"a\"],\"namespaces\":[\"*\"]", false},
                 {"\"kinds\":[\"Pod\"]", false}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1 << 16);
        TT_AUTO_FREE char *json = tt_xasprintf("{\"spec\":{\"selector\":{%s}}}", cases[i].selector);
        collect_warnings("policy.tutti.dev/v1", "PolicyException", json, &text);
        assert_int_equal(text.len > 0, cases[i].has_warning);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_pod_has_no_warnings),
        cmocka_unit_test(admission_rule_for_deliveries_has_a_warning),
        cmocka_unit_test(each_field_without_effect_is_named),
        cmocka_unit_test(storage_limits_do_not_warn),
        cmocka_unit_test(namespace_named_like_a_domain_has_a_warning),
        cmocka_unit_test(exception_by_name_or_label_needs_namespaces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
