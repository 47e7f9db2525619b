/* What services of Amazon may answer: mocks of TestState are held against it.
 *
 * Ownership: all is borrowed. Thread: any. Errors: a text that says which field is wrong. */
#ifndef API_STEPFUNCTIONS_MOCK_H
#define API_STEPFUNCTIONS_MOCK_H

#include "lib/json/json.h"

struct states_shape {
    const char *name; /* "kms:encrypt", or "kms.EncryptResponse" that such an operation leads to */
    const char *text; /* in the notation that answer.c explains */
};
extern const struct states_shape states_shapes[]; /* ends with a name NULL */

/* The text of this operation, given as a task's Resource; NULL: it is not known here. */
const char *states_answer_shape(struct tt_str resource);

struct states_answer {
    bool is_complete;  /* fields that an answer always has must be there */
    char problem[200]; /* what is wrong */
};
/* False: the value cannot be such an answer; ->problem says why. */
bool states_answer_check(struct states_answer *answer, const char *shape, yyjson_mut_val *value);

#endif
