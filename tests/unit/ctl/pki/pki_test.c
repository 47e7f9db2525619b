/* Tests that `tuttictl pki` never overwrites a file that cannot be recreated. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/file.h"
#include "ctl/commands.h"
#include "ctl/pki/pki_files.h"

enum { PATH_SIZE = 512, WORDS_MAX = 12 };

struct pki {
    char dir[PATH_SIZE]; /* temporary directory that holds the CA */
};

/* Runs "pki NAME" with --dir and the arguments in `words`. Returns the command's error code. */
static int run(const struct pki *pki, const char *name, const char *const *words)
{
    char *argv[WORDS_MAX] = {(char *)(uintptr_t) "--dir", (char *)(uintptr_t)pki->dir};
    int argc = 2;
    for (; *words != NULL; words++) {
        assert_true(argc < WORDS_MAX);
        argv[argc++] = (char *)(uintptr_t)*words;
    }
    char *path[] = {(char[]){"pki"}, (char *)(uintptr_t)name};
    int used = 0;
    const struct ctl_command *command = ctl_commands_find(2, path, &used);
    assert_non_null(command);
    return ctl_command_run(command, argc, argv, NULL);
}
#define INIT(pki, ...)  run(pki, "init", (const char *const[]){__VA_ARGS__ NULL})
#define ISSUE(pki, ...) run(pki, "issue", (const char *const[]){__VA_ARGS__, NULL})

static int up(void **state)
{
    static struct pki pki;
    const char *base = getenv("TMPDIR");
    (void)snprintf(pki.dir, sizeof pki.dir, "%.480s/tutti-pki-XXXXXX", base ? base : "/tmp");
    assert_non_null(mkdtemp(pki.dir));
    *state = &pki;
    return INIT(&pki);
}

static int down(void **state)
{
    const struct pki *pki = *state;
    return tt_dir_remove_tree(pki->dir, NULL);
}

static void read_all(const struct pki *pki, const char *name, struct tt_buf *ret)
{
    char path[2 * PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/%s", pki->dir, name);
    assert_int_equal(tt_file_read(path, TT_PKI_PEM_SIZE_MAX, ret, NULL), TT_OK);
}

/* Asserts that issuing a certificate fails with TT_EEXISTS and leaves `file` unchanged. */
static void assert_not_overwritten(const struct pki *pki, const char *role, const char *name,
                                   const char *file)
{
    TT_AUTO_BUF struct tt_buf before = {0};
    TT_AUTO_BUF struct tt_buf after = {0};
    read_all(pki, file, &before);
    assert_int_equal(ISSUE(pki, role, name), TT_EEXISTS);
    read_all(pki, file, &after);
    assert_true(tt_str_eq(tt_buf_view(&before), tt_buf_view(&after)));
}

static void ca_is_not_overwritten(void **state)
{
    assert_not_overwritten(*state, "user", "ca", "ca.key");
    assert_not_overwritten(*state, "server", "ca", "ca.crt");
    assert_int_equal(ISSUE(*state, "user", "alice"), TT_OK);
}

static void same_name_in_other_role_keeps_its_key(void **state)
{
    assert_int_equal(ISSUE(*state, "server", "s1"), TT_OK);
    assert_not_overwritten(*state, "user", "s1", "s1.key");
}

static void key_without_certificate_is_kept(void **state)
{
    const struct pki *pki = *state;
    char path[2 * PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/lost.key", pki->dir);
    assert_int_equal(tt_file_write_atomic(path, TT_STR("x"), 0600, NULL), TT_OK);
    assert_not_overwritten(pki, "user", "lost", "lost.key");
}

static void the_same_identity_gets_a_new_pair(void **state)
{
    TT_AUTO_BUF struct tt_buf first = {0};
    TT_AUTO_BUF struct tt_buf second = {0};
    assert_int_equal(ISSUE(*state, "agent", "n1"), TT_OK);
    read_all(*state, "n1.crt", &first);
    assert_int_equal(ISSUE(*state, "agent", "n1"), TT_OK);
    read_all(*state, "n1.crt", &second);
    assert_false(tt_str_eq(tt_buf_view(&first), tt_buf_view(&second)));
}

static void joining_does_not_replace_ca(void **state)
{
    const struct pki *pki = *state;
    TT_AUTO_BUF struct tt_buf pem = {0};
    char own[TT_PKI_FINGERPRINT_SIZE];
    char other[TT_PKI_FINGERPRINT_SIZE];
    read_all(pki, "ca.crt", &pem);
    assert_int_equal(tt_pki_fingerprint(tt_buf_view(&pem), own, NULL), TT_OK);
    memcpy(other, own, sizeof other);
    other[0] = own[0] == '0' ? '1' : '0';
    assert_int_equal(ctl_pki_may_trust(pki->dir, own, NULL), TT_OK);
    assert_int_equal(ctl_pki_may_trust(pki->dir, other, NULL), TT_EEXISTS);
    assert_int_equal(ctl_pki_may_trust("/nonexistent", other, NULL), TT_OK);
}

static void validity_periods_are_bounded(void **state)
{
    assert_int_equal(ISSUE(*state, "user", "bob", "--hours", "0"), TT_EBADREQUEST);
    assert_int_equal(ISSUE(*state, "user", "bob", "--hours", "999999999"), TT_EBADREQUEST);
    assert_int_equal(ISSUE(*state, "user", "bob", "--hours", "5124095576030432"), TT_EBADREQUEST);
    assert_int_equal(INIT(*state, "--days", "0", ), TT_EBADREQUEST);
    assert_int_equal(INIT(*state, "--days", "99999999", ), TT_EBADREQUEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(ca_is_not_overwritten, up, down),
        cmocka_unit_test_setup_teardown(same_name_in_other_role_keeps_its_key, up, down),
        cmocka_unit_test_setup_teardown(key_without_certificate_is_kept, up, down),
        cmocka_unit_test_setup_teardown(the_same_identity_gets_a_new_pair, up, down),
        cmocka_unit_test_setup_teardown(joining_does_not_replace_ca, up, down),
        cmocka_unit_test_setup_teardown(validity_periods_are_bounded, up, down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
