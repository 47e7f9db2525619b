/* Collects the manifests of one directory of a commit, with the file and line of each object and
 * each problem.
 *
 * Files named *.yaml, *.yml and *.json are read at any depth, except for hidden files and
 * directories. A file may have several documents, and a List is replaced by its items.
 *
 * Ownership: the collection owns everything that it points to; arguments are borrowed.
 * Thread: one at a time. Parsing takes too long for an event loop.
 * Errors: recorded as problems. A collection with a problem is incomplete and must not be applied,
 * because pruning would delete the objects that are missing from it. */
#ifndef LIB_GIT_MANIFESTS_H
#define LIB_GIT_MANIFESTS_H

#include "base/mem.h"
#include "base/str.h"

enum {
    TT_GIT_FILE_SIZE_MAX = 8 << 20,       /* one manifest file */
    TT_GIT_DIRECTORY_SIZE_MAX = 16 << 20, /* all manifest files, and all objects as JSON */
    TT_GIT_ENTRIES_MAX = 20000,           /* files and directories of any type */
    TT_GIT_DEPTH_MAX = 32,                /* components of a path */
    TT_GIT_OBJECTS_MAX = 20000,
    TT_GIT_PROBLEMS_MAX = 20, /* further problems are dropped */
};

struct tt_git_object {
    const char *file; /* relative to the repository's root; printable UTF-8 */
    unsigned line;    /* 1-based */
    /* A compact JSON object whose apiVersion, kind and metadata.name are non-empty strings. */
    struct tt_str json;
};

struct tt_git_problem {
    const char *file; /* as above; the directory ("." for the root) if no single file is at fault */
    unsigned line;    /* 0: the whole file */
    const char *message;
};

struct tt_git_manifests {
    struct tt_git_object *objects; /* in Git's order of paths, then by line */
    size_t object_count;
    struct tt_git_problem problems[TT_GIT_PROBLEMS_MAX];
    size_t problem_count;
    uint64_t deadline_ms; /* monotonic; no document is parsed after it; 0: none */
    bool is_timed_out;
    size_t json_size; /* of all objects */
    /* Private. */
    struct tt_arena *arena, *json_arena;
    size_t cost, value_count;
    bool is_full; /* a limit was exceeded */
};

struct tt_git_manifests *tt_git_manifests_new(void);
void tt_git_manifests_free(struct tt_git_manifests *manifests);
TT_DEFINE_AUTO(tt_git_manifests)
/* Adds the objects in `text`, the content of the file `name`, or the problems that prevent it. Does
 * nothing once a limit of the collection, TT_GIT_PROBLEMS_MAX or the deadline has been reached. */
void tt_git_manifests_add_file(struct tt_git_manifests *manifests, struct tt_str name,
                               struct tt_str text);
/* Records a problem, unless there are already TT_GIT_PROBLEMS_MAX. Unprintable characters in `file`
 * and the message are replaced. */
void tt_git_manifests_add_problem(struct tt_git_manifests *manifests, struct tt_str file,
                                  unsigned line, const char *fmt, ...) TT_PRINTF(4, 5);
/* Frees the JSON of all objects, and keeps their files and lines. */
void tt_git_manifests_drop_json(struct tt_git_manifests *manifests);

#endif
