/* The inventory of a Stack: one row per resource, at
 * t/stack-resources/<namespace>.<stack>.<resource>.
 *
 * A row commits with its object and outlives the resource's entry in the spec, so the Stack knows
 * what to prune, and in which order, after any edit. The object carries an annotation (the mark)
 * that names its Stack. The Stack owns the object if both the row and the mark exist.
 *
 * Ownership: an inventory is allocated in the arena.
 * Thread: the arena's.
 * Errors: TT_ETOOLARGE; TT_ECORRUPT for an unreadable row. */
#ifndef MODEL_STACK_INVENTORY_H
#define MODEL_STACK_INVENTORY_H

#include "model/patch/three_way.h"
#include "model/stack/graph.h"
#include "store/version.h"

#define TT_STACK_TABLE "stack-resources"
/* Keeps a deleted Stack until it has deleted or released its objects. */
#define TT_STACK_FINALIZER "infra.tutti.dev/resources"
/* Annotates a nested Stack whose parent is rolling back, so that removals are not treated as
 * requested deletions. */
#define TT_STACK_ROLLBACK "infra.tutti.dev/rolling-back"

/* How the object came to be in its current state. */
enum tt_inventory_flag {
    TT_INVENTORY_ADOPTED = 1,  /* it existed before the Stack managed it */
    TT_INVENTORY_REPLACED = 2, /* the Stack deleted it or is about to create it */
    TT_INVENTORY_CREATED = 4,  /* just created; not stored, as it is the default */
    TT_INVENTORY_UPDATED = 8,  /* just updated; not stored, but rewrites the row (rollback.h) */
    TT_INVENTORY_KEPT = 16,    /* a rollback did not delete or replace it, to keep its data */
    TT_INVENTORY_APPLIED = 32, /* just updated; not stored, but renews the digest (drift.h) */
};
struct tt_inventory_entry {
    struct tt_str name;         /* of the resource */
    struct tt_str id;           /* the row's ID */
    struct tt_str kind;         /* the object's kind */
    struct tt_object_ref ref;   /* identifies the object */
    struct tt_str base_name;    /* its name in the spec, without a successor suffix */
    yyjson_val *needs;          /* names of its dependencies; may be NULL */
    yyjson_val *used;           /* removed dependencies, until it is ready; may be NULL */
    bool is_retained;           /* the object is kept when the resource is removed */
    unsigned flags;             /* enum tt_inventory_flag bits */
    bool is_protected;          /* only an explicit change may delete the object */
    struct tt_str applied;      /* digest of the applied manifest in hex (drift.h), or "" */
    struct tt_str uid;          /* of a Server that the Stack has created or adopted, or "" */
    uint64_t revision;          /* of the last write that did more than renew `applied` */
    int64_t replicas;           /* autoscaled count of the object being replaced, or 0 */
    const struct tt_item *item; /* the row; borrowed from the version */
};
struct tt_inventory {
    struct tt_inventory_entry *items; /* sorted by name */
    size_t count;
};
struct tt_stack_id {
    struct tt_str ns, name;
};
/* Reads all inventory entries of the Stack, its records of managed objects, into the arena. The
 * entries borrow from `version`. Returns TT_ECORRUPT for an unreadable row. */
int tt_inventory_read(struct tt_version *version, struct tt_arena *arena,
                      const struct tt_stack_id *stack, struct tt_inventory *ret_inventory,
                      struct tt_err *err) TT_MUST_USE;
/* Finds the entries of one Stack in one store version by their object. */
struct tt_inventory_index {
    struct tt_stack_id stack;
    struct tt_arena *arena;          /* borrowed; holds the slots */
    struct tt_inventory_slot *slots; /* NULL: not built yet */
    size_t count;
    uint64_t *scanned_size; /* borrowed; counts the bytes of the scanned rows */
};
/* Reads the Stack's entries for the object `ref` into the arena, in name order. Only the first call
 * with `index` reads all rows. */
int tt_inventory_find(struct tt_version *version, struct tt_arena *arena,
                      struct tt_inventory_index *index, const struct tt_object_ref *ref,
                      struct tt_inventory *ret_inventory, struct tt_err *err) TT_MUST_USE;
/* The resources that a Stack's spec lists. */
struct tt_listed {
    const struct tt_graph *graph; /* borrowed */
    uint64_t settled_at;          /* revision at which all rows were current; 0: unknown */
    const bool *is_edited;        /* since settled_at, by resource index; borrowed */
};
/* Reads the Stack's inventory entries (its records of managed objects) whose objects are no longer
 * in the spec `listed`, or all entries if `listed` is NULL. The entries are in the arena and borrow
 * from `version`. */
int tt_inventory_unlisted(struct tt_version *version, struct tt_arena *arena,
                          const struct tt_stack_id *stack, const struct tt_listed *listed,
                          struct tt_inventory *ret_inventory, struct tt_err *err) TT_MUST_USE;
/* Reads the entries of the former objects of the resource `name`, which are named "NAME@OBJECT",
 * without scanning other rows. */
int tt_inventory_formers(struct tt_version *version, struct tt_arena *arena,
                         const struct tt_stack_id *stack, struct tt_str name,
                         struct tt_inventory *ret_inventory, struct tt_err *err) TT_MUST_USE;
/* Appends the store key prefix of the Stack's inventory entries. An entry's key is the prefix plus
 * the resource name. */
void tt_inventory_prefix(const struct tt_stack_id *stack, struct tt_buf *prefix);
/* Reads the inventory entry that records which object the Stack's resource `name` manages.
 * ret_entry->item is NULL if there is none. */
int tt_inventory_get(const struct tt_version *version, struct tt_arena *arena,
                     const struct tt_stack_id *stack, struct tt_str name,
                     struct tt_inventory_entry *ret_entry, struct tt_err *err) TT_MUST_USE;
/* Points the graph's CreateFirst, protected and Terraform resources at the objects recorded in the
 * Stack's inventory, which may be replacements such as "web-2" (tt_graph_bind), and rebuilds the
 * graph's index. The arena must outlive the graph. Returns TT_EINVALID if two resources are then
 * the same object. */
int tt_inventory_bind(const struct tt_version *version, struct tt_arena *arena,
                      const struct tt_stack_id *stack, struct tt_graph *graph,
                      struct tt_err *err) TT_MUST_USE;
/* Serializes the inventory entry that records a Stack resource's object: appends its ID in
 * TT_STACK_TABLE to `id` and its JSON to `json`. The caller writes the row to the store. `flags`
 * holds enum tt_inventory_flag bits. */
void tt_inventory_write(const struct tt_stack_id *stack, const struct tt_graph *graph,
                        const struct tt_stack_resource *resource, unsigned flags, struct tt_buf *id,
                        struct tt_buf *json);
/* Returns the owning Stack from the object's annotation, as "<namespace>/<name>", or "". */
struct tt_str tt_stack_mark(yyjson_val *object);
/* Sets the annotation that names the owning Stack of `manifest` to `mark` ("<namespace>/<name>"),
 * unless `mark` is empty or the manifest sets the annotation itself. Returns false only if the
 * document is full. */
bool tt_keep_stack_mark(yyjson_mut_doc *doc, yyjson_mut_val *manifest, struct tt_str mark);
/* Reports whether a nested Stack has the TT_STACK_ROLLBACK annotation, which means that its parent
 * is rolling back. */
bool tt_stack_is_rolling_back(yyjson_val *stack);
/* Reports whether the object's annotation names `stack` as its owning Stack. */
bool tt_is_marked_by(yyjson_val *object, const struct tt_stack_id *stack);

#endif
