/* The lines of a plan (plan.h), as they are written down: one for each object that something would
 * be done about, and a count of all.
 *
 * Ownership: lines lie in the document, with copies of what they say. Thread: that of the document.
 * Errors: TT_ETOOLARGE, and what the source's foresee says. */
#ifndef MODEL_STACK_PLAN_OUTPUT_H
#define MODEL_STACK_PLAN_OUTPUT_H

#include "model/stack/plan.h"

enum tt_action {
    TT_ACTION_CREATE,
    TT_ACTION_UPDATE,
    TT_ACTION_REPLACE,
    TT_ACTION_DELETE,
    TT_ACTION_RELEASE, /* the object leaves its stack and stays */
    TT_ACTION_REFUSE,
    TT_ACTION_UNCHANGED,
    TT_ACTION_COUNT,
};
struct tt_lines {
    const struct tt_plan_source *source; /* borrowed */
    yyjson_mut_doc *doc;                 /* borrowed; of changes */
    yyjson_mut_val *changes;             /* the list */
    struct tt_arena *scratch;            /* borrowed; of one object */
    int64_t counts[TT_ACTION_COUNT];     /* changes by action */
    size_t object;                       /* of the wish, that is being planned */
};
/* One line of the plan. */
struct tt_line {
    enum tt_action action;           /* what would be done */
    const struct tt_stack_id *stack; /* NULL: a plain object */
    struct tt_str resource;          /* its name within the stack */
    struct tt_str api_version, kind; /* of the object; api_version may be empty */
    const struct tt_object_ref *ref; /* where it lies */
    const struct tt_item *item;      /* what is stored; NULL: nothing */
    const char *why;                 /* may be NULL */
    struct tt_str successor;         /* may be empty */
    yyjson_mut_val *fields;          /* may be NULL */
    size_t more_fields;              /* that are not listed */
    const char *more_hash;           /* of those; may be NULL */
    yyjson_mut_val *needs;           /* may be NULL */
};
int tt_lines_add(struct tt_lines *lines, const struct tt_line *line,
                 struct tt_err *err) TT_MUST_USE;
/* With the fields that differ. */
int tt_lines_add_step(struct tt_lines *lines, const struct tt_stack_world *world,
                      const struct tt_step *step, struct tt_err *err) TT_MUST_USE;
/* The whole plan. */
int tt_lines_finish(const struct tt_lines *lines, yyjson_mut_val **ret_plan,
                    struct tt_err *err) TT_MUST_USE;

#endif
