/* A submitted preview sends its items to the effectors and completes when all have finished or its
 * deadline has passed.
 *
 * One user gets at most half of the concurrent previews and calls, so a busy user cannot starve the
 * others. A timer cancels overdue previews. */
#include "reconciler/engine/effects/preview.h"

#include "reconciler/engine/effects/effects.h"

enum {
    CALLS_MAX = 32,    /* concurrent */
    USER_PART = 2,     /* one user gets half of the calls and previews */
    ANSWER_MS = 20000, /* then a preview completes with partial results */
    TICK_MS = 100,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 8 << 20,
};

struct asked {
    struct tt_list link;           /* in runner->previews */
    struct tt_forecast *forecast;  /* owned until it completes */
    struct tt_forecast_part *next; /* next item to start; NULL: none left */
    uint32_t call_count;           /* in progress */
    uint64_t deadline_ms;          /* monotonic */
};
struct question {
    struct tt_list link;           /* in runner->calls */
    struct questions *to;          /* borrowed */
    struct asked *asked;           /* borrowed */
    struct tt_forecast_part *part; /* borrowed */
    struct tt_effect_call call;    /* lent to the effector */
    bool is_cancelled;             /* `cancel` was called */
    atomic_bool is_ended;          /* set by tt_effect_done, on any thread */
    int code;                      /* the effector's result code */
    char *text;                    /* owned; its result or error message */
    size_t text_size;              /* bytes */
    struct tt_msg ended;           /* posted by tt_effect_done */
};

static void go_on(struct questions *questions);

/* ---- completion ---- */

static void answer(struct questions *questions, struct asked *asked)
{
    struct tt_forecast *forecast = asked->forecast;
    tt_list_remove(&asked->link);
    tt_free(asked);
    atomic_fetch_sub(&questions->held, 1);
    if (tt_list_empty(&questions->forecasts) && !questions->is_stopping) {
        tt_timer_stop(&questions->tick);
    }
    if (tt_mailbox_post_answer(forecast->reply, &forecast->msg) != TT_OK) {
        tt_forecast_free(forecast); /* the requester has stopped */
    }
}

static void on_answer(struct tt_msg *msg)
{
    struct tt_forecast *forecast = TT_CONTAINER_OF(msg, struct tt_forecast, msg);
    forecast->done(forecast);
}

static void call_ended(struct tt_msg *msg)
{
    struct question *question = TT_CONTAINER_OF(msg, struct question, ended);
    struct questions *questions = question->to;
    struct tt_forecast_part *part = question->part;
    char *copy =
        tt_arena_strndup(question->asked->forecast->arena, question->text, question->text_size);
    part->is_answered = copy != NULL && !question->is_cancelled;
    part->code = question->code;
    part->text = tt_str(copy, copy != NULL ? question->text_size : 0);
    question->asked->call_count--;
    questions->call_count--;
    tt_list_remove(&question->link);
    tt_arena_free(question->call.arena);
    tt_free(question->text);
    tt_free(question);
    go_on(questions);
}

static void said(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    struct question *question = TT_CONTAINER_OF(call, struct question, call);
    struct tt_str text = end->code == TT_OK ? end->result : end->message;
    TT_ASSERT(!atomic_exchange(&question->is_ended, true)); /* tt_effect_done is called once */
    question->code = end->code;
    question->text = tt_str_xdup(text);
    question->text_size = text.len;
    question->ended.run = call_ended;
    int r = tt_mailbox_post_answer(tt_loop_mailbox(question->to->loop), &question->ended);
    TT_ASSERT(r == TT_OK); /* the loop outlives running calls */
}

/* ---- calls ---- */

static void begin(struct questions *questions, struct asked *asked)
{
    struct tt_forecast_part *part = asked->next;
    struct tt_effector *effector = part->who;
    struct question *question = TT_NEW(struct question);
    yyjson_doc *request = NULL;
    asked->next = part->next;
    asked->call_count++;
    questions->call_count++;
    question->to = questions;
    question->asked = asked;
    question->part = part;
    question->call = (struct tt_effect_call){.token = TT_STR(""),
                                             .arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX),
                                             .config = questions->config,
                                             .key = part->key,
                                             .done = said};
    tt_list_push_back(&questions->calls, &question->link);
    if (tt_json_read(question->call.arena, part->request, &request, NULL) != TT_OK) {
        const struct tt_effect_end end = {.code = TT_ETOOLARGE,
                                          .message = TT_STR("the object is too large to preview")};
        said(&question->call, &end);
        return;
    }
    question->call.request = yyjson_doc_get_root(request);
    tt_loop_mark(questions->loop, "forecast");
    effector->start(effector, &question->call);
}

/* The work in progress for one user. */
struct share {
    uint32_t forecasts;
    uint32_t calls;
};

static struct share share_of(const struct questions *questions, struct tt_str user)
{
    struct share share = {0};
    const struct tt_list *all = &questions->forecasts;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        const struct asked *asked = TT_CONTAINER_OF(at, struct asked, link);
        bool is_own = tt_str_eq(asked->forecast->user, user);
        share.forecasts += is_own;
        share.calls += is_own ? asked->call_count : 0;
    }
    return share;
}

/* Starts as many calls as the limits allow and completes the finished previews. */
static void go_on(struct questions *questions)
{
    struct tt_list *next;
    for (struct tt_list *at = questions->forecasts.next; at != &questions->forecasts; at = next) {
        struct asked *asked = TT_CONTAINER_OF(at, struct asked, link);
        next = at->next;
        while (asked->next != NULL && questions->call_count < CALLS_MAX &&
               share_of(questions, asked->forecast->user).calls < CALLS_MAX / USER_PART) {
            begin(questions, asked);
        }
        if (asked->next == NULL && asked->call_count == 0) {
            answer(questions, asked);
        }
    }
}

/* Skips the remaining items of overdue previews and cancels their running calls. */
static void end_overdue(struct questions *questions, uint64_t now_ms)
{
    struct tt_list *next;
    for (struct tt_list *at = questions->forecasts.next; at != &questions->forecasts;
         at = at->next) {
        struct asked *asked = TT_CONTAINER_OF(at, struct asked, link);
        asked->next = now_ms < asked->deadline_ms ? asked->next : NULL;
    }
    for (struct tt_list *at = questions->calls.next; at != &questions->calls; at = next) {
        struct question *question = TT_CONTAINER_OF(at, struct question, link);
        struct tt_effector *effector = question->part->who;
        next = at->next;
        if (now_ms >= question->asked->deadline_ms && !question->is_cancelled &&
            !atomic_load(&question->is_ended)) {
            question->is_cancelled = true;
            effector->cancel(effector, &question->call);
        }
    }
}

static void on_tick(struct tt_timer *timer)
{
    struct questions *questions = TT_CONTAINER_OF(timer, struct questions, tick);
    end_overdue(questions, tt_loop_now_ms(questions->loop));
    go_on(questions);
}

/* ---- submission ---- */

static void on_asked(struct tt_msg *msg)
{
    struct tt_forecast *forecast = TT_CONTAINER_OF(msg, struct tt_forecast, msg);
    struct questions *questions = forecast->taker;
    struct asked *asked = TT_NEW(struct asked);
    forecast->msg.run = on_answer;
    forecast->is_refused =
        share_of(questions, forecast->user).forecasts >= QUESTIONS_FORECASTS_MAX / USER_PART;
    asked->forecast = forecast;
    asked->next = questions->is_stopping || forecast->is_refused ? NULL : forecast->first;
    asked->deadline_ms = tt_loop_now_ms(questions->loop) + ANSWER_MS;
    tt_list_push_back(&questions->forecasts, &asked->link);
    if (!questions->is_stopping) {
        tt_timer_start(&questions->tick, TICK_MS, TICK_MS);
    }
    go_on(questions);
}

static int ask(struct tt_forecaster *forecaster, struct tt_forecast *forecast)
{
    struct questions *questions = TT_CONTAINER_OF(forecaster, struct questions, forecaster);
    forecast->taker = questions;
    forecast->msg.run = on_asked;
    int r = atomic_fetch_add(&questions->held, 1) < QUESTIONS_FORECASTS_MAX
                ? tt_mailbox_post(tt_loop_mailbox(questions->loop), &forecast->msg)
                : TT_EBUSY;
    if (r != TT_OK) {
        atomic_fetch_sub(&questions->held, 1);
    }
    return r;
}

/* Serializes a request into a new preview item. The effectors' thread parses it when the call
 * starts. */
static int keep(struct tt_forecast *forecast, const struct tt_effect_question *question,
                struct tt_forecast_part **ret_part, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_REQUEST_SIZE_MAX);
    tt_json_mut_write(&text, question->request);
    struct tt_forecast_part *part = tt_arena_alloc(forecast->arena, sizeof *part);
    char *request = tt_buf_ok(&text) ? tt_arena_strndup(forecast->arena, text.ptr, text.len) : NULL;
    char *key = tt_arena_strndup(forecast->arena, question->key.ptr, question->key.len);
    if (part == NULL || request == NULL || key == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the plan is too large to preview");
    }
    *part = (struct tt_forecast_part){.key = tt_str(key, question->key.len),
                                      .request = tt_str(request, text.len)};
    *ret_part = part;
    return TT_OK;
}

static void append(struct tt_forecast *forecast, struct tt_forecast_part *part)
{
    if (forecast->last != NULL) {
        forecast->last->next = part;
    } else {
        forecast->first = part;
    }
    forecast->last = part;
}

static int add(struct tt_forecaster *forecaster, struct tt_forecast *forecast,
               const struct tt_forecast_subject *about, struct tt_err *err)
{
    const struct questions *questions = TT_CONTAINER_OF(forecaster, struct questions, forecaster);
    const struct tt_effects_config *config = questions->config;
    for (size_t i = 0; i < config->effector_count; i++) {
        struct tt_effector *effector = config->effectors[i];
        if (effector->foresees == NULL || !tt_str_eq_c(about->ref->group, effector->foresees)) {
            continue;
        }
        TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
        struct tt_effect_question question = {.arena = arena, .key = TT_STR("")};
        struct tt_forecast_part *part = NULL;
        int r = effector->foresee(effector, about, &question, err);
        if (r == TT_OK && question.request != NULL) {
            r = keep(forecast, &question, &part, err);
        }
        if (r != TT_OK) {
            return r;
        }
        if (part != NULL) {
            part->who = effector;
            part->line = about->line;
            append(forecast, part);
        }
    }
    return TT_OK;
}

/* ---- lifecycle ---- */

void questions_init(struct questions *questions, const struct tt_effects_config *config,
                    struct tt_loop *loop)
{
    *questions =
        (struct questions){.forecaster = {.add = add, .ask = ask}, .config = config, .loop = loop};
    tt_list_init(&questions->forecasts);
    tt_list_init(&questions->calls);
}

void questions_open(struct questions *questions)
{
    tt_timer_init(&questions->tick, questions->loop, on_tick);
}

void questions_stop(struct questions *questions)
{
    questions->is_stopping = true;
    end_overdue(questions, UINT64_MAX);
    go_on(questions);
}

bool questions_are_done(const struct questions *questions)
{
    return tt_list_empty(&questions->forecasts);
}

void questions_close(struct questions *questions)
{
    TT_ASSERT(questions_are_done(questions) && questions->call_count == 0);
    tt_timer_close(&questions->tick, NULL);
}
