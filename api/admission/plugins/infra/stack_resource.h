/* Presents a Stack's resource to the plugin of its kind. The Stack's controller deletes objects
 * without the plugins, so the Stack's authorization runs their callback authorize_deletion
 * (ADR 0873). The caller checks the verb delete, and the resources of a nested Stack.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the resource and the missing permission. */
#ifndef API_ADMISSION_PLUGINS_INFRA_STACK_RESOURCE_H
#define API_ADMISSION_PLUGINS_INFRA_STACK_RESOURCE_H

#include "api/admission/plugin.h"
#include "model/stack/graph.h"

/* The state that the checks of a Stack and its nested Stacks share. Set `ns` and zero the rest. */
struct admission_stack_walk {
    struct tt_str ns;     /* of the outermost Stack */
    size_t work;          /* the cost of expanding nested Stacks */
    size_t manifest_work; /* the cost of interpolating manifests */
    size_t grant_work;    /* for admission_reauthorize_grant */
    bool is_searched;     /* has_deliveries is valid */
    bool has_deliveries;  /* from `ns` */
};

/* Copies the manifest of `part`, with its name and namespace, to a new document in object->arena.
 * Does not resolve references. */
int admission_copy_resource(const struct tt_stack_resource *part, struct tt_object *object,
                            struct tt_err *err) TT_MUST_USE;
/* Returns the callback authorize_deletion for `ref`, or NULL if it has none or is a Stack. */
admission_deletion_check *admission_resource_deletion_check(const struct tt_object_ref *ref);
/* Authorizes the deletion of the object that a site creates from the manifest of `part`, a resource
 * of `graph`. Passes if nothing is delivered from walk->ns, unless `is_foreign`: the object or a
 * Stack that contains it is in another namespace, whose users can start a delivery at any time. */
int admission_authorize_site_deletion(struct tt_admission *admission,
                                      struct admission_stack_walk *walk,
                                      const struct tt_graph *graph,
                                      const struct tt_stack_resource *part, bool is_foreign,
                                      struct tt_err *err) TT_MUST_USE;
/* Authorizes the deletion of the stored object `ref`, if a Stack manages it as resource `name`.
 * Passes if admission->subject is NULL. */
int admission_authorize_stored_deletion(struct tt_admission *admission, struct tt_str name,
                                        const struct tt_object_ref *ref,
                                        struct tt_err *err) TT_MUST_USE;

#endif
