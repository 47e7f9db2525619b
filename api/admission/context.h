/* Helpers that the admission stages and plugins share: reading other objects, recording what a
 * decision depends on, and checking permissions.
 *
 * Ownership: results live in the arena of the struct tt_admission.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_CONTEXT_H
#define API_ADMISSION_CONTEXT_H

#include "api/admission/object.h"

/* Returns the store key of the object `ref`, allocated in the admission's arena, or an empty string
 * if the reference is invalid. */
struct tt_str admission_key(const struct tt_admission *admission, const struct tt_object_ref *ref);
/* Calls `each` for every stored object under a list prefix. Stops at the first result other than
 * TT_OK and returns it. */
int admission_each(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                   int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                   void *ctx, struct tt_err *err) TT_MUST_USE;
/* Parses a stored object, which must not be encrypted, into *ret_root, and makes the write being
 * admitted conditional on that object staying unchanged. */
int admission_read(struct tt_admission *admission, const struct tt_item *item,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Looks up the stored object `ref`, parses it into *ret_root, and makes the write being admitted
 * conditional on that object staying unchanged. Sets *ret_root to NULL if the object does not
 * exist. */
int admission_find(struct tt_admission *admission, const struct tt_object_ref *ref,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_name to the name of the default class (such as a StorageClass): the newest object in
 * the collection `classes` whose `annotation` is "true", or "" if there is none. Makes the write
 * being admitted conditional on the annotated classes staying unchanged. */
int admission_default_class(struct tt_admission *admission, const struct tt_object_ref *classes,
                            const char *annotation, struct tt_str *ret_name,
                            struct tt_err *err) TT_MUST_USE;
/* Makes the write being admitted conditional on the roles and bindings in `rows`, which granted a
 * permission, staying unchanged. Returns false if the write has too many conditions or one of these
 * objects has already changed. */
bool admission_rely_on_grant(struct tt_admission *admission, const struct tt_rbac_grant *rows);
/* Returns true if the caller of the request being admitted has every permission; false otherwise or
 * if there is no caller (admission->subject is NULL). */
bool admission_is_superuser(struct tt_admission *admission);
/* Returns an immutable copy of `value`, the form in which stored objects are read, or NULL if the
 * arena is full. */
yyjson_val *admission_freeze(const struct tt_admission *admission, yyjson_mut_val *value);
/* Returns the resource and name that start a rejection message, such as `pods "web"`. */
const char *admission_title(const struct tt_object *object, struct tt_arena *arena);

/* Rejects the request being admitted: sets `err` to `code` and `text` and returns the error code.
 * The full text is also kept in admission->reviews, because `err` may truncate it. A NULL text
 * means that the arena is full. */
int admission_reject(struct tt_admission *admission, int code, const char *text,
                     struct tt_err *err) TT_MUST_USE;

#endif
