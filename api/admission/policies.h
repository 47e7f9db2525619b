/* ValidatingAdmissionPolicies that are in force: what must hold for objects that are written, as
 * expressions. They are worked out where the request is decided, nobody is asked.
 *
 * Ownership: of tt_webhooks, whose arena they live in. Thread: as that. Errors: of reading, as
 * that. Source: Kubernetes 1.32, admissionregistration.k8s.io/v1. */
#ifndef API_ADMISSION_POLICIES_H
#define API_ADMISSION_POLICIES_H

#include "api/admission/conditions.h"

struct tt_policy_rule {
    yyjson_val *root;          /* as it is written */
    struct tt_cel *expression; /* must be true */
    struct tt_cel *message;    /* what is said when it is not; NULL: as `root` says */
};
struct tt_policy {
    struct tt_policy *next;          /* of all */
    struct tt_str name;              /* for messages */
    yyjson_val *spec;                /* as it is written */
    struct tt_review_filter filter;  /* which requests it is about */
    struct tt_conditions conditions; /* likewise */
    struct tt_policy_rule *rules;    /* what must hold */
    size_t rule_count;               /* of rules */
    struct tt_cel **variables;       /* in the order of spec.variables */
    size_t variable_count;           /* of variables */
};
struct tt_policy_binding {
    struct tt_policy_binding *next; /* of all, by name */
    struct tt_str name;             /* for messages */
    yyjson_val *spec;               /* as it is written */
    const struct tt_policy *policy; /* never NULL */
    struct tt_review_filter filter; /* of the requests that the policy is about */
};
struct tt_policies {
    struct tt_policy *items;            /* NULL: none */
    struct tt_policy_binding *bindings; /* whose policy is there */
    struct tt_policy_binding *last;     /* of them */
    size_t binding_count;               /* of them */
};
bool tt_policies_own(struct tt_str key); /* of a policy or a binding */
/* Takes one in, in the order of their keys: policies come before what binds them. */
int tt_policies_read(struct tt_policies *policies, struct tt_arena *arena, struct tt_str key,
                     yyjson_val *root, struct tt_err *err) TT_MUST_USE;

/* Evaluates the ValidatingAdmissionPolicies that match a request. */
int admission_policies(struct tt_admission *admission, const struct tt_review *review,
                       struct tt_err *err) TT_MUST_USE;
/* Checks that the user who writes a policy or binding may read the parameters that it refers to. */
int admission_policy_rights(struct tt_admission *admission, const struct tt_object *object,
                            struct tt_err *err) TT_MUST_USE;

#endif
