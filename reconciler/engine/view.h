/* The read-only form in which passes and observers see a stored object.
 *
 * Ownership: a view borrows from a version and an arena; results borrow from the view.
 * Thread: the arena's.
 * Errors: none; a missing field yields an empty string or the fallback. */
#ifndef RECONCILER_ENGINE_VIEW_H
#define RECONCILER_ENGINE_VIEW_H

#include "lib/json/json.h"
#include "model/object/keys.h"
#include "store/version.h"

/* A read-only view of a stored object. */
struct tt_view {
    const struct tt_item *item;   /* borrowed from the version; NULL: not found */
    yyjson_val *root;             /* NULL if the object cannot be decrypted */
    const struct tt_arena *arena; /* holds `root`; NULL: unknown */
    struct tt_object_ref ref;     /* parts of item->key */
};

struct tt_str tt_view_str(const struct tt_view *view, const char *dotted);
int64_t tt_view_i64(const struct tt_view *view, const char *dotted, int64_t fallback);
/* Reports whether two objects have equal values at the dotted field path, or both lack it. */
bool tt_view_has_same(const struct tt_view *a, const struct tt_view *b, const char *dotted);
bool tt_view_is_deleting(const struct tt_view *view);
bool tt_view_has_finalizer(const struct tt_view *view, const char *finalizer);
struct tt_str tt_view_uid(const struct tt_view *view);
/* Stores the kind, name and uid of the object's owner reference with `controller: true`. Returns
 * false if there is none. */
bool tt_view_controller(const struct tt_view *view, struct tt_str *ret_kind,
                        struct tt_str *ret_name, struct tt_str *ret_uid);

#endif
