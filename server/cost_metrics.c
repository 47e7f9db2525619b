/* An update reads each source, a range of store keys, and renders the text that scrapes copy.
 *
 * A total has fixed label values and covers every object. A detail has one series per object or
 * namespace. Users choose those names, so the number of series is limited. */
#include "server/cost_metrics.h"

#include <pthread.h>

#include "base/metrics.h"
#include "model/cost/ledger.h"
#include "model/cost/scaling.h"
#include "model/kinds/infra/node_pool.h"
#include "model/kpi/report.h"
#include "model/object/condition.h"

enum {
    OBJECTS_MAX = 250, /* of one kind with details; also namespaces */
    OBJECTS_PER_NAMESPACE_MAX = 25,
    VALUES_MAX = 5, /* of a total's label */
    NAME_SIZE = 64, /* of a namespace */
    TEXT_SIZE_MAX = 2 << 20,
    ARENA_MAX = 64 << 20,
};

enum total {
    HPAS,
    VPAS,
    POOLS,
    POOL_NODES,
    BOUNDS,
    BUDGETS,
    KPIS,
    FINDINGS,
    UNPRICED,
    OMITTED,
    IDLE_COST, /* this and the following: money */
    COST,
    SAVINGS,
    TOTAL_COUNT,
};
static const struct {
    struct tt_metric metric;
    const char *values[VALUES_MAX];
} totals[TOTAL_COUNT] = {
    [HPAS] = {{"tutti_horizontalpodautoscalers", "gauge", "HorizontalPodAutoscalers.", "state"},
              {"Active", "AtMaximum", "Disabled", "Failing"}},
    [VPAS] = {{"tutti_verticalpodautoscalers", "gauge", "VerticalPodAutoscalers.", "phase"},
              {"None", "Canary", "Applied", "RolledBack"}},
    [POOLS] = {{"tutti_node_autoscaler_pools", "gauge", "Autoscaled ServerPools.", "state"},
               {"Active", "AtMaximum"}},
    [POOL_NODES] = {{"tutti_node_autoscaler_nodes", "gauge", "Nodes of autoscaled pools.", "state"},
                    {"Desired", "Underused", "Draining"}},
    [BOUNDS] = {{"tutti_scaling_bounds", "gauge", "ScalingBounds.", "source"},
                {"Safety", "Override", "Budget", "Schedule", "Idle"}},
    [BUDGETS] = {{"tutti_budgets", "gauge", "Budgets.", "state"},
                 {"WithinBudget", "AtRisk", "Exceeded"}},
    [KPIS] = {{"tutti_kpis", "gauge", "KPIs.", "status"}, {"Met", "Missed", "NoData"}},
    [FINDINGS] = {{"tutti_idle_findings", "gauge", "Findings of IdlePolicies.", "step"},
                  {"Reported", "Stopped", "AwaitingApproval", "Deleting", "Kept"}},
    [UNPRICED] = {{"tutti_unpriced_targets", "gauge", "Running targets without a price.", NULL},
                  {""}},
    [OMITTED] = {{"tutti_cost_metrics_omitted", "gauge",
                  "Objects and namespaces without series of their own because of a limit.", NULL},
                 {""}},
    [IDLE_COST] = {{"tutti_idle_monthly_cost", "gauge", "Monthly price of the findings.", "step"},
                   {"Reported", "Stopped", "AwaitingApproval", "Deleting", "Kept"}},
    [COST] = {{"tutti_hourly_cost", "gauge", "Current cost per hour.", "class"},
              {[TT_COST_MACHINE] = "Machine",
               [TT_COST_NODE] = "Node",
               [TT_COST_WORKLOAD] = "Workload",
               [TT_COST_VOLUME] = "Volume",
               [TT_COST_OTHER] = "Other"}},
    [SAVINGS] = {{"tutti_hourly_savings", "gauge", "Current savings per hour.", "class"},
                 {[TT_COST_MACHINE] = "Machine",
                  [TT_COST_NODE] = "Node",
                  [TT_COST_WORKLOAD] = "Workload",
                  [TT_COST_VOLUME] = "Volume",
                  [TT_COST_OTHER] = "Other"}},
};
_Static_assert((int)TT_COST_CLASS_COUNT <= (int)VALUES_MAX, "a class needs a label value");

#define HPA    "horizontalpodautoscaler"
#define POOL   "serverpool"
#define BUDGET "budget"
/* Each is named tutti_LABEL_SUFFIX and reports the number at `path`, or 0 if it is unset. */
static const struct {
    const char *label, *suffix, *path;
} details[] = {
    {HPA, "spec_min_replicas", "spec.minReplicas"},
    {HPA, "spec_max_replicas", "spec.maxReplicas"},
    {HPA, "status_current_replicas", "status.currentReplicas"},
    {HPA, "status_desired_replicas", "status.desiredReplicas"},
    {POOL, "spec_min_replicas", "spec.replicas"},
    {POOL, "spec_max_replicas", "spec.nodeAutoscaling.maxReplicas"},
    {POOL, "status_desired_replicas", "status.nodeAutoscaling.replicas"},
    {BUDGET, "spec_amount", "spec.amount"},
    {BUDGET, "status_spent", "status.spent"},
    {BUDGET, "status_projected", "status.projected"},
};
enum { DETAIL_COUNT = sizeof details / sizeof details[0] };

struct server_cost_metrics {
    struct tt_engine_config config;
    pthread_mutex_t lock;
    struct tt_buf text; /* guarded by lock */
};

struct update {
    int64_t totals[TOTAL_COUNT][VALUES_MAX];
    struct tt_buf details[DETAIL_COUNT], namespaces;
    /* The position in the current source, whose keys are grouped by namespace. */
    char ns[NAME_SIZE];
    size_t count, count_in_ns;
    int64_t ns_rate;
};

/* ---- recording ---- */

/* Adds to the series of a total that has this label value, if there is one. */
static void add(struct update *update, enum total total, struct tt_str value, int64_t amount)
{
    for (size_t i = 0; i < VALUES_MAX && totals[total].values[i] != NULL; i++) {
        if (tt_str_eq_c(value, totals[total].values[i])) {
            update->totals[total][i] = tt_money_add(update->totals[total][i], amount);
        }
    }
}

static void write_money(struct tt_buf *buf, int64_t amount)
{
    char text[TT_MONEY_TEXT_SIZE];
    if (amount % TT_MONEY_ONE == 0) {
        tt_buf_printf(buf, " %lld\n", (long long)(amount / TT_MONEY_ONE));
    } else {
        tt_buf_printf(buf, " %s\n", tt_money_format(amount, 6, text));
    }
}

static void enter_namespace(struct update *update, struct tt_str ns)
{
    if (tt_str_eq_c(ns, update->ns)) {
        return;
    }
    if (update->ns_rate > 0 && update->ns[0] != '\0') {
        if (update->count++ < OBJECTS_MAX) {
            tt_buf_printf(&update->namespaces, "tutti_namespace_hourly_cost{namespace=\"%s\"}",
                          update->ns);
            write_money(&update->namespaces, update->ns_rate);
        } else {
            add(update, OMITTED, TT_STR(""), 1);
        }
    }
    (void)snprintf(update->ns, sizeof update->ns, "%.*s", TT_STR_ARG(ns)); /* a name fits */
    update->count_in_ns = 0;
    update->ns_rate = 0;
}

static void add_details(struct update *update, const char *label, yyjson_val *root)
{
    struct tt_str name = tt_json_get_str(root, "metadata.name");
    enter_namespace(update, tt_json_get_str(root, "metadata.namespace"));
    if (update->count == OBJECTS_MAX || update->count_in_ns == OBJECTS_PER_NAMESPACE_MAX ||
        tt_str_find(name, '"') >= 0 || tt_str_find(name, '\\') >= 0 ||
        tt_str_find(name, '\n') >= 0) {
        add(update, OMITTED, TT_STR(""), 1);
        return;
    }
    update->count++;
    update->count_in_ns++;
    for (size_t i = 0; i < DETAIL_COUNT; i++) {
        int64_t amount;
        if (strcmp(details[i].label, label) == 0) {
            tt_buf_printf(&update->details[i], "tutti_%s_%s{namespace=\"%s\",%s=\"%.*s\"}", label,
                          details[i].suffix, update->ns, label, TT_STR_ARG(name));
            write_money(&update->details[i],
                        tt_money_of(tt_json_get(root, details[i].path), &amount) ? amount : 0);
        }
    }
}

/* ---- sources ---- */

static bool is_false(yyjson_val *condition)
{
    return tt_str_eq_c(tt_json_get_str(condition, "status"), "False");
}

static void read_hpa(struct update *update, yyjson_val *root)
{
    yyjson_val *active = tt_condition_find(root, "ScalingActive");
    struct tt_str limit = tt_json_get_str(tt_condition_find(root, "ScalingLimited"), "reason");
    const char *state = "Active";
    if (tt_str_eq_c(tt_json_get_str(active, "reason"), "ScalingDisabled")) {
        state = "Disabled";
    } else if (is_false(active) || is_false(tt_condition_find(root, "AbleToScale"))) {
        state = "Failing";
    } else if (tt_str_eq_c(limit, "TooManyReplicas")) {
        state = "AtMaximum";
    }
    add(update, HPAS, tt_str_c(state), 1);
    add_details(update, HPA, root);
}

static void read_vpa(struct update *update, yyjson_val *root)
{
    struct tt_str phase = tt_json_get_str(root, "status.rollout.phase");
    add(update, VPAS, phase.len > 0 ? phase : TT_STR("None"), 1);
}

static void read_pool(struct update *update, yyjson_val *root)
{
    yyjson_val *state = tt_json_get(root, "status.nodeAutoscaling");
    if (tt_json_get(root, "spec.nodeAutoscaling") == NULL) {
        return;
    }
    int64_t size = tt_pool_size(root);
    bool is_full = size >= tt_json_get_i64(root, "spec.nodeAutoscaling.maxReplicas", 0);
    add(update, POOLS, tt_str_c(is_full ? "AtMaximum" : "Active"), 1);
    add(update, POOL_NODES, TT_STR("Desired"), tt_scaling_decide(root, size).count);
    add(update, POOL_NODES, TT_STR("Underused"),
        (int64_t)yyjson_arr_size(tt_json_get(state, "underused")));
    add(update, POOL_NODES, TT_STR("Draining"),
        (tt_json_get(state, "draining") != NULL) + (tt_json_get(state, "drainingEmpty") != NULL));
    add_details(update, POOL, root);
}

static void read_bound(struct update *update, yyjson_val *root)
{
    add(update, BOUNDS, tt_json_get_str(root, "spec.source"), 1);
}

static void read_budget(struct update *update, yyjson_val *root)
{
    add(update, BUDGETS, tt_json_get_str(root, "status.state"), 1);
    add_details(update, BUDGET, root);
}

static void read_policy(struct update *update, yyjson_val *root)
{
    yyjson_arr_iter findings = yyjson_arr_iter_with(tt_json_get(root, "status.findings"));
    for (yyjson_val *finding; (finding = yyjson_arr_iter_next(&findings)) != NULL;) {
        int64_t cost;
        add(update, FINDINGS, tt_json_get_str(finding, "step"), 1);
        if (tt_money_parse(tt_json_get_str(finding, "monthlyCost"), &cost)) {
            add(update, IDLE_COST, tt_json_get_str(finding, "step"), cost);
        }
    }
}

static void read_account(struct update *update, yyjson_val *root)
{
    struct tt_ledger_account account;
    tt_ledger_read(root, &account);
    const struct tt_ledger_state *state = &account.state;
    if (!state->is_priced) {
        add(update, UNPRICED, TT_STR(""), state->running > 0 && !account.target.is_usage);
        return;
    }
    struct tt_str class = tt_str_c(totals[COST].values[account.target.class]);
    int64_t rate = tt_money_scale(state->rate, state->running, 1);
    add(update, COST, class, rate);
    add(update, SAVINGS, class, tt_money_scale(state->rate, state->baseline, 1) - rate);
    if (account.target.class != TT_COST_NODE) { /* its workloads are charged instead */
        enter_namespace(update, account.target.ns);
        update->ns_rate = tt_money_add(update->ns_rate, rate);
    }
}

static const struct source {
    const char *prefix;
    const char *infix; /* of the keys to read; NULL: all */
    void (*read)(struct update *update, yyjson_val *root);
} sources[] = {
    {"o/autoscaling/horizontalpodautoscalers/", NULL, read_hpa},
    {"o/autoscaling.k8s.io/verticalpodautoscalers/", NULL, read_vpa},
    {"o/infra.tutti.dev/serverpools/", NULL, read_pool},
    {"o/" TT_COST_GROUP "/" TT_SCALING_BOUNDS "/", NULL, read_bound},
    {"o/" TT_COST_GROUP "/budgets/", NULL, read_budget},
    {"o/" TT_COST_GROUP "/idlepolicies/", NULL, read_policy},
    {TT_LEDGER_PREFIX, ":open:", read_account},
};

static void read_source(const struct server_cost_metrics *metrics, struct update *update,
                        const struct source *source, struct tt_version *version,
                        const atomic_bool *is_cancelled)
{
    struct tt_arena *arena = tt_arena_new(16 << 10, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item;
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(tt_str_c(source->prefix), &to);
    update->count = 0;
    int r = tt_scan_new(version, tt_str_c(source->prefix), tt_buf_view(&to), 0, &scan, NULL);
    while (r == TT_OK && !*is_cancelled && (item = tt_scan_next(scan)) != NULL) {
        struct tt_str text;
        yyjson_doc *doc;
        if ((source->infix == NULL || tt_str_find_str(item->key, tt_str_c(source->infix)) >= 0) &&
            tt_item_json(metrics->config.seal, item, arena, &text) &&
            tt_json_read(arena, text, &doc, NULL) == TT_OK) {
            source->read(update, yyjson_doc_get_root(doc));
        }
        tt_arena_reset(arena);
    }
    enter_namespace(update, TT_STR(""));
    tt_arena_free(arena);
}

static void add_kpi(void *ctx, const struct tt_kpi_result *result)
{
    add(ctx, KPIS, tt_str_c(tt_kpi_status_names[result->statuses[0]]), 1);
}

static void read_kpis(const struct server_cost_metrics *metrics, struct update *update,
                      struct tt_version *version, const atomic_bool *is_cancelled)
{
    struct tt_kpi_query query = {.version = version,
                                 .now_ms = tt_clock_wall_ms(metrics->config.clock),
                                 .day_count = 1,
                                 .is_declared_only = true,
                                 .may_read_costs = true,
                                 .each = add_kpi,
                                 .ctx = update};
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(version, TT_KPI_OBJECTS, "");
    struct tt_object_ref ref;
    for (const struct tt_item *item; !*is_cancelled && (item = tt_scan_next(scan)) != NULL;) {
        if (tt_key_parse(item->key, &ref) && !tt_str_eq(ref.ns, query.ns)) {
            query.ns = ref.ns;
            add(update, OMITTED, TT_STR(""), (int64_t)tt_kpi_evaluate(&query));
        }
    }
}

/* ---- rendering ---- */

static void write_total(const struct update *update, enum total total, struct tt_buf *buf)
{
    const struct tt_metric *metric = &totals[total].metric;
    bool is_count = total < IDLE_COST;
    tt_metric_begin(buf, metric);
    for (size_t i = 0; i < VALUES_MAX && totals[total].values[i] != NULL; i++) {
        if (is_count) {
            tt_metric_write(buf, metric, totals[total].values[i],
                            (uint64_t)update->totals[total][i]);
        } else {
            tt_buf_printf(buf, "%s{%s=\"%s\"}", metric->name, metric->label,
                          totals[total].values[i]);
            write_money(buf, update->totals[total][i]);
        }
    }
}

static void render(const struct update *update, struct tt_buf *buf)
{
    static const struct tt_metric namespaces = {"tutti_namespace_hourly_cost", "gauge",
                                                "Current cost per hour, without nodes.", NULL};
    for (enum total total = HPAS; total < TOTAL_COUNT; total++) {
        write_total(update, total, buf);
    }
    for (size_t i = 0; i < DETAIL_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("tutti_%s_%s", details[i].label, details[i].suffix);
        TT_AUTO_FREE char *help = tt_xasprintf("The object's %s.", details[i].path);
        tt_metric_begin(buf, &(struct tt_metric){name, "gauge", help, NULL});
        tt_buf_str(buf, tt_buf_view(&update->details[i]));
    }
    tt_metric_begin(buf, &namespaces);
    tt_buf_str(buf, tt_buf_view(&update->namespaces));
}

void server_cost_metrics_update(struct server_cost_metrics *metrics, struct tt_version *version,
                                const atomic_bool *is_cancelled)
{
    struct update update = {.count = 0};
    tt_buf_init(&update.namespaces, TEXT_SIZE_MAX);
    for (size_t i = 0; i < DETAIL_COUNT; i++) {
        tt_buf_init(&update.details[i], TEXT_SIZE_MAX);
    }
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        read_source(metrics, &update, &sources[i], version, is_cancelled);
    }
    read_kpis(metrics, &update, version, is_cancelled);
    struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    render(&update, &text);
    pthread_mutex_lock(&metrics->lock);
    tt_buf_fini(&metrics->text);
    metrics->text = text;
    pthread_mutex_unlock(&metrics->lock);
    for (size_t i = 0; i < DETAIL_COUNT; i++) {
        tt_buf_fini(&update.details[i]);
    }
    tt_buf_fini(&update.namespaces);
}

void server_cost_metrics_write(struct server_cost_metrics *metrics, struct tt_buf *buf)
{
    pthread_mutex_lock(&metrics->lock);
    tt_buf_str(buf, tt_buf_view(&metrics->text));
    pthread_mutex_unlock(&metrics->lock);
}

struct server_cost_metrics *server_cost_metrics_new(const struct tt_engine_config *config)
{
    struct server_cost_metrics *metrics = TT_NEW(struct server_cost_metrics);
    metrics->config = *config;
    pthread_mutex_init(&metrics->lock, NULL);
    tt_buf_init(&metrics->text, TEXT_SIZE_MAX);
    return metrics;
}

void server_cost_metrics_free(struct server_cost_metrics *metrics)
{
    if (metrics != NULL) {
        pthread_mutex_destroy(&metrics->lock);
        tt_buf_fini(&metrics->text);
        tt_free(metrics);
    }
}
