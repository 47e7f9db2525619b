/* tuttictl delete: deletes objects by name, by selector or from manifests.
 *
 * Each deleted object is reported on its own line. With --wait (the default), the command returns
 * once the objects no longer exist, which includes waiting for finalizers and dependents.
 *
 * What is deleted together with a Stack or Namespace is listed first (contents.h), and on a
 * terminal the user must confirm it.
 *
 * Objects are listed page by page and deleted in batches of BATCH_MAX, with a wait after each
 * batch. After a failure, later batches are still deleted but not waited for, and the first failure
 * is returned. If a wait outlasts the server's revision history, the listing fails. */
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/common/sources.h"
#include "ctl/common/watch.h"
#include "ctl/objects/contents.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"

enum {
    WAIT_S_DEFAULT = 300,
    WAIT_S_MAX = 7 * 86400,
    BATCH_MAX = 10000,
    CONTENTS_SIZE_MAX = 64 << 20
};

/* An object to delete. */
struct victim {
    const struct ctl_resource *resource; /* borrowed */
    char *ns;                            /* owned; ignored if cluster-scoped */
    char *name;                          /* owned */
    char *uid;                           /* from the delete response; NULL until then */
};
struct removal {
    struct ctl_selection selection; /* -l, --field-selector and -A */
    struct tt_option_values files;  /* -f: paths and "-"; empty with arguments */
    struct ctl_values values;       /* --values and --set */
    const char *cascade;            /* --cascade: background, foreground or orphan */
    const char *dry_text;           /* --dry-run: none, client or server */
    const char *output_text;        /* -o; NULL: one line per object */
    uint64_t grace_s;               /* UINT64_MAX: the object's own grace period */
    uint64_t timeout_s;             /* total wait for one batch */
    bool recursive;                 /* -R */
    bool all;                       /* --all */
    bool wait;                      /* --wait; ignored in a dry run */
    bool ignore_not_found;
    bool yes;                          /* --yes */
    bool is_declined;                  /* the user has declined */
    bool dry;                          /* a dry run of either mode */
    bool is_client_dry;                /* objects are only read */
    bool by_name;                      /* -o name */
    const char *policy;                /* Background, Foreground, Orphan */
    struct ctl_session *session;       /* borrowed */
    struct ctl_resources *resources;   /* owned; NULL until loaded */
    struct ctl_targets targets;        /* parsed from the arguments; empty with -f */
    const struct ctl_resource *listed; /* borrowed; the type being listed */
    struct victim *batch;              /* owned; the batch, in deletion order */
    size_t count;
    size_t total;          /* objects in all batches so far */
    int result;            /* code of the first failure */
    struct tt_err failure; /* the first failure */
};

static void add_victim(struct removal *removal, const struct ctl_resource *resource,
                       struct tt_str ns, struct tt_str name)
{
    removal->batch = tt_xrealloc(removal->batch, (removal->count + 1) * sizeof removal->batch[0]);
    removal->total++;
    removal->batch[removal->count++] =
        (struct victim){.resource = resource, .ns = tt_str_xdup(ns), .name = tt_str_xdup(name)};
}

static void clear_batch(struct removal *removal)
{
    for (size_t i = 0; i < removal->count; i++) {
        tt_free(removal->batch[i].ns);
        tt_free(removal->batch[i].name);
        tt_free(removal->batch[i].uid);
    }
    tt_free(removal->batch);
    removal->batch = NULL;
    removal->count = 0;
}

/* ---- deleting ---- */

static void write_options(const struct removal *removal, struct tt_buf *buf)
{
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "DeleteOptions");
    tt_json_c(&w, "apiVersion", "v1");
    tt_json_c(&w, "propagationPolicy", removal->policy);
    if (removal->grace_s != UINT64_MAX) {
        tt_json_u64(&w, "gracePeriodSeconds", removal->grace_s);
    }
    if (removal->dry) {
        tt_json_array(&w, "dryRun");
        tt_json_c(&w, NULL, "All");
        tt_json_array_end(&w);
    }
    tt_json_object_end(&w);
}

static void label_of(const struct victim *victim, struct tt_buf *label)
{
    tt_buf_init(label, CTL_PATH_SIZE_MAX);
    ctl_resource_label(victim->resource, tt_str_c(victim->name), label);
}

static void report(const struct removal *removal, const struct victim *victim)
{
    TT_AUTO_BUF struct tt_buf label;
    label_of(victim, &label);
    if (removal->by_name) {
        ctl_print("%s\n", label.ptr);
        return;
    }
    ctl_print("%s deleted%s%s%s\n", label.ptr, victim->resource->namespaced ? " from " : "",
              victim->resource->namespaced ? victim->ns : "",
              removal->is_client_dry ? " (dry run)"
              : removal->dry         ? " (server dry run)"
                                     : "");
}

static int delete_one(struct removal *removal, struct victim *victim, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_init(&body, 4096);
    ctl_resource_path(victim->resource, tt_str_c(victim->ns), tt_str_c(victim->name), &path);
    write_options(removal, &body);
    const struct ctl_request request = {
        .method = "DELETE", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = removal->is_client_dry ? ctl_get(removal->session, request.path, &response, err)
                                   : ctl_send_json(removal->session, &request, &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    struct tt_str uid = tt_json_get_str(root, "details.uid");
    uid = uid.len > 0 ? uid : tt_json_get_str(root, "metadata.uid");
    victim->uid = uid.len > 0 ? tt_str_xdup(uid) : NULL;
    report(removal, victim);
    return TT_OK;
}

static bool is_deleted(void *ctx, yyjson_val *object)
{
    const struct victim *victim = ctx;
    struct tt_str uid = tt_json_get_str(object, "metadata.uid");
    return object == NULL || !tt_str_eq_c(uid, victim->uid);
}

static int wait_deleted(struct removal *removal, struct victim *victim, uint64_t deadline_ms,
                        struct tt_err *err)
{
    const struct ctl_target target = {victim->resource, tt_str_c(victim->name)};
    const struct ctl_follow follow = {
        .ns = tt_str_c(victim->ns), .deadline_ms = deadline_ms, .check = is_deleted, .ctx = victim};
    int r = ctl_follow(removal->session, &target, &follow, err);
    if (r == TT_ETIMEOUT) {
        TT_AUTO_BUF struct tt_buf label;
        label_of(victim, &label);
        return TT_WRAP(err, r, "%s still exists (run \"tuttictl why %s%s%s\", or use --wait=false)",
                       label.ptr, label.ptr, victim->resource->namespaced ? " -n " : "",
                       victim->resource->namespaced ? victim->ns : "");
    }
    return r;
}

/* Records the first failure as the command's result, and prints later ones. */
static void record_failure(struct removal *removal, int r, const struct tt_err *cause)
{
    if (r == TT_OK) {
        return;
    }
    if (removal->result == TT_OK) {
        removal->result = r;
        removal->failure = *cause;
    } else {
        ctl_print_error(NULL, cause);
    }
}

/* Lists what is deleted together with the batch. If there is any such object, asks on a terminal.
 * Returns false if the user declines. */
static bool confirm(struct removal *removal)
{
    TT_AUTO_BUF struct tt_buf text;
    const struct ctl_contents contents = {removal->session, removal->resources,
                                          strcmp(removal->policy, "Orphan") == 0};
    char answer[16] = "";
    tt_buf_init(&text, CONTENTS_SIZE_MAX);
    for (size_t i = 0; i < removal->count; i++) {
        const struct victim *victim = &removal->batch[i];
        const struct ctl_target target = {victim->resource, tt_str_c(victim->name)};
        ctl_contents_write(&contents, &target, tt_str_c(victim->ns), &text);
    }
    (void)fprintf(stderr, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
    if (text.len == 0 || removal->yes || removal->dry || !ctl_is_interactive() ||
        isatty(STDIN_FILENO) != 1) {
        return true;
    }
    (void)fprintf(stderr, "Do you want to continue? [y/N] ");
    struct tt_str word = tt_str_trim(tt_str_c(fgets(answer, sizeof answer, stdin)));
    return tt_str_eq_nocase(word, TT_STR("y")) || tt_str_eq_nocase(word, TT_STR("yes"));
}

/* Deletes the current batch, waits for it if requested, and clears it. */
static void delete_batch(struct removal *removal)
{
    removal->is_declined = removal->is_declined || !confirm(removal);
    if (removal->is_declined) {
        clear_batch(removal);
        return;
    }
    bool waits = removal->wait && !removal->dry && removal->result == TT_OK;
    for (size_t i = 0; i < removal->count; i++) {
        struct tt_err cause;
        tt_err_init(&cause);
        int r = delete_one(removal, &removal->batch[i], &cause);
        if (r != TT_ENOTFOUND || !removal->ignore_not_found) {
            record_failure(removal, r, &cause);
        }
    }
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + removal->timeout_s * 1000;
    for (size_t i = 0; waits && i < removal->count; i++) {
        struct tt_err cause;
        tt_err_init(&cause);
        int r = removal->batch[i].uid != NULL
                    ? wait_deleted(removal, &removal->batch[i], deadline_ms, &cause)
                    : TT_OK;
        if (removal->result == TT_OK) { /* report only the first wait that fails */
            record_failure(removal, r, &cause);
        }
    }
    clear_batch(removal);
}

/* ---- selecting objects ---- */

static int add_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct removal *removal = ctx;
    yyjson_arr_iter iter = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    yyjson_val *item;
    (void)err;
    while ((item = yyjson_arr_iter_next(&iter)) != NULL) {
        if (removal->count == BATCH_MAX) {
            delete_batch(removal);
        }
        add_victim(removal, removal->listed, tt_json_get_str(item, "metadata.namespace"),
                   tt_json_get_str(item, "metadata.name"));
    }
    return TT_OK;
}

static int list_victims(struct removal *removal, const struct ctl_target *target,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    ctl_collection_path(removal->session, &removal->selection, target, &path);
    removal->listed = target->resource;
    const struct ctl_listing listing = {
        .path = tt_buf_view(&path), .page = add_page, .ctx = removal};
    int r = ctl_list_pages(removal->session, &listing, err);
    return r != TT_OK && removal->total > removal->count
               ? TT_WRAP(err, r, "list the remaining objects")
               : r;
}

static int from_manifests(struct removal *removal, const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_manifest manifest;
    ctl_manifest_init(&manifest);
    int r = ctl_sources_read(args, &removal->files, removal->recursive, &removal->values, &manifest,
                             err);
    /* Delete in reverse order, so that namespaces and other dependencies are deleted last. */
    for (size_t i = manifest.count; r == TT_OK && i > 0; i--) {
        const struct ctl_object *object = &manifest.items[i - 1];
        const struct ctl_resource *resource = NULL;
        struct tt_str ns = ctl_object_str(object, "metadata.namespace");
        struct tt_err cause;
        tt_err_init(&cause);
        int found = ctl_resources_kind(removal->resources, ctl_object_str(object, "apiVersion"),
                                       ctl_object_str(object, "kind"), &resource, &cause);
        if (found == TT_OK) {
            add_victim(removal, resource, ns.len > 0 ? ns : ctl_session_namespace(removal->session),
                       ctl_object_str(object, "metadata.name"));
        } else if (!removal->ignore_not_found) {
            *err = cause;
            r = TT_WRAP(err, found, "%s:%u", object->source,
                        ctl_object_line(object, TT_STR("kind")));
        }
    }
    ctl_manifest_fini(&manifest);
    return r;
}

/* Rejects -n with a selection of cluster-scoped objects, which it would not restrict. */
static int check_scope(const struct ctl_targets *targets, const char *ns, struct tt_err *err)
{
    for (size_t i = 0; ns != NULL && i < targets->count; i++) {
        const struct ctl_target *target = &targets->items[i];
        if (target->name.len == 0 && !target->resource->namespaced) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "%.*s are cluster-scoped, so --namespace \"%s\" would not limit the "
                           "deletion; specify names, or omit --namespace",
                           TT_STR_ARG(target->resource->plural), ns);
        }
    }
    return TT_OK;
}

static int from_arguments(struct removal *removal, const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_targets *targets = &removal->targets;
    int r = ctl_targets_parse(removal->resources, args->words, args->word_count, targets, err);
    if (r == TT_OK) {
        r = ctl_targets_require(targets, &removal->selection, removal->all, err);
    }
    if (r == TT_OK) {
        r = check_scope(targets, args->common.namespace, err);
    }
    for (size_t i = 0; r == TT_OK && i < targets->count; i++) {
        const struct ctl_target *target = &targets->items[i];
        if (target->name.len > 0) {
            add_victim(removal, target->resource, ctl_session_namespace(removal->session),
                       target->name);
        } else {
            r = list_victims(removal, target, err);
        }
    }
    return r;
}

/* ---- the command ---- */

/* Rejects options that would be ignored, so that more is deleted than the user selected. */
static int check_selection(const struct removal *removal, const struct ctl_args *args,
                           struct tt_err *err)
{
    const struct ctl_selection *selection = &removal->selection;
    if ((removal->files.count > 0) == (args->word_count > 0)) {
        return TT_FAIL(err, TT_EBADREQUEST, "must specify exactly one of -f PATH and TYPE NAME");
    }
    if (removal->files.count > 0 && (selection->labels != NULL || selection->fields != NULL ||
                                     selection->all_namespaces || removal->all)) {
        return TT_FAIL(err, TT_EBADREQUEST, "-f cannot be used with a selector, --all or -A");
    }
    if (selection->all_namespaces && args->common.namespace != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "-A cannot be used with --namespace");
    }
    return TT_OK;
}

static int prepare_delete(const struct ctl_args *args, struct tt_err *err)
{
    struct removal *removal = args->state;
    static const char *const names[] = {"background", "foreground", "orphan"};
    static const char *const policies[] = {"Background", "Foreground", "Orphan"};
    for (size_t i = 0; i < 3; i++) {
        if (strcmp(removal->cascade, names[i]) == 0) {
            removal->policy = policies[i];
        }
    }
    if (removal->policy == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --cascade value \"%s\": must be background, foreground or orphan",
                       removal->cascade);
    }
    removal->is_client_dry = strcmp(removal->dry_text, "client") == 0;
    removal->dry = removal->is_client_dry || strcmp(removal->dry_text, "server") == 0;
    if (!removal->dry && strcmp(removal->dry_text, "none") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --dry-run value \"%s\": must be none, client or server",
                       removal->dry_text);
    }
    removal->by_name = removal->output_text != NULL;
    if (removal->by_name && strcmp(removal->output_text, "name") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid output format \"%s\": must be name",
                       removal->output_text);
    }
    if (removal->timeout_s == 0) {
        removal->timeout_s = WAIT_S_MAX; /* as in kubectl */
    }
    return check_selection(removal, args, err);
}

static int run_delete(const struct ctl_args *args, struct tt_err *err)
{
    struct removal *removal = args->state;
    removal->session = args->session;
    int r = ctl_values_check_used(&removal->values, removal->files.count > 0, err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_resources_load(removal->session, &removal->resources, err);
    if (r == TT_OK) {
        r = removal->files.count > 0 ? from_manifests(removal, args, err)
                                     : from_arguments(removal, args, err);
    }
    if (r == TT_OK) {
        delete_batch(removal);
    }
    if (r == TT_OK && removal->result != TT_OK) {
        r = removal->result;
        *err = removal->failure;
    } else if (removal->result != TT_OK) {
        ctl_print_error(NULL, &removal->failure);
    }
    if (r == TT_OK && removal->total == 0) {
        (void)fprintf(stderr, "No resources found\n");
    }
    clear_batch(removal);
    ctl_resources_free(removal->resources);
    return r == TT_OK && removal->is_declined ? TT_FAIL(err, TT_EINTERNAL, "deletion cancelled")
                                              : r;
}

static const struct ctl_option delete_options[] = {
    CTL_OPTION(struct removal, files, "filename", 'f', "PATH",
               "Manifest file, directory, or - for standard input (repeatable)"),
    CTL_OPTION(struct removal, recursive, "recursive", 'R', NULL,
               "Process the directories given by -f recursively"),
    CTL_VALUES_OPTIONS(struct removal, values),
    CTL_OPTION(struct removal, selection.labels, "selector", 'l', "SELECTOR",
               "Filter by label selector, such as a=b,c!=d"),
    CTL_OPTION(struct removal, selection.fields, "field-selector", 0, "SELECTOR",
               "Filter by field selector, such as status.phase=Running"),
    CTL_OPTION(struct removal, all, "all", 0, NULL,
               "Delete all objects of the type in the namespace"),
    CTL_OPTION(struct removal, selection.all_namespaces, "all-namespaces", 'A', NULL,
               "With -l or --all, delete in all namespaces"),
    CTL_OPTION(struct removal, cascade, "cascade", 0, "MODE",
               "Deletion of dependents: background, foreground or orphan (default: background)"),
    CTL_OPTION(struct removal, grace_s, "grace-period", 0, "SECONDS",
               "Time to terminate gracefully; 0 deletes immediately (default: the object's own)"),
    CTL_OPTION(struct removal, wait, "wait", 0, NULL,
               "Wait until the objects are deleted (default: true)"),
    CTL_OPTION(struct removal, timeout_s, "timeout", 0, "SECONDS",
               "Timeout of --wait, such as 30 or 5m; 0 waits for a week (default: 5m)"),
    CTL_OPTION(struct removal, ignore_not_found, "ignore-not-found", 0, NULL,
               "Treat a missing object as success"),
    CTL_OPTION(struct removal, dry_text, "dry-run", 0, "MODE",
               "none, client (only read the objects) or server (validate) (default: none)"),
    CTL_OPTION(struct removal, yes, "yes", 'y', NULL,
               "Delete a Stack or namespace without asking for confirmation"),
    CTL_OPTION(struct removal, output_text, "output", 'o', "FORMAT", "Output format: name"),
    {.name = NULL},
};

const struct ctl_command ctl_delete_commands[] = {
    {
        .name = "delete",
        .usage = "TYPE NAME… | TYPE/NAME… | -f PATH… [OPTIONS]",
        .summary = "Delete resources by name, selector or manifest.",
        .help = "For a Stack or a namespace, lists the objects that are deleted with it and, on a\n"
                "terminal, asks for confirmation.\n\n"
                "Examples:\n"
                "  tuttictl delete stack shop --dry-run\n"
                "  tuttictl delete -f app.yaml\n"
                "  tuttictl delete pod web-1 --grace-period 0\n"
                "  tuttictl delete configmaps -l app=web --wait=false",
        .options = delete_options,
        .state = CTL_STATE(struct removal, .cascade = "background", .dry_text = "none",
                           .grace_s = UINT64_MAX, .timeout_s = WAIT_S_DEFAULT, .wait = true),
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare_delete,
        .run = run_delete,
    },
    {.name = NULL},
};
