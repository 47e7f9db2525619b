/* Collects the bindings of one scheduling decision, and links those that share a Delivery.
 *
 * Ownership: the bindings are allocated in the input's arenas and outlive the binder.
 * Thread: any.
 * Errors: TT_ETOOLARGE, reported through the binder's `err`. */
#ifndef RECONCILER_SITES_BINDER_H
#define RECONCILER_SITES_BINDER_H

#include "base/map.h"
#include "reconciler/sites/placement_decide.h"

struct binder {
    const struct placement_input *in;   /* borrowed */
    struct placement_bindings bindings; /* the result so far */
    struct tt_map *latest;              /* owned; the last binding of each site and object */
    struct tt_buf key;                  /* owned */
    struct tt_err *err;                 /* may be NULL */
};
/* Initializes an empty binder. Returns false, with nothing to release, if the arena is full. */
bool binder_init(struct binder *binder, const struct placement_input *input,
                 struct tt_err *err) TT_MUST_USE;
void binder_fini(struct binder *binder);
/* Returns the last binding of an object at a site, or NULL. `type` is a tt_placed_type. */
struct placement_binding *binder_find(struct binder *binder, struct tt_str site, const char *type,
                                      struct tt_str name);
/* Returns the kind of the binding's manifest, or NULL if it has no manifest. */
const struct tt_kind *binder_kind(const struct tt_kinds *kinds,
                                  const struct placement_binding *binding);
/* Appends a copy of the binding. If the object is already bound to the site, sets the copy's
 * `primary` and, if it has no `object`, takes `object` and `local` from that binding. The copy's
 * `local` has both names of a renamed field. Returns TT_ETOOLARGE beyond PLACEMENT_BINDINGS_MAX. */
int binder_add(struct binder *binder, const struct placement_binding *binding) TT_MUST_USE;
/* Appends the field paths in the array `fields`, which may be NULL, to binding->local, the fields
 * that the site controls. Modifies neither array, but binding->local may then borrow `fields`. */
int binder_add_local(struct binder *binder, struct placement_binding *binding,
                     yyjson_val *fields) TT_MUST_USE;
/* Converts `r`, the result of a placement_input callback, to an error in binder->err. Returns TT_OK
 * and TT_EUNAVAILABLE (decryption failed) unchanged, and TT_ETOOLARGE for any other code. */
int binder_input_error(const struct binder *binder, int r);
/* Returns the number of JSON values in `value`, including keys, or 0 for NULL. */
size_t binder_count_values(yyjson_val *value);

#endif
