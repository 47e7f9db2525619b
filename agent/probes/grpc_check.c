/* Each check opens a new connection, because accepting one is part of being healthy. */
#include "agent/probes/grpc_check.h"

#include <stdio.h>

#include "proto/health.pb-c.h"

enum { SERVING = 1, RESPONSE_MAX = 4 << 10, MEMORY_MAX = 64 << 10 };
/* Without this limit, a pod could occupy the loop with frames that belong to no response. */
enum { READ_SIZE_MAX = 16 << 10 };

static void client_closed(void *ctx)
{
    struct grpc_check *check = ctx;
    check->done(check, check->ok, check->message);
}

static void call_done(struct tt_unary *call, const struct tt_err *err)
{
    struct grpc_check *check = call->ctx;
    char text[sizeof check->message] = "";
    if (err != NULL) {
        (void)tt_err_format(err, text, sizeof text); /* truncation is acceptable */
    } else {
        const Tutti__Health__CheckResponse *response = (const void *)call->reply;
        check->ok = response->status == SERVING;
        (void)snprintf(text, sizeof text, "service unhealthy (responded with status %d)",
                       response->status);
    }
    memcpy(check->message, text, sizeof text);
    check->is_finished = true;
    tt_unary_fini(call);
    tt_http_client_close(check->client, client_closed, check);
}

static void ignore_closed(void *ctx)
{
    (void)ctx;
}

int grpc_check_start(struct grpc_check *check, struct tt_loop *loop, struct tt_err *err)
{
    const struct tt_http_client_config config = {
        .loop = loop, .host = check->host, .port = check->port, .read_size_max = READ_SIZE_MAX};
    Tutti__Health__CheckRequest request;
    int r = tt_http_client_new(&config, &check->client, err);
    if (r != TT_OK) {
        return r;
    }
    tutti__health__check_request__init(&request);
    request.service = (char *)(uintptr_t)check->service; /* not modified */
    check->call = (struct tt_unary){.reply_type = &tutti__health__check_response__descriptor,
                                    .reply_size_max = RESPONSE_MAX,
                                    .memory_size_max = MEMORY_MAX,
                                    .done = call_done,
                                    .ctx = check};
    r = tt_unary_start(check->client, &check->call, "/grpc.health.v1.Health/Check", &request.base,
                       check->timeout_ms, err);
    if (r != TT_OK) {
        tt_http_client_close(check->client, ignore_closed, NULL);
    }
    return r;
}

void grpc_check_cancel(struct grpc_check *check)
{
    if (!check->is_finished) {
        tt_grpc_cancel(&check->call.grpc);
    }
}
