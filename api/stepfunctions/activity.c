/* Activity operations. Activity objects exist so that clients get an error for a wrong name. The
 * work itself consists of Tasks whose resource is the activity's ARN (task.c). */
#include "api/stepfunctions/call.h"
#include "api/stepfunctions/request.h"

#define MISSING "ActivityDoesNotExist"

static void respond_activity(struct states_call *call)
{
    states_respond(call,
                   TT_JSON_BUILD(call->doc,
                                 "{activityArn: %, name: %, creationDate: %, "
                                 "encryptionConfiguration: {type: %}}",
                                 TT_IN(call->arn), TT_IN(call->title),
                                 TT_IN(states_time(call, call->out, "metadata.creationTimestamp")),
                                 TT_IN("AWS_OWNED_KEY")));
}

/* Handles the create response. CreateActivity is idempotent. */
static void on_create(struct states_call *call)
{
    if (call->http_status == 201 || call->http_status == 200) {
        states_respond(
            call, TT_JSON_BUILD(call->doc, "{activityArn: %, creationDate: %}", TT_IN(call->arn),
                                TT_IN(states_time(call, call->out, "metadata.creationTimestamp"))));
    } else if (call->http_status == 409) {
        const struct states_subrequest request = {
            .plural = "activities", .name = call->name, .next = on_create};
        states_send(call, &request);
    } else {
        states_forward_error(call);
    }
}

static void create(struct states_call *call)
{
    call->title = states_text(call, "name");
    if (!states_check_name(call, call->title) || !states_check_encryption(call)) {
        return;
    }
    call->name = states_object_name(call, call->title, "activities");
    call->arn = tt_workflow_arn(call->arena, "activity", call->title);
    bool is_titled = !tt_str_eq(call->name, call->title);
    const struct states_subrequest request = {
        .method = TT_HTTP_POST,
        .plural = "activities",
        .body = TT_JSON_BUILD(call->doc, "{metadata: {name: %}, spec: {title: %?, tags: %}}",
                              TT_IN(call->name), TT_IN(is_titled ? call->title : TT_STR("")),
                              TT_IN(states_tags(call))),
        .next = on_create};
    states_send(call, &request);
}

static void on_describe(struct states_call *call)
{
    if (call->http_status == 200) {
        respond_activity(call);
    } else if (call->http_status == 404) {
        states_fail_missing(call, MISSING);
    } else {
        states_forward_error(call);
    }
}

void states_send_activity(struct states_call *call, enum tt_http_method method, const char *query,
                          void (*next)(struct states_call *call))
{
    if (states_parse_arn(call, "activityArn", "activity", MISSING)) {
        const struct states_subrequest request = {
            .method = method,
            .plural = "activities",
            .name = states_object_name(call, call->title, "activities"),
            .suffix = query,
            .next = next};
        states_send(call, &request);
    }
}

static void describe(struct states_call *call)
{
    states_send_activity(call, TT_HTTP_GET, NULL, on_describe);
}

static void delete (struct states_call *call)
{
    states_send_activity(call, TT_HTTP_DELETE, NULL, states_respond_deleted);
}

static bool add_listed(const struct states_call *call, yyjson_val *activity, yyjson_mut_val *list)
{
    struct tt_str title = tt_workflow_title(activity);
    return yyjson_mut_arr_append(
        list, TT_JSON_BUILD(call->doc, "{activityArn: %, name: %, creationDate: %}",
                            TT_IN(tt_workflow_arn(call->arena, "activity", title)), TT_IN(title),
                            TT_IN(states_time(call, activity, "metadata.creationTimestamp"))));
}

static void on_list(struct states_call *call)
{
    states_respond_list(call, "activities", add_listed);
}

static void list(struct states_call *call)
{
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, 4096);
    if (states_page(call, &query)) {
        const struct states_subrequest request = {
            .plural = "activities", .suffix = query.ptr, .next = on_list};
        states_send(call, &request);
    }
}

const struct states_operation states_activity_operations[] = {
    {"CreateActivity", create},
    {"DescribeActivity", describe},
    {"DeleteActivity", delete},
    {"ListActivities", list},
    {NULL, NULL},
};
