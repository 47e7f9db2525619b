#include "server/reconcilers.h"

#include "reconciler/containers/containers.h"
#include "reconciler/core/core.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/provider/provider.h"
#include "reconciler/sites/sites.h"
#include "reconciler/terraform/terraform.h"
#include "reconciler/workflow/workflow.h"

static const struct tt_domain *const domains[] = {
    &tt_containers_domain, &tt_core_domain,     &tt_infrastructure_domain, &tt_provider_domain,
    &tt_terraform_domain,  &tt_workflow_domain, &tt_sites_domain,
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

int server_reconcilers_start(struct server_reconcilers *reconcilers,
                             const struct tt_engine_config *common, const struct tt_sealer *sealer,
                             const struct tt_domain_env *env, struct tt_err *err)
{
    int r = start_effects(reconcilers, common, sealer, env, err);
    if (r != TT_OK) {
        return r;
    }
    create_controllers(reconcilers, env);
    for (size_t id = 0; id < TT_ENGINE_COUNT; id++) {
        struct server_engine *engine = &reconcilers->engines[id];
        struct tt_engine_config config = *common;
        config.name = settings[id].name;
        config.sync_interval_ms = settings[id].sync_interval_ms;
        config.effects = settings[id].has_effects ? reconcilers->effects : NULL;
        config.controllers = engine->controllers;
        config.controller_count = engine->controller_count;
        r = tt_engine_new(&config, &engine->engine, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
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
    tt_effects_free(reconcilers->effects); /* after the engine that feeds it */
}
