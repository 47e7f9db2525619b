/* Tests the packet filter rules for isolated pods against tests/golden/agent/isolation.json. A fake
 * ruleset captures the rules instead of passing them to the kernel. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "agent/network/isolation.h"
#include "base/file.h"

struct ruleset {
    struct tt_buf add;    /* commands that add the only section */
    struct tt_buf remove; /* commands that remove that section */
    size_t drop_count;    /* number of sections dropped */
};

int ruleset_put_guarded(struct ruleset *ruleset, const char *kind, struct tt_str name,
                        const struct ruleset_scripts *desired,
                        const struct ruleset_scripts *fallback, struct tt_err *err)
{
    assert_true(tt_str_find_str(fallback->add, TT_STR("accept")) < 0);
    assert_true(desired->add.len == 0 || tt_str_find_str(fallback->add, TT_STR(" drop\n")) >= 0);
    (void)err; /* the fake never fails */
    assert_string_equal(kind, "isolation");
    assert_true(name.len > 0);
    tt_buf_reset(&ruleset->add);
    tt_buf_str(&ruleset->add, desired->add);
    tt_buf_reset(&ruleset->remove);
    tt_buf_str(&ruleset->remove, desired->remove);
    return TT_OK;
}

void ruleset_drop(struct ruleset *ruleset, const char *kind, struct tt_str name)
{
    (void)kind; /* only one kind is used */
    assert_true(name.len > 0);
    ruleset->drop_count++;
}

struct fixture {
    char directory[64];
    struct attachments *attachments;
    struct isolation *isolation;
    struct ruleset rules;
    struct tt_arena *arena;
};

static int set_up(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    struct tt_cidr range;
    (void)snprintf(fixture->directory, sizeof fixture->directory, "/tmp/tutti-rules-XXXXXX");
    assert_non_null(mkdtemp(fixture->directory));
    assert_int_equal(attachments_new(fixture->directory, &fixture->attachments, NULL), 0);
    assert_true(tt_cidr_parse(TT_STR("10.244.3.0/24"), &range));
    attachments_set_range(fixture->attachments, range);
    fixture->isolation = isolation_new();
    fixture->arena = tt_arena_new(4096, 1 << 24);
    tt_buf_init(&fixture->rules.add, 1 << 20);
    tt_buf_init(&fixture->rules.remove, 1 << 20);
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    isolation_free(fixture->isolation);
    attachments_free(fixture->attachments);
    tt_arena_free(fixture->arena);
    tt_buf_fini(&fixture->rules.add);
    tt_buf_fini(&fixture->rules.remove);
    assert_int_equal(tt_dir_remove_tree(fixture->directory, NULL), 0);
    tt_free(fixture);
    return 0;
}

static const struct attachment *attach(struct fixture *fixture, const char *name, const char *uid)
{
    const struct attachment *entry = NULL;
    char sandbox[64];
    const struct attachment_pod pod = {tt_str_c(name), tt_str_c(uid)};
    (void)snprintf(sandbox, sizeof sandbox, "s-%s", strchr(name, '/') + 1);
    assert_int_equal(
        attachments_add(fixture->attachments, tt_str_c(sandbox), &pod, NULL, &entry, NULL), 0);
    return entry;
}

static void apply(struct fixture *fixture, const struct attachment *departing)
{
    const struct isolation_target target = {
        .pods = fixture->attachments, .removed = departing, .rules = &fixture->rules, .table = "t"};
    assert_int_equal(isolation_apply(fixture->isolation, &target, NULL), 0);
    assert_false(isolation_is_dirty(fixture->isolation));
}

static void assert_rules(const struct tt_buf *rules, yyjson_val *expected)
{
    TT_AUTO_BUF struct tt_buf text;
    size_t i, n;
    yyjson_val *line;
    tt_buf_init(&text, 1 << 20);
    yyjson_arr_foreach(expected, i, n, line)
    {
        tt_buf_printf(&text, "%s\n", yyjson_get_str(line));
    }
    assert_string_equal(rules->len > 0 ? rules->ptr : "", text.len > 0 ? text.ptr : "");
}

static void check_case(yyjson_val *one)
{
    TT_AUTO_BUF struct tt_buf object;
    void *state = NULL;
    size_t i, n;
    yyjson_val *pod;
    print_message("case: %.*s\n", TT_STR_ARG(tt_json_get_str(one, "name")));
    assert_int_equal(set_up(&state), 0);
    struct fixture *fixture = state;
    yyjson_arr_foreach(yyjson_obj_get(one, "pods"), i, n, pod)
    {
        (void)attach(fixture, yyjson_get_str(pod), "u1");
    }
    tt_buf_init(&object, 1 << 20);
    tt_json_write(&object, yyjson_obj_get(one, "object"));
    isolation_set(fixture->isolation, TT_STR("default"), tt_buf_view(&object));
    apply(fixture, NULL);
    assert_rules(&fixture->rules.add, yyjson_obj_get(one, "add"));
    if (yyjson_obj_get(one, "remove") != NULL) {
        assert_rules(&fixture->rules.remove, yyjson_obj_get(one, "remove"));
    }
    assert_int_equal(tear_down(&state), 0);
}

static void rules_match_golden_cases(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 16, 1 << 24);
    TT_AUTO_BUF struct tt_buf file = {0};
    yyjson_doc *doc = NULL;
    size_t i, n;
    yyjson_val *one;
    (void)state; /* each case creates its own fixture */
    assert_int_equal(tt_file_read("tests/golden/agent/isolation.json", 1 << 20, &file, NULL), 0);
    assert_int_equal(tt_json_read(arena, tt_buf_view(&file), &doc, NULL), 0);
    yyjson_arr_foreach(yyjson_doc_get_root(doc), i, n, one)
    {
        check_case(one);
    }
    assert_true(n > 0);
}

static void malformed_object_denies_all_traffic(void **state)
{
    struct fixture *fixture = *state;
    (void)attach(fixture, "default/web", "u1");
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR("{\"pods\":[{"));
    apply(fixture, NULL);
    assert_non_null(strstr(fixture->rules.add.ptr, "add rule ip t entering-10.244.3.2 drop"));
    assert_non_null(strstr(fixture->rules.add.ptr, "add rule ip t leaving-10.244.3.2 drop"));
}

static void departing_pod_rules_are_removed_first(void **state)
{
    struct fixture *fixture = *state;
    const struct attachment *web = attach(fixture, "default/web", "u1");
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR("{}"));
    apply(fixture, NULL);
    assert_true(fixture->rules.add.len > 0);
    isolation_touch(fixture->isolation, tt_str_c(web->name));
    assert_true(isolation_is_dirty(fixture->isolation));
    apply(fixture, web);
    assert_int_equal(fixture->rules.add.len, 0);
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR(""));
    apply(fixture, NULL);
    assert_int_equal(fixture->rules.drop_count, 1);
    isolation_touch(fixture->isolation, TT_STR("default/web")); /* no policy isolates the pod */
    assert_false(isolation_is_dirty(fixture->isolation));
}

static size_t count_of(const char *text, const char *part)
{
    size_t count = 0;
    for (const char *line = text; *line != '\0'; line = strchr(line, '\n') + 1) {
        count +=
            tt_str_find_str(tt_str(line, (size_t)(strchr(line, '\n') - line)), tt_str_c(part)) >= 0;
    }
    return count;
}

static void rules_beyond_the_limit_on_sets_match_one_address_each(void **state)
{
    struct fixture *fixture = *state;
    TT_AUTO_BUF struct tt_buf object;
    (void)attach(fixture, "default/web", "u1");
    tt_buf_init(&object, 1 << 20);
    tt_buf_c(&object, "{\"pods\":[{\"name\":\"web\",\"uid\":\"u1\",\"address\":\"10.244.3.2\","
                      "\"ingress\":[0]}],\"policies\":[{\"ingress\":[{\"peers\":[\"10.0.0.1\",\"10."
                      "0.0.9\"],\"ports\":[");
    for (int i = 0; i < 1024; i++) {
        tt_buf_c(&object, "{\"protocol\":\"All\"},");
    }
    tt_buf_c(&object, "{\"protocol\":\"All\",\"pods\":[\"10.1.0.1\",\"10.1.0.9\"]}]}]}]}");
    isolation_set(fixture->isolation, TT_STR("default"), tt_buf_view(&object));
    apply(fixture, NULL);
    const char *rules = fixture->rules.add.ptr;
    assert_int_equal(count_of(rules, ", "), 1024);
    assert_int_equal(count_of(rules, " accept"), 1024 + 4);
    assert_int_equal(count_of(rules, "saddr { 10.0.0.1 } ip daddr { 10.1.0.9 } accept"), 1);
    assert_int_equal(count_of(rules, "saddr { 10.0.0.9 } ip daddr { 10.1.0.1 } accept"), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(rules_beyond_the_limit_on_sets_match_one_address_each,
                                        set_up, tear_down),
        cmocka_unit_test(rules_match_golden_cases),
        cmocka_unit_test_setup_teardown(malformed_object_denies_all_traffic, set_up, tear_down),
        cmocka_unit_test_setup_teardown(departing_pod_rules_are_removed_first, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
