/* Describes a pass for the audit log (store/audit.h): its writes, with the changed fields and the
 * user on whose behalf each is made, and the Secrets that it uses.
 *
 * The records commit with the pass's writes. A reconcile function has no other output, so a Secret
 * that it reads is not disclosed unless the record of that read is committed.
 *
 * Ownership: reads are kept in the pass's arena.
 * Thread: the pass's.
 * Errors: see pass_audit_encode. Reads beyond the first 64 are recorded as one list per user. */
#ifndef RECONCILER_ENGINE_AUDIT_RECORD_H
#define RECONCILER_ENGINE_AUDIT_RECORD_H

#include "reconciler/engine/pass.h"

/* Notes that the pass uses the object at the store key `key`, if that is a Secret, on behalf of
 * pass->deputy. Each Secret is noted once per pass. tt_pass_get and tt_pass_view call this while
 * pass->deputy is set; tt_pass_peek, tt_pass_each and tt_pass_search do not. */
void tt_pass_audit_read(struct tt_pass *pass, struct tt_str key);
/* Notes that the pass uses the Secret ns/name, if it exists, on behalf of `user`, who may be "". */
void tt_pass_audit_secret(struct tt_pass *pass, struct tt_str ns, struct tt_str name,
                          struct tt_str user);
/* Copies the reads that the pass has noted to `arena`, for a result that only a later pass writes.
 * Returns false if the arena is full. */
bool tt_pass_audit_save(const struct tt_pass *pass, struct tt_arena *arena,
                        struct tt_pass_read **ret_reads) TT_MUST_USE;
/* Copies records from tt_pass_audit_save or from an attempt to the pass. Accepts NULL. */
void tt_pass_audit_restore(struct tt_pass *pass, const struct tt_pass_read *reads);
/* Adds a record that the pass performs the static `verb` for the object `key`, on behalf of
 * pass->deputy. `detail` is in the pass's arena, or NULL if that is full. */
void tt_pass_audit_action(struct tt_pass *pass, const char *verb, struct tt_str key,
                          const char *detail);

/* Notes the Secrets that an effector will read for `request`, an effect of the object `about`. */
void pass_audit_effect(struct tt_pass *pass, const struct tt_view *about, yyjson_val *request);
/* Returns the user name of the identity that the pass acts for (pass->deputy), copied to the pass's
 * arena, or "" if there is none. */
struct tt_str pass_audit_user(struct tt_pass *pass);
/* Appends the audit events for the pass's object writes, Secret reads and actions to `events`,
 * unless the cluster's feature level has no audit log. Omits changed fields beyond a total of
 * 96 KiB, and failed validations beyond 128 KiB. Returns TT_ETOOLARGE if the pass requires more
 * than TT_AUDIT_EVENTS_MAX events. */
int pass_audit_encode(const struct tt_pass *pass, struct tt_buf *events,
                      struct tt_err *err) TT_MUST_USE;

#endif
