/* Lists the effects that wait for the end of the pause that follows a restore.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: those of a scan, or a full buffer. */
#ifndef API_ROUTES_PAUSE_H
#define API_ROUTES_PAUSE_H

#include "base/buf.h"
#include "store/store.h"

/* Appends the response of GET /tutti/v1/cluster/effects. The namespaces share the limit on its
 * items (base/share.h), so that a tenant cannot hide the effects of the others. */
int api_pause_write_effects(struct tt_version *version, struct tt_buf *buf,
                            struct tt_err *err) TT_MUST_USE;

#endif
