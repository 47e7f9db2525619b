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

/* Handles a request that stores the body as the newest revision of a Terraform state, creating the
 * state if necessary and dropping its oldest revisions. Unchanged content is not stored again.
 * Responds with 423 if the state is locked with an ID other than that in ?ID=. An unlocked state
 * can be written, but fails with TT_ENOSPACE if it grows beyond the limits of terraform_quota.h. */
int terraform_handle_write(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Handles a request to lock a Terraform state with the ID in the body, creating the state if
 * necessary. Repeating the held lock's ID succeeds; another ID gets a 423 that describes the lock.
 * Fails with TT_ENOSPACE if space for a full state cannot be reserved, or the namespace holds too
 * many locks (terraform_quota.h). */
int terraform_handle_lock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Handles a request to unlock a Terraform state. The body must name the held lock, or the response
 * is a 423; an empty body (terraform force-unlock) removes any lock. Succeeds if the state exists
 * and is not locked. */
int terraform_handle_unlock(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

/* Builds, in the arena, the store key of the TerraformStateRevision `name` in the request's
 * namespace. */
int terraform_revision_key(const struct api_request *rq, struct tt_arena *arena, struct tt_str name,
                           struct tt_str *ret_key, struct tt_err *err) TT_MUST_USE;

#endif
