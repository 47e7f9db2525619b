/* The namespace controller empties a terminating namespace and then removes its "kubernetes"
 * finalizer, which deletes it.
 *
 * Objects are deleted kind by kind as DELETE requests would, respecting finalizers and grace
 * periods. An object that cannot be deleted yet (a Terraform state that manages resources) stays,
 * and so do the Secrets. When a pass can make no progress, the conditions NamespaceContentRemaining
 * and NamespaceFinalizersRemaining list what remains.
 *
 * Admission rejects creates in a terminating namespace and compares the namespace's row, so no
 * object can be created between the last scan and the removal. */
#include "model/object/strategy.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/condition.h"

enum { DELETE_MAX = 100, REQUEUE_AFTER_MS = 1000, FINALIZERS_MAX = 16, TEXT_SIZE_MAX = 4096 };

/* A finalizer and the number of objects that have it. */
struct holder {
    struct tt_str name; /* in the pass's arena */
    size_t count;
};
struct namespace_plan {
    struct tt_pass *pass;                  /* borrowed */
    struct tt_str name;                    /* borrowed; the namespace */
    size_t left;                           /* objects that still exist */
    struct tt_buf kinds;                   /* remaining objects per kind, as text */
    const char *refusal;                   /* why a deletion was rejected; in the pass's arena */
    struct holder holders[FINALIZERS_MAX]; /* further finalizers are not reported */
    size_t holder_count;
};

static void count_finalizer(struct namespace_plan *plan, struct tt_str name)
{
    for (size_t i = 0; i < plan->holder_count; i++) {
        if (tt_str_eq(plan->holders[i].name, name)) {
            plan->holders[i].count++;
            return;
        }
    }
    char *copy = plan->holder_count < FINALIZERS_MAX
                     ? tt_arena_strndup(plan->pass->arena, name.ptr, name.len)
                     : NULL;
    if (copy != NULL) {
        plan->holders[plan->holder_count++] = (struct holder){tt_str(copy, name.len), 1};
    }
}

static int try_delete(struct namespace_plan *plan, const struct tt_view *view, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_pass_delete(plan->pass, view, -1, &why);
    if (r == TT_ECONFLICT) {
        plan->refusal = tt_arena_printf(plan->pass->arena, "%s", tt_err_cause(&why));
        return plan->refusal != NULL ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "report a rejected deletion: memory limit exceeded");
    }
    return r == TT_OK ? r : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

static int delete_one(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct namespace_plan *plan = ctx;
    size_t index;
    size_t count;
    yyjson_val *finalizer;
    plan->left++;
    yyjson_arr_foreach(tt_json_get(view->root, "metadata.finalizers"), index, count, finalizer)
    {
        count_finalizer(plan, tt_json_str_of(finalizer));
    }
    if (plan->pass->write_count >= DELETE_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more objects will be deleted in the next pass");
    }
    return try_delete(plan, view, err);
}

static int empty_kind(struct namespace_plan *plan, const struct tt_kind *kind, struct tt_err *err)
{
    const struct tt_object_ref prefix = {
        .group = kind->group, .resource = kind->plural, .ns = plan->name};
    size_t before = plan->left;
    int r = tt_pass_each(plan->pass, &prefix, delete_one, plan, err);
    if (plan->left > before) {
        tt_buf_printf(&plan->kinds, "%s%.*s.%.*s has %zu resource instances",
                      plan->kinds.len > 0 ? ", " : "", TT_STR_ARG(kind->plural),
                      TT_STR_ARG(kind->group), plan->left - before);
    }
    return r;
}

static int empty_kinds(struct namespace_plan *plan, bool are_sealed, struct tt_err *err)
{
    int r = TT_OK;
    size_t count = tt_kinds_count(plan->pass->kinds);
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        const struct tt_kind *kind = tt_kinds_at(plan->pass->kinds, i);
        if (kind->namespaced && !kind->is_other_version &&
            tt_kind_behaviour(kind)->is_sealed == are_sealed) {
            r = empty_kind(plan, kind, err);
        }
    }
    return r;
}

/* Deletes the namespace's objects. Secrets stay while any deletion is blocked, because external
 * cleanup may need credentials. */
static int empty(struct namespace_plan *plan, struct tt_err *err)
{
    int r = empty_kinds(plan, false, err);
    bool is_held = plan->holder_count > 0 || plan->refusal != NULL;
    return r == TT_OK && !is_held ? empty_kinds(plan, true, err) : r;
}

/* Sets the conditions that list the remaining content, in Kubernetes' wording. */
static bool put_conditions(struct namespace_plan *plan, struct tt_object *object)
{
    TT_AUTO_BUF struct tt_buf finalizers;
    tt_buf_init(&finalizers, TEXT_SIZE_MAX);
    for (size_t i = 0; i < plan->holder_count; i++) {
        tt_buf_printf(&finalizers, "%s%.*s in %zu resource instances", i > 0 ? ", " : "",
                      TT_STR_ARG(plan->holders[i].name), plan->holders[i].count);
    }
    char *remaining =
        tt_arena_printf(plan->pass->arena, "Some resources are remaining: %.*s%s%s",
                        TT_STR_ARG(tt_buf_view(&plan->kinds)), plan->refusal != NULL ? "; " : "",
                        plan->refusal != NULL ? plan->refusal : "");
    char *held = tt_arena_printf(plan->pass->arena,
                                 "Some content in the namespace has finalizers remaining: %.*s",
                                 TT_STR_ARG(tt_buf_view(&finalizers)));
    if (remaining == NULL || held == NULL) {
        return false;
    }
    bool any = plan->holder_count > 0;
    const struct tt_condition content = {.type = "NamespaceContentRemaining",
                                         .status = "True",
                                         .reason = "SomeResourcesRemain",
                                         .message = tt_str_c(remaining)};
    const struct tt_condition holders = {
        .type = "NamespaceFinalizersRemaining",
        .status = any ? "True" : "False",
        .reason = any ? "SomeFinalizersRemain" : "ContentHasNoFinalizers",
        .message = any ? tt_str_c(held) : TT_STR("All content-preserving finalizers finished")};
    return tt_object_set_condition(object, &content, plan->pass->now_ms, false) &&
           tt_object_set_condition(object, &holders, plan->pass->now_ms, false);
}

static int tell(struct namespace_plan *plan, const struct tt_view *ns, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, ns, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (!put_conditions(plan, &object)) {
        return TT_FAIL(err, TT_ETOOLARGE, "write conditions: memory limit exceeded");
    }
    return tt_pass_update_status(plan->pass, ns, &object, err);
}

static int finish(struct namespace_plan *plan, const struct tt_view *ns, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(plan->pass, ns, &object, err);
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove_path(object.root, "spec.finalizers"); /* may be absent */
    if (tt_object_deletion_complete(&object)) {
        return tt_pass_remove(plan->pass, ns, err);
    }
    return tt_pass_replace(plan->pass, ns, &object, err);
}

static int plan_deletion(struct namespace_plan *plan, const struct tt_view *ns, struct tt_err *err)
{
    int r = empty(plan, err);
    if (r != TT_OK) {
        return r;
    }
    if (plan->left > 0) {
        plan->pass->requeue_after_ms = REQUEUE_AFTER_MS; /* wait for pods and finalizers */
        return plan->pass->write_count == 0 ? tell(plan, ns, err) : TT_OK;
    }
    if (tt_json_get(ns->root, "spec.finalizers") == NULL) {
        return TT_OK; /* already emptied; metadata.finalizers remain */
    }
    return finish(plan, ns, err);
}

static int reconcile_namespace(struct tt_controller *self, struct tt_pass *pass,
                               const struct tt_view *view, struct tt_err *err)
{
    struct namespace_plan plan = {.pass = pass, .name = view->ref.name};
    (void)self; /* the controller has no state */
    if (!tt_view_is_deleting(view)) {
        return TT_OK;
    }
    tt_buf_init(&plan.kinds, TEXT_SIZE_MAX);
    int r = plan_deletion(&plan, view, err);
    tt_buf_fini(&plan.kinds);
    return r;
}

static const struct tt_controller declaration = {
    .name = "namespace",
    .resource = {.plural = "namespaces",
                 .is_cluster_scoped = true,
                 .predicate = tt_predicate_exists},
    .reconcile_object = reconcile_namespace,
    .reconciles_deleting = true,
    .needs_all_kinds = true,
};

struct tt_controller *tt_namespace_controller_new(void)
{
    return tt_controller_new(&declaration);
}
