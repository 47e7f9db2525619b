#include "lib/tls/pipe.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/mem.h"
#include "lib/tls/openssl_err.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/pki_internal.h"
#include "lib/tls/verify.h"

enum {
    CHUNK_SIZE = 1024,
    UNREAD_SIZE_MAX = 128 << 10, /* OpenSSL stops reading after close_notify or an error */
};

struct tt_tls_pipe {
    SSL *ssl;              /* owned; owns both BIOs */
    BIO *in;               /* received bytes not yet read */
    BIO *out;              /* bytes to send */
    struct tt_str request; /* borrowed; empty once written */
    size_t message_count;  /* handshake messages received, including those after the handshake */
    const char *problem;   /* static; why the certificates were rejected, or NULL */
};

/* Adds the CAs in `pem`, a result of tt_pem_filter_bundle, to the trust store. */
static void trust_cas(SSL_CTX *context, struct tt_str pem)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    BIO *text = BIO_new_mem_buf(pem.ptr, (int)pem.len);
    X509 *ca;
    while (text != NULL && (ca = PEM_read_bio_X509(text, NULL, NULL, (char[]){""})) != NULL) {
        TT_IGNORE(X509_STORE_add_cert(store, ca)); /* a CA that fails to load is not trusted */
        X509_free(ca);
    }
    BIO_free(text);
    ERR_clear_error(); /* reaching the end of the text queues an error */
}

/* Enables verification. A certificate is valid if it is signed by a trusted CA or is itself
 * trusted. */
static bool verify(SSL_CTX *context, SSL *ssl, const struct tt_tls_pipe_config *config,
                   struct tt_str cas)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(ssl);
    SSL_set_verify(ssl, SSL_VERIFY_PEER, NULL); /* keeps the callback */
    if (config->ca_pem.len > 0) {
        trust_cas(context, cas);
    } else if (SSL_CTX_set_default_verify_paths(context) != 1) {
        return false;
    }
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                               X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN) == 1 &&
           (X509_VERIFY_PARAM_set1_ip_asc(param, config->server_name) == 1 ||
            (X509_VERIFY_PARAM_set1_host(param, config->server_name, 0) == 1 &&
             SSL_set_tlsext_host_name(ssl, config->server_name) == 1));
}

static bool present(SSL *ssl, const struct tt_tls_pipe_config *config)
{
    TT_PKI_AUTO_CERT cert = NULL;
    TT_PKI_AUTO_KEY key = NULL;
    return tt_pki_cert_from_pem(config->cert_pem, &cert, NULL) == TT_OK &&
           tt_pki_key_from_pem(config->key_pem, &key, NULL) == TT_OK &&
           SSL_use_certificate(ssl, cert) == 1 && SSL_use_PrivateKey(ssl, key) == 1;
}

static void on_message(int is_sent, int version, int type, const void *bytes, size_t size, SSL *ssl,
                       void *ctx)
{
    struct tt_tls_pipe *pipe = ctx;
    const char *problem = tls_verify_message(is_sent, version, type, bytes, size);
    (void)ssl;
    pipe->problem = problem != NULL ? problem : pipe->problem;
    pipe->message_count += !is_sent && type == SSL3_RT_HANDSHAKE;
}

int tt_tls_pipe_new(const struct tt_tls_pipe_config *config, struct tt_tls_pipe **ret_pipe,
                    struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf cas = {0};
    if (config->server_name != NULL && config->ca_pem.len > 0) {
        int r = tt_pem_filter_bundle(config->ca_pem, &cas, err);
        if (r != TT_OK) {
            return r;
        }
    }
    struct tt_tls_pipe *pipe = TT_NEW(struct tt_tls_pipe);
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    if (context != NULL) {
        tt_tls_limit_handshakes(context, &pipe->problem);
    }
    SSL *ssl = context != NULL ? SSL_new(context) : NULL;
    BIO *in = BIO_new(BIO_s_mem());
    BIO *out = BIO_new(BIO_s_mem());
    bool is_ready =
        ssl != NULL && in != NULL && out != NULL &&
        (config->server_name == NULL || verify(context, ssl, config, tt_buf_view(&cas))) &&
        (config->cert_pem.len == 0 || present(ssl, config));
    SSL_CTX_free(context); /* ssl holds a reference */
    if (!is_ready) {
        SSL_free(ssl);
        BIO_free(in);
        BIO_free(out);
        tt_free(pipe);
        return TT_FAIL_SSL(err, TT_ETLS, "create a TLS client");
    }
    SSL_set_bio(ssl, in, out);
    SSL_set_connect_state(ssl);
    *pipe = (struct tt_tls_pipe){.ssl = ssl, .in = in, .out = out, .request = config->request};
    SSL_set_msg_callback(ssl, on_message);     /* replaces the installed callback */
    (void)SSL_set_msg_callback_arg(ssl, pipe); /* cannot fail */
    *ret_pipe = pipe;
    return TT_OK;
}

void tt_tls_pipe_free(struct tt_tls_pipe *pipe)
{
    if (pipe != NULL) {
        SSL_free(pipe->ssl);
        tt_free(pipe);
    }
}

bool tt_tls_pipe_has_written(const struct tt_tls_pipe *pipe)
{
    return pipe->request.len == 0;
}

static void drain(struct tt_tls_pipe *pipe, struct tt_buf *send)
{
    char chunk[CHUNK_SIZE];
    int size;
    while ((size = BIO_read(pipe->out, chunk, sizeof chunk)) > 0) {
        tt_buf_append(send, chunk, (size_t)size);
    }
}

static void read_response(struct tt_tls_pipe *pipe, struct tt_buf *response)
{
    char chunk[CHUNK_SIZE];
    int size;
    while (tt_buf_ok(response) && (size = SSL_read(pipe->ssl, chunk, sizeof chunk)) > 0) {
        tt_buf_append(response, chunk, (size_t)size);
    }
}

int tt_tls_pipe_step(struct tt_tls_pipe *pipe, struct tt_str received, struct tt_buf *send,
                     struct tt_buf *response, struct tt_err *err)
{
    if (BIO_ctrl_pending(pipe->in) > UNREAD_SIZE_MAX) {
        return TT_FAIL(err, TT_ETLS, "the peer keeps sending after the end of the TLS session");
    }
    if (pipe->message_count > TLS_MESSAGES_MAX) {
        return TT_FAIL(err, TT_ETLS, "the peer sent too many TLS handshake messages");
    }
    if (received.len > 0 && BIO_write(pipe->in, received.ptr, (int)received.len) <= 0) {
        return TT_FAIL_SSL(err, TT_ETLS, "TLS");
    }
    int r = SSL_do_handshake(pipe->ssl); /* returns 1 on every call after completion */
    if (pipe->problem != NULL) {
        ERR_clear_error();
        drain(pipe, send); /* send the alert to the peer */
        return TT_FAIL(err, TT_ETLS, "rejected the peer's certificates: %s", pipe->problem);
    }
    if (r != 1 && SSL_get_error(pipe->ssl, r) != SSL_ERROR_WANT_READ) {
        long verify_result = SSL_get_verify_result(pipe->ssl);
        drain(pipe, send); /* send the alert to the peer */
        return verify_result == X509_V_OK
                   ? TT_FAIL_SSL(err, TT_ETLS, "TLS handshake failed")
                   : TT_FAIL(err, TT_ETLS, "failed to verify certificate: %s",
                             X509_verify_cert_error_string(verify_result));
    }
    if (r == 1 && pipe->request.len > 0) {
        r = SSL_write(pipe->ssl, pipe->request.ptr, (int)pipe->request.len);
        pipe->request = TT_STR_NONE;
    }
    if (r > 0) {
        read_response(pipe, response);
    }
    drain(pipe, send);
    return TT_OK;
}
