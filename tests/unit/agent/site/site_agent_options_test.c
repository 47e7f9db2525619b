/* Tests the hidden aliases of the options of `tuttid site`. */
#include "agent/site/site_agent_options.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void aliases_set_the_hub_options(void **state)
{
    (void)state;
    char args[][32] = {"--name=edge", "--in-cluster", "--home=https://192.0.2.1:6443",
                       "--home-pki=pki"};
    char *argv[] = {args[0], args[1], args[2], args[3]};
    struct site_options *options = tt_xcalloc(1, sizeof *options);
    assert_int_equal(site_options_parse(4, argv, options, NULL), TT_OK);
    assert_string_equal(options->hub.servers, "https://192.0.2.1:6443");
    assert_string_equal(options->hub.cert_path, "pki/edge.crt");
    site_options_free(options);
}

static void help_omits_the_aliases(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf help;
    tt_buf_init(&help, 1 << 16);
    site_options_help(&help);
    assert_true(tt_str_find_str(tt_buf_view(&help), TT_STR("--hub-pki")) >= 0);
    assert_true(tt_str_find_str(tt_buf_view(&help), TT_STR("--home")) < 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(aliases_set_the_hub_options),
        cmocka_unit_test(help_omits_the_aliases),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
