#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/stack_resource.h"
#include "model/schema/registry.h"
#include "model/stack/change.h"
#include "model/stack/ignore.h"
#include "model/stack/inventory.h"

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
                 "HubTenants "
                 "ServiceAccount RuntimeClass PodNodeSelector Priority CrossNamespacePodAffinity "
                 "LimitRanger VerticalPodAutoscalerPods PodResize NodeReservation MirrorPod "
                 "PodSecurity StorageObjectInUseProtection PlacedRetention");
    assert_chain(
        "", "persistentvolumeclaims",
        "HubTenants LimitRanger StorageObjectInUseProtection DefaultStorageClass PlacedRetention");
    assert_chain("rbac.authorization.k8s.io", "clusterrolebindings",
                 "HubTenants RoleEscalation PlacedRetention");
    assert_chain("terraform.tutti.dev", "awsvpcs",
                 "HubTenants Infrastructure TerraformAuthor PlacedRetention");
    assert_chain("", "configmaps", "HubTenants PlacedRetention");
    assert_chain("example.com", "pods", "HubTenants PlacedRetention");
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
        if ((plugins[i]->resources[0].plural.len == 0) != plugins[i]->is_global ||
            found != declared) {
            fail_msg("%s: %zu of %zu resources exist", plugins[i]->name, found, declared);
        }
    }
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
}

/* The specs with which a Stack restores something that admission authorizes, for the kinds without
 * status.author. NULL: the kind's plugins authorize nothing that a preserved field could abuse. */
static const struct {
    const char *kind, *spec;
} grants[] = {
    {"AWSAccount", "{\"credentialsSecretRef\":{\"name\":\"a\"}}"},
    {"CredentialSource", "{\"secretRef\":{\"namespace\":\"a\"}}"},
    {"DNSRecordSet", "{\"tsigSecretRef\":{\"name\":\"a\"}}"},
    {"Function", "{\"secret\":\"a\"}"},
    {"GitRepository", "{\"serviceAccountName\":\"a\"}"},
    {"GitRepository", "{\"webhook\":{\"secretRef\":{\"name\":\"a\"}}}"},
    {"LoadBalancer", "{\"aws\":{\"credentialsSecretRef\":{\"name\":\"a\"}}}"},
    {"Provider", "{\"hostIdentity\":true}"},
    {"Provider", "{\"secrets\":[{\"secret\":\"a\"}]}"},
    {"Provider", "{\"workloadIdentity\":{\"serviceAccount\":\"a\"}}"},
    {"S3Bucket", "{\"credentialsSecretRef\":{\"name\":\"a\"}}"},
    {"Server", "{\"provider\":\"a\"}"},
    {"ServerPool", "{\"additionalLocations\":[{\"provider\":\"a\"}]}"},
    {"ServerPool", "{\"records\":{\"aws\":{\"credentialsSecretRef\":{\"name\":\"a\"}}}}"},
    {"ServerPool", "{\"server\":{\"aws\":{\"credentialsSecretRef\":{\"name\":\"a\"}}}}"},
    {"ServerPool", "{\"software\":{\"sshKeySecretRef\":{\"name\":\"a\"}}}"},
    {"Software", "{\"playbook\":\"a\"}"},
    /* Their specs are immutable. */
    {"Approval", NULL},
    {"StateMachineVersion", NULL},
    {"Task", NULL},
    /* They have their own checks (model/stack/ignore.c). */
    {"Execution", NULL},
    {"Placement", NULL},
    {"Stack", NULL},
    {"StateMachine", NULL},
    /* Their plugins authorize no field that a manifest can restore. */
    {"Activator", NULL},
    {"LoadBalancer", NULL},
    {"LoadBalancerBackend", NULL},
    {"AddressPool", NULL},
    {"CredentialClaim", NULL},
    {"CredentialLease", NULL},
    {"Delivery", NULL},
    {"PolicyException", NULL},
    {"PriceBook", NULL},
    {"Site", NULL},
    {"VirtualHost", NULL},
    {"StateMachineAlias", NULL},
};

/* Reports whether the Stack a/web preserves an unspecified field when it applies `spec` to an
 * object with the spec `stored`, which the Stack a/`writer` wrote last. */
static bool preserves(const struct tt_kind *kind, const char *writer, const char *stored,
                      const char *spec)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 12, 1 << 20);
    const struct tt_stack_resource resource = {.kind = kind};
    struct tt_stack_change change = {.resource = &resource, .is_drift = true};
    yyjson_doc *doc = NULL;
    const char *text = tt_arena_printf(
        arena,
        "{\"spec\":%s,\"manifest\":{\"spec\":%s},"
        "\"status\":{\"author\":{\"stack\":{\"namespace\":\"a\",\"name\":\"%s\"}}}}",
        stored, spec, writer);
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &doc, NULL), TT_OK);
    change.stored = yyjson_doc_get_root(doc);
    assert_int_equal(tt_json_mutable(arena, change.stored, &change.desired.doc, NULL), TT_OK);
    yyjson_mut_val *root = change.desired.root = yyjson_mut_doc_get_root(change.desired.doc);
    assert_true(tt_json_set_str(change.desired.doc, root, "spec.added", TT_STR("a")));
    const struct tt_stack_id stack = {TT_STR("a"), TT_STR("web")};
    assert_true(tt_ignore_drop_foreign(&change, &stack, yyjson_mut_obj_get(root, "manifest")));
    return tt_json_mut_get(root, "spec.added") != NULL;
}

static void check_preserved_fields(const struct tt_kind *kind)
{
    bool is_listed = false, has_plugin = false;
    for (size_t i = 0; i < sizeof grants / sizeof grants[0]; i++) {
        const char *spec = grants[i].spec;
        bool is_match = tt_str_eq_c(kind->kind, grants[i].kind);
        is_listed |= is_match;
        if (is_match && spec != NULL &&
            (preserves(kind, "web", "{}", spec) || !preserves(kind, "web", spec, spec))) {
            fail_msg("%s: %s is not a restricted field", grants[i].kind, spec);
        }
    }
    for (size_t i = 0; i < PLUGIN_COUNT; i++) {
        has_plugin |= !plugins[i]->is_global && admission_plugin_applies(plugins[i], kind);
    }
    bool needs_rule = tt_path_type(kind->type, TT_STR("status.author")) != NULL ||
                      (has_plugin && tt_str_ends(kind->group, TT_STR(".tutti.dev")));
    if (!is_listed && preserves(kind, "other", "{}", "{}") == needs_rule) {
        fail_msg("%.*s: add the fields that its plugins authorize to `grants`",
                 TT_STR_ARG(kind->kind));
    }
    assert_true(preserves(kind, "web", "{}", "{}"));
}

/* A Stack's update is authorized for the Stack, including the fields that it preserves. */
static void stacks_authorize_no_foreign_fields(void **state)
{
    (void)state;
    struct tt_registry *registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        check_preserved_fields(tt_kinds_at(kinds, i));
    }
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
}

static void stacks_run_every_deletion_check(void **state)
{
    (void)state;
    for (size_t i = 0; i < PLUGIN_COUNT; i++) {
        const struct tt_admission_resource *resources = plugins[i]->resources;
        if (plugins[i]->authorize_deletion == NULL || plugins[i] == &admission_stack_plugin) {
            continue;
        }
        for (size_t n = 0; n < ADMISSION_PLUGIN_RESOURCES_MAX && resources[n].plural.len > 0; n++) {
            const struct tt_object_ref ref = {.group = resources[n].group,
                                              .resource = resources[n].plural};
            if (admission_resource_deletion_check(&ref) != plugins[i]->authorize_deletion) {
                fail_msg("add %s to admission_resource_deletion_check", plugins[i]->name);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plugins_of_a_resource_run_in_order),
        cmocka_unit_test(every_declared_resource_exists),
        cmocka_unit_test(stacks_authorize_no_foreign_fields),
        cmocka_unit_test(stacks_run_every_deletion_check),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
