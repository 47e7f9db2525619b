/* Lookups of StateMachines, their versions and their aliases, shared by the workflow plugins.
 *
 * Ownership: items are borrowed from the store version; other results live in the arena.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_PLUGINS_VERSION_H
#define API_ADMISSION_PLUGINS_VERSION_H

#include "api/admission/object.h"

enum { ADMISSION_ALIASES_MAX = 100 }; /* per StateMachine */

/* Return the object that holds the spec of a version (0: the StateMachine itself), or the alias of
 * this name; NULL if it does not exist. */
const struct tt_item *admission_machine(const struct tt_admission *admission, struct tt_str ns,
                                        struct tt_str machine, int64_t version);
const struct tt_item *admission_alias(const struct tt_admission *admission, struct tt_str ns,
                                      struct tt_str machine, struct tt_str alias);
/* Adds compares for the StateMachine, version and alias that an Execution refers to, whether or not
 * they exist, because the lookup may have used a stale store version. */
int admission_rely_on_machine(struct tt_admission *admission, const struct tt_object *execution,
                              struct tt_err *err) TT_MUST_USE;
/* Reads the StateMachine that a version or alias belongs to, and adds a compare for its row. */
int admission_machine_read(struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_item **ret_item, yyjson_val **ret_machine,
                           struct tt_err *err) TT_MUST_USE;
/* Calls `each` for every version or alias (prefix->resource) of the StateMachine prefix->name. */
int admission_each_of_machine(const struct tt_admission *admission,
                              const struct tt_object_ref *prefix,
                              int (*each)(void *ctx, const struct tt_item *item,
                                          struct tt_err *err),
                              void *ctx, struct tt_err *err) TT_MUST_USE;
/* Returns TT_ETOOLARGE if the StateMachine already has `max` versions or aliases, or if they have
 * reached the total size limit. */
int admission_check_count(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                          size_t max, struct tt_err *err) TT_MUST_USE;
/* Makes the StateMachine the owner of `object`, so that they are deleted together. Returns false if
 * the arena is full. */
bool admission_set_owner(const struct tt_object *object, yyjson_val *machine);
/* Preserves the owner reference when a user replaces a version or alias with its original manifest,
 * which does not contain it. */
int admission_keep_owner(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Returns the key of the row that every change of an alias route writes. */
int admission_alias_row_key(const struct tt_admission *admission, struct tt_str *ret_key,
                            struct tt_err *err) TT_MUST_USE;
/* Sets spec.version of an execution that is started through an alias (alias.c). Returns false if
 * the arena is full. */
bool admission_alias_choose(const struct tt_admission *admission,
                            const struct tt_object *execution);

#endif
