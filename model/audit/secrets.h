/* Finds the Secrets that the request of an effect names. The effector reads them only later, when
 * it cannot wait for an audit record, so the reads are recorded with the request.
 *
 * Ownership: the names borrow from the request.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_AUDIT_SECRETS_H
#define MODEL_AUDIT_SECRETS_H

#include "lib/json/json.h"

/* Calls `found` for each Secret that `request` names, possibly more than once. `ns` is the
 * namespace of the object that the request is about. */
void tt_request_secrets(yyjson_val *request, struct tt_str ns,
                        void (*found)(void *ctx, struct tt_str ns, struct tt_str name), void *ctx);

#endif
