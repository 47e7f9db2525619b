/* Fuzzes the responses of MetricSources. The labels of every series must be a JSON object, or an
 * autoscaler would skip the series. */
#include "lib/json/json.h"
#include "reconciler/autoscaling/source_parse.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tt_str body = tt_str((const char *)data, size);
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 64 << 20);
    struct series_list list = {.arena = arena, .name = TT_STR("m")};
    TT_IGNORE(series_parse_text(&list, body, list.name, TT_STR("web-0"), NULL)); /* may fail */
    TT_IGNORE(series_parse_query(&list, body, NULL));                            /* may fail */
    TT_IGNORE(series_parse_json(&list, body, "data.n", NULL));                   /* may fail */
    for (size_t i = 0; i < list.count; i++) {
        TT_ASSERT(tt_str_starts(list.items[i].labels, TT_STR("{")));
        TT_ASSERT(tt_str_ends(list.items[i].labels, TT_STR("}")));
    }
    return 0;
}
