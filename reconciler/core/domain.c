/* Registers the controllers of this folder. */
#include "reconciler/core/core.h"

#include "reconciler/engine/quarantine.h"

static struct tt_controller *create_gc(void)
{
    return tt_gc_controller_new(TT_GC_OWNERS_MAX);
}

static struct tt_controller *create_account(const struct tt_domain_env *env)
{
    return tt_account_controller_new(env->ca_bundle);
}

static struct tt_controller *create_usage(const struct tt_domain_env *env)
{
    return tt_usage_controller_new(env->metrics);
}

static struct tt_controller *create_quarantine(const struct tt_domain_env *env)
{
    return tt_quarantine_controller_new(env->cluster);
}

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_MAIN, .create = tt_namespace_controller_new},
    {TT_ENGINE_MAIN, .create = create_gc},
    {TT_ENGINE_MAIN, .create = tt_event_controller_new},
    {TT_ENGINE_MAIN, .create = tt_quota_controller_new},
    {TT_ENGINE_MAIN, .create = tt_tenant_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = create_account},
    {TT_ENGINE_MAIN, .create = tt_token_controller_new},
    {TT_ENGINE_MAIN, .create = tt_definition_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = create_usage},
    {TT_ENGINE_MAIN, .create = tt_repair_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = create_quarantine},
};

const struct tt_domain tt_core_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
