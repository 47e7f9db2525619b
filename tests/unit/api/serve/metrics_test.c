#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "api/auth/auth.h"
#include "api/serve/metrics.h"

static void server_error_series_start_at_zero(void **state)
{
    (void)state;
    struct api_metrics metrics = {0};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 64 << 10);
    api_metrics_count(&metrics, TT_VERB_CREATE, 201, 900);
    api_metrics_write(&text, &metrics);
    assert_non_null(strstr(text.ptr, "requests_total{verb=\"create\",code=\"2xx\"} 1\n"));
    assert_non_null(strstr(text.ptr, "requests_total{verb=\"create\",code=\"5xx\"} 0\n"));
    assert_non_null(strstr(text.ptr, "requests_total{verb=\"list\",code=\"5xx\"} 0\n"));
    assert_null(strstr(text.ptr, "code=\"4xx\""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(server_error_series_start_at_zero),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
