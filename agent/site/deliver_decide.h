/* Computes the local action for one object that the hub delivers, as a pure function.
 *
 * Ownership: everything is allocated in the arena.
 * Thread: any.
 * Errors: TT_EBADREQUEST for an invalid manifest; TT_EFORBIDDEN if fields that the site has added
 * would run as another ServiceAccount or in a tenant's Stack; TT_ETOOLARGE if the arena is full. */
#ifndef AGENT_SITE_DELIVER_DECIDE_H
#define AGENT_SITE_DELIVER_DECIDE_H

#include "lib/json/json.h"
#include "model/object/ready.h"
#include "model/schema/registry.h"

/* The label for selecting delivered objects. They also have the annotation TT_PLACED_BY; removing
 * that annotation transfers ownership of the object to the site. */
#define DELIVER_LABEL "site.tutti.dev/delivered"

enum deliver_action {
    DELIVER_NOTHING, /* already up to date */
    DELIVER_CREATE,
    DELIVER_REPLACE,
    DELIVER_ANNOTATE, /* a REPLACE that changes only the agent's annotations */
    DELIVER_DELETE,
    DELIVER_REMOVED,   /* removal: no hub-owned object exists, or it is retained */
    DELIVER_HOLD,      /* the hub has lost the applied version, and this may delete data */
    DELIVER_NOT_OWNED, /* the name is taken by an object the hub does not own */
};
struct deliver_input {
    struct tt_arena *arena;       /* borrowed */
    const struct tt_kinds *kinds; /* borrowed; may be NULL if `delivery_uid` is empty */
    const struct tt_kind *kind;   /* NULL: a custom resource */
    struct tt_str owner;          /* value of the ownership annotation */
    yyjson_val *desired;          /* the manifest; may be NULL for a removal */
    yyjson_val *local_fields;     /* paths of site-owned fields; NULL = none */
    struct tt_str live;           /* the local object; empty if absent */
    struct tt_str delivery_uid;   /* empty: no generation is recorded or compared */
    int64_t generation;           /* of the Delivery */
    struct tt_str restored;       /* tt_delivery_restored */
    bool has_tenants;             /* of the namespace on the hub */
    bool is_removal;              /* the object is to be deleted */
};
/* Decides whether an object that the hub delivers must be created, replaced, deleted or left
 * unchanged in the local cluster, and sets *ret_action. For CREATE and REPLACE, *ret_body is the
 * object to send. An existing object is replaced or deleted only if its TT_PLACED_BY annotation
 * equals input->owner. A removal keeps an object whose deletion policy annotation is Retain, which
 * is the default for a PersistentVolumeClaim. It first replaces an object whose spec lacks a
 * retention setting of the manifest. */
int deliver_decide(const struct deliver_input *input, enum deliver_action *ret_action,
                   yyjson_mut_val **ret_body, struct tt_err *err) TT_MUST_USE;
/* Reports whether deliver_decide needs more than the local object's metadata for its removal. */
bool deliver_removal_needs_spec(struct tt_arena *arena, yyjson_val *desired);
/* Reports whether an object at the site is ready, and sets ret_missing to the reason if it is not,
 * or to "". A Pod must have succeeded or have the Ready condition. Any other object must pass
 * tt_object_is_ready, have no outdated observedGeneration, and not be terminating, Stalled or
 * Reconciling. */
bool deliver_is_ready(yyjson_val *object, char ret_missing[TT_MISSING_SIZE]);
/* Returns what the hub may learn of the `message` with which the site rejected a Secret with the
 * HTTP `status`. Validation errors and the reasons of admission webhooks and policies can quote
 * values, and a Placement's status repeats the message. The result is static or borrowed. */
struct tt_str deliver_redact_rejection(int status, struct tt_str message);

#endif
