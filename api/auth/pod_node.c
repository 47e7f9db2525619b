/* The note is the name's offset in the text. Node names never contain escapes. */
#include "api/auth/pod_node.h"

#include "lib/json/find.h"

enum { NOT_CACHED = 0, NO_NODE = 1 }; /* not valid offsets: a text starts with {" */

static struct tt_str name_at(struct tt_str text, size_t at)
{
    const char *end = memchr(text.ptr + at, '"', text.len - at);
    TT_ASSERT(end != NULL);
    return tt_str(text.ptr + at, (size_t)(end - (text.ptr + at)));
}

/* Returns the previous offset if the text is unchanged up to the end of the name, in which case a
 * search would find the same one. Otherwise returns 0. */
static size_t unchanged_offset(struct tt_str text, const struct tt_item *before)
{
    unsigned note = before != NULL ? tt_item_note(before) : NOT_CACHED;
    if (note <= NO_NODE || before->value.codec != TT_CODEC_JSON) {
        return 0;
    }
    struct tt_str old_text = before->value.bytes;
    size_t end = note + name_at(old_text, note).len + 1; /* including the closing quote */
    return tt_str_eq(tt_str_head(text, end), tt_str_head(old_text, end)) ? note : 0;
}

struct tt_str tt_pod_node(const struct tt_item *item, struct tt_str text,
                          const struct tt_item *before)
{
    unsigned note = tt_item_note(item);
    if (text.len == 0 || note == NO_NODE) {
        return TT_STR("");
    }
    if (note != NOT_CACHED) {
        return name_at(text, note);
    }
    size_t at = unchanged_offset(text, before);
    struct tt_str node =
        at > 0 ? name_at(text, at) : tt_json_find_str(text, TT_STR("spec"), TT_STR("nodeName"));
    at = node.len > 0 ? (size_t)(node.ptr - text.ptr) : NO_NODE;
    if (at <= TT_ITEM_NOTE_MAX) { /* larger offsets are not cached */
        tt_item_set_note(item, (unsigned)at);
    }
    return node;
}
