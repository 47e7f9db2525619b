/* Fuzzes the conversion of Compose and ECS files. */
#include "lib/stack_import/import.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    const struct tt_stack_import_file file = {"input", tt_str((const char *)data, size)};
    const struct tt_stack_import_file files[] = {file, file};
    const struct tt_stack_import_request request = {.files = files, .file_count = 1 + size % 2};
    for (int is_ecs = 0; is_ecs < 2; is_ecs++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(4096, 16 << 20);
        struct tt_stack_import result;
        int r = is_ecs ? tt_stack_import_ecs(arena, &request, &result, NULL)
                       : tt_stack_import_compose(arena, &request, &result, NULL);
        TT_ASSERT(r != TT_OK || tt_json_mut_get(result.stack, "spec.resources") != NULL);
    }
    return 0;
}
