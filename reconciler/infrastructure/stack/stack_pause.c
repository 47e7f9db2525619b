#include "reconciler/infrastructure/stack/stack_pause.h"

#include "store/pause.h"

/* These hold no data, and a corrected manifest must be able to revoke access and to stop work. */
static const struct {
    const char *group, *resource; /* resource NULL: the whole group */
} stateless[] = {
    {"rbac.authorization.k8s.io", NULL},
    {"batch", NULL},
    {"", "serviceaccounts"},
    {"apps", "daemonsets"},
    {"apps", "deployments"},
    {"cost.tutti.dev", "idlepolicies"},
    {"events.tutti.dev", "workflowschedules"},
};

bool stack_deletion_is_paused(const struct tt_pass *pass, const struct tt_object_ref *ref)
{
    bool is_paused = tt_version_is_paused(pass->version);
    for (size_t i = 0; is_paused && i < sizeof stateless / sizeof stateless[0]; i++) {
        const char *resource = stateless[i].resource;
        is_paused = !tt_str_eq_c(ref->group, stateless[i].group) ||
                    (resource != NULL && !tt_str_eq_c(ref->resource, resource));
    }
    return is_paused;
}
