/* Defaulting and validation that a schema cannot express. A type lists its rules by name. Each
 * callback of a rule may be NULL.
 *
 * Ownership: rules are static.
 * Thread: any.
 * Errors: checks add causes; defaulters return false if the arena is full. */
#ifndef MODEL_SCHEMA_VALIDATION_H
#define MODEL_SCHEMA_VALIDATION_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct rule_default {
    yyjson_mut_doc *doc;  /* owns root and the defaults */
    yyjson_mut_val *root; /* the whole object */
    bool is_status;       /* status update: the spec is unchanged */
};
struct rule_check {
    struct tt_issues *causes; /* borrowed; receives the errors */
    struct tt_arena *arena;   /* for paths and formatted values */
    yyjson_mut_val *root;     /* the whole object */
    yyjson_mut_val *old;      /* the stored object, or NULL */
    bool is_status;           /* status update: the spec was already validated */
};
struct tt_rule {
    const char *name; /* static; as listed in a type's `rules` */
    /* Sets defaults. Runs after the type's field defaults and before those of its members. */
    bool (*fill)(struct rule_default *ctx, yyjson_mut_val *val);
    /* Validates the value at `path`, after the checks of its fields. */
    void (*check)(struct rule_check *ctx, yyjson_mut_val *val, const struct tt_field_path *path);
    /* Validates an update against the stored object. For root types only. */
    void (*check_update)(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old);
};
/* Returns the defaulting and validation rule that schemas refer to by `name`, or NULL if it is
 * unknown. */
const struct tt_rule *kinds_rule(struct tt_str name);

/* Adds a validation error with a printf-style message to ctx->causes, for the field `name` below
 * `path`, or for `path` itself if `name` is empty. */
void rule_cause(struct rule_check *ctx, enum tt_issue_kind kind, const struct tt_field_path *path,
                const char *name, const char *fmt, ...) TT_PRINTF(5, 6);
/* Returns `val` as JSON text for an error message, truncated to 128 bytes. The string is in
 * ctx->arena, or "" if that is full. */
const char *rule_format_value(struct rule_check *ctx, yyjson_mut_val *val);

/* Adds an error to ctx->causes if the `selector` of the workload spec `spec` is invalid, is empty,
 * or does not match template.metadata.labels. Accepts a missing selector. `path` is the field path
 * of `spec`. */
void rule_selects_template(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path);

/* Validates a webhook's clientConfig (exactly one of url and service, correctly formed) and adds
 * errors to ctx->causes. `parent` is the path of the object that contains clientConfig. */
void rule_check_client(struct rule_check *ctx, yyjson_mut_val *client,
                       const struct tt_field_path *parent);

struct name_set;
/* Rejects each volume mount of `container` whose name is not in `volumes`. */
void rule_check_mounts(struct rule_check *ctx, const struct name_set *volumes,
                       yyjson_mut_val *container, const struct tt_field_path *path);

/* Validates the ephemeral containers of `pod` against the stored pod `old`, and adds a cause for
 * each error. New ones need unique names, may only use the fields allowed for debugging and must
 * not exceed the pod's container limit; existing ones may not be changed or removed. */
void kinds_validate_ephemeral(struct tt_issues *causes, yyjson_mut_val *pod, yyjson_mut_val *old);
/* Adds a TT_ISSUE_INVALID issue for each memory or ephemeral-storage limit or request in a
 * container's `resources` that is not a whole number of bytes, such as "100m". Pass a list of
 * warnings as `issues`: in a list of causes, the issue is an error. Ignores amounts that are not
 * valid quantity strings. `path` is the field path of `resources`. */
void kinds_warn_amounts(struct tt_issues *issues, yyjson_mut_val *resources,
                        const struct tt_field_path *path);

#endif
