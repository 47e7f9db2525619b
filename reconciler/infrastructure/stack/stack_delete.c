/* Deletes the objects that a Stack prunes or replaces.
 *
 * Failure: a rejected deletion leaves the object, and the caller reports the reason. */
#include "model/kinds/storage/stateful.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/infrastructure/stack/stack_authorize.h"
#include "reconciler/infrastructure/stack/stack_import.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "store/pause.h"

struct target {
    struct tt_str name; /* of the resource */
    const struct tt_item *item;
    bool may_overlap; /* its pods may run together with those of its replacement (ADR 0718) */
};

/* Returns the propagation policy. Only objects that have a controller own dependents that must be
 * deleted first. */
static enum tt_propagation propagation_of(const struct tt_object *object, bool may_overlap)
{
    bool waits = object->kind->has_generation && !may_overlap;
    return tt_object_propagation(object, waits ? TT_PROPAGATE_FOREGROUND : TT_PROPAGATE_BACKGROUND);
}

/* Reports whether the manifest that was last applied to a nested Stack protects a resource. Returns
 * false if the manifest is unreadable or was stored as a hash. */
static bool applied_protects(const struct stack_pass *stack, const struct tt_view *view)
{
    struct tt_str applied = tt_json_str_of(
        yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), TT_LAST_APPLIED));
    yyjson_doc *doc = NULL;
    return applied.len > 0 && tt_json_read(stack->world.arena, applied, &doc, NULL) == TT_OK &&
           tt_retention_protects(yyjson_doc_get_root(doc), false);
}

/* Reports whether this Stack's spec has lifted the protection in a nested Stack. That requires that
 * the protection came from this spec, and that the spec did not merely retain the objects. */
static bool has_lifted_protection(const struct stack_pass *stack, const struct tt_view *view)
{
    struct tt_inventory_entry recorded = {.ref = view->ref};
    yyjson_val *author = tt_json_get(view->root, "status.author");
    bool is_edited = author != NULL && yyjson_obj_get(author, "stack") == NULL;
    tt_retention_apply(stack->retention, &recorded);
    return !is_edited && !recorded.is_protected && applied_protects(stack, view);
}

/* Checks that nothing needs the object, that it contains no protected object, and that policies and
 * webhooks allow its deletion. Admission has checked the protection in this Stack's spec, but not
 * that of a nested Stack's own edits. */
static int check_delete(struct stack_pass *stack, const struct tt_view *view, struct tt_err *err)
{
    if (tt_version_is_paused(stack->pass->version) &&
        !tt_resource_is_disposable(view->ref.group, view->ref.resource)) {
        return TT_FAIL(err, TT_ECONFLICT, "the deletion waits until the restored cluster resumes");
    }
    const struct tt_protection_target target = {.ref = view->ref,
                                                .stack = TT_STR(""),
                                                .checks_inventory =
                                                    tt_retention_protects(view->root, true) &&
                                                    !has_lifted_protection(stack, view),
                                                .cache = tt_pass_protection_cache(stack->pass),
                                                .scanned_size = &stack->pass->scanned_size};
    int r = tt_protection_check(stack->pass->version, &target, err);
    r = r == TT_OK ? tt_pass_check_delete(stack->pass, &view->ref, err) : r;
    return r == TT_OK ? tt_round_review_delete(&stack->deletions, stack->pass, view,
                                               stack->identity.deputy, err)
                      : r;
}

/* Returns the message of a resource whose deletion this pass does not review: its last denial, if
 * the status has one. */
static struct tt_str deferral_message(const struct stack_pass *stack, struct tt_str name)
{
    struct tt_str last = tt_json_get_str(stack_last_status(stack, name), "message");
    return tt_str_starts(last, TT_STR("cannot delete as ")) ? last
                                                            : TT_STR(STACK_DELETION_DEFERRED);
}

/* Removes the object or marks it for deletion. A nested Stack receives `releases` and those of this
 * Stack's own deletion. */
static int write_deletion(struct stack_pass *stack, const struct target *target,
                          const struct tt_view *view, struct tt_buf *releases, bool *ret_deleted,
                          struct tt_err *err)
{
    struct tt_object object;
    enum tt_deletion deletion;
    struct tt_deletion_options options = {.now_ms = stack->pass->now_ms, .grace_seconds = -1};
    int r = tt_pass_edit(stack->pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    options.propagation = propagation_of(&object, target->may_overlap);
    r = tt_object_prepare_delete(&object, &options, &deletion, err);
    if (r != TT_OK || deletion == TT_DELETION_UNCHANGED) {
        return r;
    }
    if (deletion == TT_DELETION_REMOVE) {
        *ret_deleted = true;
        return tt_pass_remove(stack->pass, view, err);
    }
    r = stack_prepare_deletion(stack, view, &object, err);
    if (r == TT_OK && stack_is_stack(&view->ref)) {
        tt_retention_get_releases(stack->view.root, releases);
        r = tt_retention_record_releases(&object, releases, err);
    }
    return r == TT_OK ? tt_pass_replace(stack->pass, view, &object, err) : r;
}

static int delete_object(struct stack_pass *stack, const struct target *target, bool *ret_deleted,
                         struct tt_str *ret_needed, struct tt_err *err)
{
    struct tt_view view;
    TT_AUTO_BUF struct tt_buf releases;
    tt_buf_init(&releases, TT_RETENTION_RELEASES_SIZE_MAX);
    struct tt_err why;
    tt_err_init(&why);
    *ret_deleted = false;
    *ret_needed = TT_STR("");
    int r = tt_pass_view(stack->pass, target->item, &view, err);
    int rejection = r == TT_OK
                        ? stack_authorize_deletion(stack, target->name, &view.ref, &releases, &why)
                        : TT_OK;
    bool is_forbidden = rejection == TT_EFORBIDDEN;
    rejection = r == TT_OK && rejection == TT_OK ? check_delete(stack, &view, &why) : rejection;
    if (is_forbidden || rejection == TT_ECONFLICT || rejection == TT_EPENDING) {
        *ret_needed = rejection == TT_EPENDING ? deferral_message(stack, target->name)
                                               : stack_printf(stack, "%s", tt_err_cause(&why));
        return TT_OK;
    }
    if (rejection != TT_OK) {
        *err = why;
        return rejection;
    }
    return r == TT_OK ? write_deletion(stack, target, &view, &releases, ret_deleted, err) : r;
}

int stack_delete_object(struct stack_pass *stack, struct tt_str name, const struct tt_item *item,
                        bool *ret_deleted, struct tt_str *ret_needed, struct tt_err *err)
{
    return delete_object(stack, &(struct target){name, item, false}, ret_deleted, ret_needed, err);
}

int stack_delete_replaced(struct stack_pass *stack, const struct tt_stack_change *change,
                          struct tt_str *ret_needed, struct tt_err *err)
{
    const struct tt_object_ref *ref = &change->resource->ref;
    const struct target target = {
        .name = change->resource->name,
        .item = change->item,
        .may_overlap =
            tt_str_eq_c(ref->group, "apps") && tt_str_eq_c(ref->resource, "deployments") &&
            !tt_str_eq_c(tt_json_get_str(change->stored, "spec.strategy.type"), "Recreate") &&
            !tt_str_eq_c(tt_json_mut_get_str(change->desired.root, "spec.strategy.type"),
                         "Recreate")};
    bool is_deleted = false;
    return delete_object(stack, &target, &is_deleted, ret_needed, err);
}
