/* Keeps the items in order by insertion. Times in RFC 3339 and UTC compare as text. */
#include "model/view/workflow/inbox.h"

enum { TITLE_SIZE_MAX = 256 };
enum { CREATED, DEADLINE, NAMESPACE }; /* indexes of `fields` */

static const char *const fields[TT_INBOX_FIELD_COUNT][2] = {
    {"created", "metadata.creationTimestamp"},
    {"deadline", "spec.deadline"},
    {"namespace", "metadata.namespace"},
    {"name", "metadata.name"},
    {"title", "spec.title"},
    {"execution", "spec.execution"}};

static bool is_before(const struct tt_inbox_item *a, const struct tt_inbox_item *b)
{
    struct tt_str due_a = a->fields[DEADLINE], due_b = b->fields[DEADLINE];
    if (a->is_mine != b->is_mine) {
        return a->is_mine;
    }
    if (!tt_str_eq(due_a, due_b)) {
        return due_b.len == 0 || (due_a.len > 0 && tt_str_cmp(due_a, due_b) < 0);
    }
    return tt_str_cmp(a->fields[CREATED], b->fields[CREATED]) < 0;
}

/* Adds `delta` to the ns_count of the items that have the same namespace and is_mine as `item`.
 * Returns their number. */
static size_t adjust_counts(struct tt_inbox *inbox, const struct tt_inbox_item *item, int delta)
{
    size_t count = 0;
    for (size_t i = 0; i < inbox->count; i++) {
        struct tt_inbox_item *other = &inbox->items[i];
        if (other->is_mine == item->is_mine &&
            tt_str_eq(other->fields[NAMESPACE], item->fields[NAMESPACE])) {
            other->ns_count += delta;
            count++;
        }
    }
    return count;
}

/* Reports whether a full inbox drops `a` rather than `b`. Among items with the same is_mine, the
 * namespace with the most items loses its last one, so that a tenant cannot displace others. */
static bool is_dropped_first(const struct tt_inbox_item *a, const struct tt_inbox_item *b)
{
    if (a->is_mine == b->is_mine && a->ns_count != b->ns_count) {
        return a->ns_count > b->ns_count;
    }
    return !is_before(a, b);
}

/* Drops an item from a full inbox. Returns false if that is `item`, which is not in it yet. */
static bool make_room(struct tt_inbox *inbox, struct tt_inbox_item *item)
{
    struct tt_inbox_item *dropped = &inbox->items[0];
    for (size_t i = 1; i < inbox->count; i++) {
        dropped = is_dropped_first(&inbox->items[i], dropped) ? &inbox->items[i] : dropped;
    }
    if (is_dropped_first(item, dropped)) {
        (void)adjust_counts(inbox, item, -1);
        return false;
    }
    const struct tt_inbox_item copy = *dropped;
    inbox->count--;
    memmove(dropped, dropped + 1, (size_t)(&inbox->items[inbox->count] - dropped) * sizeof *item);
    (void)adjust_counts(inbox, &copy, -1);
    item->ns_count = (int)adjust_counts(inbox, item, 0) + 1;
    return true;
}

int tt_inbox_add(struct tt_inbox *inbox, yyjson_val *approval, bool is_mine, struct tt_err *err)
{
    struct tt_inbox_item item = {.is_mine = is_mine};
    if (tt_json_get_str(approval, "status.decision").len > 0) {
        return TT_OK;
    }
    for (size_t f = 0; f < TT_INBOX_FIELD_COUNT; f++) {
        struct tt_str text = tt_utf8_head(tt_json_get_str(approval, fields[f][1]), TITLE_SIZE_MAX);
        const char *copy = text.len > 0 ? tt_arena_strndup(inbox->arena, text.ptr, text.len) : "";
        if (copy == NULL) {
            return TT_TOO_LARGE(err, "the inbox");
        }
        item.fields[f] = tt_str(copy, text.len);
    }
    inbox->pending_count++;
    inbox->mine_count += is_mine;
    item.ns_count = (int)adjust_counts(inbox, &item, 1) + 1;
    if (inbox->count == TT_INBOX_ITEMS_MAX && !make_room(inbox, &item)) {
        return TT_OK;
    }
    size_t at = inbox->count++;
    for (; at > 0 && is_before(&item, &inbox->items[at - 1]); at--) {
        inbox->items[at] = inbox->items[at - 1];
    }
    inbox->items[at] = item;
    return TT_OK;
}

void tt_inbox_write(const struct tt_inbox *inbox, struct tt_buf *out)
{
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "ApprovalInbox");
    tt_json_u64(&w, "pending", inbox->pending_count);
    tt_json_u64(&w, "mine", inbox->mine_count);
    if (inbox->partial_ns.len > 0) {
        TT_AUTO_FREE char *message =
            tt_xasprintf("namespace %.*s has too many Approvals, or they are too large",
                         TT_STR_ARG(inbox->partial_ns));
        tt_json_c(&w, "incomplete", message);
    }
    tt_json_array(&w, "items");
    for (size_t i = 0; i < inbox->count; i++) {
        tt_json_object(&w, NULL);
        for (size_t f = 0; f < TT_INBOX_FIELD_COUNT; f++) {
            struct tt_str text = inbox->items[i].fields[f];
            if (text.len > 0) {
                tt_json_str(&w, fields[f][0], text);
            }
        }
        tt_json_bool(&w, "mine", inbox->items[i].is_mine);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}
