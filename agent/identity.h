/* Manages a daemon's certificate. An agent obtains it once with a join token, and it is renewed
 * before it expires or when the cluster rotates its CA.
 *
 * The private key is generated locally and never leaves the machine; the servers receive a CSR and
 * return a certificate. Each file is replaced atomically, the key first; a reload between the two
 * writes keeps the previous pair. A node asks the servers to reissue an expired certificate. If
 * they refuse, and for a site, the log explains how to rejoin.
 *
 * Ownership: borrows the options and identity_files.
 * Thread: identity_join blocks and runs at startup; renewal runs on the loop.
 * Errors: join errors state the remedy; a failed renewal is logged and retried. */
#ifndef AGENT_IDENTITY_H
#define AGENT_IDENTITY_H

#include "agent/agent_options.h"
#include "api/client/api_client.h"
#include "lib/tls/identity.h"
#include "lib/tls/pki.h"

/* The subject of a certificate and the paths of its files. Strings are borrowed. */
struct identity_files {
    enum tt_role role;     /* agent, site or user */
    const char *name;      /* must match the certificate */
    const char *cert_path; /* PEM */
    const char *key_path;  /* PEM; generated locally */
    const char *ca_path;   /* PEM; trusted CAs */
};
/* Returns the node name and the paths of the certificate, key and CA files of an agent with these
 * options. */
struct identity_files identity_files_of(const struct agent_options *options);
/* Obtains the agent's certificate from the servers with the join token, if --token-file is set and
 * the certificate is missing or expired; otherwise does nothing. If an expired certificate cannot
 * be replaced, logs the error and succeeds, so that the node keeps running its pods. */
int identity_join(const struct agent_options *options, struct tt_err *err) TT_MUST_USE;
/* Reads and parses the PEM certificate at `path`. Blocks. */
int identity_read_certificate(const char *path, struct tt_pki_info *ret_info,
                              struct tt_err *err) TT_MUST_USE;
/* Verifies that the certificate file was issued to this node. Blocks. */
int identity_check(const struct agent_options *options, struct tt_err *err) TT_MUST_USE;

struct identity {
    const struct identity_files *files; /* borrowed */
    struct tt_api_client *client;       /* borrowed */
    struct tt_buf key;                  /* key of the pending CSR; wiped after use */
    uint64_t renew_at_ms;               /* Unix time; 0 = unknown */
    uint64_t expires_ms;                /* Unix time; 0 = unknown */
    uint64_t next_try_ms;               /* monotonic */
    uint64_t retry_ms;                  /* retry interval */
    bool is_renewing;                   /* a request is in flight (at most one) */
    uint64_t valid_from_ms;             /* Unix time; 0 = unknown */
    struct {
        uint64_t next_ms;     /* monotonic; 0 before the first tick */
        uint64_t bundle_hash; /* of the CA file when the request was sent */
        bool is_running;
    } status; /* asks the servers whether the CA is being rotated */
    struct {
        struct tt_loop *loop;                /* borrowed; NULL if reissuing is disabled */
        const struct agent_options *options; /* borrowed */
        struct tt_api_client *client;        /* owned; presents no certificate; or NULL */
        uint64_t next_try_ms, next_log_ms;   /* monotonic */
        bool is_running;
    } reissue;
};
void identity_init(struct identity *identity, const struct identity_files *files,
                   struct tt_api_client *client);
/* Makes identity_tick ask the servers in `options` to reissue a node's certificate that has expired
 * or is not valid yet. Call identity_stop_reissue before the loop ends. */
void identity_start_reissue(struct identity *identity, struct tt_loop *loop,
                            const struct agent_options *options);
void identity_stop_reissue(struct identity *identity);
/* Rereads the certificate and reschedules its renewal. Call after the files have been replaced. If
 * the certificate is unreadable, no renewal is scheduled. */
void identity_replaced(struct identity *identity);
/* Starts an asynchronous renewal of the certificate if one is due, and polls the servers for a CA
 * rotation, which may replace the CA file. Without identity_start_reissue, an expired certificate
 * is only logged. Call about once a second with the Unix time `wall_ms` and the monotonic time
 * `mono_ms`. The caller must reload its TLS contexts to use the new files. */
void identity_tick(struct identity *identity, uint64_t wall_ms, uint64_t mono_ms);
/* Wipes the key of the pending CSR. No renewal may be in flight: close the client first. */
void identity_fini(struct identity *identity);

#endif
