/* The parts that the Compose and ECS converters share: reading the source and building objects.
 *
 * Reading a source value marks it as consumed, and conv_report_rest reports those that are not. A
 * key that the converter does not know, or a value of the wrong type, is therefore never lost.
 *
 * Ownership: everything is allocated in the arena, except `origins`, which conv_fini frees.
 * Thread: one.
 * Errors: findings. If the arena is exhausted, is_full is set and further calls are harmless. */
#ifndef LIB_STACK_IMPORT_CONVERTER_H
#define LIB_STACK_IMPORT_CONVERTER_H

#include "base/map.h"
#include "lib/json/build.h"
#include "lib/stack_import/import.h"

enum { CONV_TEXT_SIZE_MAX = 1 << 20 };

/* Where a source value came from, and what has happened to it. */
struct conv_origin {
    const char *path, *field;
    unsigned line;
    bool is_consumed;     /* with everything in it */
    bool is_used;         /* see conv_use */
    bool is_secret;       /* contains the value of a sensitive variable */
    const char *reported; /* the last finding, which is not repeated */
};

struct conv {
    struct tt_arena *arena;
    const struct tt_stack_import_request *request;
    yyjson_mut_doc *doc;
    struct tt_map *origins;        /* address of a source value -> struct conv_origin */
    const char *name;              /* of the Stack */
    yyjson_mut_val *resources;     /* of the Stack, by "KIND/NAME" */
    yyjson_mut_val *secrets;       /* Secrets outside the Stack, by name */
    yyjson_mut_val *secret_values; /* an array of the sensitive strings seen so far */
    yyjson_mut_val *variables;     /* for interpolation, by name */
    yyjson_mut_val *tainted;       /* the variables that are built from sensitive ones, by name */
    yyjson_mut_val *owners;        /* see conv_reserve */
    struct tt_stack_import_finding *findings;
    size_t finding_count;
    bool is_full;
};

/* A workload under construction. */
struct conv_workload {
    struct conv *c;
    const char *name;
    yyjson_mut_val *resource, *spec, *pod; /* the Stack's entry, the object's spec, the pod spec */
    yyjson_mut_val *container;             /* the current one */
    yyjson_mut_val *at;                    /* its definition in the source */
    unsigned serial;                       /* for the names of volumes and variables */
};

/* ---- source.c ---- */

void conv_init(struct conv *c, struct tt_arena *arena,
               const struct tt_stack_import_request *request);
void conv_fini(struct conv *c);
/* Parses a YAML or JSON file and records the origin of each value. Returns TT_EINVALID unless it
 * holds one document that is a mapping, and TT_ETOOLARGE above 20,000 values in all files. */
int conv_load(struct conv *c, const struct tt_stack_import_file *file, yyjson_mut_val **ret_root,
              struct tt_err *err) TT_MUST_USE;
/* Fails if a file that conv_load has accepted has a custom tag, which conv_load discards. */
int conv_check_tags(struct conv *c, const struct tt_stack_import_file *file,
                    struct tt_err *err) TT_MUST_USE;
/* Rejects the values below `root` that were not consumed, except null and empty containers. */
void conv_report_rest(struct conv *c, yyjson_mut_val *root);
/* Returns the origin of a source value, or NULL. */
struct conv_origin *conv_origin(struct conv *c, yyjson_mut_val *val);
void conv_set_origin(struct conv *c, yyjson_mut_val *val, struct conv_origin *origin);

/* Returns formatted text in the arena, or "" if it is full. */
const char *conv_printf(struct conv *c, const char *format, ...) TT_PRINTF(2, 3);
const char *conv_copy(struct conv *c, struct tt_str text);
/* Copies the text of a buffer into the arena. */
const char *conv_copy_buf(struct conv *c, const struct tt_buf *buf);
void conv_report(struct conv *c, struct tt_stack_import_finding finding);
/* Adds a warning at the source value `at`, without consuming it. Does nothing if `at` is NULL or
 * has no origin, or if its last finding has the same message. */
void conv_warn(struct conv *c, yyjson_mut_val *at, const char *message);
/* Adds an error finding that the source value `at` is not converted, and consumes it. Does nothing
 * if `at` is NULL or has no origin. */
void conv_reject(struct conv *c, yyjson_mut_val *at, const char *message);
void conv_consume(struct conv *c, yyjson_mut_val *at);
/* Marks a mapping or null as recognized, so that conv_report_rest rejects its unconsumed members
 * one by one instead of `at` as a whole. Does nothing for other values. */
void conv_use(struct conv *c, yyjson_mut_val *at);

/* What to do with a key that has no equivalent. A table ends with a NULL path. */
struct conv_rule {
    const char *path;
    bool is_error;
    const char *message; /* NULL: the key does not affect the application */
};
void conv_apply_rules(struct conv *c, yyjson_mut_val *object, const struct conv_rule *rules);

/* Returns the value at a dotted path, or NULL if it is absent or null. Consumes nothing. */
yyjson_mut_val *conv_get(yyjson_mut_val *object, const char *path);
/* Consumes a scalar and returns its text, which may be sensitive. Returns "" for other values. */
const char *conv_sensitive_text(struct conv *c, yyjson_mut_val *val);
/* Works like conv_sensitive_text, but rejects a value that contains a sensitive variable and
 * returns "", unless the request has includes_secrets. */
const char *conv_text(struct conv *c, yyjson_mut_val *val);
const char *conv_text_at(struct conv *c, yyjson_mut_val *object, const char *path);
/* Consumes the value at `path` only if its text is `expected`, ignoring case, and reports whether
 * it is. */
bool conv_is(struct conv *c, yyjson_mut_val *object, const char *path, const char *expected);
/* Consumes true, yes, false or no at `path`, ignoring case, and returns it as a boolean. Returns
 * false for an absent or other value, which is not consumed. */
bool conv_flag(struct conv *c, yyjson_mut_val *object, const char *path);
/* Consumes an integer from 0 to INT32_MAX and returns it. Returns `fallback` for other values. */
int64_t conv_number(struct conv *c, yyjson_mut_val *object, const char *path, int64_t fallback);

/* Iterates over the members of a mapping, or over the items of a list. A scalar counts as a list
 * of one item. A container of the other kind yields nothing. */
struct conv_cursor {
    const char *key;
    yyjson_mut_val *val, *single;
    yyjson_mut_obj_iter members;
    yyjson_mut_arr_iter items;
};
struct conv_cursor conv_members(yyjson_mut_val *mapping);
struct conv_cursor conv_items(yyjson_mut_val *list);
bool conv_next(struct conv_cursor *cursor);

/* ---- objects.c ---- */

/* Sets a value at a dotted path. A NULL `val` means that the arena is full. */
void conv_put(struct conv *c, yyjson_mut_val *object, const char *path, yyjson_mut_val *val);
/* Sets a member whose name may contain dots. */
void conv_put_member(struct conv *c, yyjson_mut_val *object, const char *name, yyjson_mut_val *val);
/* Sets a string, unless it is empty. */
void conv_put_text(struct conv *c, yyjson_mut_val *object, const char *path, const char *text);
/* Sets a number, unless it is negative. */
void conv_put_number(struct conv *c, yyjson_mut_val *object, const char *path, int64_t number);
/* Sets a boolean, unless it is false. */
void conv_put_flag(struct conv *c, yyjson_mut_val *object, const char *path, bool flag);
/* Returns the mapping at `path`, which is created if necessary. */
yyjson_mut_val *conv_mapping(struct conv *c, yyjson_mut_val *object, const char *path);
/* Appends `val` to the list at `path`, unless the list has an equal item. Returns `val`. */
yyjson_mut_val *conv_append(struct conv *c, yyjson_mut_val *object, const char *path,
                            yyjson_mut_val *val);
/* Appends the scalars of a source list to the list at `path`, except empty and repeated ones. */
void conv_append_texts(struct conv *c, yyjson_mut_val *object, const char *path,
                       yyjson_mut_val *list);
yyjson_mut_val *conv_string(struct conv *c, const char *text);
/* Returns `text` as a DNS label: in lower case, with "-" for other characters than letters and
 * digits, cut to 50 bytes, without outer "-", and prefixed with "x" unless a letter is first. */
const char *conv_label(struct conv *c, const char *text);

/* Names the Stack after the first that is set: the request's name, `own_name` (the name in the
 * source, or ""), the request's default_name, "app". Converts the name with conv_label. */
void conv_name_stack(struct conv *c, const char *own_name);
/* Reserves a name for `owner`, a text that identifies a definition in the source. Rejects `at` and
 * returns false if the name has another owner. */
bool conv_reserve(struct conv *c, yyjson_mut_val *at, const char *kind, const char *name,
                  const char *owner);
/* Returns the Stack's entry for an object, or NULL. */
yyjson_mut_val *conv_find(struct conv *c, const char *kind, const char *name);
/* Returns the Stack's entry for an object, which is added if necessary. */
yyjson_mut_val *conv_resource(struct conv *c, const char *kind, const char *name);
void conv_depend(struct conv *c, yyjson_mut_val *resource, yyjson_mut_val *on);
/* Adds a Deployment, DaemonSet or Job. Rejects `at` and returns false if the name is in use. */
bool conv_workload_init(struct conv_workload *w, yyjson_mut_val *at, const char *kind);
/* Returns the spec of the Service `name`, which selects the workload. Adds it if necessary, with
 * `type`, a Service type or "Headless"; an existing one keeps its type. Rejects `at` and returns
 * NULL if that Service selects another workload. */
yyjson_mut_val *conv_service(struct conv_workload *w, yyjson_mut_val *at, const char *name,
                             const char *type);
/* Adds a headless Service `name` for the workload, unless `name` is "". Only warns if `name` is not
 * a valid Service name, and rejects `at` if it belongs to another workload. */
void conv_alias(struct conv_workload *w, yyjson_mut_val *at, const char *name);

struct conv_port {
    int64_t published, target; /* published 0: any port */
    const char *protocol;      /* TCP, UDP or SCTP */
};
/* Returns the Kubernetes name of a protocol, where "" is TCP, or NULL if there is none. */
const char *conv_protocol(const char *name);
void conv_container_port(struct conv_workload *w, struct conv_port port, bool is_on_host);
void conv_service_port(struct conv *c, yyjson_mut_val *spec, struct conv_port port);
/* Makes a port reachable from outside the cluster through a LoadBalancer Service, or a NodePort
 * Service if port.published is 0. */
void conv_publish(struct conv_workload *w, yyjson_mut_val *at, struct conv_port port);
/* Adds `volume` to the pod, names it if it has no name, and mounts it in the current container.
 * Returns the mount. */
yyjson_mut_val *conv_mount(struct conv_workload *w, yyjson_mut_val *volume, const char *target,
                           bool is_read_only);
/* Returns a pod volume for the PersistentVolumeClaim `name`. Unless `is_external`, adds the claim
 * (1Gi, ReadWriteOnce, deletionPolicy Retain) as a dependency of the workload. Always sets the
 * strategy of a Deployment to Recreate. */
yyjson_mut_val *conv_claim(struct conv_workload *w, const char *name, bool is_external);
/* Converts USER[:GROUP] to runAsUser and runAsGroup. Rejects names other than root. */
void conv_user(struct conv_workload *w, yyjson_mut_val *val);
/* Converts a mapping of Docker labels to annotations of the pod. Rejects Traefik labels, invalid
 * names and, unless the request has includes_secrets, labels that look sensitive. */
void conv_annotate(struct conv_workload *w, yyjson_mut_val *labels);
/* Warns that the setting `at` requires a namespace with the privileged Pod Security level. */
void conv_warn_privileged(struct conv *c, yyjson_mut_val *at);
void conv_capabilities(struct conv_workload *w, yyjson_mut_val *add, yyjson_mut_val *drop);
int conv_finish(struct conv *c, struct tt_stack_import *ret, struct tt_err *err) TT_MUST_USE;

/* ---- secrets.c ---- */

/* Reports whether a name contains a part such as PASSW, SECRET or TOKEN, or a word ending in KEY,
 * ignoring case. Returns false if its last word is FILE, PATH, DIR, PLUGIN or NAME. */
bool conv_is_sensitive_name(const char *name);
/* Reports whether `text` contains a remembered secret (those under 6 bytes are not remembered), a
 * private key, or a URL or connection string that appears to have a password. */
bool conv_has_secret(struct conv *c, const char *text);
void conv_remember_secret(struct conv *c, const char *value);
/* Sets `key` in the Secret or ConfigMap `name`, which is added to the Stack as a dependency of the
 * workload. Without request->includes_secrets, a Secret goes to c->secrets instead. */
void conv_store(struct conv_workload *w, bool is_secret, const char *name, const char *key,
                struct tt_str value);
/* Adds the variable `name` to the container as a reference to a key of the Secret
 * STACK-WORKLOAD[-CONTAINER]-`suffix`, but stores no value. Returns the name of the Secret. Rejects
 * w->at and returns NULL if another container has that Secret or another `owner` has the key. */
const char *conv_env_from_secret(struct conv_workload *w, const char *name, const char *suffix,
                                 const char *owner);
/* Adds a variable to the container. A non-empty value goes into a Secret if `is_secret` is set, or
 * if conv_is_sensitive_name or conv_has_secret detects a secret. */
void conv_env(struct conv_workload *w, const char *name, const char *value, bool is_secret);
/* Sets the container's `field`, command or args, to an array of strings. Modifies `words`: escapes
 * $(...) and replaces sensitive words with references to variables from a Secret. Sets nothing if
 * `words` is empty. */
void conv_arguments(struct conv_workload *w, const char *field, yyjson_mut_val *words);
/* Returns an array with the text of each item of a source list or of a single scalar, and consumes
 * the scalars. Does not reject sensitive values; the items keep their origins. */
yyjson_mut_val *conv_words(struct conv *c, yyjson_mut_val *list);
/* Converts the test of a Docker health check to an exec probe. A command with a secret is moved to
 * a Secret and run by /bin/sh. Returns NULL for NONE or an absent or invalid test (rejected). */
yyjson_mut_val *conv_probe(struct conv_workload *w, yyjson_mut_val *test);

#endif
