/* Tests command lookup, hidden aliases and the checks that precede a command's `run`. */
#include "ctl/commands.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { WORDS_MAX = 8 };

struct line {
    char text[128];
    char *argv[WORDS_MAX + 1];
    int argc;
};

static void split(struct line *line, const char *text)
{

    *line = (struct line){.argc = 0};
    (void)snprintf(line->text, sizeof line->text, "%s", text);
    for (char *word = line->text; word != NULL;) {
        assert_true(line->argc < WORDS_MAX);
        line->argv[line->argc++] = word;
        word = strchr(word, ' ');
        if (word != NULL) {
            *word++ = '\0';
        }
    }
}

static void assert_fails(const char *text, int code, const char *message)
{
    struct line line;
    struct tt_err err;
    int used = 0;
    tt_err_init(&err);
    split(&line, text);
    const struct ctl_command *command = ctl_commands_find(line.argc, line.argv, &used);
    assert_non_null(command);
    assert_int_equal(ctl_command_run(command, line.argc - used, line.argv + used, &err), code);
    assert_non_null(strstr(tt_err_cause(&err), message));
}

static void former_command_names_are_accepted_but_not_listed(void **state)
{
    (void)state;
    static const char *const renames[][2] = {
        {"undo", "rollback"},
        {"resources", "api-resources"},
        {"cluster raise", "cluster finalize-upgrade"},
        {"cluster transfer", "cluster transfer-leader"},
        {"workflow check", "workflow validate"},
        {"workflow work", "workflow worker"},
        {"workflow answer", "workflow complete-task"},
    };
    static char listing[32 << 10];
    FILE *out = fmemopen(listing, sizeof listing - 1, "w");
    assert_non_null(out);
    ctl_commands_print(out);
    assert_int_equal(fclose(out), 0);
    for (size_t i = 0; i < sizeof renames / sizeof renames[0]; i++) {
        for (size_t k = 0; k < 2; k++) {
            struct line line;
            char row[64];
            int used = 0;
            split(&line, renames[i][k]);
            const struct ctl_command *command = ctl_commands_find(line.argc, line.argv, &used);
            assert_non_null(command);
            assert_string_equal(command->name, renames[i][1]);
            assert_int_equal(used, line.argc);
            (void)snprintf(row, sizeof row, "\n  %s ", renames[i][k]);
            assert_int_equal(strstr(listing, row) != NULL, k == 1);
        }
    }
}

static void former_option_names_are_accepted(void **state)
{
    (void)state;
    assert_fails("undo shop --to x", TT_EBADREQUEST, "--to-revision:");
    assert_fails("kubeconfig --embed=x", TT_EBADREQUEST, "--embed-certs must be true or false");
    assert_fails("workflow test f --answer", TT_EBADREQUEST, "--mock requires a value");
    assert_fails("workflow test f -a", TT_EBADREQUEST, "--mock requires a value");
}

static void the_argument_count_is_checked_before_connecting(void **state)
{
    (void)state;
    assert_fails("rollback", TT_EBADREQUEST, "missing argument");
    assert_fails("rollback a b", TT_EBADREQUEST, "unexpected argument \"b\"");
    assert_fails("workflow worker a b -- cat", TT_EBADREQUEST, "expected one RESOURCE");
}

static void usage_errors_of_plan_and_drift_differ_from_pending_changes(void **state)
{
    (void)state;
    assert_fails("plan --nonsense", TT_EINTERNAL, "unknown option");
    assert_fails("drift a b", TT_EINTERNAL, "unexpected argument");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(former_command_names_are_accepted_but_not_listed),
        cmocka_unit_test(former_option_names_are_accepted),
        cmocka_unit_test(the_argument_count_is_checked_before_connecting),
        cmocka_unit_test(usage_errors_of_plan_and_drift_differ_from_pending_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
