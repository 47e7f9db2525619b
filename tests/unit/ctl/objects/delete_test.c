/* Tests that `tuttictl delete` rejects unsupported options before it connects to a server. */
#include "ctl/commands.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static void assert_rejected(const char *format)
{
    char copy[16];
    (void)snprintf(copy, sizeof copy, "%s", format);
    char *argv[] = {(char[]){"delete"}, (char[]){"pod"}, (char[]){"p"}, (char[]){"-o"}, copy, NULL};
    int used = 0;
    const struct ctl_command *command = ctl_commands_find(1, argv, &used);
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(ctl_command_run(command, 4, argv + used, &err), TT_EBADREQUEST);
    assert_non_null(strstr(tt_err_cause(&err), "must be name"));
}

static void formats_other_than_name_are_rejected(void **state)
{
    (void)state;
    assert_rejected("json");
    assert_rejected("yaml");
    assert_rejected("wide");
    assert_rejected("odd");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(formats_other_than_name_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
