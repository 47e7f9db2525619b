/* Helpers that the admission stages and plugins share: reading other objects, recording what a
 * decision depends on, and checking permissions.
 *
 * Ownership: results live in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_CONTEXT_H
#define API_ADMISSION_CONTEXT_H

#include "api/admission/object.h"

/* Returns the key of an object, allocated in the arena; empty if the reference is invalid. */
struct tt_str admission_key(const struct tt_admission *admission, const struct tt_object_ref *ref);
/* Calls `each` for every stored object under a list prefix. Stops at the first result other than
 * TT_OK and returns it. */
int admission_each(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                   int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                   void *ctx, struct tt_err *err) TT_MUST_USE;
/* Parses a stored object, which must not be encrypted, and adds a compare for its row. */
int admission_read(struct tt_admission *admission, const struct tt_item *item,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Looks up an object by reference, parses it and adds a compare for its row. Sets *ret_root to NULL
 * if the object does not exist. */
int admission_find(struct tt_admission *admission, const struct tt_object_ref *ref,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Finds the default class: the one whose `annotation` is "true". Sets *ret_name to "" if there is
 * none (default_class.c). */
int admission_default_class(struct tt_admission *admission, const struct tt_object_ref *classes,
                            const char *annotation, struct tt_str *ret_name,
                            struct tt_err *err) TT_MUST_USE;
/* Adds compares for the roles and bindings that granted a permission. Returns false if the limit of
 * compares is reached or one of the objects has changed. */
bool admission_rely_on_grant(struct tt_admission *admission, const struct tt_rbac_grant *rows);
/* Returns true if the subject has every permission; false if there is no subject. */
bool admission_is_superuser(struct tt_admission *admission);
/* Returns an immutable copy of `value`, the form in which stored objects are read, or NULL if the
 * arena is full. */
yyjson_val *admission_freeze(const struct tt_admission *admission, yyjson_mut_val *value);
/* Returns the resource and name that start a rejection message, such as `pods "web"`. */
const char *admission_title(const struct tt_object *object, struct tt_arena *arena);

/* Rejects the request with `text`, which is also kept in admission->reviews because the error may
 * truncate it. A NULL text means that the arena is full. */
int admission_reject(struct tt_admission *admission, int code, const char *text,
                     struct tt_err *err) TT_MUST_USE;

#endif
