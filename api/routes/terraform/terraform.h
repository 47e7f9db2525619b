/* What the two halves of Terraform's backend share: terraform.c reads and finds the way,
 * terraform_write.c changes states and locks.
 *
 * Ownership, thread, errors: as of requests (api/serve/request.h). */
#ifndef API_ROUTES_TERRAFORM_TERRAFORM_H
#define API_ROUTES_TERRAFORM_TERRAFORM_H

#include "api/serve/request.h"

#define TERRAFORM_GROUP    "infra.tutti.dev"
#define TERRAFORM_VERSION  TERRAFORM_GROUP "/v1"
#define TERRAFORM_STATE    "terraformstates"
#define TERRAFORM_REVISION "terraformstaterevisions"

/* The whole state becomes the body; the lock, if there is one, is the client's. */
int terraform_handle_write(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
int terraform_handle_lock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
int terraform_handle_unlock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

/* The key of a revision of the request's state, in the arena. */
int terraform_revision_key(const struct api_request *rq, struct tt_arena *arena, struct tt_str name,
                           struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;

#endif
