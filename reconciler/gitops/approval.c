/* Holds a plan until its Approval is granted. The Approval's spec names the GitRepository's
 * generation, the commit and the changes, and its name is a hash of that spec, so a decision never
 * applies to anything else. A granted Approval is replaced by status.plan.approvedBy in the
 * transaction that writes the first Stack.
 *
 * Failure: an Approval of the expected name with another spec is deleted and requested again. */
#include <openssl/sha.h>

#include "lib/json/build.h"
#include "reconciler/gitops/repository.h"

enum { NAME_DIGEST_SIZE = 8 };

static int get_approval(const struct sync *sync, struct tt_str name, struct tt_view *ret_view,
                        struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(GITOPS_APPROVAL_GROUP), TT_STR("approvals"),
                                      sync->view->ref.ns, name};
    *ret_view = (struct tt_view){.item = NULL};
    return name.len > 0 ? tt_pass_get(sync->pass, &ref, ret_view, err) : TT_OK;
}

static struct tt_str current_name(const struct sync *sync)
{
    return tt_json_mut_get_text(sync->status.root, "status.approval");
}

uint64_t gitops_approval_revision(const struct sync *sync)
{
    struct tt_view view;
    return get_approval(sync, current_name(sync), &view, NULL) == TT_OK && view.item != NULL
               ? view.item->mod_revision
               : 0;
}

int gitops_withdraw_approval(struct sync *sync, struct tt_err *err)
{
    struct tt_view view;
    int r = get_approval(sync, current_name(sync), &view, err);
    (void)tt_json_remove_path(sync->status.root, "status.approval"); /* may be absent */
    return r == TT_OK && view.item != NULL ? tt_pass_remove(sync->pass, &view, err) : r;
}

static yyjson_mut_val *approval_spec(const struct sync *sync, yyjson_mut_doc *doc)
{
    const struct gitops_fetch *fetch = sync->repository->owner.fetch;
    const struct gitops_rollout *rollout = sync->repository->rollout;
    struct tt_arena *arena = sync->pass->arena;
    yyjson_val *approvers = tt_json_get(sync->view->root, "spec.approvers");
    const char *title =
        tt_arena_printf(arena, "Apply commit %.*s of GitRepository %.*s", GITOPS_SHORT_HASH_SIZE,
                        fetch->commit.hash, TT_STR_ARG(sync->view->ref.name));
    const char *reason = tt_arena_printf(
        arena, "%s%s%s%.*s", fetch->is_rewritten ? "the history was rewritten: " : "",
        rollout->loses_data ? "a replacement may delete data or a retained object: " : "",
        rollout->loses_kept_data ? "the commit may delete data that a rollback has kept: " : "",
        TT_STR_ARG(rollout->summary));
    char text[TT_DIGEST_TEXT_SIZE];
    tt_digest_format(&rollout->digest, text);
    /* A complete list identifies the plan. Its checksum keeps existing Approvals valid. */
    const char *digest =
        rollout->is_truncated
            ? text
            : tt_arena_printf(arena, "%016llx", (unsigned long long)rollout->checksum);
    if (title == NULL || reason == NULL || digest == NULL || doc == NULL) {
        return NULL;
    }
    return TT_JSON_BUILD(
        doc,
        "{title: %, reason: %, assignees: %?, input: {gitRepository: %, uid: %, generation: %,"
        " commit: %, author: %, subject: %, digest: %, changes: %}}",
        TT_IN(title), TT_IN(reason), TT_IN(yyjson_arr_size(approvers) > 0 ? approvers : NULL),
        TT_IN(sync->view->ref.name), TT_IN(tt_view_uid(sync->view)),
        TT_IN(sync->repository->generation), TT_IN(tt_str_c(fetch->commit.hash)),
        TT_IN(tt_str_c(fetch->commit.author)), TT_IN(tt_str_c(fetch->commit.subject)),
        TT_IN(digest), TT_IN(tt_json_copy(doc, rollout->changes)));
}

/* Returns the name for an Approval with this spec, or an empty string if the arena is full. */
static struct tt_str approval_name(const struct sync *sync, yyjson_mut_val *spec)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char hex[2 * NAME_DIGEST_SIZE + 1] = "";
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    tt_json_mut_write(&text, spec);
    if (spec == NULL || !tt_buf_ok(&text)) {
        return TT_STR("");
    }
    (void)SHA256((const uint8_t *)text.ptr, text.len, digest);
    (void)tt_hex_encode(digest, NAME_DIGEST_SIZE, hex);
    return tt_str_c(tt_arena_printf(sync->pass->arena, TT_GITOPS_STACK_PREFIX "%.*s-%s",
                                    TT_STR_ARG(sync->view->ref.name), hex));
}

static int create_approval(const struct sync *sync, const struct tt_object_ref *ref,
                           yyjson_mut_doc *doc, yyjson_mut_val *spec, struct tt_err *err)
{
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %,"
        " controller: true}]}, spec: %}",
        TT_IN(ref->name), TT_IN(TT_GITOPS_GROUP "/v1"), TT_IN("GitRepository"),
        TT_IN(sync->view->ref.name), TT_IN(tt_view_uid(sync->view)), TT_IN(spec));
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the Approval");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create(sync->pass, tt_pass_kind(sync->pass, ref), ref->ns, doc, err);
}

/* Acts on the decision of the genuine Approval. */
static int follow_decision(struct sync *sync, const struct tt_view *approval,
                           enum gitops_decision *ret_decision, struct tt_buf *why,
                           struct tt_err *err)
{
    struct tt_str decision = tt_view_str(approval, "status.decision");
    struct tt_str by = tt_view_str(approval, "status.by");
    if (tt_str_eq_c(decision, "Approved")) {
        *ret_decision = GITOPS_PROCEED;
        return tt_json_set_str(sync->status.doc, sync->status.root, "status.plan.approvedBy", by)
                   ? gitops_withdraw_approval(sync, err)
                   : TT_TOO_LARGE(err, "the status");
    }
    *ret_decision = decision.len > 0 ? GITOPS_REJECTED : GITOPS_PENDING;
    if (decision.len > 0) {
        tt_buf_printf(why,
                      "%.*s rejected the plan: push another commit, or delete the Approval %.*s to "
                      "request it again",
                      TT_STR_ARG(by), TT_STR_ARG(approval->ref.name));
    } else {
        tt_buf_printf(why, "%.*s; to approve, run: tuttictl workflow approve %.*s -n %.*s",
                      TT_STR_ARG(tt_view_str(approval, "spec.reason")),
                      TT_STR_ARG(approval->ref.name), TT_STR_ARG(approval->ref.ns));
    }
    return TT_OK;
}

static int require_approval(struct sync *sync, enum gitops_decision *ret_decision,
                            struct tt_buf *why, struct tt_err *err)
{
    yyjson_mut_doc *doc = tt_json_new(sync->pass->arena);
    yyjson_mut_val *spec = approval_spec(sync, doc);
    struct tt_str name = approval_name(sync, spec);
    struct tt_view approval;
    if (name.len == 0) {
        return TT_TOO_LARGE(err, "the Approval");
    }
    /* Only an Approval that the status already names was created by this controller. */
    bool is_requested = tt_str_eq(current_name(sync), name);
    int r = is_requested ? TT_OK : gitops_withdraw_approval(sync, err);
    if (r != TT_OK || (r = get_approval(sync, name, &approval, err)) != TT_OK) {
        return r;
    }
    if (is_requested && tt_json_same(spec, yyjson_obj_get(approval.root, "spec"))) {
        return follow_decision(sync, &approval, ret_decision, why, err);
    }
    *ret_decision = GITOPS_REQUESTED;
    if (approval.item != NULL) {
        tt_pass_requeue_after(sync->pass, TT_PAUSED_POLL_MS);
        return tt_pass_remove(sync->pass, &approval, err);
    }
    r = create_approval(sync, &approval.ref, doc, spec, err);
    return r != TT_OK ||
                   tt_json_set_str(sync->status.doc, sync->status.root, "status.approval", name)
               ? r
               : TT_TOO_LARGE(err, "the status");
}

static bool is_required(const struct sync *sync)
{
    const struct gitops_rollout *rollout = sync->repository->rollout;
    const struct gitops_fetch *fetch = sync->repository->owner.fetch;
    return yyjson_is_true(tt_json_get(sync->view->root, "spec.requireApproval")) ||
           (fetch->is_rewritten && rollout->deletes) || rollout->loses_data ||
           rollout->loses_kept_data;
}

int gitops_check_approval(struct sync *sync, enum gitops_decision *ret_decision, struct tt_buf *why,
                          struct tt_err *err)
{
    const struct repository *repository = sync->repository;
    const struct gitops_rollout *rollout = repository->rollout;
    const struct gitops_fetch *fetch = repository->owner.fetch;
    yyjson_val *last = tt_json_get(sync->view->root, "status.plan");
    bool is_same = tt_str_eq_c(tt_json_get_str(last, "commit"), fetch->commit.hash) &&
                   tt_json_get_i64(last, "generation", 0) == repository->generation;
    struct tt_str approver = is_same ? tt_json_get_str(last, "approvedBy") : TT_STR("");
    yyjson_mut_val *plan = TT_JSON_BUILD(
        sync->status.doc, "{commit: %, generation: %, summary: %, changes: %, approvedBy: %?}",
        TT_IN(tt_str_c(fetch->commit.hash)), TT_IN(repository->generation), TT_IN(rollout->summary),
        TT_IN(tt_json_copy(sync->status.doc, rollout->changes)), TT_IN(approver));
    if (rollout->has_changes &&
        !tt_json_set(sync->status.doc, sync->status.root, "status.plan", plan)) {
        return TT_TOO_LARGE(err, "the status");
    }
    if (is_required(sync) && rollout->has_changes && approver.len == 0) {
        return require_approval(sync, ret_decision, why, err);
    }
    *ret_decision = GITOPS_PROCEED;
    return gitops_withdraw_approval(sync, err);
}
