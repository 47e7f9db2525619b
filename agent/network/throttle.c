/* Each namespace with pods on the node has an account and ruleset sections with its rate limits.
 *
 * Every second, a tick collects the drop counters of those sections and reads the number of tracked
 * connections. If the table is more than half full, or if pods were removed, a worker thread scans
 * it. A namespace beyond its share then gets a rule that drops its new connections. The limit on
 * the connection rate bounds what a namespace can add between two scans.
 *
 * The namespaces of other nodes' pods are unknown here. If the table is nearly full, the scan
 * therefore deletes the entries of the remote pods and nodes that have the most (ADR 0553).
 *
 * A scan also counts the SNAT ports (snat.c). For that purpose, a scan runs at most every
 * RESCAN_TICKS, if pods have opened many masqueraded connections or a namespace exceeds its share.
 *
 * A failed scan leaves the namespaces' rules unchanged. */
#include "agent/network/throttle.h"

#include <endian.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "agent/network/conntrack.h"
#include "agent/network/netlink.h"
#include "agent/network/peers.h"
#include "agent/network/snat.h"
#include "base/cell.h"
#include "base/cidr.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"

enum {
    PODS_MAX = 4096,
    NAME_SIZE = 64,
    TEXT_MAX = 4 << 20,
    REPORTED_MAX = 256, /* namespaces in the metrics */
    TICK_MS = 1000,
    NS_PER_MS = 1000000,
    DNS_PACKETS_PER_S = 10000,
    DNS_PACKETS_BURST = 2000,
    DNS_CONNECTIONS_PER_S = 2000,
    DNS_CONNECTIONS_BURST = 256,
    DNS_DATAGRAM_SIZE_MAX = 1500,
    /* These rates bound a namespace's part of the reassembly memory (node_link.c). */
    FRAGMENTS_PER_S = 2000,
    FRAGMENTS_BURST = 1000,
    FRAGMENT_BYTES_PER_S = 3 << 20,
    ICMP_FRAGMENTS_PER_S = 200, /* the largest ping has about 50 in each direction */
    ICMP_FRAGMENTS_BURST = 400,
    /* Fractions of the connection tracking table: */
    RATE_DIVISOR = 8,    /* new connections of a namespace per second, and their burst */
    FLOOR_DIVISOR = 16,  /* entries that a namespace may always hold */
    FREE_DIVISOR = 8,    /* free entries below which those of other nodes are evicted */
    GROWTH_DIVISOR = 64, /* growth that causes a scan before RESCAN_TICKS have passed */
    RESCAN_TICKS = 5,
    SNAT_RESCAN_COUNT = 1024, /* new masqueraded connections that cause a scan */
    SNAT_PORTS_MAX = 1 << 21, /* that a scan counts */
    SNAT_RATES_SIZE = 512,    /* of a namespace's set of token buckets, with a margin */
};
static const char *const limit_names[THROTTLE_LIMITS] = {
    "dns_rate",   "connection_rate", "conntrack",    "fragment_rate",
    "snat_ports", "dns_cpu",         "dns_forwards", "dns_connections"};

/* The sections of a namespace, in the order of their removal. They are separate so that a tenant
 * cannot refill the rate limits' buckets by creating pods. */
enum section { PODS, LIMITS, SNAT, CHAINS, SECTIONS };
static const char *const section_names[SECTIONS] = {"throttle-pods", "throttle", "throttle-snat",
                                                    "throttle-chains"};

struct usage {
    char name[NAME_SIZE]; /* the namespace */
    uint64_t throttled[THROTTLE_LIMITS];
};
struct report {
    size_t count;
    struct usage all[REPORTED_MAX];
};
struct account {
    struct usage usage;
    uint64_t id;
    uint64_t full_ns; /* when its bucket of time is full again */
    uint64_t entries; /* tracked connections at the last scan */
    size_t pod_count; /* at 0, throttle_apply removes the account */
    bool is_blocked;  /* it exceeds its share of the connection tracking table */
    bool is_changed;  /* its sections are outdated */
};
/* The worker thread owns `sources` and the results while a scan runs. */
struct scan {
    uv_work_t work;
    struct tt_map *sources; /* owned; address -> struct conntrack_source; NULL = no scan runs */
    struct peers *peers;    /* borrowed */
    uint64_t deleted;       /* result: the evicted entries of other nodes */
    uint64_t total;         /* result: the remaining entries */
    uint64_t masqueraded;   /* the throttle's count when the scan began */
    struct tt_buf snat;     /* result: see snat_restrict */
    struct tt_err err;      /* result */
};
struct throttle {
    struct tt_loop *loop; /* borrowed; NULL unless started */
    const char *table;    /* borrowed */
    void (*changed)(void *ctx);
    void *ctx;
    struct tt_map *accounts; /* owned; namespace -> struct account */
    struct tt_map *pods;     /* owned; address -> borrowed account */
    struct tt_map *released; /* owned; addresses whose entries are not yet deleted */
    struct account others;   /* of all addresses that are not in `pods` */
    uint64_t last_id;
    struct tt_cell *report; /* owned; a struct report */
    struct tt_timer tick;
    uint64_t table_size;  /* of connection tracking; 0 = unknown or unlimited */
    uint64_t scan_count;  /* its entries when the last scan began */
    unsigned scan_ticks;  /* since then */
    uint64_t masqueraded; /* connections opened since the last successful scan began */
    struct tt_buf snat;   /* the restrictions from that scan */
    struct scan scan;
    /* Protects what the DNS thread uses: changes of `pods`, and each account's full_ns and its
     * counts from THROTTLE_DNS_CPU on. */
    pthread_mutex_t lock;
};

static void lock(struct throttle *throttle)
{
    (void)pthread_mutex_lock(&throttle->lock); /* a default mutex cannot fail */
}

static void unlock(struct throttle *throttle)
{
    (void)pthread_mutex_unlock(&throttle->lock); /* a default mutex cannot fail */
}

static struct tt_str key_of(const uint32_t *address)
{
    return tt_str((const char *)address, sizeof *address);
}

static struct account *account_of(struct throttle *throttle, uint32_t address)
{
    struct account *account = tt_map_get(throttle->pods, key_of(&address));
    return account != NULL ? account : &throttle->others;
}

static struct account *next_account(const struct throttle *throttle, size_t *cursor)
{
    struct tt_str key;
    void *value;
    return tt_map_next(throttle->accounts, cursor, &key, &value) ? value : NULL;
}

/* ---- pods ---- */

void throttle_remove_pod(struct throttle *throttle, uint32_t address)
{
    struct account *account = tt_map_get(throttle->pods, key_of(&address));
    if (account != NULL) {
        account->pod_count--;
        account->is_changed = true;
        lock(throttle);
        (void)tt_map_remove(throttle->pods, key_of(&address)); /* always present */
        unlock(throttle);
        /* If the map is full, the entries expire by themselves. */
        TT_IGNORE(tt_map_set(throttle->released, key_of(&address), throttle, NULL));
    }
}

void throttle_add_pod(struct throttle *throttle, uint32_t address, struct tt_str name)
{
    struct tt_str ns = TT_STR("");
    if (!tt_str_cut(&name, '/', &ns) || ns.len == 0 || ns.len >= NAME_SIZE) {
        return; /* not a pod of this cluster */
    }
    throttle_remove_pod(throttle, address);
    (void)tt_map_remove(throttle->released, key_of(&address)); /* may be absent */
    struct account *account = tt_map_get(throttle->accounts, ns);
    if (account == NULL) {
        account = TT_NEW(struct account);
        account->id = ++throttle->last_id;
        memcpy(account->usage.name, ns.ptr, ns.len);
        if (tt_map_set(throttle->accounts, ns, account, NULL) != TT_OK) {
            tt_free(account); /* a node has fewer pods */
            return;
        }
    }
    lock(throttle);
    account->pod_count += tt_map_set(throttle->pods, key_of(&address), account, NULL) == TT_OK;
    unlock(throttle);
    account->is_changed = true;
}

/* ---- the DNS server's time ---- */

uint64_t throttle_account(struct throttle *throttle, uint32_t address)
{
    lock(throttle);
    uint64_t id = account_of(throttle, address)->id;
    unlock(throttle);
    return id;
}

uint64_t throttle_wait_ms(struct throttle *throttle, uint32_t address, uint64_t now_ms)
{
    lock(throttle);
    uint64_t full_ms = account_of(throttle, address)->full_ns / NS_PER_MS;
    unlock(throttle);
    uint64_t empty_ms = now_ms + (uint64_t)THROTTLE_CPU_BURST_MS * THROTTLE_CPU_DIVISOR;
    return full_ms > empty_ms ? full_ms - empty_ms : 0;
}

void throttle_charge(struct throttle *throttle, uint32_t address, uint64_t cpu_ns, uint64_t now_ms)
{
    lock(throttle);
    struct account *account = account_of(throttle, address);
    account->full_ns =
        tt_u64_max(account->full_ns, now_ms * NS_PER_MS) + cpu_ns * THROTTLE_CPU_DIVISOR;
    unlock(throttle);
}

uint64_t throttle_elapsed_ns(uint64_t began_ns)
{
    return tt_u64_min(tt_clock_ns(tt_clock_real()) - began_ns,
                      (uint64_t)THROTTLE_CPU_BURST_MS * NS_PER_MS / 2);
}

/* ---- metrics ---- */

void throttle_count(struct throttle *throttle, uint32_t address, enum throttle_limit limit)
{
    lock(throttle);
    account_of(throttle, address)->usage.throttled[limit]++;
    unlock(throttle);
}

static struct tt_str find_text(struct tt_str attributes, uint16_t type)
{
    struct tt_str text = netlink_find(attributes, type);
    return tt_str(text.ptr, strnlen(text.ptr, text.len));
}

/* Adds the nftables counter LIMIT/NAMESPACE to its account, and SNAT_COUNTER to the throttle. */
static int add_counter(void *ctx, struct tt_str body)
{
    struct throttle *throttle = ctx;
    struct tt_str object = tt_str_skip(body, sizeof(struct nfgenmsg));
    struct tt_str value = netlink_find(netlink_find(object, NFTA_OBJ_DATA), NFTA_COUNTER_PACKETS);
    struct tt_str ns = find_text(object, NFTA_OBJ_NAME), limit = TT_STR("");
    uint64_t packets;
    if (value.len != sizeof packets) {
        return TT_OK;
    }
    memcpy(&packets, value.ptr, sizeof packets);
    throttle->masqueraded += tt_str_eq_c(ns, SNAT_COUNTER) ? be64toh(packets) : 0;
    if (!tt_str_cut(&ns, '/', &limit) || ns.len == 0) {
        return TT_OK;
    }
    struct account *account = tt_map_get(throttle->accounts, ns);
    for (size_t i = 0; account != NULL && i < THROTTLE_DNS_CPU; i++) {
        account->usage.throttled[i] += tt_str_eq_c(limit, limit_names[i]) ? be64toh(packets) : 0;
    }
    return TT_OK;
}

/* Moves the values of the nftables counters to the accounts. After an error, the next call does. */
static void collect_counters(struct throttle *throttle)
{
    struct netlink netlink;
    const struct nfgenmsg header = {.nfgen_family = NFPROTO_IPV4};
    if (netlink_open_netfilter(&netlink, NULL) != TT_OK) {
        return;
    }
    netlink_begin(&netlink, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETOBJ_RESET, NLM_F_DUMP, &header,
                  sizeof header);
    netlink_text(&netlink, NFTA_OBJ_TABLE, throttle->table);
    netlink_u32(&netlink, NFTA_OBJ_TYPE, htobe32(NFT_OBJECT_COUNTER));
    TT_IGNORE(netlink_dump(&netlink, add_counter, throttle, NULL));
    netlink_close(&netlink);
}

static void publish(struct throttle *throttle)
{
    TT_AUTO_FREE struct report *report = TT_NEW(struct report);
    size_t cursor = 0;
    lock(throttle);
    for (const struct account *account = &throttle->others;
         account != NULL && report->count < REPORTED_MAX;
         account = next_account(throttle, &cursor)) {
        report->all[report->count++] = account->usage;
    }
    unlock(throttle);
    tt_cell_write(throttle->report, report);
}

void throttle_write_metrics(struct throttle *throttle, struct tt_buf *out)
{
    TT_AUTO_FREE struct report *report = TT_NEW(struct report);
    tt_cell_read(throttle->report, report);
    tt_buf_c(out, "# HELP tutti_network_throttled_total Packets, queries and connections that a "
                  "namespace's limit dropped, delayed or denied reserved SNAT ports.\n"
                  "# TYPE tutti_network_throttled_total counter\n");
    for (size_t i = 0; i < report->count; i++) {
        for (size_t limit = 0; limit < THROTTLE_LIMITS; limit++) {
            const struct usage *usage = &report->all[i];
            if (usage->throttled[limit] > 0) {
                tt_buf_printf(
                    out,
                    "tutti_network_throttled_total{limit=\"%s\",namespace=\"%s\"} %" PRIu64 "\n",
                    limit_names[limit], usage->name, usage->throttled[limit]);
            }
        }
    }
}

/* ---- rules ---- */

/* Appends the rules of the chains dns/NAMESPACE and connections/NAMESPACE. */
static void write_limits(const struct throttle *throttle, const struct account *account,
                         struct tt_buf *out)
{
    char dns[2 * NAME_SIZE], connections[2 * NAME_SIZE];
    const char *table = throttle->table, *ns = account->usage.name;
    uint64_t rate = throttle->table_size / RATE_DIVISOR;
    (void)snprintf(dns, sizeof dns, "counter name \"dns_rate/%s\" drop", ns); /* both fit */
    (void)snprintf(connections, sizeof connections, "counter name \"%s/%s\" drop",
                   limit_names[account->is_blocked ? THROTTLE_CONNTRACK : THROTTLE_CONNECTION_RATE],
                   ns);
    tt_buf_printf(out, "add rule ip %s dns/%s udp length > %d %s\n", table, ns,
                  DNS_DATAGRAM_SIZE_MAX, dns);
    tt_buf_printf(out,
                  "add rule ip %s dns/%s tcp flags & syn == syn "
                  "limit rate over %d/second burst %d packets %s\n",
                  table, ns, DNS_CONNECTIONS_PER_S, DNS_CONNECTIONS_BURST, dns);
    tt_buf_printf(out, "add rule ip %s dns/%s limit rate over %d/second burst %d packets %s\n",
                  table, ns, DNS_PACKETS_PER_S, DNS_PACKETS_BURST, dns);
    if (account->is_blocked) {
        tt_buf_printf(out, "add rule ip %s connections/%s %s\n", table, ns, connections);
    } else if (rate > 0) {
        tt_buf_printf(out,
                      "add rule ip %s connections/%s limit rate over %" PRIu64
                      "/second burst %" PRIu64 " packets %s\n",
                      table, ns, rate, rate, connections);
    }
}

/* Appends the rules of the chain fragments/NAMESPACE. */
static void write_fragment_limits(const char *table, const char *ns, struct tt_buf *out)
{
    /* Replies to the large pings of other namespaces must not exhaust the limits below. */
    tt_buf_printf(out,
                  "add rule ip %s fragments/%s ip protocol icmp limit rate over %d/second "
                  "burst %d packets counter name \"fragment_rate/%s\" drop\n",
                  table, ns, ICMP_FRAGMENTS_PER_S, ICMP_FRAGMENTS_BURST, ns);
    tt_buf_printf(out,
                  "add rule ip %s fragments/%s limit rate over %d/second burst %d packets "
                  "counter name \"fragment_rate/%s\" drop\n",
                  table, ns, FRAGMENTS_PER_S, FRAGMENTS_BURST, ns);
    tt_buf_printf(out,
                  "add rule ip %s fragments/%s limit rate over %d bytes/second "
                  "counter name \"fragment_rate/%s\" drop\n",
                  table, ns, FRAGMENT_BYTES_PER_S, ns);
}

/* Appends the pods' entries in the verdict map `kind`, and the commands that remove them. */
static void write_pods(const struct throttle *throttle, const struct account *account,
                       const char *kind, struct tt_buf *add, struct tt_buf *remove)
{
    const char *table = throttle->table, *ns = account->usage.name;
    struct tt_str key;
    void *value;
    for (size_t cursor = 0; tt_map_next(throttle->pods, &cursor, &key, &value);) {
        char text[TT_IPV4_TEXT_SIZE];
        uint32_t address;
        if (value == account) {
            memcpy(&address, key.ptr, sizeof address);
            tt_ipv4_format(address, text);
            tt_buf_printf(add, "add element ip %s %s { %s : jump %s/%s }\n", table, kind, text,
                          kind, ns);
            tt_buf_printf(remove, "delete element ip %s %s { %s }\n", table, kind, text);
        }
    }
}

static void write_counter(const char *table, enum throttle_limit limit, const char *ns,
                          struct tt_buf *add, struct tt_buf *remove)
{
    tt_buf_printf(add, "add counter ip %s %s/%s\n", table, limit_names[limit], ns);
    tt_buf_printf(remove, "delete counter ip %s %s/%s\n", table, limit_names[limit], ns);
}

static void write_section(const struct throttle *throttle, const struct account *account,
                          enum section section, struct tt_buf *add, struct tt_buf *remove)
{
    static const struct {
        const char *name;
        enum section rules; /* the section that fills the chain */
    } kinds[] = {
        {"dns", LIMITS}, {"connections", LIMITS}, {"fragments", LIMITS}, {"snat_limits", SNAT}};
    const char *table = throttle->table, *ns = account->usage.name;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        /* Each section adds the chains, because sections are added in any order. */
        tt_buf_printf(add, "add chain ip %s %s/%s\n", table, kinds[i].name, ns);
        if (section == PODS) {
            write_pods(throttle, account, kinds[i].name, add, remove);
        } else if (section == CHAINS || section == kinds[i].rules) {
            tt_buf_printf(remove, "%s chain ip %s %s/%s\n", section == CHAINS ? "delete" : "flush",
                          table, kinds[i].name, ns);
        }
    }
    if (section == SNAT || section == CHAINS) {
        tt_buf_printf(add,
                      "add set ip %s snat_rates/%s { type ipv4_addr; flags dynamic; size %d; }\n",
                      table, ns, SNAT_RATES_SIZE);
    }
    if (section == LIMITS) {
        for (enum throttle_limit limit = 0; limit < THROTTLE_SNAT_PORTS; limit++) {
            write_counter(table, limit, ns, add, remove);
        }
        write_limits(throttle, account, add);
        write_fragment_limits(table, ns, add);
    } else if (section == SNAT) {
        write_counter(table, THROTTLE_SNAT_PORTS, ns, add, remove);
        snat_write_namespace(table, ns, account->id, &throttle->snat, add);
    } else if (section == CHAINS) {
        tt_buf_printf(remove, "delete set ip %s snat_rates/%s\n", table, ns);
    }
}

static int put_sections(const struct throttle *throttle, const struct account *account,
                        struct ruleset *rules, struct tt_err *err)
{
    int r = TT_OK;
    for (enum section section = PODS; r == TT_OK && section < SECTIONS; section++) {
        TT_AUTO_BUF struct tt_buf add;
        TT_AUTO_BUF struct tt_buf remove;
        tt_buf_init(&add, TEXT_MAX);
        tt_buf_init(&remove, TEXT_MAX);
        write_section(throttle, account, section, &add, &remove);
        TT_ASSERT(tt_buf_ok(&add) && tt_buf_ok(&remove)); /* pods and restrictions are bounded */
        const struct ruleset_scripts desired = {tt_buf_view(&add), tt_buf_view(&remove)};
        const struct ruleset_scripts fallback = {TT_STR(""), TT_STR("")};
        r = ruleset_put_guarded(rules, section_names[section], tt_str_c(account->usage.name),
                                &desired, &fallback, err);
    }
    return r;
}

static int put_crowded(const struct throttle *throttle, struct ruleset *rules, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf add;
    TT_AUTO_BUF struct tt_buf remove;
    tt_buf_init(&add, TEXT_MAX);
    tt_buf_init(&remove, TEXT_MAX);
    snat_write_crowded(throttle->table, &throttle->snat, &add);
    tt_buf_printf(&remove, "flush set ip %s snat_crowded\n", throttle->table);
    TT_ASSERT(tt_buf_ok(&add) && tt_buf_ok(&remove)); /* SNAT_PORTS_MAX bounds the restrictions */
    const struct ruleset_scripts desired = {tt_buf_view(&add), tt_buf_view(&remove)};
    const struct ruleset_scripts fallback = {TT_STR(""), TT_STR("")};
    return ruleset_put_guarded(rules, "throttle-node", TT_STR("snat"), &desired, &fallback, err);
}

static void remove_account(struct throttle *throttle, const struct account *account,
                           struct ruleset *rules)
{
    const struct usage usage = account->usage; /* the map reads the key while freeing */
    for (size_t i = 0; i < SECTIONS; i++) {
        ruleset_drop(rules, section_names[i], tt_str_c(usage.name));
    }
    (void)tt_map_remove(throttle->accounts, tt_str_c(usage.name)); /* always present */
}

int throttle_apply(struct throttle *throttle, struct ruleset *rules, bool is_new,
                   struct tt_err *err)
{
    struct account *account;
    bool is_collected = false;
    for (size_t cursor = 0; (account = next_account(throttle, &cursor)) != NULL;) {
        if (account->is_changed && !is_collected) {
            collect_counters(throttle); /* replacing a section resets its counters */
            is_collected = true;
        }
        if (account->pod_count == 0) {
            remove_account(throttle, account, rules);
        } else if (account->is_changed || is_new) {
            int r = put_sections(throttle, account, rules, err);
            if (r != TT_OK) {
                return r;
            }
            account->is_changed = false;
        }
    }
    return put_crowded(throttle, rules, err);
}

/* ---- connection tracking ---- */

bool throttle_exceeds_share(uint64_t own, uint64_t total, uint64_t size)
{
    return size > 0 && own > size / FLOOR_DIVISOR && own + total > size;
}

/* Blocks the namespaces beyond their share of `total` entries, and unblocks the others. */
static void update_blocked(struct throttle *throttle, uint64_t total)
{
    struct account *account;
    bool is_changed = false;
    for (size_t cursor = 0; (account = next_account(throttle, &cursor)) != NULL;) {
        bool is_blocked = throttle_exceeds_share(tt_u64_min(account->entries, total), total,
                                                 throttle->table_size);
        if (is_blocked && !account->is_blocked) {
            TT_LOG(TT_LOG_WARN, "network",
                   "a namespace exceeds its share of the connection tracking table; dropping its "
                   "new connections",
                   TT_F_C("name", account->usage.name));
        }
        account->is_changed |= is_blocked != account->is_blocked;
        account->is_blocked = is_blocked;
        is_changed |= account->is_changed;
    }
    if (is_changed) {
        throttle->changed(throttle->ctx);
    }
}

/* Replaces the restrictions of SNAT ports with `next`. */
static void update_snat(struct throttle *throttle, const struct tt_buf *next)
{
    struct account *account;
    if (!tt_str_eq(tt_buf_view(next), tt_buf_view(&throttle->snat))) {
        tt_buf_reset(&throttle->snat);
        tt_buf_str(&throttle->snat, tt_buf_view(next));
        for (size_t cursor = 0; (account = next_account(throttle, &cursor)) != NULL;) {
            account->is_changed = true;
        }
        throttle->changed(throttle->ctx);
    }
}

/* Counts the entries and the SNAT ports of the scan's sources. */
static int count_sources(struct scan *scan)
{
    TT_AUTO_BUF struct tt_buf ports;
    tt_buf_init(&ports, SNAT_PORTS_MAX * sizeof(struct conntrack_snat_port));
    int r = conntrack_count_sources(scan->sources, &ports, &scan->total, &scan->err);
    tt_buf_reset(&scan->snat);
    snat_restrict((void *)ports.ptr, ports.len / sizeof(struct conntrack_snat_port), &scan->snat);
    return r;
}

static void run_scan(uv_work_t *work)
{
    struct scan *scan = TT_CONTAINER_OF(work, struct scan, work);
    uint64_t size = conntrack_table_size();
    scan->deleted = 0;
    int r = count_sources(scan);
    if (r != TT_OK || size == 0 || scan->total <= size - size / FREE_DIVISOR) {
        return;
    }
    size_t count = 0;
    TT_AUTO_FREE struct tt_cidr *ranges = peers_list(scan->peers, &count);
    if (count > PEERS_OWN_COUNT) {
        TT_IGNORE(conntrack_evict(ranges + PEERS_OWN_COUNT, count - PEERS_OWN_COUNT,
                                  size / FREE_DIVISOR, &scan->deleted,
                                  &scan->err)); /* kept in err */
    }
    scan->total -= tt_u64_min(scan->deleted, scan->total);
}

static void count_entries(struct throttle *throttle)
{
    struct account *account;
    struct tt_str key;
    void *value;
    for (size_t cursor = 0; (account = next_account(throttle, &cursor)) != NULL;) {
        account->entries = 0;
    }
    for (size_t cursor = 0; tt_map_next(throttle->scan.sources, &cursor, &key, &value);) {
        account = tt_map_get(throttle->pods, key);
        if (account != NULL) {
            account->entries += ((const struct conntrack_source *)value)->count;
        }
    }
}

static void scan_done(uv_work_t *work, int status)
{
    struct throttle *throttle = TT_CONTAINER_OF(work, struct throttle, scan.work);
    struct scan *scan = &throttle->scan;
    if (scan->err.code != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to count the tracked connections of namespaces",
               TT_F_ERR(&scan->err));
    } else if (status == 0 && throttle->loop != NULL) {
        count_entries(throttle);
        update_blocked(throttle, scan->total);
        update_snat(throttle, &scan->snat);
        throttle->masqueraded -= scan->masqueraded;
        throttle->scan_count -= tt_u64_min(scan->deleted, throttle->scan_count);
    }
    if (scan->deleted > 0) {
        TT_LOG(TT_LOG_WARN, "network",
               "the connection tracking table is nearly full; deleted the entries of the remote "
               "pods and nodes that had the most",
               TT_F_U64("count", scan->deleted));
    }
    tt_map_free(TT_TAKE(scan->sources));
}

static void add_sources(struct scan *scan, const struct tt_map *addresses, bool is_released)
{
    struct tt_str key;
    void *value;
    for (size_t cursor = 0; tt_map_next(addresses, &cursor, &key, &value);) {
        struct conntrack_source *source = TT_NEW(struct conntrack_source);
        source->is_released = is_released;
        source->account = is_released ? 0 : ((const struct account *)value)->id;
        int r = tt_map_set(scan->sources, key, source, NULL);
        TT_ASSERT(r == TT_OK); /* it holds both maps */
    }
}

static void start_scan(struct throttle *throttle, uint64_t count)
{
    struct scan *scan = &throttle->scan;
    throttle->scan_count = count;
    throttle->scan_ticks = 0;
    scan->masqueraded = throttle->masqueraded;
    tt_err_init(&scan->err);
    scan->sources = tt_map_new((size_t)2 * PODS_MAX, tt_free);
    add_sources(scan, throttle->pods, false);
    add_sources(scan, throttle->released, true);
    tt_map_free(throttle->released);
    throttle->released = tt_map_new(PODS_MAX, NULL);
    int r = uv_queue_work(tt_loop_uv(throttle->loop), &scan->work, run_scan, scan_done);
    TT_ASSERT(r == 0); /* fails only without a callback */
}

/* Reports whether a scan can change the restrictions of SNAT ports, if the table has `count`
 * entries. */
static bool is_snat_scan_due(const struct throttle *throttle, uint64_t count)
{
    if (throttle->scan_ticks < RESCAN_TICKS) {
        return false;
    }
    if (count <= SNAT_CROWDED_COUNT) {
        return throttle->snat.len > 0;
    }
    return throttle->masqueraded >= SNAT_RESCAN_COUNT || snat_has_excess(&throttle->snat);
}

static void check_table(struct throttle *throttle)
{
    struct account *account;
    uint64_t size = conntrack_table_size(), count = conntrack_entry_count();
    for (size_t cursor = 0; (account = next_account(throttle, &cursor)) != NULL;) {
        account->is_changed |= size != throttle->table_size;
    }
    throttle->table_size = size;
    bool is_crowded = throttle_exceeds_share(count, count, size);
    bool is_due = ++throttle->scan_ticks >= RESCAN_TICKS ||
                  count > throttle->scan_count + size / GROWTH_DIVISOR;
    if (!is_crowded) {
        throttle->scan_count = 0;
        update_blocked(throttle, 0); /* no namespace can exceed its share */
    }
    if ((is_crowded && is_due) || is_snat_scan_due(throttle, count) ||
        tt_map_count(throttle->released) > 0) {
        start_scan(throttle, count);
    }
}

static void tick_fired(struct tt_timer *timer)
{
    struct throttle *throttle = TT_CONTAINER_OF(timer, struct throttle, tick);
    bool has_pods = tt_map_count(throttle->pods) > 0;
    if (has_pods) {
        collect_counters(throttle);
    }
    publish(throttle);
    if (throttle->scan.sources == NULL && (has_pods || tt_map_count(throttle->released) > 0)) {
        check_table(throttle);
    }
}

/* ---- lifecycle ---- */

struct throttle *throttle_new(struct peers *peers)
{
    struct throttle *throttle = TT_NEW(struct throttle);
    throttle->scan.peers = peers;
    tt_buf_init(&throttle->scan.snat, TEXT_MAX);
    tt_buf_init(&throttle->snat, TEXT_MAX);
    /* The first check counts the ports that pods obtained before the agent started. */
    throttle->masqueraded = SNAT_RESCAN_COUNT;
    throttle->scan_ticks = RESCAN_TICKS;
    throttle->accounts = tt_map_new(PODS_MAX, tt_free);
    throttle->pods = tt_map_new(PODS_MAX, NULL);
    throttle->released = tt_map_new(PODS_MAX, NULL);
    (void)pthread_mutex_init(&throttle->lock, NULL); /* cannot fail with default attributes */
    throttle->report = tt_cell_new(sizeof(struct report));
    return throttle;
}

void throttle_start(struct throttle *throttle, struct tt_loop *loop, const char *table,
                    void (*changed)(void *ctx), void *ctx)
{
    throttle->loop = loop;
    throttle->table = table;
    throttle->changed = changed;
    throttle->ctx = ctx;
    throttle->table_size = conntrack_table_size();
    tt_timer_init(&throttle->tick, loop, tick_fired);
    tt_timer_start(&throttle->tick, TICK_MS, TICK_MS);
}

void throttle_close(struct throttle *throttle)
{
    throttle->loop = NULL;
    tt_timer_close(&throttle->tick, NULL);
}

void throttle_free(struct throttle *throttle)
{
    if (throttle != NULL) {
        tt_map_free(throttle->accounts);
        tt_map_free(throttle->pods);
        tt_map_free(throttle->released);
        tt_buf_fini(&throttle->scan.snat);
        tt_buf_fini(&throttle->snat);
        tt_cell_free(throttle->report);
        (void)pthread_mutex_destroy(&throttle->lock); /* unlocked */
        tt_free(throttle);
    }
}
