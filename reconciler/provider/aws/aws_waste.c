/* Finds and removes unused AWS resources for an IdlePolicy. provider.h specifies the requests.
 *
 *   find:   volumes → addresses → instances → databases → the CloudWatch metrics of each that runs
 *   delete: check that the resource is still unused → back it up → wait for the backup → delete
 *
 * Every request filters by the policy's tags, so a resource that loses one is left unchanged. */
#include "base/clock.h"
#include "lib/json/build.h"
#include "reconciler/provider/aws/aws.h"

#include <stdlib.h>

enum { RESOURCES_MAX = 100, HOUR_MS = 3600 * 1000 };
#define BACKUP_TAG "cost.tutti.dev/backup"
/* As in an ARN. Users name databases, so a name alone could equal the ID of another resource. */
#define DATABASE_PREFIX "db:"

/* How one type of resource is listed, backed up and deleted. */
struct type {
    const char *kind;
    const char *describe, *list;       /* the action, and the list in its response */
    const char *id, *id_filter, *name; /* the ID in responses, in filters and as a parameter */
    const char *sku, *delete;
    const char *backup; /* the action that creates a backup; NULL: the type holds no data */
    const char *describe_backups, *backups, *backup_id, *backup_state, *backup_type;
};
static const struct type types[] = {
    {"EBSVolume", "DescribeVolumes", "volumeSet", "volumeId", "volume-id", "VolumeId", "volumeType",
     "DeleteVolume", "CreateSnapshot", "DescribeSnapshots", "snapshotSet", "snapshotId", "status",
     "snapshot"},
    {"ElasticIP", "DescribeAddresses", "addressesSet", "allocationId", "allocation-id",
     "AllocationId", "domain", "ReleaseAddress", NULL, NULL, NULL, NULL, NULL, NULL},
    {"EC2Instance", "DescribeInstances", "reservationSet", "instanceId", "instance-id",
     "InstanceId", "instanceType", "TerminateInstances", "CreateImage", "DescribeImages",
     "imagesSet", "imageId", "imageState", "image"},
};
enum { VOLUME, ADDRESS, INSTANCE, TYPE_COUNT };

/* The metrics that must all stay below a limit of the input for an instance to be idle. A database
 * uses CPU and network for its own maintenance, so only its connections count. */
struct metric {
    const char *name, *statistic;
    const char *limit; /* NULL: 1 */
};
static const struct metric machine_metrics[] = {{"CPUUtilization", "Maximum", "cpuPercent"},
                                                {"NetworkIn", "Sum", "bytesPerHour"},
                                                {"NetworkOut", "Sum", "bytesPerHour"},
                                                {NULL, NULL, NULL}};
static const struct metric database_metrics[] = {{"DatabaseConnections", "Maximum", NULL},
                                                 {NULL, NULL, NULL}};

struct search {
    const struct type *type; /* being listed */
    yyjson_mut_doc *doc;
    yyjson_mut_val *found; /* array of resources */
    size_t at, metric;     /* the resource and metric being queried */
    bool is_truncated;
    /* Continues after all types have been listed. */
    void (*then)(struct aws_work *work);
};

static struct search *search_of(struct aws_work *work)
{
    return *aws_state(work);
}

static struct tt_str input_of(struct aws_work *work, const char *name)
{
    return tt_json_get_str(aws_input(work), name);
}

static void fail_size(struct aws_work *work)
{
    aws_fail(work, TT_ETOOLARGE, "the list of resources exceeds the size limit");
}

/* ---- listing ---- */

static struct tt_str tag_of(const struct xml_node *item, const char *key)
{
    for (const struct xml_node *tag = xml_first(item, "tagSet"); tag != NULL; tag = tag->next) {
        if (tt_str_eq_c(xml_text(tag, "key"), key)) {
            return xml_text(tag, "value");
        }
    }
    return TT_STR("");
}

/* Returns "unused", "running" or "stopped", or NULL for a resource that cannot be waste. */
static const char *state_of(const struct type *type, const struct xml_node *item)
{
    if (type == &types[VOLUME]) {
        return tt_str_eq_c(xml_text(item, "status"), "available") ? "unused" : NULL;
    }
    if (type == &types[ADDRESS]) {
        return xml_text(item, "associationId").len + xml_text(item, "instanceId").len == 0
                   ? "unused"
                   : NULL;
    }
    struct tt_str state = xml_text(item, "instanceState.name");
    return tt_str_eq_c(state, "running")                                     ? "running"
           : tt_str_eq_c(state, "stopped") || tt_str_eq_c(state, "stopping") ? "stopped"
                                                                             : NULL;
}

static bool add(struct search *search, const struct xml_node *item)
{
    const struct type *type = search->type;
    const char *state = state_of(type, item);
    uint64_t size = 0;
    if (state == NULL || xml_text(item, type->id).len == 0) {
        return true;
    }
    if (yyjson_mut_arr_size(search->found) == RESOURCES_MAX) {
        search->is_truncated = true;
        return true;
    }
    (void)tt_str_to_u64(xml_text(item, "size"), &size); /* only volumes have one */
    return yyjson_mut_arr_append(
        search->found,
        TT_JSON_BUILD(search->doc,
                      "{kind: %, id: %, state: %, sku: %, sizeGiB: %?, owner: %?, serverUid: %?}",
                      TT_IN(type->kind), TT_IN(xml_text(item, type->id)), TT_IN(state),
                      TT_IN(xml_text(item, type->sku)), TT_IN((int64_t)(size & UINT32_MAX)),
                      TT_IN(tag_of(item, "owner")), TT_IN(tag_of(item, AWS_TAG))));
}

static struct tt_str database_tag(const struct xml_node *item, struct tt_str key)
{
    for (const struct xml_node *tag = xml_first(item, "TagList"); tag != NULL; tag = tag->next) {
        if (tt_str_eq(xml_text(tag, "Key"), key)) {
            return xml_text(tag, "Value");
        }
    }
    return (struct tt_str){NULL, 0};
}

/* Adds a database that has the input's tags, unless it is a member of a DB cluster or has read
 * replicas, which need it even without connections. */
static bool add_database(struct aws_work *work, const struct xml_node *item)
{
    struct search *search = search_of(work);
    struct tt_arena *arena = aws_call(work)->arena;
    size_t i, count;
    yyjson_val *key, *value;
    yyjson_obj_foreach(yyjson_obj_get(aws_input(work), "tags"), i, count, key, value)
    {
        struct tt_str tag = database_tag(item, tt_json_str_of(key));
        if (tag.ptr == NULL || !tt_str_eq(tag, tt_json_str_of(value))) {
            return true;
        }
    }
    if (tt_str_eq_c(xml_text(item, "DBInstanceStatus"), "stopped") ||
        xml_text(item, "DBClusterIdentifier").len > 0 ||
        xml_first(item, "ReadReplicaDBInstanceIdentifiers") != NULL) {
        return true;
    }
    if (yyjson_mut_arr_size(search->found) == RESOURCES_MAX) {
        search->is_truncated = true;
        return true;
    }
    const char *id = tt_arena_printf(arena, DATABASE_PREFIX "%.*s",
                                     TT_STR_ARG(xml_text(item, "DBInstanceIdentifier")));
    const char *sku =
        tt_arena_printf(arena, "%.*s/%.*s", TT_STR_ARG(xml_text(item, "DBInstanceClass")),
                        TT_STR_ARG(xml_text(item, "Engine")));
    struct tt_str owner = database_tag(item, TT_STR("owner"));
    return id != NULL && sku != NULL &&
           yyjson_mut_arr_append(
               search->found,
               TT_JSON_BUILD(search->doc, "{kind: %, id: %, state: %, sku: %, owner: %?}",
                             TT_IN("RDSInstance"), TT_IN(id), TT_IN("running"), TT_IN(sku),
                             TT_IN(owner.len > 0 ? owner : TT_STR(""))));
}

static void list_databases(struct aws_work *work, struct tt_str page);

static void on_databases(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *result = xml_get(response->root, "DescribeDBInstancesResult");
    for (const struct xml_node *item = xml_first(result, "DBInstances"); item; item = item->next) {
        if (!add_database(work, item)) {
            fail_size(work);
            return;
        }
    }
    if (xml_text(result, "Marker").len > 0) {
        list_databases(work, xml_text(result, "Marker"));
    } else {
        search_of(work)->then(work);
    }
}

static void list_databases(struct aws_work *work, struct tt_str page)
{
    aws_query(work, "rds", "DescribeDBInstances");
    aws_put(work, TT_STR("50"), "MaxRecords");
    if (page.len > 0) {
        aws_put(work, page, "Marker");
    }
    aws_send(work, "", on_databases);
}

static void list(struct aws_work *work, struct tt_str page);

static void on_list(struct aws_work *work, const struct aws_response *response)
{
    struct search *search = search_of(work);
    bool ok = true;
    for (const struct xml_node *item = xml_first(response->root, search->type->list); item != NULL;
         item = item->next) {
        if (search->type != &types[INSTANCE]) {
            ok = ok && add(search, item);
        }
        for (const struct xml_node *one = xml_first(item, "instancesSet"); one != NULL;
             one = one->next) {
            ok = ok && add(search, one);
        }
    }
    if (!ok) {
        fail_size(work);
    } else if (xml_text(response->root, "nextToken").len > 0 && !search->is_truncated) {
        list(work, xml_text(response->root, "nextToken"));
    } else if (search->type != &types[TYPE_COUNT - 1] && input_of(work, "id").len == 0) {
        search->type++;
        list(work, TT_STR(""));
    } else if (yyjson_is_true(yyjson_obj_get(aws_input(work), "rds"))) {
        list_databases(work, TT_STR(""));
    } else {
        search->then(work);
    }
}

static void list(struct aws_work *work, struct tt_str page)
{
    const struct type *type = search_of(work)->type;
    size_t i, count;
    yyjson_val *key, *value;
    aws_query(work, "ec2", type->describe);
    yyjson_obj_foreach(yyjson_obj_get(aws_input(work), "tags"), i, count, key, value)
    {
        const char *name = tt_arena_printf(aws_call(work)->arena, "tag:%s", yyjson_get_str(key));
        aws_put(work, tt_str_c(name != NULL ? name : ""), "Filter.%zu.Name", i + 1);
        aws_put(work, tt_json_str_of(value), "Filter.%zu.Value.1", i + 1);
    }
    if (input_of(work, "id").len > 0) {
        aws_put(work, tt_str_c(type->id_filter), "Filter.%zu.Name", count + 1);
        aws_put(work, input_of(work, "id"), "Filter.%zu.Value.1", count + 1);
    } else if (type != &types[ADDRESS]) { /* DescribeAddresses has no pagination */
        aws_put(work, TT_STR("50"), "MaxResults");
    }
    if (page.len > 0) {
        aws_put(work, page, "NextToken");
    }
    aws_send(work, "", on_list);
}

/* Lists the input's resource, or all resources if it names none, and continues with `then`. */
static void begin(struct aws_work *work, void (*then)(struct aws_work *work))
{
    struct search *search = tt_arena_alloc(aws_call(work)->arena, sizeof *search);
    yyjson_mut_doc *doc = tt_json_new(aws_call(work)->arena);
    yyjson_mut_val *found = yyjson_mut_arr(doc);
    if (search == NULL || found == NULL) {
        fail_size(work);
        return;
    }
    *search = (struct search){.type = types, .doc = doc, .found = found, .then = then};
    for (size_t i = 0; i < TYPE_COUNT; i++) {
        search->type =
            tt_str_eq_c(input_of(work, "kind"), types[i].kind) ? &types[i] : search->type;
    }
    *aws_state(work) = search;
    list(work, TT_STR(""));
}

static void done_with(struct aws_work *work, yyjson_mut_val *result)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    if (result != NULL) {
        tt_json_mut_write(&text, result);
    }
    if (result == NULL || !tt_buf_ok(&text)) {
        fail_size(work);
    } else {
        aws_done(work, tt_buf_view(&text));
    }
}

/* ---- measuring ---- */

static bool is_database(yyjson_mut_val *resource)
{
    return tt_str_eq_c(tt_json_mut_get_str(resource, "kind"), "RDSInstance");
}

static const struct metric *metric_of(const struct search *search)
{
    bool is_rds = is_database(yyjson_mut_arr_get(search->found, search->at));
    return &(is_rds ? database_metrics : machine_metrics)[search->metric];
}

/* Returns "Active" if a data point reaches the limit, "Idle" if every completed hour has one below
 * it, and otherwise "Unknown". */
static const char *activity_of(struct aws_work *work, const struct xml_node *point)
{
    const struct metric *metric = metric_of(search_of(work));
    double limit =
        metric->limit != NULL ? (double)tt_json_get_i64(aws_input(work), metric->limit, 0) : 1;
    int64_t idle_hours = 0, now_hour = tt_json_get_i64(aws_input(work), "hour", 0);
    for (; point != NULL; point = point->next) {
        char text[64], *end = NULL;
        snprintf(text, sizeof text, "%.*s", TT_STR_ARG(xml_text(point, metric->statistic)));
        double value = strtod(text, &end);
        if (value >= limit) {
            return "Active";
        }
        uint64_t at_ms;
        idle_hours += end != text && value >= 0 &&
                      tt_time_parse(xml_text(point, "Timestamp"), &at_ms) &&
                      (int64_t)(at_ms / HOUR_MS) < now_hour;
    }
    return idle_hours >= tt_json_get_i64(aws_input(work), "hours", INT64_MAX) ? "Idle" : "Unknown";
}

static void measure(struct aws_work *work);

static void on_metric(struct aws_work *work, const struct aws_response *response)
{
    struct search *search = search_of(work);
    const char *activity =
        activity_of(work, xml_first(response->root, "GetMetricStatisticsResult.Datapoints"));
    search->metric++;
    if (strcmp(activity, "Idle") != 0 || metric_of(search)->name == NULL) {
        if (!tt_json_set_str(search->doc, yyjson_mut_arr_get(search->found, search->at), "activity",
                             tt_str_c(activity))) {
            fail_size(work);
            return;
        }
        search->at++;
        search->metric = 0;
    }
    measure(work);
}

static void put_hour(struct aws_work *work, int64_t hour, const char *name)
{
    char text[TT_TIME_TEXT_SIZE];
    aws_put(work, tt_str(text, tt_time_format((uint64_t)hour * HOUR_MS, text)), "%s", name);
}

static void measure(struct aws_work *work)
{
    struct search *search = search_of(work);
    yyjson_mut_val *one = yyjson_mut_arr_get(search->found, search->at);
    while (one != NULL && !tt_str_eq_c(tt_json_mut_get_str(one, "state"), "running")) {
        one = yyjson_mut_arr_get(search->found, ++search->at);
    }
    if (one == NULL) {
        done_with(work, TT_JSON_BUILD(search->doc, "{resources: %, truncated: %?}",
                                      TT_IN(search->found), TT_IN(search->is_truncated)));
        return;
    }
    int64_t hour = tt_json_get_i64(aws_input(work), "hour", 0);
    bool is_rds = is_database(one);
    struct tt_str id = tt_json_mut_get_str(one, "id");
    aws_query(work, "monitoring", "GetMetricStatistics");
    aws_put(work, tt_str_c(is_rds ? "AWS/RDS" : "AWS/EC2"), "Namespace");
    aws_put(work, tt_str_c(metric_of(search)->name), "MetricName");
    aws_put(work, tt_str_c(metric_of(search)->statistic), "Statistics.member.1");
    aws_put(work, tt_str_c(is_rds ? "DBInstanceIdentifier" : "InstanceId"),
            "Dimensions.member.1.Name");
    aws_put(work, tt_str_skip(id, is_rds ? strlen(DATABASE_PREFIX) : 0),
            "Dimensions.member.1.Value");
    aws_put(work, TT_STR("3600"), "Period");
    put_hour(work, hour - tt_json_get_i64(aws_input(work), "hours", 0), "StartTime");
    put_hour(work, hour + 1, "EndTime");
    aws_send(work, "", on_metric);
}

void aws_waste_find(struct aws_work *work)
{
    begin(work, measure);
}

/* ---- stopping and deleting ---- */

static struct tt_str listed_state(struct aws_work *work)
{
    return tt_json_mut_get_str(yyjson_mut_arr_get_first(search_of(work)->found), "state");
}

static void on_changed(struct aws_work *work, const struct aws_response *response)
{
    (void)response;
    aws_done(work, TT_STR("{}"));
}

static void change(struct aws_work *work, const char *action)
{
    const struct type *type = search_of(work)->type;
    aws_query(work, "ec2", action);
    aws_put(work, input_of(work, "id"), "%s%s", type->name, type == &types[INSTANCE] ? ".1" : "");
    aws_send(work, "", on_changed);
}

static void stop_if_running(struct aws_work *work)
{
    if (tt_str_eq_c(listed_state(work), "running")) {
        change(work, "StopInstances");
    } else {
        aws_done(work, TT_STR("{}"));
    }
}

void aws_waste_stop(struct aws_work *work)
{
    begin(work, stop_if_running);
}

static void await_backup(struct aws_work *work, const struct aws_response *response)
{
    (void)response;
    aws_wait(work, aws_waste_delete, "the backup has not completed yet");
}

static void on_backups(struct aws_work *work, const struct aws_response *response)
{
    const struct type *type = search_of(work)->type;
    const struct xml_node *backup = xml_first(response->root, type->backups);
    struct tt_str state = xml_text(backup, type->backup_state);
    if (tt_str_eq_c(state, "completed") || tt_str_eq_c(state, "available")) {
        change(work, type->delete);
    } else if (tt_str_eq_c(state, "pending")) {
        await_backup(work, response);
    } else if (backup != NULL) {
        aws_fail(work, TT_ECONFLICT, "the backup %.*s is in the state %.*s; delete it to retry",
                 TT_STR_ARG(xml_text(backup, type->backup_id)), TT_STR_ARG(state));
    } else {
        aws_query(work, "ec2", type->backup);
        aws_put(work, input_of(work, "id"), "%s", type->name);
        aws_put(work, input_of(work, "backup"), type == &types[INSTANCE] ? "Name" : "Description");
        aws_put(work, tt_str_c(type->backup_type), "TagSpecification.1.ResourceType");
        aws_put(work, TT_STR(BACKUP_TAG), "TagSpecification.1.Tag.1.Key");
        aws_put(work, input_of(work, "backup"), "TagSpecification.1.Tag.1.Value");
        aws_send(work, "InvalidAMIName.Duplicate", await_backup);
    }
}

static void delete_if_unused(struct aws_work *work)
{
    const struct type *type = search_of(work)->type;
    if (listed_state(work).len == 0 || tt_str_eq_c(listed_state(work), "running")) {
        aws_done(work, TT_STR("{}"));
    } else if (type->backup == NULL) {
        change(work, type->delete);
    } else {
        aws_query(work, "ec2", type->describe_backups);
        aws_put(work, TT_STR("self"), "Owner.1");
        aws_put(work, TT_STR("tag:" BACKUP_TAG), "Filter.1.Name");
        aws_put(work, input_of(work, "backup"), "Filter.1.Value.1");
        aws_send(work, "", on_backups);
    }
}

void aws_waste_delete(struct aws_work *work)
{
    begin(work, delete_if_unused);
}
