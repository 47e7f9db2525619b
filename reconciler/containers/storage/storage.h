/* The storage that a PersistentVolumeClaim requests or a PersistentVolume offers.
 *
 * Ownership: strings are borrowed from the stored object.
 * Thread: any.
 * Errors: written for the claim's Events. */
#ifndef RECONCILER_CONTAINERS_STORAGE_STORAGE_H
#define RECONCILER_CONTAINERS_STORAGE_STORAGE_H

#include "model/schema/quantity.h"
#include "reconciler/engine/pass.h"

struct storage {         /* a claim's request or a volume's capacity */
    struct tt_str class; /* "": none */
    struct tt_str node;  /* "": any */
    tt_i128 size;        /* in nanobytes */
    unsigned modes;      /* one bit for each access mode */
    bool is_block;       /* volumeMode Block */
};

/* Reads all members but `node` from a claim or volume. `size` is a path below its spec. */
struct storage storage_read(const struct tt_view *view, const char *size);
/* Reports whether a volume with `capacity` satisfies `request`. */
bool storage_fits(const struct storage *request, const struct storage *capacity);
struct claim;
/* Builds a volume's claimRef. Returns NULL if the document is full. */
yyjson_mut_val *storage_claim_ref(yyjson_mut_doc *doc, const struct claim *claim);
/* Builds the nodeAffinity of a volume on `node`. Returns NULL if the document is full. */
yyjson_mut_val *storage_node_affinity(yyjson_mut_doc *doc, struct tt_str node);
/* Checks the claim's selected node, which its author can set. Returns TT_EINVALID if the node does
 * not exist, or if the pods of a namespace with tenants may not run on it. */
int storage_check_node(struct tt_pass *pass, const struct claim *claim,
                       struct tt_err *err) TT_MUST_USE;
/* Returns the volume's TT_VOLUME_PREVIOUS_NAMESPACE, or "". */
struct tt_str storage_previous_namespace(const struct tt_view *volume);
/* Marks the volume of a deleted claim as unused. A pod that is created after the claim's removal
 * could otherwise keep the volume, which no quota counts (ADR 0858). */
int storage_mark_unused(struct tt_pass *pass, const struct tt_item *volume,
                        const struct claim *claim, struct tt_err *err) TT_MUST_USE;
/* Sets the phase of a bound claim whose volume is gone to Lost, and records an Event. */
int storage_mark_lost(struct tt_pass *pass, const struct claim *claim,
                      struct tt_err *err) TT_MUST_USE;

#endif
