/* Copies that need no look: a site has a ConfigMap, a Secret or a Service as it is here, or was
 * told to, and neither that object nor its Delivery has changed since a plan found it so. Most of
 * thousands are like that, and each plan is about all.
 *
 * Ownership: copies keys. Thread: the engine's. Errors: none; what there is no room for is looked
 * at each time. */
#ifndef RECONCILER_SITES_SETTLED_H
#define RECONCILER_SITES_SETTLED_H

#include "model/object/keys.h"
#include "store/version.h"

enum settled_state {
    SETTLED_NOT,  /* look */
    SETTLED_TOLD, /* its Delivery says what is here; the site has not answered that yet */
    SETTLED_DONE, /* the site has it */
};
struct settled;
struct settled *settled_new(void);
void settled_free(struct settled *settled);
/* delivery: its key in the store, as below; found in this version. */
void settled_note(struct settled *settled, struct tt_str delivery, enum settled_state state,
                  const struct tt_version *version);
void settled_forget(struct settled *settled, struct tt_str delivery); /* it is gone */
enum settled_state settled_state(const struct settled *settled, struct tt_str delivery,
                                 const struct tt_object_ref *source,
                                 const struct tt_version *version);
/* The wish of a namespace at which a plan ended that was longer than a transaction; 0: the first.
 */
size_t settled_turn(const struct settled *settled, struct tt_str ns);
void settled_keep_turn(struct settled *settled, struct tt_str ns, size_t turn);

#endif
