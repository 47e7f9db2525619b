/* Tests pod validation against tests/golden/kinds/pods.json. Each case is overlaid on an otherwise
 * valid pod. */
#include "tests/unit/model/fixture.h"

#include "base/file.h"
#include "model/object/object.h"

static void put_all(yyjson_mut_doc *doc, yyjson_mut_val *into, yyjson_mut_val *from)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(from, i, n, key, item)
    {
        assert_true(tt_json_put(doc, into, tt_json_mut_str_of(key), tt_json_copy(doc, item)));
    }
}

static struct tt_str pod_of(struct fixture *f, yyjson_mut_val *golden)
{
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(
        tt_json_parse(
            f->arena,
            TT_STR("{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\"p\"},"
                   "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}"),
            TT_JSON_DUPLICATES_REJECT, NULL, &doc, &f->err),
        TT_OK);
    yyjson_mut_val *pod = yyjson_mut_doc_get_root(doc);
    put_all(doc, tt_json_mut_get(pod, "metadata"), tt_json_mut_get(golden, "metadata"));
    put_all(doc, tt_json_mut_get(pod, "spec"), tt_json_mut_get(golden, "spec"));
    put_all(doc, yyjson_mut_arr_get_first(tt_json_mut_get(pod, "spec.containers")),
            tt_json_mut_get(golden, "container"));
    tt_buf_reset(&f->buf);
    tt_json_mut_write(&f->buf, pod);
    return tt_str(tt_arena_strndup(f->arena, f->buf.ptr, f->buf.len), f->buf.len);
}

/* Decodes, prepares and validates a pod as a create request does. */
static int create(struct fixture *f, struct tt_str json)
{
    struct tt_object object;
    const struct tt_object_create params = {.ns = TT_STR("default"),
                                            .now_ms = 1767323045,
                                            .uid = "00000000-0000-4000-8000-000000000001",
                                            .name_suffix = "abcde"};
    tt_err_init(&f->err);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_decode(tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("Pod")), json,
                                      TT_FIELDS_STRICT, &f->issues, &object, &f->err),
                     TT_OK);
    assert_int_equal(tt_object_prepare_create(&object, &params, &f->err), TT_OK);
    return tt_object_validate(&object, &f->issues, &f->err);
}

static yyjson_mut_val *cases(struct fixture *f, const char *list)
{
    struct tt_buf file = {0};
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(tt_file_read("tests/golden/kinds/pods.json", 1 << 20, &file, &f->err), TT_OK);
    assert_int_equal(
        tt_json_parse(f->arena, tt_buf_view(&file), TT_JSON_DUPLICATES_REJECT, NULL, &doc, &f->err),
        TT_OK);
    tt_buf_fini(&file);
    return tt_json_mut_get(yyjson_mut_doc_get_root(doc), list);
}

static bool has_issue(const struct tt_issues *issues, struct tt_str field, struct tt_str message)
{
    for (size_t i = 0; i < issues->count; i++) {
        if (tt_str_eq(issues->items[i].field, field) &&
            tt_str_find_str(issues->items[i].message, message) >= 0) {
            return true;
        }
    }
    return false;
}

static void invalid_pods_are_rejected_with_field_and_reason(void **state)
{
    struct fixture *f = *state;
    yyjson_mut_val *golden, *list = cases(f, "refused");
    size_t i, n, wrong = 0;
    assert_true(yyjson_mut_arr_size(list) > 0);
    yyjson_mut_arr_foreach(list, i, n, golden)
    {
        int r = create(f, pod_of(f, golden));
        if (r != TT_EINVALID || !has_issue(&f->issues, tt_json_mut_get_str(golden, "field"),
                                           tt_json_mut_get_str(golden, "message"))) {
            print_error("%.*s: %s\n", TT_STR_ARG(tt_json_mut_get_str(golden, "what")),
                        r == TT_OK ? "accepted" : tt_err_cause(&f->err));
            wrong++;
        }
    }
    assert_int_equal(wrong, 0);
}

static void valid_pods_are_accepted(void **state)
{
    struct fixture *f = *state;
    yyjson_mut_val *golden, *list = cases(f, "accepted");
    size_t i, n, wrong = 0;
    assert_true(yyjson_mut_arr_size(list) > 0);
    yyjson_mut_arr_foreach(list, i, n, golden)
    {
        if (create(f, pod_of(f, golden)) != TT_OK) {
            print_error("%.*s: %s\n", TT_STR_ARG(tt_json_mut_get_str(golden, "what")),
                        tt_err_cause(&f->err));
            wrong++;
        }
    }
    assert_int_equal(wrong, 0);
}

/* Returns a stored pod with the volume "v" and the JSON members `spec`. */
static struct tt_object stored_pod(struct fixture *f, const char *spec)
{
    const char *json = tt_arena_printf(
        f->arena,
        "{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"p\",\"namespace\":\"n\","
        "\"generation\":2},\"spec\":{%s%s\"volumes\":[{\"name\":\"v\",\"emptyDir\":{}}],"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
        spec, spec[0] != '\0' ? "," : "");
    struct tt_object pod;
    assert_int_equal(tt_object_stored(tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("Pod")),
                                      f->arena, tt_str_c(json), 0, &pod, &f->err),
                     TT_OK);
    return pod;
}

static int update(struct fixture *f, enum tt_object_part part, const char *from, const char *to)
{
    struct tt_object old = stored_pod(f, from), pod = stored_pod(f, to);
    tt_err_init(&f->err);
    tt_issues_init(&f->issues, f->arena);
    return tt_object_validate_update(&pod, &old, part, &f->issues, &f->err);
}

#define DEADLINE(seconds) "\"activeDeadlineSeconds\":" #seconds

static void deadline_can_only_be_set_or_decreased(void **state)
{
    struct fixture *f = *state;
    const struct tt_str field = TT_STR("spec.activeDeadlineSeconds");
    assert_int_equal(update(f, TT_PART_MAIN, "", DEADLINE(60)), TT_OK);
    assert_int_equal(update(f, TT_PART_MAIN, DEADLINE(60), DEADLINE(59)), TT_OK);
    assert_int_equal(
        update(f, TT_PART_MAIN, DEADLINE(60), DEADLINE(60) ",\"tolerations\":[{\"key\":\"k\"}]"),
        TT_OK);
    assert_int_equal(update(f, TT_PART_MAIN, DEADLINE(60), DEADLINE(61)), TT_EINVALID);
    assert_true(has_issue(&f->issues, field, TT_STR("less than or equal to previous value")));
    assert_int_equal(update(f, TT_PART_MAIN, DEADLINE(60), ""), TT_EINVALID);
    assert_true(has_issue(&f->issues, field, TT_STR("from a positive integer to nil value")));
}

#define TOLERATIONS(list)     "\"tolerations\":[" list "]"
#define TOLERATION(key, more) "{\"key\":\"" key "\",\"effect\":\"NoExecute\"" more "}"

static void tolerations_can_only_be_added(void **state)
{
    struct fixture *f = *state;
    const char *old = TOLERATIONS(TOLERATION("a", ",\"tolerationSeconds\":5"));
    const char *rejected[] = {"", TOLERATIONS(TOLERATION("b", "")), TOLERATIONS("{\"key\":\"a\"}"),
                              TOLERATIONS(TOLERATION("a", ",\"value\":\"v\"")),
                              TOLERATIONS(TOLERATION("a", ",\"operator\":\"Exists\""))};
    assert_int_equal(
        update(f, TT_PART_MAIN, old, TOLERATIONS(TOLERATION("b", "") "," TOLERATION("a", ""))),
        TT_OK);
    for (size_t i = 0; i < sizeof rejected / sizeof rejected[0]; i++) {
        assert_int_equal(update(f, TT_PART_MAIN, old, rejected[i]), TT_EINVALID);
        assert_true(has_issue(&f->issues, TT_STR("spec.tolerations"), TT_STR("not be modified")));
    }
}

static void gates_can_only_be_removed(void **state)
{
    struct fixture *f = *state;
    const char *one = "\"schedulingGates\":[{\"name\":\"b\"}]";
    const char *two = "\"schedulingGates\":[{\"name\":\"a\"},{\"name\":\"b\"}]";
    assert_int_equal(update(f, TT_PART_MAIN, two, one), TT_OK);
    assert_int_equal(update(f, TT_PART_MAIN, one, ""), TT_OK);
    assert_int_equal(update(f, TT_PART_MAIN, "", one), TT_EINVALID);
    assert_int_equal(update(f, TT_PART_MAIN, one, two), TT_EINVALID);
    assert_true(has_issue(&f->issues, TT_STR("spec.schedulingGates[0].name"), TT_STR("gate 'a'")));
}

static void grace_period_is_immutable(void **state)
{
    assert_int_equal(update(*state, TT_PART_MAIN, "\"terminationGracePeriodSeconds\":30",
                            "\"terminationGracePeriodSeconds\":1"),
                     TT_EINVALID);
}

#define EPHEMERAL(image, volume)                                                                   \
    "\"ephemeralContainers\":[{\"name\":\"e\",\"image\":\"" image "\","                            \
    "\"volumeMounts\":[{\"name\":\"" volume "\",\"mountPath\":\"/m\"}]}]"

static void new_ephemeral_container_needs_valid_image_and_volumes(void **state)
{
    struct fixture *f = *state;
    const char *invalid = EPHEMERAL("i ", "missing");
    assert_int_equal(update(f, TT_PART_EPHEMERAL, "", EPHEMERAL("i", "v")), TT_OK);
    assert_int_equal(update(f, TT_PART_EPHEMERAL, "", invalid), TT_EINVALID);
    assert_true(
        has_issue(&f->issues, TT_STR("spec.ephemeralContainers[0].image"), TT_STR("whitespace")));
    assert_true(has_issue(&f->issues, TT_STR("spec.ephemeralContainers[0].volumeMounts[0].name"),
                          TT_STR("Not found")));
    /* A stored container cannot be corrected, so it must not block updates. */
    assert_int_equal(update(f, TT_PART_EPHEMERAL, invalid, invalid), TT_OK);
}

/* Returns a spec's member with `count` init containers. */
static const char *init_containers(struct fixture *f, int count)
{
    const char *list = "";
    for (int i = 0; i < count; i++) {
        list = tt_arena_printf(f->arena, "%s%s{\"name\":\"i%d\",\"image\":\"i\"}", list,
                               i > 0 ? "," : "", i);
    }
    return tt_arena_printf(f->arena, "\"initContainers\":[%s]", list);
}

static void pod_has_at_most_64_containers(void **state)
{
    struct fixture *f = *state;
    struct tt_object fits = stored_pod(f, init_containers(f, 63));
    struct tt_object exceeds = stored_pod(f, init_containers(f, 64));
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate(&fits, &f->issues, &f->err), TT_OK);
    assert_int_equal(tt_object_validate(&exceeds, &f->issues, &f->err), TT_EINVALID);
    assert_true(has_issue(&f->issues, TT_STR("spec.containers"), TT_STR("at most 64 containers")));
    assert_int_equal(update(f, TT_PART_MAIN, init_containers(f, 64), init_containers(f, 64)),
                     TT_OK);
}

static struct tt_object stored_template(struct fixture *f, int init_count)
{
    const char *json = tt_arena_printf(
        f->arena,
        "{\"kind\":\"PodTemplate\",\"apiVersion\":\"v1\",\"metadata\":{\"name\":\"p\","
        "\"namespace\":\"n\"},\"template\":{\"spec\":{%s,"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}}",
        init_containers(f, init_count));
    struct tt_object object;
    assert_int_equal(tt_object_stored(tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("PodTemplate")),
                                      f->arena, tt_str_c(json), 0, &object, &f->err),
                     TT_OK);
    return object;
}

static void container_limit_of_a_template_is_ratcheted(void **state)
{
    struct fixture *f = *state;
    struct tt_object old = stored_template(f, 64), more = stored_template(f, 65);
    tt_issues_init(&f->issues, f->arena);
    assert_int_equal(tt_object_validate_update(&old, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_OK);
    assert_int_equal(tt_object_validate_update(&more, &old, TT_PART_MAIN, &f->issues, &f->err),
                     TT_EINVALID);
    assert_true(has_issue(&f->issues, TT_STR("template.spec.containers"), TT_STR("but has 66")));
}

#define DEBUGGERS(list)   "\"ephemeralContainers\":[" list "]"
#define DEBUGGER(members) "{\"name\":\"e\",\"image\":\"i\"" members "}"

static void ephemeral_container_cannot_repeat_a_stored_name(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(update(f, TT_PART_EPHEMERAL, DEBUGGERS(DEBUGGER("")),
                            DEBUGGERS(DEBUGGER("") "," DEBUGGER(""))),
                     TT_EINVALID);
    assert_true(
        has_issue(&f->issues, TT_STR("spec.ephemeralContainers[1].name"), TT_STR("Duplicate")));
}

static void mounts_of_an_ephemeral_container_are_validated(void **state)
{
    struct fixture *f = *state;
    const char *shared =
        DEBUGGERS(DEBUGGER(",\"volumeMounts\":[{\"name\":\"v\",\"mountPath\":\"/m\","
                           "\"mountPropagation\":\"Bidirectional\"}]"));
    assert_int_equal(update(f, TT_PART_EPHEMERAL, "", shared), TT_EINVALID);
    assert_true(has_issue(&f->issues,
                          TT_STR("spec.ephemeralContainers[0].volumeMounts[0].mountPropagation"),
                          TT_STR("only to privileged")));
    assert_int_equal(update(f, TT_PART_EPHEMERAL, shared, shared), TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(invalid_pods_are_rejected_with_field_and_reason, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(valid_pods_are_accepted, setup, teardown),
        cmocka_unit_test_setup_teardown(deadline_can_only_be_set_or_decreased, setup, teardown),
        cmocka_unit_test_setup_teardown(tolerations_can_only_be_added, setup, teardown),
        cmocka_unit_test_setup_teardown(gates_can_only_be_removed, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_has_at_most_64_containers, setup, teardown),
        cmocka_unit_test_setup_teardown(container_limit_of_a_template_is_ratcheted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(grace_period_is_immutable, setup, teardown),
        cmocka_unit_test_setup_teardown(new_ephemeral_container_needs_valid_image_and_volumes,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(ephemeral_container_cannot_repeat_a_stored_name, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(mounts_of_an_ephemeral_container_are_validated, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
