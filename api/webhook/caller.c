/* Enforces the limits here, because all of the server's calls pass through. The client of a
 * rejected call is asked to retry. */
#include "api/webhook/caller.h"

#include <stdatomic.h>

#include "api/webhook/exchange.h"
#include "base/crash.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/metrics.h"
#include "base/share.h"

enum {
    CALLS_MAX = 256,               /* concurrent calls */
    SHARE_MAX = 64,                /* concurrent calls per webhook */
    BODIES_SIZE_MAX = 64 << 20,    /* bytes of all in-flight requests */
    RESPONSES_SIZE_MAX = 64 << 20, /* bytes of all responses being read */
    MAILBOX_MAX = 1024,
    LOG_INTERVAL_MS = 1000,    /* minimum interval between failure logs */
    STREAKS_MAX = 16,          /* failing webhooks that are counted separately */
    STREAK_EXPIRY_MS = 120000, /* after the last failure */
};

/* The consecutive failures of one webhook. Any thread may read the atomic members. */
struct streak {
    uint64_t webhook_id;
    _Atomic uint64_t count;
    _Atomic uint64_t failed_ms; /* monotonic time of the last one; 0: the slot is free */
};

struct caller {
    struct tt_webhook_caller base; /* the public interface */
    struct tt_webhooks_config config;
    struct tt_loop *loop;     /* owned */
    struct tt_cpu_share *cpu; /* owned */
    struct tt_list running;   /* struct running, linked by link */
    size_t count;
    size_t bodies_size;    /* total bytes of request bodies */
    size_t responses_size; /* total bytes of responses being read */
    uint64_t next_log_ms;  /* on the loop's clock */
    bool is_stopping;      /* reject new calls */
    struct streak streaks[STREAKS_MAX];
};
struct running {
    struct tt_list link;               /* in caller->running */
    struct caller *caller;             /* borrowed */
    struct webhook_exchange *exchange; /* frees itself */
    uint64_t webhook_id;               /* identifies the webhook */
    uint64_t ns_hash;                  /* identifies the namespace */
    size_t size;                       /* bytes of the request body */
    size_t response_size;              /* bytes of the response read so far */
};

static void deliver(struct tt_msg *msg)
{
    struct tt_webhook_call *call = TT_CONTAINER_OF(msg, struct tt_webhook_call, msg);
    TT_CRASH_SCOPE(call->crash_context);
    call->done(call);
}

static void post_result(struct tt_webhook_call *call)
{
    call->msg.run = deliver;
    if (tt_mailbox_post_response(call->reply, &call->msg) != TT_OK) {
        tt_webhook_call_free(call); /* the requester has stopped */
    }
}

/* Returns the streak of the webhook, or else the free or oldest one. */
static struct streak *find_streak(struct caller *caller, uint64_t webhook_id)
{
    struct streak *oldest = caller->streaks;
    for (struct streak *one = caller->streaks; one < caller->streaks + STREAKS_MAX; one++) {
        if (one->webhook_id == webhook_id) {
            return one;
        }
        oldest = one->failed_ms < oldest->failed_ms ? one : oldest;
    }
    return oldest;
}

static void count_result(struct caller *caller, const struct tt_webhook_call *call)
{
    struct streak *streak = find_streak(caller, call->webhook_id);
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    bool is_own = streak->webhook_id == call->webhook_id;
    if (call->code == TT_OK && is_own) {
        streak->count = streak->failed_ms = 0;
    } else if (call->code != TT_OK && !call->is_shortened) { /* a client can shorten the timeout */
        bool continues = is_own && now_ms - streak->failed_ms < STREAK_EXPIRY_MS;
        streak->webhook_id = call->webhook_id;
        streak->count = continues ? streak->count + 1 : 1;
        streak->failed_ms = now_ms;
    }
}

/* Counts and logs the result of an admission or conversion webhook. Tenants choose the targets of
 * scrapes and events, whose objects report their own failures. */
static void record_result(struct caller *caller, const struct tt_webhook_call *call)
{
    uint64_t now = tt_loop_now_ms(caller->loop);
    if (call->code == TT_EBUSY || call->endpoint.is_scrape || call->endpoint.headers.len > 0) {
        return;
    }
    count_result(caller, call);
    if (call->code != TT_OK && now >= caller->next_log_ms) {
        caller->next_log_ms = now + LOG_INTERVAL_MS;
        TT_LOG(TT_LOG_WARN, "webhook", "failed to call webhook", TT_F_C("why", call->message));
    }
}

static void ended(void *ctx, struct tt_webhook_call *call)
{
    struct running *running = ctx;
    struct caller *caller = running->caller;
    caller->count--;
    caller->bodies_size -= running->size;
    caller->responses_size -= running->response_size;
    tt_list_remove(&running->link);
    tt_free(running);
    record_result(caller, call);
    post_result(call);
}

/* Reports whether the call's namespace stays within its share of every limit. */
static bool has_room(const struct caller *caller, const struct tt_webhook_call *call)
{
    size_t own = 1, own_size = call->body.len, to_webhook = 1, own_to_webhook = 1;
    for (const struct tt_list *at = caller->running.next; at != &caller->running; at = at->next) {
        const struct running *running = TT_CONTAINER_OF(at, struct running, link);
        bool is_own = running->ns_hash == call->ns_hash;
        bool is_same_webhook = running->webhook_id == call->webhook_id;
        own += is_own;
        own_size += is_own ? running->size : 0;
        to_webhook += is_same_webhook;
        own_to_webhook += is_own && is_same_webhook;
    }
    return tt_share_fits(own, caller->count + 1, CALLS_MAX) &&
           tt_share_fits(own_to_webhook, to_webhook, SHARE_MAX) &&
           tt_share_fits(own_size, caller->bodies_size + call->body.len, BODIES_SIZE_MAX);
}

/* Reserves response bytes within the namespace's share, because a tenant's pod can leave the
 * response to a scrape or an event unfinished. */
static bool reserve(void *ctx, size_t size)
{
    struct running *running = ctx;
    struct caller *caller = running->caller;
    size_t total = caller->responses_size + size, own = size;
    if (!tt_share_fits(total, total, RESPONSES_SIZE_MAX)) { /* otherwise every share fits */
        for (struct tt_list *at = caller->running.next; at != &caller->running; at = at->next) {
            const struct running *other = TT_CONTAINER_OF(at, struct running, link);
            own += other->ns_hash == running->ns_hash ? other->response_size : 0;
        }
        if (!tt_share_fits(own, total, RESPONSES_SIZE_MAX)) {
            return false;
        }
    }
    caller->responses_size = total;
    running->response_size += size;
    return true;
}

static void begin(struct tt_msg *msg)
{
    struct tt_webhook_call *call = TT_CONTAINER_OF(msg, struct tt_webhook_call, msg);
    TT_CRASH_SCOPE(call->crash_context);
    struct caller *caller = TT_CONTAINER_OF(call->caller, struct caller, base);
    if (caller->is_stopping || !has_room(caller, call)) {
        call->code = TT_EBUSY;
        post_result(call);
        return;
    }
    struct running *running = TT_NEW(struct running);
    running->caller = caller;
    running->webhook_id = call->webhook_id;
    running->ns_hash = call->ns_hash;
    running->size = call->body.len;
    tt_list_push_back(&caller->running, &running->link);
    caller->count++;
    caller->bodies_size += running->size;
    const struct webhook_exchange_config config = {.loop = caller->loop,
                                                   .webhooks = &caller->config,
                                                   .cpu = caller->cpu,
                                                   .call = call,
                                                   .reserve = reserve,
                                                   .ended = ended,
                                                   .ctx = running};
    running->exchange = webhook_exchange_start(&config); /* ended is called later */
}

static int submit(struct tt_webhook_caller *base, struct tt_webhook_call *call)
{
    struct caller *caller = TT_CONTAINER_OF(base, struct caller, base);
    call->caller = base;
    tt_crash_context_unref(call->crash_context); /* of a rejected submission */
    call->crash_context = tt_crash_capture();
    call->msg.run = begin;
    return tt_loop_post(caller->loop, &call->msg);
}

static void stopping(void *ctx)
{
    struct caller *caller = ctx;
    caller->is_stopping = true;
    for (struct tt_list *at = caller->running.next; at != &caller->running; at = at->next) {
        webhook_exchange_cancel(TT_CONTAINER_OF(at, struct running, link)->exchange);
    }
}

int tt_webhook_caller_new(const struct tt_webhooks_config *config,
                          struct tt_webhook_caller **ret_caller, struct tt_err *err)
{
    struct caller *caller = TT_NEW(struct caller);
    const struct tt_loop_config loop = {
        .name = "webhooks", .mailbox_max = MAILBOX_MAX, .on_stop = stopping, .ctx = caller};
    caller->base.call = submit;
    caller->config = *config;
    caller->cpu = tt_cpu_share_new(tt_clock_real(), TT_CPU_ALWAYS_CONTENDED);
    tt_list_init(&caller->running);
    caller->loop = tt_loop_new(&loop, err);
    int r = caller->loop != NULL ? tt_loop_start(caller->loop, err) : TT_EINTERNAL;
    if (r != TT_OK) {
        tt_webhook_caller_free(&caller->base);
        return TT_WRAP(err, r, "start the webhook thread");
    }
    *ret_caller = &caller->base;
    return TT_OK;
}

void tt_webhook_caller_write_metrics(struct tt_webhook_caller *base, struct tt_buf *buf)
{
    static const struct tt_metric failures = {
        "tutti_webhook_consecutive_failures", "gauge",
        "Most calls of one webhook that failed in a row; 0 after 2 minutes without a failure.",
        NULL};
    const struct caller *caller = TT_CONTAINER_OF(base, struct caller, base);
    uint64_t now_ms = tt_clock_ms(tt_clock_real()), most = 0;
    for (size_t i = 0; i < STREAKS_MAX; i++) {
        const struct streak *streak = &caller->streaks[i];
        bool is_recent = tt_metric_age_ms(streak->failed_ms, now_ms) < STREAK_EXPIRY_MS;
        most = tt_u64_max(most, is_recent ? streak->count : 0);
    }
    tt_metric_begin(buf, &failures);
    tt_metric_write(buf, &failures, NULL, most);
}

void tt_webhook_caller_stop(struct tt_webhook_caller *base)
{
    if (base != NULL) {
        tt_loop_join(TT_CONTAINER_OF(base, struct caller, base)->loop);
    }
}

void tt_webhook_caller_free(struct tt_webhook_caller *base)
{
    if (base != NULL) {
        struct caller *caller = TT_CONTAINER_OF(base, struct caller, base);
        tt_loop_free(caller->loop);
        tt_cpu_share_free(caller->cpu);
        tt_free(caller);
    }
}
