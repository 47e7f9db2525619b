/* Tests the TLS pipe against an in-memory server with a self-signed certificate. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <openssl/core_names.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "lib/tls/pipe.h"

#define REQUEST  "GET / HTTP/1.1\r\n\r\n"
#define RESPONSE "HTTP/1.1 200 OK\r\n\r\n"

enum { ROUNDS_MAX = 20, CERTIFICATE_S = 3600 };

static const struct tt_tls_pipe_config unverified = {.request = {REQUEST, sizeof REQUEST - 1}};

static void add_extension(X509 *certificate, int nid, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);
    assert_non_null(extension);
    assert_int_equal(X509_add_ext(certificate, extension, -1), 1);
    X509_EXTENSION_free(extension);
}

static void append_pem(struct tt_buf *pem, X509 *certificate)
{
    BIO *text = BIO_new(BIO_s_mem());
    char *bytes = NULL;
    assert_int_equal(PEM_write_bio_X509(text, certificate), 1);
    long size = BIO_get_mem_data(text, &bytes);
    tt_buf_append(pem, bytes, (size_t)size);
    BIO_free(text);
}

/* Creates a server. Appends its certificate to `ret_pem` unless that is NULL. */
static SSL *server_new(struct tt_buf *ret_pem)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *certificate = X509_new();
    assert_non_null(context);
    assert_non_null(key);
    assert_non_null(certificate);
    assert_non_null(X509_gmtime_adj(X509_getm_notBefore(certificate), 0));
    assert_non_null(X509_gmtime_adj(X509_getm_notAfter(certificate), CERTIFICATE_S));
    assert_int_equal(X509_set_version(certificate, X509_VERSION_3), 1);
    add_extension(certificate, NID_subject_alt_name, "DNS:hook.live.svc");
    assert_int_equal(X509_set_pubkey(certificate, key), 1);
    assert_true(X509_sign(certificate, key, EVP_sha256()) > 0);
    assert_int_equal(SSL_CTX_use_certificate(context, certificate), 1);
    assert_int_equal(SSL_CTX_use_PrivateKey(context, key), 1);
    if (ret_pem != NULL) {
        append_pem(ret_pem, certificate);
    }
    SSL *ssl = SSL_new(context);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    SSL_set_accept_state(ssl);
    X509_free(certificate);
    EVP_PKEY_free(key);
    SSL_CTX_free(context);
    return ssl;
}

/* Feeds `received` to the server and appends its output to `reply`. */
static void serve(SSL *server, struct tt_str received, struct tt_buf *reply)
{
    char text[256];
    if (received.len > 0) {
        assert_true(BIO_write(SSL_get_rbio(server), received.ptr, (int)received.len) > 0);
    }
    int size = SSL_read(server, text, sizeof text); /* does the handshake first */
    if (size > 0) {
        assert_true(tt_str_eq_c(tt_str(text, (size_t)size), REQUEST));
        assert_true(SSL_write(server, RESPONSE, sizeof RESPONSE - 1) > 0);
    }
    while ((size = BIO_read(SSL_get_wbio(server), text, sizeof text)) > 0) {
        tt_buf_append(reply, text, (size_t)size);
    }
}

/* Runs one exchange and frees `server`. Returns TT_OK if the response arrived, and otherwise the
 * error. */
static int try_exchange(SSL *server, const struct tt_tls_pipe_config *config, struct tt_err *err)
{
    struct tt_tls_pipe *tls = NULL;
    struct tt_buf sent, received, response;
    tt_buf_init(&sent, 1 << 16);
    tt_buf_init(&received, 1 << 16);
    tt_buf_init(&response, 1 << 16);
    int r = tt_tls_pipe_new(config, &tls, err);
    for (int i = 0; i < ROUNDS_MAX && r == TT_OK && response.len == 0; i++) {
        tt_buf_reset(&sent);
        r = tt_tls_pipe_step(tls, tt_buf_view(&received), &sent, &response, err);
        tt_buf_reset(&received);
        serve(server, tt_buf_view(&sent), &received);
    }
    assert_true(r != TT_OK || tt_str_eq_c(tt_buf_view(&response), RESPONSE));
    tt_tls_pipe_free(tls);
    SSL_free(server);
    tt_buf_fini(&sent);
    tt_buf_fini(&received);
    tt_buf_fini(&response);
    return r;
}

static int exchange(SSL *server, const struct tt_tls_pipe_config *config)
{
    return try_exchange(server, config, NULL);
}

static void any_certificate_is_accepted_without_ca(void **state)
{
    (void)state;
    assert_int_equal(exchange(server_new(NULL), &unverified), TT_OK);
}

static void verification_checks_name_and_issuer(void **state)
{
    (void)state;
    struct tt_tls_pipe_config config = unverified;
    struct tt_buf pem;
    tt_buf_init(&pem, 1 << 16);
    SSL *known = server_new(&pem);
    config.ca_pem = tt_buf_view(&pem);
    config.server_name = "hook.live.svc";
    assert_int_equal(exchange(known, &config), TT_OK);
    assert_int_equal(exchange(server_new(NULL), &config), TT_ETLS); /* same name, different key */
    tt_buf_reset(&pem);
    SSL *other = server_new(&pem);
    config.ca_pem = tt_buf_view(&pem);
    config.server_name = "hook.dead.svc";
    assert_int_equal(exchange(other, &config), TT_ETLS);
    config.ca_pem = TT_STR("no certificate at all");
    config.server_name = "hook.live.svc";
    assert_int_equal(exchange(server_new(NULL), &config), TT_ETLS);
    config.ca_pem = TT_STR("");
    assert_int_equal(exchange(server_new(NULL), &config), TT_ETLS);
    tt_buf_fini(&pem);
}

static void plaintext_response_is_rejected(void **state)
{
    (void)state;
    struct tt_tls_pipe *tls = NULL;
    struct tt_buf sent;
    struct tt_buf response;
    tt_buf_init(&sent, 1 << 16);
    tt_buf_init(&response, 1 << 16);
    assert_int_equal(tt_tls_pipe_new(&unverified, &tls, NULL), TT_OK);
    assert_int_equal(tt_tls_pipe_step(tls, TT_STR_NONE, &sent, &response, NULL), TT_OK);
    assert_true(sent.len > 0);
    assert_int_equal(tt_tls_pipe_step(tls, TT_STR(RESPONSE), &sent, &response, NULL), TT_ETLS);
    assert_int_equal(response.len, 0);
    tt_tls_pipe_free(tls);
    tt_buf_fini(&sent);
    tt_buf_fini(&response);
}

/* Returns a pipe that has received the response of `server`. */
static struct tt_tls_pipe *connect_to(SSL *server)
{
    struct tt_tls_pipe *tls = NULL;
    TT_AUTO_BUF struct tt_buf sent = {0}, received = {0}, response = {0};
    tt_buf_init(&sent, 1 << 16);
    tt_buf_init(&received, 1 << 16);
    tt_buf_init(&response, 1 << 16);
    assert_int_equal(tt_tls_pipe_new(&unverified, &tls, NULL), TT_OK);
    for (int i = 0; i < ROUNDS_MAX && response.len == 0; i++) {
        tt_buf_reset(&sent);
        assert_int_equal(tt_tls_pipe_step(tls, tt_buf_view(&received), &sent, &response, NULL),
                         TT_OK);
        tt_buf_reset(&received);
        serve(server, tt_buf_view(&sent), &received);
    }
    assert_true(response.len > 0);
    return tls;
}

/* Passes the server's output and then `more` to the pipe, and the pipe's output to the server. */
static int relay(SSL *server, struct tt_tls_pipe *tls, struct tt_str more)
{
    TT_AUTO_BUF struct tt_buf sent = {0}, received = {0}, response = {0};
    tt_buf_init(&sent, 1 << 16);
    tt_buf_init(&received, 1 << 16);
    tt_buf_init(&response, 1 << 16);
    serve(server, TT_STR_NONE, &received);
    tt_buf_str(&received, more);
    int r = tt_tls_pipe_step(tls, tt_buf_view(&received), &sent, &response, NULL);
    (void)BIO_write(SSL_get_rbio(server), sent.ptr, (int)sent.len);
    return r;
}

static void input_after_the_end_of_the_session_is_bounded(void **state)
{
    (void)state;
    static const char junk[16 << 10];
    SSL *server = server_new(NULL);
    struct tt_tls_pipe *tls = connect_to(server);
    assert_int_equal(SSL_shutdown(server), 0);
    int r = relay(server, tls, TT_STR(""));
    assert_int_equal(r, TT_OK);
    for (int i = 0; i < ROUNDS_MAX && r == TT_OK; i++) {
        r = relay(server, tls, tt_str(junk, sizeof junk));
    }
    assert_int_equal(r, TT_ETLS);
    tt_tls_pipe_free(tls);
    SSL_free(server);
}

static void handshake_messages_are_bounded(void **state)
{
    (void)state;
    SSL *server = server_new(NULL);
    struct tt_tls_pipe *tls = connect_to(server);
    int count = 0;
    do {
        assert_int_equal(SSL_key_update(server, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
        assert_int_equal(SSL_do_handshake(server), 1);
    } while (relay(server, tls, TT_STR("")) == TT_OK && ++count < 1000);
    assert_in_range(count, 100, 200);
    tt_tls_pipe_free(tls);
    SSL_free(server);
}

static void renegotiation_is_refused(void **state)
{
    (void)state;
    SSL *server = server_new(NULL);
    assert_int_equal(SSL_set_max_proto_version(server, TLS1_2_VERSION), 1);
    struct tt_tls_pipe *tls = connect_to(server);
    assert_int_equal(SSL_renegotiate(server), 1);
    assert_int_equal(SSL_do_handshake(server), 1);
    for (int i = 0; i < ROUNDS_MAX; i++) {
        TT_IGNORE(relay(server, tls, TT_STR("")));
    }
    assert_int_equal(SSL_renegotiate_pending(server), 1);
    tt_tls_pipe_free(tls);
    SSL_free(server);
}

static void finite_field_key_exchange_is_not_offered(void **state)
{
    (void)state;
    SSL *server = server_new(NULL);
    assert_int_equal(SSL_set1_groups_list(server, "ffdhe2048"), 1);
    assert_int_equal(exchange(server, &unverified), TT_ETLS);

    server = server_new(NULL);
    struct tt_tls_pipe *tls = connect_to(server);
    STACK_OF(SSL_CIPHER) *offered = SSL_get_client_ciphers(server);
    assert_true(sk_SSL_CIPHER_num(offered) > 0);
    for (int i = 0; i < sk_SSL_CIPHER_num(offered); i++) {
        assert_int_not_equal(SSL_CIPHER_get_kx_nid(sk_SSL_CIPHER_value(offered, i)), NID_kx_dhe);
    }
    tt_tls_pipe_free(tls);
    SSL_free(server);
}

/* Returns a server whose chain has `count` more certificates, with the given curve encoding. */
static SSL *server_with_chain(int version, int count, const char *encoding)
{
    SSL *server = server_new(NULL);
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *issuer = X509_dup(SSL_get_certificate(server));
    assert_int_equal(EVP_PKEY_set_utf8_string_param(key, OSSL_PKEY_PARAM_EC_ENCODING, encoding), 1);
    assert_int_equal(X509_set_pubkey(issuer, key), 1);
    assert_true(X509_sign(issuer, key, EVP_sha256()) > 0);
    assert_int_equal(SSL_set_max_proto_version(server, version), 1);
    for (int i = 0; i < count; i++) {
        assert_int_equal(SSL_add1_chain_cert(server, issuer), 1);
    }
    X509_free(issuer);
    EVP_PKEY_free(key);
    return server;
}

static void on_server_event(const SSL *server, int event, int value)
{
    if (event == SSL_CB_READ_ALERT) {
        *(int *)SSL_get_app_data(server) = value & 0xff;
    }
}

/* Checks that the exchange fails with the alert that shows that no certificate was parsed. */
static void assert_not_parsed(SSL *server)
{
    int alert = 0;
    assert_int_equal(SSL_set_app_data(server, &alert), 1);
    SSL_set_info_callback(server, on_server_event);
    assert_int_equal(exchange(server, &unverified), TT_ETLS);
    assert_int_equal(alert, SSL_AD_DECODE_ERROR);
}

static void expensive_certificate_lists_are_not_parsed(void **state)
{
    (void)state;
    for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
        assert_int_equal(exchange(server_with_chain(version, 15, "named_curve"), &unverified),
                         TT_OK);
        assert_not_parsed(server_with_chain(version, 16, "named_curve"));
        assert_not_parsed(server_with_chain(version, 1, "explicit"));
    }
}

/* A server that trusts the system's CAs for client certificates names all of them. */
static void long_certificate_request_is_accepted(void **state)
{
    (void)state;
    static const unsigned char text[] = "A certificate authority with a name of the usual length";
    for (int version = TLS1_2_VERSION; version <= TLS1_3_VERSION; version++) {
        SSL *server = server_with_chain(version, 2, "named_curve");
        STACK_OF(X509_NAME) *names = sk_X509_NAME_new_null();
        for (int i = 0; i < 500; i++) {
            X509_NAME *name = X509_NAME_new();
            assert_true(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, text, -1, -1, 0));
            assert_true(sk_X509_NAME_push(names, name) > 0);
        }
        SSL_set_client_CA_list(server, names);
        SSL_set_verify(server, SSL_VERIFY_PEER, NULL);
        assert_int_equal(exchange(server, &unverified), TT_OK);
    }
}

/* A chain whose root is in the client's bundle. The server sends the other certificates. */
struct chain {
    int ca_count;
    int constraint_count; /* in each CA */
    int name_count;       /* in the server's certificate, besides its host name */
    int name_size;        /* of each of those */
    const char *excluded; /* the first constraint, or NULL */
};

/* Adds an extension whose value is `first`, followed by `count` numbers with a prefix. */
static void add_list(X509 *certificate, int nid, const char *first, const char *prefix, int count,
                     int size)
{
    TT_AUTO_BUF struct tt_buf value = {0};
    tt_buf_init(&value, 1 << 20);
    tt_buf_c(&value, first);
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&value, ",%s%0*d", prefix, size, i);
    }
    tt_buf_append(&value, "", 1);
    add_extension(certificate, nid, value.ptr);
}

/* Returns the certificate at `depth` of the chain. All certificates have the same key. */
static X509 *chain_certificate(const struct chain *chain, int depth, EVP_PKEY *key)
{
    X509 *certificate = X509_new();
    const uint8_t names[] = {(uint8_t)('A' + depth),
                             (uint8_t)('A' + depth + (depth < chain->ca_count))};
    assert_true(X509_set_version(certificate, X509_VERSION_3) &&
                X509_gmtime_adj(X509_getm_notBefore(certificate), -CERTIFICATE_S) &&
                X509_gmtime_adj(X509_getm_notAfter(certificate), CERTIFICATE_S) &&
                X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "O", MBSTRING_ASC,
                                           &names[0], 1, -1, 0) &&
                X509_NAME_add_entry_by_txt(X509_get_issuer_name(certificate), "O", MBSTRING_ASC,
                                           &names[1], 1, -1, 0) &&
                X509_set_pubkey(certificate, key));
    if (depth == 0) {
        add_list(certificate, NID_subject_alt_name, "DNS:hook.live.svc", "DNS:n", chain->name_count,
                 chain->name_size);
    } else {
        add_extension(certificate, NID_basic_constraints, "critical,CA:TRUE");
        add_list(certificate, NID_name_constraints,
                 chain->excluded != NULL ? chain->excluded : "excluded;DNS:c", "excluded;DNS:c",
                 chain->constraint_count, 1);
    }
    assert_true(X509_sign(certificate, key, EVP_sha256()) > 0);
    return certificate;
}

/* Checks that the client rejects the chain with `reason`, or accepts it if that is NULL. */
static void check_chain(struct chain chain, const char *reason)
{
    struct tt_tls_pipe_config config = unverified;
    TT_AUTO_BUF struct tt_buf pem = {0};
    struct tt_err err;
    SSL *server = server_new(NULL);
    tt_buf_init(&pem, 1 << 20);
    tt_err_init(&err);
    for (int depth = 0; depth <= chain.ca_count; depth++) {
        X509 *certificate = chain_certificate(&chain, depth, SSL_get_privatekey(server));
        if (depth == 0) {
            assert_int_equal(SSL_use_certificate(server, certificate), 1);
        } else if (depth < chain.ca_count) {
            assert_int_equal(SSL_add1_chain_cert(server, certificate), 1);
        } else {
            append_pem(&pem, certificate);
        }
        X509_free(certificate);
    }
    config.ca_pem = tt_buf_view(&pem);
    config.server_name = "hook.live.svc";
    assert_int_equal(try_exchange(server, &config, &err), reason == NULL ? TT_OK : TT_ETLS);
    assert_true(reason == NULL || strstr(tt_err_cause(&err), reason) != NULL);
}

static void name_constraint_comparisons_are_limited(void **state)
{
    (void)state;
    check_chain((struct chain){.ca_count = 1, .constraint_count = 400, .name_count = 400}, NULL);
    check_chain((struct chain){.ca_count = 1, .constraint_count = 600, .name_count = 600},
                "comparisons");
    check_chain((struct chain){.ca_count = 2, .constraint_count = 400, .name_count = 400},
                "comparisons");
    check_chain(
        (struct chain){.ca_count = 1, .constraint_count = 400, .name_count = 1, .name_size = 50000},
        "comparisons");
    check_chain((struct chain){.ca_count = 1, .excluded = "excluded;DNS:live.svc"}, "excluded");
}

#if OPENSSL_VERSION_PREREQ(3, 5)
static void post_quantum_key_exchange_is_accepted(void **state)
{
    (void)state;
    SSL *server = server_new(NULL);
    assert_int_equal(SSL_set1_groups_list(server, "X25519MLKEM768"), 1);
    assert_int_equal(exchange(server, &unverified), TT_OK);
}

/* A server that also has an ML-DSA certificate prefers it if the client offers its algorithm. */
static void unsupported_key_type_is_not_requested(void **state)
{
    static const char *const types[] = {"ML-DSA-44", "ML-DSA-65", "ML-DSA-87"};
    (void)state;
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        SSL *server = server_new(NULL);
        EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, types[i]);
        X509 *certificate = X509_dup(SSL_get_certificate(server));
        assert_true(X509_set_pubkey(certificate, key) &&
                    X509_sign(certificate, SSL_get_privatekey(server), EVP_sha256()) &&
                    SSL_use_certificate(server, certificate) && SSL_use_PrivateKey(server, key));
        X509_free(certificate);
        EVP_PKEY_free(key);
        assert_int_equal(exchange(server, &unverified), TT_OK);
    }
}
#endif

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_certificate_is_accepted_without_ca),
        cmocka_unit_test(verification_checks_name_and_issuer),
        cmocka_unit_test(plaintext_response_is_rejected),
        cmocka_unit_test(input_after_the_end_of_the_session_is_bounded),
        cmocka_unit_test(handshake_messages_are_bounded),
        cmocka_unit_test(renegotiation_is_refused),
        cmocka_unit_test(finite_field_key_exchange_is_not_offered),
        cmocka_unit_test(expensive_certificate_lists_are_not_parsed),
        cmocka_unit_test(long_certificate_request_is_accepted),
        cmocka_unit_test(name_constraint_comparisons_are_limited),
#if OPENSSL_VERSION_PREREQ(3, 5)
        cmocka_unit_test(post_quantum_key_exchange_is_accepted),
        cmocka_unit_test(unsupported_key_type_is_not_requested),
#endif
    };
    /* The host's configuration may restrict the algorithms. */
    assert_int_equal(OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG, NULL), 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
