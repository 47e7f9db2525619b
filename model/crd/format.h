/* The formats of texts that schemas of users may name: date-time, ipv4, uuid …
 *
 * Ownership: none. Thread: any. Errors: none; an unknown format passes everything, as in OpenAPI.
 */
#ifndef MODEL_CRD_FORMAT_H
#define MODEL_CRD_FORMAT_H

#include "base/str.h"

bool schema_format_check(struct tt_str format, struct tt_str text);
/* False: schema_format_check passes everything for this one. */
bool schema_format_is_checked(struct tt_str format);

#endif
