/* Node selector terms are ORed; the requirements within a term are ANDed. */
#include "reconciler/containers/scheduler/affinity.h"

#include "lib/json/json.h"

static bool has(yyjson_val *values, struct tt_str text)
{
    size_t i, n;
    yyjson_val *value;
    yyjson_arr_foreach(values, i, n, value)
    {
        if (tt_str_eq(tt_json_str_of(value), text)) {
            return true;
        }
    }
    return false;
}

/* Evaluates a requirement against the value of a label or field, which is TT_STR_NONE if absent. */
static bool requirement_matches(yyjson_val *requirement, struct tt_str present)
{
    struct tt_str relation = tt_json_get_str(requirement, "operator");
    yyjson_val *values = yyjson_obj_get(requirement, "values");
    bool exists = present.ptr != NULL;
    int64_t left, right;
    if (tt_str_eq_c(relation, "In")) {
        return exists && has(values, present);
    }
    if (tt_str_eq_c(relation, "NotIn")) {
        return !exists || !has(values, present);
    }
    if (tt_str_eq_c(relation, "Exists") || tt_str_eq_c(relation, "DoesNotExist")) {
        return exists == tt_str_eq_c(relation, "Exists");
    }
    bool is_greater = tt_str_eq_c(relation, "Gt");
    return (is_greater || tt_str_eq_c(relation, "Lt")) && tt_str_to_i64(present, &left) &&
           tt_str_to_i64(tt_json_str_of(yyjson_arr_get_first(values)), &right) &&
           (is_greater ? left > right : left < right);
}

static struct tt_str label_of(yyjson_val *node, struct tt_str key)
{
    yyjson_val *labels = tt_json_get(node, "metadata.labels");
    return tt_json_str_of(yyjson_obj_getn(labels, key.ptr != NULL ? key.ptr : "", key.len));
}

static bool term_matches(yyjson_val *term, yyjson_val *node)
{
    yyjson_val *expressions = yyjson_obj_get(term, "matchExpressions"), *requirement;
    yyjson_val *fields = yyjson_obj_get(term, "matchFields");
    bool all = yyjson_arr_size(expressions) + yyjson_arr_size(fields) > 0; /* {} matches no node */
    size_t i, n;
    yyjson_arr_foreach(expressions, i, n, requirement)
    {
        all = all &&
              requirement_matches(requirement, label_of(node, tt_json_get_str(requirement, "key")));
    }
    yyjson_arr_foreach(fields, i, n, requirement)
    {
        all = all && tt_str_eq_c(tt_json_get_str(requirement, "key"), "metadata.name") &&
              requirement_matches(requirement, tt_json_get_str(node, "metadata.name"));
    }
    return all;
}

struct affinity affinity_of(const struct tt_view *pod)
{
    yyjson_val *nodes = tt_json_get(pod->root, "spec.affinity.nodeAffinity");
    return (struct affinity){
        .selector = tt_json_get(pod->root, "spec.nodeSelector"),
        .required = yyjson_obj_get(nodes, "requiredDuringSchedulingIgnoredDuringExecution"),
        .preferred = yyjson_obj_get(nodes, "preferredDuringSchedulingIgnoredDuringExecution")};
}

static size_t term_cost(yyjson_val *term)
{
    enum { VALUES_PER_COST = 32 };
    yyjson_val *lists[] = {yyjson_obj_get(term, "matchExpressions"),
                           yyjson_obj_get(term, "matchFields")};
    yyjson_val *requirement;
    size_t cost = 1, i, n;
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        yyjson_arr_foreach(lists[k], i, n, requirement)
        {
            cost += 1 + yyjson_arr_size(yyjson_obj_get(requirement, "values")) / VALUES_PER_COST;
        }
    }
    return cost;
}

size_t affinity_cost(const struct tt_view *pod)
{
    const struct affinity affinity = affinity_of(pod);
    yyjson_val *term;
    size_t cost = yyjson_arr_size(tt_json_get(pod->root, "spec.tolerations")), i, n;
    yyjson_arr_foreach(yyjson_obj_get(affinity.required, "nodeSelectorTerms"), i, n, term)
    {
        cost += term_cost(term);
    }
    yyjson_arr_foreach(affinity.preferred, i, n, term)
    {
        cost += term_cost(yyjson_obj_get(term, "preference"));
    }
    return cost;
}

bool affinity_allows(const struct affinity *affinity, yyjson_val *node)
{
    yyjson_val *term;
    size_t i, n;
    if (affinity->selector != NULL &&
        !has_labels(tt_json_get(node, "metadata.labels"), affinity->selector)) {
        return false;
    }
    yyjson_arr_foreach(yyjson_obj_get(affinity->required, "nodeSelectorTerms"), i, n, term)
    {
        if (term_matches(term, node)) {
            return true;
        }
    }
    return affinity->required == NULL;
}

double affinity_score(const struct affinity *affinity, yyjson_val *node)
{
    yyjson_val *preference;
    int64_t all = 0, matched = 0;
    size_t i, n;
    yyjson_arr_foreach(affinity->preferred, i, n, preference)
    {
        int64_t weight = tt_json_get_i64(preference, "weight", 1);
        all += weight;
        matched += term_matches(yyjson_obj_get(preference, "preference"), node) ? weight : 0;
    }
    return matched > 0 ? (double)matched / (double)all : 0;
}

bool affinity_tolerates(const struct tt_view *pod, yyjson_val *taints)
{
    size_t i, n;
    yyjson_val *taint;
    uint64_t tolerated_ms; /* relevant only to running pods */
    yyjson_arr_foreach(taints, i, n, taint)
    {
        if (!tt_str_eq_c(tt_json_get_str(taint, "effect"), "PreferNoSchedule") &&
            !pod_tolerates(pod, taint, &tolerated_ms)) {
            return false;
        }
    }
    return true;
}
