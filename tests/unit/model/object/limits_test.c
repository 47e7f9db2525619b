/* Tests that validation limits selectors and Service ports, but accepts the stored ones. */
#include "tests/unit/model/fixture.h"

#include "model/object/object.h"

/* An object whose JSON is `head`, numbered items, and `tail`. */
struct shape {
    const char *api_version, *kind, *head, *item_head, *item_tail, *tail;
};

static struct tt_object object_of(struct fixture *f, const struct shape *shape, int first,
                                  int count)
{
    struct tt_object object;
    const struct tt_object_create params = {.ns = TT_STR("default"),
                                            .uid = "00000000-0000-4000-8000-000000000001",
                                            .name_suffix = "abcde"};
    tt_buf_reset(&f->buf);
    tt_buf_printf(&f->buf, "{\"metadata\":{\"name\":\"a\"},\"spec\":{%s", shape->head);
    for (int i = first; i < first + count; i++) {
        tt_buf_printf(&f->buf, "%s%s%d", i > first ? "," : "", shape->item_head, i);
        if (strcmp(shape->kind, "Service") == 0) {
            tt_buf_printf(&f->buf, ",\"name\":\"p%d\"", i);
        }
        tt_buf_c(&f->buf, shape->item_tail);
    }
    tt_buf_printf(&f->buf, "%s}}", shape->tail);
    const struct tt_kind *kind =
        tt_kinds_kind(f->kinds, tt_str_c(shape->api_version), tt_str_c(shape->kind));
    const struct tt_str json =
        tt_str(tt_arena_strndup(f->arena, f->buf.ptr, f->buf.len), f->buf.len);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_decode(kind, json, TT_FIELDS_STRICT, &f->issues, &object, NULL),
                     TT_OK);
    assert_int_equal(tt_object_prepare_create(&object, &params, NULL), TT_OK);
    return object;
}

static int create(struct fixture *f, struct tt_object object)
{
    return tt_object_validate(&object, &f->issues, NULL);
}

static int update(struct fixture *f, struct tt_object object, const struct tt_object *old)
{
    return tt_object_validate_update(&object, old, TT_PART_MAIN, &f->issues, NULL);
}

static void assert_limit(struct fixture *f, const struct shape *shape, int limit, const char *field)
{
    assert_int_equal(create(f, object_of(f, shape, 1, limit)), TT_OK);
    assert_int_equal(create(f, object_of(f, shape, 1, limit + 1)), TT_EINVALID);
    assert_true(tt_str_eq_c(f->issues.items[0].field, field));
    const struct tt_object old = object_of(f, shape, 1, limit + 1);
    assert_int_equal(update(f, object_of(f, shape, 1, limit + 1), &old), TT_OK);
    assert_int_equal(update(f, object_of(f, shape, 2, limit + 1), &old), TT_EINVALID);
    assert_int_equal(update(f, object_of(f, shape, 1, limit + 2), &old), TT_EINVALID);
    assert_int_equal(update(f, object_of(f, shape, 2, limit), &old), TT_OK);
}

static void selectors_are_limited(void **state)
{
    const struct shape terms = {
        "policy/v1",
        "PodDisruptionBudget",
        "\"selector\":{\"matchExpressions\":[{\"key\":\"a\",\"operator\":\"Exists\"}],"
        "\"matchLabels\":{",
        "\"k",
        "\":\"\"",
        "}}"};
    const struct shape values = {
        "networking.k8s.io/v1",
        "NetworkPolicy",
        "\"ingress\":[{},{\"from\":[{\"podSelector\":{\"matchExpressions\":[{\"key\":\"a\","
        "\"operator\":\"In\",\"values\":[",
        "\"v",
        "\"",
        "]}]}}]}]"};
    assert_limit(*state, &terms, 255, "spec.selector");
    assert_limit(*state, &values, 256, "spec.ingress[1].from[0].podSelector");
}

static void selector_values_are_label_values_unless_stored(void **state)
{
    struct fixture *f = *state;
    const struct shape shape = {
        "infra.tutti.dev/v1",
        "FirewallRule",
        "\"ports\":[1],\"servers\":{\"matchExpressions\":[{\"key\":\"a\",\"operator\":\"In\","
        "\"values\":[\"\",",
        "\"@ ",
        "\"",
        "]}]}"};
    const struct tt_object old = object_of(f, &shape, 1, 1);
    assert_int_equal(create(f, old), TT_EINVALID);
    assert_true(
        tt_str_eq_c(f->issues.items[0].field, "spec.servers.matchExpressions[0].values[1]"));
    assert_int_equal(update(f, object_of(f, &shape, 1, 1), &old), TT_OK);
    assert_int_equal(update(f, object_of(f, &shape, 2, 1), &old), TT_EINVALID);
}

static void empty_enum_values_are_rejected_unless_stored(void **state)
{
    static const char *const cases[][2] = {
        {"\"ipFamilies\":[\"\"],\"ports\":[", "spec.ipFamilies[0]"},
        {"\"internalTrafficPolicy\":\"\",\"ports\":[", "spec.internalTrafficPolicy"}};
    struct fixture *f = *state;
    const struct shape valid = {"v1", "Service", "\"ports\":[", "{\"port\":", "}", "]"};
    for (size_t i = 0; i < 2; i++) {
        struct shape empty = valid;
        empty.head = cases[i][0];
        const struct tt_object old = object_of(f, &valid, 1, 1);
        assert_int_equal(update(f, object_of(f, &empty, 1, 1), &old), TT_EINVALID);
        const struct tt_object stored = object_of(f, &empty, 1, 1);
        assert_int_equal(create(f, stored), TT_EINVALID);
        assert_true(tt_str_eq_c(f->issues.items[0].field, cases[i][1]));
        assert_int_equal(update(f, object_of(f, &empty, 2, 1), &stored), TT_OK);
    }
}

static void admission_rule_rejects_an_empty_resource_or_version(void **state)
{
    struct fixture *f = *state;
    const struct shape shape = {"admissionregistration.k8s.io/v1",
                                "ValidatingAdmissionPolicy",
                                "\"validations\":[{\"expression\":\"true\"}],\"matchConstraints\":{"
                                "\"resourceRules\":[{\"operations\":[\"*\"],\"apiGroups\":[\"\"],"
                                "\"apiVersions\":[\"\"],\"resources\":[",
                                "\"r",
                                "\"",
                                ",\"\"]}]}"};
    assert_int_equal(create(f, object_of(f, &shape, 1, 1)), TT_EINVALID);
    assert_int_equal(f->issues.count, 2);
    assert_true(
        tt_str_eq_c(f->issues.items[1].field, "spec.matchConstraints.resourceRules[0].resources"));
}

static void routed_ports_are_limited(void **state)
{
    struct fixture *f = *state;
    struct shape routed = {"v1", "Service", "\"ports\":[", "{\"port\":", "}", "]"}, other = routed;
    assert_limit(f, &routed, 128, "spec.ports");
    other.tail = "],\"clusterIP\":\"None\"";
    assert_int_equal(create(f, object_of(f, &other, 1, 129)), TT_OK);
    other.tail = "],\"type\":\"ExternalName\",\"externalName\":\"example.com\"";
    const struct tt_object external = object_of(f, &other, 1, 129);
    assert_int_equal(create(f, external), TT_OK);
    assert_int_equal(update(f, object_of(f, &routed, 1, 129), &external), TT_EINVALID);
}

static void excess_finalizers_are_not_compared(void **state)
{
    struct fixture *f = *state;
    const struct shape shape = {"v1", "Service", "\"ports\":[", "{\"port\":", "}", "]"};
    struct tt_object old = object_of(f, &shape, 1, 1), object = object_of(f, &shape, 1, 1);
    yyjson_mut_val *list = yyjson_mut_arr(object.doc);
    for (int i = 0; i < 257; i++) {
        assert_true(yyjson_mut_arr_add_str(object.doc, list, "a"));
    }
    assert_true(tt_json_set(object.doc, object.root, "metadata.finalizers", list));
    assert_true(tt_json_set_str(old.doc, old.root, "metadata.deletionTimestamp",
                                TT_STR("2026-01-01T00:00:00Z")));
    assert_int_equal(update(f, object, &old), TT_EINVALID);
    assert_int_equal(tt_issues_total(&f->issues), 1);
    assert_true(tt_str_starts(f->issues.items[0].message, TT_STR("Too many")));
}

static void an_object_without_a_root_is_too_large(void **state)
{
    (void)state;
    struct tt_object object = {.root = NULL};
    assert_int_equal(tt_object_adopt(&object, TT_FIELDS_IGNORE, NULL, NULL), TT_ETOOLARGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(selectors_are_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(selector_values_are_label_values_unless_stored, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(excess_finalizers_are_not_compared, setup, teardown),
        cmocka_unit_test_setup_teardown(empty_enum_values_are_rejected_unless_stored, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(admission_rule_rejects_an_empty_resource_or_version, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(routed_ports_are_limited, setup, teardown),
        cmocka_unit_test(an_object_without_a_root_is_too_large),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
