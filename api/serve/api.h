/* The core of the API server: connections, authentication, authorization, reads, writes and
 * responses. It serves the features that it is given (README.md explains how to add one).
 *
 * One struct tt_api holds the state that all API threads share, and is immutable once the workers
 * run. Each thread has one worker, which owns an HTTP server, its watches and its requests. Reads
 * use published store versions; linearizable reads wait for a read index that all requests of a
 * loop iteration share. Writes are admitted against a version, compared row by row when applied,
 * and admitted again if a compare fails.
 *
 * Ownership: the config's pointers are borrowed and must outlive the API.
 * Thread: create the API and its workers before the loops start, and free them after the loops end.
 * Stop a worker on its own loop.
 * Errors: request errors are sent to the client as a meta/v1 Status. */
#ifndef API_SERVE_API_H
#define API_SERVE_API_H

#include "api/admission/preview.h"
#include "api/admission/seal.h"
#include "base/clock.h"
#include "base/work.h"
#include "lib/http/server.h"
#include "lib/tls/context.h"
#include "lib/tls/seal.h"
#include "model/schema/registry.h"
#include "store/proposer.h"
#include "store/store.h"

struct api_dialect;
struct api_feature;
struct tt_api;
struct tt_audit_log;
struct tt_browser_origin;
struct tt_metric_store;
struct tt_scanner;
struct tt_webhook_caller;
struct tt_api_worker;

enum { TT_API_WORKERS_MAX = 64 };

struct tt_api_config {
    struct tt_store *store;            /* source of published versions */
    struct tt_registry *registry;      /* each request uses a snapshot of it */
    struct tt_proposer *proposer;      /* for all writes except membership changes */
    struct tt_cluster *cluster;        /* read indexes, status, membership changes */
    struct tt_previewer *previewer;    /* previews external effects for plans; may be NULL */
    const struct tt_clock *clock;      /* for deadlines, ages and timestamps */
    const struct tt_sealer *sealer;    /* if NULL, Secrets cannot be read or written */
    struct tt_seal_ring *key_ring;     /* the sealer's keys; may be NULL */
    const char *key_path;              /* the file that stores them; NULL: a passphrase */
    struct tt_pool *pool;              /* compiles roles and bindings */
    struct tt_tls_context *server_tls; /* for the API's listeners; receives revocations */
    struct tt_tls_context *peer_tls;   /* for the peer listener; receives revocations; or NULL */
    struct tt_tls_context *peer_client_tls; /* for dialling peers; receives revocations; or NULL */
    /* For connecting to agents; receives revocations. If NULL, log requests get a 503. */
    struct tt_tls_context *client_tls;
    struct tt_webhook_caller *webhooks; /* calls registered webhooks; NULL skips them */
    const char *egress;                 /* hosts that webhook URLs may name; NULL: none */
    const char *ca_cert_path;           /* signs for joins and renewals; if NULL, they get a 503 */
    const char *ca_key_path;            /* the CA's private key; NULL as for ca_cert_path */
    uint32_t initial_level;             /* feature level of a new cluster; 0: the highest */
    const char *version;                /* of this build, for /version and metrics */
    const char *cluster_name;           /* the trust domain of identities */
    const struct api_feature *const *features; /* NULL-terminated */
    const struct api_dialect *dialect;      /* protocol of the signed-request listeners; or NULL */
    const struct api_dialect *path_dialect; /* protocol below a path prefix; or NULL */
    struct tt_metric_store *metric_store;   /* usage of pods and nodes; may be NULL */
    struct tt_audit_log *audit_log;         /* for audit/reader.h; may be NULL */
    /* Appends the metrics of other components to /metrics. Runs on any worker. May be NULL. */
    void (*write_metrics)(void *ctx, struct tt_buf *buf);
    void *metrics_ctx;
    struct tt_scanner *scanner; /* computes compliance reports; may be NULL */
    /* The certificate and the address of the console listener; NULL without one. */
    struct tt_tls_context *console_tls;
    const struct tt_browser_origin *console_origin;
};
struct tt_api *tt_api_new(const struct tt_api_config *config);
/* Frees the API server. Free its workers first. */
void tt_api_free(struct tt_api *api);
TT_DEFINE_AUTO(tt_api)

struct tt_api_worker_config {
    struct tt_loop *loop;         /* borrowed; runs on the worker's thread */
    const char *host;             /* numeric address to bind */
    uint16_t port;                /* 0 = any free port */
    const char *signed_host;      /* address of the dialect's listener; NULL if none */
    uint16_t signed_port;         /* its port; must not be 0 */
    const char *console_host;     /* address of the console listener; NULL if none */
    uint16_t console_port;        /* its port; must not be 0 */
    struct tt_http_limits limits; /* zero members use defaults; response backlog: 256 KiB */
    uint32_t tunnels_max;         /* agent connections for sessions and proxying; 0 = 256 */
};
/* Creates a worker and its listeners. Call it before the loop runs, at most TT_API_WORKERS_MAX
 * times. A failure is not cleaned up, so the process must then exit. */
int tt_api_worker_new(struct tt_api *api, const struct tt_api_worker_config *config,
                      struct tt_api_worker **ret_worker, struct tt_err *err) TT_MUST_USE;
uint16_t tt_api_worker_port(const struct tt_api_worker *worker);
/* Starts stopping the worker and returns: ends its watches (clients resume on another server),
 * drains its requests for up to `drain_ms` and then calls `closed`. Call it once, on the worker's
 * loop. */
void tt_api_worker_stop(struct tt_api_worker *worker, uint64_t drain_ms, void (*closed)(void *ctx),
                        void *ctx);
/* Frees a stopped worker. Call it after the `closed` callback of tt_api_worker_stop has run and the
 * loop has ended. */
void tt_api_worker_free(struct tt_api_worker *worker);

#endif
