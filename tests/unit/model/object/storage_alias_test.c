/* Tests kinds that are stored under a different API version than clients use, and objects that
 * store several versions side by side. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "model/crd/conversion.h"
#include "model/kinds/area.h"
#include "model/object/selector.h"
#include "model/object/storage_alias.h"

struct fixture {
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
};

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    assert_int_equal(tt_registry_new(&f->registry, NULL), TT_OK);
    f->kinds = tt_registry_get(f->registry);
    f->arena = tt_arena_new(1 << 16, 1 << 24);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_arena_free(f->arena);
    tt_kinds_unref(f->kinds);
    tt_registry_free(f->registry);
    tt_free(f);
    return 0;
}

/* Returns the stored form of a request body, allocated in the arena. */
static struct tt_str store(struct fixture *f, const struct tt_kind *kind, const char *json,
                           uint32_t *ret_splice)
{
    struct tt_issues issues;
    struct tt_object object;
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf buf;
    tt_err_init(&err);
    tt_issues_init(&issues, f->arena);
    tt_buf_init(&buf, 1 << 20);
    if (tt_object_decode(kind, tt_str_c(json), TT_FIELDS_STRICT, &issues, &object, &err) != TT_OK ||
        tt_object_encode(&object, &buf, ret_splice, &err) != TT_OK) {
        fail_msg("%s", tt_err_cause(&err));
    }
    const char *copy = tt_arena_strndup(f->arena, buf.ptr, buf.len);
    assert_non_null(copy);
    return tt_str(copy, buf.len);
}

static void check(struct fixture *f, const char *version, const char *kind_name, const char *body,
                  const char *stored)
{
    const struct tt_kind *kind = tt_kinds_kind(f->kinds, tt_str_c(version), tt_str_c(kind_name));
    uint32_t splice = 0;
    assert_non_null(kind);
    assert_non_null(kind->alias);
    assert_true(kind->is_other_version);
    struct tt_str text = store(f, kind, body, &splice);
    assert_string_equal(text.ptr, stored);
    struct tt_str read = tt_object_text(kind, f->arena, text, 0, &splice);
    assert_string_equal(read.ptr, body);
}

static void events_convert_between_api_groups(void **state)
{
    check(*state, "events.k8s.io/v1", "Event",
          "{\"kind\":\"Event\",\"apiVersion\":\"events.k8s.io/v1\",\"metadata\":{\"name\":\"e\","
          "\"namespace\":\"d\"},\"regarding\":{\"namespace\":\"d\"},\"note\":\"it is so\","
          "\"reportingController\":\"me\",\"deprecatedCount\":2}",
          "{\"kind\":\"Event\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"e\","
          "\"namespace\":\"d\"},\"involvedObject\":{\"namespace\":\"d\"},\"message\":\"it is so\","
          "\"reportingComponent\":\"me\",\"count\":2}");
}

static const char scaler[] =
    "{\"kind\":\"HorizontalPodAutoscaler\",\"apiVersion\":\"autoscaling/v2\",\"metadata\":{"
    "\"name\":\"a\",\"namespace\":\"d\"},\"spec\":{\"scaleTargetRef\":{\"kind\":\"Deployment\","
    "\"name\":\"w\"},\"maxReplicas\":5,\"metrics\":[{\"type\":\"Resource\",\"resource\":{"
    "\"name\":\"cpu\",\"target\":{\"averageUtilization\":70,\"type\":\"Utilization\"}}},{"
    "\"type\":\"Resource\",\"resource\":{\"name\":\"memory\",\"target\":{\"type\":"
    "\"AverageValue\",\"averageValue\":\"1Gi\"}}}]}}";

static void fields_missing_from_v1_round_trip(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *v1 =
        tt_kinds_kind(f->kinds, TT_STR("autoscaling/v1"), TT_STR("HorizontalPodAutoscaler"));
    uint32_t splice = (uint32_t)(strstr(scaler, "\"name\":\"a\"") - scaler);
    struct tt_str read = tt_object_text(v1, f->arena, TT_STR(scaler), 0, &splice);
    assert_non_null(strstr(read.ptr, "\"targetCPUUtilizationPercentage\":70"));
    assert_null(strstr(read.ptr, "\"metrics\":["));
    /* Writes the object back unchanged. */
    struct tt_str again = store(f, v1, read.ptr, &splice);
    assert_non_null(strstr(again.ptr, "\"averageUtilization\":70"));
    assert_non_null(strstr(again.ptr, "\"averageValue\":\"1Gi\""));
    assert_null(strstr(again.ptr, "autoscaling.alpha.kubernetes.io"));
}

static void stored_annotations_do_not_become_fields(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *v1 =
        tt_kinds_kind(f->kinds, TT_STR("autoscaling/v1"), TT_STR("HorizontalPodAutoscaler"));
    static const char planted[] =
        "{\"kind\":\"HorizontalPodAutoscaler\",\"apiVersion\":\"autoscaling/v2\",\"metadata\":{"
        "\"name\":\"a\",\"namespace\":\"d\",\"annotations\":{"
        "\"autoscaling.alpha.kubernetes.io/behavior\":\"{\\\"scaleUp\\\":{}}\","
        "\"autoscaling.alpha.kubernetes.io/metrics\":\"[{\\\"type\\\":\\\"Pods\\\"}]\"}},"
        "\"spec\":{\"scaleTargetRef\":{\"kind\":\"Deployment\",\"name\":\"w\"},\"maxReplicas\":5,"
        "\"metrics\":[{\"type\":\"Resource\",\"resource\":{\"name\":\"cpu\",\"target\":{"
        "\"averageUtilization\":70,\"type\":\"Utilization\"}}}]}}";
    uint32_t splice = (uint32_t)(strstr(planted, "\"name\":\"a\"") - planted);
    struct tt_str read = tt_object_text(v1, f->arena, TT_STR(planted), 0, &splice);
    assert_null(strstr(read.ptr, "autoscaling.alpha.kubernetes.io"));
    struct tt_str again = store(f, v1, read.ptr, &splice);
    assert_non_null(strstr(again.ptr, "\"averageUtilization\":70"));
    assert_null(strstr(again.ptr, "scaleUp"));
    assert_null(strstr(again.ptr, "Pods"));
}

/* The annotation escapes each backslash and quote again. */
static void largest_object_can_be_read_through_alias(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *v1 =
        tt_kinds_kind(f->kinds, TT_STR("autoscaling/v1"), TT_STR("HorizontalPodAutoscaler"));
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    const char *name = strstr(scaler, "memory");
    tt_buf_append(&text, scaler, (size_t)(name - scaler));
    while (text.len + sizeof scaler < TT_OBJECT_GROWN_MAX) {
        tt_buf_c(&text, "\\\"");
    }
    tt_buf_c(&text, name);
    uint32_t splice = (uint32_t)(strstr(scaler, "\"name\":\"a\"") - scaler);
    assert_true(tt_object_text(v1, f->arena, tt_buf_view(&text), 0, &splice).len > text.len);
}

static void annotation_with_duplicate_keys_is_not_converted(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *v1 =
        tt_kinds_kind(f->kinds, TT_STR("autoscaling/v1"), TT_STR("HorizontalPodAutoscaler"));
    uint32_t splice;
    struct tt_str text =
        store(f, v1,
              "{\"metadata\":{\"name\":\"a\",\"namespace\":\"d\",\"annotations\":{"
              "\"autoscaling.alpha.kubernetes.io/behavior\":"
              "\"{\\\"scaleUp\\\":{},\\\"scaleUp\\\":{}}\"}},\"spec\":{\"maxReplicas\":5,"
              "\"scaleTargetRef\":{\"kind\":\"Deployment\",\"name\":\"w\"}}}",
              &splice);
    assert_null(strstr(text.ptr, "\"behavior\":{"));
}

/* A status update must not change the annotations that temporarily hold parts of the spec. */
static void status_update_through_alias_keeps_spec(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *v1 =
        tt_kinds_kind(f->kinds, TT_STR("autoscaling/v1"), TT_STR("HorizontalPodAutoscaler"));
    struct tt_object old, object;
    struct tt_issues issues;
    TT_AUTO_BUF struct tt_buf buf;
    uint32_t splice;
    tt_issues_init(&issues, f->arena);
    tt_buf_init(&buf, 1 << 20);
    assert_int_equal(tt_object_stored(v1, f->arena, TT_STR(scaler), 0, &old, NULL), TT_OK);
    assert_int_equal(tt_object_without_spec(&old, 5, &object, NULL), TT_OK);
    assert_int_equal(
        tt_object_patch(&object, TT_PATCH_MERGE_JSON,
                        TT_STR("{\"metadata\":{\"annotations\":{\"autoscaling.alpha.kubernetes.io/"
                               "metrics\":\"[]\"}},\"status\":{\"currentReplicas\":2}}"),
                        TT_FIELDS_STRICT, &issues, NULL),
        TT_OK);
    assert_int_equal(tt_object_prepare_update(&object, &old, TT_PART_STATUS, NULL), TT_OK);
    assert_int_equal(tt_object_encode(&object, &buf, &splice, NULL), TT_OK);
    assert_true(tt_str_find_str(tt_buf_view(&buf), TT_STR("\"averageValue\":\"1Gi\"")) > 0);
    assert_true(tt_str_find_str(tt_buf_view(&buf), TT_STR("\"currentReplicas\":2")) > 0);
}

static void field_selectors_are_translated(void **state)
{
    struct fixture *f = *state;
    const struct tt_storage_alias *alias =
        tt_hooks_by_kind(TT_STR("events.k8s.io"), TT_STR("Event"))->storage_alias;
    static const char event[] =
        "{\"involvedObject\":{\"name\":\"web\"},\"reportingComponent\":\"me\"}";
    const struct tt_field_selector *selector = NULL;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(f->arena, TT_STR(event), &doc, NULL), TT_OK);
    assert_int_equal(tt_field_selector_parse(f->arena,
                                             TT_STR("regarding.name=web,reportingController=me"),
                                             &selector, NULL),
                     TT_OK);
    assert_int_equal(tt_field_selector_stored(f->arena, selector, alias, &selector, NULL), TT_OK);
    assert_true(tt_field_selector_match(selector, yyjson_doc_get_root(doc)));
    /* In v1, the reporter can be in either of two fields. */
    assert_int_equal(tt_field_selector_parse(f->arena, TT_STR("source=me"), &selector, NULL),
                     TT_OK);
    assert_true(tt_field_selector_match(selector, yyjson_doc_get_root(doc)));
}

static void stored_version_is_swapped(void **state)
{
    struct fixture *f = *state;
    static const struct tt_kind v2 = {.kind = {"Door", 4}, .api_version = {"x/v2", 4}};
    static const char stored[] =
        "{\"kind\":\"Door\",\"apiVersion\":\"x/v1\",\"metadata\":{\"name\":\"a\",\"labels\":{\"l\":"
        "\"1\"}},\"hostPort\":\"h:1\",\"tutti.dev/versions\":{\"x/v2\":{\"metadata\":{\"labels\":{"
        "\"l\":\"2\"}},\"host\":\"h\",\"port\":\"1\"}}}";
    struct tt_object object = {.kind = &v2, .arena = f->arena};
    TT_AUTO_BUF struct tt_buf buf;
    uint32_t splice;
    tt_buf_init(&buf, 4096);
    assert_true(tt_versions_present(TT_STR(stored)));
    assert_int_equal(
        tt_json_parse(f->arena, TT_STR(stored), TT_JSON_DUPLICATES_REJECT, NULL, &object.doc, NULL),
        TT_OK);
    object.root = yyjson_mut_doc_get_root(object.doc);
    assert_true(tt_versions_take(&object));
    assert_int_equal(tt_object_encode(&object, &buf, &splice, NULL), TT_OK);
    tt_buf_char(&buf, '\0');
    assert_string_equal(
        buf.ptr,
        "{\"kind\":\"Door\",\"apiVersion\":\"x/v2\",\"metadata\":{\"name\":\"a\",\"labels\":{\"l\":"
        "\"2\"}},\"host\":\"h\",\"port\":\"1\",\"tutti.dev/versions\":{\"x/v1\":{\"metadata\":{"
        "\"labels\":{\"l\":\"1\"}},\"hostPort\":\"h:1\"}}}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(events_convert_between_api_groups, setup, teardown),
        cmocka_unit_test_setup_teardown(fields_missing_from_v1_round_trip, setup, teardown),
        cmocka_unit_test_setup_teardown(stored_annotations_do_not_become_fields, setup, teardown),
        cmocka_unit_test_setup_teardown(largest_object_can_be_read_through_alias, setup, teardown),
        cmocka_unit_test_setup_teardown(annotation_with_duplicate_keys_is_not_converted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(status_update_through_alias_keeps_spec, setup, teardown),
        cmocka_unit_test_setup_teardown(field_selectors_are_translated, setup, teardown),
        cmocka_unit_test_setup_teardown(stored_version_is_swapped, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
