/* The row that marks a restored cluster as paused (docs/adr/0329). A restore writes it, and
 * `tuttictl cluster resume` deletes it. Its value is {"backupTime": TIME, "restoreID": UUID}.
 *
 * Ownership: the version is borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef STORE_PAUSE_H
#define STORE_PAUSE_H

#include "store/version.h"

#define TT_PAUSE_KEY "t/cluster/pause"
/* Holds the Unix time in milliseconds at which the last pause ended, as a JSON number. */
#define TT_RESUMED_KEY "t/cluster/resumed"

static inline bool tt_version_is_paused(struct tt_version *version)
{
    return tt_version_get(version, TT_STR(TT_PAUSE_KEY)) != NULL;
}

#endif
