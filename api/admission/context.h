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
/* Returns TT_EFORBIDDEN unless the namespace of the new `object` may have one more object of its
 * kind, if the namespaces share `limit` of them (base/share.h). */
int admission_check_share(struct tt_admission *admission, const struct tt_object *object,
                          uint64_t limit, struct tt_err *err) TT_MUST_USE;
/* Makes the write conflict with the concurrent writes in `ns` that call this function, so that they
 * cannot all pass a limit that a scan checks. Does nothing if the transaction already does so for
 * another namespace. */
int admission_serialize(struct tt_admission *admission, struct tt_str ns,
                        struct tt_err *err) TT_MUST_USE;
/* Calls `each`, in key order, for every stored object of prefix->resource in prefix->ns ("" for all
 * namespaces). Stops at the first result other than TT_OK and returns it. Does not make the write
 * conditional on the objects. */
int admission_each(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                   int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                   void *ctx, struct tt_err *err) TT_MUST_USE;
/* Adds the cost of expanding or validating a Stack (model/stack/interpolate.h) to
 * admission->scanned_size, which bounds the admissions of one pass, batch or plan. */
void admission_count_work(const struct tt_admission *admission, size_t work);
/* Parses a stored object, which must not be encrypted, into *ret_root, and makes the write being
 * admitted conditional on that object staying unchanged. */
int admission_read(struct tt_admission *admission, const struct tt_item *item,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Looks up the stored object `ref`, which must not be encrypted, parses it into *ret_root, and
 * makes the write being admitted conditional on that object staying unchanged. If it does not
 * exist, sets *ret_root to NULL and makes the write conditional on its absence. */
int admission_find(struct tt_admission *admission, const struct tt_object_ref *ref,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_name to the name of the default class (such as a StorageClass): the most recently
 * created object in the collection `classes` whose `annotation` is "true", or "" if there is none.
 * Makes the write being admitted conditional on the annotated classes staying unchanged. */
int admission_default_class(struct tt_admission *admission, const struct tt_object_ref *classes,
                            const char *annotation, struct tt_str *ret_name,
                            struct tt_err *err) TT_MUST_USE;
/* Makes the write being admitted conditional on the roles and bindings in `rows`, which granted a
 * permission, staying unchanged. Returns false if the write has too many conditions or already
 * depends on another revision of one of these objects. */
bool admission_rely_on_grant(struct tt_admission *admission, const struct tt_rbac_grant *rows);
/* Reports whether the caller of the request being admitted may use every verb on every resource,
 * cluster-wide. If so, makes the write conditional on the granting role and binding staying
 * unchanged. Returns false if admission->subject is NULL. */
bool admission_is_superuser(struct tt_admission *admission);
/* Returns a suffix for the message of a denial, if the subject's scope excludes `verb` on `ref`,
 * and otherwise "". */
const char *admission_scope_note(const struct tt_admission *admission, const char *verb,
                                 const struct tt_object_ref *ref);
/* Reports whether admission->subject, which must not be NULL, may use `verb` on the object `ref`,
 * or on every name if ref->name is empty. Ignores the name for "create". Makes the write being
 * admitted conditional on the granting roles and bindings, and returns false if it cannot. */
bool admission_allows_verb(struct tt_admission *admission, const char *verb,
                           const struct tt_object_ref *ref);
/* Returns the reference of `object`, which borrows from it. */
struct tt_object_ref admission_ref(const struct tt_object *object);
/* Returns the pod template of a workload, the root of a Pod, or NULL if `object` has neither. */
yyjson_mut_val *admission_pod_template(const struct tt_object *object);
/* Returns an immutable copy of `value`, the form in which stored objects are read, or NULL if the
 * arena is full. */
yyjson_val *admission_freeze(const struct tt_admission *admission, yyjson_mut_val *value);
/* Returns the resource, group and name that start a rejection message, such as `pods "web"` or
 * `deployments.apps "web"`, allocated in `arena`. Returns "the object" if the arena is full. */
const char *admission_title(const struct tt_object *object, struct tt_arena *arena);

/* Rejects the request being admitted: sets `err` to `code` and `text` and returns `code`. Also
 * stores the pointer `text` in admission->reviews, which must not be NULL, because `err` may
 * truncate it; allocate it in the admission's arena. A NULL text yields a generic message. */
int admission_reject(struct tt_admission *admission, int code, const char *text,
                     struct tt_err *err) TT_MUST_USE;

#endif
