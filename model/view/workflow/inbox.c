/* Keeps the first items in order by insertion. Times in RFC 3339 and UTC compare as text. */
#include "model/view/workflow/inbox.h"

enum { TITLE_SIZE_MAX = 256 };

static bool is_before(const struct tt_inbox_item *a, const struct tt_inbox_item *b)
{
    struct tt_str due_a = tt_json_get_str(a->approval, "spec.deadline");
    struct tt_str due_b = tt_json_get_str(b->approval, "spec.deadline");
    if (a->is_mine != b->is_mine) {
        return a->is_mine;
    }
    if (!tt_str_eq(due_a, due_b)) {
        return due_b.len == 0 || (due_a.len > 0 && tt_str_cmp(due_a, due_b) < 0);
    }
    return tt_str_cmp(tt_json_get_str(a->approval, "metadata.creationTimestamp"),
                      tt_json_get_str(b->approval, "metadata.creationTimestamp")) < 0;
}

void tt_inbox_add(struct tt_inbox *inbox, yyjson_val *approval, bool is_mine)
{
    const struct tt_inbox_item item = {approval, is_mine};
    size_t at = inbox->count;
    if (tt_json_get_str(approval, "status.decision").len > 0) {
        return;
    }
    inbox->pending_count++;
    inbox->mine_count += is_mine;
    while (at > 0 && is_before(&item, &inbox->items[at - 1])) {
        at--;
    }
    if (at < TT_INBOX_ITEMS_MAX) {
        inbox->count += inbox->count < TT_INBOX_ITEMS_MAX;
        memmove(&inbox->items[at + 1], &inbox->items[at], (inbox->count - at - 1) * sizeof item);
        inbox->items[at] = item;
    }
}

void tt_inbox_write(const struct tt_inbox *inbox, struct tt_buf *out)
{
    static const char *const fields[][2] = {
        {"namespace", "metadata.namespace"},       {"name", "metadata.name"},
        {"created", "metadata.creationTimestamp"}, {"title", "spec.title"},
        {"execution", "spec.execution"},           {"deadline", "spec.deadline"}};
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "ApprovalInbox");
    tt_json_u64(&w, "pending", inbox->pending_count);
    tt_json_u64(&w, "mine", inbox->mine_count);
    tt_json_array(&w, "items");
    for (size_t i = 0; i < inbox->count; i++) {
        tt_json_object(&w, NULL);
        for (size_t f = 0; f < sizeof fields / sizeof fields[0]; f++) {
            struct tt_str text = tt_json_get_str(inbox->items[i].approval, fields[f][1]);
            if (text.len > 0) {
                tt_json_str(&w, fields[f][0], tt_utf8_head(text, TITLE_SIZE_MAX));
            }
        }
        tt_json_bool(&w, "mine", inbox->items[i].is_mine);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}
