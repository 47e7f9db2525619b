/* The DNSRecordSet controller reads the records from the name server, decides, writes and reads
 * again.
 *
 *   no response, or a stale one → REFRESH effect
 *   response → record_decide → in sync: update the status, refresh in REFRESH_MS
 *                            → write or remove: WRITE effect
 *
 * A write is conditional on the observed records. It discards the last response, so the next pass
 * refreshes.
 *
 * status.owned and status.appliedValues record ownership, which determines what may be overwritten
 * or removed. They are set when a write succeeds, or when its outcome is unknown and a refresh
 * finds its values where they did not exist before. Each write replaces the previous effect row, so
 * it saves the ownership that the previous write established and inherits the writes of unknown
 * outcome (`unanswered`). A finalizer keeps the object until its records are deleted or retained.
 *
 * Failure: the server's error appears in the Ready condition and in an Event. The controller
 * retries after REFRESH_MS, with backoff after a timeout or repeated conflicts, or immediately when
 * the object changes. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/record_decide.h"

enum {
    LOOK_AGAIN_MS = 30000,
    RETRY_MS = 5000, /* initial backoff */
    TIMEOUT_MS = 10000,
    CONFLICTS_FREE = 2, /* retried without backoff, to detect wildcards */
    UNANSWERED_MAX = 4, /* tracked writes of unknown outcome */
};
#define GROUP     "dns.tutti.dev"
#define FINALIZER "dns.tutti.dev/records"
#define LOOK      "look"
#define WRITE     "write"

struct record_plan {
    struct tt_pass *pass;       /* borrowed */
    struct tt_view view;
    struct tt_object object;    /* mutable copy, for status and finalizers */
    struct tt_effect_row look;  /* latest refresh */
    struct tt_effect_row write; /* latest write */
    struct record_situation is; /* valid once there is a response */
    yyjson_val *applied;        /* last applied values; NULL if unknown */
    int64_t generation;
};

static bool says(const struct record_plan *plan, const char *field, const char *value)
{
    return tt_str_eq_c(tt_view_str(&plan->view, field), value);
}

/* ---- ownership ---- */

static yyjson_val *seen(const struct record_plan *plan, const char *field)
{
    return yyjson_obj_get(plan->look.result, field);
}

static yyjson_val *asked(const struct record_plan *plan, const char *field)
{
    return yyjson_obj_get(plan->write.request, field);
}

static bool is_among(yyjson_val *value, yyjson_val *list)
{
    size_t i, count;
    yyjson_val *item;
    yyjson_arr_foreach(list, i, count, item)
    {
        if (yyjson_equals(item, value)) {
            return true;
        }
    }
    return false;
}

/* Returns the spec's values in the server's canonical form. */
static yyjson_val *wanted_values(const struct record_plan *plan)
{
    yyjson_val *wanted = seen(plan, "wanted");
    return wanted != NULL ? wanted : tt_json_get(plan->view.root, "spec.values");
}

static bool was_removal(const struct record_plan *plan)
{
    return tt_str_starts(tt_json_str_of(asked(plan, "do")), TT_STR("remove"));
}

/* Returns the values of the latest write if its outcome is unknown and observing them would prove
 * that it succeeded; otherwise NULL. A failed repeat reveals nothing about a previous leader's
 * attempt. */
static yyjson_val *values_in_doubt(const struct record_plan *plan)
{
    const struct tt_effect_row *write = &plan->write;
    bool is_unknown = write->code == TT_ETIMEOUT || (write->code != TT_OK && write->is_repeated);
    return is_unknown && !was_removal(plan) && !yyjson_is_true(asked(plan, "wasThere"))
               ? asked(plan, "wanted")
               : NULL;
}

/* Derives state.is_owned and `applied` from the status, the latest write and the observed
 * values. */
static void recall(struct record_plan *plan)
{
    yyjson_val *values = seen(plan, "values");
    plan->is.is_owned = yyjson_is_true(tt_json_get(plan->view.root, "status.owned"));
    plan->applied = tt_json_get(plan->view.root, "status.appliedValues");
    if (plan->write.state == TT_EFFECT_DONE && plan->write.code == TT_OK) {
        plan->is.is_owned = !was_removal(plan);
        if (tt_json_get_i64(plan->write.request, "generation", 0) >=
            tt_view_i64(&plan->view, "status.appliedGeneration", 0)) {
            plan->applied = asked(plan, "wanted");
        }
    } else if (yyjson_equals(values, values_in_doubt(plan)) ||
               is_among(values, asked(plan, "unanswered"))) {
        plan->is.is_owned = true;
        plan->applied = values;
    }
}

/* Lists the values of earlier writes that may still take effect, newest first, for the next
 * write. */
static yyjson_mut_val *unanswered(const struct record_plan *plan)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    yyjson_val *newest = values_in_doubt(plan), *item;
    yyjson_val *earlier = plan->write.code != TT_OK ? asked(plan, "unanswered") : NULL;
    size_t i, count;
    bool ok = newest == NULL || yyjson_mut_arr_append(list, yyjson_val_mut_copy(doc, newest));
    yyjson_arr_foreach(earlier, i, count, item)
    {
        if (yyjson_mut_arr_size(list) < UNANSWERED_MAX && !yyjson_equals(item, newest)) {
            ok = ok && yyjson_mut_arr_append(list, yyjson_val_mut_copy(doc, item));
        }
    }
    return ok ? list : NULL;
}

/* ---- status ---- */

/* Sets the Ready condition, and records an Event if it changes. */
static int tell(struct record_plan *plan, const char *status, const char *reason,
                struct tt_str message, struct tt_err *err)
{
    const struct tt_condition ready = {
        .type = "Ready", .status = status, .reason = reason, .message = message};
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *root = plan->object.root;
    bool ok =
        tt_pass_set_condition(plan->pass, &plan->view, &plan->object, &ready) &&
        tt_json_set(doc, root, "status.observedGeneration", yyjson_mut_sint(doc, plan->generation));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the record set status");
}

/* Copies the observed values and TTL to the status. */
static int set_seen(struct record_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *values = yyjson_val_mut_copy(doc, seen(plan, "values"));
    int64_t ttl = tt_json_get_i64(plan->look.result, "ttl", 0);
    bool ok = values != NULL && tt_json_set(doc, plan->object.root, "status.values", values) &&
              tt_json_set(doc, plan->object.root, "status.ttl", yyjson_mut_sint(doc, ttl));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the record set status");
}

/* Writes the status, including ownership. */
static int save(struct record_plan *plan, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *root = plan->object.root;
    bool ok = tt_json_set(doc, root, "status.owned", yyjson_mut_bool(doc, plan->is.is_owned)) &&
              (plan->applied == NULL || tt_json_set(doc, root, "status.appliedValues",
                                                    yyjson_val_mut_copy(doc, plan->applied)));
    return ok ? tt_pass_update_status(plan->pass, &plan->view, &plan->object, err)
              : TT_TOO_LARGE(err, "the record set status");
}

/* ---- effects ---- */

static yyjson_val *aws_of(const struct record_plan *plan)
{
    return tt_json_get(plan->view.root, "spec.aws");
}

/* Adapts the request for the AWS effector if the zone is in Route 53. */
static bool name_zone(const struct record_plan *plan, yyjson_mut_val *request, const char *what)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_val *aws = aws_of(plan);
    const char *chain = tt_arena_printf(plan->pass->arena, "%s records", what);
    return aws == NULL ||
           (chain != NULL && tt_json_set_str(doc, request, "do", tt_str_c(chain)) &&
            tt_json_set_str(doc, request, "region", TT_STR("us-east-1")) &&
            tt_json_set_str(doc, request, "hostedZoneId", tt_json_get_str(aws, "hostedZoneId")) &&
            tt_json_set_str(doc, request, "secret.name",
                            tt_json_get_str(aws, "credentialsSecretRef.name")));
}

/* Builds the effector's request. `verb` selects a refresh, a write or a removal. */
static yyjson_mut_val *request_of(const struct record_plan *plan, const char *what)
{
    yyjson_val *spec = yyjson_obj_get(plan->view.root, "spec");
    yyjson_mut_val *request =
        TT_JSON_BUILD(plan->object.doc,
                      "{do: %, generation: %, server: %?, zone: %, name: %, type: %, ttl: %,"
                      " values: %, secret: {namespace: %, name: %?}}",
                      TT_IN(what), TT_IN(plan->generation), TT_IN(yyjson_obj_get(spec, "server")),
                      TT_IN(yyjson_obj_get(spec, "zone")), TT_IN(yyjson_obj_get(spec, "name")),
                      TT_IN(yyjson_obj_get(spec, "type")), TT_IN(yyjson_obj_get(spec, "ttl")),
                      TT_IN(yyjson_obj_get(spec, "values")), TT_IN(plan->view.ref.ns),
                      TT_IN(tt_view_str(&plan->view, "spec.tsigSecretRef.name")));
    return request != NULL && name_zone(plan, request, what) ? request : NULL;
}

static int begin(struct record_plan *plan, const char *name, yyjson_mut_val *request,
                 struct tt_err *err)
{
    const struct tt_effect effect = {.name = name,
                                     .class = aws_of(plan) != NULL ? "aws" : "dns",
                                     .request = request,
                                     .timeout_ms = TIMEOUT_MS};
    return request != NULL ? tt_effect_begin(plan->pass, &plan->view, &effect, err)
                           : TT_TOO_LARGE(err, "the record set status");
}

/* Starts a refresh. The pass relies on the object, so a write never applies an outdated spec. */
static int look(struct record_plan *plan, struct tt_err *err)
{
    int r = begin(plan, LOOK, request_of(plan, "look"), err);
    return r == TT_OK ? tt_pass_rely(plan->pass, &plan->view, err) : r;
}

/* Counts this generation's consecutive writes, up to the latest, whose precondition failed. The
 * engine does not count them, because their requests differ. */
static int64_t conflict_count(const struct record_plan *plan)
{
    yyjson_val *request = plan->write.request;
    bool is_conflict = plan->write.code == TT_ECONFLICT &&
                       tt_json_get_i64(request, "generation", -1) == plan->generation;
    return is_conflict ? tt_json_get_i64(request, "conflicts", 0) + 1 : 0;
}

/* Starts a write or removal. Records that the object does not own are never overwritten: the write
 * then requires that none exist. If such records already have the desired values (wasThere),
 * observing them later does not prove that the write succeeded. */
static int write(struct record_plan *plan, const char *what, struct tt_err *err)
{
    yyjson_mut_doc *doc = plan->object.doc;
    yyjson_mut_val *request = request_of(plan, what);
    bool may_replace = plan->is.exists && (plan->is.is_owned || plan->is.may_adopt);
    yyjson_val *rdata = may_replace ? seen(plan, "rdata") : NULL;
    yyjson_mut_val *expected =
        rdata != NULL ? yyjson_val_mut_copy(doc, rdata) : yyjson_mut_arr(doc);
    bool was_there = !may_replace && yyjson_equals(wanted_values(plan), seen(plan, "values"));
    if (request == NULL || !tt_json_set(doc, request, "expected", expected) ||
        !tt_json_set(doc, request, "wasThere", yyjson_mut_bool(doc, was_there)) ||
        !tt_json_set(doc, request, "wanted", yyjson_val_mut_copy(doc, wanted_values(plan))) ||
        !tt_json_set(doc, request, "unanswered", unanswered(plan)) ||
        !tt_json_set(doc, request, "conflicts", yyjson_mut_sint(doc, conflict_count(plan)))) {
        return TT_TOO_LARGE(err, "the record set status");
    }
    int r = begin(plan, WRITE, request, err);
    if (r == TT_OK) {
        r = tt_effect_forget(plan->pass, &plan->view, LOOK, err);
    }
    return r == TT_OK ? tt_pass_rely(plan->pass, &plan->view, err) : r;
}

/* Returns how long a response remains valid. Timeouts back off, because an unresponsive server
 * occupies an effect slot for TIMEOUT_MS each time. */
static uint64_t pause_ms(const struct record_plan *plan, const struct tt_effect_row *row)
{
    if (row == &plan->write && row->code == TT_ECONFLICT) {
        int64_t over = conflict_count(plan) - CONFLICTS_FREE;
        const struct tt_effect_row counted = {.failures = (uint32_t)(over - 1)};
        return over > 0 ? tt_effect_pause_ms(&counted, RETRY_MS) : 0;
    }
    return row->code == TT_ETIMEOUT ? tt_effect_pause_ms(row, RETRY_MS) : LOOK_AGAIN_MS;
}

/* Returns the response's remaining validity in milliseconds, or 0 if it is missing, expired or for
 * another generation. */
static uint64_t left_ms(const struct record_plan *plan, const struct tt_effect_row *row)
{
    uint64_t now = plan->pass->now_ms;
    uint64_t keep_ms = pause_ms(plan, row);
    bool fits = row->state == TT_EFFECT_DONE && now >= row->ended_ms &&
                tt_json_get_i64(row->request, "generation", -1) == plan->generation;
    return fits && now - row->ended_ms < keep_ms ? keep_ms - (now - row->ended_ms) : 0;
}

/* ---- decisions ---- */

/* Reports whether the server returned a wildcard's records rather than records of this name. */
static bool is_wildcard(const struct record_plan *plan)
{
    return conflict_count(plan) > 0 && yyjson_equals(asked(plan, "expected"), seen(plan, "rdata"));
}

static void judge(struct record_plan *plan)
{
    yyjson_val *values = seen(plan, "values"), *value;
    size_t i, count;
    plan->is = (struct record_situation){
        .is_owned = plan->is.is_owned,
        .exists = yyjson_arr_size(values) > 0 && !is_wildcard(plan),
        .is_confirmed = conflict_count(plan) > 0 && yyjson_arr_size(asked(plan, "expected")) == 0,
        .matches = yyjson_is_true(seen(plan, "matches")),
        .is_changed = !tt_drift_is_applied(plan->pass, &plan->view, NULL),
        .is_going = tt_view_is_deleting(&plan->view),
        .may_adopt = yyjson_is_true(tt_json_get(plan->view.root, "spec.adopt")),
        .keeps_records = says(plan, "spec.deletionPolicy", "Retain"),
        .drift = tt_drift_policy_of(plan->view.root)};
    yyjson_val *ours = plan->applied != NULL ? plan->applied : wanted_values(plan);
    plan->is.is_intact = yyjson_equals(values, ours);
    yyjson_arr_foreach(values, i, count, value)
    {
        plan->is.has_ours = plan->is.has_ours || is_among(value, ours);
    }
}

/* Removes the finalizer and the effect rows, so that the object is deleted. */
static int let_go(struct record_plan *plan, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(plan->pass, &plan->view, &plan->object, FINALIZER, err);
    if (r == TT_OK) {
        r = tt_effect_forget(plan->pass, &plan->view, LOOK, err);
    }
    return r == TT_OK ? tt_effect_forget(plan->pass, &plan->view, WRITE, err) : r;
}

static int in_place(struct record_plan *plan, struct tt_err *err)
{
    plan->is.is_owned = plan->is.is_owned || (plan->is.exists && plan->is.may_adopt);
    plan->applied = plan->is.matches ? seen(plan, "values") : plan->applied;
    if (plan->is.matches && !tt_drift_note_applied(plan->pass, &plan->view, &plan->object, NULL)) {
        return TT_TOO_LARGE(err, "the record set status");
    }
    struct tt_str how = plan->is.matches ? TT_STR("the records on the name server match the spec")
                                         : TT_STR("the records were changed on the server (ignored by spec.driftPolicy)");
    int r = tell(plan, "True", "Synced", how, err);
    return r == TT_OK ? save(plan, err) : r;
}

/* Reports whether the server recently accepted a write but returns other records, or none. */
static bool was_in_vain(const struct record_plan *plan)
{
    return !plan->is.matches && !plan->is.is_going && plan->write.code == TT_OK &&
           left_ms(plan, &plan->write) > 0;
}

/* Returns the backoff in milliseconds before the next write, after a timeout or repeated
 * conflicts. */
static uint64_t write_waits_ms(const struct record_plan *plan)
{
    bool is_open = plan->write.code == TT_ETIMEOUT || plan->write.code == TT_ECONFLICT;
    return is_open ? left_ms(plan, &plan->write) : 0;
}

/* Reports a rejection, a timeout or persistent conflicts in the status. */
static int failed(struct record_plan *plan, const struct tt_effect_row *row, struct tt_err *err)
{
    const char *reason = row->code == TT_ETIMEOUT    ? "Unreachable"
                         : row->code == TT_ECONFLICT ? "Conflict"
                                                     : "Refused";
    const char *way_out = tt_view_is_deleting(&plan->view)
                              ? "; set spec.deletionPolicy: Retain to delete the object and keep its records"
                              : "";
    const char *message =
        tt_arena_printf(plan->pass->arena, "%.*s%s", TT_STR_ARG(row->message), way_out);
    int r = message != NULL ? tell(plan, "False", reason, tt_str_c(message), err)
                            : TT_TOO_LARGE(err, "the record set status");
    return r == TT_OK ? save(plan, err) : r;
}

static bool add_difference(const struct record_plan *plan, const char *field,
                           struct tt_drift *drift)
{
    yyjson_val *wanted = yyjson_obj_get(tt_json_get(plan->view.root, "spec"), field);
    yyjson_val *found = plan->is.exists ? yyjson_obj_get(plan->look.result, field) : NULL;
    return tt_drift_add(drift, tt_str_c(field), tt_drift_text(plan->pass, wanted),
                        tt_drift_text(plan->pass, found));
}

/* Writes status.drift. Differences caused by a spec change or by deletion are not drift. */
static bool tell_drift(struct record_plan *plan)
{
    struct tt_drift drift = {.doc = plan->object.doc};
    yyjson_val *spec = yyjson_obj_get(plan->view.root, "spec");
    bool is_drift =
        plan->is.is_owned && !plan->is.is_changed && !plan->is.matches && !plan->is.is_going;
    bool has_values = yyjson_equals(yyjson_obj_get(spec, "values"), seen(plan, "values"));
    bool has_ttl = tt_json_get_i64(spec, "ttl", 0) == tt_json_get_i64(plan->look.result, "ttl", 0);
    bool ok = true;
    if (is_drift && plan->is.exists && !has_ttl) {
        ok = add_difference(plan, "ttl", &drift);
    }
    if (is_drift && (!has_values || drift.differences == NULL)) {
        ok = ok && add_difference(plan, "values", &drift);
    }
    return ok && tt_drift_write(plan->pass, &plan->view, &plan->object, &drift);
}

/* Repairs drifted records, subject to the limit on concurrent repairs. */
static int mend(struct record_plan *plan, struct tt_err *err)
{
    bool is_due = false;
    int r = tt_drift_take_turn(plan->pass, &plan->view, &plan->object,
                               TT_STR("the records were changed on the server"), &is_due, err);
    if (r == TT_OK) {
        r = is_due ? write(plan, "write", err)
                   : tell(plan, "False", "Drifted",
                          TT_STR("the records were changed on the server; " TT_DRIFT_WAITS), err);
    }
    return r == TT_OK ? save(plan, err) : r;
}

static int carry_out(struct record_plan *plan, enum record_action action, struct tt_err *err)
{
    int r = TT_OK;
    switch (action) {
    case RECORD_IN_PLACE:
        return in_place(plan, err);
    case RECORD_ABANDON:
        tt_pass_event(plan->pass, &plan->view, TT_EVENT_WARNING, "RecordsOrphaned",
                      "the records remain in the zone because they were changed externally");
        return let_go(plan, err);
    case RECORD_LET_GO:
        return let_go(plan, err);
    case RECORD_REMOVE:
    case RECORD_WRITE:
        r = write(plan, action == RECORD_REMOVE ? "remove" : "write", err);
        if (!plan->is.is_owned) {
            return r; /* no ownership to save */
        }
        break;
    case RECORD_MEND:
        return mend(plan, err);
    case RECORD_TELL:
        r = tell(plan, "False", "Drifted", TT_STR("the records were changed on the server"), err);
        break;
    case RECORD_REFUSE:
        r = tell(plan, "False", "NotOwned",
                 TT_STR("the zone has other records of this name and type: remove them, or adopt them with spec.adopt: true"),
                 err);
        break;
    }
    return r == TT_OK ? save(plan, err) : r;
}

static int act(struct record_plan *plan, struct tt_err *err)
{
    enum record_action action = record_decide(&plan->is);
    int r = set_seen(plan, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tell_drift(plan)) {
        return TT_TOO_LARGE(err, "the record set status");
    }
    if (was_in_vain(plan)) {
        r = tell(plan, "False", "NotApplied",
                 TT_STR("the name server accepts the records but does not return them: check for a CNAME or a delegation of that name"),
                 err);
        return r == TT_OK ? save(plan, err) : r;
    }
    bool is_write = action == RECORD_WRITE || action == RECORD_MEND || action == RECORD_REMOVE;
    if (is_write && write_waits_ms(plan) > 0) {
        return failed(plan, &plan->write, err);
    }
    return carry_out(plan, action, err);
}

/* ---- reconciling ---- */

/* Reports whether a deleted object has no records to remove. Such an object must not wait for a
 * server that may no longer exist. */
static bool may_go(const struct record_plan *plan)
{
    bool has_written = plan->is.is_owned || values_in_doubt(plan) != NULL ||
                       yyjson_arr_size(asked(plan, "unanswered")) > 0;
    return tt_view_is_deleting(&plan->view) &&
           (!has_written || says(plan, "spec.deletionPolicy", "Retain"));
}

/* Reconciles from the latest response: the last refresh, or a write that was rejected since. */
static int plan_by_answer(struct record_plan *plan, struct tt_err *err)
{
    const struct tt_effect_row *write = &plan->write;
    bool is_refused = plan->look.state == TT_EFFECT_NONE && write->state == TT_EFFECT_DONE &&
                      write->code != TT_OK && write->code != TT_ECONFLICT &&
                      write->code != TT_ETIMEOUT;
    uint64_t left = left_ms(plan, is_refused ? write : &plan->look);
    int r;
    if (left == 0) {
        return look(plan, err);
    }
    if (is_refused || plan->look.code != TT_OK) {
        r = failed(plan, is_refused ? write : &plan->look, err);
    } else {
        judge(plan);
        r = act(plan, err);
        uint64_t pause = write_waits_ms(plan);
        left = pause > 0 && pause < left ? pause : left;
    }
    tt_pass_requeue_after(plan->pass, left);
    return r;
}

static int plan_record_set(struct record_plan *plan, struct tt_err *err)
{
    if (plan->look.state == TT_EFFECT_OPEN || plan->write.state == TT_EFFECT_OPEN) {
        return TT_OK; /* completion requeues this key */
    }
    recall(plan);
    if (may_go(plan)) {
        return let_go(plan, err);
    }
    return plan_by_answer(plan, err);
}

static int reconcile_record_set(struct tt_controller *self, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    struct record_plan plan = {.pass = pass, .view = *view};
    (void)self; /* the controller has no state */
    plan.generation = tt_view_i64(&plan.view, "metadata.generation", 0);
    int r = tt_pass_edit(pass, &plan.view, &plan.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &plan.view, LOOK, &plan.look, err);
    }
    if (r == TT_OK) {
        r = tt_effect_get(pass, &plan.view, WRITE, &plan.write, err);
    }
    return r == TT_OK ? plan_record_set(&plan, err) : r;
}

static const struct tt_controller declaration = {
    .name = "dnsrecordset",
    .component = "dns-controller",
    .resource = {.group = GROUP, .plural = "dnsrecordsets"},
    .reconcile_object = reconcile_record_set,
    .finalizer = FINALIZER,
    .finalizer_awaits = {LOOK, WRITE},
};

struct tt_controller *tt_record_controller_new(void)
{
    return tt_controller_new(&declaration);
}
