/* What a look at the whole cluster says: each finding with the command that comes next.
 *
 * Pure: what was asked of the servers goes in, text comes out. Ownership: facts are borrowed.
 * Thread: any. Errors: what a server did not say is a finding, no error. */
#ifndef CTL_CLUSTER_DOCTOR_H
#define CTL_CLUSTER_DOCTOR_H

#include <yyjson.h>

#include "base/buf.h"

struct ctl_doctor_facts {
    yyjson_val *status;           /* /tutti/v1/cluster, of the leader if there is one */
    const struct tt_str *metrics; /* /metrics of each member of status; empty: no answer */
    yyjson_val *nodes;            /* items of /api/v1/nodes; NULL: not to be had */
    uint64_t now_s;               /* Unix time */
};
/* Appends the findings, worst first; returns how many. */
uint32_t ctl_doctor_write(const struct ctl_doctor_facts *facts, struct tt_buf *text);

#endif
