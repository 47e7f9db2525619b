/* Manages Servers as EC2 instances.
 *
 *   apply:   security group (aws_group.c) → describe ──none──▶ run → describe ... → running
 *   refresh: read the group's rules → describe → running or not
 *   stop:    describe → stop → describe ... → stopped
 *   delete:  describe → terminate → describe ... → none left → delete the security group
 *
 * An instance is tagged with the Server's UID at launch, so it is found even if the response was
 * lost. EC2 is eventually consistent, so a missing instance is not immediately considered deleted,
 * and repeated RunInstances requests carry the same client token and create one instance. The token
 * includes the previous instance's ID; otherwise EC2 would return that instance.
 *
 * Tags can be copied and removed, so they only locate candidates. The recorded instance ID and the
 * client token establish ownership. An instance counts as missing only after a query by its ID with
 * credentials of its account. */
#include "reconciler/provider/aws/aws_server.h"
#include "base/clock.h"
#include "base/json.h"
#include "lib/json/json.h"
#include "reconciler/provider/aws/aws.h"

enum { UNSEEN_MAX = 3, STOP_POLL_MS = 3000, ID_SIZE_MAX = 64, USER_DATA_SIZE_MAX = 16 << 10 };

enum { SPOT_NOTICE_MS = 120000 }; /* from the notice to the interruption; source: EC2 User Guide */

enum lookup {
    LOOKUP_TAG,
    LOOKUP_ID,        /* the query by tag did not list the recorded instance */
    LOOKUP_SUCCESSOR, /* by tag again, because the query by ID did not find it live either */
};

struct machine {
    enum lookup lookup;         /* the next DescribeInstances request */
    char recorded[ID_SIZE_MAX]; /* status.machine, the instance that this call launched, or "" */
    bool has_set_uid;
    bool has_read_notice;
    bool has_set_tags;
    uint64_t interruption_ms; /* announced for a spot instance; 0: none */
    struct tt_str group;      /* its security group; empty: securityGroupIds */
    char dead[ID_SIZE_MAX];   /* the last known instance, or "" */
    unsigned unseen;          /* consecutive responses without an instance */
    bool is_new;              /* launched by this call */
    bool is_deleting;
    bool is_stopping;
    bool is_refresh;        /* read-only */
    struct tt_str firewall; /* observed rules as JSON; empty if not read */
};

static struct machine *machine_of(struct aws_work *work)
{
    return *aws_state(work);
}

static void record(struct machine *machine, struct tt_str id)
{
    (void)snprintf(machine->recorded, sizeof machine->recorded, "%.*s", TT_STR_ARG(id)); /* fits */
}

static bool begin(struct aws_work *work, bool is_deleting)
{
    struct machine *machine = tt_arena_alloc(aws_call(work)->arena, sizeof *machine);
    if (machine == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the instance's state exceeds the size limit");
        return false;
    }
    struct tt_str known = tt_json_get_str(aws_input(work), "machine");
    *machine = (struct machine){.is_deleting = is_deleting};
    (void)snprintf(machine->dead, sizeof machine->dead, "%.*s", TT_STR_ARG(known)); /* an ID fits */
    record(machine, known);
    *aws_state(work) = machine;
    return true;
}

/* ---- observed state ---- */

static enum aws_instance_state state_of(struct tt_str name)
{
    static const char *const names[] = {[AWS_INSTANCE_PENDING] = "pending",
                                        [AWS_INSTANCE_RUNNING] = "running",
                                        [AWS_INSTANCE_STOPPING] = "stopping",
                                        [AWS_INSTANCE_STOPPED] = "stopped",
                                        [AWS_INSTANCE_TERMINATING] = "shutting-down"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(name, names[i])) {
            return (enum aws_instance_state)i;
        }
    }
    return AWS_INSTANCE_TERMINATED;
}

static bool is_alive(const struct aws_instance *instance)
{
    return instance->state < AWS_INSTANCE_TERMINATING;
}

static const struct xml_node *find_tag(const struct aws_instance *instance, struct tt_str key)
{
    const struct xml_node *tag = instance->tags;
    while (tag != NULL && !tt_str_eq(xml_text(tag, "key"), key)) {
        tag = tag->next;
    }
    return tag;
}

struct summary {
    struct tt_str uid, recorded;
    struct aws_instances found;
};

static void visit_instances(const struct xml_node *root, struct summary *summary,
                            void (*visit)(struct summary *summary, const struct aws_instance *one))
{
    for (const struct xml_node *set = xml_first(root, "reservationSet"); set != NULL;
         set = set->next) {
        for (const struct xml_node *item = xml_first(set, "instancesSet"); item != NULL;
             item = item->next) {
            struct aws_instance one = {.id = xml_text(item, "instanceId"),
                                       .state = state_of(xml_text(item, "instanceState.name")),
                                       .private_address = xml_text(item, "privateIpAddress"),
                                       .public_address = xml_text(item, "ipAddress"),
                                       .type = xml_text(item, "instanceType"),
                                       .launch_time = xml_text(item, "launchTime"),
                                       .token = xml_text(item, "clientToken"),
                                       .account =
                                           tt_str_head(xml_text(set, "ownerId"), ID_SIZE_MAX),
                                       .tags = xml_first(item, "tagSet")};
            one.uid = xml_text(find_tag(&one, TT_STR(AWS_TAG)), "value");
            visit(summary, &one);
        }
    }
}

/* Keeps the recorded or oldest live instance, and the newest terminated one as the predecessor. */
static void add_instance(struct summary *summary, const struct aws_instance *one)
{
    struct aws_instances *found = &summary->found;
    struct aws_instance *best = is_alive(one) ? &found->kept : &found->dead;
    bool is_recorded = tt_str_eq(one->id, summary->recorded);
    int order = tt_str_cmp(one->launch_time, best->launch_time);
    order = order != 0 ? order : tt_str_cmp(one->id, best->id);
    bool is_preferred = is_recorded || (order < 0 && !tt_str_eq(best->id, summary->recorded));
    if (best->id.len == 0 || (is_alive(one) ? is_preferred : order > 0)) {
        *best = *one;
    }
    found->has_recorded = found->has_recorded || is_recorded;
    found->terminating += one->state == AWS_INSTANCE_TERMINATING;
    found->count += is_alive(one);
}

static void add_owned(struct summary *summary, const struct aws_instance *one)
{
    if (tt_str_eq(one->id, summary->recorded) || tt_str_starts(one->token, summary->uid)) {
        add_instance(summary, one);
    }
}

static void add_duplicate(struct summary *summary, const struct aws_instance *one)
{
    struct aws_instances *found = &summary->found;
    if (!is_alive(one) || tt_str_eq(one->id, found->kept.id)) {
        return;
    }
    /* An instance of another launch may hold data, unlike that of a repeated request. */
    if (tt_str_starts(one->token, summary->uid) && tt_str_eq(one->token, found->kept.token)) {
        found->surplus = one->id;
    }
    if (found->duplicate_count < AWS_DUPLICATES_MAX) {
        found->duplicates[found->duplicate_count++] = tt_str_head(one->id, ID_SIZE_MAX);
    }
}

void aws_instances_read(const struct xml_node *root, struct tt_str uid, struct tt_str recorded,
                        struct aws_instances *ret)
{
    struct summary summary = {.uid = uid, .recorded = recorded};
    visit_instances(root, &summary, add_owned);
    if (recorded.len == 0 && summary.found.count == 0 && summary.found.dead.id.len == 0) {
        visit_instances(root, &summary, add_instance);
    }
    visit_instances(root, &summary, add_duplicate);
    *ret = summary.found;
}

/* ---- apply ---- */

static void describe(struct aws_work *work);

static void wait_and_describe(struct aws_work *work, const struct aws_response *response)
{
    (void)response;
    aws_wait(work, describe, "waiting for EC2 to change the instance");
}

static void act_on(struct aws_work *work, const char *action, struct tt_str id)
{
    aws_query(work, "ec2", action);
    aws_put(work, id, "InstanceId.1");
    aws_send(work, "InvalidInstanceID.NotFound IncorrectInstanceState", wait_and_describe);
}

static void on_launched(struct aws_work *work, const struct aws_response *response)
{
    machine_of(work)->is_new = true;
    record(machine_of(work), xml_text(xml_first(response->root, "instancesSet"), "instanceId"));
    wait_and_describe(work, response);
}

/* Adds the authorized keys as cloud-init user data. Fails the work and returns false if they do not
 * fit. */
static bool put_user_data(struct aws_work *work)
{
    yyjson_val *keys = yyjson_obj_get(aws_input(work), "authorizedKeys");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, USER_DATA_SIZE_MAX);
    if (yyjson_arr_size(keys) == 0) {
        return true;
    }
    tt_buf_c(&text, "#cloud-config\nssh_authorized_keys: ");
    tt_json_write(&text, keys);
    tt_buf_char(&text, '\n');
    char *code = tt_buf_ok(&text)
                     ? tt_arena_alloc(aws_call(work)->arena, tt_base64_encoded_size(text.len) + 1)
                     : NULL;
    if (code == NULL) {
        aws_fail(work, TT_EINVALID, "authorizedKeys exceeds EC2's user data limit of %d KiB",
                 USER_DATA_SIZE_MAX >> 10);
        return false;
    }
    aws_put(work, tt_str(code, tt_base64_encode(text.ptr, text.len, code)), "UserData");
    return true;
}

/* Adds the Server's tags as the items of the parameter `list`, numbered from `first`. */
static void put_desired_tags(struct aws_work *work, const char *list, size_t first)
{
    yyjson_val *key, *value;
    size_t i, count;
    yyjson_obj_foreach(yyjson_obj_get(aws_input(work), "tags"), i, count, key, value)
    {
        aws_put(work, tt_json_str_of(key), "%s.%zu.Key", list, first + i);
        aws_put(work, tt_json_str_of(value), "%s.%zu.Value", list, first + i);
    }
}

static bool has_desired_tags(struct aws_work *work, const struct aws_instance *instance)
{
    yyjson_val *key, *value;
    size_t i, count;
    yyjson_obj_foreach(yyjson_obj_get(aws_input(work), "tags"), i, count, key, value)
    {
        const struct xml_node *tag = find_tag(instance, tt_json_str_of(key));
        if (tag == NULL || !tt_str_eq(xml_text(tag, "value"), tt_json_str_of(value))) {
            return false;
        }
    }
    return true;
}

/* Writes the actual values of the Server's tags, if it has any. */
static void write_tags(struct aws_work *work, const struct aws_instance *instance,
                       struct tt_json_writer *w)
{
    yyjson_val *tags = yyjson_obj_get(aws_input(work), "tags"), *key, *value;
    size_t i, count;
    if (tags == NULL) {
        return;
    }
    tt_json_object(w, "tags");
    yyjson_obj_foreach(tags, i, count, key, value)
    {
        const struct xml_node *tag = find_tag(instance, tt_json_str_of(key));
        if (tag != NULL) {
            tt_json_str(w, yyjson_get_str(key), xml_text(tag, "value"));
        }
    }
    tt_json_object_end(w);
}

static void put_tags(struct aws_work *work)
{
    static const char *const types[] = {"instance", "volume"};
    yyjson_val *input = aws_input(work);
    for (size_t i = 0; i < 2; i++) {
        const char *at = i == 0 ? "TagSpecification.1" : "TagSpecification.2";
        aws_put(work, tt_str_c(types[i]), "%s.ResourceType", at);
        aws_put(work, TT_STR(AWS_TAG), "%s.Tag.1.Key", at);
        aws_put(work, tt_json_get_str(input, "uid"), "%s.Tag.1.Value", at);
        aws_put(work, TT_STR("Name"), "%s.Tag.2.Key", at);
        aws_put(work, tt_json_get_str(input, "name"), "%s.Tag.2.Value", at);
        put_desired_tags(work, i == 0 ? "TagSpecification.1.Tag" : "TagSpecification.2.Tag", 3);
    }
}

static bool is_spot(struct aws_work *work)
{
    return tt_str_eq_c(tt_json_get_str(aws_input(work), "purchaseOption"), "Spot");
}

/* Returns the instance type that a VerticalPodAutoscaler has chosen, or else that of the spec. */
static struct tt_str type_of(yyjson_val *input)
{
    struct tt_str chosen = tt_json_get_str(input, "instanceType");
    return chosen.len > 0 ? chosen : tt_json_get_str(input, "aws.instanceType");
}

/* Starts a stopped instance, after changing its type if another one was chosen. */
static void start(struct aws_work *work, const struct aws_instance *instance)
{
    struct tt_str chosen = tt_json_get_str(aws_input(work), "instanceType");
    if (chosen.len == 0 || tt_str_eq(chosen, instance->type)) {
        act_on(work, "StartInstances", instance->id);
        return;
    }
    aws_query(work, "ec2", "ModifyInstanceAttribute");
    aws_put(work, instance->id, "InstanceId");
    aws_put(work, chosen, "InstanceType.Value");
    aws_send(work, "InvalidInstanceID.NotFound IncorrectInstanceState", wait_and_describe);
}

static void run(struct aws_work *work)
{
    struct machine *machine = machine_of(work);
    yyjson_val *input = aws_input(work), *groups = tt_json_get(input, "aws.securityGroupIds"), *id;
    struct tt_str uid = tt_json_get_str(input, "uid"),
                  subnet = tt_json_get_str(input, "aws.subnetId");
    size_t i, count;
    char token[2 * ID_SIZE_MAX];
    int size = snprintf(token, sizeof token, "%.*s%s%s", TT_STR_ARG(tt_str_head(uid, 36)),
                        machine->dead[0] != '\0' ? "." : "", machine->dead);
    aws_query(work, "ec2", "RunInstances");
    aws_put(work, tt_json_get_str(input, "aws.imageId"), "ImageId");
    aws_put(work, type_of(input), "InstanceType");
    aws_put(work, TT_STR("1"), "MinCount");
    aws_put(work, TT_STR("1"), "MaxCount");
    aws_put(work, tt_str_head(tt_str(token, (size_t)size), 64), "ClientToken");
    aws_put(work, TT_STR("required"), "MetadataOptions.HttpTokens");
    if (is_spot(work)) {
        aws_put(work, TT_STR("spot"), "InstanceMarketOptions.MarketType");
    }
    if (subnet.len > 0) {
        aws_put(work, subnet, "SubnetId");
    }
    yyjson_arr_foreach(groups, i, count, id)
    {
        aws_put(work, tt_json_str_of(id), "SecurityGroupId.%zu", i + 1);
    }
    if (machine->group.len > 0) {
        aws_put(work, machine->group, "SecurityGroupId.1");
    }
    if (put_user_data(work)) {
        put_tags(work);
        aws_send(work, "", on_launched);
    }
}

/* Completes a refresh that found the instance not running. */
static void report_down(struct aws_work *work, struct tt_str id, const char *how)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 10);
    tt_buf_printf(&text, "{\"down\":\"the instance %.*s %s\"}", TT_STR_ARG(id), how);
    aws_done(work, tt_buf_view(&text));
}

static void write_ownership(const struct aws_instances *observed, struct tt_json_writer *w)
{
    tt_json_str(w, "accountId", observed->kept.account);
    tt_json_array(w, "duplicates");
    for (size_t i = 0; i < observed->duplicate_count; i++) {
        tt_json_str(w, NULL, observed->duplicates[i]);
    }
    tt_json_array_end(w);
}

static void report_stopped(struct aws_work *work, const struct aws_instances *observed)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    write_ownership(observed, &w);
    tt_json_object_end(&w);
    aws_done(work, tt_buf_view(&text));
}

static void report_running(struct aws_work *work, const struct aws_instances *observed)
{
    const struct aws_instance *instance = &observed->kept;
    bool is_public = yyjson_is_true(tt_json_get(aws_input(work), "aws.publicAddress"));
    struct tt_str address = is_public ? instance->public_address : instance->private_address;
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_json_writer w;
    if (address.len == 0 && machine_of(work)->is_refresh) {
        report_down(work, instance->id, "has no address");
        return;
    }
    if (address.len == 0) {
        aws_wait(work, describe, "the instance %.*s has no %s address%s", TT_STR_ARG(instance->id),
                 is_public ? "public" : "private",
                 is_public ? ": use a subnet that assigns one, or remove publicAddress" : "");
        return;
    }
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "address", tt_utf8_head(address, ID_SIZE_MAX));
    tt_json_str(&w, "machine", tt_utf8_head(instance->id, ID_SIZE_MAX));
    tt_json_bool(&w, "created",
                 !tt_str_eq(instance->id, tt_json_get_str(aws_input(work), "machine")));
    tt_json_bool(&w, "looks", true);
    write_ownership(observed, &w);
    write_tags(work, instance, &w);
    if (machine_of(work)->interruption_ms > 0) {
        char when[TT_TIME_TEXT_SIZE];
        tt_json_str(&w, "interruptionTime",
                    tt_str(when, tt_time_format(machine_of(work)->interruption_ms, when)));
    }
    if (machine_of(work)->firewall.len > 0) {
        tt_json_raw(&w, "firewall", machine_of(work)->firewall);
    } else if (!machine_of(work)->is_refresh) {
        tt_json_bool(&w, "firewall", machine_of(work)->group.len > 0);
    }
    tt_json_object_end(&w);
    aws_done(work, tt_buf_view(&text));
}

/* Launches a missing instance, or only reports it during a refresh. A tagged instance blocks the
 * launch, because the Server may have adopted it after the backup that the status comes from. */
static void replace(struct aws_work *work, const struct aws_instances *observed)
{
    struct machine *machine = machine_of(work);
    if (machine->is_refresh || machine->is_stopping) {
        report_down(work, tt_str_c(machine->dead), "no longer exists");
    } else if (observed->duplicate_count > 0) {
        aws_fail(work, TT_EINVALID,
                 "the instance %s no longer exists, but %.*s has this Server's tag " AWS_TAG
                 ": set status.machine to adopt it, or remove its tag to launch a new instance",
                 machine->dead, TT_STR_ARG(observed->duplicates[0]));
    } else {
        run(work);
    }
}

/* Handles an empty response. A recently seen or launched instance may not be visible yet. */
static void handle_missing(struct aws_work *work, const struct aws_instances *observed)
{
    struct machine *machine = machine_of(work);
    bool may_be_unseen = machine->is_new || machine->dead[0] != '\0';
    if (may_be_unseen && (machine->is_new || machine->unseen < UNSEEN_MAX)) {
        machine->unseen++;
        aws_wait(work, describe, "the instance is not visible in EC2 yet");
    } else {
        replace(work, observed);
    }
}

static void continue_stop(struct aws_work *work, const struct aws_instances *observed)
{
    const struct aws_instance *instance = &observed->kept;
    if (instance->state == AWS_INSTANCE_STOPPED) {
        report_stopped(work, observed);
    } else if (instance->state == AWS_INSTANCE_RUNNING) {
        act_on(work, "StopInstances", instance->id);
    } else if (instance->state == AWS_INSTANCE_STOPPING) {
        aws_sleep(work, STOP_POLL_MS, describe); /* a shutdown can take minutes */
    } else {
        aws_wait(work, describe, "the instance %.*s is starting", TT_STR_ARG(instance->id));
    }
}

static void on_spot_request(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *request = xml_first(response->root, "spotInstanceRequestSet");
    uint64_t notice_ms;
    if (request != NULL && tt_str_starts(xml_text(request, "status.code"), TT_STR("marked-for-")) &&
        tt_time_parse(xml_text(request, "status.updateTime"), &notice_ms)) {
        machine_of(work)->interruption_ms = notice_ms + SPOT_NOTICE_MS;
    }
    describe(work);
}

/* Reports a running instance. First sets its tags, unless this is a refresh, and reads the
 * interruption notice of a spot instance. */
static void handle_running(struct aws_work *work, const struct aws_instances *observed)
{
    const struct aws_instance *instance = &observed->kept;
    struct machine *machine = machine_of(work);
    if (!machine->is_refresh && !machine->has_set_uid && instance->uid.len == 0) {
        machine->has_set_uid = true;
        aws_query(work, "ec2", "CreateTags");
        aws_put(work, instance->id, "ResourceId.1");
        aws_put(work, TT_STR(AWS_TAG), "Tag.1.Key");
        aws_put(work, tt_json_get_str(aws_input(work), "uid"), "Tag.1.Value");
        aws_send(work, AWS_ANY_REJECTION, wait_and_describe); /* the ID suffices */
        return;
    }
    if (!machine->is_refresh && !machine->has_set_tags && !has_desired_tags(work, instance)) {
        machine->has_set_tags = true;
        aws_query(work, "ec2", "CreateTags");
        aws_put(work, instance->id, "ResourceId.1");
        put_desired_tags(work, "Tag", 1);
        aws_send(work, "", wait_and_describe);
        return;
    }
    if (!is_spot(work) || machine_of(work)->has_read_notice) {
        report_running(work, observed);
        return;
    }
    machine_of(work)->has_read_notice = true;
    aws_query(work, "ec2", "DescribeSpotInstanceRequests");
    aws_put(work, TT_STR("instance-id"), "Filter.1.Name");
    aws_put(work, instance->id, "Filter.1.Value.1");
    aws_send(work, "", on_spot_request);
}

static void handle_live(struct aws_work *work, const struct aws_instances *observed)
{
    const struct aws_instance *instance = &observed->kept;
    bool is_refresh = machine_of(work)->is_refresh;
    if (machine_of(work)->is_stopping) {
        continue_stop(work, observed);
        return;
    }
    switch (instance->state) {
    case AWS_INSTANCE_RUNNING:
        handle_running(work, observed);
        break;
    case AWS_INSTANCE_STOPPED:
        if (is_refresh) {
            report_down(work, instance->id, "is stopped");
        } else {
            start(work, instance);
        }
        break;
    case AWS_INSTANCE_PENDING:
    case AWS_INSTANCE_STOPPING:
    case AWS_INSTANCE_TERMINATING:
    case AWS_INSTANCE_TERMINATED:
        if (is_refresh && instance->state == AWS_INSTANCE_STOPPING) {
            report_down(work, instance->id, "is stopping");
        } else {
            aws_wait(work, describe, "the instance %.*s is %s", TT_STR_ARG(instance->id),
                     instance->state == AWS_INSTANCE_PENDING ? "starting" : "stopping");
        }
        break;
    }
}

static void continue_delete(struct aws_work *work, const struct aws_instances *observed);

/* Returns true if `observed` is conclusive. Otherwise sends the next request or fails the work. */
static bool finish_lookup(struct aws_work *work, const struct aws_instances *observed)
{
    struct machine *machine = machine_of(work);
    if (machine->lookup == LOOKUP_ID) {
        struct tt_str uid = observed->kept.uid;
        /* A deletion skips an instance that another Server has adopted. An apply or a stop
         * fails instead of treating it as lost, because the tag may be a mistake. */
        bool is_transferred =
            uid.len > 0 && !tt_str_eq(uid, tt_json_get_str(aws_input(work), "uid"));
        if (is_transferred && !machine->is_deleting && !machine->is_refresh) {
            aws_fail(work, TT_EINVALID,
                     "the instance %s has another Server's UID in its tag " AWS_TAG
                     ": remove the tag to keep the instance, or delete this Server",
                     machine->recorded);
            return false;
        }
        if (machine->is_deleting ? observed->count + observed->terminating > 0 && !is_transferred
                                 : observed->count > 0) {
            return true;
        }
        machine->lookup = LOOKUP_SUCCESSOR;
    } else if (machine->lookup == LOOKUP_TAG && machine->recorded[0] != '\0' &&
               !observed->has_recorded) {
        machine->lookup = LOOKUP_ID;
    } else {
        machine->lookup = LOOKUP_TAG;
        /* aws_group_remove verifies the account of a deletion that finds no instance. */
        return (machine->is_deleting && observed->count == 0) ||
               aws_require_account(work, describe);
    }
    describe(work);
    return false;
}

static void on_described(struct aws_work *work, const struct aws_response *response)
{
    struct machine *machine = machine_of(work);
    struct aws_instances observed;
    aws_instances_read(response->root, tt_json_get_str(aws_input(work), "uid"),
                       tt_str_c(machine->recorded), &observed);
    aws_observe_reservation(work, xml_first(response->root, "reservationSet"));
    if (!finish_lookup(work, &observed)) {
        return;
    }
    /* The new instance is not visible yet. */
    bool is_late = machine->is_new && !observed.has_recorded;
    /* A terminated predecessor reveals nothing about its successor, which may not be visible. */
    bool is_older = machine->is_refresh && machine->dead[0] != '\0' &&
                    !tt_str_eq_c(observed.dead.id, machine->dead);
    if (machine->is_deleting) {
        continue_delete(work, &observed);
        return;
    }
    if (observed.surplus.len > 0 && !machine->is_refresh) {
        act_on(work, "TerminateInstances", observed.surplus);
    } else if (observed.count > 0) {
        handle_live(work, &observed);
    } else if (observed.dead.id.len > 0 && !is_late && !is_older) {
        /* The instance is known to be terminated. */
        bool was_launched = machine->is_new;
        (void)snprintf(machine->dead, sizeof machine->dead, "%.*s", TT_STR_ARG(observed.dead.id));
        if (was_launched) {
            aws_fail(work, TT_ETIMEOUT, "the instance %s terminated immediately after launch",
                     machine->dead);
        } else {
            replace(work, &observed);
        }
    } else {
        handle_missing(work, &observed);
    }
}

static void describe(struct aws_work *work)
{
    aws_query(work, "ec2", "DescribeInstances");
    if (machine_of(work)->lookup == LOOKUP_ID) {
        aws_put(work, TT_STR("instance-id"), "Filter.1.Name");
        aws_put(work, tt_str_c(machine_of(work)->recorded), "Filter.1.Value.1");
    } else {
        aws_put(work, TT_STR("tag:" AWS_TAG), "Filter.1.Name");
        aws_put(work, tt_json_get_str(aws_input(work), "uid"), "Filter.1.Value.1");
    }
    aws_send(work, "", on_described);
}

static void on_group_applied(struct aws_work *work, struct tt_str group)
{
    machine_of(work)->group = group;
    describe(work);
}

/* Reports whether the Server uses existing security groups instead of a managed one. */
static bool has_own_groups(struct aws_work *work)
{
    return yyjson_arr_size(tt_json_get(aws_input(work), "aws.securityGroupIds")) > 0;
}

static void on_group_read(struct aws_work *work, struct tt_str firewall)
{
    machine_of(work)->firewall = firewall;
    describe(work);
}

void aws_server_refresh(struct aws_work *work)
{
    if (!begin(work, false)) {
        return;
    }
    machine_of(work)->is_refresh = true;
    if (has_own_groups(work)) {
        describe(work);
    } else {
        aws_group_refresh(work, on_group_read);
    }
}

void aws_server_apply(struct aws_work *work)
{
    if (!begin(work, false)) {
        return;
    }
    if (has_own_groups(work)) {
        describe(work);
    } else {
        aws_group_apply(work, on_group_applied);
    }
}

void aws_server_stop(struct aws_work *work)
{
    if (begin(work, false)) {
        machine_of(work)->is_stopping = true;
        describe(work);
    }
}

/* ---- delete ---- */

static void continue_delete(struct aws_work *work, const struct aws_instances *observed)
{
    if (observed->count > 0) {
        act_on(work, "TerminateInstances", observed->kept.id);
    } else if (observed->terminating > 0) {
        aws_wait(work, describe, "the instance %.*s is terminating", TT_STR_ARG(observed->dead.id));
    } else if (observed->dead.id.len == 0 && machine_of(work)->unseen++ < UNSEEN_MAX) {
        aws_wait(work, describe, "the instance is not visible in EC2 yet");
    } else {
        aws_group_remove(work);
    }
}

void aws_server_delete(struct aws_work *work)
{
    if (begin(work, true)) {
        describe(work);
    }
}
