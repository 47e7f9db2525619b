/* Repeats the decision of admission for the Stack's identity before a pass changes anything.
 *
 * Failure: the caller pauses the Stack. */
#include "reconciler/infrastructure/stack/stack_authorize.h"

#include "api/admission/plugin.h"
#include "api/admission/plugins/auth/roles.h"
#include "api/admission/plugins/infra/stack_resource.h"
#include "model/kinds/site/placed.h"
#include "reconciler/infrastructure/stack/stack_digest.h"
#include "reconciler/infrastructure/stack/stack_isolation.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

enum { STACKS_MAX = 1 << 20 };

void stack_deleter_fini(struct stack_deleter *deleter)
{
    tt_map_free(deleter->cache);
    tt_buf_fini(&deleter->releases);
}

/* Checks that the deleter may delete what the object `ref` of the resource `name` manages. */
static int authorize_contents(const struct stack_pass *stack, struct stack_deleter *deleter,
                              struct tt_str name, const struct tt_object_ref *ref,
                              struct tt_err *err)
{
    struct tt_admission admission = deleter->identity.admission;
    admission.arena = stack->pass->arena; /* may be that of an attempt */
    if (!stack_is_stack(ref)) {
        return admission_authorize_stored_deletion(&admission, name, ref, err);
    }
    if (deleter->cache == NULL) {
        deleter->cache = tt_map_new(STACKS_MAX, NULL);
        tt_buf_init(&deleter->releases, TT_RETENTION_RELEASES_SIZE_MAX);
    }
    return tt_authorize_nested(&admission, ref, deleter->cache, &deleter->releases, err);
}

/* Checks that the deleter may delete the entry's object and what that manages. The users of a
 * foreign namespace can change the latter, which must not pause this Stack. */
static int authorize_removal(const struct stack_pass *stack, struct stack_deleter *deleter,
                             const struct tt_inventory_entry *entry, struct tt_err *err)
{
    if (!admission_allows_verb(&deleter->identity.admission, "delete", &entry->ref)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "pruning requires permission to delete %.*s %.*s",
                       TT_STR_ARG(entry->kind), TT_STR_ARG(entry->ref.name));
    }
    return stack_is_foreign(stack, &entry->ref)
               ? TT_OK
               : authorize_contents(stack, deleter, entry->name, &entry->ref, err);
}

/* Checks that the identity may delete the objects that are waiting to be pruned. */
static int authorize_pruning(struct stack_pass *stack, struct tt_identity *identity,
                             struct tt_err *err)
{
    const struct tt_listed listed = {.graph = &stack->graph};
    struct stack_deleter deleter = {.identity = *identity};
    struct tt_inventory unlisted = {0};
    int r = tt_inventory_unlisted(stack->pass->version, stack->pass->arena, &stack->id, &listed,
                                  &unlisted, err);
    for (size_t i = 0; r == TT_OK && i < unlisted.count; i++) {
        const struct tt_inventory_entry *entry = &unlisted.items[i];
        if (!entry->is_retained && tt_world_item(&stack->world, &entry->ref) != NULL) {
            r = authorize_removal(stack, &deleter, entry, err);
        }
    }
    stack_deleter_fini(&deleter);
    return r;
}

/* Returns the identity of the last ready spec if a rollback must switch to it, or else NULL. The
 * identity of the failed spec has not accepted that content, and must not lend it its
 * permissions. */
static yyjson_val *rollback_author(const struct stack_pass *stack,
                                   const struct tt_identity *identity)
{
    yyjson_val *author = tt_json_get(stack->view.root, "status.lastReadyIdentity");
    if (stack->failure.len == 0 || author == NULL) {
        return NULL;
    }
    bool is_same = identity->author != NULL
                       ? tt_author_may_restore(identity->author, author)
                       : identity->deputy != NULL && tt_str_eq(identity->deputy->subject.user,
                                                               tt_json_get_str(author, "username"));
    return is_same && !tt_author_is_former(stack->pass->version, stack->view.ref.ns, author)
               ? NULL
               : author;
}

/* Checks that the identity may apply the active spec, unless the same roles allowed it before. */
static int authorize(struct stack_pass *stack, struct tt_identity *identity, struct tt_err *err)
{
    uint64_t revision = tt_rbac_revision(identity->admission.rbac);
    /* An inherited identity can change without a new generation of this Stack. */
    bool is_cacheable = stack->authorized_at != NULL &&
                        tt_json_get(stack->view.root, "status.author.stack") == NULL;
    if (is_cacheable && *stack->authorized_at == revision) {
        return TT_OK;
    }
    /* Admission checks a deferred grant only for the identity that writes it. */
    bool is_writer = rollback_author(stack, identity) == NULL;
    int r = tt_authorize_stack(&identity->admission, &stack->graph, is_writer,
                               yyjson_obj_get(stack->spec, "outputs"), err);
    r = r == TT_OK ? authorize_pruning(stack, identity, err) : r;
    if (r == TT_OK && is_cacheable) {
        *stack->authorized_at = revision;
    }
    return r;
}

/* Switches a rollback to the identity of the last ready spec, and authorizes that identity. */
static int authorize_rollback(struct stack_pass *stack, struct tt_identity *identity,
                              struct tt_err *err)
{
    yyjson_val *author = rollback_author(stack, identity);
    if (author == NULL) {
        return TT_OK;
    }
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_pass_author(stack->pass, stack->rbac, author, identity, &why);
    if (r == TT_OK && identity->is_restricted) {
        r = tt_authorize_stack(&identity->admission, &stack->graph, true,
                               yyjson_obj_get(stack->spec, "outputs"), &why);
    }
    return r == TT_OK ? r
                      : TT_FAIL(err, r,
                                "generation %lld failed, and the rollback keeps the identity of "
                                "generation %lld until the spec changes: %s",
                                (long long)stack->generation, (long long)stack->last_ready,
                                tt_err_cause(&why));
}

int stack_authorize(struct stack_pass *stack, struct tt_identity *ret_identity,
                    struct stack_deleter *deleter, struct tt_err *err)
{
    int r = tt_pass_identity(stack->pass, stack->rbac, stack->id.ns, stack->view.root, ret_identity,
                             err);
    deleter->identity = *ret_identity;
    if (r == TT_OK && ret_identity->is_restricted) {
        r = authorize(stack, ret_identity, err);
    }
    return r != TT_OK ? r : authorize_rollback(stack, ret_identity, err);
}

struct tt_str stack_pause(const struct stack_pass *stack, const struct tt_identity *identity,
                          const struct tt_err *cause)
{
    /* A takeover does not replace the identity of a rollback. */
    yyjson_val *earlier = tt_json_get(stack->view.root, "status.lastReadyIdentity");
    return earlier != NULL && identity->author == earlier
               ? tt_pass_pause_with_advice(stack->pass, identity, cause, "change the spec")
               : tt_pass_pause(stack->pass, identity, cause);
}

bool stack_authorize_replacement(const struct stack_pass *stack,
                                 const struct tt_stack_change *change, struct stack_state *state)
{
    const struct tt_pass *pass = stack->pass;
    bool is_server = stack_is_server(&state->ref) && !change->resource->creates_first;
    bool is_grant =
        tt_str_eq_c(state->ref.group, TT_RBAC_GROUP) && stack_is_foreign(stack, &state->ref);
    if (change->kind != TT_STACK_REPLACE || !(is_server || is_grant)) {
        return true;
    }
    struct tt_admission admission = {.version = pass->version,
                                     .arena = pass->arena,
                                     .kinds = pass->kinds,
                                     .deputy = pass->deputy,
                                     .now_ms = pass->now_ms};
    struct tt_err cause;
    tt_err_init(&cause);
    struct tt_object object = change->desired;
    int r = is_server ? admission_server_plugin.on_create(&admission, &object, &cause)
                      : admission_authorize_grant(&admission, &object, &cause);
    if (r != TT_OK) {
        state->step = STACK_FAILED;
        state->message = stack_printf(stack, "%s", tt_err_cause(&cause));
        state->is_rejected = r == TT_EFORBIDDEN;
    }
    return r == TT_OK;
}

/* Reports whether an outer Stack is being deleted. Returns true if one does not fit in memory. */
static bool find_deleted_parent(const struct stack_pass *stack, const struct tt_object_ref *ref,
                                unsigned depth)
{
    struct tt_view nested = stack->view, parent;
    (void)ref;
    for (; depth <= STACK_NESTING_MAX && stack_get_parent(stack, &nested, &parent); depth++) {
        if (tt_view_is_deleting(&parent)) {
            return true;
        }
        nested = parent;
    }
    return *stack->has_failed_read;
}

/* Reports whether an outer Stack is being deleted. If so, makes the resource wait. */
static bool wait_for_outer(const struct stack_pass *stack, struct stack_state *state)
{
    static const struct stack_search search = {"deleted", find_deleted_parent};
    if (!stack_search(stack, &search, &stack->view.ref, 0)) {
        return false;
    }
    state->step = STACK_WAITING;
    state->is_deferred = true;
    state->message = TT_STR("for the deletion of an outer stack");
    return true;
}

bool stack_awaits_outer(const struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state)
{
    static const char policy[] = "spec.deletionPolicy";
    bool ends_retention = stack_is_stack(&state->ref) &&
                          tt_str_eq_c(tt_json_get_str(change->stored, policy), "Retain") &&
                          !tt_str_eq_c(tt_json_mut_get_str(change->desired.root, policy), "Retain");
    return (ends_retention || admission_resource_deletion_check(&state->ref) != NULL) &&
           wait_for_outer(stack, state);
}

bool stack_row_awaits_outer(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource, struct stack_state *state)
{
    if (!stack_is_stack(&resource->ref) &&
        admission_resource_deletion_check(&resource->ref) == NULL) {
        return false;
    }
    struct tt_inventory_entry entry;
    int r = tt_inventory_get(stack->pass->version, stack->world.arena, &stack->id, resource->name,
                             &entry, NULL);
    bool is_covered = r == TT_OK && entry.item != NULL &&
                      tt_is_same_object(&entry.ref, &resource->ref) &&
                      (resource->is_retained || !entry.is_retained);
    return !is_covered && wait_for_outer(stack, state);
}

/* Replaces *view, a Stack, with its outermost Stack. Returns false if that is unknown. A manifest
 * can set the owner annotation, so only a parent that admission has recorded counts. */
static bool find_outermost(const struct stack_pass *stack, struct tt_view *view)
{
    for (unsigned depth = 0; depth <= STACK_NESTING_MAX; depth++) {
        const struct tt_view nested = *view;
        struct tt_str uid = tt_view_str(&nested, "status.author.stack.uid");
        if (uid.len == 0) {
            return true;
        }
        if (!stack_get_parent(stack, &nested, view) || !tt_str_eq(tt_view_uid(view), uid)) {
            return false;
        }
    }
    return false;
}

/* Reports whether the Role exists, and belongs to the same outermost Stack or to its hub. */
static bool may_bind(const struct stack_pass *stack, const struct tt_object_ref *ref)
{
    struct tt_view role, owner, root = stack->view;
    if (tt_pass_get(stack->pass, ref, &role, NULL) != TT_OK || role.root == NULL) {
        return false;
    }
    if (tt_is_marked_by(role.root, &stack->id)) {
        return true;
    }
    if (!find_outermost(stack, &root)) {
        return false;
    }
    return tt_is_placed(role.root)
               ? tt_str_eq(tt_placed_by(role.root), tt_placed_by(root.root))
               : stack_get_parent(stack, &role, &owner) && find_outermost(stack, &owner) &&
                     tt_str_eq(tt_view_uid(&owner), tt_view_uid(&root));
}

/* Reports whether a Stack with a scope would adopt a Role, or bind one that belongs neither to its
 * outermost Stack nor to its hub. The hub has authorized the Stack against its own Role of that
 * name (ADR 0892). */
static bool awaits_role(const struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state)
{
    const struct tt_deputy *deputy = stack->identity.deputy;
    if (deputy == NULL || deputy->subject.scope.len == 0 ||
        !tt_str_eq_c(state->ref.group, TT_RBAC_GROUP)) {
        return false;
    }
    yyjson_mut_val *object = change->desired.root;
    const struct tt_object_ref role = {state->ref.group, TT_STR("roles"), state->ref.ns,
                                       tt_json_mut_get_str(object, "roleRef.name")};
    if (change->is_adoption && tt_str_eq(state->ref.resource, role.resource)) {
        state->message = TT_STR("for the removal of the site's own Role, which a tenant's stack "
                                "cannot adopt: use another name");
    } else if (tt_str_eq_c(tt_json_mut_get_str(object, "roleRef.kind"), "Role") &&
               !may_bind(stack, &role)) {
        state->message = stack_printf(stack,
                                      "for a Role %.*s that this stack or its hub owns: deliver "
                                      "the Role under a name that the site does not use",
                                      TT_STR_ARG(role.name));
    } else {
        return false;
    }
    return true;
}

/* Reports whether the adoption of a role waits, as the identity may not change it. Admission checks
 * only the rules in the manifest, and the role can appear after that. Denied adoptions are checked
 * again in each pass, so they share its limit on work. */
static bool awaits_permission(const struct stack_pass *stack, struct stack_state *state)
{
    if (!stack->identity.is_restricted || !tt_str_eq_c(state->ref.group, TT_RBAC_GROUP)) {
        return false;
    }
    const struct tt_deputy *deputy = stack->pass->deputy;
    size_t *work = deputy != NULL ? admission_grant_work_in(deputy, state->ref.ns) : NULL;
    struct tt_admission admission = stack->identity.admission;
    admission.arena = stack->pass->arena; /* that of an attempt */
    admission.grant_work = work != NULL ? *work : 0;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = admission_authorize_role_removal(&admission, &state->ref, &cause);
    if (work != NULL) {
        *work = admission.grant_work;
    }
    if (r == TT_OK) {
        return false;
    }
    state->message = stack_printf(stack, "for permission to adopt it: %s", tt_err_cause(&cause));
    return true;
}

/* Returns why Software may not be installed on the Stack's `server` yet, or NULL. A missing Server
 * also counts, because another user could create it concurrently. */
static const char *check_server(struct stack_pass *stack, const struct tt_stack_resource *server,
                                const struct tt_stack_resource *software)
{
    struct tt_stack_change change;
    bool runs_first = false; /* the spec installs the Software before it replaces the Server */
    for (uint32_t i = 0; i < server->need_count; i++) {
        runs_first |= &stack->graph.resources[server->needs[i]] == software;
    }
    if (tt_stack_change_find(&stack->world, server, &change, NULL) != TT_OK || change.is_adoption ||
        (change.kind != TT_STACK_UNCHANGED && change.kind != TT_STACK_UPDATE &&
         !(change.kind == TT_STACK_REPLACE && runs_first))) {
        return " to match the manifest";
    }
    struct tt_str uid = stack_server_uid(stack, &server->ref);
    return uid.len == 0 || tt_str_eq(uid, tt_json_get_str(change.stored, "metadata.uid"))
               ? NULL
               : ", which this stack did not create: delete it, or set adopt: true and then "
                 "remove its annotation infra.tutti.dev/stack";
}

/* Reports whether the Stack could install Software on another user's machine that has taken the
 * name of one of its Servers (ADR 0901). */
static bool awaits_server(struct stack_pass *stack, const struct tt_stack_change *change,
                          struct stack_state *state)
{
    if (!tt_str_eq_c(state->ref.group, "infra.tutti.dev") ||
        !tt_str_eq_c(state->ref.resource, "software")) {
        return false;
    }
    const struct tt_object_ref ref = {state->ref.group, TT_STR("servers"), state->ref.ns,
                                      tt_json_mut_get_str(change->desired.root, "spec.server")};
    const struct tt_stack_resource *server = tt_graph_find_object(&stack->graph, &ref);
    const char *why = server != NULL ? check_server(stack, server, change->resource) : NULL;
    if (why != NULL) {
        state->message = stack_printf(stack, "for the Server %.*s%s", TT_STR_ARG(ref.name), why);
    }
    return why != NULL;
}

bool stack_awaits_target(struct stack_pass *stack, const struct tt_stack_change *change,
                         struct stack_state *state)
{
    if (!awaits_role(stack, change, state) &&
        !(change->is_adoption && awaits_permission(stack, state)) &&
        !awaits_server(stack, change, state)) {
        return false;
    }
    state->step = STACK_WAITING;
    state->is_deferred = true; /* the cache does not track the target */
    return true;
}

/* Reports whether the inventory has a row for the resource's object, under any name. */
static bool has_row(struct stack_pass *stack, const struct tt_stack_resource *resource)
{
    struct tt_version *version = stack->pass->version;
    struct tt_inventory_entry entry;
    struct tt_inventory rows = {0};
    int r = tt_inventory_get(version, stack->world.arena, &stack->id, resource->name, &entry, NULL);
    if (r == TT_OK && entry.item != NULL && tt_is_same_object(&entry.ref, &resource->ref)) {
        return true;
    }
    r = tt_inventory_find(version, stack->world.arena, &stack->rows, &resource->ref, &rows, NULL);
    return r == TT_OK && rows.count > 0;
}

bool stack_awaits_ownership(struct stack_pass *stack, const struct tt_stack_change *change,
                            struct stack_state *state)
{
    bool is_stack = stack_is_stack(&state->ref);
    if (change->item == NULL || !stack->identity.is_restricted ||
        !(is_stack || tt_str_eq_c(state->ref.group, TT_RBAC_GROUP)) ||
        !tt_is_marked_by(change->stored, &stack->id) || has_row(stack, change->resource)) {
        return false;
    }
    if (is_stack) {
        state->message = TT_STR("for the removal of a stack that names this stack as its owner, "
                                "but was not created by it: only an administrator can adopt it");
    } else if (!awaits_permission(stack, state)) {
        return false;
    }
    state->step = STACK_WAITING;
    state->is_deferred = state->is_stale = true;
    return true;
}

int stack_authorize_deletion(struct stack_pass *stack, struct tt_str name,
                             const struct tt_object_ref *ref, struct tt_buf *releases,
                             struct tt_err *err)
{
    if (stack->deleter == NULL || !stack->deleter->identity.is_restricted) {
        return TT_OK;
    }
    /* A foreign Stack must not use up the limits that the others share. */
    struct stack_deleter own = {.identity = stack->deleter->identity};
    struct stack_deleter *deleter = stack_is_foreign(stack, ref) ? &own : stack->deleter;
    int r = authorize_contents(stack, deleter, name, ref, err);
    if (r == TT_OK && stack_is_stack(ref)) {
        tt_buf_str(releases, tt_buf_view(&deleter->releases));
        r = tt_buf_ok(&deleter->releases)
                ? TT_OK
                : TT_FAIL(err, TT_EFORBIDDEN, "it has too many objects that may not be deleted");
    }
    stack_deleter_fini(&own);
    return r;
}
