/* Determines why one object is not ready and which other object blocks it. This is one link of the
 * chain that why.h follows. Other objects come from a `struct cause_lookup`.
 *
 * Ownership: a cause owns its text; names are borrowed from the objects.
 * Thread: one at a time.
 * Errors: none. */
#ifndef MODEL_VIEW_WHY_CAUSE_H
#define MODEL_VIEW_WHY_CAUSE_H

#include "model/view/reader.h"

struct tt_cause {
    struct tt_buf text;       /* the problem; empty if there is none */
    struct tt_object_id next; /* the blocking object */
    size_t more;              /* number of other objects in the state of `next` */
    const char *state;        /* static; describes an object without a problem; NULL: it is ready */
};
/* Reads other objects. The results must outlive the cause. */
struct cause_lookup {
    /* Sets *ret_object to the object, or to NULL if it does not exist. Returns false if that is
     * unknown, for example without permission to read it. */
    bool (*get)(void *ctx, const struct tt_object_id *id, yyjson_val **ret_object);
    /* Sets *ret_items to the items of `list`. Returns false if they are unknown. */
    bool (*list)(void *ctx, const struct tt_view_list *list, yyjson_val **ret_items);
    void *ctx;
};
void tt_cause_init(struct tt_cause *cause);
void tt_cause_fini(struct tt_cause *cause);
/* Determines why `object` is not ready, and stores the problem and any blocking object in `cause`,
 * which must be newly initialized. Its text stays empty if there is no problem, as for a ready
 * object or a succeeded Pod. Deletion, a pause, the suspension of a Job, CronJob or Stack, and a
 * kind that no controller implements all count as problems. */
void tt_cause_find(yyjson_val *object, const struct cause_lookup *lookup, struct tt_cause *cause);
/* Appends the reason why `object` is not ready according to tt_object_is_ready, without truncating
 * it to TT_MISSING_SIZE. Appends nothing if the object is ready. */
void tt_cause_readiness(yyjson_val *object, struct tt_buf *text);
/* Stores in `cause` why the object `id` is not ready, according to the status of the Stack that
 * manages it: the object that it waits for, and a message unless its step is Ready or Progressing.
 * The object need not exist. Returns false if the Stack does not list it. */
bool tt_cause_from_stack(yyjson_val *stack, const struct tt_object_id *id, struct tt_cause *cause);

#endif
