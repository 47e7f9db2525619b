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
/* What an Execution is to run was looked for in a store that may lag behind: what was found, and
 * what was not there, becomes compares. */
int admission_rely_on_choice(struct tt_admission *admission, const struct tt_object *execution,
                             struct tt_err *err) TT_MUST_USE;
/* The StateMachine that a version or alias is of; its row becomes a compare. */
int admission_machine_read(struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_item **ret_item, yyjson_val **ret_machine,
                           struct tt_err *err) TT_MUST_USE;
/* Calls each for all versions or aliases (prefix->resource) of the StateMachine prefix->name. */
int admission_each_of_machine(const struct tt_admission *admission,
                              const struct tt_object_ref *prefix,
                              int (*each)(void *ctx, const struct tt_item *item,
                                          struct tt_err *err),
                              void *ctx, struct tt_err *err) TT_MUST_USE;
/* TT_ETOOLARGE when there are so many of them already, or so many bytes. */
int admission_count(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                    size_t max, struct tt_err *err) TT_MUST_USE;
/* It ends with its StateMachine; false: no room. */
bool admission_own(const struct tt_object *object, yyjson_val *machine);
/* Whoever replaces a version or an alias by the manifest that it was made from does not name the
 * StateMachine as its owner: it is that all the same. */
int admission_stay_owned(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Returns the key of the row that every change of an alias route writes. */
int admission_alias_row_key(const struct tt_admission *admission, struct tt_str *ret_key,
                            struct tt_err *err) TT_MUST_USE;
/* alias.c: an execution that is started by an alias gets its version; false: no room. */
bool admission_alias_choose(const struct tt_admission *admission,
                            const struct tt_object *execution);

#endif
