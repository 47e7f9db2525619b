/* Keeps a leaky bucket and a queue for each namespace. A timer serves the queues, and removes a
 * namespace once its bucket is empty. Unlike base/cpu_share.h, the bucket counts short steps too,
 * and allows no burst that could outlast the timeout of another namespace's request. */
#include "reconciler/autoscaling/source_pacer.h"

#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/share.h"

enum {
    TICK_MS = 5,
    BURST_NS = TT_CPU_SLICE_MS * TT_CPU_DIVISOR * 1000000, /* the size of a bucket */
    DOWNLOAD_NS_PER_BYTE = 4, /* the least charge, for the work of the thread that reaches pods */
};

struct waiting {
    struct waiting *next;
    struct source_response response;
    struct tt_share_claim claim;
    char text[];
};
struct tenant {
    uint64_t empty_ns; /* monotonic; when the bucket is empty */
    struct waiting *first, *last;
};
struct source_pacer {
    struct tt_timer timer;
    struct tt_map *tenants;      /* namespace → owned struct tenant */
    struct tt_share_pool *bytes; /* of the waiting responses */
};

static bool has_time(const struct tenant *tenant)
{
    return tenant->empty_ns <= tt_clock_ns(tt_clock_real()) + BURST_NS;
}

static void handle(struct tenant *tenant, const struct source_response *response)
{
    uint64_t start_ns = tt_clock_ns(tt_clock_real()), start_cpu_ns = tt_clock_thread_ns();
    response->handle(response);
    uint64_t cost_ns = tt_u64_max(tt_clock_thread_ns() - start_cpu_ns,
                                  response->received_size * DOWNLOAD_NS_PER_BYTE);
    tenant->empty_ns = tt_u64_max(tenant->empty_ns, start_ns) + cost_ns * TT_CPU_DIVISOR;
}

/* Handles the waiting responses that each namespace has time for, or all of them. */
static void serve(struct source_pacer *pacer, bool is_closing)
{
    struct tt_str ns;
    void *value;
    for (size_t at = 0; tt_map_next(pacer->tenants, &at, &ns, &value);) {
        struct tenant *tenant = value;
        while (tenant->first != NULL && (is_closing || has_time(tenant))) {
            TT_AUTO_FREE struct waiting *waiting = tenant->first;
            tenant->first = waiting->next;
            handle(tenant, &waiting->response);
            tt_share_unclaim(&waiting->claim);
        }
        if (tenant->first == NULL && tenant->empty_ns <= tt_clock_ns(tt_clock_real())) {
            (void)tt_map_remove(pacer->tenants, ns); /* it exists */
        }
    }
}

static void tick(struct tt_timer *timer)
{
    struct source_pacer *pacer = TT_CONTAINER_OF(timer, struct source_pacer, timer);
    serve(pacer, false);
    if (tt_map_count(pacer->tenants) == 0) {
        tt_timer_stop(timer);
    }
}

struct source_pacer *source_pacer_new(struct tt_loop *loop, size_t size_max)
{
    struct source_pacer *pacer = TT_NEW(struct source_pacer);
    tt_timer_init(&pacer->timer, loop, tick);
    pacer->tenants = tt_map_new(UINT32_MAX, tt_free);
    pacer->bytes = tt_share_pool_new(size_max);
    return pacer;
}

static struct tenant *tenant_of(struct source_pacer *pacer, struct tt_str ns)
{
    struct tenant *tenant = tt_map_get(pacer->tenants, ns);
    if (tenant != NULL) {
        return tenant;
    }
    if (tt_map_count(pacer->tenants) == 0) {
        tt_timer_start(&pacer->timer, TICK_MS, TICK_MS);
    }
    tenant = TT_NEW(struct tenant);
    int r = tt_map_set(pacer->tenants, ns, tenant, NULL);
    TT_ASSERT(r == TT_OK); /* a store cannot hold that many namespaces */
    return tenant;
}

void source_pacer_submit(struct source_pacer *pacer, struct tt_str ns,
                         const struct source_response *response)
{
    struct tenant *tenant = tenant_of(pacer, ns);
    if (tenant->first == NULL && has_time(tenant)) {
        handle(tenant, response);
        return;
    }
    struct waiting head = {.response = *response};
    if (!tt_share_claim(pacer->bytes, ns, response->text.len + 1, &head.claim)) {
        head.response.code = TT_EBUSY;
        head.response.text = TT_STR("the namespace exceeds its share of the memory for responses; "
                                    "collect smaller responses, or collect them less often");
    }
    struct tt_str text = head.response.text;
    struct waiting *waiting = tt_xmalloc(sizeof head + text.len);
    *waiting = head;
    if (text.len > 0) {
        waiting->response.text.ptr = memcpy(waiting->text, text.ptr, text.len);
    }
    *(tenant->first != NULL ? &tenant->last->next : &tenant->first) = waiting;
    tenant->last = waiting;
}

static void closed(struct tt_timer *timer)
{
    struct source_pacer *pacer = TT_CONTAINER_OF(timer, struct source_pacer, timer);
    tt_map_free(pacer->tenants);
    tt_share_pool_free(pacer->bytes);
    tt_free(pacer);
}

void source_pacer_close(struct source_pacer *pacer)
{
    serve(pacer, true);
    tt_timer_close(&pacer->timer, closed);
}
