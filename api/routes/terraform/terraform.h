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

/* Handles a request that replaces a whole Terraform state with the body. If the state is locked,
 * the client must hold the lock. */
int terraform_handle_write(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Handles a request to lock a Terraform state. */
int terraform_handle_lock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Handles a request to unlock a Terraform state. The body must name the held lock; an empty body
 * (terraform force-unlock) removes any lock. */
int terraform_handle_unlock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

/* Builds, in the arena, the store key of the TerraformStateRevision `name` in the request's
 * namespace. */
int terraform_revision_key(const struct api_request *rq, struct tt_arena *arena, struct tt_str name,
                           struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;

#endif
