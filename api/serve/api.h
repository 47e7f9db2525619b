/* The serving core: connections, who calls, what they may, reads, writes, answers. What is served
 * is the list of features it is given (README.md here says how to add one).
 *
 * One struct tt_api holds what all API threads share (immutable once the workers run); one worker
 * per thread owns an HTTP server, its watches and its requests. Reads come from published store
 * versions (linearizable ones after a read index, shared by all requests of a loop turn); writes
 * are admitted against a version, compared row by row at apply, and admitted again when a compare
 * fails.
 * Ownership: the config's pointers are kept and must outlive the API. Thread: new/free of the API
 * and of workers before the loops start and after they ended; stop on the worker's loop.
 * Errors: of requests: meta/v1 Status to the client. */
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
struct tt_webhook_caller;
struct tt_api_worker;

enum { TT_API_WORKERS_MAX = 64 };

struct tt_api_config {
    struct tt_store *store;                 /* its published versions are read and listened for */
    struct tt_registry *registry;           /* a snapshot for each request */
    struct tt_proposer *proposer;           /* the way of all writes but changes of members */
    struct tt_cluster *cluster;             /* read indexes, status, changes of members */
    struct tt_forecaster *forecaster;       /* says more of plans; NULL: nobody does */
    const struct tt_clock *clock;           /* deadlines, ages, time stamps */
    const struct tt_sealer *sealer;         /* NULL: Secrets cannot be written or read */
    const struct tt_secret *seal_key;       /* text of the root key, for new servers; or NULL */
    struct tt_pool *pool;                   /* compiles roles and bindings */
    struct tt_tls_context *server_tls;      /* of the API's listeners; revocations are set here */
    struct tt_tls_context *peer_tls;        /* of the peer transport; likewise; may be NULL */
    struct tt_tls_context *peer_client_tls; /* that it dials with; likewise; may be NULL */
    struct tt_tls_context *client_tls; /* to reach agents (logs); likewise; NULL: logs answer 503 */
    struct tt_webhook_caller *webhooks; /* asks those that are registered; NULL: nobody does */
    const char *ca_cert_path; /* to sign for joining and renewal; NULL: those routes answer 503 */
    const char *ca_key_path;  /* its private key; NULL likewise */
    const char *version;      /* of this build, for /version and metrics */
    const char *cluster_name; /* the trust domain of identities */
    const struct api_feature *const *features; /* all that is served; ends with NULL */
    const struct api_dialect *dialect;         /* of the listeners for signed requests; or NULL */
    /* Appends what other parts of the program count, for /metrics; on any worker; NULL: nothing. */
    void (*write_metrics)(void *ctx, struct tt_buf *buf);
    void *metrics_ctx; /* of write_metrics */
};
struct tt_api *tt_api_new(const struct tt_api_config *config);
void tt_api_free(struct tt_api *api); /* after its workers */
TT_DEFINE_AUTO(tt_api)

struct tt_api_worker_config {
    struct tt_loop *loop;         /* keeps; runs on the thread of the worker */
    const char *host;             /* numeric address to bind; port as of the HTTP server */
    uint16_t port;                /* 0 = any free one */
    const char *signed_host;      /* address of the dialect's listener; NULL: there is none */
    uint16_t signed_port;         /* its port; never 0 */
    struct tt_http_limits limits; /* 0 in a member = the default; backlog of a response: 256 KiB */
    uint32_t tunnels_max; /* connections to agents, for sessions and requests to pods; 0 = 256 */
};
/* Before the loop runs. */
int tt_api_worker_new(struct tt_api *api, const struct tt_api_worker_config *config,
                      struct tt_api_worker **ret_worker, struct tt_err *err) TT_MUST_USE;
uint16_t tt_api_worker_port(const struct tt_api_worker *worker);
/* On the loop: ends watches (clients resume elsewhere), drains requests, then `closed` runs. */
void tt_api_worker_stop(struct tt_api_worker *worker, uint64_t drain_ms, void (*closed)(void *ctx),
                        void *ctx);
void tt_api_worker_free(struct tt_api_worker *worker); /* after closed and the loop's end */

#endif
