/* Tests PostgreSQL connections to servers that fail or send hostile responses. */
#include "reconciler/provider/credentials/pq.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#define AUTHENTICATED "R\0\0\0\10\0\0\0\0"
#define READY         "Z\0\0\0\5I"
#define FATAL(code)   "E\0\0\0\27SFATAL\0C" code "\0Mno\0\0"

/* Replaces the resolver, so that db.test has two addresses. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    __typeof__(getaddrinfo) *real;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &symbol, sizeof real);
    if (strcmp(name, "db.test") != 0) {
        return real(name, service, req, pai);
    }
    int r = real("127.0.0.1", service, req, pai);
    return r != 0 ? r : real("127.0.0.2", service, req, &(*pai)->ai_next);
}

static const char *password = "password";

/* Replaces the source's Secret. */
int issuer_secret(const struct issuer_job *job, const char *key, const char **ret_value,
                  struct tt_err *err)
{
    (void)err;
    *ret_value = strcmp(key, "password") == 0 ? password : key; /* ca.crt is not a certificate */
    return strcmp(key, "ca.crt") == 0 && strcmp(pq_ssl_mode(job), "require") == 0 ? TT_ENOTFOUND
                                                                                  : TT_OK;
}

struct server {
    int fd;
    struct tt_str first; /* the response on the first connection; later ones succeed */
    struct tt_str next;  /* the response to further requests on a connection */
    const char *ssl_mode;
};

static void *serve(void *ctx)
{
    const struct server *server = ctx;
    struct tt_str response = server->first;
    char request[4096];
    for (int fd; (fd = accept(server->fd, NULL, NULL)) >= 0; (void)close(fd)) {
        while (read(fd, request, sizeof request) > 0) {
            (void)send(fd, response.ptr, response.len, MSG_NOSIGNAL);
            response = server->next;
        }
        response = TT_STR(AUTHENTICATED READY);
    }
    return NULL;
}

/* Connects to `server`, and runs a query if the server has a response for it. */
static int query(struct server server, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    server.fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t size = sizeof address;
    pthread_t thread;
    char source[128];
    yyjson_doc *doc = NULL;
    struct pq pq;
    assert_int_equal(bind(server.fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(server.fd, (struct sockaddr *)&address, &size), 0);
    assert_int_equal(listen(server.fd, 2), 0);
    assert_int_equal(pthread_create(&thread, NULL, serve, &server), 0);
    (void)snprintf(source, sizeof source,
                   "{\"postgres\":{\"host\":\"db.test\",\"port\":%d,\"sslMode\":\"%s\"}}",
                   ntohs(address.sin_port), server.ssl_mode);
    assert_int_equal(tt_json_read(arena, tt_str_c(source), &doc, NULL), TT_OK);
    struct tt_effect_call call = {.arena = arena};
    struct issuer_job job = {.call = &call, .source = yyjson_doc_get_root(doc)};
    tt_err_init(err);
    pq_open(&pq, &job, "shop", err);
    if (server.next.len > 0) {
        (void)pq_run(&pq, "SELECT 1");
    }
    pq_close(&pq);
    (void)shutdown(server.fd, SHUT_RDWR);
    assert_int_equal(pthread_join(thread, NULL), 0);
    (void)close(server.fd);
    return pq.code;
}

/* Returns the result of connecting to a host whose first address responds with `first`. */
static int connect_after(struct tt_str first)
{
    struct tt_err err;
    return query((struct server){.first = first, .ssl_mode = "Disable"}, &err);
}

static void assert_rejected(struct server server, const char *reason)
{
    struct tt_err err;
    assert_int_equal(query(server, &err), TT_EUNAVAILABLE);
    assert_non_null(strstr(tt_err_cause(&err), reason));
}

static void a_row_without_columns_is_an_error(void **state)
{
    const struct server server = {
        .first = TT_STR(AUTHENTICATED READY),
        .next = TT_STR("T\0\0\0\6\0\0D\0\0\0\6\0\0C\0\0\0\15SELECT 1\0" READY),
        .ssl_mode = "Disable"};
    (void)state;
    assert_rejected(server, "without columns");
}

static void certificates_are_checked_before_they_are_parsed(void **state)
{
    /* A TLS 1.2 ServerHello, and a Certificate message with one byte in place of a certificate. */
    const struct tt_str handshake =
        TT_STR("\26\3\3\0\74"
               "\2\0\0\55\3\3rrrrrrrrrrrrrrrrrrrrrrrrrrrrrrrr\0\300\53\0\0\5\377\1\0\1\0"
               "\13\0\0\7\0\0\4\0\0\1x");
    struct server server = {.first = TT_STR("S"), .next = handshake, .ssl_mode = "Require"};
    (void)state;
    assert_rejected(server, "rejected the server's certificates");
    server.ssl_mode = "VerifyFull";
    assert_rejected(server, "no usable certificate");
}

static void a_starting_server_is_skipped(void **state)
{
    (void)state;
    assert_int_equal(connect_after(TT_STR(FATAL("57P03"))), TT_OK);
}

static void an_incomplete_handshake_is_skipped(void **state)
{
    (void)state;
    assert_int_equal(connect_after(TT_STR(AUTHENTICATED)), TT_OK);
}

static void a_wrong_password_is_final(void **state)
{
    (void)state;
    assert_int_equal(connect_after(TT_STR(FATAL("28P01"))), TT_EUNAVAILABLE);
}

static void a_long_password_must_be_ascii(void **state)
{
    static char text[1026];
    const struct tt_str ready = TT_STR(AUTHENTICATED READY);
    (void)state;
    password = memset(text, 'a', sizeof text - 1);
    assert_int_equal(connect_after(ready), TT_OK);
    memcpy(text + 1, "\314\201", 2); /* a combining mark */
    assert_int_equal(connect_after(ready), TT_EINVALID);
    text[1024] = '\0';
    assert_int_equal(connect_after(ready), TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_row_without_columns_is_an_error),
        cmocka_unit_test(certificates_are_checked_before_they_are_parsed),
        cmocka_unit_test(a_starting_server_is_skipped),
        cmocka_unit_test(an_incomplete_handshake_is_skipped),
        cmocka_unit_test(a_wrong_password_is_final),
        cmocka_unit_test(a_long_password_must_be_ascii),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
