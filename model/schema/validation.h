/* Semantic rules: what a schema cannot say in a table. A type names its rules; each has a defaulter
 * and a check, either may be NULL.
 *
 * Ownership: rules are static. Thread: any. Errors: checks add causes; defaulters return false when
 * the arena is full. */
#ifndef MODEL_SCHEMA_VALIDATION_H
#define MODEL_SCHEMA_VALIDATION_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

struct rule_default {
    yyjson_mut_doc *doc;  /* of root; defaults are made in it */
    yyjson_mut_val *root; /* the whole object */
    bool is_status;       /* its spec stays as it is stored */
};
struct rule_check {
    struct tt_issues *causes; /* borrowed; receives the findings */
    struct tt_arena *arena;   /* paths and shown values */
    yyjson_mut_val *root;     /* the whole object */
    yyjson_mut_val *old;      /* what is stored of it; NULL: nothing */
    bool is_status;           /* its spec is as stored: judged when it was written */
};
struct tt_rule {
    const char *name; /* static; as the `rules` of a type say it */
    /* Runs after the type's field defaults, before those of its members. */
    bool (*fill)(struct rule_default *ctx, yyjson_mut_val *val);
    /* Of one value of the type, at path, after its fields' own checks. */
    void (*check)(struct rule_check *ctx, yyjson_mut_val *val, const struct tt_field_path *path);
    /* Of a whole object against what is stored; root types only. */
    void (*check_update)(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *old);
};
const struct tt_rule *kinds_rule(struct tt_str name); /* NULL: none of that name */

/* Adds a cause at path.name (name may be empty: at path itself). */
void rule_cause(struct rule_check *ctx, enum tt_issue_kind kind, const struct tt_field_path *path,
                const char *name, const char *fmt, ...) TT_PRINTF(5, 6);
/* The value as a message shows it: strings quoted, others as JSON, cut at 128 characters. */
const char *rule_show(struct rule_check *ctx, yyjson_mut_val *val);

/* Pods that spec.selector leaves out would be let go and made again without end, and an empty one
 * would take everybody's. Whether there has to be one is not looked at. */
void rule_selects_template(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path);

/* Where a webhook is called: parent.clientConfig. */
void rule_check_client(struct rule_check *ctx, yyjson_mut_val *client,
                       const struct tt_field_path *parent);

/* What may be added to a running pod: containers of new names that only look. Those that are there
 * stay as they are. */
void kinds_validate_ephemeral(struct tt_issues *causes, yyjson_mut_val *pod, yyjson_mut_val *old);
/* Warns of fractions of a byte in a container's resources; path: of these. */
void kinds_advise_amounts(struct tt_issues *issues, yyjson_mut_val *resources,
                          const struct tt_field_path *path);

#endif
