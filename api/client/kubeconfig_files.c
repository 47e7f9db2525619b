/* Converts each file to JSON with lib/yaml, which expands aliases and merge keys. Failure:
 * unreadable or oversized files, and YAML errors, which are reported with their line. */
#include "api/client/kubeconfig_files.h"

#include <stdlib.h>

#include "base/file.h"
#include "lib/tls/pki.h"
#include "lib/yaml/yaml.h"

enum { KUBECONFIG_MAX = 16 << 20, ARENA_CHUNK = 16 << 10, ARENA_MAX = 64 << 20 };

yyjson_mut_val *kubeconfig_get(yyjson_mut_val *map, const char *key)
{
    return tt_json_member(map, tt_str_c(key));
}

struct tt_str kubeconfig_scalar(yyjson_mut_val *node)
{
    if (yyjson_mut_is_bool(node)) {
        return yyjson_mut_is_true(node) ? TT_STR("true") : TT_STR("false");
    }
    if (yyjson_mut_is_raw(node)) {
        return tt_str(yyjson_mut_get_raw(node), yyjson_mut_get_len(node));
    }
    return yyjson_mut_is_str(node) ? tt_json_mut_str_of(node) : TT_STR("");
}

struct tt_str kubeconfig_text(yyjson_mut_val *map, const char *key)
{
    return kubeconfig_scalar(kubeconfig_get(map, key));
}

bool kubeconfig_flag(yyjson_mut_val *map, const char *key)
{
    struct tt_str text = kubeconfig_text(map, key); /* kubectl reads YAML 1.1 */
    return tt_str_eq_nocase(text, TT_STR("true")) || tt_str_eq_nocase(text, TT_STR("yes")) ||
           tt_str_eq_nocase(text, TT_STR("on"));
}

static yyjson_mut_val *named(yyjson_mut_val *list, struct tt_str name)
{
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(list);
    yyjson_mut_val *item = yyjson_mut_arr_iter_next(&items);
    while (item && !tt_str_eq(kubeconfig_text(item, "name"), name)) {
        item = yyjson_mut_arr_iter_next(&items);
    }
    return item;
}

yyjson_mut_val *kubeconfig_extension(yyjson_mut_val *cluster, const char *name)
{
    return kubeconfig_get(named(kubeconfig_get(cluster, "extensions"), tt_str_c(name)),
                          "extension");
}

struct kubeconfig_entry kubeconfig_find(const struct kubeconfig_files *files, const char *kind,
                                        struct tt_str name)
{
    TT_AUTO_FREE char *list = tt_xasprintf("%ss", kind);
    for (size_t i = 0; i < files->count; i++) {
        const struct kubeconfig_file *file = &files->items[i];
        yyjson_mut_val *item = named(kubeconfig_get(file->root, list), name);
        if (item) {
            return (struct kubeconfig_entry){kubeconfig_get(item, kind), file->dir, true};
        }
    }
    return (struct kubeconfig_entry){.exists = false};
}

struct tt_str kubeconfig_current_context(const struct kubeconfig_files *files)
{
    struct tt_str name = TT_STR("");
    for (size_t i = 0; i < files->count && name.len == 0; i++) {
        name = kubeconfig_text(files->items[i].root, "current-context");
    }
    return name;
}

char *kubeconfig_path(const char *dir, struct tt_str path)
{
    return dir && !tt_str_starts(path, TT_STR("/")) ? tt_xasprintf("%s/%.*s", dir, TT_STR_ARG(path))
                                                    : tt_str_xdup(path);
}

static int parse_document(struct kubeconfig_file *file, struct tt_str text, struct tt_err *err)
{
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(file->arena, text);
    struct tt_yaml_document document;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_yaml_use_kubernetes_dialect(yaml, false);
    tt_yaml_keep_spelling(yaml); /* a name or a password may look like a number */
    int r = tt_yaml_next(yaml, &document, &cause);
    if (r != TT_OK) {
        return TT_FAIL(err, r, "line %s", tt_err_cause(&cause));
    }
    file->root = document.root;
    return TT_OK;
}

/* Reports whether the text consists only of comments and white space. */
static bool is_blank(struct tt_str text)
{
    struct tt_str line;
    while (tt_str_cut(&text, '\n', &line)) {
        line = tt_str_trim(line);
        if (line.len > 0 && line.ptr[0] != '#' && !tt_str_eq_c(line, "---")) {
            return false;
        }
    }
    return true;
}

int kubeconfig_files_add(struct kubeconfig_files *files, struct tt_str text, const char *dir,
                         struct tt_err *err)
{
    if (is_blank(text)) {
        return TT_OK;
    }
    if (text.len > KUBECONFIG_MAX || files->count == KUBECONFIG_FILES_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a kubeconfig may have at most %d files of %d bytes",
                       KUBECONFIG_FILES_MAX, KUBECONFIG_MAX);
    }
    if (memchr(text.ptr, '\0', text.len) || !tt_utf8_valid(text)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the kubeconfig is not UTF-8 text");
    }
    struct kubeconfig_file *file = &files->items[files->count++];
    *file = (struct kubeconfig_file){.arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX),
                                     .dir = dir ? tt_xstrdup(dir) : NULL};
    tt_arena_hold_secret(file->arena);
    return parse_document(file, text, err);
}

static int add_file(struct kubeconfig_files *files, const char *path, struct tt_err *err)
{
    struct tt_buf text;
    const char *slash = strrchr(path, '/');
    TT_AUTO_FREE char *dir = slash ? tt_xstrndup(path, (size_t)(slash - path)) : NULL;
    int r = tt_file_read(path, KUBECONFIG_MAX, &text, err);
    if (r == TT_OK) {
        r = kubeconfig_files_add(files, tt_buf_view(&text), dir, err);
        r = r != TT_OK ? TT_WRAP(err, r, "%s", path) : TT_OK;
    }
    tt_pki_buf_wipe(&text);
    return r;
}

int kubeconfig_files_load(struct kubeconfig_files *files, const char *path, struct tt_err *err)
{
    struct tt_str entries = tt_str_c(getenv("KUBECONFIG"));
    struct tt_str entry;
    if (path && path[0] != '\0') {
        return add_file(files, path, err);
    }
    if (entries.len == 0) {
        const char *home = getenv("HOME");
        TT_AUTO_FREE char *file = tt_xasprintf("%s/.kube/config", home ? home : "");
        return tt_path_exists(file) ? add_file(files, file, err) : TT_OK;
    }
    while (tt_str_cut(&entries, ':', &entry)) {
        TT_AUTO_FREE char *file = tt_str_xdup(entry);
        int r = entry.len > 0 && tt_path_exists(file) ? add_file(files, file, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

void kubeconfig_files_fini(struct kubeconfig_files *files)
{
    for (size_t i = 0; i < files->count; i++) {
        tt_arena_free(files->items[i].arena);
        tt_free(files->items[i].dir);
    }
    files->count = 0;
}
