/* Computes the change for one resource of a Stack by comparing its interpolated desired object with
 * the stored one. The controller applies the change, and plans report it.
 *
 * Objects are merged as by `tuttictl apply` (model/patch/three_way.h): desired fields win, fields
 * dropped since the last apply are removed, and all others are kept. An object that is invalid as
 * an update but valid as a new object is replaced.
 *
 * Ownership: everything is allocated in the world's arena or borrowed from its version.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE, TT_ECORRUPT, and TT_EUNAVAILABLE if an object cannot be decrypted. An
 * invalid object yields TT_STACK_REJECTED instead. */
#ifndef MODEL_STACK_CHANGE_H
#define MODEL_STACK_CHANGE_H

#include "model/stack/interpolate.h"
#include "model/stack/inventory.h"
#include "model/stack/planned_state.h"

enum tt_stack_change_kind {
    TT_STACK_UNCHANGED, /* up to date */
    TT_STACK_CREATE,    /* the object does not exist */
    TT_STACK_UPDATE,    /* some fields differ */
    TT_STACK_REPLACE,   /* immutable fields differ: delete and recreate */
    TT_STACK_DELETING,  /* being deleted; recreated afterwards */
    TT_STACK_REJECTED,  /* see `why` for the cause and remedy */
};
struct tt_stack_change {
    const struct tt_stack_resource *resource; /* borrowed */
    enum tt_stack_change_kind kind;
    bool is_adoption;           /* no Stack owned the object */
    bool is_drift;              /* caused by an external change, not by the spec */
    bool is_reapplied;          /* another client has rewritten the last-applied annotation */
    bool has_other_drift;       /* besides a count whose repair would delete data */
    bool is_kept;               /* a rollback keeps the immutable fields in `why` */
    bool lacks_preview;         /* the provider has not planned it, so it may be a replacement */
    bool is_trimmed;            /* old and desired omit unchanged resources (edit.h) */
    struct tt_str kept;         /* if trimmed: the one unchanged resource kept, or "" */
    size_t unknown_count;       /* values known after apply; the change must wait */
    struct tt_str unknown;      /* the first unknown reference */
    struct tt_str manifest;     /* the last-applied annotation of the desired object */
    yyjson_mut_val *specified;  /* the manifest, if executables get its ignored fields */
    const char *why;            /* REJECTED, REPLACE: a message; in the arena */
    struct tt_str successor;    /* REPLACE: name of the object created first, or "" */
    const struct tt_item *item; /* the stored item, or NULL */
    yyjson_val *stored;         /* the parsed item, or NULL */
    struct tt_object old;       /* UPDATE, REPLACE: a copy of the stored object */
    struct tt_object desired;   /* CREATE, REPLACE: as specified; UPDATE: merged */
};
struct tt_stack_world {
    size_t *read_size;          /* borrowed; bytes that references have read; NULL: not limited */
    struct tt_version *version; /* borrowed */
    struct tt_arena *arena;     /* borrowed */
    struct tt_arena *stored_arena; /* optional longer-lived arena for `stored` */
    const struct tt_graph *graph;  /* borrowed */
    struct tt_stack_id stack;      /* borrowed; empty name: objects outside any Stack */
    bool shows_unknown_outputs;    /* tt_stack_outputs includes them, as TT_UNKNOWN */
    bool replaces;                 /* the desired object is written as by PUT, without a merge */
    bool is_rollback;              /* this Stack or a parent Stack is rolling back */
    bool is_rolled_back;           /* rollback: it has finished, so later changes revert nothing */
    uint64_t ready_revision;       /* rollback: store revision at which the spec was ready */
    uint64_t update_revision;      /* rollback: store revision at which the failed update began */
    /* The inventory of `stack`, for renamed resources; borrowed; may be NULL. */
    struct tt_inventory_index *rows;
    /* Returns an item's JSON in the arena, decrypted if necessary. Returns false if decryption
     * fails. */
    bool (*text)(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                 struct tt_str *ret_text);
    /* Converts *text, a stored custom resource, as tt_convert_stored does. If NULL, an object that
     * needs its conversion webhook is an error. */
    int (*convert)(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err);
    /* For plans: checks that the user may read the object or learn that it does not exist. NULL
     * allows everything. */
    int (*may_read)(void *ctx, const struct tt_object_ref *ref, struct tt_err *err);
    void *ctx;
    /* Applies the MutatingAdmissionPolicies as tt_mutating_predict does. NULL: there are none. */
    bool (*mutate)(const struct tt_stack_world *world, struct tt_object *object,
                   const struct tt_object *old);
    void *mutator; /* for `mutate` */
    /* For plans: the planned objects by resource index, to which references resolve. NULL means the
     * stored object. */
    yyjson_val **planned;
    /* Planned objects outside the Stack; borrowed; may be NULL. */
    struct tt_planned_state *planned_state;
};
/* Compares a Stack resource's desired object with the stored one, and stores the required change
 * (create, update, replace, ...) in *ret_change. An invalid update, a bad reference or an existing
 * object that may not be adopted is not an error: the change is TT_STACK_REJECTED, with the reason
 * in `why`. Does not validate a CREATE, or an UPDATE that has unknown values. */
int tt_stack_change_find(const struct tt_stack_world *world,
                         const struct tt_stack_resource *resource,
                         struct tt_stack_change *ret_change, struct tt_err *err) TT_MUST_USE;
/* Computes the change that a resource needs, like tt_stack_change_find but for reporting only. If
 * its object is an existing Stack, that Stack's unchanged resources are omitted ("trimmed"), so the
 * cost is proportional to the edit. A trimmed change has `old` and must not be written. */
int tt_stack_change_find_trimmed(const struct tt_stack_world *world,
                                 const struct tt_stack_resource *resource,
                                 struct tt_stack_change *ret_change,
                                 struct tt_err *err) TT_MUST_USE;
/* Reports whether a result of tt_stack_change_find_trimmed must be recomputed with
 * tt_stack_change_find: it is trimmed, and is either an UPDATE that may make the full Stack exceed
 * TT_OBJECT_SIZE_MAX, or neither UPDATE nor UNCHANGED (errors need indexes in the full list). */
bool tt_stack_change_needs_full(const struct tt_stack_change *change);
/* Refines a planned UPDATE that has values known only after apply: turns it into a REPLACE if an
 * immutable field differs or is unknown. If replacement is not allowed, a differing field makes it
 * REJECTED, and an unknown one leaves it an UPDATE with a warning in `why`. Leaves other changes as
 * they are. */
int tt_stack_change_preview(const struct tt_stack_world *world, struct tt_stack_change *change,
                            struct tt_err *err) TT_MUST_USE;
/* Reports whether applying the change writes change->desired to the store, which is true for a
 * create, update or replace. */
bool tt_stack_change_writes(const struct tt_stack_change *change);
/* Sets change->is_drift to whether the missing object was deleted externally: `was_ready` is set,
 * and the inventory records the object and does not show that the Stack is replacing it, and the
 * object has not expired (expired.h). `change` must be a CREATE. `was_ready` means that the Stack
 * has been ready with its current spec. */
int tt_stack_change_check_deleted(const struct tt_stack_world *world, bool was_ready,
                                  struct tt_stack_change *change, struct tt_err *err) TT_MUST_USE;
/* Checks that the user may read the object `ref`. Returns the result of the callback
 * world->may_read, such as TT_EFORBIDDEN, or TT_OK if there is no callback. */
int tt_world_may_read(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                      struct tt_err *err) TT_MUST_USE;
/* Returns the store entry of the object `ref` in the store snapshot world->version, or NULL if it
 * does not exist. */
const struct tt_item *tt_world_item(const struct tt_stack_world *world,
                                    const struct tt_object_ref *ref);
/* Reads the object `ref` from the store snapshot world->version, without checking permissions.
 * *ret_item receives its store entry, and *ret_root its decrypted JSON, parsed into world->arena.
 * If it does not exist, both are NULL and the result is TT_OK. Returns TT_EUNAVAILABLE if it cannot
 * be decrypted. */
int tt_world_get(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                 const struct tt_item **ret_item, yyjson_val **ret_root,
                 struct tt_err *err) TT_MUST_USE;
/* Resolves the references in `outputs`, a Stack's spec.outputs, into the object *ret_outputs in
 * `doc`, which is NULL if `outputs` is NULL. Omits invalid outputs and, without
 * world->shows_unknown_outputs, unknown ones; neither is an error. *ret_why, in world->arena,
 * describes the last invalid one, or is NULL. */
int tt_stack_outputs(const struct tt_stack_world *world, yyjson_val *outputs, yyjson_mut_doc *doc,
                     yyjson_mut_val **ret_outputs, const char **ret_why,
                     struct tt_err *err) TT_MUST_USE;

#endif
