/* Serves the cluster's Ingresses on this node (ADR 0439): watches VirtualHosts, fetches their
 * certificates, configures HAProxy, and reports the result in an annotation of the Node.
 *
 * It has its own thread and API connection, because writing files and starting HAProxy block.
 *
 * Ownership: borrows the options, the TLS context and the Service table; owns its thread.
 * Thread: call these functions from another thread.
 * Errors: ingress_new reports permanent errors; others are logged and retried. */
#ifndef AGENT_INGRESS_INGRESS_H
#define AGENT_INGRESS_INGRESS_H

#include "agent/agent_options.h"
#include "agent/network/network.h"
#include "api/client/api_client.h"

struct ingress;
int ingress_new(const struct agent_options *options, struct tt_tls_context *tls,
                struct network_tables tables, struct ingress **ret_ingress,
                struct tt_err *err) TT_MUST_USE;
/* Returns the overload manager, which `ingress` owns, or NULL if `ingress` is NULL. */
struct overload *ingress_overload(const struct ingress *ingress);
/* Stops the thread and frees `ingress`. HAProxy keeps running. Accepts NULL. */
void ingress_free(struct ingress *ingress);

#endif
