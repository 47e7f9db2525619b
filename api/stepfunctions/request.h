/* Checks a request against the constraints of botocore's Step Functions model before its operation
 * runs, and derives response members from a definition.
 *
 * Ownership: results are in the call's arena.
 * Thread: the worker's.
 * Errors: sent with states_fail. */
#ifndef API_STEPFUNCTIONS_REQUEST_H
#define API_STEPFUNCTIONS_REQUEST_H

#include "api/stepfunctions/call.h"

enum { STATES_TAGS_MAX = 50 }; /* of one resource */

/* Checks the type, length, range and enum values of the request's common members and tags, whether
 * or not `operation` uses them. Ignores unknown and null members. Checks that a required member is
 * present only where the operation does not do so itself. Returns false after responding with an
 * error. */
bool states_check_request(struct states_call *call, const char *operation);
/* Responds with the error for a request body that cannot be parsed as a JSON object. */
void states_reject_body(struct states_call *call, struct tt_str body);
/* Returns false after responding with InvalidEncryptionConfiguration if the request's
 * encryptionConfiguration has the type CUSTOMER_MANAGED_KMS_KEY or any kmsKeyId. Otherwise returns
 * true. */
bool states_check_encryption(struct states_call *call);
/* Reports whether the response may include definitions, inputs and outputs, which it may unless the
 * request's includedData is METADATA_ONLY. */
bool states_includes_data(const struct states_call *call);
/* Adds variableReferences to `response`: a map from each state's name to the variables that the
 * state reads. Adds nothing if there are none, or `definition` has no "Assign" or is not valid
 * JSON. Returns false if out of memory. */
bool states_add_variable_references(const struct states_call *call, yyjson_mut_val *response,
                                    struct tt_str definition) TT_MUST_USE;

#endif
