/* Tests which pending DNS queries are evicted when the table is full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/network/dns/dns_pending.h"
#include "base/mem.h"

/* Adds a query. Clients whose addresses differ only in the lowest byte share an account. */
static struct dns_forward *add_query(struct dns_pending *notes, uint32_t client_ip,
                                     uint64_t until_ms)
{
    const struct sockaddr_in client = {.sin_addr = {client_ip}};
    struct dns_forward *note = dns_pending_alloc(notes, &client, client_ip >> 8);
    *note = (struct dns_forward){.until_ms = until_ms, .client = client, .account = client_ip >> 8};
    return note;
}

static size_t count_of(const struct dns_pending *notes, uint32_t client_ip)
{
    size_t count = 0;
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        count += notes->all[i].until_ms != 0 && notes->all[i].client.sin_addr.s_addr == client_ip;
    }
    return count;
}

static void flooding_pod_evicts_only_its_own_queries(void **state)
{
    struct dns_pending *notes = TT_NEW(struct dns_pending);
    (void)state;
    const struct dns_forward *other = add_query(notes, 7, 1);
    for (uint64_t i = 0; i < 5000; i++) {
        (void)add_query(notes, 1, 10 + i);
    }
    assert_int_equal(count_of(notes, 1), DNS_PENDING_CLIENT_MAX);
    assert_int_equal(other->client.sin_addr.s_addr, 7);
    const struct dns_forward *oldest = add_query(notes, 1, 9000);
    assert_int_equal(oldest->until_ms, 9000); /* replaces the same client's oldest query */
    assert_int_equal(count_of(notes, 1), DNS_PENDING_CLIENT_MAX);
    tt_free(notes);
}

static void full_table_admits_new_client(void **state)
{
    struct dns_pending *notes = TT_NEW(struct dns_pending);
    (void)state;
    for (uint32_t i = 0; i < 4 * DNS_PENDING_MAX; i++) {
        (void)add_query(notes, (1 + i % 50) << 8, 10 + i);
    }
    assert_int_equal(add_query(notes, 99, 9)->client.sin_addr.s_addr, 99);
    assert_int_equal(count_of(notes, 99), 1);
    tt_free(notes);
}

static void namespace_with_many_pods_evicts_only_its_own_queries(void **state)
{
    struct dns_pending *notes = TT_NEW(struct dns_pending);
    (void)state;
    for (uint32_t i = 0; i < 4 * DNS_PENDING_MAX; i++) {
        (void)add_query(notes, 1 + i % 100, 10 + i);
        if (i % 64 == 0) {
            (void)add_query(notes, 0x101, 1);
        }
    }
    assert_int_equal(count_of(notes, 0x101), 4 * DNS_PENDING_MAX / 64);
    tt_free(notes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(flooding_pod_evicts_only_its_own_queries),
        cmocka_unit_test(namespace_with_many_pods_evicts_only_its_own_queries),
        cmocka_unit_test(full_table_admits_new_client),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
