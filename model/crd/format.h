/* Validates the string formats that CRD schemas can specify, such as date-time, ipv4 and uuid.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none; as in OpenAPI, an unknown format accepts every string. */
#ifndef MODEL_CRD_FORMAT_H
#define MODEL_CRD_FORMAT_H

#include "base/str.h"

/* Reports whether `text` is valid for the OpenAPI string format `format`, such as "date-time".
 * Returns true for an unknown format. */
bool schema_format_check(struct tt_str format, struct tt_str text);
/* Reports whether `format` is in the fixed list of OpenAPI formats that schema_format_check knows.
 * The list includes password, int32, int64, float and double, which accept every string. */
bool schema_format_is_known(struct tt_str format);

#endif
