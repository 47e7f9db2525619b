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
/* Calls each for the stored objects below a list prefix; what is not TT_OK ends it. */
int admission_each(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                   int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                   void *ctx, struct tt_err *err) TT_MUST_USE;
/* A stored object, whose row becomes a compare. It is not sealed. */
int admission_read(struct tt_admission *admission, const struct tt_item *item,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* The same by its parts; *ret_root is NULL when there is none. */
int admission_find(struct tt_admission *admission, const struct tt_object_ref *ref,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* default_class.c: the name of the class that is annotated with mark: "true"; "": there is none. */
int admission_default_class(struct tt_admission *admission, const struct tt_object_ref *classes,
                            const char *mark, struct tt_str *ret_name,
                            struct tt_err *err) TT_MUST_USE;
/* Adds compares for the roles and bindings that granted a permission. Returns false if the limit of
 * compares is reached or one of the objects has changed. */
bool admission_rely_on_grant(struct tt_admission *admission, const struct tt_rbac_grant *rows);
/* Returns true if the subject has every permission; false if there is no subject. */
bool admission_may_do_everything(struct tt_admission *admission);
/* A copy as stored objects are read; NULL: the arena is full. */
yyjson_val *admission_frozen(const struct tt_admission *admission, yyjson_mut_val *value);
/* `pods "web"`, as refusals begin. */
const char *admission_title(const struct tt_object *object, struct tt_arena *arena);

/* Rejects the request with `text`, which is also kept in admission->reviews because the error may
 * truncate it. A NULL text means that the arena is full. */
int admission_refuse(struct tt_admission *admission, int code, const char *text,
                     struct tt_err *err) TT_MUST_USE;

#endif
