/* libfyaml builds each document without expanding aliases, which prevents expansion attacks; a
 * lookup follows them one at a time. Failure: unreadable or oversized files, and YAML errors, which
 * are reported with their line. */
#include "api/client/kubeconfig_files.h"

#include <stdlib.h>

#include "base/file.h"
#include "lib/tls/pki.h"

enum { KUBECONFIG_MAX = 16 << 20, MERGES_MAX = 32 };

static struct fy_node *follow(struct fy_node *node)
{
    return node && fy_node_is_alias(node) ? fy_node_resolve_alias(node) : node;
}

struct fy_node *kubeconfig_next(struct fy_node *list, void **cursor)
{
    return list && fy_node_is_sequence(list) ? follow(fy_node_sequence_iterate(list, cursor))
                                             : NULL;
}

struct fy_node *kubeconfig_get(struct fy_node *map, const char *key)
{
    struct fy_node *queue[MERGES_MAX] = {map};
    size_t count = 1;
    for (size_t i = 0; i < count; i++) {
        if (!queue[i] || !fy_node_is_mapping(queue[i])) {
            continue;
        }
        struct fy_node *found =
            fy_node_mapping_lookup_value_by_simple_key(queue[i], key, strlen(key));
        if (found) {
            return follow(found);
        }
        struct fy_node *merged =
            follow(fy_node_mapping_lookup_value_by_simple_key(queue[i], "<<", 2));
        void *cursor = NULL;
        for (struct fy_node *next = merged; next && count < MERGES_MAX;
             next = kubeconfig_next(merged, &cursor)) {
            queue[count++] = next;
        }
    }
    return NULL;
}

struct tt_str kubeconfig_scalar(struct fy_node *node)
{
    size_t size = 0;
    const char *ptr = node && fy_node_is_scalar(node) ? fy_node_get_scalar(node, &size) : NULL;
    struct tt_str text = ptr ? tt_str(ptr, size) : TT_STR("");
    bool is_null = tt_str_eq_c(text, "null") || tt_str_eq_c(text, "~");
    return is_null && fy_node_get_style(node) == FYNS_PLAIN ? TT_STR("") : text;
}

struct tt_str kubeconfig_text(struct fy_node *map, const char *key)
{
    return kubeconfig_scalar(kubeconfig_get(map, key));
}

bool kubeconfig_flag(struct fy_node *map, const char *key)
{
    struct tt_str text = kubeconfig_text(map, key); /* kubectl reads YAML 1.1 */
    return tt_str_eq_nocase(text, TT_STR("true")) || tt_str_eq_nocase(text, TT_STR("yes")) ||
           tt_str_eq_nocase(text, TT_STR("on"));
}

static struct fy_node *named(struct fy_node *list, struct tt_str name)
{
    void *cursor = NULL;
    struct fy_node *item = kubeconfig_next(list, &cursor);
    while (item && !tt_str_eq(kubeconfig_text(item, "name"), name)) {
        item = kubeconfig_next(list, &cursor);
    }
    return item;
}

struct fy_node *kubeconfig_extension(struct fy_node *cluster, const char *name)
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
        struct fy_node *item = named(kubeconfig_get(fy_document_root(file->document), list), name);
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
        name = kubeconfig_text(fy_document_root(files->items[i].document), "current-context");
    }
    return name;
}

char *kubeconfig_path(const char *dir, struct tt_str path)
{
    return dir && !tt_str_starts(path, TT_STR("/")) ? tt_xasprintf("%s/%.*s", dir, TT_STR_ARG(path))
                                                    : tt_str_xdup(path);
}

/* Reports the first error that libfyaml collected. */
static int fail_yaml(struct fy_diag *diag, struct tt_err *err)
{
    void *cursor = NULL;
    const struct fy_diag_error *first = fy_diag_errors_iterate(diag, &cursor);
    if (!first) {
        return TT_FAIL(err, TT_EBADREQUEST, "not a YAML document");
    }
    return TT_FAIL(err, TT_EBADREQUEST, "line %d: %s", first->line, first->msg);
}

static int parse_document(struct tt_str text, struct fy_document **ret_document, struct tt_err *err)
{
    struct fy_diag_cfg diag_config;
    fy_diag_cfg_default(&diag_config);
    diag_config.fp = NULL;
    struct fy_diag *diag = fy_diag_create(&diag_config);
    TT_ASSERT(diag);
    fy_diag_set_collect_errors(diag, true);
    struct fy_parse_cfg config = {.flags = FYPCF_QUIET | FYPCF_COLLECT_DIAG, .diag = diag};
    struct fy_document *document = fy_document_build_from_string(&config, text.ptr, text.len);
    int r = document && fy_document_root(document) ? 0 : fail_yaml(diag, err);
    if (r < 0) {
        fy_document_destroy(document);
    } else {
        *ret_document = document;
    }
    fy_diag_destroy(diag);
    return r;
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
    *file = (struct kubeconfig_file){.dir = dir ? tt_xstrdup(dir) : NULL};
    tt_buf_init(&file->text, KUBECONFIG_MAX);
    tt_buf_str(&file->text, text);
    return parse_document(tt_buf_view(&file->text), &file->document, err);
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
        fy_document_destroy(files->items[i].document);
        tt_pki_buf_wipe(&files->items[i].text);
        tt_free(files->items[i].dir);
    }
    files->count = 0;
}
