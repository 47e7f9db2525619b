/* Tests rewriting of links in HTML pages served through the API proxy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/routes/pods/proxy_links.h"

#define PREFIX "/api/v1/namespaces/a/pods/https:b:443/proxy"

/* Asserts that `page`, fed in chunks of `size` bytes, is rewritten to `expected`. */
static void assert_rewritten(const char *page, const char *expected, size_t size)
{
    struct proxy_links links;
    struct tt_buf out;
    struct tt_str rest = tt_str_c(page);
    tt_buf_init(&out, 4096);
    proxy_links_init(&links, TT_STR(PREFIX));
    while (rest.len > 0) {
        struct tt_str chunk = tt_str_head(rest, size);
        proxy_links_write(&links, chunk, &out);
        rest = tt_str_skip(rest, chunk.len);
    }
    tt_buf_char(&out, '\0');
    assert_string_equal(out.ptr, expected);
    tt_buf_fini(&out);
}

static void root_relative_links_get_proxy_prefix(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"<a href=\"/x\">/x</a>", "<a href=\"" PREFIX "/x\">/x</a>"},
        {"<A class=/ HREF = '/'>", "<A class=/ HREF = '" PREFIX "/'>"},
        {"<img alt src=/i.png><b>", "<img alt src=" PREFIX "/i.png><b>"},
        {"<a href=\"//cdn/x\"><a href=\"x/y\"><a href=\"\">",
         "<a href=\"//cdn/x\"><a href=\"x/y\"><a href=\"\">"},
        {"<script src=\"/a\">'<a href=\"/b\">'</script><a href=\"/c\">",
         "<script src=\"" PREFIX "/a\">'<a href=\"/b\">'</script><a href=\"" PREFIX "/c\">"},
        {"a < b && \"/c\" > d", "a < b && \"/c\" > d"},
        {"<!-- x --><a title=\"href='/x'\" href=\"/\"/>",
         "<!-- x --><a title=\"href='/x'\" href=\"" PREFIX "/\"/>"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_rewritten(cases[i][0], cases[i][1], 1);
        assert_rewritten(cases[i][0], cases[i][1], 7);
        assert_rewritten(cases[i][0], cases[i][1], 4096);
    }
}

static void prefix_that_could_inject_html_is_not_used(void **state)
{
    (void)state;
    struct proxy_links links;
    proxy_links_init(&links, TT_STR("/api/v1/namespaces/a/pods/b\"><script>/proxy"));
    assert_int_equal(links.prefix.len, 0);
    assert_false(proxy_links_needs_prefix(&links, TT_STR("/x")));
    proxy_links_init(&links, TT_STR(PREFIX));
    assert_true(proxy_links_needs_prefix(&links, TT_STR("/x")));
    assert_false(proxy_links_needs_prefix(&links, TT_STR("//host/x")));
    assert_false(proxy_links_needs_prefix(&links, TT_STR("https://host/x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(root_relative_links_get_proxy_prefix),
        cmocka_unit_test(prefix_that_could_inject_html_is_not_used),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
