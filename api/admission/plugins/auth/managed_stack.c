/* Prevents privilege escalation through a Stack that a controller restores: an outer Stack, a
 * GitRepository or a Placement. A client could otherwise empty or release one of its roles, bind
 * that role, and wait for the repair. A tenant could do the same with another author's Stack, and
 * wait until that author applies it again. See ADR 0567.
 *
 * A tenant also needs permission to delete the objects of any Stack to orphan them, because the
 * Stack could no longer revoke what they grant. An edit can make the tenant its author before the
 * Stack has pruned them.
 *
 * Happy path: the client has the permissions of each role in the inventories of the Stack and its
 * nested Stacks, or the verb escalate on it. Failure: 403 naming the first missing permission. */
#include "api/admission/capacity.h"
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/auth/roles.h"
#include "api/admission/plugins/owners.h"
#include "api/admission/plugins/site/withdrawal.h"
#include "api/auth/rbac.h"
#include "model/kinds/gitops/repository.h"
#include "model/kinds/site/placed.h"
#include "model/object/deletion.h"
#include "model/patch/three_way.h"
#include "model/stack/inventory.h"

enum { STACKS_MAX = 1024, SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 };

/* The metadata that names the manager of a Stack. */
static const struct {
    const char *path, *key;
} marks[] = {{"metadata.annotations", TT_STACK_ANNOTATION},
             {"metadata.annotations", TT_PLACED_BY},
             {"metadata.annotations", TT_PLACED_BY_FORMER},
             {"metadata.labels", TT_GITOPS_LABEL}};

static struct tt_str mark_of(const struct tt_object *stack, size_t i)
{
    return tt_json_mut_str_of(
        yyjson_mut_obj_get(tt_json_mut_get(stack->root, marks[i].path), marks[i].key));
}

static bool is_managed(const struct tt_object *stack)
{
    bool any = false;
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        any |= mark_of(stack, i).len > 0;
    }
    return any;
}

/* Reports whether the update leaves the roles and their management unchanged. */
static bool keeps_roles(const struct tt_admission *admission, const struct tt_object *stack,
                        const struct tt_object *old)
{
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        if (!tt_str_eq(mark_of(stack, i), mark_of(old, i))) {
            return false;
        }
    }
    /* A new owner can delete the Stack, and a takeover would exempt the writer as its author. */
    return !admission_has_new_owners(stack, old) &&
           (is_managed(old) || !admission_is_reauthorized(admission, stack, old)) &&
           tt_json_equal(yyjson_mut_obj_get(stack->root, "spec"),
                         yyjson_mut_obj_get(old->root, "spec"));
}

/* Reports whether the subject may change the Stack only as a tenant of its namespace. */
static bool is_tenant(struct tt_admission *admission, const struct tt_object *stack)
{
    static const char *const verbs[] = {"update", "patch", "delete"};
    const struct tt_object_ref everywhere = {TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                             TT_STR(""), tt_object_name(stack)};
    bool is_local = tt_capacity_has_tenants(admission->version, tt_object_namespace(stack));
    for (size_t i = 0; is_local && i < sizeof verbs / sizeof verbs[0]; i++) {
        is_local = !admission_writer_may(admission, verbs[i], &everywhere);
    }
    return is_local;
}

/* Reports whether the subject is a tenant that is not the Stack's author and may not use its
 * ServiceAccount. Without these exemptions, extending a role would lock out the Stack's users. */
static bool is_other_tenant(struct tt_admission *admission, const struct tt_object *stack)
{
    struct tt_str author = tt_json_mut_get_str(stack->root, "status.author.username");
    struct tt_str account = tt_json_mut_get_str(stack->root, "spec.serviceAccountName");
    return !tt_str_eq(author, admission->subject->user) && is_tenant(admission, stack) &&
           (account.len == 0 ||
            tt_authorize_account(admission, tt_object_namespace(stack), account, NULL) != TT_OK);
}

/* The Stack being changed, followed by the nested Stacks found so far. */
struct tree {
    struct tt_stack_id stacks[STACKS_MAX];
    size_t count;
};

typedef int entry_check(struct tt_admission *admission, const struct tt_inventory_entry *entry,
                        struct tt_err *err);

static int add_nested(const struct tt_object_ref *ref, struct tree *tree, struct tt_err *err)
{
    if (!tt_str_eq_c(ref->group, TT_STACK_GROUP) || !tt_str_eq_c(ref->resource, TT_STACK_PLURAL)) {
        return TT_OK;
    }
    if (tree->count == STACKS_MAX) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "stacks." TT_STACK_GROUP ": the Stack has too many nested Stacks to check "
                       "their objects: change the object that manages it instead");
    }
    tree->stacks[tree->count++] = (struct tt_stack_id){ref->ns, ref->name};
    return TT_OK;
}

/* Runs `check` on the inventories of the Stack and its nested Stacks. */
static int check_entries(struct tt_admission *admission, const struct tt_object *stack,
                         entry_check *check, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO_FREE struct tree *tree = TT_NEW(struct tree);
    int r = TT_OK;
    tree->stacks[tree->count++] =
        (struct tt_stack_id){tt_object_namespace(stack), tt_object_name(stack)};
    for (size_t at = 0; r == TT_OK && at < tree->count; at++) {
        struct tt_inventory rows = {0};
        r = tt_inventory_read(admission->version, scratch, &tree->stacks[at], &rows, err);
        for (size_t i = 0; r == TT_OK && i < rows.count; i++) {
            r = check(admission, &rows.items[i], err);
            r = r == TT_OK ? add_nested(&rows.items[i].ref, tree, err) : r;
        }
    }
    return r;
}

static int check_role(struct tt_admission *admission, const struct tt_inventory_entry *entry,
                      struct tt_err *err)
{
    return tt_str_eq_c(entry->ref.group, TT_RBAC_GROUP)
               ? admission_authorize_role_removal(admission, &entry->ref, err)
               : TT_OK;
}

static int check_roles(struct tt_admission *admission, const struct tt_object *stack,
                       struct tt_err *err)
{
    return admission->subject == NULL || admission_is_superuser(admission) ||
                   !(is_managed(stack) || is_other_tenant(admission, stack))
               ? TT_OK
               : check_entries(admission, stack, check_role, err);
}

/* Reports whether the update makes a deletion of the Stack leave its objects behind. */
static bool orphans_objects(const struct tt_object *stack, const struct tt_object *old)
{
    const struct tt_str own = TT_STR(TT_STACK_FINALIZER), orphan = TT_STR(TT_FINALIZER_ORPHAN);
    return (tt_object_has_finalizer(old, own) && !tt_object_has_finalizer(stack, own)) ||
           (tt_object_has_finalizer(stack, orphan) && !tt_object_has_finalizer(old, orphan)) ||
           (tt_object_retains(stack) && !tt_object_retains(old));
}

/* Skips an absent object, whose namespace may have been deleted with the tenant's permissions. */
static int check_orphan(struct tt_admission *admission, const struct tt_inventory_entry *entry,
                        struct tt_err *err)
{
    if (entry->is_retained || admission_writer_may(admission, "delete", &entry->ref)) {
        return TT_OK;
    }
    struct tt_str key = admission_key(admission, &entry->ref);
    return key.len > 0 && tt_version_get(admission->version, key) == NULL
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "stacks." TT_STACK_GROUP ": this request orphans the stack's objects, and "
                         "requires permission to delete its resource %.*s",
                         TT_STR_ARG(entry->name));
}

struct orphaning {
    struct tt_admission *admission;
    const struct tt_object *stack;
};

static int check_orphans(void *ctx, struct tt_err *err)
{
    const struct orphaning *orphaning = ctx;
    return check_entries(orphaning->admission, orphaning->stack, check_orphan, err);
}

/* Authorizes a tenant with its own permissions, or else those of the Stack's ServiceAccount. */
static int check_orphaning(struct tt_admission *admission, const struct tt_object *stack,
                           struct tt_err *err)
{
    struct orphaning orphaning = {admission, stack};
    int r = check_roles(admission, stack, err);
    if (r != TT_OK || admission->subject == NULL || !is_tenant(admission, stack)) {
        return r;
    }
    if (check_orphans(&orphaning, NULL) != TT_OK) {
        r = admission_run_as(admission, stack, check_orphans, &orphaning, err);
    }
    /* The hub has no inventory of the objects at the sites, so the spec decides for those. */
    return r == TT_OK && admission_is_placed(admission, stack)
               ? admission_authorize_withdrawal(admission, stack,
                                                admission_stack_plugin.authorize_deletion, err)
               : r;
}

static int managed_update(struct tt_admission *admission, struct tt_object *stack,
                          const struct tt_object *old, struct tt_err *err)
{
    if (orphans_objects(stack, old)) {
        return check_orphaning(admission, old, err);
    }
    return admission->subject == NULL || keeps_roles(admission, stack, old)
               ? TT_OK
               : check_roles(admission, old, err);
}

static int managed_delete(struct tt_admission *admission, struct tt_object *stack,
                          const struct tt_delete_options *options, struct tt_err *err)
{
    bool is_orphaning = options->propagation == TT_PROPAGATE_ORPHAN || tt_object_retains(stack);
    return (is_orphaning ? check_orphaning : check_roles)(admission, stack, err);
}

const struct tt_admission_plugin admission_managed_stack_plugin = {
    .name = "ManagedStack",
    .resources = {ADMISSION_RESOURCE(TT_STACK_GROUP, TT_STACK_PLURAL)},
    .on_update = managed_update,
    .on_delete = managed_delete,
};
