/* Effects as a controller sees them. An effect is an external side effect, recorded as a row.
 *
 *   reconcile → intent row, committed with the pass → executed by an effector (effects.h)
 *             → result in the same row → the requesting key is reconciled again
 *
 * The reconcile function stays pure, because it reads the result from the store. An object has at
 * most one effect per name; beginning it again replaces the finished one. A controller that uses
 * effects adds a finalizer to its objects and removes their effects together with the finalizer.
 * The garbage collector removes the effects of an object that was deleted without that cleanup.
 *
 * A row never holds secrets: a request names them, and the effector reads them when needed.
 *
 * Ownership: rows borrow from the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_ENGINE_EFFECTS_EFFECT_H
#define RECONCILER_ENGINE_EFFECTS_EFFECT_H

#include "reconciler/engine/pass.h"

#define TT_EFFECT_TABLE "effects"
/* An optional member of a request whose result can be read again, in bytes. While the store's
 * limits are exceeded, a larger result is replaced by the error TT_ENOSPACE. Above the namespace's
 * hard limit, every result is. */
#define TT_EFFECT_EXPECTED_SIZE "expectedResultSize"

/* The largest workflow payload (256 KiB) plus its envelope. */
enum { TT_EFFECT_REQUEST_SIZE_MAX = 272 << 10, TT_EFFECT_RESULT_SIZE_MAX = 272 << 10 };

struct tt_effect {
    const char *name;        /* static; unique per object, such as "write" */
    const char *class;       /* static; selects the effector */
    yyjson_mut_val *request; /* the effector's input; in the pass's arena */
    uint32_t timeout_ms;     /* per attempt */
    struct tt_str token;     /* idempotency token; empty: a random one */
};

enum tt_effect_state {
    TT_EFFECT_NONE, /* no such effect, or its row is unreadable */
    TT_EFFECT_OPEN, /* requested; may be running */
    TT_EFFECT_DONE, /* finished with `code` */
};
struct tt_effect_row {
    const struct tt_item *item; /* NULL: no row */
    enum tt_effect_state state;
    struct tt_str token;      /* idempotency token, the same for every attempt */
    struct tt_str class;      /* selects the effector */
    struct tt_str controller; /* the requesting controller */
    struct tt_str key;        /* its key to reconcile on completion */
    uint64_t term;            /* Raft term of the responsible leader */
    bool is_repeated;         /* an earlier leader may have executed it */
    bool is_teardown;         /* its object was being deleted when it was requested */
    uint32_t timeout_ms;      /* per attempt */
    uint32_t failures;        /* consecutive earlier failures of the same request */
    yyjson_val *request;
    yyjson_val *result;    /* when done: the effector's output; may be NULL */
    int code;              /* when done: 0 or an error; TT_ETIMEOUT: outcome unknown */
    struct tt_str message; /* when done: human-readable explanation */
    uint64_t ended_ms;     /* when done: the leader's wall clock at the end */
};

/* Reads the stored record of the effect (external operation) `name` of the object `about` into
 * *ret_row. Its state is TT_EFFECT_NONE if the record is missing or unreadable. */
int tt_effect_get(struct tt_pass *pass, const struct tt_view *about, const char *name,
                  struct tt_effect_row *ret_row, struct tt_err *err) TT_MUST_USE;
/* Requests an effect (an external operation) for the object `about`; it runs after the pass
 * commits. Replaces a finished effect of the same name, and returns TT_EINVALID if one is still
 * open. Returns TT_ETOOLARGE if the request exceeds TT_EFFECT_REQUEST_SIZE_MAX. */
int tt_effect_begin(struct tt_pass *pass, const struct tt_view *about,
                    const struct tt_effect *effect, struct tt_err *err) TT_MUST_USE;
/* Returns the delay before a failed effect is retried: first_ms, doubled row->failures times, up to
 * 32 times first_ms. */
uint64_t tt_effect_backoff_ms(const struct tt_effect_row *row, uint64_t first_ms);
/* Reports whether the result was too large for a namespace above its hard limit. The call may have
 * succeeded, and the stored result has only those of its members that are true. */
bool tt_effect_is_omitted(const struct tt_effect_row *row);
/* Adds the deletion of the stored record of the object's effect (external operation) `name`, if it
 * exists. After the commit an unfinished effect is cancelled, but work that it has started may
 * still complete. */
int tt_effect_remove(struct tt_pass *pass, const struct tt_view *about, const char *name,
                     struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of the stored records of all effects (external operations) of the deleted
 * object with this uid. Returns TT_EBUSY if the pass fills up first. */
int tt_effect_remove_all(struct tt_pass *pass, struct tt_str uid, struct tt_err *err) TT_MUST_USE;
/* Extracts the uid of the requesting object from the store key of an effect's record. Returns false
 * for any other key. */
bool tt_effect_key_uid(struct tt_str key, struct tt_str *ret_uid);

/* Parses the stored record of an effect (an external operation) into *ret_row, allocating in the
 * arena. Returns false if `item` is NULL or unreadable. */
bool tt_effect_read(struct tt_arena *arena, const struct tt_item *item,
                    struct tt_effect_row *ret_row);
/* Appends the record of an effect to `buf` as the JSON that tt_effect_read parses. `result` is the
 * effector's JSON output; it may be empty and is written only if the effect is done. */
void tt_effect_write(const struct tt_effect_row *row, struct tt_str result, struct tt_buf *buf);

#endif
