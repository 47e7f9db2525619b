/* Converts Compose files, Swarm stack files and Amazon ECS definitions to a Stack. Every value of
 * the input is either converted or reported with its file and line. The converter does no I/O.
 *
 * Ownership: results are allocated in the arena, and may borrow from the request.
 * Thread: one per arena.
 * Errors: TT_EINVALID if a file does not parse or nothing can be converted; TT_ETOOLARGE. */
#ifndef LIB_STACK_IMPORT_IMPORT_H
#define LIB_STACK_IMPORT_IMPORT_H

#include "lib/json/json.h"

struct tt_stack_import_file {
    const char *path;
    struct tt_str text;
};
struct tt_stack_import_request {
    const struct tt_stack_import_file *files; /* a later Compose file overrides an earlier one */
    size_t file_count;
    const char *name;         /* of the Stack; NULL: the name in the files, or else default_name */
    const char *default_name; /* may be NULL */
    bool includes_secrets;    /* put the Secrets into the Stack instead of `secrets` */

    /* Compose only. Each list ends with NULL, and may be NULL. */
    const char *const *variables; /* NAME=VALUE; these override the env file */
    const char *const *images;    /* SERVICE=IMAGE */
    const char *const *profiles;
    const char *env_file; /* NULL: .env beside the first file, if it exists */
    /* Also read the files outside the directory of the first file. */
    bool allows_outside_files;
    /* Returns what realpath does, in the arena, or NULL. If this is NULL, no file is read. */
    const char *(*resolve_path)(struct tt_arena *arena, const char *path);
    /* Returns the contents of a regular file, in the arena, or a NULL ptr if it cannot be read. */
    struct tt_str (*read_file)(struct tt_arena *arena, const char *path);
};

struct tt_stack_import_finding {
    const char *path;
    unsigned line;
    bool is_error; /* not converted; otherwise converted with different behavior */
    const char *message;
};
struct tt_stack_import {
    yyjson_mut_val *stack;   /* lacks the parts that have errors */
    yyjson_mut_val *secrets; /* an array of the Secrets that the Stack needs and does not contain */
    struct tt_stack_import_finding *findings; /* sorted by file and line */
    size_t finding_count;
};

/* Merges the files (at least one) of a Compose project or Swarm stack and converts them to a Stack.
 * TT_OK does not mean that everything was converted: check ret->findings for errors. */
int tt_stack_import_compose(struct tt_arena *arena, const struct tt_stack_import_request *request,
                            struct tt_stack_import *ret, struct tt_err *err) TT_MUST_USE;
/* Converts ECS task definitions and services, as the AWS CLI reads or prints them, to a Stack.
 * Requires at least one file, and returns TT_EINVALID if none has a task definition. TT_OK does not
 * mean that everything was converted: check ret->findings for errors. */
int tt_stack_import_ecs(struct tt_arena *arena, const struct tt_stack_import_request *request,
                        struct tt_stack_import *ret, struct tt_err *err) TT_MUST_USE;

#endif
