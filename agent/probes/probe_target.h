/* Builds the target address and HTTP request of a probe or hook.
 * Source: Kubernetes API, HTTPGetAction and TCPSocketAction.
 *
 * Ownership: the pod is borrowed for the call; the caller's `request` must outlive the probe.
 * Thread: any.
 * Errors: TT_ETOOLARGE. */
#ifndef AGENT_PROBES_PROBE_TARGET_H
#define AGENT_PROBES_PROBE_TARGET_H

#include "agent/pod/pod.h"
#include "agent/probes/probe.h"

struct probe_subject {
    const struct pod *pod;
    size_t index;       /* container index */
    const char *pod_ip; /* default host, unless the action names one */
};
/* Resolves `port`, a JSON number or the name of a port of the subject's container, to a port
 * number. Returns 0 if the name is unknown or the number is not in 1-65535. */
uint16_t probe_port(const struct probe_subject *subject, yyjson_val *port);
/* Sets the probe's host, port, is_tls and request from the httpGet action `get`. Initializes
 * `request` with the request text; the caller frees it after the probe, and also on failure. Omits
 * headers that contain a line break. Returns TT_EINVALID if the host contains one, or TT_ETOOLARGE
 * if the text exceeds 8 KiB. */
int probe_init_http(struct probe *probe, const struct probe_subject *subject, yyjson_val *get,
                    struct tt_buf *request, struct tt_err *err) TT_MUST_USE;
/* Sets the probe's host and port from the tcpSocket or httpGet action `target`. The host defaults
 * to subject->pod_ip. The port is 0 if its name is unknown or its number is not in 1-65535. */
void probe_init_tcp(struct probe *probe, const struct probe_subject *subject, yyjson_val *target);

#endif
