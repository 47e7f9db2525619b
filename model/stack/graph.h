/* The graph of a Stack: its resources, what each needs, and an order in which needs come first.
 *
 * A resource needs what it refers to and what its dependsOn names. Reading finds what is wrong with
 * the whole (names, references, cycles), tt_graph_check what is wrong with single objects (fields,
 * types of what they refer to). Every issue names its field: spec.resources[2].object.data.url.
 * Ownership: the graph lives in the arena and borrows from spec and kinds. Thread: that of the
 * arena. Errors: TT_EINVALID when there are issues, TT_ETOOLARGE when the arena is full. */
#ifndef MODEL_STACK_GRAPH_H
#define MODEL_STACK_GRAPH_H

#include "model/object/keys.h"
#include "model/object/object.h"
#include "model/stack/reference.h"

#define TT_STACK_GROUP   "infra.tutti.dev"
#define TT_STACK_PLURAL  "stacks"
#define TT_STACK_VERSION "infra.tutti.dev/v1"

enum { TT_STACK_PARTS_MAX = 10000 };

/* A resource of a stack. */
struct tt_part {
    struct tt_str name;         /* within the stack */
    yyjson_val *object;         /* what is wanted, with references */
    const struct tt_kind *kind; /* of object */
    struct tt_object_ref ref;   /* where it lies */
    const uint32_t *needs;      /* indexes of parts, each once */
    uint32_t need_count;        /* of needs */
    bool is_protected;          /* is neither deleted nor replaced */
    bool is_retained;           /* stays when it leaves the stack */
    bool may_adopt;             /* takes over an object that is there already */
    bool is_made_first;         /* where it is replaced, the new object comes before the old goes */
    bool refers_beside;         /* to objects beside the stack: ${KIND/NAME:PATH} */
    bool has_parameters;        /* in its object: ${parameters.NAME} */
};
struct tt_graph {
    struct tt_part *parts;        /* as listed */
    uint32_t part_count;          /* of parts and order */
    const uint32_t *order;        /* indexes of parts: those that others need come first */
    yyjson_val *parameters;       /* an object or NULL */
    uint32_t *slots;              /* hash of the name → index + 1 */
    uint32_t *object_slots;       /* hash of the object's place → index + 1 */
    uint32_t slot_mask;           /* of both: a power of two less one */
    struct tt_arena *arena;       /* borrowed */
    const struct tt_kinds *kinds; /* borrowed */
    struct tt_str ns;             /* of the stack; borrowed */
};
struct tt_graph_source {
    struct tt_arena *arena;       /* borrowed; where the graph will lie */
    const struct tt_kinds *kinds; /* borrowed */
    struct tt_str ns;             /* of the stack: where parts lie that name no other */
    yyjson_val *spec;             /* of the stack */
    bool is_places_only;          /* no needs, no order: what is referred to may be missing */
    yyjson_val *resources;        /* in place of spec.resources; NULL: those */
};
int tt_graph_read(const struct tt_graph_source *source, struct tt_issues *issues,
                  struct tt_graph *ret_graph, struct tt_err *err) TT_MUST_USE;
/* is_edited: by the index of parts, false where the object was checked before as it is now: nothing
 * else that it depends on is taken for granted. NULL: all are. */
int tt_graph_check(const struct tt_graph *graph, yyjson_val *outputs, const bool *is_edited,
                   struct tt_issues *issues, struct tt_err *err) TT_MUST_USE;
/* NULL: there is none of this name. */
const struct tt_part *tt_graph_part(const struct tt_graph *graph, struct tt_str name);
/* The resource whose object lies there; NULL: none. */
const struct tt_part *tt_graph_part_of(const struct tt_graph *graph,
                                       const struct tt_object_ref *ref);
bool tt_is_same_object(const struct tt_object_ref *a, const struct tt_object_ref *b);
/* Its object's name as the stack says it. */
struct tt_str tt_part_first_name(const struct tt_part *part);
/* Replacements that are made first have a name of their own: web, web-2, web-3 … The next one after
 * part->ref, in the arena; "": no room. */
struct tt_str tt_graph_successor(const struct tt_graph *graph, const struct tt_part *part,
                                 struct tt_arena *arena);
/* The resource lies at ref if the stack called it `first` then and does so now, else where the
 * stack says. Once all are placed, their index is made anew: TT_EINVALID when two are the same
 * object. */
void tt_graph_place(struct tt_part *part, const struct tt_object_ref *ref, struct tt_str first);
int tt_graph_index(struct tt_graph *graph, struct tt_err *err) TT_MUST_USE;
/* The kind that "secret", "secrets" or "Secret" names; NULL: none, or more than one. */
const struct tt_kind *tt_graph_kind(const struct tt_graph *graph, struct tt_str word);
bool tt_kind_is_stack(const struct tt_kind *kind);
bool tt_kind_holds_secrets(const struct tt_kind *kind); /* its objects are Secrets */
/* The first issue as the message of an error, with how many more there are. */
int tt_issues_fail(const struct tt_issues *issues, struct tt_err *err);

/* Calls each(ctx, reference, path) for the references of a value, as far as they are the stack's
 * to fill in: of a Stack in a Stack only its parameters and metadata. */
struct tt_reference_visit {
    /* path: of the text it stands in. Other results than 0 end the visit and are returned. */
    int (*each)(void *ctx, struct tt_str reference, const struct tt_field_path *path);
    void *ctx; /* passed to each */
};
int tt_references_each(const struct tt_kind *kind, yyjson_val *object,
                       const struct tt_field_path *path, const struct tt_reference_visit *visit);

#endif
