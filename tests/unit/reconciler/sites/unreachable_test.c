/* How a site stands to a workload: who is lost, and what speaks for a site. */
#include "reconciler/sites/unreachable.h"

#include "tests/support/golden.h"

static const struct unreachable_clock hour = {.now_ms = 3600000, .since_ms = 1};

/* delivery: NULL: there is none. */
static struct placement_site_state judge(const char *placement, const char *site,
                                       const char *delivery)
{
    struct placement_site_state standing;
    yyjson_doc *wish = golden_parse(tt_str_c(placement)), *from = golden_parse(tt_str_c(site));
    yyjson_doc *told = delivery != NULL ? golden_parse(tt_str_c(delivery)) : NULL;
    (void)unreachable_evaluate(yyjson_doc_get_root(wish), yyjson_doc_get_root(from),
                     yyjson_doc_get_root(told), &hour, &standing);
    yyjson_doc_free(wish);
    yyjson_doc_free(from);
    yyjson_doc_free(told);
    return standing;
}

#define HEARD  "{\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}"
#define SILENT "{\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"Unknown\"}]}}"
#define MOVES  "{\"spec\":{\"failover\":{\"afterSeconds\":30}}}"
#define WAITS  "{\"spec\":{\"count\":1}}"
#define REFUSED(of)                                                                                \
    "{\"metadata\":{\"generation\":2},\"spec\":{},\"status\":{\"observedGeneration\":" of          \
    ",\"state\":\"Refused\"}}"

static void a_site_that_refuses_its_part_is_lost_where_work_may_move(void **state)
{
    (void)state;
    assert_true(judge(MOVES, HEARD, REFUSED("2")).is_lost);
    assert_false(judge(MOVES, HEARD, REFUSED("1")).is_lost); /* it was asked for something else */
    assert_false(judge(WAITS, HEARD, REFUSED("2")).is_lost);
}

static void new_work_goes_to_no_silent_site(void **state)
{
    (void)state;
    assert_true(judge(WAITS, SILENT, NULL).is_lost);
    assert_true(judge(MOVES, SILENT, NULL).is_lost);
    assert_false(judge(WAITS, HEARD, NULL).is_lost);
    assert_false(judge(WAITS, SILENT, "{\"spec\":{}}").is_lost); /* it keeps what it has */
}

static int64_t merit(const char *prefer, const char *site)
{
    char placement[64];
    (void)snprintf(placement, sizeof placement, "{\"spec\":{\"prefer\":\"%s\"}}", prefer);
    return judge(placement, site, NULL).score;
}

static void the_roomier_the_cheaper_and_the_nearer_site_is_better(void **state)
{
    (void)state;
    assert_true(merit("Capacity", "{\"status\":{\"free\":{\"cpu\":\"2\"}}}") >
                merit("Capacity", "{\"status\":{\"free\":{\"cpu\":\"1500m\"}}}"));
    assert_true(merit("Capacity", "{\"status\":{\"free\":{\"cpu\":\"1m\"}}}") >
                merit("Capacity", "{}"));
    assert_true(merit("Price", "{\"spec\":{\"price\":\"0.0311\"}}") >
                merit("Price", "{\"spec\":{\"price\":\"0.0312\"}}"));
    assert_true(merit("Price", "{\"spec\":{\"price\":\"900\"}}") > merit("Price", "{}"));
    assert_true(merit("Latency", "{\"status\":{\"roundTripMs\":3}}") >
                merit("Latency", "{\"status\":{\"roundTripMs\":4}}"));
    assert_true(merit("Latency", "{\"status\":{\"roundTripMs\":900}}") > merit("Latency", "{}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_site_that_refuses_its_part_is_lost_where_work_may_move),
        cmocka_unit_test(new_work_goes_to_no_silent_site),
        cmocka_unit_test(the_roomier_the_cheaper_and_the_nearer_site_is_better),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
