/* Finds the namespaces whose tenants can reserve the resources of all nodes. See ADR 0500.
 *
 * Ownership: arguments are borrowed.
 * Thread: that of the reader.
 * Errors: none; a failed read is reported, unless the caller lacks the permission. */
#ifndef MODEL_VIEW_DOCTOR_DOCTOR_QUOTAS_H
#define MODEL_VIEW_DOCTOR_DOCTOR_QUOTAS_H

#include "model/view/reader.h"

/* Appends one recommendation to the array that `w` has open if several namespaces have tenants, and
 * any of them lacks a ResourceQuota for CPU, memory or storage. */
void doctor_check_quotas(const struct tt_view_reader *reader, struct tt_json_writer *w);

#endif
