/* Reads Stacks and their revisions from the cluster.
 *
 * Ownership: results are allocated in the arena.
 * Thread: one at a time.
 * Errors: those of the session. */
#ifndef CTL_STACK_STORED_H
#define CTL_STACK_STORED_H

#include "ctl/common/session.h"
#include "lib/json/json.h"

/* Initializes `path` with the API path of an object of infra.tutti.dev in the namespace `ns`, or of
 * the collection if `name` is empty. Supports only namespaced resources. */
void ctl_infra_path(struct tt_buf *path, struct tt_str ns, const char *plural, struct tt_str name);
/* Gets the object at the API path `path` from the server, as a mutable document in `arena`. */
int ctl_get_mutable(struct ctl_session *session, const struct tt_buf *path, struct tt_arena *arena,
                    yyjson_mut_doc **ret_doc, struct tt_err *err) TT_MUST_USE;

#endif
