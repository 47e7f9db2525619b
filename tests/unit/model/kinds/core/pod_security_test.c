/* Tests what each Pod Security Standards level forbids. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "model/kinds/core/pod_security.h"

#define GOOD                                                                                       \
    "\"allowPrivilegeEscalation\":false,\"runAsNonRoot\":true,\"capabilities\":{\"drop\":["        \
    "\"ALL\"]},"                                                                                   \
    "\"seccompProfile\":{\"type\":\"RuntimeDefault\"}"
#define POD(of_pod, of_container)                                                                  \
    "{\"spec\":{" of_pod "\"containers\":[{\"name\":\"a\"," of_container "}]}}"
#define PLAIN "\"image\":\"i\""

/* The expected findings per level; NULL means none. */
static const struct {
    const char *pod, *baseline, *restricted;
} cases[] = {
    {POD("", "\"securityContext\":{" GOOD "}"), NULL, NULL},
    {POD("\"securityContext\":{\"runAsNonRoot\":true,\"seccompProfile\":{\"type\":\"Localhost\"}},",
         "\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":"
         "[\"ALL\"],\"add\":[\"NET_BIND_SERVICE\"]}}"),
     NULL, NULL},
    {POD("", PLAIN), NULL,
     "unrestricted capabilities (container \"a\" must set securityContext.capabilities.drop="
     "[\"ALL\"]), allowPrivilegeEscalation != false (container \"a\" must set securityContext."
     "allowPrivilegeEscalation=false), runAsNonRoot != true (container \"a\" must set "
     "securityContext.runAsNonRoot=true), seccompProfile (container \"a\" must set "
     "securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\")"},
    {POD("", "\"securityContext\":{" GOOD "},\"startupProbe\":{\"httpGet\":{\"port\":1}},"
             "\"lifecycle\":{\"preStop\":{\"httpGet\":{\"host\":\"127.0.0.1\"}}}"),
     "probe or lifecycle host (container \"a\" must not set a host in lifecycle.preStop)",
     "probe or lifecycle host (container \"a\" must not set a host in lifecycle.preStop)"},
    {POD("\"hostNetwork\":true,", "\"securityContext\":{" GOOD "}"),
     "host namespaces (pod must not set hostNetwork)",
     "host namespaces (pod must not set hostNetwork)"},
    {POD("\"volumes\":[{\"name\":\"v\",\"hostPath\":{\"path\":\"/\"}}],",
         "\"securityContext\":{" GOOD "}"),
     "hostPath volumes (pod must not use the volume v)",
     "restricted volume types (pod must not use volumes of the type hostPath)"},
    {POD("", "\"securityContext\":{" GOOD ",\"privileged\":true}"),
     "privileged (container \"a\" must not set securityContext.privileged=true)",
     "privileged (container \"a\" must not set securityContext.privileged=true)"},
    {POD("", "\"ports\":[{\"hostPort\":80}],\"securityContext\":{" GOOD ",\"procMount\":"
             "\"Unmasked\"}"),
     "procMount (container \"a\" must not set securityContext.procMount=\"Unmasked\"), hostPort "
     "(container \"a\" must not use a hostPort)",
     "procMount (container \"a\" must not set securityContext.procMount=\"Unmasked\"), hostPort "
     "(container \"a\" must not use a hostPort)"},
    {POD("\"securityContext\":{\"sysctls\":[{\"name\":\"kernel.msgmax\"},{\"name\":"
         "\"net.ipv4.tcp_syncookies\"}],\"seLinuxOptions\":{\"type\":\"spc_t\"}},",
         "\"securityContext\":{" GOOD "}"),
     "forbidden sysctls (pod must not set kernel.msgmax), seLinuxOptions (pod must not set "
     "securityContext.seLinuxOptions.type to spc_t)",
     "forbidden sysctls (pod must not set kernel.msgmax), seLinuxOptions (pod must not set "
     "securityContext.seLinuxOptions.type to spc_t)"},
    {"{\"metadata\":{\"annotations\":{\"container.apparmor.security.beta.kubernetes.io/a\":"
     "\"unconfined\"}},\"spec\":{\"ephemeralContainers\":[{\"name\":\"e\",\"securityContext\":{"
     "\"runAsNonRoot\":false,\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":"
     "[\"ALL\"],\"add\":[\"SYS_ADMIN\"]}}}],\"securityContext\":{\"runAsNonRoot\":true,"
     "\"runAsUser\":0,\"seccompProfile\":{\"type\":\"Unconfined\"}}}}",
     "forbidden AppArmor profile (pod must not name unconfined), seccompProfile (pod must not set "
     "securityContext.seccompProfile.type to \"Unconfined\"), non-default capabilities (container "
     "\"e\" must not include in securityContext.capabilities.add SYS_ADMIN)",
     "forbidden AppArmor profile (pod must not name unconfined), seccompProfile (pod must not set "
     "securityContext.seccompProfile.type to \"Unconfined\"), runAsUser=0 (pod must not set "
     "runAsUser=0), unrestricted capabilities (container \"e\" must not include in "
     "securityContext.capabilities.add SYS_ADMIN), runAsNonRoot != true (container \"e\" must set "
     "securityContext.runAsNonRoot=true)"},
};

static void assert_findings(const char *pod, enum tt_pod_security level, const char *expected)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 16, 1 << 20);
    TT_AUTO_BUF struct tt_buf found;
    yyjson_mut_doc *doc = NULL;
    tt_buf_init(&found, 1 << 16);
    assert_int_equal(
        tt_json_parse(arena, tt_str_c(pod), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), TT_OK);
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    tt_pod_security_check(level, yyjson_mut_obj_get(root, "metadata"),
                          yyjson_mut_obj_get(root, "spec"), TT_STR(""), &found);
    tt_buf_char(&found, '\0');
    assert_string_equal(found.ptr, expected != NULL ? expected : "");
}

static void each_level_forbids_what_it_should(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_findings(cases[i].pod, TT_POD_PRIVILEGED, NULL);
        assert_findings(cases[i].pod, TT_POD_BASELINE, cases[i].baseline);
        assert_findings(cases[i].pod, TT_POD_RESTRICTED, cases[i].restricted);
    }
}

/* A long value must not overflow the findings buffer, because a pod with no findings is
 * admitted. */
static void long_value_does_not_hide_findings(void **state)
{
    char value[9000];
    (void)state;
    memset(value, 'x', sizeof value);
    value[sizeof value - 1] = '\0';
    TT_AUTO_FREE char *pod = tt_xasprintf(
        "{\"spec\":{\"securityContext\":{\"seLinuxOptions\":{\"type\":\"%s\"}},\"hostPID\":true}}",
        value);
    assert_findings(pod, TT_POD_BASELINE,
                    "host namespaces (pod must not set hostPID), seLinuxOptions (pod must not set "
                    "securityContext.seLinuxOptions.type to ...)");
}

static void localhost_profile_must_confine(void **state)
{
    (void)state;
    assert_findings(
        "{\"metadata\":{\"annotations\":{\"container.apparmor.security.beta.kubernetes.io/a\":"
        "\"localhost/unconfined\"}},\"spec\":{\"securityContext\":{\"appArmorProfile\":{"
        "\"type\":\"Localhost\",\"localhostProfile\":\"unconfined\"}}}}",
        TT_POD_BASELINE,
        "forbidden AppArmor profile (pod must not name localhost/unconfined), forbidden "
        "AppArmor profile (pod must not set "
        "securityContext.appArmorProfile.localhostProfile to \"unconfined\")");
    assert_findings(POD("", "\"securityContext\":{\"appArmorProfile\":{\"type\":\"Localhost\","
                            "\"localhostProfile\":\"web\"}}"),
                    TT_POD_BASELINE, NULL);
}

static void unknown_level_is_restricted(void **state)
{
    (void)state;
    assert_int_equal(tt_pod_security_level(TT_STR("")), TT_POD_PRIVILEGED);
    assert_int_equal(tt_pod_security_level(TT_STR("privileged")), TT_POD_PRIVILEGED);
    assert_int_equal(tt_pod_security_level(TT_STR("baseline")), TT_POD_BASELINE);
    assert_int_equal(tt_pod_security_level(TT_STR("Baseline")), TT_POD_RESTRICTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_level_forbids_what_it_should),
        cmocka_unit_test(long_value_does_not_hide_findings),
        cmocka_unit_test(localhost_profile_must_confine),
        cmocka_unit_test(unknown_level_is_restricted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
