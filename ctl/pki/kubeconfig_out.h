/* Writes a kubeconfig for credentials that are in memory (cmd_kubeconfig.c).
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: those of base/file.h; TT_EBADREQUEST for an invalid certificate. */
#ifndef CTL_PKI_KUBECONFIG_OUT_H
#define CTL_PKI_KUBECONFIG_OUT_H

#include "base/err.h"

/* Atomically creates or replaces the file `path`, with mode 0600, as a kubeconfig for the
 * comma-separated URLs `servers`, with the PEM texts embedded. Its only context has the namespace
 * "default"; the cluster and user names come from the certificate. */
int ctl_kubeconfig_write(const char *path, const char *servers, const char *ca_pem,
                         const char *cert_pem, const char *key_pem, struct tt_err *err) TT_MUST_USE;

#endif
