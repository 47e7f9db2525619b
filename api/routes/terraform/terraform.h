/* Declarations shared by the Terraform backend: terraform.c routes requests and reads states, and
 * terraform_write.c writes states and locks.
 *
 * Ownership: as for requests (api/serve/request.h).
 * Thread: the worker's.
 * Errors: as for request handlers. */
#ifndef API_ROUTES_TERRAFORM_TERRAFORM_H
#define API_ROUTES_TERRAFORM_TERRAFORM_H

#include "api/serve/request.h"

#define TERRAFORM_GROUP    "infra.tutti.dev"
#define TERRAFORM_VERSION  TERRAFORM_GROUP "/v1"
#define TERRAFORM_STATE    "terraformstates"
#define TERRAFORM_REVISION "terraformstaterevisions"

/* Handle a state write, a lock and an unlock. A write replaces the whole state with the body, and
 * requires the client to hold the lock if there is one. */
int terraform_handle_write(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
int terraform_handle_lock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
int terraform_handle_unlock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

/* Builds, in the arena, the key of the revision `name` in the request's namespace. */
int terraform_revision_key(const struct api_request *rq, struct tt_arena *arena, struct tt_str name,
                           struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;

#endif
