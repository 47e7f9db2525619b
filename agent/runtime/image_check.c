/* The check of a file does not mount the image. It looks up the path in every layer, even one that
 * a higher layer hides, and repeats that for the target of each symbolic link that it finds.
 *
 * containerd and the kernel resolve some links differently: "." or ".." after another name, and a
 * second link to a directory. The check rejects these, so that it cannot examine the wrong file. */
#include "agent/runtime/image_check.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/elided.h"

enum { PATH_SIZE = 512, PATHS_MAX = 32, LOOKUPS_MAX = 16384 };

struct path {
    char text[PATH_SIZE];    /* absolute in the image, without "." and ".."; "" = the root */
    bool has_directory_link; /* a link to a directory led here */
};
struct search {
    struct path paths[PATHS_MAX]; /* the file, and all that it may resolve to */
    size_t path_count, lookup_count;
};

int image_check_config(yyjson_val *config, struct tt_err *err)
{
    yyjson_obj_iter labels = yyjson_obj_iter_with(yyjson_obj_get(config, "Labels"));
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&labels)) != NULL;) {
        struct tt_str name = tt_json_str_of(key);
        if (tt_str_starts(name, TT_STR("containerd.io/")) ||
            tt_str_starts(name, TT_STR("io.cri-containerd"))) {
            return TT_FAIL(
                err, TT_EBADREQUEST,
                "the label %.*s is reserved for containerd; rebuild the image without it",
                TT_STR_ARG(TT_ELIDED(name, 64)));
        }
    }
    return yyjson_obj_size(yyjson_obj_get(config, "Volumes")) <= IMAGE_VOLUMES_MAX
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "an image may declare at most %d volumes",
                         IMAGE_VOLUMES_MAX);
}

int image_check_manifest(struct tt_arena *arena, struct tt_str text, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, text, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read its manifest");
    }
    /* Go accepts other spellings of "annotations", and merges repeated members. */
    yyjson_obj_iter members = yyjson_obj_iter_with(yyjson_doc_get_root(doc));
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&members)) != NULL;) {
        if (yyjson_obj_get(yyjson_obj_iter_get_val(key), "org.criu.checkpoint.container.name")) {
            return TT_FAIL(err, TT_EBADREQUEST, "container checkpoints are not supported");
        }
    }
    return TT_OK;
}

static int unsupported_links(const struct search *search, struct tt_err *err)
{
    return TT_FAIL(
        err, TT_EBADREQUEST,
        "the symbolic links of %s are too complex; rebuild the image with a regular file",
        search->paths[0].text);
}

static void remove_last_name(struct path *path)
{
    char *slash = strrchr(path->text, '/');
    if (slash != NULL) {
        *slash = '\0';
    }
}

/* Appends the names in `more` to `path`. Returns false if the result is too long, or if "." or
 * ".." follows another name. */
static bool append_names(struct path *path, struct tt_str more)
{
    bool has_name = false;
    for (struct tt_str name; tt_str_cut(&more, '/', &name);) {
        size_t size = strlen(path->text);
        bool is_parent = tt_str_eq_c(name, ".."), is_self = tt_str_eq_c(name, ".");
        if (((is_parent || is_self) && has_name) || size + 1 + name.len >= PATH_SIZE) {
            return false;
        }
        if (is_parent) {
            remove_last_name(path);
        } else if (name.len > 0 && !is_self) {
            (void)snprintf(path->text + size, PATH_SIZE - size, "/%.*s", TT_STR_ARG(name));
            has_name = true;
        }
    }
    return true;
}

/* Adds `path` unless the search has it. Returns false if there is no room. */
static bool add_path(struct search *search, const struct path *path)
{
    for (size_t i = 0; i < search->path_count; i++) {
        if (strcmp(search->paths[i].text, path->text) == 0 &&
            search->paths[i].has_directory_link == path->has_directory_link) {
            return true;
        }
    }
    if (search->path_count == PATHS_MAX) {
        return false;
    }
    search->paths[search->path_count++] = *path;
    return true;
}

/* Adds what `path` resolves to, given that its first `size` bytes are the node's file `link`. */
static int follow_link(struct search *search, const struct path *path, size_t size,
                       const char *link, struct tt_err *err)
{
    char target[PATH_SIZE];
    ssize_t target_size = readlink(link, target, sizeof target);
    if (target_size <= 0) {
        return TT_FAIL_ERRNO(err, errno, "read a link of %s", search->paths[0].text);
    }
    bool is_directory = path->text[size] != '\0';
    struct path next = *path;
    next.has_directory_link |= is_directory;
    next.text[target[0] == '/' ? 0 : size] = '\0';
    remove_last_name(&next);
    bool is_supported = target_size < PATH_SIZE && !(is_directory && path->has_directory_link) &&
                        append_names(&next, tt_str(target, (size_t)target_size)) &&
                        append_names(&next, tt_str_c(path->text + size)) && add_path(search, &next);
    return is_supported ? TT_OK : unsupported_links(search, err);
}

static bool is_harmless(const struct stat *st)
{
    bool is_whiteout = S_ISCHR(st->st_mode) && st->st_rdev == 0;
    return is_whiteout || S_ISDIR(st->st_mode) ||
           (S_ISREG(st->st_mode) && st->st_size <= IMAGE_USER_FILE_SIZE_MAX);
}

/* Looks up `path` one name at a time, so that the kernel follows no link out of the layer. */
static int check_layer(struct search *search, struct tt_str layer, const struct path *path,
                       struct tt_err *err)
{
    struct stat st = {.st_mode = S_IFDIR};
    for (size_t size = 0; path->text[size] != '\0' && S_ISDIR(st.st_mode);) {
        size += 1 + strcspn(path->text + size + 1, "/");
        TT_AUTO_FREE char *file =
            tt_xasprintf("%.*s%.*s", TT_STR_ARG(layer), (int)size, path->text);
        if (++search->lookup_count > LOOKUPS_MAX) {
            return unsupported_links(search, err);
        }
        if (lstat(file, &st) != 0) {
            return errno == ENOENT ? TT_OK
                                   : TT_FAIL_ERRNO(err, errno, "check %s", search->paths[0].text);
        }
        if (S_ISLNK(st.st_mode)) {
            return follow_link(search, path, size, file, err);
        }
    }
    return is_harmless(&st) ? TT_OK
                            : TT_FAIL(err, TT_EBADREQUEST,
                                      "%s must be a regular file of at most %d MiB in every layer",
                                      search->paths[0].text, IMAGE_USER_FILE_SIZE_MAX >> 20);
}

static int check_file(struct tt_str layers, const struct path *file, struct tt_err *err)
{
    TT_AUTO_FREE struct search *search = TT_NEW(struct search);
    search->paths[search->path_count++] = *file;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < search->path_count; i++) {
        struct tt_str rest = layers, layer;
        while (r == TT_OK && tt_str_cut(&rest, ':', &layer)) {
            r = check_layer(search, layer, &search->paths[i], err);
        }
    }
    return r;
}

int image_check_user_files(struct tt_str layers, struct tt_err *err)
{
    int r = check_file(layers, &(struct path){.text = "/etc/passwd"}, err);
    return r != TT_OK ? r : check_file(layers, &(struct path){.text = "/etc/group"}, err);
}
