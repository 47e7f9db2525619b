/* Lists the pending Approvals of one user: first those that the user may decide, and within each
 * part the earliest deadline first.
 *
 * Ownership: the inbox borrows the Approvals and is allocated by the caller.
 * Thread: one at a time.
 * Errors: none. Approvals beyond the limit are only counted. */
#ifndef MODEL_VIEW_WORKFLOW_INBOX_H
#define MODEL_VIEW_WORKFLOW_INBOX_H

#include "base/json.h"
#include "lib/json/json.h"

enum { TT_INBOX_ITEMS_MAX = 200 };

/* A zeroed inbox is empty. */
struct tt_inbox {
    struct tt_inbox_item {
        yyjson_val *approval;
        bool is_mine;
    } items[TT_INBOX_ITEMS_MAX]; /* in order */
    size_t count;
    size_t pending_count, mine_count;
};
/* Adds an Approval unless it has been decided. */
void tt_inbox_add(struct tt_inbox *inbox, yyjson_val *approval, bool is_mine);
/* Appends an ApprovalInbox to `out`. Its items omit spec.input, which may be large. */
void tt_inbox_write(const struct tt_inbox *inbox, struct tt_buf *out);

#endif
