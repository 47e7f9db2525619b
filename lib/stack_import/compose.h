/* The parts of the Compose converter. Source of the format: the Compose Specification.
 *
 * Ownership: everything is allocated in the arena.
 * Thread: one.
 * Errors: findings. */
#ifndef LIB_STACK_IMPORT_COMPOSE_H
#define LIB_STACK_IMPORT_COMPOSE_H

#include "lib/stack_import/converter.h"

struct compose_service {
    struct conv_workload w;
    yyjson_mut_val *project, *source; /* the merged files, and the service in them */
    const char *key, *kind;           /* its name in the source; the kind of its workload */
};

/* ---- compose_text.c ---- */

/* Reads the file `path`, relative to the project directory (that of the first Compose file), into
 * *ret_text, whose ptr is NULL if it is not read. Returns true even if the file is missing. Returns
 * false only if it is outside that directory without request->allows_outside_files, and then
 * reports an error at `at`, or at the file itself if `at` is NULL. */
bool compose_read(struct conv *c, yyjson_mut_val *at, const char *path, struct tt_str *ret_text);
/* Reads the variables for interpolation from request->env_file, or else from the project's .env,
 * which is optional. Returns TT_EINVALID if env_file cannot be read. Invalid lines are findings. */
int compose_load_variables(struct conv *c, struct tt_err *err) TT_MUST_USE;
/* Reports whether a variable has a sensitive name, or is built from one that has. */
bool compose_is_sensitive_variable(struct conv *c, const char *name);
/* Returns the value for `name` in a list of NAME=VALUE, or NULL. */
const char *compose_lookup(const char *const *list, const char *name);
/* Returns the value of a variable from request->variables, or else from the loaded env file, or
 * NULL. Does not read the process environment. */
const char *compose_variable(struct conv *c, const char *name);
/* Expands $NAME, ${NAME} and modifiers such as ${NAME:-DEFAULT} in the string values of `val`, in
 * place and at any depth. Marks those that use a sensitive variable as secret. An unset variable
 * without a default becomes "" with a warning, or with an error for the modifier "?". */
void compose_interpolate(struct conv *c, yyjson_mut_val *val);
/* Adds the variables of an env file of the project to the mapping `into`. Returns false if the
 * file cannot be read and compose_read has not reported that. */
bool compose_read_env_file(struct conv *c, yyjson_mut_val *at, const char *path,
                           yyjson_mut_val *into);
/* Returns the words of a command, which is a list or a string in the syntax of the shell. Rejects
 * `val` and returns NULL if a quote is not closed. */
yyjson_mut_val *compose_command(struct conv *c, yyjson_mut_val *val);
/* Consumes a duration and returns it in seconds, rounded up. Returns `fallback` if it is absent or
 * invalid, and rejects an invalid one. */
int64_t compose_seconds(struct conv *c, yyjson_mut_val *object, const char *path, int64_t fallback);
/* Consumes a size such as 1.5g, or a number of CPUs, and returns it as a Kubernetes quantity.
 * Returns "" if it is absent, zero or invalid, and rejects an invalid one. */
const char *compose_quantity(struct conv *c, yyjson_mut_val *val, bool is_cpu);

/* ---- compose_mounts.c, compose_network.c, compose_service.c ---- */

/* Converts volumes, tmpfs, secrets and configs. */
void compose_mounts(struct compose_service *s);
/* Converts ports and the settings of DNS and the network. */
void compose_network(struct compose_service *s);
/* Adds the container of a service to its initialized workload and converts its settings, including
 * mounts and the network. Leaves out depends_on and links, which refer to other services. */
void compose_service(struct compose_service *s);

#endif
