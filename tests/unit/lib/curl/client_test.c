/* Tests requests over TLS to a real web server (web_server.py) that can also misbehave. */
#include "lib/curl/client.h"

#include <netinet/in.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include "lib/curl/call.h"
#include "lib/tls/address.h"
#include "lib/tls/pki_internal.h"
#include "tests/unit/lib/tls/fixture.h"

enum { CALLS_MAX = 3, TEXT_SIZE = 4096, SOON_MS = 300, BUFFER_MAX = 1 << 20 };

struct world {
    struct fixture tls;
    struct tt_buf ca;             /* PEM */
    pid_t server;                 /* web_server.py */
    int server_input;             /* the server exits when this is closed */
    unsigned port, plain_port;    /* the server's HTTPS and HTTP ports */
    struct tt_web_client *client; /* under test */
    struct tt_cpu_queue cpu;      /* open during one test */
    struct tt_web_call *call;     /* most recent call */
    bool is_done;                 /* that call completed; its result follows */
    int code;
    uint32_t status;
    char body[TEXT_SIZE], message[TEXT_SIZE], location[TEXT_SIZE];
};

static void start_server(struct world *world)
{
    int in[2], out[2];
    char line[64] = "";
    posix_spawn_file_actions_t actions;
    assert_int_equal(pipe2(in, O_CLOEXEC), 0);
    assert_int_equal(pipe2(out, O_CLOEXEC), 0);
    assert_int_equal(posix_spawn_file_actions_init(&actions), 0);
    assert_int_equal(posix_spawn_file_actions_adddup2(&actions, in[0], STDIN_FILENO), 0);
    assert_int_equal(posix_spawn_file_actions_adddup2(&actions, out[1], STDOUT_FILENO), 0);
    char program[] = "python3", script[] = "tests/unit/lib/curl/web_server.py";
    char *argv[] = {program, script, world->tls.dir, NULL};
    assert_int_equal(posix_spawnp(&world->server, program, &actions, NULL, argv, environ), 0);
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)close(in[0]);
    (void)close(out[1]);
    world->server_input = in[1];
    assert_true(read(out[0], line, sizeof line - 1) > 0);
    (void)close(out[0]);
    char *rest = NULL;
    world->port = (unsigned)strtoul(line, &rest, 10);
    world->plain_port = (unsigned)strtoul(rest, NULL, 10);
}

static void stop_server(struct world *world)
{
    (void)close(world->server_input);
    assert_int_equal(waitpid(world->server, NULL, 0), world->server);
}

static void open_client(struct world *world)
{
    const struct tt_web_limits limits = {.calls_max = CALLS_MAX,
                                         .responses_size_max = 5 * BUFFER_MAX / 2};
    world->client = tt_web_client_new(world->tls.loop, &limits);
}

static int setup(void **state)
{
    struct world *world = TT_NEW(struct world);
    char path[FIXTURE_PATH_SIZE];
    (void)signal(SIGPIPE, SIG_IGN); /* the loop runs on this thread */
    fixture_up(&world->tls);
    assert_int_equal(
        tt_file_read(fixture_path(&world->tls, "ca.crt", path), 1 << 16, &world->ca, NULL), 0);
    start_server(world);
    open_client(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    tt_web_client_close(world->client);
    stop_server(world);
    fixture_down(&world->tls);
    tt_buf_fini(&world->ca);
    tt_free(world);
    return 0;
}

static void done(void *ctx, const struct tt_web_result *end)
{
    struct world *world = ctx;
    assert_false(world->is_done);
    world->is_done = true;
    world->code = end->code;
    world->status = end->status;
    (void)snprintf(world->body, TEXT_SIZE, "%.*s", TT_STR_ARG(end->body));
    (void)snprintf(world->message, TEXT_SIZE, "%s", end->message != NULL ? end->message : "");
    (void)snprintf(world->location, TEXT_SIZE, "%.*s", TT_STR_ARG(tt_web_header(end, "location")));
}

static bool is_done(void *ctx)
{
    return ((struct world *)ctx)->is_done;
}

static int start(struct world *world, struct tt_web_request *request, const char *path)
{
    char url[512];
    struct tt_err err;
    tt_err_init(&err);
    (void)snprintf(url, sizeof url, "https://127.0.0.1:%u%s", world->port, path);
    request->url = request->url.len > 0 ? request->url : tt_str_c(url);
    request->method = request->method.len > 0 ? request->method : TT_STR("POST");
    request->ca_pem = tt_buf_view(&world->ca);
    request->timeout_ms = request->timeout_ms > 0 ? request->timeout_ms : FIXTURE_TURN_MS_MAX;
    request->done = done;
    request->ctx = world;
    world->is_done = false;
    int r = tt_web_start(world->client, request, &world->call, &err);
    assert_false(world->is_done); /* never completes synchronously */
    return r;
}

static int call(struct world *world, struct tt_web_request request, const char *path)
{
    assert_int_equal(start(world, &request, path), 0);
    assert_true(fixture_turn_until(&world->tls, is_done, world));
    return world->code;
}

static bool body_contains(const struct world *world, const char *text)
{
    return strstr(world->body, text) != NULL;
}

#define GET(...) ((struct tt_web_request){.method = TT_STR("GET"), __VA_ARGS__})

static void request_and_response_arrive_intact(void **state)
{
    struct world *world = *state;
    const struct tt_web_header headers[] = {{TT_STR("X-One"), TT_STR("a b")},
                                            {TT_STR("Content-Type"), TT_STR("text/plain")},
                                            {TT_STR("X-Empty"), TT_STR("")}};
    struct tt_web_request request = {
        .headers = headers, .header_count = 3, .body = TT_STR("hello"), .token = TT_STR("token-1")};
    assert_int_equal(call(world, request, "/echo"), TT_OK);
    assert_int_equal(world->status, 200);
    assert_true(body_contains(world, "\"method\": \"POST\""));
    assert_true(body_contains(world, "\"x-one\": \"a b\""));
    assert_true(body_contains(world, "\"x-empty\": \"\""));
    assert_true(body_contains(world, "\"content-type\": \"text/plain\""));
    assert_true(body_contains(world, "\"idempotency-key\": \"token-1\""));
    assert_true(body_contains(world, "\"body\": \"hello\""));
    assert_int_equal(call(world, (struct tt_web_request){.method = TT_STR("DELETE")}, "/echo"), 0);
    assert_true(body_contains(world, "\"method\": \"DELETE\""));
    assert_int_equal(call(world, (struct tt_web_request){.method = TT_STR("HEAD")}, "/echo"), 0);
    assert_int_equal(world->status, 200);
}

static void http_error_is_a_response(void **state)
{
    struct world *world = *state;
    assert_int_equal(call(world, (struct tt_web_request){.timeout_ms = 0}, "/refuse"), TT_OK);
    assert_int_equal(world->status, 403);
    assert_true(body_contains(world, "no"));
}

static void credentials_are_sent_for_each_scheme(void **state)
{
    struct world *world = *state;
    struct tt_web_request bearer = GET(.auth = TT_WEB_AUTH_BEARER, .secret = TT_STR("abc"));
    struct tt_web_request basic =
        GET(.auth = TT_WEB_AUTH_BASIC, .user = TT_STR("alice"), .secret = TT_STR("a:b"));
    struct tt_web_request signature = {.auth = TT_WEB_AUTH_SIGV4,
                                       .user = TT_STR("AKIA"),
                                       .secret = TT_STR("secret/key"),
                                       .scope = TT_STR("aws:amz:eu-central-1:ec2"),
                                       .token = TT_STR("t"),
                                       .body = TT_STR("Action=Run")};
    assert_int_equal(call(world, bearer, "/echo"), TT_OK);
    assert_true(body_contains(world, "\"authorization\": \"Bearer abc\""));
    assert_int_equal(call(world, basic, "/echo"), TT_OK);
    assert_true(body_contains(world, "\"authorization\": \"Basic YWxpY2U6YTpi\""));
    assert_int_equal(call(world, signature, "/signed?a=b"), TT_OK);
    assert_int_equal(world->status, 200);
    signature.secret = TT_STR("another");
    assert_int_equal(call(world, signature, "/signed?a=b"), TT_OK);
    assert_int_equal(world->status, 401);
}

static void client_certificate_is_presented(void **state)
{
    struct world *world = *state;
    char path[FIXTURE_PATH_SIZE];
    TT_AUTO_BUF struct tt_buf cert;
    TT_AUTO_BUF struct tt_buf key;
    assert_int_equal(
        tt_file_read(fixture_path(&world->tls, "user.crt", path), 1 << 16, &cert, NULL), 0);
    assert_int_equal(tt_file_read(fixture_path(&world->tls, "user.key", path), 1 << 16, &key, NULL),
                     0);
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_OK);
    assert_true(body_contains(world, "\"has_certificate\": false"));
    struct tt_web_request request =
        GET(.cert_pem = tt_buf_view(&cert), .key_pem = tt_buf_view(&key));
    assert_int_equal(call(world, request, "/echo"), TT_OK);
    assert_true(body_contains(world, "\"has_certificate\": true"));
}

/* The error code distinguishes an unknown outcome from a request that had no effect. */
static void unknown_outcome_differs_from_no_effect(void **state)
{
    struct world *world = *state;
    struct tt_web_request late = {.timeout_ms = SOON_MS};
    while (call(world, late, "/hang") == TT_EUNAVAILABLE && late.timeout_ms < FIXTURE_TURN_MS_MAX) {
        late.timeout_ms *= 2; /* a slow machine had not sent it yet */
    }
    assert_int_equal(world->code, TT_ETIMEOUT);
    assert_int_equal(call(world, GET(.timeout_ms = SOON_MS), "/hang"), TT_EUNAVAILABLE);
    struct tt_web_request unreachable = {.url = TT_STR("https://127.0.0.1:1/")};
    assert_int_equal(call(world, unreachable, ""), TT_EUNAVAILABLE);
    assert_true(strstr(world->message, "127.0.0.1 port 1") != NULL);
    assert_int_equal(call(world, (struct tt_web_request){.timeout_ms = 0}, "/nonsense"),
                     TT_ETIMEOUT);
}

static void lost_response_is_retried_with_same_token(void **state)
{
    struct world *world = *state;
    struct tt_web_request request = {.token = TT_STR("once")};
    /* Opens a keep-alive connection. */
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_OK);
    assert_int_equal(call(world, request, "/lost"), TT_ETIMEOUT);
    assert_int_equal(call(world, request, "/lost"), TT_OK);
    assert_true(body_contains(world, "\"times\": 2")); /* libcurl did not retry on its own */
}

/* The body is an incomplete request, which would take over the headers of the next one. */
static void unread_body_does_not_affect_the_next_request(void **state)
{
    struct world *world = *state;
    static const char *const methods[] = {"GET", "POST"};
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        struct tt_web_request request = {.method = tt_str_c(methods[i]),
                                         .body = TT_STR("PUT /echo HTTP/1.1\r\nX-Smuggled: ")};
        tt_web_client_close(world->client); /* closes the connections of earlier requests */
        open_client(world);
        assert_int_equal(call(world, request, "/unread"), TT_OK);
        assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_OK);
        assert_false(body_contains(world, "x-smuggled"));
        assert_true(body_contains(world, "\"method\": \"GET\""));
    }
}

static void response_size_is_limited(void **state)
{
    struct world *world = *state;
    assert_int_equal(call(world, GET(.response_size_max = 1 << 20), "/big"), TT_OK);
    assert_int_equal(call(world, GET(.response_size_max = (1 << 20) - 1), "/big"), TT_ETOOLARGE);
    assert_int_equal(call(world, (struct tt_web_request){.timeout_ms = 0}, "/big"), TT_ETIMEOUT);
    assert_string_equal(world->message, "the response exceeds the size limit");
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/headers"), TT_ETOOLARGE);
}

static void redirects_are_followed_on_request_and_on_the_same_host_only(void **state)
{
    struct world *world = *state;
    char other_host[64];
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/to?/echo"), TT_OK);
    assert_int_equal(world->status, 302);
    assert_string_equal(world->location, "/echo");
    assert_int_equal(call(world, GET(.redirects_max = 2), "/to?/to?/echo"), TT_OK);
    assert_int_equal(world->status, 200);
    assert_int_equal(call(world, GET(.redirects_max = 2), "/to?/to?/to?/echo"), TT_OK);
    assert_int_equal(world->status, 302);
    (void)snprintf(other_host, sizeof other_host, "/to?https://localhost:%u/echo", world->port);
    assert_int_equal(call(world, GET(.redirects_max = 2), other_host), TT_OK);
    assert_int_equal(world->status, 302);
    struct tt_web_request write = {.redirects_max = 2};
    assert_int_equal(call(world, write, "/to?/echo"), TT_OK);
    assert_int_equal(world->status, 302);
}

static void untrusted_servers_are_rejected(void **state)
{
    struct world *world = *state;
    struct tt_web_request request = {.ca_pem = TT_STR_NONE};
    char url[64];
    struct tt_pki_ca *ca = NULL;
    struct tt_buf own = world->ca;
    assert_int_equal(tt_pki_ca_new("other", tt_clock_wall_ms(tt_clock_real()), 0, &ca, NULL), 0);
    assert_int_equal(tt_pki_ca_cert_pem(ca, &world->ca, NULL), 0);
    assert_int_equal(call(world, request, "/echo"), TT_ETLS); /* issued by a different CA */
    tt_buf_fini(&world->ca);
    tt_pki_ca_free(ca);
    world->ca = (struct tt_buf){.ptr = NULL};
    assert_int_equal(call(world, request, "/echo"), TT_ETLS); /* not trusted by the system CAs */
    world->ca = own;
    (void)snprintf(url, sizeof url, "https://127.0.0.2:%u/echo", world->port);
    request.url = tt_str_c(url); /* the server listens on 127.0.0.1 only */
    assert_int_equal(call(world, request, ""), TT_EUNAVAILABLE);
}

static void unusable_ca_bundle_is_rejected_immediately(void **state)
{
    struct world *world = *state;
    struct tt_web_request request = {
        .method = TT_STR("GET"),
        .url = TT_STR("https://127.0.0.1:1/"),
        .ca_pem = TT_STR("-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"),
        .done = done};
    assert_int_equal(tt_web_start(world->client, &request, &world->call, NULL), TT_ETLS);
}

/* Makes the calls trust a long bundle of TRUSTED CERTIFICATE blocks, followed by `last`. */
static void lengthen_bundle(struct world *world, const struct tt_buf *own, struct tt_str last)
{
    TT_PKI_AUTO_CERT ca = NULL;
    BIO *pem = BIO_new(BIO_s_mem());
    char *text = NULL;
    assert_int_equal(tt_pki_cert_from_pem(tt_buf_view(own), &ca, NULL), TT_OK);
    X509_NAME *other = X509_NAME_new(); /* shorter, so libcurl gets the same one for both bundles */
    assert_true(X509_set_subject_name(ca, other) && i2d_re_X509_tbs(ca, NULL) > 0);
    for (int i = 0; i < 8; i++) {
        assert_true(PEM_write_bio_X509_AUX(pem, ca));
    }
    size_t size = (size_t)BIO_get_mem_data(pem, &text);
    tt_buf_init(&world->ca, size + last.len + 1);
    tt_buf_append(&world->ca, text, size);
    tt_buf_str(&world->ca, last);
    X509_NAME_free(other);
    BIO_free(pem);
}

static void long_bundles_are_parsed_once_and_share_no_trust(void **state)
{
    struct world *world = *state;
    struct tt_buf own = world->ca;
    lengthen_bundle(world, &own, tt_buf_view(&own));
    struct tt_web_request cancelled = GET(.timeout_ms = 0), cached = cancelled;
    assert_int_equal(start(world, &cancelled, "/echo"), TT_OK);
    assert_true(tt_cpu_is_deferred(&world->call->deferred));
    tt_web_cancel(world->call);
    assert_true(fixture_turn_until(&world->tls, is_done, world));
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_OK);
    assert_int_equal(start(world, &cached, "/echo"), TT_OK);
    assert_false(tt_cpu_is_deferred(&world->call->deferred));
    assert_true(fixture_turn_until(&world->tls, is_done, world));
    assert_int_equal(world->code, TT_OK);
    tt_buf_fini(&world->ca);

    lengthen_bundle(world, &own, TT_STR(""));
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_ETLS);
    tt_buf_reset(&world->ca);
    for (int i = 0; i < 8; i++) {
        tt_buf_c(&world->ca, "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n");
    }
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_ETLS);
    assert_non_null(strstr(world->message, "no usable certificate"));
    tt_buf_fini(&world->ca);
    world->ca = own;
}

static void long_bundle_keeps_trust_settings(void **state)
{
    struct world *world = *state;
    struct tt_buf own = world->ca;
    for (int is_rejected = 0; is_rejected < 2; is_rejected++) {
        TT_PKI_AUTO_CERT ca = NULL;
        BIO *pem = BIO_new(BIO_s_mem());
        char *text = NULL;
        assert_int_equal(tt_pki_cert_from_pem(tt_buf_view(&own), &ca, NULL), TT_OK);
        assert_true(!is_rejected || X509_add1_reject_object(ca, OBJ_nid2obj(NID_server_auth)));
        assert_true(PEM_write_bio_X509_AUX(pem, ca));
        size_t size = (size_t)BIO_get_mem_data(pem, &text);
        lengthen_bundle(world, &own, tt_str(text, size));
        BIO_free(pem);
        int r = call(world, GET(.timeout_ms = 0), "/echo");
        tt_buf_fini(&world->ca);
        world->ca = own;
        assert_int_equal(r, is_rejected ? TT_ETLS : TT_OK);
    }
}

static void long_certificate_list_is_rejected(void **state)
{
    (void)state;
    void *own = NULL;
    char path[FIXTURE_PATH_SIZE];
    assert_int_equal(setup(&own), 0);
    struct world *world = own;
    FILE *chain = fopen(fixture_path(&world->tls, "server.crt", path), "ae");
    assert_non_null(chain);
    for (int i = 0; i < 16; i++) {
        assert_true(fputs(world->ca.ptr, chain) >= 0);
    }
    assert_int_equal(fclose(chain), 0);
    stop_server(world);
    start_server(world);
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_ETLS);
    assert_non_null(strstr(world->message, "more than 16"));
    assert_int_equal(teardown(&own), 0);
}

static void ca_with_many_name_constraints_is_rejected(void **state)
{
    struct world *world = *state;
    TT_PKI_AUTO_CERT ca = NULL;
    TT_AUTO_BUF struct tt_buf value = {0};
    BIO *pem = BIO_new(BIO_s_mem());
    char *text = NULL;
    tt_buf_init(&value, 1 << 20);
    for (int i = 0; i < 60000; i++) {
        tt_buf_printf(&value, "%sexcluded;DNS:c", i > 0 ? "," : "");
    }
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, NID_name_constraints, value.ptr);
    assert_int_equal(tt_pki_cert_from_pem(tt_buf_view(&world->ca), &ca, NULL), TT_OK);
    /* OpenSSL does not verify the signature of a root. */
    assert_true(X509_add_ext(ca, extension, -1) && i2d_re_X509_tbs(ca, NULL) > 0 &&
                PEM_write_bio_X509(pem, ca));
    X509_EXTENSION_free(extension);
    size_t size = (size_t)BIO_get_mem_data(pem, &text);
    struct tt_buf own = world->ca;
    tt_buf_init(&world->ca, size + 1);
    tt_buf_append(&world->ca, text, size);
    int r = call(world, GET(.timeout_ms = 0), "/echo");
    tt_buf_fini(&world->ca);
    world->ca = own;
    BIO_free(pem);
    assert_int_equal(r, TT_ETLS);
    assert_non_null(strstr(world->message, "comparisons"));
}

static void plain_http_requires_opt_in(void **state)
{
    struct world *world = *state;
    char url[64];
    (void)snprintf(url, sizeof url, "http://localhost:%u/echo", world->plain_port);
    struct tt_web_request request = GET(.url = tt_str_c(url));
    assert_int_equal(start(world, &request, ""), TT_EFORBIDDEN);
    request.allows_plain = true;
    assert_int_equal(setenv("http_proxy", "http://127.0.0.1:1", 1), 0); /* must be ignored */
    assert_int_equal(call(world, request, ""), TT_OK);
    assert_int_equal(unsetenv("http_proxy"), 0);
}

static void metadata_addresses_are_blocked(void **state)
{
    struct world *world = *state;
    static const char *const urls[] = {
        "http://169.254.169.254/latest", "http://[fe80::1]/",           "http://2852039166/",
        "http://[::ffff:169.254.1.1]/",  "http://[64:ff9b::a9fe:a9fe]", "http://0xa9fea9fe/",
        "http://[fd00:ec2::254]/",       "http://100.100.100.200/"};
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
        struct tt_web_request request = GET(.url = tt_str_c(urls[i]), .allows_plain = true);
        assert_int_equal(call(world, request, ""), TT_EFORBIDDEN);
    }
    struct sockaddr_storage other;
    assert_true(tt_address_parse("169.253.1.1", 0, &other));
    assert_false(tt_address_is_metadata((const struct sockaddr *)&other));
    assert_true(tt_address_parse("::1", 0, &other));
    assert_false(tt_address_is_metadata((const struct sockaddr *)&other));
}

static void invalid_requests_are_rejected_immediately(void **state)
{
    struct world *world = *state;
    const struct tt_web_header split = {TT_STR("X-One"), TT_STR("a\r\nX-Two: b")};
    const struct tt_web_header length = {TT_STR("Content-length"), TT_STR("7")};
    struct tt_web_request requests[] = {
        {.url = TT_STR("ftp://127.0.0.1/")},
        {.url = TT_STR("file:///etc/passwd")},
        {.method = TT_STR("GET /x")},
        {.headers = &split, .header_count = 1},
        {.headers = &length, .header_count = 1},
        {.auth = TT_WEB_AUTH_BEARER},
        {.auth = TT_WEB_AUTH_BASIC, .user = TT_STR("a\n"), .secret = TT_STR("b")},
    };
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        assert_int_equal(start(world, &requests[i], "/echo"), TT_EINVALID);
    }
    struct tt_web_request named = {.url = TT_STR("https://alice:secret@127.0.0.1:1/")};
    assert_int_equal(call(world, named, ""), TT_EINVALID);
}

static void cancel_completes_once_and_client_stays_usable(void **state)
{
    struct world *world = *state;
    struct tt_web_request request = {.timeout_ms = 0};
    assert_int_equal(start(world, &request, "/hang"), 0);
    tt_web_cancel(world->call);
    tt_web_cancel(world->call);
    assert_false(world->is_done);
    assert_true(fixture_turn_until(&world->tls, is_done, world));
    assert_int_equal(world->code, TT_ECANCELED); /* canceled before it was sent */
    assert_int_equal(call(world, GET(.timeout_ms = 0), "/echo"), TT_OK);
}

static bool has_deferred(void *ctx)
{
    return !tt_list_empty(&((struct world *)ctx)->cpu.deferred);
}

static void response_waits_for_its_tenants_cpu_share(void **state)
{
    struct world *world = *state;
    const struct tt_web_limits limits = {.calls_max = CALLS_MAX, .cpu = &world->cpu};
    struct tt_cpu_share *share = tt_cpu_share_new(tt_clock_real(), TT_CPU_ALWAYS_CONTENDED);
    struct tt_cpu_step step = tt_cpu_share_begin(share, tt_cpu_account(TT_STR("greedy")));
    struct tt_web_request request = GET(.tenant = TT_STR("greedy"));
    tt_cpu_share_record(share, step, 1000 * TT_CPU_BURST_MS, step.began_ms);
    tt_cpu_queue_open(&world->cpu, world->tls.loop, share, tt_clock_real());
    tt_web_client_close(world->client);
    world->client = tt_web_client_new(world->tls.loop, &limits);

    assert_int_equal(start(world, &request, "/echo"), TT_OK);
    struct tt_web_call *deferred = world->call;
    assert_true(fixture_turn_until(&world->tls, has_deferred, world));
    assert_int_equal(call(world, GET(.tenant = TT_STR("other")), "/echo"), TT_OK);
    world->is_done = false;
    tt_web_cancel(deferred);
    assert_false(has_deferred(world));
    assert_true(fixture_turn_until(&world->tls, is_done, world));
    assert_int_equal(world->code, TT_ECANCELED);

    tt_web_client_close(world->client);
    tt_cpu_queue_close(&world->cpu, NULL);
    tt_cpu_share_free(share);
    open_client(world);
}

static void concurrent_calls_are_limited(void **state)
{
    struct world *world = *state;
    struct tt_web_call *calls[CALLS_MAX];
    for (size_t i = 0; i < CALLS_MAX; i++) {
        struct tt_web_request request = {.timeout_ms = 0};
        assert_int_equal(start(world, &request, "/hang"), 0);
        calls[i] = world->call;
    }
    struct tt_web_request more = {.timeout_ms = 0};
    assert_int_equal(start(world, &more, "/echo"), TT_EBUSY);
    for (size_t i = 0; i < CALLS_MAX; i++) {
        world->is_done = false;
        tt_web_cancel(calls[i]);
        assert_true(fixture_turn_until(&world->tls, is_done, world));
    }
}

struct order {
    char first_bytes[8]; /* first byte of each response, in arrival order */
    size_t count;
};

static void record_order(void *ctx, const struct tt_web_result *end)
{
    struct order *order = ctx;
    assert_int_equal(end->code, TT_OK);
    order->first_bytes[order->count++] = end->body.len > 0 ? end->body.ptr[0] : '-';
}

static bool has_one(void *ctx)
{
    return ((struct order *)ctx)->count > 0;
}

static bool has_four(void *ctx)
{
    return ((struct order *)ctx)->count == 4;
}

static void start_recorded(struct world *world, struct order *order, const char *tenant,
                           const char *path)
{
    char url[64];
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u%s", world->plain_port, path);
    struct tt_web_request request = {.method = TT_STR("GET"),
                                     .url = tt_str_c(url),
                                     .allows_plain = true,
                                     .tenant = tt_str_c(tenant),
                                     .response_size_max = BUFFER_MAX,
                                     .timeout_ms = FIXTURE_TURN_MS_MAX,
                                     .done = record_order,
                                     .ctx = order};
    assert_int_equal(tt_web_start(world->client, &request, &world->call, NULL), 0);
}

static bool has_begun(void *ctx)
{
    return tt_web_responses_size(((struct world *)ctx)->client) > 0;
}

/* The first response is half received and has reserved its tenant's whole share. The last has no
 * body and needs no buffer. */
static void response_waits_only_for_its_tenants_share(void **state)
{
    struct world *world = *state;
    struct order order = {.count = 0};
    start_recorded(world, &order, "a", "/half");
    assert_true(fixture_turn_until(&world->tls, has_begun, world));
    start_recorded(world, &order, "a", "/big");
    start_recorded(world, &order, "b", "/echo");
    assert_true(fixture_turn_until(&world->tls, has_one, &order));
    assert_string_equal(order.first_bytes, "{");
    start_recorded(world, &order, "a", "/release");
    assert_true(fixture_turn_until(&world->tls, has_four, &order));
    assert_true(strchr(order.first_bytes, '1') < strchr(order.first_bytes, 'x'));
    assert_int_equal(tt_web_responses_size(world->client), 0);
}

static void ended_call_leaves_no_request_in_the_kernel(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    TT_AUTO_FREE char *url = tt_xasprintf("http://127.0.0.1:%u/", ntohs(address.sin_port));
    TT_AUTO_FREE char *body = tt_xcalloc(1, BUFFER_MAX);
    const struct tt_web_request request = {.url = tt_str_c(url),
                                           .allows_plain = true,
                                           .tenant = TT_STR("a"),
                                           .body = tt_str(body, BUFFER_MAX),
                                           .timeout_ms = 1000};
    assert_int_equal(call(*state, request, ""), TT_ETIMEOUT);
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    ssize_t received;
    do {
        received = read(fd, body, BUFFER_MAX);
    } while (received > 0);
    assert_int_equal(received, -1);
    assert_int_equal(errno, ECONNRESET);
    (void)close(fd);
    (void)close(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(request_and_response_arrive_intact),
        cmocka_unit_test(http_error_is_a_response),
        cmocka_unit_test(credentials_are_sent_for_each_scheme),
        cmocka_unit_test(client_certificate_is_presented),
        cmocka_unit_test(unknown_outcome_differs_from_no_effect),
        cmocka_unit_test(lost_response_is_retried_with_same_token),
        cmocka_unit_test(response_size_is_limited),
        cmocka_unit_test(redirects_are_followed_on_request_and_on_the_same_host_only),
        cmocka_unit_test(untrusted_servers_are_rejected),
        cmocka_unit_test(unusable_ca_bundle_is_rejected_immediately),
        cmocka_unit_test(long_bundles_are_parsed_once_and_share_no_trust),
        cmocka_unit_test(long_bundle_keeps_trust_settings),
        cmocka_unit_test(long_certificate_list_is_rejected),
        cmocka_unit_test(ca_with_many_name_constraints_is_rejected),
        cmocka_unit_test(plain_http_requires_opt_in),
        cmocka_unit_test(metadata_addresses_are_blocked),
        cmocka_unit_test(invalid_requests_are_rejected_immediately),
        cmocka_unit_test(cancel_completes_once_and_client_stays_usable),
        cmocka_unit_test(response_waits_for_its_tenants_cpu_share),
        cmocka_unit_test(concurrent_calls_are_limited),
        cmocka_unit_test(response_waits_only_for_its_tenants_share),
        cmocka_unit_test(unread_body_does_not_affect_the_next_request),
        cmocka_unit_test(ended_call_leaves_no_request_in_the_kernel),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
