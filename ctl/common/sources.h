/* Reads the manifests that -f names, for a command that sends them to the cluster.
 *
 * Ownership: arguments are borrowed; the manifest owns its objects.
 * Thread: one at a time.
 * Errors: messages have the form "FILE:LINE: message". */
#ifndef CTL_COMMON_SOURCES_H
#define CTL_COMMON_SOURCES_H

#include "ctl/common/session.h"
#include "ctl/stack/module.h"

/* Reads `files` into `manifest`, applies `values` and includes Stack modules
 * (ctl_manifest_resolve). Returns TT_EBADREQUEST if an object has no metadata.name or, if
 * --namespace was given, a namespaced object specifies a different namespace. `args` must have a
 * session, which is used to look up the scope of kinds. */
int ctl_sources_read(const struct ctl_args *args, const struct tt_option_values *files,
                     bool recursive, const struct ctl_values *values, struct ctl_manifest *manifest,
                     struct tt_err *err) TT_MUST_USE;

#endif
