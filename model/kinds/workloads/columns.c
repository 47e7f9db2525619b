/* Computed table cells of the kinds that have a pod template, and of PodDisruptionBudgets. */
#include "model/kinds/workloads/hooks.h"

#include "base/clock.h"
#include "model/cost/scaling.h"
#include "model/object/condition.h"
#include "model/schema/quantity.h"

static yyjson_val *template_of(yyjson_val *root)
{
    static const char *const paths[] = {"spec.template", "template",
                                        "spec.jobTemplate.spec.template"};
    yyjson_val *found = NULL;
    for (size_t i = 0; found == NULL && i < sizeof paths / sizeof paths[0]; i++) {
        found = tt_json_get(root, paths[i]);
    }
    return found;
}

static void list_containers(struct cell *cell, const char *member)
{
    yyjson_val *list = tt_json_get(template_of(cell->root), "spec.containers");
    yyjson_val *container;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, container)
    {
        tt_buf_c(cell->buf, i > 0 ? "," : "");
        tt_buf_str(cell->buf, tt_json_str_of(yyjson_obj_get(container, member)));
    }
}

static void container_names(struct cell *cell)
{
    list_containers(cell, "name");
}

static void container_images(struct cell *cell)
{
    list_containers(cell, "image");
}

static void template_labels(struct cell *cell)
{
    if (table_cell_pairs(cell, tt_json_get(template_of(cell->root), "metadata.labels"), true)) {
        tt_buf_c(cell->buf, "<none>");
    }
}

static void replicas_ready(struct cell *cell)
{
    tt_buf_printf(
        cell->buf, "%lld/%lld", (long long)tt_json_get_i64(cell->root, "status.readyReplicas", 0),
        (long long)tt_scaling_decide(cell->root, tt_json_get_i64(cell->root, "spec.replicas", 0))
            .count);
}

/* Writes the object's controller, such as "daemonset.apps/web". */
static void controller(struct cell *cell)
{
    yyjson_val *owner;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(cell->root, "metadata.ownerReferences"), i, n, owner)
    {
        if (!yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            continue;
        }
        struct tt_str kind = tt_json_get_str(owner, "kind");
        struct tt_str group = tt_json_get_str(owner, "apiVersion");
        ptrdiff_t slash = tt_str_find(group, '/');
        for (size_t k = 0; k < kind.len; k++) {
            char c = kind.ptr[k];
            tt_buf_char(cell->buf, (char)(c >= 'A' && c <= 'Z' ? c | 0x20 : c));
        }
        tt_buf_printf(cell->buf, "%s%.*s/%.*s", slash > 0 ? "." : "",
                      TT_STR_ARG(tt_str_head(group, slash > 0 ? (size_t)slash : 0)),
                      TT_STR_ARG(tt_json_get_str(owner, "name")));
        return;
    }
    tt_buf_c(cell->buf, "<none>");
}

/* ---- jobs ---- */

static void job_status(struct cell *cell)
{
    static const char *const words[] = {"Complete", "Failed", "Suspended", "FailureTarget"};
    size_t i = 0;
    while (i < 4 && !tt_condition_is_true(cell->root, words[i])) {
        i++;
    }
    bool is_deleting = i >= 2 && tt_json_get(cell->root, "metadata.deletionTimestamp") != NULL;
    tt_buf_c(cell->buf, is_deleting ? "Terminating" : i < 4 ? words[i] : "Running");
}

static void job_completions(struct cell *cell)
{
    long long succeeded = (long long)tt_json_get_i64(cell->root, "status.succeeded", 0);
    int64_t desired = tt_json_get_i64(cell->root, "spec.completions", -1);
    int64_t parallelism = tt_json_get_i64(cell->root, "spec.parallelism", 0);
    tt_buf_printf(cell->buf, "%lld/%lld", succeeded, (long long)(desired >= 0 ? desired : 1));
    if (desired < 0 && parallelism > 1) {
        tt_buf_printf(cell->buf, " of %lld", (long long)parallelism);
    }
}

static void job_duration(struct cell *cell)
{
    uint64_t start_ms;
    uint64_t end_ms = cell->now_ms;
    char text[TT_DURATION_TEXT_SIZE];
    if (!tt_time_parse(tt_json_get_str(cell->root, "status.startTime"), &start_ms)) {
        return;
    }
    (void)tt_time_parse(tt_json_get_str(cell->root, "status.completionTime"), &end_ms);
    tt_buf_append(cell->buf, text,
                  tt_duration_human(((int64_t)end_ms - (int64_t)start_ms) / 1000, text));
}

static void cron_suspend(struct cell *cell)
{
    bool is_suspended = yyjson_is_true(tt_json_get(cell->root, "spec.suspend"));
    tt_buf_c(cell->buf, is_suspended ? "True" : "False");
}

static void cron_active(struct cell *cell)
{
    tt_buf_u64(cell->buf, yyjson_arr_size(tt_json_get(cell->root, "status.active")));
}

static void cron_last(struct cell *cell)
{
    struct tt_str last = tt_json_get_str(cell->root, "status.lastScheduleTime");
    if (last.len > 0) {
        table_cell_age(cell, last);
    }
}

/* ---- others ---- */

static void template_nodes(struct cell *cell)
{
    if (table_cell_pairs(cell, tt_json_get(cell->root, "spec.template.spec.nodeSelector"), true)) {
        tt_buf_c(cell->buf, "<none>");
    }
}

/* Writes a number or a percentage, or "N/A". */
static void amount(struct cell *cell, const char *path)
{
    yyjson_val *value = tt_json_get(cell->root, path);
    if (value == NULL) {
        tt_buf_c(cell->buf, "N/A");
    } else if (yyjson_is_str(value)) {
        tt_buf_str(cell->buf, tt_json_str_of(value));
    } else {
        tt_json_write(cell->buf, value);
    }
}

static void budget_min_available(struct cell *cell)
{
    amount(cell, "spec.minAvailable");
}

static void budget_max_unavailable(struct cell *cell)
{
    amount(cell, "spec.maxUnavailable");
}

const struct cell_rendering kinds_cells_workloads[] = {
    {"#containerNames", container_names},
    {"#containerImages", container_images},
    {"#templateLabels", template_labels},
    {"#replicasReady", replicas_ready},
    {"#controller", controller},
    {"#jobStatus", job_status},
    {"#jobCompletions", job_completions},
    {"#jobDuration", job_duration},
    {"#cronSuspend", cron_suspend},
    {"#cronActive", cron_active},
    {"#cronLast", cron_last},
    {"#templateNodes", template_nodes},
    {"#autoscalerReference", kinds_autoscaler_reference},
    {"#autoscalerTargets", kinds_autoscaler_targets},
    {"#budgetLeast", budget_min_available},
    {"#budgetMost", budget_max_unavailable},
    {.name = NULL},
};
