/* A submitted preview sends its items to the effectors and completes when all have finished or its
 * deadline has passed.
 *
 * One user gets at most half of the slots and calls that the others leave free, so a tenant's user
 * and ServiceAccounts together cannot starve other users. A preview takes slots in proportion to
 * its memory, which is charged nowhere else. A timer cancels overdue previews. */
#include "reconciler/engine/effects/preview.h"

#include "reconciler/engine/effects/crash.h"
#include "reconciler/engine/effects/effects.h"

enum {
    CALLS_MAX = 32,      /* concurrent */
    SLOT_SIZE = 8 << 20, /* bytes of a preview for each of the PREVIEWS_MAX slots */
    TICK_MS = 100,
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 8 << 20,
};

struct job {
    struct tt_list link;          /* in runner->previews */
    struct tt_preview *preview;   /* owned until it completes */
    struct tt_preview_item *next; /* next item to start; NULL: none left */
    uint32_t call_count;          /* in progress */
    uint32_t slot_count;          /* by its size at submission */
    uint64_t deadline_ms;         /* monotonic */
};
struct preview_call {
    struct tt_list link;           /* in runner->calls */
    struct preview_runner *runner; /* borrowed */
    struct job *job;               /* borrowed */
    struct tt_preview_item *part;  /* borrowed */
    struct tt_effect_call call;    /* lent to the effector */
    bool is_cancelled;             /* `cancel` was called */
    atomic_bool is_ended;          /* set by tt_effect_done, on any thread */
    int code;                      /* the effector's result code */
    char *text;                    /* owned; its result or error message */
    size_t text_size;              /* bytes */
    struct tt_msg ended;           /* posted by tt_effect_done */
};

static void go_on(struct preview_runner *runner);

/* ---- completion ---- */

static void complete_job(struct preview_runner *runner, struct job *job)
{
    struct tt_preview *preview = job->preview;
    tt_list_remove(&job->link);
    tt_free(job);
    atomic_fetch_sub(&runner->held, 1);
    if (tt_list_empty(&runner->previews) && !runner->is_stopping) {
        tt_timer_stop(&runner->tick);
    }
    if (tt_mailbox_post_response(preview->reply, &preview->msg) != TT_OK) {
        tt_preview_free(preview); /* the requester has stopped */
    }
}

static void on_complete(struct tt_msg *msg)
{
    struct tt_preview *preview = TT_CONTAINER_OF(msg, struct tt_preview, msg);
    preview->done(preview);
}

static void call_ended(struct tt_msg *msg)
{
    struct preview_call *task = TT_CONTAINER_OF(msg, struct preview_call, ended);
    struct preview_runner *runner = task->runner;
    struct tt_preview_item *part = task->part;
    char *copy = tt_arena_strndup(task->job->preview->arena, task->text, task->text_size);
    part->has_response = copy != NULL && !task->is_cancelled;
    part->code = task->code;
    part->text = tt_str(copy, copy != NULL ? task->text_size : 0);
    task->job->call_count--;
    runner->call_count--;
    tt_list_remove(&task->link);
    tt_arena_free(task->call.arena);
    tt_free(task->text);
    tt_free(task);
    go_on(runner);
}

static void on_call_done(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    struct preview_call *task = TT_CONTAINER_OF(call, struct preview_call, call);
    struct tt_str text = end->code == TT_OK ? end->result : end->message;
    TT_ASSERT(!atomic_exchange(&task->is_ended, true)); /* tt_effect_done is called once */
    task->code = end->code;
    task->text = tt_str_xdup(text);
    task->text_size = text.len;
    task->ended.run = call_ended;
    int r = tt_mailbox_post_response(tt_loop_mailbox(task->runner->loop), &task->ended);
    TT_ASSERT(r == TT_OK); /* the loop outlives running calls */
}

/* ---- calls ---- */

static void start_call(struct preview_runner *runner, struct job *job)
{
    struct tt_preview_item *part = job->next;
    struct tt_effector *effector = part->target;
    struct preview_call *task = TT_NEW(struct preview_call);
    yyjson_doc *request = NULL;
    job->next = part->next;
    job->call_count++;
    runner->call_count++;
    task->runner = runner;
    task->job = job;
    task->part = part;
    task->call = (struct tt_effect_call){.token = TT_STR(""),
                                         .arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX),
                                         .config = runner->config,
                                         .key = part->key,
                                         .done = on_call_done};
    tt_list_push_back(&runner->calls, &task->link);
    if (tt_json_read(task->call.arena, part->request, &request, NULL) != TT_OK) {
        const struct tt_effect_end end = {.code = TT_ETOOLARGE,
                                          .message = TT_STR("the object is too large to preview")};
        on_call_done(&task->call, &end);
        return;
    }
    task->call.request = yyjson_doc_get_root(request);
    if (effect_is_shared_owner_quarantined(runner->config, effector, task->call.request)) {
        const struct tt_effect_end end = {
            .code = TT_EUNAVAILABLE, .message = TT_STR("a Quarantine has paused the provider")};
        on_call_done(&task->call, &end);
        return;
    }
    tt_loop_mark(runner->loop, "preview");
    effector->start(effector, &task->call);
}

/* The work in progress for one user. */
struct usage {
    uint32_t slots;
    uint32_t calls;
    uint32_t all_slots; /* of all users */
};

static struct usage usage_of(const struct preview_runner *runner, struct tt_str user)
{
    struct usage usage = {0};
    const struct tt_list *all = &runner->previews;
    for (const struct tt_list *at = all->next; at != all; at = at->next) {
        const struct job *job = TT_CONTAINER_OF(at, struct job, link);
        bool is_own = tt_str_eq(job->preview->user, user);
        usage.all_slots += job->slot_count;
        usage.slots += is_own ? job->slot_count : 0;
        usage.calls += is_own ? job->call_count : 0;
    }
    return usage;
}

/* Starts as many calls as the limits allow and completes the finished previews. */
static void go_on(struct preview_runner *runner)
{
    struct tt_list *next;
    for (struct tt_list *at = runner->previews.next; at != &runner->previews; at = next) {
        struct job *job = TT_CONTAINER_OF(at, struct job, link);
        next = at->next;
        while (job->next != NULL &&
               usage_of(runner, job->preview->user).calls + runner->call_count < CALLS_MAX) {
            start_call(runner, job);
        }
        if (job->next == NULL && job->call_count == 0) {
            complete_job(runner, job);
        }
    }
}

/* Skips the remaining items of overdue previews and cancels their running calls. */
static void end_overdue(struct preview_runner *runner, uint64_t now_ms)
{
    struct tt_list *next;
    for (struct tt_list *at = runner->previews.next; at != &runner->previews; at = at->next) {
        struct job *job = TT_CONTAINER_OF(at, struct job, link);
        job->next = now_ms < job->deadline_ms ? job->next : NULL;
    }
    for (struct tt_list *at = runner->calls.next; at != &runner->calls; at = next) {
        struct preview_call *task = TT_CONTAINER_OF(at, struct preview_call, link);
        struct tt_effector *effector = task->part->target;
        next = at->next;
        if (now_ms >= task->job->deadline_ms && !task->is_cancelled &&
            !atomic_load(&task->is_ended)) {
            task->is_cancelled = true;
            effector->cancel(effector, &task->call);
        }
    }
}

static void on_tick(struct tt_timer *timer)
{
    struct preview_runner *runner = TT_CONTAINER_OF(timer, struct preview_runner, tick);
    end_overdue(runner, tt_loop_now_ms(runner->loop));
    go_on(runner);
}

/* ---- submission ---- */

static void on_submitted(struct tt_msg *msg)
{
    struct tt_preview *preview = TT_CONTAINER_OF(msg, struct tt_preview, msg);
    struct preview_runner *runner = preview->handler;
    struct job *job = TT_NEW(struct job);
    preview->msg.run = on_complete;
    struct usage usage = usage_of(runner, preview->user);
    job->slot_count = 1 + (uint32_t)(tt_arena_used(preview->arena) / SLOT_SIZE);
    preview->is_rejected = usage.slots + usage.all_slots + job->slot_count > PREVIEWS_MAX;
    job->preview = preview;
    job->next = runner->is_stopping || preview->is_rejected ? NULL : preview->first;
    job->deadline_ms = tt_loop_now_ms(runner->loop) + preview->timeout_ms;
    tt_list_push_back(&runner->previews, &job->link);
    if (!runner->is_stopping) {
        tt_timer_start(&runner->tick, TICK_MS, TICK_MS);
    }
    go_on(runner);
}

static int submit(struct tt_previewer *previewer, struct tt_preview *preview)
{
    struct preview_runner *runner = TT_CONTAINER_OF(previewer, struct preview_runner, previewer);
    preview->handler = runner;
    preview->msg.run = on_submitted;
    int r = atomic_fetch_add(&runner->held, 1) < PREVIEWS_MAX
                ? tt_mailbox_post(tt_loop_mailbox(runner->loop), &preview->msg)
                : TT_EBUSY;
    if (r != TT_OK) {
        atomic_fetch_sub(&runner->held, 1);
    }
    return r;
}

/* Serializes a request into a new preview item. The effectors' thread parses it when the call
 * starts. */
static int create_item(struct tt_preview *preview, const struct tt_effect_preview_request *input,
                       struct tt_preview_item **ret_part, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_EFFECT_REQUEST_SIZE_MAX);
    tt_json_mut_write(&text, input->request);
    struct tt_preview_item *part = tt_arena_alloc(preview->arena, sizeof *part);
    char *request = tt_buf_ok(&text) ? tt_arena_strndup(preview->arena, text.ptr, text.len) : NULL;
    char *key = tt_arena_strndup(preview->arena, input->key.ptr, input->key.len);
    if (part == NULL || request == NULL || key == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the plan is too large to preview");
    }
    *part = (struct tt_preview_item){.key = tt_str(key, input->key.len),
                                     .request = tt_str(request, text.len)};
    *ret_part = part;
    return TT_OK;
}

static void append(struct tt_preview *preview, struct tt_preview_item *part)
{
    if (preview->last != NULL) {
        preview->last->next = part;
    } else {
        preview->first = part;
    }
    preview->last = part;
}

static int add(struct tt_previewer *previewer, struct tt_preview *preview,
               const struct tt_preview_subject *about, struct tt_err *err)
{
    const struct preview_runner *runner =
        TT_CONTAINER_OF(previewer, struct preview_runner, previewer);
    const struct tt_effects_config *config = runner->config;
    for (size_t i = 0; i < config->effector_count; i++) {
        struct tt_effector *effector = config->effectors[i];
        if (effector->preview_group == NULL ||
            !tt_str_eq_c(about->ref->group, effector->preview_group)) {
            continue;
        }
        TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
        struct tt_effect_preview_request input = {.arena = arena, .key = TT_STR("")};
        struct tt_preview_item *part = NULL;
        int r = effector->prepare_preview(effector, about, &input, err);
        if (r == TT_OK && input.request != NULL) {
            r = create_item(preview, &input, &part, err);
        }
        if (r != TT_OK) {
            return r;
        }
        if (part != NULL) {
            part->target = effector;
            append(preview, part);
        }
    }
    return TT_OK;
}

/* ---- lifecycle ---- */

void preview_runner_init(struct preview_runner *runner, const struct tt_effects_config *config,
                         struct tt_loop *loop)
{
    *runner = (struct preview_runner){
        .previewer = {.add = add, .submit = submit}, .config = config, .loop = loop};
    tt_list_init(&runner->previews);
    tt_list_init(&runner->calls);
}

void preview_runner_open(struct preview_runner *runner)
{
    tt_timer_init(&runner->tick, runner->loop, on_tick);
}

void preview_runner_stop(struct preview_runner *runner)
{
    runner->is_stopping = true;
    end_overdue(runner, UINT64_MAX);
    go_on(runner);
}

bool preview_runner_is_idle(const struct preview_runner *runner)
{
    return tt_list_empty(&runner->previews);
}

void preview_runner_close(struct preview_runner *runner)
{
    TT_ASSERT(preview_runner_is_idle(runner) && runner->call_count == 0);
    tt_timer_close(&runner->tick, NULL);
}
