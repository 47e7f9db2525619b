#include "model/kinds/site/placed.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/crc32c.h"
#include "model/kinds/gitops/repository.h"
#include "model/patch/three_way.h"
#include "model/schema/format.h"

#define NETWORKING "networking.k8s.io"
#define RBAC       "rbac.authorization.k8s.io"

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
    {"apps/v1", "DaemonSet", "apps", "v1", "daemonsets", TT_PLACED_READY, true},
    {"batch/v1", "Job", "batch", "v1", "jobs", TT_PLACED_READY, true},
    {"batch/v1", "CronJob", "batch", "v1", "cronjobs", TT_PLACED_APPLIED, true},
    {"v1", "ServiceAccount", "", "v1", "serviceaccounts", TT_PLACED_APPLIED, false},
    /* A claim may be bound only after its first pod is scheduled. */
    {"v1", "PersistentVolumeClaim", "", "v1", "persistentvolumeclaims", TT_PLACED_APPLIED, false},
    {NETWORKING "/v1", "Ingress", NETWORKING, "v1", "ingresses", TT_PLACED_APPLIED, false},
    {NETWORKING "/v1", "NetworkPolicy", NETWORKING, "v1", "networkpolicies", TT_PLACED_APPLIED,
     false},
    {"autoscaling/v2", "HorizontalPodAutoscaler", "autoscaling", "v2", "horizontalpodautoscalers",
     TT_PLACED_APPLIED, false},
    {"policy/v1", "PodDisruptionBudget", "policy", "v1", "poddisruptionbudgets", TT_PLACED_APPLIED,
     false},
    {RBAC "/v1", "Role", RBAC, "v1", "roles", TT_PLACED_APPLIED, false},
    {RBAC "/v1", "RoleBinding", RBAC, "v1", "rolebindings", TT_PLACED_APPLIED, false},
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

const struct tt_placed *tt_placed_resource(struct tt_str group, struct tt_str plural)
{
    const struct tt_placed *placed = tt_placed_plural(plural);
    return placed != NULL && tt_str_eq_c(group, placed->group) ? placed : NULL;
}

struct tt_str tt_placed_group(struct tt_str api_version)
{
    ptrdiff_t slash = tt_str_find(api_version, '/');
    return slash > 0 ? tt_str_head(api_version, (size_t)slash) : TT_STR("");
}

void tt_placed_type(struct tt_str group, struct tt_str plural, char ret_type[TT_PLACED_NAME_SIZE])
{
    bool is_short = group.len == 0 || tt_placed_resource(group, plural) != NULL;
    /* May be truncated, which keeps the whole plural and the start of the group. */
    (void)snprintf(ret_type, TT_PLACED_NAME_SIZE, "%.*s%s%.*s", TT_STR_ARG(plural),
                   is_short ? "" : "--", TT_STR_ARG(is_short ? TT_STR("") : group));
    for (char *dot = ret_type; (dot = strchr(dot, '.')) != NULL;) {
        *dot = '-';
    }
}

void tt_delivery_name(struct tt_str ns, const char *type, struct tt_str name,
                      char ret_name[TT_PLACED_NAME_SIZE])
{
    int size = snprintf(ret_name, TT_PLACED_NAME_SIZE, "%.*s.%s.%.*s", TT_STR_ARG(ns), type,
                        TT_STR_ARG(name));
    if (size < TT_PLACED_NAME_SIZE && format_dns1123_subdomain(name) == NULL) {
        return;
    }
    uint32_t checksum = tt_crc32c(tt_crc32c(0, type, strlen(type)), name.ptr, name.len);
    struct tt_str head = tt_str_head(tt_str_c(type), TT_PLACED_NAME_SIZE / 2);
    while (tt_str_ends(head, TT_STR("-"))) {
        head.len--;
    }
    (void)snprintf(ret_name, TT_PLACED_NAME_SIZE,
                   "%.*s.%.*s" TT_DELIVERY_CHECKSUM "%08" PRIx32, /* fits */
                   TT_STR_ARG(ns), TT_STR_ARG(head), checksum);
}

bool tt_placement_names_kind(struct tt_str item, struct tt_str group, struct tt_str kind)
{
    if (tt_str_eq(item, kind)) {
        return tt_str_find(group, '.') < 0 || tt_str_ends(group, TT_STR(".k8s.io")) ||
               tt_str_ends(group, TT_STR(".tutti.dev"));
    }
    return tt_str_starts(item, kind) && item.ptr[kind.len] == '.' && group.len > 0 &&
           tt_str_eq(tt_str_skip(item, kind.len + 1), group);
}

bool tt_placement_lists_kind(yyjson_val *placement, struct tt_str group, struct tt_str kind)
{
    yyjson_val *kinds = tt_json_get(placement, "spec.kinds"), *item;
    size_t index, count;
    yyjson_arr_foreach(kinds, index, count, item)
    {
        if (tt_placement_names_kind(tt_json_str_of(item), group, kind)) {
            return true;
        }
    }
    return yyjson_arr_size(kinds) == 0 &&
           tt_placement_names_kind(TT_STR("Deployment.apps"), group, kind);
}

bool tt_placed_is_builtin(struct tt_str kind, struct tt_str name)
{
    return (tt_str_eq_c(kind, "ServiceAccount") && tt_str_eq_c(name, "default")) ||
           (tt_str_eq_c(kind, "ConfigMap") && tt_str_eq_c(name, "kube-root-ca.crt"));
}

/* Reports whether the object's controller would generate it again at a site, or, for the Stack of
 * a GitRepository, whether it holds the Placements themselves. */
static bool is_generated(yyjson_val *object, struct tt_str kind)
{
    yyjson_val *owner;
    size_t index, count;
    bool is_part = tt_str_eq_c(kind, "Pod") || tt_str_eq_c(kind, "ReplicaSet") ||
                   tt_str_eq_c(kind, "Job") || tt_str_eq_c(kind, "EndpointSlice");
    yyjson_arr_foreach(tt_json_get(object, "metadata.ownerReferences"), index, count, owner)
    {
        if (is_part ? yyjson_is_true(yyjson_obj_get(owner, "controller"))
                    : tt_str_eq_c(tt_json_get_str(owner, "kind"), "GitRepository")) {
            return true;
        }
    }
    return tt_str_eq_c(kind, "Stack") &&
           yyjson_obj_get(tt_json_get(object, "metadata.labels"), TT_GITOPS_LABEL) != NULL;
}

bool tt_placed_is_local(yyjson_val *object)
{
    struct tt_str kind = tt_json_get_str(object, "kind"), type = tt_json_get_str(object, "type");
    return tt_placed_is_builtin(kind, tt_json_get_str(object, "metadata.name")) ||
           (tt_str_eq_c(kind, "Event") &&
            tt_str_eq_c(tt_json_get_str(object, "apiVersion"), "v1")) ||
           tt_str_eq_c(type, "kubernetes.io/service-account-token") ||
           tt_str_eq_c(type, "tutti.dev/access-key") || is_generated(object, kind);
}

static bool is_managed_by(yyjson_val *placement, yyjson_val *stack)
{
    yyjson_val *annotations = tt_json_get(placement, "metadata.annotations");
    struct tt_str name = tt_json_str_of(yyjson_obj_get(annotations, TT_STACK_ANNOTATION)), ns;
    return tt_str_cut(&name, '/', &ns) && tt_str_eq_c(tt_json_get_str(stack, "kind"), "Stack") &&
           tt_str_eq(ns, tt_json_get_str(stack, "metadata.namespace")) &&
           tt_str_eq(name, tt_json_get_str(stack, "metadata.name"));
}

bool tt_placement_may_select(yyjson_val *placement, yyjson_val *object)
{
    struct tt_str group = tt_placed_group(tt_json_get_str(object, "apiVersion"));
    return tt_placement_lists_kind(placement, group, tt_json_get_str(object, "kind")) &&
           !tt_placed_is_local(object) && !is_managed_by(placement, object);
}

const char *tt_placement_observed_key(struct tt_arena *arena, yyjson_val *object)
{
    return tt_arena_printf(arena, "%.*s.%.*s/%.*s", TT_STR_ARG(tt_json_get_str(object, "kind")),
                           TT_STR_ARG(tt_placed_group(tt_json_get_str(object, "apiVersion"))),
                           TT_STR_ARG(tt_json_get_str(object, "metadata.name")));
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
