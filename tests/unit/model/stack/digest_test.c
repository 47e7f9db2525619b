/* Tests the manifest digests in inventory rows. */
#include <setjmp.h>
#include <stdarg.h>

#include "model/stack/policy/drift.h"

#include <cmocka.h>

static void new_digest_keeps_the_revision(void **state)
{
    const struct tt_item rows[] = {
        {.mod_revision = 7, .value.bytes = TT_STR("{\"applied\":\"aa\",\"kind\":\"Secret\"}")},
        {.mod_revision = 9,
         .value.bytes = TT_STR("{\"applied\":\"aa\",\"revision\":7,\"kind\":\"Secret\"}")}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 256);
        tt_manifest_replace_digest(&rows[i], TT_STR("bb"), &text);
        assert_true(tt_str_eq_c(tt_buf_view(&text),
                                "{\"applied\":\"bb\",\"revision\":7,\"kind\":\"Secret\"}"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(new_digest_keeps_the_revision)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
