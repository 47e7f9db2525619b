/* Compares the RBAC index with a naive evaluator that follows the Kubernetes documentation rule by
 * rule, on random roles and bindings. The seed is printed; TT_SEED repeats a run. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/auth/rbac_index.h"
#include "base/rng.h"
#include "tests/support/default_rbac.h"

#define KEY(rest) TT_RBAC_PREFIX rest

static bool allows(const struct tt_rbac *rbac, const char *user, const char *verb,
                   const char *resource, const char *ns, const char *name)
{
    const struct tt_subject subject = {.user = tt_str_c(user)};
    const struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                            .group = TT_STR(""),
                                            .resource = tt_str_c(resource),
                                            .subresource = TT_STR(""),
                                            .ns = tt_str_c(ns),
                                            .name = tt_str_c(name)};
    struct tt_rbac_grant grant;
    return tt_rbac_allows(rbac, &subject, &request, &grant);
}

/* ---- the naive evaluator ---- */

enum {
    WORDS_MAX = 3,
    RULES_MAX = 4,
    ROLES_MAX = 6,
    BINDINGS_MAX = 10,
    RULE_SETS = 2500,
    REQUESTS = 40, /* per rule set: 100,000 in total */
};
struct words {
    const char *at[WORDS_MAX];
    size_t count;
};
struct rule {
    struct words verbs, groups, resources, names, urls;
};
struct role {
    char name[24];
    const char *ns; /* "" for a ClusterRole */
    struct rule rules[RULES_MAX];
    size_t rule_count;
};
struct binding {
    const char *ns; /* "" for a ClusterRoleBinding */
    size_t role;
    const char *kind, *subject, *subject_ns;
};
struct world {
    struct role roles[ROLES_MAX];
    size_t role_count;
    struct binding bindings[BINDINGS_MAX];
    size_t binding_count;
};
struct attrs {
    const char *user, *groups[2], *verb, *group, *resource, *sub, *ns, *name, *path;
};

static bool has(const struct words *words, const char *word)
{
    for (size_t i = 0; i < words->count; i++) {
        if (strcmp(words->at[i], word) == 0) {
            return true;
        }
    }
    return false;
}

static bool resource_matches(const struct words *resources, const struct attrs *attrs)
{
    char combined[64], any[64];
    (void)snprintf(combined, sizeof combined, "%s%s%s", attrs->resource, *attrs->sub ? "/" : "",
                   attrs->sub);
    (void)snprintf(any, sizeof any, "*/%s", attrs->sub);
    return has(resources, "*") || has(resources, combined) || (*attrs->sub && has(resources, any));
}

static bool url_matches(const struct words *urls, const char *path)
{
    for (size_t i = 0; i < urls->count; i++) {
        size_t size = strlen(urls->at[i]);
        bool is_prefix = size > 0 && urls->at[i][size - 1] == '*';
        if (is_prefix ? strncmp(urls->at[i], path, size - 1) == 0
                      : strcmp(urls->at[i], path) == 0) {
            return true;
        }
    }
    return false;
}

static bool rule_matches(const struct rule *rule, const struct attrs *attrs)
{
    if (!has(&rule->verbs, "*") && !has(&rule->verbs, attrs->verb)) {
        return false;
    }
    if (*attrs->path) {
        return url_matches(&rule->urls, attrs->path);
    }
    return (has(&rule->groups, "*") || has(&rule->groups, attrs->group)) &&
           resource_matches(&rule->resources, attrs) &&
           (rule->names.count == 0 || has(&rule->names, attrs->name));
}

static bool subject_matches(const struct binding *binding, const struct attrs *attrs)
{
    char account[64];
    if (strcmp(binding->kind, "User") == 0) {
        return strcmp(binding->subject, attrs->user) == 0;
    }
    if (strcmp(binding->kind, "Group") == 0) {
        return strcmp(binding->subject, attrs->groups[0]) == 0 ||
               strcmp(binding->subject, attrs->groups[1]) == 0;
    }
    (void)snprintf(account, sizeof account, "system:serviceaccount:%s:%s",
                   *binding->subject_ns ? binding->subject_ns : binding->ns, binding->subject);
    return strcmp(account, attrs->user) == 0;
}

static bool naive(const struct world *world, const struct attrs *attrs)
{
    for (size_t i = 0; i < world->binding_count; i++) {
        const struct binding *binding = &world->bindings[i];
        const struct role *role = &world->roles[binding->role];
        bool in_scope =
            !*binding->ns || (!*attrs->path && *attrs->ns && strcmp(binding->ns, attrs->ns) == 0);
        if (!in_scope || (*role->ns && strcmp(role->ns, binding->ns) != 0) ||
            !subject_matches(binding, attrs)) {
            continue;
        }
        for (size_t r = 0; r < role->rule_count; r++) {
            if (rule_matches(&role->rules[r], attrs)) {
                return true;
            }
        }
    }
    return false;
}

/* ---- random rule sets ---- */

#define PICK(rng, list) (list)[tt_rng_below(rng, sizeof(list) / sizeof(list)[0])]
static const char *const verbs[] = {"get", "list", "create", "delete", "*", "escalate", "own"};
static const char *const groups[] = {"", "apps", "*", "example.com"};
static const char *const resources[] = {"pods", "pods/log", "*/log",       "*",
                                        "jobs", "*/status", "pods/status", "log"};
static const char *const plain[] = {"pods", "jobs", "log"};
static const char *const subs[] = {"", "", "log", "status"};
static const char *const names[] = {"a", "b", "c"};
static const char *const namespaces[] = {"", "x", "y"};
static const char *const urls[] = {"/metrics", "/api/*", "*", "/api", "/healthz"};
static const char *const paths[] = {"/metrics", "/api/v1", "/api", "/apis", "/healthz"};
static const char *const subjects[] = {"joe", "ann", "team"};
static const char *const kinds[] = {"User", "Group", "ServiceAccount"};
static const char *const users[] = {"joe", "ann", "team", "system:serviceaccount:x:joe",
                                    "system:serviceaccount:y:ann"};

static struct words words_of(struct tt_rng *rng, const char *const *from, size_t count, size_t min)
{
    struct words words = {.count = (size_t)tt_rng_range(rng, min, WORDS_MAX)};
    for (size_t i = 0; i < words.count; i++) {
        words.at[i] = from[tt_rng_below(rng, count)];
    }
    return words;
}
#define WORDS(rng, from, min) words_of(rng, from, sizeof(from) / sizeof(from)[0], min)

static void print_words(struct tt_buf *buf, const char *name, const struct words *words)
{
    tt_buf_printf(buf, "\"%s\":[", name);
    for (size_t i = 0; i < words->count; i++) {
        tt_buf_printf(buf, "%s\"%s\"", i > 0 ? "," : "", words->at[i]);
    }
    tt_buf_c(buf, "]");
}

static void store_role(struct store_fixture *f, const struct role *role)
{
    TT_AUTO_BUF struct tt_buf buf;
    char key[128];
    tt_buf_init(&buf, 1 << 16);
    tt_buf_c(&buf, "{\"metadata\":{},\"rules\":[");
    for (size_t i = 0; i < role->rule_count; i++) {
        tt_buf_c(&buf, i > 0 ? ",{" : "{");
        print_words(&buf, "verbs", &role->rules[i].verbs);
        tt_buf_c(&buf, ",");
        print_words(&buf, "apiGroups", &role->rules[i].groups);
        tt_buf_c(&buf, ",");
        print_words(&buf, "resources", &role->rules[i].resources);
        tt_buf_c(&buf, ",");
        print_words(&buf, "resourceNames", &role->rules[i].names);
        tt_buf_c(&buf, ",");
        print_words(&buf, "nonResourceURLs", &role->rules[i].urls);
        tt_buf_c(&buf, "}");
    }
    tt_buf_c(&buf, "]}");
    tt_buf_append(&buf, "", 1);
    (void)snprintf(key, sizeof key, KEY("%s/%s/%s"), *role->ns ? "roles" : "clusterroles", role->ns,
                   role->name);
    (void)store_fixture_put(f, key, buf.ptr);
}

static void store_binding(struct store_fixture *f, const struct world *world, size_t index)
{
    const struct binding *binding = &world->bindings[index];
    const struct role *role = &world->roles[binding->role];
    char key[128], json[512];
    (void)snprintf(key, sizeof key, KEY("%s/%s/b%zu"),
                   *binding->ns ? "rolebindings" : "clusterrolebindings", binding->ns, index);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{},\"roleRef\":{\"kind\":\"%s\",\"name\":\"%s\"},\"subjects\":[{"
                   "\"kind\":\"%s\",\"name\":\"%s\",\"namespace\":\"%s\"}]}",
                   *role->ns ? "Role" : "ClusterRole", role->name, binding->kind, binding->subject,
                   binding->subject_ns);
    (void)store_fixture_put(f, key, json);
}

static struct world random_world(struct tt_rng *rng, struct store_fixture *f)
{
    struct world world = {.role_count = (size_t)tt_rng_range(rng, 1, ROLES_MAX),
                          .binding_count = (size_t)tt_rng_range(rng, 1, BINDINGS_MAX)};
    for (size_t i = 0; i < world.role_count; i++) {
        struct role *role = &world.roles[i];
        (void)snprintf(role->name, sizeof role->name, "r%zu", i);
        role->ns = PICK(rng, namespaces);
        role->rule_count = (size_t)tt_rng_range(rng, 1, RULES_MAX);
        for (size_t r = 0; r < role->rule_count; r++) {
            role->rules[r] =
                (struct rule){WORDS(rng, verbs, 1), WORDS(rng, groups, 1), WORDS(rng, resources, 1),
                              WORDS(rng, names, 0), WORDS(rng, urls, 0)};
        }
        store_role(f, role);
    }
    for (size_t i = 0; i < world.binding_count; i++) {
        struct binding *binding = &world.bindings[i];
        *binding = (struct binding){.ns = PICK(rng, namespaces),
                                    .role = (size_t)tt_rng_below(rng, world.role_count),
                                    .kind = PICK(rng, kinds),
                                    .subject = PICK(rng, subjects),
                                    .subject_ns = PICK(rng, namespaces)};
        store_binding(f, &world, i);
    }
    return world;
}

static struct attrs random_attrs(struct tt_rng *rng)
{
    return (struct attrs){.user = PICK(rng, users),
                          .groups = {PICK(rng, subjects), "system:authenticated"},
                          .verb = PICK(rng, verbs),
                          .group = PICK(rng, groups),
                          .resource = PICK(rng, plain),
                          .sub = PICK(rng, subs),
                          .ns = PICK(rng, namespaces),
                          .name = tt_rng_chance(rng, 0.3) ? "" : PICK(rng, names),
                          .path = tt_rng_chance(rng, 0.2) ? PICK(rng, paths) : ""};
}

static bool indexed(const struct tt_rbac *rbac, const struct attrs *attrs)
{
    const struct tt_str in[] = {tt_str_c(attrs->groups[0]), tt_str_c(attrs->groups[1])};
    const struct tt_subject subject = {
        .user = tt_str_c(attrs->user), .groups = in, .group_count = 2};
    const struct tt_rbac_request request = {.verb = tt_str_c(attrs->verb),
                                            .group = tt_str_c(attrs->group),
                                            .resource = tt_str_c(attrs->resource),
                                            .subresource = tt_str_c(attrs->sub),
                                            .ns = tt_str_c(attrs->ns),
                                            .name = tt_str_c(attrs->name),
                                            .path = tt_str_c(attrs->path)};
    struct tt_rbac_grant grant = {0};
    bool allowed = tt_rbac_allows(rbac, &subject, &request, &grant);
    assert_true(!allowed || (grant.binding != NULL && grant.role != NULL));
    return allowed;
}

static void index_matches_naive_evaluator(void **state)
{
    (void)state;
    const char *given = getenv("TT_SEED");
    uint64_t seed = given ? strtoull(given, NULL, 10) : tt_random_u64();
    size_t allowed_count = 0;
    print_message("TT_SEED=%llu\n", (unsigned long long)seed);
    for (uint64_t i = 0; i < RULE_SETS; i++) {
        struct tt_rng rng;
        struct store_fixture f;
        tt_rng_seed(&rng, seed + i);
        store_fixture_init(&f);
        struct world world = random_world(&rng, &f);
        struct tt_rbac *rbac = rbac_of(&f);
        for (size_t k = 0; k < REQUESTS; k++) {
            struct attrs attrs = random_attrs(&rng);
            bool expected = naive(&world, &attrs);
            allowed_count += expected;
            if (indexed(rbac, &attrs) != expected) {
                fail_msg("rule set %llu, request %zu: %s %s %s/%s in \"%s\" named \"%s\" path "
                         "\"%s\" as %s, %s: should be %d",
                         (unsigned long long)i, k, attrs.verb, attrs.group, attrs.resource,
                         attrs.sub, attrs.ns, attrs.name, attrs.path, attrs.user, attrs.groups[0],
                         expected);
            }
        }
        tt_rbac_unref(rbac);
        store_fixture_fini(&f);
    }
    assert_in_range(allowed_count, RULE_SETS * REQUESTS / 50, RULE_SETS * REQUESTS / 2);
}

/* ---- cases that random input does not cover ---- */

#define RULE(verb, resource)                                                                       \
    "{\"verbs\":[\"" verb "\"],\"apiGroups\":[\"\"],\"resources\":[\"" resource "\"]}"
#define LABELLED(label, rest) "{\"metadata\":{\"labels\":{\"to\":\"" label "\"}}," rest "}"
#define SELECTS(label)                                                                             \
    "\"aggregationRule\":{\"clusterRoleSelectors\":[{\"matchLabels\":{\"to\":\"" label "\"}}]}"
#define BINDS(role)                                                                                \
    "{\"metadata\":{},\"roleRef\":{\"kind\":\"ClusterRole\",\"name\":\"" role "\"},"               \
    "\"subjects\":[{\"kind\":\"User\",\"name\":\"joe\"}]}"

static void aggregated_role_has_only_selected_rules(void **state)
{
    (void)state;
    struct store_fixture f;
    store_fixture_init(&f);
    (void)store_fixture_put(&f, KEY("clusterroles//top"),
                            "{\"metadata\":{},\"rules\":[" RULE("*", "*") "]," SELECTS("top") "}");
    (void)store_fixture_put(&f, KEY("clusterroles//middle"), LABELLED("top", SELECTS("middle")));
    (void)store_fixture_put(&f, KEY("clusterroles//leaf"),
                            LABELLED("middle", "\"rules\":[" RULE("get", "pods") "]"));
    /* Aggregation terminates even when roles select each other. */
    (void)store_fixture_put(&f, KEY("clusterroles//ring"), LABELLED("middle", SELECTS("top")));
    (void)store_fixture_put(&f, KEY("clusterrolebindings//b"), BINDS("top"));
    struct tt_rbac *rbac = rbac_of(&f);
    assert_true(allows(rbac, "joe", "get", "pods", "x", "a"));
    assert_false(allows(rbac, "joe", "delete", "pods", "x", "a")); /* its own rules are ignored */
    tt_rbac_unref(rbac);
    store_fixture_fini(&f);
}

static void verbs_beyond_bitmask_are_distinguished(void **state)
{
    (void)state;
    struct store_fixture f;
    char key[64], json[256], verb[16];
    store_fixture_init(&f);
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(key, sizeof key, KEY("clusterroles//r%02u"), i);
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{},\"rules\":[{\"verbs\":[\"v%u\"],\"apiGroups\":[\"\"],"
                       "\"resources\":[\"pods\"]}]}",
                       i);
        (void)store_fixture_put(&f, key, json);
    }
    (void)store_fixture_put(&f, KEY("clusterrolebindings//a"), BINDS("r05"));
    (void)store_fixture_put(&f, KEY("clusterrolebindings//b"), BINDS("r90"));
    struct tt_rbac *rbac = rbac_of(&f);
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(verb, sizeof verb, "v%u", i);
        assert_int_equal(allows(rbac, "joe", verb, "pods", "x", "a"), i == 5 || i == 90);
    }
    tt_rbac_unref(rbac);
    store_fixture_fini(&f);
}

static void a_binding_without_its_role_gives_nothing(void **state)
{
    (void)state;
    struct store_fixture f;
    store_fixture_init(&f);
    (void)store_fixture_put(&f, KEY("clusterrolebindings//b"), BINDS("gone"));
    struct tt_rbac *rbac = rbac_of(&f);
    assert_false(allows(rbac, "joe", "get", "pods", "x", "a"));
    tt_rbac_unref(rbac);
    store_fixture_fini(&f);
}

static void namespace_is_compiled_only_for_its_own_queries(void **state)
{
    (void)state;
    struct store_fixture f;
    store_fixture_init(&f);
    (void)store_fixture_put(&f, KEY("rolebindings/x/b"), BINDS("gone"));
    (void)store_fixture_put(&f, KEY("rolebindings/y/b"), BINDS("gone"));
    struct tt_rbac *rbac = rbac_of(&f);
    assert_false(allows(rbac, "joe", "get", "pods", "y", "a"));
    struct rbac_namespace *entries = rbac->namespaces.items;
    assert_null(atomic_load(&entries[0].index));
    assert_non_null(atomic_load(&entries[1].index));
    tt_rbac_unref(rbac);
    store_fixture_fini(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(index_matches_naive_evaluator),
        cmocka_unit_test(aggregated_role_has_only_selected_rules),
        cmocka_unit_test(verbs_beyond_bitmask_are_distinguished),
        cmocka_unit_test(a_binding_without_its_role_gives_nothing),
        cmocka_unit_test(namespace_is_compiled_only_for_its_own_queries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
