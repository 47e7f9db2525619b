/* Lists, starts and stops existing EC2 and RDS instances that have the input's `tags`. The flags
 * `ec2` and `rds` select the services.
 *
 *   DescribeInstances ... → DescribeDBInstances ... → one request per entry of `actions` → done
 *
 * The result is {"instances": [{kind, name, type, state, wakeUntil, unsupported, error}]}. An
 * action is skipped unless the instance still has the tags and is in the opposite state. Each
 * instance has its own request, so one that AWS rejects does not affect the others. */
#include "base/json.h"
#include "lib/json/json.h"
#include "model/cost/instances.h"
#include "reconciler/provider/aws/aws.h"

enum { TEXT_SIZE_MAX = 300 };

struct instance {
    bool is_database;
    struct tt_str name, type, wake_until, error; /* in the call's arena */
    const char *state;                           /* as in a Schedule's status */
    const char *unsupported;                     /* why it must not be stopped, or NULL */
    bool is_busy;                                /* AWS would reject a stop now */
};
struct fleet {
    struct instance list[TT_INSTANCES_MAX];
    size_t count;
    size_t next; /* index of the instance to act on next */
};

static struct fleet *fleet_of(struct aws_work *work)
{
    return *aws_state(work);
}

static struct tt_str keep(struct aws_work *work, struct tt_str text)
{
    text = tt_utf8_head(text, TEXT_SIZE_MAX);
    const char *copy = tt_arena_strndup(aws_call(work)->arena, text.ptr, text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

static const char *kind_of(const struct instance *instance)
{
    return instance->is_database ? TT_INSTANCE_RDS : TT_INSTANCE_EC2;
}

/* Returns the element with the value of a tag, or NULL. EC2 and RDS name the elements apart. */
static const struct xml_node *find_tag(const struct xml_node *item, struct tt_str key)
{
    const struct xml_node *tag = xml_first(item, "tagSet");
    bool is_ec2 = tag != NULL;
    for (tag = is_ec2 ? tag : xml_first(item, "TagList"); tag != NULL; tag = tag->next) {
        if (tt_str_eq(xml_text(tag, is_ec2 ? "key" : "Key"), key)) {
            return xml_get(tag, is_ec2 ? "value" : "Value");
        }
    }
    return NULL;
}

/* Compares exactly, because EC2's filters expand wildcards. Excludes the instances of Servers. */
static bool is_selected(struct aws_work *work, const struct xml_node *item)
{
    yyjson_val *tags = yyjson_obj_get(aws_input(work), "tags"), *key, *value;
    size_t i, count;
    yyjson_obj_foreach(tags, i, count, key, value)
    {
        const struct xml_node *tag = find_tag(item, tt_json_str_of(key));
        if (tag == NULL || !tt_str_eq(tag->text, tt_json_str_of(value))) {
            return false;
        }
    }
    return yyjson_obj_size(tags) > 0 && find_tag(item, TT_STR(AWS_TAG)) == NULL;
}

/* Adds a selected instance that is not being deleted. Fails the work and returns false if there
 * are too many. */
static bool add(struct aws_work *work, const struct xml_node *item, struct instance instance)
{
    struct fleet *fleet = fleet_of(work);
    const struct xml_node *until = find_tag(item, TT_STR(TT_WAKE_UNTIL));
    if (instance.state == NULL || !is_selected(work, item)) {
        return true;
    }
    if (fleet->count == TT_INSTANCES_MAX) {
        aws_fail(work, TT_ETOOLARGE,
                 "more than %d instances have these tags; use several Schedules", TT_INSTANCES_MAX);
        return false;
    }
    instance.name = keep(work, instance.name);
    instance.type = keep(work, instance.type);
    instance.wake_until = keep(work, until != NULL ? until->text : TT_STR(""));
    fleet->list[fleet->count++] = instance;
    return true;
}

/* Returns the power state of an EC2 or RDS status, or NULL if the instance is being deleted. */
static const char *state_of(struct tt_str status)
{
    static const char *const states[][2] = {{"stopped", "Stopped"},  {"stopping", "Stopping"},
                                            {"pending", "Starting"}, {"starting", "Starting"},
                                            {"terminated", NULL},    {"shutting-down", NULL},
                                            {"deleting", NULL}};
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        if (tt_str_eq_c(status, states[i][0])) {
            return states[i][1];
        }
    }
    return "Running";
}

/* ---- acting ---- */

static void report(struct aws_work *work)
{
    const struct fleet *fleet = fleet_of(work);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "instances");
    for (const struct instance *one = fleet->list; one < fleet->list + fleet->count; one++) {
        tt_json_object(&w, NULL);
        tt_json_c(&w, "kind", kind_of(one));
        tt_json_str(&w, "name", one->name);
        tt_json_str(&w, "type", one->type);
        tt_json_c(&w, "state", one->state);
        tt_json_str(&w, "wakeUntil", one->wake_until);
        tt_json_c(&w, "unsupported", one->unsupported);
        tt_json_str(&w, "error", one->error);
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    if (tt_buf_ok(&text)) {
        aws_done(work, tt_buf_view(&text));
    } else {
        aws_fail(work, TT_ETOOLARGE, "the list of instances exceeds the size limit");
    }
}

/* Reports whether the input asks to change the instance, and the instance can change that way. */
static bool is_requested(struct aws_work *work, const struct instance *instance)
{
    bool is_stopped = strcmp(instance->state, "Stopped") == 0;
    bool can_stop = strcmp(instance->state, "Running") == 0 && !instance->is_busy;
    yyjson_val *action;
    size_t i, count;
    yyjson_arr_foreach(yyjson_obj_get(aws_input(work), "actions"), i, count, action)
    {
        if (tt_str_eq(tt_json_get_str(action, "name"), instance->name) &&
            tt_str_eq_c(tt_json_get_str(action, "kind"), kind_of(instance))) {
            return tt_str_eq_c(tt_json_get_str(action, "do"), "start") ? is_stopped : can_stop;
        }
    }
    return false;
}

static void act(struct aws_work *work);

static void on_acted(struct aws_work *work, const struct aws_response *response)
{
    struct fleet *fleet = fleet_of(work);
    struct instance *instance = &fleet->list[fleet->next++];
    if (response->error.len > 0) {
        const char *text =
            tt_arena_printf(aws_call(work)->arena, "%.*s: %.*s", TT_STR_ARG(response->error),
                            TT_STR_ARG(tt_utf8_head(response->message, TEXT_SIZE_MAX)));
        instance->error = tt_str_c(text != NULL ? text : "AWS rejected the request");
    } else {
        instance->state = strcmp(instance->state, "Stopped") == 0 ? "Starting" : "Stopping";
    }
    act(work);
}

static void act(struct aws_work *work)
{
    struct fleet *fleet = fleet_of(work);
    while (fleet->next < fleet->count && !is_requested(work, &fleet->list[fleet->next])) {
        fleet->next++;
    }
    if (fleet->next == fleet->count) {
        report(work);
        return;
    }
    const struct instance *instance = &fleet->list[fleet->next];
    bool is_start = strcmp(instance->state, "Stopped") == 0;
    if (instance->is_database) {
        aws_query(work, "rds", is_start ? "StartDBInstance" : "StopDBInstance");
        aws_put(work, instance->name, "DBInstanceIdentifier");
    } else {
        aws_query(work, "ec2", is_start ? "StartInstances" : "StopInstances");
        aws_put(work, instance->name, "InstanceId.1");
    }
    aws_send(work, AWS_ANY_REJECTION, on_acted);
}

/* ---- listing ---- */

static void list_databases(struct aws_work *work, struct tt_str page);

static void on_databases(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *result = xml_get(response->root, "DescribeDBInstancesResult");
    for (const struct xml_node *item = xml_first(result, "DBInstances"); item; item = item->next) {
        struct tt_str status = xml_text(item, "DBInstanceStatus");
        const char *type = tt_arena_printf(aws_call(work)->arena, "%.*s/%.*s",
                                           TT_STR_ARG(xml_text(item, "DBInstanceClass")),
                                           TT_STR_ARG(xml_text(item, "Engine")));
        const struct instance instance = {
            .is_database = true,
            .name = xml_text(item, "DBInstanceIdentifier"),
            .type = tt_str_c(type != NULL ? type : ""),
            .state = state_of(status),
            .is_busy = !tt_str_eq_c(status, "available"),
            .unsupported = xml_text(item, "DBClusterIdentifier").len > 0
                               ? "RDS cannot stop a single instance of a DB cluster"
                               : NULL};
        if (!add(work, item, instance)) {
            return;
        }
    }
    if (xml_text(result, "Marker").len > 0) {
        list_databases(work, xml_text(result, "Marker"));
    } else {
        act(work);
    }
}

static void list_databases(struct aws_work *work, struct tt_str page)
{
    if (!yyjson_is_true(yyjson_obj_get(aws_input(work), "rds"))) {
        act(work);
        return;
    }
    aws_query(work, "rds", "DescribeDBInstances");
    aws_put(work, TT_STR("50"), "MaxRecords");
    if (page.len > 0) {
        aws_put(work, page, "Marker");
    }
    aws_send(work, "", on_databases);
}

/* Returns why stopping an EC2 instance would lose data, or NULL. */
static const char *risk_of(const struct xml_node *item)
{
    if (find_tag(item, TT_STR("aws:autoscaling:groupName")) != NULL) {
        return "its Auto Scaling group would terminate it if it stopped";
    }
    return tt_str_eq_c(xml_text(item, "rootDeviceType"), "instance-store")
               ? "its root volume is an instance store"
               : NULL;
}

static void list_machines(struct aws_work *work, struct tt_str page);

static void on_machines(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *set = xml_first(response->root, "reservationSet");
    for (; set != NULL; set = set->next) {
        for (const struct xml_node *item = xml_first(set, "instancesSet"); item;
             item = item->next) {
            const struct instance instance = {.name = xml_text(item, "instanceId"),
                                              .type = xml_text(item, "instanceType"),
                                              .state =
                                                  state_of(xml_text(item, "instanceState.name")),
                                              .unsupported = risk_of(item)};
            if (!add(work, item, instance)) {
                return;
            }
        }
    }
    if (xml_text(response->root, "nextToken").len > 0) {
        list_machines(work, xml_text(response->root, "nextToken"));
    } else {
        list_databases(work, TT_STR(""));
    }
}

static void list_machines(struct aws_work *work, struct tt_str page)
{
    yyjson_val *key, *value;
    size_t i, count;
    aws_query(work, "ec2", "DescribeInstances");
    aws_put(work, TT_STR("50"), "MaxResults");
    yyjson_obj_foreach(yyjson_obj_get(aws_input(work), "tags"), i, count, key, value)
    {
        const char *name = tt_arena_printf(aws_call(work)->arena, "tag:%s", yyjson_get_str(key));
        aws_put(work, tt_str_c(name != NULL ? name : ""), "Filter.%zu.Name", i + 1);
        aws_put(work, tt_json_str_of(value), "Filter.%zu.Value.1", i + 1);
    }
    if (page.len > 0) {
        aws_put(work, page, "NextToken");
    }
    aws_send(work, "", on_machines);
}

void aws_power(struct aws_work *work)
{
    struct fleet *fleet = tt_arena_alloc(aws_call(work)->arena, sizeof *fleet);
    if (fleet == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the list of instances exceeds the size limit");
        return;
    }
    fleet->count = fleet->next = 0;
    *aws_state(work) = fleet;
    if (yyjson_is_true(yyjson_obj_get(aws_input(work), "ec2"))) {
        list_machines(work, TT_STR(""));
    } else {
        list_databases(work, TT_STR(""));
    }
}
