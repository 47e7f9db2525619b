/* Finds the namespaces whose tenants can reserve the resources of all nodes (ADR 0500), or hide
 * external host names (ADR 0911).
 *
 * Ownership: arguments are borrowed.
 * Thread: that of the reader.
 * Errors: none; a failed read is reported, unless the caller lacks the permission. */
#ifndef MODEL_VIEW_DOCTOR_DOCTOR_TENANTS_H
#define MODEL_VIEW_DOCTOR_DOCTOR_TENANTS_H

#include "model/view/reader.h"

/* Appends one recommendation to the array that `w` has open if several namespaces have tenants, and
 * any of them lacks a ResourceQuota for CPU, memory or storage. Appends another if a namespace
 * with tenants is named like a common DNS domain. */
void doctor_check_tenants(const struct tt_view_reader *reader, struct tt_json_writer *w);

#endif
