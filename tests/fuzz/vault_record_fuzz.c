/* Fuzzes the versions that the Vault API keeps in a Secret, which any writer of the Secret can
 * replace. A version that is added to accepted input must be current after a round trip. */
#include "api/vault/record.h"
#include "model/kinds/core/secret_versions.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 64 << 10) {
        return 0;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 64 << 20);
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *keys = yyjson_mut_obj(doc);
    char *base64 = tt_arena_alloc(arena, tt_base64_encoded_size(size) + 1);
    TT_ASSERT(tt_json_put_str(doc, keys, TT_STR(TT_SECRET_VERSIONS_KEY),
                              tt_str(base64, tt_base64_encode(data, size, base64))));
    TT_ASSERT(tt_json_put_str(doc, keys, TT_STR("a"), TT_STR("MQ==")));
    struct vault_record record = {
        .arena = arena,
        .doc = doc,
        .secret = TT_JSON_BUILD(doc, "{metadata: {uid: %}, data: %}", TT_IN("u"), TT_IN(keys))};
    if (vault_record_load(&record, NULL) != TT_OK ||
        vault_record_append(&record, TT_JSON_BUILD(doc, "{b: %}", TT_IN(2)), TT_STR("now"), NULL) !=
            TT_OK ||
        vault_record_store(&record, NULL) != TT_OK) {
        return 0;
    }
    int64_t current = record.current;
    if (vault_record_load(&record, NULL) == TT_OK) {
        yyjson_mut_val *values = vault_version_data(vault_record_version(&record, current));
        TT_ASSERT(record.current == current && tt_json_mut_get_i64(values, "b", 0) == 2);
    }
    return 0;
}
