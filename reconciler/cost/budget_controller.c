/* Compares each Budget with the ledger, and stops its targets through ScalingBounds while the
 * month's amount is spent.
 *
 * Every pass derives the state from the ledger, so a new month or a larger amount releases the
 * targets. A Budget without prices, or whose identity has lost its permissions, stops nothing. */
#include "reconciler/cost/cost.h"

#include "api/admission/cost/schedule_targets.h"
#include "api/admission/plugins/cost/scaling.h"
#include "base/intmath.h"
#include "base/map.h"
#include "model/cost/report.h"
#include "model/object/renames.h"
#include "model/object/selector.h"
#include "reconciler/cost/bounds.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/ledger.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/engine/deputy.h"

enum { POLL_MS = 60000, CHANGE_DELAY_MS = 1000, AVERAGE_DAYS = 7 };
enum { SCRATCH_CHUNK = 64 << 10, INSTANCES_MAX = 1 << 20 };

struct budget_controller {
    struct tt_controller base;
    struct tt_price_cache prices;
    struct tt_rbac *rbac; /* owned; NULL until it is needed */
};

struct budget_pass {
    struct tt_pass *pass;
    const struct tt_view *view;
    yyjson_val *spec;
    const struct tt_prices *prices;
    int64_t amount, spent, projected;
    bool has_unpriced;
    struct tt_condition ready;
    struct tt_identity identity;
    bool is_stopping;     /* the amount is spent, and the Budget may act */
    struct tt_str *names; /* owned; of the bounds to keep */
    size_t name_count, name_capacity;
};

static int fill_report(const struct budget_pass *rec, const struct tt_report_query *query,
                       struct tt_report *report, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_report_range(query, &from, &to);
    int r = tt_scan_new(rec->pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        r = tt_report_add(report, item->value.bytes, err);
    }
    return r;
}

/* Projects with the average of the last whole days, which includes nights and weekends. The first
 * day has only the current rate. */
static int64_t project(const struct budget_pass *rec, const struct tt_report *week)
{
    uint64_t now_ms = rec->pass->now_ms;
    int64_t left_ms = (int64_t)(tt_month_end_ms(now_ms) - now_ms);
    uint64_t known_ms = now_ms - tt_u64_min(now_ms, tt_report_first_ms(week));
    return tt_money_add(rec->spent,
                        known_ms >= TT_DAY_MS
                            ? tt_money_scale(tt_report_total(week).cost, left_ms, (int64_t)known_ms)
                            : tt_money_scale(tt_report_rate(week), left_ms, TT_HOUR_MS));
}

static int measure(struct budget_pass *rec, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    yyjson_val *selector = yyjson_obj_get(rec->spec, "selector");
    struct tt_report_query this_month = {.ns = rec->view->ref.ns,
                                         .from_ms = tt_month_start_ms(pass->now_ms),
                                         .to_ms = pass->now_ms,
                                         .now_ms = pass->now_ms};
    int r = selector != NULL
                ? tt_label_selector_ifrom(pass->arena, selector, &this_month.selector, err)
                : TT_OK;
    if (r == TT_OK) {
        r = tt_pass_namespace_uid(pass, this_month.ns, &this_month.ns_uid, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_report_query this_week = this_month;
    this_week.from_ms = pass->now_ms - tt_u64_min(pass->now_ms, AVERAGE_DAYS * TT_DAY_MS);
    TT_AUTO(tt_report) month = tt_report_new(&this_month);
    TT_AUTO(tt_report) week = tt_report_new(&this_week);
    if ((r = fill_report(rec, &this_month, month, err)) != TT_OK ||
        (r = fill_report(rec, &this_week, week, err)) != TT_OK) {
        return r;
    }
    rec->spent = tt_report_total(month).cost;
    rec->has_unpriced = tt_report_total(month).unpriced_ms > 0;
    rec->projected = project(rec, week);
    tt_pass_requeue_after(pass, tt_u64_min(POLL_MS, tt_month_end_ms(pass->now_ms) - pass->now_ms));
    return TT_OK;
}

static bool open_item(const void *seal, const struct tt_item *item, struct tt_arena *arena,
                      struct tt_str *ret_text)
{
    return tt_item_json(seal, item, arena, ret_text);
}

/* Finds the objects to stop, which are none unless the amount is spent. */
static int find_targets(struct budget_controller *self, struct budget_pass *rec,
                        struct tt_schedule_targets *ret_targets, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    struct tt_identity *identity = &rec->identity;
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_prices_currency(rec->prices)[0] == '\0') {
        rec->ready = (struct tt_condition){
            "Ready", "False", "NoPrices",
            TT_STR("the cluster has no PriceBook, so no cost is recorded; create one")};
        return TT_OK;
    }
    if (yyjson_arr_size(yyjson_obj_get(rec->spec, "targets")) == 0) {
        return TT_OK;
    }
    struct tt_str ns = rec->view->ref.ns;
    if (tt_pass_identity(pass, &self->rbac, ns, rec->view->root, identity, &cause) != TT_OK ||
        tt_authorize_schedule(&identity->admission, ns, rec->spec, &cause) != TT_OK) {
        rec->ready = (struct tt_condition){"Ready", "False", TT_REASON_PAUSED,
                                           tt_pass_pause(pass, identity, &cause)};
        return TT_OK;
    }
    pass->deputy = identity->deputy;
    rec->is_stopping = rec->spent >= rec->amount;
    const struct tt_schedule_query query = {.version = pass->version,
                                            .arena = pass->arena,
                                            .ns = ns,
                                            .spec = rec->spec,
                                            .now_ms = pass->now_ms,
                                            .text = open_item,
                                            .ctx = pass->seal};
    return rec->is_stopping ? tt_schedule_find_targets(&query, ret_targets, err) : TT_OK;
}

static int put_stop(struct budget_pass *rec, const struct bound_slot *slot, struct tt_err *err)
{
    const struct tt_scaling_bound stop = {.source = TT_SOURCE_BUDGET,
                                          .reason = TT_STR("this month's amount is spent"),
                                          .until_ms = tt_month_end_ms(rec->pass->now_ms)};
    if (rec->name_count == rec->name_capacity) {
        rec->name_capacity = rec->name_capacity * 2 + 1;
        rec->names = tt_xrealloc(rec->names, rec->name_capacity * sizeof *rec->names);
    }
    rec->names[rec->name_count++] = slot->name;
    return bounds_put(rec->pass, slot, &stop, err);
}

/* ---- the instances that Schedules list ---- */

/* A search for instances. It keeps no Schedule or resource in the pass's arena, which a tenant's
 * large objects would exhaust. */
struct instance_search {
    struct budget_pass *rec;
    const struct tt_label_selector **selectors; /* parallel to spec.targets */
    struct tt_arena *scratch;                   /* holds one resource */
    struct tt_map *decided;        /* instances to skip when another Schedule lists them */
    struct tt_instance_ref *found; /* owned; the strings are in the pass's arena */
    size_t count, capacity;
};

static int parse_selectors(struct instance_search *search, struct tt_err *err)
{
    struct tt_arena *arena = search->rec->pass->arena;
    yyjson_val *targets = yyjson_obj_get(search->rec->spec, "targets");
    size_t count = yyjson_arr_size(targets);
    search->selectors = tt_arena_alloc(arena, (count + 1) * sizeof(void *));
    int r = search->selectors != NULL ? TT_OK : TT_TOO_LARGE(err, "the pass");
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        r = tt_label_selector_ifrom(arena, yyjson_obj_get(yyjson_arr_get(targets, i), "selector"),
                                    &search->selectors[i], err);
    }
    return r;
}

static bool selects(const struct instance_search *search, struct tt_str kind, yyjson_val *labels)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%.*s", TT_STR_ARG(kind));
    yyjson_val *target;
    size_t i, count;
    yyjson_arr_foreach(yyjson_obj_get(search->rec->spec, "targets"), i, count, target)
    {
        if (tt_schedule_selects_kind(target, text) &&
            tt_label_selector_imatch(search->selectors[i], labels)) {
            return true;
        }
    }
    return false;
}

/* Reads the labels of a provider's resource, which are valid until the next call. A peek would
 * invalidate the Schedule's view. *ret_labels is NULL if the resource is missing or unreadable. */
static int read_labels(const struct instance_search *search, const struct tt_object_ref *ref,
                       yyjson_val **ret_labels, struct tt_err *err)
{
    const struct tt_pass *pass = search->rec->pass;
    TT_AUTO_BUF struct tt_buf key;
    struct tt_str text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_arena_reset(search->scratch);
    int r = tt_key_object(&key, ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(pass->version, tt_buf_view(&key)) : NULL;
    if (item != NULL && tt_item_json(pass->seal, item, search->scratch, &text)) {
        r = tt_renames_read(search->scratch, text, &doc, err);
    }
    *ret_labels = tt_json_get(yyjson_doc_get_root(doc), "metadata.labels");
    return r;
}

static int add_instance(struct instance_search *search, struct tt_instance_ref instance,
                        struct tt_err *err)
{
    struct tt_str *parts[] = {&instance.kind, &instance.name, &instance.region, &instance.secret};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const char *copy = tt_arena_printf(search->rec->pass->arena, "%.*s", TT_STR_ARG(*parts[i]));
        if (copy == NULL) {
            return TT_TOO_LARGE(err, "the pass");
        }
        *parts[i] = tt_str_c(copy);
    }
    if (search->count == search->capacity) {
        search->capacity = search->capacity * 2 + 1;
        search->found = tt_xrealloc(search->found, search->capacity * sizeof *search->found);
    }
    search->found[search->count++] = instance;
    return TT_OK;
}

/* Adds an instance that a Schedule lists, if the Budget selects it. As in the ledger, the labels
 * of an AWS instance are the tags by which the Schedule selects it. */
static int visit_instance(struct instance_search *search, const struct tt_view *schedule,
                          yyjson_val *entry, struct tt_err *err)
{
    const struct tt_instance_ref instance = tt_instance_ref_read(entry);
    const struct tt_object_ref ref = {TT_STR("terraform.tutti.dev"),
                                      tt_json_get_str(entry, "resource"), schedule->ref.ns,
                                      instance.name};
    TT_AUTO_FREE char *id =
        tt_xasprintf("%.*s/%.*s/%.*s/%.*s", TT_STR_ARG(instance.kind), TT_STR_ARG(instance.name),
                     TT_STR_ARG(instance.region), TT_STR_ARG(instance.secret));
    if (tt_map_get(search->decided, tt_str_c(id)) != NULL) {
        return TT_OK;
    }
    yyjson_val *labels = tt_json_get(tt_instance_target(schedule->root, entry), "aws.tags");
    int r = ref.resource.len > 0 ? read_labels(search, &ref, &labels, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    bool is_selected = selects(search, instance.kind, labels);
    /* Another Schedule can select an AWS instance by other tags. */
    if (is_selected || ref.resource.len > 0) {
        r = tt_map_set(search->decided, tt_str_c(id), search, err);
    }
    return r == TT_OK && is_selected ? add_instance(search, instance, err) : r;
}

static int visit_schedule(void *ctx, const struct tt_view *schedule, struct tt_err *err)
{
    int r = TT_OK;
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(schedule->root, "status.instances"));
    for (yyjson_val *entry; r == TT_OK && (entry = yyjson_arr_iter_next(&all)) != NULL;) {
        r = visit_instance(ctx, schedule, entry, err);
    }
    return r;
}

static int stop_instance(struct budget_pass *rec, const struct tt_instance_ref *instance,
                         struct tt_err *err)
{
    struct bound_slot slot;
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_authorize_instance(&rec->identity.admission, rec->view->ref.ns, instance, &cause) !=
        TT_OK) {
        rec->ready = (struct tt_condition){
            "Ready", "False", "Forbidden",
            bounds_text(rec->pass, "%.*s %.*s is not stopped: %s", TT_STR_ARG(instance->kind),
                        TT_STR_ARG(instance->name), tt_err_cause(&cause))};
        return TT_OK;
    }
    int r = bounds_get_instance(rec->pass, rec->view, instance, &slot, err);
    for (size_t i = 0; r == TT_OK && i < rec->name_count; i++) {
        if (tt_str_eq(rec->names[i], slot.name)) {
            return TT_OK; /* a pass writes each key only once */
        }
    }
    return r == TT_OK ? put_stop(rec, &slot, err) : r;
}

/* Stops the selected instances. The writes follow the search, because a write can peek. */
static int stop_instances(struct budget_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref schedules = {TT_STR(TT_COST_GROUP), TT_STR("schedules"),
                                            rec->view->ref.ns, TT_STR("")};
    struct instance_search search = {.rec = rec,
                                     .scratch = tt_arena_new(SCRATCH_CHUNK, TT_PASS_ARENA_MAX),
                                     .decided = tt_map_new(INSTANCES_MAX, NULL)};
    const struct tt_pass_search scan = {&schedules, TT_STR("\"desiredState\""), visit_schedule,
                                        &search};
    int r = parse_selectors(&search, err);
    if (r == TT_OK) {
        r = tt_pass_search(rec->pass, &scan, err);
    }
    for (size_t i = 0; r == TT_OK && i < search.count; i++) {
        r = stop_instance(rec, &search.found[i], err);
    }
    tt_free(search.found);
    tt_map_free(search.decided);
    tt_arena_free(search.scratch);
    return r;
}

/* ---- the pass ---- */

static int write_bounds(struct budget_pass *rec, const struct tt_schedule_targets *targets,
                        struct tt_err *err)
{
    int r = rec->is_stopping ? stop_instances(rec, err) : TT_OK;
    for (size_t i = 0; r == TT_OK && i < targets->count; i++) {
        const struct tt_schedule_target *target = &targets->items[i];
        struct bound_slot slot;
        if (!target->is_covered && (r = bounds_get(rec->pass, rec->view, target->kind, target->name,
                                                   &slot, err)) == TT_OK) {
            r = put_stop(rec, &slot, err);
        }
    }
    if (r == TT_OK) {
        r = bounds_prune(rec->pass, rec->view, rec->names, rec->name_count, err);
    }
    tt_free(TT_TAKE(rec->names));
    return r;
}

static struct tt_condition evaluate(const struct budget_pass *rec)
{
    int64_t percent = tt_json_get_i64(rec->spec, "warnAtPercent", 80);
    char spent[TT_MONEY_TEXT_SIZE], projected[TT_MONEY_TEXT_SIZE], amount[TT_MONEY_TEXT_SIZE];
    bool is_exceeded = rec->spent >= rec->amount;
    bool is_at_risk = is_exceeded || rec->projected > tt_money_scale(rec->amount, percent, 100);
    return (struct tt_condition){
        "WithinBudget", is_at_risk ? "False" : "True",
        is_exceeded  ? "Exceeded"
        : is_at_risk ? "AtRisk"
                     : "WithinBudget",
        bounds_text(rec->pass, "spent %s of %s %s this month; the projection is %s%s",
                    tt_money_format(rec->spent, 2, spent), tt_money_format(rec->amount, 2, amount),
                    tt_prices_currency(rec->prices), tt_money_format(rec->projected, 2, projected),
                    rec->has_unpriced ? "; some objects are unpriced and not counted" : "")};
}

static bool put_money(yyjson_mut_doc *doc, yyjson_mut_val *status, const char *name, int64_t amount)
{
    char text[TT_MONEY_TEXT_SIZE];
    return tt_json_put(doc, status, tt_str_c(name),
                       yyjson_mut_rawcpy(doc, tt_money_format(amount, 2, text)));
}

static int write_status(const struct budget_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, rec->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition within = evaluate(rec);
    yyjson_mut_doc *doc = object.doc;
    yyjson_mut_val *status = yyjson_mut_obj_get(object.root, "status");
    bool ok = tt_json_put_i64(doc, status, TT_STR("observedGeneration"),
                              tt_view_i64(rec->view, "metadata.generation", 0)) &&
              tt_json_put_str(doc, status, TT_STR("state"), tt_str_c(within.reason)) &&
              put_money(doc, status, "spent", rec->spent) &&
              put_money(doc, status, "projected", rec->projected) &&
              tt_json_put_str(doc, status, TT_STR("currency"),
                              tt_str_c(tt_prices_currency(rec->prices))) &&
              tt_pass_set_condition(rec->pass, rec->view, &object, &rec->ready) &&
              tt_pass_set_condition(rec->pass, rec->view, &object, &within);
    return ok ? tt_pass_update_status(rec->pass, rec->view, &object, err)
              : TT_TOO_LARGE(err, "the status");
}

static int reconcile_budget(struct tt_controller *base, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct budget_controller *self = (struct budget_controller *)base;
    struct budget_pass rec = {
        .pass = pass,
        .view = view,
        .spec = yyjson_obj_get(view->root, "spec"),
        .prices = tt_price_cache_get(&self->prices, pass->version),
        .ready = {"Ready", "True", "Tracking", TT_STR("spending is tracked")}};
    struct tt_schedule_targets targets = {0};
    if (!tt_money_of(yyjson_obj_get(rec.spec, "amount"), &rec.amount)) {
        return TT_FAIL(err, TT_EINVALID, "spec.amount is not an amount of money");
    }
    pass->is_essential = true; /* a tenant must not evade its Budget by filling its namespace */
    int r = measure(&rec, err);
    if (r != TT_OK) {
        return r;
    }
    r = find_targets(self, &rec, &targets, err);
    if (r == TT_ETOOLARGE) { /* the existing bounds stay, so that stopped workloads do not start */
        rec.ready = (struct tt_condition){"Ready", "False", "LimitExceeded",
                                          bounds_text(pass, "%s", tt_err_cause(err))};
        tt_err_init(err);
        return write_status(&rec, err);
    }
    if (r == TT_OK) {
        r = write_bounds(&rec, &targets, err);
    }
    return r != TT_OK ? r : write_status(&rec, err);
}

static void budget_free(struct tt_controller *base)
{
    struct budget_controller *self = (struct budget_controller *)base;
    tt_rbac_unref(self->rbac);
    tt_price_cache_fini(&self->prices);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "budget",
    .component = "budget-controller",
    .is_pausable = true, /* a restored ledger charges for objects that may no longer exist */
    /* The status follows the clock, so its own write must not start the next pass. */
    .resource = {.group = TT_COST_GROUP,
                 .plural = "budgets",
                 .kind = "Budget",
                 .predicate = tt_predicate_generation_changed},
    .watches = {{.group = TT_COST_GROUP,
                 .plural = "pricebooks",
                 .enqueue = TT_ENQUEUE_ALL,
                 .delay_ms = CHANGE_DELAY_MS},
                {.group = TT_COST_GROUP,
                 .plural = TT_SCALING_BOUNDS,
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = CHANGE_DELAY_MS},
                {.group = TT_COST_GROUP,
                 .plural = "schedules",
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = CHANGE_DELAY_MS}},
    .reconcile_object = reconcile_budget,
    .free = budget_free,
};

struct tt_controller *tt_budget_controller_new(void)
{
    struct budget_controller *self = TT_NEW(struct budget_controller);
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
