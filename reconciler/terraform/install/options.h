/* The operator's settings for installing and running Terraform providers.
 *
 * Ownership: the strings outlive the effector; each is NULL if its option is not given.
 * Thread: immutable.
 * Errors: messages name the option. */
#ifndef RECONCILER_TERRAFORM_INSTALL_OPTIONS_H
#define RECONCILER_TERRAFORM_INSTALL_OPTIONS_H

#include "base/err.h"

struct tt_install_options {
    const char *allow;            /* source patterns; NULL: only what filesystem mirrors hold */
    const char *mirrors;          /* directories, https URLs and "direct"; NULL: "direct" */
    const char *ca_file;          /* for registries and network mirrors */
    const char *proxy, *no_proxy; /* for downloads and for provider processes */
};
int tt_install_options_check(const struct tt_install_options *options,
                             struct tt_err *err) TT_MUST_USE;

#endif
