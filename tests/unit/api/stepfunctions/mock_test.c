/* Tests validation of mocked AWS service responses against their shapes, and the shape notation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/stepfunctions/mock.h"
#include "base/mem.h"

struct test_case {
    const char *resource, *response;
    const char *problem; /* NULL if valid */
    bool is_complete;
};

static void response_must_match_operation_shape(void **state)
{
    static const struct test_case cases[] = {
        {"events:putEvents", "{}", NULL, true},
        {"events:putEvents", "[]", "Field 'result' must be an object", true},
        {"events:putEvents", "{\"Else\": 1}", NULL, true},
        {"events:putEvents", "{\"Entries\": {}}", "Field 'Entries' must be an array", true},
        {"events:putEvents", "{\"Entries\": [{}, {\"EventId\": 1}]}",
         "Field 'EventId' must be a string", false},
        {"aws-sdk:kms:encrypt", "{\"CiphertextBlob\": \"\"}",
         "Field 'CiphertextBlob' is smaller than the minimum length", false},
        {"aws-sdk:s3:getObject", "{\"StorageClass\": \"STANDARD\"}", NULL, true},
        {"aws-sdk:s3:getObject", "{\"StorageClass\": \"Papyrus\"}",
         "Field 'StorageClass' is not an expected value", true},
        {"aws-sdk:s3:getObject", "{\"DeleteMarker\": 0}", "Field 'DeleteMarker' must be a boolean",
         true},
        {"aws-sdk:s3:getObject", "{\"Metadata\": {\"a\": 0}}", "Field 'a' must be a string", true},
        {"aws-sdk:lambda:getFunction", "{\"Configuration\": {\"MemorySize\": 10241}}",
         "Field 'MemorySize' exceeds the maximum value", true},
        {"lambda:invoke", "{\"Payload\": [1], \"StatusCode\": 200}", NULL, true},
        {"states:startExecution", "{}", "Required field 'ExecutionArn' is missing", true},
        {"states:startExecution", "{}", NULL, false},
    };
    struct tt_arena *arena = tt_arena_new(1 << 12, 1 << 20);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct test_case *row = &cases[i];
        struct states_mock response = {.is_strict = row->is_complete};
        yyjson_mut_doc *doc = NULL;
        const char *name = tt_arena_printf(arena, "arn:aws:states:::%s", row->resource);
        const char *shape = states_mock_shape(tt_str_c(name));
        assert_non_null(shape);
        assert_int_equal(tt_json_parse(arena, tt_str_c(row->response), TT_JSON_DUPLICATES_REJECT,
                                       NULL, &doc, NULL),
                         TT_OK);
        bool is_valid = states_mock_validate(&response, shape, yyjson_mut_doc_get_root(doc));
        assert_string_equal(is_valid ? "" : response.error,
                            row->problem != NULL ? row->problem : "");
    }
    tt_arena_free(arena);
    (void)state;
}

/* A dangling shape reference would accept any value. */
static void every_referenced_shape_exists(void **state)
{
    for (const struct states_shape *shape = states_shapes; shape->name != NULL; shape++) {
        struct tt_str rest = tt_str_c(shape->text), part, name;
        while (tt_str_cut(&rest, ' ', &part)) {
            if (tt_str_cut(&part, '@', &name) && part.len > 0) {
                assert_non_null(states_mock_shape(part));
            }
        }
    }
    assert_null(states_mock_shape(TT_STR("arn:aws:states:::unknown:action")));
    (void)state;
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test(response_must_match_operation_shape),
        cmocka_unit_test(every_referenced_shape_exists),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
