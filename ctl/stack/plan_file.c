/* A saved plan is JSON with the manifest paths, their hash and the server's changes. It is valid
 * while the manifests are unchanged and the server would compute the same changes. This holds up to
 * each write, which carries the revision of the last check (api/routes/objects/planned.c).
 *
 * Secret values are not in the plan, so the object's resourceVersion must match instead. For the
 * fields that a large change omits, their hash must match. */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/stack/plan.h"
#include "lib/json/json.h"

enum { FILE_SIZE_MAX = 64 << 20, HASH_SIZE = 32, HASH_TEXT_SIZE = 2 * HASH_SIZE + 1 };

/* Hashes the parsed objects, so that formatting does not affect the result. */
static int hash_of(const struct ctl_manifest *manifest, char ret_text[HASH_TEXT_SIZE],
                   struct tt_err *err)
{
    uint8_t hash[HASH_SIZE];
    unsigned size = 0;
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    bool ok = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1;
    for (size_t i = 0; ok && i < manifest->count; i++) {
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, FILE_SIZE_MAX);
        tt_json_mut_write(&text, manifest->items[i].root);
        ok = tt_buf_ok(&text) && EVP_DigestUpdate(md, text.ptr, text.len) == 1;
    }
    ok = ok && EVP_DigestFinal_ex(md, hash, &size) == 1 && size == HASH_SIZE;
    EVP_MD_CTX_free(md);
    if (ok) {
        (void)tt_hex_encode(hash, HASH_SIZE, ret_text); /* fixed size */
    }
    return ok ? TT_OK : TT_FAIL(err, TT_EINTERNAL, "cannot hash the manifests");
}

static int write_file(const char *path, const struct tt_buf *text, struct tt_err *err)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    size_t done = 0;
    int r = fd >= 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "open %s", path);
    while (r == TT_OK && done < text->len) {
        ssize_t size = write(fd, text->ptr + done, text->len - done);
        if (size < 0 && errno != EINTR) {
            r = TT_FAIL_ERRNO(err, errno, "write %s", path);
        }
        done += size > 0 ? (size_t)size : 0;
    }
    if (fd >= 0 && close(fd) != 0 && r == TT_OK) {
        r = TT_FAIL_ERRNO(err, errno, "write %s", path);
    }
    return r;
}

/* Writes the options --values and --set. Omits the values of hidden parameters. */
static void write_values(struct tt_json_writer *w, const struct ctl_values *values,
                         const struct ctl_manifest *manifest)
{
    tt_json_array(w, "values");
    for (size_t i = 0; i < values->files.count; i++) {
        tt_json_c(w, NULL, values->files.items[i]);
    }
    tt_json_array_end(w);
    tt_json_array(w, "set");
    for (size_t i = 0; i < values->assignments.count; i++) {
        const char *text = values->assignments.items[i];
        bool is_hidden = ctl_assignment_is_hidden(manifest, text);
        tt_json_str(w, NULL, tt_str(text, strcspn(text, is_hidden ? "=" : "")));
    }
    tt_json_array_end(w);
}

/* Returns the last of the assignments that sets `name`, or NULL. */
static const char *find_assignment(const struct tt_option_values *assignments, const char *name)
{
    for (size_t i = assignments->count; i > 0; i--) {
        const char *text = assignments->items[i - 1];
        if (tt_str_eq_c(tt_str(text, strcspn(text, "=")), name)) {
            return text;
        }
    }
    return NULL;
}

static void read_strings(yyjson_val *list, struct tt_option_values *ret)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, item)
    {
        if (yyjson_is_str(item) && ret->count < TT_OPTION_VALUES_MAX) {
            ret->items[ret->count++] = yyjson_get_str(item);
        }
    }
}

int ctl_plan_restore_values(const struct ctl_saved_plan *saved, struct ctl_values *values,
                            struct tt_err *err)
{
    struct ctl_values planned = {0};
    size_t used = 0;
    read_strings(yyjson_obj_get(yyjson_doc_get_root(saved->doc), "values"), &planned.files);
    read_strings(yyjson_obj_get(yyjson_doc_get_root(saved->doc), "set"), &planned.assignments);
    for (size_t i = 0; i < planned.assignments.count; i++) {
        const char *name = planned.assignments.items[i];
        if (strchr(name, '=') != NULL) {
            continue;
        }
        planned.assignments.items[i] = find_assignment(&values->assignments, name);
        if (planned.assignments.items[i] == NULL) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "a saved plan contains no sensitive values: repeat --set %s=VALUE",
                           name);
        }
        used++;
    }
    if (values->files.count > 0 || values->assignments.count > used) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a saved plan keeps the values that it was made with: omit --values and "
                       "--set, or run \"tuttictl plan\" again");
    }
    *values = planned;
    return TT_OK;
}

int ctl_plan_save(const char *path, const struct ctl_plan_sources *sources,
                  const struct ctl_manifest *manifest, yyjson_val *plan, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf changes;
    char hash[HASH_TEXT_SIZE];
    struct tt_json_writer w;
    int r = hash_of(manifest, hash, err);
    tt_buf_init(&text, FILE_SIZE_MAX);
    tt_buf_init(&changes, FILE_SIZE_MAX);
    tt_json_write(&changes, yyjson_obj_get(plan, "changes"));
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "apiVersion", "infra.tutti.dev/v1");
    tt_json_c(&w, "kind", "Plan");
    tt_json_c(&w, "sha256", hash);
    tt_json_bool(&w, "recursive", sources->recursive);
    if (sources->namespace != NULL) {
        tt_json_c(&w, "namespace", sources->namespace);
    }
    write_values(&w, &sources->values, manifest);
    tt_json_array(&w, "files");
    for (size_t i = 0; r == TT_OK && i < sources->files.count; i++) {
        if (strcmp(sources->files.items[i], "-") == 0) {
            r = TT_FAIL(err, TT_EBADREQUEST,
                        "--out cannot be used with -f -: apply must read the files again");
        }
        tt_json_c(&w, NULL, sources->files.items[i]);
    }
    tt_json_array_end(&w);
    tt_json_raw(&w, "changes", tt_buf_view(&changes));
    tt_json_object_end(&w);
    tt_buf_char(&text, '\n');
    if (r == TT_OK && (!tt_buf_ok(&text) || !tt_buf_ok(&changes))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "the plan is too large to save");
    }
    return r == TT_OK ? write_file(path, &text, err) : r;
}

void ctl_saved_plan_fini(struct ctl_saved_plan *saved)
{
    yyjson_doc_free(saved->doc);
}

int ctl_plan_load(const char *path, struct ctl_saved_plan *ret, struct tt_err *err)
{
    yyjson_read_err cause;
    struct ctl_saved_plan saved = {
        .doc = yyjson_read_file(path, YYJSON_READ_NUMBER_AS_RAW, NULL, &cause)};
    yyjson_val *root = yyjson_doc_get_root(saved.doc), *file;
    size_t i, n;
    if (saved.doc == NULL || !tt_str_eq_c(tt_json_get_str(root, "kind"), "Plan")) {
        ctl_saved_plan_fini(&saved);
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s is not a saved plan: create one with \"tuttictl plan --out\", or use -f "
                       "for manifests",
                       path);
    }
    saved.sources.namespace = yyjson_get_str(yyjson_obj_get(root, "namespace"));
    saved.sources.recursive = yyjson_is_true(yyjson_obj_get(root, "recursive"));
    yyjson_arr_foreach(yyjson_obj_get(root, "files"), i, n, file)
    {
        if (!yyjson_is_str(file) || saved.sources.files.count == TT_OPTION_VALUES_MAX) {
            ctl_saved_plan_fini(&saved);
            return TT_FAIL(err, TT_EBADREQUEST, "%s: the saved plan has an invalid file list",
                           path);
        }
        saved.sources.files.items[saved.sources.files.count++] = yyjson_get_str(file);
    }
    *ret = saved;
    return TT_OK;
}

/* ---- verification ---- */

static bool is_same_object(yyjson_val *a, yyjson_val *b)
{
    static const char *const parts[] = {"stack", "resource", "kind", "namespace", "name"};
    bool is_same = true;
    for (size_t i = 0; is_same && i < sizeof parts / sizeof parts[0]; i++) {
        is_same = tt_str_eq(tt_json_get_str(a, parts[i]), tt_json_get_str(b, parts[i]));
    }
    return is_same;
}

static bool has_secrets(yyjson_val *change)
{
    yyjson_val *field;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(change, "fields"), i, n, field)
    {
        if (yyjson_is_true(yyjson_obj_get(field, "isSecret"))) {
            return true;
        }
    }
    return false;
}

static bool is_same_change(yyjson_val *a, yyjson_val *b)
{
    bool is_same_version =
        tt_str_eq(tt_json_get_str(a, "resourceVersion"), tt_json_get_str(b, "resourceVersion"));
    yyjson_val *fields = yyjson_obj_get(a, "fields");
    return tt_str_eq(tt_json_get_str(a, "action"), tt_json_get_str(b, "action")) &&
           tt_str_eq(tt_json_get_str(a, "moreHash"), tt_json_get_str(b, "moreHash")) &&
           (fields == NULL ? yyjson_obj_get(b, "fields") == NULL
                           : yyjson_equals(fields, yyjson_obj_get(b, "fields"))) &&
           (is_same_version || !has_secrets(a));
}

/* Returns the change for the same object as `like`, or NULL. Plans share an order, so a match at or
 * after index `from` is preferred. */
static yyjson_val *find(yyjson_val *changes, yyjson_val *like, size_t from)
{
    size_t count = yyjson_arr_size(changes);
    yyjson_arr_iter iter = yyjson_arr_iter_with(changes);
    yyjson_val *change, *before = NULL;
    for (size_t i = 0; i < count && (change = yyjson_arr_iter_next(&iter)) != NULL; i++) {
        if (is_same_object(change, like)) {
            before = change;
            if (i >= from) {
                break;
            }
        }
    }
    return before;
}

static void add_difference(struct tt_buf *text, yyjson_val *change, const char *what)
{
    tt_buf_printf(text, "%s%.*s %.*s %s", text->len > 0 ? "; " : "",
                  TT_STR_ARG(tt_json_get_str(change, "kind")),
                  TT_STR_ARG(tt_json_get_str(change, "name")), what);
}

static bool belongs_to(yyjson_val *change, int64_t object)
{
    return object < 0 || tt_json_get_i64(change, "object", 0) == object;
}

/* Describes the differences between two plans in `text` and returns their number. Compares only the
 * changes of the manifest object at index `object`, or all of them if it is -1. */
static size_t compare(yyjson_val *saved, int64_t object, yyjson_val *now, struct tt_buf *text)
{
    yyjson_val *change;
    size_t i, n, count = 0;
    yyjson_arr_foreach(saved, i, n, change)
    {
        if (!belongs_to(change, object)) {
            continue;
        }
        yyjson_val *current = find(now, change, i);
        if (current == NULL || !is_same_change(change, current)) {
            add_difference(text, change,
                           current == NULL ? "no longer needs a change" : "has changed");
            count++;
        }
    }
    yyjson_arr_foreach(now, i, n, change)
    {
        if (belongs_to(change, object) && find(saved, change, i) == NULL) {
            add_difference(text, change, "would also change");
            count++;
        }
    }
    return count;
}

static int verify_changes(const struct ctl_saved_plan *saved, int64_t object,
                          const struct ctl_plan_request *request, struct ctl_session *session,
                          uint64_t *ret_revision, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, FILE_SIZE_MAX);
    int r = ctl_plan_fetch(session, request, &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *now = yyjson_doc_get_root(response.doc);
    size_t count = compare(yyjson_obj_get(yyjson_doc_get_root(saved->doc), "changes"), object,
                           yyjson_obj_get(now, "changes"), &text);
    if (count > 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "saved plan is stale: run \"tuttictl plan\" again (%zu changed: %s)", count,
                       text.ptr);
    }
    *ret_revision = (uint64_t)tt_json_get_i64(now, "revision", 0);
    return TT_OK;
}

int ctl_plan_check(const struct ctl_saved_plan *saved, const struct ctl_manifest *manifest,
                   struct ctl_session *session, uint64_t *ret_revision, struct tt_err *err)
{
    const struct ctl_plan_request request = {.manifest = manifest};
    char hash[HASH_TEXT_SIZE];
    int r = hash_of(manifest, hash, err);
    if (r == TT_OK &&
        !tt_str_eq_c(tt_json_get_str(yyjson_doc_get_root(saved->doc), "sha256"), hash)) {
        return TT_FAIL(
            err, TT_ECONFLICT,
            "saved plan is stale: the manifests have changed; run \"tuttictl plan\" again");
    }
    return r == TT_OK ? verify_changes(saved, -1, &request, session, ret_revision, err) : r;
}

int ctl_plan_check_object(const struct ctl_saved_plan *saved, const struct ctl_manifest *manifest,
                          const struct ctl_object *object, struct ctl_session *session,
                          uint64_t *ret_revision, struct tt_err *err)
{
    /* Include the preceding objects: this one may refer to objects that their Stacks have not
     * created yet. */
    const struct ctl_manifest so_far = {.items = manifest->items,
                                        .count = (size_t)(object - manifest->items) + 1};
    const struct ctl_plan_request request = {.manifest = &so_far};
    return verify_changes(saved, object - manifest->items, &request, session, ret_revision, err);
}
