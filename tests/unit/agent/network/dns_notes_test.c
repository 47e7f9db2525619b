/* Tests which pending DNS queries are evicted when the table is full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/network/dns_notes.h"
#include "base/mem.h"

static struct dns_note *ask(struct dns_notes *notes, uint32_t who, uint64_t until_ms)
{
    const struct sockaddr_in asker = {.sin_addr = {who}};
    struct dns_note *note = dns_notes_place(notes, &asker);
    *note = (struct dns_note){.until_ms = until_ms, .asker = asker};
    return note;
}

static size_t count_of(const struct dns_notes *notes, uint32_t who)
{
    size_t count = 0;
    for (size_t i = 0; i < DNS_NOTES_MAX; i++) {
        count += notes->all[i].until_ms != 0 && notes->all[i].asker.sin_addr.s_addr == who;
    }
    return count;
}

static void one_pod_asks_at_its_own_expense(void **state)
{
    struct dns_notes *notes = TT_NEW(struct dns_notes);
    (void)state;
    const struct dns_note *other = ask(notes, 7, 1);
    for (uint64_t i = 0; i < 5000; i++) {
        (void)ask(notes, 1, 10 + i);
    }
    assert_int_equal(count_of(notes, 1), DNS_NOTES_ASKER_MAX);
    assert_int_equal(other->asker.sin_addr.s_addr, 7);
    const struct dns_note *oldest = ask(notes, 1, 9000);
    assert_int_equal(oldest->until_ms, 9000); /* replaces the same client's oldest query */
    assert_int_equal(count_of(notes, 1), DNS_NOTES_ASKER_MAX);
    tt_free(notes);
}

static void when_all_is_taken_a_newcomer_still_asks(void **state)
{
    struct dns_notes *notes = TT_NEW(struct dns_notes);
    (void)state;
    for (uint32_t i = 0; i < 4 * DNS_NOTES_MAX; i++) {
        (void)ask(notes, 1 + i % 5, 10 + i);
    }
    assert_int_equal(ask(notes, 99, 9)->asker.sin_addr.s_addr, 99);
    assert_int_equal(count_of(notes, 99), 1);
    tt_free(notes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_pod_asks_at_its_own_expense),
        cmocka_unit_test(when_all_is_taken_a_newcomer_still_asks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
