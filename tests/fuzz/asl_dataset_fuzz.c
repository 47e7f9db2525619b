/* Fuzzes the parsers of a distributed Map's files. The first byte selects the format. Each item
 * must consume input. */
#include "lib/asl/dataset.h"
#include "lib/json/build.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    static const char *const types[] = {"JSON", "JSONL", "CSV"};
    if (size == 0) {
        return 0;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 64 << 20);
    yyjson_mut_doc *doc = tt_json_new(arena);
    struct asl_dataset d = {.arena = arena,
                            .doc = doc,
                            .config =
                                TT_JSON_BUILD(doc, "{InputType: %}", TT_IN(types[data[0] % 3])),
                            .rest = tt_str((const char *)data + 1, size - 1),
                            .is_start = true,
                            .is_last = data[0] % 2 == 0};
    yyjson_mut_val *item;
    for (size_t left = d.rest.len; asl_dataset_next(&d, &item, NULL) == TT_OK && item != NULL;
         left = d.rest.len) {
        TT_ASSERT(d.rest.len < left);
    }
    return 0;
}
