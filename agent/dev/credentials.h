/* The keys, certificates and client configuration of a development cluster.
 *
 * Ownership: arguments are borrowed.
 * Thread: the only thread; calls block.
 * Errors: name the file; those of process.h. */
#ifndef AGENT_DEV_CREDENTIALS_H
#define AGENT_DEV_CREDENTIALS_H

#include "agent/dev/state.h"

/* Creates the encryption key and the CA if necessary, issues new certificates to the server, the
 * agent and the administrator, and writes admin.kubeconfig. Replaces a CA that expires within a
 * year. Fails if the server has data but the encryption key is missing. */
int dev_credentials_issue(const struct dev_state *state, struct tt_err *err) TT_MUST_USE;
/* Applies the ServiceAccount default/aws with the roles edit and tutti:worker in its namespace,
 * creates its access key if necessary, and writes aws.env, a shell script that configures the AWS
 * CLI. Fails until the server accepts writes. */
int dev_credentials_write_aws(const struct dev_state *state, struct tt_err *err) TT_MUST_USE;

#endif
