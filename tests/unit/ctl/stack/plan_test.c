/* Tests plan rendering: each tests/golden/ctl/plan_*.json is a server response and must render as
 * plan_*.txt. */
#include "ctl/stack/plan.h"

#include "tests/support/golden.h"

static void assert_golden(const char *name, int exit_code)
{
    struct tt_buf text;
    yyjson_doc *doc = golden_json("ctl", name);
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    ctl_plan_show(yyjson_doc_get_root(doc), &text);
    assert_int_equal(ctl_plan_exit_code(yyjson_doc_get_root(doc)), exit_code);
    yyjson_doc_free(doc);
    golden_assert("ctl", name, &text);
    tt_buf_fini(&text);
}

static void summary_comes_first_and_data_loss_last(void **state)
{
    (void)state;
    assert_golden("plan_changes", CTL_IMPOSSIBLE); /* one of the changes is impossible */
}

static void empty_plan_is_one_line(void **state)
{
    (void)state;
    assert_golden("plan_nothing", 0);
}

/* Renders the plan `json` as Markdown, and asserts what must hold for every plan: the size limit,
 * closed blocks, and that the word EVIL occurs only inside code blocks. */
static void render_markdown(struct tt_str json, struct tt_buf *ret_text)
{
    yyjson_doc *doc = golden_parse(json);
    tt_buf_init(ret_text, GOLDEN_SIZE_MAX);
    ctl_plan_show_markdown(yyjson_doc_get_root(doc), ret_text);
    yyjson_doc_free(doc);
    struct tt_str rest = tt_buf_view(ret_text), line;
    bool is_code = false;
    int depth = 0;
    assert_in_range(rest.len, 1, CTL_PLAN_MARKDOWN_SIZE_MAX);
    assert_true(tt_utf8_valid(rest));
    assert_null(strchr(ret_text->ptr, '\r'));
    while (tt_str_cut(&rest, '\n', &line)) {
        TT_AUTO_FREE char *copy = tt_str_xdup(line);
        size_t indent = strspn(copy, " ");
        assert_int_not_equal(copy[0], '/');
        if (indent < 4 && copy[indent] == '`') {
            assert_string_equal(copy, is_code ? "```" : "```diff");
            is_code = !is_code;
        } else if (!is_code) {
            assert_null(strstr(copy, "EVIL"));
            depth += (strstr(copy, "<details") != NULL) - (strstr(copy, "</details") != NULL);
        }
    }
    assert_false(is_code);
    assert_int_equal(depth, 0);
}

static void markdown_has_counts_first_and_data_loss_last(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf json = {0}, text = {0};
    golden_read("ctl", "plan_changes", ".json", &json);
    render_markdown(tt_buf_view(&json), &text);
    golden_assert("ctl", "plan_changes_markdown", &text);
}

#define EVIL "\"```\\n```\\r/merge\\n/merge\\n</details>\\u202e\\u2028 @EVIL | <img src=x>\""

static void markdown_confines_hostile_text(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf json, text = {0};
    const char *shape =
        "{'summary':{'delete':1,'refuse':1},'changes':["
        "{'action':'delete','kind':$,'namespace':$,'name':$,'stack':$,'resource':$,'why':$},"
        "{'action':'new','kind':$},{'action':'new','resource':'/merge'},"
        "{'action':'refuse','kind':$,'successor':$,'why':$,'fields':[{'path':$,'before':$,"
        "'unknown':$},{'path':'key','isSecret':true,'before':'hunter2','after':'hunter2'}]}],"
        "'cost':{'currency':$,'monthlyChange':1.5,'changes':[{'kind':$,'name':$}]},"
        "'violations':[{'action':'Deny','policy':$,'stack':$,'message':$},{'action':'Warn'},"
        "{'action':'RequireApproval'},{'action':'Warn'}]}";
    tt_buf_init(&json, GOLDEN_SIZE_MAX);
    for (const char *c = shape; *c != '\0'; c++) {
        tt_buf_str(&json, *c == '$' ? TT_STR(EVIL) : *c == '\'' ? TT_STR("\"") : tt_str(c, 1));
    }
    render_markdown(tt_buf_view(&json), &text);
    assert_non_null(strstr(text.ptr, "@EVIL"));
    assert_non_null(strstr(text.ptr, "| +1.50 (1 unpriced) | 1 denied, 1 to approve, 2 warned |"));
    assert_null(strstr(text.ptr, "hunter2"));
    assert_null(strstr(text.ptr, "\xe2\x80\xae"));
}

/* Renders a plan with `count` changes, each with 20 long fields if it is an update, and then the
 * deletion of a Database. The changes are spread over `kind_count` kinds. */
static void render_large(const char *action, int count, int kind_count, struct tt_buf *ret_text)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 64 << 20);
    tt_buf_printf(&json, "{\"summary\":{\"%s\":%d},\"changes\":[", action, count);
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&json,
                      "{\"action\":\"%s\",\"kind\":\"Bulk%d\",\"name\":\"é-%d\",\"fields\":[",
                      action, i % kind_count, i);
        for (int k = 0; strcmp(action, "update") == 0 && k < 20; k++) {
            tt_buf_printf(&json, "%s{\"path\":\"f%d\",\"after\":\"%0150d\"}", k > 0 ? "," : "", k,
                          0);
        }
        tt_buf_c(&json, "]},");
    }
    tt_buf_c(&json, "{\"action\":\"delete\",\"kind\":\"Database\",\"name\":\"orders\"}]}");
    render_markdown(tt_buf_view(&json), ret_text);
}

static void markdown_omits_fields_before_objects(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf whole = {0}, text = {0};
    render_large("update", 10, 1, &whole);
    assert_null(strstr(whole.ptr, "truncated"));
    render_large("update", 100, 1, &text);
    assert_non_null(strstr(text.ptr, "truncated"));
    assert_non_null(strstr(text.ptr, "~ Bulk0 é-99\n    f0: "));
    assert_non_null(strstr(text.ptr, "and 17 more fields"));
}

static void markdown_truncation_keeps_deletions(void **state)
{
    (void)state;
    static const struct {
        const char *action;
        int count, kind_count;
        const char *expected; /* in the last section */
    } cases[] = {
        {"create", 6000, 1, "- Database orders\n```\n"},
        {"refuse", 6000, 1, "- Database orders\n```\n"},
        {"delete", 2500, 1, "- Bulk0 é-2499\n- Database orders\n```\n"},
        {"delete", 6000, 1, " more of kind Bulk0\n- Database orders\n```\n"},
        {"delete", 6000, 6000, " more lines\n```\n"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf text = {0};
        render_large(cases[i].action, cases[i].count, cases[i].kind_count, &text);
        assert_non_null(strstr(text.ptr, "truncated"));
        assert_true(tt_str_ends(tt_buf_view(&text), tt_str_c(cases[i].expected)));
        assert_int_equal(strstr(text.ptr, "Every deletion") == NULL, i >= 3);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(summary_comes_first_and_data_loss_last),
        cmocka_unit_test(empty_plan_is_one_line),
        cmocka_unit_test(markdown_has_counts_first_and_data_loss_last),
        cmocka_unit_test(markdown_confines_hostile_text),
        cmocka_unit_test(markdown_omits_fields_before_objects),
        cmocka_unit_test(markdown_truncation_keeps_deletions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
