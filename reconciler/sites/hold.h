/* Holds a mass change at a site, or an indirect deletion of data (indirect.h), until a user
 * confirms it.
 *
 * The count covers the workloads of one namespace at one site that would be deleted, stopped or
 * have their pods replaced. The user confirms a checksum of the site's whole desired state for the
 * namespace, so a change that commits in several passes stays confirmed, and a different change
 * does not. The confirmation is removed when the change is complete, because a later change can
 * have the same desired state, such as an empty one.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_SITES_HOLD_H
#define RECONCILER_SITES_HOLD_H

#include <stdbool.h>

#include "reconciler/sites/placement_decide.h"

/* Prefix of the Site annotation, completed by a namespace, that holds the confirmed checksum. */
#define HOLD_CONFIRM "confirm.site.tutti.dev/"

struct tt_item;

struct hold {
    struct tt_str site;             /* the site's name; borrowed */
    uint32_t total;                 /* the namespace's workloads at the site */
    uint32_t disrupted;             /* those to be deleted, stopped or replaced */
    struct tt_digest checksum;      /* of the desired state; computed only if needed */
    char code[TT_DIGEST_TEXT_SIZE]; /* the checksum as text */
    bool is_held;                   /* nothing is changed in this pass */
    bool is_withdrawal_held;        /* indirect deletions wait */
    const char *indirect;           /* a Delivery whose change needs confirmation, or NULL */
    bool reaches_outside;           /* `indirect` may delete objects of other namespaces */
    const struct tt_item *source;   /* the hub object of a withdrawn `indirect`, or NULL */
    bool has_bindings;              /* a Placement still gives the site an object */
    bool keeps_dependencies;        /* the update of a workload may wait for its wave */
};
/* Reports whether the Delivery has a Stack that may use the site agent's permissions outside the
 * namespace `ns`, such as for a cluster-scoped resource. */
bool hold_reaches_outside(const struct tt_kinds *kinds, struct tt_str ns, yyjson_val *delivery);
/* Reports whether a site keeps the objects of the Delivery's Stack when it is withdrawn. The
 * Stack's spec.deletionPolicy counts only after the site has applied it. */
bool hold_is_retained(yyjson_val *delivery);
/* Reports whether a change is large enough to need a user's confirmation: it deletes, stops or
 * replaces more than 10 of the namespace's workloads at the site, and more than a quarter of
 * them. */
bool hold_is_mass(const struct hold *hold);
/* Adds a binding's type, name and manifest, if it has one, to hold->checksum. The checksum is
 * public, so it excludes the content of encrypted kinds, such as Secrets and Stacks. In its place,
 * it has a Stack's resource names and the generations of the Stack and of `placement`, the
 * binding's Placement. Returns false if the object is too large. */
bool hold_add_object(struct hold *hold, const struct placement_binding *binding,
                     yyjson_val *placement);
/* Writes the text that changes with a stored object's spec, but does not reveal it. */
void hold_write_generation(struct tt_buf *text, yyjson_val *object);
/* Formats hold->checksum in hold->code. Unless the code equals `confirmed`, the code that the user
 * confirmed, sets hold->is_withdrawal_held and, for a mass change, hold->is_held. Call it only for
 * a change that needs confirmation. */
void hold_evaluate(struct hold *hold, struct tt_str confirmed);

#endif
