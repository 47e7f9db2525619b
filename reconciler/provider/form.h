/* Encodes a JSON object as application/x-www-form-urlencoded, as Step Functions does.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: reported through the buffer. */
#ifndef RECONCILER_PROVIDER_FORM_H
#define RECONCILER_PROVIDER_FORM_H

#include "base/buf.h"
#include "lib/json/json.h"

/* Appends the members of `object` as NAME=VALUE pairs. A nested member is named "a[b]".
 * `array_format` selects the form of a list: "REPEAT" (a=1&a=2), "COMMAS" (a=1,2), "BRACKETS"
 * (a[]=1&a[]=2), or otherwise a[0]=1&a[1]=2. */
void form_write(struct tt_buf *out, yyjson_val *object, struct tt_str array_format);

#endif
