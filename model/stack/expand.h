/* Expands a Stack's spec before its graph is built: evaluates spec.locals, and each resource's
 * forEach, when, name and namespace. These may use only parameters, locals and `each`, so the step
 * is pure, and admission, plans and the controller obtain the same resources.
 *
 * Ownership: results are allocated in the graph's arena.
 * Thread: the arena's.
 * Errors: TT_EINVALID with issues. A failed expansion yields no graph, so it cannot prune. */
#ifndef MODEL_STACK_EXPAND_H
#define MODEL_STACK_EXPAND_H

#include "model/stack/graph.h"

struct tt_stack_local {
    struct tt_str name;
    yyjson_val *written; /* in the spec */
    yyjson_val *value;   /* NULL until it is evaluated; may contain unknown values */
    bool is_sensitive;   /* uses a sensitive parameter or local */
    bool is_started;     /* detects cycles */
};
/* An item of spec.resources that has forEach or when. */
struct tt_stack_template {
    struct tt_str name;
    yyjson_val *entry;           /* the item of spec.resources */
    struct tt_stack_item *items; /* sorted by key */
    uint32_t item_count;
    uint32_t first, count; /* its resources in the graph, which are contiguous */
    bool is_loop;          /* has forEach */
    bool is_disabled;      /* `when` is false regardless of `each` */
};
struct tt_expansion {
    struct tt_graph *graph;   /* borrowed; has its parameters, but no resources yet */
    struct tt_issues *issues; /* borrowed */
    size_t *work;             /* borrowed; as in struct tt_interpolate */
};
/* Evaluates spec.locals, and the forEach and when of each item of `list` (spec.resources), into the
 * graph's locals and templates. Stores the number of resources after expansion in *ret_count, but
 * does not create them. Stops at the first issue and returns TT_EINVALID. */
int tt_expand(const struct tt_expansion *expansion, yyjson_val *spec, yyjson_val *list,
              uint32_t *ret_count, struct tt_err *err) TT_MUST_USE;
/* Evaluates metadata.name of the resource's object into resource->base_name, and metadata.namespace
 * into *ret_ns, which is empty if the field is absent. The name defaults to the resource's name,
 * followed by "-KEY" for an instance. Returns false after adding an issue. */
bool tt_expand_identity(const struct tt_expansion *expansion, struct tt_stack_resource *resource,
                        struct tt_str *ret_ns);
/* Sets the kinds, ns and spec of *source, so that tt_graph_read can read the nested Stack
 * `resource` of `outer`. The caller sets source->arena and source->work first. The spec has the
 * parameters that `outer` passes; those computed from objects are unknown. Returns TT_EINVALID if a
 * parameter fails to evaluate, or if spec.parameters as a whole is unknown. */
int tt_nested_source(const struct tt_graph *outer, const struct tt_stack_resource *resource,
                     struct tt_graph_source *source, struct tt_err *err) TT_MUST_USE;

/* Returns NAME[KEY], or NULL if the arena is full. Slashes, backslashes, quotes and "%" in the key
 * are percent-encoded, because the name becomes part of a store key and of messages. */
const char *tt_instance_name(struct tt_arena *arena, struct tt_str name,
                             const struct tt_stack_item *each);
/* Reports whether an item of spec.resources has forEach or when. */
bool tt_is_template(yyjson_val *entry);
/* Reports whether the set of objects that an item of spec.resources stands for may change with the
 * parameters or locals: the item has forEach or when, its object's name or namespace contains "${",
 * or it is a nested Stack with "${" in spec.parameters. */
bool tt_may_vary(yyjson_val *entry);
/* Reports whether `val`, which may be NULL, contains a reference or an expression. */
bool tt_has_references(yyjson_val *val);
/* Reports whether interpolation may change `val`, which may be NULL. Unlike tt_has_references, also
 * finds the escape "$${". */
bool tt_may_interpolate(yyjson_val *val);
/* Returns the graph's template (an item of spec.resources with forEach or when) with this name, or
 * NULL if there is none. */
struct tt_stack_template *tt_template_find(const struct tt_graph *graph, struct tt_str name);
/* Returns the template's forEach item with this key, even if its `when` is false, or NULL. */
const struct tt_stack_item *tt_template_item(const struct tt_stack_template *template,
                                             struct tt_str key);
/* Returns the graph's local (a member of spec.locals) with this name, or NULL. */
struct tt_stack_local *tt_local_find(const struct tt_graph *graph, struct tt_str name);
/* Appends the key of `each`, unless that is NULL, to the messages of the issues from `first` on. */
void tt_issues_name_instance(struct tt_issues *issues, size_t first,
                             const struct tt_stack_item *each);

#endif
