/* tuttictl edit: opens an object in the user's editor and stores the result.
 *
 * The edit is merged into the current object, so changes that others made meanwhile are preserved;
 * a field that both changed is a conflict. If the file is invalid, the editor reopens with the
 * error in the header, whose length is constant so that line numbers stay correct. After any other
 * failure, the file is kept and its path is printed. */
#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/elide.h"
#include "base/file.h"
#include "ctl/common/manifest.h"
#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "lib/yaml/write.h"

#ifndef __GLIBC__
extern char **environ;
#endif

#define HEADER                                                                                     \
    "# Edit the object below. Saving an unchanged or empty file cancels the edit.\n"               \
    "# If the object is invalid, the editor reopens with the error on the next line.\n#"
enum { ATTEMPTS_MAX = 5, TEXT_SIZE_MAX = 16 << 20 };

struct edit {
    struct ctl_session *session;
    struct tt_buf path, label;    /* of the object */
    struct tt_buf text;           /* the file without its header */
    struct tt_buf problem;        /* why the text was rejected; empty at first */
    struct ctl_manifest manifest; /* holds every parsed version */
    yyjson_mut_val *original;
    char *file;
    bool has_changes; /* the file contains work that is not stored */
};

static int parse(struct edit *edit, struct tt_str text, struct ctl_object *ret, struct tt_err *err)
{
    size_t count = edit->manifest.count;
    int r = ctl_manifest_parse(&edit->manifest, text, edit->file, err);
    if (r != TT_OK) {
        return r;
    }
    if (edit->manifest.count != count + 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "the file must contain exactly one object");
    }
    *ret = edit->manifest.items[count];
    return TT_OK;
}

/* Gets the object without its managedFields, which the server preserves if an update omits them. */
static int get_object(struct edit *edit, struct ctl_object *ret, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(edit->session, tt_buf_view(&edit->path), &response, err);
    if (r == TT_OK) {
        r = parse(edit, tt_buf_view(&response.body), ret, err);
    }
    if (r == TT_OK) {
        (void)tt_json_remove_path(ret->root, "metadata.managedFields");
    }
    return r;
}

/* ---- merging ---- */

static bool same(yyjson_mut_val *a, yyjson_mut_val *b)
{
    return a == NULL || b == NULL ? a == b : tt_json_equal(a, b);
}

/* Three versions of one JSON object. */
struct versions {
    yyjson_mut_val *original, *edited, *live;
};

static int merge(yyjson_mut_doc *doc, const struct versions *at, struct tt_err *err);

static int merge_member(yyjson_mut_doc *doc, const struct versions *at, struct tt_str name,
                        struct tt_err *err)
{
    const struct versions member = {tt_json_member(at->original, name),
                                    tt_json_member(at->edited, name),
                                    tt_json_member(at->live, name)};
    if (same(member.original, member.edited) || same(member.edited, member.live)) {
        return TT_OK;
    }
    if (yyjson_mut_is_obj(member.edited) && yyjson_mut_is_obj(member.live)) {
        return merge(doc, &member, err);
    }
    if (!same(member.original, member.live)) {
        return TT_FAIL(err, TT_ECONFLICT, "another client changed \"%.*s\" during the edit",
                       TT_STR_ARG(name));
    }
    if (member.edited == NULL) {
        (void)tt_json_remove(at->live, name);
        return TT_OK;
    }
    yyjson_mut_val *copy = tt_json_copy(doc, member.edited);
    return copy != NULL && tt_json_put(doc, at->live, name, copy)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
}

/* Applies the differences between the original and the edited version to the live one. The parser
 * limits the depth of the recursion. */
static int merge(yyjson_mut_doc *doc, const struct versions *at, struct tt_err *err)
{
    yyjson_mut_val *const sides[] = {at->edited, at->original};
    int r = TT_OK;
    for (size_t i = 0; i < 2; i++) {
        yyjson_mut_obj_iter keys = yyjson_mut_obj_iter_with(sides[i]);
        for (yyjson_mut_val *key; r == TT_OK && (key = yyjson_mut_obj_iter_next(&keys)) != NULL;) {
            struct tt_str name = tt_json_mut_str_of(key);
            bool is_done = i == 1 && tt_json_member(at->edited, name) != NULL;
            r = is_done ? TT_OK : merge_member(doc, at, name, err);
        }
    }
    return r;
}

/* Merges the edit into the current object and stores it. Sets *ret_is_stale if the object changed
 * between the two requests. */
static int update(struct edit *edit, yyjson_mut_val *edited, bool *ret_is_stale, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf body;
    struct ctl_object live;
    tt_buf_init(&body, TEXT_SIZE_MAX);
    *ret_is_stale = false;
    int r = get_object(edit, &live, err);
    if (r != TT_OK) {
        return r;
    }
    if (!same(tt_json_mut_get(live.root, "metadata.uid"),
              tt_json_mut_get(edit->original, "metadata.uid"))) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the object was deleted and created again during the edit");
    }
    r = merge(live.doc, &(struct versions){edit->original, edited, live.root}, err);
    if (r != TT_OK) {
        return r;
    }
    tt_json_mut_write(&body, live.root);
    TT_AUTO_FREE char *path =
        tt_xasprintf("%s?fieldValidation=Strict&fieldManager=tuttictl-edit", edit->path.ptr);
    const struct ctl_request request = {
        .method = "PUT", .path = tt_str_c(path), .body = tt_buf_view(&body)};
    r = ctl_send(edit->session, &request, &response, err);
    *ret_is_stale = r == TT_ECONFLICT;
    if (r != TT_OK && response.body.len > 0) { /* the Status has the message in full */
        response.doc = yyjson_read(response.body.ptr, response.body.len, 0);
        (void)ctl_write_printable(&edit->problem,
                                  tt_json_get_str(yyjson_doc_get_root(response.doc), "message"));
    }
    return r;
}

static int store(struct edit *edit, struct tt_str file_text, struct tt_err *err)
{
    static const char *const fixed[] = {"apiVersion", "kind", "metadata.name",
                                        "metadata.namespace"};
    struct ctl_object edited;
    bool is_stale = true;
    tt_buf_reset(&edit->problem);
    int r = parse(edit, file_text, &edited, err);
    for (size_t i = 0; r == TT_OK && i < sizeof fixed / sizeof fixed[0]; i++) {
        if (!same(tt_json_mut_get(edited.root, fixed[i]),
                  tt_json_mut_get(edit->original, fixed[i]))) {
            r = TT_FAIL(err, TT_EBADREQUEST, "%s cannot be changed", fixed[i]);
        }
    }
    if (r != TT_OK) {
        return r;
    }
    if (same(edited.root, edit->original)) {
        ctl_print("%s unchanged\n", edit->label.ptr);
        return TT_OK;
    }
    for (int i = 0; i < ATTEMPTS_MAX && is_stale; i++) {
        tt_err_init(err);
        tt_buf_reset(&edit->problem);
        r = update(edit, edited.root, &is_stale, err);
    }
    if (r == TT_OK) {
        ctl_print("%s edited\n", edit->label.ptr);
    }
    return r;
}

/* ---- editor ---- */

static void on_interrupt(int signal_number)
{
    (void)signal_number; /* the editor handles the key; unlike SIG_IGN, this is not inherited */
}

/* Runs the editor through the shell, because the variable may contain arguments. */
static int run_editor(char *file, struct tt_err *err)
{
    char shell[] = "sh";
    char option[] = "-c";
    char script[] = "trap : INT; eval \"${KUBE_EDITOR:-${EDITOR:-vi}}\" '\"$0\"'";
    char *argv[] = {shell, option, script, file, NULL};
    const struct sigaction handler = {.sa_handler = on_interrupt};
    struct sigaction previous;
    pid_t pid = 0;
    int status = 0;
    (void)sigaction(SIGINT, &handler, &previous); /* fails only for an invalid signal */
    int cause = posix_spawn(&pid, "/bin/sh", NULL, NULL, argv, environ);
    while (cause == 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    (void)sigaction(SIGINT, &previous, NULL);
    if (cause != 0) {
        return TT_FAIL_ERRNO(err, cause, "run the editor");
    }
    return status == 0 ? TT_OK
                       : TT_FAIL(err, TT_EIO, "the editor failed; check $KUBE_EDITOR or $EDITOR");
}

static struct tt_str without_header(struct tt_str text)
{
    struct tt_str line;
    if (tt_str_starts(text, TT_STR(HEADER))) {
        text = tt_str_skip(text, strlen(HEADER));
        (void)tt_str_cut(&text, '\n', &line);
    }
    return text;
}

/* Lets the user edit edit->text, and reads the whole file into `saved`. */
static int open_editor(struct edit *edit, struct tt_buf *saved, struct tt_err *err)
{
    tt_buf_reset(saved);
    tt_buf_printf(saved, HEADER "%s%.*s\n%.*s", edit->problem.len > 0 ? " Error: " : "",
                  TT_STR_ARG(tt_buf_view(&edit->problem)), TT_STR_ARG(tt_buf_view(&edit->text)));
    int r = tt_file_write_atomic(edit->file, tt_buf_view(saved), 0600, err);
    if (r != TT_OK) {
        return r;
    }
    r = run_editor(edit->file, err);
    tt_buf_fini(saved);
    int read = tt_file_read(edit->file, TEXT_SIZE_MAX, saved, r == TT_OK ? err : NULL);
    edit->has_changes |= !tt_str_eq(without_header(tt_buf_view(saved)), tt_buf_view(&edit->text));
    return r != TT_OK ? r : read;
}

static int edit_until_stored(struct edit *edit, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf saved;
    tt_buf_init(&saved, TEXT_SIZE_MAX);
    for (;;) { /* ends once the user leaves the file unchanged */
        int r = open_editor(edit, &saved, err);
        if (r != TT_OK) {
            return r;
        }
        struct tt_str text = without_header(tt_buf_view(&saved));
        bool is_empty = tt_str_trim(text).len == 0;
        if (!is_empty && edit->problem.len > 0 && tt_str_eq(text, tt_buf_view(&edit->text))) {
            return TT_FAIL(err, TT_EINVALID, "the edit was cancelled because it is still invalid");
        }
        if (is_empty) {
            ctl_print("%s unchanged\n", edit->label.ptr);
            return TT_OK;
        }
        tt_buf_reset(&edit->text);
        tt_buf_str(&edit->text, text);
        r = store(edit, tt_buf_view(&saved), err);
        if (r != TT_EINVALID && r != TT_EBADREQUEST) {
            return r;
        }
        if (edit->problem.len == 0) {
            TT_AUTO_FREE char *message = tt_err_text(err);
            (void)ctl_write_printable(&edit->problem, tt_str_c(message));
        }
        (void)fprintf(stderr, "%s\n", edit->problem.ptr);
        tt_err_init(err);
    }
}

static int edit_object(struct edit *edit, struct tt_err *err)
{
    struct ctl_object object;
    int r = get_object(edit, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_doc *doc = yyjson_mut_val_imut_copy(object.root, NULL);
    TT_ASSERT(doc != NULL);
    tt_yaml_write(&edit->text, yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    edit->original = object.root;
    int fd = mkstemps(edit->file, (int)strlen(".yaml"));
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create %s", edit->file);
    }
    (void)close(fd); /* nothing was written */
    r = edit_until_stored(edit, err);
    if (r != TT_OK && edit->has_changes) {
        (void)fprintf(stderr, "your changes are saved in %s\n", edit->file);
    } else {
        (void)unlink(edit->file); /* the editor may have removed it */
    }
    return r;
}

static int run_edit(const struct ctl_args *args, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    TT_AUTO_FREE struct ctl_targets *targets = TT_NEW(struct ctl_targets);
    int r = ctl_resources_load(args->session, &resources, err);
    if (r == TT_OK) {
        r = ctl_targets_parse(resources, args->words, args->word_count, targets, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct ctl_target *target = &targets->items[0];
    if (targets->count != 1 || target->name.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "specify one object, as TYPE NAME or TYPE/NAME");
    }
    const char *dir = getenv("TMPDIR");
    TT_AUTO_FREE char *file =
        tt_xasprintf("%s/tuttictl-edit-XXXXXX.yaml", dir != NULL && dir[0] != '\0' ? dir : "/tmp");
    struct edit edit = {.session = args->session, .file = file};
    struct tt_buf *const buffers[] = {&edit.path, &edit.label, &edit.text, &edit.problem};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        tt_buf_init(buffers[i], TEXT_SIZE_MAX);
    }
    ctl_manifest_init(&edit.manifest);
    ctl_resource_path(target->resource, ctl_session_namespace(args->session), target->name,
                      &edit.path);
    ctl_resource_label(target->resource, target->name, &edit.label);
    r = edit_object(&edit, err);
    ctl_manifest_fini(&edit.manifest);
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        tt_buf_fini(buffers[i]);
    }
    return r;
}

const struct ctl_command ctl_edit_commands[] = {
    {
        .name = "edit",
        .usage = "TYPE NAME | TYPE/NAME",
        .summary = "Edit an object in your editor.",
        .help =
            "The editor is $KUBE_EDITOR, or else $EDITOR, or else vi. It reopens if the object is\n"
            "invalid. If the edit cannot be stored, the file is kept and its path is printed.\n\n"
            "Examples:\n"
            "  tuttictl edit deploy/web\n"
            "  KUBE_EDITOR='code --wait' tuttictl edit stack shop",
        .args_min = 1,
        .args_max = 2,
        .needs_session = true,
        .run = run_edit,
    },
    {.name = NULL},
};
