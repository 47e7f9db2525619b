/* A plan: what applying objects would do, told before anything is done.
 *
 * Of a Stack all its resources are planned, those of stacks within it too, and what it would take
 * down. It is a function of one version of the store and of the wish. Values that will only be
 * known on the way stay unknown, and so does what is made of them.
 *
 *   {"summary": {"create": 1, …}, "changes": [{"action": "create", "stack": "default/shop",
 *    "resource": "web", "apiVersion", "kind", "namespace", "name", "resourceVersion", "why",
 *    "successor": "web-2" (a replacement of this name is made before the object goes),
 *    "object": 0 (of the wish: which one it belongs to),
 *    "fields": […diff.h], "moreFields": 0 (that are not listed), "moreHash" (of those),
 *    "needs": […]}]}
 * Ownership: the result lies in the document given. Thread: that of the document. Errors:
 * TT_EBADREQUEST for objects without kind or name, TT_ETOOLARGE; what is wrong with one object is a
 * change "refuse" that says why. */
#ifndef MODEL_STACK_PLAN_H
#define MODEL_STACK_PLAN_H

#include "model/stack/change.h"
#include "model/stack/edit.h"

enum { TT_PLAN_OBJECTS_MAX = 1000 };

/* An object as it would be written, or as it stays; all is borrowed. */
struct tt_plan_write {
    const struct tt_object *object;   /* of a Stack maybe pared, like old (edit.h) */
    const struct tt_object *old;      /* a copy of what is stored; NULL: nothing */
    const struct tt_stack_edit *edit; /* of a Stack: all that it lists; else NULL */
    bool is_changing;                 /* else nothing would be written */
};
struct tt_plan_source {
    struct tt_version *version;   /* borrowed */
    const struct tt_kinds *kinds; /* borrowed */
    struct tt_str ns;             /* of objects that name none */
    yyjson_val *objects;          /* an array of whole objects; borrowed; may be NULL */
    yyjson_val *stacks;           /* names of stacks as they are stored; likewise */
    bool is_whole;                /* tells what stays as it is, too, and what each needs */
    /* As of tt_stack_world. */
    bool (*text)(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                 struct tt_str *ret_text);
    /* As of tt_stack_world: asked before anything that is stored there is looked at. */
    int (*may_read)(void *ctx, const struct tt_object_ref *ref, struct tt_err *err);
    /* May whoever asks see and do this? NULL: he may. */
    int (*admit)(void *ctx, const struct tt_plan_write *write, struct tt_err *err);
    /* Each object that was looked at, whether or not it is there. NULL: nobody asks. */
    void (*see)(void *ctx, const struct tt_object_ref *ref, bool is_changing);
    /* An object is going to be written: others may know what becomes of it, and add to its line.
     * NULL: nobody asks. */
    int (*foresee)(void *ctx, const struct tt_step *step, yyjson_mut_val *line, struct tt_err *err);
    void *ctx; /* passed to all of these */
};
int tt_plan_make(const struct tt_plan_source *source, yyjson_mut_doc *doc,
                 yyjson_mut_val **ret_plan, struct tt_err *err) TT_MUST_USE;

#endif
