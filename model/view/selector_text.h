/* Formats the selector of a workload or Service as the labelSelector of a list request.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: recorded in the buffer. */
#ifndef MODEL_VIEW_SELECTOR_TEXT_H
#define MODEL_VIEW_SELECTOR_TEXT_H

#include <yyjson.h>

#include "base/buf.h"

/* Appends a LabelSelector, or the plain label map of a Service, in the form "app=web,tier in
 * (a,b),!old". Appends nothing for an empty selector. */
void tt_selector_write(struct tt_buf *buf, yyjson_val *selector);

#endif
