/* Diagnoses a cluster from data collected from its servers, and suggests a next command for each
 * finding. Performs no I/O.
 *
 * Ownership: the input is borrowed.
 * Thread: any.
 * Errors: none; a server that did not respond is reported as a finding. */
#ifndef MODEL_VIEW_DOCTOR_DOCTOR_H
#define MODEL_VIEW_DOCTOR_DOCTOR_H

#include <yyjson.h>

#include "base/buf.h"
#include "model/view/reader.h"

struct tt_doctor_input {
    yyjson_val *status;           /* /tutti/v1/cluster, from the leader if any */
    const struct tt_str *metrics; /* /metrics in status.members order; empty: no response */
    /* In the same order, the TLS error that prevented a response, or NULL. May be NULL itself. */
    char *const *tls_errors;
    /* The following are NULL if unavailable. Nodes and Leases are ordered by name. */
    yyjson_val *nodes, *leases, *quarantines;
    uint64_t leases_age_s;               /* time from requesting `status` to reading `leases` */
    uint64_t now_s;                      /* Unix time */
    const char *incomplete;              /* why the nodes were not checked; may be NULL */
    const struct tt_view_reader *reader; /* for RoleBindings, quotas and pools; may be NULL */
};
/* Appends the diagnosis as JSON (docs/reference/views.md): the servers, the findings and the
 * recommendations. The findings are in the order quorum, pause after a restore, servers, versions,
 * quarantines, nodes, pools. */
void tt_doctor_write(const struct tt_doctor_input *input, struct tt_buf *out);

#endif
