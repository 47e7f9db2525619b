/* Tests server-side apply and its limits. Each case in tests/golden/kinds/managed.json is a
 * sequence of writes to one object by several managers. */
#include "tests/unit/model/fixture.h"

#include "base/file.h"
#include "lib/json/patch.h"
#include "model/patch/server_side_apply.h"

enum { NOW_MS = 1000000 };

static struct tt_object object_of(struct fixture *f, const struct tt_kind *kind,
                                  yyjson_mut_val *body)
{
    struct tt_object object = {.kind = kind, .arena = f->arena, .doc = tt_json_new(f->arena)};
    object.root = tt_json_copy(object.doc, body);
    assert_non_null(object.root);
    return object;
}

/* Performs one write. Leaves `object` unchanged if the write is rejected. */
static int write_once(struct fixture *f, struct tt_object *object, yyjson_mut_val *step)
{
    const struct tt_manager manager = {
        .name = tt_json_mut_get_str(step, "by"),
        .now_ms = NOW_MS,
        .force = yyjson_mut_get_bool(tt_json_mut_get(step, "force")),
    };
    yyjson_mut_val *patch = tt_json_mut_get(step, "update");
    struct tt_object next = object_of(f, object->kind, object->root);
    int r = TT_OK;
    if (patch != NULL) {
        assert_int_equal(tt_json_merge_patch(next.doc, next.root, patch, &next.root, &f->err),
                         TT_OK);
        yyjson_mut_val *was = tt_managed_get(object);
        yyjson_mut_val *sent = tt_json_mut_get(patch, "metadata.managedFields");
        assert_int_equal(
            tt_managed_set(&next, was != NULL ? tt_json_copy(next.doc, was) : NULL, &f->err),
            TT_OK);
        if (!tt_str_eq_c(manager.name, "-")) { /* "-" is the control plane */
            r = tt_managed_update(&next, object, sent, &manager, &f->err);
        }
    } else {
        struct tt_object config = object_of(f, object->kind, tt_json_mut_get(step, "apply"));
        bool is_new = yyjson_mut_obj_size(object->root) == 0;
        r = is_new ? tt_managed_create(&config, &manager, &f->err)
                   : tt_managed_apply(&next, &config, &manager, &f->issues, &f->err);
        next = is_new ? config : next;
    }
    if (r == TT_OK) {
        *object = next;
    }
    return r;
}

static int check_step(struct fixture *f, struct tt_object *object, yyjson_mut_val *step)
{
    tt_err_init(&f->err);
    tt_issues_init(&f->issues, f->arena);
    int r = write_once(f, object, step);
    int64_t code = tt_json_mut_get_i64(step, "code", 200);
    struct tt_str message = tt_json_mut_get_str(step, "message");
    struct tt_str found =
        f->issues.rejection.len > 0 ? f->issues.rejection : tt_str_c(tt_err_cause(&f->err));
    if (tt_err_http_status(r) != code || (message.len > 0 && !tt_str_eq(message, found))) {
        print_error("status %d, expected %d: %.*s\n", tt_err_http_status(r), (int)code,
                    TT_STR_ARG(found));
        return 1;
    }
    return 0;
}

static bool is_same(struct fixture *f, const char *what, yyjson_mut_val *found,
                    yyjson_mut_val *expected)
{
    if (expected == NULL || tt_json_equal(found, expected)) {
        return true;
    }
    tt_buf_reset(&f->buf);
    tt_json_mut_write(&f->buf, found);
    print_error("%s: %.*s\n", what, TT_STR_ARG(tt_buf_view(&f->buf)));
    return false;
}

/* Returns the managed fields as {"<manager> <operation>": <fields>}. */
static yyjson_mut_val *owners_in(struct fixture *f, const struct tt_object *object)
{
    yyjson_mut_val *owners = yyjson_mut_obj(object->doc);
    size_t i, n;
    yyjson_mut_val *entry;
    yyjson_mut_arr_foreach(tt_managed_get(object), i, n, entry)
    {
        const char *name = tt_arena_printf(f->arena, "%.*s %.*s",
                                           TT_STR_ARG(tt_json_mut_get_str(entry, "manager")),
                                           TT_STR_ARG(tt_json_mut_get_str(entry, "operation")));
        yyjson_mut_val *fields = tt_json_copy(object->doc, tt_json_mut_get(entry, "fieldsV1"));
        assert_true(tt_json_put(object->doc, owners, tt_str_c(name), fields));
    }
    return owners;
}

static int run_case(struct fixture *f, yyjson_mut_val *golden)
{
    const struct tt_kind *kind = tt_kinds_kind(f->kinds, tt_json_mut_get_str(golden, "apiVersion"),
                                               tt_json_mut_get_str(golden, "kind"));
    assert_non_null(kind);
    yyjson_mut_doc *doc = tt_json_new(f->arena);
    yyjson_mut_val *live = tt_json_mut_get(golden, "live");
    struct tt_object object = object_of(f, kind, live != NULL ? live : yyjson_mut_obj(doc));
    size_t i, n;
    int failed = 0;
    yyjson_mut_val *step;
    yyjson_mut_arr_foreach(tt_json_mut_get(golden, "steps"), i, n, step)
    {
        failed += check_step(f, &object, step);
    }
    failed += !is_same(f, "owners", owners_in(f, &object), tt_json_mut_get(golden, "owners"));
    assert_int_equal(tt_managed_set(&object, NULL, &f->err), TT_OK);
    failed += !is_same(f, "result", object.root, tt_json_mut_get(golden, "result"));
    return failed;
}

static void golden_cases_match(void **state)
{
    struct fixture *f = *state;
    struct tt_buf file;
    assert_int_equal(tt_file_read("tests/golden/kinds/managed.json", 1 << 20, &file, &f->err),
                     TT_OK);
    yyjson_mut_doc *doc = NULL;
    int r =
        tt_json_parse(f->arena, tt_buf_view(&file), TT_JSON_DUPLICATES_REJECT, NULL, &doc, &f->err);
    tt_buf_fini(&file);
    assert_int_equal(r, TT_OK);
    size_t i, n;
    int failed = 0;
    yyjson_mut_val *golden;
    yyjson_mut_arr_foreach(yyjson_mut_doc_get_root(doc), i, n, golden)
    {
        if (run_case(f, golden) != 0) {
            print_error("case failed: %.*s\n", TT_STR_ARG(tt_json_mut_get_str(golden, "name")));
            failed++;
        }
    }
    assert_true(n >= 20);
    assert_int_equal(failed, 0);
}

static struct tt_object config_map(struct fixture *f, size_t count)
{
    const struct tt_kind *kind = tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("ConfigMap"));
    struct tt_object object = object_of(f, kind, yyjson_mut_obj(tt_json_new(f->arena)));
    yyjson_mut_val *data = yyjson_mut_obj(object.doc);
    for (size_t i = 0; i < count; i++) {
        const char *name = tt_arena_printf(f->arena, "k%zu", i);
        assert_true(yyjson_mut_obj_add_str(object.doc, data, name, "v"));
    }
    assert_true(tt_json_put(object.doc, object.root, TT_STR("data"), data));
    return object;
}

static void repeated_apply_is_a_no_op(void **state)
{
    struct fixture *f = *state;
    struct tt_manager manager = {.name = TT_STR("a"), .now_ms = NOW_MS};
    struct tt_object object = config_map(f, 3);
    assert_int_equal(tt_managed_create(&object, &manager, &f->err), TT_OK);
    struct tt_object again = object_of(f, object.kind, object.root);
    struct tt_object config = config_map(f, 3);
    manager.now_ms += 60000;
    assert_int_equal(tt_managed_apply(&again, &config, &manager, &f->issues, &f->err), TT_OK);
    assert_true(tt_json_equal(object.root, again.root)); /* including the timestamp */
}

static void maps_too_large_to_compare_are_rejected(void **state)
{
    struct fixture *f = *state;
    const struct tt_manager manager = {.name = TT_STR("a"), .now_ms = NOW_MS};
    struct tt_object fits = config_map(f, 2000);
    assert_int_equal(tt_managed_create(&fits, &manager, &f->err), TT_OK);
    struct tt_object config = config_map(f, 2000);
    assert_int_equal(tt_managed_apply(&fits, &config, &manager, &f->issues, &f->err), TT_OK);
    struct tt_object large = config_map(f, 20000);
    assert_int_equal(tt_managed_create(&large, &manager, &f->err), TT_ETOOLARGE);
}

static void part_of_a_large_map_can_be_applied(void **state)
{
    struct fixture *f = *state;
    const struct tt_manager first = {.name = TT_STR("a"), .now_ms = NOW_MS};
    const struct tt_manager second = {.name = TT_STR("b"), .now_ms = NOW_MS};
    struct tt_object object = config_map(f, 5500), part = config_map(f, 2000);
    assert_int_equal(tt_managed_create(&object, &first, &f->err), TT_OK);
    assert_int_equal(tt_managed_apply(&object, &part, &second, &f->issues, &f->err), TT_OK);
}

/* Returns a pod with `count` volumes that are all named "v". */
static struct tt_object pod_with_volumes(struct fixture *f, size_t count)
{
    struct tt_object pod = {.kind = tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("Pod")),
                            .arena = f->arena,
                            .doc = tt_json_new(f->arena)};
    yyjson_mut_val *volumes = yyjson_mut_arr(pod.doc);
    pod.root = yyjson_mut_obj(pod.doc);
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *volume = yyjson_mut_arr_add_obj(pod.doc, volumes);
        assert_true(tt_json_set_str(pod.doc, volume, "name", TT_STR("v")));
        assert_true(tt_json_set(pod.doc, volume, "csi.volumeAttributes", yyjson_mut_obj(pod.doc)));
    }
    assert_true(tt_json_set(pod.doc, pod.root, "spec.volumes", volumes));
    return pod;
}

/* Adds `count` empty objects to `object`, with names that are valid in a field set. */
static void add_members(struct fixture *f, yyjson_mut_doc *doc, yyjson_mut_val *object, int count)
{
    for (int i = 0; i < count; i++) {
        const char *name = tt_arena_printf(f->arena, "f:%d", i);
        assert_true(yyjson_mut_obj_add_val(doc, object, name, yyjson_mut_obj(doc)));
    }
}

/* Updates a volume with a large map to `count` volumes of the same name. */
static int update_to_duplicates(struct fixture *f, size_t count)
{
    const struct tt_manager manager = {.name = TT_STR("a"), .now_ms = NOW_MS};
    struct tt_object old = pod_with_volumes(f, 1), next = pod_with_volumes(f, count);
    yyjson_mut_val *volume = yyjson_mut_arr_get_first(tt_json_mut_get(old.root, "spec.volumes"));
    assert_int_equal(tt_managed_create(&old, &manager, &f->err), TT_OK);
    add_members(f, old.doc, tt_json_mut_get(volume, "csi.volumeAttributes"), 3000);
    return tt_managed_update(&next, &old, NULL, &manager, &f->err);
}

/* Applies to `count` volumes of the same name, whose key has a large field set. */
static int apply_to_duplicates(struct fixture *f, size_t count)
{
    const struct tt_manager manager = {.name = TT_STR("a"), .now_ms = NOW_MS};
    struct tt_object first = pod_with_volumes(f, 1), config = pod_with_volumes(f, 0);
    struct tt_object live = pod_with_volumes(f, count);
    assert_int_equal(tt_managed_create(&first, &manager, &f->err), TT_OK);
    yyjson_mut_val *entry = yyjson_mut_arr_get_first(tt_managed_get(&first));
    yyjson_mut_val *set = tt_json_mut_get(entry, "fieldsV1.f:spec.f:volumes.k:{\"name\":\"v\"}");
    add_members(f, first.doc, set, 3000);
    assert_int_equal(tt_managed_set(&live, tt_managed_get(&first), &f->err), TT_OK);
    return tt_managed_apply(&live, &config, &manager, &f->issues, &f->err);
}

static void items_with_the_same_key_are_charged(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(update_to_duplicates(f, 3), TT_OK);
    assert_int_equal(apply_to_duplicates(f, 3), TT_OK);
    assert_int_equal(update_to_duplicates(f, 500), TT_ETOOLARGE);
    tt_err_init(&f->err);
    assert_int_equal(apply_to_duplicates(f, 500), TT_ETOOLARGE);
}

static void managers_are_bounded(void **state)
{
    struct fixture *f = *state;
    struct tt_object object = config_map(f, 1);
    struct tt_manager manager = {.name = TT_STR("a"), .now_ms = NOW_MS};
    assert_int_equal(tt_managed_create(&object, &manager, &f->err), TT_OK);
    for (int i = 0; i < 2 * TT_MANAGED_UPDATERS_MAX; i++) {
        struct tt_object old = object_of(f, object.kind, object.root);
        const char *name = tt_arena_printf(f->arena, "u%d", i);
        manager.name = tt_str_c(name);
        assert_true(tt_json_set_str(object.doc, object.root,
                                    tt_arena_printf(f->arena, "data.%s", name), TT_STR("1")));
        assert_int_equal(tt_managed_update(&object, &old, NULL, &manager, &f->err), TT_OK);
    }
    assert_int_equal(yyjson_mut_arr_size(tt_managed_get(&object)), 1 + TT_MANAGED_UPDATERS_MAX + 1);
    int r = TT_OK;
    for (int i = 0; i < TT_MANAGED_APPLIERS_MAX; i++) {
        struct tt_object config = config_map(f, 1);
        manager.name = tt_str_c(tt_arena_printf(f->arena, "a%d", i));
        assert_int_equal(r, TT_OK); /* only the last apply exceeds the limit */
        r = tt_managed_apply(&object, &config, &manager, &f->issues, &f->err);
    }
    assert_int_equal(r, TT_EINVALID);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(golden_cases_match),
        T(repeated_apply_is_a_no_op),
        T(maps_too_large_to_compare_are_rejected),
        T(part_of_a_large_map_can_be_applied),
        T(items_with_the_same_key_are_charged),
        T(managers_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
