/* The key layout of the store, shared by routes, controllers and watches.
 *   o/<group>/<resource>/<namespace>/<name>   objects; the core group is "core", and the
 *                                             namespace may be empty: o/core/nodes//n1
 *   t/<table>/<id>                            internal rows (join tokens, revocations, ...)
 * Listing one namespace, all namespaces or all resources is a single range scan. Parts never
 * contain '/' (names are validated earlier), so prefixes are unambiguous.
 *
 * Ownership: writes to the caller's buffer; parsed parts borrow from the key.
 * Thread: any.
 * Errors: TT_EBADREQUEST for a part with '/' or NUL, or a key over TT_OBJECT_KEY_SIZE_MAX. */
#ifndef MODEL_OBJECT_KEYS_H
#define MODEL_OBJECT_KEYS_H

#include "base/buf.h"

/* Bytes; the same limit as the store's TT_KEY_SIZE_MAX. */
enum { TT_OBJECT_KEY_SIZE_MAX = 1024 };

/* The parts of an object's key. */
struct tt_object_ref {
    struct tt_str group;    /* "" for the core group */
    struct tt_str resource; /* plural, lower case: "pods" */
    struct tt_str ns;       /* "" for cluster-scoped objects */
    struct tt_str name;     /* "" in a prefix */
};

/* Appends the store key of one object, o/<group>/<resource>/<namespace>/<name>, to `buf`.
 * ref->resource must not be empty. Returns TT_EBADREQUEST for an empty name, a part with '/' or
 * NUL, or an oversized key; `buf` may then hold part of the key. */
int tt_key_object(struct tt_buf *buf, const struct tt_object_ref *ref,
                  struct tt_err *err) TT_MUST_USE;
/* Appends the key prefix of a list: of the namespace ref->ns, or of the whole resource if that is
 * empty. tt_key_prefix_end (store/version.h) gives the end of the range. */
int tt_key_list_prefix(struct tt_buf *buf, const struct tt_object_ref *ref,
                       struct tt_err *err) TT_MUST_USE;
/* Appends the store key of an internal (non-API) record, t/<table>/<id>, to `buf`. An empty id
 * gives the table's key prefix. `table` must not be empty. Returns TT_EBADREQUEST for a part with
 * '/' or NUL, or an oversized key. */
int tt_key_row(struct tt_buf *buf, struct tt_str table, struct tt_str id,
               struct tt_err *err) TT_MUST_USE;
/* Splits an object's store key into its group, resource, namespace and name, which borrow from the
 * key. Returns false if it is not an object key. */
bool tt_key_parse(struct tt_str key, struct tt_object_ref *ret_ref);

#endif
