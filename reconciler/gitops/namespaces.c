/* Checks the Namespace manifests of a commit, which are preconditions and are never applied.
 * Messages name keys but no stored values, because the users who can read a GitRepository may not
 * be allowed to read the namespace.
 *
 * Failure: the first unsatisfied manifest fails the whole commit, before any Stack is written. */
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "reconciler/gitops/repository.h"

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._/-"

enum { DIFFERENCES_MAX = 3, SHOWN_MAX = 96, PROBLEM_SIZE_MAX = 64 << 10 };

/* Appends the first labels and annotations of `desired` that `stored` lacks. */
static void compare_metadata(yyjson_val *desired, yyjson_val *stored, struct tt_buf *problem)
{
    static const struct {
        const char *path, *noun;
    } maps[] = {{"metadata.labels", "label"}, {"metadata.annotations", "annotation"}};
    size_t count = 0;
    for (size_t m = 0; m < sizeof maps / sizeof maps[0]; m++) {
        yyjson_val *entries = tt_json_get(desired, maps[m].path), *key, *val;
        yyjson_val *actual = tt_json_get(stored, maps[m].path);
        size_t i, n;
        yyjson_obj_foreach(entries, i, n, key, val)
        {
            struct tt_str name = tt_json_str_of(key);
            yyjson_val *found = yyjson_obj_getn(actual, name.ptr, name.len);
            /* Apply rewrites the last-applied annotation, so an exported one would never match. */
            if (tt_json_iequal(val, found) || tt_str_eq_c(name, TT_LAST_APPLIED)) {
                continue;
            }
            if (count == DIFFERENCES_MAX) {
                tt_buf_c(problem, ", and more");
                return;
            }
            tt_buf_printf(problem, "%s%s %.*s %s", count++ == 0 ? "differs: " : ", ", maps[m].noun,
                          TT_STR_ARG(tt_utf8_head(name, SHOWN_MAX)),
                          found == NULL ? "is missing" : "has another value");
        }
    }
}

/* Reports whether the GitRepository may reveal the state of the namespace. Otherwise appends the
 * reason, which does not depend on that state. */
static bool may_check(struct sync *sync, const struct tt_object_ref *ref, struct tt_buf *why)
{
    struct tt_identity identity;
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_str_eq(ref->name, sync->view->ref.ns)) {
        return true;
    }
    if (gitops_identity(sync, &identity, &cause) != TT_OK) {
        tt_buf_printf(why, "cannot be checked: %s", tt_err_cause(&cause));
        return false;
    }
    if (!admission_allows_verb(&identity.admission, "get", ref)) {
        tt_buf_c(why, "cannot be checked: grant the ServiceAccount permission to get it with a "
                      "ClusterRoleBinding, or remove the manifest");
        return false;
    }
    return true;
}

static void add_remedy(const struct gitops_rendering *rendering, const char *file,
                       struct tt_buf *problem)
{
    bool is_shared = false; /* applying the file would create objects that the Stack must create */
    for (size_t i = 0; !is_shared && i < rendering->resource_count; i++) {
        const struct tt_git_object *origin = rendering->resources[i].origin;
        is_shared = origin != NULL && strcmp(origin->file, file) == 0;
    }
    /* An administrator may paste the command, so the name must mean nothing to a shell. */
    bool is_plain = file[strspn(file, PLAIN_CHARACTERS)] == '\0';
    tt_buf_printf(problem,
                  "; a GitRepository does not create or change namespaces: %sask an administrator "
                  "to run `tuttictl apply -f %s`",
                  is_shared ? "move the manifest to its own file, and " : "",
                  is_plain && !is_shared ? file : "FILE");
}

/* Appends why the manifest is not satisfied, or nothing if it is. */
static void find_problem(struct sync *sync, const struct gitops_resource *manifest,
                         struct tt_buf *problem)
{
    const struct gitops_rollout *rollout = sync->repository->rollout;
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), manifest->name};
    struct tt_view view;
    yyjson_doc *doc = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    if (!may_check(sync, &ref, problem)) {
        return;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(4 << 10, TT_PASS_ARENA_MAX);
    if (tt_json_read(scratch, manifest->origin->json, &doc, &cause) != TT_OK ||
        tt_pass_get(sync->pass, &ref, &view, &cause) != TT_OK) {
        tt_buf_printf(problem, "cannot be checked: %s", tt_err_cause(&cause));
        return;
    }
    tt_renames_convert_parsed(yyjson_doc_get_root(doc), TT_SPELLING_CURRENT); /* as in the view */
    if (view.item == NULL) {
        tt_buf_c(problem, "does not exist");
    } else if (tt_view_is_deleting(&view)) {
        tt_buf_c(problem, "is terminating and must be created again once it is deleted");
    } else {
        compare_metadata(yyjson_doc_get_root(doc), view.root, problem);
    }
    if (problem->len > 0) {
        add_remedy(&rollout->rendering, manifest->origin->file, problem);
    }
}

bool gitops_check_namespaces(struct sync *sync, struct tt_buf *why)
{
    const struct gitops_rendering *rendering = &sync->repository->rollout->rendering;
    TT_AUTO_BUF struct tt_buf problem;
    tt_buf_init(&problem, PROBLEM_SIZE_MAX);
    for (size_t i = 0; i < rendering->namespace_count; i++) {
        const struct gitops_resource *manifest = &rendering->namespaces[i];
        find_problem(sync, manifest, &problem);
        if (problem.len > 0) {
            tt_buf_printf(why, "%s:%u: the namespace %.*s %.*s", manifest->origin->file,
                          manifest->origin->line,
                          TT_STR_ARG(tt_utf8_head(manifest->name, SHOWN_MAX)),
                          TT_STR_ARG(tt_buf_view(&problem)));
            return false;
        }
    }
    return true;
}
