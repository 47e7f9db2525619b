/* Tests how the ruleset handles children and sections that nftables rejects, against the kernel in
 * a network namespace of the test's own. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/select.h>
#include <unistd.h>

#include <cmocka.h>
#include <nftables/libnftables.h>

#include "agent/network/ruleset.h"
#include "base/buf.h"
#include "base/mem.h"
#include "base/os.h"

static struct ruleset *new_ruleset(void)
{
    struct ruleset *rules =
        ruleset_new("t", TT_STR("add map ip t m { type inet_service : inet_service; }\n"));
    if (unshare(CLONE_NEWNET) != 0 || ruleset_commit(rules, NULL) != TT_OK) {
        ruleset_free(rules);
        print_message("skipped: no network namespace with nftables\n");
        skip();
    }
    return rules;
}

/* Puts a section that maps `key` to `value`, and whose fallback maps `value` to itself. */
static void put(struct ruleset *rules, const char *name, int key, int value)
{
    char text[4][64];
    for (size_t i = 0; i < 4; i += 2) {
        int from = i == 0 ? key : value;
        (void)snprintf(text[i], 64, "add element ip t m { %d : %d }\n", from, value);
        (void)snprintf(text[i + 1], 64, "delete element ip t m { %d }\n", from);
    }
    const struct ruleset_scripts desired = {tt_str_c(text[0]), tt_str_c(text[1])};
    const struct ruleset_scripts fallback = {tt_str_c(text[2]), tt_str_c(text[3])};
    assert_int_equal(ruleset_put_guarded(rules, "s", tt_str_c(name), &desired, &fallback, NULL),
                     TT_OK);
}

static bool kernel_has(const char *element)
{
    struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
    assert_int_equal(nft_ctx_buffer_output(nft), 0);
    assert_int_equal(nft_run_cmd_from_buffer(nft, "list table ip t"), 0);
    bool found = strstr(nft_ctx_get_output_buffer(nft), element) != NULL;
    nft_ctx_free(nft);
    return found;
}

static void rejected_section_falls_back_alone_and_recovers(void **state)
{
    struct ruleset *rules = new_ruleset();
    (void)state;
    put(rules, "first", 1, 101);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    put(rules, "before", 2, 102);
    put(rules, "duplicate", 1, 103);
    put(rules, "invalid", 70000, 104);
    put(rules, "after", 5, 105);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has(" 1 : 101") && kernel_has(" 2 : 102") && kernel_has(" 5 : 105"));
    assert_true(kernel_has("103 : 103") && kernel_has("104 : 104"));

    ruleset_drop(rules, "s", TT_STR("first"));
    put(rules, "invalid", 70000, 106);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has(" 1 : 103") && kernel_has("106 : 106"));
    assert_false(kernel_has("103 : 103") || kernel_has("104"));

    ruleset_drop(rules, "s", TT_STR("invalid"));
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_false(kernel_has("106"));
    ruleset_free(rules);
}

static void unguarded_section_fails_the_commit_and_rejects_no_other(void **state)
{
    struct ruleset *rules = new_ruleset();
    (void)state;
    put(rules, "good", 1, 101);
    assert_int_equal(ruleset_put(rules, "s", TT_STR("bad"), TT_STR("bad\n"), TT_STR(""), NULL),
                     TT_OK);
    assert_int_equal(ruleset_commit(rules, NULL), TT_EIO);
    ruleset_drop(rules, "s", TT_STR("bad"));
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has(" 1 : 101"));
    ruleset_free(rules);
}

/* Adds a chain that no section owns, and that therefore disappears if the table is replaced. The
 * comment in the parent's chain disappears if the parent is reinstalled. */
static void add_markers(void)
{
    struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
    assert_int_equal(nft_run_cmd_from_buffer(nft,
                                             "add chain ip t same_table\n"
                                             "add rule ip t parent accept comment same_parent"),
                     0);
    nft_ctx_free(nft);
}

static void put_parent(struct ruleset *rules, int port)
{
    char add[128];
    (void)snprintf(add, sizeof add, "add chain ip t parent\nadd rule ip t parent tcp dport %d\n",
                   port);
    const struct ruleset_scripts desired = {tt_str_c(add), TT_STR("delete chain ip t parent\n")};
    const struct ruleset_scripts fallback = {TT_STR(""), TT_STR("")};
    assert_int_equal(ruleset_put_guarded(rules, "s", TT_STR("p"), &desired, &fallback, NULL),
                     TT_OK);
}

/* Puts a child with the chain `name` that jumps to the parent, and whose fallback drops. */
static void put_child(struct ruleset *rules, const char *name)
{
    char add[2][128], remove[64];
    for (size_t i = 0; i < 2; i++) {
        (void)snprintf(add[i], sizeof add[i], "add chain ip t %s\nadd rule ip t %s %s comment %s\n",
                       name, name, i == 0 ? "jump parent" : "drop", name);
    }
    (void)snprintf(remove, sizeof remove, "delete chain ip t %s\n", name);
    const struct ruleset_child child = {"s", TT_STR("p"), tt_str_c(name)};
    const struct ruleset_scripts desired = {tt_str_c(add[0]), tt_str_c(remove)};
    const struct ruleset_scripts fallback = {tt_str_c(add[1]), tt_str_c(remove)};
    assert_int_equal(ruleset_put_child(rules, &child, &desired, &fallback, NULL), TT_OK);
}

static void child_changes_alone_and_follows_its_parent(void **state)
{
    struct ruleset *rules = new_ruleset();
    (void)state;
    put_child(rules, "web");
    put_child(rules, "old");
    put_parent(rules, 4001);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    add_markers();
    put_child(rules, "db");
    put_parent(rules, 4001);
    ruleset_drop_child(rules, &(struct ruleset_child){"s", TT_STR("p"), TT_STR("old")});
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has("same_parent") && kernel_has("jump parent comment \"db\""));
    assert_false(kernel_has("chain old"));

    put_parent(rules, 4002);
    ruleset_drop_child(rules, &(struct ruleset_child){"s", TT_STR("p"), TT_STR("db")});
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has("4002") && kernel_has("jump parent comment \"web\""));
    assert_false(kernel_has("same_parent") || kernel_has("chain db"));

    ruleset_drop(rules, "s", TT_STR("p"));
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has("same_table"));
    assert_false(kernel_has("chain parent") || kernel_has("chain web"));
    ruleset_free(rules);
}

static void children_fall_back_and_recover_with_their_parent(void **state)
{
    struct ruleset *rules = new_ruleset();
    (void)state;
    put_child(rules, "web");
    put_parent(rules, 70000);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    put_child(rules, "db");
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has("drop comment \"web\"") && kernel_has("drop comment \"db\""));

    put_parent(rules, 4001);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    assert_true(kernel_has("jump parent comment \"web\"") &&
                kernel_has("jump parent comment \"db\""));
    assert_false(kernel_has("drop"));
    ruleset_free(rules);
}

/* Occupies all descriptors below FD_SETSIZE, and returns the number of new ones. */
static size_t use_low_descriptors(int fds[FD_SETSIZE])
{
    size_t count = 0;
    (void)tt_raise_descriptor_limit();
    while (count < FD_SETSIZE && (fds[count] = dup(STDERR_FILENO)) >= 0) {
        count++;
    }
    return count;
}

static void commit_succeeds_while_the_low_descriptors_are_in_use(void **state)
{
    struct ruleset *rules = new_ruleset();
    int fds[FD_SETSIZE];
    size_t count = use_low_descriptors(fds);
    (void)state;
    put(rules, "first", 1, 101);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    while (count > 0) {
        assert_int_equal(close(fds[--count]), 0);
    }
    assert_true(ruleset_helper_cpu_ns(rules) > 0);
    assert_true(kernel_has(" 1 : 101"));
    ruleset_free(rules);
}

static bool are_threads_exhausted;

__typeof__(pthread_create) __wrap_pthread_create, __real_pthread_create;
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*start)(void *),
                          void *ctx)
{
    return are_threads_exhausted ? EAGAIN : __real_pthread_create(thread, attr, start, ctx);
}

static void commit_without_a_thread_requires_low_descriptors(void **state)
{
    struct ruleset *rules = new_ruleset();
    int fds[FD_SETSIZE];
    size_t count = use_low_descriptors(fds);
    (void)state;
    are_threads_exhausted = true;
    put(rules, "first", 1, 101);
    assert_int_equal(ruleset_commit(rules, NULL), TT_EUNAVAILABLE);
    while (count > 0) {
        assert_int_equal(close(fds[--count]), 0);
    }
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    are_threads_exhausted = false;
    assert_true(kernel_has(" 1 : 101"));
    ruleset_free(rules);
}

static void run_nft(const char *commands)
{
    struct nft_ctx *nft = nft_ctx_new(NFT_CTX_DEFAULT);
    assert_int_equal(nft_run_cmd_from_buffer(nft, commands), 0);
    nft_ctx_free(nft);
}

/* Changes other tables until the socket for notifications overflows. */
static void flood_notifications(void)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    tt_buf_c(&text, "add table ip6 t; add table ip t2; add set ip t2 s { type mark; }\n"
                    "add element ip t2 s { 0");
    for (int i = 1; i < 8000; i++) {
        tt_buf_printf(&text, ",%d", i);
    }
    tt_buf_c(&text, " }; delete table ip6 t\n");
    run_nft(text.ptr);
    run_nft("delete table ip t2");
}

static void only_external_changes_to_the_table_are_drift(void **state)
{
    static const struct {
        const char *commands;
        bool is_notification_lost;
    } cases[] = {
        {"flush map ip t m", false},
        {"add table ip t { flags dormant; }", false},
        {"flush ruleset", true},
        {"flush table ip t", true},
        {"add rule ip t canary return", true},
        {"flush ruleset; add table ip t; add chain ip t canary; add rule ip t canary return", true},
    };
    struct ruleset *rules = new_ruleset();
    (void)state;
    put(rules, "first", 1, 101);
    put(rules, "invalid", 70000, 104);
    assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
    flood_notifications();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_false(ruleset_take_drift(rules));
        if (cases[i].is_notification_lost) {
            flood_notifications();
        }
        run_nft(cases[i].commands);
        assert_int_equal(ruleset_commit(rules, NULL), TT_OK);
        assert_true(ruleset_take_drift(rules));
        assert_true(kernel_has(" 1 : 101") && kernel_has("104 : 104"));
    }
    ruleset_free(rules);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_external_changes_to_the_table_are_drift),
        cmocka_unit_test(commit_without_a_thread_requires_low_descriptors),
        cmocka_unit_test(rejected_section_falls_back_alone_and_recovers),
        cmocka_unit_test(unguarded_section_fails_the_commit_and_rejects_no_other),
        cmocka_unit_test(commit_succeeds_while_the_low_descriptors_are_in_use),
        cmocka_unit_test(child_changes_alone_and_follows_its_parent),
        cmocka_unit_test(children_fall_back_and_recover_with_their_parent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
