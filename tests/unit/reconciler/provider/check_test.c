/* Tests that the lookup threads of cancelled HTTP requests and health checks are limited. */
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/json.h"
#include "lib/curl/client.h"
#include "lib/json/json.h"
#include "reconciler/engine/effects/effects.h"
#include "reconciler/provider/provider.h"
#include "tests/unit/lib/tls/fixture.h"

enum { SERVER_COUNT = 64, THREADS_MAX = 768, LOOKUP_MS_MAX = 30000 };

static pthread_rwlock_t gate = PTHREAD_RWLOCK_INITIALIZER;
static atomic_int started_count, ended_count;
static bool is_done;

/* Replaces the resolver: a lookup blocks while the gate is locked, and then fails. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    (void)name;
    (void)service;
    (void)req;
    (void)pai;
    started_count++;
    (void)pthread_rwlock_rdlock(&gate);
    (void)pthread_rwlock_unlock(&gate);
    ended_count++;
    return EAI_NONAME;
}

static bool have_started(void *ctx)
{
    return started_count >= *(int *)ctx;
}

static void done(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    (void)call;
    (void)end;
    is_done = true;
}

static bool have_ended(void *ctx)
{
    (void)ctx;
    return is_done && ended_count == started_count;
}

/* Returns the request for SERVER_COUNT names, and for `address` unless it is NULL. */
static yyjson_val *request_of(struct tt_arena *arena, const char *address)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, 16 << 10);
    tt_buf_c(&text, "{\"port\":1,\"path\":\"/\",\"periodSeconds\":3600,\"servers\":[");
    for (int i = 0; i < SERVER_COUNT; i++) {
        tt_buf_printf(&text, "%s{\"address\":\"s%d.test\"}", i > 0 ? "," : "", i);
    }
    if (address != NULL) {
        tt_buf_printf(&text, ",{\"address\":\"%s\"}", address);
    }
    tt_buf_c(&text, "]}");
    assert_int_equal(tt_json_read(arena, tt_buf_view(&text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static void cancelled_lookups_limit_only_their_namespace(void **state)
{
    struct fixture f;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 8 << 20);
    TT_AUTO(tt_store) store = tt_store_new();
    const struct tt_effects_config config = {.store = store};
    struct tt_effect_call call = {.ns = TT_STR("a"),
                                  .request = request_of(arena, NULL),
                                  .arena = arena,
                                  .config = &config,
                                  .done = done};
    struct tt_effector *effector = tt_check_effector_new("check", NULL);
    (void)state;
    started_count = ended_count = 0;
    fixture_up(&f);
    effector->loop = f.loop;
    effector->open(effector);
    uint64_t began_ms = tt_loop_now_ms(f.loop);
    for (int count = SERVER_COUNT; count <= THREADS_MAX; count += SERVER_COUNT) {
        is_done = false;
        assert_int_equal(pthread_rwlock_wrlock(&gate), 0);
        effector->start(effector, &call);
        assert_true(fixture_turn_until(&f, have_started, &count));
        effector->cancel(effector, &call);
        assert_int_equal(pthread_rwlock_unlock(&gate), 0);
        assert_true(fixture_turn_until(&f, have_ended, NULL));
    }
    is_done = false;
    call.request = request_of(arena, "169.254.0.1"); /* is still probed, which ends the call */
    effector->start(effector, &call);
    assert_true(fixture_turn_until(&f, have_ended, NULL));
    int count = started_count;
    assert_true(count == THREADS_MAX || tt_loop_now_ms(f.loop) - began_ms >= LOOKUP_MS_MAX);
    is_done = false;
    call.ns = TT_STR("b");
    effector->start(effector, &call);
    assert_true(fixture_turn_until(&f, have_ended, NULL));
    assert_int_equal(started_count, count + SERVER_COUNT);
    effector->close(effector);
    fixture_down(&f);
    effector->free(effector);
}

static void responded(void *ctx, const struct tt_web_result *end)
{
    *(int *)ctx = end->code;
    is_done = true;
}

/* Sends a request, cancels it during its lookup if `cancels` is set, and returns its result. */
static int get(struct fixture *f, struct tt_web_client *client, const char *tenant, const char *url,
               bool cancels)
{
    int code = TT_OK, count = started_count + 1;
    struct tt_web_call *call;
    const struct tt_web_request request = {.method = TT_STR("GET"),
                                           .url = tt_str_c(url),
                                           .tenant = tt_str_c(tenant),
                                           .done = responded,
                                           .ctx = &code};
    is_done = false;
    assert_int_equal(pthread_rwlock_wrlock(&gate), 0);
    assert_int_equal(tt_web_start(client, &request, &call, NULL), TT_OK);
    if (cancels) {
        assert_true(fixture_turn_until(f, have_started, &count));
        tt_web_cancel(call);
    }
    assert_int_equal(pthread_rwlock_unlock(&gate), 0);
    assert_true(fixture_turn_until(f, have_ended, NULL));
    return code;
}

static void every_client_limits_cancelled_lookups(void **state)
{
    struct fixture f;
    (void)state;
    fixture_up(&f);
    struct tt_web_client *client =
        tt_web_client_new(f.loop, &(struct tt_web_limits){.calls_max = 1});
    assert_int_equal(get(&f, client, "a", "https://a.test", false), TT_ENOTFOUND);
    assert_int_equal(get(&f, client, "a", "https://b.test", true), TT_ECANCELED);
    assert_int_equal(get(&f, client, "a", "https://c.test", false), TT_EBUSY);
    assert_int_equal(get(&f, client, "a", "https://169.254.0.1", false), TT_EFORBIDDEN);
    assert_int_equal(get(&f, client, "b", "https://c.test", false), TT_ENOTFOUND);
    tt_web_client_close(client);
    fixture_down(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_client_limits_cancelled_lookups),
        cmocka_unit_test(cancelled_lookups_limit_only_their_namespace)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
