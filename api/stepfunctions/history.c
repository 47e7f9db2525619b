/* GetExecutionHistory: pages through the history rows of an execution
 * (model/kinds/workflow/workflow.h). */
#include "api/stepfunctions/call.h"
#include "model/execution/journal.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000 };

static yyjson_mut_val *event_of(const struct states_call *call, yyjson_val *event, bool has_data)
{
    struct tt_str key = tt_json_get_str(event, "key");
    uint64_t time_ms = (uint64_t)tt_json_get_i64(event, "timeMs", 0);
    yyjson_mut_val *item = TT_JSON_BUILD(
        call->doc, "{timestamp: %, type: %, id: %, previousEventId: %}",
        TT_IN(states_time_ms(call, time_ms)), TT_IN(tt_json_get_str(event, "type")),
        TT_IN(tt_json_get_i64(event, "id", 0)), TT_IN(tt_json_get_i64(event, "previous", 0)));
    bool ok = key.len == 0 || tt_json_put(call->doc, item, key,
                                          tt_journal_event_details(call->doc, event, has_data));
    return ok ? item : NULL;
}

static void on_history(struct states_call *call)
{
    bool has_data = !yyjson_is_false(yyjson_obj_get(call->in, "includeExecutionData"));
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    bool ok = list != NULL;
    size_t i, count;
    yyjson_val *event;
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    yyjson_arr_foreach(yyjson_obj_get(call->out, "events"), i, count, event)
    {
        ok = ok && yyjson_mut_arr_append(list, event_of(call, event, has_data));
    }
    yyjson_mut_val *result = TT_JSON_BUILD(call->doc, "{events: %, nextToken: %?}", TT_IN(list),
                                           TT_IN(tt_json_get_str(call->out, "metadata.continue")));
    states_respond(call, ok ? result : NULL);
}

static void get_history_page(struct states_call *call)
{
    int64_t requested = tt_json_get_i64(call->in, "maxResults", 0);
    struct tt_str token = states_text(call, "nextToken");
    bool is_reverse = yyjson_is_true(yyjson_obj_get(call->in, "reverseOrder"));
    uint64_t id = 0;
    if (token.len > 0 && (!tt_str_to_u64(token, &id) || id == 0)) {
        states_fail(call, "InvalidToken", "Invalid Token: '%.*s'", TT_STR_ARG(token));
        return;
    }
    const char *part = tt_arena_printf(
        call->arena, "/history?limit=%d&reverse=%s%s%.*s",
        requested > 0 && requested <= PAGE_MAX ? (int)requested : PAGE_DEFAULT,
        is_reverse ? "true" : "false", token.len > 0 ? "&continue=" : "", TT_STR_ARG(token));
    const struct states_subrequest request = {
        .plural = "executions", .name = call->name, .suffix = part, .next = on_history};
    if (part == NULL) {
        states_respond(call, NULL);
        return;
    }
    states_send(call, &request);
}

void states_get_history(struct states_call *call)
{
    states_find_execution(call, "executionArn", get_history_page);
}
