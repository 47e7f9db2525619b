/* The store record t/node-reservations/<node>, which the scheduler keeps while tenants' victims
 * terminate. Admission then keeps tenants' pods of lower priority off the node (ADR 0583).
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_WORKLOADS_NODE_RESERVATION_H
#define MODEL_KINDS_WORKLOADS_NODE_RESERVATION_H

#include "base/buf.h"

#define TT_RESERVATION_TABLE "node-reservations"
#define TT_NOT_RESERVED      INT64_MIN
/* The annotation of a tenant's bound pod whose requests the scheduler may not have observed. The
 * agent postpones their allocation until a controller removes it (ADR 0618). */
#define TT_ALLOCATION_GATE_ANNOTATION "tutti.dev/allocation-gate"
/* The value of a gate that only orders commits, and that the agent ignores after a timeout. With
 * any other value, the requests count only once the scheduler has approved them (ADR 0685). */
#define TT_GATE_EXPIRING "true"
/* The value for a pod without approved requests. A resized pod has "<millicores>,<bytes>" instead,
 * which are its previous requests. */
#define TT_GATE_NEW_POD "new"

/* Appends the JSON text of a reservation for pods of at least `priority`. */
void tt_reservation_write(struct tt_buf *json, int64_t priority);
/* Returns the priority in the JSON text of a reservation, or TT_NOT_RESERVED if it has none. */
int64_t tt_reservation_priority(struct tt_str json);

#endif
