/* Fetches the manifests of one directory of a Git repository with the `git` program (ADR 0473).
 *
 *   open    fetcher = tt_git_fetcher_new(loop, &config)
 *   start   tt_git_fetch_start(fetcher, &request, &fetch, err)  → request.done, once, later
 *   cancel  tt_git_fetch_cancel(fetch)                          → request.done, once, later
 *   close   tt_git_fetcher_close(fetcher)
 *
 * A fetch has no side effects outside its cache, so it is always safe to repeat.
 *
 * Ownership: a request is copied. The outcome is valid until `done` returns, except for its
 * manifests, which `done` takes.
 * Thread: the loop's. Name resolution, disk access and parsing run on the fetcher's own threads.
 * Errors: messages name the remedy and never contain credentials. The codes are:
 *
 *   TT_EINVALID       the URL, ref, path or credentials are malformed
 *   TT_EFORBIDDEN     --egress does not allow the host, or it has a metadata address
 *   TT_EUNAUTHORIZED  the remote rejected the credentials, or requires some
 *   TT_ETLS           the remote's certificate or SSH host key is not trusted
 *   TT_ENOTFOUND      the repository, branch, tag or commit does not exist
 *   TT_ETOOLARGE      the commit exceeds a limit on download size or memory
 *   TT_ETIMEOUT       the fetch timed out or was cancelled
 *   TT_EBUSY          too many fetches are running, or another one is using the cache
 *   other codes       the remote is unreachable, or the server has a fault */
#ifndef RECONCILER_PROVIDER_GIT_FETCH_H
#define RECONCILER_PROVIDER_GIT_FETCH_H

#include "base/loop.h"
#include "lib/git/manifests.h"
#include "lib/git/source.h"

struct tt_sandbox;

enum { TT_GIT_HASH_SIZE = 41, TT_GIT_TEXT_SIZE = 201 }; /* including the NUL */

/* The members have the names of the keys in Flux's Secrets. Those of the other transport are
 * ignored. */
struct tt_git_credentials {
    struct tt_str username, password; /* HTTP basic authentication; the password may be a token */
    struct tt_str bearer_token;       /* an alternative to basic authentication */
    struct tt_str ca;                 /* "ca.crt": PEM; replaces the system's CAs */
    struct tt_str identity;           /* SSH private key without a passphrase; required for SSH */
    struct tt_str known_hosts;        /* required for SSH */
};

struct tt_git_commit {
    char hash[TT_GIT_HASH_SIZE];    /* "" if the fetch failed before the commit was known */
    int64_t time_s;                 /* committer date in Unix time, at most in the year 9999 */
    char author[TT_GIT_TEXT_SIZE];  /* "Name <address>"; printable UTF-8, truncated */
    char subject[TT_GIT_TEXT_SIZE]; /* printable UTF-8, truncated */
};

struct tt_git_outcome {
    int code;            /* TT_OK if the commit was read, even if its manifests have problems */
    const char *message; /* the error, unless code is TT_OK */
    bool is_unchanged;   /* the ref is still at `known_commit`; only commit.hash is set */
    /* The request's `ancestor` is neither the commit nor one of its ancestors within 200
     * generations, as after a force-push. Meaningless after an error and if `is_unchanged`. */
    bool is_rewritten;
    struct tt_git_commit commit;
    /* NULL after an error and if `is_unchanged`. Otherwise it has at least one object or problem:
     * a missing or empty directory is a problem. Free it with tt_git_manifests_free. */
    struct tt_git_manifests *manifests;
    uint64_t cpu_us; /* CPU time of Git and of the fetcher's threads, also after an error */
};

struct tt_git_request {
    struct tt_str cache_key; /* NAMESPACE/UID of the object that owns the cache */
    struct tt_str url;
    struct tt_git_ref ref;
    struct tt_str path;
    struct tt_git_credentials credentials;
    /* If set, the fetch ends early when the ref still points to this commit. Leave it empty after
     * the URL or the path has changed. */
    struct tt_str known_commit;
    struct tt_str ancestor; /* the hash to test for `is_rewritten`; may be empty */
    uint32_t timeout_ms;    /* for the whole fetch; not 0 */
    /* Reports whether the downloaded commit may be loaded into memory. If not, the fetch waits for
     * tt_git_fetch_resume, which does not count toward its timeout. May be NULL. */
    bool (*may_load)(void *ctx);
    void (*done)(void *ctx, const struct tt_git_outcome *outcome);
    void *ctx; /* must stay valid until done */
};

struct tt_git_config {
    const char *cache_dir;            /* copied; created on first use, such as DATA_DIR/git */
    const char *egress_hosts;         /* must outlive the fetcher; see base/egress.h */
    const struct tt_sandbox *sandbox; /* must outlive the fetcher; NULL: no sandbox */
    size_t fetches_max;               /* concurrent fetches */
    uint64_t download_size_max;       /* per fetch; 0: 128 MiB */
    uint64_t cache_size_max;          /* of all idle caches together; 0: 1 GiB */
};

struct tt_git_fetcher;
struct tt_git_fetcher *tt_git_fetcher_new(struct tt_loop *loop, const struct tt_git_config *config);
/* Frees the fetcher. All fetches must have completed; do not call this from `done`. Accepts NULL.
 */
void tt_git_fetcher_close(struct tt_git_fetcher *fetcher);
/* Removes the cache of `cache_key` in the background, unless a fetch is using it. Calling this is
 * optional: every download evicts the caches that exceed the size limit or have been unused for a
 * week. */
void tt_git_fetcher_remove_cache(struct tt_git_fetcher *fetcher, struct tt_str cache_key);

struct tt_git_fetch;
/* Starts a fetch. If this fails, nothing was started and `done` is not called. */
int tt_git_fetch_start(struct tt_git_fetcher *fetcher, const struct tt_git_request *request,
                       struct tt_git_fetch **ret_fetch, struct tt_err *err) TT_MUST_USE;
/* Continues a fetch for which `may_load` has returned false. Does nothing if it is not waiting. */
void tt_git_fetch_resume(struct tt_git_fetch *fetch);
/* Requests that the fetch end soon. `done` is still called; do not call this afterwards. */
void tt_git_fetch_cancel(struct tt_git_fetch *fetch);

#endif
