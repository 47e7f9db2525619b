/* The response shapes of AWS services, against which TestState mocks are validated.
 *
 * Ownership: borrows everything.
 * Thread: any.
 * Errors: a message that names the invalid field. */
#ifndef API_STEPFUNCTIONS_MOCK_H
#define API_STEPFUNCTIONS_MOCK_H

#include "lib/json/json.h"

struct states_shape {
    const char *name; /* operation ("kms:encrypt") or type ("kms.EncryptResponse") */
    const char *text; /* in the notation described in mock.c */
};
extern const struct states_shape states_shapes[]; /* ends with a NULL name */

/* Returns the response schema (in the notation of mock.c) of the AWS operation that a Task's
 * Resource names, such as "arn:aws:states:::lambda:invoke", or NULL if states_shapes lacks it. */
const char *states_mock_shape(struct tt_str resource);

struct states_mock {
    bool is_strict;  /* enforce required fields */
    char error[200]; /* the validation error */
};
/* Validates a mocked task result against `shape`, the response schema of an AWS operation
 * (states_mock_shape). Returns false and sets mock->error if it does not match. Unknown fields are
 * accepted, and required fields are enforced only if mock->is_strict is set. */
bool states_mock_validate(struct states_mock *mock, const char *shape, yyjson_mut_val *value);

#endif
