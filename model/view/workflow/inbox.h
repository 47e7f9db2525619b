/* Lists the pending Approvals of one user: first those that the user may decide, and within each
 * part the earliest deadline first.
 *
 * Ownership: the caller allocates the inbox; the text of its items is in its arena.
 * Thread: one at a time.
 * Errors: TT_ETOOLARGE if the arena is full. Approvals beyond the limit are only counted. */
#ifndef MODEL_VIEW_WORKFLOW_INBOX_H
#define MODEL_VIEW_WORKFLOW_INBOX_H

#include "base/json.h"
#include "lib/json/json.h"

enum { TT_INBOX_ITEMS_MAX = 200, TT_INBOX_FIELD_COUNT = 6 };

/* An inbox in which only `arena` is set is empty. */
struct tt_inbox {
    struct tt_arena *arena;
    struct tt_inbox_item {
        struct tt_str fields[TT_INBOX_FIELD_COUNT];
        bool is_mine;
        int ns_count;            /* the items with its namespace and is_mine, including itself */
    } items[TT_INBOX_ITEMS_MAX]; /* in order */
    size_t count;
    size_t pending_count, mine_count;
    struct tt_str partial_ns; /* the first namespace that was not read completely, or "" */
};
/* Counts an Approval and inserts it in order, unless it has been decided. Keeps only
 * TT_INBOX_ITEMS_MAX items, divided evenly among the namespaces, and 256 bytes of each field.
 * `is_mine` means that the user may decide it. */
int tt_inbox_add(struct tt_inbox *inbox, yyjson_val *approval, bool is_mine,
                 struct tt_err *err) TT_MUST_USE;
/* Appends an ApprovalInbox to `out`. Its items omit spec.input, which may be large. */
void tt_inbox_write(const struct tt_inbox *inbox, struct tt_buf *out);

#endif
