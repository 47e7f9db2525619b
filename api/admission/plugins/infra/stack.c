/* Admits the writes and deletions of Stacks with the rules in stack_access.c.
 *
 * Happy path: the graph is read and validated, its resources and removals are authorized, and the
 * retention settings of removed resources are recorded. An update that leaves the spec unchanged
 * needs no authorization, unless it changes the owning stack or adds an owner reference. Failure:
 * 422 with the field, or 403 with the resource and the missing permission. */
#include "api/admission/plugins/infra/stack.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/stack_access.h"
#include "api/admission/plugins/owners.h"
#include "api/admission/plugins/site/withdrawal.h"
#include "api/admission/protection.h"
#include "model/patch/three_way.h"
#include "model/stack/edit.h"
#include "model/stack/interpolate.h"
#include "model/stack/retention.h"

static int spec_of(const struct tt_object *object, struct tt_arena *scratch, yyjson_val **ret_spec,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    if (spec != NULL) {
        tt_json_mut_write(&text, spec);
    }
    int r = tt_buf_ok(&text)
                ? tt_json_read(scratch, spec != NULL ? tt_buf_view(&text) : TT_STR("{}"), &doc, err)
                : TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
    *ret_spec = r == TT_OK ? yyjson_doc_get_root(doc) : NULL;
    return r;
}

/* A write of a stack. */
struct write {
    struct tt_admission *admission;
    struct tt_arena *scratch;
    struct tt_object *object;
    const struct tt_object *old; /* NULL for a new stack */
    yyjson_val *outputs;         /* may be NULL */
    const bool *is_edited;       /* see tt_edit_find; NULL means all resources */
    struct admission_stack_removals removals;
};

/* Validates only the edited resources, so that unchanged ones neither block nor slow down an
 * edit. */
static int check(const struct write *write, struct tt_err *err)
{
    struct tt_issues issues;
    size_t work;
    tt_issues_init(&issues, write->scratch);
    int r = tt_graph_check(write->removals.after, write->outputs, write->is_edited, &issues, &work,
                           err);
    admission_count_work(write->admission, work);
    return r;
}

/* Returns the stack's owner annotation. The owning stack may change it without further
 * authorization. */
static struct tt_str owner_of(const struct tt_object *stack)
{
    return tt_json_mut_str_of(tt_json_member(tt_json_mut_get(stack->root, "metadata.annotations"),
                                             TT_STR(TT_STACK_ANNOTATION)));
}

/* Authorizes the resources and the removals of a user's write. A resource whose entry is unchanged
 * is not removed, nor is anything nested in it. */
static int authorize_write(void *ctx, struct tt_err *err)
{
    const struct write *write = ctx;
    const struct tt_graph *graph = write->removals.after;
    int r = owner_of(write->object).len == 0 ? tt_graph_check_top_level(graph, err) : TT_OK;
    r = r ? r
          : admission_authorize_stack_edit(write->admission, graph, write->removals.before,
                                           write->is_edited, write->outputs, err);
    return r || !write->old
               ? r
               : admission_authorize_stack_removals(write->admission, &write->removals, err);
}

/* Records which of the removed resources are retained. `before` may be incomplete. */
static int record_removals(const struct write *write, const struct tt_graph *before,
                           struct tt_err *err)
{
    const struct tt_retention_edit edit = {.version = write->admission->version,
                                           .arena = write->scratch,
                                           .stack = write->removals.stack,
                                           .is_by_user = write->admission->subject != NULL,
                                           .before = before,
                                           .after = write->removals.after};
    return tt_retention_record(&edit, write->old, write->object, err);
}

/* The deletion of a stack, for authorize_deletion. */
struct deletion {
    struct tt_admission *admission;
    const struct tt_object *stack;
    bool ignores_protection;
    struct tt_buf *releases; /* see tt_authorize_inventory; may be NULL */
};

static int authorize_deletion(void *ctx, struct tt_err *err)
{
    const struct deletion *deletion = ctx;
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    const struct tt_stack_id id = {tt_object_namespace(deletion->stack),
                                   tt_object_name(deletion->stack)};
    struct tt_graph_source stored = {.arena = scratch, .ns = id.ns};
    struct tt_graph graph = {0};
    int r = spec_of(deletion->stack, scratch, &stored.spec, err);
    if (r) {
        return r;
    }
    bool is_known = admission_read_stack_graph(deletion->admission, stored, &graph, NULL) == TT_OK;
    const struct admission_stack_removals removals = {.stack = id,
                                                      .before = is_known ? &graph : NULL,
                                                      .ignores_protection =
                                                          deletion->ignores_protection};
    r = admission_authorize_stack_removals(deletion->admission, &removals, err);
    return r ? r
             : tt_authorize_inventory(deletion->admission, id.ns, id.name, deletion->releases, err);
}

/* Authorizes a user's deletion with their own permissions or those of the ServiceAccount. Prefers
 * the ServiceAccount if the user would have to release objects. */
static int admit_deletion(struct deletion *deletion, struct tt_err *err)
{
    struct tt_buf *releases = deletion->releases;
    int own = authorize_deletion(deletion, NULL);
    if (own == TT_OK && (releases == NULL || releases->len == 0)) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf of_account;
    tt_buf_init(&of_account, TT_RETENTION_RELEASES_SIZE_MAX);
    struct deletion as_account = *deletion;
    as_account.releases = releases != NULL ? &of_account : NULL;
    int r = admission_run_as(deletion->admission, deletion->stack, authorize_deletion, &as_account,
                             own == TT_OK ? NULL : err);
    if (r == TT_OK && releases != NULL) {
        tt_buf_fini(releases);
        *releases = of_account;
        of_account = (struct tt_buf){0};
    }
    return own == TT_OK ? TT_OK : r;
}

static bool is_unchanged(const struct tt_admission *admission, const struct tt_object *object,
                         const struct tt_object *old)
{
    return tt_json_equal(yyjson_mut_obj_get(object->root, "spec"),
                         yyjson_mut_obj_get(old->root, "spec")) &&
           (!admission->subject || tt_str_eq(owner_of(object), owner_of(old)));
}

/* Authorizes a request that can make the sites of a placed stack delete or retain its objects. */
static int authorize_withdrawal(struct tt_admission *admission, const struct tt_object *stack,
                                struct tt_err *err)
{
    return admit_deletion(&(struct deletion){admission, stack, true, NULL}, err);
}

static bool is_rolling_back(const struct tt_object *stack)
{
    return yyjson_mut_obj_get(tt_json_mut_get(stack->root, "metadata.annotations"),
                              TT_STACK_ROLLBACK) != NULL;
}

/* Authorizes an update that changes which objects a controller, which enforces protection, deletes
 * later. The update adds an owner or an outer stack, adds or removes the rollback annotation, or
 * removes the policy Retain on which the deletion of an outer stack may have relied. */
static int authorize_later_deletion(struct tt_admission *admission, const struct tt_object *object,
                                    const struct tt_object *old, struct tt_err *err)
{
    bool ends_retention = tt_object_retains(old) && !tt_object_retains(object);
    bool has_new_outer = owner_of(object).len > 0 && !tt_str_eq(owner_of(object), owner_of(old));
    if (admission->subject &&
        (ends_retention || has_new_outer || admission_has_new_owners(object, old) ||
         is_rolling_back(object) != is_rolling_back(old))) {
        return authorize_withdrawal(admission, old, err);
    }
    const struct tt_object_ref ref = admission_ref(old);
    return ends_retention ? tt_authorize_inventory(admission, ref.ns, ref.name, NULL, err) : TT_OK;
}

/* Rejects a controller's removal of a protected resource, unless the protection came from the outer
 * stack that now writes this one: the edit of that stack has been checked. */
static int check_deputy_removals(const struct write *write, struct tt_err *err)
{
    struct tt_admission *admission = write->admission;
    struct admission_stack_removals removals = write->removals;
    if (admission->subject != NULL || admission->deputy == NULL || removals.before == NULL ||
        (admission->deputy->stack_name.len > 0 &&
         tt_json_mut_get(write->old->root, "status.author.stack") != NULL)) {
        return TT_OK;
    }
    removals.ignores_permissions = true;
    return admission_authorize_stack_removals(admission, &removals, err);
}

static int stack_update(struct tt_admission *admission, struct tt_object *object,
                        const struct tt_object *old, struct tt_err *err)
{
    /* Its deletion was admitted without a check of permissions or protection. */
    if (old && tt_object_is_deleting(old) && tt_object_retains(old) && !tt_object_retains(object)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "stacks." TT_STACK_GROUP
                       ": the stack is being deleted, so spec.deletionPolicy must remain Retain");
    }
    int r = old ? authorize_later_deletion(admission, object, old, err) : TT_OK;
    if (r) {
        return r;
    }
    if (old && is_unchanged(admission, object, old) &&
        !admission_is_reauthorized(admission, object, old)) {
        return tt_retention_keep(old, object, err);
    }
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct tt_graph_source source = {.arena = scratch, .ns = tt_object_namespace(object)};
    struct tt_graph graph = {0};
    r = spec_of(object, scratch, &source.spec, err);
    r = r ? r : admission_read_stack_graph(admission, source, &graph, err);
    const struct tt_stack_edit edit = {.graph = &graph,
                                       .outputs = yyjson_obj_get(source.spec, "outputs")};
    r = r ? r : admission_stack_edit(admission, object, old, &edit, err);
    bool keeps_author = r != TT_OK || (admission_only_operates(admission, object, old) &&
                                       admission_is_superuser(admission));
    return keeps_author ? r : admission_record_author(admission, object, err);
}

int admission_stack_edit(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, const struct tt_stack_edit *edit,
                         struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    const struct tt_stack_id id = {edit->graph->ns, tt_object_name(object)};
    struct tt_graph before = {0};
    /* The spec may be partial. */
    struct tt_graph_source stored = {.arena = scratch, .ns = id.ns, .is_refs_only = true};
    int r = old ? spec_of(old, scratch, &stored.spec, err) : TT_OK;
    /* Its kinds may no longer exist. */
    bool is_known = !r && old && !admission_read_stack_graph(admission, stored, &before, NULL);
    struct write write = {
        .admission = admission,
        .scratch = scratch,
        .object = object,
        .old = old,
        .outputs = edit->outputs,
        .is_edited = is_known ? tt_edit_find(object, &before, edit->graph, scratch) : NULL,
        .removals = {.stack = id, .before = is_known ? &before : NULL, .after = edit->graph}};
    r = r ? r : check(&write, err);
    /* A nested stack's resources were authorized with those of the outer stack. */
    r = r ? r
          : admission_run_as(admission, object, admission->subject ? authorize_write : NULL, &write,
                             err);
    if (r || !old || (r = check_deputy_removals(&write, err)) != TT_OK) {
        return r;
    }
    return is_unchanged(admission, object, old) ? tt_retention_keep(old, object, err)
                                                : record_removals(&write, &before, err);
}

/* Admits an orphan deletion, which retains the stack's objects, including those at its sites. */
static int retain(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    int r = !tt_object_retains(object) && admission_may_be_placed(admission, object)
                ? admission_authorize_withdrawal(admission, object, authorize_withdrawal, err)
                : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    bool ok = tt_json_set_str(object->doc, object->root, "spec.deletionPolicy", TT_STR("Retain"));
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
}

static int stack_delete(struct tt_admission *admission, struct tt_object *object,
                        const struct tt_delete_options *options, struct tt_err *err)
{
    if (options->propagation == TT_PROPAGATE_ORPHAN && !tt_object_is_deleting(object)) {
        return retain(admission, object, err);
    }
    if (!admission->subject || tt_object_retains(object)) {
        return TT_OK; /* none of its objects is deleted */
    }
    TT_AUTO_BUF struct tt_buf releases;
    tt_buf_init(&releases, TT_RETENTION_RELEASES_SIZE_MAX);
    int r = admit_deletion(&(struct deletion){admission, object, false, &releases}, err);
    r = r ? r : tt_retention_record_deletion(admission->version, admission->kinds, object, err);
    return r || tt_object_is_deleting(object)
               ? r
               : tt_retention_record_releases(object, &releases, err);
}

static int stack_create(struct tt_admission *admission, struct tt_object *stack, struct tt_err *err)
{
    int r = stack_update(admission, stack, NULL, err);
    return r ? r : tt_retention_keep(NULL, stack, err);
}

const struct tt_admission_plugin admission_stack_plugin = {
    .name = "Stack",
    .resources = {ADMISSION_RESOURCE("infra.tutti.dev", "stacks")},
    .on_create = stack_create,
    .on_update = stack_update,
    .on_delete = stack_delete,
    .authorize_deletion = authorize_withdrawal,
};
