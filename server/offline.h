/* Work on the data directory of a server that is not running: `tuttid restore` and `tuttid
 * recover`.
 *
 * Both begin a new cluster: its id is new, so that servers of the old one, should they come back,
 * are refused by every member. Terms and revisions jump ahead of what the old cluster, or an
 * earlier restore of the same backup, can have reached: no fencing token is given out again, and
 * whoever watches from a revision that was lost is told to list again. Join tokens are void, since
 * one that was used after the backup would count once more. Ownership: arguments are borrowed.
 * Thread: the only one. Errors: nothing was changed, or the message says what to do. */
#ifndef SERVER_OFFLINE_H
#define SERVER_OFFLINE_H

#include "store/store.h"

/* The first term of a new cluster, from the last one known of the old. */
uint64_t offline_term(uint64_t last_term);
/* The command that its store begins with. */
struct tt_bytes *offline_leap(void);

int offline_restore(int argc, char **argv, struct tt_err *err) TT_MUST_USE;
int offline_recover(int argc, char **argv, struct tt_err *err) TT_MUST_USE;

#endif
