/* Tests the validation of Git sources and the reading of manifests. git_fetch_test.py covers the
 * output of the real Git. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/git/source.h"
#include "lib/git/tree.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define OBJECT       "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"

static void urls_are_split(void **state)
{
    static const struct {
        const char *text, *authority;
        enum tt_git_transport transport;
        uint16_t port;
    } cases[] = {
        {"https://dev.azure.com/org/My%20Project/_git/app", "dev.azure.com", TT_GIT_HTTPS, 443},
        {"http://127.0.0.1:3000/app.git", "127.0.0.1:3000", TT_GIT_HTTP, 3000},
        {"ssh://git@example.com:7999/~ada/app.git", "example.com:7999", TT_GIT_SSH, 7999},
        {"git@ssh.dev.azure.com:v3/org/My%20Project/app", "ssh.dev.azure.com", TT_GIT_SSH, 22},
        {"git@example.com:/srv/app.git", "example.com", TT_GIT_SSH, 22},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct tt_git_url url;
        assert_int_equal(tt_git_parse_url(tt_str_c(cases[i].text), &url, NULL), TT_OK);
        assert_true(tt_str_eq_c(url.authority, cases[i].authority));
        assert_int_equal(url.transport, cases[i].transport);
        assert_int_equal(url.port, cases[i].port);
    }
}

static void unsafe_urls_are_rejected_without_being_repeated(void **state)
{
    static const char *const urls[] = {"",
                                       "/srv/app.git",
                                       "./a@b:c",
                                       "file:///srv/app",
                                       "ext::sh -c id",
                                       "ext::a@b:c",
                                       "fd::3",
                                       "git://example.com/a",
                                       "HTTPS://example.com/a",
                                       "https://example.com",
                                       "https:///a",
                                       "https://ada:hunter2@example.com/a",
                                       "https://hunter2@example.com/a",
                                       "ssh://ada:hunter2@example.com/a",
                                       "ssh://example.com/a",
                                       "ssh://git@example.com:team/a",
                                       "ssh://-oProxyCommand=id/a",
                                       "ssh://git@-oProxyCommand/a",
                                       "-u@example.com:a",
                                       "git@example.com:-a",
                                       "git@example.com::a",
                                       "ssh://git@example.com/%40%5Bevil%5D/a",
                                       "git@example.com:a@[evil]:b",
                                       "https://example.com\\@evil/a",
                                       "https://example.com#@evil/a",
                                       "https://example.com/a?token=hunter2",
                                       "https://example.com/a\n[core]",
                                       "https://example.com:0/a",
                                       "https://example.com:65536/a",
                                       "https://[::1]/a"};
    (void)state;
    for (size_t i = 0; i < COUNT(urls); i++) {
        struct tt_git_url url;
        struct tt_err err;
        tt_err_init(&err);
        if (tt_git_parse_url(tt_str_c(urls[i]), &url, &err) != TT_EINVALID) {
            fail_msg("accepted %s", urls[i]);
        }
        assert_null(strstr(tt_err_cause(&err), "hunter2"));
    }
}

static void refs_and_paths_are_checked(void **state)
{
    static const char *const refs[] = {"",  "-x",   "a:b",  "a b", "a..b", "a^",     "a@{1}",
                                       "*", "a//b", "a/.b", "a/",  "a.",   "a.lock", "a\n"};
    static const char *const paths[] = {"/", "/a", "..", "a/../b", "a//b", "a/./b", ".//", "a\n"};
    struct tt_str path;
    (void)state;
    for (size_t i = 0; i < COUNT(refs); i++) {
        const struct tt_git_ref ref = {TT_GIT_TAG, tt_str_c(refs[i])};
        assert_int_equal(tt_git_check_ref(ref, NULL), TT_EINVALID);
    }
    for (size_t i = 0; i < COUNT(paths); i++) {
        assert_int_equal(tt_git_parse_path(tt_str_c(paths[i]), &path, NULL), TT_EINVALID);
    }
    assert_int_equal(tt_git_check_ref((struct tt_git_ref){TT_GIT_TAG, TT_STR("app/v1+é")}, NULL),
                     TT_OK);
    assert_int_equal(tt_git_check_ref((struct tt_git_ref){TT_GIT_COMMIT, TT_STR("abc123")}, NULL),
                     TT_EINVALID);
    assert_int_equal(tt_git_parse_path(TT_STR("./a/..b/"), &path, NULL), TT_OK);
    assert_true(tt_str_eq_c(path, "a/..b"));
}

static void objects_have_their_lines(void **state)
{
    static const unsigned lines[] = {3, 11, 13};
    TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
    (void)state;
    tt_git_manifests_add_file(manifests, TT_STR("a\033.yaml"),
                              TT_STR("# comment\n---\n" OBJECT "---\n---\n"
                                     "apiVersion: v1\nkind: List\nitems:\n"
                                     "- &a {apiVersion: v1, kind: Secret, metadata: {name: b}}\n\n"
                                     "- immutable: yes\n  <<: *a\n"));
    assert_int_equal(manifests->problem_count, 0);
    assert_int_equal(manifests->object_count, COUNT(lines));
    for (size_t i = 0; i < COUNT(lines); i++) {
        assert_string_equal(manifests->objects[i].file, "a?.yaml");
        assert_int_equal(manifests->objects[i].line, lines[i]);
    }
    assert_true(tt_str_eq_c(
        manifests->objects[0].json,
        "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"a\"}}"));
}

static void assert_problem(const struct tt_git_manifests *manifests, unsigned line,
                           const char *part)
{
    assert_int_equal(manifests->problem_count, 1);
    assert_int_equal(manifests->problems[0].line, line);
    if (strstr(manifests->problems[0].message, part) == NULL) {
        fail_msg("expected \"%s\" in \"%s\"", part, manifests->problems[0].message);
    }
}

static void problems_have_their_lines(void **state)
{
    const struct {
        struct tt_str text;
        unsigned line;
        const char *part;
    } cases[] = {
        {TT_STR(OBJECT "---\n" OBJECT "kind: Secret\n"), 8, "kind"},
        {TT_STR(OBJECT "---\nreplicas: 3\n"), 5, "apiVersion and kind"},
        {TT_STR("[1]"), 1, "apiVersion and kind"},
        {TT_STR("apiVersion: v1\nkind: Pod\nmetadata: {generateName: a}\n"), 1, "metadata.name"},
        {TT_STR(OBJECT "\0---\n" OBJECT), 4, "NUL"},
        {TT_STR(OBJECT "sops: {mac: x}\n"), 1, "SOPS"},
        {TT_STR("version https://git-lfs.github.com/spec/v1\n"), 1, "LFS"},
        {TT_STR(OBJECT "a: *kind\n"), 4, "undefined anchor"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
        tt_git_manifests_add_file(manifests, TT_STR("a.yaml"), cases[i].text);
        assert_problem(manifests, cases[i].line, cases[i].part);
    }
}

static void an_error_never_passes_for_the_end_of_a_file(void **state)
{
    const char *const texts[] = {OBJECT "---\na: |0\n b\n---\n" OBJECT,
                                 OBJECT "...\n%TAG !a \n---\n" OBJECT};
    (void)state;
    for (size_t i = 0; i < COUNT(texts); i++) {
        TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
        tt_git_manifests_add_file(manifests, TT_STR("a.yaml"), tt_str_c(texts[i]));
        assert_int_equal(manifests->problem_count, 1);
    }
}

static void costly_text_is_not_parsed(void **state)
{
    enum { SIZE = 2100000 };
    TT_AUTO_FREE char *text = tt_xmalloc(SIZE);
    TT_AUTO(tt_git_manifests) dense = tt_git_manifests_new();
    TT_AUTO(tt_git_manifests) tall = tt_git_manifests_new();
    (void)state;
    tt_git_manifests_add_file(dense, TT_STR("a.yaml"), tt_str(memset(text, '[', SIZE), SIZE));
    assert_problem(dense, 0, "too many lines and values");
    tt_git_manifests_add_file(tall, TT_STR("a.yaml"), tt_str(memset(text, '\n', SIZE), SIZE));
    assert_problem(tall, 0, "too many lines");
}

static void adjacent_escaped_quotes_are_decoded(void **state)
{
    TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
    (void)state;
    tt_git_manifests_add_file(manifests, TT_STR("a.yaml"),
                              TT_STR(OBJECT "a: 'x = '''' or ''y'' '''''''''''' z'\n"));
    assert_int_equal(manifests->object_count, 1);
    assert_non_null(strstr(manifests->objects[0].json.ptr, "\"x = '' or 'y' '''''' z\""));
}

static void aliases_and_time_are_limited_across_documents(void **state)
{
    const struct tt_str text = TT_STR("{kind: List, items: [], a: &a [1, 2], b: [*a, *a]}\n");
    TT_AUTO(tt_git_manifests) large = tt_git_manifests_new();
    TT_AUTO(tt_git_manifests) late = tt_git_manifests_new();
    (void)state;
    large->value_count = 2000000 - 12; /* the text has 12 values with its aliases expanded */
    tt_git_manifests_add_file(large, TT_STR("a.yaml"), text);
    assert_int_equal(large->problem_count, 0);
    tt_git_manifests_add_file(large, TT_STR("b.yaml"), text);
    assert_problem(large, 0, "too many values");
    late->deadline_ms = 1;
    tt_git_manifests_add_file(late, TT_STR("a.yaml"), text);
    assert_problem(late, 0, "timed out");
}

/* Decoding the scalar again for each alias would take minutes. */
static void an_aliased_scalar_is_decoded_once(void **state)
{
    enum { LINE_COUNT = 20000, ALIAS_COUNT = 60000 };
    TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
    TT_AUTO_BUF struct tt_buf text;
    (void)state;
    tt_buf_init(&text, TT_GIT_FILE_SIZE_MAX);
    tt_buf_c(&text, OBJECT "a: &a {'k': \"x ");
    for (size_t i = 0; i < LINE_COUNT; i++) {
        tt_buf_printf(&text, "\\\n%100s", "");
    }
    tt_buf_c(&text, "y\"}\nb: [");
    for (size_t i = 0; i < ALIAS_COUNT; i++) {
        tt_buf_c(&text, "*a,");
    }
    tt_buf_c(&text, "'z']\n");
    tt_git_manifests_add_file(manifests, TT_STR("a.yaml"), tt_buf_view(&text));
    assert_int_equal(manifests->object_count, 1);
    assert_true(tt_str_ends(manifests->objects[0].json, TT_STR("{\"k\":\"x y\"},\"z\"]}")));
}

static void read_tree(struct tt_str listing, struct tt_str batch, const char *problem)
{
    struct tt_git_tree tree;
    TT_AUTO(tt_git_manifests) manifests = tt_git_manifests_new();
    tt_git_tree_init(&tree, TT_STR(""));
    tt_git_tree_select(&tree, listing, manifests);
    if (manifests->problem_count == 0) {
        tt_git_tree_read(&tree, batch, manifests);
    }
    tt_git_tree_fini(&tree);
    assert_problem(manifests, 0, problem);
}

static void incomplete_output_is_a_problem(void **state)
{
    const struct tt_str listing = TT_STR("100644 blob a\ta.yaml\0"
                                         "100644 blob b\tb.yaml\0");
    const struct tt_str batch = TT_STR("a blob 51\n" OBJECT "\nb blob 51\n" OBJECT "\n");
    (void)state;
    read_tree(tt_str_head(listing, listing.len - 1), batch, "entries");
    for (size_t size = 0; size < batch.len; size++) {
        read_tree(listing, tt_str_head(batch, size), "MiB");
    }
}

static void charts_and_deep_paths_are_problems(void **state)
{
    (void)state;
    read_tree(TT_STR("100644 blob a\tapp/Chart.yaml\0"), TT_STR(""), "helm template");
    read_tree(TT_STR("100644 blob a\t"
                     "d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/d/a.yaml\0"),
              TT_STR(""), "32 levels");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(urls_are_split),
        cmocka_unit_test(unsafe_urls_are_rejected_without_being_repeated),
        cmocka_unit_test(refs_and_paths_are_checked),
        cmocka_unit_test(objects_have_their_lines),
        cmocka_unit_test(problems_have_their_lines),
        cmocka_unit_test(an_error_never_passes_for_the_end_of_a_file),
        cmocka_unit_test(costly_text_is_not_parsed),
        cmocka_unit_test(adjacent_escaped_quotes_are_decoded),
        cmocka_unit_test(aliases_and_time_are_limited_across_documents),
        cmocka_unit_test(an_aliased_scalar_is_decoded_once),
        cmocka_unit_test(incomplete_output_is_a_problem),
        cmocka_unit_test(charts_and_deep_paths_are_problems),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
