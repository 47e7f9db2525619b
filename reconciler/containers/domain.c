/* Registers the controllers of this folder. */
#include "reconciler/containers/containers.h"

#include "reconciler/containers/scheduler/scheduler.h"

static struct tt_controller *create_pod_cidr(const struct tt_domain_env *env)
{
    return tt_pod_cidr_controller_new(env->pod_cidr);
}

static struct tt_controller *create_api_service(const struct tt_domain_env *env)
{
    return tt_api_service_controller_new(env->cluster);
}

static struct tt_controller *create_scheduler(void)
{
    return scheduler_new_metered(tt_clock_real());
}

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_MAIN, .create = tt_deployment_controller_new},
    {TT_ENGINE_MAIN, .create = tt_replicaset_controller_new},
    {TT_ENGINE_MAIN, .create = tt_replication_controller_new},
    {TT_ENGINE_MAIN, .create = tt_daemonset_controller_new},
    {TT_ENGINE_MAIN, .create = tt_statefulset_controller_new},
    {TT_ENGINE_MAIN, .create = tt_disruption_controller_new},
    {TT_ENGINE_MAIN, .create = tt_job_controller_new},
    {TT_ENGINE_MAIN, .create = tt_cronjob_controller_new},
    {TT_ENGINE_MAIN, .create = create_scheduler},
    {TT_ENGINE_MAIN, .create = tt_volume_controller_new},
    {TT_ENGINE_MAIN, .create = tt_ephemeral_controller_new},
    {TT_ENGINE_MAIN, .create = tt_default_class_controller_new},
    {TT_ENGINE_MAIN, .create = tt_node_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = create_pod_cidr},
    {TT_ENGINE_MAIN, .create = tt_endpoint_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = create_api_service},
    {TT_ENGINE_MAIN, .create = tt_service_balancer_controller_new},
    {TT_ENGINE_MAIN, .create = tt_isolation_controller_new},
    {TT_ENGINE_MAIN, .create_with_env = tt_ingress_controller_new},
    {TT_ENGINE_MAIN, .create = tt_activator_controller_new},
};

const struct tt_domain tt_containers_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
