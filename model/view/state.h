/* Summarises an object of any kind as one of five states, which all views and Table rows share.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_VIEW_STATE_H
#define MODEL_VIEW_STATE_H

#include "model/object/ready.h"

/* In the order of increasing severity. */
enum tt_view_state {
    TT_VIEW_READY,       /* in its desired state, or completed */
    TT_VIEW_WAITING,     /* suspended, asleep, or waiting for a decision or a consumer */
    TT_VIEW_PROGRESSING, /* being created, changed, run or deleted */
    TT_VIEW_WARNING,     /* blocked or degraded; it is retried, but may need attention */
    TT_VIEW_FAILED,      /* it will not become ready unless something is changed */
    TT_VIEW_STATE_COUNT
};

/* Returns "ready", "waiting", "progressing", "warning" or "failed". */
const char *tt_view_state_name(enum tt_view_state state);
/* Returns the state of `root`, an object of this group and kind ("apps", "Deployment"), judged by
 * the object alone. Sets ret_message to a NUL-terminated explanation, or to "" if it is ready. */
enum tt_view_state tt_view_state_of(struct tt_str group, struct tt_str kind, yyjson_val *root,
                                    char ret_message[TT_MISSING_SIZE]);

#endif
