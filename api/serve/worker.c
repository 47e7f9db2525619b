/* Worker services for requests and features: the clock, randomness, the registry snapshot, and the
 * counts of listeners and open handles. */
#include "api/serve/worker.h"

#include "base/rng.h"

uint64_t api_now_ms(const struct tt_api_worker *worker)
{
    return tt_clock_ms(worker->api->config.clock);
}

void api_worker_random(struct tt_api_worker *worker, void *out, size_t size)
{
    TT_ASSERT(size <= API_RANDOM_SIZE);
    if (worker->random_left < size) {
        tt_random_bytes(worker->random, API_RANDOM_SIZE);
        worker->random_left = API_RANDOM_SIZE;
    }
    uint8_t *from = worker->random + API_RANDOM_SIZE - worker->random_left;
    memcpy(out, from, size);
    memset(from, 0, size);
    worker->random_left -= size;
}

struct api_kinds *api_kinds_get(struct tt_api_worker *worker)
{
    struct tt_registry *registry = worker->api->config.registry;
    struct api_kinds *kinds = worker->kinds;
    if (!kinds || tt_kinds_generation(kinds->kinds) != tt_registry_generation(registry)) {
        api_kinds_put(kinds);
        kinds = TT_NEW(struct api_kinds);
        kinds->kinds = tt_registry_get(registry);
        kinds->users = 1;
        worker->kinds = kinds;
    }
    kinds->users++;
    return kinds;
}

void api_kinds_put(struct api_kinds *kinds)
{
    if (kinds && --kinds->users == 0) {
        tt_kinds_unref(kinds->kinds);
        tt_free(kinds);
    }
}

void api_worker_listen(struct tt_api_worker *worker)
{
    worker->listeners++;
}

void api_worker_unlisten(struct tt_api_worker *worker)
{
    TT_ASSERT(worker->listeners > 0);
    worker->listeners--;
}

static void maybe_closed(struct tt_api_worker *worker)
{
    if (worker->handles_open == 0 && worker->http_closed && worker->closed) {
        void (*closed)(void *ctx) = worker->closed;
        worker->closed = NULL;
        closed(worker->closed_ctx);
    }
}

void api_worker_hold(struct tt_api_worker *worker)
{
    worker->handles_open++;
}

void api_worker_release(struct tt_api_worker *worker)
{
    TT_ASSERT(worker->handles_open > 0);
    worker->handles_open--;
    maybe_closed(worker);
}
