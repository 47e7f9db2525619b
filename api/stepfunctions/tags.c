/* Tag operations for state machines and activities, on spec.tags. */
#include "api/stepfunctions/call.h"
#include "api/stepfunctions/request.h"

/* Sends a subrequest for the object named by the request's resourceArn. */
static void request_resource(struct states_call *call, enum tt_http_method method,
                             yyjson_mut_val *body, void (*next)(struct states_call *call))
{
    struct tt_str arn = states_text(call, "resourceArn");
    bool is_activity = tt_str_starts(arn, TT_STR(TT_ARN_PREFIX "activity:"));
    if (!states_parse_arn(call, "resourceArn", is_activity ? "activity" : "stateMachine",
                          "ResourceNotFound")) {
        return;
    }
    if (tt_str_find(call->title, ':') >= 0) { /* versions and aliases have no tags */
        states_fail_missing(call, "ResourceNotFound");
        return;
    }
    const struct states_subrequest request = {
        .method = method,
        .plural = is_activity ? "activities" : "statemachines",
        .name = states_object_name(call, call->title, is_activity ? "activities" : "statemachines"),
        .body = body,
        .next = next};
    states_send(call, &request);
}

yyjson_mut_val *states_tags(struct states_call *call)
{
    yyjson_mut_val *tags = yyjson_mut_obj(call->doc);
    size_t i, count;
    yyjson_val *tag;
    bool ok = tags != NULL;
    yyjson_arr_foreach(yyjson_obj_get(call->in, "tags"), i, count, tag)
    {
        ok = ok && tt_json_put_str(call->doc, tags, tt_json_get_str(tag, "key"),
                                   tt_json_get_str(tag, "value"));
    }
    return ok ? tags : NULL;
}

/* Reports whether the subrequest succeeded, and otherwise responds with its error. */
static bool has_succeeded(struct states_call *call)
{
    if (call->http_status == 404) {
        states_fail_missing(call, "ResourceNotFound");
    } else if (call->http_status != 200) {
        states_forward_error(call);
    }
    return call->http_status == 200;
}

static void on_patch(struct states_call *call)
{
    if (has_succeeded(call)) {
        states_respond(call, yyjson_mut_obj(call->doc));
    }
}

static void patch_tags(struct states_call *call, yyjson_mut_val *tags)
{
    yyjson_mut_val *body = NULL;
    if (tags != NULL) {
        body = TT_JSON_BUILD(call->doc, "{spec: {tags: %}}", TT_IN(tags));
    }
    request_resource(call, TT_HTTP_PATCH, body, on_patch);
}

static void on_tagged_resource(struct states_call *call)
{
    if (!has_succeeded(call)) {
        return;
    }
    yyjson_mut_val *tags = states_tags(call);
    size_t i, count, total = yyjson_mut_obj_size(tags);
    yyjson_val *key, *value;
    yyjson_obj_foreach(tt_json_get(call->out, "spec.tags"), i, count, key, value)
    {
        total += tt_json_member(tags, tt_json_str_of(key)) == NULL;
    }
    if (total > STATES_TAGS_MAX) {
        states_fail(call, "TooManyTags", "A resource can have at most %d tags", STATES_TAGS_MAX);
    } else {
        patch_tags(call, tags);
    }
}

static void tag(struct states_call *call)
{
    request_resource(call, TT_HTTP_GET, NULL, on_tagged_resource);
}

static void untag(struct states_call *call)
{
    yyjson_mut_val *tags = yyjson_mut_obj(call->doc);
    size_t i, count;
    yyjson_val *key;
    bool ok = tags != NULL;
    yyjson_arr_foreach(yyjson_obj_get(call->in, "tagKeys"), i, count, key)
    {
        /* Null removes the tag in a merge patch. */
        ok = ok && tt_json_put(call->doc, tags, tt_json_str_of(key), yyjson_mut_null(call->doc));
    }
    patch_tags(call, ok ? tags : NULL);
}

static void on_list(struct states_call *call)
{
    size_t i, count;
    yyjson_val *key, *value;
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    bool ok = true;
    if (!has_succeeded(call)) {
        return;
    }
    yyjson_obj_foreach(tt_json_get(call->out, "spec.tags"), i, count, key, value)
    {
        ok = ok && yyjson_mut_arr_append(list, TT_JSON_BUILD(call->doc, "{key: %, value: %}",
                                                             TT_IN(tt_json_str_of(key)),
                                                             TT_IN(tt_json_str_of(value))));
    }
    yyjson_mut_val *response = NULL;
    if (ok) {
        response = TT_JSON_BUILD(call->doc, "{tags: %}", TT_IN(list));
    }
    states_respond(call, response);
}

static void list(struct states_call *call)
{
    request_resource(call, TT_HTTP_GET, NULL, on_list);
}

const struct states_operation states_tag_operations[] = {
    {"TagResource", tag},
    {"UntagResource", untag},
    {"ListTagsForResource", list},
    {NULL, NULL},
};
