/* Reads one directory of a commit from the output of two Git commands, without a checkout:
 *
 *   git ls-tree -r -t -z COMMIT -- DIRECTORY    lists the entries; see tt_git_tree_select
 *   git cat-file --batch                        prints the selected files; see tt_git_tree_read
 *
 * The caller stops each command when its output exceeds the size given below, and passes the
 * incomplete output, which is reported as a problem.
 *
 * Ownership: the tree owns its buffers; arguments are borrowed.
 * Thread: one at a time.
 * Errors: recorded as problems in the manifests.
 * Sources: git-ls-tree(1), "Output Format", and git-cat-file(1), "Batch Output". */
#ifndef LIB_GIT_TREE_H
#define LIB_GIT_TREE_H

#include "base/buf.h"
#include "lib/git/manifests.h"

enum {
    TT_GIT_LISTING_SIZE_MAX = 4 << 20,
    TT_GIT_BATCH_SIZE_MAX = TT_GIT_DIRECTORY_SIZE_MAX + 64 * TT_GIT_ENTRIES_MAX, /* with headers */
};

/* The manifest files of a directory. A zeroed struct may be passed to tt_git_tree_fini. */
struct tt_git_tree {
    struct tt_str directory; /* borrowed; as returned by tt_git_parse_path */
    struct tt_buf hashes;    /* one per line: the input for cat-file */
    struct tt_buf paths;     /* in the same order, each followed by a NUL */
};

void tt_git_tree_init(struct tt_git_tree *tree, struct tt_str directory);
void tt_git_tree_fini(struct tt_git_tree *tree);
/* Adds the *.yaml, *.yml and *.json files in `listing`, the output of ls-tree, to tree->hashes and
 * tree->paths, skipping hidden files and directories. Records a problem for each symbolic link,
 * submodule, Kustomize directory, Helm chart and too deep path, and if the directory is missing or
 * too large. */
void tt_git_tree_select(struct tt_git_tree *tree, struct tt_str listing,
                        struct tt_git_manifests *manifests);
/* Adds the selected files, whose contents are in `batch`, to `manifests`. Records a problem if they
 * contain no object. Records a problem and stops if a file or their total size is too large. */
void tt_git_tree_read(const struct tt_git_tree *tree, struct tt_str batch,
                      struct tt_git_manifests *manifests);

#endif
