/* When a Stack was last found settled: all its resources as one generation of its spec wants them,
 * and nothing left to take down. A row says it, t/stack-settled/<namespace>.<stack>.
 *
 * That stays true of that revision whatever happens later, and so of every resource to which
 * nothing has happened since, nor to what it needs. A plan need not look at those: it costs what
 * has changed. Without the row, or with one about another spec or stack, it looks at all.
 * Ownership: lies in the arena. Thread: that of the arena. Errors: none; in doubt nothing is
 * settled. */
#ifndef MODEL_STACK_SETTLED_H
#define MODEL_STACK_SETTLED_H

#include "model/stack/change.h"

#define TT_SETTLED_TABLE "stack-settled"

/* ---- for the stack's controller ---- */

void tt_settled_id(const struct tt_stack_id *stack, struct tt_buf *id); /* of its row; appended */
/* All is settled in the world's version, by the spec of `stack` (item, root). True: so much has
 * happened since the row that it is to say so; its text is appended. */
bool tt_settled_renew(const struct tt_stack_world *world, const struct tt_item *item,
                      yyjson_val *root, struct tt_buf *json);

/* ---- for plans ---- */

struct tt_settled {
    uint64_t revision;          /* at which it was; 0: not known, and nothing below counts */
    bool are_parameters_edited; /* they are not as they were then */
    bool *is_edited;            /* by the index of parts: it is not listed as it was then */
    bool *is_quiet; /* likewise: it is planned, and who refers to it finds what he did then */
};
/* step: of the stack itself; graph: of it as it is going to be. */
void tt_settled_init(struct tt_settled *settled, struct tt_version *version,
                     const struct tt_step *step, const struct tt_graph *graph);
/* True: nothing is to be done about it, and *ret_step says so, without `stored`. Parts are asked
 * about in the graph's order, and tt_settled_see is told of each. */
bool tt_settled_find(const struct tt_settled *settled, const struct tt_stack_world *world,
                     const struct tt_part *part, struct tt_step *ret_step);
void tt_settled_see(struct tt_settled *settled, const struct tt_graph *graph,
                    const struct tt_step *step);

#endif
