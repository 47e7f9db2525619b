/* The node agent: connects the runtime driver, API client, pod informer, pod sync, Node object and
 * HTTPS server (logs and sessions), and stops them in reverse order.
 *
 * Ownership: the agent owns all of its components.
 * Thread: call agent_new, agent_run and agent_free on the main thread, which runs the loop.
 * Errors: startup errors name the option or file; later errors are logged and retried. */
#ifndef AGENT_AGENT_H
#define AGENT_AGENT_H

#include "agent/agent_options.h"

struct agent;
/* Creates the agent and loads its certificates; fails unless the certificate was issued to this
 * node. With --token-file and a missing or expired certificate, first blocks to join the cluster.
 * `options` is copied, but its strings are borrowed until agent_free. */
int agent_new(const struct agent_options *options, struct agent **ret_agent,
              struct tt_err *err) TT_MUST_USE;
/* Starts the agent's components and blocks until SIGTERM or SIGINT, which leave the containers
 * running. Unless shutdown_s is 0, SIGUSR1 terminates the pods and then ends the run too. Returns
 * an error if a component fails to start. */
int agent_run(struct agent *agent, struct tt_err *err) TT_MUST_USE;
void agent_free(struct agent *agent); /* accepts NULL */

#endif
