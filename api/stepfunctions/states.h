/* The Step Functions API (AWS JSON 1.0), so that `aws stepfunctions` and the SDKs work unchanged.
 * Each operation becomes requests for objects in the namespace of the client's access key.
 *
 * Ownership: a constant.
 * Thread: see api/serve/dialect.h.
 * Errors: in Step Functions' format and wording. */
#ifndef API_STEPFUNCTIONS_STATES_H
#define API_STEPFUNCTIONS_STATES_H

#include "api/serve/dialect.h"

extern const struct api_dialect tt_states_dialect;

#endif
