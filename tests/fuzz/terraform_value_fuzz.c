/* Fuzzes the values that a Terraform provider sends. Any input, for any type, must be rejected or
 * decoded. A decoded value must encode again and then remain stable across further round trips. The
 * first byte is the length of the type, which follows as JSON. */
#include "reconciler/terraform/value.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Decodes `bytes` and encodes the value into `written`. Returns false if either step fails. */
static bool round_trip(yyjson_mut_doc *doc, const struct tf_type *type, struct tt_str bytes,
                       struct tt_buf *written)
{
    yyjson_mut_val *value = NULL;
    if (tf_value_read(doc, type, bytes, &value, NULL) != TT_OK) {
        return false;
    }
    tf_value_write(written, type, value);
    return tt_buf_ok(written);
}

/* Checks that the second and third round trips give the same bytes. The first one adds missing
 * fields, which can reorder sets. */
static void check(yyjson_mut_doc *doc, const struct tf_type *type, struct tt_str bytes)
{
    struct tt_buf written[3];
    bool is_good = true;
    for (size_t i = 0; i < 3; i++) {
        tt_buf_init(&written[i], TF_VALUE_SIZE_MAX);
        is_good = is_good &&
                  round_trip(doc, type, i > 0 ? tt_buf_view(&written[i - 1]) : bytes, &written[i]);
    }
    TT_ASSERT(!is_good || tt_str_eq(tt_buf_view(&written[1]), tt_buf_view(&written[2])));
    for (size_t i = 0; i < 3; i++) {
        tt_buf_fini(&written[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 16 << 20);
    const struct tf_type *type = NULL;
    yyjson_doc *parsed = NULL;
    yyjson_mut_doc *doc = tt_json_new(arena);
    if (size == 0 || size - 1 < data[0]) {
        return 0;
    }
    struct tt_str rest = tt_str((const char *)data + 1, size - 1);
    if (tt_json_read(arena, tt_str_head(rest, data[0]), &parsed, NULL) == TT_OK &&
        tf_type_parse(arena, yyjson_doc_get_root(parsed), &type, NULL) == TT_OK) {
        check(doc, type, tt_str_skip(rest, data[0]));
    }
    return 0;
}
