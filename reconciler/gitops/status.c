/* Derives the status of a GitRepository from the leader's state. The status has no time of the last
 * fetch, so a poll that finds nothing new writes nothing. */
#include <ctype.h>

#include "reconciler/engine/audit/record.h"
#include "reconciler/engine/condition.h"
#include "reconciler/gitops/repository.h"

#define FETCH_FAILED_REASON "FetchFailed"

struct tt_git_ref gitops_ref(const struct tt_view *view)
{
    const struct tt_git_ref refs[] = {{TT_GIT_BRANCH, tt_view_str(view, "spec.ref.branch")},
                                      {TT_GIT_TAG, tt_view_str(view, "spec.ref.tag")},
                                      {TT_GIT_COMMIT, tt_view_str(view, "spec.ref.commit")}};
    for (size_t i = 0; i < sizeof refs / sizeof refs[0]; i++) {
        if (refs[i].name.len > 0) {
            return refs[i];
        }
    }
    return (struct tt_git_ref){TT_GIT_DEFAULT_BRANCH, TT_STR("HEAD")};
}

struct tt_str gitops_source(const struct sync *sync)
{
    static const char *const prefixes[] = {[TT_GIT_DEFAULT_BRANCH] = "",
                                           [TT_GIT_BRANCH] = "refs/heads/",
                                           [TT_GIT_TAG] = "refs/tags/",
                                           [TT_GIT_COMMIT] = ""};
    const struct tt_git_ref ref = gitops_ref(sync->view);
    return tt_str_c(tt_arena_printf(sync->pass->arena, "%.*s#%s%.*s",
                                    TT_STR_ARG(tt_view_str(sync->view, "spec.url")),
                                    prefixes[ref.type], TT_STR_ARG(ref.name)));
}

static struct tt_str skip_digits(struct tt_str text)
{
    while (text.len > 0 && isdigit((unsigned char)text.ptr[0])) {
        text = tt_str_skip(text, 1);
    }
    return text;
}

/* Reports whether two errors differ at most in durations such as "after 12 ms". */
static bool is_same_error(struct tt_str a, struct tt_str b)
{
    while (a.len > 0 && b.len > 0) {
        bool is_duration = tt_str_starts(skip_digits(a), TT_STR(" ms")) &&
                           tt_str_starts(skip_digits(b), TT_STR(" ms"));
        if (!is_duration && a.ptr[0] != b.ptr[0]) {
            return false;
        }
        a = tt_str_skip(is_duration ? skip_digits(a) : a, 1);
        b = tt_str_skip(is_duration ? skip_digits(b) : b, 1);
    }
    return a.len == b.len;
}

/* Returns the Stack that explains best why the objects are not ready, or NULL if they are. */
static const struct gitops_stack *unready_stack(const struct repository *repository)
{
    const struct gitops_stack *found = NULL;
    for (size_t i = 0; i < repository->stack_count; i++) {
        const struct gitops_stack *stack = &repository->stacks[i];
        if (stack->is_owned && stack->reason != NULL &&
            (found == NULL || (strcmp(found->reason, GITOPS_PROGRESSING) == 0 &&
                               strcmp(stack->reason, GITOPS_PROGRESSING) != 0))) {
            found = stack;
        }
    }
    return found;
}

/* Returns a condition whose message starts with the fetched commit. */
static struct tt_condition about_commit(const struct sync *sync, const char *status,
                                        const char *reason, const char *message)
{
    const char *text = tt_arena_printf(sync->pass->arena, "commit %.*s: %s", GITOPS_SHORT_HASH_SIZE,
                                       sync->repository->fetched, message);
    return (struct tt_condition){"Ready", status, reason, tt_str_c(text)};
}

static struct tt_condition readiness(const struct sync *sync)
{
    const struct repository *repository = sync->repository;
    const struct gitops_stack *stack = unready_stack(repository);
    if (repository->rollout != NULL) {
        return about_commit(sync, "False", GITOPS_PROGRESSING, "applying");
    }
    if (repository->fetch_error != NULL) {
        struct tt_str last = tt_json_get_str(tt_view_condition(sync->view, "Ready"), "message");
        struct tt_str error = tt_str_c(repository->fetch_error);
        return (struct tt_condition){"Ready", "False", FETCH_FAILED_REASON,
                                     is_same_error(last, error) ? last : error};
    }
    if (repository->handled_request == NULL) {
        return (struct tt_condition){"Ready", "False", GITOPS_PROGRESSING, TT_STR("fetching")};
    }
    if (repository->reason != NULL) {
        return about_commit(sync, "False", repository->reason, repository->message);
    }
    return stack != NULL ? about_commit(sync, "False", stack->reason, stack->message)
                         : about_commit(sync, "True", "Synced", "all objects are ready");
}

/* Sets a string of the status, unless the leader does not know its value. */
static bool set_known(const struct sync *sync, const char *path, const char *text)
{
    return text == NULL || text[0] == '\0' ||
           tt_json_set_str(sync->status.doc, sync->status.root, path, tt_str_c(text));
}

static bool set_stacks(const struct sync *sync)
{
    yyjson_mut_val *names = yyjson_mut_arr(sync->status.doc);
    bool ok = names != NULL;
    for (size_t part = 0; ok && part < sync->repository->stack_count; part++) {
        char name[GITOPS_NAME_SIZE];
        (void)gitops_stack_ref(sync, part, name);
        ok = !sync->repository->stacks[part].is_owned ||
             yyjson_mut_arr_add_strcpy(sync->status.doc, names, name);
    }
    if (ok && yyjson_mut_arr_size(names) == 0) {
        (void)tt_json_remove_path(sync->status.root, "status.stacks"); /* may be absent */
        return true;
    }
    return ok && tt_json_set(sync->status.doc, sync->status.root, "status.stacks", names);
}

/* Sets the applied commit, and records a new one in the audit log. */
static bool set_applied(struct sync *sync)
{
    const char *applied = sync->repository->applied;
    struct tt_str source = gitops_source(sync);
    if (applied[0] == '\0') {
        return true;
    }
    if (!tt_str_eq_c(tt_view_str(sync->view, "status.appliedCommit"), applied)) {
        struct tt_identity identity;
        sync->pass->deputy =
            gitops_identity(sync, &identity, NULL) == TT_OK ? identity.deputy : NULL;
        tt_pass_audit_action(
            sync->pass, "sync", sync->view->item->key,
            tt_arena_printf(sync->pass->arena, "commit %s of %.*s", applied, TT_STR_ARG(source)));
        sync->pass->deputy = NULL;
    }
    return source.len > 0 && set_known(sync, "status.appliedSource", source.ptr) &&
           set_known(sync, "status.appliedCommit", applied);
}

int gitops_write_status(struct sync *sync, const char *reason, struct tt_str message,
                        struct tt_err *err)
{
    const struct repository *repository = sync->repository;
    struct tt_object *status = &sync->status;
    int64_t generation = tt_view_i64(sync->view, "metadata.generation", 0);
    if (reason == NULL && repository->handled_request == NULL && repository->rollout == NULL &&
        tt_view_i64(sync->view, "status.observedGeneration", 0) == generation) {
        return TT_OK; /* a new leader keeps its predecessor's report until it has fetched */
    }
    const struct tt_condition ready =
        reason != NULL ? (struct tt_condition){"Ready", "False", reason, message} : readiness(sync);
    bool ok = strcmp(ready.reason, GITOPS_PROGRESSING) == 0
                  ? tt_object_set_condition(status, &ready, sync->pass->now_ms, false)
                  : tt_pass_set_condition(sync->pass, sync->view, status, &ready);
    ok = ok && set_stacks(sync) && set_applied(sync) &&
         set_known(sync, "status.fetchedCommit", repository->fetched) &&
         set_known(sync, "status.lastHandledReconcileAt", repository->handled_request) &&
         tt_json_set(status->doc, status->root, "status.observedGeneration",
                     yyjson_mut_sint(status->doc, generation));
    return ok ? tt_pass_put_status(sync->pass, sync->view, status, err)
              : TT_TOO_LARGE(err, "the status");
}
