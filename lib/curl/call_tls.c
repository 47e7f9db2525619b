/* Configures the TLS of a call: its version, CAs and client certificate. */
#include <openssl/ssl.h>

#include "lib/curl/call.h"
#include "lib/tls/pem/reader.h"

static void set_pem(struct tt_web_call *call, CURLoption option, struct tt_str pem)
{
    struct curl_blob blob = {.len = pem.len, .flags = CURL_BLOB_COPY};
    memcpy(&blob.data, &pem.ptr, sizeof blob.data); /* curl does not modify it */
    if (pem.len > 0) {
        SET(call, option, &blob);
    }
}

static CURLcode on_ssl_context(CURL *easy, void *ssl_context, void *ctx)
{
    struct tt_web_call *call = ctx;
    if (call->bundle != NULL) {
        SSL_CTX_set1_cert_store(ssl_context, call->bundle->store);
    }
    return curl_limit_handshakes(easy, ssl_context, &call->tls_problem);
}

int call_load_bundle(struct tt_web_call *call, struct tt_err *err)
{
    int r = bundles_load(&call->client->bundles, tt_buf_view(&call->ca_pem), &call->bundle, err);
    tt_buf_fini(&call->ca_pem);
    if (r == TT_OK) {
        set_pem(call, CURLOPT_CAINFO_BLOB, tt_buf_view(&call->bundle->blob));
    }
    return r;
}

static int set_bundle(struct tt_web_call *call, struct tt_str pem, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf cas = {0};
    if (!bundle_is_long(pem)) {
        int r = tt_pem_filter_bundle(pem, &cas, err);
        set_pem(call, CURLOPT_CAINFO_BLOB, tt_buf_view(&cas));
        return r;
    }
    call->bundle = bundles_find(&call->client->bundles, pem);
    if (call->bundle != NULL) {
        set_pem(call, CURLOPT_CAINFO_BLOB, tt_buf_view(&call->bundle->blob));
    } else {
        tt_buf_init(&call->ca_pem, pem.len + 1);
        tt_buf_str(&call->ca_pem, pem);
    }
    return TT_OK;
}

int call_set_tls(struct tt_web_call *call, const struct tt_web_request *request, struct tt_err *err)
{
    SET(call, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    SET(call, CURLOPT_SSL_VERIFYPEER, 1L);
    SET(call, CURLOPT_SSL_VERIFYHOST, 2L);
    SET(call, CURLOPT_CAPATH, NULL); /* otherwise system CAs are trusted in addition to ca_pem */
    SET(call, CURLOPT_SSL_CTX_FUNCTION, on_ssl_context);
    SET(call, CURLOPT_SSL_CTX_DATA, call);
    SET(call, CURLOPT_SSLCERTTYPE, "PEM");
    SET(call, CURLOPT_SSLKEYTYPE, "PEM");
    set_pem(call, CURLOPT_SSLCERT_BLOB, request->cert_pem);
    set_pem(call, CURLOPT_SSLKEY_BLOB, request->key_pem);
    return request->ca_pem.len > 0 ? set_bundle(call, request->ca_pem, err) : TT_OK;
}
