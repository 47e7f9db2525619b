/* Tests the recording of retention settings. */
#include <setjmp.h>
#include <stdarg.h>

#include "model/stack/retention.h"

#include <cmocka.h>

static void oversized_spec_does_not_prevent_deletion(void **state)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%*s", TT_OBJECT_GROWN_MAX, "");
    struct tt_object stack = {.doc = yyjson_mut_doc_new(NULL)};
    (void)state;
    stack.root = yyjson_mut_obj(stack.doc);
    assert_true(tt_json_set_str(stack.doc, stack.root, "spec.parameters.a", tt_str_c(text)));
    assert_int_equal(tt_retention_record_deletion(NULL, NULL, &stack, NULL), TT_OK);
    yyjson_mut_doc_free(stack.doc);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(oversized_spec_does_not_prevent_deletion)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
