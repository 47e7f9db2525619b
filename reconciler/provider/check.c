/* The health check effector probes servers periodically and completes when the health of one
 * changes, or on timeout. A failure is therefore reported immediately, and nothing is written while
 * health is stable. It has no side effects.
 *
 * A round starts every period, and a probe that is still pending then has failed. Changes are
 * reported at the end of a round, to include others in the same round. The first round starts
 * immediately; a change in it is delayed briefly, or a flapping server would cause continuous
 * writes. */
#include "base/elide.h"
#include "base/json.h"
#include "base/share.h"
#include "reconciler/engine/effects/allowed_networks.h"
#include "reconciler/provider/probe.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/web_effector.h"

enum {
    RUNNING_MAX = 1024, /* one long-running check per pool */
    SHARE_MAX = 512,
    STARTS_PER_S = 1000,
    SERVERS_MAX = 256,
    REQUESTS_MAX = 4096,  /* divided among namespaces; excess probes skip the round */
    FLAP_DELAY_MS = 1000, /* delay for a change in the first round */
    WHY_SIZE = 200,
};
#define HEALTHY   "Healthy"
#define UNHEALTHY "Unhealthy"
#define UNKNOWN   "Unknown"

struct check_effector {
    struct tt_web_effector web;
    struct tt_share_pool *shares;      /* owned; one unit per pending probe */
    struct tt_dial_resolver *resolver; /* owned */
};
struct work;
struct target {
    struct work *work;
    yyjson_val *server;           /* from the request: name, address, optional port and path */
    const char *health;           /* static; NULL before the first result */
    uint32_t successes, failures; /* consecutive successes and failures */
    struct tt_probe *probe;       /* pending probe, or NULL */
    struct tt_share *share;       /* held by the pending probe */
    bool is_late;                 /* its round has ended: counts as failed */
    char why[WHY_SIZE];           /* the last failure */
};
struct work {
    struct tt_effect_call *call;     /* the dispatcher's, until tt_effect_done */
    struct check_effector *effector; /* borrowed */
    struct tt_timer round;           /* starts the next round */
    struct target *targets;          /* in the call's arena */
    char *networks;                  /* owned; as of this round; may be NULL */
    size_t count;
    size_t pending_count; /* pending probes */
    unsigned rounds;      /* started so far */
    bool has_changes;     /* a server's health has changed */
    bool is_flapping;     /* a known health changed in the first round */
    bool is_ending;       /* no new probes are started */
};

static int64_t option(const struct work *work, const char *name)
{
    return tt_json_get_i64(work->call->request, name, 1);
}

/* ---- completion ---- */

static void write_result(const struct work *work, struct tt_buf *text)
{
    struct tt_json_writer w;
    tt_json_begin(&w, text);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "servers");
    for (size_t i = 0; i < work->count; i++) {
        const struct target *target = &work->targets[i];
        if (target->health != NULL) {
            tt_json_object(&w, NULL);
            tt_json_str(&w, "name", tt_json_get_str(target->server, "name"));
            tt_json_c(&w, "health", target->health);
            tt_json_c(&w, "failure", strcmp(target->health, HEALTHY) == 0 ? "" : target->why);
            tt_json_object_end(&w);
        }
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}

static void round_closed(struct tt_timer *timer)
{
    struct work *work = TT_CONTAINER_OF(timer, struct work, round);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_RESULT_SIZE_MAX);
    write_result(work, &text);
    const struct tt_effect_end end = {.result = tt_buf_view(&text)};
    tt_effect_done(work->call, &end);
    tt_free(work->networks);
    tt_free(work);
}

/* Cancels pending probes, and completes the call once none remain. */
static void finish(struct work *work)
{
    for (size_t i = 0; !work->is_ending && i < work->count; i++) {
        if (work->targets[i].probe != NULL) {
            tt_probe_cancel(work->targets[i].probe);
        }
    }
    work->is_ending = true;
    tt_timer_stop(&work->round);
    if (work->pending_count == 0) {
        tt_timer_close(&work->round, round_closed);
    }
}

/* ---- rounds ---- */

static void record_result(struct target *target, int code, const char *why)
{
    if (code == TT_EBUSY) {
        return; /* a local limit is not the server's failure */
    }
    struct work *work = target->work;
    const char *health = target->health;
    target->successes = why == NULL ? target->successes + 1 : 0;
    target->failures = why == NULL ? 0 : target->failures + 1;
    if (why != NULL) {
        (void)tt_elide(tt_str_c(why), target->why, sizeof target->why);
    }
    /* A change of the allowed networks must not make a pool replace its healthy servers. */
    if (code == TT_EFORBIDDEN && health != NULL && strcmp(health, UNHEALTHY) != 0) {
        health = UNKNOWN;
        target->failures = 0;
    } else if (target->successes >= option(work, "successThreshold")) {
        health = HEALTHY;
    } else if (target->failures >= option(work, "failureThreshold")) {
        health = UNHEALTHY;
    }
    bool is_changed = health != target->health;
    work->has_changes |= is_changed;
    work->is_flapping |= is_changed && target->health != NULL && work->rounds == 1;
    target->health = health;
}

/* Reports the changes once no probe is pending. */
static void report_changes(struct work *work)
{
    if (work->pending_count == 0 && work->is_flapping && work->rounds == 1) {
        tt_timer_start(&work->round, FLAP_DELAY_MS, 0); /* the next round only reports */
    } else if (work->pending_count == 0) {
        finish(work);
    }
}

static void probed(void *ctx, int code, const char *why);

static void probe(struct target *target)
{
    struct work *work = target->work;
    struct tt_err err;
    yyjson_val *where =
        yyjson_obj_get(target->server, "port") != NULL ? target->server : work->call->request;
    const struct tt_probe_request request = {.loop = work->effector->web.base.loop,
                                             .web = work->effector->web.client,
                                             .resolver = work->effector->resolver,
                                             .tenant = work->call->ns,
                                             .networks = work->networks,
                                             .host = tt_json_get_str(target->server, "address"),
                                             .port = (uint16_t)tt_json_get_i64(where, "port", 1),
                                             .path = tt_json_get_str(where, "path"),
                                             .done = probed,
                                             .ctx = target};
    tt_err_init(&err);
    if (!tt_share_has_room(work->effector->shares, work->call->ns)) {
        return;
    }
    int r = tt_probe_start(&request, &target->probe, &err);
    if (r == TT_OK) {
        work->pending_count++;
        target->share = tt_share_take(work->effector->shares, work->call->ns);
    } else {
        record_result(target, r, tt_err_cause(&err));
    }
}

static void probed(void *ctx, int code, const char *why)
{
    struct target *target = ctx;
    TT_CRASH_SCOPE(target->work->call->crash_context);
    struct work *work = target->work;
    bool was_late = target->is_late;
    target->probe = NULL;
    target->is_late = false;
    work->pending_count--;
    tt_share_release(target->share);
    if (!work->is_ending) {
        record_result(target, code, was_late ? "the health check timed out" : why);
    }
    if (was_late && !work->has_changes && !work->is_ending) {
        probe(target); /* the next round has already started */
    }
    if (work->is_ending && work->pending_count == 0) {
        finish(work);
    } else if (work->has_changes && !work->is_ending) {
        report_changes(work);
    }
}

static void begin_round(struct tt_timer *timer)
{
    struct work *work = TT_CONTAINER_OF(timer, struct work, round);
    TT_CRASH_SCOPE(work->call->crash_context);
    work->rounds++;
    tt_free(work->networks);
    work->networks = tt_allowed_networks_copy(work->call);
    for (size_t i = 0; i < work->count; i++) {
        struct target *target = &work->targets[i];
        if (target->probe == NULL && !work->has_changes) {
            probe(target);
        } else if (target->probe != NULL && !target->is_late) {
            target->is_late = true;
            tt_probe_cancel(target->probe);
        }
    }
    if (work->has_changes) {
        report_changes(work);
    }
}

/* ---- the effector ---- */

static const char *health_of(yyjson_val *server)
{
    struct tt_str health = tt_json_get_str(server, "health");
    return tt_str_eq_c(health, HEALTHY)     ? HEALTHY
           : tt_str_eq_c(health, UNHEALTHY) ? UNHEALTHY
           : tt_str_eq_c(health, UNKNOWN)   ? UNKNOWN
                                            : NULL;
}

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    yyjson_val *servers = yyjson_obj_get(call->request, "servers"), *server;
    size_t i, count = yyjson_arr_size(servers);
    struct target *targets = tt_arena_alloc(call->arena, (count + 1) * sizeof *targets);
    if (targets == NULL || count > SERVERS_MAX) {
        const struct tt_effect_end rejection = {.code = TT_ETOOLARGE,
                                                .message = TT_STR("too many servers to check")};
        tt_effect_done(call, &rejection);
        return;
    }
    struct work *work = TT_NEW(struct work);
    call->work = work;
    work->call = call;
    work->effector = TT_CONTAINER_OF(base, struct check_effector, web.base);
    work->targets = targets;
    yyjson_arr_foreach(servers, i, count, server)
    {
        targets[work->count++] =
            (struct target){.work = work, .server = server, .health = health_of(server), .why = ""};
    }
    tt_timer_init(&work->round, work->effector->web.base.loop, begin_round);
    tt_timer_start(&work->round, 0, (uint64_t)option(work, "periodSeconds") * 1000);
}

/* Completes the call with the current results when it times out. */
static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    if (!work->is_ending) {
        finish(work);
    }
}

static void free_effector(struct tt_effector *base)
{
    struct check_effector *self = TT_CONTAINER_OF(base, struct check_effector, web.base);
    tt_share_pool_free(self->shares);
    tt_dial_resolver_free(self->resolver);
    tt_free(self);
}

struct tt_effector *tt_check_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct check_effector *self = TT_NEW(struct check_effector);
    (void)env; /* the effector has no settings */
    self->shares = tt_share_pool_new(REQUESTS_MAX);
    self->resolver = tt_dial_resolver_new();
    self->web.limits = (struct tt_web_limits){.calls_max = REQUESTS_MAX};
    self->web.base = (struct tt_effector){.class = class,
                                          .running_max = RUNNING_MAX,
                                          .namespace_max = SHARE_MAX,
                                          .starts_per_s = STARTS_PER_S,
                                          .keeps_results = true, /* a few bytes for each Server */
                                          .open = tt_web_effector_open,
                                          .start = start,
                                          .cancel = cancel,
                                          .close = tt_web_effector_close,
                                          .free = free_effector};
    return &self->web.base;
}
