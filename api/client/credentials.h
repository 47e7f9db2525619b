/* Provides the current credential of a kubeconfig user: a TLS context and an Authorization header.
 *
 * A token file is read before each request. An exec plugin runs before the first request, and again
 * once its credential has expired or a server has rejected it.
 *
 * Ownership: reference-counted. The kubeconfig loader fills in the sources; afterwards only
 * tt_credentials_update changes them.
 * Thread: any. tt_credentials_get blocks while a plugin runs; a daemon sets plugin_timeout_ms.
 * Errors: TT_EUNAUTHORIZED if a source yields no credential; messages never contain a secret. */
#ifndef API_CLIENT_CREDENTIALS_H
#define API_CLIENT_CREDENTIALS_H

#include <uv.h>

#include "api/client/exec_plugin.h"
#include "lib/http/server.h"
#include "lib/tls/client_context.h"

enum { TT_IMPERSONATION_HEADERS_MAX = 48 };

/* A copy of the credential at one time. Release it with tt_credential_fini. */
struct tt_credential {
    struct tt_tls_context *tls; /* the same pointer for as long as the certificate is the same */
    char *authorization;        /* value of the header; may be NULL */
    char *cert_pem, *key_pem;   /* may be NULL */
    uint64_t generation;        /* counts the runs of the plugin */
};
void tt_credential_fini(struct tt_credential *credential); /* accepts a zeroed credential */

struct tt_credentials {
    /* Sources; each may be NULL. Strings are in the arena. */
    struct tt_arena *arena;
    struct tt_tls_client_config tls;
    const char *token;
    const char *token_file; /* takes precedence over `token` */
    const char *basic;      /* base64 of USER:PASSWORD */
    const struct tt_exec_plugin *exec;
    struct tt_http_header impersonation[TT_IMPERSONATION_HEADERS_MAX];
    size_t impersonation_count;
    /* If not 0, the plugin is killed after this time, and is not run for a few seconds after a
     * failure. */
    uint64_t plugin_timeout_ms;
    /* Internal state, guarded by the lock. */
    uv_mutex_t lock;
    uint32_t ref_count;
    struct tt_credential current;
    uint64_t expires_ms;   /* Unix time at which to run the plugin again */
    uint64_t retry_ms;     /* monotonic time until which `failure` is returned */
    struct tt_err failure; /* of the last run of the plugin */
};
struct tt_credentials *tt_credentials_new(void);
struct tt_credentials *tt_credentials_ref(struct tt_credentials *credentials);
void tt_credentials_unref(struct tt_credentials *credentials); /* accepts NULL */
/* Refreshes the credential if necessary and copies it to *ret, which must be zeroed or hold an
 * earlier copy. Releases that copy even on failure. If the token file is unreadable or empty, keeps
 * the previous token, if any. */
int tt_credentials_get(struct tt_credentials *credentials, struct tt_credential *ret,
                       struct tt_err *err) TT_MUST_USE;
/* Records that a server rejected `credential`, so that the next tt_credentials_get runs the plugin
 * again, unless it has run since `credential` was copied. Returns true if the source is a plugin or
 * a token file, which may have a new credential. */
bool tt_credentials_reject(struct tt_credentials *credentials,
                           const struct tt_credential *credential);
/* Takes over the sources of `newer`, a later load of the same kubeconfig, if its CA, certificate,
 * key or token differs. Returns whether it did; a change of only the plugin, token file or password
 * is ignored. Neither argument may use impersonation, and `newer` must only be released
 * afterwards. */
bool tt_credentials_update(struct tt_credentials *credentials, struct tt_credentials *newer);
/* Writes the Authorization and Impersonate-* headers, which borrow from both arguments, and returns
 * their number. */
size_t tt_credentials_headers(const struct tt_credentials *credentials,
                              const struct tt_credential *credential,
                              struct tt_http_header out[1 + TT_IMPERSONATION_HEADERS_MAX]);

#endif
