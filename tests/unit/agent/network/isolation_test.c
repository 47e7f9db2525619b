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
#include "base/cpu_share.h"
#include "base/file.h"
#include "base/map.h"

struct child {
    struct tt_buf add, remove;
};
struct ruleset {
    struct tt_buf add;    /* commands that add the last section that was put, with its children */
    struct tt_buf remove; /* commands that remove them */
    struct tt_map *children; /* sandbox -> struct child */
    size_t put_count;        /* number of sections put, excluding children */
    size_t drop_count;       /* number of sections dropped */
};

static void child_free(void *value)
{
    struct child *child = value;
    tt_buf_fini(&child->add);
    tt_buf_fini(&child->remove);
    tt_free(child);
}

int ruleset_put_child(struct ruleset *ruleset, const struct ruleset_child *id,
                      const struct ruleset_scripts *desired, const struct ruleset_scripts *fallback,
                      struct tt_err *err)
{
    assert_true(tt_str_find_str(fallback->add, TT_STR("jump")) < 0);
    assert_true(tt_str_find_str(fallback->add, TT_STR(" drop\n")) >= 0);
    struct child *child = TT_NEW(struct child);
    tt_buf_init(&child->add, 1 << 20);
    tt_buf_init(&child->remove, 1 << 20);
    tt_buf_str(&child->add, desired->add);
    tt_buf_str(&child->remove, desired->remove);
    return tt_map_set(ruleset->children, id->name, child, err);
}

void ruleset_drop_child(struct ruleset *ruleset, const struct ruleset_child *id)
{
    (void)tt_map_remove(ruleset->children, id->name);
}

int ruleset_put_guarded(struct ruleset *ruleset, const char *kind, struct tt_str name,
                        const struct ruleset_scripts *desired,
                        const struct ruleset_scripts *fallback, struct tt_err *err)
{
    struct tt_str sandbox;
    void *child;
    (void)err; /* the fake never fails */
    assert_int_equal(fallback->add.len, 0);
    assert_string_equal(kind, "isolation");
    assert_true(name.len > 0);
    ruleset->put_count++;
    tt_buf_reset(&ruleset->add);
    tt_buf_reset(&ruleset->remove);
    tt_buf_str(&ruleset->add, desired->add);
    for (size_t i = 0; tt_map_next(ruleset->children, &i, &sandbox, &child);) {
        tt_buf_str(&ruleset->add, tt_buf_view(&((struct child *)child)->add));
        tt_buf_str(&ruleset->remove, tt_buf_view(&((struct child *)child)->remove));
    }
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
    struct tt_clock clock; /* stands still */
    struct pacer *pacer;
};

static uint64_t fixed_time(void *ctx)
{
    (void)ctx;
    return UINT64_C(1) << 50;
}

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
    fixture->rules.children = tt_map_new(16, child_free);
    fixture->clock = (struct tt_clock){fixed_time, fixed_time, NULL};
    fixture->pacer = pacer_new(&fixture->clock);
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    isolation_free(fixture->isolation);
    attachments_free(fixture->attachments);
    tt_arena_free(fixture->arena);
    tt_map_free(fixture->rules.children);
    pacer_free(fixture->pacer);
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
    const struct attachment_pod pod = {tt_str_c(name), tt_str_c(uid), 0};
    (void)snprintf(sandbox, sizeof sandbox, "s-%s", strchr(name, '/') + 1);
    assert_int_equal(
        attachments_add(fixture->attachments, tt_str_c(sandbox), &pod, NULL, &entry, NULL), 0);
    return entry;
}

static struct isolation_target target_of(struct fixture *fixture)
{
    return (struct isolation_target){.pods = fixture->attachments,
                                     .rules = &fixture->rules,
                                     .table = "t",
                                     .pacer = fixture->pacer};
}

/* Applies the changes, after it removes the pod `departing` unless that is NULL. */
static void apply(struct fixture *fixture, const struct attachment *departing)
{
    struct isolation_target target = target_of(fixture);
    target.removed = departing;
    if (departing != NULL) {
        isolation_remove_pod(fixture->isolation, &target);
    }
    assert_int_equal(isolation_apply(fixture->isolation, &target, NULL), 0);
    assert_false(isolation_is_dirty(fixture->isolation));
}

static const struct attachment *start_pod(struct fixture *fixture, const char *name,
                                          const char *uid)
{
    const struct isolation_target target = target_of(fixture);
    const struct attachment *pod = attach(fixture, name, uid);
    assert_int_equal(isolation_add_pod(fixture->isolation, pod, &target, NULL), 0);
    apply(fixture, NULL);
    return pod;
}

static void stop_pod(struct fixture *fixture, const struct attachment *pod)
{
    char sandbox[ATTACHMENT_ID_SIZE];
    memcpy(sandbox, pod->sandbox, sizeof sandbox);
    apply(fixture, pod);
    attachments_remove(fixture->attachments, tt_str_c(sandbox));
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
    apply(fixture, web);
    assert_int_equal(fixture->rules.add.len, 0);
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR(""));
    apply(fixture, NULL);
    assert_int_equal(fixture->rules.drop_count, 1);
    (void)start_pod(fixture, "default/db", "u2"); /* no policy isolates the pod */
    assert_int_equal(tt_map_count(fixture->rules.children), 0);
}

#define WEB_POLICY                                                                                 \
    "{\"pods\":[{\"name\":\"web\",\"uid\":\"u1\",\"address\":\"10.244.3.2\",\"ingress\":[0]}],"    \
    "\"policies\":[{\"ingress\":[{\"peers\":[\"10.0.0.1\"],\"ports\":[{\"protocol\":\"All\"}]}]}]" \
    "}"

/* Charges the namespaces that have changed more than their burst. */
static void exhaust_share(struct fixture *fixture)
{
    (void)pacer_commit(fixture->pacer, 10 * TT_CPU_BURST_MS);
    assert_false(pacer_has_time(fixture->pacer, TT_STR("default")));
    fixture->rules.put_count = 0;
}

static void pod_that_is_already_listed_gets_its_policies(void **state)
{
    struct fixture *fixture = *state;
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR(WEB_POLICY));
    apply(fixture, NULL);
    (void)start_pod(fixture, "default/web", "u1");
    assert_non_null(strstr(fixture->rules.add.ptr, "entering-10.244.3.2 jump entering/default/0"));
}

static void pods_start_and_stop_without_the_policies_of_a_deferred_namespace(void **state)
{
    struct fixture *fixture = *state;
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR(WEB_POLICY));
    const struct attachment *web = start_pod(fixture, "default/web", "u1");
    exhaust_share(fixture);
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR("{}"));
    (void)start_pod(fixture, "other/client", "u2");
    (void)start_pod(fixture, "default/db", "u3");
    stop_pod(fixture, web);
    assert_int_equal(fixture->rules.put_count, 0);
    assert_int_equal(tt_map_count(fixture->rules.children), 1);
    const struct child *db = tt_map_get(fixture->rules.children, TT_STR("s-db"));
    assert_non_null(strstr(db->add.ptr, "add rule ip t entering-10.244.3.4 drop"));
    assert_non_null(strstr(db->add.ptr, "add rule ip t leaving-10.244.3.4 drop"));
    assert_null(strstr(db->add.ptr, "jump"));
}

static void reused_address_applies_deferred_changes_first(void **state)
{
    struct fixture *fixture = *state;
    struct tt_cidr range;
    assert_true(tt_cidr_parse(TT_STR("10.244.3.0/30"), &range)); /* one address for pods */
    attachments_set_range(fixture->attachments, range);
    isolation_set(fixture->isolation, TT_STR("default"), TT_STR(WEB_POLICY));
    const struct attachment *web = start_pod(fixture, "default/web", "u1");
    exhaust_share(fixture);
    stop_pod(fixture, web);
    assert_int_equal(fixture->rules.put_count, 0);
    (void)start_pod(fixture, "other/client", "u2");
    assert_int_equal(fixture->rules.put_count, 1);
    assert_int_equal(fixture->rules.add.len, 0);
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
        cmocka_unit_test_setup_teardown(pod_that_is_already_listed_gets_its_policies, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            pods_start_and_stop_without_the_policies_of_a_deferred_namespace, set_up, tear_down),
        cmocka_unit_test_setup_teardown(reused_address_applies_deferred_changes_first, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
