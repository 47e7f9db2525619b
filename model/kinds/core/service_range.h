/* The ranges from which Service cluster IPs and node ports are allocated.
 *
 * Ownership: constants.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_SERVICE_RANGE_H
#define MODEL_KINDS_CORE_SERVICE_RANGE_H

#include "base/cidr.h"

#define TT_SERVICE_RANGE_TEXT "10.96.0.0/16"
#define TT_SERVICE_DNS_TEXT   "10.96.0.10"

enum {
    TT_SERVICE_RANGE_FIRST = 0x0a600000, /* 10.96.0.0, in host byte order */
    TT_SERVICE_RANGE_BITS = 16,
    TT_SERVICE_API = TT_SERVICE_RANGE_FIRST + 1,  /* the "kubernetes" Service */
    TT_SERVICE_DNS = TT_SERVICE_RANGE_FIRST + 10, /* cluster DNS */
    TT_NODE_PORT_FIRST = 30000,
    TT_NODE_PORT_LAST = 32767,
};
static inline struct tt_cidr tt_service_range(void)
{
    return (struct tt_cidr){TT_SERVICE_RANGE_FIRST, TT_SERVICE_RANGE_BITS};
}

#endif
