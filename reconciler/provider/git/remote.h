/* Prepares the files that make Git and OpenSSH connect to one remote, at checked addresses and with
 * only the request's credentials, and explains their failures.
 *
 * Ownership: a remote has copies of its arguments, and wipes them when it is finalized.
 * Thread: one at a time.
 * Errors: as listed in fetch.h. */
#ifndef RECONCILER_PROVIDER_GIT_REMOTE_H
#define RECONCILER_PROVIDER_GIT_REMOTE_H

#include "reconciler/provider/git/fetch.h"
#include "reconciler/provider/process.h"

enum { GIT_REMOTE_FILES_MAX = 4 };

struct git_remote {
    struct tt_arena *arena; /* holds all strings */
    struct tt_str text;     /* the URL */
    struct tt_git_url url;
    struct tt_git_credentials credentials;
    struct tt_str authorization; /* the encoded credentials of the HTTP header; may be empty */
    /* For the working directory of a command that connects; "gitconfig" names the remote "origin".
     * Set by git_remote_resolve. */
    struct tt_process_file files[GIT_REMOTE_FILES_MAX];
    size_t file_count;
};

/* Validates the request's URL and credentials, and checks the host against the allowlist. Call
 * git_remote_fini even on failure. */
int git_remote_init(struct git_remote *remote, const struct tt_git_request *request,
                    const char *egress_hosts, struct tt_err *err) TT_MUST_USE;
void git_remote_fini(struct git_remote *remote);
/* Resolves the host, which blocks, and fills in remote->files. Returns TT_EUNAVAILABLE if
 * resolution fails, and TT_EFORBIDDEN if any address is link-local or a cloud metadata address. */
int git_remote_resolve(struct git_remote *remote, struct tt_err *err) TT_MUST_USE;
/* Converts `log`, the stderr of a failed Git command for `ref`, to an error. Returns its code. */
int git_remote_explain(const struct git_remote *remote, const char *ref, struct tt_str log,
                       struct tt_err *err) TT_MUST_USE;
/* Reports that the remote has no branch or tag `ref`, and returns TT_ENOTFOUND. */
int git_remote_fail_missing(const char *ref, struct tt_err *err) TT_MUST_USE;

#endif
