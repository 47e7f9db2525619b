/* Diagnoses a cluster from data collected from its servers, and suggests a next command for each
 * finding. Performs no I/O.
 *
 * Ownership: the input is borrowed.
 * Thread: any.
 * Errors: none; a server that did not respond is reported as a finding. */
#ifndef CTL_CLUSTER_DOCTOR_H
#define CTL_CLUSTER_DOCTOR_H

#include <yyjson.h>

#include "base/buf.h"

struct ctl_doctor_input {
    yyjson_val *status;           /* /tutti/v1/cluster, from the leader if any */
    const struct tt_str *metrics; /* /metrics in status.members order; empty: no response */
    yyjson_val *nodes;            /* items of /api/v1/nodes; NULL if unavailable */
    yyjson_val *quarantines;      /* all Quarantines; NULL if unavailable */
    yyjson_val *leases;           /* the nodes' Leases; NULL if unavailable */
    uint64_t leases_age_s;        /* time from requesting `status` to receiving `leases` */
    uint64_t now_s;               /* Unix time */
};
/* Diagnoses the cluster from the collected status, metrics and nodes. Appends the problems found to
 * `text`, with suggested next steps, in the order quorum, servers, versions, nodes. Returns their
 * number. */
uint32_t ctl_doctor_write(const struct ctl_doctor_input *input, struct tt_buf *text);

#endif
