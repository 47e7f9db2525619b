/* Fuzzes the conversion of Google Cloud Workflows and Azure Logic Apps. */
#include "lib/workflow_import/import.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    /* The smaller limits interrupt the conversion at varying points. */
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, size % 2 == 0 ? 16 << 20 : 40 * size + 8192);
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, tt_str((const char *)data, size));
    struct tt_yaml_document source;
    struct tt_import result;
    tt_yaml_read_words_as_text(yaml);
    if (tt_yaml_next(yaml, &source, NULL) == TT_OK &&
        tt_import_workflow(arena, &source, &result, NULL) == TT_OK) {
        TT_ASSERT(tt_json_member(result.definition, TT_STR("States")) != NULL);
    }
    return 0;
}
