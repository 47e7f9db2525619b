/* Whom a check or a hook of a container asks, and with which words.
 *
 * Ownership: the pod is borrowed for the call; `request` is the caller's and must outlive the
 * probe, which borrows its text. Thread: any. Errors: TT_ETOOLARGE. Source: Kubernetes API,
 * HTTPGetAction and TCPSocketAction. */
#ifndef AGENT_PROBES_PROBE_TARGET_H
#define AGENT_PROBES_PROBE_TARGET_H

#include "agent/pod/pod.h"
#include "agent/probes/probe.h"

struct probe_about {
    const struct pod *pod; /* whose container asks */
    size_t index;          /* of the container */
    const char *own_ip;    /* of the pod: asked unless the action names a host */
};
/* A number, or the name of one of the container's ports; 0: it has none such. */
uint16_t probe_port(const struct probe_about *about, yyjson_val *port);
/* Sets host, port, is_tls and, for httpGet, the request of `probe`. */
int probe_aim_http(struct probe *probe, const struct probe_about *about, yyjson_val *get,
                   struct tt_buf *request, struct tt_err *err) TT_MUST_USE;
void probe_aim_tcp(struct probe *probe, const struct probe_about *about, yyjson_val *target);

#endif
