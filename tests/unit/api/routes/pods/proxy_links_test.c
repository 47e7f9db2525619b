/* Tests rewriting of links in HTML pages served through the API proxy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "api/routes/pods/proxy_links.h"

#define HERE "/api/v1/namespaces/a/pods/https:b:443/proxy"

/* Asserts that `page`, fed in chunks of `size` bytes, is rewritten to `expected`. */
static void assert_becomes(const char *page, const char *expected, size_t size)
{
    struct proxy_links links;
    struct tt_buf out;
    struct tt_str rest = tt_str_c(page);
    tt_buf_init(&out, 4096);
    proxy_links_init(&links, TT_STR(HERE));
    while (rest.len > 0) {
        struct tt_str piece = tt_str_head(rest, size);
        proxy_links_write(&links, piece, &out);
        rest = tt_str_skip(rest, piece.len);
    }
    tt_buf_char(&out, '\0');
    assert_string_equal(out.ptr, expected);
    tt_buf_fini(&out);
}

static void links_from_the_root_lead_to_where_the_page_is(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"<a href=\"/x\">/x</a>", "<a href=\"" HERE "/x\">/x</a>"},
        {"<A class=/ HREF = '/'>", "<A class=/ HREF = '" HERE "/'>"},
        {"<img alt src=/i.png><b>", "<img alt src=" HERE "/i.png><b>"},
        {"<a href=\"//cdn/x\"><a href=\"x/y\"><a href=\"\">",
         "<a href=\"//cdn/x\"><a href=\"x/y\"><a href=\"\">"},
        {"<script src=\"/a\">'<a href=\"/b\">'</script><a href=\"/c\">",
         "<script src=\"" HERE "/a\">'<a href=\"/b\">'</script><a href=\"" HERE "/c\">"},
        {"a < b && \"/c\" > d", "a < b && \"/c\" > d"},
        {"<!-- x --><a title=\"href='/x'\" href=\"/\"/>",
         "<!-- x --><a title=\"href='/x'\" href=\"" HERE "/\"/>"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_becomes(cases[i][0], cases[i][1], 1);
        assert_becomes(cases[i][0], cases[i][1], 7);
        assert_becomes(cases[i][0], cases[i][1], 4096);
    }
}

static void a_path_that_could_end_a_link_is_not_used(void **state)
{
    (void)state;
    struct proxy_links links;
    proxy_links_init(&links, TT_STR("/api/v1/namespaces/a/pods/b\"><script>/proxy"));
    assert_int_equal(links.prefix.len, 0);
    assert_false(proxy_links_need(&links, TT_STR("/x")));
    proxy_links_init(&links, TT_STR(HERE));
    assert_true(proxy_links_need(&links, TT_STR("/x")));
    assert_false(proxy_links_need(&links, TT_STR("//host/x")));
    assert_false(proxy_links_need(&links, TT_STR("https://host/x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(links_from_the_root_lead_to_where_the_page_is),
        cmocka_unit_test(a_path_that_could_end_a_link_is_not_used),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
