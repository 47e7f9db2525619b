/* EventBridge's PutEvents and TestEventPattern, which share the listener and the access keys of the
 * Step Functions API. PutEvents publishes one batch for each Topic. Once a batch is stored, later
 * failures are reported for each entry, so that a client does not repeat the whole request. */
#include "api/stepfunctions/call.h"
#include "base/clock.h"
#include "base/rng.h"
#include "lib/event_pattern/pattern.h"
#include "lib/json/issues.h"
#include "model/events/put_events.h"

static void on_published(struct states_call *call);

static void publish_next(struct states_call *call)
{
    struct tt_put_events *put = call->put;
    if (!tt_put_events_next(put)) {
        states_respond(call, tt_put_events_response(put));
        return;
    }
    yyjson_mut_val *batch = yyjson_mut_arr(call->doc);
    for (size_t i = 0; i < put->count; i++) {
        if (tt_put_events_in_batch(put, &put->entries[i]) &&
            !yyjson_mut_arr_append(batch, put->entries[i].event)) {
            states_respond(call, NULL);
            return;
        }
    }
    const struct states_subrequest request = {.method = TT_HTTP_POST,
                                              .plural = "topics",
                                              .name = put->topic,
                                              .suffix = "/publish",
                                              .body = batch,
                                              .is_event_batch = true,
                                              .next = on_published};
    states_send(call, &request);
}

static bool has_published(const struct tt_put_events *put)
{
    for (size_t i = 0; i < put->count; i++) {
        const struct tt_put_entry *entry = &put->entries[i];
        if (entry->is_taken && entry->code == NULL && !tt_put_events_in_batch(put, entry)) {
            return true;
        }
    }
    return false;
}

static void on_published(struct states_call *call)
{
    int status = call->http_status;
    if (status != 202 && status != 404 && !has_published(call->put)) {
        states_forward_error(call);
        return;
    }
    if (status != 202) {
        tt_put_events_fail(call->put,
                           status == 404   ? "ResourceNotFoundException"
                           : status == 403 ? "AccessDeniedException"
                           : status == 429 ? "ThrottlingException"
                           : status < 500  ? "InvalidArgument"
                                           : "InternalFailure",
                           tt_json_get_str(call->out, "message"));
    }
    publish_next(call);
}

static void put_events(struct states_call *call)
{
    struct tt_err err;
    tt_err_init(&err);
    call->put = tt_arena_alloc(call->arena, sizeof *call->put);
    if (call->put == NULL) {
        states_respond(call, NULL);
        return;
    }
    *call->put =
        (struct tt_put_events){.arena = call->arena,
                               .doc = call->doc,
                               .now_ms = tt_clock_wall_ms(call->rq->worker->api->config.clock)};
    tt_random_bytes(&call->put->seed, sizeof call->put->seed);
    if (tt_put_events_parse(call->put, call->in, &err) != TT_OK) {
        states_fail(call, "ValidationException", "%s", tt_err_cause(&err));
        return;
    }
    publish_next(call);
}

/* Parses the JSON text in a member of the request. Of duplicate names, the last one counts. */
static int parse_member(const struct states_call *call, const char *member,
                        yyjson_mut_val **ret_value, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_issues duplicates;
    tt_issues_init(&duplicates, call->arena);
    int r = tt_json_parse(call->arena, states_text(call, member), TT_JSON_DUPLICATES_REPORT,
                          &duplicates, &doc, err);
    *ret_value = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    return r;
}

static void test_event_pattern(struct states_call *call)
{
    static const char *const required[] = {"id",   "account", "source",
                                           "time", "region",  "detail-type"};
    yyjson_mut_val *pattern = NULL, *event = NULL;
    struct tt_pattern_result result;
    struct tt_err err;
    tt_err_init(&err);
    bool is_event = parse_member(call, "Event", &event, NULL) == TT_OK;
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        is_event = is_event && yyjson_mut_obj_get(event, required[i]) != NULL;
    }
    if (parse_member(call, "EventPattern", &pattern, &err) != TT_OK ||
        tt_pattern_check(pattern, &err) != TT_OK) {
        states_fail(call, "InvalidEventPatternException", "Event pattern is not valid. Reason: %s",
                    tt_err_cause(&err));
    } else if (!is_event) {
        states_fail(call, "ValidationException", "Parameter Event is not valid.");
    } else if (tt_pattern_match(pattern, event, &result, &err) != TT_OK) {
        states_fail(call, "ValidationException", "%s", tt_err_cause(&err));
    } else {
        states_respond(call, TT_JSON_BUILD(call->doc, "{Result: %}", TT_IN(result.is_match)));
    }
}

const struct states_operation *states_find_events_operation(struct tt_str target)
{
    static const struct states_operation operations[] = {
        {"AWSEvents.PutEvents", put_events}, {"AWSEvents.TestEventPattern", test_event_pattern}};
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        if (tt_str_eq_c(target, operations[i].name)) {
            return &operations[i];
        }
    }
    return NULL;
}
