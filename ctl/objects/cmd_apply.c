/* tuttictl apply: creates or updates objects to match the manifests.
 *
 * Each object is read first. If it is absent, it is created. Otherwise a three-way merge
 * (model/patch/three_way.h) yields either "unchanged" or an update at the resourceVersion that was
 * read. A concurrent change causes a conflict, and the object is tried up to 5 times. A saved plan
 * depends on many objects, so it is retried for a minute as long as it stays valid.
 *
 * All manifests are read before the first request. A failed object does not stop the others; the
 * first failure determines the exit code. */
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "ctl/common/output.h"
#include "ctl/common/sources.h"
#include "ctl/common/status_error.h"
#include "ctl/objects/progress.h"
#include "ctl/objects/provider_wait.h"
#include "ctl/objects/prune.h"
#include "ctl/stack/plan.h"
#include "model/cost/scaling.h"
#include "model/kinds/core/normalize.h"
#include "model/patch/three_way.h"
#include "model/schema/registry.h"
#include "model/stack/inventory.h"

enum {
    TRIES_MAX = 5,
    PLAN_TRIES_MS = 60000,
    PLAN_RETRY_MS = 100, /* between tries beyond TRIES_MAX */
    ARENA_CHUNK = 256 << 10,
    ARENA_MAX = 256 << 20,
    BODY_SIZE_MAX = 8 << 20,
    PATH_SIZE_MAX = 8192,
    REPORT_SIZE_MAX = 64 << 20,
    TIMEOUT_S_DEFAULT = 600,
};

enum dry_run { DRY_NONE, DRY_CLIENT, DRY_SERVER };

struct apply {
    struct tt_option_values files;       /* -f: paths and "-"; at least one */
    struct ctl_values values;            /* --values and --set */
    struct ctl_saved_plan plan;          /* owned; doc is NULL without a saved plan */
    uint64_t planned_at;                 /* revision at which the plan was last verified */
    const char *dry_text;                /* --dry-run, or NULL */
    const char *validate_text;           /* --validate; NULL: strict */
    const char *output_text;             /* -o; NULL: one line per object */
    const char *labels;                  /* -l: selects the objects to prune */
    bool wants_prune;                    /* --prune; requires `labels` */
    bool recursive;                      /* -R */
    bool wants_wait;                     /* --wait */
    const char *timeout_text;            /* --timeout; NULL: TIMEOUT_S_DEFAULT */
    struct ctl_progress progress;        /* state of --wait */
    enum dry_run dry;                    /* parsed from dry_text */
    const char *validation;              /* Strict, Warn or Ignore */
    enum ctl_format format;              /* parsed from output_text */
    struct ctl_session *session;         /* borrowed */
    struct ctl_resources *resources;     /* owned; NULL until loaded */
    struct ctl_resources *superseded;    /* owned; `prune` may still refer to them */
    const struct ctl_manifest *manifest; /* borrowed; set when the first object is applied */
    struct ctl_prune *prune;             /* NULL without --prune */
    struct tt_kinds *kinds;              /* referenced; defines how lists are merged */
    struct tt_arena *arena;              /* reset for each object */
    struct ctl_response response;        /* the most recent response */
    yyjson_mut_doc *results;             /* a List, for -o json and -o yaml */
    yyjson_mut_val *items;               /* the items array of `results` */
};

/* The object being applied. */
struct subject {
    const struct ctl_object *object;     /* borrowed from the manifest */
    const struct ctl_resource *resource; /* NULL before prepare */
    struct tt_str ns, name;              /* borrowed; ns is "" if cluster-scoped */
    struct tt_buf label;                 /* "deployment.apps/hello" */
    yyjson_mut_doc *next_doc;            /* copy with the last-applied annotation */
    yyjson_mut_val *next;                /* root of next_doc; NULL before prepare */
    const char *outcome;                 /* "created", "configured", "unchanged" */
};

/* ---- requests ---- */

static void object_path(const struct subject *subject, struct tt_buf *path)
{
    tt_buf_init(path, PATH_SIZE_MAX);
    ctl_resource_path(subject->resource, subject->ns, subject->name, path);
}

static int send_object(struct apply *apply, const struct subject *subject, bool create,
                       yyjson_mut_val *body, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&path, PATH_SIZE_MAX);
    tt_buf_init(&text, BODY_SIZE_MAX);
    ctl_resource_path(subject->resource, subject->ns, create ? TT_STR("") : subject->name, &path);
    tt_buf_printf(&path, "?fieldManager=tuttictl&fieldValidation=%s%s", apply->validation,
                  apply->dry == DRY_SERVER ? "&dryRun=All" : "");
    if (apply->planned_at > 0) {
        tt_buf_printf(&path, "&plannedAt=%llu", (unsigned long long)apply->planned_at);
    }
    tt_json_mut_write(&text, body);
    if (!tt_buf_ok(&text) || !tt_buf_ok(&path)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    const struct ctl_request request = {
        .method = create ? "POST" : "PUT", .path = tt_buf_view(&path), .body = tt_buf_view(&text)};
    return ctl_send_json(apply->session, &request, &apply->response, err);
}

/* Reports whether a failed write may be retried. This is safe when the outcome is unknown: the next
 * try reads the object again, so a create that succeeded becomes a merge without changes. */
static bool is_retryable(int code)
{
    return code == TT_ECONFLICT || code == TT_EEXISTS || code == TT_ECLOSED;
}

static int create(struct apply *apply, struct subject *subject, struct tt_err *err)
{
    subject->outcome = "created";
    return apply->dry == DRY_CLIENT ? TT_OK : send_object(apply, subject, true, subject->next, err);
}

/* Returns the object's kind, or NULL if this version of tuttictl does not know it. */
static const struct tt_kind *kind_of(const struct apply *apply, const struct subject *subject)
{
    const struct ctl_object *object = subject->object;
    return tt_kinds_kind(apply->kinds, ctl_object_str(object, "apiVersion"),
                         ctl_object_str(object, "kind"));
}

/* Increments spec.attempt of a Stack whose current generation failed, and returns whether it did. A
 * Stack that was rolled back stays idle until its spec changes, and applying the same spec again is
 * a request to retry. */
static bool bump_stack_attempt(yyjson_mut_doc *doc, yyjson_mut_val *object)
{
    int64_t generation = tt_json_mut_get_i64(object, "metadata.generation", 0);
    int64_t attempt = tt_json_mut_get_i64(object, "spec.attempt", 0);
    return tt_str_eq_c(tt_json_mut_get_str(object, "kind"), "Stack") && generation > 0 &&
           tt_json_mut_get_i64(object, "status.failedGeneration", 0) == generation &&
           tt_json_set(doc, object, "spec.attempt",
                       yyjson_mut_sint(doc, attempt < INT32_MAX ? attempt + 1 : 1));
}

/* Writes the merged object and sets the outcome. */
static int put_once(struct apply *apply, struct subject *subject, yyjson_mut_val *merged,
                    struct tt_err *err)
{
    struct tt_str before = tt_json_mut_get_str(merged, "metadata.resourceVersion");
    int r = send_object(apply, subject, false, merged, err);
    subject->outcome = "configured";
    if (r == TT_OK && apply->dry == DRY_NONE) {
        struct tt_str after =
            tt_json_get_str(yyjson_doc_get_root(apply->response.doc), "metadata.resourceVersion");
        /* Defaulting and normalisation may have made the update a no-op. */
        subject->outcome = tt_str_eq(before, after) ? "unchanged" : "configured";
    }
    return r;
}

/* Updates the object if necessary. `is_same` means that the merge on the client changed nothing. */
static int put(struct apply *apply, struct subject *subject, yyjson_mut_doc *doc, bool is_same,
               struct tt_err *err)
{
    yyjson_mut_val *merged = yyjson_mut_doc_get_root(doc);
    subject->outcome = is_same ? "unchanged" : "configured";
    if (apply->dry == DRY_CLIENT) {
        return TT_OK;
    }
    int r = is_same ? TT_OK : put_once(apply, subject, merged, err);
    bool is_unchanged = r == TT_OK && strcmp(subject->outcome, "unchanged") == 0;
    return is_unchanged && bump_stack_attempt(doc, merged) ? put_once(apply, subject, merged, err)
                                                           : r;
}

/* Keeps the object in the Stack that manages it. That Stack's last-applied configuration has the
 * annotation, so the merge would remove it. */
static int keep_stack(struct subject *subject, yyjson_mut_val *live, struct tt_err *err)
{
    struct tt_str mark = tt_json_mut_str_of(
        tt_json_member(tt_json_mut_get(live, "metadata.annotations"), TT_STR(TT_STACK_ANNOTATION)));
    if (mark.len == 0) {
        return TT_OK;
    }
    return tt_keep_stack_mark(subject->next_doc, subject->next, mark)
               ? tt_applied_set(subject->next_doc, subject->next, err)
               : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
}

/* Merges the manifest into `live_doc`, the server's object in the arena, and writes the result. */
static int update(struct apply *apply, struct subject *subject, yyjson_mut_doc *live_doc,
                  struct tt_err *err)
{
    const struct tt_kind *kind = kind_of(apply, subject);
    yyjson_mut_val *live = yyjson_mut_doc_get_root(live_doc);
    yyjson_mut_val *last = NULL;
    int r = keep_stack(subject, live, err);
    if (r != TT_OK) {
        return r;
    }
    tt_applied_get(apply->arena, live, &last);
    bool is_folded = kind == NULL || (tt_object_normalize(kind, live_doc, live) &&
                                      tt_object_normalize(kind, live_doc, last) &&
                                      tt_object_normalize(kind, subject->next_doc, subject->next));
    yyjson_mut_doc *merged_doc = tt_json_new(apply->arena);
    yyjson_mut_val *merged = merged_doc != NULL ? tt_json_copy(merged_doc, live) : NULL;
    if (merged == NULL || !is_folded) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    const struct tt_type *type = kind != NULL && kind->has_strategic ? kind->type : NULL;
    r = tt_applied_merge(type, merged_doc, merged, last, subject->next, err);
    yyjson_mut_doc_set_root(merged_doc, merged);
    if (r != TT_OK) {
        return r;
    }
    bool is_same = kind != NULL ? tt_object_equivalent(kind, apply->arena, merged, live)
                                : tt_json_equal(merged, live);
    return put(apply, subject, merged_doc, is_same, err);
}

static int apply_once(struct apply *apply, struct subject *subject, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    object_path(subject, &path);
    struct tt_err cause;
    tt_err_init(&cause);
    int r = ctl_get(apply->session, tt_buf_view(&path), &apply->response, &cause);
    if (r == TT_ENOTFOUND) {
        return create(apply, subject, err);
    }
    yyjson_mut_doc *live = NULL;
    if (r != TT_OK) {
        *err = cause;
        return r;
    }
    r = tt_json_parse(apply->arena, tt_buf_view(&apply->response.body), TT_JSON_DUPLICATES_REJECT,
                      NULL, &live, err);
    return r != TT_OK ? r : update(apply, subject, live, err);
}

/* ---- one object ---- */

/* Finds the object's type and namespace. */
static int locate(const struct apply *apply, struct subject *subject, struct tt_err *err)
{
    const struct ctl_object *object = subject->object;
    struct tt_str own = ctl_object_str(object, "metadata.namespace");
    int r = ctl_resources_kind(apply->resources, ctl_object_str(object, "apiVersion"),
                               ctl_object_str(object, "kind"), &subject->resource, err);
    subject->ns = r != TT_OK || !subject->resource->namespaced ? TT_STR("")
                  : own.len > 0                                ? own
                                : ctl_session_namespace(apply->session);
    return r;
}

/* Resolves the object's type and makes a copy that has its namespace and the last-applied
 * annotation. */
static int prepare(struct apply *apply, struct subject *subject, struct tt_err *err)
{
    const struct ctl_object *object = subject->object;
    int r = locate(apply, subject, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_reset(&subject->label);
    ctl_resource_label(subject->resource, subject->name, &subject->label);
    subject->next_doc = tt_json_new(apply->arena);
    subject->next =
        subject->next_doc != NULL ? tt_json_copy(subject->next_doc, object->root) : NULL;
    if (subject->next == NULL ||
        (subject->ns.len > 0 &&
         !tt_json_set_str(subject->next_doc, subject->next, "metadata.namespace", subject->ns))) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    if (!subject->resource->namespaced) {
        (void)tt_json_remove_path(subject->next, "metadata.namespace"); /* as kubectl does */
    }
    return tt_applied_set(subject->next_doc, subject->next, err);
}

/* Verifies that the saved plan is still valid after an object that it depends on has changed. */
static int check_plan(struct apply *apply, const struct ctl_object *object, struct tt_err *err)
{
    if (apply->plan.doc == NULL) {
        return TT_OK;
    }
    tt_err_init(err);
    ctl_response_fini(&apply->response); /* the conflict is not the error to report */
    apply->response.status = 0;
    return ctl_plan_check_object(&apply->plan, apply->manifest, object, apply->session,
                                 &apply->planned_at, err);
}

static int apply_object(struct apply *apply, struct subject *subject, struct tt_err *err)
{
    int r = prepare(apply, subject, err);
    bool is_pinned = ctl_object_str(subject->object, "metadata.resourceVersion").len > 0;
    uint64_t end_ms = apply->plan.doc != NULL ? tt_clock_ms(tt_clock_real()) + PLAN_TRIES_MS : 0;
    for (int i = 1; r == TT_OK; i++) {
        tt_err_init(err);
        r = apply_once(apply, subject, err);
        bool may_retry = i < TRIES_MAX || tt_clock_ms(tt_clock_real()) < end_ms;
        if (r == TT_OK || is_pinned || !is_retryable(r) || !may_retry) {
            return r;
        }
        if (i >= TRIES_MAX) {
            const struct timespec pause = {.tv_nsec = PLAN_RETRY_MS * 1000000L};
            (void)nanosleep(&pause, NULL); /* an interruption only shortens the delay */
        }
        r = check_plan(apply, subject->object, err);
    }
    return r;
}

/* ---- reporting ---- */

static void record_result(struct apply *apply, const struct subject *subject)
{
    yyjson_mut_val *copy = NULL;
    if (apply->dry == DRY_CLIENT) {
        copy = yyjson_mut_val_mut_copy(apply->results, subject->next);
    } else if (apply->response.doc != NULL) {
        copy = yyjson_val_mut_copy(apply->results, yyjson_doc_get_root(apply->response.doc));
    }
    (void)yyjson_mut_arr_append(apply->items, copy); /* rejects NULL, which means out of memory */
}

static const char *dry_suffix(const struct apply *apply)
{
    static const char *const suffix[] = {"", " (dry run)", " (server dry run)"};
    return suffix[apply->dry];
}

static void report_saving(const struct apply *apply, const struct subject *subject)
{
    struct tt_str saving =
        tt_json_get_str(yyjson_doc_get_root(apply->response.doc), "status.expectedSaving.summary");
    if (apply->dry != DRY_CLIENT && saving.len > 0 &&
        tt_str_eq_c(subject->resource->group, TT_COST_GROUP)) {
        ctl_print("  expected saving: %.*s\n", TT_STR_ARG(saving));
    }
}

static void report(struct apply *apply, const struct subject *subject)
{
    struct tt_str label = tt_buf_view(&subject->label);
    if (apply->format == CTL_FORMAT_JSON || apply->format == CTL_FORMAT_YAML) {
        record_result(apply, subject);
    } else if (apply->format == CTL_FORMAT_NAME) {
        ctl_print("%.*s\n", TT_STR_ARG(label));
    } else {
        ctl_print("%.*s %s%s\n", TT_STR_ARG(label), subject->outcome, dry_suffix(apply));
        report_saving(apply, subject);
    }
}

/* Reports a pruned object. With -o json or yaml, the line goes to standard error, because the
 * document holds only the applied objects. */
static void report_pruned(void *ctx, struct tt_str label)
{
    const struct apply *apply = ctx;
    bool is_document = apply->format == CTL_FORMAT_JSON || apply->format == CTL_FORMAT_YAML;
    if (apply->format == CTL_FORMAT_NAME) {
        ctl_print("%.*s\n", TT_STR_ARG(label));
    } else {
        ctl_print_to(is_document ? stderr : stdout, "%.*s pruned%s\n", TT_STR_ARG(label),
                     dry_suffix(apply));
    }
}

static int apply_one(struct apply *apply, const struct ctl_object *object)
{
    struct subject subject = {.object = object, .name = ctl_object_str(object, "metadata.name")};
    struct tt_err err;
    tt_err_init(&err);
    tt_arena_reset(apply->arena);
    tt_buf_init(&subject.label, PATH_SIZE_MAX);
    tt_buf_printf(&subject.label, "%.*s/%.*s", TT_STR_ARG(ctl_object_str(object, "kind")),
                  TT_STR_ARG(subject.name));
    ctl_response_fini(&apply->response);
    apply->response.status = 0;
    int r = apply_object(apply, &subject, &err);
    if (r == TT_OK && apply->prune != NULL) {
        r = ctl_prune_keep(apply->prune, subject.resource, subject.ns, subject.name, &err);
    }
    if (r == TT_OK) {
        report(apply, &subject);
    } else {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, REPORT_SIZE_MAX);
        bool is_rejected = apply->response.status >= 400;
        ctl_explain_rejection(&text, object, tt_buf_view(&subject.label),
                              is_rejected ? tt_buf_view(&apply->response.body) : TT_STR_NONE, &err);
        ctl_print_to(stderr, "%s", text.ptr);
    }
    tt_buf_fini(&subject.label);
    return r;
}

static int print_results(const struct apply *apply)
{
    if (apply->format != CTL_FORMAT_JSON && apply->format != CTL_FORMAT_YAML) {
        return TT_OK;
    }
    yyjson_mut_val *list = yyjson_mut_doc_get_root(apply->results);
    bool is_single = yyjson_mut_arr_size(apply->items) == 1;
    yyjson_mut_val *root = is_single ? yyjson_mut_arr_get(apply->items, 0) : list;
    yyjson_doc *doc = yyjson_mut_val_imut_copy(root, NULL);
    if (doc != NULL) {
        ctl_print_value(apply->format, yyjson_doc_get_root(doc));
    }
    yyjson_doc_free(doc);
    return TT_OK;
}

/* Loads the kinds that the manifest's Providers define, if the object at `index` is the first after
 * them. Only managed resources and Stacks follow Providers. */
static int await_kinds(struct apply *apply, size_t index, struct tt_err *err)
{
    const struct ctl_object *object = &apply->manifest->items[index];
    if (index == 0 || apply->dry != DRY_NONE || !ctl_object_is_provider(object - 1) ||
        ctl_object_is_provider(object)) {
        return TT_OK;
    }
    ctl_providers_wait(apply->session, apply->manifest, apply->progress.deadline_ms);
    apply->superseded = TT_TAKE(apply->resources);
    return ctl_resources_load(apply->session, &apply->resources, err);
}

static int apply_all(struct apply *apply, const struct ctl_manifest *manifest, struct tt_err *err)
{
    int first = TT_OK;
    apply->manifest = manifest;
    size_t failed = 0;
    for (size_t i = 0; i < manifest->count; i++) {
        int r = await_kinds(apply, i, err);
        if (r != TT_OK) {
            return r;
        }
        r = apply_one(apply, &manifest->items[i]);
        failed += r != TT_OK;
        if (first == TT_OK) {
            first = r;
        }
    }
    int r = print_results(apply);
    TT_ASSERT(r == TT_OK);
    if (failed > 0) {
        return TT_FAIL(err, first, "failed to apply %zu of %zu objects%s", failed, manifest->count,
                       apply->prune != NULL ? "; nothing was pruned" : "");
    }
    return TT_OK;
}

static int prune(struct apply *apply, struct tt_err *err)
{
    const struct ctl_prune_run run = {.session = apply->session,
                                      .resources = apply->resources,
                                      .is_client_dry_run = apply->dry == DRY_CLIENT,
                                      .is_server_dry_run = apply->dry == DRY_SERVER,
                                      .pruned = report_pruned,
                                      .ctx = apply};
    return apply->prune != NULL ? ctl_prune_run(apply->prune, &run, err) : TT_OK;
}

/* ---- waiting ---- */

static int parse_wait(struct apply *apply, struct tt_err *err)
{
    if (apply->timeout_text != NULL && !apply->wants_wait) {
        return TT_FAIL(err, TT_EBADREQUEST, "--timeout requires --wait");
    }
    if (apply->wants_wait && apply->dry != DRY_NONE) {
        return TT_FAIL(err, TT_EBADREQUEST, "--wait cannot be used with --dry-run");
    }
    apply->progress.began_ms = tt_clock_ms(tt_clock_real());
    return ctl_deadline_parse(apply->timeout_text, TIMEOUT_S_DEFAULT, &apply->progress.deadline_ms,
                              err);
}

static int wait_ready(struct apply *apply, const struct ctl_manifest *manifest, struct tt_err *err)
{
    int r = TT_OK;
    apply->progress.session = apply->session;
    apply->progress.uses_stderr =
        apply->format != CTL_FORMAT_TABLE && apply->format != CTL_FORMAT_WIDE;
    for (size_t i = 0; r == TT_OK && i < manifest->count; i++) {
        struct subject subject = {.object = &manifest->items[i]};
        struct ctl_target target = {.name = ctl_object_str(subject.object, "metadata.name")};
        r = locate(apply, &subject, err);
        target.resource = subject.resource;
        if (r == TT_OK) {
            r = ctl_progress_follow(&apply->progress, &target, subject.ns, err);
        }
    }
    return r;
}

/* ---- the command ---- */

static int parse_choices(struct apply *apply, struct tt_err *err)
{
    const char *dry = apply->dry_text != NULL ? apply->dry_text : "none";
    const char *validate = apply->validate_text != NULL ? apply->validate_text : "strict";
    if (strcmp(dry, "none") != 0 && strcmp(dry, "client") != 0 && strcmp(dry, "server") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --dry-run value \"%s\": must be none, client or server", dry);
    }
    apply->dry = dry[0] == 'n' ? DRY_NONE : dry[0] == 'c' ? DRY_CLIENT : DRY_SERVER;
    if (strcmp(validate, "strict") == 0 || strcmp(validate, "true") == 0) {
        apply->validation = "Strict";
    } else if (strcmp(validate, "warn") == 0) {
        apply->validation = "Warn";
    } else if (strcmp(validate, "ignore") == 0 || strcmp(validate, "false") == 0) {
        apply->validation = "Ignore";
    } else {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --validate value \"%s\": must be strict, warn or ignore", validate);
    }
    int r = parse_wait(apply, err);
    return r == TT_OK ? ctl_format_parse(apply->output_text, &apply->format, err) : r;
}

static int prepare_apply(const struct ctl_args *args, struct tt_err *err)
{
    struct apply *apply = args->state;
    if ((apply->files.count > 0) + args->word_count != 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "must specify exactly one of -f PATH and a saved plan");
    }

    if (apply->wants_prune && args->word_count > 0) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "--prune cannot be used with a saved plan, which does not show what it deletes");
    }
    if (apply->wants_prune != (apply->labels != NULL)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--prune and -l SELECTOR must be used together");
    }
    return parse_choices(apply, err);
}

static int run(struct apply *apply, const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_manifest manifest;
    TT_AUTO(tt_registry) registry = NULL;
    ctl_manifest_init(&manifest);
    int r = ctl_sources_read(args, &apply->files, apply->recursive, &apply->values, &manifest, err);
    if (r == TT_OK && apply->wants_prune) {
        r = ctl_prune_new(apply->labels, &apply->prune, err);
        if (r == TT_OK) {
            r = ctl_prune_check(apply->prune, &manifest, err);
        }
    }
    if (r == TT_OK) {
        r = tt_registry_new(&registry, err);
    }
    if (r == TT_OK) {
        apply->kinds = tt_registry_get(registry);
    }
    if (r == TT_OK && apply->plan.doc != NULL) {
        r = ctl_plan_check(&apply->plan, &manifest, apply->session, &apply->planned_at, err);
    }
    if (r == TT_OK) {
        r = ctl_resources_load(apply->session, &apply->resources, err);
    }
    if (r == TT_OK) {
        r = apply_all(apply, &manifest, err);
    }
    if (r == TT_OK) {
        r = prune(apply, err);
    }
    if (r == TT_OK && apply->wants_wait) {
        r = wait_ready(apply, &manifest, err);
    }
    apply->manifest = NULL;
    ctl_manifest_fini(&manifest);
    return r;
}

/* Loads the saved plan and sets the namespace in `common` to the one that it was made for. */
static int load_plan(struct apply *apply, const char *path, struct ctl_common *common,
                     struct tt_err *err)
{
    int r = ctl_plan_load(path, &apply->plan, err);
    if (r != TT_OK) {
        return r;
    }
    const char *planned = apply->plan.sources.namespace;
    if (planned != NULL && common->namespace != NULL && strcmp(planned, common->namespace) != 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s was made for the namespace \"%s\", which does not match --namespace "
                       "\"%s\"; omit --namespace, or run \"tuttictl plan\" again",
                       path, planned, common->namespace);
    }
    common->namespace = planned != NULL ? planned : common->namespace;
    apply->files = apply->plan.sources.files;
    apply->recursive = apply->plan.sources.recursive;
    return ctl_plan_restore_values(&apply->plan, &apply->values, err);
}

static int run_apply(const struct ctl_args *given, struct tt_err *err)
{
    struct apply *apply = given->state;
    struct ctl_args args = *given;
    TT_AUTO(ctl_session) session = NULL;
    int r = args.word_count > 0 ? load_plan(apply, args.words[0], &args.common, err) : TT_OK;
    if (r == TT_OK) {
        r = ctl_session_open(&args.common, &session, err);
    }
    if (r != TT_OK) {
        ctl_saved_plan_fini(&apply->plan);
        return r;
    }
    apply->session = args.session = session;
    apply->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    apply->results = yyjson_mut_doc_new(NULL);
    yyjson_mut_val *list = yyjson_mut_obj(apply->results);
    apply->items = yyjson_mut_arr(apply->results);
    yyjson_mut_doc_set_root(apply->results, list);
    if (list == NULL || !yyjson_mut_obj_add_str(apply->results, list, "apiVersion", "v1") ||
        !yyjson_mut_obj_add_str(apply->results, list, "kind", "List") ||
        !yyjson_mut_obj_add_val(apply->results, list, "items", apply->items)) {
        r = TT_FAIL(err, TT_ENOMEM, "out of memory");
    }
    if (r == TT_OK) {
        r = run(apply, &args, err);
    }
    ctl_saved_plan_fini(&apply->plan);
    yyjson_mut_doc_free(apply->results);
    ctl_response_fini(&apply->response);
    ctl_prune_free(apply->prune);
    ctl_resources_free(apply->resources);
    ctl_resources_free(apply->superseded);
    tt_kinds_unref(apply->kinds);
    tt_arena_free(apply->arena);
    return r;
}

static const struct ctl_option apply_options[] = {
    CTL_OPTION(struct apply, files, "filename", 'f', "PATH",
               "Manifest file, directory, or - for standard input (repeatable)"),
    CTL_OPTION(struct apply, recursive, "recursive", 'R', NULL,
               "Process the directories given by -f recursively"),
    CTL_VALUES_OPTIONS(struct apply, values),
    CTL_OPTION(
        struct apply, dry_text, "dry-run", 0, "MODE",
        "none, client (send no changes) or server (validate without persisting) (default: none)"),
    CTL_OPTION(struct apply, validate_text, "validate", 0, "MODE",
               "Handling of unknown fields: strict, warn or ignore (default: strict)"),
    CTL_OPTION(struct apply, output_text, "output", 'o', "FORMAT",
               "Output format: json, yaml or name"),
    CTL_OPTION(struct apply, wants_prune, "prune", 0, NULL,
               "Delete previously applied objects that match -l and are in no manifest"),
    CTL_OPTION(struct apply, labels, "selector", 'l', "SELECTOR", "Label selector for --prune"),
    CTL_OPTION(struct apply, wants_wait, "wait", 0, NULL,
               "Wait until all objects are ready, and report progress"),
    CTL_OPTION(struct apply, timeout_text, "timeout", 0, "DURATION",
               "Timeout of --wait, such as 30s or 1h (default: 10m)"),
    {.name = NULL},
};

const struct ctl_command ctl_apply_commands[] = {
    {
        .name = "apply",
        .usage = "-f PATH… | PLAN [OPTIONS]",
        .summary = "Apply manifests or a saved plan to the cluster.",
        .help = "Fields in the manifest overwrite the live values. Fields that were removed from\n"
                "the manifest since the last apply are deleted. All other fields are kept. The\n"
                "same objects can also be managed with kubectl apply.\n"
                "With --prune, previously applied objects that match the selector and are in no\n"
                "manifest are deleted from the namespaces of the manifests.\n"
                "A saved plan (plan --out) is applied only if it would still make the same\n"
                "changes.\n\n"
                "Examples:\n"
                "  tuttictl apply -f docs/examples/guestbook/\n"
                "  tuttictl apply -f shop.yaml --wait\n"
                "  tuttictl apply -f shop.yaml --values production.yaml --set replicas=3\n"
                "  tuttictl apply -f app.yaml --dry-run=server\n"
                "  tuttictl apply -f app/ --prune -l app=shop\n"
                "  tuttictl apply shop.plan\n"
                "  cat app.yaml | tuttictl apply -n shop -f -",
        .options = apply_options,
        .state = CTL_ZERO_STATE(struct apply),
        .args_max = 1,
        .has_connection_options = true,
        .prepare = prepare_apply,
        .run = run_apply,
    },
    {.name = NULL},
};
