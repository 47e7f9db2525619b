#include "model/kinds/storage/stateful.h"

enum loss {
    LOSS_NONE,          /* the object only grants access or runs work */
    LOSS_CONFIGURATION, /* its manifest restores it; the default for built-in kinds */
    LOSS_EXTERNAL,      /* its finalizer removes external state that its manifest restores */
    LOSS_DATA,          /* it holds data, or its deletion cascades to objects that may */
};

static const struct {
    const char *group, *plural; /* plural NULL: the whole group */
    enum loss loss;
} resources[] = {
    {"", "serviceaccounts", LOSS_NONE},
    {"apps", "daemonsets", LOSS_NONE},
    {"apps", "deployments", LOSS_NONE},
    {"batch", NULL, LOSS_NONE},
    {"cost.tutti.dev", "idlepolicies", LOSS_NONE},
    {"events.tutti.dev", "workflowschedules", LOSS_NONE},
    {"rbac.authorization.k8s.io", NULL, LOSS_NONE},
    {"dns.tutti.dev", "dnsrecordsets", LOSS_EXTERNAL},
    {"infra.tutti.dev", "loadbalancerbackends", LOSS_EXTERNAL},
    {"secrets.tutti.dev", "credentialclaims", LOSS_EXTERNAL},
    {"secrets.tutti.dev", "credentialleases", LOSS_EXTERNAL},
    {"secrets.tutti.dev", "credentialsources", LOSS_EXTERNAL},
    {"", "namespaces", LOSS_DATA},
    {"", "persistentvolumeclaims", LOSS_DATA},
    {"", "persistentvolumes", LOSS_DATA},
    {"apiextensions.k8s.io", NULL, LOSS_DATA},
    {"delivery.tutti.dev", NULL, LOSS_DATA},
    {"events.tutti.dev", "objectsources", LOSS_DATA},
    {"events.tutti.dev", "subscriptions", LOSS_DATA},
    {"events.tutti.dev", "topics", LOSS_DATA},
    {"infra.tutti.dev", "s3buckets", LOSS_DATA},
    {"infra.tutti.dev", "serverpools", LOSS_DATA},
    {"infra.tutti.dev", "servers", LOSS_DATA},
    {"infra.tutti.dev", "stacks", LOSS_DATA},
    {"infra.tutti.dev", "terraformstaterevisions", LOSS_DATA},
    {"infra.tutti.dev", "terraformstates", LOSS_DATA},
    {"workflow.tutti.dev", "executions", LOSS_DATA},
    {"workflow.tutti.dev", "statemachines", LOSS_DATA},
};

static enum loss loss_of(struct tt_str group, struct tt_str plural)
{
    for (size_t i = 0; i < sizeof resources / sizeof resources[0]; i++) {
        if (tt_str_eq_c(group, resources[i].group) &&
            (resources[i].plural == NULL || tt_str_eq_c(plural, resources[i].plural))) {
            return resources[i].loss;
        }
    }
    return LOSS_CONFIGURATION;
}

/* Reports whether deleting a StatefulSet may delete its claims. In a Stack's manifest, the policy
 * can be an expression. */
static bool may_delete_claims(yyjson_val *object)
{
    yyjson_val *policy = tt_json_get(object, "spec.persistentVolumeClaimRetentionPolicy");
    struct tt_str action = tt_json_get_str(policy, "whenDeleted");
    return yyjson_is_str(policy) || (action.len > 0 && !tt_str_eq_c(action, "Retain"));
}

bool tt_object_is_stateful(const struct tt_kind *kind, yyjson_val *object)
{
    return kind == NULL || kind->defined_at != 0 ||
           loss_of(kind->group, kind->plural) == LOSS_DATA || may_delete_claims(object);
}

bool tt_kind_has_external_state(const struct tt_kind *kind)
{
    return loss_of(kind->group, kind->plural) == LOSS_EXTERNAL;
}

const char *tt_object_replacement_hazard(const struct tt_kind *kind, yyjson_val *stored)
{
    if (tt_str_eq_c(kind->group, "apiextensions.k8s.io")) {
        return " cannot be changed, and a replacement would delete the custom resources in all "
               "namespaces: revert the change, or delete the definition first";
    }
    if (may_delete_claims(stored) &&
        yyjson_arr_size(tt_json_get(stored, "spec.volumeClaimTemplates")) > 0) {
        return " cannot be changed, and a replacement would delete the volume claims: revert the "
               "change, and set persistentVolumeClaimRetentionPolicy.whenDeleted to Retain first";
    }
    return NULL;
}

bool tt_resource_is_disposable(struct tt_str group, struct tt_str plural)
{
    return loss_of(group, plural) == LOSS_NONE;
}
