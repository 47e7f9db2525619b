/* CEL validation rules in CRD schemas (x-kubernetes-validations), including transition rules.
 *   CustomResourceDefinition written -> schema_rules_check
 *   CRD loaded -> schema_rules_compile (once); object written -> schema_rules_evaluate
 * All rules for one object share one cost budget. If an update leaves a value unchanged, only its
 * transition rules (those that use oldSelf) are evaluated again.
 *
 * Ownership: compiled rules live in the arena and borrow from the schema.
 * Thread: any; compiled rules are read-only.
 * Errors: reported as causes, in Kubernetes' wording. */
#ifndef MODEL_CRD_CEL_RULES_H
#define MODEL_CRD_CEL_RULES_H

#include "lib/cel/cel.h"
#include "model/schema/validation.h"

struct schema_rule {
    yyjson_mut_val *source; /* the rule as written in the schema */
    struct tt_cel *rule;    /* NULL: does not compile; not enforced */
    struct tt_cel *message; /* messageExpression; NULL: use `source` */
    bool is_transition;     /* uses oldSelf */
};
struct schema_rule_set {
    yyjson_mut_val *schema;    /* the schema node that has the rules */
    struct schema_rule *items; /* in source order */
    size_t count;
};
struct schema_rules {
    struct schema_rule_set *items; /* sorted by schema address */
    size_t count;                  /* 0: the kind has no rules */
};
/* A custom resource kind and its compiled rules. crd.c embeds every kind that has a schema in this
 * struct. */
struct schema_kind {
    struct tt_kind kind;
    struct schema_rules rules;
    const struct tt_kind *storage; /* the storage version, which may not be served */
    uint64_t spec_hash;            /* of the CRD's spec */
};
/* Returns the compiled CEL rules of a custom resource kind. kind->schema must not be NULL. */
static inline const struct schema_rules *schema_rules_of(const struct tt_kind *kind)
{
    TT_ASSERT(kind->schema != NULL);
    return &TT_CONTAINER_OF(kind, struct schema_kind, kind)->rules;
}

/* Compiles all CEL rules (x-kubernetes-validations) in a CRD schema into `ret_rules`, in the arena.
 * A rule that does not compile is not an error; it is not enforced. Returns false if the arena is
 * full. */
bool schema_rules_compile(struct tt_arena *arena, yyjson_mut_val *schema,
                          struct schema_rules *ret_rules);
/* Evaluates a CRD's CEL rules against val, which must already match the schema, and adds a cause
 * for each failure. old is the previous value, or NULL on create. Skips null values. For an
 * unchanged value, evaluates only rules that use oldSelf; without an old value, skips those unless
 * they set optionalOldSelf. Deducts the steps used from the cost budget *work, and adds a cause if
 * it runs out. */
void schema_rules_evaluate(struct tt_issues *causes, const struct schema_rules *rules,
                           yyjson_mut_val *schema, yyjson_mut_val *val, yyjson_mut_val *old,
                           uint64_t *work);

/* Validates the CEL rules of one CRD schema node, not those of its children, and adds errors to
 * ctx->causes. is_correlatable is whether a value at this node can be matched with its old value,
 * which oldSelf requires. */
void schema_rules_check(struct rule_check *ctx, yyjson_mut_val *schema, bool is_correlatable,
                        const struct tt_field_path *path);
/* Checks the types of all CEL rules in a valid CRD schema, and that their estimated costs are
 * within Kubernetes' limits. Adds errors to ctx->causes. */
void schema_rules_estimate(struct rule_check *ctx, yyjson_mut_val *schema,
                           const struct tt_field_path *path);

#endif
