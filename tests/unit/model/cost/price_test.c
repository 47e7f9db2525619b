/* Tests that the fields which a tenant can write do not lower the price of a running machine. */
#include "model/cost/price.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "lib/json/json.h"

#define SERVER   "{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"Server\","
#define INSTANCE "{\"apiVersion\":\"terraform.tutti.dev/v1\",\"kind\":\"LabInstance\","

static int64_t rate_of(const char *json)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    struct tt_prices *prices = tt_prices_new();
    yyjson_doc *doc;
    int64_t rate;
    tt_prices_add(prices, TT_STR("{\"metadata\":{\"name\":\"a\"},\"spec\":{\"prices\":["
                                 "{\"provider\":\"lab\",\"sku\":\"large\",\"price\":9},"
                                 "{\"provider\":\"lab\",\"sku\":\"large\",\"price\":2,"
                                 "\"purchaseOption\":\"Spot\"},"
                                 "{\"provider\":\"lab\",\"sku\":\"small\",\"price\":1}]}}"));
    assert_int_equal(tt_json_read(arena, tt_str_c(json), &doc, NULL), TT_OK);
    assert_int_equal(tt_price_existing(prices, yyjson_doc_get_root(doc), true, 1, &rate),
                     TT_PRICED);
    tt_prices_free(prices);
    return rate;
}

static void server_has_the_highest_price_that_its_settings_name(void **state)
{
    (void)state;
    static const char *const servers[] = {
        SERVER "\"spec\":{\"provider\":\"lab\",\"settings\":{\"size\":\"large\","
               "\"instanceType\":\"small\"}}}",
        SERVER "\"spec\":{\"provider\":\"lab\",\"settings\":{\"size\":\"large\","
               "\"instanceType\":\"unknown\"}}}",
        SERVER "\"metadata\":{\"labels\":{\"" TT_LABEL_PURCHASE_OPTION "\":\"Spot\"}},"
               "\"spec\":{\"provider\":\"lab\",\"settings\":{\"size\":\"large\"}}}"};
    int64_t large =
        rate_of(SERVER "\"spec\":{\"provider\":\"lab\",\"settings\":{\"size\":\"large\"}}}");
    for (size_t i = 0; i < sizeof servers / sizeof servers[0]; i++) {
        assert_int_equal(rate_of(servers[i]), large);
    }
}

static void terraform_resource_has_the_price_of_its_state(void **state)
{
    (void)state;
    assert_int_equal(rate_of(INSTANCE "\"spec\":{\"arguments\":{\"instance_type\":\"small\"}},"
                                      "\"status\":{\"attributes\":{\"instance_type\":\"large\"}}}"),
                     rate_of(INSTANCE "\"spec\":{\"arguments\":{\"instance_type\":\"large\"}}}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(server_has_the_highest_price_that_its_settings_name),
        cmocka_unit_test(terraform_resource_has_the_price_of_its_state),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
