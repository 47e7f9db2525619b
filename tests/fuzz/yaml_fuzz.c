/* Fuzzes the YAML reader in the Kubernetes dialect, which servers use. Documents must be within the
 * limits. A JSON object or array must have the same values when it is read as YAML, and again after
 * it has been written as YAML. */
#include "lib/yaml/yaml.h"

#include "lib/yaml/write.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CHUNK_SIZE = 64 << 10, MEMORY_MAX = 64 << 20, JSON_SIZE_MAX = 4096 /* within all limits */ };

/* Reads all documents of `text`. Unless `json` is NULL, asserts that they equal it. */
static void check_documents(struct tt_arena *arena, struct tt_str text, const struct tt_buf *json)
{
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, text);
    TT_AUTO_BUF struct tt_buf found;
    struct tt_yaml_document document;
    int r;
    tt_buf_init(&found, TT_JSON_SIZE_MAX);
    tt_yaml_use_kubernetes_dialect(yaml, true);
    while ((r = tt_yaml_next(yaml, &document, NULL)) == TT_OK && document.root != NULL) {
        TT_ASSERT(tt_json_check(document.root, 2 * TT_YAML_VALUES_MAX, NULL) == TT_OK);
        tt_json_mut_write(&found, document.root);
    }
    TT_ASSERT(json == NULL || (r == TT_OK && tt_str_eq(tt_buf_view(&found), tt_buf_view(json))));
}

/* Reports whether `text` may have a number that YAML reads as a string, such as 1e400. */
static bool has_large_number(struct tt_str text)
{
    size_t digit_count = 0;
    bool is_exponent = false;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        bool is_digit = c >= '0' && c <= '9';
        digit_count = is_digit ? digit_count + 1 : 0;
        is_exponent = c == 'e' || c == 'E' || (is_exponent && (is_digit || c == '+' || c == '-'));
        if (digit_count > (is_exponent ? 2U : 20U)) {
            return true;
        }
    }
    return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(CHUNK_SIZE, MEMORY_MAX);
    const struct tt_str text = tt_str((const char *)data, size);
    yyjson_doc *doc = NULL;
    yyjson_mut_doc *copy = NULL;
    if (size > JSON_SIZE_MAX || has_large_number(text) ||
        tt_json_read_strict(arena, text, &doc, NULL) != TT_OK ||
        !yyjson_is_ctn(yyjson_doc_get_root(doc)) ||
        tt_json_mutable(arena, yyjson_doc_get_root(doc), &copy, NULL) != TT_OK) {
        check_documents(arena, text, NULL);
        return 0;
    }
    TT_AUTO_BUF struct tt_buf json;
    TT_AUTO_BUF struct tt_buf written;
    tt_buf_init(&json, TT_JSON_SIZE_MAX);
    tt_buf_init(&written, TT_JSON_SIZE_MAX);
    tt_json_mut_write(&json, yyjson_mut_doc_get_root(copy));
    tt_yaml_write(&written, yyjson_doc_get_root(doc));
    check_documents(arena, text, &json);
    check_documents(arena, tt_buf_view(&written), &json);
    return 0;
}
