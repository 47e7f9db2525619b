/* Tasks that nobody has taken yet, by who is to do them: kept from the changes of the store, so
 * that a poll looks at its own and at no others.
 *
 * Ownership: copies names. Thread: one. Errors: none; what finds no room is looked for again when
 * the rest is used up. */
#ifndef API_STEPFUNCTIONS_WORK_H
#define API_STEPFUNCTIONS_WORK_H

#include "base/mem.h"
#include "store/version.h"

struct states_work;
struct states_work *states_work_new(void);
void states_work_free(struct states_work *work); /* NULL is fine */
/* Learns what this version has. False: not all of it yet; call again soon. scratch: reset. */
bool states_work_follow(struct states_work *work, struct tt_version *version,
                        struct tt_arena *scratch);
/* The name of one of them, of the first so many as `choices`; "": there is none. Borrowed until the
 * next call of states_work_follow. */
struct tt_str states_work_find(struct states_work *work, struct tt_str ns, struct tt_str resource,
                               size_t choices);

#endif
