/* Tests that a request's subject does not outlive the token that it borrows from. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/worker.h"

static void a_failed_attempt_discards_the_earlier_subject(void **state)
{
    const struct tt_http_request http = {.authorization = TT_STR("Bearer")};
    struct api_request rq = {.http = &http,
                             .subject = {.kind = TT_SUBJECT_USER, .user = TT_STR("earlier")}};
    (void)state;
    tt_list_init(&rq.bearer_link);
    assert_int_equal(api_bearer_identify(&rq, NULL, NULL), TT_EUNAUTHORIZED);
    assert_int_equal(rq.subject.kind, TT_SUBJECT_ANONYMOUS);
    assert_int_equal(rq.subject.user.len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_attempt_discards_the_earlier_subject)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
