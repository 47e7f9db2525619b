/* Reads the input of one namespace's pass: all Sites, its Placements, and the workloads that they
 * may select.
 *
 * Ownership: lists are allocated in the given arena, views in the pass's.
 * Thread: the reconciling thread.
 * Errors: TT_ETOOLARGE; TT_EUNAVAILABLE if an object cannot be decrypted, because skipping it would
 * withdraw it from the sites. */
#ifndef RECONCILER_SITES_PLACEMENT_READ_H
#define RECONCILER_SITES_PLACEMENT_READ_H

#include "reconciler/engine/pass.h"

enum { PLACEMENT_ROWS_MAX = 4096, PLACEMENT_COMPANIONS_MAX = 4 * PLACEMENT_ROWS_MAX };

/* A list of objects, excluding those being deleted. */
struct placement_objects {
    yyjson_val **items;    /* has `capacity` elements */
    struct tt_view *views; /* parallel to items */
    size_t count, capacity;
};
struct placement_rows {
    struct placement_objects sites;      /* by name; only those whose namespace exists */
    struct placement_objects placements; /* by name */
    struct placement_objects workloads;  /* by kind, then by name */
    struct placement_objects functions;  /* by name; only for StateMachines and Stacks */
    struct placement_objects companions; /* as in placement_companions, then by name */
};
/* Reads all Sites, and the Placements, workloads, companions and Functions of the namespace `ns`,
 * into arrays in the arena `lists`. Skips objects that are being deleted and Sites without their
 * namespace, and reads only the kinds that the Placements need. Returns TT_ETOOLARGE if a list
 * exceeds its limit. */
int placement_read(struct tt_pass *pass, struct tt_str ns, struct tt_arena *lists,
                   struct placement_rows *ret_rows, struct tt_err *err) TT_MUST_USE;
/* Reads only the Sites, as placement_read does. */
int placement_read_sites(struct tt_pass *pass, struct tt_arena *lists,
                         struct placement_objects *ret_sites, struct tt_err *err) TT_MUST_USE;
/* Reads only the Sites and Placements, as placement_read does. */
int placement_read_placements(struct tt_pass *pass, struct tt_str ns, struct tt_arena *lists,
                              struct placement_rows *ret_rows, struct tt_err *err) TT_MUST_USE;
/* Records in the audit log that the Placement's author (status.author.username) has read the Secret
 * `name` in its namespace. Does nothing unless `resource` is "secrets". */
void placement_audit_copy(struct tt_pass *pass, const struct tt_view *placement,
                          const char *resource, struct tt_str name);
/* Reports whether two manifests serialize to the same JSON text, so the order of members matters.
 * Returns false if either is NULL or too large. */
bool placement_is_same_text(yyjson_val *stored, yyjson_mut_val *desired);

#endif
