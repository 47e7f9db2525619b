/* The GitRepository controller keeps the manifests of a directory applied through Stacks.
 *
 *   fetch → render and compare → plan → Approval → write each Stack that differs → verdict
 *
 * It starts fetches itself instead of through effects, because a fetch changes nothing outside the
 * server, and an effect would write a row for every poll (ADR 0474). The manifests are dropped at
 * the verdict, which only a pass without a pending Stack or Approval reaches. They are fetched
 * again when the commit, the spec, a Stack's spec or the Approval changes.
 *
 * While a restored cluster is paused, it fetches once for each explicit request (ADR 0628).
 *
 * Failure: whatever fails before the first Stack is written changes nothing. It is reported in the
 * Ready condition and retried with a backoff of up to spec.interval. */
#include "reconciler/gitops/gitops.h"

#include "base/duration.h"
#include "base/hash.h"
#include "base/intmath.h"
#include "base/map.h"
#include "reconciler/engine/admission/terminating.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/engine.h"
#include "reconciler/gitops/repository.h"
#include "store/pause.h"

enum { REPOSITORIES_MAX = 1 << 20, ROLLOUT_CHUNK = 64 << 10, ROLLOUT_SIZE_MAX = 96 << 20 };
enum {
    RETRY_MS = 2000,
    RETRY_DOUBLINGS_MAX = 16,
    RETRY_COST_FACTOR = 20,      /* a failing commit gets at most 5% of the engine's time */
    ROLLOUT_TIMEOUT_MS = 120000, /* frees the slot of a rollout whose commits keep failing */
    DELETION_RETRY_MS = 10000,
    REQUEST_SIZE_MAX = 128,
    WHY_SIZE_MAX = 128 << 10,
    NS_PER_MS = 1000000,
};
#define FINALIZER "delivery.tutti.dev/stacks"

struct repository_controller {
    struct tt_controller base;
    struct tt_map *repositories; /* key → struct repository */
    struct gitops_fetches fetches;
    struct tt_rbac *rbac;
};

static struct repository_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct repository_controller, base);
}

/* Replaces the owned string *slot with a copy of `text`, or with NULL. */
static void set_text(char **slot, const char *text)
{
    char *copy = text != NULL ? tt_xstrdup(text) : NULL;
    tt_free(*slot);
    *slot = copy;
}

/* Drops the fetch and its manifests. */
static void release(struct repository *repository)
{
    if (repository->rollout != NULL) {
        tt_arena_free(repository->rollout->rendering_arena);
        tt_arena_free(TT_TAKE(repository->rollout)->arena);
    }
    gitops_fetch_release(repository->fetches, &repository->owner);
}

/* Forgets everything that was derived from the spec. */
static void forget_results(struct repository *repository)
{
    release(repository);
    set_text(&repository->started_request, NULL);
    set_text(&repository->handled_request, NULL);
    set_text(&repository->fetch_error, NULL);
    set_text(&repository->message, NULL);
    repository->fetched[0] = repository->applied[0] = '\0';
    repository->reason = NULL;
    repository->is_final = false;
    repository->due_ms = 0;
    repository->failure_count = 0;
}

static void repository_free(void *value)
{
    struct repository *repository = value;
    forget_results(repository);
    for (size_t i = 0; i < repository->stack_count; i++) {
        tt_free(repository->stacks[i].message);
    }
    tt_free(repository->stacks);
    tt_free((void *)(uintptr_t)repository->owner.key.ptr);
    tt_free(repository);
}

static uint64_t duration_ms(const struct tt_view *view, const char *path)
{
    int64_t ns = 0;
    (void)tt_duration_parse(tt_view_str(view, path), &ns); /* validated at admission */
    return ns >= NS_PER_MS ? (uint64_t)ns / NS_PER_MS : 1;
}

/* Returns a hash of the stored objects on which a verdict depends. */
static uint64_t hash_inputs(const struct sync *sync)
{
    const int64_t authors[] = {tt_view_i64(sync->view, TT_GITOPS_URL_AUTHOR ".revision", 0),
                               tt_view_i64(sync->view, TT_GITOPS_SECRET_AUTHOR ".revision", 0)};
    uint64_t hash = tt_fnv1a(gitops_approval_revision(sync), authors, sizeof authors);
    for (size_t i = 0; i < sync->repository->stack_count; i++) {
        const struct gitops_stack *stack = &sync->repository->stacks[i];
        const uint64_t values[] = {stack->create_revision, (uint64_t)stack->generation,
                                   stack->author, stack->is_owned, stack->is_deleting};
        hash = tt_fnv1a(hash, values, sizeof values);
    }
    return hash;
}

/* ---- verdicts ---- */

/* Ends the current fetch and schedules the next one. */
static void finish(struct sync *sync, bool is_failure)
{
    struct repository *repository = sync->repository;
    uint64_t delay_ms = duration_ms(sync->view, "spec.interval");
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (is_failure) {
        uint64_t cost_ms =
            repository->rollout != NULL ? now_ms - repository->rollout->started_ms : 0;
        uint64_t doublings = tt_u64_min(repository->failure_count, RETRY_DOUBLINGS_MAX);
        delay_ms = tt_u64_max(tt_u64_min(delay_ms, (uint64_t)RETRY_MS << doublings),
                              tt_u64_min(cost_ms * RETRY_COST_FACTOR, ROLLOUT_TIMEOUT_MS));
    }
    repository->failure_count = is_failure ? repository->failure_count + 1 : 0;
    repository->due_ms = sync->pass->monotonic_ms + delay_ms;
    set_text(&repository->handled_request, repository->started_request);
    release(repository);
}

/* Records why the fetched commit is not applied, or that it is if `reason` is NULL. A verdict that
 * is not final may change with permissions or other objects, so it is retried. */
static void conclude(struct sync *sync, const char *reason, struct tt_str why, bool is_final)
{
    struct repository *repository = sync->repository;
    tt_free(repository->message);
    repository->message = tt_str_xdup(tt_utf8_head(why, GITOPS_MESSAGE_SIZE));
    repository->reason = reason;
    repository->is_final = is_final;
    repository->inputs = hash_inputs(sync);
    if (reason == NULL) {
        memcpy(repository->applied, repository->fetched, sizeof repository->applied);
    }
    finish(sync, !is_final);
}

/* Concludes that the commit cannot be applied, which also makes an earlier Approval obsolete. */
static int reject(struct sync *sync, const char *reason, struct tt_str why, struct tt_err *err)
{
    int r = gitops_withdraw_approval(sync, err);
    /* Parsing the same commit again would find the same problems. */
    conclude(sync, reason, why, sync->repository->owner.fetch->manifests->problem_count > 0);
    return r;
}

static int conclude_applied(struct sync *sync, struct tt_err *err)
{
    const struct gitops_fetch *fetch = sync->repository->owner.fetch;
    if (fetch->is_rewritten) {
        tt_pass_event(sync->pass, sync->view, TT_EVENT_WARNING, "HistoryRewritten",
                      "commit %s does not descend from the applied commit %.*s", fetch->commit.hash,
                      TT_STR_ARG(tt_view_str(sync->view, "status.appliedCommit")));
    }
    int r = gitops_withdraw_approval(sync, err);
    conclude(sync, NULL, TT_STR(""), true);
    return r;
}

/* ---- applying a commit ---- */

/* Renders the fetched commit. Leaves repository->rollout NULL if that fails. */
static int begin_rollout(struct sync *sync, struct tt_buf *why, struct tt_err *err)
{
    struct repository *repository = sync->repository;
    struct tt_arena *arena = tt_arena_new(ROLLOUT_CHUNK, ROLLOUT_SIZE_MAX);
    struct gitops_rollout *rollout = tt_arena_alloc(arena, sizeof *rollout);
    struct tt_err cause;
    tt_err_init(&cause);
    TT_ASSERT(rollout != NULL); /* fits in a fresh arena */
    tt_arena_hold_secret(arena);
    *rollout =
        (struct gitops_rollout){.arena = arena,
                                .rendering_arena = tt_arena_new(ROLLOUT_CHUNK, ROLLOUT_SIZE_MAX),
                                .token = tt_rng_u64(&sync->pass->rng) | 1,
                                .started_ms = tt_clock_ms(tt_clock_real())};
    repository->rollout = rollout;
    int r = gitops_compare(sync, &cause);
    if (r != TT_OK) {
        return reject(sync, r == TT_EINVALID ? "InvalidManifest" : "PlanFailed",
                      tt_str_c(tt_err_cause(&cause)), err);
    }
    if (!gitops_check_namespaces(sync, why)) { /* even if no Stack changes */
        return reject(sync, "PlanFailed", tt_buf_view(why), err);
    }
    tt_git_manifests_drop_json(repository->owner.fetch->manifests); /* the rendering has a copy */
    return TT_OK;
}

static bool is_planning(const struct repository *repository)
{
    const struct gitops_rollout *rollout = repository->rollout;
    return rollout != NULL && rollout->planned_count < rollout->rendering.part_count;
}

static bool is_timed_out(const struct gitops_rollout *rollout)
{
    return tt_clock_ms(tt_clock_real()) - rollout->started_ms > ROLLOUT_TIMEOUT_MS;
}

/* Plans one Stack, and requests another pass if more remain. Leaves repository->rollout NULL if
 * that fails. */
static int continue_plan(struct sync *sync, struct tt_buf *why, struct tt_err *err)
{
    if (is_timed_out(sync->repository->rollout)) {
        return reject(sync, "PlanFailed", TT_STR("timed out planning the Stacks: retrying"), err);
    }
    if (!gitops_plan_next(sync, why)) {
        return reject(sync, "PlanFailed", tt_buf_view(why), err);
    }
    if (is_planning(sync->repository)) {
        tt_pass_requeue_after(sync->pass, 1);
    }
    return TT_OK;
}

/* Returns the first part that remains to be written, or SIZE_MAX. Sets *ret_is_stale if another
 * writer has changed a Stack since the plan. */
static size_t next_part(const struct sync *sync, bool *ret_is_stale)
{
    const struct gitops_rollout *rollout = sync->repository->rollout;
    size_t next = SIZE_MAX;
    *ret_is_stale = false;
    for (size_t part = rollout->rendering.part_count; part-- > 0;) {
        const struct gitops_stack stack = gitops_stack_at(sync->repository, part);
        if (stack.token == rollout->token) {
            *ret_is_stale |= !gitops_has_author(sync, &stack) ||
                             stack.generation > rollout->planned_generations[part] + 1;
        } else {
            *ret_is_stale |= stack.generation != rollout->planned_generations[part];
            next = rollout->needs_write[part] ? part : next;
        }
    }
    return next;
}

/* Writes the Stack of `part` once the plan is approved. */
static int apply_part(struct sync *sync, size_t part, struct tt_buf *why, struct tt_err *err)
{
    enum gitops_decision decision = GITOPS_PROCEED;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = gitops_check_approval(sync, &decision, why, &cause);
    if (r == TT_OK && decision == GITOPS_PROCEED) {
        r = gitops_write_stack(sync, part, &cause);
    }
    if (r != TT_OK) {
        gitops_explain(&sync->repository->rollout->rendering, part, TT_STR(""),
                       tt_str_c(tt_err_cause(&cause)), why);
        return reject(sync, "ApplyFailed", tt_buf_view(why), err);
    }
    if (decision == GITOPS_PENDING || decision == GITOPS_REJECTED) {
        conclude(sync, decision == GITOPS_PENDING ? "AwaitingApproval" : "ApprovalRejected",
                 tt_buf_view(why), true);
    }
    return TT_OK;
}

static int apply_commit(struct sync *sync, struct tt_err *err)
{
    struct repository *repository = sync->repository;
    bool is_stale = false;
    TT_AUTO_BUF struct tt_buf why;
    tt_buf_init(&why, WHY_SIZE_MAX);
    int r = repository->rollout == NULL ? begin_rollout(sync, &why, err) : TT_OK;
    if (r == TT_OK && is_planning(repository)) {
        r = continue_plan(sync, &why, err);
    }
    if (r != TT_OK || repository->rollout == NULL || is_planning(repository)) {
        return r;
    }
    size_t part = next_part(sync, &is_stale);
    if (is_stale) {
        return reject(sync, "ApplyFailed", TT_STR("another client changed a Stack: retrying"), err);
    }
    if (part == SIZE_MAX) {
        return conclude_applied(sync, err);
    }
    if (is_timed_out(repository->rollout)) {
        return reject(sync, "ApplyFailed", TT_STR("timed out writing the Stacks: retrying"), err);
    }
    return apply_part(sync, part, &why, err);
}

static int handle_result(struct sync *sync, struct tt_err *err)
{
    struct repository *repository = sync->repository;
    const struct gitops_fetch *fetch = repository->owner.fetch;
    set_text(&repository->fetch_error, fetch->error);
    if (fetch->result != FETCH_CHANGED) {
        finish(sync, fetch->result == FETCH_FAILED);
        return TT_OK;
    }
    memcpy(repository->fetched, fetch->commit.hash, sizeof repository->fetched);
    return apply_commit(sync, err);
}

/* ---- fetching ---- */

static bool may_get(struct tt_identity *identity, const struct tt_object_ref *secret)
{
    return !identity->is_restricted || admission_allows_verb(&identity->admission, "get", secret);
}

static bool author_may_get(struct sync *sync, const char *path, const struct tt_object_ref *secret)
{
    yyjson_val *author = tt_json_get(sync->view->root, path);
    struct tt_identity identity;
    return tt_pass_author(sync->pass, sync->rbac, author, &identity, NULL) == TT_OK &&
           may_get(&identity, secret);
}

/* Checks that the users who chose the URL and the Secret, or else the ServiceAccount, may still
 * read the Secret. Otherwise, a revoked user's host would receive its rotated values (ADR 0895). */
static int authorize_credentials(struct sync *sync, const struct tt_object_ref *secret,
                                 struct tt_err *err)
{
    const char *denied = !author_may_get(sync, TT_GITOPS_URL_AUTHOR, secret)      ? "spec.url"
                         : !author_may_get(sync, TT_GITOPS_SECRET_AUTHOR, secret) ? "spec.secretRef"
                                                                                  : NULL;
    struct tt_identity identity;
    if (denied == NULL ||
        (gitops_identity(sync, &identity, NULL) == TT_OK && may_get(&identity, secret))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "fetches are paused because neither the ServiceAccount nor the author of %s may "
                   "get secrets \"%.*s\"; grant that permission, or take the GitRepository over",
                   denied, TT_STR_ARG(secret->name));
}

static int read_credentials(struct sync *sync, struct tt_git_credentials *ret, struct tt_err *err)
{
    const struct {
        const char *key;
        struct tt_str *value;
    } entries[] = {{"username", &ret->username},        {"password", &ret->password},
                   {"bearerToken", &ret->bearer_token}, {"ca.crt", &ret->ca},
                   {"identity", &ret->identity},        {"known_hosts", &ret->known_hosts}};
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), sync->view->ref.ns,
                                      tt_view_str(sync->view, "spec.secretRef.name")};
    struct tt_view secret;
    if (ref.name.len == 0) {
        return TT_OK;
    }
    int r = authorize_credentials(sync, &ref, err);
    if (r != TT_OK) {
        return r;
    }
    if (tt_pass_get(sync->pass, &ref, &secret, NULL) != TT_OK || secret.root == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "the Secret %.*s does not exist or cannot be decrypted",
                       TT_STR_ARG(ref.name));
    }
    tt_pass_audit_secret(sync->pass, ref.ns, ref.name, TT_STR(""));
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++) {
        struct tt_str text =
            tt_json_str_of(yyjson_obj_get(yyjson_obj_get(secret.root, "data"), entries[i].key));
        char *bytes = text.len > 0 ? tt_arena_alloc(sync->pass->arena, text.len) : NULL;
        ptrdiff_t size = bytes != NULL ? tt_base64_decode(text, bytes, text.len) : -1;
        *entries[i].value = size > 0 ? tt_str(bytes, (size_t)size) : TT_STR("");
    }
    return TT_OK;
}

/* Reports whether rendering the applied commit again could adopt an object on which a Stack
 * fails. */
static bool may_need_adoption(const struct sync *sync)
{
    const struct repository *repository = sync->repository;
    bool has_failed = false;
    for (size_t i = 0; i < repository->stack_count; i++) {
        has_failed |= tt_str_eq_c(tt_str_c(repository->stacks[i].reason), "Failed");
    }
    return has_failed && repository->reason == NULL &&
           yyjson_is_true(tt_json_get(sync->view->root, "spec.adopt"));
}

/* Returns the key of the GitRepository's cache, which the caller frees. */
static char *cache_key_of(const struct tt_view *view)
{
    return tt_xasprintf("%.*s/%.*s", TT_STR_ARG(view->ref.ns), TT_STR_ARG(tt_view_uid(view)));
}

static void start_fetch(struct sync *sync, struct tt_str requested)
{
    struct repository *repository = sync->repository;
    const struct tt_view *view = sync->view;
    TT_AUTO_FREE char *cache_key = cache_key_of(view);
    struct tt_git_request request = {.cache_key = tt_str_c(cache_key),
                                     .url = tt_view_str(view, "spec.url"),
                                     .ref = gitops_ref(view),
                                     .path = tt_view_str(view, "spec.path"),
                                     .timeout_ms = (uint32_t)duration_ms(view, "spec.timeout")};
    struct tt_err cause;
    tt_err_init(&cause);
    bool is_requested = !tt_str_eq_c(requested, repository->started_request);
    tt_free(repository->started_request);
    repository->started_request = tt_str_xdup(requested);
    if (repository->is_final && !(is_requested && may_need_adoption(sync))) {
        request.known_commit = tt_str_c(repository->fetched);
    }
    if (repository->applied[0] != '\0') {
        request.ancestor = tt_str_c(repository->applied);
    } else if (tt_str_eq(gitops_source(sync), tt_view_str(view, "status.appliedSource"))) {
        request.ancestor = tt_view_str(view, "status.appliedCommit");
    }
    if (read_credentials(sync, &request.credentials, &cause) == TT_OK) {
        gitops_fetch_start(repository->owner.fetch, &request);
    } else {
        gitops_fetch_fail(repository->owner.fetch, tt_err_cause(&cause));
    }
}

static struct tt_str get_request(const struct sync *sync, const char *annotation)
{
    yyjson_val *annotations = tt_json_get(sync->view->root, "metadata.annotations");
    return tt_utf8_head(tt_json_str_of(yyjson_obj_get(annotations, annotation)), REQUEST_SIZE_MAX);
}

/* Reports whether the cluster is paused, and no request from this pause awaits a fetch. */
static bool is_fetch_paused(const struct sync *sync)
{
    const struct tt_item *pause = tt_version_get(sync->pass->version, TT_STR(TT_PAUSE_KEY));
    struct tt_str request = get_request(sync, TT_GITOPS_RESTORE_REQUEST);
    yyjson_doc *doc = NULL;
    if (pause == NULL) {
        return false;
    }
    return tt_str_eq_c(request, sync->repository->started_request) ||
           tt_str_eq(request, tt_view_str(sync->view, "status.lastHandledReconcileAt")) ||
           tt_json_read(sync->pass->arena, pause->value.bytes, &doc, NULL) != TT_OK ||
           !tt_str_starts(request, tt_json_get_str(yyjson_doc_get_root(doc), "restoreID"));
}

/* Starts a fetch if one is due and a slot is free, and otherwise schedules the next pass. */
static void schedule_fetch(struct sync *sync)
{
    struct repository *repository = sync->repository;
    struct tt_pass *pass = sync->pass;
    if (is_fetch_paused(sync)) {
        release(repository); /* a withdrawn request may have reserved a slot */
        return;
    }
    struct tt_str requested =
        get_request(sync, tt_version_is_paused(pass->version) ? TT_GITOPS_RESTORE_REQUEST
                                                              : TT_GITOPS_REQUESTED_AT);
    uint64_t inputs = hash_inputs(sync), at_ms = 0;
    if (repository->inputs != inputs) {
        repository->inputs = inputs;
        repository->is_final = false;
        repository->due_ms = 0;
    }
    /* The webhook relies on a request that is dated into the future to cover further pushes, so a
     * fetch that starts sooner does not handle it. */
    bool is_early = tt_time_parse(requested, &at_ms) && at_ms > pass->now_ms &&
                    at_ms <= pass->now_ms + (uint64_t)2 * TT_GITOPS_REQUEST_GAP_MS;
    if (!tt_str_eq_c(requested, repository->started_request)) {
        uint64_t due_ms = is_early ? pass->monotonic_ms + (at_ms - pass->now_ms) : 0;
        repository->due_ms = tt_u64_min(repository->due_ms, due_ms);
    }
    if (repository->due_ms > pass->monotonic_ms) {
        tt_pass_requeue_after(pass, repository->due_ms - pass->monotonic_ms);
    } else if (gitops_fetch_reserve(repository->fetches, &repository->owner)) {
        start_fetch(sync, is_early ? TT_STR("") : requested);
    }
}

/* ---- the pass ---- */

static int reconcile_active(struct sync *sync, struct tt_err *err)
{
    struct gitops_fetch_owner *owner = &sync->repository->owner;
    if (owner->fetch != NULL && owner->fetch->state == FETCH_DONE) {
        int r = handle_result(sync, err);
        /* Reporting progress would make the status of a failing commit change with each retry. */
        if (r != TT_OK || is_planning(sync->repository)) {
            return r;
        }
    }
    if (owner->fetch == NULL || owner->fetch->state == FETCH_RESERVED) {
        schedule_fetch(sync);
    }
    return gitops_write_status(sync, NULL, TT_STR(""), err);
}

/* Deletes the Stacks one by one if the deletion policy demands it, and then the finalizer. */
static int reconcile_deletion(struct sync *sync, struct tt_err *err)
{
    const struct repository *repository = sync->repository;
    /* The namespace controller deletes the Stacks itself, and the ServiceAccount before them. */
    bool deletes = tt_str_eq_c(tt_view_str(sync->view, "spec.deletionPolicy"), "Delete") &&
                   !tt_pass_in_terminating_namespace(sync->pass, sync->view);
    bool is_done = true;
    struct tt_object object;
    struct tt_err cause;
    tt_err_init(&cause);
    sync->pass->is_essential = true;
    for (size_t part = 0; deletes && part < repository->stack_count; part++) {
        const struct gitops_stack *stack = &repository->stacks[part];
        is_done = is_done && !stack->is_owned;
        if (!stack->is_owned || stack->is_deleting) {
            continue;
        }
        if (gitops_delete_stack(sync, part, &cause) == TT_OK) {
            break;
        }
        tt_pass_requeue_after(sync->pass, DELETION_RETRY_MS);
        const char *message = tt_arena_printf(
            sync->pass->arena, "%s; to keep the objects instead, set spec.deletionPolicy to Retain",
            tt_err_cause(&cause));
        return gitops_write_status(sync, "DeletionBlocked", tt_str_c(message), err);
    }
    if (!is_done) {
        return gitops_write_status(sync, GITOPS_PROGRESSING, TT_STR("deleting the Stacks"), err);
    }
    int r = tt_pass_edit(sync->pass, sync->view, &object, err);
    return r == TT_OK ? tt_pass_remove_finalizer(sync->pass, sync->view, &object, FINALIZER, err)
                      : r;
}

/* Finds or creates the leader's state for the current spec of the GitRepository. */
static int load_repository(struct repository_controller *self, struct sync *sync,
                           struct tt_err *err)
{
    struct tt_str key = sync->pass->key;
    struct repository *repository = tt_map_get(self->repositories, key);
    if (repository == NULL) {
        repository = TT_NEW(struct repository);
        repository->owner.key = tt_str(tt_str_xdup(key), key.len);
        repository->fetches = &self->fetches;
        tt_list_init(&repository->owner.link);
        int r = tt_map_set(self->repositories, key, repository, err);
        if (r != TT_OK) {
            repository_free(repository);
            return r;
        }
    }
    int64_t generation = tt_view_i64(sync->view, "metadata.generation", 0);
    if (repository->generation != generation || tt_view_is_deleting(sync->view) ||
        repository->create_revision != sync->view->item->create_revision) {
        forget_results(repository);
        repository->generation = generation;
        repository->create_revision = sync->view->item->create_revision;
    }
    sync->repository = repository;
    int r = gitops_read_stacks(sync, err);
    if (r != TT_OK) {
        release(repository);
    }
    return r;
}

static int reconcile_repository(struct tt_controller *base, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    struct repository_controller *self = self_of(base);
    struct sync sync = {.pass = pass, .view = view, .rbac = &self->rbac};
    if (view->item == NULL) {
        (void)tt_map_remove(self->repositories, pass->key); /* may be absent */
        return TT_OK;
    }
    int r = load_repository(self, &sync, err);
    if (r != TT_OK || (r = tt_pass_edit_status(pass, view, &sync.status, err)) != TT_OK) {
        return r;
    }
    if (tt_view_is_deleting(view)
            ? tt_version_is_paused(pass->version)
            : sync.repository->started_request == NULL && is_fetch_paused(&sync)) {
        release(sync.repository);
        return TT_OK; /* the listing after the resume enqueues it */
    }
    if (tt_view_is_deleting(view)) {
        if (self->fetches.fetcher != NULL) {
            TT_AUTO_FREE char *cache_key = cache_key_of(view);
            tt_git_fetcher_remove_cache(self->fetches.fetcher, tt_str_c(cache_key));
        }
        return reconcile_deletion(&sync, err);
    }
    if (!yyjson_is_true(tt_json_get(view->root, "spec.suspend"))) {
        return reconcile_active(&sync, err);
    }
    r = gitops_withdraw_approval(&sync, err);
    return r == TT_OK
               ? gitops_write_status(&sync, "Suspended",
                                     TT_STR("spec.suspend is true: no commit is applied"), err)
               : r;
}

/* ---- the controller ---- */

/* Enqueues the GitRepository of a changed Stack by its name, which avoids decrypting it. */
static void observe(struct tt_controller *base, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct tt_str prefix = TT_STR(TT_GITOPS_STACK_PREFIX);
    (void)base, (void)change; /* the key suffices */
    if (tt_str_eq(ref->resource, TT_STR(TT_STACK_PLURAL)) && tt_str_starts(ref->name, prefix) &&
        tt_str_eq(ref->group, TT_STR(TT_STACK_GROUP))) {
        tt_observe_object(observer, ref->ns,
                          tt_gitops_without_part(tt_str_skip(ref->name, prefix.len)));
    }
}

static void poll_fetches(struct tt_controller *base, struct tt_version *version,
                         struct tt_observer *observer)
{
    (void)version; /* fetches are not stored */
    for (size_t i = 0; i < GITOPS_FETCHES_MAX; i++) {
        struct gitops_fetch *fetch = &self_of(base)->fetches.slots[i];
        if (fetch->needs_pass) {
            fetch->needs_pass = false;
            tt_observe_add(observer, fetch->owner->key, 0);
        }
    }
}

static void reset(struct tt_controller *base)
{
    struct repository_controller *self = self_of(base);
    tt_map_free(self->repositories);
    self->repositories = tt_map_new(REPOSITORIES_MAX, repository_free);
}

static void attach(struct tt_controller *base, struct tt_loop *loop, struct tt_poke *wake)
{
    reset(base);
    gitops_fetches_attach(&self_of(base)->fetches, loop, wake);
}

static void free_controller(struct tt_controller *base)
{
    struct repository_controller *self = self_of(base);
    tt_map_free(self->repositories);
    gitops_fetches_fini(&self->fetches);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = TT_GITOPS_CONTROLLER,
    .component = "gitops-controller",
    .needs_all_kinds = true,
    .resource = {.group = TT_GITOPS_GROUP, .plural = TT_GITOPS_PLURAL, .kind = "GitRepository"},
    .owns = {{.group = GITOPS_APPROVAL_GROUP, .plural = "approvals"}},
    .observe = observe,
    .poll = poll_fetches,
    .attach = attach,
    .reconcile_object = reconcile_repository,
    .reconciles_missing = true,
    .finalizer = FINALIZER,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_git_repository_controller_new(const struct tt_domain_env *env)
{
    struct repository_controller *self = TT_NEW(struct repository_controller);
    tt_controller_init(&self->base, &declaration);
    gitops_fetches_init(&self->fetches, env);
    reset(&self->base);
    return &self->base;
}

struct gitops_fetches *tt_gitops_get_fetches(struct tt_controller *controller)
{
    return &self_of(controller)->fetches;
}

void tt_gitops_write_metrics(const struct tt_controller *controller, struct tt_buf *buf)
{
    gitops_fetches_write_metrics(
        &TT_CONTAINER_OF(controller, const struct repository_controller, base)->fetches, buf);
}
