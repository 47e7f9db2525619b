/* Each document is parsed in a scratch arena and stored as compact JSON. JSON files go through the
 * YAML parser too, which provides their line numbers. The first syntax error ends a file; other
 * problems affect only their object. */
#include "lib/git/manifests.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/printable.h"
#include "lib/yaml/yaml.h"

enum {
    CHUNK_SIZE = 64 << 10,
    SCRATCH_SIZE_MAX = 64 << 20,
    TEXT_SIZE_MAX = 1024, /* of a stored path or message */
    /* Lines and punctuation characters in all files. Bounds the time for parsing. */
    COST_MAX = 2000000,
    VALUES_MAX = 2000000, /* in all files, with aliases expanded */
};

struct file {
    struct tt_git_manifests *manifests;
    struct tt_str name;
    const char *stored_name;
    struct tt_buf json; /* reused for each object */
};

struct tt_git_manifests *tt_git_manifests_new(void)
{
    struct tt_git_manifests *manifests = TT_NEW(struct tt_git_manifests);
    manifests->arena = tt_arena_new(CHUNK_SIZE, SIZE_MAX / 2); /* the other limits bound it */
    manifests->json_arena = tt_arena_new(CHUNK_SIZE, SIZE_MAX / 2);
    manifests->objects = tt_xcalloc(TT_GIT_OBJECTS_MAX, sizeof manifests->objects[0]);
    return manifests;
}

void tt_git_manifests_free(struct tt_git_manifests *manifests)
{
    if (manifests != NULL) {
        tt_arena_free(manifests->arena);
        tt_arena_free(manifests->json_arena);
        tt_free(manifests->objects);
        tt_free(manifests);
    }
}

void tt_git_manifests_drop_json(struct tt_git_manifests *manifests)
{
    for (size_t i = 0; i < manifests->object_count; i++) {
        manifests->objects[i].json = TT_STR("");
    }
    tt_arena_reset(manifests->json_arena);
}

static const char *store(struct tt_arena *arena, struct tt_str text)
{
    const char *copy = tt_arena_strndup(arena, text.len > 0 ? text.ptr : "", text.len);
    TT_ASSERT(copy != NULL);
    return copy;
}

static const char *store_printable(struct tt_git_manifests *manifests, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf printable = {.ptr = NULL};
    tt_buf_init(&printable, TEXT_SIZE_MAX);
    (void)tt_buf_printable(&printable, text);
    return store(manifests->arena, tt_buf_view(&printable));
}

void tt_git_manifests_add_problem(struct tt_git_manifests *manifests, struct tt_str file,
                                  unsigned line, const char *fmt, ...)
{
    char message[TEXT_SIZE_MAX];
    va_list args;
    if (manifests->problem_count == TT_GIT_PROBLEMS_MAX) {
        return;
    }
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    manifests->problems[manifests->problem_count++] =
        (struct tt_git_problem){.file = store_printable(manifests, file.len ? file : TT_STR(".")),
                                .line = line,
                                .message = store_printable(manifests, tt_str_c(message))};
}

/* Returns why `root` is not a manifest, or NULL if it is one. */
static const char *check_object(yyjson_mut_val *root)
{
    if (tt_json_mut_get_str(root, "apiVersion").len == 0 ||
        tt_json_mut_get_str(root, "kind").len == 0) {
        return "expected an object with apiVersion and kind; move other files out of the directory";
    }
    if (tt_json_mut_get(root, "sops.mac") != NULL) {
        return "the object is encrypted with SOPS, which is not supported; create the Secret "
               "outside the repository";
    }
    return tt_json_mut_get_str(root, "metadata.name").len == 0 ? "metadata.name is missing" : NULL;
}

/* Adds an object or its problem. Returns false if the directory has exceeded a limit. */
static bool add_object(struct file *file, yyjson_mut_val *root, unsigned line)
{
    struct tt_git_manifests *manifests = file->manifests;
    const char *problem = check_object(root);
    if (problem != NULL) {
        tt_git_manifests_add_problem(manifests, file->name, line, "%s", problem);
        return true;
    }
    tt_buf_reset(&file->json);
    tt_json_mut_write(&file->json, root);
    if (!tt_buf_ok(&file->json)) {
        tt_git_manifests_add_problem(manifests, file->name, line,
                                     "the object is larger than %d MiB", TT_JSON_SIZE_MAX >> 20);
        return true;
    }
    manifests->json_size += file->json.len;
    if (manifests->object_count == TT_GIT_OBJECTS_MAX ||
        manifests->json_size > TT_GIT_DIRECTORY_SIZE_MAX) {
        tt_git_manifests_add_problem(
            manifests, file->name, line,
            "the directory has more than %d objects or %d MiB of them; split it",
            TT_GIT_OBJECTS_MAX, TT_GIT_DIRECTORY_SIZE_MAX >> 20);
        manifests->is_full = true;
        return false;
    }
    manifests->objects[manifests->object_count++] = (struct tt_git_object){
        .file = file->stored_name,
        .line = line,
        .json = tt_str(store(manifests->json_arena, tt_buf_view(&file->json)), file->json.len)};
    return true;
}

static void add_document(struct file *file, const struct tt_yaml_document *document)
{
    yyjson_mut_val *items = tt_json_mut_get(document->root, "items");
    if (yyjson_mut_is_null(document->root)) {
        return;
    }
    if (!yyjson_mut_is_arr(items) ||
        !tt_str_ends(tt_json_mut_get_str(document->root, "kind"), TT_STR("List"))) {
        (void)add_object(file, document->root, document->line);
        return;
    }
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(items);
    size_t at = 0; /* the marks are in the order of the items */
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&iter)) != NULL;) {
        while (at < document->mark_count && document->marks[at].val != item) {
            at++;
        }
        if (!add_object(file, item,
                        at < document->mark_count ? document->marks[at].line : document->line)) {
            return;
        }
    }
}

/* Reports whether `text` may be parsed, and records a problem if not. Every value of a collection
 * needs a punctuation character, so their number bounds the time for parsing. */
static bool check_text(const struct file *file, struct tt_str text)
{
    unsigned number = 1;
    if (tt_str_starts(text, TT_STR("version https://git-lfs"))) {
        tt_git_manifests_add_problem(file->manifests, file->name, 1,
                                     "Git LFS is not supported; commit the file's content");
        return false;
    }
    for (struct tt_str line; tt_str_cut(&text, '\n', &line); number++) {
        if (tt_str_find(line, '\0') >= 0) {
            tt_git_manifests_add_problem(file->manifests, file->name, number,
                                         "the file contains a NUL byte; save it as UTF-8");
            return false;
        }
        size_t punctuation_count = 0;
        for (size_t i = 0; i < line.len; i++) {
            punctuation_count += strchr(",:-?[{", line.ptr[i]) != NULL;
        }
        file->manifests->cost += punctuation_count + 1;
    }
    if (file->manifests->cost > COST_MAX) {
        tt_git_manifests_add_problem(file->manifests, file->name, 0,
                                     "the directory has too many lines and values; split it");
        file->manifests->is_full = true;
    }
    return !file->manifests->is_full;
}

/* Records a parser's error, whose message starts with the line number. */
static void add_parse_error(const struct file *file, const struct tt_err *err)
{
    struct tt_str message = tt_str_c(tt_err_cause(err)), rest = message, digits;
    uint64_t line = 0;
    if (tt_str_cut(&rest, ':', &digits) && tt_str_to_u64(digits, &line)) {
        message = tt_str_trim(rest);
    }
    tt_git_manifests_add_problem(file->manifests, file->name, (unsigned)line, "%.*s",
                                 TT_STR_ARG(message));
}

/* Reports whether a limit or the deadline ends the parsing, which always leaves a problem. */
static bool is_finished(const struct file *file)
{
    struct tt_git_manifests *manifests = file->manifests;
    if (!manifests->is_full && manifests->value_count > VALUES_MAX) {
        tt_git_manifests_add_problem(manifests, file->name, 0,
                                     "the directory has too many values, counting aliases");
        manifests->is_full = true;
    }
    if (!manifests->is_full && manifests->deadline_ms != 0 &&
        tt_clock_ms(tt_clock_real()) > manifests->deadline_ms) {
        tt_git_manifests_add_problem(manifests, file->name, 0, "parsing timed out");
        manifests->is_full = manifests->is_timed_out = true;
    }
    return manifests->is_full || manifests->problem_count == TT_GIT_PROBLEMS_MAX;
}

void tt_git_manifests_add_file(struct tt_git_manifests *manifests, struct tt_str name,
                               struct tt_str text)
{
    struct file file = {.manifests = manifests, .name = name};
    if (text.len == 0 || is_finished(&file) || !check_text(&file, text)) {
        return;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(CHUNK_SIZE, SCRATCH_SIZE_MAX);
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(scratch, text);
    tt_yaml_use_kubernetes_dialect(yaml, false);
    file.stored_name = store_printable(manifests, name);
    tt_buf_init(&file.json, TT_JSON_SIZE_MAX);
    while (!is_finished(&file)) {
        struct tt_yaml_document document;
        struct tt_err err;
        tt_err_init(&err);
        if (tt_yaml_next(yaml, &document, &err) != TT_OK) {
            add_parse_error(&file, &err);
            break;
        }
        if (document.root == NULL) {
            break;
        }
        manifests->value_count += document.mark_count;
        add_document(&file, &document);
        tt_arena_reset(scratch);
    }
    tt_buf_fini(&file.json);
}
