/* Time zones: UTC offsets from compiled zone files (TZif, RFC 8536).
 *
 * Ownership: the caller frees a zone with tt_zone_free.
 * Thread: any, once loaded.
 * Errors: TT_EBADREQUEST for invalid TZif data, TT_ENOTFOUND for a zone that is not installed on
 * the host. */
#ifndef BASE_ZONE_H
#define BASE_ZONE_H

#include "base/err.h"
#include "base/str.h"

struct tt_zone;
int tt_zone_parse(struct tt_str bytes, struct tt_zone **ret_zone, struct tt_err *err) TT_MUST_USE;
/* Loads a zone such as "Europe/Berlin" from /usr/share/zoneinfo, blocking on the read. The caller
 * frees *ret_zone with tt_zone_free. Returns TT_EBADREQUEST for a malformed name or file, and
 * TT_ENOTFOUND if the zone is not installed. */
int tt_zone_read(struct tt_str name, struct tt_zone **ret_zone, struct tt_err *err) TT_MUST_USE;
void tt_zone_free(struct tt_zone *zone); /* accepts NULL */
/* Returns the time zone's offset from UTC, in seconds, at the Unix time `utc`: local time is UTC
 * plus the result. After the file's last transition, the last offset applies: the file's rule for
 * later daylight saving time is ignored. Returns 0 if `zone` is NULL. */
int64_t tt_zone_offset(const struct tt_zone *zone, int64_t utc);

#endif
