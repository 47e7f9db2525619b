/* Deletion protection: rejects a deletion that would remove the object of a Stack resource with
 * `protect: true`, directly or through the Namespace, CustomResourceDefinition or Stack that
 * contains it. The Stacks' inventories (model/stack/inventory.h) record which objects those are.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_ECONFLICT names the protected object and its Stack. */
#ifndef API_ADMISSION_PROTECTION_H
#define API_ADMISSION_PROTECTION_H

#include "api/admission/object.h"

struct tt_map;

/* An object that is about to be deleted. */
struct tt_protection_target {
    struct tt_object_ref ref;
    struct tt_str
        stack; /* "<namespace>/<name>" of the Stack that manages it; "" skips that check */
    /* For a Stack, also checks the objects that it manages. False if the caller has checked its
     * spec, which is newer than its inventory, or if the Stack retains them. */
    bool checks_inventory;
    /* Borrowed; may be NULL. Shared by the checks of one store version, which then scan the
     * inventory of `stack` only once, and skip the nested Stacks that an earlier check has passed.
     * Pass an empty map without a free function at first. */
    struct tt_map *cache;
    uint64_t *scanned_size; /* borrowed; counts the bytes of scanned rows; may be NULL */
};
/* Returns TT_ECONFLICT if deleting the target would delete a protected object, or if its Stacks are
 * nested too deeply to check. */
int tt_protection_check(struct tt_version *version, const struct tt_protection_target *target,
                        struct tt_err *err) TT_MUST_USE;
/* Checks a client's deletion of `object`. Returns TT_EFORBIDDEN if it would delete a protected
 * object or, for a Namespace, if the Stacks in it would delete objects elsewhere that
 * admission->subject, if any, may not delete. For a Stack, does not check the objects that it
 * manages; the Stack plugin does. `orphans` is true if the request specifies Orphan. A Stack in a
 * namespace with tenants cannot protect an object from an administrator who contains the tenant. */
int tt_admit_cascade(struct tt_admission *admission, const struct tt_object *object, bool orphans,
                     struct tt_err *err) TT_MUST_USE;
/* Returns TT_EFORBIDDEN unless the writer (admission->subject or admission->deputy) may delete
 * every object that the inventories of the Stack and its nested Stacks list without retaining it.
 * The spec may no longer list them. Skips the inventory of a nested Stack that is stored with
 * deletionPolicy: Retain, but ignores that policy on the named Stack.
 *
 * If `releases` is not NULL, an object outside its Stack's namespace does not fail the check
 * because of its spec or its own inventory. The function appends a record for it instead, which the
 * caller must store with tt_retention_record_releases when it deletes the Stack. */
int tt_authorize_inventory(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                           struct tt_buf *releases, struct tt_err *err) TT_MUST_USE;
/* Authorizes like tt_authorize_inventory, but returns TT_OK if the Stack `ref` is stored with
 * deletionPolicy: Retain. Calls for one writer and store version share `releases` and `cache`, at
 * first an empty map without a free function, and skip the Stacks that an earlier call has
 * authorized. */
int tt_authorize_nested(struct tt_admission *admission, const struct tt_object_ref *ref,
                        struct tt_map *cache, struct tt_buf *releases,
                        struct tt_err *err) TT_MUST_USE;

#endif
