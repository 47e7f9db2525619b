/* Manages the files and processes of the node's HAProxy (ADR 0439).
 *
 * HAProxy runs as a daemon and outlives the agent, so all state is in its directory `dir`. A reload
 * starts a process that takes over the listening sockets, while the previous one drains.
 *
 * Ownership: arguments are borrowed.
 * Thread: one; all functions block.
 * Errors: TT_EINVALID if HAProxy rejects its input, with HAProxy's message. */
#ifndef AGENT_INGRESS_HAPROXY_H
#define AGENT_INGRESS_HAPROXY_H

#include <sys/types.h>

#include "base/buf.h"

enum { HAPROXY_PATH_SIZE = 512, HAPROXY_PROCESSES_MAX = 64 };

struct haproxy_processes {
    pid_t current; /* accepts connections; 0: none */
    pid_t others[HAPROXY_PROCESSES_MAX - 1];
    size_t other_count;
};

/* Writes the path of a file in the directory to `out`, and returns `out`. */
const char *haproxy_path(const char *dir, const char *name, char out[HAPROXY_PATH_SIZE]);
/* Creates the directory and a self-signed default certificate, unless they exist. */
int haproxy_prepare(const char *dir, struct tt_err *err) TT_MUST_USE;
/* Atomically writes `text` to the file `name` in `dir`, unless it already has this content. Applies
 * the change to the running HAProxy if possible. Otherwise, haproxy_needs_reload reports it. */
int haproxy_put_file(const char *dir, const char *name, struct tt_str text,
                     struct tt_err *err) TT_MUST_USE;
/* Stores a certificate with its key like haproxy_put_file, after checking that HAProxy can load it.
 * Skips the check if the file `name` or `checked` in `dir` already has this content. Returns
 * TT_ETOOLARGE if its size requires a reload while four processes are draining. */
int haproxy_put_certificate(const char *dir, const char *name, struct tt_str pem,
                            const char *checked, struct tt_err *err) TT_MUST_USE;
/* Estimates the bytes that HAProxy needs for a certificate file. A missing one counts as empty. */
size_t haproxy_certificate_memory(const char *dir, const char *name);
/* Reports whether haproxy.cfg exists and either HAProxy is not running, or `is_complete` is set and
 * HAProxy has not loaded the current files. Pass false if some files could not be written. */
bool haproxy_needs_reload(const char *dir, bool is_complete);
/* Reports whether any process of this directory runs, even if the directory was removed. */
bool haproxy_is_running(const char *dir);
/* Lists the running processes of this directory. */
struct haproxy_processes haproxy_list(const char *dir);
/* Starts or reloads HAProxy. Sets *ret_draining to the number of processes that were already
 * draining, and terminates the oldest if there are more than 32. After a failure, the running
 * process continues with its configuration. */
int haproxy_reload(const char *dir, size_t *ret_draining, struct tt_err *err) TT_MUST_USE;
/* Signals HAProxy, if it is running, to release its ports and drain, and removes `dir` with its
 * contents. Does not wait for HAProxy. */
int haproxy_remove(const char *dir, struct tt_err *err) TT_MUST_USE;

#endif
