/* Tests Stack graphs: tests/golden/ctl/graph.json must render as graph_FORMAT.txt. */
#include "ctl/common/graph.h"

#include "tests/support/golden.h"

static const struct ctl_graph_headers words = {"RESOURCE", "OBJECT", "DEPENDS-ON", NULL};

static int draw(const char *form, struct tt_buf *text)
{
    yyjson_doc *doc = golden_json("ctl", "graph");
    tt_buf_init(text, GOLDEN_SIZE_MAX);
    int r = ctl_graph_write(yyjson_doc_get_root(doc), &words, form, text, NULL);
    yyjson_doc_free(doc);
    return r;
}

static void graph_renders_as_text_dot_and_svg(void **state)
{
    static const char *const forms[][2] = {
        {"text", "graph_text"}, {"dot", "graph_dot"}, {"svg", "graph_svg"}};
    (void)state;
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        struct tt_buf text;
        assert_int_equal(draw(forms[i][0], &text), TT_OK);
        golden_assert("ctl", forms[i][1], &text);
        tt_buf_fini(&text);
    }
}

static void unknown_format_is_rejected(void **state)
{
    struct tt_buf text;
    (void)state;
    assert_int_equal(draw("png", &text), TT_EBADREQUEST);
    assert_int_equal(text.len, 0);
    tt_buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(graph_renders_as_text_dot_and_svg),
        cmocka_unit_test(unknown_format_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
