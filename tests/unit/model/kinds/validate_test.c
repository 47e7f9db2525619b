/* Tests spec validation and its messages, with one file of cases per kind in tests/golden/kinds. */
#include "tests/unit/model/fixture.h"

#include "base/file.h"
#include "model/kinds/infra/node_pool.h"
#include "model/object/object.h"

static const struct {
    const char *file; /* relative to tests/golden/kinds */
    const char *api_version, *kind;
} suites[] = {
    {"policies.json", "networking.k8s.io/v1", "NetworkPolicy"},
    {"placements.json", "site.tutti.dev/v1", "Placement"},
    {"record_sets.json", "dns.tutti.dev/v1", "DNSRecordSet"},
};

static int check(struct fixture *f, const struct tt_kind *kind, yyjson_mut_val *golden)
{
    struct tt_object object;
    const struct tt_object_create params = {.ns = TT_STR("default"),
                                            .now_ms = 1767323045,
                                            .uid = "00000000-0000-4000-8000-000000000001",
                                            .name_suffix = "abcde"};
    tt_err_init(&f->err);
    tt_issues_init(&f->issues, f->arena);
    tt_buf_reset(&f->buf);
    tt_buf_c(&f->buf, "{\"metadata\":{\"name\":\"p\"},\"spec\":");
    tt_json_mut_write(&f->buf, yyjson_mut_obj_get(golden, "spec"));
    tt_buf_char(&f->buf, '}');
    assert_int_equal(tt_object_decode(kind, tt_buf_view(&f->buf), TT_FIELDS_STRICT, &f->issues,
                                      &object, &f->err),
                     TT_OK);
    assert_int_equal(tt_object_prepare_create(&object, &params, &f->err), TT_OK);
    int r = tt_object_validate(&object, &f->issues, &f->err);
    tt_buf_reset(&f->buf);
    tt_json_mut_write(&f->buf, tt_json_mut_get(object.root, "spec.policyTypes"));
    return r;
}

static void check_case(struct fixture *f, const struct tt_kind *kind, yyjson_mut_val *golden)
{
    struct tt_str types = tt_json_mut_get_str(golden, "types"); /* expected default policyTypes */
    struct tt_str message = tt_json_mut_get_str(golden, "message");
    int r = check(f, kind, golden);
    if (message.len == 0) {
        assert_int_equal(r, TT_OK);
        assert_true(types.len == 0 || tt_str_eq(tt_buf_view(&f->buf), types));
        return;
    }
    assert_int_equal(r, TT_EINVALID);
    assert_int_equal(f->issues.count, 1);
    assert_true(tt_str_eq(f->issues.items[0].field, tt_json_mut_get_str(golden, "field")));
    assert_true(tt_str_find_str(f->issues.items[0].message, message) >= 0);
}

static void each_invalid_spec_has_one_issue(void **state)
{
    struct fixture *f = *state;
    for (size_t suite = 0; suite < sizeof suites / sizeof suites[0]; suite++) {
        TT_AUTO_FREE char *path = tt_xasprintf("tests/golden/kinds/%s", suites[suite].file);
        const struct tt_kind *kind = tt_kinds_kind(f->kinds, tt_str_c(suites[suite].api_version),
                                                   tt_str_c(suites[suite].kind));
        struct tt_buf file = {0};
        yyjson_mut_doc *doc = NULL;
        size_t i, n;
        yyjson_mut_val *golden;
        assert_int_equal(tt_file_read(path, 1 << 20, &file, &f->err), TT_OK);
        assert_int_equal(tt_json_parse(f->arena, tt_buf_view(&file), TT_JSON_DUPLICATES_REJECT,
                                       NULL, &doc, &f->err),
                         TT_OK);
        tt_buf_fini(&file);
        yyjson_mut_arr_foreach(yyjson_mut_doc_get_root(doc), i, n, golden)
        {
            print_message("%s %zu\n", suites[suite].file, i);
            check_case(f, kind, golden);
        }
        assert_true(n > 0);
    }
}

static void records_too_large_for_an_update_are_rejected(void **state)
{
    struct fixture *f = *state;
    yyjson_mut_doc *doc = NULL;
    const char *text = tt_arena_printf(
        f->arena,
        "{\"spec\":{\"zone\":\"a.test\",\"name\":\"w\",\"type\":\"TXT\",\"server\":\"ns\","
        "\"values\":[\"%4000d\",\"%4000d\",\"%4000d\",\"%4000d\",\"%4000d\"]},"
        "\"field\":\"spec.values\",\"message\":\"bytes in total\"}",
        1, 2, 3, 4, 5);
    assert_int_equal(
        tt_json_parse(f->arena, tt_str_c(text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, &f->err),
        TT_OK);
    check_case(f, tt_kinds_kind(f->kinds, TT_STR("dns.tutti.dev/v1"), TT_STR("DNSRecordSet")),
               yyjson_mut_doc_get_root(doc));
}

static struct tt_object stored(struct fixture *f, const char *api_version, const char *kind,
                               const char *members)
{
    const char *json = tt_arena_printf(f->arena,
                                       "{\"kind\":\"%s\",\"apiVersion\":\"%s\",\"metadata\":{"
                                       "\"name\":\"p\",\"namespace\":\"n\"},%s}",
                                       kind, api_version, members);
    struct tt_object object;
    assert_int_equal(
        tt_object_stored(tt_kinds_kind(f->kinds, tt_str_c(api_version), tt_str_c(kind)), f->arena,
                         tt_str_c(json), 0, &object, &f->err),
        TT_OK);
    return object;
}

static void new_app_protocol_must_be_a_qualified_name(void **state)
{
    static const char *const kinds[][5] = {
        {"v1", "Service", "\"spec\":{", "}", "spec.ports[0].appProtocol"},
        {"v1", "Endpoints", "\"subsets\":[{", "}]", "subsets[0].ports[0].appProtocol"},
        {"discovery.k8s.io/v1", "EndpointSlice", "\"addressType\":\"IPv4\",", "",
         "ports[0].appProtocol"}};
    struct fixture *f = *state;
    const char *values[] = {"kubernetes.io/h2c", "", tt_arena_printf(f->arena, "%064d", 0)};
    for (size_t i = 0; i < 3; i++) {
        struct tt_object all[3];
        for (size_t k = 0; k < 3; k++) {
            all[k] = stored(f, kinds[i][0], kinds[i][1],
                            tt_arena_printf(f->arena,
                                            "%s\"ports\":[{\"port\":80,\"appProtocol\":\"%s\"}]%s",
                                            kinds[i][2], values[k], kinds[i][3]));
            tt_issues_init(&f->issues, f->arena);
            assert_int_equal(
                tt_object_validate_update(&all[k], &all[k], TT_PART_MAIN, &f->issues, NULL), TT_OK);
            assert_int_equal(tt_object_validate(&all[k], &f->issues, NULL),
                             k == 0 ? TT_OK : TT_EINVALID);
        }
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(
            tt_object_validate_update(&all[2], &all[1], TT_PART_MAIN, &f->issues, NULL),
            TT_EINVALID);
        assert_true(tt_str_eq_c(f->issues.items[0].field, kinds[i][4]));
    }
}

/* Returns a case whose spec is a ServerPool with `count` additional locations. */
static yyjson_mut_val *pool_case(struct fixture *f, size_t count)
{
    yyjson_mut_doc *doc = NULL;
    tt_buf_reset(&f->buf);
    tt_buf_c(&f->buf, "{\"spec\":{\"server\":{\"provider\":\"p\"},\"additionalLocations\":[");
    for (size_t i = 0; i < count; i++) {
        tt_buf_printf(&f->buf, "%s{\"provider\":\"p\"}", i > 0 ? "," : "");
    }
    tt_buf_c(&f->buf, "]}}");
    assert_int_equal(
        tt_json_parse(f->arena, tt_buf_view(&f->buf), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    return yyjson_mut_doc_get_root(doc);
}

/* A pass compares each member with each location. */
static void locations_of_a_pool_are_limited(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *kind =
        tt_kinds_kind(f->kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("ServerPool"));
    yyjson_doc *stored = NULL;
    assert_int_equal(check(f, kind, pool_case(f, TT_POOL_LOCATIONS_MAX - 1)), TT_OK);
    assert_int_equal(check(f, kind, pool_case(f, TT_POOL_LOCATIONS_MAX)), TT_EINVALID);

    (void)pool_case(f, TT_POOL_LOCATIONS_MAX); /* its text stays in the buffer */
    assert_int_equal(tt_json_read(f->arena, tt_buf_view(&f->buf), &stored, NULL), TT_OK);
    assert_non_null(tt_pool_location(yyjson_doc_get_root(stored), TT_POOL_LOCATIONS_MAX - 1));
    assert_null(tt_pool_location(yyjson_doc_get_root(stored), TT_POOL_LOCATIONS_MAX));
}

static void new_target_port_must_be_in_range(void **state)
{
    static const char *const values[] = {"65535", "\"http\"", "65536", "-1"};
    struct fixture *f = *state;
    struct tt_object all[4];
    for (size_t i = 0; i < 4; i++) {
        all[i] = stored(f, "v1", "Service",
                        tt_arena_printf(f->arena,
                                        "\"spec\":{\"ports\":[{\"port\":80,\"targetPort\":%s}]}",
                                        values[i]));
        tt_issues_init(&f->issues, f->arena);
        assert_int_equal(
            tt_object_validate_update(&all[i], &all[i], TT_PART_MAIN, &f->issues, NULL), TT_OK);
        assert_int_equal(tt_object_validate(&all[i], &f->issues, NULL),
                         i < 2 ? TT_OK : TT_EINVALID);
    }
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&all[3], &all[2], TT_PART_MAIN, &f->issues, NULL),
                     TT_EINVALID);
    assert_true(tt_str_eq_c(f->issues.items[0].field, "spec.ports[0].targetPort"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(new_target_port_must_be_in_range, setup, teardown),
        cmocka_unit_test_setup_teardown(each_invalid_spec_has_one_issue, setup, teardown),
        cmocka_unit_test_setup_teardown(records_too_large_for_an_update_are_rejected, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(new_app_protocol_must_be_a_qualified_name, setup, teardown),
        cmocka_unit_test_setup_teardown(locations_of_a_pool_are_limited, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
