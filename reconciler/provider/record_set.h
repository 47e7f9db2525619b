/* The request and result format of record set effects, shared by all DNS providers.
 *
 * Ownership: strings are borrowed from the request or allocated in the arena.
 * Thread: any.
 * Errors: TT_EINVALID for too many values. */
#ifndef RECONCILER_PROVIDER_RECORD_SET_H
#define RECONCILER_PROVIDER_RECORD_SET_H

#include "reconciler/engine/effects/effector.h"
#include "reconciler/provider/dns_message.h"

/* Reads a DNS record set from the effect's request into *ret: its zone, name, type and ttl, and its
 * values from the field named by `values`. The ttl defaults to 300 seconds. Returns TT_EINVALID for
 * more than DNS_VALUES_MAX values. */
int record_set_read(struct tt_effect_call *call, const char *values, struct dns_record_set *ret,
                    struct tt_err *err) TT_MUST_USE;
/* Reports whether the observed DNS records have the same values and TTL as the desired `set`, whose
 * values may be in any order. observed->values must be canonical and sorted. Ignores the TTL if
 * there are no records. Returns false if a desired value is invalid. */
bool record_set_matches(const struct dns_record_set *set, const struct dns_response *observed,
                        struct tt_arena *arena);
/* Writes the result of a refresh: {"values": [...], "rdata": [...], "ttl": 300, "wanted": [...],
 * "matches": true}. A write passes `rdata` back as `expected`. `wanted` holds the desired values in
 * canonical form, for comparison with `values`; it is absent if they are invalid. */
void record_set_write_result(const struct dns_record_set *set, const struct dns_response *observed,
                             struct tt_arena *arena, struct tt_buf *json);

#endif
