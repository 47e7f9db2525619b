/* The interface of effectors, which execute effects. There is one effector per class (HTTP
 * requests, child processes, DNS updates and so on).
 *
 * The dispatcher (effects.h) calls an effector for a committed intent when this server is the
 * responsible leader and the class is below its limits. reconciler/provider/README.md explains how
 * to write one.
 *
 * Ownership: the dispatcher owns a call; the effector may use it from `start` until tt_effect_done.
 * Thread: the dispatcher's loop, which must not block. Any thread may call tt_effect_done.
 * Errors: every call ends with exactly one tt_effect_done. */
#ifndef RECONCILER_ENGINE_EFFECTS_EFFECTOR_H
#define RECONCILER_ENGINE_EFFECTS_EFFECTOR_H

#include "api/admission/preview.h"
#include "base/cpu_queue.h"
#include "base/crash.h"
#include "base/loop.h"
#include "reconciler/engine/effects/effect.h"

struct tt_effects_config;
struct tt_effect_end;

struct tt_effect_call {
    struct tt_str ns;    /* the namespace that is charged for the call; empty in a preview */
    struct tt_str token; /* idempotency token, the same for every attempt */
    yyjson_val *request; /* as the controller passed it */
    /* The effect may already have been executed, by an earlier leader or by an attempt whose
     * response was lost. Check the target first. */
    bool is_repeated;
    struct tt_arena *arena; /* bounded; valid until tt_effect_done */
    void *work;             /* private to the effector */
    /* For TT_CRASH_SCOPE; NULL in a preview. */
    struct tt_crash_context *crash_context;        /* of work for this call alone */
    struct tt_crash_context *shared_crash_context; /* of work for tt_effector.shared_owner */
    /* Private to the dispatcher. */
    const struct tt_effects_config *config; /* for decrypting and encrypting */
    struct tt_str key;                      /* of the row; encrypted state is bound to it */
    bool may_omit_result;                   /* above the hard limit of `ns` */
    bool is_teardown;                       /* as in the row */
    void (*done)(struct tt_effect_call *call, const struct tt_effect_end *end); /* any thread */
};

/* The request that previews a change to an object. */
struct tt_effect_preview_request {
    struct tt_arena *arena;  /* scratch memory; freed once the request is serialized */
    yyjson_mut_val *request; /* for `start`; must have no side effects; NULL: none */
    struct tt_str key;       /* of the object's row, if any; decrypts its state */
};

/* An effector with state embeds this struct as its first member. Only `start` and `cancel` are
 * required callbacks. */
struct tt_effector {
    const char *class;      /* static; matches tt_effect.class */
    uint32_t running_max;   /* concurrent calls */
    uint32_t namespace_max; /* concurrent calls per namespace */
    uint32_t starts_per_s;  /* rate limit */
    bool waits_for_room;    /* no deletion needs its calls, so the store's limits may delay them */
    bool keeps_results;     /* it bounds their size itself, as with tt_effect_has_room */
    bool is_cpu_metered;    /* the dispatcher charges `start` to the namespace, and may defer it */
    struct tt_loop *loop;   /* set by the dispatcher before `open`; valid until `close` returns */
    struct tt_cpu_queue *cpu; /* like `loop`; divides its CPU time among namespaces */
    /* The object that is responsible for work that calls share, such as a provider's startup. Its
     * Quarantine suspends all of these calls. */
    struct {
        const char *controller; /* NULL: calls share no such work */
        const char *key_path;   /* of the controller's key in a request */
    } shared_owner;
    /* Acquires resources on the loop before the first call. */
    void (*open)(struct tt_effector *self);
    /* Starts a call. The effector may call tt_effect_done immediately or later. */
    void (*start)(struct tt_effector *self, struct tt_effect_call *call);
    /* Cancels a call after a timeout or loss of leadership. The call must end soon, with
     * TT_ETIMEOUT if the effect may have happened. */
    void (*cancel)(struct tt_effector *self, struct tt_effect_call *call);
    const char *preview_group; /* API group whose changes it can preview; NULL: none */
    /* Builds the preview request for an object of preview_group that is about to be written. Any
     * thread may call it. */
    int (*prepare_preview)(struct tt_effector *self, const struct tt_preview_subject *about,
                           struct tt_effect_preview_request *request, struct tt_err *err);
    void (*close)(struct tt_effector *self); /* after the last call; closes its loop handles */
    void (*free)(struct tt_effector *self);  /* after the loop has ended; NULL: tt_free(self) */
};

/* The outcome of a call. tt_effect_done copies all of it. */
struct tt_effect_end {
    int code;              /* 0 or an error; TT_ETIMEOUT: outcome unknown */
    struct tt_str result;  /* JSON text for the controller; may be empty */
    struct tt_str message; /* human-readable; must not contain secrets */
};
/* Completes `call` with the outcome `end`, which the dispatcher processes later on its loop. Call
 * it exactly once per call, from any thread; the call and its arena must not be used afterwards.
 * Except in a preview, a result over TT_EFFECT_RESULT_SIZE_MAX is replaced by the error
 * TT_ETOOLARGE, and the middle of a message of TT_MESSAGE_SIZE (32 KiB) or more is omitted. Above
 * the namespace's hard limit, a result over 1 KiB is replaced by TT_ETIMEOUT, unless the effector
 * sets waits_for_room or keeps_results. See tt_effect_is_omitted. */
void tt_effect_done(struct tt_effect_call *call, const struct tt_effect_end *end);
/* Reads the key `entry` of the current Secret ns/name and stores its decoded value, allocated in
 * the call's arena, in *ret_value. Checks no permissions. Returns TT_ENOTFOUND if the Secret or key
 * is missing or cannot be decrypted or decoded, and TT_ETOOLARGE if the arena is full. */
int tt_effect_secret(struct tt_effect_call *call, struct tt_str ns, struct tt_str name,
                     struct tt_str entry, struct tt_str *ret_value, struct tt_err *err) TT_MUST_USE;
/* Encrypts sensitive effector state and stores it in *ret_text as base64, in the call's arena. The
 * effector returns it in a result, and the controller passes it in the object's next request.
 * Returns TT_EUNAVAILABLE if the servers have no encryption key. */
int tt_effect_seal(struct tt_effect_call *call, struct tt_str plain, struct tt_str *ret_text,
                   struct tt_err *err) TT_MUST_USE;
/* Decrypts the output of tt_effect_seal into *ret_plain, in the call's arena. Returns TT_ECORRUPT
 * if it was not encrypted for the same object and effect name. */
int tt_effect_unseal(struct tt_effect_call *call, struct tt_str text, struct tt_str *ret_plain,
                     struct tt_err *err) TT_MUST_USE;

#endif
