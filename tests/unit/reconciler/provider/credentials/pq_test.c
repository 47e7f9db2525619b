/* Tests which failures make a PostgreSQL connection try the host's next address. */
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

/* Replaces the source's Secret. */
int issuer_secret(const struct issuer_job *job, const char *key, const char **ret_value,
                  struct tt_err *err)
{
    (void)job, (void)err;
    *ret_value = key;
    return strcmp(key, "ca.crt") == 0 ? TT_ENOTFOUND : TT_OK;
}

struct server {
    int fd;
    struct tt_str first; /* the response on the first connection; later ones succeed */
};

static void *serve(void *ctx)
{
    const struct server *server = ctx;
    struct tt_str response = server->first;
    char request[1024];
    for (int fd; (fd = accept(server->fd, NULL, NULL)) >= 0; (void)close(fd)) {
        while (read(fd, request, sizeof request) > 0) {
            (void)send(fd, response.ptr, response.len, MSG_NOSIGNAL);
        }
        response = TT_STR(AUTHENTICATED READY);
    }
    return NULL;
}

/* Returns the result of connecting to a host whose first address responds with `first`. */
static int connect_after(struct tt_str first)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    struct server server = {socket(AF_INET, SOCK_STREAM, 0), first};
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t size = sizeof address;
    pthread_t thread;
    char source[128];
    yyjson_doc *doc = NULL;
    struct tt_err err;
    struct pq pq;
    assert_int_equal(bind(server.fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(server.fd, (struct sockaddr *)&address, &size), 0);
    assert_int_equal(listen(server.fd, 2), 0);
    assert_int_equal(pthread_create(&thread, NULL, serve, &server), 0);
    (void)snprintf(source, sizeof source,
                   "{\"postgres\":{\"host\":\"db.test\",\"port\":%d,\"sslMode\":\"Disable\"}}",
                   ntohs(address.sin_port));
    assert_int_equal(tt_json_read(arena, tt_str_c(source), &doc, NULL), TT_OK);
    struct tt_effect_call call = {.arena = arena};
    struct issuer_job job = {.call = &call, .source = yyjson_doc_get_root(doc)};
    tt_err_init(&err);
    pq_open(&pq, &job, "shop", &err);
    pq_close(&pq);
    (void)shutdown(server.fd, SHUT_RDWR);
    assert_int_equal(pthread_join(thread, NULL), 0);
    (void)close(server.fd);
    return pq.code;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_starting_server_is_skipped),
        cmocka_unit_test(an_incomplete_handshake_is_skipped),
        cmocka_unit_test(a_wrong_password_is_final),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
