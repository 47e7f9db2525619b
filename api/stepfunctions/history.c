/* GetExecutionHistory: pages through the history rows of an execution
 * (model/kinds/workflow/workflow.h). */
#include "api/stepfunctions/call.h"
#include "model/execution/journal.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 1000 };

static yyjson_mut_val *event_of(const struct states_call *call, yyjson_val *event, bool has_data)
{
    struct tt_str key = tt_json_get_str(event, "key");
    uint64_t time_ms = (uint64_t)tt_json_get_i64(event, "timeMs", 0);
    yyjson_mut_val *one = TT_JSON_BUILD(
        call->doc, "{timestamp: %, type: %, id: %, previousEventId: %}",
        TT_IN(states_time_ms(call, time_ms)), TT_IN(tt_json_get_str(event, "type")),
        TT_IN(tt_json_get_i64(event, "id", 0)), TT_IN(tt_json_get_i64(event, "previous", 0)));
    bool is_good = key.len == 0 ||
                   tt_json_put(call->doc, one, key, tt_journal_words(call->doc, event, has_data));
    return is_good ? one : NULL;
}

static void heard(struct states_call *call)
{
    bool has_data = !yyjson_is_false(yyjson_obj_get(call->in, "includeExecutionData"));
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    bool is_good = list != NULL;
    size_t i, count;
    yyjson_val *event;
    if (call->http_status != 200) {
        states_refuse(call);
        return;
    }
    yyjson_arr_foreach(yyjson_obj_get(call->out, "events"), i, count, event)
    {
        is_good = is_good && yyjson_mut_arr_append(list, event_of(call, event, has_data));
    }
    yyjson_mut_val *result = TT_JSON_BUILD(call->doc, "{events: %, nextToken: %?}", TT_IN(list),
                                           TT_IN(tt_json_get_str(call->out, "metadata.continue")));
    states_tell(call, is_good ? result : NULL);
}

static void found(struct states_call *call)
{
    int64_t asked = tt_json_get_i64(call->in, "maxResults", 0);
    struct tt_str token = states_text(call, "nextToken");
    bool is_reverse = yyjson_is_true(yyjson_obj_get(call->in, "reverseOrder"));
    uint64_t id = 0;
    if (token.len > 0 && (!tt_str_to_u64(token, &id) || id == 0)) {
        states_fail(call, "InvalidToken", "Invalid Token: '%.*s'", TT_STR_ARG(token));
        return;
    }
    const char *part = tt_arena_printf(call->arena, "/history?limit=%d&reverse=%s%s%.*s",
                                       asked > 0 && asked <= PAGE_MAX ? (int)asked : PAGE_DEFAULT,
                                       is_reverse ? "true" : "false",
                                       token.len > 0 ? "&continue=" : "", TT_STR_ARG(token));
    const struct states_question question = {
        .plural = "executions", .name = call->name, .part = part, .next = heard};
    if (part == NULL) {
        states_tell(call, NULL);
        return;
    }
    states_ask(call, &question);
}

void states_tell_history(struct states_call *call)
{
    states_find_execution(call, "executionArn", found);
}
