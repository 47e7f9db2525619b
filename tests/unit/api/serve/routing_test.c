#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/routing.h"

#define HANDLER(name)                                                                              \
    static int name(struct api_request *rq, struct tt_err *err)                                    \
    {                                                                                              \
        (void)rq;                                                                                  \
        return TT_FAIL(err, TT_EBADREQUEST, #name);                                                \
    }
HANDLER(create_any)
HANDLER(create_review)
HANDLER(update_scale)
HANDLER(update_scale_of_apps)

static const struct api_operation first[] = {
    {TT_VERB_CREATE, NULL, NULL, create_any},
    {TT_VERB_UPDATE, "scale", "apps", update_scale_of_apps},
};
static const struct api_operation second[] = {
    {TT_VERB_CREATE, NULL, "reviews.io", create_review},
    {TT_VERB_UPDATE, "scale", NULL, update_scale},
};
static const struct api_feature features[] = {{.name = "first", API_OPERATIONS(first)},
                                              {.name = "second", API_OPERATIONS(second)}};
static const struct api_feature *const list[] = {&features[0], &features[1], NULL};

static int setup(void **state)
{
    struct api_routing *routing = TT_NEW(struct api_routing);
    api_routing_init(routing, list);
    *state = routing;
    return 0;
}

static int teardown(void **state)
{
    tt_free(*state);
    return 0;
}

static void group_handler_overrides_wildcard(void **state)
{
    const struct tt_str none = TT_STR("");
    assert_ptr_equal(api_routing_operation(*state, TT_VERB_CREATE, none, none), create_any);
    assert_ptr_equal(api_routing_operation(*state, TT_VERB_CREATE, TT_STR("apps"), none),
                     create_any);
    assert_ptr_equal(api_routing_operation(*state, TT_VERB_CREATE, TT_STR("reviews.io"), none),
                     create_review);
}

static void the_order_of_features_does_not_matter(void **state)
{
    const struct tt_str scale = TT_STR("scale");
    assert_ptr_equal(api_routing_operation(*state, TT_VERB_UPDATE, TT_STR("apps"), scale),
                     update_scale_of_apps);
    assert_ptr_equal(api_routing_operation(*state, TT_VERB_UPDATE, TT_STR("other"), scale),
                     update_scale);
}

static void unregistered_operation_has_no_handler(void **state)
{
    const struct tt_str none = TT_STR("");
    assert_null(api_routing_operation(*state, TT_VERB_UPDATE, none, none));
    assert_null(api_routing_operation(*state, TT_VERB_CREATE, none, TT_STR("scale")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(group_handler_overrides_wildcard, setup, teardown),
        cmocka_unit_test_setup_teardown(the_order_of_features_does_not_matter, setup, teardown),
        cmocka_unit_test_setup_teardown(unregistered_operation_has_no_handler, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
