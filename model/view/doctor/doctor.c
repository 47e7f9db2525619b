/* Implements the runbook (docs/ops/monitoring.md) as checks on one sample of the cluster's state.
 *
 * The cluster as a whole is checked first, then each server, then the nodes. A failed check writes
 * the problem and the next command. A server that does not respond gets no further findings,
 * because they would all have the same cause. */
#include "model/view/doctor/doctor.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/elide.h"
#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/json.h"
#include "model/object/condition.h"
#include "model/view/doctor/doctor_metrics.h"
#include "model/view/doctor/doctor_tenants.h"

enum {
    LAG_MAX = 10000, /* entries; same as the TuttiServerBehind alert */
    CERTIFICATE_WARN_S = 6 * 3600,
    STORE_WARN_PERCENT = 80, /* same as the TuttiStoreFilling alert */
    BACKUP_OVERDUE_S = 1800, /* same as the TuttiBackupFailing alert */
    SKEW_MAX_S = 2,          /* same as the TuttiClockSkew alert */
    NODE_SKEW_MAX_S = 120,   /* well above the age of a ready node's heartbeat */
    RECONNECTS_MAX = 100,    /* in 10 s; well above what restarting peers cause */
    INODES_MIN = 10000,      /* same as the TuttiInodesLow alert */
    TEXT_SIZE_MAX = 64 << 10,
    POOLS_MAX = 100,
    NAMESPACE_POOLS_MAX = 10, /* so that one tenant cannot hide the pools of others */
    CA_WARN_S = 30 * 24 * 3600,
};
#define DISK_FREE_MIN (UINT64_C(2) << 30)

struct findings {
    const struct tt_doctor_input *input; /* borrowed */
    struct tt_json_writer *w;            /* borrowed */
    yyjson_arr_iter leases;
    yyjson_val *lease; /* the first that is not before the current node; NULL at the end */
    bool is_outage;    /* the next finding is a failure instead of a warning */
    bool is_store_checked;
};
/* Counts of the pools with retained servers, which are visited by namespace. */
struct pool_findings {
    struct findings *findings; /* borrowed */
    char ns[64];               /* of the previous pool */
    size_t ns_count;           /* in that namespace */
    size_t reported, omitted;
};

static void TT_PRINTF(3, 0)
write_formatted(struct findings *findings, const char *key, const char *fmt, va_list args)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_vprintf(&text, fmt, args);
    tt_json_str(findings->w, key, tt_buf_view(&text));
}

/* Begins a finding, which add_hint must complete. */
static void TT_PRINTF(2, 3)
add_finding(struct findings *findings, const char *fmt, ...)
{
    va_list args;
    tt_json_object(findings->w, NULL);
    tt_json_c(findings->w, "state", findings->is_outage ? "failed" : "warning");
    findings->is_outage = false;
    va_start(args, fmt);
    write_formatted(findings, "message", fmt, args);
    va_end(args);
}

static void TT_PRINTF(2, 3)
add_hint(struct findings *findings, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    write_formatted(findings, "next", fmt, args);
    va_end(args);
    tt_json_object_end(findings->w);
}

/* Returns the value of the unlabelled sample `name`, or 0 if it is absent. */
static uint64_t sample(struct tt_str metrics, const char *name)
{
    struct tt_str line;
    uint64_t value = 0;
    while (tt_str_cut(&metrics, '\n', &line)) {
        struct tt_str word = TT_STR_NONE;
        if (tt_str_cut(&line, ' ', &word) && tt_str_eq_c(word, name)) {
            return tt_str_to_u64(line, &value) ? value : 0;
        }
    }
    return 0;
}

/* Returns a sample that servers of the previous release export as `former_name`. */
static uint64_t renamed_sample(struct tt_str metrics, const char *name, const char *former_name)
{
    uint64_t value = sample(metrics, name);
    return value != 0 ? value : sample(metrics, former_name);
}

static struct tt_str version_of(struct tt_str metrics)
{
    const struct tt_str head = TT_STR("tutti_build_info{version=\"");
    struct tt_str line;
    while (tt_str_cut(&metrics, '\n', &line)) {
        if (tt_str_starts(line, head)) {
            struct tt_str rest = tt_str_skip(line, head.len);
            struct tt_str version = TT_STR_NONE;
            (void)tt_str_cut(&rest, '"', &version);
            return version;
        }
    }
    return TT_STR_NONE;
}

/* ---- servers ---- */

static void check_disk(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    uint64_t free_bytes = sample(metrics, "tutti_disk_free_bytes");
    if (renamed_sample(metrics, "tutti_disk_pressure", "tutti_disk_short") == 1) {
        add_finding(findings, "%.*s rejects new objects: its disk is nearly full",
                    TT_STR_ARG(name));
    } else if (free_bytes > 0 && free_bytes < DISK_FREE_MIN) {
        add_finding(findings, "%.*s has %" PRIu64 " MiB of free disk space", TT_STR_ARG(name),
                    free_bytes >> 20);
    } else {
        return;
    }
    add_hint(findings,
             "free disk space, but never in the data directory: du -xsh /var/* | sort -h");
}

static void check_inodes(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    uint64_t count = sample(metrics, "tutti_disk_free_inodes");
    if (count < INODES_MIN && tt_str_find_str(metrics, TT_STR("\ntutti_disk_free_inodes ")) >= 0) {
        add_finding(findings, "%.*s has %" PRIu64 " free inodes", TT_STR_ARG(name), count);
        add_hint(findings, "delete files, but never in the data directory: du -xs --inodes /var/*");
    }
}

static bool is_nearly_full(uint64_t usage, uint64_t limit)
{
    return limit > 0 && usage > limit / 100 * STORE_WARN_PERCENT;
}

static void check_namespaces(struct findings *findings, struct tt_str metrics)
{
    const struct tt_str head = TT_STR("tutti_namespace_store_usage_bytes{namespace=\"");
    struct tt_str lines = metrics, line, ns;
    while (tt_str_cut(&lines, '\n', &line)) {
        struct tt_str rest = tt_str_skip(line, head.len);
        char name[128];
        uint64_t usage;
        if (!tt_str_starts(line, head) || !tt_str_cut(&rest, '"', &ns) ||
            !tt_str_to_u64(tt_str_skip(rest, strlen("} ")), &usage)) {
            continue;
        }
        (void)snprintf(name, sizeof name, "tutti_namespace_store_limit_bytes{namespace=\"%.*s\"}",
                       TT_STR_ARG(ns));
        uint64_t limit = sample(metrics, name);
        if (is_nearly_full(usage, limit)) {
            add_finding(findings,
                        "namespace %.*s uses %" PRIu64 " of its %" PRIu64 " MiB in the store",
                        TT_STR_ARG(ns), usage >> 20, limit >> 20);
            add_hint(findings,
                     "delete objects, or: kubectl annotate --overwrite namespace %.*s "
                     "tutti.dev/store-limit=%" PRIu64 "Mi",
                     TT_STR_ARG(ns), tt_u64_max(limit, usage) >> 19);
        }
    }
}

/* Checks the store's limits once, because all servers hold the same data. */
static void check_store(struct findings *findings, struct tt_str metrics)
{
    uint64_t usage = sample(metrics, "tutti_store_usage_bytes");
    uint64_t limit = sample(metrics, "tutti_store_limit_bytes");
    if (findings->is_store_checked || limit == 0) {
        return;
    }
    findings->is_store_checked = true;
    if (is_nearly_full(usage, limit)) {
        add_finding(findings, "the store uses %" PRIu64 " of its %" PRIu64 " MiB", usage >> 20,
                    limit >> 20);
        add_hint(findings, "delete objects, or add memory to the servers: docs/ops/capacity.md");
    }
    check_namespaces(findings, metrics);
}

static void check_memory(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    /* A server of an earlier release has no such sample. */
    if (tt_str_find_str(metrics, TT_STR("\ntutti_memory_headroom_bytes 0\n")) >= 0) {
        add_finding(findings, "%.*s is low on memory and is shedding load", TT_STR_ARG(name));
        add_hint(findings, "docs/ops/capacity.md, \"When memory is low\"");
    }
    if (tt_str_find_str(metrics, TT_STR("\ntutti_memory_read_error 1\n")) >= 0) {
        add_finding(findings, "%.*s cannot read its memory limit or usage", TT_STR_ARG(name));
        add_hint(findings, "give the server read access to /proc and /sys/fs/cgroup");
    }
}

static void check_ca(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    uint64_t expiry_s = renamed_sample(metrics, "tutti_ca_expiration_timestamp_seconds",
                                       "tutti_authority_end_seconds");
    uint64_t now_s = findings->input->now_s;
    if (expiry_s == 0 || expiry_s > now_s + CA_WARN_S) {
        return;
    }
    add_finding(findings, "the CA that issued the certificate of %.*s expires in %" PRIu64 " days",
                TT_STR_ARG(name), expiry_s > now_s ? (expiry_s - now_s) / (24 * 3600) : 0);
    add_hint(findings, "docs/ops/joining.md, \"Rotating the CA\"");
}

static void check_certificate(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    uint64_t expiry_s = renamed_sample(metrics, "tutti_certificate_expiration_timestamp_seconds",
                                       "tutti_certificate_end_seconds");
    uint64_t now_s = findings->input->now_s;
    if (expiry_s == 0 || expiry_s > now_s + CERTIFICATE_WARN_S) {
        return;
    }
    add_finding(findings,
                "the certificate of %.*s expires in %" PRIu64 " minutes and has not been renewed",
                TT_STR_ARG(name), expiry_s > now_s ? (expiry_s - now_s) / 60 : 0);
    add_hint(findings, "docs/ops/joining.md, \"Replacing an expired certificate\"");
}

static void check_encryption_key(struct findings *findings, struct tt_str name,
                                 struct tt_str metrics)
{
    if (sample(metrics, "tutti_encryption_key_missing") == 1) {
        add_finding(findings, "%.*s has no encryption key, so it rejects Secrets and Stacks",
                    TT_STR_ARG(name));
        add_hint(findings, "restart it with --encryption-key and the cluster's seal.key from "
                           "\"tuttictl pki init\": docs/ops/joining.md, \"The encryption key\"");
    } else if (sample(metrics, "tutti_encryption_key_mismatch") == 1) {
        findings->is_outage = true;
        add_finding(
            findings,
            "%.*s has the wrong encryption key, so it cannot read or write Secrets and Stacks",
            TT_STR_ARG(name));
        add_hint(findings,
                 "restart it with the cluster's key: docs/ops/joining.md, \"A wrong or lost key\"");
    }
}

static void check_backups(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    uint64_t failures = sample(metrics, "tutti_backup_consecutive_failures");
    uint64_t overdue_s = sample(metrics, "tutti_backup_overdue_seconds");
    uint64_t age_s = sample(metrics, "tutti_backup_age_seconds");
    char newest[64] = "no earlier backup is known";
    if (failures == 0 && overdue_s <= BACKUP_OVERDUE_S) {
        return;
    }
    if (age_s > 0) {
        (void)snprintf(newest, sizeof newest, "the newest is %" PRIu64 " minutes old", age_s / 60);
    }
    add_finding(findings, "the scheduled backup of %.*s %s; %s", TT_STR_ARG(name),
                failures == 0   ? "has not finished"
                : overdue_s > 0 ? "fails"
                                : "reports an error",
                newest);
    add_hint(findings, "on its host: journalctl -u tuttid-server | grep backup");
}

/* Checks the clock of server `name` against the leader's, so that one wrong clock is not reported
 * once for each pair of servers. */
static void check_clock(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    struct tt_str reference = tt_json_get_str(findings->input->status, "self");
    TT_AUTO_FREE char *head =
        tt_xasprintf("\ntutti_clock_skew_seconds{peer=\"%.*s\"} ", TT_STR_ARG(reference));
    ptrdiff_t at = tt_str_find_str(metrics, tt_str_c(head));
    struct tt_str rest = tt_str_skip(metrics, at < 0 ? metrics.len : (size_t)at + strlen(head));
    struct tt_str whole;
    int64_t skew_s = 0;
    if (tt_str_cut(&rest, '.', &whole) && tt_str_to_i64(whole, &skew_s) &&
        (skew_s >= SKEW_MAX_S || skew_s <= -SKEW_MAX_S)) {
        add_finding(findings, "clock skew: the clock of %.*s is %.*s seconds %s that of %.*s",
                    TT_STR_ARG(name), TT_STR_ARG(tt_str_skip(whole, skew_s < 0)),
                    skew_s < 0 ? "ahead of" : "behind", TT_STR_ARG(reference));
        add_hint(findings, "on both hosts: timedatectl status");
    }
}

static void check_reconnects(struct findings *findings, struct tt_str name, struct tt_str metrics)
{
    uint64_t count = sample(metrics, "tutti_peer_recent_reconnects");
    if (count > RECONNECTS_MAX) {
        add_finding(findings, "%.*s reconnected to its peers %" PRIu64 " times in 10 seconds",
                    TT_STR_ARG(name), count);
        add_hint(findings, "stop any clone of %.*s: docs/ops/recovery.md, \"A cloned server\"",
                 TT_STR_ARG(name));
    }
}

static void check_server(struct findings *findings, yyjson_val *member, struct tt_str metrics,
                         const char *tls_error)
{
    struct tt_str name = tt_json_get_str(member, "name");
    bool is_reachable = yyjson_get_bool(yyjson_obj_get(member, "reachable"));
    if (tls_error != NULL) {
        findings->is_outage = true;
        add_finding(findings, "the TLS connection to %.*s fails: %s", TT_STR_ARG(name), tls_error);
        add_hint(findings,
                 "compare the clock of %.*s with those of the other hosts (timedatectl status); if "
                 "they agree, check its certificate",
                 TT_STR_ARG(name));
        return;
    }
    if (metrics.len == 0) {
        findings->is_outage = true;
        add_finding(findings,
                    is_reachable
                        ? "the API of %.*s does not respond, although its peers can reach it"
                        : "%.*s does not respond, and its peers cannot reach it",
                    TT_STR_ARG(name));
        add_hint(
            findings,
            is_reachable
                ? "check that %.*s is reachable from the other hosts, then read the server's log"
                : "on the host of %.*s: journalctl -u tuttid-server -n 50",
            TT_STR_ARG(is_reachable ? tt_json_get_str(member, "apiAddress") : name));
        return;
    }
    uint64_t commit = (uint64_t)tt_json_get_i64(findings->input->status, "commitIndex", 0);
    uint64_t applied = sample(metrics, "tutti_raft_applied_index");
    if (!is_reachable) {
        add_finding(findings, "%.*s is running, but the leader cannot reach its peer port",
                    TT_STR_ARG(name));
        add_hint(findings, "check that the other servers can reach %.*s",
                 TT_STR_ARG(tt_json_get_str(member, "peerAddress")));
    } else if (commit > applied + LAG_MAX) {
        add_finding(findings, "%.*s is %" PRIu64 " entries behind", TT_STR_ARG(name),
                    commit - applied);
        add_hint(findings, "on its host: iostat -x 1; journalctl -u tuttid-server | grep disk");
    }
    check_reconnects(findings, name, metrics);
    check_disk(findings, name, metrics);
    check_inodes(findings, name, metrics);
    check_store(findings, metrics);
    check_certificate(findings, name, metrics);
    check_ca(findings, name, metrics);
    check_memory(findings, name, metrics);
    check_clock(findings, name, metrics);
    check_backups(findings, name, metrics);
    check_encryption_key(findings, name, metrics);
}

/* ---- the cluster ---- */

struct summary {
    uint32_t voters, healthy; /* healthy: responds, is not stalled, and the leader reaches it */
    uint64_t level;           /* highest common feature level; 0 if unknown */
    struct tt_str version;    /* the last version seen */
    bool has_version_skew;    /* the members run different versions */
};

static void summarize(const struct tt_doctor_input *input, struct summary *summary)
{
    yyjson_val *member;
    size_t i, n;
    summary->level = UINT64_MAX;
    yyjson_arr_foreach(yyjson_obj_get(input->status, "members"), i, n, member)
    {
        struct tt_str version = version_of(input->metrics[i]);
        uint64_t level = (uint64_t)tt_json_get_i64(member, "featureLevel", 0);
        bool is_voter = tt_str_eq_c(tt_json_get_str(member, "role"), "voter");
        summary->voters += is_voter;
        summary->healthy += is_voter && input->metrics[i].len > 0 &&
                            !doctor_is_stalled(input->metrics[i]) &&
                            yyjson_get_bool(yyjson_obj_get(member, "reachable"));
        summary->level = level < summary->level ? level : summary->level;
        if (version.len > 0 && summary->version.len > 0 && !tt_str_eq(version, summary->version)) {
            summary->has_version_skew = true;
        }
        summary->version = version.len > 0 ? version : summary->version;
    }
}

static void check_quorum(struct findings *findings, const struct summary *summary)
{
    yyjson_val *status = findings->input->status;
    uint32_t needed = summary->voters / 2 + 1;
    if (tt_json_get_str(status, "leader").len == 0) {
        findings->is_outage = true;
        add_finding(findings, "the cluster has no leader and cannot accept writes");
        add_hint(findings,
                 "start servers until %" PRIu32 " of %" PRIu32
                 " can reach each other; if they are permanently lost, see docs/ops/recovery.md",
                 needed, summary->voters);
    } else if (summary->voters > 1 && summary->healthy <= needed) {
        add_finding(findings, "the cluster will lose quorum if one more server fails");
        add_hint(findings, summary->healthy < summary->voters
                               ? "restore the servers listed below, and do not restart any others"
                               : "add a third server: docs/ops/joining.md");
    }
}

static void check_versions(struct findings *findings, const struct summary *summary)
{
    uint64_t level = (uint64_t)tt_json_get_i64(findings->input->status, "featureLevel", 0);
    if (summary->has_version_skew) {
        add_finding(findings, "the servers run different versions: an upgrade is incomplete");
        add_hint(findings, "resume the upgrade: ansible-playbook -i INVENTORY playbooks/site.yml");
    } else if (summary->level > level && summary->level != UINT64_MAX && level > 0) {
        add_finding(findings,
                    "all servers support feature level %" PRIu64 ", but the cluster uses %" PRIu64,
                    summary->level, level);
        add_hint(findings,
                 "tuttictl cluster finalize-upgrade, once you no longer need to roll back");
    }
}

/* ---- nodes ---- */

/* Compares the last heartbeat of a ready node, which carries the node's time, with the leader's
 * time. */
static void check_node_clock(struct findings *findings, struct tt_str name)
{
    const struct tt_doctor_input *input = findings->input;
    uint64_t server_ms, node_ms;
    while (findings->lease != NULL &&
           tt_str_cmp(tt_json_get_str(findings->lease, "metadata.name"), name) < 0) {
        findings->lease = yyjson_arr_iter_next(&findings->leases);
    }
    if (!tt_str_eq(tt_json_get_str(findings->lease, "metadata.name"), name) ||
        !tt_time_parse(tt_json_get_str(findings->lease, "spec.renewTime"), &node_ms) ||
        !tt_time_parse(tt_json_get_str(input->status, "time"), &server_ms)) {
        return;
    }
    int64_t skew_s = ((int64_t)node_ms - (int64_t)server_ms) / 1000;
    if (skew_s < -NODE_SKEW_MAX_S || skew_s > NODE_SKEW_MAX_S + (int64_t)input->leases_age_s) {
        add_finding(findings,
                    "clock skew: the last heartbeat of node %.*s is dated %jd seconds %s the "
                    "leader's time",
                    TT_STR_ARG(name), imaxabs(skew_s), skew_s < 0 ? "before" : "after");
        add_hint(findings, "on the node: timedatectl status");
    }
}

static void check_node(struct findings *findings, yyjson_val *node)
{
    struct tt_str name = tt_json_get_str(node, "metadata.name");
    yyjson_val *condition;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(node, "status.conditions"), i, n, condition)
    {
        struct tt_str type = tt_json_get_str(condition, "type");
        if (tt_str_ends(type, TT_STR("Pressure")) &&
            tt_str_eq_c(tt_json_get_str(condition, "status"), "True")) {
            add_finding(findings,
                        "node %.*s reports %.*s, so it evicts pods and accepts none: %.*s",
                        TT_STR_ARG(name), TT_STR_ARG(type),
                        TT_STR_ARG(tt_json_get_str(condition, "message")));
            add_hint(findings, "tuttictl describe node %.*s; on the node: df -h; df -i; free -h",
                     TT_STR_ARG(name));
        }
        if (tt_str_eq_c(type, "AddressMissing") &&
            tt_str_eq_c(tt_json_get_str(condition, "status"), "True")) {
            add_finding(findings,
                        "node %.*s has lost its address, so its pods are unreachable: %.*s",
                        TT_STR_ARG(name), TT_STR_ARG(tt_json_get_str(condition, "message")));
            add_hint(findings, "restore the address, or restart the agent with the new one in "
                               "--listen and --advertise");
        }
        if (!tt_str_eq_c(type, "Ready")) {
            continue;
        }
        if (tt_str_eq_c(tt_json_get_str(condition, "status"), "True")) {
            check_node_clock(findings, name);
        } else {
            add_finding(findings, "node %.*s is not ready: %.*s", TT_STR_ARG(name),
                        TT_STR_ARG(tt_json_get_str(condition, "message")));
            add_hint(findings,
                     "tuttictl why node/%.*s; on the node: journalctl -u tuttid-agent -n 50",
                     TT_STR_ARG(name));
        }
    }
}

static struct tt_str internal_ip(yyjson_val *node)
{
    yyjson_val *address;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(node, "status.addresses"), i, n, address)
    {
        if (tt_str_eq_c(tt_json_get_str(address, "type"), "InternalIP")) {
            return tt_json_get_str(address, "address");
        }
    }
    return TT_STR("");
}

/* Reports whether two nodes can share an address on purpose, on one machine or behind NAT. */
static bool can_share_address(yyjson_val *a, yyjson_val *b)
{
    const char *port = "status.daemonEndpoints.kubeletEndpoint.Port";
    return tt_condition_is_true(a, "Ready") && tt_condition_is_true(b, "Ready") &&
           tt_json_get_i64(a, port, 0) != tt_json_get_i64(b, port, 0);
}

static void check_addresses(struct findings *findings, yyjson_val *nodes)
{
    struct tt_map *owners = tt_map_new(yyjson_arr_size(nodes) + 1, NULL);
    yyjson_val *node;
    size_t i, n;
    yyjson_arr_foreach(nodes, i, n, node)
    {
        struct tt_str address = internal_ip(node);
        if (address.len == 0 || tt_str_starts(address, TT_STR("127."))) {
            continue;
        }
        yyjson_val *owner = tt_map_get(owners, address);
        if (owner == NULL) {
            TT_IGNORE(tt_map_set(owners, address, node, NULL)); /* every node fits */
        } else if (!can_share_address(owner, node)) {
            add_finding(findings,
                        "nodes %.*s and %.*s have the same address %.*s, so the pod network "
                        "excludes one of them",
                        TT_STR_ARG(tt_json_get_str(owner, "metadata.name")),
                        TT_STR_ARG(tt_json_get_str(node, "metadata.name")), TT_STR_ARG(address));
            add_hint(findings, "delete the Node whose machine no longer exists, or correct the "
                               "agent's --advertise");
        }
    }
    tt_map_free(owners);
}

/* Counts a pool of namespace `ns`, and reports whether it gets its own finding. */
static bool count_pool(struct pool_findings *pools, struct tt_str ns)
{
    if (!tt_str_eq_c(ns, pools->ns)) {
        (void)snprintf(pools->ns, sizeof pools->ns, "%.*s", TT_STR_ARG(ns));
        pools->ns_count = 0;
    }
    bool is_reported = pools->ns_count++ < NAMESPACE_POOLS_MAX && pools->reported < POOLS_MAX;
    pools->reported += is_reported;
    pools->omitted += !is_reported;
    return is_reported;
}

/* Reports a ServerPool's retained servers, in one finding. */
static int check_pool(void *ctx, yyjson_val *pool, struct tt_err *err)
{
    struct pool_findings *pools = ctx;
    struct findings *findings = pools->findings;
    struct tt_str ns = tt_json_get_str(pool, "metadata.namespace");
    struct tt_str name = tt_json_get_str(pool, "metadata.name");
    yyjson_val *member;
    size_t i, n, count = 0;
    (void)err; /* cannot fail */
    yyjson_arr_foreach(tt_json_get(pool, "status.members"), i, n, member)
    {
        count += yyjson_is_true(yyjson_obj_get(member, "retained")) &&
                 yyjson_is_true(yyjson_obj_get(member, "hasVolumes"));
    }
    if (count > 0 && count_pool(pools, ns)) {
        add_finding(findings, "serverpool %.*s/%.*s retains %zu server%s with persistent volumes",
                    TT_STR_ARG(ns), TT_STR_ARG(name), count, count == 1 ? "" : "s");
        add_hint(findings, "copy the data, then delete each Server: "
                           "docs/guides/infrastructure/server-pool-volumes.md");
    }
    return TT_OK;
}

static void check_pools(struct findings *findings, const struct tt_view_reader *reader)
{
    const struct tt_view_list list = {TT_STR("infra.tutti.dev/v1"), TT_STR("serverpools"),
                                      .mentions = TT_STR("retained")};
    struct pool_findings pools = {.findings = findings};
    struct tt_err err;
    tt_err_init(&err);
    int r = reader->each(reader->ctx, &list, check_pool, &pools, &err);
    if (r != TT_OK && r != TT_EFORBIDDEN) {
        TT_AUTO_FREE char *cause = tt_err_text(&err);
        add_finding(findings, "not all serverpools were checked for retained servers: %s", cause);
    } else if (pools.omitted > 0) {
        add_finding(findings, "further serverpools that retain servers: %zu", pools.omitted);
    } else {
        return;
    }
    add_hint(findings, "tuttictl get serverpools -A -o yaml");
}

/* ---- controllers ---- */

static void check_controllers(struct findings *findings, yyjson_val *member, struct tt_str metrics)
{
    uint64_t count = sample(metrics, "tutti_controllers_disabled");
    if (count > 0) {
        add_finding(findings, "%.*s does not run %" PRIu64 " of the controllers when it leads",
                    TT_STR_ARG(tt_json_get_str(member, "name")), count);
        add_hint(findings, "remove --controllers from its configuration and restart it");
    }
}

static void check_quarantine(struct findings *findings, yyjson_val *quarantine)
{
    yyjson_val *spec = yyjson_obj_get(quarantine, "spec");
    struct tt_str resource = tt_json_get_str(spec, "object.resource");
    struct tt_str ns = tt_json_get_str(spec, "object.namespace");
    struct tt_str name = tt_json_get_str(spec, resource.len > 0 ? "object.name" : "key");
    resource = resource.len > 0 ? resource : TT_STR("key");
    struct tt_str phase = tt_json_get_str(quarantine, "status.phase");
    struct tt_str message = tt_json_get_str(quarantine, "status.message");
    add_finding(findings,
                "%.*s %.*s%s%.*s %s quarantined: the %.*s controller crashed %.*s with %.*s%s%.*s",
                TT_STR_ARG(resource), TT_STR_ARG(ns), ns.len > 0 ? "/" : "", TT_STR_ARG(name),
                tt_str_eq_c(phase, "Released") ? "was" : "is",
                TT_STR_ARG(tt_json_get_str(spec, "controller")),
                TT_STR_ARG(tt_json_get_str(spec, "server")),
                TT_STR_ARG(tt_json_get_str(spec, "signal")), message.len > 0 ? "; " : "",
                TT_STR_ARG(message));
    if (tt_str_eq_c(phase, "Recovering")) {
        add_hint(findings, "start all stopped servers");
        return;
    }
    add_hint(findings, "correct or delete the cause, then run: tuttictl delete quarantine %.*s",
             TT_STR_ARG(tt_json_get_str(quarantine, "metadata.name")));
}

static void write_findings(const struct tt_doctor_input *input, struct tt_json_writer *w)
{
    struct findings findings = {
        .input = input, .w = w, .leases = yyjson_arr_iter_with(input->leases)};
    struct summary summary = {0};
    yyjson_val *value;
    size_t i, n;
    findings.lease = yyjson_arr_iter_next(&findings.leases);
    summarize(input, &summary);
    check_quorum(&findings, &summary);
    if (yyjson_is_true(yyjson_obj_get(input->status, "paused"))) {
        add_finding(&findings,
                    "external effects, executions and site deliveries are paused after a restore");
        add_hint(&findings, "tuttictl cluster plan, then tuttictl cluster resume");
    }
    yyjson_arr_foreach(yyjson_obj_get(input->status, "members"), i, n, value)
    {
        check_server(&findings, value, input->metrics[i],
                     input->tls_errors != NULL ? input->tls_errors[i] : NULL);
        check_controllers(&findings, value, input->metrics[i]);
        doctor_check_metrics(tt_json_get_str(value, "name"), input->metrics[i], w);
    }
    check_versions(&findings, &summary);
    yyjson_arr_foreach(input->quarantines, i, n, value)
    {
        check_quarantine(&findings, value);
    }
    yyjson_arr_foreach(input->nodes, i, n, value)
    {
        check_node(&findings, value);
    }
    check_addresses(&findings, input->nodes);
    if (input->reader != NULL && input->nodes != NULL) {
        check_pools(&findings, input->reader);
    }
}

static void write_server(struct tt_json_writer *w, yyjson_val *member, struct tt_str metrics)
{
    bool is_reachable = yyjson_get_bool(yyjson_obj_get(member, "reachable"));
    tt_json_object(w, NULL);
    tt_json_str(w, "name", tt_json_get_str(member, "name"));
    tt_json_c(w, "state", metrics.len == 0 ? "failed" : is_reachable ? "ready" : "warning");
    tt_json_str(w, "role", tt_json_get_str(member, "role"));
    tt_json_str(w, "version", version_of(metrics));
    tt_json_object_end(w);
}

void tt_doctor_write(const struct tt_doctor_input *input, struct tt_buf *out)
{
    struct tt_json_writer w;
    yyjson_val *member;
    size_t i, n;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "Diagnosis");
    tt_json_str(&w, "leader", tt_json_get_str(input->status, "leader"));
    tt_json_array(&w, "servers");
    yyjson_arr_foreach(yyjson_obj_get(input->status, "members"), i, n, member)
    {
        write_server(&w, member, input->metrics[i]);
    }
    tt_json_array_end(&w);
    tt_json_array(&w, "findings");
    write_findings(input, &w);
    tt_json_array_end(&w);
    tt_json_array(&w, "recommendations");
    if (input->reader != NULL && yyjson_arr_size(input->nodes) > 0) {
        doctor_check_tenants(input->reader, &w);
    }
    tt_json_array_end(&w);
    if (input->incomplete != NULL) {
        tt_json_c(&w, "incomplete", input->incomplete);
    }
    tt_json_object_end(&w);
}
