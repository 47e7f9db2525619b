#include "model/kinds/site/placed.h"

const struct tt_placed tt_placed[TT_PLACED_COUNT] = {
    {"apps/v1", "Deployment", "apps", "v1", "deployments", TT_PLACED_PODS, true},
    {"apps/v1", "StatefulSet", "apps", "v1", "statefulsets", TT_PLACED_PODS, true},
    {"infra.tutti.dev/v1", "Stack", "infra.tutti.dev", "v1", "stacks", TT_PLACED_READY, true},
    {"workflow.tutti.dev/v1", "StateMachine", "workflow.tutti.dev", "v1", "statemachines",
     TT_PLACED_APPLIED, true},
    {"workflow.tutti.dev/v1", "Function", "workflow.tutti.dev", "v1", "functions",
     TT_PLACED_APPLIED, false},
    {"v1", "ConfigMap", "", "v1", "configmaps", TT_PLACED_APPLIED, false},
    {"v1", "Secret", "", "v1", "secrets", TT_PLACED_APPLIED, false},
    {"v1", "Service", "", "v1", "services", TT_PLACED_APPLIED, false},
};

const struct tt_placed *tt_placed_kind(struct tt_str api_version, struct tt_str kind)
{
    for (size_t i = 0; i < TT_PLACED_COUNT; i++) {
        if (tt_str_eq_c(kind, tt_placed[i].kind) &&
            tt_str_eq_c(api_version, tt_placed[i].api_version)) {
            return &tt_placed[i];
        }
    }
    return NULL;
}

const struct tt_placed *tt_placed_plural(struct tt_str plural)
{
    for (size_t i = 0; i < TT_PLACED_COUNT; i++) {
        if (tt_str_eq_c(plural, tt_placed[i].plural)) {
            return &tt_placed[i];
        }
    }
    return NULL;
}

bool tt_placed_may_be_local(struct tt_str kind, struct tt_str field)
{
    static const struct {
        const char *kind, *field;
    } allowed[] = {
        {"Stack", "spec.suspend"},        {"Stack", "spec.driftPolicy"},
        {"Stack", "spec.driftLimit"},     {"Stack", "spec.progressDeadlineSeconds"},
        {"StateMachine", "spec.logging"}, {"StateMachine", "spec.maxPayloadBytes"},
        {"StateMachine", "spec.tags"},    {"StateMachine", "spec.ttlSecondsAfterFinished"},
    };
    bool is_restricted = false;
    for (size_t i = 0; i < sizeof allowed / sizeof allowed[0]; i++) {
        if (tt_str_eq_c(kind, allowed[i].kind)) {
            if (tt_str_eq_c(field, allowed[i].field)) {
                return true;
            }
            is_restricted = true;
        }
    }
    return !is_restricted && tt_str_starts(field, TT_STR("spec."));
}
