/* The webhooks and policies that are registered in a version of the store, and whom of them a
 * request concerns.
 *
 * Read from all objects of their group, and again when one of them has changed: a write that
 * concerns none costs a comparison of two numbers. Ownership: the set is its holder's; what stands
 * in it borrows from its arena. Thread: one per set. Errors: of reading: a webhook that cannot be
 * read must not be passed over. */
#ifndef API_ADMISSION_WEBHOOKS_H
#define API_ADMISSION_WEBHOOKS_H

#include "api/admission/policies.h"

#define TT_WEBHOOKS_PREFIX "o/" TT_REVIEW_GROUP "/" /* of keys */

/* Of all configurations together, in bytes of JSON: every server reads them all. */
enum { TT_WEBHOOKS_SIZE_MAX = 4 << 20 };

struct tt_webhook {
    struct tt_str name;              /* for messages */
    uint64_t id;                     /* of this webhook as it is written now */
    yyjson_val *root;                /* as it is written */
    struct tt_review_filter filter;  /* which requests it is about */
    struct tt_conditions conditions; /* likewise */
    bool is_mutating;                /* may change objects */
    bool is_asked_again;             /* when others changed the object after it */
    bool is_optional;                /* failurePolicy Ignore */
};
struct tt_webhooks {
    struct tt_arena *arena;      /* owned; NULL: nothing was read yet */
    struct tt_webhook *items;    /* mutating ones first, in the order in which they are asked */
    size_t count;                /* of items */
    struct tt_policies policies; /* ValidatingAdmissionPolicies, which live beside them */
    uint64_t changed_at;         /* tt_version_marked of the version it was read from */
};
/* Zeroed at first. Reads again what has changed. */
int tt_webhooks_follow(struct tt_webhooks *webhooks, struct tt_version *version,
                       struct tt_err *err) TT_MUST_USE;
void tt_webhooks_fini(struct tt_webhooks *webhooks); /* zeroed is fine */
/* False: no request is looked at by any of them. */
static inline bool tt_webhooks_any(const struct tt_webhooks *webhooks)
{
    return webhooks->count + webhooks->policies.binding_count > 0;
}

/* The version of the kind that the webhook wants to hear of; NULL: the request does not concern it.
 */
int tt_webhook_match(const struct tt_webhook *webhook, struct tt_admission *admission,
                     const struct tt_review *review, const struct tt_kind **ret_as,
                     struct tt_err *err) TT_MUST_USE;
/* Checks that every server will be able to load a configuration that passed schema validation. */
int admission_webhooks_try(const struct tt_admission *admission, const struct tt_object *object,
                           struct tt_err *err) TT_MUST_USE;

#endif
