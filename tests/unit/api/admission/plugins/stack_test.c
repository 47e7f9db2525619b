/* Tests that a Stack's permissions are checked against the objects that will be stored, not only
 * against its manifest. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/plugin.h"
#include "tests/support/default_rbac.h"

#define SECRET                                                                                     \
    "{\"argument\":\"password\",\"namespace\":\"vault\",\"secret\":\"cloud\",\"key\":\"p\"}"
#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define PROVIDER(name, secrets)                                                                    \
    "{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"Provider\",\"metadata\":{\"name\":\"" name  \
    "\"},\"spec\":{\"program\":\"p\",\"sha256\":\"" DIGEST "\",\"namespaces\":[\"shop\"]" secrets  \
    "}}"
#define ROLE(name, rules)                                                                          \
    "{\"apiVersion\":\"rbac.authorization.k8s.io/v1\",\"kind\":\"ClusterRole\",\"metadata\":{"     \
    "\"name\":\"" name                                                                             \
    "\",\"labels\":{\"rbac.authorization.k8s.io/aggregate-to-view\":\"true\"}}" rules "}"
#define INNER(more, spec)                                                                          \
    "{\"name\":\"a\"" more ",\"object\":{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":"          \
    "\"Stack\",\"metadata\":{\"name\":\"inner\"},\"spec\":{" spec "}}}"
#define RESOURCES(more)                                                                            \
    "\"resources\":[{\"name\":\"b\"" more ",\"object\":" PROVIDER("new", ",\"secrets\":[]") "}]"

/* The user eve may write Providers, Stacks and ClusterRoles, but may not read Secrets. */
static const struct {
    const char *key, *json;
} stored[] = {
    {TT_RBAC_PREFIX "clusterroles//eve",
     "{\"kind\":\"ClusterRole\",\"metadata\":{\"name\":\"eve\"},\"rules\":[{\"verbs\":[\"get\","
     "\"create\",\"update\",\"delete\"],\"apiGroups\":[\"infra.tutti.dev\","
     "\"rbac.authorization.k8s.io\"],\"resources\":[\"providers\",\"stacks\","
     "\"clusterroles\"]}]}"},
    {TT_RBAC_PREFIX "clusterrolebindings//eve",
     "{\"kind\":\"ClusterRoleBinding\",\"metadata\":{\"name\":\"eve\"},\"roleRef\":{\"apiGroup\":"
     "\"rbac.authorization.k8s.io\",\"kind\":\"ClusterRole\",\"name\":\"eve\"},\"subjects\":[{"
     "\"kind\":\"User\",\"apiGroup\":\"rbac.authorization.k8s.io\",\"name\":\"eve\"}]}"},
    {TT_RBAC_PREFIX "clusterroles//strong",
     "{\"kind\":\"ClusterRole\",\"metadata\":{\"name\":\"strong\"},\"rules\":[{\"verbs\":[\"*\"],"
     "\"apiGroups\":[\"*\"],\"resources\":[\"*\"]}]}"},
    {"o/infra.tutti.dev/providers//cloud", PROVIDER("cloud", ",\"secrets\":[" SECRET "]")},
};

struct test_case {
    const char *resource; /* the Stack's only resource */
    int code;             /* expected result of admission */
};
static const struct test_case cases[] = {
#define ADOPTED(object) "{\"name\":\"a\",\"adopt\":true,\"object\":" object "}"
    {ADOPTED(PROVIDER("new", ",\"secrets\":[]")), TT_OK},
    {ADOPTED(PROVIDER("new", "")), TT_EFORBIDDEN}, /* could be created later with secrets */
    {ADOPTED(PROVIDER("new", ",\"secrets\":null")), TT_EFORBIDDEN},
    {ADOPTED(PROVIDER("new", ",\"secrets\":[" SECRET "]")), TT_EFORBIDDEN},
    {ADOPTED(PROVIDER("new", ",\"secrets\":\"${parameters.given}\"")), TT_EFORBIDDEN},
    {ADOPTED(PROVIDER("cloud", "")), TT_EFORBIDDEN}, /* already references a Secret */
    {ADOPTED(ROLE("new", ",\"rules\":[]")), TT_OK},
    {ADOPTED(ROLE("new", "")), TT_EFORBIDDEN},
    {ADOPTED(ROLE("strong", "")), TT_EFORBIDDEN}, /* aggregation would grant its rules to viewers */
    {INNER("", RESOURCES("")), TT_OK},
    {INNER("", "\"parameters\":{\"of\":\"others\"}"), TT_EFORBIDDEN},
    {INNER(",\"adopt\":true", RESOURCES("")), TT_EFORBIDDEN},
    {INNER("", "\"resources\":[],\"outputs\":{\"x\":\"${configmap/private:data.y}\"}"),
     TT_EFORBIDDEN},
    {INNER("", "\"parameters\":{\"p\":\"${parameters.given}\"},\"resources\":[]"), TT_OK},
#undef ADOPTED
};

#define GIVEN "[" SECRET "]" /* a parameter that gives a Provider a Secret */

/* Stacks without resources. */
static const struct {
    const char *given;   /* parameter value */
    const char *outputs; /* JSON members of spec.outputs */
    int code;            /* expected result of admission */
} empty[] = {
    {GIVEN, "\"x\":\"${provider/cloud:metadata.name}\"", TT_OK},
    {GIVEN, "\"x\":\"${configmap/private:data.y}\"", TT_EFORBIDDEN},
    /* Parameters are not interpolated. */
    {"[\"at ${provider/cloud:metadata.name}\"]", "", TT_EINVALID},
    {"\"echo ${HOME} $${a.b}\"", "", TT_OK},
};

/* Expected results of deleting the Stack. */
static const struct test_case deletions[] = {
    {INNER("", RESOURCES("")), TT_OK},
    {INNER("", RESOURCES(",\"protect\":true")), TT_EFORBIDDEN},
    {INNER(",\"deletionPolicy\":\"Retain\"", RESOURCES(",\"protect\":true")), TT_OK},
};

/* Asserts that creating or deleting a Stack with this spec returns `code`. */
static void check_admission(struct tt_admission *admission, const char *spec, bool is_deletion,
                            int code)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 16, 1 << 24);
    struct tt_issues causes;
    struct tt_object stack;
    struct tt_err err;
    const struct tt_kind *kind = tt_kinds_resource(admission->kinds, TT_STR("infra.tutti.dev"),
                                                   TT_STR("v1"), TT_STR("stacks"));
    tt_err_init(&err);
    tt_issues_init(&causes, arena);
    admission->arena = arena;
    admission->causes = &causes;
    admission->compares = NULL; /* the old ones were in a freed arena */
    admission->compare_count = admission->compare_cap = 0;
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"s\",\"namespace\":\"shop\"},\"spec\":{%s}}", spec);
    assert_int_equal(tt_object_stored(kind, arena, tt_str_c(json), 0, &stack, NULL), TT_OK);
    const struct tt_delete_options options = {0};
    int r = is_deletion ? admission_stack_plugin.on_delete(admission, &stack, &options, &err)
                        : admission_stack_plugin.on_create(admission, &stack, &err);
    if (r != code) {
        fail_msg("%s: %d, not %d: %s", json, r, code, tt_err_cause(&err));
    }
}

static void check_cases(struct tt_admission *admission, const struct test_case *list, size_t count,
                        bool is_deletion)
{
    for (size_t i = 0; i < count; i++) {
        TT_AUTO_FREE char *spec = tt_xasprintf(
            "\"parameters\":{\"given\":" GIVEN "},\"resources\":[%s]", list[i].resource);
        check_admission(admission, spec, is_deletion, list[i].code);
    }
}

static void admission_checks_resulting_objects(void **state)
{
    struct store_fixture fixture;
    struct tt_registry *registry = NULL;
    (void)state;
    store_fixture_init(&fixture);
    for (size_t i = 0; i < sizeof stored / sizeof stored[0]; i++) {
        (void)store_fixture_put(&fixture, stored[i].key, stored[i].json);
    }
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    struct tt_rbac *rbac = rbac_of(&fixture);
    struct tt_version *version = tt_store_version(fixture.store);
    const struct tt_subject eve = {.kind = TT_SUBJECT_USER, .user = TT_STR("eve")};
    struct tt_admission admission = {
        .version = version, .subject = &eve, .rbac = rbac, .kinds = kinds};
    check_cases(&admission, cases, sizeof cases / sizeof cases[0], false);
    check_cases(&admission, deletions, sizeof deletions / sizeof deletions[0], true);
    for (size_t i = 0; i < sizeof empty / sizeof empty[0]; i++) {
        TT_AUTO_FREE char *spec =
            tt_xasprintf("\"parameters\":{\"given\":%s},\"resources\":[],\"outputs\":{%s}",
                         empty[i].given, empty[i].outputs);
        check_admission(&admission, spec, false, empty[i].code);
    }
    tt_version_unref(version);
    tt_rbac_unref(rbac);
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    store_fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(admission_checks_resulting_objects)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
