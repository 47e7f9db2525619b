/* Applies changed files to the running HAProxy through its runtime API (ADR 0492).
 *
 * Ownership: arguments are borrowed.
 * Thread: one; the function blocks.
 * Errors: after a failure, HAProxy may have applied part of the change and needs a reload. */
#ifndef AGENT_INGRESS_RUNTIME_H
#define AGENT_INGRESS_RUNTIME_H

#include "base/buf.h"

enum { RUNTIME_PAYLOAD_MAX = 15 << 10 }; /* a larger certificate requires a reload */

/* Updates the HAProxy of `dir`, which has loaded the file `name` with the content `before`, to the
 * content `after`. Returns false if the change requires a reload. */
bool runtime_update(const char *dir, const char *name, struct tt_str before, struct tt_str after);

#endif
