/* Resolves the modules of Stacks. A module is a Stack manifest in a file, or in the files of a
 * directory. Each resource with `module` becomes a nested Stack, so the server never reads a file.
 *
 * Ownership: included documents are allocated in the manifest's arena.
 * Thread: one at a time.
 * Errors: messages have the form "FILE:LINE: message". */
#ifndef CTL_STACK_MODULE_H
#define CTL_STACK_MODULE_H

#include "ctl/stack/values.h"

/* Reads the manifests like ctl_manifest_read, replaces each `module` resource with a nested Stack,
 * applies `values` (ctl_values_apply), and names the modules' unnamed objects. Omits top-level
 * Stacks from files that are used as modules, and values files found in a directory. */
int ctl_manifest_resolve(struct ctl_manifest *manifest, const struct tt_option_values *files,
                         bool recursive, const struct ctl_values *values,
                         struct tt_err *err) TT_MUST_USE;

#endif
