/* A slot goes from free to reserved, running and done. A fetch that is released while it runs keeps
 * its slot until the cancellation completes, so that spec changes cannot multiply processes. */
#include "reconciler/gitops/fetches.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/intmath.h"

enum { RETRY_MS = 500 };
/* Server memory for each slot of a namespace. Parsing can take a fifth of it. */
enum { MEMORY_PER_SLOT = 384 << 20 };
/* One namespace can hold at most half of the permits. */
enum { MEMORY_PER_PERMIT = MEMORY_PER_SLOT / 2, PERMITS_MIN = 2, SMALL_COMMIT_SIZE = 256 << 10 };

static void on_retry(struct tt_timer *timer);

void gitops_fetches_init(struct gitops_fetches *fetches, const struct tt_domain_env *env)
{
    fetches->config = (struct tt_git_config){.cache_dir = tt_xasprintf("%s/git", env->data_dir),
                                             .egress_hosts = env->egress_hosts,
                                             .sandbox = env->sandbox,
                                             .fetches_max = GITOPS_FETCHES_MAX};
    uint64_t slots = env->memory > 0 ? tt_u64_max(env->memory / MEMORY_PER_SLOT, 1) : UINT64_MAX;
    fetches->namespace_slots_max = tt_u64_min(slots, GITOPS_NAMESPACE_FETCHES_MAX);
    fetches->free_permit_count = env->memory > 0
                                     ? tt_u64_max(env->memory / MEMORY_PER_PERMIT, PERMITS_MIN)
                                     : GITOPS_FETCHES_MAX;
    tt_list_init(&fetches->queue);
    fetches->clock = tt_clock_real();
    /* Git competes with the whole server for CPU time, not only with other fetches. */
    fetches->cpu = tt_cpu_share_new(fetches->clock, TT_CPU_ALWAYS_CONTENDED);
}

void gitops_fetches_fini(struct gitops_fetches *fetches)
{
    tt_free((void *)(uintptr_t)fetches->config.cache_dir);
    tt_cpu_share_free(fetches->cpu);
}

static void close_fetcher(struct tt_timer *timer)
{
    struct gitops_fetches *fetches = TT_CONTAINER_OF(timer, struct gitops_fetches, closer);
    tt_git_fetcher_close(TT_TAKE(fetches->fetcher));
    tt_timer_close(&fetches->retry, NULL);
    tt_timer_close(timer, NULL);
}

void gitops_fetches_attach(struct gitops_fetches *fetches, struct tt_loop *loop,
                           struct tt_poke *wake)
{
    fetches->loop = loop;
    fetches->wake = wake;
    if (loop != NULL) {
        tt_timer_init(&fetches->closer, loop, close_fetcher);
        tt_timer_init(&fetches->retry, loop, on_retry);
    } else if (fetches->running_count == 0) {
        close_fetcher(&fetches->closer);
    } else {
        /* Keeps the loop running, which a pool job does not. The last fetch restarts the timer. */
        tt_timer_start(&fetches->closer, UINT64_MAX, 0);
    }
}

static struct tt_str namespace_of(const struct gitops_fetch_owner *owner)
{
    return tt_str_head(owner->key, (size_t)tt_str_find(owner->key, '/'));
}

/* Reports whether the namespace has exceeded its CPU share, and if so schedules on_retry. */
static bool is_throttled(struct gitops_fetches *fetches, struct tt_str ns)
{
    uint64_t now_ms = tt_clock_ms(fetches->clock);
    if (tt_cpu_share_wait_ms(fetches->cpu, tt_cpu_account(ns), 0, now_ms) == 0) {
        return false;
    }
    if (fetches->loop != NULL && !uv_is_active((uv_handle_t *)&fetches->retry.uv)) {
        tt_timer_start(&fetches->retry, RETRY_MS, 0);
    }
    return true;
}

/* Charges a fetch that has ended. Its time waiting for the remote is not part of the step. */
static void charge(const struct gitops_fetch *fetch, uint64_t cpu_ms)
{
    uint64_t now_ms = tt_clock_ms(fetch->fetches->clock);
    const struct tt_cpu_step step = {.account = tt_cpu_account(tt_str_c(fetch->ns)),
                                     .began_ms = now_ms - tt_u64_min(cpu_ms, now_ms)};
    tt_cpu_share_record(fetch->fetches->cpu, step, cpu_ms, now_ms);
}

/* Gives the owner a slot, and returns false if none is available. An owner whose cancelled fetch is
 * still running may get a second one. */
static bool take_slot(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner)
{
    struct tt_str ns = namespace_of(owner);
    struct gitops_fetch *vacant = NULL;
    size_t count = 0;
    for (size_t i = 0; i < GITOPS_FETCHES_MAX; i++) {
        struct gitops_fetch *slot = &fetches->slots[i];
        vacant = slot->state == FETCH_FREE ? slot : vacant;
        count += slot->state != FETCH_FREE && tt_str_eq_c(ns, slot->ns);
    }
    if (vacant == NULL || count >= fetches->namespace_slots_max || is_throttled(fetches, ns)) {
        return false;
    }
    *vacant = (struct gitops_fetch){.fetches = fetches, .owner = owner, .state = FETCH_RESERVED};
    (void)snprintf(vacant->ns, sizeof vacant->ns, "%.*s", TT_STR_ARG(ns)); /* a DNS label fits */
    owner->fetch = vacant;
    return true;
}

static void publish_oldest(struct gitops_fetches *fetches)
{
    fetches->waiting_since_ms =
        tt_list_empty(&fetches->queue)
            ? 0
            : TT_CONTAINER_OF(fetches->queue.next, struct gitops_fetch_owner, link)->queued_ms;
}

static void leave_queue(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner)
{
    if (!tt_list_empty(&owner->link)) {
        tt_list_remove(&owner->link);
        tt_list_init(&owner->link);
        fetches->waiting_count--;
        publish_oldest(fetches);
    }
}

static void request_pass(struct gitops_fetch *fetch)
{
    fetch->needs_pass = true;
    if (fetch->fetches->wake != NULL) {
        tt_poke_fire(fetch->fetches->wake);
    }
}

/* Gives up to `count` slots to the first waiting owners whose namespaces may have them. */
static void serve_queue(struct gitops_fetches *fetches, size_t count)
{
    for (struct tt_list *at = fetches->queue.next; at != &fetches->queue && count > 0;) {
        struct gitops_fetch_owner *owner = TT_CONTAINER_OF(at, struct gitops_fetch_owner, link);
        at = at->next;
        if (take_slot(fetches, owner)) {
            leave_queue(fetches, owner);
            request_pass(owner->fetch);
            count--;
        }
    }
}

static void on_retry(struct tt_timer *timer)
{
    serve_queue(TT_CONTAINER_OF(timer, struct gitops_fetches, retry), GITOPS_FETCHES_MAX);
}

static bool acquire_permit(void *ctx)
{
    struct gitops_fetch *fetch = ctx;
    fetch->has_permit = fetch->fetches->free_permit_count > 0;
    fetch->needs_permit = !fetch->has_permit;
    fetch->fetches->free_permit_count -= fetch->has_permit;
    return fetch->has_permit;
}

/* Passes the fetch's permit, if it has one, to the waiting fetch that started first. */
static void release_permit(struct gitops_fetch *fetch)
{
    struct gitops_fetch *next = NULL;
    fetch->fetches->free_permit_count += fetch->has_permit;
    fetch->has_permit = fetch->needs_permit = false;
    for (size_t i = 0; i < GITOPS_FETCHES_MAX; i++) {
        struct gitops_fetch *slot = &fetch->fetches->slots[i];
        if (slot->needs_permit && (next == NULL || slot->started_ns < next->started_ns)) {
            next = slot;
        }
    }
    if (next != NULL && acquire_permit(next)) {
        tt_git_fetch_resume(next->call);
    }
}

/* Frees the slot and passes it to a waiting owner. */
static void free_slot(struct gitops_fetch *fetch)
{
    struct gitops_fetches *fetches = fetch->fetches;
    tt_git_manifests_free(fetch->manifests);
    tt_free(fetch->error);
    release_permit(fetch);
    *fetch = (struct gitops_fetch){.state = FETCH_FREE};
    serve_queue(fetches, 1);
}

bool gitops_fetch_reserve(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner)
{
    if (owner->fetch == NULL && tt_list_empty(&owner->link) && !take_slot(fetches, owner)) {
        tt_list_push_back(&fetches->queue, &owner->link);
        fetches->waiting_count++;
        owner->queued_ms = tt_clock_ms(fetches->clock);
        publish_oldest(fetches);
    }
    return owner->fetch != NULL && owner->fetch->state == FETCH_RESERVED;
}

static void complete(struct gitops_fetch *fetch, enum gitops_fetch_result result)
{
    fetch->state = FETCH_DONE;
    fetch->result = result;
    fetch->fetches->result_counts[result]++;
    request_pass(fetch);
}

void gitops_fetch_fail(struct gitops_fetch *fetch, const char *message)
{
    fetch->error = tt_xstrdup(message);
    complete(fetch, FETCH_FAILED);
}

static void on_fetched(void *ctx, const struct tt_git_outcome *outcome)
{
    struct gitops_fetch *fetch = ctx;
    struct gitops_fetches *fetches = fetch->fetches;
    fetches->running_count--;
    charge(fetch, outcome->cpu_us / 1000);
    tt_histogram_observe(&fetches->duration, tt_clock_ns(tt_clock_real()) - fetch->started_ns);
    fetch->manifests = outcome->manifests;
    fetch->commit = outcome->commit;
    fetch->is_rewritten = outcome->is_rewritten;
    if (fetch->manifests == NULL || fetch->manifests->json_size <= SMALL_COMMIT_SIZE) {
        release_permit(fetch);
    }
    if (fetch->owner == NULL) {
        free_slot(fetch);
    } else if (outcome->code != TT_OK) {
        gitops_fetch_fail(fetch, outcome->message);
    } else {
        complete(fetch, outcome->is_unchanged ? FETCH_UNCHANGED : FETCH_CHANGED);
    }
    if (fetches->loop == NULL && fetches->running_count == 0) {
        tt_timer_start(&fetches->closer, 0, 0); /* the fetcher cannot be closed from here */
    }
}

void gitops_fetch_start(struct gitops_fetch *fetch, struct tt_git_request *request)
{
    struct gitops_fetches *fetches = fetch->fetches;
    struct tt_err err;
    tt_err_init(&err);
    if (fetches->loop == NULL) {
        gitops_fetch_fail(fetch, "the server is stopping");
        return;
    }
    if (fetches->fetcher == NULL) {
        fetches->fetcher = tt_git_fetcher_new(fetches->loop, &fetches->config);
    }
    request->may_load = acquire_permit;
    request->done = on_fetched;
    request->ctx = fetch;
    if (tt_git_fetch_start(fetches->fetcher, request, &fetch->call, &err) != TT_OK) {
        gitops_fetch_fail(fetch, tt_err_cause(&err));
        return;
    }
    fetch->state = FETCH_RUNNING;
    fetch->started_ns = tt_clock_ns(tt_clock_real());
    fetches->running_count++;
}

void gitops_fetch_release(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner)
{
    struct gitops_fetch *fetch = TT_TAKE(owner->fetch);
    leave_queue(fetches, owner);
    if (fetch == NULL) {
        return;
    }
    fetch->owner = NULL;
    fetch->needs_pass = false;
    if (fetch->state == FETCH_RUNNING) {
        tt_git_fetch_cancel(fetch->call);
    } else {
        free_slot(fetch);
    }
}

void gitops_fetches_write_metrics(const struct gitops_fetches *fetches, struct tt_buf *buf)
{
    static const char *const results[FETCH_RESULT_COUNT] = {"changed", "unchanged", "failed"};
    static const struct tt_metric total = {"tutti_git_fetches_total", "counter",
                                           "Fetches of GitRepositories that have ended.", "result"};
    static const struct tt_metric current = {"tutti_git_pending_fetches", "gauge",
                                             "Fetches that run or wait for a slot.", "state"};
    static const struct tt_metric duration = {"tutti_git_fetch_duration_seconds", "histogram",
                                              "Duration of a fetch, including parsing.", NULL};
    static const struct tt_metric oldest = {"tutti_git_fetch_oldest_wait_seconds", "gauge",
                                            "Longest wait of a fetch for a slot.", NULL};
    tt_metric_begin(buf, &oldest);
    tt_metric_write(buf, &oldest, NULL,
                    tt_metric_age_ms(fetches->waiting_since_ms, tt_clock_ms(fetches->clock)));
    tt_metric_begin(buf, &total);
    for (size_t i = 0; i < FETCH_RESULT_COUNT; i++) {
        tt_metric_write(buf, &total, results[i], fetches->result_counts[i]);
    }
    tt_metric_begin(buf, &current);
    tt_metric_write(buf, &current, "running", fetches->running_count);
    tt_metric_write(buf, &current, "waiting", fetches->waiting_count);
    tt_metric_begin(buf, &duration);
    tt_metric_write_histogram(buf, &duration, NULL, &fetches->duration);
}
