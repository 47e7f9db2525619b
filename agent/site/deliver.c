/* A task for each Delivery that home has for this site; tasks run side by side, each one at a time.
 *
 *   home's Delivery has a new generation → due at once; its object here changed → in a moment
 *   it ran well → due again in LOOK_AGAIN_MS; refused, or no answer → sooner
 * The informers keep what home said while it cannot be reached, so this goes on. A task ends with
 * its Delivery, without touching the object. */
#include "agent/site/deliver.h"

#include "agent/site/deliver_decide.h"
#include "agent/site/deliver_run.h"
#include "api/client/informer.h"
#include "base/log.h"
#include "base/map.h"
#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"

enum {
    TASKS_MAX = 100000,
    RUNNING_MAX = 16,
    PAUSE_MS = 1000, /* between two runs of a task: pods that start one by one are told together */
    AGAIN_MS = 2000,
    REFUSED_MS = 30000,
    LOOK_AGAIN_MS = 300000,
    LIVE_SIZE_MAX = 4096, /* of an object that is remembered */
    LIVE_COUNT_MAX = 1024,
    NAME_SIZE_MAX = 512,
};

struct task {
    struct deliver *deliver; /* borrowed */
    char *name;              /* of the Delivery; owned */
    int64_t generation;      /* newest seen */
    uint64_t uid_hash;       /* of the Delivery: one that was made anew begins at 1 again */
    uint64_t due_ms;         /* monotonic: when to run next */
    uint64_t began_ms;       /* monotonic: the last run; 0: none yet */
    struct tt_buf live;      /* see struct deliver_order; owned */
    uint64_t told;           /* likewise */
    bool is_running;         /* a run is under way */
    bool is_dirty;           /* something changed since it began */
    bool is_urgent;          /* likewise: home wants something else */
    bool is_gone;            /* its Delivery is gone: it ends with its run */
};
/* What was delivered here, of one kind: its pods come and go. */
struct works {
    struct deliver *deliver;        /* borrowed */
    const struct tt_placed *placed; /* the kind */
    struct tt_informer *informer;   /* owned; NULL: home has sent none yet */
};
struct deliver {
    struct deliver_config config;        /* copied; what it points to is kept */
    struct tt_kinds *kinds;              /* owned reference: for merging */
    struct tt_informer *wishes;          /* owned: the Deliveries at home */
    struct works works[TT_PLACED_COUNT]; /* in the order of tt_placed */
    struct tt_map *tasks;                /* by name; owned */
    size_t running;                      /* tasks that run, also those that left the map */
    struct tt_timer timer;               /* when the next task is due */
    uint64_t timer_ms;                   /* monotonic: that moment; UINT64_MAX: none is */
    unsigned open;                       /* timer and informers that are not closed yet */
    void (*closed)(void *ctx);           /* of close; NULL: it is open */
    void *closed_ctx;                    /* passed to closed */
};

static uint64_t now_ms(const struct deliver *deliver)
{
    return tt_clock_ms(deliver->config.clock);
}

/* Looks at all tasks then, or before that. */
static void look_at(struct deliver *deliver, uint64_t at_ms)
{
    uint64_t now = now_ms(deliver);
    if (deliver->closed == NULL && at_ms < deliver->timer_ms) {
        deliver->timer_ms = at_ms;
        tt_timer_start(&deliver->timer, at_ms > now ? at_ms - now : 0, 0);
    }
}

static void task_free(struct task *task)
{
    tt_buf_fini(&task->live);
    tt_free(task->name);
    tt_free(task);
}

/* ---- runs ---- */

static void free_when_done(struct deliver *deliver)
{
    if (deliver->closed == NULL || deliver->open > 0 || deliver->running > 0) {
        return;
    }
    void (*closed)(void *) = deliver->closed;
    void *closed_ctx = deliver->closed_ctx;
    struct tt_str name;
    void *task;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &task);) {
        task_free(task);
    }
    tt_map_free(deliver->tasks);
    tt_kinds_unref(deliver->kinds);
    tt_free(deliver);
    closed(closed_ctx);
}

static void ran(void *ctx, enum deliver_result result)
{
    static const uint64_t pauses_ms[] = {
        [DELIVER_DONE] = LOOK_AGAIN_MS, [DELIVER_REFUSED] = REFUSED_MS, [DELIVER_AGAIN] = AGAIN_MS};
    struct task *task = ctx;
    struct deliver *deliver = task->deliver;
    task->is_running = false;
    task->due_ms = task->is_urgent  ? task->began_ms
                   : task->is_dirty ? task->began_ms + PAUSE_MS
                                    : now_ms(deliver) + pauses_ms[result];
    deliver->running--;
    if (tt_map_count(deliver->tasks) > LIVE_COUNT_MAX) {
        tt_buf_fini(&task->live); /* all of them together would take too much */
    }
    if (task->is_gone) {
        task_free(task);
    }
    look_at(deliver, now_ms(deliver)); /* there is room for another one */
    free_when_done(deliver);
}

static void run(struct deliver *deliver, struct task *task)
{
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%s", deliver->config.name);
    struct tt_informer_object object;
    if (!tt_informer_get(deliver->wishes, tt_str_c(ns), tt_str_c(task->name), &object)) {
        return; /* its end is about to be told */
    }
    if (!task->is_urgent) {
        tt_buf_reset(&task->live); /* somebody here may have changed it */
    }
    const struct deliver_order order = {.config = &deliver->config,
                                        .kinds = deliver->kinds,
                                        .json = object.json,
                                        .live = &task->live,
                                        .told = &task->told,
                                        .done = ran,
                                        .ctx = task};
    task->is_running = true;
    task->is_dirty = false;
    task->is_urgent = false;
    task->began_ms = now_ms(deliver);
    deliver->running++;
    deliver_run(&order);
}

/* Those that there is no room for now wait for the end of a run, which looks again. */
static void timer_fired(struct tt_timer *timer)
{
    struct deliver *deliver = TT_CONTAINER_OF(timer, struct deliver, timer);
    uint64_t now = now_ms(deliver), next_ms = UINT64_MAX;
    struct tt_str name;
    void *value;
    deliver->timer_ms = UINT64_MAX;
    for (size_t i = 0;
         deliver->running < RUNNING_MAX && tt_map_next(deliver->tasks, &i, &name, &value);) {
        struct task *task = value;
        if (!task->is_running && now >= task->due_ms) {
            run(deliver, task);
        } else if (!task->is_running && task->due_ms < next_ms) {
            next_ms = task->due_ms;
        }
    }
    look_at(deliver, next_ms);
}

/* ---- what wakes them ---- */

static void wake(struct task *task, bool is_urgent)
{
    uint64_t soon_ms = is_urgent ? task->began_ms : task->began_ms + PAUSE_MS;
    task->is_dirty = true;
    task->is_urgent |= is_urgent;
    task->due_ms = soon_ms < task->due_ms ? soon_ms : task->due_ms;
    if (!task->is_running) {
        look_at(task->deliver, task->due_ms);
    }
}

static struct task *task_new(struct deliver *deliver, struct tt_str name)
{
    struct tt_err err;
    struct task *task = TT_NEW(struct task);
    tt_err_init(&err);
    task->deliver = deliver;
    task->name = tt_str_xdup(name);
    tt_buf_init(&task->live, LIVE_SIZE_MAX);
    if (tt_map_set(deliver->tasks, name, task, &err) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "site", "home has more for this site than it takes", TT_F_ERR(&err));
        task_free(task);
        return NULL;
    }
    return task;
}

static void forget(struct deliver *deliver, struct task *task)
{
    (void)tt_map_remove(deliver->tasks, tt_str_c(task->name)); /* it is there */
    if (task->is_running) {
        task->is_gone = true;
    } else {
        task_free(task);
    }
}

static void watch_works(struct deliver *deliver, struct tt_str delivery);

/* Changes of the status alone are our own: they come with others, and with lists. */
static void wish_changed(void *ctx, enum tt_informer_change change,
                         const struct tt_informer_object *object)
{
    struct deliver *deliver = ctx;
    struct task *task = tt_map_get(deliver->tasks, object->name);
    if (change == TT_INFORMER_DELETED) {
        if (task != NULL) {
            forget(deliver, task);
        }
        return;
    }
    task = task != NULL ? task : task_new(deliver, object->name);
    uint64_t uid_hash = tt_str_hash(object->uid);
    if (task != NULL) {
        task->told = 0; /* the Delivery says what home knows */
    }
    if (task != NULL && (task->generation != object->generation || task->uid_hash != uid_hash)) {
        task->generation = object->generation;
        task->uid_hash = uid_hash;
        watch_works(deliver, object->name);
        wake(task, true);
    }
}

/* All was listed, so the Deliveries say what home knows; it may have forgotten what it was told:
 * somebody may have restored it. */
static void wishes_listed(void *ctx)
{
    const struct deliver *deliver = ctx;
    struct tt_str name;
    void *task;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &task);) {
        ((struct task *)task)->told = 0;
    }
}

static void workload_changed(void *ctx, enum tt_informer_change change,
                             const struct tt_informer_object *object)
{
    const struct works *works = ctx;
    char name[NAME_SIZE_MAX];
    (void)change; /* whatever it is: look */
    (void)snprintf(name, sizeof name, "%.*s.%s.%.*s", TT_STR_ARG(object->namespace),
                   works->placed->plural, TT_STR_ARG(object->name)); /* names of objects fit */
    struct task *task = tt_map_get(works->deliver->tasks, tt_str_c(name));
    if (task != NULL) {
        wake(task, false);
    }
}

static void home_trouble(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer goes on by itself */
    TT_LOG(TT_LOG_WARN, "site", "home does not say what it wants now; what runs goes on",
           TT_F_ERR(err));
}

static void here_trouble(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* likewise; the error names the kind */
    TT_LOG(TT_LOG_WARN, "site", "what home placed in this cluster cannot be watched now",
           TT_F_ERR(err));
}

/* Those of the Delivery's kind, from the first one on: this cluster need not let home see others.
 */
static void watch_works(struct deliver *deliver, struct tt_str delivery)
{
    struct tt_str ns, plural;
    bool is_named = tt_str_cut(&delivery, '.', &ns) && tt_str_cut(&delivery, '.', &plural);
    const struct tt_placed *placed = is_named ? tt_placed_plural(plural) : NULL;
    struct works *works = placed != NULL ? &deliver->works[placed - tt_placed] : NULL;
    if (works == NULL || works->informer != NULL || placed->end == TT_PLACED_AT_ONCE) {
        return;
    }
    struct tt_err err;
    tt_err_init(&err);
    *works = (struct works){.deliver = deliver, .placed = placed};
    const struct tt_informer_config config = {
        .loop = deliver->config.loop,
        .client = deliver->config.here,
        .resource = {placed->group, placed->version, placed->plural},
        .label_selector = TT_STR(DELIVER_LABEL),
        .changed = workload_changed,
        .trouble = here_trouble,
        .ctx = works};
    if (tt_informer_new(&config, &works->informer, &err) != TT_OK) {
        here_trouble(works, &err);
    }
}

/* ---- life ---- */

static int open_informers(struct deliver *deliver, struct tt_err *err)
{
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%s", deliver->config.name);
    const struct tt_informer_config wishes = {.loop = deliver->config.loop,
                                              .client = deliver->config.home,
                                              .resource = deliver_resource,
                                              .namespace = tt_str_c(ns),
                                              .object_count_max = TASKS_MAX,
                                              .omit_status = true,
                                              .keep_json = true,
                                              .changed = wish_changed,
                                              .synced = wishes_listed,
                                              .trouble = home_trouble,
                                              .ctx = deliver};
    return tt_informer_new(&wishes, &deliver->wishes, err);
}

int deliver_new(const struct deliver_config *config, struct deliver **ret_deliver,
                struct tt_err *err)
{
    struct deliver *deliver = TT_NEW(struct deliver);
    deliver->config = *config;
    deliver->tasks = tt_map_new(TASKS_MAX, NULL);
    deliver->kinds = tt_registry_get(config->registry);
    deliver->timer_ms = UINT64_MAX;
    tt_timer_init(&deliver->timer, config->loop, timer_fired);
    *ret_deliver = deliver; /* also of a failure: the loop has its timer, so it is closed */
    return open_informers(deliver, err);
}

static void part_closed(void *ctx)
{
    struct deliver *deliver = ctx;
    deliver->open--;
    free_when_done(deliver);
}

static void timer_closed(struct tt_timer *timer)
{
    part_closed(TT_CONTAINER_OF(timer, struct deliver, timer));
}

void deliver_close(struct deliver *deliver, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(deliver->closed == NULL);
    deliver->closed = closed;
    deliver->closed_ctx = ctx;
    deliver->open = 1U + (deliver->wishes != NULL);
    tt_timer_close(&deliver->timer, timer_closed);
    for (size_t i = 0; i < TT_PLACED_COUNT; i++) {
        if (deliver->works[i].informer != NULL) {
            deliver->open++;
            tt_informer_close(deliver->works[i].informer, part_closed, deliver);
        }
    }
    if (deliver->wishes != NULL) {
        tt_informer_close(deliver->wishes, part_closed, deliver);
    }
}
