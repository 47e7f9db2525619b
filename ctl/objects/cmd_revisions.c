/* tuttictl rollout history and rollout undo: list a workload's revisions and roll back to one.
 *
 * A revision is a Pod template, stored in a ReplicaSet for a Deployment and in a ControllerRevision
 * for a StatefulSet or DaemonSet. A rollback patches the template into the workload, together with
 * the revision's annotations for a Deployment. The patch requires an unchanged resourceVersion. A
 * mere status update can cause a conflict, so it is tried up to TRIES_MAX times. */
#include <stdio.h>

#include "ctl/common/table.h"
#include "ctl/common/workload.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/view/selector_text.h"

enum {
    TRIES_MAX = 5,
    REVISIONS_MAX = 256,
    SELECTOR_SIZE_MAX = 8192,
    ARENA_CHUNK = 64 << 10,
    ARENA_MAX = 64 << 20,
    BODY_SIZE_MAX = 4 << 20,
    OUTPUT_SIZE_MAX = 1 << 20,
};
#define REVISION     "deployment.kubernetes.io/revision"
#define CHANGE_CAUSE "kubernetes.io/change-cause"

/* Annotations that a Deployment keeps during a rollback. StatefulSets and DaemonSets keep all of
 * theirs. */
static const char *const preserved_annotations[] = {
    "kubectl.kubernetes.io/last-applied-configuration",
    REVISION,
    "deployment.kubernetes.io/revision-history",
    "deployment.kubernetes.io/desired-replicas",
    "deployment.kubernetes.io/max-replicas",
    "tutti.dev/stopped-replicas",
};

struct revision {
    int64_t number;       /* higher is newer */
    yyjson_val *source;   /* borrowed; the ReplicaSet or ControllerRevision */
    yyjson_val *template; /* borrowed from the response */
};
/* A workload and its revisions, oldest first. */
struct history {
    struct ctl_response workload;         /* owned */
    struct ctl_response sources;          /* owned; all that match the selector */
    struct revision items[REVISIONS_MAX]; /* those that the workload owns, sorted by number */
    size_t count;
};
struct revisions {
    struct ctl_workload *workload; /* owned; freed by run */
    uint64_t to_revision;          /* --to-revision; 0: the previous revision */
};

static void history_free(struct history *history)
{
    ctl_response_fini(&history->workload);
    ctl_response_fini(&history->sources);
    tt_free(history);
}

static yyjson_val *annotation(yyjson_val *object, const char *name)
{
    return yyjson_obj_get(tt_json_get(object, "metadata.annotations"), name);
}

static bool is_owned(yyjson_val *source, struct tt_str uid)
{
    size_t index;
    size_t count;
    yyjson_val *owner;
    yyjson_arr_foreach(tt_json_get(source, "metadata.ownerReferences"), index, count, owner)
    {
        if (tt_str_eq(tt_json_get_str(owner, "uid"), uid)) {
            return true;
        }
    }
    return false;
}

/* Reads a revision from a ControllerRevision, or from a ReplicaSet, which has the number in an
 * annotation. Returns false if the object holds no revision. */
static bool read_revision(yyjson_val *source, struct revision *ret)
{
    yyjson_val *stored = tt_json_get(source, "data.spec.template");
    *ret = (struct revision){.number = tt_json_get_i64(source, "revision", 0),
                             .source = source,
                             .template =
                                 stored != NULL ? stored : tt_json_get(source, "spec.template")};
    return stored != NULL ||
           tt_str_to_i64(tt_json_str_of(annotation(source, REVISION)), &ret->number);
}

static void add_revision(struct history *history, yyjson_val *source)
{
    yyjson_val *workload = yyjson_doc_get_root(history->workload.doc);
    struct revision revision;
    /* The controllers keep fewer revisions. */
    if (!is_owned(source, tt_json_get_str(workload, "metadata.uid")) ||
        !read_revision(source, &revision) || history->count == REVISIONS_MAX) {
        return;
    }
    size_t at = history->count++;
    while (at > 0 && history->items[at - 1].number > revision.number) {
        history->items[at] = history->items[at - 1];
        at--;
    }
    history->items[at] = revision;
}

static int list_revisions(const struct revisions *revisions, const char *kind,
                          struct history *history, struct tt_err *err)
{
    const struct ctl_workload *workload = revisions->workload;
    const struct ctl_resource *resource = NULL;
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf selector;
    tt_buf_init(&path, 2 * CTL_PATH_SIZE_MAX);
    tt_buf_init(&selector, SELECTOR_SIZE_MAX);
    int r =
        ctl_resources_kind(workload->resources, TT_STR("apps/v1"), tt_str_c(kind), &resource, err);
    if (r != TT_OK) {
        return r;
    }
    ctl_resource_path(resource, ctl_session_namespace(workload->session), TT_STR(""), &path);
    tt_buf_c(&path, "?labelSelector=");
    tt_selector_write(&selector,
                      tt_json_get(yyjson_doc_get_root(history->workload.doc), "spec.selector"));
    tt_uri_encode(&path, tt_buf_view(&selector));
    r = ctl_get(workload->session, tt_buf_view(&path), &history->sources, err);
    size_t index;
    size_t count;
    yyjson_val *source;
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(history->sources.doc), "items"), index,
                       count, source)
    {
        add_revision(history, source);
    }
    return r;
}

static int load(const struct revisions *revisions, const struct ctl_target *target,
                struct history *history, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    bool is_deployment = tt_str_eq_c(target->resource->kind, "Deployment");
    ctl_workload_path(revisions->workload, target, &path);
    int r = ctl_workload_check_rollout(revisions->workload, target, err);
    if (r == TT_OK) {
        r = ctl_get(revisions->workload->session, tt_buf_view(&path), &history->workload, err);
    }
    return r == TT_OK
               ? list_revisions(revisions, is_deployment ? "ReplicaSet" : "ControllerRevision",
                                history, err)
               : r;
}

/* ---- rollout history ---- */

static int show_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    const struct revisions *revisions = ctx;
    struct history *history = TT_NEW(struct history);
    int r = load(revisions, target, history, err);
    if (r == TT_OK) {
        TT_AUTO(ctl_table) table = ctl_table_new(2);
        TT_AUTO_BUF struct tt_buf out;
        tt_buf_init(&out, OUTPUT_SIZE_MAX);
        ctl_table_c(table, "REVISION");
        ctl_table_c(table, "CHANGE-CAUSE");
        for (size_t i = 0; i < history->count; i++) {
            struct tt_str cause =
                tt_json_str_of(annotation(history->items[i].source, CHANGE_CAUSE));
            ctl_table_u64(table, (uint64_t)history->items[i].number);
            ctl_table_cell(table, cause.len > 0 ? cause : TT_STR("<none>"));
        }
        ctl_table_write(table, &out);
        ctl_print("%s\n%.*s", revisions->workload->label.ptr, TT_STR_ARG(tt_buf_view(&out)));
    }
    history_free(history);
    return r;
}

/* ---- rollout undo ---- */

static int choose_revision(const struct revisions *revisions, const struct history *history,
                           const struct revision **ret, struct tt_err *err)
{
    const char *label = revisions->workload->label.ptr;
    if (revisions->to_revision == 0 && history->count >= 2) {
        *ret = &history->items[history->count - 2];
        return TT_OK;
    }
    for (size_t i = 0; revisions->to_revision > 0 && i < history->count; i++) {
        if ((uint64_t)history->items[i].number == revisions->to_revision) {
            *ret = &history->items[i];
            return TT_OK;
        }
    }
    if (revisions->to_revision == 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "%s has no previous revision", label);
    }
    return TT_FAIL(err, TT_ENOTFOUND,
                   "%s has no revision %llu; run \"tuttictl rollout history %s\"", label,
                   (unsigned long long)revisions->to_revision, label);
}

static bool is_preserved(struct tt_str name)
{
    for (size_t i = 0; i < sizeof preserved_annotations / sizeof preserved_annotations[0]; i++) {
        if (tt_str_eq_c(name, preserved_annotations[i])) {
            return true;
        }
    }
    return false;
}

/* Copies the annotations of `from` that are in preserved_annotations or, if `preserved` is false,
 * those that are not. */
static bool copy_annotations(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_val *from,
                             bool preserved)
{
    yyjson_val *key;
    yyjson_obj_iter iter = yyjson_obj_iter_with(tt_json_get(from, "metadata.annotations"));
    while ((key = yyjson_obj_iter_next(&iter)) != NULL) {
        struct tt_str name = tt_json_str_of(key);
        if (is_preserved(name) == preserved &&
            !tt_json_put_str(doc, to, name, tt_json_str_of(yyjson_obj_iter_get_val(key)))) {
            return false;
        }
    }
    return true;
}

static bool add_operation(yyjson_mut_doc *doc, yyjson_mut_val *operations, const char *path,
                          yyjson_mut_val *value)
{
    yyjson_mut_val *operation = yyjson_mut_obj(doc);
    return value != NULL && operation != NULL &&
           tt_json_put_str(doc, operation, TT_STR("op"), TT_STR("add")) &&
           tt_json_put_str(doc, operation, TT_STR("path"), tt_str_c(path)) &&
           tt_json_put(doc, operation, TT_STR("value"), value) &&
           yyjson_mut_arr_append(operations, operation);
}

/* Adds an operation that sets the revision's annotations plus the workload's preserved ones. */
static bool add_annotations(yyjson_mut_doc *doc, yyjson_mut_val *operations, yyjson_val *workload,
                            yyjson_val *set)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(doc);
    return annotations != NULL && copy_annotations(doc, annotations, workload, true) &&
           copy_annotations(doc, annotations, set, false) &&
           add_operation(doc, operations, "/metadata/annotations", annotations);
}

/* Writes the JSON Patch that restores the revision. Sets *ret_same if the template already
 * matches. */
static bool write_patch(struct tt_arena *arena, yyjson_val *workload,
                        const struct revision *revision, struct tt_buf *body, bool *ret_same)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *operations = doc != NULL ? yyjson_mut_arr(doc) : NULL;
    yyjson_mut_val *current =
        doc != NULL ? yyjson_val_mut_copy(doc, tt_json_get(workload, "spec.template")) : NULL;
    yyjson_mut_val *template = doc != NULL ? yyjson_val_mut_copy(doc, revision->template) : NULL;
    if (operations == NULL || current == NULL || template == NULL) {
        return false;
    }
    /* Remove what the controllers add: a ReplicaSet's hash label, and the directive of a
     * ControllerRevision, which is stored as a patch. Each has only one of the two. */
    (void)tt_json_remove(tt_json_mut_get(template, "metadata.labels"), TT_STR("pod-template-hash"));
    (void)tt_json_remove(template, TT_STR("$patch"));
    *ret_same = tt_json_equal(current, template);
    struct tt_str version = tt_json_get_str(workload, "metadata.resourceVersion");
    bool is_deployment = tt_str_eq_c(tt_json_get_str(workload, "kind"), "Deployment");
    bool ok = (!is_deployment || add_annotations(doc, operations, workload, revision->source)) &&
              add_operation(doc, operations, "/metadata/resourceVersion",
                            yyjson_mut_strncpy(doc, version.ptr, version.len)) &&
              add_operation(doc, operations, "/spec/template", template);
    if (ok) {
        tt_json_mut_write(body, operations);
    }
    return ok && tt_buf_ok(body);
}

static int roll_back(const struct revisions *revisions, const struct ctl_target *target,
                     struct history *history, struct tt_err *err)
{
    const char *label = revisions->workload->label.ptr;
    const struct revision *revision = NULL;
    int r = load(revisions, target, history, err);
    yyjson_val *workload = yyjson_doc_get_root(history->workload.doc);
    if (r == TT_OK && yyjson_is_true(tt_json_get(workload, "spec.paused"))) {
        r = TT_FAIL(err, TT_EBADREQUEST, "%s is paused: set spec.paused to false first", label);
    }
    if (r == TT_OK) {
        r = choose_revision(revisions, history, &revision, err);
    }
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    bool same = false;
    ctl_workload_path(revisions->workload, target, &path);
    tt_buf_init(&body, BODY_SIZE_MAX);
    if (!write_patch(arena, workload, revision, &body, &same)) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s is too large", label);
    }
    if (same) {
        ctl_print("%s skipped rollback (current template already matches revision %lld)\n", label,
                  (long long)revision->number);
        return TT_OK;
    }
    r = ctl_workload_patch(revisions->workload, tt_buf_view(&path), "application/json-patch+json",
                           tt_buf_view(&body), err);
    if (r == TT_OK) {
        ctl_print("%s rolled back to revision %lld\n", label, (long long)revision->number);
    }
    return r;
}

static int undo_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    int r = TT_ECONFLICT;
    for (int i = 0; r == TT_ECONFLICT && i < TRIES_MAX; i++) {
        struct history *history = TT_NEW(struct history);
        tt_err_init(err);
        r = roll_back(ctx, target, history, err);
        history_free(history);
    }
    return r;
}

/* ---- the commands ---- */

static int run(const struct ctl_args *args,
               int (*act)(void *ctx, const struct ctl_target *target, struct tt_err *err),
               struct tt_err *err)
{
    struct revisions *revisions = args->state;
    revisions->workload = ctl_workload_new();
    int r = ctl_workload_open(revisions->workload, args, err);
    if (r == TT_OK) {
        r = ctl_workload_each(revisions->workload, revisions, act, err);
    }
    ctl_workload_free(revisions->workload);
    return r;
}

static int run_history(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, show_one, err);
}

static int run_undo(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, undo_one, err);
}

static const struct ctl_option undo_options[] = {
    CTL_OPTION(struct revisions, to_revision, "to-revision", 0, "REVISION",
               "Revision to roll back to (default: the previous revision)"),
    {.name = NULL},
};

const struct ctl_command ctl_revision_commands[] = {
    {
        .name = "rollout history",
        .usage = "TYPE/NAME…",
        .summary = "List the revisions of a workload.",
        .help = "CHANGE-CAUSE is the kubernetes.io/change-cause annotation of the revision.\n\n"
                "Examples:\n"
                "  tuttictl rollout history deploy/web",
        .state = CTL_ZERO_STATE(struct revisions),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_history,
    },
    {
        .name = "rollout undo",
        .usage = "TYPE/NAME… [OPTIONS]",
        .summary = "Roll a workload back to a previous revision.",
        .help = "Examples:\n"
                "  tuttictl rollout undo deploy/web\n"
                "  tuttictl rollout undo statefulset/db --to-revision 3",
        .options = undo_options,
        .state = CTL_ZERO_STATE(struct revisions),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_undo,
    },
    {.name = NULL},
};
