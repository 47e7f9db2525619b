/* Converts HorizontalPodAutoscalers between autoscaling/v1 and the stored autoscaling/v2. Fields
 * that v1 lacks are kept in annotations, so a read-modify-write through v1 preserves them. */
#include "model/kinds/workloads/hooks.h"

#define ANNOTATION "autoscaling.alpha.kubernetes.io/"

static const struct {
    const char *path, *annotation; /* the v2 field and its v1 annotation */
} annotated[] = {{"spec.metrics", ANNOTATION "metrics"},
                 {"spec.behavior", ANNOTATION "behavior"},
                 {"status.currentMetrics", ANNOTATION "current-metrics"},
                 {"status.conditions", ANNOTATION "conditions"}};
enum { ANNOTATED_COUNT = sizeof annotated / sizeof annotated[0] };
enum { SCRATCH_CHUNK = 4 << 10, SCRATCH_MAX = 64 << 20 };

static bool is_cpu_metric(yyjson_mut_val *metric, const char *part)
{
    return tt_str_eq_c(tt_json_mut_get_str(metric, "type"), "Resource") &&
           tt_str_eq_c(tt_json_mut_get_str(metric, "resource.name"), "cpu") &&
           tt_json_mut_get(metric, part) != NULL;
}

/* Moves the first CPU utilization metric from its list to the v1 member. */
static bool take_cpu_metric(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *list,
                            const char *part, const char *member)
{
    yyjson_mut_val *metrics = tt_json_mut_get(root, list), *metric;
    size_t i, n;
    yyjson_mut_arr_foreach(metrics, i, n, metric)
    {
        if (is_cpu_metric(metric, part)) {
            int64_t percent = tt_json_mut_get_i64(metric, part, 0);
            (void)yyjson_mut_arr_remove(metrics, i);
            return tt_json_set(doc, root, member, yyjson_mut_sint(doc, percent));
        }
    }
    return true;
}

static bool to_annotation(yyjson_mut_doc *doc, yyjson_mut_val *root, size_t index)
{
    yyjson_mut_val *value = tt_json_mut_get(root, annotated[index].path);
    yyjson_mut_val *annotations = tt_json_mut_get(root, "metadata.annotations");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    /* A write through v1 would turn a stored annotation into a field, unseen by admission. */
    (void)tt_json_remove(annotations, tt_str_c(annotated[index].annotation));
    if (value == NULL) {
        return true;
    }
    if (yyjson_mut_get_len(value) > 0) {
        tt_json_mut_write(&text, value);
        if (annotations == NULL) {
            annotations = yyjson_mut_obj(doc);
            if (!tt_json_set(doc, root, "metadata.annotations", annotations)) {
                return false;
            }
        }
        if (!tt_buf_ok(&text) ||
            !tt_json_put_str(doc, annotations, tt_str_c(annotated[index].annotation),
                             tt_buf_view(&text))) {
            return false;
        }
    }
    (void)tt_json_remove_path(root, annotated[index].path);
    return true;
}

static bool convert_to_v1(yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    bool ok =
        take_cpu_metric(doc, root, "spec.metrics", "resource.target.averageUtilization",
                        "spec.targetCPUUtilizationPercentage") &&
        take_cpu_metric(doc, root, "status.currentMetrics", "resource.current.averageUtilization",
                        "status.currentCPUUtilizationPercentage");
    for (size_t i = 0; ok && i < ANNOTATED_COUNT; i++) {
        ok = to_annotation(doc, root, i);
    }
    return ok;
}

/* Restores a v2 field from its annotation. Any client can write annotations, so a malformed one is
 * left as it is. */
static bool from_annotation(yyjson_mut_doc *doc, yyjson_mut_val *root, size_t index)
{
    yyjson_mut_val *annotations = tt_json_mut_get(root, "metadata.annotations");
    struct tt_str name = tt_str_c(annotated[index].annotation);
    struct tt_str text = tt_json_mut_str_of(tt_json_member(annotations, name));
    if (text.len == 0) {
        return true;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *parsed = NULL;
    if (tt_json_read_strict(scratch, text, &parsed, NULL) != TT_OK ||
        yyjson_is_arr(yyjson_doc_get_root(parsed)) != (index != 1)) { /* behavior is not a list */
        return true;
    }
    yyjson_mut_val *value = yyjson_val_mut_copy(doc, yyjson_doc_get_root(parsed));
    (void)tt_json_remove(annotations, name);
    return value != NULL && tt_json_set(doc, root, annotated[index].path, value);
}

static bool add_cpu_metric(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *list,
                           const char *part, const char *member)
{
    yyjson_mut_val *metrics = tt_json_mut_get(root, list), *metric = yyjson_mut_obj(doc);
    int64_t percent = tt_json_mut_get_i64(root, member, 0);
    if (tt_json_mut_get(root, member) == NULL) {
        return true;
    }
    (void)tt_json_remove_path(root, member);
    if (metrics == NULL) {
        metrics = yyjson_mut_arr(doc);
        if (!tt_json_set(doc, root, list, metrics)) {
            return false;
        }
    }
    return tt_json_set_str(doc, metric, "type", TT_STR("Resource")) &&
           tt_json_set_str(doc, metric, "resource.name", TT_STR("cpu")) &&
           tt_json_set(doc, metric, part, yyjson_mut_sint(doc, percent)) &&
           yyjson_mut_arr_prepend(metrics, metric);
}

static bool convert_to_v2(yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    bool ok = true;
    for (size_t i = 0; ok && i < ANNOTATED_COUNT; i++) {
        ok = from_annotation(doc, root, i);
    }
    bool has_target = tt_json_mut_get(root, "spec.targetCPUUtilizationPercentage") != NULL;
    ok = ok &&
         add_cpu_metric(doc, root, "spec.metrics", "resource.target.averageUtilization",
                        "spec.targetCPUUtilizationPercentage") &&
         add_cpu_metric(doc, root, "status.currentMetrics", "resource.current.averageUtilization",
                        "status.currentCPUUtilizationPercentage");
    yyjson_mut_val *first = yyjson_mut_arr_get_first(tt_json_mut_get(root, "spec.metrics"));
    return ok && (!has_target ||
                  tt_json_set_str(doc, first, "resource.target.type", TT_STR("Utilization")));
}

static const struct tt_field_alias no_field_aliases[] = {{NULL, NULL}};
static const char *const status_annotations[] = {ANNOTATION "current-metrics",
                                                 ANNOTATION "conditions", NULL};

const struct tt_storage_alias kinds_autoscaler_v1 = {
    .version = {"v1", 2},
    .stored_version = {"autoscaling/v2", 14},
    .fields = no_field_aliases,
    .status_annotations = status_annotations,
    .to_stored = convert_to_v2,
    .from_stored = convert_to_v1,
};
