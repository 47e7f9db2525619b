/* Keep these lists consistent with docs/ops/quarantine.md. */
#include "reconciler/engine/quarantine/policy.h"

#include <string.h>

/* Reports whether the space-separated `list` contains `name`. */
static bool is_listed(const char *list, struct tt_str name)
{
    struct tt_str rest = tt_str_c(list), word;
    while (tt_str_cut(&rest, ' ', &word)) {
        if (tt_str_eq(word, name)) {
            return true;
        }
    }
    return false;
}

bool tt_quarantine_is_shared(struct tt_str controller)
{
    return is_listed("ingress isolation node scheduler service-balancer volume", controller);
}

bool tt_quarantine_is_essential(struct tt_str controller)
{
    return tt_quarantine_is_shared(controller) ||
           is_listed("account activator api-service budget compliance cost-ledger credentiallease "
                     "disruption endpoint event firewallrule gc namespace quota scaling-arbiter "
                     "tenant token",
                     controller);
}

bool tt_quarantine_has_deadline_dependency(const char *controller, struct tt_str paused)
{
    static const struct {
        const char *controller, *dependencies;
    } table[] = {
        {"execution", "aws-task http-task job put-events scheduler software"},
        {"job", "scheduler"},
        {"scheduler", "provider server serverpool software"}, /* runs the node autoscaler */
        {"serverpool", "disruption loadbalancer loadbalancerbackend provider scheduler server "
                       "software"},
        {"stack", "aws-task budget credentialclaim credentiallease credentialsource daemonset "
                  "definition deployment dnsrecordset ephemeral-volume execution firewallrule "
                  "git-repository http-task idlepolicy ingress job loadbalancer "
                  "loadbalancerbackend machine metricsource object-source placement provider "
                  "put-events replicaset replication s3bucket schedule scheduler server "
                  "serverpool service-balancer site software statefulset subscription terraform "
                  "topic vertical-pod-autoscaler volume workflow-schedule"},
    };
    bool depends = tt_str_eq_c(paused, controller);
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        depends |= strcmp(table[i].controller, controller) == 0 &&
                   is_listed(table[i].dependencies, paused);
    }
    return depends;
}

bool tt_quarantine_needs_all_objects(struct tt_str controller)
{
    return is_listed("gc ingress placement service-balancer token", controller);
}
