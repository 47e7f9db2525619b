/* Describes a request as webhooks and policies see it, and matches it against their rules and
 * selectors.
 *
 * Ownership: a filter borrows from the configuration that it was read from.
 * Thread: any.
 * Errors: matching fails if the Namespace cannot be read.
 * Source: Kubernetes 1.32. */
#ifndef API_ADMISSION_FILTER_H
#define API_ADMISSION_FILTER_H

#include "api/admission/object.h"
#include "model/object/selector.h"

/* API group of webhook configurations and policies. */
#define TT_REVIEW_GROUP "admissionregistration.k8s.io"

/* Reports whether `group` is TT_REVIEW_GROUP or TT_POLICY_GROUP, to which webhooks and policies
 * never apply. Otherwise they could block their own removal, or an exception to themselves. */
bool tt_review_is_exempt(struct tt_str group);

enum tt_review_operation {
    TT_REVIEW_CREATE,
    TT_REVIEW_UPDATE,
    TT_REVIEW_DELETE,
    TT_REVIEW_CONNECT
};
/* Returns the operation's name in an AdmissionReview, for example "CREATE". */
const char *tt_review_operation_name(enum tt_review_operation operation);

/* What the policies of one request have read, so that each object is parsed once. */
struct tt_review_cache {
    yyjson_val *ns; /* NULL: not read yet, or absent */
};
/* The attributes of a request under admission review. */
struct tt_review {
    enum tt_review_operation operation;
    const struct tt_kind *kind;
    struct tt_str subresource; /* "" for the main resource */
    struct tt_str ns, name;    /* name is "" if the server generates it */
    /* Type of `object` and `old` if it differs from `kind`, such as "Scale" and "autoscaling/v1";
     * otherwise "". */
    struct tt_str body_kind, body_version;
    yyjson_mut_doc *doc;           /* document that holds object */
    yyjson_mut_val *object;        /* new state; NULL for a delete or without a body */
    yyjson_mut_val *old;           /* current state; NULL if none */
    struct tt_review_cache *cache; /* may be NULL */
};
/* Sets *ret_root to the parsed Namespace review->ns, or to NULL if it does not exist, and makes the
 * write being admitted conditional on it staying unchanged (or absent). Reuses and fills
 * review->cache, if set. */
int tt_review_namespace(struct tt_admission *admission, const struct tt_review *review,
                        yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;

/* A rule, prepared for matching. */
struct tt_review_rule {
    unsigned operations;              /* one bit for each enum tt_review_operation */
    bool has_namespaced, has_cluster; /* scope */
    yyjson_val *groups, *versions, *resources, *names;
};
struct tt_review_rules {
    const struct tt_review_rule *items;
    size_t count;
};

struct tt_review_filter {
    yyjson_val *rules;                          /* at least one must match */
    struct tt_review_rules included;            /* `rules`, prepared */
    struct tt_review_rules excluded;            /* none may match */
    bool has_selectors;                         /* either selector is not empty */
    bool matches_by_default;                    /* empty rules match all requests instead of none */
    bool is_exact;                              /* matchPolicy is Exact */
    const struct tt_label_selector *namespaces; /* never NULL */
    const struct tt_label_selector *objects;    /* never NULL */
};
/* Parses the criteria by which a webhook or policy selects requests into *ret_filter. `from` is an
 * object with selectors, matchPolicy, excludeResourceRules and a list of rules under the key
 * `rules`. A NULL `from` yields a filter without rules, which matches no request unless the caller
 * then sets matches_by_default. */
int tt_filter_read(struct tt_arena *arena, yyjson_val *from, const char *rules,
                   struct tt_review_filter *ret_filter, struct tt_err *err) TT_MUST_USE;
/* Matches a request against the filter. Sets *ret_as to NULL if it does not match, and otherwise to
 * the version of the kind that the matching rule names. That is the request's own version if any
 * rule accepts it. Requests for an exempt API group never match. */
int tt_filter_match(const struct tt_review_filter *filter, struct tt_admission *admission,
                    const struct tt_review *review, const struct tt_kind **ret_as,
                    struct tt_err *err) TT_MUST_USE;

#endif
