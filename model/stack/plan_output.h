/* Builds the output of a plan (plan.h): one line per changed object, and a count per action.
 *
 * Ownership: lines and their strings are allocated in the document.
 * Thread: the document's.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_PLAN_OUTPUT_H
#define MODEL_STACK_PLAN_OUTPUT_H

#include "model/stack/plan.h"

enum tt_action {
    TT_ACTION_CREATE,
    TT_ACTION_UPDATE,
    TT_ACTION_REPLACE,
    TT_ACTION_DELETE,
    TT_ACTION_RELEASE, /* the object is removed from its Stack but kept */
    TT_ACTION_REJECT,
    TT_ACTION_UNCHANGED,
    TT_ACTION_COUNT,
};
struct tt_plan_output {
    const struct tt_plan_source *source; /* borrowed */
    yyjson_mut_doc *doc;                 /* borrowed; owns changes */
    yyjson_mut_val *changes;             /* the array of lines */
    struct tt_arena *scratch;            /* borrowed; holds one object */
    int64_t counts[TT_ACTION_COUNT];     /* changes by action */
    size_t object;                       /* index of the current input object */
    /* The names of the resources that are the nested Stacks being planned; may be NULL. */
    const struct tt_field_path *within;
    yyjson_mut_val *costs;        /* the changes in cost; NULL: none */
    int64_t monthly_change;       /* their sum */
    yyjson_mut_val *violations;   /* of PlanPolicies; NULL: none */
    size_t checked_count;         /* lines that tt_plan_policies_report has seen */
    int64_t checked_cost;         /* their part of monthly_change */
    yyjson_mut_val *checked_last; /* the last of them; NULL: none */
};
/* One line of the plan. */
struct tt_plan_line {
    enum tt_action action;
    const struct tt_stack_id *stack; /* NULL outside a Stack */
    struct tt_str resource;          /* name within the Stack */
    struct tt_str api_version, kind; /* api_version may be empty */
    const struct tt_object_ref *ref;
    const struct tt_item *item; /* the stored item, or NULL */
    yyjson_mut_val *desired;    /* the object to write, or NULL */
    const char *why;            /* may be NULL */
    bool lacks_preview;
    struct tt_str successor; /* may be empty */
    yyjson_mut_val *fields;  /* may be NULL */
    size_t more_fields;      /* number of unlisted fields */
    const char *more_hash;   /* hash of the unlisted fields; may be NULL */
    yyjson_mut_val *needs;   /* may be NULL */
};
/* Counts the line's action, calls the source's visit callback, if any, appends the line to the
 * plan's list of changes and records its change in cost (plan_cost.h). An unchanged object is
 * listed only if source->is_full is set. */
int tt_plan_output_add(struct tt_plan_output *output, const struct tt_plan_line *line,
                       struct tt_err *err) TT_MUST_USE;
/* Adds one resource's change to the plan, as tt_plan_output_add does, with a field diff for a
 * create, update or replace. TT_STACK_DELETING is reported as a create without a diff. The diff
 * hides secret values; that of a Stack omits its resources' objects unless it is suspended. */
int tt_plan_output_add_change(struct tt_plan_output *output, const struct tt_stack_world *world,
                              const struct tt_stack_change *change, struct tt_err *err) TT_MUST_USE;
/* Assembles the plan document, {"summary": counts by action, "changes": [...]}, with "cost" and
 * "violations" if there are any, in *ret_plan. Returns TT_ETOOLARGE if the arena is full. */
int tt_plan_output_finish(const struct tt_plan_output *output, yyjson_mut_val **ret_plan,
                          struct tt_err *err) TT_MUST_USE;

#endif
