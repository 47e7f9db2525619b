/* Tests that the compliance scan selects the same objects as admission. */
#include "api/compliance/scan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/admission/review.h"
#include "tests/support/store_fixture.h"

#define POLICIES "o/admissionregistration.k8s.io/validatingadmissionpolic"

static bool is_quarantined(const struct tt_compliance_guard *guard, struct tt_str key)
{
    (void)guard, (void)key;
    return false;
}

/* Binds a policy for the Events of `group`, with the JSON list items `validations`. */
static void put_policy(struct store_fixture *fixture, const char *group, const char *match_policy,
                       const char *validations)
{
    TT_AUTO_FREE char *policy = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"matchConstraints\":{\"matchPolicy\":\"%s\","
        "\"resourceRules\":[{\"apiGroups\":[\"%s\"],\"apiVersions\":[\"v1\"],\"operations\":["
        "\"CREATE\"],\"resources\":[\"events\"]}]},\"validations\":[%s]}}",
        match_policy, group, validations);
    (void)store_fixture_put(fixture, POLICIES "ies//p", policy);
    (void)store_fixture_put(fixture, POLICIES "ybindings//p",
                            "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"policyName\":\"p\","
                            "\"validationActions\":[\"Deny\"]}}");
}

static void put_event(struct store_fixture *fixture, const char *ns, int number)
{
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/events/%s/e%d", ns, number);
    TT_AUTO_FREE char *event =
        tt_xasprintf("{\"apiVersion\":\"v1\",\"kind\":\"Event\",\"metadata\":{\"name\":\"e%d\","
                     "\"namespace\":\"%s\"},\"message\":\"bad\"}",
                     number, ns);
    (void)store_fixture_put(fixture, key, event);
}

/* Scans the fixture's store and returns the report. `previous` may be NULL. */
static struct tt_compliance_report *rescan(struct store_fixture *fixture,
                                           const struct tt_compliance_report *previous)
{
    TT_AUTO(tt_registry) registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    struct tt_webhooks policies = {0};
    const atomic_bool is_cancelled = false;
    const struct tt_compliance_guard guard = {.is_quarantined = is_quarantined};
    const struct tt_compliance_input input = {.version = tt_store_version(fixture->store),
                                              .kinds = kinds,
                                              .policies = &policies,
                                              .previous = previous,
                                              .is_cancelled = &is_cancelled,
                                              .guard = &guard};
    struct tt_compliance_report *report = NULL;
    assert_int_equal(tt_compliance_scan(&input, &report, NULL), TT_OK);
    tt_webhooks_fini(&policies);
    tt_version_unref(input.version);
    return report;
}

/* Scans the fixture's store, frees it, and returns the report. */
static struct tt_compliance_report *scan(struct store_fixture *fixture)
{
    struct tt_compliance_report *report = rescan(fixture, NULL);
    store_fixture_fini(fixture);
    return report;
}

/* Scans one Event with a policy that names `group` and rejects the text "bad" in `field`. Returns
 * the number of violations. */
static uint64_t count_failures(const char *group, const char *match_policy, const char *field)
{
    struct store_fixture fixture;
    store_fixture_init(&fixture);
    TT_AUTO_FREE char *validation = tt_xasprintf("{\"expression\":\"object.%s != 'bad'\"}", field);
    put_policy(&fixture, group, match_policy, validation);
    put_event(&fixture, "shop", 0);
    TT_AUTO(tt_compliance_report) report = scan(&fixture);
    assert_int_equal(report->binding_count, 1);
    assert_int_equal(report->bindings[0].counts[TT_COMPLIANCE_FAIL], report->count);
    return report->count;
}

static void events_match_a_rule_for_either_group(void **state)
{
    (void)state;
    assert_int_equal(count_failures("", "Equivalent", "message"), 1);
    assert_int_equal(count_failures("events.k8s.io", "Equivalent", "note"), 1);
    assert_int_equal(count_failures("events.k8s.io", "Exact", "note"), 0);
}

/* The violations in "noisy" have 130 MiB of messages. */
static void one_namespace_does_not_displace_the_messages_of_others(void **state)
{
    (void)state;
    struct store_fixture fixture;
    store_fixture_init(&fixture);
    TT_AUTO_BUF struct tt_buf validations;
    tt_buf_init(&validations, 1 << 20);
    for (int i = 0; i < 256; i++) {
        tt_buf_printf(&validations, "%s{\"expression\":\"false\",\"message\":\"%01024d\"}",
                      i > 0 ? "," : "", i);
    }
    put_policy(&fixture, "", "Exact", validations.ptr);
    for (int i = 0; i < 520; i++) {
        put_event(&fixture, "noisy", i);
    }
    put_event(&fixture, "shop", 0);
    TT_AUTO(tt_compliance_report) report = scan(&fixture);
    assert_int_equal(report->count, 521);
    assert_int_equal(report->findings[519]->violations[0].message.len, 0);
    assert_int_equal(report->findings[520]->violations[0].message.len, 1024);
}

/* Returns how many of three Events, one in "noisy" and two in "shop", are evaluated again after the
 * ConfigMap `name`, as NAMESPACE/NAME, is created. The binding's parameter is named "rules". */
static uint64_t count_rescanned(const char *param_namespace, const char *name)
{
    struct store_fixture fixture;
    store_fixture_init(&fixture);
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/configmaps/%s", name);
    TT_AUTO_FREE char *binding = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"policyName\":\"p\",\"validationActions\":"
        "[\"Deny\"],\"paramRef\":{\"name\":\"rules\",\"namespace\":\"%s\"}}}",
        param_namespace);
    (void)store_fixture_put(
        &fixture, POLICIES "ies//p",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"paramKind\":{\"apiVersion\":\"v1\",\"kind\":"
        "\"ConfigMap\"},\"matchConstraints\":{\"resourceRules\":[{\"apiGroups\":[\"\"],"
        "\"apiVersions\":[\"v1\"],\"operations\":[\"CREATE\"],\"resources\":[\"events\"]}]},"
        "\"validations\":[{\"expression\":\"false\"}]}}");
    (void)store_fixture_put(&fixture, POLICIES "ybindings//p", binding);
    put_event(&fixture, "noisy", 0);
    put_event(&fixture, "shop", 0);
    put_event(&fixture, "shop", 1);
    TT_AUTO(tt_compliance_report) first = rescan(&fixture, NULL);
    (void)store_fixture_put(&fixture, key, "{\"metadata\":{\"name\":\"rules\"}}");
    TT_AUTO(tt_compliance_report) second = rescan(&fixture, first);
    TT_AUTO(tt_compliance_report) third = rescan(&fixture, second);
    store_fixture_fini(&fixture);
    assert_int_equal(third->evaluated_count, 0);
    return second->evaluated_count;
}

static void parameter_invalidates_only_the_results_that_depend_on_it(void **state)
{
    (void)state;
    assert_int_equal(count_rescanned("policy", "policy/rules"), 3);
    assert_int_equal(count_rescanned("policy", "noisy/rules"), 0);
    assert_int_equal(count_rescanned("", "noisy/rules"), 1);
    assert_int_equal(count_rescanned("", "noisy/my-rules"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_match_a_rule_for_either_group),
        cmocka_unit_test(one_namespace_does_not_displace_the_messages_of_others),
        cmocka_unit_test(parameter_invalidates_only_the_results_that_depend_on_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
