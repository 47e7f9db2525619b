/* Creates the controllers and effectors of every domain (reconciler/engine/domain.h) and runs them
 * on their engines and on the effect dispatcher.
 *
 * Ownership: struct server_reconcilers owns everything that it points to.
 * Thread: the thread that starts and frees the server.
 * Errors: starting a thread can fail; server_reconcilers_fini then frees what was created. */
#ifndef SERVER_RECONCILERS_H
#define SERVER_RECONCILERS_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/engine/engine.h"

#define SERVER_STATE_METRICS_CONTROLLER "state-metrics"

struct server_engine {
    struct tt_engine *engine;
    struct tt_controller **controllers;
    size_t controller_count;
};

struct server_reconcilers {
    struct server_engine engines[TT_ENGINE_COUNT];
    struct tt_effects *effects;
    struct tt_queue_budget *queue_budget;
    const char *selection; /* borrowed; the value of --controllers */
    size_t disabled_count; /* controllers that `selection` leaves out */
};

/* Returns the domain at `index`, or NULL past the last one. */
const struct tt_domain *server_reconcilers_domain(size_t index);
/* Creates all controllers and effectors, and starts the threads that run the effectors and the
 * controllers that `selection` enables. Returns TT_EBADREQUEST if it names an unknown controller.
 * `reconcilers` must be zeroed except for `selection`. `common` holds the settings that all engines
 * share; its name, effects, queue_budget, controllers and sync_interval_ms are ignored. `sealer` is
 * the effect dispatcher's encryption interface, or NULL without a root key. It and the pointers in
 * `common` and `env` are borrowed until server_reconcilers_fini. */
int server_reconcilers_start(struct server_reconcilers *reconcilers,
                             const struct tt_engine_config *common, const struct tt_sealer *sealer,
                             const struct tt_domain_env *env, struct tt_err *err) TT_MUST_USE;
/* Reports whether `selection` enables `name`, which may also be work that runs outside the engines:
 * TT_COMPLIANCE_CONTROLLER or SERVER_STATE_METRICS_CONTROLLER. */
bool server_reconcilers_enables(const struct server_reconcilers *reconcilers, const char *name);
/* Returns the controller with this name, even if it is disabled, or NULL. */
const struct tt_controller *server_reconcilers_find(const struct server_reconcilers *reconcilers,
                                                    struct tt_str name);
/* Appends the Prometheus metrics of the controllers, the effect dispatcher and GitOps to `buf`. Any
 * thread may call it after server_reconcilers_start has succeeded. */
void server_reconcilers_write_metrics(const struct server_reconcilers *reconcilers,
                                      struct tt_buf *buf);
/* Stops the threads and frees the engines, controllers and effectors. Call it also if
 * server_reconcilers_start failed. Accepts a zeroed struct. */
void server_reconcilers_fini(struct server_reconcilers *reconcilers);

#endif
