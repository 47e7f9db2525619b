/* Repeats the admission of each Placement for its identity, and of each Stack that it expands for
 * that Stack's identity. A Delivery does not name its Placement, so a paused Placement keeps every
 * obsolete Delivery that it could have caused. */
#include "reconciler/sites/pause.h"

#include "base/map.h"
#include "model/object/selector.h"
#include "reconciler/engine/deputy.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 };

/* Authorizes the Stacks and StateMachines of the Placement at index `at` after its overrides. */
static int authorize_manifests(const struct tt_admission *identity, struct tt_str ns,
                               const struct placement_bindings *bindings, size_t at,
                               struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_mut_val *last = NULL; /* most sites get the same manifest */
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < bindings->count; i++) {
        const struct placement_binding *binding = &bindings->items[i];
        bool is_deputy = strcmp(binding->resource, "stacks") == 0 ||
                         strcmp(binding->resource, "statemachines") == 0;
        yyjson_mut_val *manifest = binding->stack != NULL ? binding->stack
                                   : is_deputy            ? binding->object
                                                          : NULL;
        if (binding->placement != at || manifest == NULL || manifest == last ||
            tt_json_equal(last, manifest)) {
            continue;
        }
        struct tt_admission admission = {.version = identity->version,
                                         .arena = scratch,
                                         .subject = identity->subject,
                                         .rbac = identity->rbac,
                                         .kinds = identity->kinds};
        tt_arena_reset(scratch);
        tt_arena_hold_secret(scratch);
        r = tt_authorize_overridden(&admission, ns, manifest, err);
        last = manifest;
    }
    return r;
}

/* Checks that the identity may read the hub objects that the Placement at index `at` delivers. The
 * message names no object, because the identity may not know of it. */
static int authorize_reads(struct tt_admission *identity, struct tt_str ns,
                           const struct placement_bindings *bindings, size_t at, struct tt_err *err)
{
    struct tt_map *readable = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL); /* whole types */
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < bindings->count; i++) {
        const struct placement_binding *binding = &bindings->items[i];
        if (binding->placement != at || binding->stack != NULL ||
            tt_map_get(readable, tt_str_c(binding->resource)) != NULL) {
            continue;
        }
        struct tt_object_ref ref = {binding->group, binding->plural, ns, TT_STR("")};
        if (admission_allows_verb(identity, "get", &ref)) {
            r = tt_map_set(readable, tt_str_c(binding->resource), readable, err);
            continue;
        }
        ref.name = binding->name;
        if (!admission_allows_verb(identity, "get", &ref)) {
            r = TT_FAIL(err, TT_EFORBIDDEN,
                        "delivering %.*s requires permission to get them in the namespace",
                        TT_STR_ARG(binding->plural));
        }
    }
    tt_map_free(readable);
    return r;
}

/* Authorizes a binding of an expanded Stack for the Stack's identity, as applying the Stack on the
 * hub would. `checked` has the Stacks and manifests that have passed. */
static int authorize_part(const struct tt_admission *identity, struct tt_str ns,
                          const struct placement_binding *binding, struct tt_map *checked,
                          struct tt_err *err)
{
    const uintptr_t stack = (uintptr_t)binding->stack, object = (uintptr_t)binding->object;
    const struct tt_str stack_key = tt_str((const char *)&stack, sizeof stack);
    const struct tt_str object_key = tt_str((const char *)&object, sizeof object);
    bool is_new_stack = tt_map_get(checked, stack_key) == NULL;
    bool is_new_machine =
        strcmp(binding->resource, "statemachines") == 0 && tt_map_get(checked, object_key) == NULL;
    if (!is_new_stack && !is_new_machine) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_admission admission = {.version = identity->version,
                                     .arena = scratch,
                                     .subject = identity->subject,
                                     .rbac = identity->rbac,
                                     .kinds = identity->kinds};
    tt_arena_hold_secret(scratch);
    int r = is_new_stack ? tt_authorize_overridden(&admission, ns, binding->stack, err) : TT_OK;
    if (r == TT_OK && is_new_machine) {
        r = tt_authorize_overridden(&admission, ns, binding->object, err);
    }
    if (r == TT_OK) {
        r = tt_map_set(checked, stack_key, checked, err);
    }
    return r == TT_OK ? tt_map_set(checked, object_key, checked, err) : r;
}

/* Authorizes the Stacks that the Placement at index `at` expands. On failure, *ret_identity is that
 * of the rejected Stack. */
static int authorize_expanded(struct tt_pass *pass, struct tt_rbac **rbac,
                              const struct placement_bindings *bindings, size_t at,
                              struct tt_identity *ret_identity, struct tt_err *err)
{
    struct tt_map *checked = tt_map_new(2 * PLACEMENT_BINDINGS_MAX, NULL);
    yyjson_val *stack = NULL;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < bindings->count; i++) {
        const struct placement_binding *binding = &bindings->items[i];
        if (binding->placement != at || binding->stored_stack == NULL) {
            continue;
        }
        if (binding->stored_stack != stack) {
            stack = binding->stored_stack;
            r = tt_pass_identity(pass, rbac, pass->ns, stack, ret_identity, err);
        }
        if (r == TT_OK && ret_identity->is_restricted) {
            r = authorize_part(&ret_identity->admission, pass->ns, binding, checked, err);
        }
    }
    tt_map_free(checked);
    if (r == TT_OK) {
        return r;
    }
    TT_AUTO_FREE char *cause = tt_xstrdup(tt_err_cause(err));
    return TT_FAIL(err, r, "in the Stack %.*s, which has that identity: %s",
                   TT_STR_ARG(tt_json_get_str(stack, "metadata.name")), cause);
}

void pause_evaluate(struct tt_pass *pass, struct tt_rbac **rbac,
                    const struct placement_objects *placements,
                    const struct placement_bindings *bindings, struct tally *tallies)
{
    for (size_t i = 0; i < placements->count; i++) {
        const struct tt_view *view = &placements->views[i];
        struct tt_identity identity;
        struct tt_object object;
        struct tt_err cause;
        tt_err_init(&cause);
        int r = tt_pass_identity(pass, rbac, view->ref.ns, view->root, &identity, &cause);
        if (r == TT_OK && identity.is_restricted) {
            r = tt_pass_edit(pass, view, &object, &cause);
            r = r == TT_OK ? tt_authorize_placement(&identity.admission, &object, &cause) : r;
            if (r == TT_OK) {
                r = authorize_reads(&identity.admission, view->ref.ns, bindings, i, &cause);
            }
            if (r == TT_OK && yyjson_arr_size(tt_json_get(view->root, "spec.overrides")) > 0) {
                r = authorize_manifests(&identity.admission, view->ref.ns, bindings, i, &cause);
            }
        }
        if (r == TT_OK && yyjson_is_true(tt_json_get(view->root, "spec.expandStacks"))) {
            r = authorize_expanded(pass, rbac, bindings, i, &identity, &cause);
        }
        tallies[i].paused = r == TT_OK ? NULL : tt_pass_pause(pass, &identity, &cause).ptr;
    }
}

/* Reports whether the Placement selects the manifest, or could have delivered it as a dependency
 * or as part of a Stack. */
static bool may_own(struct tt_pass *pass, yyjson_val *placement, yyjson_val *manifest)
{
    const struct tt_label_selector *selector = NULL;
    const struct tt_placed *placed =
        tt_placed_kind(tt_json_get_str(manifest, "apiVersion"), tt_json_get_str(manifest, "kind"));
    if (placed == NULL || !placed->is_workload ||
        yyjson_is_true(tt_json_get(placement, "spec.expandStacks")) ||
        tt_label_selector_ifrom(pass->arena, tt_json_get(placement, "spec.selector"), &selector,
                                NULL) != TT_OK) {
        return true;
    }
    return tt_placement_lists_kind(placement, tt_str_c(placed->group), tt_str_c(placed->kind)) &&
           tt_label_selector_imatch(selector, tt_json_get(manifest, "metadata.labels"));
}

bool pause_keeps(struct tt_pass *pass, const struct placement_objects *placements,
                 const struct tally *tallies, struct tt_str site, const struct tt_view *delivery)
{
    bool is_kept = false;
    for (size_t i = 0; !is_kept && i < placements->count; i++) {
        is_kept = tallies[i].paused != NULL && placement_allows_site(placements->items[i], site) &&
                  may_own(pass, placements->items[i], tt_json_get(delivery->root, "spec.object"));
    }
    return is_kept;
}
