/* Reads the files of a kubeconfig and looks up their fields. Private to api/client.
 *
 * Ownership: nodes and text are borrowed from the files.
 * Thread: one at a time.
 * Errors: as in kubeconfig.h. */
#ifndef API_CLIENT_KUBECONFIG_FILES_H
#define API_CLIENT_KUBECONFIG_FILES_H

#include "api/client/kubeconfig.h"
#include "lib/json/json.h"

enum { KUBECONFIG_FILES_MAX = 256 };
struct kubeconfig_file {
    struct tt_arena *arena; /* owned; holds the document */
    yyjson_mut_val *root;
    char *dir; /* base of relative paths; NULL: the working directory */
};
struct kubeconfig_files {
    struct kubeconfig_file items[KUBECONFIG_FILES_MAX]; /* in order of precedence */
    size_t count;
};
/* A cluster, user or context. All lookups accept a NULL node. */
struct kubeconfig_entry {
    yyjson_mut_val *node;
    const char *dir; /* of its file */
    bool exists;
};

int kubeconfig_files_add(struct kubeconfig_files *files, struct tt_str text, const char *dir,
                         struct tt_err *err) TT_MUST_USE;
/* Adds the file `path`. If that is NULL or empty, adds the files in $KUBECONFIG, or else
 * ~/.kube/config, and skips those that do not exist. */
int kubeconfig_files_load(struct kubeconfig_files *files, const char *path,
                          struct tt_err *err) TT_MUST_USE;
void kubeconfig_files_fini(struct kubeconfig_files *files);
struct tt_str kubeconfig_current_context(const struct kubeconfig_files *files);
/* Finds the first entry called `name` of a `kind`: "cluster", "user" or "context". */
struct kubeconfig_entry kubeconfig_find(const struct kubeconfig_files *files, const char *kind,
                                        struct tt_str name);

/* Returns a member of a mapping, or NULL. */
yyjson_mut_val *kubeconfig_get(yyjson_mut_val *map, const char *key);
/* Returns the text of a scalar, or an empty string for null and any other node. */
struct tt_str kubeconfig_scalar(yyjson_mut_val *node);
struct tt_str kubeconfig_text(yyjson_mut_val *map, const char *key);
bool kubeconfig_flag(yyjson_mut_val *map, const char *key);
/* Returns the content of the cluster's extension called `name`, or NULL. */
yyjson_mut_val *kubeconfig_extension(yyjson_mut_val *cluster, const char *name);
/* Returns `path` resolved against `dir`, which may be NULL. The caller frees it. */
char *kubeconfig_path(const char *dir, struct tt_str path);

/* Creates config->credentials from the cluster's TLS and proxy settings and the user's credentials
 * and impersonation, with the overrides in `options`. Runs no plugin. The other members of `config`
 * must be set. Rejects a CA that is empty or combined with insecure-skip-tls-verify. */
int kubeconfig_read_credentials(struct tt_kubeconfig *config,
                                const struct kubeconfig_entry *cluster,
                                const struct kubeconfig_entry *user,
                                const struct tt_kubeconfig_options *options,
                                struct tt_err *err) TT_MUST_USE;

#endif
