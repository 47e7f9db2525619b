/* Tests resolution of cluster DNS names, using wire-format queries. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>
#include <ldns/ldns.h>

#include "agent/network/dns/checkpoint.h"
#include "agent/network/dns/dns_reply.h"

struct fixture {
    struct services *services;
    struct tt_arena *arena;
};

static yyjson_val *parse(struct fixture *fixture, const char *json)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(fixture->arena, tt_str_c(json), &doc, NULL), 0);
    return yyjson_doc_get_root(doc);
}

static int set_up(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    fixture->services = services_new(NULL);
    fixture->arena = tt_arena_new(4096, 1 << 20);
    services_set(fixture->services, TT_STR("shop"), TT_STR("web"),
                 parse(fixture, "{\"spec\":{\"clusterIP\":\"10.96.1.2\",\"type\":\"ClusterIP\","
                                "\"externalName\":\"it.was.once\",\"ports\":[{"
                                "\"name\":\"http\",\"port\":80}]}}"));
    services_set(fixture->services, TT_STR("shop"), TT_STR("db"),
                 parse(fixture, "{\"spec\":{\"clusterIP\":\"None\",\"ports\":[{\"name\":\"sql\","
                                "\"port\":5432}]}}"));
    services_set(fixture->services, TT_STR("shop"), TT_STR("inner"),
                 parse(fixture, "{\"spec\":{\"type\":\"ExternalName\","
                                "\"externalName\":\"web.shop.svc.cluster.local\"}}"));
    services_set(fixture->services, TT_STR("shop"), TT_STR("outer"),
                 parse(fixture, "{\"spec\":{\"type\":\"ExternalName\","
                                "\"externalName\":\"www.example.org\"}}"));
    services_set(fixture->services, TT_STR("shop"), TT_STR("ring"),
                 parse(fixture, "{\"spec\":{\"type\":\"ExternalName\","
                                "\"externalName\":\"ring.shop.svc.cluster.local\"}}"));
    services_set_slice(
        fixture->services, TT_STR("shop"), TT_STR("db-1"),
        parse(fixture, "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"db\"}},"
                       "\"addressType\":\"IPv4\",\"ports\":[{\"name\":\"sql\",\"port\":5432}],"
                       "\"endpoints\":["
                       "{\"addresses\":[\"10.244.0.2\"],\"hostname\":\"db-0\"},"
                       "{\"addresses\":[\"127.0.0.1\"],\"hostname\":\"evil\"},"
                       "{\"addresses\":[\"10.244.0.3\"],\"conditions\":{\"ready\":false}},"
                       "{\"addresses\":[\"10.244.1.2\"],\"hostname\":\"db-1\"}]}"));
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    services_free(fixture->services);
    tt_arena_free(fixture->arena);
    tt_free(fixture);
    return 0;
}

/* Asserts the response to a query for `name` and `type`. `expected` is "RCODE DATA DATA ...", where
 * DATA is the last field of each record, or "foreign" for a name outside the cluster. */
static void assert_record(const struct fixture *fixture, ldns_rr_type type, const char *name,
                          const char *expected)
{
    TT_AUTO_BUF struct tt_buf out;
    TT_AUTO_BUF struct tt_buf text;
    uint8_t *bytes = NULL;
    size_t size = 0;
    tt_buf_init(&out, 4096);
    tt_buf_init(&text, 4096);
    ldns_pkt *query =
        ldns_pkt_query_new(ldns_dname_new_frm_str(name), type, LDNS_RR_CLASS_IN, LDNS_RD);
    assert_int_equal(ldns_pkt2wire(&bytes, query, &size), LDNS_STATUS_OK);
    enum dns_outcome outcome =
        dns_reply(fixture->services, tt_str((const char *)bytes, size), 512, &out);
    if (outcome == DNS_RESOLVED) {
        ldns_pkt *response = NULL;
        assert_int_equal(ldns_wire2pkt(&response, (const uint8_t *)out.ptr, out.len),
                         LDNS_STATUS_OK);
        tt_buf_printf(&text, "%d", (int)ldns_pkt_get_rcode(response));
        for (size_t i = 0; i < ldns_rr_list_rr_count(ldns_pkt_answer(response)); i++) {
            const ldns_rr *record = ldns_rr_list_rr(ldns_pkt_answer(response), i);
            char *data = ldns_rdf2str(ldns_rr_rdf(record, ldns_rr_rd_count(record) - 1));
            tt_buf_printf(&text, " %s", data);
            LDNS_FREE(data);
        }
        ldns_pkt_free(response);
    } else {
        tt_buf_c(&text, outcome == DNS_EXTERNAL ? "foreign" : "ignored");
    }
    LDNS_FREE(bytes);
    ldns_pkt_free(query);
    assert_string_equal(text.ptr, expected);
}

static void assert_a_record(const struct fixture *fixture, const char *name, const char *expected)
{
    assert_record(fixture, LDNS_RR_TYPE_A, name, expected);
}

static void srv_and_ptr_records_resolve(void **state)
{
    const struct fixture *fixture = *state;
    assert_record(fixture, LDNS_RR_TYPE_SRV, "_http._tcp.web.shop.svc.cluster.local.",
                  "0 web.shop.svc.cluster.local.");
    assert_record(fixture, LDNS_RR_TYPE_SRV, "_sql._tcp.db.shop.svc.cluster.local.",
                  "0 db-0.db.shop.svc.cluster.local. db-1.db.shop.svc.cluster.local.");
    assert_record(fixture, LDNS_RR_TYPE_SRV, "_other._tcp.db.shop.svc.cluster.local.", "3");
    assert_record(fixture, LDNS_RR_TYPE_A, "_http._tcp.web.shop.svc.cluster.local.", "0");
    assert_record(fixture, LDNS_RR_TYPE_PTR, "2.1.96.10.in-addr.arpa.",
                  "0 web.shop.svc.cluster.local.");
    assert_record(fixture, LDNS_RR_TYPE_PTR, "9.1.96.10.in-addr.arpa.", "3");
    assert_record(fixture, LDNS_RR_TYPE_PTR, "1.2.0.192.in-addr.arpa.", "foreign");
    assert_record(fixture, LDNS_RR_TYPE_PTR, "2.0.244.10.in-addr.arpa.",
                  "0 db-0.db.shop.svc.cluster.local.");
    assert_record(fixture, LDNS_RR_TYPE_SRV, "db.shop.svc.cluster.local.",
                  "0 db-0.db.shop.svc.cluster.local. db-1.db.shop.svc.cluster.local.");
    assert_record(fixture, LDNS_RR_TYPE_TXT, "dns-version.cluster.local.", "0 \"1.1.0\"");
}

static void service_and_pod_names_resolve(void **state)
{
    const struct fixture *fixture = *state;
    assert_a_record(fixture, "web.shop.svc.cluster.local.", "0 10.96.1.2");
    assert_a_record(fixture, "WEB.Shop.svc.Cluster.local.", "0 10.96.1.2");
    assert_a_record(fixture, "db-1.db.shop.svc.cluster.local.", "0 10.244.1.2");
    assert_a_record(fixture, "10-244-7-9.shop.pod.cluster.local.", "0 10.244.7.9");
    assert_a_record(fixture, "kubernetes.default.svc.cluster.local.", "0 10.96.0.1");
}

static void unknown_names_return_nxdomain(void **state)
{
    const struct fixture *fixture = *state;
    assert_a_record(fixture, "web.other.svc.cluster.local.", "3");
    assert_a_record(fixture, "evil.db.shop.svc.cluster.local.", "3");
    assert_a_record(fixture, "a.b.c.d.e.f.g.h.i.cluster.local.", "3");
    assert_a_record(fixture, "300-1-1-1.shop.pod.cluster.local.", "3");
    assert_a_record(fixture, "cluster.local.", "0");
}

static void external_names_are_forwarded(void **state)
{
    const struct fixture *fixture = *state;
    assert_a_record(fixture, "example.org.", "foreign");
    assert_a_record(fixture, "notcluster.local.", "foreign");
    assert_a_record(fixture, ".", "foreign");
}

/* Clients do not follow a CNAME themselves. */
static void cname_response_includes_target(void **state)
{
    const struct fixture *fixture = *state;
    assert_a_record(fixture, "inner.shop.svc.cluster.local.",
                    "0 web.shop.svc.cluster.local. 10.96.1.2");
    assert_record(fixture, LDNS_RR_TYPE_CNAME, "outer.shop.svc.cluster.local.",
                  "0 www.example.org.");
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 4096);
    struct tt_str ring = TT_STR("\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00"
                                "\x04ring\x04shop\x03svc\x07"
                                "cluster\x05local\x00"
                                "\x00\x01\x00\x01");
    /* A CNAME loop terminates. */
    assert_int_equal(dns_reply(fixture->services, ring, 512, &out), DNS_RESOLVED);
}

static void external_cname_target_is_resolved_upstream(void **state)
{
    const struct fixture *fixture = *state;
    TT_AUTO_BUF struct tt_buf forwarded;
    TT_AUTO_BUF struct tt_buf out;
    ldns_pkt *packet = NULL;
    ldns_rr *record = NULL;
    uint8_t *bytes = NULL;
    size_t size = 0;
    tt_buf_init(&forwarded, 4096);
    tt_buf_init(&out, 4096);
    struct tt_str query = TT_STR("\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00"
                                 "\x05outer\x04shop\x03svc\x07"
                                 "cluster\x05local\x00"
                                 "\x00\x01\x00\x01");
    assert_int_equal(dns_reply(fixture->services, query, 512, &forwarded), DNS_ALIAS);
    assert_int_equal(ldns_wire2pkt(&packet, (const uint8_t *)forwarded.ptr, forwarded.len), 0);
    assert_int_equal(
        ldns_rr_new_frm_str(&record, "www.example.org. 60 IN A 192.0.2.7", 60, NULL, NULL), 0);
    ldns_pkt_set_qr(packet, true);
    assert_true(ldns_pkt_push_rr(packet, LDNS_SECTION_ANSWER, record));
    assert_int_equal(ldns_pkt2wire(&bytes, packet, &size), 0);
    ldns_pkt_free(packet);
    assert_int_equal(dns_reply_alias(query, tt_str((const char *)bytes, size), 512, &out),
                     DNS_RESOLVED);
    LDNS_FREE(bytes);
    assert_int_equal(ldns_wire2pkt(&packet, (const uint8_t *)out.ptr, out.len), 0);
    assert_int_equal(ldns_pkt_id(packet), 0x1234);
    char *answer = ldns_rr_list2str(ldns_pkt_answer(packet));
    assert_string_equal(answer, "outer.shop.svc.cluster.local.\t5\tIN\tCNAME\twww.example.org.\n"
                                "www.example.org.\t60\tIN\tA\t192.0.2.7\n");
    LDNS_FREE(answer);
    ldns_pkt_free(packet);
}

/* Returns how many of 1,000 upstream records are relayed for a name with `label_count` labels. */
static size_t relayed_count(int label_count)
{
    enum { RECORD_COUNT = 1000 };
    TT_AUTO_BUF struct tt_buf response;
    TT_AUTO_BUF struct tt_buf out;
    ldns_pkt *packet = NULL;
    tt_buf_init(&response, 65535);
    tt_buf_init(&out, 65535);
    tt_buf_str(&response, TT_STR("\0\0\x81\x80\0\1\x03\xe8\0\0\0\0"));
    for (int i = 0; i < label_count; i++) {
        tt_buf_c(&response, "\1a");
    }
    tt_buf_str(&response, TT_STR("\0\0\1\0\1"));
    for (int i = 0; i < RECORD_COUNT; i++) {
        tt_buf_str(&response, TT_STR("\xc0\x0c\0\1\0\1\0\0\0\5\0\4\1\2\3\4"));
    }
    struct tt_str query = TT_STR("\0\0\1\0\0\1\0\0\0\0\0\0\1q\0\0\1\0\1");
    assert_int_equal(dns_reply_alias(query, tt_buf_view(&response), 0, &out), DNS_RESOLVED);
    assert_int_equal(ldns_wire2pkt(&packet, (const uint8_t *)out.ptr, out.len), 0);
    size_t count = ldns_rr_list_rr_count(ldns_pkt_answer(packet)) - 1; /* without the CNAME */
    assert_int_equal(ldns_pkt_tc(packet), count < RECORD_COUNT);
    ldns_pkt_free(packet);
    return count;
}

static void upstream_records_with_many_labels_are_truncated(void **state)
{
    (void)state;
    assert_int_equal(relayed_count(8), 1000);
    assert_in_range(relayed_count(120), 1, 10);
}

static void malformed_query_is_ignored(void **state)
{
    const struct fixture *fixture = *state;
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 4096);
    static const char noise[] = "\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\xc0\x0c\x00\x01";
    assert_int_equal(dns_reply(fixture->services, tt_str(noise, sizeof noise - 1), 512, &out),
                     DNS_IGNORED);
    assert_int_equal(dns_reply(fixture->services, TT_STR(""), 512, &out), DNS_IGNORED);
}

/* Relays a response in which the name of the last record is a chain of `pointer_count` pointers.
 * Returns the RCODE. */
static int relay_chain(size_t pointer_count)
{
    enum { DATA_SIZE = 1000 };
    TT_AUTO_BUF struct tt_buf response;
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&response, 65535);
    tt_buf_init(&out, 65535);
    tt_buf_str(&response, TT_STR("\0\0\x81\x80\0\1\0\2\0\0\0\0\1q\0\0\1\0\1"));
    tt_buf_str(&response, TT_STR("\0\0\x0a\0\1\0\0\0\5\x03\xe8")); /* a NULL record */
    size_t end = response.len + DATA_SIZE, target = 12;
    for (size_t i = 1; response.len <= end; i++) {
        size_t at = response.len;
        size_t next = i < pointer_count || at == end ? target : at; /* unused data forms cycles */
        tt_buf_char(&response, (char)(0xc0 | next >> 8));
        tt_buf_char(&response, (char)(next & 255));
        target = i < pointer_count ? at : target;
    }
    tt_buf_str(&response, TT_STR("\0\1\0\1\0\0\0\5\0\4\1\2\3\4"));
    struct tt_str query = TT_STR("\0\0\1\0\0\1\0\0\0\0\0\0\1q\0\0\1\0\1");
    assert_int_equal(dns_reply_alias(query, tt_buf_view(&response), 0, &out), DNS_RESOLVED);
    int rcode = LDNS_RCODE_WIRE((uint8_t *)out.ptr);
    response.ptr[2] = 1; /* the same message as a query */
    assert_int_equal(dns_reply(NULL, tt_buf_view(&response), 0, &out),
                     rcode == LDNS_RCODE_NOERROR ? DNS_EXTERNAL : DNS_IGNORED);
    return rcode;
}

static void long_chains_of_compression_pointers_are_rejected(void **state)
{
    (void)state;
    assert_int_equal(relay_chain(100), LDNS_RCODE_NOERROR);
    assert_int_equal(relay_chain(200), LDNS_RCODE_SERVFAIL);
}

/* Reports whether a message with `count` equal additional records is accepted. Asserts that the
 * result is the same for a query and for an upstream response. */
static bool accepts_records(unsigned count, struct tt_str data, ldns_rr_type type)
{
    const struct tt_str query = TT_STR("\0\0\1\0\0\1\0\0\0\0\0\0\1q\0\0\1\0\1");
    uint8_t head[] = {0, 0, 0, 0, 1, 0, 0, 0, 5, 0, 0};
    TT_AUTO_BUF struct tt_buf message;
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&message, 65535);
    tt_buf_init(&out, 65535);
    tt_buf_str(&message, query);
    ldns_write_uint16(message.ptr + LDNS_ARCOUNT_OFF, (uint16_t)count);
    ldns_write_uint16(head + 1, (uint16_t)type);
    ldns_write_uint16(head + 9, (uint16_t)data.len);
    for (unsigned i = 0; i < count; i++) {
        tt_buf_append(&message, head, sizeof head);
        tt_buf_str(&message, data);
    }
    bool is_accepted = dns_reply(NULL, tt_buf_view(&message), 0, &out) == DNS_EXTERNAL;
    assert_int_equal(dns_reply_alias(query, tt_buf_view(&message), 0, &out), DNS_RESOLVED);
    assert_int_equal(LDNS_RCODE_WIRE((uint8_t *)out.ptr),
                     is_accepted ? LDNS_RCODE_NOERROR : LDNS_RCODE_SERVFAIL);
    return is_accepted;
}

static void records_that_waste_memory_are_rejected(void **state)
{
    static const char zeros[1000];
    (void)state;
    assert_true(accepts_records(1, tt_str(zeros, 17), LDNS_RR_TYPE_TSIG));
    assert_false(accepts_records(2, tt_str(zeros, 17), LDNS_RR_TYPE_TSIG));
    assert_true(accepts_records(1, tt_str(zeros, 200), LDNS_RR_TYPE_TXT));
    assert_false(accepts_records(1, tt_str(zeros, sizeof zeros), LDNS_RR_TYPE_TXT));
    assert_true(accepts_records(1, tt_str(zeros, sizeof zeros), LDNS_RR_TYPE_OPT));
    assert_true(accepts_records(2, tt_str(zeros, 80), LDNS_RR_TYPE_RRSIG));
}

/* Relies on LeakSanitizer. Fuzzers have no coverage of libldns, so they rarely vary the type. */
static void no_record_type_leaks(void **state)
{
    static const char zeros[24];
    (void)state;
    for (unsigned type = 0; type <= LDNS_RR_TYPE_AMTRELAY; type++) {
        for (size_t size = 0; size <= sizeof zeros; size++) {
            (void)accepts_records(1, tt_str(zeros, size), (ldns_rr_type)type);
            (void)accepts_records(4, tt_str(zeros, size), (ldns_rr_type)type);
        }
    }
}

static void checkpoint_resolves_names_and_fails_for_missing_data(void **state)
{
    struct fixture *f = *state;
    char path[] = "/tmp/tutti-dns-XXXXXX";
    uint64_t hash = 0;
    assert_int_equal(close(mkstemp(path)), 0);
    assert_true(dns_checkpoint_save(f->services, path, &hash));
    services_free(f->services);
    f->services = dns_checkpoint_load(path);
    assert_record(f, LDNS_RR_TYPE_A, "web.shop.svc.cluster.local", "0 10.96.1.2");
    assert_record(f, LDNS_RR_TYPE_AAAA, "web.shop.svc.cluster.local", "0");
    assert_record(f, LDNS_RR_TYPE_CNAME, "outer.shop.svc.cluster.local", "0 www.example.org.");
    assert_record(f, LDNS_RR_TYPE_A, "example.org.shop.svc.cluster.local", "3");
    assert_record(f, LDNS_RR_TYPE_A, "x.web.shop.svc.cluster.local", "3");
    assert_record(f, LDNS_RR_TYPE_A, "db-0.db.shop.svc.cluster.local", "2");
    assert_record(f, LDNS_RR_TYPE_SRV, "_http._tcp.web.shop.svc.cluster.local", "2");

    assert_int_equal(truncate(path, 30), 0);
    services_free(f->services);
    f->services = dns_checkpoint_load(path);
    assert_int_equal(unlink(path), 0);
    assert_record(f, LDNS_RR_TYPE_A, "web.shop.svc.cluster.local", "2");
    assert_record(f, LDNS_RR_TYPE_A, "example.org", "foreign");
}

static void large_namespace_does_not_displace_others_from_the_checkpoint(void **state)
{
    struct fixture *f = *state;
    char path[] = "/tmp/tutti-dns-XXXXXX";
    uint64_t hash = 0;
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"spec\":{\"type\":\"ExternalName\",\"externalName\":\"%0250d\"}}", 0);
    yyjson_val *service = parse(f, json);
    for (int i = 0; i < 14000; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%062d", i);
        services_set(f->services, TT_STR("default"), tt_str_c(name), service);
    }
    assert_int_equal(close(mkstemp(path)), 0);
    assert_true(dns_checkpoint_save(f->services, path, &hash));
    services_free(f->services);
    f->services = dns_checkpoint_load(path);
    assert_int_equal(unlink(path), 0);
    assert_record(f, LDNS_RR_TYPE_A, "web.shop.svc.cluster.local", "0 10.96.1.2");
    assert_record(f, LDNS_RR_TYPE_A, "example.org.shop.svc.cluster.local", "3");
    assert_record(f, LDNS_RR_TYPE_A, "example.org.svc.cluster.local", "3");
    assert_record(f, LDNS_RR_TYPE_A, "omitted.default.svc.cluster.local", "2");
    assert_record(f, LDNS_RR_TYPE_A, "kubernetes.default.svc.cluster.local", "0 10.96.0.1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            large_namespace_does_not_displace_others_from_the_checkpoint, set_up, tear_down),
        cmocka_unit_test_setup_teardown(checkpoint_resolves_names_and_fails_for_missing_data,
                                        set_up, tear_down),
        cmocka_unit_test(records_that_waste_memory_are_rejected),
        cmocka_unit_test(no_record_type_leaks),
        cmocka_unit_test(long_chains_of_compression_pointers_are_rejected),
        cmocka_unit_test_setup_teardown(srv_and_ptr_records_resolve, set_up, tear_down),
        cmocka_unit_test_setup_teardown(service_and_pod_names_resolve, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unknown_names_return_nxdomain, set_up, tear_down),
        cmocka_unit_test_setup_teardown(external_names_are_forwarded, set_up, tear_down),
        cmocka_unit_test_setup_teardown(cname_response_includes_target, set_up, tear_down),
        cmocka_unit_test_setup_teardown(external_cname_target_is_resolved_upstream, set_up,
                                        tear_down),
        cmocka_unit_test(upstream_records_with_many_labels_are_truncated),
        cmocka_unit_test_setup_teardown(malformed_query_is_ignored, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
