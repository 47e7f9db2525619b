/* What is to be done about one resource of a Stack: the wish, with its references filled in,
 * against what is stored. The same answer serves the reconciler, which does it, and plans, which
 * tell it.
 *
 * An object is merged as tuttictl apply does (model/patch/three_way.h): fields of the wish win, fields
 * that it had last time and has no more go, all others stay. What cannot become so by an update but
 * would be fine as a new object is replaced.
 * Ownership: everything lies in the world's arena or borrows from its version. Thread: that of the
 * arena. Errors: TT_ETOOLARGE, TT_ECORRUPT; what is wrong with the object is a step. */
#ifndef MODEL_STACK_CHANGE_H
#define MODEL_STACK_CHANGE_H

#include "model/stack/interpolate.h"
#include "model/stack/inventory.h"
#include "model/stack/planned_state.h"

enum tt_step_kind {
    TT_STEP_NONE,    /* it is as wanted */
    TT_STEP_CREATE,  /* there is none */
    TT_STEP_UPDATE,  /* some fields differ */
    TT_STEP_REPLACE, /* some of them cannot be changed: it goes and is made anew */
    TT_STEP_GOING,   /* it is being deleted: once it is gone a new one is made */
    TT_STEP_REFUSED, /* `why` says what has to be done about it */
};
struct tt_step {
    const struct tt_part *part; /* borrowed */
    enum tt_step_kind kind;     /* what is to be done */
    bool is_adoption;           /* the object was nobody's */
    bool is_drift;              /* nobody asked for the change here: somebody made another */
    bool is_pared;              /* old and wanted lack resources that are the same (edit.h) */
    struct tt_str kept;    /* pared: the only one that is the same and is not left out; may be "" */
    size_t unknown_count;  /* fields whose values are not there yet: it must wait */
    struct tt_str unknown; /* the first of them */
    const char *why;       /* REFUSED, REPLACE: for people; in the arena */
    struct tt_str successor;    /* REPLACE: a new object of this name comes first; "": none does */
    const struct tt_item *item; /* what is stored; NULL: nothing */
    yyjson_val *stored;         /* parsed; NULL with item */
    struct tt_object old;       /* UPDATE and REPLACE: a copy of it */
    struct tt_object wanted;    /* CREATE, REPLACE: the wish; UPDATE: the merged object */
};
struct tt_stack_world {
    struct tt_version *version;    /* borrowed */
    struct tt_arena *arena;        /* borrowed */
    struct tt_arena *stored_arena; /* for a step's stored, if it is to live longer; may be NULL */
    const struct tt_graph *graph;  /* borrowed */
    struct tt_stack_id stack;      /* borrowed; its name "": plain objects, of no stack */
    bool is_back; /* an earlier spec is in force again, here or in an outer stack */
    /* The JSON of an item, sealed or not, in the arena; false: it does not open. */
    bool (*text)(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                 struct tt_str *ret_text);
    /* Of plans: may whoever asks know what lies there, or that nothing does? NULL: he may. */
    int (*may_read)(void *ctx, const struct tt_object_ref *ref, struct tt_err *err);
    void *ctx; /* passed to these */
    /* Of plans: what parts will be, by their index; NULL: as they are. References lead there. */
    yyjson_val **planned;
    struct tt_future *future; /* the same of objects beside the stack; borrowed; may be NULL */
};
int tt_step_find(const struct tt_stack_world *world, const struct tt_part *part,
                 struct tt_step *ret_step, struct tt_err *err) TT_MUST_USE;
/* The same for who only tells it: of a Stack that is there it costs what is edited. A step that
 * is_pared has old, and must not be written. */
int tt_step_find_pared(const struct tt_stack_world *world, const struct tt_part *part,
                       struct tt_step *ret_step, struct tt_err *err) TT_MUST_USE;
/* It is pared, and has to be found again with all resources: something is wrong, which is told with
 * its place in the whole list, or the whole may be too large. */
bool tt_step_needs_whole(const struct tt_step *step);
/* For who tells an UPDATE with unknown values: it becomes a REPLACE where a field that cannot be
 * changed differs, or is among them. */
int tt_step_foresee(const struct tt_stack_world *world, struct tt_step *step,
                    struct tt_err *err) TT_MUST_USE;
bool tt_step_is_changing(const struct tt_step *step); /* an object is written: wanted */
/* Of a CREATE: sets is_drift if somebody else has deleted the object, and not the stack itself.
 * is_good: the stack was ready with this spec; while a new one comes up, or an earlier one again,
 * all is made that is missing. */
int tt_step_find_deletion(const struct tt_stack_world *world, bool is_good, struct tt_step *step,
                          struct tt_err *err) TT_MUST_USE;
/* TT_EFORBIDDEN: may_read says no. */
int tt_world_may_read(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                      struct tt_err *err) TT_MUST_USE;
/* What is stored at a place; NULL: nothing. */
const struct tt_item *tt_world_item(const struct tt_stack_world *world,
                                    const struct tt_object_ref *ref);
/* The stored object at a place: *ret_item and *ret_root are NULL when there is none. */
int tt_world_get(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                 const struct tt_item **ret_item, yyjson_val **ret_root,
                 struct tt_err *err) TT_MUST_USE;
/* spec.outputs with what is known; *ret_outputs is NULL when there are none. *ret_why: why one of
 * them is left out, since it cannot be made; in the arena; NULL: all can. */
int tt_stack_outputs(const struct tt_stack_world *world, yyjson_val *outputs, yyjson_mut_doc *doc,
                     yyjson_mut_val **ret_outputs, const char **ret_why,
                     struct tt_err *err) TT_MUST_USE;

#endif
