/* Validates the string formats that CRD schemas can specify, such as date-time, ipv4 and uuid.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: none; as in OpenAPI, an unknown format accepts every string. */
#ifndef MODEL_CRD_FORMAT_H
#define MODEL_CRD_FORMAT_H

#include "base/str.h"

bool schema_format_check(struct tt_str format, struct tt_str text);
/* Reports whether `format` is an OpenAPI string format, such as "date-time", that
 * schema_format_check validates. That function accepts every string for an unknown format. */
bool schema_format_is_known(struct tt_str format);

#endif
