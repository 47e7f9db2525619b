/* Converts HorizontalPodAutoscalers between autoscaling/v1 and the stored autoscaling/v2. Fields
 * that v1 lacks are kept in annotations, so a read-modify-write through v1 preserves them. */
#include "model/kinds/workloads/hooks.h"

#define ANNOTATION "autoscaling.alpha.kubernetes.io/"

static const struct {
    const char *path, *annotation; /* the v2 field and its v1 annotation */
} set_aside[] = {{"spec.metrics", ANNOTATION "metrics"},
                 {"spec.behavior", ANNOTATION "behavior"},
                 {"status.currentMetrics", ANNOTATION "current-metrics"},
                 {"status.conditions", ANNOTATION "conditions"}};
enum { SET_ASIDE = sizeof set_aside / sizeof set_aside[0], TEXT_SIZE_MAX = 1 << 20 };

static bool is_processors(yyjson_mut_val *metric, const char *part)
{
    return tt_str_eq_c(tt_json_mut_get_str(metric, "type"), "Resource") &&
           tt_str_eq_c(tt_json_mut_get_str(metric, "resource.name"), "cpu") &&
           tt_json_mut_get(metric, part) != NULL;
}

/* Moves the first CPU utilization metric from its list to the v1 member. */
static bool take_processors(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *list,
                            const char *part, const char *member)
{
    yyjson_mut_val *metrics = tt_json_mut_get(root, list), *metric;
    size_t i, n;
    yyjson_mut_arr_foreach(metrics, i, n, metric)
    {
        if (is_processors(metric, part)) {
            int64_t percent = tt_json_mut_get_i64(metric, part, 0);
            (void)yyjson_mut_arr_remove(metrics, i);
            return tt_json_set(doc, root, member, yyjson_mut_sint(doc, percent));
        }
    }
    return true;
}

static bool put_aside(yyjson_mut_doc *doc, yyjson_mut_val *root, size_t index)
{
    yyjson_mut_val *value = tt_json_mut_get(root, set_aside[index].path);
    yyjson_mut_val *notes = tt_json_mut_get(root, "metadata.annotations");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    if (value == NULL) {
        return true;
    }
    if (yyjson_mut_get_len(value) > 0) {
        tt_json_mut_write(&text, value);
        if (notes == NULL) {
            notes = yyjson_mut_obj(doc);
            if (!tt_json_set(doc, root, "metadata.annotations", notes)) {
                return false;
            }
        }
        if (!tt_buf_ok(&text) || !tt_json_put_str(doc, notes, tt_str_c(set_aside[index].annotation),
                                                  tt_buf_view(&text))) {
            return false;
        }
    }
    (void)tt_json_remove_path(root, set_aside[index].path);
    return true;
}

static bool leave_scaler(yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    bool ok =
        take_processors(doc, root, "spec.metrics", "resource.target.averageUtilization",
                        "spec.targetCPUUtilizationPercentage") &&
        take_processors(doc, root, "status.currentMetrics", "resource.current.averageUtilization",
                        "status.currentCPUUtilizationPercentage");
    for (size_t i = 0; ok && i < SET_ASIDE; i++) {
        ok = put_aside(doc, root, i);
    }
    return ok;
}

/* Restores a v2 field from its annotation. Any client can write annotations, so a malformed one is
 * left as it is. */
static bool take_back(yyjson_mut_doc *doc, yyjson_mut_val *root, size_t index)
{
    yyjson_mut_val *notes = tt_json_mut_get(root, "metadata.annotations");
    struct tt_str name = tt_str_c(set_aside[index].annotation);
    struct tt_str text = tt_json_mut_str_of(tt_json_member(notes, name));
    yyjson_doc *parsed =
        text.len > 0 ? yyjson_read(text.ptr, text.len, YYJSON_READ_NUMBER_AS_RAW) : NULL;
    yyjson_mut_val *value = yyjson_val_mut_copy(doc, yyjson_doc_get_root(parsed));
    bool is_list = yyjson_mut_is_arr(value);
    yyjson_doc_free(parsed);
    if (value == NULL || is_list != (index != 1)) { /* behavior is not a list */
        return true;
    }
    (void)tt_json_remove(notes, name);
    return tt_json_set(doc, root, set_aside[index].path, value);
}

static bool add_processors(yyjson_mut_doc *doc, yyjson_mut_val *root, const char *list,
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

static bool enter_scaler(yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    bool ok = true;
    for (size_t i = 0; ok && i < SET_ASIDE; i++) {
        ok = take_back(doc, root, i);
    }
    bool is_wanted = tt_json_mut_get(root, "spec.targetCPUUtilizationPercentage") != NULL;
    ok = ok &&
         add_processors(doc, root, "spec.metrics", "resource.target.averageUtilization",
                        "spec.targetCPUUtilizationPercentage") &&
         add_processors(doc, root, "status.currentMetrics", "resource.current.averageUtilization",
                        "status.currentCPUUtilizationPercentage");
    yyjson_mut_val *first = yyjson_mut_arr_get_first(tt_json_mut_get(root, "spec.metrics"));
    return ok && (!is_wanted ||
                  tt_json_set_str(doc, first, "resource.target.type", TT_STR("Utilization")));
}

static const struct tt_home_word no_words[] = {{NULL, NULL}};

const struct tt_home kinds_autoscaler_v1 = {
    .version = {"v1", 2},
    .stored_version = {"autoscaling/v2", 14},
    .words = no_words,
    .enter = enter_scaler,
    .leave = leave_scaler,
};
