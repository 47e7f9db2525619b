/* Tests how a site is evaluated for a workload: when it counts as lost, and how it is scored. */
#include "reconciler/sites/unreachable.h"

#include "tests/support/golden.h"

static const struct unreachable_clock hour = {.now_ms = 3600000, .since_ms = 1};

/* Evaluates a site for a Placement. `delivery` is NULL if the site has no Delivery. */
static struct placement_site_state evaluate(const char *placement, const char *site,
                                            const char *delivery)
{
    struct placement_site_state standing;
    yyjson_doc *placement_doc = golden_parse(tt_str_c(placement)),
               *site_doc = golden_parse(tt_str_c(site));
    yyjson_doc *delivery_doc = delivery != NULL ? golden_parse(tt_str_c(delivery)) : NULL;
    (void)unreachable_evaluate(yyjson_doc_get_root(placement_doc), yyjson_doc_get_root(site_doc),
                               yyjson_doc_get_root(delivery_doc), &hour, &standing);
    yyjson_doc_free(placement_doc);
    yyjson_doc_free(site_doc);
    yyjson_doc_free(delivery_doc);
    return standing;
}

#define REACHABLE   "{\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}"
#define UNREACHABLE "{\"status\":{\"conditions\":[{\"type\":\"Ready\",\"status\":\"Unknown\"}]}}"
#define MOVES       "{\"spec\":{\"failover\":{\"afterSeconds\":30}}}"
#define WAITS       "{\"spec\":{\"count\":1}}"
#define REJECTED(of)                                                                               \
    "{\"metadata\":{\"generation\":2},\"spec\":{},\"status\":{\"observedGeneration\":" of          \
    ",\"state\":\"Refused\"}}"

static void rejecting_site_is_lost_if_failover_is_enabled(void **state)
{
    (void)state;
    assert_true(evaluate(MOVES, REACHABLE, REJECTED("2")).is_lost);
    /* It rejected an older generation. */
    assert_false(evaluate(MOVES, REACHABLE, REJECTED("1")).is_lost);
    assert_false(evaluate(WAITS, REACHABLE, REJECTED("2")).is_lost);
    /* A contradictory report does not cause a failback. */
    const char *settled =
        "{\"spec\":{\"moved\":true},\"status\":{\"state\":\"Refused\",\"settled\":true}}";
    assert_true(evaluate(MOVES, REACHABLE, settled).is_lost);
}

static void unreachable_site_gets_no_new_work(void **state)
{
    (void)state;
    assert_true(evaluate(WAITS, UNREACHABLE, NULL).is_lost);
    assert_true(evaluate(MOVES, UNREACHABLE, NULL).is_lost);
    assert_false(evaluate(WAITS, REACHABLE, NULL).is_lost);
    /* It keeps its existing work. */
    assert_false(evaluate(WAITS, UNREACHABLE, "{\"spec\":{}}").is_lost);
}

static int64_t site_score(const char *prefer, const char *site)
{
    char placement[64];
    (void)snprintf(placement, sizeof placement, "{\"spec\":{\"prefer\":\"%s\"}}", prefer);
    return evaluate(placement, site, NULL).score;
}

static void sites_rank_by_capacity_price_or_latency(void **state)
{
    (void)state;
    assert_true(site_score("Capacity", "{\"status\":{\"free\":{\"cpu\":\"2\"}}}") >
                site_score("Capacity", "{\"status\":{\"free\":{\"cpu\":\"1500m\"}}}"));
    assert_true(site_score("Capacity", "{\"status\":{\"free\":{\"cpu\":\"1m\"}}}") >
                site_score("Capacity", "{}"));
    assert_true(site_score("Price", "{\"spec\":{\"price\":\"0.0311\"}}") >
                site_score("Price", "{\"spec\":{\"price\":\"0.0312\"}}"));
    assert_true(site_score("Price", "{\"spec\":{\"price\":\"900\"}}") > site_score("Price", "{}"));
    assert_true(site_score("Latency", "{\"status\":{\"roundTripMs\":3}}") >
                site_score("Latency", "{\"status\":{\"roundTripMs\":4}}"));
    assert_true(site_score("Latency", "{\"status\":{\"roundTripMs\":900}}") >
                site_score("Latency", "{}"));
}

static void heartbeat_in_the_future_does_not_delay_failover(void **state)
{
    const char *site = "{\"status\":{\"lastHeartbeatTime\":\"1971-01-01T00:00:00Z\"}}";
    (void)state;
    assert_true(evaluate(MOVES, site, "{\"spec\":{}}").is_lost);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(heartbeat_in_the_future_does_not_delay_failover),
        cmocka_unit_test(rejecting_site_is_lost_if_failover_is_enabled),
        cmocka_unit_test(unreachable_site_gets_no_new_work),
        cmocka_unit_test(sites_rank_by_capacity_price_or_latency),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
