#include "server/reconcilers.h"

#include "api/compliance/scan.h"
#include "base/log.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/containers/containers.h"
#include "reconciler/core/core.h"
#include "reconciler/cost/cost.h"
#include "reconciler/engine/metrics.h"
#include "reconciler/engine/queue/budget.h"
#include "reconciler/events/events.h"
#include "reconciler/gitops/gitops.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/kpi/kpi.h"
#include "reconciler/provider/provider.h"
#include "reconciler/secrets/secrets.h"
#include "reconciler/sites/sites.h"
#include "reconciler/terraform/terraform.h"
#include "reconciler/workflow/workflow.h"

static const struct tt_domain *const domains[] = {
    &tt_containers_domain,  &tt_core_domain,     &tt_infrastructure_domain, &tt_provider_domain,
    &tt_terraform_domain,   &tt_workflow_domain, &tt_sites_domain,          &tt_cost_domain,
    &tt_autoscaling_domain, &tt_secrets_domain,  &tt_events_domain,         &tt_gitops_domain,
    &tt_kpi_domain,
};
enum { DOMAIN_COUNT = sizeof domains / sizeof domains[0] };

struct engine_settings {
    const char *name; /* thread name */
    /* See struct tt_engine_config; suits engines whose work takes far longer. */
    uint32_t sync_interval_ms;
    bool has_effects;
};
static const struct engine_settings settings[TT_ENGINE_COUNT] = {
    [TT_ENGINE_MAIN] = {.name = "reconcile"},
    [TT_ENGINE_INFRASTRUCTURE] = {.name = "infrastructure",
                                  .sync_interval_ms = 5,
                                  .has_effects = true},
    [TT_ENGINE_WORKFLOWS] = {.name = "workflows", .sync_interval_ms = 1},
    [TT_ENGINE_SITES] = {.name = "sites", .sync_interval_ms = 5},
    [TT_ENGINE_EVENTS] = {.name = "events", .sync_interval_ms = 5},
};

static int start_effects(struct server_reconcilers *reconcilers,
                         const struct tt_engine_config *common, const struct tt_sealer *sealer,
                         const struct tt_domain_env *env, struct tt_err *err)
{
    struct tt_effects_config config = {.name = "effects",
                                       .store = common->store,
                                       .proposer = common->proposer,
                                       .cluster = common->cluster,
                                       .clock = common->clock,
                                       .seal = common->seal,
                                       .sealer = sealer,
                                       .headroom = common->headroom,
                                       .crash_guard = common->crash_guard,
                                       .actor = common->actor};
    for (size_t d = 0; d < DOMAIN_COUNT; d++) {
        for (size_t i = 0; i < domains[d]->effector_count; i++) {
            const struct tt_effector_entry *entry = &domains[d]->effectors[i];
            TT_ASSERT(config.effector_count < TT_EFFECTORS_MAX);
            config.effectors[config.effector_count++] = entry->create(entry->class, env);
        }
    }
    return tt_effects_new(&config, &reconcilers->effects, err);
}

static void create_controllers(struct server_reconcilers *reconcilers,
                               const struct tt_domain_env *env)
{
    size_t total = 0;
    for (size_t d = 0; d < DOMAIN_COUNT; d++) {
        total += domains[d]->controller_count;
    }
    for (size_t id = 0; id < TT_ENGINE_COUNT; id++) {
        reconcilers->engines[id].controllers = tt_xcalloc(total, sizeof(struct tt_controller *));
    }
    for (size_t d = 0; d < DOMAIN_COUNT; d++) {
        for (size_t i = 0; i < domains[d]->controller_count; i++) {
            const struct tt_controller_entry *entry = &domains[d]->controllers[i];
            struct server_engine *engine = &reconcilers->engines[entry->engine];
            TT_ASSERT((entry->create == NULL) != (entry->create_with_env == NULL));
            engine->controllers[engine->controller_count++] =
                entry->create != NULL ? entry->create() : entry->create_with_env(env);
        }
    }
}

const struct tt_controller *server_reconcilers_find(const struct server_reconcilers *reconcilers,
                                                    struct tt_str name)
{
    for (size_t id = 0; id < TT_ENGINE_COUNT; id++) {
        const struct server_engine *engine = &reconcilers->engines[id];
        for (size_t i = 0; i < engine->controller_count; i++) {
            if (tt_str_eq_c(name, engine->controllers[i]->name)) {
                return engine->controllers[i];
            }
        }
    }
    return NULL;
}

/* Checks that every item of --controllers is "*", "none" or names a controller. */
static int check_selection(const struct server_reconcilers *reconcilers, struct tt_err *err)
{
    struct tt_str rest = tt_str_c(reconcilers->selection);
    struct tt_str item;
    while (rest.len > 0 && tt_str_cut(&rest, ',', &item)) {
        struct tt_str name = tt_str_skip(item, tt_str_starts(item, TT_STR("-")) ? 1 : 0);
        if (!tt_str_eq_c(item, "*") && !tt_str_eq_c(item, "none") &&
            !tt_str_eq_c(name, TT_COMPLIANCE_CONTROLLER) &&
            !tt_str_eq_c(name, SERVER_STATE_METRICS_CONTROLLER) &&
            server_reconcilers_find(reconcilers, name) == NULL) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "--controllers: unknown controller \"%.*s\"; docs/ops/quarantine.md "
                           "lists the names",
                           TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

/* Reports whether --controllers enables `name`. The first item that names it decides, and "*"
 * enables the rest, as in kube-controller-manager. */
static bool is_enabled(const char *selection, const char *name)
{
    struct tt_str rest = tt_str_c(selection);
    struct tt_str item;
    bool has_star = false;
    while (rest.len > 0 && tt_str_cut(&rest, ',', &item)) {
        bool is_negated = tt_str_starts(item, TT_STR("-"));
        if (tt_str_eq_c(tt_str_skip(item, is_negated ? 1 : 0), name)) {
            return !is_negated;
        }
        has_star = has_star || tt_str_eq_c(item, "*");
    }
    return has_star;
}

bool server_reconcilers_enables(const struct server_reconcilers *reconcilers, const char *name)
{
    return is_enabled(reconcilers->selection, name);
}

/* Moves the enabled controllers to the front, keeping their order, and returns their number. */
static size_t select_controllers(struct server_reconcilers *reconcilers,
                                 struct server_engine *engine)
{
    size_t count = 0;
    for (size_t i = 0; i < engine->controller_count; i++) {
        struct tt_controller *controller = engine->controllers[i];
        if (is_enabled(reconcilers->selection, controller->name)) {
            engine->controllers[i] = engine->controllers[count];
            engine->controllers[count++] = controller;
        }
    }
    reconcilers->disabled_count += engine->controller_count - count;
    return count;
}

const struct tt_domain *server_reconcilers_domain(size_t index)
{
    return index < DOMAIN_COUNT ? domains[index] : NULL;
}

int server_reconcilers_start(struct server_reconcilers *reconcilers,
                             const struct tt_engine_config *common, const struct tt_sealer *sealer,
                             const struct tt_domain_env *env, struct tt_err *err)
{
    int r = start_effects(reconcilers, common, sealer, env, err);
    if (r != TT_OK) {
        return r;
    }
    create_controllers(reconcilers, env);
    r = check_selection(reconcilers, err);
    if (r != TT_OK) {
        return r;
    }
    reconcilers->queue_budget = tt_queue_budget_new(common->store);
    for (size_t id = 0; id < TT_ENGINE_COUNT; id++) {
        struct server_engine *engine = &reconcilers->engines[id];
        struct tt_engine_config config = *common;
        config.name = settings[id].name;
        config.sync_interval_ms = settings[id].sync_interval_ms;
        config.effects = settings[id].has_effects ? reconcilers->effects : NULL;
        config.queue_budget = reconcilers->queue_budget;
        config.controllers = engine->controllers;
        config.controller_count = select_controllers(reconcilers, engine);
        if (config.controller_count == 0) {
            config.effects = NULL; /* open effects wait too */
        }
        r = tt_engine_new(&config, &engine->engine, err);
        if (r != TT_OK) {
            return r;
        }
    }
    reconcilers->disabled_count += !is_enabled(reconcilers->selection, TT_COMPLIANCE_CONTROLLER);
    reconcilers->disabled_count +=
        !is_enabled(reconcilers->selection, SERVER_STATE_METRICS_CONTROLLER);
    if (reconcilers->disabled_count > 0) {
        TT_LOG(TT_LOG_WARN, "server", "--controllers disables controllers while this server leads",
               TT_F_C("controllers", reconcilers->selection),
               TT_F_U64("disabled", reconcilers->disabled_count));
    }
    return TT_OK;
}

static void write_counts(const struct server_reconcilers *reconcilers, struct tt_buf *buf)
{
    const struct tt_event_stats stats =
        tt_engine_event_stats(reconcilers->engines[TT_ENGINE_MAIN].engine);
    const struct {
        const char *name; /* between tutti_events_ and _total */
        const char *help; /* HELP text */
        uint64_t value;   /* since this server started */
    } counters[] = {
        {"written", "Events written by this server's controllers.", stats.written},
        {"dropped", "Events from this server's controllers that were dropped.", stats.dropped},
        {"throttled",
         "Repeated Events that were only counted because of the per-object rate limit.",
         stats.throttled},
    };
    for (size_t i = 0; i < sizeof counters / sizeof counters[0]; i++) {
        tt_buf_printf(buf,
                      "# HELP tutti_events_%s_total %s\n# TYPE tutti_events_%s_total counter\n"
                      "tutti_events_%s_total %" PRIu64 "\n",
                      counters[i].name, counters[i].help, counters[i].name, counters[i].name,
                      counters[i].value);
    }
    tt_buf_printf(buf,
                  "# HELP tutti_controllers_disabled Controllers disabled by --controllers.\n"
                  "# TYPE tutti_controllers_disabled gauge\ntutti_controllers_disabled %zu\n",
                  reconcilers->disabled_count);
}

void server_reconcilers_write_metrics(const struct server_reconcilers *reconcilers,
                                      struct tt_buf *buf)
{
    struct tt_engine *engines[TT_ENGINE_COUNT];
    for (size_t id = 0; id < TT_ENGINE_COUNT; id++) {
        engines[id] = reconcilers->engines[id].engine;
    }
    write_counts(reconcilers, buf);
    tt_engines_write_metrics(engines, TT_ENGINE_COUNT, reconcilers->effects, buf);
    tt_effects_write_metrics(reconcilers->effects, tt_clock_ms(tt_clock_real()), buf);
    tt_gitops_write_metrics(server_reconcilers_find(reconcilers, TT_STR(TT_GITOPS_CONTROLLER)),
                            buf);
}

void server_reconcilers_fini(struct server_reconcilers *reconcilers)
{
    for (size_t id = 0; id < TT_ENGINE_COUNT; id++) {
        struct server_engine *engine = &reconcilers->engines[id];
        tt_engine_free(engine->engine);
        for (size_t i = 0; i < engine->controller_count; i++) {
            tt_controller_free(engine->controllers[i]);
        }
        tt_free(engine->controllers);
    }
    tt_queue_budget_free(reconcilers->queue_budget);
    tt_effects_free(reconcilers->effects); /* after the engine that feeds it */
}
