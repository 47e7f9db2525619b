/* Formats the findings of a diagnosis (model/view/doctor/doctor.h).
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef CTL_CLUSTER_DIAGNOSIS_H
#define CTL_CLUSTER_DIAGNOSIS_H

#include "lib/json/json.h"

/* Appends two lines for each entry of the `findings` array of `diagnosis`: its `message`, and its
 * `next` step. Returns the number of findings. Ignores the `incomplete` field, so 0 does not mean
 * that all checks ran. */
size_t ctl_diagnosis_format(yyjson_val *diagnosis, struct tt_buf *text);

#endif
