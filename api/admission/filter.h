/* Requests as webhooks and policies are told of them, and which of these they are about.
 *
 * Ownership: a filter borrows from the configuration it was read from. Thread: any. Errors: of a
 * match: the Namespace could not be read. Source: Kubernetes 1.32. */
#ifndef API_ADMISSION_FILTER_H
#define API_ADMISSION_FILTER_H

#include "api/admission/object.h"
#include "model/object/selector.h"

/* Of what registers webhooks and policies. */
#define TT_REVIEW_GROUP "admissionregistration.k8s.io"

enum tt_review_operation {
    TT_REVIEW_CREATE,
    TT_REVIEW_UPDATE,
    TT_REVIEW_DELETE,
    TT_REVIEW_CONNECT
};
const char *tt_review_operation_name(enum tt_review_operation operation); /* "CREATE" */

/* A request as webhooks are told of it. */
struct tt_review {
    enum tt_review_operation operation; /* what is done */
    const struct tt_kind *kind;         /* of the resource */
    struct tt_str subresource;          /* "": the object itself */
    struct tt_str ns, name;             /* of the object; name "" when the server makes one */
    /* Of object and old when they are no objects of the kind: "Scale", "autoscaling/v1"; else "".
     */
    struct tt_str body_kind, body_version;
    yyjson_mut_doc *doc;    /* of object */
    yyjson_mut_val *object; /* as it will be; NULL: it goes, or there is none */
    yyjson_mut_val *old;    /* as it is; NULL: there is none */
};

struct tt_review_filter {
    yyjson_val *rules;                          /* one of them fits */
    yyjson_val *excluded;                       /* none of them does; NULL: there are none */
    bool is_open;                               /* without rules all requests fit; else none */
    bool is_exact;                              /* other versions of a resource do not count */
    const struct tt_label_selector *namespaces; /* never NULL */
    const struct tt_label_selector *objects;    /* likewise */
};
/* from: an object with selectors, matchPolicy and, under this name, rules; NULL: all requests fit.
 */
int tt_filter_read(struct tt_arena *arena, yyjson_val *from, const char *rules,
                   struct tt_review_filter *ret_filter, struct tt_err *err) TT_MUST_USE;
/* *ret_as: the version of the kind that the rules name; NULL: the request is none of these. */
int tt_filter_match(const struct tt_review_filter *filter, struct tt_admission *admission,
                    const struct tt_review *review, const struct tt_kind **ret_as,
                    struct tt_err *err) TT_MUST_USE;

#endif
