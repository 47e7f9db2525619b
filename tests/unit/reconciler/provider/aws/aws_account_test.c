/* Tests the size limit on the entries of an AWS account's Secret. */
#include "reconciler/provider/aws/aws_account.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/json/json.h"

__typeof__(tt_effect_secret) __wrap_tt_effect_secret;

/* Reads the entry from the request instead of a Secret. */
int __wrap_tt_effect_secret(struct tt_effect_call *call, struct tt_str ns, struct tt_str name,
                            struct tt_str entry, struct tt_str *ret_value, struct tt_err *err)
{
    (void)ns, (void)name, (void)err;
    *ret_value = tt_json_str_of(yyjson_obj_getn(call->request, entry.ptr, entry.len));
    return TT_OK;
}

static int read_account(const char *entry, int size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 4 << 20);
    /* The first of two members with the same name applies. */
    TT_AUTO_FREE char *text = tt_xasprintf(
        "{\"%s\":\"%0*d\",\"region\":\"r\",\"accessKeyId\":\"a\",\"secretAccessKey\":\"s\"}", entry,
        size, 0);
    yyjson_doc *doc = NULL;
    struct aws_account account;
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &doc, NULL), TT_OK);
    struct tt_effect_call call = {.arena = arena, .request = yyjson_doc_get_root(doc)};
    return aws_account_read(&call, "", &account, NULL);
}

static void entries_are_limited_to_64_kib(void **state)
{
    static const char *const entries[] = {"accessKeyId", "secretAccessKey", "sessionToken",
                                          "ca.crt"};
    (void)state;
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        assert_int_equal(read_account(entries[i], 64 << 10), TT_OK);
        assert_int_equal(read_account(entries[i], (64 << 10) + 1), TT_EINVALID);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(entries_are_limited_to_64_kib)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
