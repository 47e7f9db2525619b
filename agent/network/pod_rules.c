/* Chains, in the order in which a packet traverses them:
 *   reassembling
 *               limits each namespace's fragments (throttle.c) before the kernel queues them
 *   spoofed     drops pod packets with a forged source or a loopback destination, and those that
 *               would lower a path MTU
 *   icmp_errors drops a pod's ICMP errors about the connections of others
 *   untracked   exempts outgoing VXLAN packets from conntrack, as `spoofed` does incoming ones
 *   wrapped     drops VXLAN packets that do not come from a cluster node
 *   wrapping    drops VXLAN packets that pods send: after SNAT they would come from a node
 *   knowing     limits the DNS server to pods and the node itself, and limits each namespace's
 *               packet rate to it (throttle.c)
 *   arriving    limits each namespace's new connections (throttle.c), and applies DNAT for cluster
 *               IPs, node ports, host ports and external addresses; as a NAT chain, it sees only
 *               the first packet of a connection
 *   asking      applies DNAT for the node's own processes; 127.0.0.1 reaches host ports
 *               but not node ports, whose endpoints may be on other nodes
 *   handing_on, sending
 *               reject traffic to Services without endpoints, so that clients fail fast, and drop
 *               pod packets that conntrack cannot translate, to which a peer would send a reset
 *   leaving, entering
 *               enforce egress and ingress policies (isolation.c) on the first packet of a
 *               connection; traffic from or to the node itself is exempt
 *   departing   applies SNAT to pod traffic that leaves the pod network (snat.c), to hairpin
 *               traffic (which the pod would otherwise drop), and to traffic forwarded to
 *               pods on other nodes (so that replies return by the same path)
 */
#include "agent/network/pod_rules.h"

#include <stdio.h>

#include "agent/network/overlay.h"
#include "agent/network/pod_link.h"
#include "agent/network/snat.h"
#include "base/log.h"
#include "model/kinds/core/service_range.h"

#define TABLE_PREFIX "tutti-"

#define SPOOFED                                                                                    \
    ("rule spoofed iifname { \"" POD_LINK_PREFIX "*\", \"" OVERLAY_LINK                            \
     "\" } fib saddr . iif oif missing drop")

/* The fib expression accepts these sources in broadcasts, for DHCP. */
#define UNSPECIFIED                                                                                \
    ("rule spoofed ip saddr 0.0.0.0/8 iifname { \"" POD_LINK_PREFIX "*\", \"" OVERLAY_LINK         \
     "\" } drop")

/* The message can name any destination, such as another node (ADR 0879). */
#define PATH_MTU                                                                                   \
    ("rule spoofed iifname \"" POD_LINK_PREFIX                                                     \
     "*\" icmp type destination-unreachable icmp code frag-needed drop")

/* Conntrack relates an error to the quoted connection regardless of its sender, and policies admit
 * related packets. */
#define POD_ERRORS                                                                                 \
    ("rule icmp_errors icmp type { destination-unreachable, source-quench, redirect, "             \
     "time-exceeded, parameter-problem } iifname \"" POD_LINK_PREFIX "*\" jump pod_errors")

/* Reassembly has the priority -400, so these rules cannot rely on the chain `spoofed`. */
#define POD_FRAGMENTS                                                                              \
    ("rule reassembling ip frag-off & 0x3fff != 0 iifname \"" POD_LINK_PREFIX "*\" jump "          \
     "pod_fragments")

#define REJECT_EXTERNAL_DNS ("rule to_dns iifname != { \"lo\", \"" POD_LINK_PREFIX "*\" } reject")
#define TO_DNS              ("rule knowing ip daddr " TT_SERVICE_DNS_TEXT " jump to_dns")
/* The DNS server's address is local, so the host port 53 would otherwise capture its queries. */
#define EXEMPT_DNS ("rule to_node ip daddr " TT_SERVICE_DNS_TEXT " return")
#define LIMIT_CONNECTIONS                                                                          \
    ("rule arriving iifname \"" POD_LINK_PREFIX "*\" ip saddr vmap @connections")
#define REJECT_NO_ENDPOINTS(chain) ("rule " chain " ip daddr " TT_SERVICE_RANGE_TEXT " reject")
#define REJECT_EXTERNAL(chain)                                                                     \
    ("rule " chain " ct state new ip daddr . meta l4proto . th dport @no_endpoints reject")
#define EXTERNAL(chain)                                                                            \
    ("rule " chain " ip daddr . meta l4proto . th dport vmap @external_services")
#define ADDRESS_PORTS                                                                              \
    "map address_ports { type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service; }"

/* A pod's script has one line for its address and one for each host port. */
enum { TEXT_MAX = (1 + ATTACHMENT_PORTS_MAX) * (POD_RULES_TABLE_SIZE + 128) };

void pod_rules_table(const char *node_name, char out[POD_RULES_TABLE_SIZE])
{
    (void)snprintf(out, POD_RULES_TABLE_SIZE, TABLE_PREFIX "%s", node_name); /* may truncate */
}

void pod_rules_delete_stale_tables(struct ruleset *ruleset)
{
    struct tt_err err;
    tt_err_init(&err);
    /* The chain distinguishes them from an administrator's table, such as "tutti-firewall". */
    if (ruleset_delete_other_tables(ruleset, TABLE_PREFIX, "handing_on", &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to delete stale nftables tables", TT_F_ERR(&err));
    }
}

static void add_lines(const char *table, const char *const *lines, size_t count, struct tt_buf *out)
{
    for (size_t i = 0; i < count; i++) {
        struct tt_str rest = tt_str_c(lines[i]);
        struct tt_str what = TT_STR("");
        TT_IGNORE(tt_str_cut(&rest, ' ', &what)); /* every line has a space */
        tt_buf_printf(out, "add %.*s ip %s %.*s\n", TT_STR_ARG(what), table, TT_STR_ARG(rest));
    }
}

/* Lets the node's processes reach pods from loopback addresses, and blocks the reverse. */
static void add_loopback(const char *table, const char *node, struct tt_buf *out)
{
    tt_buf_printf(
        out, "add rule ip %s spoofed iifname \"" POD_LINK_PREFIX "*\" ip daddr 127.0.0.0/8 drop\n",
        table);
    tt_buf_printf(out,
                  "add rule ip %s departing oifname \"" POD_LINK_PREFIX
                  "*\" ip saddr 127.0.0.0/8 snat to %s\n",
                  table, node);
}

/* Ensures that only nodes send VXLAN packets. */
static void add_overlay(const char *table, struct tt_buf *out)
{
    tt_buf_printf(out,
                  "add rule ip %s wrapping iifname { \"" POD_LINK_PREFIX "*\", \"" OVERLAY_LINK
                  "\" } udp dport %d ip daddr != @pod_ranges drop\n",
                  table, OVERLAY_PORT);
    /* Each inner flow has its own source port, and would take another entry on both nodes. */
    tt_buf_printf(
        out, "add rule ip %s spoofed udp dport %d ip saddr @nodes fib daddr type local notrack\n",
        table, OVERLAY_PORT);
    tt_buf_printf(out, "add rule ip %s untracked udp dport %d ip daddr @nodes notrack\n", table,
                  OVERLAY_PORT);
    tt_buf_printf(out, "add rule ip %s wrapped udp dport %d ip saddr != @nodes drop\n", table,
                  OVERLAY_PORT);
}

static const char *const base_lines[] = {
    "set pod_ranges { type ipv4_addr; flags interval; }",
    "set nodes { type ipv4_addr; }",
    "map services { type ipv4_addr . inet_proto . inet_service : verdict; }",
    "map node_services { type inet_proto . inet_service : verdict; }",
    "map external_services { type ipv4_addr . inet_proto . inet_service : verdict; }",
    "set no_endpoints { type ipv4_addr . inet_proto . inet_service; }",
    "map health_checks { type inet_service : ipv4_addr . inet_service; }",
    "set affinity { type ipv4_addr . mark; flags dynamic, timeout; size 262144; }",
    "set selves { type ipv4_addr . ipv4_addr; }",
    "map ports { type inet_proto . inet_service : ipv4_addr . inet_service; }",
    ADDRESS_PORTS,
    "map fragments { type ipv4_addr : verdict; }",
    "chain pod_fragments",
    "rule pod_fragments fib saddr . iif oif missing drop",
    "rule pod_fragments ip saddr 0.0.0.0/8 drop",
    "rule pod_fragments ip saddr vmap @fragments",
    "chain reassembling { type filter hook prerouting priority -450; }",
    POD_FRAGMENTS,
    "chain spoofed { type filter hook prerouting priority -300; }",
    SPOOFED,
    UNSPECIFIED,
    PATH_MTU,
    "chain pod_errors",
    "rule pod_errors ip saddr . ct original ip saddr @selves accept",
    "rule pod_errors ip saddr . ct reply ip saddr @selves accept",
    "rule pod_errors drop",
    "chain icmp_errors { type filter hook prerouting priority -150; }",
    POD_ERRORS,
    "chain untracked { type filter hook output priority -300; }",
    "chain wrapped { type filter hook input priority 0; }",
    "chain wrapping { type filter hook forward priority 0; }",
    "chain knowing { type filter hook input priority 0; }",
    "map dns { type ipv4_addr : verdict; }",
    "chain to_dns",
    REJECT_EXTERNAL_DNS,
    "rule to_dns ip saddr vmap @dns",
    TO_DNS,
    "chain to_pod",
    "rule to_pod dnat ip to ip daddr . meta l4proto . th dport map @address_ports",
    "rule to_pod dnat ip to meta l4proto . th dport map @ports",
    "chain to_node",
    EXEMPT_DNS,
    "rule to_node meta l4proto . th dport vmap @node_services",
    "rule to_node dnat ip to tcp dport map @health_checks",
    "rule to_node jump to_pod",
    "chain arriving { type nat hook prerouting priority -100; }",
    "map connections { type ipv4_addr : verdict; }",
    LIMIT_CONNECTIONS,
    "rule arriving ip daddr . meta l4proto . th dport vmap @services",
    "rule arriving fib daddr type local jump to_node",
    EXTERNAL("arriving"),
    "chain asking { type nat hook output priority -100; }",
    "rule asking ip daddr . meta l4proto . th dport vmap @services",
    "rule asking ip daddr 127.0.0.0/8 jump to_pod",
    "rule asking ip daddr != 127.0.0.0/8 fib daddr type local jump to_node",
    EXTERNAL("asking"),
    "chain handing_on { type filter hook forward priority 0; }",
    "rule handing_on ct state invalid ip saddr @pod_ranges drop",
    REJECT_NO_ENDPOINTS("handing_on"),
    REJECT_EXTERNAL("handing_on"),
    "chain sending { type filter hook output priority 0; }",
    "rule sending oifname \"lo\" accept",
    REJECT_NO_ENDPOINTS("sending"),
    REJECT_EXTERNAL("sending"),
    "map leaving { type ipv4_addr : verdict; }",
    "chain leaving { type filter hook forward priority 10; }",
    "rule leaving ct state established,related accept",
    "rule leaving ip saddr . ip daddr @selves accept",
    "rule leaving ip saddr vmap @leaving",
    "map entering { type ipv4_addr : verdict; }",
    "chain entering { type filter hook forward priority 20; }",
    "rule entering ct state established,related accept",
    "rule entering ip saddr . ip daddr @selves accept",
    "rule entering ip daddr vmap @entering",
    "chain departing { type nat hook postrouting priority 100; }",
};

void pod_rules_base(const char *table, struct tt_cidr range, uint32_t gateway, struct tt_buf *out)
{
    char text[TT_CIDR_TEXT_SIZE];
    char node[TT_IPV4_TEXT_SIZE];
    tt_cidr_format(range, text);
    tt_ipv4_format(gateway, node);
    add_lines(table, base_lines, sizeof base_lines / sizeof base_lines[0], out);
    tt_buf_printf(out, "add rule ip %s departing ip saddr . ip daddr @selves snat to %s\n", table,
                  node);
    add_loopback(table, node, out);
    tt_buf_printf(out,
                  "add rule ip %s departing oifname " OVERLAY_LINK
                  " ip saddr != @pod_ranges snat to %s\n",
                  table, node);
    tt_buf_printf(out,
                  "add rule ip %s departing ct status dnat ip saddr != @pod_ranges "
                  "oifname != \"" POD_LINK_PREFIX "*\" masquerade\n",
                  table);
    add_overlay(table, out);
    snat_write_base(table, text, out);
    tt_buf_printf(out, "add element ip %s pod_ranges { %s }\n", table, text);
}

/* Appends a host port command. `verb` is "add" or "delete"; `pod` is the target, NULL for
 * "delete". */
static void write_port(const char *verb, const char *table, const struct attachment_port *port,
                       const char *pod, struct tt_buf *out)
{
    char address[TT_IPV4_TEXT_SIZE];
    tt_ipv4_format(port->node_address, address);
    tt_buf_printf(out, "%s element ip %s %s { %s%s%s . %u", verb, table,
                  port->node_address != 0 ? "address_ports" : "ports",
                  port->node_address != 0 ? address : "", port->node_address != 0 ? " . " : "",
                  port->protocol, port->node_port);
    if (pod != NULL) {
        tt_buf_printf(out, " : %s . %u", pod, port->port);
    }
    tt_buf_c(out, " }\n");
}

int pod_rules_put(struct ruleset *ruleset, const char *table, const struct attachment *pod,
                  struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf add;
    TT_AUTO_BUF struct tt_buf remove;
    char address[TT_IPV4_TEXT_SIZE];
    tt_buf_init(&add, TEXT_MAX);
    tt_buf_init(&remove, TEXT_MAX);
    tt_ipv4_format(pod->address, address);
    tt_buf_printf(&add, "add element ip %s selves { %s . %s }\n", table, address, address);
    tt_buf_printf(&remove, "delete element ip %s selves { %s . %s }\n", table, address, address);
    for (size_t i = 0; i < pod->port_count; i++) {
        write_port("add", table, &pod->ports[i], address, &add);
        write_port("delete", table, &pod->ports[i], NULL, &remove);
    }
    TT_ASSERT(tt_buf_ok(&add) && tt_buf_ok(&remove)); /* ATTACHMENT_PORTS_MAX lines fit */
    return ruleset_put(ruleset, "pod", tt_str_c(pod->sandbox), tt_buf_view(&add),
                       tt_buf_view(&remove), err);
}

void pod_rules_drop(struct ruleset *ruleset, struct tt_str sandbox)
{
    ruleset_drop(ruleset, "pod", sandbox);
}
