/* A named port resolves to a number per destination pod, so its pods are grouped by number. The
 * destinations are the policy's own pods for ingress and its peers for egress. Each namespace
 * can add only a few numbers, so that its pods do not displace those of the next namespaces. */
#include "reconciler/containers/network/network_policy.h"

#include "lib/json/build.h"
#include "reconciler/containers/pods.h"

enum {
    NAMESPACE_NUMBERS_MAX = 8, /* that the pods of one namespace add to a named port */
    NUMBERS_MAX = 32,          /* beyond this total, only the policy's own namespace adds any */
};
enum { ENTRY_SIZE = 64, RULE_SIZE = 1024 /* for its load time */ };

struct port_number {
    struct port_number *next;
    int64_t number;          /* the resolved port */
    struct tt_str ns;        /* of the first pod that has it; borrowed from that pod's key */
    struct address_set pods; /* pods on which the name has this number */
};
struct policy_port {
    struct tt_str protocol;      /* such as "TCP" */
    struct tt_str name;          /* empty: a numeric range */
    int64_t first;               /* first port of the range */
    int64_t last;                /* inclusive */
    struct port_number *numbers; /* of a named port, in the order in which they were found */
};
struct peer {
    const struct tt_label_selector *pods;       /* NULL: all */
    const struct tt_label_selector *namespaces; /* NULL: the policy's own */
    bool matches_ns;                            /* the current namespace matches */
};
struct policy_rule {
    bool is_for_all;    /* the rule has no peers, so it allows all */
    struct peer *peers; /* peers with selectors */
    size_t peer_count;
    struct address_set addresses; /* of the peers matched so far */
    struct policy_port *ports;    /* empty: all ports */
    size_t port_count;
};

/* ---- reading ---- */

static int read_selector(struct tt_arena *arena, yyjson_val *json,
                         const struct tt_label_selector **ret_selector, struct tt_err *err)
{
    return json != NULL ? tt_label_selector_ifrom(arena, json, ret_selector, err) : TT_OK;
}

static int read_peers(struct policy_rule *rule, yyjson_val *list, struct address_pool *pool,
                      struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    int r = TT_OK;
    rule->is_for_all = yyjson_arr_size(list) == 0;
    rule->peers = tt_arena_alloc(pool->arena, (yyjson_arr_size(list) + 1) * sizeof *rule->peers);
    if (rule->peers == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "read policy peers: memory limit exceeded");
    }
    yyjson_arr_foreach(list, i, n, item)
    {
        struct peer peer = {.matches_ns = false};
        yyjson_val *pods = yyjson_obj_get(item, "podSelector");
        yyjson_val *namespaces = yyjson_obj_get(item, "namespaceSelector");
        address_set_add_block(&rule->addresses, pool, yyjson_obj_get(item, "ipBlock"));
        if (r == TT_OK) {
            r = read_selector(pool->arena, pods, &peer.pods, err);
        }
        if (r == TT_OK) {
            r = read_selector(pool->arena, namespaces, &peer.namespaces, err);
        }
        if (r == TT_OK && (pods != NULL || namespaces != NULL)) {
            rule->peers[rule->peer_count++] = peer;
        }
    }
    return r;
}

static int read_ports(struct policy_rule *rule, yyjson_val *list, struct address_pool *pool,
                      struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    size_t size = (yyjson_arr_size(list) + 1) * sizeof *rule->ports;
    rule->ports = tt_arena_alloc(pool->arena, size);
    if (rule->ports == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "read policy ports: memory limit exceeded");
    }
    memset(rule->ports, 0, size);
    yyjson_arr_foreach(list, i, n, item)
    {
        struct policy_port *port = &rule->ports[rule->port_count++];
        yyjson_val *value = yyjson_obj_get(item, "port");
        port->protocol = tt_json_get_str(item, "protocol");
        if (value == NULL) {
            port->last = UINT16_MAX;
        } else if (tt_json_to_i64(value, &port->first)) {
            port->last = tt_json_get_i64(item, "endPort", port->first);
        } else {
            port->name = tt_json_str_of(value);
        }
    }
    return TT_OK;
}

static bool is_rule_cross_ns(const struct policy_rule *rule, enum policy_side side)
{
    bool found = false;
    for (size_t i = 0; i < rule->peer_count; i++) {
        found |= rule->peers[i].namespaces != NULL;
    }
    for (size_t i = 0; side == POLICY_EGRESS && rule->is_for_all && i < rule->port_count; i++) {
        found |= rule->ports[i].name.len > 0;
    }
    return found;
}

static void measure_selector(struct network_policy *policy, yyjson_val *selector)
{
    size_t i, n;
    yyjson_val *item, *expressions = yyjson_obj_get(selector, "matchExpressions");
    policy->requirement_count +=
        yyjson_obj_size(yyjson_obj_get(selector, "matchLabels")) + yyjson_arr_size(expressions);
    yyjson_arr_foreach(expressions, i, n, item)
    {
        policy->size += yyjson_arr_size(yyjson_obj_get(item, "values"));
    }
}

static void measure_rule(struct network_policy *policy, const struct policy_rule *rule,
                         yyjson_val *peers)
{
    size_t i, n;
    yyjson_val *item;
    policy->size += 1 + rule->peer_count + rule->port_count;
    yyjson_arr_foreach(peers, i, n, item)
    {
        measure_selector(policy, yyjson_obj_get(item, "podSelector"));
        measure_selector(policy, yyjson_obj_get(item, "namespaceSelector"));
    }
    for (i = 0; i < rule->port_count; i++) {
        policy->named_port_count += rule->ports[i].name.len > 0;
    }
}

static int read_side(struct network_policy *policy, enum policy_side side, yyjson_val *list,
                     struct address_pool *pool, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    int r = TT_OK;
    size_t size = (yyjson_arr_size(list) + 1) * sizeof *policy->rules[side];
    struct policy_rule *rules = tt_arena_alloc(pool->arena, size);
    if (rules == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "read policy rules: memory limit exceeded");
    }
    memset(rules, 0, size);
    policy->rules[side] = rules;
    yyjson_arr_foreach(list, i, n, item)
    {
        yyjson_val *peers = yyjson_obj_get(item, side == POLICY_INGRESS ? "from" : "to");
        if (r == TT_OK) {
            r = read_peers(&rules[i], peers, pool, err);
        }
        if (r == TT_OK) {
            r = read_ports(&rules[i], yyjson_obj_get(item, "ports"), pool, err);
        }
        policy->is_cross_ns |= r == TT_OK && is_rule_cross_ns(&rules[i], side);
        measure_rule(policy, &rules[i], peers);
    }
    policy->rule_count[side] = n;
    return r;
}

int network_policy_read(struct network_policy *policy, const struct tt_view *view,
                        struct address_pool *pool, struct tt_err *err)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_val *spec = tt_json_get(view->root, "spec");
    *policy = (struct network_policy){.name = view->ref.name, .size = 1};
    measure_selector(policy, yyjson_obj_get(spec, "podSelector"));
    yyjson_arr_foreach(yyjson_obj_get(spec, "policyTypes"), i, n, item)
    {
        policy->isolates[POLICY_INGRESS] |= tt_str_eq_c(tt_json_str_of(item), "Ingress");
        policy->isolates[POLICY_EGRESS] |= tt_str_eq_c(tt_json_str_of(item), "Egress");
    }
    int r = tt_label_selector_ifrom(pool->arena, yyjson_obj_get(spec, "podSelector"), &policy->pods,
                                    err);
    if (r == TT_OK) {
        r = read_side(policy, POLICY_INGRESS, yyjson_obj_get(spec, "ingress"), pool, err);
    }
    return r != TT_OK ? r
                      : read_side(policy, POLICY_EGRESS, yyjson_obj_get(spec, "egress"), pool, err);
}

/* ---- pods ---- */

bool network_policy_set_namespace(struct network_policy *policy, yyjson_val *labels, bool is_own)
{
    bool has_peers = false;
    for (size_t side = 0; side < POLICY_SIDES; side++) {
        for (size_t i = 0; i < policy->rule_count[side]; i++) {
            struct policy_rule *rule = &policy->rules[side][i];
            for (size_t j = 0; j < rule->peer_count; j++) {
                struct peer *peer = &rule->peers[j];
                peer->matches_ns = peer->namespaces != NULL
                                       ? tt_label_selector_imatch(peer->namespaces, labels)
                                       : is_own;
                has_peers |= peer->matches_ns;
            }
            has_peers |= rule->is_for_all && is_rule_cross_ns(rule, (enum policy_side)side);
        }
    }
    return has_peers;
}

static bool is_peer(const struct policy_rule *rule, const struct policy_pod *pod)
{
    for (size_t i = 0; i < rule->peer_count; i++) {
        const struct peer *peer = &rule->peers[i];
        if (peer->matches_ns &&
            (peer->pods == NULL || tt_label_selector_imatch(peer->pods, pod->labels))) {
            return true;
        }
    }
    return false;
}

/* Returns the port's entry for `number`, adding it for the pod's namespace if necessary. Returns
 * NULL if the entry exceeds a limit or the arena. */
static struct port_number *find_number(struct policy_port *port, int64_t number,
                                       const struct policy_pod *pod, struct tt_arena *arena)
{
    struct tt_str ns = pod->ns;
    struct port_number **end = &port->numbers;
    size_t count = 0, ns_count = 0;
    for (; *end != NULL; end = &(*end)->next) {
        if ((*end)->number == number) {
            return *end;
        }
        count++;
        ns_count += tt_str_eq((*end)->ns, ns);
    }
    if (ns_count == NAMESPACE_NUMBERS_MAX || (count >= NUMBERS_MAX && !pod->is_own)) {
        return NULL;
    }
    *end = tt_arena_alloc(arena, sizeof **end);
    if (*end != NULL) {
        **end = (struct port_number){.number = number, .ns = ns};
    }
    return *end;
}

static void resolve_named_port(struct policy_port *port, const struct policy_pod *pod,
                               struct address_pool *pool)
{
    int64_t number = pod->cached != NULL ? cached_pod_port(pod->cached, port->name, port->protocol)
                                         : pod_port(pod->view, port->name, port->protocol);
    struct port_number *found = number != 0 ? find_number(port, number, pod, pool->arena) : NULL;
    if (found == NULL) {
        pool->is_truncated |= number != 0;
        return;
    }
    address_set_add(&found->pods, pool, (struct address_range){pod->address, pod->address});
}

static void resolve_ports(struct policy_rule *rule, const struct policy_pod *pod,
                          struct address_pool *pool)
{
    for (size_t i = 0; i < rule->port_count; i++) {
        if (rule->ports[i].name.len > 0) {
            resolve_named_port(&rule->ports[i], pod, pool);
        }
    }
}

uint64_t network_policy_cost(const struct network_policy *policy, const struct policy_pod *pod)
{
    enum { PORT_COST = 4 };                       /* a port's fields are found by name */
    uint64_t ports = pod->cached != NULL ? 4 : 0; /* a binary search costs about as much */
    yyjson_val *root = pod->view != NULL ? pod->view->root : NULL;
    size_t i, n;
    yyjson_val *container;
    yyjson_arr_foreach(tt_json_get(root, "spec.containers"), i, n, container)
    {
        ports += 1 + yyjson_arr_size(yyjson_obj_get(container, "ports"));
    }
    return policy->size + (uint64_t)policy->requirement_count * (1 + yyjson_obj_size(pod->labels)) +
           PORT_COST * ports * policy->named_port_count;
}

bool network_policy_add_pod(struct network_policy *policy, const struct policy_pod *pod,
                            struct address_pool *pool)
{
    bool is_selected = pod->is_own && tt_label_selector_imatch(policy->pods, pod->labels);
    for (size_t side = 0; side < POLICY_SIDES; side++) {
        for (size_t i = 0; i < policy->rule_count[side]; i++) {
            struct policy_rule *rule = &policy->rules[side][i];
            bool is_other_side = is_peer(rule, pod);
            if (is_other_side) {
                address_set_add(&rule->addresses, pool,
                                (struct address_range){pod->address, pod->address});
            }
            if (side == POLICY_INGRESS ? is_selected : rule->is_for_all || is_other_side) {
                resolve_ports(rule, pod, pool);
            }
        }
    }
    return is_selected;
}

/* ---- writing ---- */

bool policy_writer_reserve(struct policy_writer *writer, size_t size)
{
    if (size > writer->left) {
        writer->is_truncated = true;
        return false;
    }
    writer->left -= size;
    return true;
}

/* Writes the set as a list of strings such as "10.0.0.1" and "10.1.0.0-10.1.255.255". */
static yyjson_mut_val *write_addresses(struct address_set *set, struct policy_writer *writer)
{
    yyjson_mut_val *list = yyjson_mut_arr(writer->doc);
    address_set_merge(set);
    for (size_t i = 0; list != NULL && i < set->count; i++) {
        char text[2 * TT_IPV4_TEXT_SIZE];
        char last[TT_IPV4_TEXT_SIZE];
        tt_ipv4_format(set->all[i].first, text);
        if (set->all[i].last != set->all[i].first) {
            size_t size = strlen(text);
            tt_ipv4_format(set->all[i].last, last);
            (void)snprintf(text + size, sizeof text - size, "-%s", last); /* always fits */
        }
        if (!policy_writer_reserve(writer, strlen(text) + 3)) {
            break;
        }
        list = yyjson_mut_arr_add_strcpy(writer->doc, list, text) ? list : NULL;
    }
    return list;
}

/* Appends a port entry. With `named`, the entry applies only to its pods and is omitted if there
 * are none. */
static bool write_port(yyjson_mut_val *list, const struct policy_port *port,
                       struct port_number *named, struct policy_writer *writer)
{
    if (!policy_writer_reserve(writer, ENTRY_SIZE)) {
        return true;
    }
    yyjson_mut_val *pods = named != NULL ? write_addresses(&named->pods, writer) : NULL;
    if (named != NULL && pods != NULL && yyjson_mut_arr_size(pods) == 0) {
        return true;
    }
    yyjson_mut_val *one =
        TT_JSON_BUILD(writer->doc, "{protocol: %, first: %, last: %}", TT_IN(port->protocol),
                      TT_IN(named != NULL ? named->number : port->first),
                      TT_IN(named != NULL ? named->number : port->last));
    return one != NULL && yyjson_mut_arr_append(list, one) &&
           (named == NULL || (pods != NULL && tt_json_put(writer->doc, one, TT_STR("pods"), pods)));
}

static yyjson_mut_val *write_ports(struct policy_rule *rule, struct policy_writer *writer)
{
    if (rule->port_count == 0) {
        return TT_JSON_BUILD(writer->doc, "[{protocol: %}]", TT_IN("All"));
    }
    yyjson_mut_val *list = yyjson_mut_arr(writer->doc);
    bool ok = list != NULL;
    for (size_t i = 0; ok && i < rule->port_count; i++) {
        struct policy_port *port = &rule->ports[i];
        ok = port->name.len > 0 || write_port(list, port, NULL, writer);
        for (struct port_number *named = port->numbers; ok && named != NULL; named = named->next) {
            ok = write_port(list, port, named, writer);
        }
    }
    return ok ? list : NULL;
}

static bool write_rule(yyjson_mut_val *list, struct policy_rule *rule, struct policy_writer *writer)
{
    if (!policy_writer_reserve(writer, ENTRY_SIZE)) {
        return true;
    }
    struct address_range any = {0, UINT32_MAX};
    struct address_set all = {.all = &any, .count = 1};
    size_t left = writer->left;
    yyjson_mut_val *peers = write_addresses(rule->is_for_all ? &all : &rule->addresses, writer);
    size_t peers_size = left - writer->left;
    yyjson_mut_val *ports = write_ports(rule, writer);
    if (peers != NULL && ports != NULL &&
        (yyjson_mut_arr_size(peers) == 0 || yyjson_mut_arr_size(ports) == 0)) {
        return true; /* the rule currently matches nothing */
    }
    /* A node repeats the peers for each port, so a small policy could stall its agent. */
    size_t rules_size = yyjson_mut_arr_size(ports) * (RULE_SIZE + peers_size);
    if (rules_size > writer->rules_left) {
        writer->is_truncated = true;
        return true;
    }
    writer->rules_left -= rules_size;
    yyjson_mut_val *one =
        TT_JSON_BUILD(writer->doc, "{peers: %, ports: %}", TT_IN(peers), TT_IN(ports));
    return one != NULL && yyjson_mut_arr_append(list, one);
}

yyjson_mut_val *network_policy_write(struct network_policy *policy, struct policy_writer *writer)
{
    yyjson_mut_val *lists[POLICY_SIDES];
    bool ok = true;
    for (size_t side = 0; side < POLICY_SIDES; side++) {
        lists[side] = yyjson_mut_arr(writer->doc);
        for (size_t i = 0; ok && policy->isolates[side] && i < policy->rule_count[side]; i++) {
            ok = lists[side] != NULL && write_rule(lists[side], &policy->rules[side][i], writer);
        }
    }
    if (!ok) {
        return NULL;
    }
    return TT_JSON_BUILD(writer->doc, "{name: %, ingress: %, egress: %}", TT_IN(policy->name),
                         TT_IN(lists[POLICY_INGRESS]), TT_IN(lists[POLICY_EGRESS]));
}
