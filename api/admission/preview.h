/* Forecasts: what will become of objects beyond the store, asked of those who act on the outside
 * world before anything is written. Plans tell it.
 *
 *   tt_forecast_new → add for each object → ask → done, once → tt_forecast_free
 *
 * Nothing is changed or remembered for it, and any server answers, leader or not.
 * Ownership: a forecast lies in its own arena, with all that belongs to it; it is the forecaster's
 * from ask to done. Thread: the asker's; done runs where `reply` is drained, and when that has
 * closed nobody hears any more. Errors: each part has its own. */
#ifndef API_ADMISSION_PREVIEW_H
#define API_ADMISSION_PREVIEW_H

#include "base/queue.h"
#include "lib/json/json.h"
#include "model/object/keys.h"
#include "model/schema/schema.h"
#include "store/version.h"

/* What is said about one object. */
struct tt_forecast_part {
    struct tt_forecast_part *next; /* NULL: the last */
    yyjson_mut_val *line;          /* the asker's: where it belongs */
    bool is_answered;              /* false: there was no answer in time */
    int code;                      /* 0; TT_EINVALID: it will be refused; others: nobody can say */
    struct tt_str text;    /* with 0 JSON: {action, why}, as far as a plan says it otherwise */
    void *who;             /* the forecaster's, like the next two: who is asked */
    struct tt_str key;     /* of the row that it is about */
    struct tt_str request; /* what is asked */
};
struct tt_forecast {
    struct tt_arena *arena;                     /* owned: all of it lies there */
    struct tt_forecast_part *first;             /* NULL: there is nothing to ask */
    struct tt_forecast_part *last;              /* likewise */
    struct tt_str user;                         /* who asks; others keep places of their own */
    struct tt_mailbox *reply;                   /* kept; where done runs */
    void (*done)(struct tt_forecast *forecast); /* it is the asker's again */
    void *ctx;                                  /* the asker's */
    struct tt_msg msg;                          /* on its way there and back */
    void *taker;                                /* whom it was given to */
    bool is_refused;                            /* nobody was asked: too many of this user's wait */
};
/* NULL: no memory in an arena of this maximum. */
struct tt_forecast *tt_forecast_new(size_t size_max);
void tt_forecast_free(struct tt_forecast *forecast); /* NULL is fine */

/* An object that is going to be written; all is borrowed, but for the line. */
struct tt_forecast_subject {
    struct tt_version *version;      /* of what there is now */
    const struct tt_kind *kind;      /* what it is */
    const struct tt_object_ref *ref; /* where it lies */
    yyjson_val *stored;              /* NULL: it is new */
    yyjson_mut_val *wanted; /* as it will be; what is not known yet: model/stack/interpolate.h */
    yyjson_mut_val *line;   /* kept in the part */
};
struct tt_forecaster {
    /* A part for the object, if anybody may know more about it. */
    int (*add)(struct tt_forecaster *forecaster, struct tt_forecast *forecast,
               const struct tt_forecast_subject *about, struct tt_err *err) TT_MUST_USE;
    /* Failure: TT_EBUSY, TT_ECLOSED; done is not called. */
    int (*ask)(struct tt_forecaster *forecaster, struct tt_forecast *forecast) TT_MUST_USE;
};

#endif
