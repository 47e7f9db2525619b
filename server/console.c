/* The console listener needs all four of its options, and an HTTPS URL, because its cookie is valid
 * only over TLS. */
#include "server/console.h"

#include <inttypes.h>

#include "base/host_port.h"
#include "lib/tls/context.h"

int console_options_check(struct console_options *options, struct tt_err *err)
{
    int count = (options->listen != NULL) + (options->url != NULL) + (options->cert != NULL) +
                (options->key != NULL);
    if (count == 0) {
        return TT_OK;
    }
    if (count < 4) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--console-listen, --console-url, --console-cert and --console-key require "
                       "each other");
    }
    int r = tt_host_port(options->listen, options->host, sizeof options->host, &options->port, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "--console-listen");
    }
    if (options->port == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--console-listen requires a port other than 0");
    }
    if (tt_browser_origin_parse(options->url, &options->origin, NULL) != TT_OK ||
        !options->origin.is_secure) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--console-url %s must be https://HOST[:PORT], without a path",
                       options->url);
    }
    return TT_OK;
}

int console_tls_new(const struct console_options *options, struct tt_tls_context **ret_tls,
                    struct tt_err *err)
{
    const struct tt_tls_config config = {.cert_path = options->cert,
                                         .key_path = options->key,
                                         .alpn = "h2,http/1.1",
                                         .client_auth = TT_TLS_CLIENT_NONE,
                                         .server = true};
    int r = options->listen != NULL ? tt_tls_context_new(&config, ret_tls, err) : TT_OK;
    return r != TT_OK ? TT_WRAP(err, r, "--console-cert and --console-key") : TT_OK;
}

void console_write_metrics(struct tt_tls_context *tls, struct tt_buf *buf)
{
#define NAME "tutti_console_certificate_expiration_timestamp_seconds"
    uint64_t expiry_s = 0, ca_expiry_s = 0;
    if (tls != NULL) {
        tt_tls_context_expiry(tls, &expiry_s, &ca_expiry_s);
        tt_buf_printf(buf,
                      "# HELP " NAME " Console certificate expiry.\n# TYPE " NAME " gauge\n" NAME
                      " %" PRIu64 "\n",
                      expiry_s);
    }
}
