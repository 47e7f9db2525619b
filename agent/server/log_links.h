/* Publishes container logs at the paths that log shippers read (ADR 0444):
 *
 *   DIR/pods                                        a bind mount of ROOT/logs
 *   DIR/containers/POD_NAMESPACE_CONTAINER-ID.log   a symlink to an instance's log in DIR/pods
 *
 * Ownership: arguments are borrowed.
 * Thread: the loop thread.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_SERVER_LOG_LINKS_H
#define AGENT_SERVER_LOG_LINKS_H

#include "base/map.h"

/* Creates ROOT/logs and DIR/containers, and bind-mounts ROOT/logs on DIR/pods unless it is already
 * mounted there. Returns TT_EEXISTS if DIR/pods contains other files. */
int log_links_open(const char *root, const char *dir, struct tt_err *err) TT_MUST_USE;
/* Creates a symlink in DIR/containers for each entry of `links`, which maps a name to its target,
 * and removes the other symlinks there that point into DIR/pods. An existing name keeps its target.
 * Returns false if it cannot open the directory or create a symlink. */
bool log_links_update(const char *dir, const struct tt_map *links);

#endif
