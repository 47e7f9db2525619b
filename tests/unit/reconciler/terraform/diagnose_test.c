/* Tests the conversion of a provider's diagnostics to an error. */
#include "reconciler/terraform/schema.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void every_error_is_reported(void **state)
{
    (void)state; /* no fixture */
    char first[] = "first", second[] = "second", detail[] = "detail", none[] = "";
    Tutti__Tfplugin__Diagnostic a = {.severity = 1, .summary = first, .detail = detail},
                                warning = {.severity = 2, .summary = detail, .detail = none},
                                b = {.severity = 1, .summary = second, .detail = none};
    Tutti__Tfplugin__Diagnostic *all[] = {&a, &warning, &b};
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tf_diagnose(all + 1, 1, &err), TT_OK);
    assert_int_equal(tf_diagnose(all, 3, &err), TT_EINVALID);
    assert_string_equal(tt_err_cause(&err), "first: detail; second");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_error_is_reported)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
