/* Manages the targets of an Elastic Load Balancing target group, with the same commands and results
 * as HAProxy (haproxy_text.h).
 *
 *   watch: tags → health ──unchanged──▶ sleep, repeat
 *                       └──▶ report
 *   write: tags → health → each command in turn → done
 *
 * Targets have no names, so the group's tags record their owners, as
 * "infra.tutti.dev/NAMESPACE.NAME" = "10.0.0.1:80 100 CLUSTER". A tag is written before its target
 * is registered and removed after it is deregistered, so managed targets never leak and other
 * targets are untouched. A group has at most 50 tags. Weights are recorded but have no effect, and
 * the group's own setting controls draining. An address shared by two backends stays registered
 * until both leave.
 *
 * A command is refused if its tag names another cluster, or if its address is registered without a
 * tag. The backend adopts a tag that has its name and no cluster (ADR 0768). */
#include "base/json.h"
#include "lib/json/json.h"
#include "reconciler/provider/aws/aws.h"

#define PREFIX "infra.tutti.dev/"
/* Sleeping uses a third of a watch's timeout, which leaves time for slow responses. */
enum { TARGETS_MAX = 64, POLL_MS = 2000, POLLS_MAX = 10, ERROR_SIZE_MAX = 300 };

struct target {
    struct tt_str name;    /* "NAMESPACE.NAME" */
    struct tt_str address; /* "10.0.0.1:80" */
    bool has_owner;        /* its tag names a cluster */
    bool is_foreign;       /* another cluster owns it */
    uint64_t weight;       /* as last written */
    const char *state;     /* as in haproxy_text.h */
    struct tt_str check;   /* why it is down; may be empty */
    bool is_draining;      /* may still have connections */
};
/* A registered target without a tag. */
struct external_target {
    struct tt_str address;
    const struct external_target *next;
};
/* The error of one command. */
struct failure {
    const char *name;
    struct tt_str message;
    const struct failure *next;
};
struct targets {
    struct target list[TARGETS_MAX]; /* sorted by name */
    size_t count;
    const struct external_target *external; /* collected only for a write */
    unsigned polls;                         /* polls so far */
    bool is_write;                          /* otherwise a watch */
    size_t next;                            /* index of the next command */
    bool is_outside;                        /* the address is outside the group's VPC */
    const struct failure *failures;
};

static struct targets *targets_of(struct aws_work *work)
{
    return *aws_state(work);
}

static void describe_tags(struct aws_work *work);

static struct tt_str copy_str(struct aws_work *work, struct tt_str text)
{
    const char *copy =
        tt_arena_strndup(aws_call(work)->arena, text.ptr != NULL ? text.ptr : "", text.len);
    return tt_str(copy, copy != NULL ? text.len : 0);
}

/* Formats an address as HAProxy does: "10.0.0.1:80", "[::1]:80". */
static struct tt_str format_address(struct aws_work *work, struct tt_str ip, struct tt_str port)
{
    bool is_v6 = tt_str_find(ip, ':') >= 0;
    const char *text = tt_arena_printf(aws_call(work)->arena, is_v6 ? "[%.*s]:%.*s" : "%.*s:%.*s",
                                       TT_STR_ARG(ip), TT_STR_ARG(port));
    return tt_str_c(text != NULL ? text : "");
}

/* ---- observed state ---- */

static struct tt_str owner_of(struct aws_work *work)
{
    return tt_json_get_str(aws_call(work)->request, "owner");
}

/* Loads the managed targets from the tags. A target is Out until its health is known. */
static void read_tags(struct aws_work *work, const struct xml_node *root)
{
    struct targets *targets = targets_of(work);
    const struct xml_node *group = xml_first(root, "DescribeTagsResult.TagDescriptions");
    targets->count = 0;
    for (const struct xml_node *tag = xml_first(group, "Tags"); tag != NULL; tag = tag->next) {
        struct tt_str key = xml_text(tag, "Key"), rest = xml_text(tag, "Value"), address;
        size_t at = targets->count;
        if (!tt_str_starts(key, TT_STR(PREFIX)) || at == TARGETS_MAX ||
            !tt_str_cut(&rest, ' ', &address)) {
            continue;
        }
        struct target one = {.name = copy_str(work, tt_str_skip(key, sizeof PREFIX - 1)),
                             .address = copy_str(work, address),
                             .state = "Out"};
        ptrdiff_t space = tt_str_find(rest, ' ');
        if (space >= 0) {
            struct tt_str owner = tt_str_skip(rest, (size_t)space + 1);
            one.has_owner = owner.len > 0;
            /* The request of an earlier version has no owner. */
            one.is_foreign =
                one.has_owner && owner_of(work).len > 0 && !tt_str_eq(owner, owner_of(work));
            rest = tt_str_head(rest, (size_t)space);
        }
        (void)tt_str_to_u64(rest, &one.weight); /* an invalid weight is repaired later */
        for (; at > 0 && tt_str_cmp(targets->list[at - 1].name, one.name) > 0; at--) {
            targets->list[at] = targets->list[at - 1];
        }
        targets->list[at] = one;
        targets->count++;
    }
}

static bool add_external(struct aws_work *work, struct tt_str address)
{
    struct external_target *target = tt_arena_alloc(aws_call(work)->arena, sizeof *target);
    if (target == NULL || address.len == 0) {
        return false;
    }
    *target = (struct external_target){address, targets_of(work)->external};
    targets_of(work)->external = target;
    return true;
}

/* Loads the health of the targets. Returns false if the arena is full. */
static bool read_health(struct aws_work *work, const struct xml_node *root)
{
    struct targets *targets = targets_of(work);
    for (const struct xml_node *item =
             xml_first(root, "DescribeTargetHealthResult.TargetHealthDescriptions");
         item != NULL; item = item->next) {
        struct tt_str state = xml_text(item, "TargetHealth.State");
        struct tt_str address =
            format_address(work, xml_text(item, "Target.Id"), xml_text(item, "Target.Port"));
        bool is_external = !tt_str_eq_c(state, "draining");
        for (size_t i = 0; i < targets->count; i++) {
            struct target *target = &targets->list[i];
            if (tt_str_eq(target->address, address)) {
                is_external = false;
                target->is_draining = tt_str_eq_c(state, "draining");
                target->state = target->is_draining             ? "Out"
                                : tt_str_eq_c(state, "healthy") ? "Up"
                                : tt_str_eq_c(state, "initial") ? "Starting"
                                                                : "Down";
                target->check = copy_str(work, xml_text(item, "TargetHealth.Description"));
            }
        }
        if (is_external && targets->is_write && !add_external(work, address)) {
            return false;
        }
    }
    return true;
}

static void write_servers(const struct targets *targets, struct tt_buf *json)
{
    struct tt_json_writer w;
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "servers");
    for (size_t i = 0; i < targets->count; i++) {
        const struct target *target = &targets->list[i];
        tt_json_object(&w, NULL);
        /* Another cluster's target matches no backend, but counts toward the limit on tags. */
        tt_json_str(&w, "name", target->is_foreign ? TT_STR("") : target->name);
        if (!target->has_owner) {
            tt_json_bool(&w, "unowned", true);
        }
        tt_json_str(&w, "address", target->address);
        tt_json_u64(&w, "weight", target->weight);
        tt_json_c(&w, "state", target->state);
        if (strcmp(target->state, "Down") == 0) {
            tt_json_str(&w, "check", target->check);
        } else if (strcmp(target->state, "Out") == 0) {
            tt_json_bool(&w, "busy", target->is_draining);
        }
        tt_json_object_end(&w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}

/* ---- commands ---- */

static void next_command(struct aws_work *work);

static struct tt_str group_of(struct aws_work *work)
{
    return tt_json_get_str(aws_call(work)->request, "targetGroupArn");
}

static yyjson_val *command_of(struct aws_work *work)
{
    return yyjson_arr_get(yyjson_obj_get(aws_call(work)->request, "orders"),
                          targets_of(work)->next);
}

static struct target *find(struct aws_work *work, struct tt_str name)
{
    struct targets *targets = targets_of(work);
    for (size_t i = 0; i < targets->count; i++) {
        if (tt_str_eq(targets->list[i].name, name)) {
            return &targets->list[i];
        }
    }
    return NULL;
}

/* Records the command's error, which may be empty, and starts the next command. */
static void end_command(struct aws_work *work, struct tt_str error)
{
    struct targets *targets = targets_of(work);
    const char *name = yyjson_get_str(yyjson_obj_get(command_of(work), "name"));
    if (error.len > 0 && name != NULL) {
        struct failure *failure = tt_arena_alloc(aws_call(work)->arena, sizeof *failure);
        if (failure == NULL) {
            aws_fail(work, TT_ETOOLARGE, "the target group's errors exceed the size limit");
            return;
        }
        *failure = (struct failure){name, copy_str(work, tt_utf8_head(error, ERROR_SIZE_MAX)),
                                    targets->failures};
        targets->failures = failure;
    }
    targets->is_outside = false;
    targets->next++;
    next_command(work);
}

static void on_command_done(struct aws_work *work, const struct aws_response *response)
{
    end_command(work, response->error.len > 0 ? response->message : TT_STR(""));
}

static void put_target(struct aws_work *work, struct tt_str address)
{
    size_t colon = address.len;
    while (colon > 0 && address.ptr[colon - 1] != ':') {
        colon--;
    }
    aws_put(work, group_of(work), "TargetGroupArn");
    struct tt_str ip = tt_str_head(address, colon > 0 ? colon - 1 : 0);
    bool is_v6 = tt_str_starts(ip, TT_STR("["));
    aws_put(work, is_v6 ? tt_str_skip(tt_str_head(ip, ip.len - 1), 1) : ip, "Targets.member.1.Id");
    aws_put(work, tt_str_skip(address, colon), "Targets.member.1.Port");
}

static struct tt_str address_of(struct aws_work *work, yyjson_val *command)
{
    char port[TT_U64_DIGITS_MAX];
    size_t size = tt_u64_digits((uint64_t)tt_json_get_i64(command, "port", 0), port);
    return format_address(work, tt_json_get_str(command, "ip"), tt_str(port, size));
}

static void register_target(struct aws_work *work);

/* Retries a failed registration for all zones, as required for an address outside the VPC, such as
 * in a data centre. */
static void on_registered(struct aws_work *work, const struct aws_response *response)
{
    struct targets *targets = targets_of(work);
    if (response->error.len > 0 && !targets->is_outside) {
        targets->is_outside = true;
        register_target(work);
    } else {
        on_command_done(work, response);
    }
}

static void register_target(struct aws_work *work)
{
    aws_query(work, "elasticloadbalancing", "RegisterTargets");
    put_target(work, address_of(work, command_of(work)));
    if (targets_of(work)->is_outside) {
        aws_put(work, TT_STR("all"), "Targets.member.1.AvailabilityZone");
    }
    aws_send(work, AWS_ANY_ERROR, on_registered);
}

static void on_tagged(struct aws_work *work, const struct aws_response *response)
{
    if (response->error.len > 0 || tt_str_eq_c(tt_json_get_str(command_of(work), "do"), "adopt")) {
        on_command_done(work, response);
    } else {
        register_target(work);
    }
}

static void put_tag(struct aws_work *work, const char *field, struct tt_str name)
{
    const char *key = tt_arena_printf(aws_call(work)->arena, PREFIX "%.*s", TT_STR_ARG(name));
    aws_put(work, group_of(work), "ResourceArns.member.1");
    aws_put(work, tt_str_c(key != NULL ? key : ""), "%s", field);
}

static void write_tag(struct aws_work *work)
{
    yyjson_val *command = command_of(work);
    const char *value = tt_arena_printf(
        aws_call(work)->arena, "%.*s %lld%s%.*s", TT_STR_ARG(address_of(work, command)),
        (long long)tt_json_get_i64(command, "weight", 0), owner_of(work).len > 0 ? " " : "",
        TT_STR_ARG(owner_of(work)));
    aws_query(work, "elasticloadbalancing", "AddTags");
    put_tag(work, "Tags.member.1.Key", tt_json_get_str(command, "name"));
    aws_put(work, tt_str_c(value != NULL ? value : ""), "Tags.member.1.Value");
    aws_send(work, AWS_ANY_ERROR, on_tagged);
}

static void on_deregistered(struct aws_work *work, const struct aws_response *response)
{
    if (response->error.len > 0) {
        on_command_done(work, response);
    } else {
        write_tag(work);
    }
}

static void deregister(struct aws_work *work, const struct target *target, aws_then then)
{
    aws_query(work, "elasticloadbalancing", "DeregisterTargets");
    put_target(work, target->address);
    aws_send(work, AWS_ANY_ERROR, then);
}

/* Reports whether another backend has the same address, as after recreation under another name. */
static bool has_duplicate(const struct targets *targets, const struct target *target)
{
    for (size_t i = 0; i < targets->count; i++) {
        const struct target *one = &targets->list[i];
        if (one != target && tt_str_eq(one->address, target->address)) {
            return true;
        }
    }
    return false;
}

/* Deregisters the target, and removes its tag once it has drained or is cut off. */
static void remove_target(struct aws_work *work, struct target *target, bool is_cut)
{
    bool is_registered = strcmp(target->state, "Out") != 0;
    bool is_needed = has_duplicate(targets_of(work), target);
    if (is_registered && !is_needed) {
        deregister(work, target, on_command_done);
    } else if (is_needed || is_cut || !target->is_draining) {
        target->address = TT_STR(""); /* lets a duplicate deregister the address */
        aws_query(work, "elasticloadbalancing", "RemoveTags");
        put_tag(work, "TagKeys.member.1", target->name);
        aws_send(work, AWS_ANY_ERROR, on_command_done);
    } else {
        end_command(work, TT_STR(""));
    }
}

static bool is_external(const struct targets *targets, struct tt_str address)
{
    const struct external_target *target = targets->external;
    while (target != NULL && !tt_str_eq(target->address, address)) {
        target = target->next;
    }
    return target != NULL;
}

static void report_write(struct aws_work *work)
{
    TT_AUTO_BUF struct tt_buf json;
    struct tt_json_writer w;
    tt_buf_init(&json, 1 << 20);
    tt_json_begin(&w, &json);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "errors");
    for (const struct failure *one = targets_of(work)->failures; one != NULL; one = one->next) {
        tt_json_str(&w, one->name, one->message);
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    aws_done(work, tt_buf_view(&json));
}

static void next_command(struct aws_work *work)
{
    yyjson_val *command = command_of(work);
    struct target *target = find(work, tt_json_get_str(command, "name"));
    struct tt_str verb = tt_json_get_str(command, "do");
    bool is_cut = tt_str_eq_c(verb, "cut");
    if (command == NULL) {
        report_write(work);
    } else if (target != NULL && target->is_foreign) {
        end_command(
            work, TT_STR("another cluster has a backend with this namespace and name in the target "
                         "group; rename the backend, or remove the cluster ID from its tag"));
    } else if (is_cut || tt_str_eq_c(verb, "leave")) {
        if (target != NULL) {
            remove_target(work, target, is_cut);
        } else {
            end_command(work, TT_STR(""));
        }
    } else if (!yyjson_is_true(yyjson_obj_get(command, "adopt")) &&
               is_external(targets_of(work), address_of(work, command))) {
        end_command(work, TT_STR("the address was registered outside tutti; to adopt the target, "
                                 "add the backend's tag to the target group"));
    } else if (target != NULL && !tt_str_eq(target->address, address_of(work, command)) &&
               !has_duplicate(targets_of(work), target)) {
        deregister(work, target, on_deregistered);
    } else {
        if (target != NULL) {
            /* The old address now belongs to its duplicate. */
            target->address = address_of(work, command);
        }
        write_tag(work);
    }
}

/* ---- polling ---- */

static void compare(struct aws_work *work)
{
    struct targets *targets = targets_of(work);
    yyjson_val *seen = yyjson_obj_get(aws_call(work)->request, "seen");
    TT_AUTO_BUF struct tt_buf now;
    TT_AUTO_BUF struct tt_buf before;
    tt_buf_init(&now, TT_EFFECT_RESULT_SIZE_MAX);
    tt_buf_init(&before, TT_EFFECT_RESULT_SIZE_MAX);
    write_servers(targets, &now);
    if (seen != NULL) {
        tt_json_write(&before, seen);
    }
    if (tt_str_eq(tt_buf_view(&now), tt_buf_view(&before)) && targets->polls++ < POLLS_MAX) {
        aws_sleep(work, POLL_MS, describe_tags);
    } else {
        aws_done(work, tt_buf_view(&now));
    }
}

static void on_health(struct aws_work *work, const struct aws_response *response)
{
    if (!read_health(work, response->root)) {
        aws_fail(work, TT_ETOOLARGE, "the target group's state exceeds the size limit");
    } else if (targets_of(work)->is_write) {
        next_command(work);
    } else {
        compare(work);
    }
}

static void on_tags(struct aws_work *work, const struct aws_response *response)
{
    read_tags(work, response->root);
    aws_query(work, "elasticloadbalancing", "DescribeTargetHealth");
    aws_put(work, group_of(work), "TargetGroupArn");
    aws_send(work, "", on_health);
}

static void describe_tags(struct aws_work *work)
{
    aws_query(work, "elasticloadbalancing", "DescribeTags");
    aws_put(work, group_of(work), "ResourceArns.member.1");
    aws_send(work, "", on_tags);
}

void aws_targets(struct aws_work *work)
{
    struct targets *targets = tt_arena_alloc(aws_call(work)->arena, sizeof *targets);
    if (targets == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the target group's state exceeds the size limit");
        return;
    }
    *targets = (struct targets){
        .is_write = tt_str_starts(tt_json_get_str(aws_call(work)->request, "do"), TT_STR("write"))};
    *aws_state(work) = targets;
    describe_tags(work);
}
