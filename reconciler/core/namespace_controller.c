/* The namespace controller empties a terminating namespace and then removes its "kubernetes"
 * finalizer, which deletes it.
 *
 * Objects are deleted kind by kind as DELETE requests would, respecting finalizers and grace
 * periods. An object that cannot be deleted yet (a protected one, or a Terraform state that manages
 * resources) stays, and so do the Secrets. When a pass can make no progress, the conditions
 * NamespaceContentRemaining and NamespaceFinalizersRemaining list what remains. The same applies to
 * a deletion that admission denies, which NamespaceDeletionContentFailure reports.
 *
 * Restrictions such as NetworkPolicies and ResourceQuotas are deleted with the Secrets, after the
 * last pod. A terminating pod still has traffic (CVE-2024-7598) and can be resized. The parameters
 * of admission policies also wait for the pods, but not for finalizers, which may wait for them.
 *
 * A user who keeps updating one object makes every transaction that deletes it fail. Once the
 * deletion is overdue, each pass therefore deletes objects of only one random kind, which
 * eventually removes that user's RoleBinding. The conditions must not depend on that order, because
 * each change of the status enqueues the namespace again.
 *
 * Admission rejects creates in a terminating namespace and compares the namespace's row, so no
 * object can be created between the last scan and the removal. */
#include <stdio.h>

#include "api/auth/login_token.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/object/strategy.h"
#include "reconciler/core/core.h"
#include "reconciler/core/deletion.h"
#include "reconciler/engine/admission/reviewed.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/pass_capacity.h"

enum { DELETE_MAX = 100, FINALIZERS_MAX = 16, TEXT_SIZE_MAX = 4096, NAME_SIZE = 320 };
enum { OVERDUE_MS = 10000 };
#define OWNER_ROWS "t/" TT_NAME_OWNERS_TABLE

/* A finalizer and the number of objects that have it. */
struct holder {
    char name[NAME_SIZE];
    size_t count;
};
struct namespace_pass {
    struct tt_pass *pass;                  /* borrowed */
    struct tt_str name;                    /* borrowed; the namespace */
    size_t left;                           /* objects that still exist */
    size_t *left_by_kind;                  /* borrowed; indexed like the pass's kinds */
    char *rejection;                       /* owned; the alphabetically first error message */
    const char *denial;                    /* the first by admission; in the pass's arena */
    struct holder holders[FINALIZERS_MAX]; /* the alphabetically first names, sorted */
    size_t holder_count;
    size_t left_before; /* `left` before the current kind */
    bool awaits_pods;   /* the current kind is not deleted yet */
    bool is_overdue;    /* the deletion began more than OVERDUE_MS ago */
};

static void count_finalizer(struct namespace_pass *rec, struct tt_str name)
{
    size_t at = 0;
    name = tt_str_head(name, NAME_SIZE - 1);
    while (at < rec->holder_count && tt_str_cmp(tt_str_c(rec->holders[at].name), name) < 0) {
        at++;
    }
    if (at == FINALIZERS_MAX) {
        return;
    }
    struct holder *holder = &rec->holders[at];
    if (at == rec->holder_count || !tt_str_eq_c(name, holder->name)) {
        rec->holder_count += rec->holder_count < FINALIZERS_MAX;
        memmove(holder + 1, holder, (rec->holder_count - at - 1) * sizeof *holder);
        (void)snprintf(holder->name, NAME_SIZE, "%.*s", TT_STR_ARG(name)); /* it fits */
        holder->count = 0;
    }
    holder->count++;
}

static int try_delete(struct namespace_pass *rec, const struct tt_view *view, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    int r = deletion_check_cascade(rec->pass, view, &why);
    if (r == TT_OK) {
        r = tt_pass_delete(rec->pass, view, -1, &why);
    }
    if (r == TT_ECONFLICT &&
        (rec->rejection == NULL || strcmp(tt_err_cause(&why), rec->rejection) < 0)) {
        tt_free(rec->rejection);
        rec->rejection = tt_xasprintf("%s", tt_err_cause(&why));
    }
    return r == TT_OK || r == TT_ECONFLICT ? TT_OK : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

/* Reviews a deletion like tt_reviewed_check_delete. An object that changes during each webhook call
 * would keep the pass pending, so it eventually waits for the next round instead. */
static int review(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    bool was_pending = pass->is_pending;
    int r = tt_reviewed_check_delete(pass, view, err);
    if (r != TT_OK || was_pending || !pass->is_pending || !tt_reviewed_has_excess_calls(pass)) {
        return r;
    }
    pass->is_pending = false;
    pass->round->position++;
    return TT_FAIL(err, TT_EPENDING, "the object keeps changing");
}

/* Deletes the object if admission allows it. Otherwise keeps the first denial of the pass. */
static int review_and_delete(struct namespace_pass *rec, const struct tt_view *view,
                             struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    struct tt_err why;
    tt_err_init(&why);
    int r = review(pass, view, &why);
    if (r == TT_OK) {
        return try_delete(rec, view, err);
    }
    if (r == TT_EPENDING && pass->round->is_full && pass->write_count > 0) {
        return TT_FAIL(err, TT_EBUSY, "more objects will be reviewed in the next pass");
    }
    if (r == TT_ECONFLICT && rec->denial == NULL) {
        rec->denial = tt_arena_printf(pass->arena, "Failed to delete %.*s/%.*s: %s",
                                      TT_STR_ARG(view->ref.resource), TT_STR_ARG(view->ref.name),
                                      tt_err_cause(&why));
    }
    return r == TT_ECONFLICT || r == TT_EPENDING ? TT_OK
                                                 : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

/* Reports whether admission has blocked a deletion in this pass. */
static bool awaits_admission(const struct namespace_pass *rec)
{
    return rec->pass->round->position > 0 || rec->pass->round->is_full;
}

static int delete_one(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct namespace_pass *rec = ctx;
    size_t index;
    size_t count;
    yyjson_val *finalizer;
    if (rec->left++ == rec->left_before) {
        rec->awaits_pods = deletion_awaits_pods(rec->pass, &view->ref);
    }
    yyjson_arr_foreach(tt_json_get(view->root, "metadata.finalizers"), index, count, finalizer)
    {
        count_finalizer(rec, tt_json_str_of(finalizer));
    }
    if (rec->pass->write_count >= DELETE_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more objects will be deleted in the next pass");
    }
    return rec->awaits_pods ? TT_OK : review_and_delete(rec, view, err);
}

static int empty_kind(struct namespace_pass *rec, size_t at, struct tt_err *err)
{
    const struct tt_kind *kind = tt_kinds_at(rec->pass->kinds, at);
    const struct tt_object_ref prefix = {
        .group = kind->group, .resource = kind->plural, .ns = rec->name};
    rec->left_before = rec->left;
    int r = tt_pass_each(rec->pass, &prefix, delete_one, rec, err);
    rec->left_by_kind[at] = rec->left - rec->left_before;
    return r;
}

/* Reports whether `kind` is deleted in the last phase. The encrypted kinds include Secrets, which
 * external cleanup may need, and Stacks, which may manage restrictions. */
static bool is_deleted_last(const struct tt_kind *kind)
{
    return tt_kind_strategy(kind)->is_encrypted ||
           deletion_is_restriction(kind->group, kind->plural);
}

static int empty_kinds(struct namespace_pass *rec, bool is_last_phase, struct tt_err *err)
{
    int r = TT_OK;
    size_t count = tt_kinds_count(rec->pass->kinds);
    TT_AUTO_FREE size_t *order = tt_xcalloc(count + 1, sizeof *order);
    struct tt_rng rng;
    tt_rng_seed(&rng, rec->pass->round->seed);
    for (size_t i = 0; i < count; i++) { /* Fisher-Yates shuffle */
        size_t at = rec->is_overdue ? (size_t)tt_rng_below(&rng, i + 1) : i;
        order[i] = order[at];
        order[at] = i;
    }
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        const struct tt_kind *kind = tt_kinds_at(rec->pass->kinds, order[i]);
        if (kind->namespaced && !kind->is_other_version && is_deleted_last(kind) == is_last_phase) {
            r = empty_kind(rec, order[i], err);
        }
        /* A pending pass continues, or it would wait for a hung webhook once for each kind. */
        if (r == TT_OK && rec->is_overdue && rec->pass->write_count > 0 && !rec->pass->is_pending) {
            return TT_FAIL(err, TT_EBUSY, "other kinds will be deleted in the next pass");
        }
    }
    return r;
}

/* Deletes the namespace's objects. The last phase waits for pods and for blocked deletions. */
static int empty(struct namespace_pass *rec, struct tt_err *err)
{
    int r = empty_kinds(rec, false, err);
    bool is_blocked = deletion_has_pods(rec->pass->version, rec->name) || rec->holder_count > 0 ||
                      rec->rejection != NULL || awaits_admission(rec);
    return r == TT_OK && !is_blocked ? empty_kinds(rec, true, err) : r;
}

static void list_kinds(const struct namespace_pass *rec, struct tt_buf *out)
{
    for (size_t i = 0; i < tt_kinds_count(rec->pass->kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(rec->pass->kinds, i);
        if (rec->left_by_kind[i] > 0) {
            tt_buf_printf(out, "%s%.*s.%.*s has %zu resource instances", out->len > 0 ? ", " : "",
                          TT_STR_ARG(kind->plural), TT_STR_ARG(kind->group), rec->left_by_kind[i]);
        }
    }
}

/* Sets the conditions that list the remaining content, in Kubernetes' wording. */
static bool put_conditions(struct namespace_pass *rec, struct tt_object *object)
{
    TT_AUTO_BUF struct tt_buf finalizers;
    TT_AUTO_BUF struct tt_buf kinds;
    tt_buf_init(&finalizers, TEXT_SIZE_MAX);
    tt_buf_init(&kinds, TEXT_SIZE_MAX);
    list_kinds(rec, &kinds);
    for (size_t i = 0; i < rec->holder_count; i++) {
        tt_buf_printf(&finalizers, "%s%s in %zu resource instances", i > 0 ? ", " : "",
                      rec->holders[i].name, rec->holders[i].count);
    }
    char *remaining = tt_arena_printf(
        rec->pass->arena, "Some resources are remaining: %.*s%s%s", TT_STR_ARG(tt_buf_view(&kinds)),
        rec->rejection != NULL ? "; " : "", rec->rejection != NULL ? rec->rejection : "");
    char *held = tt_arena_printf(rec->pass->arena,
                                 "Some content in the namespace has finalizers remaining: %.*s",
                                 TT_STR_ARG(tt_buf_view(&finalizers)));
    if (remaining == NULL || held == NULL) {
        return false;
    }
    bool any = rec->holder_count > 0;
    const struct tt_condition content = {.type = "NamespaceContentRemaining",
                                         .status = "True",
                                         .reason = "SomeResourcesRemain",
                                         .message = tt_str_c(remaining)};
    const struct tt_condition holders = {
        .type = "NamespaceFinalizersRemaining",
        .status = any ? "True" : "False",
        .reason = any ? "SomeFinalizersRemain" : "ContentHasNoFinalizers",
        .message = any ? tt_str_c(held) : TT_STR("All content-preserving finalizers finished")};
    return tt_object_set_condition(object, &content, rec->pass->now_ms, false) &&
           tt_object_set_condition(object, &holders, rec->pass->now_ms, false);
}

/* Sets the condition that reports a denial. Keeps its message until the next round starts. */
static bool put_denial(struct namespace_pass *rec, const struct tt_view *ns,
                       struct tt_object *object)
{
    struct tt_condition failure = {.type = "NamespaceDeletionContentFailure",
                                   .status = "False",
                                   .reason = "ContentDeleted",
                                   .message = TT_STR("Admission denies no deletion")};
    bool is_reported = tt_view_condition_true(ns, failure.type, NULL);
    if (rec->denial != NULL && (!is_reported || rec->pass->round->skip_count == 0)) {
        failure.status = "True";
        failure.reason = "ContentDeletionFailed";
        failure.message = tt_str_c(rec->denial);
        tt_pass_event(rec->pass, ns, TT_EVENT_WARNING, "FailedDelete", "%s", rec->denial);
    } else if (!is_reported || awaits_admission(rec)) {
        return true;
    }
    return tt_object_set_condition(object, &failure, rec->pass->now_ms, false);
}

static int write_status(struct namespace_pass *rec, const struct tt_view *ns, struct tt_err *err)
{
    struct tt_object object;
    rec->pass->is_bounded = true; /* an administrator needs the conditions to free the space */
    int r = tt_pass_edit(rec->pass, ns, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (!put_conditions(rec, &object) || !put_denial(rec, ns, &object)) {
        return TT_FAIL(err, TT_ETOOLARGE, "write conditions: memory limit exceeded");
    }
    return tt_pass_update_status(rec->pass, ns, &object, err);
}

/* Deletes the revocations of login tokens, which are invalid without their ServiceAccounts. */
static int remove_revocations(struct namespace_pass *rec, struct tt_err *err)
{
    const struct tt_str table = TT_STR(TT_LOGIN_TOKEN_TABLE);
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_KEY_SIZE_MAX);
    tt_login_token_rows(rec->name, 0, &from);
    tt_login_token_rows(rec->name, UINT64_MAX, &to);
    int r = tt_scan_new(rec->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(item->key, strlen(TT_LOGIN_TOKEN_ROWS));
        r = tt_pass_remove_row(rec->pass, table, id, err);
    }
    return r;
}

/* Removes the Node of `row` if it is dedicated to the namespace, and marks the owner as deleted.
 * Does not mark a revoked name, which a newer row would let the next namespace claim. */
static int release_node(struct namespace_pass *rec, const struct tt_item *row, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"),
                                      .name = tt_str_skip(row->key, strlen(OWNER_ROWS "/"))};
    struct tt_view node;
    int r = tt_pass_peek_object(rec->pass, &ref, &node, err);
    if (r == TT_OK && tt_str_eq(tt_node_dedicated_to(node.root), rec->name)) {
        r = tt_pass_remove(rec->pass, &node, err);
    }
    TT_AUTO_FREE char *key = tt_xasprintf("t/revocations/agent.%.*s", TT_STR_ARG(ref.name));
    const struct tt_item *revocation = tt_version_get(rec->pass->version, tt_str_c(key));
    if (r != TT_OK || !tt_str_eq(row->value.bytes, rec->name) ||
        (revocation != NULL && revocation->mod_revision > row->mod_revision)) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf owner;
    tt_buf_init(&owner, NAME_SIZE);
    tt_buf_printf(&owner, "%.*s" TT_OWNER_DELETED, TT_STR_ARG(rec->name));
    return tt_pass_put_row(rec->pass, TT_STR(TT_NAME_OWNERS_TABLE), ref.name, &owner, err);
}

/* Keeps the machines of a tenant from running the pods of a later namespace of this name. Returns
 * TT_EBUSY after any write, so that the next pass finds a Node that has registered meanwhile. */
static int release_nodes(struct namespace_pass *rec, struct tt_err *err)
{
    if (!tt_pass_has_tenants(rec->pass, rec->name)) {
        return TT_OK;
    }
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(rec->pass->version, TT_STR(OWNER_ROWS "/"), TT_STR(OWNER_ROWS "0"), 0,
                        &scan, err);
    for (const struct tt_item *row; r == TT_OK && (row = tt_scan_next(scan)) != NULL;) {
        if (tt_str_eq(row->value.bytes, rec->name) ||
            tt_str_eq(tt_deleted_owner(row->value.bytes), rec->name)) {
            r = release_node(rec, row, err);
        }
    }
    return r == TT_OK && rec->pass->write_count > 0
               ? TT_FAIL(err, TT_EBUSY, "the next pass removes the namespace")
               : r;
}

static int finish(struct namespace_pass *rec, const struct tt_view *ns, struct tt_err *err)
{
    struct tt_object object;
    /* These rows serialize the writes of a namespace. */
    static const char *const tables[] = {"rbac-growth", "share-growth", "workflow-aliases",
                                         TT_TEARDOWN_TABLE};
    rec->pass->is_essential = true; /* it only frees space */
    int r = release_nodes(rec, err);
    r = r == TT_OK ? remove_revocations(rec, err) : r;
    for (size_t i = 0; r == TT_OK && i < sizeof tables / sizeof tables[0]; i++) {
        r = tt_pass_remove_row(rec->pass, tt_str_c(tables[i]), rec->name, err);
    }
    if (r == TT_OK) {
        r = tt_pass_edit(rec->pass, ns, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove_path(object.root, "spec.finalizers"); /* may be absent */
    if (tt_object_deletion_complete(&object)) {
        return tt_pass_remove(rec->pass, ns, err);
    }
    return tt_pass_replace(rec->pass, ns, &object, err);
}

static int reconcile_deletion(struct namespace_pass *rec, const struct tt_view *ns,
                              struct tt_err *err)
{
    int r = empty(rec, err);
    if (r != TT_OK) {
        return r;
    }
    if (rec->left > 0) {
        rec->pass->requeue_after_ms = deletion_poll_ms(rec->pass); /* for pods and finalizers */
        return rec->pass->write_count == 0 ? write_status(rec, ns, err) : TT_OK;
    }
    if (tt_json_get(ns->root, "spec.finalizers") == NULL) {
        return TT_OK; /* already emptied; metadata.finalizers remain */
    }
    return finish(rec, ns, err);
}

static int reconcile_namespace(struct tt_controller *self, struct tt_pass *pass,
                               const struct tt_view *view, struct tt_err *err)
{
    struct namespace_pass rec = {.pass = pass, .name = view->ref.name};
    (void)self; /* the controller has no state */
    if (!tt_view_is_deleting(view)) {
        return TT_OK;
    }
    uint64_t since_ms = 0;
    rec.is_overdue = tt_time_parse(tt_view_str(view, "metadata.deletionTimestamp"), &since_ms) &&
                     pass->now_ms > since_ms + OVERDUE_MS;
    TT_AUTO_FREE size_t *counts = tt_xcalloc(tt_kinds_count(pass->kinds) + 1, sizeof *counts);
    rec.left_by_kind = counts;
    int r = reconcile_deletion(&rec, view, err);
    tt_free(rec.rejection);
    return r;
}

static const struct tt_controller declaration = {
    .name = "namespace",
    .resource = {.plural = "namespaces",
                 .is_cluster_scoped = true,
                 .is_namespace = true,
                 .predicate = tt_predicate_exists},
    .reconcile_object = reconcile_namespace,
    .reconciles_deleting = true,
    .needs_all_kinds = true,
};

struct tt_controller *tt_namespace_controller_new(void)
{
    return tt_reviewed_controller_new(&declaration);
}
