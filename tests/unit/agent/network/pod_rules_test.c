/* Tests the nftables scripts of a pod. */
#include "agent/network/pod_rules.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/network/node_link.h"
#include "model/kinds/core/service_range.h"

static void longest_script_fits(void **state)
{
    char node[254] = "", table[POD_RULES_TABLE_SIZE];
    struct attachment_port ports[ATTACHMENT_PORTS_MAX];
    const struct attachment pod = {
        .sandbox = "s", .address = UINT32_MAX, .ports = ports, .port_count = ATTACHMENT_PORTS_MAX};
    (void)state;
    for (size_t i = 0; i < ATTACHMENT_PORTS_MAX; i++) {
        ports[i] = (struct attachment_port){UINT32_MAX, (uint16_t)(60000 + i), 60000, "sctp"};
    }
    memset(node, 'n', sizeof node - 1);
    pod_rules_table(node, table);
    struct ruleset *rules = ruleset_new(table, TT_STR(""));
    assert_int_equal(pod_rules_put(rules, table, &pod, NULL), TT_OK);
    ruleset_free(rules);
}

/* Reports whether a TCP connection to port 53 of `address` reaches a listener at that address. */
static bool reaches_listener(uint32_t address)
{
    const struct sockaddr_in at = {
        .sin_family = AF_INET, .sin_port = htons(53), .sin_addr.s_addr = htonl(address)};
    struct ifreq up = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(ioctl(listener, SIOCSIFFLAGS, &up), 0);
    assert_int_equal(node_link_add_address(address, NULL), TT_OK);
    assert_int_equal(bind(listener, (const struct sockaddr *)&at, sizeof at), 0);
    assert_int_equal(listen(listener, 1), 0);
    bool is_connected = connect(client, (const struct sockaddr *)&at, sizeof at) == 0;
    (void)close(client);
    (void)close(listener);
    return is_connected;
}

static void host_port_does_not_capture_cluster_dns(void **state)
{
    enum { RANGE = 0x0af40000, GATEWAY, POD };
    struct attachment_port port = {.node_port = 53, .port = 5353, .protocol = "tcp"};
    const struct attachment pod = {.sandbox = "s", .address = POD, .ports = &port, .port_count = 1};
    struct tt_buf base;
    (void)state;
    tt_buf_init(&base, 1 << 20);
    pod_rules_base("t", (struct tt_cidr){RANGE, 24}, GATEWAY, &base);
    struct ruleset *rules = ruleset_new("t", tt_buf_view(&base));
    tt_buf_fini(&base);
    assert_int_equal(pod_rules_put(rules, "t", &pod, NULL), TT_OK);
    bool is_applied = unshare(CLONE_NEWNET) == 0 && ruleset_commit(rules, NULL) == TT_OK;
    ruleset_free(rules);
    if (!is_applied) {
        print_message("skipped: no network namespace with nftables\n");
        skip();
    }
    assert_int_equal(node_link_add_address(POD, NULL), TT_OK);
    assert_false(reaches_listener(GATEWAY)); /* the host port leads to the closed port 5353 */
    assert_true(reaches_listener(TT_SERVICE_DNS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(longest_script_fits),
                                       cmocka_unit_test(host_port_does_not_capture_cluster_dns)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
