/* Names the chains. */
#include "audit/reader.h"

const char *tt_audit_chain_name(enum tt_audit_chain chain)
{
    static const char *const names[TT_AUDIT_CHAIN_COUNT] = {"users", "system", "overflow"};
    return names[chain];
}
