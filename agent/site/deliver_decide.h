/* What is done here about one object that home wants this site to have: a pure function.
 *
 * Ownership: all in the arena. Thread: any. Errors: TT_EBADREQUEST for what is no manifest,
 * TT_ETOOLARGE when the arena is full. */
#ifndef AGENT_SITE_DELIVER_DECIDE_H
#define AGENT_SITE_DELIVER_DECIDE_H

#include "lib/json/json.h"
#include "model/schema/registry.h"

/* What was delivered has this label to find it by, and the annotation TT_PLACED_BY. Whoever takes
 * that away has the object to himself from then on. */
#define DELIVER_LABEL "site.tutti.dev/delivered"

enum deliver_action {
    DELIVER_NOTHING, /* it is as it should be */
    DELIVER_CREATE,
    DELIVER_REPLACE,
    DELIVER_DELETE,
    DELIVER_GONE,    /* it is to go, and there is none of home's */
    DELIVER_FOREIGN, /* there is one of this name that is not home's */
};
struct deliver_situation {
    struct tt_arena *arena;     /* borrowed */
    const struct tt_kind *kind; /* of the object */
    struct tt_str owner;        /* who wants it: the annotation's value */
    yyjson_val *wish;           /* the manifest */
    yyjson_val *local;          /* names of its fields that are this site's; NULL: none */
    struct tt_str live;         /* the object as it is here; empty: there is none */
    bool is_removal;            /* it is to go */
};
/* ret_body: what is sent, of CREATE and REPLACE. */
int deliver_decide(const struct deliver_situation *situation, enum deliver_action *ret_action,
                   yyjson_mut_val **ret_body, struct tt_err *err) TT_MUST_USE;

#endif
