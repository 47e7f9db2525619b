/* Reads each source as text, splits it into documents and extracts the objects. Text that starts
 * with '{' or '[' is a sequence of JSON values. All other text is YAML. */
#include "ctl/common/manifest.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

enum {
    ARENA_CHUNK = 1 << 20,
    ARENA_MAX = 1 << 30,
    DIRECTORY_FILES_MAX = 20000,
    DIRECTORY_DEPTH_MAX = 32,
    ITEMS_FIRST = 16,
    READ_SIZE = 64 << 10,
};

void ctl_manifest_init(struct ctl_manifest *manifest)
{
    *manifest = (struct ctl_manifest){.arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX)};
}

void ctl_manifest_fini(struct ctl_manifest *manifest)
{
    tt_arena_free(manifest->arena);
    tt_free(manifest->items);
    *manifest = (struct ctl_manifest){0};
}

struct tt_str ctl_object_str(const struct ctl_object *object, const char *dotted)
{
    return tt_json_mut_get_str(object->root, dotted);
}

bool ctl_is_stack(yyjson_mut_val *root)
{
    return tt_str_eq_c(tt_json_mut_get_str(root, "kind"), "Stack") &&
           tt_str_starts(tt_json_mut_get_str(root, "apiVersion"), TT_STR("infra.tutti.dev/"));
}

/* ---- objects ---- */

static int add_object(struct ctl_manifest *manifest, const struct ctl_object *object,
                      struct tt_err *err)
{
    if (manifest->count == CTL_MANIFEST_OBJECTS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s:%u: more than %d objects", object->source,
                       object->line, CTL_MANIFEST_OBJECTS_MAX);
    }
    if (manifest->count == manifest->capacity) {
        manifest->capacity = manifest->capacity > 0 ? manifest->capacity * 2 : ITEMS_FIRST;
        manifest->items =
            tt_xrealloc(manifest->items, manifest->capacity * sizeof manifest->items[0]);
    }
    manifest->items[manifest->count++] = *object;
    return TT_OK;
}

static int check_object(const struct ctl_object *object, struct tt_err *err)
{
    static const char *const needed[] = {"apiVersion", "kind"};
    if (!yyjson_mut_is_obj(object->root)) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s:%u: expected an object with apiVersion and kind",
                       object->source, object->line);
    }
    for (size_t i = 0; i < sizeof needed / sizeof needed[0]; i++) {
        if (ctl_object_str(object, needed[i]).len == 0) {
            return TT_FAIL(err, TT_EBADREQUEST, "%s:%u: %s is missing", object->source,
                           object->line, needed[i]);
        }
    }
    return TT_OK;
}

static unsigned mark_of(const struct ctl_object *object, const yyjson_mut_val *val)
{
    for (size_t i = 0; i < object->mark_count; i++) {
        if (object->marks[i].val == val) {
            return object->marks[i].line;
        }
    }
    return 0;
}

static bool is_list(const struct ctl_object *object)
{
    return tt_str_ends(ctl_object_str(object, "kind"), TT_STR("List")) &&
           yyjson_mut_is_arr(tt_json_member(object->root, TT_STR("items")));
}

static int add_items(struct ctl_manifest *manifest, const struct ctl_object *list,
                     struct tt_err *err)
{
    yyjson_mut_arr_iter iter =
        yyjson_mut_arr_iter_with(tt_json_member(list->root, TT_STR("items")));
    yyjson_mut_val *item;
    while ((item = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        struct ctl_object object = *list;
        unsigned line = mark_of(list, item);
        object.root = item;
        object.line = line > 0 ? line : list->line;
        int r = check_object(&object, err);
        if (r == TT_OK) {
            r = add_object(manifest, &object, err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int add_document(struct ctl_manifest *manifest, const struct ctl_object *object,
                        struct tt_err *err)
{
    if (yyjson_mut_is_null(object->root)) {
        return TT_OK; /* an empty document, such as between two separators */
    }
    int r = check_object(object, err);
    if (r != TT_OK) {
        return r;
    }
    return is_list(object) ? add_items(manifest, object, err) : add_object(manifest, object, err);
}

/* ---- parsing ---- */

static int parse_yaml(struct ctl_manifest *manifest, struct tt_str text, const char *source,
                      struct tt_err *err)
{
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(manifest->arena, text);
    for (;;) {
        struct tt_yaml_document document;
        struct tt_err cause;
        tt_err_init(&cause);
        int r = tt_yaml_next(yaml, &document, &cause);
        if (r != TT_OK) {
            return TT_FAIL(err, r, "%s:%s", source, tt_err_cause(&cause));
        }
        if (document.root == NULL) {
            return TT_OK;
        }
        struct ctl_object object = {.source = source,
                                    .line = document.line,
                                    .doc = document.doc,
                                    .root = document.root,
                                    .marks = document.marks,
                                    .mark_count = document.mark_count};
        r = add_document(manifest, &object, err);
        if (r != TT_OK) {
            return r;
        }
    }
}

/* Returns the number of newlines in text[from, to). */
static unsigned lines_in(struct tt_str text, size_t from, size_t to)
{
    unsigned count = 0;
    for (size_t i = from; i < to && i < text.len; i++) {
        count += text.ptr[i] == '\n';
    }
    return count;
}

/* Finds the size of the JSON value at the start of `text`, or the offset of a syntax error. */
static int json_extent(struct tt_str text, size_t *ret_size, size_t *ret_bad_at)
{
    yyjson_read_err read_err;
    yyjson_doc *doc =
        yyjson_read_opts((char *)(uintptr_t)text.ptr, text.len,
                         YYJSON_READ_STOP_WHEN_DONE | YYJSON_READ_NUMBER_AS_RAW, NULL, &read_err);
    if (doc == NULL) {
        *ret_bad_at = read_err.pos;
        return TT_EBADREQUEST;
    }
    *ret_size = yyjson_doc_get_read_size(doc);
    yyjson_doc_free(doc);
    return TT_OK;
}

/* Follows valid JSON text in step with its parsed value, to record the line of each member. */
struct json_cursor {
    struct tt_str rest;
    unsigned line;       /* of the start of `rest` */
    struct tt_buf marks; /* struct tt_yaml_mark */
};

/* Consumes the next string, scalar or opening bracket, and returns its line. */
static unsigned next_token(struct json_cursor *cursor)
{
    const char *at = cursor->rest.ptr, *end = at + cursor->rest.len;
    for (; at < end && strchr(" \t\r\n,:]}", *at) != NULL; at++) {
        cursor->line += *at == '\n';
    }
    const char *stops = at == end || *at == '{' || *at == '[' ? NULL
                        : *at == '"'                          ? "\""
                                                              : " \t\r\n,]}";
    at += at < end;
    while (stops != NULL && at < end && strchr(stops, *at) == NULL) {
        at += *at == '\\' ? 2 : 1;
    }
    at += stops != NULL && at < end && *at == '"';
    cursor->rest = tt_str(at, (size_t)(end - at));
    return cursor->line;
}

/* Marks `val` and its members. The parser's depth limit bounds the recursion. */
static void mark_json(struct json_cursor *cursor, yyjson_mut_val *val, bool has_key)
{
    const struct tt_yaml_mark mark = {val, next_token(cursor)};
    yyjson_mut_val *key, *member;
    size_t i, n;
    tt_buf_append(&cursor->marks, &mark, sizeof mark);
    if (has_key) {
        (void)next_token(cursor);
    }
    yyjson_mut_obj_foreach(val, i, n, key, member)
    {
        mark_json(cursor, member, true);
    }
    yyjson_mut_arr_foreach(val, i, n, member)
    {
        mark_json(cursor, member, false);
    }
}

/* Records the lines of the object's fields, unless they do not fit in the arena. */
static void mark_object(struct tt_arena *arena, struct tt_str text, struct ctl_object *object)
{
    struct json_cursor cursor = {.rest = text, .line = object->line};
    tt_buf_init(&cursor.marks, CTL_MANIFEST_FILE_SIZE_MAX);
    mark_json(&cursor, object->root, false);
    object->marks = tt_arena_alloc(arena, cursor.marks.len);
    if (object->marks != NULL) {
        memcpy(object->marks, cursor.marks.ptr, cursor.marks.len);
        object->mark_count = cursor.marks.len / sizeof object->marks[0];
    }
    tt_buf_fini(&cursor.marks);
}

static int parse_json(struct ctl_manifest *manifest, struct tt_str text, const char *source,
                      struct tt_err *err)
{
    size_t at = 0;
    unsigned line = 1; /* line number at offset `at` */
    struct tt_str rest;
    while ((rest = tt_str_trim(tt_str_skip(text, at))).len > 0) {
        size_t begin = (size_t)(rest.ptr - text.ptr);
        line += lines_in(text, at, begin);
        struct ctl_object object = {.source = source, .line = line};
        size_t size = 0;
        size_t bad_at = 0;
        struct tt_err cause;
        tt_err_init(&cause);
        int r = json_extent(rest, &size, &bad_at);
        if (r != TT_OK) {
            return TT_FAIL(err, r, "%s:%u: not JSON", source,
                           line + lines_in(text, begin, begin + bad_at));
        }
        r = tt_json_parse(manifest->arena, tt_str_head(rest, size), TT_JSON_DUPLICATES_REJECT, NULL,
                          &object.doc, &cause);
        if (r != TT_OK) {
            return TT_FAIL(err, r, "%s:%u: %s", source, object.line, tt_err_cause(&cause));
        }
        object.root = yyjson_mut_doc_get_root(object.doc);
        mark_object(manifest->arena, tt_str_head(rest, size), &object);
        r = add_document(manifest, &object, err);
        if (r != TT_OK) {
            return r;
        }
        at = begin + size;
        line += lines_in(text, begin, at);
    }
    return TT_OK;
}

/* Distinguishes JSON from flow-style YAML, which has an unquoted first key or a document separator.
 * Malformed JSON is not retried as YAML, which would read a missing value as null. */
static bool is_json(struct tt_str text)
{
    size_t at = 0;
    while (at < text.len && strchr("{[]} \t\r\n", text.ptr[at]) != NULL) {
        at++;
    }
    return at > 0 && (at == text.len || text.ptr[at] == '"') &&
           tt_str_find_str(text, TT_STR("\n---")) < 0;
}

int ctl_manifest_parse(struct ctl_manifest *manifest, struct tt_str text, const char *source,
                       struct tt_err *err)
{
    struct tt_str trimmed = tt_str_trim(text);
    if (memchr(text.ptr != NULL ? text.ptr : "", '\0', text.len) != NULL || !tt_utf8_valid(text)) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s: not UTF-8 text", source);
    }
    if (trimmed.len == 0) {
        return TT_OK;
    }
    return is_json(trimmed) ? parse_json(manifest, text, source, err)
                            : parse_yaml(manifest, text, source, err);
}

/* ---- sources ---- */

static int read_stdin(struct tt_buf *buf, struct tt_err *err)
{
    tt_buf_init(buf, CTL_MANIFEST_FILE_SIZE_MAX);
    for (;;) {
        char *at = tt_buf_reserve(buf, READ_SIZE);
        if (at == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "standard input exceeds 64 MiB");
        }
        ssize_t size = read(STDIN_FILENO, at, READ_SIZE);
        if (size < 0 && errno == EINTR) {
            continue;
        }
        if (size < 0) {
            return TT_FAIL_ERRNO(err, errno, "standard input");
        }
        if (size == 0) {
            return TT_OK;
        }
        buf->len += (size_t)size;
    }
}

static int read_file(struct ctl_manifest *manifest, const char *path, struct tt_err *err)
{
    struct tt_buf text = {0};
    bool is_stdin = strcmp(path, "-") == 0;
    char *source = tt_arena_printf(manifest->arena, "%s", is_stdin ? "standard input" : path);
    if (source == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "too many manifests");
    }
    int r = is_stdin ? read_stdin(&text, err)
                     : tt_file_read(path, CTL_MANIFEST_FILE_SIZE_MAX, &text, err);
    if (r == TT_OK) {
        r = ctl_manifest_parse(manifest, tt_buf_view(&text), source, err);
    }
    tt_buf_fini(&text);
    return r;
}

static bool is_manifest_name(const char *name)
{
    struct tt_str s = tt_str_c(name);
    return tt_str_ends(s, TT_STR(".yaml")) || tt_str_ends(s, TT_STR(".yml")) ||
           tt_str_ends(s, TT_STR(".json"));
}

static int visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static int read_path(struct ctl_manifest *manifest, const char *path, unsigned depth,
                     bool recursive, struct tt_err *err);

static bool is_skipped(const struct ctl_manifest *manifest, const struct stat *file)
{
    for (size_t i = 0; manifest->skipped != NULL && i < manifest->skipped->count; i++) {
        struct stat info;
        if (stat(manifest->skipped->items[i], &info) == 0 && info.st_dev == file->st_dev &&
            info.st_ino == file->st_ino) {
            return true;
        }
    }
    return false;
}

static int read_entry(struct ctl_manifest *manifest, const char *path, unsigned depth,
                      bool recursive, struct tt_err *err)
{
    struct stat info;
    if (stat(path, &info) != 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    bool is_dir = S_ISDIR(info.st_mode);
    if (is_dir ? !recursive : !is_manifest_name(path) || is_skipped(manifest, &info)) {
        return TT_OK;
    }
    return read_path(manifest, path, depth + 1, recursive, err);
}

static int read_directory(struct ctl_manifest *manifest, const char *path, unsigned depth,
                          bool recursive, struct tt_err *err)
{
    struct dirent **names = NULL;
    int count = scandir(path, &names, visible, alphasort);
    if (count < 0) {
        return TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    int r = count <= DIRECTORY_FILES_MAX
                ? TT_OK
                : TT_FAIL(err, TT_ETOOLARGE, "%s: more than %d files", path, DIRECTORY_FILES_MAX);
    for (int i = 0; i < count; i++) {
        if (r == TT_OK) {
            TT_AUTO_FREE char *full = tt_xasprintf("%s/%s", path, names[i]->d_name);
            r = read_entry(manifest, full, depth, recursive, err);
        }
        tt_free(names[i]);
    }
    tt_free(names);
    return r;
}

static int read_path(struct ctl_manifest *manifest, const char *path, unsigned depth,
                     bool recursive, struct tt_err *err)
{
    struct stat info;
    if (depth > DIRECTORY_DEPTH_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s: directories nested too deeply", path);
    }
    if (strncmp(path, "http://", 7) == 0 || strncmp(path, "https://", 8) == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s: URLs are not supported; use \"curl -fsSL URL | tuttictl apply -f -\"",
                       path);
    }
    bool is_dir = strcmp(path, "-") != 0 && stat(path, &info) == 0 && S_ISDIR(info.st_mode);
    return is_dir ? read_directory(manifest, path, depth, recursive, err)
                  : read_file(manifest, path, err);
}

bool ctl_object_is_provider(const struct ctl_object *object)
{
    return tt_str_eq_c(ctl_object_str(object, "kind"), "Provider") &&
           tt_str_eq_c(ctl_object_str(object, "apiVersion"), "infra.tutti.dev/v1");
}

/* Returns the apply order. A Namespace may contain any object, a Provider reads Secrets and defines
 * kinds, and a Stack may refer to any object. */
static int rank_of(const struct ctl_object *object)
{
    struct tt_str kind = ctl_object_str(object, "kind");
    bool is_managed = tt_str_eq_c(ctl_object_str(object, "apiVersion"), "terraform.tutti.dev/v1");
    return tt_str_eq_c(kind, "Namespace")   ? 0
           : ctl_object_is_provider(object) ? 2
           : is_managed                     ? 3
           : ctl_is_stack(object->root)     ? 4
                                            : 1;
}

/* Sorts the objects stably so that dependencies come first. */
static void sort_by_rank(struct ctl_manifest *manifest)
{
    if (manifest->count == 0) {
        return;
    }
    struct ctl_object *sorted = tt_xcalloc(manifest->count, sizeof *sorted);
    size_t at = 0;
    for (int rank = 0; rank <= 4; rank++) {
        for (size_t i = 0; i < manifest->count; i++) {
            if (rank_of(&manifest->items[i]) == rank) {
                sorted[at++] = manifest->items[i];
            }
        }
    }
    TT_ASSERT(at == manifest->count);
    tt_free(manifest->items);
    manifest->items = sorted;
    manifest->capacity = manifest->count;
}

int ctl_manifest_read(struct ctl_manifest *manifest, const struct tt_option_values *sources,
                      bool recursive, struct tt_err *err)
{
    for (size_t i = 0; i < sources->count; i++) {
        int r = read_path(manifest, sources->items[i], 0, recursive, err);
        if (r != TT_OK) {
            return r;
        }
    }
    if (manifest->count == 0) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "%s: no objects found (recognized file extensions are .yaml, .yml and .json)",
            sources->count > 0 ? sources->items[0] : "-f");
    }
    sort_by_rank(manifest);
    return TT_OK;
}

/* ---- line numbers ---- */

/* Consumes the next segment of *field: a name, or a [key] or [index], which sets
 * *ret_in_brackets. */
static bool next_segment(struct tt_str *field, struct tt_str *ret_part, bool *ret_in_brackets)
{
    if (field->len > 0 && field->ptr[0] == '.') {
        *field = tt_str_skip(*field, 1);
    }
    if (field->len == 0) {
        return false;
    }
    *ret_in_brackets = field->ptr[0] == '[';
    if (*ret_in_brackets) {
        ptrdiff_t end = tt_str_find(*field, ']');
        size_t size = end > 0 ? (size_t)end : field->len;
        *ret_part = tt_str_skip(tt_str_head(*field, size), 1);
        *field = tt_str_skip(*field, size + 1);
        return true;
    }
    size_t size = 0;
    while (size < field->len && field->ptr[size] != '.' && field->ptr[size] != '[') {
        size++;
    }
    *ret_part = tt_str_head(*field, size);
    *field = tt_str_skip(*field, size);
    return true;
}

bool ctl_object_add_origin(struct ctl_manifest *manifest, struct ctl_object *object,
                           const char *source, const struct tt_yaml_mark *marks, size_t count)
{
    struct ctl_origin *origin =
        tt_arena_alloc(manifest->arena, sizeof *origin + count * sizeof *marks);
    if (origin == NULL) {
        return false;
    }
    *origin = (struct ctl_origin){.next = object->origins, .source = source, .mark_count = count};
    for (size_t i = 0; i < count; i++) {
        origin->marks[i] = marks[i];
    }
    object->origins = origin;
    return true;
}

/* Sets *ret to the location of `val` and returns true, if it is known. */
static bool find_location(const struct ctl_object *object, const yyjson_mut_val *val,
                          struct ctl_location *ret)
{
    for (const struct ctl_origin *origin = object->origins; origin != NULL; origin = origin->next) {
        for (size_t i = 0; i < origin->mark_count; i++) {
            if (origin->marks[i].val == val) {
                *ret = (struct ctl_location){origin->source, origin->marks[i].line};
                return true;
            }
        }
    }
    unsigned line = mark_of(object, val);
    if (line > 0) {
        *ret = (struct ctl_location){object->source, line};
    }
    return line > 0;
}

bool ctl_value_is_marked(const struct ctl_object *object, const yyjson_mut_val *val)
{
    struct ctl_location at;
    return find_location(object, val, &at);
}

struct ctl_location ctl_value_location(const struct ctl_object *object, const yyjson_mut_val *val)
{
    struct ctl_location at = {object->source, object->line};
    (void)find_location(object, val, &at); /* keeps the fallback */
    return at;
}

struct ctl_location ctl_field_location(const struct ctl_object *object, struct tt_str field)
{
    struct ctl_location at = {object->source, object->line};
    yyjson_mut_val *val = object->root;
    struct tt_str part;
    bool in_brackets = false;
    while (val != NULL && next_segment(&field, &part, &in_brackets)) {
        uint64_t index = 0;
        bool is_item = in_brackets && yyjson_mut_is_arr(val) && tt_str_to_u64(part, &index);
        val = is_item ? yyjson_mut_arr_get(val, index) : tt_json_member(val, part);
        (void)find_location(object, val, &at); /* keeps that of the ancestor */
    }
    return at;
}

unsigned ctl_object_line(const struct ctl_object *object, struct tt_str field)
{
    struct ctl_object own = *object;
    own.origins = NULL;
    return ctl_field_location(&own, field).line;
}
