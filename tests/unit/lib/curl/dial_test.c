/* Tests that a tenant's slow name lookups delay only that tenant. */
#include "lib/curl/dial.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>

#include "tests/unit/lib/tls/fixture.h"

enum { SLOW_COUNT = 16, THREADS_MAX = 4 };

static pthread_rwlock_t gate = PTHREAD_RWLOCK_INITIALIZER;
static atomic_int slow_count;

/* Replaces the resolver: slow.test blocks while the gate is locked, missing.test does not exist,
 * and other names have a metadata address, which ends a dial without a connection. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    __typeof__(getaddrinfo) *real;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &symbol, sizeof real);
    if (strcmp(name, "slow.test") == 0) {
        slow_count++;
        (void)pthread_rwlock_rdlock(&gate);
        (void)pthread_rwlock_unlock(&gate);
    }
    return strcmp(name, "missing.test") == 0 ? EAI_NONAME
                                             : real("169.254.169.254", service, req, pai);
}

struct attempt {
    uv_tcp_t socket;
    struct tt_dial *dial;
    int code; /* TT_OK until `done` */
};

static void done(void *ctx, int code, const struct tt_err *err)
{
    (void)err;
    ((struct attempt *)ctx)->code = code;
}

static bool is_done(void *ctx)
{
    return ((struct attempt *)ctx)->code != TT_OK;
}

static void start(struct fixture *f, struct tt_dial_resolver *resolver, const char *tenant,
                  const char *host, struct attempt *attempt)
{
    const struct tt_dial_request request = {.server = tt_str_c(host),
                                            .port = 53,
                                            .socket = &attempt->socket,
                                            .resolver = resolver,
                                            .tenant = tt_str_c(tenant),
                                            .done = done,
                                            .ctx = attempt};
    assert_int_equal(uv_tcp_init(tt_loop_uv(f->loop), &attempt->socket), 0);
    assert_int_equal(tt_dial_start(f->loop, &request, &attempt->dial, NULL), TT_OK);
}

static void slow_lookups_delay_only_their_tenant(void **state)
{
    struct fixture f;
    struct attempt slow[SLOW_COUNT] = {0}, others[3] = {0};
    struct tt_dial_resolver *resolver = tt_dial_resolver_new();
    (void)state;
    fixture_up(&f);
    unsigned handle_count = tt_loop_uv(f.loop)->active_handles;
    assert_int_equal(pthread_rwlock_wrlock(&gate), 0);
    for (size_t i = 0; i < SLOW_COUNT; i++) {
        start(&f, resolver, "a", "slow.test", &slow[i]);
    }
    start(&f, resolver, "b", "fast.test", &others[0]);
    start(&f, NULL, "", "fast.test", &others[1]); /* on libuv's threads */
    start(&f, resolver, "b", "missing.test", &others[2]);
    for (size_t i = 0; i < 3; i++) {
        (void)fixture_turn_until(&f, is_done, &others[i]);
    }
    for (size_t i = 0; i < SLOW_COUNT; i++) {
        tt_dial_cancel(slow[i].dial);
        uv_close((uv_handle_t *)&slow[i].socket, NULL);
    }
    assert_int_equal(pthread_rwlock_unlock(&gate), 0);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(others[i].code, i < 2 ? TT_EFORBIDDEN : TT_EUNAVAILABLE);
        uv_close((uv_handle_t *)&others[i].socket, NULL);
    }
    while (tt_loop_uv(f.loop)->active_handles > handle_count) { /* until the lookups end */
        (void)uv_run(tt_loop_uv(f.loop), UV_RUN_ONCE);
    }
    fixture_down(&f);
    tt_dial_resolver_free(resolver);
    assert_true(slow_count <= THREADS_MAX); /* the queued lookups were skipped */
    assert_false(is_done(&slow[0]));
}

static void lookup_without_a_thread_is_busy(void **state)
{
    struct fixture f;
    struct attempt attempt = {0};
    struct tt_dial_resolver *resolver = tt_dial_resolver_new();
    const struct tt_dial_request request = {.server = TT_STR("fast.test"),
                                            .port = 53,
                                            .socket = &attempt.socket,
                                            .resolver = resolver,
                                            .tenant = TT_STR("a"),
                                            .done = done};
    pthread_attr_t normal, oversized;
    (void)state;
    fixture_up(&f);
    assert_int_equal(pthread_getattr_default_np(&normal), 0);
    assert_int_equal(pthread_attr_init(&oversized), 0);
    assert_int_equal(pthread_attr_setstacksize(&oversized, SIZE_MAX / 4), 0);
    assert_int_equal(pthread_setattr_default_np(&oversized), 0); /* pthread_create now fails */
    int r = tt_dial_start(f.loop, &request, &attempt.dial, NULL);
    assert_int_equal(pthread_setattr_default_np(&normal), 0);
    assert_int_equal(r, TT_EBUSY);
    (void)pthread_attr_destroy(&normal);
    (void)pthread_attr_destroy(&oversized);
    fixture_down(&f);
    tt_dial_resolver_free(resolver);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(slow_lookups_delay_only_their_tenant),
                                       cmocka_unit_test(lookup_without_a_thread_is_busy)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
