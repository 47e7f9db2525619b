/* The set of the uids of all existing objects, maintained from store changes. An owner that is not
 * found under the name in an owner reference counts as deleted only if its uid is not in this set.
 *
 * The set stores an 8-byte hash per object. A hash collision or an overflow makes a deleted object
 * appear to exist, which is the safe direction.
 *
 * Ownership: stores only hashes.
 * Thread: one.
 * Errors: on overflow the set logs once and then reports every uid as present. */
#ifndef RECONCILER_CORE_UIDS_H
#define RECONCILER_CORE_UIDS_H

#include "base/str.h"

struct uids;
struct uids *uids_new(size_t count_max);
void uids_free(struct uids *uids);
void uids_add(struct uids *uids, struct tt_str uid);
void uids_remove(struct uids *uids, struct tt_str uid);
/* Reports whether the object with this uid may exist; false means that it does not. Returns true
 * for a hash collision, and for every uid once the set has exceeded count_max. */
bool uids_has(const struct uids *uids, struct tt_str uid);

#endif
