/* The effector of health checks: asks servers again and again whether they answer, and ends when
 * one does that did not before, or the other way round; else when its time is over. So a server
 * that fails is known at once, and nothing is written while all is well. It changes nothing.
 *
 * Every period a round begins. Who has not answered the last one by then has failed it. What has
 * changed is told at the end of a round, since others may change in the same one. The first round
 * begins at once: what has changed again by then waits a moment, or a server that answers every
 * other time would keep the cluster writing. */
#include "base/json.h"
#include "reconciler/provider/probe.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/web_effector.h"

enum {
    RUNNING_MAX = 1024, /* one for each pool; they stand all the time */
    SHARE_MAX = 512,
    STARTS_PER_S = 1000,
    SERVERS_MAX = 256,
    REQUESTS_MAX = 4096, /* of all checks at a time; who would be one more is asked next time */
    PAUSE_MS = 1000,     /* before what has changed again at once is told */
    WHY_SIZE = 200,
};
#define HEALTHY   "Healthy"
#define UNHEALTHY "Unhealthy"

struct check_effector {
    struct tt_web_effector web;
    size_t out_count; /* probes of all calls that are under way */
};
struct work;
struct target {
    struct work *work;      /* it belongs to */
    yyjson_val *server;     /* of the request: name, address, perhaps port and path */
    const char *health;     /* static; NULL: not known yet */
    uint32_t good, bad;     /* answers, and failures, in a row */
    struct tt_probe *probe; /* under way */
    bool is_late;           /* its round is over: it counts as failed */
    char why[WHY_SIZE];     /* it failed the last time that it did */
};
struct work {
    struct tt_effect_call *call;     /* the dispatcher's, until we say done */
    struct check_effector *effector; /* borrowed */
    struct tt_timer round;           /* the next one */
    struct target *targets;          /* in the call's arena */
    size_t count;                    /* of targets */
    size_t out_count;                /* probes that are under way */
    unsigned rounds;                 /* begun so far */
    bool has_news;                   /* somebody's health has changed */
    bool is_hasty;                   /* in the first round, and it was known before */
    bool is_ending;                  /* nobody is asked any more */
};

static int64_t option(const struct work *work, const char *name)
{
    return tt_json_get_i64(work->call->request, name, 1);
}

/* ---- the end ---- */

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
    tt_free(work);
}

/* Once no probe is left. */
static void finish(struct work *work)
{
    for (size_t i = 0; !work->is_ending && i < work->count; i++) {
        if (work->targets[i].probe != NULL) {
            tt_probe_cancel(work->targets[i].probe);
        }
    }
    work->is_ending = true;
    tt_timer_stop(&work->round);
    if (work->out_count == 0) {
        tt_timer_close(&work->round, round_closed);
    }
}

/* ---- rounds ---- */

static void judge(struct target *target, const char *why)
{
    struct work *work = target->work;
    const char *health = target->health;
    target->good = why == NULL ? target->good + 1 : 0;
    target->bad = why == NULL ? 0 : target->bad + 1;
    if (why != NULL) {
        (void)snprintf(target->why, sizeof target->why, "%s", why); /* a long one may be cut */
    }
    if (target->good >= option(work, "successThreshold")) {
        health = HEALTHY;
    } else if (target->bad >= option(work, "failureThreshold")) {
        health = UNHEALTHY;
    }
    bool is_news = health != target->health;
    work->has_news |= is_news;
    work->is_hasty |= is_news && target->health != NULL && work->rounds == 1;
    target->health = health;
}

/* Once nobody is being asked. */
static void tell_news(struct work *work)
{
    if (work->out_count == 0 && work->is_hasty && work->rounds == 1) {
        tt_timer_start(&work->round, PAUSE_MS, 0); /* asks nobody: there are news */
    } else if (work->out_count == 0) {
        finish(work);
    }
}

static void probed(void *ctx, const char *why);

static void probe(struct target *target)
{
    struct work *work = target->work;
    struct tt_err err;
    yyjson_val *where =
        yyjson_obj_get(target->server, "port") != NULL ? target->server : work->call->request;
    const struct tt_probe_request request = {.loop = work->effector->web.base.loop,
                                             .web = work->effector->web.client,
                                             .host = tt_json_get_str(target->server, "address"),
                                             .port = (uint16_t)tt_json_get_i64(where, "port", 1),
                                             .path = tt_json_get_str(where, "path"),
                                             .done = probed,
                                             .ctx = target};
    tt_err_init(&err);
    int r = work->effector->out_count < REQUESTS_MAX
                ? tt_probe_start(&request, &target->probe, &err)
                : TT_EBUSY;
    if (r == TT_OK) {
        work->out_count++;
        work->effector->out_count++;
    } else if (r != TT_EBUSY) { /* that we have no room or descriptors says nothing of it */
        judge(target, tt_err_cause(&err));
    }
}

static void probed(void *ctx, const char *why)
{
    struct target *target = ctx;
    struct work *work = target->work;
    bool was_late = target->is_late;
    target->probe = NULL;
    target->is_late = false;
    work->out_count--;
    work->effector->out_count--;
    if (!work->is_ending) {
        judge(target, was_late ? "it does not answer in time" : why);
    }
    if (was_late && !work->has_news && !work->is_ending) {
        probe(target); /* its round has begun */
    }
    if (work->is_ending && work->out_count == 0) {
        finish(work);
    } else if (work->has_news && !work->is_ending) {
        tell_news(work);
    }
}

static void begin_round(struct tt_timer *timer)
{
    struct work *work = TT_CONTAINER_OF(timer, struct work, round);
    work->rounds++;
    for (size_t i = 0; i < work->count; i++) {
        struct target *target = &work->targets[i];
        if (target->probe == NULL && !work->has_news) {
            probe(target);
        } else if (target->probe != NULL && !target->is_late) {
            target->is_late = true;
            tt_probe_cancel(target->probe);
        }
    }
    if (work->has_news) {
        tell_news(work);
    }
}

/* ---- the effector ---- */

static const char *health_of(yyjson_val *server)
{
    struct tt_str health = tt_json_get_str(server, "health");
    return tt_str_eq_c(health, HEALTHY)     ? HEALTHY
           : tt_str_eq_c(health, UNHEALTHY) ? UNHEALTHY
                                            : NULL;
}

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    yyjson_val *servers = yyjson_obj_get(call->request, "servers"), *server;
    size_t i, count = yyjson_arr_size(servers);
    struct target *targets = tt_arena_alloc(call->arena, (count + 1) * sizeof *targets);
    if (targets == NULL || count > SERVERS_MAX) {
        const struct tt_effect_end refusal = {.code = TT_ETOOLARGE,
                                              .message = TT_STR("too many servers to check")};
        tt_effect_done(call, &refusal);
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

/* Its time is over: it ends with what is known. */
static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    if (!work->is_ending) {
        finish(work);
    }
}

struct tt_effector *tt_check_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct check_effector *self = TT_NEW(struct check_effector);
    (void)env; /* the effector has no settings */
    self->web.limits = (struct tt_web_limits){.calls_max = REQUESTS_MAX};
    self->web.base = (struct tt_effector){.class = class,
                                          .running_max = RUNNING_MAX,
                                          .share_max = SHARE_MAX,
                                          .starts_per_s = STARTS_PER_S,
                                          .open = tt_web_effector_open,
                                          .start = start,
                                          .cancel = cancel,
                                          .close = tt_web_effector_close};
    return &self->web.base;
}
