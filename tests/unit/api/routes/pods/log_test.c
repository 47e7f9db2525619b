/* Tests how namespaces share a worker's clients for log streams. This file replaces the HTTP client
 * and the lookup of a pod's agent: each pod runs on the node of the same name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "api/routes/features.h"
#include "api/routes/pods/pod_agent.h"
#include "lib/http/client.h"

enum { NODES = 500, NODE_SHARE = 288 };

struct stream {
    struct api_request rq;
    struct tt_http_call *call; /* NULL unless in progress */
    char pod[16];
};
static struct {
    struct tt_api api;
    struct tt_api_worker worker;
    struct tt_http_request http;
    struct stream streams[NODES + 1];
    struct tt_http_call *started;
} world;

int api_pod_agent(struct api_request *rq, struct tt_version *version, yyjson_val **ret_pod,
                  struct tt_agent_endpoint *ret_endpoint, struct tt_err *err)
{
    (void)version, (void)ret_pod, (void)err;
    *ret_endpoint = (struct tt_agent_endpoint){.port = 1};
    (void)snprintf(ret_endpoint->node, sizeof ret_endpoint->node, "%.*s",
                   TT_STR_ARG(rq->path.name));
    return TT_OK;
}

int api_pod_container(struct api_request *rq, yyjson_val *pod, struct tt_str *ret_name,
                      struct tt_err *err)
{
    (void)rq, (void)pod, (void)err;
    *ret_name = TT_STR("c");
    return TT_OK;
}

int tt_http_client_new(const struct tt_http_client_config *config,
                       struct tt_http_client **ret_client, struct tt_err *err)
{
    (void)config, (void)err;
    *ret_client = NULL;
    return TT_OK;
}

void tt_http_client_close(struct tt_http_client *client, void (*closed)(void *ctx), void *ctx)
{
    (void)client;
    closed(ctx);
}

int tt_http_call_start(struct tt_http_client *client, struct tt_http_call *call, struct tt_err *err)
{
    (void)client, (void)err;
    world.started = call;
    return TT_OK;
}

void tt_http_call_cancel(struct tt_http_call *call)
{
    (void)call;
}

void tt_http_call_pause(struct tt_http_call *call, bool paused)
{
    (void)call, (void)paused;
}

void tt_http_call_fini(struct tt_http_call *call)
{
    (void)call;
}

static bool is_valid(const struct tt_sm *sm, uint32_t state)
{
    (void)sm, (void)state;
    return true;
}

static int open_stream(struct stream *stream, const char *ns, int node)
{
    static const struct tt_sm_state states[32] = {
        [API_RUNNING] = {.name = "running", .next_allowed = TT_SM_BIT(API_BARRIER)},
        [API_BARRIER] = {.name = "barrier"}};
    static const struct tt_sm_def def = {
        .name = "test", .states = states, .state_count = 32, .invariant = is_valid};
    struct api_request *rq = &stream->rq;
    (void)snprintf(stream->pod, sizeof stream->pod, "n%d", node);
    *rq = (struct api_request){
        .worker = &world.worker,
        .http = &world.http,
        .sm = {.def = &def, .state = API_RUNNING},
        .path = {.resource = TT_STR("pods"), .ns = tt_str_c(ns), .name = tt_str_c(stream->pod)}};
    assert_int_equal(api_log_feature.operations[0].handle(rq, NULL), TT_OK);
    tt_list_remove(&rq->link);
    int r = rq->resume(rq, NULL, NULL);
    stream->call = TT_TAKE(world.started);
    return r;
}

static void close_stream(struct stream *stream)
{
    struct tt_http_call *call = TT_TAKE(stream->call);
    if (call != NULL) {
        stream->rq.cleanup(&stream->rq);
        call->done(call, NULL);
    }
}

static int setup(void **state)
{
    (void)state;
    world.api.config.clock = tt_clock_real();
    world.api.config.cluster_name = "test";
    world.api.config.client_tls = (void *)&world; /* only passed to the client */
    world.api.routing.features[0] = &api_log_feature;
    world.api.routing.feature_count = 1;
    world.worker.api = &world.api;
    world.worker.handles_open = 1;
    tt_list_init(&world.worker.barrier);
    return api_log_feature.open(&world.worker, &world.worker.states[0], NULL);
}

static int teardown(void **state)
{
    (void)state;
    for (size_t i = 0; i <= NODES; i++) {
        close_stream(&world.streams[i]);
    }
    api_log_feature.close(world.worker.states[0]);
    api_log_feature.free(world.worker.states[0]);
    return 0;
}

static void one_namespace_cannot_use_all_clients(void **state)
{
    int accepted = 0;
    (void)state;
    for (int i = 0; i < NODES; i++) {
        accepted += open_stream(&world.streams[i], "tenant", i) == TT_OK;
    }
    assert_int_equal(open_stream(&world.streams[NODES], "other", NODES), TT_OK);
    assert_int_equal(accepted, NODE_SHARE);
    assert_int_equal(open_stream(&world.streams[NODES - 1], "tenant", NODES), TT_EBUSY);
    assert_int_equal(open_stream(&world.streams[NODES - 1], "tenant", 0), TT_OK);
}

static void idle_clients_are_replaced(void **state)
{
    (void)state;
    for (int i = 0; i < NODES; i++) {
        assert_int_equal(open_stream(&world.streams[i], "tenant", i), TT_OK);
        close_stream(&world.streams[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(one_namespace_cannot_use_all_clients, setup, teardown),
        cmocka_unit_test_setup_teardown(idle_clients_are_replaced, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
