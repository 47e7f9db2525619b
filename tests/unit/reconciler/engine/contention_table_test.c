/* Tests how namespaces share the table of contested objects. */
#include "reconciler/engine/contention.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/contention.h"

/* Records that the pass has created the ConfigMap often enough to be contested. */
static void fight(struct tt_pass *pass, const char *ns, int number)
{
    TT_AUTO_FREE char *key = tt_xasprintf("o/core/configmaps/%s/%d", ns, number);
    struct contention_writes *writes;
    pass->writes[0] = (struct tt_pass_write){.kind = TT_OP_PUT, .key = tt_str_c(key)};
    pass->write_count = 1;
    assert_int_equal(contention_review(pass, &writes), 0);
    for (int i = 0; i <= TT_CONTENTION_MIN; i++) {
        (void)contention_record(pass->contention, writes, 1, pass->monotonic_ms);
    }
    tt_free(writes);
}

static void one_namespace_cannot_fill_the_table(void **state)
{
    /* Several victims, because one may share the flood's count. */
    static const char *const victims[] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    struct tt_pass *pass = TT_NEW(struct tt_pass);
    size_t detected = 0;
    (void)state;
    pass->arena = tt_arena_new(4096, 1 << 20);
    pass->contention = contention_table_new();
    pass->controller = "test";
    pass->key = TT_STR("key");
    pass->monotonic_ms = 1000;
    for (int i = 0; i < 20000; i++) {
        fight(pass, "flood", i);
    }
    for (size_t i = 0; i < 8; i++) {
        fight(pass, victims[i], 0);
    }
    for (int i = 20000; i < 40000; i++) {
        fight(pass, "flood", i);
    }
    for (size_t i = 0; i < 8; i++) {
        const struct tt_object_ref ref = {TT_STR(""), TT_STR("configmaps"), tt_str_c(victims[i]),
                                          TT_STR("0")};
        detected += tt_pass_contested(pass, &ref).conflict.len > 0;
    }
    assert_true(detected >= 5);
    tt_free(pass->contention);
    tt_arena_free(pass->arena);
    tt_free(pass);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_namespace_cannot_fill_the_table)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
