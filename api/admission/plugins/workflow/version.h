/* Lookups of StateMachines, their versions and their aliases, shared by the workflow plugins.
 *
 * Ownership: items are borrowed from the store version; other results live in the arena.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_PLUGINS_WORKFLOW_VERSION_H
#define API_ADMISSION_PLUGINS_WORKFLOW_VERSION_H

#include "api/admission/object.h"

enum { ADMISSION_ALIASES_MAX = 100 }; /* per StateMachine */

/* Returns the stored StateMachineVersion number `version` of the StateMachine `machine`, or the
 * StateMachine itself if `version` is 0. Returns NULL if it does not exist or is left over from an
 * earlier StateMachine with the same name. */
const struct tt_item *admission_machine(const struct tt_admission *admission, struct tt_str ns,
                                        struct tt_str machine, int64_t version);
/* Returns the stored alias `alias` of the StateMachine `machine`, or NULL if it does not exist or
 * is left over from an earlier StateMachine with the same name. */
const struct tt_item *admission_alias(const struct tt_admission *admission, struct tt_str ns,
                                      struct tt_str machine, struct tt_str alias);
/* Makes the write of an Execution conditional on the StateMachine, version and alias that it refers
 * to staying unchanged (or absent), because the lookup may have used a stale store version. */
int admission_rely_on_machine(struct tt_admission *admission, const struct tt_object *execution,
                              struct tt_err *err) TT_MUST_USE;
/* Finds the StateMachine that the version or alias `object` belongs to, and makes the write
 * conditional on it staying unchanged. Sets *ret_item to the stored item and *ret_machine to its
 * parsed JSON. Returns TT_ENOTFOUND if it does not exist, or TT_ECONFLICT if it is being
 * deleted. */
int admission_machine_read(struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_item **ret_item, yyjson_val **ret_machine,
                           struct tt_err *err) TT_MUST_USE;
/* Calls `each` for every version or alias (prefix->resource) of the StateMachine prefix->name,
 * including those left over from an earlier StateMachine with that name. Stops at the first result
 * other than TT_OK and returns it. */
int admission_each_of_machine(const struct tt_admission *admission,
                              const struct tt_object_ref *prefix,
                              int (*each)(void *ctx, const struct tt_item *item,
                                          struct tt_err *err),
                              void *ctx, struct tt_err *err) TT_MUST_USE;
/* Checks that the StateMachine prefix->name may have another version or alias (prefix->resource).
 * Returns TT_ETOOLARGE if it already has `max` of them, or if they have reached 64 MiB in total. */
int admission_check_count(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                          size_t max, struct tt_err *err) TT_MUST_USE;
/* Makes the StateMachine the only owner of `object`, replacing any existing owner references, so
 * that they are deleted together. Returns false if the arena is full. */
bool admission_set_owner(const struct tt_object *object, yyjson_val *machine);
/* Copies the ownerReferences of `old` to `object` if `object` has none, as when a user replaces a
 * StateMachine version or alias with its original manifest. */
int admission_keep_owner(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_key to the store key that is written whenever the routing of a StateMachine alias in
 * `ns` changes, so that other writes can detect such a change. The key is allocated in the
 * admission's arena. */
int admission_alias_row_key(const struct tt_admission *admission, struct tt_str ns,
                            struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;
/* Chooses the StateMachine version for an Execution that is started through an alias, by the
 * alias's route weights, and writes it to the Execution's spec.version. The choice is determined by
 * the Execution's uid, which must be set. Does nothing if spec.version is already set or the alias
 * does not exist. Returns false if the arena is full. */
bool admission_alias_choose(const struct tt_admission *admission,
                            const struct tt_object *execution);

#endif
