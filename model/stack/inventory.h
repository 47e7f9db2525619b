/* What a Stack has made: a row per resource, t/stack-resources/<namespace>.<stack>.<resource>.
 *
 * A row commits with the object that it is about and outlives the resource's place in the spec: so
 * the stack knows what to take down, and in which order, whatever was edited meanwhile. The object
 * carries the mark (an annotation) that names its stack; it is the stack's when both are there.
 * Ownership: an inventory lies in the arena. Thread: that of the arena. Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_INVENTORY_H
#define MODEL_STACK_INVENTORY_H

#include "model/patch/three_way.h"
#include "model/stack/graph.h"
#include "store/version.h"

#define TT_STACK_TABLE "stack-resources"
/* An annotation of an inner stack: the outer one is on its way back to an earlier spec, and this is
 * part of it. Nobody has asked for a deletion. */
#define TT_STACK_BACK "infra.tutti.dev/rolling-back"

/* What has become of the object. */
enum tt_holding_past {
    TT_HOLDING_ADOPTED = 1,  /* it was there before it was the stack's */
    TT_HOLDING_REPLACED = 2, /* the stack itself took it away, or is about to make it */
    TT_HOLDING_MADE = 4,     /* just now: not stored, as it is so wherever no other is */
};
struct tt_holding {
    struct tt_str name;         /* of the resource */
    struct tt_str id;           /* of its row */
    struct tt_str kind;         /* as its object says it */
    struct tt_object_ref ref;   /* where the object lies */
    struct tt_str first;        /* what the stack called it then: a successor has another name */
    yyjson_val *needs;          /* names of resources; may be NULL */
    bool is_retained;           /* the object stays when it leaves the stack */
    unsigned past;              /* enum tt_holding_past, together */
    bool is_protected;          /* nothing but a change that is asked for deletes the object */
    const struct tt_item *item; /* the row; borrowed from the version */
};
struct tt_inventory {
    struct tt_holding *items; /* sorted by name */
    size_t count;             /* of items */
};
struct tt_stack_id {
    struct tt_str ns, name; /* of the stack */
};
int tt_inventory_read(struct tt_version *version, struct tt_arena *arena,
                      const struct tt_stack_id *stack, struct tt_inventory *ret_inventory,
                      struct tt_err *err) TT_MUST_USE;
/* What a stack lists. */
struct tt_listed {
    const struct tt_graph *graph; /* borrowed */
    uint64_t settled_at;          /* then each resource had a row about its object; 0: not known */
    const bool *is_edited;        /* since, by the index of parts; borrowed */
};
/* Only those about objects that are not listed; NULL lists none. */
int tt_inventory_unlisted(struct tt_version *version, struct tt_arena *arena,
                          const struct tt_stack_id *stack, const struct tt_listed *listed,
                          struct tt_inventory *ret_inventory, struct tt_err *err) TT_MUST_USE;
/* Where the rows of a stack lie, each under this and the name of its resource: appended. */
void tt_inventory_prefix(const struct tt_stack_id *stack, struct tt_buf *prefix);
/* The row of one resource alone; ret_holding->item is NULL when there is none. */
int tt_holding_get(const struct tt_version *version, struct tt_arena *arena,
                   const struct tt_stack_id *stack, struct tt_str name,
                   struct tt_holding *ret_holding, struct tt_err *err) TT_MUST_USE;
/* Where the resources lie by now that are replaced by a successor, or were so and are protected:
 * the first name would take such an object's place. Names lie in the arena. */
int tt_inventory_place(const struct tt_version *version, struct tt_arena *arena,
                       const struct tt_stack_id *stack, struct tt_graph *graph,
                       struct tt_err *err) TT_MUST_USE;
/* The row of a resource as it should be: its id and text are appended. past: as of tt_holding. */
void tt_holding_write(const struct tt_stack_id *stack, const struct tt_graph *graph,
                      const struct tt_part *part, unsigned past, struct tt_buf *id,
                      struct tt_buf *json);
/* Which stack the object says it belongs to: "<namespace>/<name>", "" for none. */
struct tt_str tt_stack_mark(yyjson_val *object);
/* It has that annotation. */
bool tt_stack_is_sent_back(yyjson_val *stack);
bool tt_is_marked_by(yyjson_val *object, const struct tt_stack_id *stack);

#endif
