/* Tests the nftables scripts of a pod. */
#include "agent/network/pod_rules.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(longest_script_fits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
