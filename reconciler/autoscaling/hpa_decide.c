/* Computes replica counts. The ratios are doubles and the averages are truncated integers, as in
 * Kubernetes, so that both round to the same count. */
#include "reconciler/autoscaling/hpa_decide.h"

#include "model/schema/quantity.h"

enum { DEFAULT_WINDOW_S = 300, DEFAULT_PERIOD_S = 15, DEFAULT_STEP = 4, WINDOW_MAX_MS = 3600000 };

static int64_t min_of(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t max_of(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Rounds up to a count between 0 and `most`. */
static int64_t round_up(double value, int64_t most)
{
    if (!(value < (double)most)) {
        return most;
    }
    int64_t whole = value > 0 ? (int64_t)value : 0;
    return (double)whole < value ? whole + 1 : whole;
}

/* ---- proposals ---- */

static int64_t milli_of(yyjson_val *root, const char *path, int64_t fallback)
{
    struct tt_quantity quantity;
    int64_t milli;
    return tt_quantity_parse(tt_json_get_str(root, path), &quantity) &&
                   tt_quantity_milli(&quantity, &milli)
               ? milli
               : fallback;
}

bool hpa_target_read(yyjson_val *spec, yyjson_val *target, struct hpa_target *ret_target)
{
    struct tt_str type = tt_json_get_str(target, "type");
    int64_t average = milli_of(target, "averageValue", 0), total = milli_of(target, "value", 0);
    *ret_target = (struct hpa_target){
        .type = HPA_UTILIZATION,
        .value = tt_json_get_i64(target, "averageUtilization", 0),
        .tolerance_down = (double)milli_of(spec, "behavior.scaleDown.tolerance", 100) / 1000,
        .tolerance_up = (double)milli_of(spec, "behavior.scaleUp.tolerance", 100) / 1000};
    if (total > 0 && tt_str_eq_c(type, "Value")) {
        ret_target->type = HPA_VALUE;
        ret_target->value = total;
    } else if (average > 0) {
        ret_target->type = HPA_AVERAGE_VALUE;
        ret_target->value = average;
    }
    return ret_target->value > 0;
}

static bool is_tolerated(const struct hpa_target *target, double ratio)
{
    return 1.0 - target->tolerance_down <= ratio && ratio <= 1.0 + target->tolerance_up;
}

/* Returns the count that brings `count` replicas to the target. Usage above the target never
 * lowers the count, although replicas may be missing from `count`. */
static int64_t scale_by(const struct hpa_target *target, double ratio, int64_t count,
                        int64_t current)
{
    int64_t replicas = round_up(ratio * (double)count, INT32_MAX);
    return is_tolerated(target, ratio) ? current : ratio > 1 ? max_of(replicas, current) : replicas;
}

struct sum {
    tt_i128 value, request;
    int64_t count;
};

static void add(struct sum *sum, tt_i128 value, int64_t request)
{
    sum->value += value;
    sum->request += request;
    sum->count++;
}

/* Returns the utilization or the average, in the unit of the target. */
static int64_t level_of(const struct hpa_target *target, const struct sum *sum)
{
    tt_i128 level =
        target->type == HPA_UTILIZATION ? sum->value * 100 / sum->request : sum->value / sum->count;
    int64_t most = target->type == HPA_UTILIZATION ? INT32_MAX : INT64_MAX;
    return level < most ? (int64_t)level : most;
}

/* Adds the replicas without a usable sample to `sum`, with the usage that opposes the change. */
static void assume_rest(const struct hpa_target *target, double ratio,
                        const struct hpa_sample *samples, size_t count, struct sum *sum)
{
    for (size_t i = 0; i < count; i++) {
        const struct hpa_sample *sample = &samples[i];
        if (sample->state != HPA_SAMPLE_KNOWN && ratio > 1) {
            add(sum, 0, sample->request);
        } else if (sample->state >= HPA_SAMPLE_MISSING && ratio < 1) {
            add(sum,
                target->type == HPA_UTILIZATION
                    ? (tt_i128)sample->request * max_of(100, target->value) / 100
                    : target->value,
                sample->request);
        }
    }
}

struct hpa_proposal hpa_propose_per_replica(const struct hpa_target *target, int64_t current,
                                            const struct hpa_sample *samples, size_t count)
{
    struct hpa_proposal proposal = {.problem = NULL};
    struct sum known = {0};
    for (size_t i = 0; i < count; i++) {
        if (samples[i].state == HPA_SAMPLE_KNOWN) {
            add(&known, samples[i].value, samples[i].request);
        }
        proposal.is_partial |= samples[i].state == HPA_SAMPLE_SILENT;
    }
    if (known.count == 0 || (target->type == HPA_UTILIZATION && known.request <= 0)) {
        proposal.problem =
            count == 0         ? "no pods returned by selector while calculating replica count"
            : known.count == 0 ? "did not receive metrics for targeted pods (pods might be unready)"
                               : "the pods request none of the resource";
        return proposal;
    }
    proposal.value = (int64_t)(known.value / known.count);
    proposal.utilization = level_of(target, &known);
    double ratio = (double)proposal.utilization / (double)target->value;
    struct sum all = known;
    assume_rest(target, ratio, samples, count, &all);
    double assumed = (double)level_of(target, &all) / (double)target->value;
    proposal.replicas = scale_by(target, assumed, all.count, current);
    if (all.count > known.count &&
        ((ratio < 1) != (assumed < 1) || (assumed < 1 && proposal.replicas > current))) {
        proposal.replicas = current;
    }
    return proposal;
}

struct hpa_proposal hpa_propose_total(const struct hpa_target *target,
                                      const struct hpa_counts *counts, int64_t value)
{
    struct hpa_proposal proposal = {.value = value};
    double ratio = (double)value / (double)target->value;
    if (value < 0 || value > HPA_VALUE_MAX) {
        proposal.problem = "the value is negative or too large";
    } else if (target->type == HPA_AVERAGE_VALUE) {
        int64_t existing = counts->existing;
        double share = (double)value / ((double)target->value * (double)max_of(existing, 1));
        proposal.replicas =
            existing > 0 && is_tolerated(target, share) ? existing : round_up(ratio, INT32_MAX);
        proposal.value = round_up((double)value / (double)max_of(existing, 1), HPA_VALUE_MAX);
    } else if (counts->current == 0) {
        proposal.replicas = round_up(ratio, INT32_MAX);
    } else {
        proposal.replicas = counts->ready == 0 && value > 0
                                ? counts->current
                                : scale_by(target, ratio, counts->ready, counts->current);
    }
    return proposal;
}

/* ---- history ---- */

/* Appends a point and drops those that no window or period covers. A full series first merges the
 * two neighbours that span the least time into one at the later time, which delays changes. */
static void append(struct hpa_series *series, int64_t value, uint64_t now_ms, bool is_sum)
{
    __typeof__(&series->points[0]) points = series->points;
    while (series->count > 0 && now_ms - points[0].at_ms > WINDOW_MAX_MS) {
        memmove(points, points + 1, --series->count * sizeof *points);
    }
    if (series->count == HPA_SERIES_MAX) {
        size_t at = 1;
        for (size_t i = 2; i + 1 < series->count; i++) {
            if (points[i + 1].at_ms - points[i - 1].at_ms <
                points[at + 1].at_ms - points[at - 1].at_ms) {
                at = i;
            }
        }
        points[at + 1].value = points[at].value + (is_sum ? points[at + 1].value : 0);
        series->count--;
        memmove(&points[at], &points[at + 1], (series->count - at) * sizeof *points);
    }
    points = series->points = tt_xrealloc(points, (series->count + 1) * sizeof *points);
    points[series->count].at_ms = now_ms;
    points[series->count++].value = value;
}

static void record_peak(struct hpa_series *series, int64_t value, uint64_t now_ms)
{
    while (series->count > 0 && series->points[series->count - 1].value <= value) {
        series->count--;
    }
    append(series, value, now_ms, false);
}

/* Returns the highest value within the window. The latest point always counts. */
static int64_t peak_of(const struct hpa_series *series, int64_t window_s, uint64_t now_ms)
{
    size_t i = 0;
    while (i + 1 < series->count &&
           (int64_t)(now_ms - series->points[i].at_ms) >= window_s * 1000) {
        i++;
    }
    return series->points[i].value;
}

void hpa_history_fini(struct hpa_history *history)
{
    tt_free(history->highs.points);
    tt_free(history->lows.points);
    tt_free(history->changes.points);
    *history = (struct hpa_history){0};
}

void hpa_history_recommend(struct hpa_history *history, int64_t replicas, uint64_t now_ms)
{
    record_peak(&history->highs, replicas, now_ms);
    record_peak(&history->lows, -replicas, now_ms);
}

void hpa_history_change(struct hpa_history *history, int64_t change, uint64_t now_ms)
{
    append(&history->changes, change, now_ms, true);
}

/* ---- behavior ---- */

struct step {
    const struct hpa_history *history;
    int64_t current;
    uint64_t now_ms;
    bool is_up;
};

/* Returns the count at the start of a period that ends now. */
static int64_t period_start(const struct step *step, int64_t period_s)
{
    const struct hpa_series *changes = &step->history->changes;
    int64_t replicas = step->current;
    for (size_t i = 0; i < changes->count; i++) {
        if ((int64_t)(step->now_ms - changes->points[i].at_ms) < period_s * 1000) {
            replicas -= changes->points[i].value;
        }
    }
    return max_of(replicas, 0);
}

static int64_t policy_limit(const struct step *step, yyjson_val *policy)
{
    int64_t start = period_start(step, tt_json_get_i64(policy, "periodSeconds", 0));
    int64_t value = tt_json_get_i64(policy, "value", 0);
    if (!tt_str_eq_c(tt_json_get_str(policy, "type"), "Percent")) {
        return step->is_up ? start + value : start - value;
    }
    /* A percentage of zero replicas would never allow the first one. */
    return step->is_up ? max_of(1, round_up((double)start * (1 + (double)value / 100), INT32_MAX))
                       : (int64_t)((double)start * (1 - (double)value / 100));
}

/* Returns the furthest count that the policies of the step's direction allow. */
static int64_t rate_limit(const struct step *step, yyjson_val *behavior)
{
    yyjson_val *rules = yyjson_obj_get(behavior, step->is_up ? "scaleUp" : "scaleDown"), *policy;
    struct tt_str select = tt_json_get_str(rules, "selectPolicy");
    bool takes_larger = step->is_up != tt_str_eq_c(select, "Min");
    int64_t start = period_start(step, DEFAULT_PERIOD_S);
    int64_t added = behavior != NULL ? start + DEFAULT_STEP : DEFAULT_STEP;
    int64_t limit = step->is_up ? max_of(2 * start, added) : 0;
    size_t i, count;
    yyjson_arr_foreach(yyjson_obj_get(rules, "policies"), i, count, policy)
    {
        int64_t own = policy_limit(step, policy);
        limit = i == 0 ? own : takes_larger ? max_of(limit, own) : min_of(limit, own);
    }
    if (tt_str_eq_c(select, "Disabled")) {
        return step->current;
    }
    return step->is_up ? max_of(limit, step->current) : min_of(limit, step->current);
}

static void limit(yyjson_val *spec, const struct step *step, struct hpa_decision *decision)
{
    static const struct hpa_reason reasons[2][2] = {
        {{"TooFewReplicas", "the desired replica count is less than the minimum replica count"},
         {"ScaleDownLimit",
          "the desired replica count is decreasing faster than the maximum scale rate"}},
        {{"TooManyReplicas", "the desired replica count is more than the maximum replica count"},
         {"ScaleUpLimit",
          "the desired replica count is increasing faster than the maximum scale rate"}}};
    int64_t sign = step->is_up ? 1 : -1;
    int64_t end = tt_json_get_i64(spec, step->is_up ? "maxReplicas" : "minReplicas", 1);
    int64_t rate = rate_limit(step, yyjson_obj_get(spec, "behavior"));
    bool is_rate = sign * rate < sign * end;
    int64_t allowed = is_rate ? rate : end;
    if (sign * decision->replicas > sign * allowed) {
        decision->replicas = allowed;
        decision->is_limited = true;
        decision->limited = reasons[step->is_up][is_rate];
    }
}

struct hpa_decision hpa_decide(yyjson_val *spec, struct hpa_history *history, int64_t current,
                               int64_t proposed, uint64_t now_ms)
{
    if (history->highs.count == 0) {
        hpa_history_recommend(history, current, now_ms);
    }
    hpa_history_recommend(history, proposed, now_ms);
    int64_t down_s =
        tt_json_get_i64(spec, "behavior.scaleDown.stabilizationWindowSeconds", DEFAULT_WINDOW_S);
    int64_t up_s = tt_json_get_i64(spec, "behavior.scaleUp.stabilizationWindowSeconds", 0);
    int64_t least = -peak_of(&history->lows, up_s, now_ms);
    struct hpa_decision decision = {
        .replicas = min_of(max_of(current, least), peak_of(&history->highs, down_s, now_ms)),
        .able = {"ReadyForNewScale", "recommended size matches current size"},
        .limited = {"DesiredWithinRange", "the desired count is within the acceptable range"}};
    if (decision.replicas > proposed) {
        decision.able = (struct hpa_reason){"ScaleDownStabilized",
                                            "recent recommendations were higher than current one, "
                                            "applying the highest recent recommendation"};
    } else if (decision.replicas < proposed) {
        decision.able = (struct hpa_reason){"ScaleUpStabilized",
                                            "recent recommendations were lower than current one, "
                                            "applying the lowest recent recommendation"};
    }
    const struct step step = {history, current, now_ms, decision.replicas > current};
    limit(spec, &step, &decision);
    return decision;
}
