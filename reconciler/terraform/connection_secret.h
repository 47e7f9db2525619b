/* Writes the attributes of a managed resource to the Secret that spec.writeConnectionSecretToRef
 * names, as Crossplane does. The object owns the Secret.
 *
 * Ownership: as for the pass.
 * Thread: the engine's loop.
 * Errors: those of a pass. */
#ifndef RECONCILER_TERRAFORM_CONNECTION_SECRET_H
#define RECONCILER_TERRAFORM_CONNECTION_SECRET_H

#include "reconciler/terraform/resource.h"

/* Creates or updates the Secret from the last run, deletes the one that the object named before,
 * and records the name in status.connectionSecret. Does nothing unless that run succeeded and the
 * object is not being deleted. If the Secret cannot be written, as when the object does not own it,
 * sets *ret_problem (otherwise "") and returns TT_OK, unless the pass is full or pending. */
int resource_write_secret(struct resource_pass *res, struct tt_str *ret_problem,
                          struct tt_err *err) TT_MUST_USE;

#endif
