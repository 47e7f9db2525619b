/* Paths come from an untrusted repository. They are only compared and displayed, never opened.
 * Output that ends early or is malformed always results in a problem, so that it cannot pass for a
 * smaller directory. */
#include "lib/git/tree.h"

struct entry {
    struct tt_str mode, hash, path;
};

void tt_git_tree_init(struct tt_git_tree *tree, struct tt_str directory)
{
    tree->directory = directory;
    tt_buf_init(&tree->hashes, TT_GIT_LISTING_SIZE_MAX);
    tt_buf_init(&tree->paths, TT_GIT_LISTING_SIZE_MAX);
}

void tt_git_tree_fini(struct tt_git_tree *tree)
{
    tt_buf_fini(&tree->hashes);
    tt_buf_fini(&tree->paths);
}

/* Consumes "MODE TYPE HASH\tPATH\0". Returns false, and consumes nothing, if it is incomplete. */
static bool next_entry(struct tt_str *listing, struct entry *ret)
{
    struct tt_str rest = *listing, type;
    if (!tt_str_cut(&rest, '\0', &ret->path) || rest.ptr == NULL ||
        !tt_str_cut(&ret->path, ' ', &ret->mode) || !tt_str_cut(&ret->path, ' ', &type) ||
        !tt_str_cut(&ret->path, '\t', &ret->hash) || ret->path.len == 0) {
        return false;
    }
    *listing = rest;
    return true;
}

/* Returns why an entry called `name` cannot be applied, or NULL. */
static const char *check_entry(struct tt_str mode, struct tt_str name)
{
    if (tt_str_eq_c(mode, "120000")) {
        return "symbolic links are not followed; commit the file or directory itself";
    }
    if (tt_str_eq_c(mode, "160000")) {
        return "submodules are not fetched; commit the files, or apply that repository separately";
    }
    if (tt_str_eq_c(name, "kustomization.yaml") || tt_str_eq_c(name, "kustomization.yml") ||
        tt_str_eq_c(name, "Kustomization")) {
        return "Kustomize directories are not rendered; commit the output of \"kubectl kustomize\" "
               "to another directory, and apply that one";
    }
    if (tt_str_eq_c(name, "Chart.yaml")) {
        return "Helm charts are not rendered; commit the output of \"helm template\" to another "
               "directory, and apply that one";
    }
    return NULL;
}

static bool is_manifest(struct tt_str mode, struct tt_str name)
{
    return tt_str_starts(mode, TT_STR("100")) &&
           (tt_str_ends(name, TT_STR(".yaml")) || tt_str_ends(name, TT_STR(".yml")) ||
            tt_str_ends(name, TT_STR(".json")));
}

/* Handles an entry whose path below the directory is `relative`. */
static void select_entry(struct tt_git_tree *tree, const struct entry *entry,
                         struct tt_str relative, struct tt_git_manifests *manifests)
{
    struct tt_str name = relative;
    for (size_t depth = 1; tt_str_cut(&relative, '/', &name); depth++) {
        if (tt_str_starts(name, TT_STR("."))) {
            return;
        }
        if (depth > TT_GIT_DEPTH_MAX) {
            if (relative.ptr == NULL) { /* its descendants would repeat the problem */
                tt_git_manifests_add_problem(manifests, entry->path, 0,
                                             "the path has more than %d levels", TT_GIT_DEPTH_MAX);
            }
            return;
        }
    }
    const char *problem = check_entry(entry->mode, name);
    if (problem != NULL) {
        tt_git_manifests_add_problem(manifests, entry->path, 0, "%s", problem);
    } else if (is_manifest(entry->mode, name)) {
        tt_buf_printf(&tree->hashes, "%.*s\n", TT_STR_ARG(entry->hash));
        tt_buf_str(&tree->paths, entry->path);
        tt_buf_char(&tree->paths, '\0');
    }
}

void tt_git_tree_select(struct tt_git_tree *tree, struct tt_str listing,
                        struct tt_git_manifests *manifests)
{
    const struct tt_str directory = tree->directory;
    bool is_too_large = listing.len > TT_GIT_LISTING_SIZE_MAX, exists = directory.len == 0;
    struct entry entry;
    for (size_t count = 0;
         !is_too_large && count < TT_GIT_ENTRIES_MAX && next_entry(&listing, &entry); count++) {
        struct tt_str below = tt_str_skip(entry.path, directory.len);
        if (directory.len == 0) {
            select_entry(tree, &entry, below, manifests);
        } else if (tt_str_eq(entry.path, directory)) {
            exists = tt_str_eq_c(entry.mode, "040000");
        } else if (tt_str_starts(entry.path, directory) && tt_str_starts(below, TT_STR("/"))) {
            select_entry(tree, &entry, tt_str_skip(below, 1), manifests);
        }
    }
    if (listing.len > 0) {
        tt_git_manifests_add_problem(
            manifests, directory, 0,
            "the directory has more than %d entries or %d MiB of paths; choose a subdirectory",
            TT_GIT_ENTRIES_MAX, TT_GIT_LISTING_SIZE_MAX >> 20);
    } else if (!exists) {
        tt_git_manifests_add_problem(manifests, directory, 0,
                                     "the commit has no such directory; the path must not name a "
                                     "file or lead through a symbolic link or a submodule");
    }
}

/* Consumes "HASH TYPE SIZE\n" and returns the size. Returns UINT64_MAX for "HASH missing\n", which
 * describes a file that the fetch omitted because of its size. */
static uint64_t next_size(struct tt_str *batch)
{
    struct tt_str header = TT_STR(""), field = TT_STR("");
    uint64_t size = UINT64_MAX;
    (void)tt_str_cut(batch, '\n', &header);
    while (tt_str_cut(&header, ' ', &field)) {
    }
    (void)tt_str_to_u64(field, &size);
    return size;
}

void tt_git_tree_read(const struct tt_git_tree *tree, struct tt_str batch,
                      struct tt_git_manifests *manifests)
{
    struct tt_str paths = tt_buf_view(&tree->paths), path;
    uint64_t total_size = 0;
    while (paths.len > 0 && tt_str_cut(&paths, '\0', &path)) {
        uint64_t size = next_size(&batch);
        if (size > TT_GIT_FILE_SIZE_MAX) {
            tt_git_manifests_add_problem(manifests, path, 0,
                                         "the file is larger than %d MiB; split it",
                                         TT_GIT_FILE_SIZE_MAX >> 20);
            return;
        }
        total_size += size;
        if (total_size > TT_GIT_DIRECTORY_SIZE_MAX || size >= batch.len) {
            tt_git_manifests_add_problem(manifests, tree->directory, 0,
                                         "the manifest files total more than %d MiB; split the "
                                         "directory",
                                         TT_GIT_DIRECTORY_SIZE_MAX >> 20);
            return;
        }
        tt_git_manifests_add_file(manifests, path, tt_str_head(batch, size));
        batch = tt_str_skip(batch, size + 1);
    }
    if (manifests->object_count == 0 && manifests->problem_count == 0) {
        tt_git_manifests_add_problem(manifests, tree->directory, 0,
                                     "the directory has no manifests in *.yaml, *.yml or *.json "
                                     "files");
    }
}
