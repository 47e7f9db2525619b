/* Events are sent in the binary mode of CloudEvents, unless that would be ambiguous. A status of
 * 2xx is a delivery. A failure to connect, a timeout, and the statuses 404, 408, 409, 429 and 5xx
 * are retried, as in Knative; any other status rejects the event. */
#include "reconciler/events/sender.h"

#include <stdio.h>

#include "api/admission/webhook_call.h"
#include "base/elide.h"
#include "base/intmath.h"
#include "base/share.h"
#include "base/siphash.h"
#include "model/events/binding.h"

enum {
    URL_REQUESTS_MAX = 512,
    SERVICE_REQUESTS_MAX = 96,    /* of the connections that admission webhooks use too */
    RESPONSE_SIZE_MAX = 64 << 10, /* only the status counts, so more is not read */
    HEADERS_SIZE_MAX = 32 << 10,
    REQUESTS_SIZE_MAX = 128 << 20, /* of all requests in flight; see tt_domain_budget */
    BODY_SIZE_MAX = 2 * TT_EVENT_SIZE_MAX,
    RETRY_AFTER_S_MAX = 3600,
    PARSED_CA_FACTOR = 8, /* a parsed bundle of 64 KiB takes up to about 420 KiB */
};

struct sender {
    struct tt_webhook_caller *webhooks; /* borrowed; may be NULL */
    struct tt_loop *loop;               /* NULL unless it is running */
    struct tt_poke *wake;
    struct tt_web_client *client; /* created on first use */
    struct tt_timer closer;       /* closes the client outside of its callbacks */
    size_t call_count;            /* of the client */
    struct tt_share_pool *url_shares, *service_shares, *byte_shares;
    struct tt_list requests;
    struct tt_list ended; /* of struct sender_owner */
};
struct sender_request {
    struct tt_list link; /* in sender->requests */
    struct sender *sender;
    struct tt_share *share;      /* while it runs */
    struct tt_share_claim bytes; /* while it runs */
    struct tt_web_call *call;    /* while it runs, for a URL */
    struct tt_buf body;
    struct sender_owner *owner; /* NULL once it is released */
    bool is_function, is_cancelled;
    struct sender_outcome outcome;
};

static void request_free(struct sender_request *request)
{
    tt_list_remove(&request->link);
    tt_share_release(request->share);
    tt_share_unclaim(&request->bytes);
    tt_buf_fini(&request->body);
    tt_free(request);
}

/* Ends a request with an HTTP status, or with `message` if there is none. */
static void end(struct sender_request *request, unsigned status, const char *message)
{
    struct sender_outcome *outcome = &request->outcome;
    bool is_transient = status == 0 || status == 404 || status == 408 || status == 409 ||
                        status == 429 || status >= 500;
    if (request->owner == NULL) {
        request_free(request);
        return;
    }
    outcome->result = status / 100 == 2 ? SENDER_DELIVERED
                      : is_transient    ? SENDER_RETRY
                                        : SENDER_REJECTED;
    if (status == 0) {
        (void)tt_elide(tt_str_c(message), outcome->message, sizeof outcome->message);
    } else {
        (void)snprintf(outcome->message, sizeof outcome->message,
                       "the target responded with status %u", status);
    }
    tt_share_release(TT_TAKE(request->share));
    tt_share_unclaim(&request->bytes);
    tt_buf_fini(&request->body);
    if (tt_list_empty(&request->owner->link)) {
        tt_list_push_back(&request->sender->ended, &request->owner->link);
    }
    if (request->sender->wake != NULL) {
        tt_poke_fire(request->sender->wake);
    }
}

static void on_response(void *ctx, const struct tt_web_result *result)
{
    struct sender_request *request = ctx;
    struct sender *sender = request->sender;
    uint64_t delay_s = 0;
    request->call = NULL;
    if (--sender->call_count == 0 && sender->loop == NULL) {
        tt_timer_start(&sender->closer, 0, 0);
    }
    if (result->code != TT_OK && (!result->is_too_large || result->status == 0)) {
        end(request, 0, result->message);
        return;
    }
    if (tt_str_to_u64(tt_web_header(result, "retry-after"), &delay_s)) {
        request->outcome.retry_after_ms = 1000 * tt_u64_min(delay_s, RETRY_AFTER_S_MAX);
    }
    bool has_failed = request->is_function && tt_web_header(result, "x-amz-function-error").len > 0;
    end(request, has_failed ? 0 : result->status, "the function returned an error");
}

/* Splits header lines into `headers`, and returns their number. */
static size_t split_headers(struct tt_str lines, struct tt_web_header headers[TT_WEB_HEADERS_MAX])
{
    size_t count = 0;
    struct tt_str line;
    while (count < TT_WEB_HEADERS_MAX && tt_str_cut(&lines, '\n', &line) && line.len > 0) {
        (void)tt_str_cut(&line, ':', &headers[count].name); /* the line is not empty */
        headers[count++].value = tt_str_trim(line);
    }
    return count;
}

static int send_to_url(struct sender_request *request, const struct sender_endpoint *endpoint,
                       struct tt_str lines, struct tt_err *err)
{
    struct sender *sender = request->sender;
    struct tt_web_header headers[TT_WEB_HEADERS_MAX];
    struct tt_web_request web = endpoint->web;
    web.method = TT_STR("POST");
    web.tenant = endpoint->ns;
    web.headers = headers;
    web.header_count = split_headers(lines, headers);
    web.body = tt_buf_view(&request->body);
    web.response_size_max = RESPONSE_SIZE_MAX;
    web.done = on_response;
    web.ctx = request;
    if (sender->client == NULL) {
        const struct tt_web_limits limits = {.calls_max = URL_REQUESTS_MAX};
        sender->client = tt_web_client_new(sender->loop, &limits);
    }
    int r = tt_web_start(sender->client, &web, &request->call, err);
    sender->call_count += r == TT_OK;
    return r;
}

static void on_service_response(struct tt_webhook_call *call)
{
    end(call->ctx, (unsigned)call->status,
        call->message[0] != '\0' ? call->message : "the server has too many connections to pods");
    tt_webhook_call_free(call);
}

static struct tt_str keep(struct tt_webhook_call *call, struct tt_str text, bool *is_kept)
{
    char *copy = tt_arena_alloc(call->arena, text.len + 1);
    *is_kept &= copy != NULL;
    if (copy != NULL && text.len > 0) {
        memcpy(copy, text.ptr, text.len);
    }
    return tt_str(copy, text.len);
}

static int send_to_service(struct sender_request *request, const struct sender_endpoint *endpoint,
                           struct tt_buf *lines, struct tt_err *err)
{
    struct tt_webhook_caller *caller = request->sender->webhooks;
    struct tt_webhook_call *call = tt_webhook_call_new();
    bool is_kept = true;
    tt_buf_printf(lines, "content-length: %zu\r\n", request->body.len);
    call->endpoint =
        (struct tt_webhook_endpoint){.ns = keep(call, endpoint->ns, &is_kept),
                                     .service = keep(call, endpoint->service, &is_kept),
                                     .port = endpoint->port,
                                     .path = keep(call, endpoint->path, &is_kept),
                                     .headers = keep(call, tt_buf_view(lines), &is_kept),
                                     .is_scrape = true,
                                     .is_event = true};
    call->body = keep(call, tt_buf_view(&request->body), &is_kept);
    call->timeout_ms = endpoint->web.timeout_ms;
    call->ns_hash = tt_keyed_hash(endpoint->ns);
    call->webhook_id = call->ns_hash ^ tt_keyed_hash(endpoint->service);
    call->reply = tt_loop_mailbox(request->sender->loop);
    call->done = on_service_response;
    call->ctx = request;
    if (!is_kept || caller == NULL || caller->call(caller, call) != TT_OK) {
        tt_webhook_call_free(call);
        return TT_FAIL(err, TT_EBUSY, "the server cannot connect to pods now");
    }
    return TT_OK;
}

/* Reports whether a receiver may take a body of this type for a structured event or a batch, and
 * so read the attributes from the publisher's data. Some receivers trim and fold Unicode. */
static bool may_be_event_format(struct tt_str media_type)
{
    const struct tt_str prefix = TT_STR("application/cloudevents");
    struct tt_str type = tt_str_trim(media_type);
    for (size_t i = 0; i < type.len && type.ptr[i] != ';'; i++) {
        if ((unsigned char)type.ptr[i] >= 0x80) {
            return true;
        }
    }
    return tt_str_eq_nocase(tt_str_head(type, prefix.len), prefix);
}

/* Writes the header lines and the body of an event's request. */
static void write_message(const struct sender_endpoint *endpoint,
                          const struct tt_candidate *candidate, struct tt_buf *lines,
                          struct tt_buf *body)
{
    struct tt_str type = TT_STR("application/json");
    if (endpoint->is_function || candidate->envelope != candidate->event) {
        tt_json_mut_write(body, candidate->envelope);
    } else if (may_be_event_format(tt_json_mut_get_text(candidate->event, "datacontenttype"))) {
        tt_json_mut_write(body, candidate->event);
        tt_buf_c(lines, "content-type: application/cloudevents+json\r\n");
        return;
    } else {
        type = tt_event_write_data(candidate->event, body);
    }
    tt_event_write_headers(candidate->event, lines);
    tt_buf_printf(lines, "content-type: %.*s\r\n", TT_STR_ARG(type));
}

struct sender_request *sender_start(struct sender *sender, const struct sender_endpoint *endpoint,
                                    const struct tt_candidate *candidate,
                                    struct sender_owner *owner)
{
    bool is_service = endpoint->service.len > 0;
    struct tt_share_pool *pool = is_service ? sender->service_shares : sender->url_shares;
    struct tt_share *share = sender->loop != NULL ? tt_share_take(pool, endpoint->ns) : NULL;
    const struct tt_web_request *web = &endpoint->web;
    size_t credentials_size = PARSED_CA_FACTOR * web->ca_pem.len + web->user.len + web->secret.len;
    /* The largest size is claimed first, so that a waiting event is not encoded repeatedly. */
    struct tt_share_claim bytes = {0};
    if (share == NULL ||
        !tt_share_claim(sender->byte_shares, endpoint->ns,
                        credentials_size + HEADERS_SIZE_MAX + BODY_SIZE_MAX, &bytes)) {
        tt_share_release(share);
        return NULL;
    }
    struct sender_request *request = TT_NEW(struct sender_request);
    request->sender = sender;
    request->share = share;
    request->owner = owner;
    request->is_function = endpoint->is_function;
    tt_list_push_back(&sender->requests, &request->link);
    tt_buf_init(&request->body, BODY_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf lines;
    tt_buf_init(&lines, HEADERS_SIZE_MAX);
    write_message(endpoint, candidate, &lines, &request->body);
    size_t size = credentials_size + lines.len + request->body.len;
    TT_IGNORE(tt_share_claim(sender->byte_shares, endpoint->ns, size, &bytes)); /* a decrease */
    request->bytes = bytes;
    struct tt_err err;
    tt_err_init(&err);
    int r = is_service ? send_to_service(request, endpoint, &lines, &err)
                       : send_to_url(request, endpoint, tt_buf_view(&lines), &err);
    if (r != TT_OK) {
        end(request, 0, tt_err_cause(&err));
    }
    return request;
}

const struct sender_outcome *sender_outcome(const struct sender_request *request)
{
    return &request->outcome;
}

void sender_forget(struct sender_owner *owner)
{
    if (!tt_list_empty(&owner->link)) {
        tt_list_remove(&owner->link);
        tt_list_init(&owner->link);
    }
}

struct sender_owner *sender_take_ended(struct sender *sender)
{
    if (tt_list_empty(&sender->ended)) {
        return NULL;
    }
    struct sender_owner *owner = TT_CONTAINER_OF(sender->ended.next, struct sender_owner, link);
    sender_forget(owner);
    return owner;
}

static void cancel(struct sender_request *request)
{
    if (request->call != NULL && !request->is_cancelled) {
        request->is_cancelled = true;
        tt_web_cancel(request->call);
    }
}

void sender_release(struct sender_request *request)
{
    if (request != NULL && request->outcome.result != SENDER_RUNNING) {
        request_free(request);
    } else if (request != NULL) {
        request->owner = NULL;
        cancel(request);
    }
}

static void close_client(struct tt_timer *timer)
{
    struct sender *sender = TT_CONTAINER_OF(timer, struct sender, closer);
    tt_web_client_close(TT_TAKE(sender->client));
    tt_timer_close(timer, NULL);
}

void sender_attach(struct sender *sender, struct tt_loop *loop, struct tt_poke *wake)
{
    sender->loop = loop;
    sender->wake = wake;
    if (loop != NULL) {
        tt_timer_init(&sender->closer, loop, close_client);
        return;
    }
    for (struct tt_list *at = sender->requests.next; at != &sender->requests; at = at->next) {
        cancel(TT_CONTAINER_OF(at, struct sender_request, link));
    }
    if (sender->call_count == 0) {
        close_client(&sender->closer);
    }
}

struct sender *sender_new(const struct tt_domain_env *env)
{
    struct sender *sender = TT_NEW(struct sender);
    sender->webhooks = env->webhooks;
    sender->url_shares = tt_share_pool_new(URL_REQUESTS_MAX);
    sender->service_shares = tt_share_pool_new(SERVICE_REQUESTS_MAX);
    sender->byte_shares = tt_share_pool_new(tt_domain_budget(env, REQUESTS_SIZE_MAX));
    tt_list_init(&sender->requests);
    tt_list_init(&sender->ended);
    return sender;
}

void sender_free(struct sender *sender)
{
    while (!tt_list_empty(&sender->requests)) {
        request_free(TT_CONTAINER_OF(sender->requests.next, struct sender_request, link));
    }
    tt_share_pool_free(sender->url_shares);
    tt_share_pool_free(sender->service_shares);
    tt_share_pool_free(sender->byte_shares);
    tt_free(sender);
}
