/* Tag operations for state machines and activities, on spec.tags. */
#include "api/stepfunctions/call.h"

/* Sends a subrequest for the object named by the request's resourceArn. */
static void ask_resource(struct states_call *call, enum tt_http_method method, yyjson_mut_val *body,
                         void (*next)(struct states_call *call))
{
    struct tt_str arn = states_text(call, "resourceArn");
    bool is_activity = tt_str_starts(arn, TT_STR(TT_ARN_PREFIX "activity:"));
    if (!states_title(call, "resourceArn", is_activity ? "activity" : "stateMachine",
                      "ResourceNotFound")) {
        return;
    }
    const struct states_question question = {.method = method,
                                             .plural = is_activity ? "activities" : "statemachines",
                                             .name =
                                                 states_object_name(call, call->title, TT_STR("")),
                                             .body = body,
                                             .next = next};
    states_ask(call, &question);
}

yyjson_mut_val *states_tags(struct states_call *call)
{
    yyjson_mut_val *tags = yyjson_mut_obj(call->doc);
    size_t i, count;
    yyjson_val *tag;
    bool is_good = tags != NULL;
    yyjson_arr_foreach(yyjson_obj_get(call->in, "tags"), i, count, tag)
    {
        is_good = is_good && tt_json_put_str(call->doc, tags, tt_json_get_str(tag, "key"),
                                             tt_json_get_str(tag, "value"));
    }
    return is_good ? tags : NULL;
}

static void change_heard(struct states_call *call)
{
    if (call->http_status == 200) {
        states_tell(call, yyjson_mut_obj(call->doc));
    } else {
        states_refuse(call);
    }
}

static void change(struct states_call *call, yyjson_mut_val *tags)
{
    yyjson_mut_val *body = NULL;
    if (tags != NULL) {
        body = TT_JSON_BUILD(call->doc, "{spec: {tags: %}}", TT_IN(tags));
    }
    ask_resource(call, TT_HTTP_PATCH, body, change_heard);
}

static void tag(struct states_call *call)
{
    change(call, states_tags(call));
}

static void untag(struct states_call *call)
{
    yyjson_mut_val *tags = yyjson_mut_obj(call->doc);
    size_t i, count;
    yyjson_val *key;
    bool is_good = tags != NULL;
    yyjson_arr_foreach(yyjson_obj_get(call->in, "tagKeys"), i, count, key)
    {
        is_good = is_good && tt_json_put(call->doc, tags, tt_json_str_of(key),
                                         yyjson_mut_null(call->doc)); /* null removes the tag in a merge patch */
    }
    change(call, is_good ? tags : NULL);
}

static void list_heard(struct states_call *call)
{
    size_t i, count;
    yyjson_val *key, *value;
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    bool is_good = true;
    if (call->http_status != 200) {
        states_refuse(call);
        return;
    }
    yyjson_obj_foreach(tt_json_get(call->out, "spec.tags"), i, count, key, value)
    {
        is_good =
            is_good && yyjson_mut_arr_append(list, TT_JSON_BUILD(call->doc, "{key: %, value: %}",
                                                                 TT_IN(tt_json_str_of(key)),
                                                                 TT_IN(tt_json_str_of(value))));
    }
    yyjson_mut_val *answer = NULL;
    if (is_good) {
        answer = TT_JSON_BUILD(call->doc, "{tags: %}", TT_IN(list));
    }
    states_tell(call, answer);
}

static void list(struct states_call *call)
{
    ask_resource(call, TT_HTTP_GET, NULL, list_heard);
}

const struct states_operation states_tag_operations[] = {
    {"TagResource", tag},
    {"UntagResource", untag},
    {"ListTagsForResource", list},
    {NULL, NULL},
};
