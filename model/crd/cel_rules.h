/* Rules in CEL that the schemas of users' kinds hold (x-kubernetes-validations): what has to be
 * true of a value, or of the change to it.
 *
 *   CustomResourceDefinition written → schema_rules_check
 *   definition loaded → schema_rules_read, once → object written → schema_rules_judge
 * All rules about one object share one budget of steps. A value that an update leaves as it is was
 * judged before: only rules that look at the old value, too, are asked again.
 * Ownership: what is read borrows from the schema and lives in the arena. Thread: any, read-only.
 * Errors: causes, in Kubernetes' words. */
#ifndef MODEL_CRD_CEL_RULES_H
#define MODEL_CRD_CEL_RULES_H

#include "lib/cel/cel.h"
#include "model/schema/validation.h"

struct schema_rule {
    yyjson_mut_val *says;   /* as it is written */
    struct tt_cel *rule;    /* NULL: it needs a function that is not there, and is not checked */
    struct tt_cel *message; /* NULL: as `says` has it */
    bool is_transition;     /* it looks at the old value */
};
struct schema_ruled {
    yyjson_mut_val *schema;    /* whose values the rules are about */
    struct schema_rule *items; /* in the order they are written */
    size_t count;              /* of items */
};
struct schema_rules {
    struct schema_ruled *items; /* by the address of their schema */
    size_t count;               /* of items; 0: there are no rules */
};
/* What definition.c makes: every kind with a schema lies in one. */
struct schema_kind {
    struct tt_kind kind;       /* what everybody sees */
    struct schema_rules rules; /* of its schema */
};
static inline const struct schema_rules *schema_rules_of(const struct tt_kind *kind)
{
    TT_ASSERT(kind->schema != NULL);
    return &TT_CONTAINER_OF(kind, struct schema_kind, kind)->rules;
}

/* False: the arena is full. */
bool schema_rules_read(struct tt_arena *arena, yyjson_mut_val *schema,
                       struct schema_rules *ret_rules);
/* val: fits the schema. old: what it replaces; NULL: nothing. work: steps that are left. */
void schema_rules_judge(struct tt_issues *causes, const struct schema_rules *rules,
                        yyjson_mut_val *schema, yyjson_mut_val *val, yyjson_mut_val *old,
                        uint64_t *work);

/* The rules of one schema, without those of its parts. is_matched: which old value an item belongs
 * to can be told. */
void schema_rules_check(struct rule_check *ctx, yyjson_mut_val *schema, bool is_matched,
                        const struct tt_field_path *path);
/* The first rule anywhere in a definition that is kept and not checked; "": there is none. */
struct tt_str schema_rules_unchecked(yyjson_mut_val *versions);

#endif
