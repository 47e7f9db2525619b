/* Packets traverse two base chains (pod_rules.c), one for the sender and one for the receiver. For
 * an isolated pod, a verdict map continues from there:
 *   pod address -> entering-ADDRESS: jump to each of the pod's policies, then drop
 *   policy      -> entering/NAMESPACE/INDEX: accept the allowed peers
 * Only the policies of local pods are written. The policies of a namespace are one section, and
 * each pod is a child of it, so a pod starts or stops without an update of the policies. A commit
 * is atomic, so no packet sees a partial update. See ADR 0495. */
#include "agent/network/isolation.h"

#include <stdio.h>

#include "base/intmath.h"
#include "base/map.h"

enum {
    NAMESPACES_MAX = 1 << 18, /* twice the informer's limit, to include deleted ones */
    TEXT_MAX = 64 << 20,
    NAME_SIZE = 128,
    SIDES = 2,
    ARENA_MAX = 64 << 20,
    POLICIES_MAX = 1 << 14,
    SETS_MAX = 1024, /* anonymous sets of a namespace; adding one searches all sets of the table */
    POLICIES_TEXT_MAX = 6 << 20, /* of a namespace, including the chains of its pods */
    RELEASES = 4096,             /* addresses that share a slot only cause earlier updates */
    REVOCATION_MS = 10000        /* time for the leader to remove a released address */
};

static const struct side {
    const char *list;  /* key of the policy list in the object */
    const char *chain; /* chain name prefix and map name */
    const char *peer;  /* packet field with the peer's address */
} sides[SIDES] = {{"ingress", "entering", "saddr"}, {"egress", "leaving", "daddr"}};

struct ns_state {
    char *json;          /* owned; NULL if the object does not exist */
    uint64_t applied_ms; /* time of the last update of the ruleset */
    bool is_changed;     /* not yet applied to the ruleset */
    bool is_urgent;      /* the pacer cannot defer the change */
};
struct isolation {
    struct tt_map *namespaces;      /* owned; namespace -> struct ns_state */
    bool is_dirty;                  /* at least one namespace has changed */
    uint64_t released_ms[RELEASES]; /* by address modulo RELEASES; 0 = never */
};
/* A namespace's ruleset section under construction. */
struct section {
    const struct isolation_target *to;    /* borrowed */
    struct tt_str ns;                     /* borrowed */
    yyjson_val *root;                     /* the object; NULL if unusable */
    struct tt_buf policies;               /* commands that add policy chains */
    struct tt_buf remove_policies;        /* commands that delete policy chains */
    size_t pods_size;                     /* of the commands that add pod chains and elements */
    size_t set_count;                     /* anonymous sets in `policies` */
    uint8_t is_used[SIDES][POLICIES_MAX]; /* a local pod needs the policy */
};

/* ---- policies ---- */

static void policy_chain(const struct section *section, size_t side, size_t index,
                         char out[NAME_SIZE])
{
    /* Always fits. */
    (void)snprintf(out, NAME_SIZE, "%s/%.*s/%zu", sides[side].chain, TT_STR_ARG(section->ns),
                   index);
}

static bool read_range(struct tt_str text, uint32_t *ret_first, uint32_t *ret_last)
{
    struct tt_str first;
    if (tt_str_find(text, '-') < 0) {
        bool ok = tt_ipv4_parse(text, ret_first);
        *ret_last = ok ? *ret_first : 0;
        return ok;
    }
    return tt_str_cut(&text, '-', &first) && tt_ipv4_parse(first, ret_first) &&
           tt_ipv4_parse(text, ret_last) && *ret_first <= *ret_last;
}

/* Appends a match such as " ip saddr { 10.0.0.1, 10.1.0.0-10.1.0.9 }" for `count` consecutive
 * strings of a list, or nothing if they cover all addresses. Returns false if they cover none. */
static bool write_addresses(yyjson_arr_iter items, size_t count, const char *field,
                            struct tt_buf *out)
{
    size_t written = 0;
    size_t before = out->len;
    tt_buf_printf(out, " ip %s {", field);
    for (size_t i = 0; i < count; i++) {
        uint32_t first;
        uint32_t last;
        char text[TT_IPV4_TEXT_SIZE];
        if (!read_range(tt_json_str_of(yyjson_arr_iter_next(&items)), &first, &last)) {
            continue;
        }
        if (first == 0 && last == UINT32_MAX) {
            out->len = before;
            return true;
        }
        tt_ipv4_format(first, text);
        tt_buf_printf(out, "%s%s", written++ > 0 ? ", " : " ", text);
        tt_ipv4_format(last, text);
        if (last != first) {
            tt_buf_printf(out, "-%s", text);
        }
    }
    tt_buf_c(out, " }");
    return written > 0;
}

/* Appends a match such as " tcp dport 80-90". Returns false if `ports` is invalid. */
static bool write_ports(yyjson_val *ports, struct tt_buf *out)
{
    static const char *const protocols[][2] = {{"TCP", "tcp"}, {"UDP", "udp"}, {"SCTP", "sctp"}};
    struct tt_str protocol = tt_json_get_str(ports, "protocol");
    int64_t first = tt_json_get_i64(ports, "first", 0);
    int64_t last = tt_json_get_i64(ports, "last", 0);
    if (tt_str_eq_c(protocol, "All")) {
        return true;
    }
    for (size_t i = 0; i < sizeof protocols / sizeof protocols[0]; i++) {
        if (!tt_str_eq_c(protocol, protocols[i][0]) || first < 0 || last < first ||
            last > UINT16_MAX) {
            continue;
        }
        if (first == 0 && last == UINT16_MAX) {
            tt_buf_printf(out, " meta l4proto %s", protocols[i][1]);
        } else if (first == last) {
            tt_buf_printf(out, " %s dport %u", protocols[i][1], (unsigned)first);
        } else {
            tt_buf_printf(out, " %s dport %u-%u", protocols[i][1], (unsigned)first, (unsigned)last);
        }
        return true;
    }
    return false;
}

/* Returns how many addresses of `list` one rule matches: all of them while the namespace may add a
 * set, and then one, for which nftables needs no set. */
static size_t take_set(struct section *section, yyjson_val *list)
{
    size_t count = yyjson_arr_size(list);
    return count > 1 && section->set_count++ < SETS_MAX ? count : 1;
}

/* Appends the rules that accept `peers` on one entry of a policy's ports. */
static void write_accepts(struct section *section, size_t side, const char *chain,
                          yyjson_val *peers, yyjson_val *ports)
{
    struct tt_buf *out = &section->policies;
    yyjson_val *pods = yyjson_obj_get(ports, "pods");
    size_t peer_step = take_set(section, peers), pod_step = take_set(section, pods);
    size_t pod_count = pods != NULL ? yyjson_arr_size(pods) : 1;
    yyjson_arr_iter peer = yyjson_arr_iter_with(peers);
    for (size_t i = 0; i < yyjson_arr_size(peers) && tt_buf_ok(out); i += peer_step) {
        yyjson_arr_iter pod = yyjson_arr_iter_with(pods);
        for (size_t j = 0; j < pod_count; j += pod_step) {
            size_t before = out->len;
            tt_buf_printf(out, "add rule ip %s %s", section->to->table, chain);
            if (write_addresses(peer, peer_step, sides[side].peer, out) &&
                (pods == NULL || write_addresses(pod, pod_step, "daddr", out)) &&
                write_ports(ports, out)) {
                tt_buf_c(out, " accept\n");
            } else {
                out->len = before;
            }
            (void)yyjson_arr_iter_next(&pod); /* a larger step ends the loop */
        }
        (void)yyjson_arr_iter_next(&peer); /* a larger step ends the loop */
    }
}

static void write_traffic(struct section *section, size_t side, const char *chain,
                          yyjson_val *traffic)
{
    size_t i, n;
    yyjson_val *ports;
    yyjson_arr_foreach(yyjson_obj_get(traffic, "ports"), i, n, ports)
    {
        write_accepts(section, side, chain, yyjson_obj_get(traffic, "peers"), ports);
    }
}

static void write_policy(struct section *section, size_t side, size_t index, yyjson_val *policy)
{
    char chain[NAME_SIZE];
    size_t i, n;
    yyjson_val *traffic;
    policy_chain(section, side, index, chain);
    tt_buf_printf(&section->policies, "add chain ip %s %s\n", section->to->table, chain);
    tt_buf_printf(&section->remove_policies, "delete chain ip %s %s\n", section->to->table, chain);
    yyjson_arr_foreach(yyjson_obj_get(policy, sides[side].list), i, n, traffic)
    {
        write_traffic(section, side, chain, traffic);
    }
}

/* ---- pods ---- */

/* Returns the object's entry for a local pod, or NULL if it is not listed yet. */
static yyjson_val *find_pod(const struct section *section, const struct attachment *pod)
{
    size_t i, n;
    yyjson_val *item;
    struct tt_str name = tt_str_skip(tt_str_c(pod->name), section->ns.len + 1);
    yyjson_arr_foreach(yyjson_obj_get(section->root, "pods"), i, n, item)
    {
        uint32_t address;
        if (tt_ipv4_parse(tt_json_get_str(item, "address"), &address) && address == pod->address &&
            tt_str_eq(tt_json_get_str(item, "name"), name) &&
            (pod->uid[0] == '\0' || tt_str_eq_c(tt_json_get_str(item, "uid"), pod->uid))) {
            return item;
        }
    }
    return NULL;
}

static void jump_to_policies(struct section *section, size_t side, const char *chain,
                             yyjson_val *indexes, struct tt_buf *out)
{
    size_t i, n;
    yyjson_val *item;
    size_t count =
        tt_size_min(yyjson_arr_size(yyjson_obj_get(section->root, "policies")), POLICIES_MAX);
    yyjson_arr_foreach(indexes, i, n, item)
    {
        int64_t index;
        char policy[NAME_SIZE];
        if (tt_json_to_i64(item, &index) && index >= 0 && (uint64_t)index < count) {
            section->is_used[side][index] = 1;
            policy_chain(section, side, (size_t)index, policy);
            tt_buf_printf(out, "add rule ip %s %s jump %s\n", section->to->table, chain, policy);
        }
    }
}

/* Appends the rules of a pod with the object's `entry`. A NULL entry isolates the pod, and
 * then `section` may be NULL. */
static void write_pod(struct section *section, const char *table, uint32_t pod, yyjson_val *entry,
                      struct tt_buf *add, struct tt_buf *remove)
{
    char address[TT_IPV4_TEXT_SIZE];
    char chain[NAME_SIZE];
    tt_ipv4_format(pod, address);
    for (size_t side = 0; side < SIDES; side++) {
        const char *map = sides[side].chain;
        yyjson_val *indexes = entry != NULL ? yyjson_obj_get(entry, sides[side].list) : NULL;
        if (entry != NULL && yyjson_arr_size(indexes) == 0) {
            continue; /* no policy selects the pod */
        }
        (void)snprintf(chain, sizeof chain, "%s-%s", map, address); /* always fits */
        tt_buf_printf(add, "add chain ip %s %s\n", table, chain);
        if (entry != NULL) {
            jump_to_policies(section, side, chain, indexes, add);
        }
        tt_buf_printf(add, "add rule ip %s %s drop\nadd element ip %s %s { %s : goto %s }\n", table,
                      chain, table, map, address, chain);
        tt_buf_printf(remove, "delete element ip %s %s { %s }\ndelete chain ip %s %s\n", table, map,
                      address, table, chain);
    }
}

/* ---- sections ---- */

/* Returns the pod's namespace, or an empty string if its name has none. */
static struct tt_str namespace_of(const struct attachment *pod)
{
    struct tt_str name = tt_str_c(pod->name), ns = TT_STR("");
    return tt_str_find(name, '/') >= 0 && tt_str_cut(&name, '/', &ns) ? ns : TT_STR("");
}

static struct ruleset_child child_of(const struct attachment *pod)
{
    return (struct ruleset_child){"isolation", namespace_of(pod), tt_str_c(pod->sandbox)};
}

/* Puts the rules of one pod. Their fallback isolates the pod, and so does a NULL `section`. */
static int put_pod(struct section *section, const struct attachment *pod,
                   const struct isolation_target *to, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf add, remove, add_fallback, remove_fallback;
    tt_buf_init(&add, TEXT_MAX);
    tt_buf_init(&remove, TEXT_MAX);
    tt_buf_init(&add_fallback, TEXT_MAX);
    tt_buf_init(&remove_fallback, TEXT_MAX);
    yyjson_val *entry = section != NULL ? find_pod(section, pod) : NULL;
    write_pod(section, to->table, pod->address, entry, &add, &remove);
    write_pod(NULL, to->table, pod->address, NULL, &add_fallback, &remove_fallback);
    if (section != NULL) {
        section->pods_size += add.len;
    }
    const struct ruleset_child child = child_of(pod);
    const struct ruleset_scripts desired = {tt_buf_view(&add), tt_buf_view(&remove)};
    const struct ruleset_scripts fallback = {tt_buf_view(&add_fallback),
                                             tt_buf_view(&remove_fallback)};
    return ruleset_put_child(to->rules, &child, tt_buf_ok(&add) ? &desired : &fallback, &fallback,
                             err);
}

/* Puts the rules of the namespace's local pods. A NULL `section` isolates them. */
static int put_pods(struct section *section, struct tt_str ns, const struct isolation_target *to,
                    struct tt_err *err)
{
    const struct attachment *pod;
    int r = TT_OK;
    for (size_t cursor = 0; r == TT_OK && (pod = attachments_next(to->pods, &cursor)) != NULL;) {
        bool fits = section != NULL && section->pods_size <= POLICIES_TEXT_MAX;
        if (pod != to->removed && tt_str_eq(namespace_of(pod), ns)) {
            r = put_pod(fits ? section : NULL, pod, to, err);
        }
    }
    return r;
}

static void write_policies(struct section *section)
{
    size_t index, n;
    yyjson_val *policy;
    yyjson_arr_foreach(yyjson_obj_get(section->root, "policies"), index, n, policy)
    {
        for (size_t side = 0; index < POLICIES_MAX && side < SIDES; side++) {
            if (section->is_used[side][index] != 0) {
                write_policy(section, side, index, policy);
            }
        }
    }
}

/* Puts the rules for the object `root`. Fails closed: if `root` is NULL, the rules are too large or
 * nftables rejects them, all pods of the namespace are isolated. */
static int put_section(struct tt_str ns, yyjson_val *root, const struct isolation_target *to,
                       struct tt_err *err)
{
    TT_AUTO_FREE struct section *section = TT_NEW(struct section);
    section->to = to;
    section->ns = ns;
    section->root = root;
    tt_buf_init(&section->policies, POLICIES_TEXT_MAX);
    tt_buf_init(&section->remove_policies, TEXT_MAX);
    int r = put_pods(section, ns, to, err);
    write_policies(section);
    size_t size = section->policies.len + section->pods_size;
    bool fits = tt_buf_ok(&section->policies) && size <= POLICIES_TEXT_MAX;
    pacer_add(to->pacer, ns, size + 1); /* parsing is charged even if there are no rules */
    if (r == TT_OK && !fits) {
        r = put_pods(NULL, ns, to, err);
    }
    if (r == TT_OK) {
        const struct ruleset_scripts none = {TT_STR(""), TT_STR("")};
        const struct ruleset_scripts desired = {tt_buf_view(&section->policies),
                                                tt_buf_view(&section->remove_policies)};
        r = ruleset_put_guarded(to->rules, "isolation", ns, fits ? &desired : &none, &none, err);
    }
    tt_buf_fini(&section->policies);
    tt_buf_fini(&section->remove_policies);
    return r;
}

static int apply_namespace(struct tt_str ns, const struct ns_state *state,
                           const struct isolation_target *to, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, ARENA_MAX);
    yyjson_doc *doc = NULL;
    if (state->json == NULL) {
        ruleset_drop(to->rules, "isolation", ns);
        return TT_OK;
    }
    bool is_read = tt_json_read(arena, tt_str_c(state->json), &doc, NULL) == TT_OK;
    return put_section(ns, is_read ? yyjson_doc_get_root(doc) : NULL, to, err);
}

int isolation_apply(struct isolation *isolation, const struct isolation_target *target,
                    struct tt_err *err)
{
    size_t cursor = 0;
    struct tt_str ns;
    void *value;
    int r = TT_OK;
    while (r == TT_OK && tt_map_next(isolation->namespaces, &cursor, &ns, &value)) {
        struct ns_state *state = value;
        if (!target->is_new && !state->is_urgent &&
            (!state->is_changed || !pacer_has_time(target->pacer, ns))) {
            continue;
        }
        r = apply_namespace(ns, state, target, err);
        state->is_changed = r != TT_OK;
        state->is_urgent = r != TT_OK;
        state->applied_ms = tt_clock_ms(tt_clock_real());
        if (r == TT_OK && state->json == NULL) {
            (void)tt_map_remove(isolation->namespaces, ns); /* safe during iteration */
        }
    }
    isolation->is_dirty = r != TT_OK;
    return r;
}

/* ---- updates ---- */

static void mark_dirty(struct isolation *isolation, struct ns_state *state)
{
    state->is_changed = true;
    isolation->is_dirty = true;
}

void isolation_set(struct isolation *isolation, struct tt_str ns, struct tt_str json)
{
    struct ns_state *state = tt_map_get(isolation->namespaces, ns);
    if (state == NULL) {
        state = TT_NEW(struct ns_state);
        int r = tt_map_set(isolation->namespaces, ns, state, NULL);
        TT_ASSERT(r == TT_OK); /* within the informer's limit */
    }
    tt_free(state->json);
    state->json = json.len > 0 ? tt_str_xdup(json) : NULL;
    mark_dirty(isolation, state);
}

/* Marks a namespace's pending change as urgent if its applied rules may still allow the previous
 * pod with `address` as a peer. */
static void expedite_revocations(struct isolation *isolation, uint32_t address)
{
    uint64_t released_ms = isolation->released_ms[address % RELEASES];
    struct tt_str ns;
    void *value;
    for (size_t i = 0; released_ms != 0 && tt_map_next(isolation->namespaces, &i, &ns, &value);) {
        struct ns_state *state = value;
        state->is_urgent |= state->is_changed && state->applied_ms < released_ms + REVOCATION_MS;
    }
}

int isolation_add_pod(struct isolation *isolation, const struct attachment *pod,
                      const struct isolation_target *target, struct tt_err *err)
{
    struct ns_state *state = tt_map_get(isolation->namespaces, namespace_of(pod));
    expedite_revocations(isolation, pod->address);
    if (state == NULL) {
        return TT_OK;
    }
    mark_dirty(isolation, state); /* the object may already list the pod */
    return put_pod(NULL, pod, target, err);
}

void isolation_remove_pod(struct isolation *isolation, const struct isolation_target *target)
{
    const struct ruleset_child child = child_of(target->removed);
    struct ns_state *state = tt_map_get(isolation->namespaces, child.parent);
    isolation->released_ms[target->removed->address % RELEASES] = tt_clock_ms(tt_clock_real());
    ruleset_drop_child(target->rules, &child);
    if (state != NULL) {
        mark_dirty(isolation, state); /* some of its policies may now be unused */
    }
}

bool isolation_is_dirty(const struct isolation *isolation)
{
    return isolation->is_dirty;
}

/* ---- lifecycle ---- */

static void ns_state_free(void *value)
{
    struct ns_state *state = value;
    tt_free(state->json);
    tt_free(state);
}

struct isolation *isolation_new(void)
{
    struct isolation *isolation = TT_NEW(struct isolation);
    isolation->namespaces = tt_map_new(NAMESPACES_MAX, ns_state_free);
    return isolation;
}

void isolation_free(struct isolation *isolation)
{
    if (isolation != NULL) {
        tt_map_free(isolation->namespaces);
        tt_free(isolation);
    }
}
