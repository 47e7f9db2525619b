/* Sums accounts into groups and a time series, allocates the nodes, and writes JSON or FOCUS. */
#include "model/cost/report.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/map.h"

enum {
    GROUPS_MAX = 100000,
    ARENA_MAX = 64 << 20,
    KEY_SIZE_MAX = 1024,
    POINTS_MAX = 402, /* more than the days of TT_LEDGER_RETENTION_MS */
    HOURLY_POINTS_MAX = 72,
    ROW_SIZE = 512, /* of a group in the output, roughly, without its texts */
};
#define IDLE     "(idle)"
#define OVERHEAD "(overhead)"

struct group {
    const char *key; /* unique; orders groups by hour or day */
    const char *name, *ns, *decision;
    const char *kind, *tags; /* by day */
    enum tt_cost_class class;
    uint64_t hour; /* by hour or day: the first */
    struct tt_ledger_amounts sum;
    int64_t workload_cost; /* the part of sum.cost that is a share of the nodes */
};

/* The room that a namespace's groups take. */
struct share {
    char ns[TT_REPORT_NAMESPACE_SIZE];
    size_t size;
};

struct tt_report {
    const struct tt_report_query *query;
    struct tt_arena *arena, *scratch;
    struct tt_map *groups;
    struct tt_buf key;
    uint64_t from_hour, to_hour;
    bool is_allocating; /* covers all nodes and all workloads */
    struct tt_ledger_amounts total, nodes;
    int64_t rate;
    uint64_t first_hour;                                /* with data */
    int64_t days[POINTS_MAX], hours[HOURLY_POINTS_MAX]; /* the series, the newest first */
    struct share current, largest;         /* accounts arrive in the order of namespaces */
    const struct tt_report_output *output; /* names the namespaces to summarize; NULL: none */
    bool is_summarizing;                   /* the current namespace */
};

uint64_t tt_month_start_ms(uint64_t wall_ms)
{
    uint64_t day = wall_ms / TT_DAY_MS;
    return (day + 1 - tt_date_of_days((int64_t)day).day) * TT_DAY_MS;
}

uint64_t tt_month_end_ms(uint64_t wall_ms)
{
    return tt_month_start_ms(tt_month_start_ms(wall_ms) + 31 * TT_DAY_MS);
}

struct tt_report *tt_report_new(const struct tt_report_query *query)
{
    struct tt_report *report = TT_NEW(struct tt_report);
    uint64_t oldest_ms = query->now_ms - tt_u64_min(query->now_ms, TT_LEDGER_RETENTION_MS);
    report->query = query;
    report->arena = tt_arena_new(16 << 10, ARENA_MAX);
    report->scratch = tt_arena_new(64 << 10, ARENA_MAX);
    report->groups = tt_map_new(GROUPS_MAX, NULL);
    tt_buf_init(&report->key, KEY_SIZE_MAX);
    report->from_hour = tt_u64_max(query->from_ms, oldest_ms) / TT_HOUR_MS;
    report->to_hour = (tt_u64_min(query->to_ms, query->now_ms) + TT_HOUR_MS - 1) / TT_HOUR_MS;
    report->first_hour = report->to_hour;
    report->is_allocating = query->ns.len == 0 && query->selector == NULL && !query->is_savings &&
                            query->by < TT_REPORT_BY_HOUR;
    return report;
}

void tt_report_free(struct tt_report *report)
{
    if (report != NULL) {
        tt_buf_fini(&report->key);
        tt_map_free(report->groups);
        tt_arena_free(report->scratch);
        tt_arena_free(report->arena);
        tt_free(report);
    }
}

void tt_report_range(const struct tt_report_query *query, struct tt_buf *ret_from,
                     struct tt_buf *ret_to)
{
    bool is_all = query->ns.len == 0;
    tt_buf_init(ret_from, KEY_SIZE_MAX);
    tt_buf_init(ret_to, KEY_SIZE_MAX);
    tt_buf_c(ret_from, TT_LEDGER_PREFIX);
    tt_buf_printf(ret_to, TT_LEDGER_PREFIX "%.*s%s", TT_STR_ARG(query->ns), is_all ? "~" : ";");
    if (!is_all) { /* skips the archived accounts that ended earlier */
        tt_buf_printf(ret_from, "%.*s:done:%015" PRIu64, TT_STR_ARG(query->ns),
                      query->from_ms - query->from_ms % TT_HOUR_MS);
    }
}

/* ---- Adding accounts ---- */

/* Records the size of the current namespace, and continues with `ns`. */
static void enter_namespace(struct tt_report *report, struct tt_str ns)
{
    /* Nodes have no namespace, and therefore no other report that could list them. */
    if (report->current.size > report->largest.size && report->current.ns[0] != '\0' &&
        !report->is_summarizing) {
        report->largest = report->current;
    }
    snprintf(report->current.ns, sizeof report->current.ns, "%.*s", TT_STR_ARG(ns));
    report->current.size = 0;
    report->is_summarizing = false;
    for (size_t i = 0; report->output != NULL && i < report->output->summarized_count; i++) {
        report->is_summarizing |= tt_str_eq_c(ns, report->output->summarized[i]);
    }
}

static const char *keep(struct tt_report *report, struct tt_str text)
{
    report->current.size += text.len;
    return text.len > 0 ? tt_arena_strndup(report->arena, text.ptr, text.len) : "";
}

/* Returns the group with the key report->key, whose name is `name`, or NULL at the size limit. */
static struct group *group_new(struct tt_report *report, struct tt_str name)
{
    report->current.size += ROW_SIZE;
    struct group *group = tt_arena_alloc(report->arena, sizeof *group);
    struct group empty = {.key = keep(report, tt_buf_view(&report->key)),
                          .name = keep(report, name),
                          .ns = "",
                          .decision = ""};
    if (group == NULL || empty.key == NULL || empty.name == NULL ||
        tt_map_set(report->groups, tt_buf_view(&report->key), group, NULL) != TT_OK) {
        return NULL;
    }
    *group = empty;
    return group;
}

/* Writes the key of the target's group, and returns the offset of the group's name in it. */
static size_t write_key(struct tt_report *report, const struct tt_ledger_target *target,
                        uint64_t hour)
{
    const struct tt_report_query *query = report->query;
    struct tt_buf *key = &report->key;
    struct tt_str value = target->ns;
    tt_buf_reset(key);
    if (report->is_allocating && target->class == TT_COST_WORKLOAD &&
        tt_str_eq_c(target->ns, "kube-system")) {
        tt_buf_c(key, OVERHEAD);
        return 0;
    }
    if (tt_str_eq_c(target->name, TT_LEDGER_SUMMARY) && query->by != TT_REPORT_BY_NAMESPACE) {
        value = TT_STR(TT_LEDGER_SUMMARY);
    } else if (query->by == TT_REPORT_BY_LABEL) {
        value = tt_json_str_of(yyjson_obj_getn(target->labels, query->label.ptr, query->label.len));
    } else if (query->by == TT_REPORT_BY_STACK) {
        value = target->stack;
    }
    size_t offset = 0;
    if (query->by >= TT_REPORT_BY_TARGET) {
        tt_buf_printf(key, "%010" PRIu64 " %.*s ", hour, TT_STR_ARG(target->ns));
        offset = key->len;
        tt_buf_printf(key, "%.*s/%.*s", TT_STR_ARG(target->kind), TT_STR_ARG(target->name));
    } else {
        tt_buf_str(key, value.len > 0 ? value : TT_STR("(none)"));
    }
    return offset;
}

static struct group *group_of(struct tt_report *report, const struct tt_ledger_target *target,
                              uint64_t hour)
{
    size_t offset = write_key(report, target, hour);
    struct group *group = tt_map_get(report->groups, tt_buf_view(&report->key));
    if (group != NULL) {
        return group;
    }
    group = group_new(report, tt_str_skip(tt_buf_view(&report->key), offset));
    if (group == NULL) {
        return NULL;
    }
    group->ns = offset > 0 ? keep(report, target->ns) : "";
    group->hour = hour;
    group->class = target->class;
    group->kind = group->tags = "";
    if (report->query->by == TT_REPORT_BY_DAY) {
        TT_AUTO_BUF struct tt_buf tags;
        tt_buf_init(&tags, TT_JSON_SIZE_MAX);
        if (target->labels != NULL) {
            tt_json_write(&tags, target->labels);
        } else {
            tt_buf_c(&tags, "{}");
        }
        group->kind = keep(report, target->kind);
        group->tags = keep(report, tt_buf_view(&tags));
    }
    return group->ns != NULL && group->kind != NULL && group->tags != NULL ? group : NULL;
}

/* Adds `count` hours of the span, from `hour` and within one day, to the totals and the series. */
static void add_to_totals(struct tt_report *report, const struct tt_ledger_span *span,
                          uint64_t hour, uint64_t count)
{
    uint64_t last = report->to_hour - 1, day = last / 24 - hour / 24;
    int64_t each = report->query->is_savings
                       ? tt_money_add(span->each.baseline_cost, -span->each.cost)
                       : span->each.cost;
    tt_ledger_amounts_add(&report->total, &span->each, count);
    report->first_hour = tt_u64_min(report->first_hour, hour);
    if (day < POINTS_MAX) {
        report->days[day] =
            tt_money_add(report->days[day], tt_money_scale(each, (int64_t)count, 1));
    }
    for (uint64_t at = hour + count; at-- > hour && last - at < HOURLY_POINTS_MAX;) {
        report->hours[last - at] = tt_money_add(report->hours[last - at], each);
    }
}

static bool add_to_group(struct tt_report *report, struct group *group, enum tt_cost_class class,
                         const struct tt_ledger_span *span, uint64_t count)
{
    if (group == NULL) {
        return false;
    }
    tt_ledger_amounts_add(&group->sum, &span->each, count);
    if (class == TT_COST_WORKLOAD) {
        group->workload_cost =
            tt_money_add(group->workload_cost, tt_money_scale(span->each.cost, (int64_t)count, 1));
    }
    if (span->decision.len == 0 || report->query->by < TT_REPORT_BY_TARGET) {
        return true; /* only the groups of targets show a decision */
    }
    if (report->is_summarizing) {
        group->decision = TT_LEDGER_SUMMARY;
    } else if (!tt_str_eq_c(span->decision, group->decision)) {
        const char *decision = keep(report, span->decision);
        group->decision = decision != NULL ? decision : "";
        return decision != NULL;
    }
    return true;
}

static bool add_span(struct tt_report *report, const struct tt_ledger_target *target,
                     const struct tt_ledger_span *span)
{
    enum tt_report_by by = report->query->by;
    uint64_t from = tt_u64_max(span->hour, report->from_hour);
    uint64_t to = tt_u64_min(span->hour + span->hour_count, report->to_hour);
    bool is_hourly = by == TT_REPORT_BY_HOUR && !report->is_summarizing;
    for (uint64_t hour = from, count; hour < to; hour += count) {
        count = is_hourly ? 1 : tt_u64_min(to - hour, 24 - hour % 24);
        if (!report->is_allocating || target->class != TT_COST_WORKLOAD) {
            add_to_totals(report, span, hour, count);
        }
        uint64_t first = is_hourly ? hour : hour - hour % 24;
        if (by >= TT_REPORT_BY_HOUR &&
            !add_to_group(report, group_of(report, target, first), target->class, span, count)) {
            return false;
        }
    }
    if (from >= to || by >= TT_REPORT_BY_HOUR) {
        return true;
    }
    if (report->is_allocating && target->class == TT_COST_NODE) {
        tt_ledger_amounts_add(&report->nodes, &span->each, to - from);
        return true;
    }
    return add_to_group(report, group_of(report, target, 0), target->class, span, to - from);
}

/* Reports whether the target belongs in the report. Spending counts either the nodes or the
 * workloads on them, unless it allocates the one to the other. */
static bool is_selected(const struct tt_report *report, const struct tt_ledger_target *target)
{
    const struct tt_report_query *query = report->query;
    /* The labels of a summary's targets are unknown, so it must not match "key notin (...)". */
    if (query->selector != NULL && !tt_label_selector_empty(query->selector) &&
        (tt_str_eq_c(target->name, TT_LEDGER_SUMMARY) ||
         !tt_label_selector_imatch(query->selector, target->labels))) {
        return false;
    }
    if (query->is_savings || report->is_allocating) {
        return true;
    }
    bool is_whole = query->ns.len == 0 && query->selector == NULL;
    return target->class != (is_whole ? TT_COST_WORKLOAD : TT_COST_NODE);
}

int tt_report_add(struct tt_report *report, struct tt_str row, struct tt_err *err)
{
    struct tt_ledger_account account;
    yyjson_doc *doc;
    tt_arena_reset(report->scratch);
    int r = tt_json_read(report->scratch, row, &doc, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read the cost ledger");
    }
    tt_ledger_read(yyjson_doc_get_root(doc), &account);
    struct tt_str ns_uid = report->query->ns_uid;
    if ((ns_uid.len > 0 && account.ns_uid.len > 0 && !tt_str_eq(ns_uid, account.ns_uid)) ||
        !is_selected(report, &account.target)) {
        return TT_OK;
    }
    if (!report->is_allocating || account.target.class != TT_COST_WORKLOAD) {
        report->rate = tt_money_add(report->rate,
                                    tt_money_scale(account.state.rate, account.state.running, 1));
    }
    if (!tt_str_eq_c(account.target.ns, report->current.ns)) {
        enter_namespace(report, account.target.ns);
    }
    if (report->is_summarizing) {
        account.target.kind = tt_str_c(tt_cost_class_name(account.target.class));
        account.target.name = TT_STR(TT_LEDGER_SUMMARY);
        account.target.labels = NULL;
    }
    tt_ledger_accrue(&account, report->query->now_ms);
    for (size_t i = 0; i < account.span_count; i++) {
        if (!add_span(report, &account.target, &account.spans[i])) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "the report has too many rows: select a shorter period or a namespace");
        }
    }
    return TT_OK;
}

struct tt_ledger_amounts tt_report_total(const struct tt_report *report)
{
    return report->total;
}

uint64_t tt_report_first_ms(const struct tt_report *report)
{
    return report->first_hour * TT_HOUR_MS;
}

int64_t tt_report_rate(const struct tt_report *report)
{
    return report->rate;
}

/* ---- JSON ---- */

static int by_key(const void *a, const void *b)
{
    return strcmp((*(struct group *const *)a)->key, (*(struct group *const *)b)->key);
}

static int by_cost(const void *a, const void *b)
{
    int64_t x = (*(struct group *const *)a)->sum.cost, y = (*(struct group *const *)b)->sum.cost;
    return x != y ? (x < y) - (x > y) : by_key(a, b);
}

/* Returns the groups in key order, with room for one more. The caller frees the array. */
static struct group **list_groups(const struct tt_report *report, size_t *ret_count)
{
    struct group **groups = tt_xcalloc(tt_map_count(report->groups) + 1, sizeof(struct group *));
    bool needs_decision = report->query->is_savings && report->query->by == TT_REPORT_BY_TARGET;
    struct tt_str key;
    void *group;
    *ret_count = 0;
    for (size_t cursor = 0; tt_map_next(report->groups, &cursor, &key, &group);) {
        if (!needs_decision || ((struct group *)group)->decision[0] != '\0') {
            groups[(*ret_count)++] = group;
        }
    }
    qsort(groups, *ret_count, sizeof(struct group *), by_key);
    return groups;
}

static void write_money(struct tt_json_writer *w, const char *key, int64_t amount)
{
    char text[TT_MONEY_TEXT_SIZE];
    tt_json_raw(w, key, tt_str_c(tt_money_format(amount, 9, text)));
}

static void write_time(struct tt_json_writer *w, const char *key, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    tt_json_str(w, key, tt_str(text, tt_time_format(wall_ms, text)));
}

static void write_amounts(struct tt_json_writer *w, const struct tt_ledger_amounts *sum)
{
    write_money(w, "cost", sum->cost);
    write_money(w, "baselineCost", sum->baseline_cost);
    write_money(w, "saved", tt_money_add(sum->baseline_cost, -sum->cost));
    tt_json_i64(w, "runningSeconds", tt_money_scale(sum->running_ms, 1, 1000));
    tt_json_i64(w, "baselineSeconds", tt_money_scale(sum->baseline_ms, 1, 1000));
    tt_json_i64(w, "unpricedSeconds", tt_money_scale(sum->unpriced_ms, 1, 1000));
    /* Without any price, the share of the time is the best measure. */
    int64_t whole = sum->baseline_cost > 0 ? sum->baseline_cost : sum->baseline_ms;
    int64_t part = sum->baseline_cost > 0 ? sum->cost : sum->running_ms;
    char text[TT_MONEY_TEXT_SIZE];
    int64_t percent = whole > 0 ? tt_money_scale(whole - part, 100 * TT_MONEY_ONE, whole) : 0;
    tt_json_raw(w, "savedPercent", tt_str_c(tt_money_format(percent, 2, text)));
}

/* Divides the cost of the nodes among the groups and `idle`, and writes the allocation. If the
 * workloads' prices exceed it, scales them down, so that idle cost is never negative. */
static void allocate(const struct tt_report *report, struct group **groups, size_t count,
                     struct group *idle, struct tt_json_writer *w)
{
    int64_t requested = 0, seen = 0, given = 0, overhead = 0;
    for (size_t i = 0; i < count; i++) {
        requested = tt_money_add(requested, groups[i]->workload_cost);
    }
    for (size_t i = 0; i < count; i++) {
        seen = tt_money_add(seen, groups[i]->workload_cost);
        int64_t due = requested > report->nodes.cost
                          ? tt_money_scale(seen, report->nodes.cost, requested)
                          : seen;
        int64_t reduction = groups[i]->workload_cost - (due - given);
        groups[i]->sum.cost -= reduction;
        groups[i]->sum.baseline_cost -= reduction;
        overhead += strcmp(groups[i]->key, OVERHEAD) == 0 ? due - given : 0;
        given = due;
    }
    idle->sum = report->nodes;
    idle->sum.cost -= given;
    idle->sum.baseline_cost -= given;
    tt_json_object(w, "allocation");
    write_money(w, "assets", report->total.cost);
    write_money(w, "workloads", report->total.cost - idle->sum.cost - overhead);
    write_money(w, "idle", idle->sum.cost);
    write_money(w, "overhead", overhead);
    write_money(w, "excess", requested - given);
    tt_json_object_end(w);
}

static void write_series(const struct tt_report *report, struct tt_json_writer *w)
{
    bool is_hourly = report->to_hour - report->first_hour <= HOURLY_POINTS_MAX;
    uint64_t step = is_hourly ? 1 : 24, first = report->first_hour / step;
    uint64_t count = report->first_hour < report->to_hour
                         ? tt_u64_min((report->to_hour - 1) / step + 1 - first, POINTS_MAX)
                         : 0;
    tt_json_object(w, "series");
    write_time(w, "start", first * step * TT_HOUR_MS);
    tt_json_u64(w, "stepSeconds", step * 3600);
    tt_json_array(w, report->query->is_savings ? "saved" : "costs");
    while (count-- > 0) {
        write_money(w, NULL, is_hourly ? report->hours[count] : report->days[count]);
    }
    tt_json_array_end(w);
    tt_json_object_end(w);
}

static void write_group(const struct tt_report *report, const struct group *group,
                        struct tt_json_writer *w)
{
    tt_json_object(w, NULL);
    tt_json_c(w, "name", group->name);
    if (group->ns[0] != '\0') {
        tt_json_c(w, "namespace", group->ns);
    }
    if (report->query->by >= TT_REPORT_BY_HOUR) {
        write_time(w, "start", group->hour * TT_HOUR_MS);
    }
    write_amounts(w, &group->sum);
    if (report->query->by >= TT_REPORT_BY_TARGET && group->decision[0] != '\0') {
        tt_json_c(w, "decision", group->decision);
    }
    tt_json_object_end(w);
}

void tt_report_write(struct tt_report *report, struct tt_buf *out)
{
    const struct tt_report_query *query = report->query;
    struct group idle = {.key = IDLE, .name = IDLE, .ns = "", .decision = ""};
    struct tt_ledger_amounts total = {0};
    struct tt_json_writer w;
    size_t count;
    TT_AUTO_FREE struct group **groups = list_groups(report, &count);
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "currency", tt_prices_currency(query->prices));
    tt_json_u64(&w, "ignoredPriceBooks", tt_prices_ignored_count(query->prices));
    write_time(&w, "from",
               (report->first_hour < report->to_hour ? report->first_hour : report->from_hour) *
                   TT_HOUR_MS);
    write_time(&w, "to", tt_u64_min(report->to_hour * TT_HOUR_MS, query->now_ms));
    if (report->is_allocating) {
        allocate(report, groups, count, &idle, &w);
        groups[count] = &idle;
        count += idle.sum.running_ms > 0;
    }
    if (query->by < TT_REPORT_BY_HOUR) {
        qsort(groups, count, sizeof(struct group *), by_cost);
    }
    tt_json_array(&w, "groups");
    for (size_t i = 0; i < count; i++) {
        write_group(report, groups[i], &w);
        tt_ledger_amounts_add(&total, &groups[i]->sum, 1);
    }
    tt_json_array_end(&w);
    tt_json_object(&w, "total");
    write_amounts(&w, &total);
    tt_json_object_end(&w);
    if (!query->is_savings) {
        write_money(&w, "monthlyRate", tt_money_scale(report->rate, TT_HOURS_PER_MONTH, 1));
    }
    write_series(report, &w);
    tt_json_object_end(&w);
}

/* ---- FOCUS ---- */

static void write_csv(struct tt_buf *out, const char *text)
{
    bool is_quoted = strpbrk(text, ",\"\r\n") != NULL;
    tt_buf_c(out, is_quoted ? "\"" : "");
    for (; *text != '\0'; text++) {
        tt_buf_append(out, *text == '"' ? "\"\"" : text, *text == '"' ? 2 : 1);
    }
    tt_buf_c(out, is_quoted ? "\"" : "");
}

/* The texts of one FOCUS row. */
struct charge {
    char cost[TT_MONEY_TEXT_SIZE], hours[TT_MONEY_TEXT_SIZE], price[TT_MONEY_TEXT_SIZE];
    char start[TT_TIME_TEXT_SIZE], end[TT_TIME_TEXT_SIZE];
    char month_start[TT_TIME_TEXT_SIZE], month_end[TT_TIME_TEXT_SIZE];
    char id[KEY_SIZE_MAX], price_id[KEY_SIZE_MAX], account[KEY_SIZE_MAX];
    const char *currency;
};

/* Writes one row, or the header. ChargeType, InvoiceIssuer, Provider, Publisher and ResourceID are
 * names from before FOCUS 1.0, which focus-validator still requires. */
static void write_columns(const struct group *group, const struct charge *c, bool is_header,
                          struct tt_buf *out)
{
    const char *category = group->class == TT_COST_VOLUME  ? "Storage"
                           : group->class == TT_COST_OTHER ? "Other"
                                                           : "Compute";
    /* clang-format off */
    const char *const columns[][2] = {
        {"AvailabilityZone", ""}, {"BilledCost", c->cost}, {"BillingAccountId", c->account},
        {"BillingAccountName", c->account}, {"BillingCurrency", c->currency},
        {"BillingPeriodEnd", c->month_end}, {"BillingPeriodStart", c->month_start},
        {"ChargeCategory", "Usage"}, {"ChargeClass", ""}, {"ChargeDescription", group->name},
        {"ChargeFrequency", "Usage-Based"}, {"ChargePeriodEnd", c->end},
        {"ChargePeriodStart", c->start}, {"ChargeType", "Usage"},
        {"CommitmentDiscountCategory", ""},
        {"CommitmentDiscountId", ""}, {"CommitmentDiscountName", ""},
        {"CommitmentDiscountStatus", ""}, {"CommitmentDiscountType", ""},
        {"ConsumedQuantity", c->hours}, {"ConsumedUnit", "Hours"}, {"ContractedCost", c->cost},
        {"ContractedUnitPrice", c->price}, {"EffectiveCost", c->cost},
        {"InvoiceIssuer", "tutti"}, {"InvoiceIssuerName", "tutti"}, {"ListCost", c->cost},
        {"ListUnitPrice", c->price}, {"PricingCategory", "Standard"},
        {"PricingQuantity", c->hours}, {"PricingUnit", "Hours"}, {"Provider", "tutti"},
        {"ProviderName", "tutti"}, {"Publisher", "tutti"}, {"PublisherName", "tutti"},
        {"RegionId", ""}, {"RegionName", ""}, {"ResourceID", c->id}, {"ResourceId", c->id},
        {"ResourceName", group->name}, {"ResourceType", group->kind},
        {"ServiceCategory", category}, {"ServiceName", group->kind}, {"SkuId", group->kind},
        {"SkuPriceId", c->price_id}, {"SubAccountId", group->ns}, {"SubAccountName", group->ns},
        {"Tags", group->tags},
    };
    /* clang-format on */
    for (size_t i = 0; i < sizeof columns / sizeof columns[0]; i++) {
        tt_buf_c(out, i > 0 ? "," : "");
        write_csv(out, columns[i][!is_header]);
    }
    tt_buf_char(out, '\n');
}

/* Returns the time over which a row's cost is spread, or 0 if there is nothing to bill. A workload
 * without requests has no priced time, but is charged for its usage. */
static int64_t billed_ms(const struct tt_ledger_amounts *sum, uint64_t period_ms)
{
    if (sum->running_ms > sum->unpriced_ms) {
        return sum->running_ms - sum->unpriced_ms;
    }
    return sum->cost <= 0 ? 0 : sum->running_ms > 0 ? sum->running_ms : (int64_t)period_ms;
}

void tt_report_write_focus(const struct tt_report *report, struct tt_str account_id,
                           struct tt_buf *out)
{
    struct charge c = {.currency = tt_prices_currency(report->query->prices)};
    size_t count;
    TT_AUTO_FREE struct group **groups = list_groups(report, &count);
    snprintf(c.account, sizeof c.account, "%.*s", TT_STR_ARG(account_id));
    write_columns(&(struct group){0}, &c, true, out);
    for (size_t i = 0; i < count; i++) {
        const struct group *group = groups[i];
        uint64_t start_ms = tt_u64_max(group->hour, report->from_hour) * TT_HOUR_MS;
        uint64_t end_ms = tt_u64_min(group->hour + 24, report->to_hour) * TT_HOUR_MS;
        int64_t priced_ms = billed_ms(&group->sum, end_ms - start_ms);
        uint64_t day_ms = group->hour * TT_HOUR_MS;
        if (priced_ms <= 0) {
            continue;
        }
        tt_money_format(group->sum.cost, 9, c.cost);
        tt_money_format(tt_money_scale(priced_ms, TT_MONEY_ONE, TT_HOUR_MS), 9, c.hours);
        tt_money_format(tt_money_scale(group->sum.cost, TT_HOUR_MS, priced_ms), 9, c.price);
        tt_time_format(start_ms, c.start);
        tt_time_format(end_ms, c.end);
        tt_time_format(tt_month_start_ms(day_ms), c.month_start);
        tt_time_format(tt_month_end_ms(day_ms), c.month_end);
        snprintf(c.id, sizeof c.id, "%s/%s", group->ns, group->name);
        snprintf(c.price_id, sizeof c.price_id, "%s@%s", group->kind, c.price);
        write_columns(group, &c, false, out);
    }
}

/* ---- Rendering ---- */

static int write_output(struct tt_report *report, const struct tt_report_output *output,
                        struct tt_err *err)
{
    tt_buf_reset(output->text);
    if (output->is_focus) {
        tt_report_write_focus(report, output->account_id, output->text);
    } else {
        tt_report_write(report, output->text);
    }
    return tt_buf_ok(output->text)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the report is too large: select a shorter period");
}

int tt_report_render(const struct tt_report_query *query,
                     int (*add_accounts)(struct tt_report *report,
                                         const struct tt_report_query *query, void *ctx,
                                         struct tt_err *err),
                     void *ctx, struct tt_report_output *output, struct tt_err *err)
{
    for (;;) {
        TT_AUTO(tt_report) report = tt_report_new(query);
        report->output = output;
        int r = add_accounts(report, query, ctx, err);
        if (r == TT_OK) {
            r = write_output(report, output, err);
        }
        enter_namespace(report, TT_STR(""));
        if (r != TT_ETOOLARGE || query->ns.len > 0 || report->largest.size == 0 ||
            output->summarized_count == TT_REPORT_SUMMARIZED_MAX) {
            return r;
        }
        memcpy(output->summarized[output->summarized_count++], report->largest.ns,
               sizeof report->largest.ns);
        if (err != NULL) {
            tt_err_init(err);
        }
    }
}
