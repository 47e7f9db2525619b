/* Tests the limits on credential plugins that a daemon relies on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/client/credentials.h"
#include "api/client/kubeconfig.h"

/* Returns the error of a plugin that runs `script` with a timeout. */
static struct tt_err run(const char *script)
{
    TT_AUTO_FREE char *text =
        tt_xasprintf("current-context: c\n"
                     "contexts: [{name: c, context: {cluster: c, user: u}}]\n"
                     "clusters: [{name: c, cluster: {server: \"https://h\"}}]\n"
                     "users: [{name: u, user: {exec: {apiVersion: client.authentication.k8s.io/v1, "
                     "interactiveMode: Never, command: sh, args: [-c, \"%s\"]}}}]\n",
                     script);
    TT_AUTO(tt_kubeconfig) config = NULL;
    struct tt_credential credential = {.tls = NULL};
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_kubeconfig_parse(tt_str_c(text), NULL, NULL, &config, NULL), TT_OK);
    config->credentials->plugin_timeout_ms = 50;
    assert_int_equal(tt_credentials_get(config->credentials, &credential, &err), TT_EUNAUTHORIZED);
    assert_true(config->credentials->retry_ms > 0);
    return err;
}

static void a_plugin_that_hangs_is_killed(void **state)
{
    (void)state;
    const struct tt_err err = run("exec sleep 9999");
    assert_non_null(strstr(tt_err_cause(&err), "did not finish within 50 ms"));
}

static void a_plugin_that_hangs_after_closing_its_output_is_killed(void **state)
{
    (void)state;
    const struct tt_err err = run("exec sleep 9999 >&-");
    assert_non_null(strstr(tt_err_cause(&err), "did not finish within 50 ms"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_plugin_that_hangs_is_killed),
        cmocka_unit_test(a_plugin_that_hangs_after_closing_its_output_is_killed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
