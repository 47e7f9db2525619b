/* Effects as a plan sees them: things to be done outside of the store, once.
 *
 *   plan → intent, a row that commits with the plan → done by an effector of its class (effects.h)
 *        → result in the same row → the key that wanted it is planned again
 *
 * A plan stays pure: what the world said is in the store when it runs. An object has at most one
 * effect of a name; begun again, it takes the place of the one that is done. Whoever asks for
 * effects gives its objects a finalizer and forgets their effects when it lets go of them; those of
 * an object that went without being let go are forgotten by the garbage collector.
 * A row holds no secrets: requests name them, and effectors read them when they need them.
 * Ownership: rows borrow from the pass. Thread: the plan's. Errors: those of passes (pass.h). */
#ifndef RECONCILER_ENGINE_EFFECTS_EFFECT_H
#define RECONCILER_ENGINE_EFFECTS_EFFECT_H

#include "reconciler/engine/pass.h"

#define TT_EFFECT_TABLE "effects"

/* The largest payload of a workflow (256 KiB), and what stands around it. */
enum { TT_EFFECT_REQUEST_SIZE_MAX = 272 << 10, TT_EFFECT_RESULT_SIZE_MAX = 272 << 10 };

struct tt_effect {
    const char *name;        /* static; what it is to its object: "write" */
    const char *class;       /* static; of the effector that does it */
    yyjson_mut_val *request; /* what the effector is told; in the pass's arena */
    uint32_t timeout_ms;     /* of one try */
};

enum tt_effect_state {
    TT_EFFECT_NONE, /* none of that name, or its row cannot be read */
    TT_EFFECT_OPEN, /* wanted; somebody may be doing it */
    TT_EFFECT_DONE, /* `code` says how it went */
};
struct tt_effect_row {
    const struct tt_item *item; /* NULL: there is none */
    enum tt_effect_state state; /* how far it is */
    struct tt_str
        token; /* one per intent, the same for every try: what a target may be asked for */
    struct tt_str class;      /* of the effector */
    struct tt_str controller; /* whose plan wanted it */
    struct tt_str key;        /* of that controller */
    uint64_t term;            /* of the leader that answers for it */
    bool is_repeated;         /* an earlier leader may have done it */
    uint32_t timeout_ms;      /* of one try */
    uint32_t failures;        /* of the same request before this one, without a success between */
    yyjson_val *request;      /* as it was given */
    yyjson_val *result;       /* done: what the effector said; may be NULL */
    int code;              /* done: 0 or TT_E…; TT_ETIMEOUT: whether it happened is not known */
    struct tt_str message; /* done: why, for people */
    uint64_t ended_ms;     /* done: wall clock of the leader then */
};

/* What there is of this name for the object; TT_EFFECT_NONE when there is nothing. */
int tt_effect_get(struct tt_pass *pass, const struct tt_view *about, const char *name,
                  struct tt_effect_row *ret_row, struct tt_err *err) TT_MUST_USE;
/* Wants it done once this plan is committed. An open one of that name must have ended before. */
int tt_effect_begin(struct tt_pass *pass, const struct tt_view *about,
                    const struct tt_effect *effect, struct tt_err *err) TT_MUST_USE;
/* How long to wait after a failure: first_ms, then twice as long each time, up to 32 times. */
uint64_t tt_effect_pause_ms(const struct tt_effect_row *row, uint64_t first_ms);
/* Nobody waits for it any more. An open one is told to end; what it has begun may still be done.
 * Fine when there is none. */
int tt_effect_forget(struct tt_pass *pass, const struct tt_view *about, const char *name,
                     struct tt_err *err) TT_MUST_USE;
/* The same for all that an object had which is gone. */
int tt_effect_forget_all(struct tt_pass *pass, struct tt_str uid, struct tt_err *err) TT_MUST_USE;
/* Whose effect lies under this key, by uid; false: none does. */
bool tt_effect_about(struct tt_str key, struct tt_str *ret_uid);

/* The row behind an item of the table, in the arena; false when it cannot be read. For the engine
 * and its dispatcher. */
bool tt_effect_read(struct tt_arena *arena, const struct tt_item *item,
                    struct tt_effect_row *ret_row);
/* Its stored form. */
void tt_effect_write(const struct tt_effect_row *row, struct tt_str result, struct tt_buf *buf);

#endif
