/* The rows, and the small functions that only look at the object itself. */
#include "model/object/strategy.h"

#include "model/kinds/core/normalize.h"

enum { DEFAULT_POD_GRACE_SECONDS = 30, GRACE_SECONDS_MAX = 10 * 365 * 86400 };

/* Bounded, as the time it ends at is written down. */
static int64_t pod_grace_seconds(const struct tt_object *pod, int64_t asked)
{
    struct tt_str phase = tt_json_mut_get_str(pod->root, "status.phase");
    if (tt_json_mut_get_str(pod->root, "spec.nodeName").len == 0 ||
        tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed")) {
        return 0; /* no node runs it */
    }
    int64_t grace = asked >= 0
                        ? asked
                        : tt_json_mut_get_i64(pod->root, "spec.terminationGracePeriodSeconds",
                                              DEFAULT_POD_GRACE_SECONDS);
    return grace < GRACE_SECONDS_MAX ? grace : GRACE_SECONDS_MAX;
}

/* Until its content is gone. */
static bool namespace_is_held(const struct tt_object *ns)
{
    return yyjson_mut_arr_size(tt_json_mut_get(ns->root, "spec.finalizers")) > 0;
}

static bool namespace_set_ending(struct tt_object *ns)
{
    return tt_json_set_str(ns->doc, ns->root, "status.phase", TT_STR("Terminating"));
}

/* Who deletes it forgets what there is: nobody would find it again to take it down. */
static int check_terraform_state(const struct tt_object *state, struct tt_err *err)
{
    struct tt_str name = tt_object_name(state);
    struct tt_str who = tt_json_mut_get_str(state->root, "status.lock.who");
    int64_t count = tt_json_mut_get_i64(state->root, "status.resources", 0);
    if (tt_json_mut_get_str(state->root, "status.lock.id").len > 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "terraformstates \"%.*s\" is locked by %.*s: wait, or take the lock away "
                       "(tuttictl terraform unlock)",
                       TT_STR_ARG(name), TT_STR_ARG(who));
    }
    if (count < 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "terraformstates \"%.*s\" is encrypted and may still manage something: let "
                       "OpenTofu write it without encryption first, with nothing left in it",
                       TT_STR_ARG(name));
    }
    return count == 0 ? TT_OK
                      : TT_FAIL(err, TT_ECONFLICT,
                                "terraformstates \"%.*s\" still manages %lld resources: take them "
                                "down (terraform destroy) or out of it (terraform state rm) first",
                                TT_STR_ARG(name), (long long)count);
}

static const char *const lasting_namespaces[] = {"default", "kube-system", "kube-public", NULL};

static const char *const lasting_priorities[] = {"system-cluster-critical", "system-node-critical",
                                                 NULL};

static const struct tt_behaviour rows[] = {
    {"", "namespaces", .lasting = lasting_namespaces, .is_held = namespace_is_held,
     .set_ending = namespace_set_ending},
    {"", "pods", .agents = TT_AGENT_PODS, .grace_seconds = pod_grace_seconds,
     .fold = kinds_fold_pod},
    {"", "secrets", .agents = TT_AGENT_NEEDED, .is_sealed = true, .fold = kinds_fold_secret},
    {"", "configmaps", .agents = TT_AGENT_NEEDED},
    {"", "nodes", .agents = TT_AGENT_NODE},
    {"", "serviceaccounts", .agents = TT_AGENT_TOKENS},
    {"", "events", .agents = TT_AGENT_EVENTS},
    {"", "services", .agents = TT_AGENT_READER},
    {"discovery.k8s.io", "endpointslices", .agents = TT_AGENT_READER},
    {"network.tutti.dev", "networkisolations", .agents = TT_AGENT_READER},
    {"node.k8s.io", "runtimeclasses", .agents = TT_AGENT_READER},
    {"coordination.k8s.io", "leases", .agents = TT_AGENT_LEASE},
    {"", "persistentvolumes", .agents = TT_AGENT_VOLUMES},
    {"scheduling.k8s.io", "priorityclasses", .lasting = lasting_priorities},
    {"workflow.tutti.dev", "statemachines", .has_tags = true},
    {"infra.tutti.dev", "stacks", .is_sealed = true},
    {"infra.tutti.dev", "stackrevisions", .is_sealed = true},
    {"infra.tutti.dev", "terraformstates", .check_delete = check_terraform_state},
    {"infra.tutti.dev", "terraformstaterevisions", .is_sealed = true},
    {"site.tutti.dev", "sites", .sites = TT_SITE_SELF},
    {"site.tutti.dev", "deliveries", .sites = TT_SITE_DELIVERIES, .is_sealed = true},
};
static const struct tt_behaviour plain = {.group = "", .resource = ""};

const struct tt_behaviour *tt_behaviour_of(struct tt_str group, struct tt_str resource)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (tt_str_eq_c(resource, rows[i].resource) && tt_str_eq_c(group, rows[i].group)) {
            return &rows[i];
        }
    }
    return &plain;
}

const struct tt_behaviour *tt_kind_behaviour(const struct tt_kind *kind)
{
    return tt_behaviour_of(kind->group, kind->plural);
}
