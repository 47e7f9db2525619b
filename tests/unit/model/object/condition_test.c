/* Tests the lookup of status conditions. */
#include "model/object/condition.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void condition_is_found_by_type(void **state)
{
    (void)state;
    const char *text = "{\"status\":{\"conditions\":[{\"type\":\"Other\"},{\"type\":\"Ready\"}]}}";
    yyjson_doc *doc = yyjson_read(text, strlen(text), 0);
    yyjson_val *root = yyjson_doc_get_root(doc), *status = yyjson_obj_get(root, "status");
    yyjson_val *ready = tt_condition_find_in_status(status, "Ready");
    assert_true(tt_str_eq_c(tt_json_get_text(ready, "type"), "Ready"));
    assert_ptr_equal(tt_condition_find(root, "Ready"), ready);
    assert_null(tt_condition_find_in_status(status, "Missing"));
    assert_null(tt_condition_find(NULL, "Ready"));
    yyjson_doc_free(doc);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(condition_is_found_by_type),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
