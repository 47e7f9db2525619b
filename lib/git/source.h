/* Validates the location of manifests in a Git repository: a URL, a ref and a directory. The
 * accepted forms are narrower than Git's, so that no value can name a local path, a remote helper,
 * a command-line option or a revision expression.
 *
 * Ownership: arguments are borrowed, and results point into them.
 * Thread: any.
 * Errors: TT_EINVALID. Messages never repeat a URL, which might contain a password.
 * Sources: git-fetch(1), "Git URLs", and git-check-ref-format(1). */
#ifndef LIB_GIT_SOURCE_H
#define LIB_GIT_SOURCE_H

#include "base/str.h"

enum tt_git_transport { TT_GIT_HTTPS, TT_GIT_HTTP, TT_GIT_SSH };

struct tt_git_url {
    enum tt_git_transport transport;
    struct tt_str authority; /* "host" or "host:port", as written */
    struct tt_str host;      /* a name or an IPv4 address */
    uint16_t port;           /* the transport's default if the URL has none */
};

enum tt_git_ref_type {
    TT_GIT_DEFAULT_BRANCH, /* the remote's HEAD; the name is ignored */
    TT_GIT_BRANCH,
    TT_GIT_TAG,
    TT_GIT_COMMIT, /* the name is a full SHA-1 hash in lower case */
};

struct tt_git_ref {
    enum tt_git_ref_type type;
    struct tt_str name; /* without "refs/heads/" or "refs/tags/" */
};

/* Parses https://HOST[:PORT]/PATH, http://HOST[:PORT]/PATH, ssh://USER@HOST[:PORT]/PATH or
 * USER@HOST:PATH into *ret. Rejects a URL above 1,024 bytes, credentials other than the SSH user,
 * IPv6 addresses, and a PATH that is empty, starts with "-", has characters other than letters,
 * digits and /._-~+% or, for SSH, contains "%0" or "%5". */
int tt_git_parse_url(struct tt_str url, struct tt_git_url *ret, struct tt_err *err) TT_MUST_USE;
/* Returns TT_OK if `ref` is the default branch, a full commit hash, or a valid branch or tag name
 * of at most 255 bytes that does not start with "-". */
int tt_git_check_ref(struct tt_git_ref ref, struct tt_err *err) TT_MUST_USE;
/* Validates a directory relative to the repository's root, and stores it in *ret without a leading
 * "./" and a trailing "/". The root, written as "", "." or "./", becomes "". Rejects other empty,
 * "." and ".." components, control characters, invalid UTF-8 and more than 1,024 bytes. */
int tt_git_parse_path(struct tt_str path, struct tt_str *ret, struct tt_err *err) TT_MUST_USE;

#endif
