/* Record sets as effects ask for them and tell them, whoever keeps the zone.
 *
 * Ownership: texts borrow from the request, or lie in the arena. Thread: any. Errors: TT_EINVALID
 * for more values than a set may have. */
#ifndef RECONCILER_PROVIDER_RECORD_SET_H
#define RECONCILER_PROVIDER_RECORD_SET_H

#include "reconciler/engine/effects/effector.h"
#include "reconciler/provider/dns_message.h"

/* zone, name, type and ttl of the request, with the values in its field `values`. */
int record_set_read(struct tt_effect_call *call, const char *values, struct dns_record_set *ret,
                    struct tt_err *err) TT_MUST_USE;
/* What is there is as the set wants it. */
bool record_set_fits(const struct dns_record_set *set, const struct dns_answer *there,
                     struct tt_arena *arena);
/* The result of a look: {"values": […], "rdata": […], "ttl": 300, "wanted": […], "matches": true}.
 * A write gives `rdata` back as `expected`. `wanted`: the set's values as `values` would have them,
 * so that plans can compare the two; not there when they are none of their type. */
void record_set_tell(const struct dns_record_set *set, const struct dns_answer *there,
                     struct tt_arena *arena, struct tt_buf *json);

#endif
