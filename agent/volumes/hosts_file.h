/* The hosts file of a pod: its own names, or what the node's says, and its hostAliases.
 *
 * Ownership: the text lives in the arena. Thread: that of the loop; it reads a small file. Errors:
 * TT_ETOOLARGE. Source: Kubernetes API, HostAlias; hosts(5). */
#ifndef AGENT_VOLUMES_HOSTS_FILE_H
#define AGENT_VOLUMES_HOSTS_FILE_H

#include "agent/pod/env.h"

/* node_file: "/etc/hosts", where a pod in the node's network begins. */
int hosts_file_text(const struct env_context *context, const char *node_file,
                    struct tt_arena *arena, struct tt_str *ret_text,
                    struct tt_err *err) TT_MUST_USE;

#endif
