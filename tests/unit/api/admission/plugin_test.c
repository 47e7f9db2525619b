#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/plugin.h"
#include "model/schema/registry.h"

#define ADDRESS_OF(symbol) &(symbol),
static const struct tt_admission_plugin *const plugins[] = {ADMISSION_PLUGINS(ADDRESS_OF)};
enum { PLUGIN_COUNT = sizeof plugins / sizeof plugins[0] };

static void assert_chain(const char *group, const char *plural, const char *expected)
{
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, 1024);
    for (size_t i = 0; i < PLUGIN_COUNT; i++) {
        if (admission_plugin_matches(plugins[i], tt_str_c(group), tt_str_c(plural))) {
            tt_buf_printf(&names, "%s%s", names.len > 0 ? " " : "", plugins[i]->name);
        }
    }
    if (!tt_str_eq_c(tt_buf_view(&names), expected)) {
        fail_msg("%s: \"%.*s\", expected \"%s\"", plural, TT_STR_ARG(tt_buf_view(&names)),
                 expected);
    }
}

static void plugins_of_a_resource_run_in_order(void **state)
{
    (void)state;
    assert_chain("", "pods",
                 "ServiceAccount RuntimeClass Priority CrossNamespacePodAffinity LimitRanger "
                 "VerticalPodAutoscalerPods PodResize PodSecurity");
    assert_chain("", "persistentvolumeclaims", "StorageObjectInUseProtection DefaultStorageClass");
    assert_chain("rbac.authorization.k8s.io", "clusterrolebindings", "RoleEscalation");
    assert_chain("terraform.tutti.dev", "awsvpcs", "Infrastructure");
    assert_chain("", "configmaps", "");
    assert_chain("example.com", "pods", "");
}

/* A misspelled resource would silently disable a plugin. */
static void every_declared_resource_exists(void **state)
{
    (void)state;
    struct tt_registry *registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    for (size_t i = 0; i < PLUGIN_COUNT; i++) {
        size_t declared = 0, found = 0;
        for (size_t j = 0; j < ADMISSION_PLUGIN_RESOURCES_MAX; j++) {
            const struct tt_admission_resource *resource = &plugins[i]->resources[j];
            declared += resource->plural.len > 0 && !tt_str_eq_c(resource->plural, "*");
            for (size_t k = 0; k < tt_kinds_count(kinds); k++) {
                const struct tt_kind *kind = tt_kinds_at(kinds, k);
                if (tt_str_eq(kind->group, resource->group) &&
                    tt_str_eq(kind->plural, resource->plural)) {
                    found++;
                    break;
                }
            }
        }
        if (declared == 0 || found != declared) {
            fail_msg("%s: %zu of %zu resources exist", plugins[i]->name, found, declared);
        }
    }
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plugins_of_a_resource_run_in_order),
        cmocka_unit_test(every_declared_resource_exists),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
