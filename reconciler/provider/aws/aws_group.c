/* Manages a Server's security group. The group is created before the instance, found by its name,
 * and kept in sync with the FirewallRules; without rules it allows no inbound traffic. It is
 * deleted after the instance. EC2 rejects deleting a group that is in use, so an instance that is
 * not visible yet cannot be leaked. */
#include "base/json.h"
#include "lib/json/json.h"
#include "reconciler/provider/aws/aws_server.h"

#include <arpa/inet.h>

#define STALE_ERRORS "InvalidPermission.Duplicate InvalidPermission.NotFound"
#define QUOTA_ERROR  "RulesPerSecurityGroupLimitExceeded"

enum {
    FOUND_SIZE_MAX = 8 << 10,      /* for one permission as text */
    PAIRS_MAX = 8 * AWS_RULES_MAX, /* of port and source, counting duplicates */
};

struct sync_state {
    void *outer;                                           /* state of the calling chain */
    void (*then)(struct aws_work *work, struct tt_str id); /* the caller's continuation */
    bool is_refresh;                                       /* read-only */
    struct tt_str id;                                      /* the group's ID; empty until found */
    size_t batch_max;   /* permissions per request after a quota error; 0: no limit */
    size_t batch_count; /* permissions in the last request to authorize */
    bool is_at_quota;   /* EC2 has just rejected a single permission */
    struct aws_rules missing, surplus, obsolete; /* valid during `compare` */
};

/* Compares one applied rule with the group. */
struct comparison {
    struct tt_arena *arena;         /* borrowed, like the other members */
    yyjson_val *rule;               /* as applied */
    const struct aws_rules *actual; /* the group's permissions */
    struct aws_rules *scratch;
};

/* ---- ingress permissions ---- */

static bool has(const struct aws_rules *rules, const struct aws_rule *rule)
{
    for (size_t i = 0; i < rules->count; i++) {
        const struct aws_rule *one = &rules->list[i];
        if (tt_str_eq(one->protocol, rule->protocol) && tt_str_eq(one->from, rule->from) &&
            tt_str_eq(one->to, rule->to) && tt_str_eq(one->source, rule->source)) {
            return true;
        }
    }
    return false;
}

static void add(struct aws_rules *rules, const struct aws_rule *rule)
{
    if (has(rules, rule)) {
        return;
    }
    if (rules->count == AWS_RULES_MAX) {
        rules->is_full = true;
    } else {
        rules->list[rules->count++] = *rule;
    }
}

void aws_rules_read(const struct xml_node *group, struct aws_rules *ret)
{
    static const struct {
        const char *list, *member; /* names in responses */
        const char *kind;          /* name in requests */
    } sources[] = {{"ipRanges", "cidrIp", "IpRanges.1.CidrIp"},
                   {"ipv6Ranges", "cidrIpv6", "Ipv6Ranges.1.CidrIpv6"},
                   {"groups", "groupId", "Groups.1.GroupId"},
                   {"prefixListIds", "prefixListId", "PrefixListIds.1.PrefixListId"}};
    ret->count = 0;
    ret->is_full = false;
    for (const struct xml_node *item = xml_first(group, "ipPermissions"); item != NULL;
         item = item->next) {
        struct aws_rule rule = {.protocol = xml_text(item, "ipProtocol"),
                                .from = xml_text(item, "fromPort"),
                                .to = xml_text(item, "toPort")};
        for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
            for (const struct xml_node *from = xml_first(item, sources[i].list); from != NULL;
                 from = from->next) {
                rule.kind = sources[i].kind;
                rule.source = xml_text(from, sources[i].member);
                add(ret, &rule);
            }
        }
    }
}

static struct tt_str text_of(const char *text)
{
    return tt_str_c(text != NULL ? text : "");
}

/* Adds the permission for one port and source. A plain address becomes a /32 or /128 network. */
static void allow(struct aws_rules *rules, struct tt_arena *arena, yyjson_val *rule,
                  yyjson_val *port, struct tt_str source)
{
    bool is_udp = tt_str_eq_c(tt_json_get_str(rule, "protocol"), "UDP");
    bool is_v6 = tt_str_find(source, ':') >= 0;
    int64_t number = 0;
    (void)tt_json_to_i64(port, &number); /* validated by the schema */
    struct tt_str ports = text_of(tt_arena_printf(arena, "%lld", (long long)number));
    if (tt_str_find(source, '/') < 0) {
        source = text_of(tt_arena_printf(arena, "%.*s/%d", TT_STR_ARG(source), is_v6 ? 128 : 32));
    }
    const struct aws_rule one = {.protocol = is_udp ? TT_STR("udp") : TT_STR("tcp"),
                                 .from = ports,
                                 .to = ports,
                                 .kind = is_v6 ? "Ipv6Ranges.1.CidrIpv6" : "IpRanges.1.CidrIp",
                                 .source = source};
    add(rules, &one);
}

static void expand_rule(yyjson_val *rule, struct tt_arena *arena, struct aws_rules *ret)
{
    size_t i, j, ports, networks;
    yyjson_val *port, *from, *sources = yyjson_obj_get(rule, "from");
    yyjson_arr_foreach(yyjson_obj_get(rule, "ports"), i, ports, port)
    {
        if (yyjson_arr_size(sources) == 0) {
            allow(ret, arena, rule, port, TT_STR("0.0.0.0/0"));
            allow(ret, arena, rule, port, TT_STR("::/0"));
        }
        yyjson_arr_foreach(sources, j, networks, from)
        {
            allow(ret, arena, rule, port, tt_json_str_of(from));
        }
    }
}

void aws_rules_desired(yyjson_val *firewall, struct tt_arena *arena, struct aws_rules *ret)
{
    size_t i, rules;
    yyjson_val *rule;
    ret->count = 0;
    ret->is_full = false;
    yyjson_arr_foreach(firewall, i, rules, rule)
    {
        expand_rule(rule, arena, ret);
    }
}

void aws_rules_subtract(struct aws_rules *rules, const struct aws_rules *removed)
{
    size_t kept = 0;
    for (size_t i = 0; i < rules->count; i++) {
        if (!has(removed, &rules->list[i])) {
            rules->list[kept++] = rules->list[i];
        }
    }
    rules->count = kept;
}

static bool is_ipv6(const struct aws_rule *rule)
{
    return tt_str_find(rule->source, ':') >= 0;
}

struct network {
    uint8_t address[sizeof(struct in6_addr)];
    uint64_t prefix; /* in bits */
};

/* Parses a permission's source. Returns false if it is not a CIDR range. */
static bool parse_source(const struct aws_rule *rule, struct network *ret)
{
    char text[INET6_ADDRSTRLEN];
    struct tt_str prefix = rule->source, address;
    return tt_str_cut(&prefix, '/', &address) && tt_str_to_u64(prefix, &ret->prefix) &&
           ret->prefix <= 8 * sizeof ret->address &&
           snprintf(text, sizeof text, "%.*s", TT_STR_ARG(address)) < (int)sizeof text &&
           inet_pton(is_ipv6(rule) ? AF_INET6 : AF_INET, text, ret->address) == 1;
}

static bool networks_overlap(const struct network *a, const struct network *b)
{
    size_t bits = a->prefix < b->prefix ? a->prefix : b->prefix, size = bits / 8;
    return memcmp(a->address, b->address, size) == 0 &&
           (bits % 8 == 0 || (a->address[size] ^ b->address[size]) >> (8 - bits % 8) == 0);
}

static bool includes_port(const struct aws_rule *rule, const struct aws_rule *single)
{
    uint64_t from, to, port;
    return tt_str_eq_c(rule->protocol, "-1") ||
           (tt_str_eq(rule->protocol, single->protocol) && tt_str_to_u64(rule->from, &from) &&
            tt_str_to_u64(rule->to, &to) && tt_str_to_u64(single->from, &port) && from <= port &&
            port <= to);
}

void aws_rules_subtract_overlapping(struct aws_rules *rules, const struct aws_rules *others)
{
    struct network networks[AWS_RULES_MAX] = {0}, network = {0};
    bool is_valid[AWS_RULES_MAX];
    size_t kept = 0;
    for (size_t j = 0; j < others->count; j++) {
        is_valid[j] = parse_source(&others->list[j], &networks[j]);
    }
    for (size_t i = 0; i < rules->count; i++) {
        const struct aws_rule *rule = &rules->list[i];
        bool is_network = parse_source(rule, &network), overlaps = false;
        for (size_t j = 0; is_network && !overlaps && j < others->count; j++) {
            overlaps = is_valid[j] && networks_overlap(&network, &networks[j]) &&
                       is_ipv6(rule) == is_ipv6(&others->list[j]) &&
                       includes_port(rule, &others->list[j]);
        }
        if (!overlaps) {
            rules->list[kept++] = *rule;
        }
    }
    rules->count = kept;
}

/* Keeps the permissions of one address family. EC2 applies its quota to each family separately. */
static void keep_family(struct aws_rules *rules, bool is_v6)
{
    size_t kept = 0;
    for (size_t i = 0; i < rules->count; i++) {
        if (is_ipv6(&rules->list[i]) == is_v6) {
            rules->list[kept++] = rules->list[i];
        }
    }
    rules->count = kept;
}

/* ---- reconciling ---- */

static struct sync_state *state_of(struct aws_work *work)
{
    return *aws_state(work);
}

/* Returns the group's name, which unlike a tag is immutable and unique in its VPC. */
static struct tt_str group_name(struct aws_work *work)
{
    struct tt_str uid = tt_json_get_str(aws_input(work), "uid");
    return text_of(tt_arena_printf(aws_call(work)->arena, "tutti-%.*s", TT_STR_ARG(uid)));
}

static void describe_group(struct aws_work *work, aws_then then)
{
    aws_query(work, "ec2", "DescribeSecurityGroups");
    aws_put(work, group_name(work), "Filter.1.Value.1");
    aws_put(work, TT_STR("group-name"), "Filter.1.Name");
    aws_send(work, "", then);
}

/* Returns the Server's group, or NULL. If several VPCs have the name, prefers a tagged group. */
static const struct xml_node *find_group(const struct aws_response *response)
{
    const struct xml_node *first = xml_first(response->root, "securityGroupInfo");
    for (const struct xml_node *group = first; group != NULL; group = group->next) {
        for (const struct xml_node *tag = xml_first(group, "tagSet"); tag != NULL;
             tag = tag->next) {
            if (tt_str_eq_c(xml_text(tag, "key"), AWS_TAG)) {
                return group;
            }
        }
    }
    return first;
}

static void on_group(struct aws_work *work, const struct aws_response *response);

static void read_rules(struct aws_work *work)
{
    describe_group(work, on_group);
}

static void wait_and_reread(struct aws_work *work, const struct aws_response *response)
{
    (void)response;
    aws_wait(work, read_rules, "the security group's change is not visible in EC2 yet");
}

/* Creates the group in `vpc`, or in the default VPC if that is empty. */
static void create_group(struct aws_work *work, struct tt_str vpc)
{
    yyjson_val *input = aws_input(work);
    struct tt_str uid = tt_json_get_str(input, "uid");
    aws_query(work, "ec2", "CreateSecurityGroup");
    aws_put(work, group_name(work), "GroupName");
    aws_put(work, TT_STR("managed by tutti from FirewallRules"), "GroupDescription");
    if (vpc.len > 0) {
        aws_put(work, vpc, "VpcId");
    }
    aws_put(work, TT_STR("security-group"), "TagSpecification.1.ResourceType");
    aws_put(work, TT_STR(AWS_TAG), "TagSpecification.1.Tag.1.Key");
    aws_put(work, uid, "TagSpecification.1.Tag.1.Value");
    aws_put(work, TT_STR("Name"), "TagSpecification.1.Tag.2.Key");
    aws_put(work, tt_json_get_str(input, "name"), "TagSpecification.1.Tag.2.Value");
    aws_send(work, "InvalidGroup.Duplicate", wait_and_reread);
}

static void on_subnet(struct aws_work *work, const struct aws_response *response)
{
    create_group(work, xml_text(xml_first(response->root, "subnetSet"), "vpcId"));
}

static void find_network(struct aws_work *work)
{
    struct tt_str subnet = tt_json_get_str(aws_input(work), "aws.subnetId");
    if (subnet.len == 0) {
        create_group(work, TT_STR(""));
        return;
    }
    aws_query(work, "ec2", "DescribeSubnets");
    aws_put(work, subnet, "SubnetId.1");
    aws_send(work, "", on_subnet);
}

static void begin_change(struct aws_work *work, const char *action, const struct aws_rules *rules)
{
    aws_query(work, "ec2", action);
    aws_put(work, state_of(work)->id, "GroupId");
    for (size_t i = 0; i < rules->count; i++) {
        const struct aws_rule *rule = &rules->list[i];
        aws_put(work, rule->protocol, "IpPermissions.%zu.IpProtocol", i + 1);
        if (rule->from.len > 0) {
            aws_put(work, rule->from, "IpPermissions.%zu.FromPort", i + 1);
            aws_put(work, rule->to, "IpPermissions.%zu.ToPort", i + 1);
        }
        aws_put(work, rule->source, "IpPermissions.%zu.%s", i + 1, rule->kind);
    }
}

static void revoke_rules(struct aws_work *work, const struct aws_rules *rules)
{
    state_of(work)->is_at_quota = false;
    begin_change(work, "RevokeSecurityGroupIngress", rules);
    aws_send(work, STALE_ERRORS, wait_and_reread);
}

static void on_authorized(struct aws_work *work, const struct aws_response *response)
{
    struct sync_state *sync_state = state_of(work);
    if (!tt_str_eq_c(response->error, QUOTA_ERROR)) {
        wait_and_reread(work, response);
        return;
    }
    sync_state->is_at_quota = sync_state->batch_count == 1;
    sync_state->batch_max = (sync_state->batch_count + 1) / 2;
    read_rules(work);
}

/* Authorizes the `missing` permissions, which replace `surplus`. EC2 does not report its quota, so
 * a quota error halves the request until the group is full. The replaced permissions are then
 * revoked first, but only if that frees enough capacity for all the missing ones. */
static void authorize_rules(struct aws_work *work, struct aws_rules *missing,
                            struct aws_rules *surplus)
{
    struct sync_state *sync_state = state_of(work);
    bool may_retry = true;
    if (sync_state->batch_max > 0) {
        bool is_v6 = true; /* completes IPv4 first */
        for (size_t i = 0; i < missing->count; i++) {
            is_v6 = is_v6 && is_ipv6(&missing->list[i]);
        }
        keep_family(missing, is_v6);
        keep_family(surplus, is_v6);
        bool fits = missing->count <= surplus->count;
        if (sync_state->is_at_quota && fits) {
            sync_state->batch_max = AWS_RULES_MAX;
            revoke_rules(work, surplus);
            return;
        }
        if (missing->count > sync_state->batch_max) {
            missing->count = sync_state->batch_max;
        } else {
            sync_state->batch_max = AWS_RULES_MAX; /* for the other family */
        }
        may_retry = surplus->count > 0 && (fits || missing->count > 1);
    }
    sync_state->is_at_quota = false;
    sync_state->batch_count = missing->count;
    begin_change(work, "AuthorizeSecurityGroupIngress", missing);
    aws_send(work, may_retry ? STALE_ERRORS " " QUOTA_ERROR : STALE_ERRORS, on_authorized);
}

static void resume_caller(struct aws_work *work, struct tt_str result)
{
    struct sync_state *sync_state = state_of(work);
    *aws_state(work) = sync_state->outer;
    sync_state->then(work, result);
}

static void fail_too_many(struct aws_work *work)
{
    aws_fail(work, TT_EINVALID,
             "the Server's FirewallRules have more than %d pairs of port and network, which "
             "exceeds the limit of a security group",
             AWS_RULES_MAX);
}

/* Reconciles the permissions. A surplus permission that overlaps a missing one is revoked after
 * that one is authorized, so a rejected request interrupts no desired traffic. Any other is revoked
 * first, so a rejected request does not delay the removal of access. */
static void compare(struct aws_work *work, const struct xml_node *group)
{
    struct sync_state *sync_state = state_of(work);
    struct aws_rules *missing = &sync_state->missing, *surplus = &sync_state->surplus;
    struct aws_rules *obsolete = &sync_state->obsolete;
    aws_rules_desired(yyjson_obj_get(aws_input(work), "firewall"), aws_call(work)->arena, missing);
    if (missing->is_full) {
        fail_too_many(work);
        return;
    }
    aws_rules_read(group, surplus);
    *obsolete = *surplus;
    aws_rules_subtract(obsolete, missing);
    aws_rules_subtract(missing, surplus);
    *surplus = *obsolete;
    aws_rules_subtract_overlapping(obsolete, missing);
    if (obsolete->count > 0) {
        revoke_rules(work, obsolete);
    } else if (missing->count > 0) {
        authorize_rules(work, missing, surplus);
    } else {
        resume_caller(work, sync_state->id);
    }
}

/* Writes one permission of a rule, if the group still has it, as a rule with the same ID. */
static void write_permission(struct tt_json_writer *w, const struct comparison *at,
                             yyjson_val *port, struct tt_str source)
{
    int64_t number = 0;
    at->scratch->count = 0;
    allow(at->scratch, at->arena, at->rule, port, source);
    aws_rules_subtract(at->scratch, at->actual);
    if (at->scratch->count > 0) {
        return;
    }
    (void)tt_json_to_i64(port, &number); /* validated by the schema */
    tt_json_object(w, NULL);
    tt_json_str(w, "rule", tt_json_get_str(at->rule, "rule"));
    tt_json_str(w, "protocol", tt_json_get_str(at->rule, "protocol"));
    tt_json_array(w, "ports");
    tt_json_i64(w, NULL, number);
    tt_json_array_end(w);
    tt_json_array(w, "from");
    tt_json_str(w, NULL, source);
    tt_json_array_end(w);
    tt_json_object_end(w);
}

static void write_permissions(struct tt_json_writer *w, const struct comparison *at)
{
    size_t i, j, ports, networks;
    yyjson_val *port, *from, *sources = yyjson_obj_get(at->rule, "from");
    yyjson_arr_foreach(yyjson_obj_get(at->rule, "ports"), i, ports, port)
    {
        if (yyjson_arr_size(sources) == 0) {
            write_permission(w, at, port, TT_STR("0.0.0.0/0"));
            write_permission(w, at, port, TT_STR("::/0"));
        }
        yyjson_arr_foreach(sources, j, networks, from)
        {
            write_permission(w, at, port, tt_json_str_of(from));
        }
    }
}

/* Writes the rule as applied if it is intact, and otherwise its remaining permissions. */
static void write_rule(struct tt_json_writer *w, const struct comparison *at)
{
    at->scratch->count = 0;
    at->scratch->is_full = false;
    expand_rule(at->rule, at->arena, at->scratch);
    aws_rules_subtract(at->scratch, at->actual);
    if (at->scratch->count > 0) {
        write_permissions(w, at);
        return;
    }
    tt_json_raw(w, NULL, TT_STR(""));
    tt_json_write(w->buf, at->rule);
}

/* Writes what remains of the applied rules, followed by all other permissions. */
static void write_observed(struct aws_work *work, const struct aws_rules *actual,
                           struct aws_rules *scratch, struct tt_buf *text)
{
    struct tt_arena *arena = aws_call(work)->arena;
    yyjson_val *firewall = yyjson_obj_get(aws_input(work), "firewall"), *rule;
    size_t i, count;
    struct tt_json_writer w;
    tt_json_begin(&w, text);
    tt_json_array(&w, NULL);
    yyjson_arr_foreach(firewall, i, count, rule)
    {
        write_rule(&w, &(struct comparison){arena, rule, actual, scratch});
    }
    aws_rules_desired(firewall, arena, scratch);
    for (i = 0; i < actual->count; i++) {
        const struct aws_rule *other = &actual->list[i];
        if (!has(scratch, other)) {
            TT_AUTO_BUF struct tt_buf line;
            tt_buf_init(&line, FOUND_SIZE_MAX);
            tt_buf_printf(&line, "%.*s %.*s-%.*s from %.*s", TT_STR_ARG(other->protocol),
                          TT_STR_ARG(other->from), TT_STR_ARG(other->to),
                          TT_STR_ARG(other->source));
            tt_json_object(&w, NULL);
            tt_json_str(&w, "text", tt_buf_view(&line));
            tt_json_object_end(&w);
        }
    }
    tt_json_array_end(&w);
}

/* Reports the observed firewall. A missing group (NULL) allows no traffic, like a group without
 * rules. */
static void report_observed(struct aws_work *work, const struct xml_node *group)
{
    struct tt_arena *arena = aws_call(work)->arena;
    struct aws_rules *actual = tt_arena_alloc(arena, sizeof *actual);
    struct aws_rules *scratch = tt_arena_alloc(arena, sizeof *scratch);
    bool has_rules = yyjson_obj_get(aws_input(work), "firewall") != NULL;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX / 2);
    if (actual != NULL && scratch != NULL) {
        aws_rules_read(group, actual);
        write_observed(work, actual, scratch, &text);
    }
    const char *copy = tt_buf_ok(&text) ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
    if (copy == NULL || text.len == 0) {
        aws_fail(work, TT_ETOOLARGE, "the security group's rules exceed the size limit");
    } else {
        resume_caller(work,
                      !has_rules && actual->count == 0 ? TT_STR("null") : tt_str(copy, text.len));
    }
}

static void on_group(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *group = find_group(response);
    struct tt_str id = xml_text(group, "groupId");
    struct sync_state *sync_state = state_of(work);
    if (!aws_observe_group(work, group) && !aws_require_account(work, read_rules)) {
        return;
    }
    if (sync_state->is_refresh) {
        report_observed(work, group);
        return;
    }
    if (group == NULL) {
        find_network(work);
        return;
    }
    if (sync_state->id.len == 0) {
        sync_state->id = tt_str(tt_arena_strndup(aws_call(work)->arena, id.ptr, id.len), id.len);
    }
    if (sync_state->id.ptr == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the security group's state exceeds the size limit");
    } else {
        compare(work, group);
    }
}

/* Returns the number of pairs of port and source in the rules, without expanding them. */
static size_t count_pairs(yyjson_val *firewall)
{
    size_t i, rules, pairs = 0;
    yyjson_val *rule;
    yyjson_arr_foreach(firewall, i, rules, rule)
    {
        size_t sources = yyjson_arr_size(yyjson_obj_get(rule, "from"));
        pairs += yyjson_arr_size(yyjson_obj_get(rule, "ports")) * (sources > 0 ? sources : 2);
    }
    return pairs;
}

static void begin(struct aws_work *work, bool is_refresh,
                  void (*then)(struct aws_work *work, struct tt_str result))
{
    /* All effects share this thread, and expanding the rules takes one step. */
    if (count_pairs(yyjson_obj_get(aws_input(work), "firewall")) > PAIRS_MAX) {
        fail_too_many(work);
        return;
    }
    struct sync_state *sync_state = tt_arena_alloc(aws_call(work)->arena, sizeof *sync_state);
    if (sync_state == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the security group's state exceeds the size limit");
        return;
    }
    memset(sync_state, 0, sizeof *sync_state);
    sync_state->outer = *aws_state(work);
    sync_state->then = then;
    sync_state->is_refresh = is_refresh;
    *aws_state(work) = sync_state;
    describe_group(work, on_group);
}

void aws_group_apply(struct aws_work *work, void (*then)(struct aws_work *work, struct tt_str id))
{
    begin(work, false, then);
}

void aws_group_refresh(struct aws_work *work,
                       void (*then)(struct aws_work *work, struct tt_str actual))
{
    begin(work, true, then);
}

/* ---- deleting ---- */

static void on_deleted(struct aws_work *work, const struct aws_response *response)
{
    if (tt_str_starts(response->error, TT_STR("DependencyViolation"))) {
        aws_wait(work, aws_group_remove,
                 "the security group is still in use: detach it from other instances, "
                 "such as copies, and remove the rules that reference it");
    } else {
        aws_done(work, TT_STR("{}"));
    }
}

static void on_group_for_delete(struct aws_work *work, const struct aws_response *response)
{
    const struct xml_node *group = find_group(response);
    struct tt_str id = xml_text(group, "groupId");
    (void)aws_observe_group(work, group); /* alone, it does not prove that the instance is gone */
    if (!aws_require_account(work, aws_group_remove)) {
        return;
    }
    if (id.len == 0) {
        aws_done(work, TT_STR("{}"));
        return;
    }
    aws_query(work, "ec2", "DeleteSecurityGroup");
    aws_put(work, id, "GroupId");
    aws_send(work, "DependencyViolation InvalidGroup.NotFound", on_deleted);
}

void aws_group_remove(struct aws_work *work)
{
    describe_group(work, on_group_for_delete);
}
