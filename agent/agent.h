/* The node agent: connects the runtime driver, API client, pod informer, pod sync, Node object and
 * log server, and stops them in reverse order.
 *
 * Ownership: the agent owns all of its components.
 * Thread: call agent_new, agent_run and agent_free on the main thread, which runs the loop.
 * Errors: startup errors name the option or file; later errors are logged and retried. */
#ifndef AGENT_AGENT_H
#define AGENT_AGENT_H

#include "agent/agent_options.h"

struct agent;
int agent_new(const struct agent_options *options, struct agent **ret_agent,
              struct tt_err *err) TT_MUST_USE;
/* Runs the agent until SIGTERM or SIGINT. Containers are left running. */
int agent_run(struct agent *agent, struct tt_err *err) TT_MUST_USE;
void agent_free(struct agent *agent); /* accepts NULL */

#endif
