/* An immutable yyjson document is an array of values in document order, in which a container holds
 * its length and the offset of its successor. One pass measures the copy and a second writes it. */
#include "lib/json/compact.h"

enum { SCRATCH_CHUNK = 16 << 10, SCRATCH_MAX = 32 << 20 };

struct copier {
    enum tt_json_compact_action (*filter)(const struct tt_json_compact_member *member);
    yyjson_val *values; /* NULL while measuring */
    char *text;
    size_t value_count, text_size;
};

static void copy_scalar(struct copier *copier, yyjson_val *value)
{
    bool has_text = yyjson_is_str(value) || yyjson_is_raw(value);
    size_t size = has_text ? unsafe_yyjson_get_len(value) : 0;
    if (copier->values != NULL) {
        copier->values[copier->value_count] = *value;
    }
    if (copier->values != NULL && has_text) {
        char *text = memcpy(copier->text + copier->text_size, value->uni.str, size);
        text[size] = '\0';
        copier->values[copier->value_count].uni.str = text;
    }
    copier->value_count++;
    copier->text_size += has_text ? size + 1 : 0;
}

/* Copies `value` with at most `count_max` of its items. tt_json_read has limited the depth. */
static void copy_value(struct copier *copier, yyjson_val *value,
                       struct tt_json_compact_member member, size_t count_max)
{
    if (!yyjson_is_ctn(value)) {
        copy_scalar(copier, value);
        return;
    }
    size_t start = copier->value_count++;
    size_t count = 0;
    yyjson_val *item = unsafe_yyjson_get_first(value);
    member.depth++;
    for (size_t i = 0; i < unsafe_yyjson_get_len(value) && count < count_max; i++) {
        enum tt_json_compact_action action = TT_JSON_KEEP;
        if (yyjson_is_obj(value)) {
            member.key = tt_json_str_of(item);
            member.section = member.depth == 1 ? member.key : member.section;
            action = copier->filter(&member);
            if (action != TT_JSON_DROP) {
                copy_scalar(copier, item);
            }
            item++;
        }
        if (action != TT_JSON_DROP) {
            copy_value(copier, item, member, action == TT_JSON_FIRST ? 1 : SIZE_MAX);
            count++;
        }
        item = unsafe_yyjson_get_next(item);
    }
    if (copier->values != NULL) {
        copier->values[start] = *value;
        unsafe_yyjson_set_len(&copier->values[start], count);
        copier->values[start].uni.ofs = (copier->value_count - start) * sizeof *value;
    }
}

int tt_json_compact_read(
    struct tt_str json,
    enum tt_json_compact_action (*filter)(const struct tt_json_compact_member *member),
    yyjson_val **ret_root, size_t *ret_size, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(scratch, json, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_json_compact_member top = {.depth = 0};
    struct copier sizes = {.filter = filter};
    copy_value(&sizes, yyjson_doc_get_root(doc), top, SIZE_MAX);
    *ret_size = sizes.value_count * sizeof(yyjson_val) + sizes.text_size;
    yyjson_val *values = tt_xmalloc(*ret_size);
    struct copier copier = {
        .filter = filter, .values = values, .text = (char *)(values + sizes.value_count)};
    copy_value(&copier, yyjson_doc_get_root(doc), top, SIZE_MAX);
    *ret_root = values;
    return TT_OK;
}
