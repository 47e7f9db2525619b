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
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/record_decide.h"

enum {
    REFRESH_MS = 30000,
    RETRY_MS = 5000, /* initial backoff */
    TIMEOUT_MS = 10000,
    CONFLICTS_FREE = 2, /* retried without backoff, to detect wildcards */
    CONFLICTS_MAX = 6,  /* of a removal of records that the server does not return */
    IN_DOUBT_MAX = 4,   /* tracked writes of unknown outcome */
    RESULT_OVERHEAD_SIZE = 1024,
    VALUE_OVERHEAD_SIZE = 32,
    VALUE_SIZE_FACTOR = 4, /* a result has the observed, hexadecimal and desired forms */
};
#define GROUP     "dns.tutti.dev"
#define FINALIZER "dns.tutti.dev/records"
#define REFRESH   "look"
#define WRITE     "write"

struct record_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view view;
    struct tt_object object;      /* mutable copy, for status and finalizers */
    struct tt_effect_row refresh; /* latest refresh */
    struct tt_effect_row write;   /* latest write */
    struct record_state state;    /* valid once there is a response */
    yyjson_val *applied;          /* last applied values; NULL if unknown */
    int64_t generation;
    bool has_slot; /* it holds the teardown slot, so no limit applies to its responses */
};

static bool field_equals(const struct record_pass *record, const char *field, const char *value)
{
    return tt_str_eq_c(tt_view_str(&record->view, field), value);
}

/* ---- ownership ---- */

static yyjson_val *observed(const struct record_pass *record, const char *field)
{
    return tt_json_get(record->refresh.result, field);
}

static yyjson_val *requested(const struct record_pass *record, const char *field)
{
    return yyjson_obj_get(record->write.request, field);
}

static bool is_in_list(yyjson_val *value, yyjson_val *list)
{
    size_t i, count;
    yyjson_val *item;
    yyjson_arr_foreach(list, i, count, item)
    {
        if (tt_json_iequal(item, value)) {
            return true;
        }
    }
    return false;
}

/* Returns the spec's values in the server's canonical form. */
static yyjson_val *desired_values(const struct record_pass *record)
{
    yyjson_val *desired = observed(record, "wanted");
    return desired != NULL ? desired : tt_json_get(record->view.root, "spec.values");
}

static bool was_removal(const struct record_pass *record)
{
    return tt_str_starts(tt_json_str_of(requested(record, "do")), TT_STR("remove"));
}

/* Returns the values of the latest write if its outcome is unknown and observing them would prove
 * that it succeeded; otherwise NULL. A failed repeat reveals nothing about a previous leader's
 * attempt. */
static yyjson_val *values_in_doubt(const struct record_pass *record)
{
    const struct tt_effect_row *write = &record->write;
    bool is_unknown = write->code == TT_ETIMEOUT || (write->code != TT_OK && write->is_repeated);
    return is_unknown && !was_removal(record) && !yyjson_is_true(requested(record, "wasThere"))
               ? requested(record, "wanted")
               : NULL;
}

/* Derives state.is_owned and `applied` from the status, the latest write and the observed
 * values. */
static void load_ownership(struct record_pass *record)
{
    yyjson_val *values = observed(record, "values");
    record->state.is_owned = yyjson_is_true(tt_json_get(record->view.root, "status.owned"));
    record->applied = tt_json_get(record->view.root, "status.appliedValues");
    if (record->write.state == TT_EFFECT_DONE && record->write.code == TT_OK) {
        record->state.is_owned = !was_removal(record);
        if (tt_json_get_i64(record->write.request, "generation", 0) >=
            tt_view_i64(&record->view, "status.appliedGeneration", 0)) {
            record->applied = requested(record, "wanted");
        }
    } else if (tt_json_iequal(values, values_in_doubt(record)) ||
               is_in_list(values, requested(record, "unanswered"))) {
        record->state.is_owned = true;
        record->applied = values;
    }
}

/* Lists the values of earlier writes that may still take effect, newest first, for the next
 * write. */
static yyjson_mut_val *writes_in_doubt(const struct record_pass *record)
{
    yyjson_mut_doc *doc = record->object.doc;
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    yyjson_val *newest = values_in_doubt(record), *item;
    yyjson_val *earlier = record->write.code != TT_OK ? requested(record, "unanswered") : NULL;
    size_t i, count;
    bool ok = newest == NULL || yyjson_mut_arr_append(list, yyjson_val_mut_copy(doc, newest));
    yyjson_arr_foreach(earlier, i, count, item)
    {
        if (yyjson_mut_arr_size(list) < IN_DOUBT_MAX && !tt_json_iequal(item, newest)) {
            ok = ok && yyjson_mut_arr_append(list, yyjson_val_mut_copy(doc, item));
        }
    }
    return ok ? list : NULL;
}

/* ---- status ---- */

/* Sets the Ready condition, and records an Event if it changes. */
static int set_ready(struct record_pass *record, const char *status, const char *reason,
                     struct tt_str message, struct tt_err *err)
{
    const struct tt_condition ready = {
        .type = "Ready", .status = status, .reason = reason, .message = message};
    yyjson_mut_doc *doc = record->object.doc;
    yyjson_mut_val *root = record->object.root;
    bool ok = tt_pass_set_condition(record->pass, &record->view, &record->object, &ready) &&
              tt_json_set(doc, root, "status.observedGeneration",
                          yyjson_mut_sint(doc, record->generation));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the record set status");
}

/* Copies the observed values and TTL to the status. */
static int set_observed(struct record_pass *record, struct tt_err *err)
{
    yyjson_mut_doc *doc = record->object.doc;
    yyjson_mut_val *values = yyjson_val_mut_copy(doc, observed(record, "values"));
    int64_t ttl = tt_json_get_i64(record->refresh.result, "ttl", 0);
    bool ok = values != NULL && tt_json_set(doc, record->object.root, "status.values", values) &&
              tt_json_set(doc, record->object.root, "status.ttl", yyjson_mut_sint(doc, ttl));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the record set status");
}

/* Reports whether an object with spec.adopt has just become the owner by creating the records. */
static bool has_created(const struct record_pass *record)
{
    return yyjson_is_true(tt_json_get(record->view.root, "spec.adopt")) &&
           !yyjson_is_true(tt_json_get(record->view.root, "status.owned")) &&
           record->write.state == TT_EFFECT_DONE && record->write.code == TT_OK &&
           yyjson_arr_size(requested(record, "expected")) == 0;
}

/* Writes the status, including ownership. */
static int save(struct record_pass *record, struct tt_err *err)
{
    yyjson_mut_doc *doc = record->object.doc;
    yyjson_mut_val *root = record->object.root;
    bool ok =
        tt_json_set(doc, root, "status.owned", yyjson_mut_bool(doc, record->state.is_owned)) &&
        (!has_created(record) || tt_json_set(doc, root, "status.created", yyjson_mut_true(doc))) &&
        (record->applied == NULL ||
         tt_json_set(doc, root, "status.appliedValues", yyjson_val_mut_copy(doc, record->applied)));
    return ok ? tt_pass_update_status(record->pass, &record->view, &record->object, err)
              : TT_TOO_LARGE(err, "the record set status");
}

/* ---- effects ---- */

static yyjson_val *aws_of(const struct record_pass *record)
{
    return tt_json_get(record->view.root, "spec.aws");
}

/* Adapts the request for the AWS effector if the zone is in Route 53. */
static bool set_aws_zone(const struct record_pass *record, yyjson_mut_val *request,
                         const char *verb)
{
    yyjson_mut_doc *doc = record->object.doc;
    yyjson_val *aws = aws_of(record);
    const char *chain = tt_arena_printf(record->pass->arena, "%s records", verb);
    return aws == NULL ||
           (chain != NULL && tt_json_set_str(doc, request, "do", tt_str_c(chain)) &&
            tt_json_set_str(doc, request, "region", TT_STR("us-east-1")) &&
            tt_json_set_str(doc, request, "hostedZoneId", tt_json_get_str(aws, "hostedZoneId")) &&
            tt_json_set_str(doc, request, "secret.name",
                            tt_json_get_str(aws, "credentialsSecretRef.name")));
}

/* Builds the effector's request. `verb` selects a refresh, a write or a removal. */
static yyjson_mut_val *request_of(const struct record_pass *record, const char *verb)
{
    yyjson_val *spec = yyjson_obj_get(record->view.root, "spec");
    yyjson_mut_val *request =
        TT_JSON_BUILD(record->object.doc,
                      "{do: %, generation: %, server: %?, zone: %, name: %, type: %, ttl: %,"
                      " values: %, secret: {namespace: %, name: %?}}",
                      TT_IN(verb), TT_IN(record->generation), TT_IN(yyjson_obj_get(spec, "server")),
                      TT_IN(yyjson_obj_get(spec, "zone")), TT_IN(yyjson_obj_get(spec, "name")),
                      TT_IN(yyjson_obj_get(spec, "type")), TT_IN(yyjson_obj_get(spec, "ttl")),
                      TT_IN(yyjson_obj_get(spec, "values")), TT_IN(record->view.ref.ns),
                      TT_IN(tt_view_str(&record->view, "spec.tsigSecretRef.name")));
    return request != NULL && set_aws_zone(record, request, verb) ? request : NULL;
}

static int begin(struct record_pass *record, const char *name, yyjson_mut_val *request,
                 struct tt_err *err)
{
    const struct tt_effect effect = {.name = name,
                                     .class = aws_of(record) != NULL ? "aws" : "dns",
                                     .request = request,
                                     .timeout_ms = TIMEOUT_MS};
    return request != NULL ? tt_effect_begin(record->pass, &record->view, &effect, err)
                           : TT_TOO_LARGE(err, "the record set status");
}

/* Estimates the bytes that `values` take in the result of a refresh. */
static size_t result_size_of(yyjson_val *values)
{
    size_t i, count, size = 0;
    yyjson_val *value;
    yyjson_arr_foreach(values, i, count, value)
    {
        size += VALUE_OVERHEAD_SIZE + VALUE_SIZE_FACTOR * yyjson_get_len(value);
    }
    return size;
}

/* Returns a size that suffices for a refresh that finds the object's own records. The store's
 * limits never reject this controller's passes, so a name server that the tenant controls could
 * otherwise fill the store. */
static int64_t expected_result_size(const struct record_pass *record)
{
    size_t size = RESULT_OVERHEAD_SIZE + result_size_of(record->applied) +
                  result_size_of(tt_json_get(record->view.root, "spec.values")) +
                  result_size_of(values_in_doubt(record));
    return (int64_t)size;
}

/* Starts a refresh. The pass relies on the object, so a write never applies an outdated spec. */
static int start_refresh(struct record_pass *record, struct tt_err *err)
{
    yyjson_mut_val *request = request_of(record, "look");
    bool ok = record->has_slot ||
              yyjson_mut_obj_add_sint(record->object.doc, request, TT_EFFECT_EXPECTED_SIZE,
                                      expected_result_size(record));
    int r = begin(record, REFRESH, ok ? request : NULL, err);
    return r == TT_OK ? tt_pass_rely(record->pass, &record->view, err) : r;
}

/* Counts this generation's consecutive writes, up to the latest, whose precondition failed. The
 * engine does not count them, because their requests differ. */
static int64_t conflict_count(const struct record_pass *record)
{
    yyjson_val *request = record->write.request;
    bool is_conflict = record->write.code == TT_ECONFLICT &&
                       tt_json_get_i64(request, "generation", -1) == record->generation;
    return is_conflict ? tt_json_get_i64(request, "conflicts", 0) + 1 : 0;
}

/* Starts a write or removal. Records that the object does not own are never overwritten: the write
 * then requires that none exist. If such records already have the desired values (wasThere),
 * observing them later does not prove that the write succeeded. */
static int write(struct record_pass *record, const char *verb, struct tt_err *err)
{
    yyjson_mut_doc *doc = record->object.doc;
    yyjson_mut_val *request = request_of(record, verb);
    bool may_replace = record->state.exists && (record->state.is_owned || record->state.may_adopt);
    yyjson_val *rdata = may_replace ? observed(record, "rdata") : NULL;
    yyjson_mut_val *expected =
        rdata != NULL ? yyjson_val_mut_copy(doc, rdata) : yyjson_mut_arr(doc);
    bool was_there =
        !may_replace && tt_json_iequal(desired_values(record), observed(record, "values"));
    if (request == NULL || !tt_json_set(doc, request, "expected", expected) ||
        !tt_json_set(doc, request, "wasThere", yyjson_mut_bool(doc, was_there)) ||
        !tt_json_set(doc, request, "wanted", yyjson_val_mut_copy(doc, desired_values(record))) ||
        !tt_json_set(doc, request, "unanswered", writes_in_doubt(record)) ||
        !tt_json_set(doc, request, "conflicts", yyjson_mut_sint(doc, conflict_count(record)))) {
        return TT_TOO_LARGE(err, "the record set status");
    }
    int r = begin(record, WRITE, request, err);
    if (r == TT_OK) {
        r = tt_effect_remove(record->pass, &record->view, REFRESH, err);
    }
    return r == TT_OK ? tt_pass_rely(record->pass, &record->view, err) : r;
}

/* Returns how long a response remains valid. Timeouts back off, because an unresponsive server
 * occupies an effect slot for TIMEOUT_MS each time. */
static uint64_t validity_ms(const struct record_pass *record, const struct tt_effect_row *row)
{
    if (row == &record->write && row->code == TT_ECONFLICT) {
        int64_t over = conflict_count(record) - CONFLICTS_FREE;
        const struct tt_effect_row counted = {.failures = (uint32_t)(over - 1)};
        return over > 0 ? tt_effect_backoff_ms(&counted, RETRY_MS) : 0;
    }
    return row->code == TT_ETIMEOUT ? tt_effect_backoff_ms(row, RETRY_MS) : REFRESH_MS;
}

/* Returns the response's remaining validity in milliseconds, or 0 if it is missing, expired or for
 * another generation. */
static uint64_t left_ms(const struct record_pass *record, const struct tt_effect_row *row)
{
    uint64_t now = record->pass->now_ms;
    uint64_t keep_ms = validity_ms(record, row);
    bool fits = row->state == TT_EFFECT_DONE && now >= row->ended_ms &&
                tt_json_get_i64(row->request, "generation", -1) == record->generation;
    return fits && now - row->ended_ms < keep_ms ? keep_ms - (now - row->ended_ms) : 0;
}

/* ---- decisions ---- */

/* Reports whether the server returned a wildcard's records rather than records of this name. */
static bool is_wildcard(const struct record_pass *record)
{
    return conflict_count(record) > 0 &&
           tt_json_iequal(requested(record, "expected"), observed(record, "rdata"));
}

/* Reports whether a removal that expected no records failed without revealing whether any exist,
 * at least REFRESH_MS before the latest refresh. */
static bool follows_failed_confirmation(const struct record_pass *record)
{
    const struct tt_effect_row *write = &record->write;
    return was_removal(record) && yyjson_arr_size(requested(record, "expected")) == 0 &&
           write->code != TT_OK && write->code != TT_ECONFLICT &&
           record->refresh.ended_ms >= write->ended_ms + REFRESH_MS;
}

static void evaluate(struct record_pass *record)
{
    yyjson_val *values = observed(record, "values"), *value;
    size_t i, count;
    record->state = (struct record_state){
        .is_owned = record->state.is_owned,
        .exists = yyjson_arr_size(values) > 0 && !is_wildcard(record),
        .is_confirmed =
            conflict_count(record) > 0 && yyjson_arr_size(requested(record, "expected")) == 0,
        .is_contested = conflict_count(record) >= CONFLICTS_MAX,
        .stays_absent = yyjson_arr_size(values) == 0 && follows_failed_confirmation(record),
        .matches = yyjson_is_true(observed(record, "matches")),
        .is_changed = !tt_drift_is_applied(record->pass, &record->view, NULL),
        .is_deleting = tt_view_is_deleting(&record->view),
        .may_adopt = yyjson_is_true(tt_json_get(record->view.root, "spec.adopt")),
        .keeps_records = field_equals(record, "spec.deletionPolicy", "Retain"),
        .drift = tt_drift_policy_of(record->view.root)};
    yyjson_val *ours = record->applied != NULL ? record->applied : desired_values(record);
    record->state.is_intact = tt_json_iequal(values, ours);
    yyjson_arr_foreach(values, i, count, value)
    {
        record->state.has_applied = record->state.has_applied || is_in_list(value, ours);
    }
}

/* Removes the finalizer and the effect rows, so that the object is deleted. */
static int release(struct record_pass *record, struct tt_err *err)
{
    int r = tt_pass_remove_finalizer(record->pass, &record->view, &record->object, FINALIZER, err);
    if (r == TT_OK) {
        r = tt_effect_remove(record->pass, &record->view, REFRESH, err);
    }
    return r == TT_OK ? tt_effect_remove(record->pass, &record->view, WRITE, err) : r;
}

static int report_in_sync(struct record_pass *record, struct tt_err *err)
{
    record->state.is_owned =
        record->state.is_owned || (record->state.exists && record->state.may_adopt);
    record->applied = record->state.matches ? observed(record, "values") : record->applied;
    if (record->state.matches &&
        !tt_drift_set_applied(record->pass, &record->view, &record->object, NULL)) {
        return TT_TOO_LARGE(err, "the record set status");
    }
    struct tt_str how =
        record->state.matches
            ? TT_STR("the records on the name server match the spec")
            : TT_STR("the records were changed on the server (ignored by spec.driftPolicy)");
    int r = set_ready(record, "True", "Synced", how, err);
    return r == TT_OK ? save(record, err) : r;
}

/* Reports whether the server recently accepted a write but returns other records, or none. */
static bool was_ineffective(const struct record_pass *record)
{
    return !record->state.matches && !record->state.is_deleting && record->write.code == TT_OK &&
           left_ms(record, &record->write) > 0;
}

/* Returns the backoff in milliseconds before the next write, after a timeout or repeated
 * conflicts. */
static uint64_t write_backoff_ms(const struct record_pass *record)
{
    bool is_open = record->write.code == TT_ETIMEOUT || record->write.code == TT_ECONFLICT;
    return is_open ? left_ms(record, &record->write) : 0;
}

/* Reports a rejection, a timeout or persistent conflicts in the status. */
static int report_failure(struct record_pass *record, const struct tt_effect_row *row,
                          struct tt_err *err)
{
    const char *reason = row->code == TT_ETIMEOUT    ? "Unreachable"
                         : row->code == TT_ECONFLICT ? "Conflict"
                                                     : "Refused";
    const char *remedy =
        tt_view_is_deleting(&record->view)
            ? "; set spec.deletionPolicy: Retain to delete the object and keep its records"
            : "";
    const char *message =
        tt_arena_printf(record->pass->arena, "%.*s%s", TT_STR_ARG(row->message), remedy);
    int r = message != NULL ? set_ready(record, "False", reason, tt_str_c(message), err)
                            : TT_TOO_LARGE(err, "the record set status");
    return r == TT_OK ? save(record, err) : r;
}

static bool add_difference(const struct record_pass *record, const char *field,
                           struct tt_drift *drift)
{
    yyjson_val *desired = yyjson_obj_get(tt_json_get(record->view.root, "spec"), field);
    yyjson_val *found = record->state.exists ? yyjson_obj_get(record->refresh.result, field) : NULL;
    return tt_drift_add(drift, tt_str_c(field), tt_drift_text(record->pass, desired),
                        tt_drift_text(record->pass, found));
}

/* Writes status.drift. Differences caused by a spec change or by deletion are not drift. */
static bool write_drift(struct record_pass *record)
{
    struct tt_drift drift = {.doc = record->object.doc};
    yyjson_val *spec = yyjson_obj_get(record->view.root, "spec");
    bool is_drift = record->state.is_owned && !record->state.is_changed && !record->state.matches &&
                    !record->state.is_deleting;
    bool has_values = tt_json_iequal(yyjson_obj_get(spec, "values"), observed(record, "values"));
    bool has_ttl =
        tt_json_get_i64(spec, "ttl", 0) == tt_json_get_i64(record->refresh.result, "ttl", 0);
    bool ok = true;
    if (is_drift && record->state.exists && !has_ttl) {
        ok = add_difference(record, "ttl", &drift);
    }
    if (is_drift && (!has_values || drift.differences == NULL)) {
        ok = ok && add_difference(record, "values", &drift);
    }
    return ok && tt_drift_write(record->pass, &record->view, &record->object, &drift);
}

/* Repairs drifted records, subject to the limit on concurrent repairs. */
static int repair(struct record_pass *record, struct tt_err *err)
{
    bool is_due = false;
    int r = tt_drift_acquire_slot(record->pass, &record->view, &record->object,
                                  TT_STR("the records were changed on the server"), &is_due, err);
    if (r == TT_OK) {
        r = is_due ? write(record, "write", err)
                   : set_ready(
                         record, "False", "Drifted",
                         TT_STR("the records were changed on the server; " TT_DRIFT_QUEUED_MESSAGE),
                         err);
    }
    return r == TT_OK ? save(record, err) : r;
}

static int execute(struct record_pass *record, enum record_action action, struct tt_err *err)
{
    int r = TT_OK;
    switch (action) {
    case RECORD_IN_SYNC:
        return report_in_sync(record, err);
    case RECORD_ABANDON:
        tt_pass_event(record->pass, &record->view, TT_EVENT_WARNING, "RecordsOrphaned",
                      "the records remain in the zone because %s",
                      record->state.exists ? "they were changed externally"
                                           : "the name server does not return them");
        return release(record, err);
    case RECORD_FORGET:
        tt_pass_event(record->pass, &record->view, TT_EVENT_WARNING, "DeletionUnconfirmed",
                      "the name server returns no records, but did not confirm their removal: %.*s",
                      TT_STR_ARG(record->write.message));
        return release(record, err);
    case RECORD_RELEASE:
        return release(record, err);
    case RECORD_REMOVE:
    case RECORD_WRITE:
        if (record->state.is_changed && !tt_drift_invalidate_applied(&record->object)) {
            return TT_TOO_LARGE(err, "the record set status");
        }
        r = write(record, action == RECORD_REMOVE ? "remove" : "write", err);
        if (!record->state.is_owned) {
            return r; /* no ownership to save */
        }
        break;
    case RECORD_REPAIR:
        return repair(record, err);
    case RECORD_REPORT:
        r = set_ready(record, "False", "Drifted", TT_STR("the records were changed on the server"),
                      err);
        break;
    case RECORD_REJECT:
        r = set_ready(record, "False", "NotOwned",
                      TT_STR("the zone has other records of this name and type: remove them, or "
                             "adopt them with spec.adopt: true"),
                      err);
        break;
    }
    return r == TT_OK ? save(record, err) : r;
}

static int act(struct record_pass *record, struct tt_err *err)
{
    enum record_action action = record_decide(&record->state);
    int r = set_observed(record, err);
    if (r != TT_OK) {
        return r;
    }
    if (!write_drift(record)) {
        return TT_TOO_LARGE(err, "the record set status");
    }
    if (was_ineffective(record)) {
        r = set_ready(record, "False", "NotApplied",
                      TT_STR("the name server accepts the records but does not return them: check "
                             "for a CNAME or a delegation of that name"),
                      err);
        return r == TT_OK ? save(record, err) : r;
    }
    bool is_write = action == RECORD_WRITE || action == RECORD_REPAIR || action == RECORD_REMOVE;
    if (is_write && write_backoff_ms(record) > 0) {
        return report_failure(record, &record->write, err);
    }
    return execute(record, action, err);
}

/* ---- records with another owner (ADR 0706) ---- */

static struct tt_str zone_of(const struct tt_view *view)
{
    struct tt_str zone = tt_view_str(view, "spec.zone");
    return tt_str_head(zone, zone.len - tt_str_ends(zone, TT_STR(".")));
}

/* Returns the record name relative to the zone. */
static struct tt_str relative_name_of(const struct tt_view *view)
{
    struct tt_str name = tt_view_str(view, "spec.name");
    size_t suffix_size = zone_of(view).len + 2; /* with a dot on each side */
    return !tt_str_ends(name, TT_STR(".")) ? name
           : name.len > suffix_size        ? tt_str_head(name, name.len - suffix_size)
                                           : TT_STR("@");
}

static bool has_same_records(const struct tt_view *a, const struct tt_view *b)
{
    static const char *const fields[] = {"spec.type", "spec.server", "spec.aws.hostedZoneId"};
    bool is_same = tt_str_eq_nocase(zone_of(a), zone_of(b)) &&
                   tt_str_eq_nocase(relative_name_of(a), relative_name_of(b));
    for (size_t i = 0; is_same && i < sizeof fields / sizeof fields[0]; i++) {
        is_same = tt_str_eq_nocase(tt_view_str(a, fields[i]), tt_view_str(b, fields[i]));
    }
    return is_same;
}

struct owner_search {
    const struct record_pass *record; /* borrowed; of the deleted object */
    bool is_found;                    /* another object owns the records */
    bool is_pending;                  /* another object has yet to attempt their adoption */
};

static int visit_owner(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct owner_search *search = ctx;
    const struct tt_view *own = &search->record->view;
    bool adopts = yyjson_is_true(tt_json_get(other->root, "spec.adopt"));
    (void)err;
    if ((adopts || yyjson_is_true(tt_json_get(own->root, "spec.adopt"))) &&
        !tt_view_is_deleting(other) && has_same_records(own, other)) {
        search->is_found |= yyjson_is_true(tt_json_get(other->root, "status.owned"));
        search->is_pending |= adopts && tt_view_i64(other, "status.observedGeneration", 0) == 0;
    }
    return TT_OK;
}

/* Searches the namespace for other owners of a deleted object's records. */
static int find_owners(struct owner_search *owners, struct tt_err *err)
{
    const struct tt_view *own = &owners->record->view;
    const struct tt_object_ref prefix = {own->ref.group, own->ref.resource, own->ref.ns,
                                         TT_STR("")};
    bool adopts = yyjson_is_true(tt_json_get(own->root, "spec.adopt"));
    const struct tt_pass_search search = {&prefix, adopts ? TT_STR("") : TT_STR("\"adopt\""),
                                          visit_owner, owners};
    return tt_pass_search(owners->record->pass, &search, err);
}

/* ---- reconciling ---- */

/* Reports whether a deleted object has no records to remove. Such an object must not wait for a
 * server that may no longer exist. */
static bool can_release(const struct record_pass *record)
{
    bool has_written = record->state.is_owned || values_in_doubt(record) != NULL ||
                       yyjson_arr_size(requested(record, "unanswered")) > 0;
    return tt_view_is_deleting(&record->view) &&
           (!has_written || field_equals(record, "spec.deletionPolicy", "Retain"));
}

/* Reconciles from the latest response: the last refresh, or a write that was rejected since. */
static int reconcile_response(struct record_pass *record, struct tt_err *err)
{
    const struct tt_effect_row *write = &record->write;
    bool is_rejected = record->refresh.state == TT_EFFECT_NONE && write->state == TT_EFFECT_DONE &&
                       write->code != TT_OK && write->code != TT_ECONFLICT &&
                       write->code != TT_ETIMEOUT;
    uint64_t left = left_ms(record, is_rejected ? write : &record->refresh);
    int r;
    if (left == 0) {
        return start_refresh(record, err);
    }
    if (is_rejected || record->refresh.code != TT_OK) {
        r = report_failure(record, is_rejected ? write : &record->refresh, err);
    } else {
        evaluate(record);
        r = act(record, err);
        uint64_t backoff = write_backoff_ms(record);
        left = backoff > 0 && backoff < left ? backoff : left;
    }
    tt_pass_requeue_after(record->pass, left);
    return r;
}

/* Starts no effect and frees the last response. The rows and the status contain many copies of the
 * values, and the passes of this controller are exempt from the share (ADR 0874). */
static int wait_for_room(struct record_pass *record, struct tt_err *err)
{
    bool is_deleting = tt_view_is_deleting(&record->view);
    /* The jitter spreads the attempts of many objects, so the slot is rarely idle. */
    tt_pass_requeue_after(record->pass, is_deleting ? 1 + tt_rng_below(&record->pass->rng, RETRY_MS)
                                                    : REFRESH_MS);
    const char *message =
        is_deleting ? "the namespace is far above its share of the store, so its objects are "
                      "deleted one at a time: waiting for another terminating object"
                    : "the namespace is far above its share of the store: delete objects, or ask "
                      "an administrator to raise the share";
    int r = set_ready(record, "False", "StoreLimitExceeded", tt_str_c(message), err);
    r = r ? r : tt_effect_remove(record->pass, &record->view, REFRESH, err);
    return r ? r : tt_pass_update_status(record->pass, &record->view, &record->object, err);
}

/* Removes the records of a deleted object, unless another object owns them. */
static int reconcile_deletion(struct record_pass *record, struct tt_err *err)
{
    bool is_full = tt_pass_exceeds_hard_limit(record->pass);
    bool was_dropped = record->refresh.code == TT_ENOSPACE &&
                       yyjson_obj_get(record->refresh.request, TT_EFFECT_EXPECTED_SIZE) != NULL;
    int r = is_full || was_dropped
                ? tt_pass_acquire_teardown_slot(record->pass, &record->view, &record->has_slot, err)
                : TT_OK;
    if (r == TT_OK && is_full && !record->has_slot) {
        return wait_for_room(record, err);
    }
    struct owner_search owners = {.record = record};
    r = r ? r : find_owners(&owners, err);
    if (r != TT_OK) {
        return r;
    }
    if (owners.is_found) {
        tt_pass_event(record->pass, &record->view, TT_EVENT_NORMAL, "Retained",
                      "the records remain in the zone because another DNSRecordSet owns them");
        return release(record, err);
    }
    if (owners.is_pending && !is_full) { /* above the hard limit, it cannot adopt them */
        tt_pass_requeue_after(record->pass, RETRY_MS);
        return TT_OK;
    }
    return was_dropped && record->has_slot ? start_refresh(record, err)
                                           : reconcile_response(record, err);
}

static int reconcile_records(struct record_pass *record, struct tt_err *err)
{
    if (record->refresh.state == TT_EFFECT_OPEN || record->write.state == TT_EFFECT_OPEN) {
        return TT_OK; /* completion requeues this key */
    }
    load_ownership(record);
    if (can_release(record)) {
        return release(record, err);
    }
    if (tt_view_is_deleting(&record->view)) {
        return reconcile_deletion(record, err);
    }
    return tt_pass_exceeds_hard_limit(record->pass) ? wait_for_room(record, err)
                                                    : reconcile_response(record, err);
}

static int reconcile_record_set(struct tt_controller *self, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    struct record_pass record = {.pass = pass, .view = *view};
    (void)self;                /* the controller has no state */
    pass->is_essential = true; /* a ServerPool withdraws an address before it deletes a member */
    record.generation = tt_view_i64(&record.view, "metadata.generation", 0);
    int r = tt_pass_edit(pass, &record.view, &record.object, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, &record.view, REFRESH, &record.refresh, err);
    }
    if (r == TT_OK) {
        r = tt_effect_get(pass, &record.view, WRITE, &record.write, err);
    }
    return r == TT_OK ? reconcile_records(&record, err) : r;
}

static const struct tt_controller declaration = {
    .name = "dnsrecordset",
    .is_pausable = true,
    .component = "dns-controller",
    .resource = {.group = GROUP, .plural = "dnsrecordsets"},
    .reconcile_object = reconcile_record_set,
    .finalizer = FINALIZER,
    .finalizer_awaits = {REFRESH, WRITE},
};

struct tt_controller *tt_record_controller_new(void)
{
    return tt_controller_new(&declaration);
}
