/* Each replacement has its own Approval, named "replace-STACK-ID". STACK is a hash of the Stack's
 * UID. ID is a hash of the Approval's spec, which names the object's UID and the Stack's
 * generation.
 *
 * Failure: a rejection fails the resource. An Approval with another spec is requested again. */
#include "reconciler/infrastructure/stack/stack_approval.h"

#include "base/hash.h"
#include "lib/json/build.h"
#include "model/kinds/gitops/repository.h"
#include "model/object/condition.h"
#include "model/stack/policy/approval.h"
#include "reconciler/infrastructure/stack/stack_nested.h"
#include "reconciler/infrastructure/stack/stack_policy.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 };

/* The GitRepository that manages a Stack. Allocated in stack->arena. */
struct stack_source {
    yyjson_val *repository; /* NULL: there is none */
    struct tt_str approved; /* TT_APPROVED_REPLACEMENTS of the outermost Stack */
};

static struct tt_str copy_text(const struct stack_pass *stack, struct tt_str text)
{
    const char *copy = text.len > 0 ? tt_arena_strndup(stack->arena, text.ptr, text.len) : "";
    *stack->has_failed_read |= copy == NULL;
    return tt_str_c(copy);
}

/* Replaces the nested Stack *ref and its *root with the parent, and resets the world's arena. Sets
 * *root to NULL if the parent does not manage the Stack, whose annotation a tenant can forge. */
static int read_parent(const struct stack_pass *stack, const struct tt_stack_world *world,
                       struct tt_object_ref *ref, yyjson_val **root, struct tt_err *err)
{
    const struct tt_object_ref nested = *ref;
    const struct tt_item *item = NULL;
    ref->name = copy_text(stack, tt_stack_mark(*root));
    *root = NULL;
    tt_arena_reset(world->arena);
    tt_arena_hold_secret(world->arena);
    if (!tt_str_cut(&ref->name, '/', &ref->ns) || ref->name.len == 0 ||
        tt_world_item(world, ref) == NULL) {
        return TT_OK;
    }
    if (!tt_str_eq(ref->ns, nested.ns)) {
        struct tt_inventory_index index = {.stack = {ref->ns, ref->name},
                                           .arena = world->arena,
                                           .scanned_size = &stack->pass->scanned_size};
        struct tt_inventory rows = {0};
        int r = tt_inventory_find(world->version, world->arena, &index, &nested, &rows, err);
        if (r != TT_OK || rows.count == 0) {
            return r;
        }
    }
    return tt_world_get(world, ref, &item, root, err);
}

/* Sets stack->source. */
static int read_source(struct stack_pass *stack, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct stack_source *source = tt_arena_alloc(stack->arena, sizeof *source);
    struct tt_stack_world world = stack->world;
    struct tt_object_ref ref = stack->view.ref;
    yyjson_val *root = stack->view.root;
    const struct tt_item *item = NULL;
    if (source == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    world.arena = scratch;
    for (unsigned depth = 0; depth < STACK_NESTING_MAX && tt_stack_mark(root).len > 0; depth++) {
        int r = read_parent(stack, &world, &ref, &root, err);
        if (r != TT_OK) {
            return r;
        }
    }
    const struct tt_object_ref repository = {
        TT_STR(TT_GITOPS_GROUP), TT_STR(TT_GITOPS_PLURAL), ref.ns,
        tt_json_str_of(yyjson_obj_get(tt_json_get(root, "metadata.labels"), TT_GITOPS_LABEL))};
    struct tt_str approved = tt_managed_annotation(root, TT_APPROVED_REPLACEMENTS);
    *source = (struct stack_source){
        .approved =
            copy_text(stack, tt_str_head(approved, TT_U64_DIGITS_MAX + TT_REPLACEMENTS_SIZE_MAX))};
    world.arena = stack->arena;
    /* The previous release has not recorded what it approved. */
    int r = approved.len > 0 && repository.name.len > 0
                ? tt_world_get(&world, &repository, &item, &source->repository, err)
                : TT_OK;
    stack->source = r == TT_OK ? source : NULL;
    return r;
}

/* Reports whether the change deletes data that an Approval protects. A repair of drift needs its
 * own request, and a rollback may replace what the failed update has created. */
static bool loses_data(const struct stack_pass *stack, const struct tt_stack_change *change)
{
    const struct tt_stack_resource *resource = change->resource;
    if (change->kind != TT_STACK_REPLACE || change->is_drift ||
        (resource->creates_first && resource->is_retained)) {
        return false;
    }
    return tt_replacement_needs_approval(resource->kind) &&
           (!stack->is_rollback || stack->world.is_rolled_back ||
            change->item->create_revision <= stack->world.update_revision);
}

/* Returns the Stack's Approval with the ID or, for 0, the prefix of their names. */
static struct tt_object_ref approval_ref(const struct stack_pass *stack, uint64_t id)
{
    unsigned long long owner = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_view_uid(&stack->view));
    return (struct tt_object_ref){
        TT_STR(STACK_APPROVAL_GROUP), TT_STR("approvals"), stack->id.ns,
        stack_printf(stack, "replace-%016llx-%.0llx", owner, (unsigned long long)id)};
}

/* Builds the spec of the change's Approval, and its ID. Returns NULL if it is too large. */
static yyjson_mut_val *build_spec(const struct stack_pass *stack,
                                  const struct tt_stack_change *change, yyjson_mut_doc *doc,
                                  uint64_t *ret_id)
{
    const struct tt_stack_resource *resource = change->resource;
    yyjson_val *approvers = tt_json_get(stack->source->repository, "spec.approvers");
    struct tt_str title = stack_printf(stack, "Replace %.*s %.*s", TT_STR_ARG(resource->kind->kind),
                                       TT_STR_ARG(resource->ref.name));
    yyjson_mut_val *spec = TT_JSON_BUILD(
        doc,
        "{title: %, reason: %, assignees: %?, input: {stack: %, generation: %, resource: %,"
        " namespace: %?, uid: %}}",
        TT_IN(title), TT_IN("the replacement may delete data, and no approved commit lists it"),
        TT_IN(yyjson_arr_size(approvers) > 0 ? approvers : NULL), TT_IN(stack->id.name),
        TT_IN(stack->generation), TT_IN(resource->name), TT_IN(resource->ref.ns),
        TT_IN(tt_json_get_str(change->stored, "metadata.uid")));
    if (spec == NULL) {
        return NULL;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&text, spec);
    *ret_id = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_buf_view(&text)) | 1;
    return tt_buf_ok(&text) ? spec : NULL;
}

int stack_create_approval(struct stack_pass *stack, const struct tt_object_ref *ref,
                          yyjson_mut_doc *doc, yyjson_mut_val *spec, struct tt_err *err)
{
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %,"
        " controller: true}]}, spec: %}",
        TT_IN(ref->name), TT_IN(TT_STACK_VERSION), TT_IN("Stack"), TT_IN(stack->id.name),
        TT_IN(tt_view_uid(&stack->view)), TT_IN(spec));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the Approval");
    }
    yyjson_mut_doc_set_root(doc, root);
    const struct tt_deputy *deputy = stack->pass->deputy;
    stack->pass->deputy = NULL;
    int r = tt_pass_create(stack->pass, tt_pass_kind(stack->pass, ref), ref->ns, doc, err);
    stack->pass->deputy = deputy;
    return r;
}

/* Creates the resource's Approval. A rejected write fails the resource. */
static int request_approval(struct stack_pass *stack, struct stack_state *state,
                            yyjson_mut_doc *doc, yyjson_mut_val *spec, struct tt_err *err)
{
    const struct tt_object_ref ref = approval_ref(stack, state->approval_id);
    struct tt_err cause;
    tt_err_init(&cause);
    int r = stack_check_capacity(stack, &cause);
    if (r == TT_OK && !stack_defer_write(stack, state)) {
        r = stack_create_approval(stack, &ref, doc, spec, &cause);
    }
    if (r == TT_EBUSY) {
        *err = cause;
        return r;
    }
    if (r != TT_OK) {
        state->step = STACK_FAILED;
        state->is_rejected = r == TT_EFORBIDDEN;
        state->message = stack_printf(stack, "cannot request an Approval for the replacement: %s",
                                      tt_err_cause(&cause));
    }
    return TT_OK;
}

static int require_approval(struct stack_pass *stack, const struct tt_stack_change *change,
                            bool *ret_allowed, struct tt_err *err)
{
    struct stack_state *state = &stack->states[change->resource - stack->graph.resources];
    yyjson_mut_doc *doc = tt_json_new(stack->world.arena);
    yyjson_mut_val *spec = doc != NULL ? build_spec(stack, change, doc, &state->approval_id) : NULL;
    const struct tt_object_ref ref = approval_ref(stack, state->approval_id);
    struct tt_view approval;
    int r = spec != NULL ? tt_pass_get(stack->pass, &ref, &approval, err)
                         : TT_TOO_LARGE(err, "the Approval");
    if (r != TT_OK) {
        return r;
    }
    state->step = STACK_UNAPPROVED;
    state->message = stack_printf(
        stack,
        "changing %s replaces the object; to approve, run: tuttictl workflow approve %.*s -n %.*s",
        change->why, TT_STR_ARG(ref.name), TT_STR_ARG(ref.ns));
    if (approval.item == NULL) {
        return request_approval(stack, state, doc, spec, err);
    }
    struct tt_str decision = tt_view_str(&approval, "status.decision");
    if (!tt_json_same(spec, yyjson_obj_get(approval.root, "spec"))) {
        state->approval_id = 0; /* stack_prune_approvals deletes it */
        state->is_deferred = true;
    } else if (tt_str_eq_c(decision, "Approved")) {
        *ret_allowed = true;
    } else if (decision.len > 0) {
        state->step = STACK_FAILED;
        state->message =
            stack_printf(stack, "%.*s rejected the replacement in the Approval %.*s",
                         TT_STR_ARG(tt_view_str(&approval, "status.by")), TT_STR_ARG(ref.name));
    }
    return TT_OK;
}

int stack_check_replacement(struct stack_pass *stack, const struct tt_stack_change *change,
                            bool *ret_allowed, struct tt_err *err)
{
    *ret_allowed = !loses_data(stack, change);
    if (*ret_allowed) {
        return TT_OK;
    }
    int r = stack->source == NULL ? read_source(stack, err) : TT_OK;
    if (stack->source == NULL) {
        return r;
    }
    *ret_allowed =
        stack->source->repository == NULL || tt_replacements_cover(stack->source->approved, change);
    return *ret_allowed ? TT_OK : require_approval(stack, change, ret_allowed, err);
}

/* Returns the names of the Approvals that the resources use. The caller frees the map. */
static struct tt_map *find_used(const struct stack_pass *stack)
{
    struct tt_map *names = tt_map_new(stack->state_count + 1, NULL);
    for (size_t i = 0; i < stack->state_count; i++) {
        if (stack->states[i].approval_id != 0) {
            struct tt_str name = approval_ref(stack, stack->states[i].approval_id).name;
            TT_IGNORE(tt_map_set(names, name, names, NULL)); /* all fit */
        }
    }
    return names;
}

int stack_prune_approvals(struct stack_pass *stack, struct tt_err *err)
{
    struct tt_object_ref ref = approval_ref(stack, 0);
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_object(&from, &ref, NULL) != TT_OK) {
        return TT_TOO_LARGE(err, "the stack");
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    struct tt_map *used = find_used(stack);
    int r = tt_scan_new(stack->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_view view;
        if (tt_key_parse(item->key, &ref) && tt_map_get(used, ref.name) == NULL &&
            !tt_pass_has_written(stack->pass, item->key)) {
            r = stack_check_capacity(stack, err);
            r = r ? r : tt_pass_view(stack->pass, item, &view, err);
            r = r ? r : tt_pass_remove(stack->pass, &view, err);
        }
    }
    tt_map_free(used);
    return r;
}

bool stack_has_unapproved(yyjson_val *root)
{
    yyjson_val *ready = tt_condition_find(root, "Ready");
    return tt_str_eq_c(tt_json_get_str(ready, "reason"), STACK_AWAITING_APPROVAL) &&
           !tt_str_starts(tt_json_get_str(ready, "message"), TT_STR(STACK_POLICY_PREFIX));
}
