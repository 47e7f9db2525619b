/* Starts an Execution, or publishes an event, for each tick of a WorkflowSchedule (ADR 0459).
 *
 * A pass handles the first tick after status.processedTime and advances that field in the same
 * transaction, so no change of leader can repeat or lose a tick. A tick that cannot start stays
 * due, and the condition Ready gives the reason. All times are Unix seconds. */
#include <inttypes.h>

#include "api/admission/plugins/events/workflow_schedule.h"
#include "base/cron.h"
#include "base/duration.h"
#include "lib/json/build.h"
#include "model/kinds/workflow/lookup.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/pass_derive.h"
#include "reconciler/engine/streams/publish.h"
#include "reconciler/engine/time/rewind.h"
#include "reconciler/events/events.h"

#define NEVER INT64_MAX

enum {
    RETRY_MS = 2000,
    RESYNC_MS = 60000,       /* notices a clock jump, a deleted target or a revoked permission */
    CATCH_UP_S = 30 * 86400, /* with missed: All */
    AHEAD_S_MAX = 3600,      /* of status.processedTime; more means that a clock was wrong */
    SKEW_S_MAX = 5,          /* the same for spec.at, which has no ticks that could repeat */
    NAME_PREFIX_SIZE = 40,   /* the name of an Execution must be a DNS label */
    NEXT_TIMES = 3,
};

struct schedule_controller {
    struct tt_controller base; /* first member */
    struct tt_rbac *rbac;      /* owned; for tt_pass_identity */
};

struct schedule_pass {
    struct tt_pass *pass;       /* borrowed */
    const struct tt_view *view; /* the WorkflowSchedule */
    struct tt_object object;    /* a copy of its status */
    struct tt_identity identity;
    struct tt_topic topic; /* the target, if `item` is set */
    struct tt_cron cron;
    struct tt_zone *zone; /* owned; NULL: UTC */
    int64_t every_s, at;  /* 0: not set */
    int64_t now;
    int64_t processed, started; /* status.processedTime and lastScheduleTime */
    struct tt_condition ready;
    bool is_out_of_memory;
    bool is_written; /* the pass has written the schedule */
};

/* ---- times ---- */

static int64_t time_of(const struct tt_view *view, const char *field)
{
    uint64_t ms = 0;
    return tt_time_parse(tt_view_str(view, field), &ms) ? (int64_t)(ms / 1000) : 0;
}

static int64_t seconds_of(const struct tt_view *view, const char *field)
{
    int64_t ns = 0;
    return tt_duration_parse(tt_view_str(view, field), &ns) ? ns / 1000000000 : 0;
}

static const char *text_of(const struct schedule_pass *rec, int64_t time)
{
    char text[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format((uint64_t)time * 1000, text);
    const char *copy = tt_arena_strndup(rec->pass->arena, text, size);
    return copy != NULL ? copy : "";
}

static void set_status(struct schedule_pass *rec, const char *field, const char *text)
{
    rec->is_out_of_memory |= text[0] == '\0' || !tt_json_set_str(rec->object.doc, rec->object.root,
                                                                 field, tt_str_c(text));
}

/* Returns the first tick after `after`, or NEVER. */
static int64_t next_tick(const struct schedule_pass *rec, int64_t after)
{
    if (rec->every_s > 0) {
        return (after / rec->every_s + 1) * rec->every_s;
    }
    int64_t tick =
        rec->cron.minutes != 0 ? tt_cron_next_once(&rec->cron, rec->zone, after) : rec->at;
    return tick > after ? tick : NEVER;
}

/* Returns the last unprocessed tick before `limit`. There must be one. */
static int64_t last_tick_before(const struct schedule_pass *rec, int64_t limit)
{
    int64_t low = rec->processed, high = limit - 1; /* only `low` has such a tick after it */
    while (high - low > 1) {
        int64_t middle = low + (high - low) / 2;
        *(next_tick(rec, middle) < limit ? &low : &high) = middle;
    }
    return high;
}

static bool spec_is(const struct schedule_pass *rec, const char *field, const char *value)
{
    return tt_str_eq_c(tt_view_str(rec->view, field), value);
}

static void skip_through(struct schedule_pass *rec, int64_t tick)
{
    rec->processed = tick;
    set_status(rec, "status.lastSkippedTime", text_of(rec, tick));
}

/* Skips the missed ticks that spec.missed does not start. */
static void skip_missed(struct schedule_pass *rec)
{
    int64_t first = next_tick(rec, rec->processed);
    int64_t late_s = seconds_of(rec->view, "spec.startingDeadline");
    if (spec_is(rec, "spec.missed", "All") && late_s < CATCH_UP_S) {
        late_s = CATCH_UP_S;
    }
    int64_t limit = rec->now - late_s;
    if (first < limit && !spec_is(rec, "spec.missed", "Skip")) {
        int64_t latest = last_tick_before(rec, rec->now + 1);
        limit = latest < limit ? latest : limit;
    }
    if (first < limit) {
        skip_through(rec, last_tick_before(rec, limit));
        tt_pass_event(rec->pass, rec->view, TT_EVENT_WARNING, "MissedSchedule",
                      "Skipped the missed ticks from %s to %s", text_of(rec, first),
                      text_of(rec, rec->processed));
    }
}

/* ---- targets ---- */

static void block(struct schedule_pass *rec, const char *reason, const char *message)
{
    const char *copy = tt_arena_printf(rec->pass->arena, "%s", message != NULL ? message : "");
    rec->ready = (struct tt_condition){"Ready", "False", reason, tt_str_c(copy ? copy : "")};
    tt_pass_requeue_after(rec->pass, RETRY_MS);
}

static bool is_blocked(const struct schedule_pass *rec)
{
    return rec->ready.status[0] == 'F';
}

/* Authorizes the target and finds it, or blocks the schedule. */
static int resolve(struct schedule_pass *rec, struct tt_rbac **rbac, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    struct tt_str ns = rec->view->ref.ns, name = tt_view_str(rec->view, "spec.target.topic.name");
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_pass_identity(pass, rbac, ns, rec->view->root, &rec->identity, &cause);
    if (r == TT_OK && rec->identity.is_restricted) {
        r = tt_authorize_workflow_schedule(&rec->identity.admission, ns,
                                           yyjson_obj_get(rec->view->root, "spec"), &cause);
    }
    if (r != TT_OK) {
        block(rec, TT_REASON_PAUSED, tt_pass_pause(pass, &rec->identity, &cause).ptr);
        return TT_OK;
    }
    bool is_topic = name.len > 0;
    struct tt_view machine = {.item = NULL};
    if (!is_topic) {
        name = tt_view_str(rec->view, "spec.target.workflow.stateMachine");
        const struct tt_object_ref ref = tt_workflow_machine(pass->arena, ns, name, 0);
        r = tt_pass_get(pass, &ref, &machine, err);
    }
    if (is_topic ? tt_topic_find(pass->version, ns, name, &rec->topic, NULL) != TT_OK
                 : machine.item == NULL) {
        block(rec, "TargetNotFound",
              tt_arena_printf(pass->arena, "%s \"%.*s\" does not exist",
                              is_topic ? "Topic" : "StateMachine", TT_STR_ARG(name)));
    }
    return r;
}

/* Returns the payload in the spec's `field`, or the default one. */
static yyjson_mut_val *payload(const struct schedule_pass *rec, yyjson_mut_doc *doc,
                               const char *field, int64_t tick)
{
    yyjson_val *given = tt_json_get(rec->view->root, field);
    return given != NULL ? yyjson_val_mut_copy(doc, given)
                         : TT_JSON_BUILD(doc, "{schedule: %, scheduledTime: %}",
                                         TT_IN(rec->view->ref.name), TT_IN(text_of(rec, tick)));
}

static int publish(struct schedule_pass *rec, int64_t tick, struct tt_err *err)
{
    const struct tt_view *view = rec->view;
    struct tt_arena *arena = rec->pass->arena;
    const struct tt_deputy *deputy = rec->identity.deputy;
    const char *id = tt_arena_printf(arena, "%.*s-%" PRId64, TT_STR_ARG(tt_view_uid(view)), tick);
    const char *source = tt_arena_printf(
        arena, "/apis/" TT_EVENTS_GROUP "/v1/namespaces/%.*s/workflowschedules/%.*s",
        TT_STR_ARG(view->ref.ns), TT_STR_ARG(view->ref.name));
    if (id == NULL || source == NULL) {
        return TT_TOO_LARGE(err, "the event");
    }
    yyjson_mut_val *event = TT_JSON_BUILD(
        rec->object.doc, "{specversion: %, id: %, source: %, type: %, time: %, data: %}",
        TT_IN("1.0"), TT_IN(id), TT_IN(source), TT_IN(tt_view_str(view, "spec.target.topic.type")),
        TT_IN(text_of(rec, tick)),
        TT_IN(payload(rec, rec->object.doc, "spec.target.topic.data", tick)));
    TT_AUTO_BUF struct tt_buf records;
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX);
    int r =
        tt_event_encode_derived(&records, event, deputy ? deputy->subject.user : TT_STR(""), err);
    return r == TT_OK ? tt_pass_publish(rec->pass, &rec->topic, tt_buf_view(&records), err) : r;
}

static struct tt_object_ref execution_ref(const struct schedule_pass *rec, struct tt_str name)
{
    return (struct tt_object_ref){TT_STR(TT_WORKFLOW_GROUP), TT_STR("executions"),
                                  rec->view->ref.ns, name};
}

static int create_execution(struct schedule_pass *rec, const struct tt_object_ref *ref,
                            int64_t tick, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    const char *seed =
        tt_arena_printf(pass->arena, "%.*s\n%" PRId64, TT_STR_ARG(tt_view_uid(rec->view)), tick);
    if (doc == NULL || seed == NULL) {
        return TT_TOO_LARGE(err, "the execution");
    }
    yyjson_mut_val *labels = yyjson_mut_obj(doc), *annotations = yyjson_mut_obj(doc);
    yyjson_mut_val *root = TT_JSON_BUILD(
        doc, "{metadata: {name: %, labels: %, annotations: %}, spec: {stateMachine: %, input: %}}",
        TT_IN(ref->name), TT_IN(labels), TT_IN(annotations),
        TT_IN(tt_view_str(rec->view, "spec.target.workflow.stateMachine")),
        TT_IN(payload(rec, doc, "spec.target.workflow.input", tick)));
    if (root == NULL ||
        !tt_json_put_str(doc, labels, TT_STR(TT_EVENTS_GROUP "/schedule"), rec->view->ref.name) ||
        !tt_json_put_str(doc, annotations, TT_STR(TT_EVENTS_GROUP "/scheduled-time"),
                         tt_str_c(text_of(rec, tick)))) {
        return TT_TOO_LARGE(err, "the execution");
    }
    yyjson_mut_doc_set_root(doc, root);
    pass->deputy = rec->identity.deputy;
    int r =
        tt_pass_create_derived(pass, tt_pass_kind(pass, ref), ref->ns, doc, tt_str_c(seed), err);
    pass->deputy = NULL;
    return r;
}

/* Creates the Execution of a tick. It already exists if the tick ran under a wrong clock. */
static int start(struct schedule_pass *rec, int64_t tick, struct tt_err *err)
{
    const char *name =
        tt_arena_printf(rec->pass->arena, "%.*s-%" PRId64 "-%.*s",
                        TT_STR_ARG(tt_str_head(rec->view->ref.name, NAME_PREFIX_SIZE)), tick,
                        TT_STR_ARG(tt_str_head(tt_view_uid(rec->view), 8)));
    if (name == NULL) {
        return TT_TOO_LARGE(err, "the execution");
    }
    const struct tt_object_ref ref = execution_ref(rec, tt_str_c(name));
    struct tt_view existing;
    int r = tt_pass_get(rec->pass, &ref, &existing, err);
    if (r == TT_OK && existing.item == NULL) {
        r = create_execution(rec, &ref, tick, err);
    }
    if (r == TT_OK) {
        set_status(rec, "status.lastExecution", name);
    }
    return r;
}

/* Finds the previous Execution if spec.overlap concerns it. Leaves `ret_view` empty otherwise. */
static int find_overlap(struct schedule_pass *rec, struct tt_view *ret_view, struct tt_err *err)
{
    const struct tt_object_ref ref =
        execution_ref(rec, tt_view_str(rec->view, "status.lastExecution"));
    if (ref.name.len == 0 || spec_is(rec, "spec.overlap", "Allow")) {
        return TT_OK;
    }
    int r = tt_pass_get(rec->pass, &ref, ret_view, err);
    if (r == TT_OK && tt_view_str(ret_view, "status.completionTime").len > 0) {
        ret_view->item = NULL;
    }
    return r;
}

static int stop(struct schedule_pass *rec, const struct tt_view *execution, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, execution, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set(object.doc, object.root, "spec.stop", yyjson_mut_true(object.doc)) &&
                   tt_json_set_str(object.doc, object.root, "spec.stopCause",
                                   TT_STR("replaced by the next tick of its WorkflowSchedule"))
               ? tt_pass_update(rec->pass, execution, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the execution");
}

static int run_tick(struct schedule_pass *rec, int64_t tick, struct tt_err *err)
{
    struct tt_view running = {.item = NULL};
    struct tt_err cause;
    int r = find_overlap(rec, &running, err);
    if (r != TT_OK) {
        return r;
    }
    if (running.item != NULL && spec_is(rec, "spec.overlap", "Forbid")) {
        if (!spec_is(rec, "spec.missed", "All")) {
            skip_through(rec, tick);
            tt_pass_event(rec->pass, rec->view, TT_EVENT_NORMAL, "StillRunning",
                          "Skipped a tick because execution %.*s is still running",
                          TT_STR_ARG(running.ref.name));
        }
        return TT_OK;
    }
    tt_err_init(&cause);
    r = rec->topic.item != NULL ? publish(rec, tick, &cause) : start(rec, tick, &cause);
    if (r != TT_OK && (rec->pass->is_pending || rec->pass->ns_is_terminating)) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    if (r != TT_OK) {
        block(rec, "StartFailed", tt_err_cause(&cause));
        return TT_OK;
    }
    rec->processed = rec->started = tick;
    set_status(rec, "status.lastScheduleTime", text_of(rec, tick));
    return running.item != NULL ? stop(rec, &running, err) : TT_OK;
}

/* ---- the pass ---- */

/* Lists the next ticks in the status, and requeues the schedule for the first. */
static void plan_next(struct schedule_pass *rec)
{
    yyjson_mut_doc *doc = rec->object.doc;
    yyjson_mut_val *times = yyjson_mut_arr(doc);
    int64_t first = next_tick(rec, rec->processed), tick = first;
    for (size_t i = 0; i < NEXT_TIMES && tick != NEVER; i++, tick = next_tick(rec, tick)) {
        rec->is_out_of_memory |= !yyjson_mut_arr_add_str(doc, times, text_of(rec, tick));
    }
    if (first != NEVER) {
        rec->is_out_of_memory |=
            !tt_json_set(doc, rec->object.root, "status.nextScheduleTimes", times);
        tt_pass_requeue_after(rec->pass, RESYNC_MS);
        tt_pass_requeue_after(
            rec->pass, first > rec->now ? (uint64_t)first * 1000 - rec->pass->now_ms : RETRY_MS);
    } else if (rec->started == rec->at) {
        rec->ready = (struct tt_condition){"Ready", "True", "Completed", TT_STR("")};
    } else {
        rec->ready = (struct tt_condition){"Ready", "False", "Expired",
                                           TT_STR("spec.at has passed; set a time in the future")};
    }
}

static int advance(struct schedule_pass *rec, struct tt_rbac **rbac, struct tt_err *err)
{
    struct tt_str zone = tt_view_str(rec->view, "spec.timeZone");
    struct tt_err cause;
    tt_err_init(&cause);
    if (zone.len > 0 && tt_zone_read(zone, &rec->zone, &cause) != TT_OK) {
        block(rec, "UnknownTimeZone", tt_err_cause(&cause));
        return TT_OK;
    }
    (void)tt_cron_parse(tt_view_str(rec->view, "spec.cron"), &rec->cron); /* may be unset */
    rec->every_s = seconds_of(rec->view, "spec.every");
    rec->at = time_of(rec->view, "spec.at");
    bool has_run_once = rec->at > 0 && rec->at == rec->started;
    int64_t margin_s = rec->at > 0 ? SKEW_S_MAX : AHEAD_S_MAX;
    if (rec->processed > rec->now + margin_s && !has_run_once) {
        rec->is_written = tt_pass_save_cursor(rec->pass, rec->view, rec->processed);
        if (rec->is_written) {
            return TT_OK;
        }
        tt_pass_event(rec->pass, rec->view, TT_EVENT_WARNING, "ClockMovedBack",
                      "Resuming from the present instead of %s", text_of(rec, rec->processed));
        rec->processed = rec->now;
    }
    int64_t restored =
        tt_pass_restored_cursor(rec->pass, rec->view, next_tick(rec, rec->processed));
    if (restored > rec->processed) {
        tt_pass_event(rec->pass, rec->view, TT_EVENT_WARNING, "ClockRestored",
                      "Skipped the ticks from %s to %s, the position before the clock moved back",
                      text_of(rec, rec->processed), text_of(rec, restored));
        rec->processed = restored;
    }
    int r = resolve(rec, rbac, err);
    if (r == TT_OK && !is_blocked(rec)) {
        skip_missed(rec);
        int64_t tick = next_tick(rec, rec->processed);
        r = tick <= rec->now ? run_tick(rec, tick, err) : TT_OK;
    }
    plan_next(rec);
    return r;
}

static int reconcile_schedule(struct tt_controller *base, struct tt_pass *pass,
                              const struct tt_view *view, struct tt_err *err)
{
    struct schedule_controller *self = TT_CONTAINER_OF(base, struct schedule_controller, base);
    struct schedule_pass rec = {.pass = pass,
                                .view = view,
                                .now = (int64_t)(pass->now_ms / 1000),
                                .processed = time_of(view, "status.processedTime"),
                                .started = time_of(view, "status.lastScheduleTime"),
                                .ready = {"Ready", "True", "Ready", TT_STR("")}};
    rec.processed = rec.processed > 0 ? rec.processed : rec.now;
    int r = tt_pass_edit_status(pass, view, &rec.object, err);
    if (r != TT_OK) {
        return r;
    }
    (void)tt_json_remove_path(rec.object.root, "status.nextScheduleTimes"); /* may be absent */
    if (yyjson_is_true(tt_json_get(view->root, "spec.suspend"))) {
        rec.ready.reason = "Suspended";
    } else {
        r = advance(&rec, &self->rbac, err);
        tt_zone_free(rec.zone);
    }
    if (r != TT_OK) {
        tt_pass_truncate(pass, 0); /* an Execution must not commit without the status */
        return r;
    }
    if (rec.is_written) {
        return TT_OK;
    }
    set_status(&rec, "status.processedTime", text_of(&rec, rec.processed));
    yyjson_mut_val *generation =
        yyjson_mut_sint(rec.object.doc, tt_view_i64(view, "metadata.generation", 1));
    return !rec.is_out_of_memory &&
                   tt_json_set(rec.object.doc, rec.object.root, "status.observedGeneration",
                               generation) &&
                   tt_pass_set_condition(pass, view, &rec.object, &rec.ready)
               ? tt_pass_put_status(pass, view, &rec.object, err)
               : TT_TOO_LARGE(err, "the status");
}

static void schedule_free(struct tt_controller *base)
{
    struct schedule_controller *self = TT_CONTAINER_OF(base, struct schedule_controller, base);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "workflow-schedule",
    .component = "workflow-schedule-controller",
    .resource = {.group = TT_EVENTS_GROUP, .plural = "workflowschedules"},
    .reconcile_object = reconcile_schedule,
    .is_pausable = true,
    .free = schedule_free,
};

struct tt_controller *tt_workflow_schedule_controller_new(void)
{
    struct schedule_controller *self = TT_NEW(struct schedule_controller);
    tt_controller_init(&self->base, &declaration);
    return &self->base;
}
