/* The Schedule controller keeps one ScalingBound on each selected object: max 0 while the object
 * should be stopped, and no limit otherwise.
 *
 * Each pass derives the bounds from the current time, so a missed window boundary does not matter.
 * A Schedule whose identity has lost a permission removes its bounds. One whose time zone is
 * missing, or whose selectors exceed their limit, keeps its existing stops until they are due to
 * end, and adds none. */
#include <stdio.h>

#include "api/admission/cost/schedule_targets.h"
#include "api/admission/plugins/cost/scaling.h"
#include "lib/json/build.h"
#include "model/cost/schedule.h"
#include "model/lookup/item.h"
#include "reconciler/cost/bounds.h"
#include "reconciler/cost/cost.h"
#include "reconciler/cost/instances.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/engine.h"

enum { TARGETS_DELAY_MS = 100 };

struct schedule_controller {
    struct tt_controller base;
    struct tt_rbac *rbac; /* referenced; may be NULL */
    struct tt_price_cache prices;
};

struct schedule_pass {
    struct tt_pass *pass;
    const struct tt_view *view;
    yyjson_val *spec;
    struct tt_calendar calendar;
    struct tt_window_state state;
    char change[TT_LOCAL_TIME_SIZE]; /* state.change as local time; "": none */
    struct tt_condition ready;
    struct tt_schedule_targets targets;
    bool adds_no_stops; /* `targets` or `state` may be outdated */
    struct tt_identity identity;
    struct instances_input instances;
};

/* Adds the holidays of spec.holidaysFrom. Without them the targets run on those days. */
static int read_holidays(struct schedule_pass *rec, struct tt_err *err)
{
    struct tt_str key = tt_json_get_str(rec->spec, "holidaysFrom.key");
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("configmaps"), rec->view->ref.ns,
                                      tt_json_get_str(rec->spec, "holidaysFrom.configMapName")};
    struct tt_view map;
    struct tt_err cause;
    if (ref.name.len == 0) {
        return TT_OK;
    }
    int r = tt_pass_get(rec->pass, &ref, &map, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *file = yyjson_obj_getn(yyjson_obj_get(map.root, "data"), key.ptr, key.len);
    tt_err_init(&cause);
    if (file == NULL || tt_calendar_import(&rec->calendar, tt_json_str_of(file), &cause) != TT_OK) {
        rec->ready = (struct tt_condition){
            "Ready", "False", "InvalidHolidays",
            bounds_text(rec->pass, "the holidays in key %.*s of ConfigMap %.*s are ignored: %s",
                        TT_STR_ARG(key), TT_STR_ARG(ref.name),
                        file != NULL ? tt_err_cause(&cause) : "not found")};
    }
    return TT_OK;
}

static struct tt_str describe(const struct schedule_pass *rec, bool is_open)
{
    return bounds_text(
        rec->pass, "Schedule %.*s is %s%s%s%s%.*s", TT_STR_ARG(rec->view->ref.name),
        is_open ? "open" : "closed", rec->change[0] != '\0' ? " until " : "", rec->change,
        rec->change[0] != '\0' ? " " : "",
        TT_STR_ARG(rec->change[0] != '\0' ? tt_json_get_str(rec->spec, "timeZone") : TT_STR("")));
}

/* Decides the bound on a target whose current bound is `stored`. */
static struct tt_scaling_bound decide(const struct schedule_pass *rec,
                                      const struct tt_schedule_target *target,
                                      const struct tt_scaling_bound *stored)
{
    struct tt_str start = tt_json_get_str(rec->spec, "start");
    struct tt_scaling_bound bound = {.source = TT_SOURCE_SCHEDULE,
                                     .reason = describe(rec, rec->state.is_open),
                                     .max = rec->state.is_open ? TT_SCALING_UNBOUNDED : 0};
    if (!tt_str_eq_c(start, "OnSchedule")) {
        bool is_requested = target->is_woken && tt_str_eq_c(start, "OnRequest");
        if (!rec->state.is_open || (stored->max == 0 && !is_requested)) {
            bound.max = 0;
            bound.reason = bounds_text(
                rec->pass, "Schedule %.*s has stopped it; start it with \"tuttictl wake\"",
                TT_STR_ARG(rec->view->ref.name));
        }
        return bound;
    }
    bound.until_ms = (uint64_t)rec->state.change * 1000;
    if (rec->state.is_open || bound.until_ms == 0) {
        return bound;
    }
    /* A new measurement can shorten the lead, which must not stop the target again. */
    if (rec->pass->now_ms + target->lead_ms >= bound.until_ms ||
        (stored->max > 0 && stored->until_ms == bound.until_ms)) {
        bound.max = TT_SCALING_UNBOUNDED;
        bound.reason = bounds_text(rec->pass, "started early: Schedule %.*s opens on %s",
                                   TT_STR_ARG(rec->view->ref.name), rec->change);
    } else {
        bounds_requeue_at(rec->pass, bound.until_ms - target->lead_ms);
    }
    return bound;
}

static int write_bounds(struct schedule_pass *rec, struct tt_err *err)
{
    size_t count = 0;
    struct tt_str *names =
        tt_arena_alloc(rec->pass->arena, (rec->targets.count + 1) * sizeof *names);
    if (names == NULL) {
        return TT_TOO_LARGE(err, "the list of targets");
    }
    for (size_t i = 0; i < rec->targets.count; i++) {
        const struct tt_schedule_target *target = &rec->targets.items[i];
        struct bound_slot slot;
        if (target->is_covered) {
            continue;
        }
        int r = bounds_get(rec->pass, rec->view, target->kind, target->name, &slot, err);
        if (r != TT_OK) {
            return r;
        }
        const struct tt_scaling_bound bound = decide(rec, target, &slot.stored);
        if (rec->adds_no_stops && bound.max == 0 && slot.stored.max != 0) {
            continue;
        }
        r = bounds_put(rec->pass, &slot, &bound, err);
        if (r != TT_OK) {
            return r;
        }
        names[count++] = slot.name;
    }
    return bounds_prune(rec->pass, rec->view, names, count, err);
}

/* Writes the status, without the bounds' reasons and owners if it is too large. A provider's field
 * is applied from the status, so a failure would disable even a Safety bound. */
static int update_status(struct schedule_pass *rec, struct tt_object *object, struct tt_err *err)
{
    yyjson_mut_val *entry, *bound;
    size_t i, n, k, m;
    int r = tt_pass_update_status(rec->pass, rec->view, object, err);
    if (r != TT_ETOOLARGE) {
        return r;
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(object->root, "status.instances"), i, n, entry)
    {
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(entry, "bounds"), k, m, bound)
        {
            (void)tt_json_remove(bound, TT_STR("reason")); /* may be absent */
            /* Only the owner identifies the Schedule's own bound. */
            if (yyjson_mut_obj_get(bound, "name") != NULL) {
                (void)tt_json_remove(bound, TT_STR("owner")); /* may be absent */
            }
        }
    }
    tt_err_init(err);
    return tt_pass_update_status(rec->pass, rec->view, object, err);
}

static int write_status(struct schedule_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, rec->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc *doc = object.doc;
    yyjson_mut_val *status = yyjson_mut_obj_get(object.root, "status");
    struct tt_str change = bounds_time(rec->pass, (uint64_t)rec->state.change * 1000);
    if (change.len == 0) {
        (void)tt_json_remove(status, TT_STR("nextChangeTime")); /* may be absent */
    }
    bool ok = tt_json_put_i64(doc, status, TT_STR("observedGeneration"),
                              tt_view_i64(rec->view, "metadata.generation", 0)) &&
              tt_json_put_str(doc, status, TT_STR("state"),
                              tt_str_c(rec->state.is_open ? "Open" : "Closed")) &&
              tt_json_put_str(doc, status, TT_STR("nextChange"), tt_str_c(rec->change)) &&
              (change.len == 0 || tt_json_put_str(doc, status, TT_STR("nextChangeTime"), change)) &&
              tt_json_put_i64(doc, status, TT_STR("targets"), (int64_t)rec->targets.count) &&
              tt_json_put(doc, status, TT_STR("expectedSaving"),
                          tt_schedule_saving(doc, &rec->calendar, &rec->targets)) &&
              tt_pass_set_condition(rec->pass, rec->view, &object, &rec->ready);
    if (!ok) {
        return TT_TOO_LARGE(err, "the status");
    }
    size_t write_count = rec->pass->write_count;
    r = instances_sync(&rec->instances, &object, err);
    if (r == TT_OK) {
        r = update_status(rec, &object, err);
    }
    if (r != TT_OK) {
        tt_pass_truncate(rec->pass,
                         write_count); /* a new request would replace an unsaved result */
        return r;
    }
    return instances_record(&rec->instances, &object, err);
}

static bool open_item(const void *seal, const struct tt_item *item, struct tt_arena *arena,
                      struct tt_str *ret_text)
{
    return tt_item_json(seal, item, arena, ret_text);
}

static int count_bound(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    (void)bound, (void)err;
    ++*(size_t *)ctx;
    return TT_OK;
}

/* Adds the target of a bound, unless the bound lacks the Schedule's source or derived name. */
static int add_bound_target(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    struct schedule_pass *rec = ctx;
    const struct tt_scaling_kind *kind = tt_scaling_kind(tt_view_str(bound, "spec.targetRef.kind"));
    struct tt_str name = tt_view_str(bound, "spec.targetRef.name");
    struct bound_slot slot;
    if (kind == NULL || bounds_read(rec->pass, bound).source != TT_SOURCE_SCHEDULE) {
        return TT_OK;
    }
    name = bounds_text(rec->pass, "%.*s", TT_STR_ARG(name)); /* outlives the view */
    int r = bounds_get(rec->pass, rec->view, kind, name, &slot, err);
    if (r == TT_OK && slot.item == bound->item) {
        rec->targets.items[rec->targets.count++] =
            (struct tt_schedule_target){.kind = kind, .name = name, .priced = TT_NOT_BILLABLE};
    }
    return r;
}

/* Lists the existing targets of the Schedule's stored bounds, without matching its selectors. */
static int read_bound_targets(struct schedule_pass *rec, struct tt_err *err)
{
    struct tt_schedule_targets *targets = &rec->targets;
    size_t count = 0, kept = 0;
    int r = bounds_each(rec->pass, rec->view, count_bound, &count, err);
    if (r != TT_OK) {
        return r;
    }
    targets->items = tt_arena_alloc(rec->pass->arena, (count + 1) * sizeof *targets->items);
    if (targets->items == NULL) {
        return TT_TOO_LARGE(err, "the list of targets");
    }
    r = bounds_each(rec->pass, rec->view, add_bound_target, rec, err);
    for (size_t i = 0; r == TT_OK && i < targets->count; i++) {
        struct tt_schedule_target target = targets->items[i];
        const struct tt_object_ref ref = {tt_str_c(target.kind->group),
                                          tt_str_c(target.kind->plural), rec->view->ref.ns,
                                          target.name};
        struct tt_view view;
        const struct tt_item *item = tt_object_item(rec->pass->version, &ref);
        if (item != NULL && (r = tt_pass_peek(rec->pass, item, &view, err)) == TT_OK) {
            struct tt_scaling_decision woken = tt_scaling_decide(view.root, 0);
            target.is_woken = woken.is_bounded && woken.winner.source == TT_SOURCE_OVERRIDE;
            target.lead_ms = tt_scaling_lead_ms(target.kind, view.root);
            targets->items[kept++] = target;
        }
    }
    targets->count = kept;
    return r;
}

/* Takes the state from the status: a closed Schedule opens at the recorded time, and an open one
 * stays open. Returns false if the status has no such record. */
static bool restore_state(struct schedule_pass *rec)
{
    uint64_t change_ms = 0;
    bool was_open = tt_str_eq_c(tt_view_str(rec->view, "status.state"), "Open");
    if (!was_open && !tt_time_parse(tt_view_str(rec->view, "status.nextChangeTime"), &change_ms)) {
        return false;
    }
    rec->adds_no_stops = true;
    rec->state.is_open = change_ms <= rec->pass->now_ms;
    if (!rec->state.is_open) {
        struct tt_str text = tt_view_str(rec->view, "status.nextChange");
        rec->state.change = (int64_t)(change_ms / 1000);
        (void)snprintf(rec->change, sizeof rec->change, "%.*s", TT_STR_ARG(text)); /* may be cut */
    }
    return true;
}

static int compute_state(struct schedule_pass *rec, bool is_authorized, struct tt_err *err)
{
    int r = is_authorized ? read_holidays(rec, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    rec->state = tt_calendar_state(&rec->calendar, (int64_t)(rec->pass->now_ms / 1000));
    if (rec->state.change > 0) {
        (void)tt_schedule_format(rec->calendar.zone, rec->state.change, rec->change); /* in place */
    }
    return TT_OK;
}

/* Reads the calendar, and the targets if the Schedule may act on them. */
static int evaluate(struct schedule_controller *self, struct schedule_pass *rec, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    struct tt_identity *identity = &rec->identity;
    struct tt_err cause;
    tt_err_init(&cause);
    bool is_authorized =
        tt_pass_identity(pass, &self->rbac, rec->view->ref.ns, rec->view->root, identity, &cause) ==
            TT_OK &&
        tt_authorize_schedule(&identity->admission, rec->view->ref.ns, rec->spec, &cause) == TT_OK;
    int r = rec->calendar.zone != NULL ? compute_state(rec, is_authorized, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (rec->state.change > 0) {
        bounds_requeue_at(pass, (uint64_t)rec->state.change * 1000);
    }
    if (!is_authorized) {
        rec->ready = (struct tt_condition){"Ready", "False", TT_REASON_PAUSED,
                                           tt_pass_pause(pass, identity, &cause)};
        return TT_OK;
    }
    pass->deputy = identity->deputy;
    rec->instances.identity = identity;
    rec->instances.prices = tt_price_cache_get(&self->prices, pass->version);
    rec->instances.reason = describe(rec, rec->state.is_open);
    rec->instances.is_open = rec->state.is_open;
    rec->instances.change_ms = (uint64_t)rec->state.change * 1000;
    rec->ready.message =
        rec->ready.message.len > 0 ? rec->ready.message : describe(rec, rec->state.is_open);
    const struct tt_schedule_query query = {.version = pass->version,
                                            .arena = pass->arena,
                                            .ns = rec->view->ref.ns,
                                            .spec = rec->spec,
                                            .prices = rec->instances.prices,
                                            .now_ms = pass->now_ms,
                                            .text = open_item,
                                            .ctx = pass->seal};
    r = tt_schedule_find_targets(&query, &rec->targets, err);
    if (r == TT_ETOOLARGE) {
        rec->ready = (struct tt_condition){"Ready", "False", "LimitExceeded",
                                           bounds_text(pass, "%s", tt_err_cause(err))};
        tt_err_init(err);
        rec->adds_no_stops = true;
        return read_bound_targets(rec, err);
    }
    return r;
}

static int reconcile_schedule(struct tt_controller *base, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct schedule_pass rec = {.pass = pass,
                                .view = view,
                                .spec = yyjson_obj_get(view->root, "spec"),
                                .instances = {.pass = pass, .schedule = view},
                                .ready = {"Ready", "True", "Scheduled", TT_STR("")}};
    struct tt_str name = tt_json_get_str(rec.spec, "timeZone");
    struct tt_zone *zone = NULL;
    bool has_zone = tt_zone_read(name, &zone, NULL) == TT_OK;
    int r = tt_calendar_read(pass->arena, rec.spec, zone, &rec.calendar, err);
    tt_pass_requeue_after(pass, BOUNDS_POLL_MS); /* also notices holidays and permissions */
    if (!has_zone) {
        rec.ready = (struct tt_condition){
            "Ready", "False", "UnknownTimeZone",
            bounds_text(pass, "the leader's host lacks the time zone %.*s; install tzdata",
                        TT_STR_ARG(name))};
    }
    if (r == TT_OK && (has_zone || restore_state(&rec))) {
        r = evaluate((struct schedule_controller *)base, &rec, err);
    }
    tt_zone_free(zone);
    rec.calendar.zone = NULL;
    if (r != TT_OK) {
        return r;
    }
    r = write_bounds(&rec, err);
    return r == TT_OK ? write_status(&rec, err) : r;
}

/* Passes a change of a possible target's metadata, such as its labels. */
static bool changes_selection(const struct tt_change *change, const struct tt_object_ref *ref,
                              struct tt_observer *observer)
{
    return tt_scaling_resource(ref->group, ref->resource) != NULL &&
           !tt_observe_same_metadata(observer, change->item, change->prev);
}

static void schedule_free(struct tt_controller *base)
{
    tt_rbac_unref(((struct schedule_controller *)base)->rbac);
    tt_price_cache_fini(&((struct schedule_controller *)base)->prices);
    tt_free(base);
}

static const struct tt_controller declaration = {
    .name = "schedule",
    .component = "schedule-controller",
    .resource = {.group = TT_COST_GROUP, .plural = "schedules", .kind = "Schedule"},
    .watches = {{.plural = TT_ANY_RESOURCE,
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = TARGETS_DELAY_MS,
                 .predicate = changes_selection},
                {.group = TT_COST_GROUP,
                 .plural = TT_SCALING_BOUNDS,
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = TARGETS_DELAY_MS}},
    .reconcile_object = reconcile_schedule,
    .free = schedule_free,
};

struct tt_controller *tt_schedule_controller_new(void)
{
    struct schedule_controller *self = TT_NEW(struct schedule_controller);
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
