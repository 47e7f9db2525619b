/* Tests parsing AWS responses. */
#include "base/egress.h"
#include "lib/curl/url.h"
#include "lib/json/json.h"
#include "reconciler/provider/aws/aws_server.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static int set_up(void **state)
{
    *state = tt_arena_new(1 << 12, 1 << 20);
    return 0;
}

static int tear_down(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static const struct xml_node *tree_of(void **state, const char *text)
{
    const struct xml_node *root = NULL;
    assert_int_equal(xml_read(*state, tt_str_c(text), &root, NULL), TT_OK);
    return root;
}

#define assert_text(got, expected) assert_true(tt_str_eq_c((got), (expected)))

static void a_tree_has_elements_and_their_text(void **state)
{
    const struct xml_node *root = tree_of(
        state, "<?xml version=\"1.0\"?>\n<a x=\"1\"><b> one &amp; two\n</b><c><d>1</d><d>2</d></c>"
               "<c/><!-- no --></a>");
    assert_text(root->name, "a");
    assert_text(xml_text(root, "b"), "one & two");
    assert_text(xml_text(root, "c.d"), "1");
    assert_text(xml_first(root, "c")->next->text, "2");
    assert_text(xml_text(root, "c.e"), "");
    assert_null(xml_get(root, "c.d.e"));
    assert_null(xml_first(NULL, "c"));
}

static void malformed_or_expanding_xml_is_rejected(void **state)
{
    static const char *const wrong[] = {"", "{}", "<a>", "<a></b>", "<a/><b/>", "<a>&none;</a>"};
    const struct xml_node *root = NULL;
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(xml_read(*state, tt_str_c(wrong[i]), &root, NULL), TT_EPROTO);
    }
    struct tt_str laughs = TT_STR("<!DOCTYPE a [<!ENTITY b \"ha\">]><a>&b;</a>");
    assert_int_equal(xml_read(*state, laughs, &root, NULL), TT_ETOOLARGE);
    TT_AUTO_BUF struct tt_buf deep;
    tt_buf_init(&deep, 1 << 10);
    for (int i = 0; i <= XML_DEPTH_MAX; i++) {
        tt_buf_c(&deep, "<a>");
    }
    assert_int_equal(xml_read(*state, tt_buf_view(&deep), &root, NULL), TT_ETOOLARGE);
    assert_null(root);
    TT_AUTO(tt_arena) full = tt_arena_new(1, 1); /* rejects the root, which Expat still ends */
    assert_int_equal(xml_read(full, TT_STR("<a/>"), &root, NULL), TT_ETOOLARGE);
}

#define INSTANCE(id, is, begun) LAUNCH(id, is, begun, "uid")
#define LAUNCH(id, is, begun, token)                                                               \
    "<item><instancesSet><item><instanceId>" id "</instanceId><instanceState><name>" is            \
    "</name></instanceState><launchTime>2026-01-" begun "T00:00:00Z</launchTime>"                  \
    "<clientToken>" token "</clientToken>"                                                         \
    "<privateIpAddress>10.0.0.1</privateIpAddress></item></instancesSet></item>"

static struct aws_instances instances_of(void **state, const char *recorded, const char *items)
{
    struct aws_instances found;
    const char *text = tt_arena_printf(*state, "<r><reservationSet>%s</reservationSet></r>", items);
    aws_instances_read(tree_of(state, text), TT_STR("uid"), tt_str_c(recorded), &found);
    return found;
}

static struct aws_instances instances(void **state, const char *items)
{
    return instances_of(state, "", items);
}

static void ownership_follows_the_id_and_the_client_token(void **state)
{
    static const char copy[] = LAUNCH("i-1", "running", "01", "");
    static const char all[] = LAUNCH("i-1", "running", "01", "")
        LAUNCH("i-3", "running", "03", "uid.i-2") LAUNCH("i-2", "running", "02", "uid");
    static const struct {
        const char *recorded, *items, *kept;
        size_t owned, duplicates;
    } cases[] = {
        {"i-3", all, "i-3", 2, 2}, /* restarted after it was copied */
        {"", all, "i-2", 2, 2},    /* lost response */
        {"i-0", all, "i-2", 2, 2}, /* status from an older backup */
        {"i-1", all, "i-1", 3, 2}, /* adopted by ID */
        {"", copy, "i-1", 1, 0},   /* adopted by tag */
        {"i-2", copy, "", 0, 1},   /* a copy does not replace a lost instance */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct aws_instances found = instances_of(state, cases[i].recorded, cases[i].items);
        assert_true(tt_str_eq_c(found.kept.id, cases[i].kept));
        assert_int_equal(found.count, cases[i].owned);
        assert_int_equal(found.duplicate_count, cases[i].duplicates);
        assert_int_equal(found.surplus.len, 0);
    }
}

static void the_oldest_instance_alive_is_kept(void **state)
{
    struct aws_instances found = instances(state, "");
    assert_int_equal(found.count + found.terminating + found.kept.id.len + found.dead.id.len, 0);
    found = instances(state, INSTANCE("i-3", "running", "03") INSTANCE("i-1", "stopped", "01")
                                 INSTANCE("i-2", "pending", "02"));
    assert_int_equal(found.count, 3);
    assert_text(found.kept.id, "i-1");
    assert_int_equal(found.kept.state, AWS_INSTANCE_STOPPED);
    assert_text(found.surplus, "i-2");
    found = instances(state, INSTANCE("i-1", "terminated", "01") INSTANCE("i-3", "running", "03")
                                 INSTANCE("i-2", "shutting-down", "02"));
    assert_int_equal(found.count, 1);
    assert_int_equal(found.terminating, 1);
    assert_int_equal(found.surplus.len, 0);
    assert_text(found.kept.id, "i-3");
    assert_text(found.kept.private_address, "10.0.0.1");
    assert_text(found.dead.id, "i-2");
}

static void security_group_matches_the_firewall_rules(void **state)
{
    static const char text[] =
        "[{\"protocol\":\"TCP\",\"ports\":[80,443],\"from\":[\"10.0.0.0/8\",\"192.0.2.7\"]},"
        "{\"protocol\":\"UDP\",\"ports\":[53]},{\"protocol\":\"TCP\",\"ports\":[80],"
        "\"from\":[\"10.0.0.0/8\"]}]";
    static struct aws_rules desired, actual;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(*state, TT_STR(text), &doc, NULL), TT_OK);
    aws_rules_desired(yyjson_doc_get_root(doc), *state, &desired);
    assert_int_equal(desired.count, 6);
    assert_text(desired.list[1].source, "192.0.2.7/32");
    assert_text(desired.list[4].protocol, "udp");
    assert_text(desired.list[4].source, "0.0.0.0/0");
    assert_text(desired.list[5].source, "::/0");
    assert_string_equal(desired.list[5].kind, "Ipv6Ranges.1.CidrIpv6");
    aws_rules_read(tree_of(state, "<item><ipPermissions><item><ipProtocol>tcp</ipProtocol>"
                                  "<fromPort>80</fromPort><toPort>80</toPort><ipRanges>"
                                  "<item><cidrIp>10.0.0.0/8</cidrIp></item></ipRanges></item>"
                                  "<item><ipProtocol>-1</ipProtocol><groups><item><groupId>sg-1"
                                  "</groupId></item></groups></item></ipPermissions></item>"),
                   &actual);
    assert_int_equal(actual.count, 2);
    aws_rules_subtract(&desired, &actual);
    assert_int_equal(desired.count, 5);
    desired.list[0] = actual.list[0];
    desired.count = 1;
    aws_rules_subtract(&actual, &desired);
    assert_int_equal(actual.count, 1);
    assert_string_equal(actual.list[0].kind, "Groups.1.GroupId");
}

static struct aws_rule tcp_rule(const char *port, const char *source)
{
    return (struct aws_rule){TT_STR("tcp"), tt_str_c(port), tt_str_c(port), "", tt_str_c(source)};
}

static void only_overlapping_permissions_wait_for_their_replacement(void **state)
{
    static const struct {
        const char *port, *source;
        size_t revoked;
    } cases[] = {{"80", "0.0.0.0/0", 0},      {"80", "10.3.0.7/32", 0},
                 {"80", "10.4.0.0/16", 1},    {"22", "10.2.0.0/15", 1},
                 {"80", "::/0", 1},           {"80", "sg-1", 1},
                 {"443", "2001:db8::/32", 0}, {"443", "2001:db8::2/128", 1}};
    static struct aws_rules surplus, missing = {.count = 2};
    (void)state;
    missing.list[0] = tcp_rule("80", "10.2.0.0/15");
    missing.list[1] = tcp_rule("443", "2001:db8::1/128");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        surplus.list[0] = tcp_rule(cases[i].port, cases[i].source);
        surplus.count = 1;
        aws_rules_subtract_overlapping(&surplus, &missing);
        assert_int_equal(surplus.count, cases[i].revoked);
    }
}

static void only_allowlisted_hosts_are_called(void **state)
{
    const char *hosts = "api.example.com, *.shop.example:8443";
    (void)state;
    assert_true(tt_egress_allows(TT_STR("https://API.example.com/a"), hosts));
    assert_true(tt_egress_allows(TT_STR("https://a.shop.example:8443?b"), hosts));
    assert_false(tt_egress_allows(TT_STR("https://a.shop.example"), hosts));
    assert_false(tt_egress_allows(TT_STR("https://.shop.example:8443"), ""));
    assert_false(tt_egress_allows(TT_STR("http://api.example.com/"), hosts));
    assert_false(tt_egress_allows(TT_STR("https://api.example.com@evil/"), hosts));
    assert_false(tt_egress_allows(TT_STR("https://api.example.com"), NULL));
    assert_true(tt_egress_allows(TT_STR("http://10.9.8.7:3001/a"), "b, http://10.9.8.7:3001"));
    assert_false(tt_egress_allows(TT_STR("https://10.9.8.7:3001/a"), "b, http://10.9.8.7:3001"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_tree_has_elements_and_their_text),
        cmocka_unit_test(malformed_or_expanding_xml_is_rejected),
        cmocka_unit_test(the_oldest_instance_alive_is_kept),
        cmocka_unit_test(ownership_follows_the_id_and_the_client_token),
        cmocka_unit_test(security_group_matches_the_firewall_rules),
        cmocka_unit_test(only_overlapping_permissions_wait_for_their_replacement),
        cmocka_unit_test(only_allowlisted_hosts_are_called)};
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
