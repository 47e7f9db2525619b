/* Tests the API client against HTTP servers that imitate a cluster: failover, retries, errors and
 * informers. */
#include "api/client/api_client.h"
#include "api/client/informer.h"
#include "tests/support/kept_port.h"
#include "tests/unit/lib/http/web.h"

struct caller {
    struct tt_api_call call;
    int done;
    int code;
    int status;
    char message[256];
    char response[256];
};

static void on_done(struct tt_api_call *call, const struct tt_err *err)
{
    struct caller *caller = call->ctx;
    caller->done++;
    caller->code = err ? err->code : 0;
    caller->status = call->status;
    (void)snprintf(caller->message, sizeof caller->message, "%s", err ? tt_err_cause(err) : "");
    (void)snprintf(caller->response, sizeof caller->response, "%.*s", TT_STR_ARG(call->response));
}

static bool is_done(void *ctx)
{
    return ((struct caller *)ctx)->done > 0;
}

static struct tt_api_client *client_of(struct web *web, const uint16_t *ports, uint32_t count)
{
    struct tt_kubeconfig kubeconfig = {.endpoint_count = count};
    struct tt_api_client *client = NULL;
    struct tt_err err;
    tt_err_init(&err);
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(kubeconfig.endpoint[i].host, sizeof kubeconfig.endpoint[i].host,
                       "127.0.0.1");
        kubeconfig.endpoint[i].port = ports[i];
    }
    struct tt_api_client_config config = {.loop = web->fixture.loop,
                                          .kubeconfig = &kubeconfig,
                                          .tls = web->h2_tls,
                                          /* The fixture bounds the wait. */
                                          .timeout_ms = UINT64_MAX};
    fixture_must(tt_api_client_new(&config, &client, &err), &err);
    return client;
}

static void set_true(void *ctx)
{
    *(bool *)ctx = true;
}

static bool is_true(void *ctx)
{
    return *(bool *)ctx;
}

static void client_down(struct web *web, struct tt_api_client *client)
{
    bool closed = false;
    tt_api_client_close(client, set_true, &closed);
    assert_true(fixture_turn_until(&web->fixture, is_true, &closed));
}

static void run_call(struct web *web, struct tt_api_client *client, struct caller *caller,
                     const char *method, const char *path)
{
    struct tt_err err;
    tt_err_init(&err);
    caller->call.method = method;
    caller->call.path = tt_str_c(path);
    caller->call.done = on_done;
    caller->call.ctx = caller;
    caller->done = 0;
    fixture_must(tt_api_call_start(client, &caller->call, &err), &err);
    assert_int_equal(caller->done, 0);
    assert_true(fixture_turn_until(&web->fixture, is_done, caller));
    assert_int_equal(caller->done, 1);
}

static void dead_endpoint_is_skipped(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.done = 0};
    uint16_t ports[3];
    int keepers[2] = {kept_port(&ports[0]), kept_port(&ports[1])}; /* ports with no listener */
    web_up(&web, NULL);
    ports[2] = tt_http_server_port(web.server);
    struct tt_api_client *client = client_of(&web, ports, 3);
    caller.call.body = TT_STR("payload");
    run_call(&web, client, &caller, "POST", "/echo"); /* safe to retry: the write was never sent */
    assert_int_equal(caller.code, 0);
    assert_int_equal(caller.status, 200);
    assert_string_equal(caller.response, "payload");
    assert_int_equal(web.requests, 1);
    client_down(&web, client);
    web_down(&web);
    assert_int_equal(close(keepers[0]), 0);
    assert_int_equal(close(keepers[1]), 0);
}

/* Both endpoints reject the certificate. Each is tried exactly once. */
static void rejected_credentials_fail_immediately(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.done = 0};
    struct tt_http_server_stats stats;
    web_up(&web, NULL);
    uint16_t port = tt_http_server_port(web.server);
    struct tt_api_client *client = client_of(&web, (const uint16_t[]){port, port}, 2);
    const struct tt_revocation revoked = {.id = TT_STR("user.alice")};
    tt_tls_context_revoke(web.server_tls, "", &revoked, 1);
    run_call(&web, client, &caller, "GET", "/echo");
    assert_int_equal(caller.code, TT_ETLS);
    assert_non_null(strstr(caller.message, "alert"));
    tt_http_server_get_stats(web.server, &stats);
    assert_int_equal(stats.connections_seen, 2);
    client_down(&web, client);
    web_down(&web);
}

/* The first server's certificate is invalid, so the client tries the next server. */
static void untrusted_server_is_skipped(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.done = 0};
    web_up(&web, NULL);
    uint16_t good = tt_http_server_port(web.server);
    fixture_issue(&web.fixture, web.fixture.ca,
                  &(struct tt_pki_subject){
                      .role = TT_IDENTITY_SERVER, .name = "s2", .hosts = "elsewhere.example"},
                  "elsewhere");
    struct tt_tls_context *other = web_tls(&web.fixture, true, "elsewhere", "h2");
    struct tt_http_server *server = NULL;
    bool closed = false;
    struct tt_http_server_config config = {.loop = web.fixture.loop,
                                           .tls = other,
                                           .host = "127.0.0.1",
                                           .handler = {web_request, web_cancelled, &web}};
    assert_int_equal(tt_http_server_new(&config, &server, NULL), 0);
    const uint16_t ports[2] = {tt_http_server_port(server), good};
    struct tt_api_client *client = client_of(&web, ports, 2);
    caller.call.body = TT_STR("payload");
    run_call(&web, client, &caller, "POST", "/echo");
    assert_int_equal(caller.code, 0);
    assert_int_equal(caller.status, 200);
    client_down(&web, client);
    tt_http_server_stop(server, 0, set_true, &closed);
    assert_true(fixture_turn_until(&web.fixture, is_true, &closed));
    tt_http_server_free(server);
    tt_tls_context_unref(other);
    web_down(&web);
}

/* A deadline that expires during an attempt correctly yields TT_ETIMEOUT. That happens when the
 * machine stalls, so the test then retries with twice the timeout. */
static void unreachable_server_fails_at_deadline(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.call = {.timeout_ms = 150}};
    uint16_t dead;
    int keeper = kept_port(&dead);
    uint64_t start_ms;
    web_up(&web, NULL);
    struct tt_api_client *client = client_of(&web, &dead, 1);
    do {
        caller.call.timeout_ms *= 2;
        start_ms = tt_loop_now_ms(web.fixture.loop); /* the clock that deadlines use */
        run_call(&web, client, &caller, "GET", "/echo");
    } while (caller.code == TT_ETIMEOUT && caller.call.timeout_ms < 5000);
    assert_int_equal(caller.code, TT_EUNAVAILABLE);
    assert_int_equal(caller.status, 0);
    assert_true(tt_loop_now_ms(web.fixture.loop) - start_ms >= caller.call.timeout_ms);
    client_down(&web, client);
    web_down(&web);
    assert_int_equal(close(keeper), 0);
}

static void status_becomes_the_error(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.done = 0};
    web_up(&web, NULL);
    uint16_t port = tt_http_server_port(web.server);
    struct tt_api_client *client = client_of(&web, &port, 1);
    run_call(&web, client, &caller, "GET", "/absent");
    assert_int_equal(caller.code, TT_ENOTFOUND);
    assert_int_equal(caller.status, 404);
    assert_string_equal(caller.message, "no such path");
    assert_non_null(strstr(caller.response, "\"kind\":\"Status\""));
    client_down(&web, client);
    web_down(&web);
}

static bool busy_twice(struct web *web, struct tt_http_exchange *ex)
{
    if (web->requests > 2) {
        return false;
    }
    tt_http_respond_text(ex, 503, "text/plain", TT_STR("not now"));
    return true;
}

static void busy_server_is_retried(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.done = 0};
    web_up(&web, NULL);
    web.route = busy_twice;
    uint16_t port = tt_http_server_port(web.server);
    struct tt_api_client *client = client_of(&web, &port, 1);
    run_call(&web, client, &caller, "GET", "/echo");
    assert_int_equal(caller.code, 0);
    assert_int_equal(web.requests, 3);
    client_down(&web, client);
    web_down(&web);
}

static bool always_busy(struct web *web, struct tt_http_exchange *ex)
{
    tt_http_respond_text(ex, *(const int *)web->route_ctx, "text/plain", TT_STR("not now"));
    return true;
}

static void single_attempt_call_is_not_retried(void **state)
{
    (void)state;
    int statuses[] = {429, 503};
    for (size_t i = 0; i < sizeof statuses / sizeof *statuses; i++) {
        struct web web;
        struct caller caller = {.call = {.is_once = true, .request_key = "key-1"}};
        web_up(&web, NULL);
        web.route = always_busy;
        web.route_ctx = &statuses[i];
        uint16_t port = tt_http_server_port(web.server);
        struct tt_api_client *client = client_of(&web, &port, 1);
        run_call(&web, client, &caller, "POST", "/echo");
        assert_int_equal(caller.status, statuses[i]);
        assert_int_equal(web.requests, 1);
        client_down(&web, client);
        web_down(&web);
    }
}

static bool unavailable_then_throttled(struct web *web, struct tt_http_exchange *ex)
{
    tt_http_respond_text(ex, web->requests == 1 ? 503 : 429, "text/plain", TT_STR("not now"));
    return true;
}

static void final_429_is_not_retried(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.call = {.is_429_final = true}};
    web_up(&web, NULL);
    web.route = unavailable_then_throttled;
    uint16_t port = tt_http_server_port(web.server);
    struct tt_api_client *client = client_of(&web, &port, 1);
    run_call(&web, client, &caller, "GET", "/echo");
    assert_int_equal(caller.status, 429);
    assert_int_equal(web.requests, 2);
    client_down(&web, client);
    web_down(&web);
}

static bool match_any_peer(void *ctx, const struct tt_peer_identity *peer)
{
    (void)ctx;
    (void)peer;
    return true;
}

static bool lose_first(struct web *web, struct tt_http_exchange *ex)
{
    if (web->requests > 1) {
        return false;
    }
    tt_http_stream_abort(ex);
    tt_http_server_cut(web->server, match_any_peer, NULL);
    return true;
}

static void unknown_outcome_repeats_reads_and_keyed_writes_only(void **state)
{
    (void)state;
    static const struct {
        const char *method;
        const char *key;
        bool is_once;
        int code;
        int requests;
    } cases[] = {{"GET", NULL, false, 0, 2},
                 {"POST", NULL, false, TT_ECLOSED, 1},
                 {"POST", "key-1", false, 0, 2},
                 {"POST", "key-1", true, TT_ECLOSED, 1}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct web web;
        struct caller caller = {.call = {.request_key = cases[i].key, .is_once = cases[i].is_once}};
        web_up(&web, NULL);
        web.route = lose_first;
        uint16_t port = tt_http_server_port(web.server);
        struct tt_api_client *client = client_of(&web, &port, 1);
        run_call(&web, client, &caller, cases[i].method, "/echo");
        assert_int_equal(caller.code, cases[i].code);
        assert_int_equal(web.requests, cases[i].requests);
        client_down(&web, client);
        web_down(&web);
    }
}

static bool is_sleeping(void *ctx)
{
    return ((struct caller *)ctx)->call.is_sleeping;
}

static void close_cancels_call_in_backoff(void **state)
{
    (void)state;
    struct web web;
    struct caller caller = {.done = 0};
    uint16_t dead;
    int keeper = kept_port(&dead);
    web_up(&web, NULL);
    struct tt_api_client *client = client_of(&web, &dead, 1);
    caller.call = (struct tt_api_call){
        .method = "GET", .path = TT_STR("/echo"), .done = on_done, .ctx = &caller};
    assert_int_equal(tt_api_call_start(client, &caller.call, NULL), 0);
    assert_true(fixture_turn_until(&web.fixture, is_sleeping, &caller));
    client_down(&web, client);
    assert_int_equal(caller.done, 1);
    assert_int_equal(caller.code, TT_ECANCELED);
    web_down(&web);
    assert_int_equal(close(keeper), 0);
}

static void paths_are_built_and_encoded(void **state)
{
    (void)state;
    struct tt_buf buf;
    tt_buf_init(&buf, 1024);
    struct tt_api_resource core = {"", "v1", "pods"};
    struct tt_api_resource apps = {"apps", "v1", "deployments"};
    tt_api_path(&buf, &core, TT_STR("default"), TT_STR("a b"), TT_STR("status"), TT_STR("x=1"));
    tt_buf_char(&buf, ' ');
    tt_api_path(&buf, &apps, TT_STR_NONE, TT_STR_NONE, TT_STR_NONE, TT_STR_NONE);
    assert_true(
        tt_str_eq_c(tt_buf_view(&buf),
                    "/api/v1/namespaces/default/pods/a%20b/status?x=1 /apis/apps/v1/deployments"));
    tt_buf_fini(&buf);
}

/* ---- informer ---- */

struct informer_test {
    struct web web;
    struct tt_api_client *client;
    struct tt_informer *informer;
    char log[512]; /* "+a ~a -a S" */
    int lists;
    struct tt_http_exchange *watch; /* the running watch, or NULL */
    bool second_list;               /* serve the second list */
    bool expires_token;             /* reject the token of the first page */
    int reject_status;              /* status for the next watch; 0 accepts it */
    int rejections;                 /* number of rejected watches */
    char watched_from[32];
    bool closed;
};

static void add_log(struct informer_test *p, const char *mark, struct tt_str name)
{
    size_t used = strlen(p->log);
    (void)snprintf(p->log + used, sizeof p->log - used, "%s%.*s ", mark, (int)name.len,
                   name.len > 0 ? name.ptr : "");
}

static void on_changed(void *ctx, enum tt_informer_change change,
                       const struct tt_informer_object *object)
{
    static const char *const marks[] = {"+", "~", "-"};
    add_log(ctx, marks[change], object->name);
}

static void on_synced(void *ctx)
{
    add_log(ctx, "S", TT_STR_NONE);
}

#define OBJECT(name, version)                                                                      \
    "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"n\",\"resourceVersion\":\"" version      \
    "\",\"uid\":\"u\"}}"

static bool list_or_watch(struct web *web, struct tt_http_exchange *ex)
{
    struct informer_test *p = web->route_ctx;
    struct tt_str query = tt_http_request(ex)->query;
    if (tt_str_find_str(query, TT_STR("watch=true")) >= 0) {
        ptrdiff_t at = tt_str_find_str(query, TT_STR("resourceVersion="));
        struct tt_str from =
            tt_str_head(tt_str_skip(query, (size_t)at), sizeof p->watched_from - 1);
        memcpy(p->watched_from, from.ptr, from.len);
        p->watched_from[from.len] = '\0';
        if (p->reject_status != 0) {
            p->rejections++;
            tt_http_respond_text(ex, p->reject_status, "application/json",
                                 TT_STR("{\"kind\":\"Status\",\"message\":\"unknown\"}"));
            p->reject_status = 0;
            return true;
        }
        tt_http_stream_begin(ex, 200, NULL, 0, NULL);
        p->watch = ex;
        return true;
    }
    p->lists++;
    const char *page = "{\"metadata\":{\"resourceVersion\":\"10\",\"continue\":\"more/2\"},"
                       "\"items\":[" OBJECT("a", "5") "]}";
    if (p->expires_token && tt_str_find_str(query, TT_STR("continue=more")) >= 0) {
        tt_http_respond_text(ex, 410, "application/json",
                             TT_STR("{\"metadata\":{\"continue\":\"newer\"},"
                                    "\"reason\":\"Expired\"}"));
        return true;
    }
    if (tt_str_find_str(query, TT_STR("continue=newer")) >= 0) {
        page = "{\"metadata\":{\"resourceVersion\":\"40\"},\"items\":[" OBJECT("b", "35") "]}";
    } else if (tt_str_find_str(query, TT_STR("continue=more%2F2")) >= 0) {
        page = "{\"metadata\":{\"resourceVersion\":\"10\"},\"items\":[" OBJECT("b", "7") "]}";
    } else if (p->second_list) {
        page = "{\"metadata\":{\"resourceVersion\":\"30\"},\"items\":[" OBJECT("b", "7") "," OBJECT(
            "d", "21") "]}";
    }
    tt_http_respond_text(ex, 200, "application/json", tt_str_c(page));
    return true;
}

static bool is_watching(void *ctx)
{
    return ((struct informer_test *)ctx)->watch != NULL;
}

static void wait_log(struct informer_test *p, const char *expected);
struct expected_log {
    struct informer_test *p;
    const char *text;
};
static bool log_is(void *ctx)
{
    const struct expected_log *w = ctx;
    return strcmp(w->p->log, w->text) == 0;
}
static void wait_log(struct informer_test *p, const char *expected)
{
    struct expected_log w = {p, expected};
    if (!fixture_turn_until(&p->web.fixture, log_is, &w)) {
        fail_msg("log is '%s', not '%s'", p->log, expected);
    }
}

static void send_event(struct informer_test *p, const char *text)
{
    struct tt_http_part part = {tt_str_c(text), NULL, NULL};
    assert_int_equal(tt_http_stream_write(p->watch, &part, 1), 0);
}

static void on_informer_closed(void *ctx)
{
    ((struct informer_test *)ctx)->closed = true;
}

static bool informer_is_closed(void *ctx)
{
    return ((struct informer_test *)ctx)->closed;
}

static int informer_up_with(void **state, size_t count_max)
{
    struct informer_test *p = test_calloc(1, sizeof *p);
    web_up(&p->web, NULL);
    p->web.route = list_or_watch;
    p->web.route_ctx = p;
    uint16_t port = tt_http_server_port(p->web.server);
    p->client = client_of(&p->web, &port, 1);
    struct tt_informer_config config = {.loop = p->web.fixture.loop,
                                        .client = p->client,
                                        .resource = {"", "v1", "pods"},
                                        .field_selector = TT_STR("spec.nodeName=n1"),
                                        .object_count_max = count_max,
                                        .keep_json = true,
                                        .changed = on_changed,
                                        .synced = on_synced,
                                        .ctx = p};
    assert_int_equal(tt_informer_new(&config, &p->informer, NULL), 0);
    *state = p;
    return 0;
}

static int informer_up(void **state)
{
    return informer_up_with(state, 0);
}

static int full_informer_up(void **state)
{
    return informer_up_with(state, 2);
}

static int informer_down(void **state)
{
    struct informer_test *p = *state;
    tt_informer_close(p->informer, on_informer_closed, p);
    assert_true(fixture_turn_until(&p->web.fixture, informer_is_closed, p));
    client_down(&p->web, p->client);
    web_down(&p->web);
    test_free(p);
    return 0;
}

static void informer_lists_in_pages_and_follows(void **state)
{
    struct informer_test *p = *state;
    wait_log(p, "+a +b S ");
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    assert_int_equal(p->lists, 2);
    assert_non_null(strstr(p->watched_from, "resourceVersion=10&"));
    send_event(p, "{\"type\":\"ADDED\",\"object\":" OBJECT("c", "11") "}\n{\"type\":\"MODI");
    send_event(p, "FIED\",\"object\":" OBJECT("a", "12") "}\n");
    send_event(p, "{\"type\":\"DELETED\",\"object\":" OBJECT("b", "13") "}\n");
    wait_log(p, "+a +b S +c ~a -b ");
    assert_int_equal(tt_informer_count(p->informer), 2);
    struct tt_informer_object object;
    assert_true(tt_informer_get(p->informer, TT_STR("n"), TT_STR("a"), &object));
    assert_int_equal(object.resource_version, 12);
    assert_true(tt_str_find_str(object.json, TT_STR("\"12\"")) > 0);
    assert_false(tt_informer_get(p->informer, TT_STR("n"), TT_STR("b"), &object));
}

static void informer_completes_a_list_whose_token_expires(void **state)
{
    struct informer_test *p = *state;
    p->expires_token = true;
    wait_log(p, "+a +b S ");
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    assert_non_null(strstr(p->watched_from, "resourceVersion=10&"));
}

static void informer_resumes_where_a_watch_ended(void **state)
{
    struct informer_test *p = *state;
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    send_event(p,
               "{\"type\":\"BOOKMARK\",\"object\":{\"metadata\":{\"resourceVersion\":\"20\"}}}\n");
    struct tt_http_exchange *first = p->watch;
    p->watch = NULL;
    tt_http_stream_end(first);
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    assert_non_null(strstr(p->watched_from, "resourceVersion=20&"));
    assert_int_equal(p->lists, 2);
}

static void informer_lists_again_after_410(void **state)
{
    struct informer_test *p = *state;
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    p->second_list = true;
    send_event(p, "{\"type\":\"ERROR\",\"object\":{\"kind\":\"Status\",\"code\":410,"
                  "\"reason\":\"Expired\"}}\n");
    p->watch = NULL;
    wait_log(p, "+a +b S +d -a S "); /* a was deleted, b is unchanged, d is new */
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    assert_non_null(strstr(p->watched_from, "resourceVersion=30&"));
}

/* The cache holds the deleted object until the list ends, but it does not count. */
static void full_informer_relists_replaced_objects(void **state)
{
    struct informer_test *p = *state;
    informer_lists_again_after_410(state);
    int lists = p->lists;
    send_event(p, "{\"type\":\"ADDED\",\"object\":" OBJECT("c", "31") "}\n");
    p->watch = NULL;
    wait_log(p, "+a +b S +d -a S S "); /* c exceeds the limit */
    assert_int_equal(p->lists, lists + 1);
}

/* The informer slices the object out of the line, so extra whitespace would yield the wrong
 * bytes. */
static void informer_relists_after_non_compact_event(void **state)
{
    struct informer_test *p = *state;
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    p->second_list = true;
    send_event(p, "{\"type\": \"ADDED\", \"object\": " OBJECT("c", "11") "}\n");
    wait_log(p, "+a +b S +d -a S ");
}

/* After an unknown revision or an unexpected status, the cache may reflect a state that no longer
 * exists. */
static void informer_relists_when_watch_is_rejected(void **state)
{
    static const int statuses[] = {400, 410, 418, 500, 504};
    struct informer_test *p = *state;
    assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
    p->second_list = true;
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        struct tt_http_exchange *ended = p->watch;
        int lists = p->lists;
        p->watch = NULL;
        p->reject_status = statuses[i];
        tt_http_stream_end(ended);
        assert_true(fixture_turn_until(&p->web.fixture, is_watching, p));
        assert_int_equal(p->rejections, i + 1);
        assert_int_equal(p->lists, lists + 1);
        assert_non_null(strstr(p->watched_from, "resourceVersion=30&"));
    }
    wait_log(p, "+a +b S +d -a S S S S S ");
}

int main(void)
{
#define INFORMER_TEST(f) cmocka_unit_test_setup_teardown(f, informer_up, informer_down)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dead_endpoint_is_skipped),
        cmocka_unit_test(rejected_credentials_fail_immediately),
        cmocka_unit_test(untrusted_server_is_skipped),
        cmocka_unit_test(unreachable_server_fails_at_deadline),
        cmocka_unit_test(status_becomes_the_error),
        cmocka_unit_test(busy_server_is_retried),
        cmocka_unit_test(single_attempt_call_is_not_retried),
        cmocka_unit_test(final_429_is_not_retried),
        cmocka_unit_test(unknown_outcome_repeats_reads_and_keyed_writes_only),
        cmocka_unit_test(close_cancels_call_in_backoff),
        cmocka_unit_test(paths_are_built_and_encoded),
        INFORMER_TEST(informer_lists_in_pages_and_follows),
        INFORMER_TEST(informer_completes_a_list_whose_token_expires),
        INFORMER_TEST(informer_resumes_where_a_watch_ended),
        INFORMER_TEST(informer_lists_again_after_410),
        cmocka_unit_test_setup_teardown(full_informer_relists_replaced_objects, full_informer_up,
                                        informer_down),
        INFORMER_TEST(informer_relists_after_non_compact_event),
        INFORMER_TEST(informer_relists_when_watch_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
