/* Previews the external effects of writing objects, by querying the components that act on the
 * outside world before anything is written. Plans display the results.
 *
 *   tt_preview_new → add (per object) → submit → done (once) → tt_preview_free
 *
 * After `done`, the requester may clear `first` and `last`, add more items and submit it again.
 * A preview changes and records nothing, and any server can compute one, not only the leader.
 *
 * Ownership: a preview and all its data live in its own arena. The previewer owns it from `submit`
 * until `done`.
 * Thread: the requester's. `done` runs on the thread that drains `reply`, and never runs if that
 * mailbox has closed.
 * Errors: reported per item. */
#ifndef API_ADMISSION_PREVIEW_H
#define API_ADMISSION_PREVIEW_H

#include "base/queue.h"
#include "lib/json/json.h"
#include "model/object/keys.h"
#include "model/schema/schema.h"
#include "store/version.h"

/* The preview of one object. */
struct tt_preview_item {
    struct tt_preview_item *next;
    bool has_response;     /* false if no response arrived in time */
    int code;              /* 0; TT_EINVALID: will be rejected; other: unknown */
    struct tt_str text;    /* if code is 0: a plan (model/stack/provider/plan.h) */
    void *target;          /* component to query; set by the previewer */
    struct tt_str key;     /* the object's row; set by the previewer */
    struct tt_str request; /* the query; set by the previewer */
};
struct tt_preview {
    struct tt_arena *arena;        /* owned; holds the entire preview */
    struct tt_preview_item *first; /* NULL if there is nothing to query */
    struct tt_preview_item *last;
    struct tt_str user;                       /* requester; limits are per user */
    uint64_t timeout_ms;                      /* then it completes with partial results */
    struct tt_mailbox *reply;                 /* retained; done runs on its thread */
    void (*done)(struct tt_preview *preview); /* returns ownership to the requester */
    void *ctx;                                /* owned by the requester */
    struct tt_msg msg;                        /* carries the preview in both directions */
    void *handler;                            /* component that it was submitted to */
    bool is_rejected;                         /* not run: the user has too many queued previews */
};
enum { TT_PREVIEW_TIMEOUT_MS = 20000 };
/* Creates an empty preview with the timeout TT_PREVIEW_TIMEOUT_MS, in an arena limited to
 * `size_max` bytes. Returns NULL if it does not fit. */
struct tt_preview *tt_preview_new(size_t size_max);
void tt_preview_free(struct tt_preview *preview); /* accepts NULL */

/* An object that is about to be written. All members are borrowed. */
struct tt_preview_subject {
    struct tt_version *version; /* current state of the store */
    const struct tt_kind *kind;
    const struct tt_object_ref *ref;
    yyjson_val *stored;      /* NULL for a create */
    yyjson_mut_val *desired; /* may hold unknowns (model/stack/interpolate.h) */
};
struct tt_previewer {
    /* Adds an item for the object if some component can preview it. */
    int (*add)(struct tt_previewer *previewer, struct tt_preview *preview,
               const struct tt_preview_subject *subject, struct tt_err *err) TT_MUST_USE;
    /* Starts the preview. On failure (TT_EBUSY, TT_ECLOSED), `done` is not called. */
    int (*submit)(struct tt_previewer *previewer, struct tt_preview *preview) TT_MUST_USE;
};

#endif
