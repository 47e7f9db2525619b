/* Who does effects: one effector per class (HTTP requests, child processes, DNS updates …).
 *
 * The dispatcher (effects.h) calls it for an intent that is committed, that this server answers for
 * as leader, and for which its class has room. How to write one: reconciler/provider/README.md.
 *
 * Ownership: a call is the dispatcher's; it is the effector's to use from start until it says done.
 * Thread: the dispatcher's loop, where nothing may block; only tt_effect_done may come from any.
 * Errors: whatever happens ends in exactly one tt_effect_done. */
#ifndef RECONCILER_ENGINE_EFFECTS_EFFECTOR_H
#define RECONCILER_ENGINE_EFFECTS_EFFECTOR_H

#include "api/admission/preview.h"
#include "base/loop.h"
#include "reconciler/engine/effects/effect.h"

struct tt_effects_config;
struct tt_effect_end;

struct tt_effect_call {
    struct tt_str token; /* the same for every try of one intent: what a target may be asked for */
    yyjson_val *request; /* as the plan gave it */
    /* It may have been done already: by a leader that is gone, or by a try whose answer was lost.
     * Ask the target first. */
    bool is_repeated;
    struct tt_arena *arena; /* for what the effector needs until done; bounded */
    void *work;             /* the effector's */
    /* The dispatcher's. */
    const struct tt_effects_config *config; /* what opens Secrets, and seals */
    struct tt_str key;                      /* of the row: what is sealed opens for it only */
    void (*done)(struct tt_effect_call *call, const struct tt_effect_end *end); /* any thread */
};

/* What an effector would have to be asked about an object, for a forecast. */
struct tt_effect_question {
    struct tt_arena *arena;  /* for what it takes to find out; freed with the question's text */
    yyjson_mut_val *request; /* that start answers and changes nothing for; NULL: none */
    struct tt_str key; /* of the row that the object has, if any: what it holds sealed opens */
};

/* An effector with state embeds this struct as its first member. Only `start` and `cancel` are
 * required callbacks. */
struct tt_effector {
    const char *class;     /* static; as effects name it */
    uint32_t running_max;  /* calls at a time */
    uint32_t share_max;    /* of these for one namespace: targets that hang are its own matter */
    uint32_t starts_per_s; /* calls begun in a second */
    struct tt_loop *loop;  /* set by the dispatcher before `open`; valid until `close` returns */
    /* Acquires resources on the loop before the first call. */
    void (*open)(struct tt_effector *self);
    /* Begins. tt_effect_done may be called at once or any time later. */
    void (*start)(struct tt_effector *self, struct tt_effect_call *call);
    /* Its time is over, or its leadership: end it soon, as TT_ETIMEOUT when it may have happened.
     */
    void (*cancel)(struct tt_effector *self, struct tt_effect_call *call);
    const char *foresees; /* group of objects of which it can say what will become; NULL: none */
    /* With foresees: what to ask when such an object is going to be written. Any thread. */
    int (*foresee)(struct tt_effector *self, const struct tt_forecast_subject *about,
                   struct tt_effect_question *question, struct tt_err *err);
    void (*close)(struct tt_effector *self); /* no call is left: closes what keeps the loop alive */
    void (*free)(struct tt_effector *self);  /* after the loop has ended; NULL: tt_free(self) */
};

/* How it went; all is copied. */
struct tt_effect_end {
    int code; /* 0, or a TT_E…; TT_ETIMEOUT when nobody can know whether it happened */
    struct tt_str result;  /* JSON text for the plan; may be empty */
    struct tt_str message; /* why, for people, without secrets */
};
void tt_effect_done(struct tt_effect_call *call, const struct tt_effect_end *end);
/* One entry of a Secret (or ConfigMap: resource says which), decoded, in the call's arena.
 * TT_ENOTFOUND names what is missing. */
int tt_effect_secret(struct tt_effect_call *call, struct tt_str ns, struct tt_str name,
                     struct tt_str entry, struct tt_str *ret_value, struct tt_err *err) TT_MUST_USE;
/* What an effector has to remember and nobody may read: sealed, as base64, for results that plans
 * put into the next request of the same object. TT_EUNAVAILABLE: the servers have no key. */
int tt_effect_seal(struct tt_effect_call *call, struct tt_str plain, struct tt_str *ret_text,
                   struct tt_err *err) TT_MUST_USE;
/* The reverse; TT_ECORRUPT: it was not sealed for this object. */
int tt_effect_unseal(struct tt_effect_call *call, struct tt_str text, struct tt_str *ret_plain,
                     struct tt_err *err) TT_MUST_USE;

#endif
