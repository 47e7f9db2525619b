/* The dependency graph of a Stack's resources, with a topological order.
 *
 * A resource depends on the resources that it references or lists in dependsOn. tt_graph_read
 * validates the structure (names, references, cycles), and tt_graph_check the individual objects
 * (fields, reference types). Every issue names its field, such as
 * spec.resources[2].object.data.url.
 *
 * Ownership: the graph is allocated in the arena and borrows from the spec and the kinds.
 * Thread: the arena's.
 * Errors: TT_EINVALID if there are issues, TT_ETOOLARGE if the arena is full. */
#ifndef MODEL_STACK_GRAPH_H
#define MODEL_STACK_GRAPH_H

#include "model/object/keys.h"
#include "model/object/object.h"
#include "model/stack/reference.h"

#define TT_STACK_GROUP   "infra.tutti.dev"
#define TT_STACK_PLURAL  "stacks"
#define TT_STACK_VERSION "infra.tutti.dev/v1"

enum { TT_STACK_RESOURCES_MAX = 10000 };
/* Bytes of the names of one resource's dependencies, which its inventory row lists as JSON. */
enum { TT_STACK_NEEDS_SIZE_MAX = 240 << 10 };

/* An item of a resource's forEach. */
struct tt_stack_item {
    yyjson_val *key, *value; /* each.key, a string, and each.value */
    uint32_t resource;       /* index of its instance, if is_enabled */
    bool is_enabled;         /* `when` is true or absent */
};
/* A resource of a Stack, or one instance of a resource with forEach, which is named NAME[KEY]. */
struct tt_stack_resource {
    struct tt_str name; /* unique within the Stack */
    yyjson_val *object; /* the desired object, before interpolation */
    const struct tt_kind *kind;
    struct tt_object_ref ref; /* identifies its object */
    const uint32_t *needs;    /* indexes of its dependencies, without duplicates */
    uint32_t need_count;
    bool is_protected;                /* never deleted or replaced */
    bool is_retained;                 /* its object is kept when the resource is removed */
    bool may_adopt;                   /* may adopt an existing object */
    bool creates_first;               /* a replacement is created before the deletion */
    bool has_external_refs;           /* contains ${KIND/NAME:PATH} */
    bool has_parameters;              /* contains ${parameters.NAME} */
    bool is_computed;                 /* may change with the locals or with the set of instances */
    bool is_autoscaled;               /* a HorizontalPodAutoscaler of the Stack targets it */
    uint32_t position;                /* index in spec.resources */
    yyjson_val *entry;                /* the item of spec.resources */
    const struct tt_stack_item *each; /* NULL without forEach */
    struct tt_str base_name;          /* see tt_stack_resource_base_name */
};
struct tt_graph {
    struct tt_stack_resource *resources; /* in spec order */
    uint32_t resource_count;
    const uint32_t *order;               /* resource indexes, dependencies first */
    yyjson_val *spec;                    /* borrowed */
    yyjson_val *parameters;              /* an object or NULL */
    struct tt_stack_local *locals;       /* sorted by name (expand.h) */
    struct tt_stack_template *templates; /* sorted by name (expand.h) */
    size_t static_size; /* bytes of the values evaluated for it and for the enclosing Stacks */
    uint32_t local_count, template_count;
    uint32_t *slots;              /* hash of the name → index + 1 */
    uint32_t *object_slots;       /* hash of the object reference → index + 1 */
    uint32_t slot_mask;           /* size of both tables minus 1 */
    struct tt_arena *arena;       /* borrowed */
    const struct tt_kinds *kinds; /* borrowed */
    struct tt_str ns;             /* the Stack's namespace; borrowed */
};
struct tt_graph_source {
    struct tt_arena *arena;       /* borrowed; receives the graph */
    const struct tt_kinds *kinds; /* borrowed */
    struct tt_str ns;             /* the Stack's namespace, the default for objects */
    yyjson_val *spec;
    bool is_refs_only;     /* skips dependencies, order and reference checks */
    yyjson_val *resources; /* overrides spec.resources; may be NULL */
    size_t *work;          /* borrowed; a cost counter shared with other graphs; may be NULL */
    size_t static_size;    /* initial value for the graph; set by tt_nested_source */
};
/* Builds the dependency graph of source->spec in source->arena. Adds an issue for each invalid or
 * duplicate name, unsupported kind or bad reference, and returns TT_EINVALID if there are any.
 * Reports a cycle only if there is no other issue. Exceeding a limit on resources, parameters,
 * outputs, dependencies or cost may be TT_EINVALID without an issue. Does not validate the objects'
 * fields; tt_graph_check does. Leaves *ret_graph unchanged if the result is TT_ETOOLARGE. */
int tt_graph_read(const struct tt_graph_source *source, struct tt_issues *issues,
                  struct tt_graph *ret_graph, struct tt_err *err) TT_MUST_USE;
/* Validates the objects and outputs of a Stack, adds each error to `issues`, and returns
 * TT_EINVALID if there are any. `is_edited`, by resource index, is false for objects that were
 * already validated in their current form; those are skipped unless their inputs may have changed.
 * NULL validates all. An object with values that are known only after apply is only
 * type-checked. Sets *ret_work, unless it is NULL, to the cost in bytes, even on failure. */
int tt_graph_check(const struct tt_graph *graph, yyjson_val *outputs, const bool *is_edited,
                   struct tt_issues *issues, size_t *ret_work, struct tt_err *err) TT_MUST_USE;
/* Returns the resource of this name, or NULL. */
const struct tt_stack_resource *tt_graph_find(const struct tt_graph *graph, struct tt_str name);
/* Returns the resource that manages this object, or NULL. After tt_graph_bind, requires a call to
 * tt_graph_index. */
const struct tt_stack_resource *tt_graph_find_object(const struct tt_graph *graph,
                                                     const struct tt_object_ref *ref);
bool tt_is_same_object(const struct tt_object_ref *a, const struct tt_object_ref *b);
/* Returns the name of the resource's object as given by the Stack's spec: its metadata.name, or
 * else the resource's name, followed by "-KEY" for an instance. It lacks the suffix ("-2") that a
 * create-before-delete replacement adds. */
struct tt_str tt_stack_resource_base_name(const struct tt_stack_resource *resource);
/* Returns the next name after resource->ref.name in the sequence web, web-2, web-3, ... that no
 * resource of the graph uses, for a replacement that is created first. Does not check the store.
 * The name is in the arena, or "" if that is full. */
struct tt_str tt_graph_successor(const struct tt_graph *graph,
                                 const struct tt_stack_resource *resource, struct tt_arena *arena);
/* Points the resource at the existing object `ref`, which may be a replacement such as "web-2", if
 * the spec still gives that object's kind, namespace and base name `first` ("web"); otherwise
 * points it at the object named in the spec. Borrows ref->name. Call tt_graph_index after binding
 * all resources. */
void tt_graph_bind(struct tt_stack_resource *resource, const struct tt_object_ref *ref,
                   struct tt_str first);
/* Rebuilds the graph's lookup index after tt_graph_bind calls. Returns TT_EINVALID if two resources
 * are the same object. */
int tt_graph_index(struct tt_graph *graph, struct tt_err *err) TT_MUST_USE;
/* Returns the API kind whose name or plural equals `word`, ignoring case ("secret", "secrets",
 * "Secret"). Returns NULL if no kind or more than one matches. The API versions of one kind count
 * as one match. */
const struct tt_kind *tt_graph_kind(const struct tt_graph *graph, struct tt_str word);
bool tt_kind_is_stack(const struct tt_kind *kind);
/* Reports whether `kind` is the core Secret kind. */
bool tt_kind_holds_secrets(const struct tt_kind *kind);
/* Converts validation issues to an error: returns TT_EINVALID with the first issues (about 1000
 * bytes) and the number of further ones in `err`, or TT_OK if there are none. */
int tt_issues_fail(const struct tt_issues *issues, struct tt_err *err);

/* The callback of tt_references_each, which visits the references that this Stack interpolates. In
 * a nested Stack, those are only in its parameters and metadata. */
struct tt_reference_visit {
    /* `path` is the field that contains the reference. A non-zero result stops the visit and is
     * returned. */
    int (*each)(void *ctx, struct tt_str reference, const struct tt_field_path *path);
    void *ctx;
};
/* Calls visit->each with each reference (see tt_expression_each) in the string values
 * of `object`, which is at `path`. Skips the escape "$${". Does not validate references: a repeated
 * or malformed one is visited too, and an unterminated "${" is visited with the rest of its string.
 * If `kind` is Stack, visits only metadata and spec.parameters. `kind` and `path` may be NULL.
 * Stops at the first non-zero result and returns it; otherwise returns 0. */
int tt_references_each(const struct tt_kind *kind, yyjson_val *object,
                       const struct tt_field_path *path, const struct tt_reference_visit *visit);

#endif
