/* Selects the revision that a list reads.
 *
 * Ownership: nothing is retained.
 * Thread: any.
 * Errors: TT_EBADREQUEST, with the message of Kubernetes if it has one. */
#ifndef API_ROUTES_OBJECTS_LIST_REVISION_H
#define API_ROUTES_OBJECTS_LIST_REVISION_H

#include "api/serve/request.h"

/* Validates the combination of resourceVersion, resourceVersionMatch and continue. Sets
 * *ret_revision to the exact revision that the query requests, or to 0 if it requests none. */
int api_list_revision(const struct api_query *query, uint64_t *ret_revision,
                      struct tt_err *err) TT_MUST_USE;

#endif
