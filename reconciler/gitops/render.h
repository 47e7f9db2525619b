/* Converts the manifests of a commit into the resources of Stacks.
 *
 * A Stack is limited to 1 MiB, so a large directory is divided into parts, each of which is one
 * Stack. An object stays in the part that already has it, because moving it would delete it. The
 * result depends on the objects only, not on their files or their order.
 *
 * Ownership: the rendering is allocated in the input's arena and borrows from the manifests.
 * Thread: the arena's.
 * Errors: TT_EINVALID with the file and line; TT_ETOOLARGE if the arena is full. */
#ifndef RECONCILER_GITOPS_RENDER_H
#define RECONCILER_GITOPS_RENDER_H

#include "lib/git/manifests.h"
#include "model/stack/graph.h"

/* An object with this annotation set to "Disabled" is never pruned. */
#define GITOPS_PRUNE_ANNOTATION "delivery.tutti.dev/prune"

enum {
    GITOPS_PARTS_MAX = 64,
    GITOPS_PART_FILL_SIZE = 448 << 10, /* a fuller part gets no new objects, so its own can grow */
    GITOPS_PART_SIZE_MAX = 896 << 10,  /* the rest of 1 MiB is for the Stack's status */
};

/* An object that a Stack lists or has not pruned yet. */
struct gitops_previous {
    struct tt_str name; /* of its resource */
    size_t part;
    /* Its JSON in the Stack's spec, if the Stack would prune it although spec.prune is false. */
    struct tt_str unpruned;
    bool is_adopted;
    bool is_released; /* listed, but retained by a rollback and so no longer managed */
    bool is_foreign;  /* an identity other than the ServiceAccount last wrote the Stack's spec */
};

struct gitops_render_input {
    struct tt_arena *arena;
    const struct tt_git_manifests *manifests;
    const struct tt_kinds *kinds;
    struct tt_str ns;
    yyjson_val *spec; /* of the GitRepository */
    /* Of several items with the same name, the first counts. */
    const struct gitops_previous *previous;
    size_t previous_count;
    size_t part_count; /* existing Stacks have indexes below this */
    bool adopts_released;
    /* Reports whether the object exists in the cluster. */
    bool (*exists)(void *ctx, const struct tt_object_ref *ref);
    /* Reports whether the object exists without the owner annotation of the Stack of `part`. */
    bool (*is_unmanaged)(void *ctx, const struct tt_object_ref *ref, size_t part);
    void *ctx;
};

struct gitops_resource {
    struct tt_str name;                 /* unique for the object's kind, namespace and name */
    struct tt_str title;                /* as in admission's messages: deployments.apps "web" */
    struct tt_str json;                 /* the item of spec.resources */
    const struct tt_git_object *origin; /* NULL if the commit no longer has the object */
    size_t part;                        /* SIZE_MAX until one is assigned */
    bool has_controller;
    bool is_preserved; /* adopted or marked; replacing it requires an Approval */
};

struct gitops_rendering {
    struct gitops_resource *resources; /* by part, and within a part in the order of its spec */
    size_t resource_count;
    /* The Namespace manifests, which are in no Stack. Only `origin` and `name`, here the name of
     * the namespace, are set. */
    struct gitops_resource *namespaces;
    size_t namespace_count;
    const char *settings; /* the JSON members of each spec, other than its resources */
    size_t part_count;
    const char *service_account; /* NAMESPACE/NAME */
};

int gitops_render(const struct gitops_render_input *input, struct gitops_rendering *ret,
                  struct tt_err *err) TT_MUST_USE;
/* Appends the spec of the Stack of `part` as JSON, which is smaller than TT_OBJECT_SIZE_MAX. */
void gitops_write_spec(const struct gitops_rendering *rendering, size_t part, struct tt_buf *out);
/* Appends `why`, the reason for which a Stack's plan or admission rejects the part `part`, preceded
 * by the file and line of the object at fault. `resource` names that object and may be empty.
 * Omits the details if they could quote a Secret. */
void gitops_explain(const struct gitops_rendering *rendering, size_t part, struct tt_str resource,
                    struct tt_str why, struct tt_buf *out);

#endif
