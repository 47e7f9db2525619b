/* Determines which objects of a collection a request selects: a key range and selectors.
 *
 * The selectors are parsed once, before authorization, so the authorizer sees exactly the selectors
 * that the list, watch or deletecollection then uses.
 *
 * Ownership: everything lives in the request's arena.
 * Thread: the worker's.
 * Errors: TT_EBADREQUEST for invalid selectors. */
#ifndef API_SERVE_SELECTION_H
#define API_SERVE_SELECTION_H

#include "api/serve/request.h"

/* Parses the selectors of a list, watch or deletecollection into rq->labels and rq->fields; does
 * nothing for other verbs. A name in a watch's path is added as a metadata.name requirement, and is
 * rejected if the field selector requires a different name. */
int api_selectors_parse(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Returns the value that the request's field selector requires the field `path` (such as
 * "spec.nodeName") to equal, or "" if there is no such requirement. */
struct tt_str api_selectors_exact(const struct api_request *rq, const char *path);
/* Reports whether the label and field selectors of a list, watch or deletecollection are both
 * empty, and so select every object. Call api_selectors_parse first. */
bool api_selectors_all(const struct api_request *rq);
bool api_selectors_match(const struct api_request *rq, yyjson_val *object);
/* Matches stored JSON, which it parses in the worker's scratch arena if necessary. */
bool api_selectors_match_text(struct api_request *rq, struct tt_str text);

struct api_range {
    struct tt_str from; /* first key: the collection's prefix */
    struct tt_str to;   /* first key after the collection */
};
int api_collection_range(struct api_request *rq, struct api_range *ret_range,
                         struct tt_err *err) TT_MUST_USE;
/* Reports whether a list or watch must treat `revision` as expired, because it precedes the
 * creation of the request's namespace and the caller may not read the resource in all namespaces.
 * The history could otherwise show the objects of an earlier tenant (ADR 0912). */
bool api_revision_is_hidden(struct api_request *rq, struct tt_version *version, uint64_t revision);

#endif
