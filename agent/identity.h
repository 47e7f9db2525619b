/* A daemon's certificate: an agent gets it once with a join token; it is renewed before it ends.
 *
 * The key is made here and never leaves the machine; servers get a request and answer with a
 * certificate. Files are replaced atomically, the key first; whoever reloads in between keeps what
 * it has. A certificate that has ended is renewed by nobody: the log says how to join again.
 * Ownership: options and files are kept. Thread: join at start-up (blocks); the renewer on the
 * loop. Errors: join says what to do; a failed renewal is logged and tried again. */
#ifndef AGENT_IDENTITY_H
#define AGENT_IDENTITY_H

#include "agent/agent_options.h"
#include "api/client/api_client.h"
#include "lib/tls/identity.h"

/* Whose certificate it is, and where it lies. Texts are kept. */
struct identity_files {
    enum tt_role role;     /* agent, site or user */
    const char *name;      /* the certificate says the same */
    const char *cert_path; /* PEM */
    const char *key_path;  /* likewise; made here */
    const char *ca_path;   /* whom it trusts, likewise */
};
/* Of an agent: its node's name, and the paths of the options. */
struct identity_files identity_files_of(const struct agent_options *options);
/* With --token-file and no certificate yet, or one that has ended: asks for one. Else does
 * nothing. One that has ended stays where none is given: the node goes on keeping its pods. */
int identity_join(const struct agent_options *options, struct tt_err *err) TT_MUST_USE;

struct identity {
    const struct identity_files *files; /* kept */
    struct tt_api_client *client;       /* kept; carries the request */
    struct tt_buf key;                  /* of the running request; wiped */
    uint64_t renew_at_ms;               /* Unix time; 0: not known */
    uint64_t ends_ms;                   /* Unix time of its end; 0: not known */
    uint64_t next_try_ms;               /* monotonic */
    uint64_t retry_ms;                  /* between two tries */
    bool is_renewing;                   /* a request is under way: at most one */
};
void identity_init(struct identity *identity, const struct identity_files *files,
                   struct tt_api_client *client);
/* The files are others now. */
void identity_replaced(struct identity *identity);
/* Call about every second; renewed certificates are found by whoever reloads files. */
void identity_tick(struct identity *identity, uint64_t wall_ms, uint64_t mono_ms);
void identity_fini(struct identity *identity);

#endif
