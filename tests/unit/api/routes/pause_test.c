/* Tests that the namespaces share the limit on the list of open effects. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/pause.h"
#include "base/mem.h"
#include "tests/support/store_fixture.h"

static void put_effect(struct store_fixture *f, const char *ns, int number)
{
    TT_AUTO_FREE char *key = tt_xasprintf("t/effects/%s%d.run", ns, number);
    TT_AUTO_FREE char *row = tt_xasprintf("{\"state\":\"open\",\"key\":\"%s/%d\"}", ns, number);
    const struct tt_txn_op op = {.kind = TT_OP_PUT,
                                 .key = tt_str_c(key),
                                 .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(row)}};
    (void)store_fixture_op(f, &op);
}

static void one_namespace_cannot_displace_the_others(void **state)
{
    struct store_fixture f;
    TT_AUTO_BUF struct tt_buf buf;
    (void)state;
    tt_buf_init(&buf, 1 << 20);
    store_fixture_init(&f);
    for (int i = 0; i < 2100; i++) {
        put_effect(&f, "flood", i);
    }
    put_effect(&f, "shop", 1); /* is scanned last */
    struct tt_version *version = tt_store_version(f.store);
    assert_int_equal(api_pause_write_effects(version, &buf, NULL), TT_OK);
    assert_true(tt_str_find_str(tt_buf_view(&buf), TT_STR("\"shop/1\"")) >= 0);
    assert_true(tt_str_ends(tt_buf_view(&buf), TT_STR("\"remainingItemCount\":600}")));
    tt_version_unref(version);
    store_fixture_fini(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_namespace_cannot_displace_the_others)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
